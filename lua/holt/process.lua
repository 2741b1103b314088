--- Other programs, without holding the loop: `holt.process`. No shell is involved, so arguments stay what they are.
-- @module holt.process
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local garbage = require("holt.util.garbage")
local invoke = require("holt.script.invoke")
local loop = require("holt.util.loop")
local options = require("holt.util.options")
local scope = require("holt.script.scope")

local M = {}

local TERM_GRACE = 1 -- seconds between SIGTERM and SIGKILL, when the script ends
local LOOK = 0.02 -- seconds between two checks whether descendants have ended
local KILL_GRACE = 0.1 -- seconds in which killed programs close their output
local STREAM = { "string", values = { "pipe", "inherit" } }
local SPAWN_RULES = { env = { "table" }, directory = { "string" }, stdin = STREAM, stdout = STREAM, stderr = STREAM }
local RUN_RULES = {
  env = { "table" },
  directory = { "string" },
  input = { "string" },
  timeout = { "seconds" },
  max_bytes = { "integer", min = 0 },
}

--- Pipes --------------------------------------------------------------------------------------------------------------

---@class holt.Pipe
local Pipe = {}
Pipe.__index = Pipe
Pipe.__name = "holt.pipe"

local function until_end(self, text, err)
  if text then
    return text
  elseif self.is_ended or err.code == "end_of_stream" then
    self.is_ended = true
    self.stream:close()
    return nil
  end
  return nil, err
end

function Pipe:read(most, opts)
  most, opts = arguments.skip_optional(most, opts)
  local timeout = arguments.unwrap_timeout("pipe:read", opts)
  return until_end(self, options.pass(self.stream.read, self.stream, most, timeout))
end

function Pipe:read_line(opts)
  local timeout = arguments.unwrap_timeout("pipe:read_line", opts)
  return until_end(self, options.pass(self.stream.read_line, self.stream, timeout))
end

Pipe.lines = loop.lines

function Pipe:write(text, opts)
  local timeout = arguments.unwrap_timeout("pipe:write", opts)
  local ok, err = options.pass(self.stream.write, self.stream, text, timeout)
  if not ok then
    return nil, err
  end
  return self.stream:write("", timeout) -- waits until the system has all of it, so that a close cuts nothing off
end

function Pipe:__close()
  self:close()
end

function Pipe:close()
  self.stream:close()
end

--- A running program --------------------------------------------------------------------------------------------------

---@class holt.Child
local Child = {}
Child.__index = Child
Child.__name = "holt.child"

function Child:wait(opts)
  local timeout = arguments.unwrap_timeout("child:wait", opts)
  local code, signal = options.pass(self.process.wait, self.process, timeout)
  if not code then
    return errors.fail("timeout", ("%s is still running after %g s"):format(self.name, timeout))
  end
  local result = { ok = code == 0 and not signal, code = not signal and code or nil, signal = signal }
  if signal then
    invoke.note_failed_response(result, ("%s was ended by the signal %s"):format(self.name, signal), "signal")
  elseif code ~= 0 then
    invoke.note_failed_response(result, ("%s has exited with the code %d"):format(self.name, code), "code")
  end
  return result
end

function Child:kill(signal)
  return options.pass(self.process.kill, self.process, signal)
end

function Child:close()
  self.process:kill_family("KILL")
  for _, name in ipairs({ "stdin", "stdout", "stderr" }) do
    if self[name] then
      self[name].stream:close(true)
    end
  end
end

Child.__close = Child.close

---A running program, as its scope knows it.
---@class holt.ChildResource
---@field process userdata
---@field handle holt.Child[] Weak: empty once the script has dropped the handle and its pipes.
---@field is_of_run boolean The top level or a background task started it.

-- SIGTERM to a program and its descendants, then SIGKILL to those that go on.
local function terminate(process)
  local deadline = core.now() + TERM_GRACE
  if not process:kill_family("TERM") then
    return
  end
  process:wait(TERM_GRACE)
  while process:kill_family(0) and core.now() < deadline do
    core.sleep(LOOK)
  end
  process:kill_family("KILL")
end

local has_collected = false

local CHILD = scope.kind({
  name = "child",
  close = function(resource)
    if not resource.is_of_run and not has_collected then
      has_collected = true -- the process stops once
      garbage.collect()
    end
    if resource.is_of_run or resource.handle[1] then
      terminate(resource.process)
    end
  end,
})

-- Also keeps a dropped process until its end, so that no zombie stays.
---@param resource holt.ChildResource
local function reap(resource)
  resource.process:wait()
  scope.remove(resource)
  if resource.process.stdin then
    resource.process.stdin:close()
  end
end

local function words_of(what, command)
  if type(command) ~= "table" or #command == 0 then
    error(what .. ': expected the program and its arguments as a list, such as { "ls", "-l" }', 3)
  end
  local words = {}
  for i, word in pairs(command) do
    if math.type(i) ~= "integer" then
      error(("%s: options such as '%s' go into a second table, passed as the argument after the command"):format(what, tostring(i)), 3)
    elseif i > 1 and command[i - 1] == nil then
      error(("%s: item %d of the command is nil"):format(what, i - 1), 3)
    elseif type(word) ~= "string" and type(word) ~= "number" or tostring(word):find("\0", 1, true) then
      error(("%s: item %d of the command must be a string without a zero byte"):format(what, i), 3)
    end
    words[i] = tostring(word)
  end
  return words
end

local function start(words, opts, stderr)
  words.env, words.directory = opts.env, opts.directory
  words.stdin, words.stdout, words.stderr = opts.stdin or "pipe", opts.stdout or "pipe", stderr
  words.die_with_parent = true
  local process, err = core.spawn(words)
  if not process then
    err.message = opts.directory and ("%s (in the folder %s)"):format(err.message, opts.directory) or err.message
    return nil, err
  end
  local child = setmetatable({ process = process, pid = process:pid(), name = words[1] }, Child)
  for _, name in ipairs({ "stdin", "stdout", "stderr" }) do
    if process[name] then
      process[name]:pace()
      child[name] = setmetatable({ stream = process[name], child = child }, Pipe)
    end
  end
  local context = scope.context()
  local run = context and context.role ~= "work" and context.scope or nil
  local resource = { process = process, handle = setmetatable({ child }, { __mode = "v" }), is_of_run = run ~= nil }
  scope.add_to(run or scope.process, CHILD, resource)
  core.go_quiet(reap, resource)
  return child
end

---@param command (string|number)[]
---@param opts? holt.SpawnOptions
---@return holt.Child|nil, holt.Error?
function M.spawn(command, opts)
  local words = words_of("holt.process.spawn", command)
  opts = options.check("holt.process.spawn", opts, SPAWN_RULES)
  return start(words, opts, opts.stderr)
end

-- All that comes out of a pipe; nil if that is more than `most` bytes.
local function gather(child, pipe, most)
  local parts, size = {}, 0
  while size <= most do
    local piece = pipe:read()
    if not piece then
      return table.concat(parts)
    end
    parts[#parts + 1], size = piece, size + #piece
  end
  child:close()
end

local function follow(child, input, most)
  core.go_quiet(function()
    child.stdin:write(input) -- a program need not read its input
    child.stdin:close()
  end)
  local reader = core.go_quiet(gather, child, child.stderr, most)
  local stdout = gather(child, child.stdout, most)
  local _, stderr = assert(reader:join())
  local result = child:wait()
  result.stdout, result.stderr = stdout, stderr
  return result
end

-- A `run` without a result kills descendants too. Those whose parent has ended are known only by the output that they hold. The search
-- for them reads every process of the machine, so it begins only if the output outlasts the `grace` of those that were killed.
local function sweep(child, follower, grace)
  if grace > 0 then
    follower:join(grace)
  end
  if follower:status() ~= "done" then
    child.process:adopt_writers()
  end
  child:close()
end

---@param command (string|number)[]
---@param opts? holt.RunOptions
---@return holt.Exit|nil, holt.Error?
function M.run(command, opts)
  local words = words_of("holt.process.run", command)
  opts = options.check("holt.process.run", opts, RUN_RULES)
  local child, err = start(words, opts, "pipe")
  if not child then
    return nil, err
  end
  local most = opts.max_bytes or defaults.process_run.max_bytes
  local follower = core.go_quiet(follow, child, opts.input or "", most)
  local _ <close> = defer(function()
    if child.process:kill_family("KILL") and follower:status() ~= "done" then
      core.go_quiet(sweep, child, follower, KILL_GRACE) -- a canceled task cannot wait
    else
      sweep(child, follower, 0)
    end
  end)
  local ok, result = follower:join(opts.timeout)
  if not ok and result.code == "timeout" then
    local text = child:wait(0) and "%s has ended, but after %g s a program that it started still holds its output; redirect that"
      or "%s did not end within %g s, and was killed"
    if child.process:kill_family("KILL") then
      follower:join(KILL_GRACE)
    end
    return errors.fail("timeout", text:format(child.name, opts.timeout))
  elseif not ok then
    return nil, result
  elseif not result.stdout or not result.stderr then
    local text = "%s wrote more than %d bytes, and was killed; raise max_bytes, or use holt.process.spawn"
    return errors.fail("too_large", text:format(child.name, most))
  end
  return result
end

options.take_none(Child, "child:", "kill")
options.check_self(Pipe, "pipe", "read read_line lines write close")
options.check_self(Child, "child", "wait kill close")

return M
