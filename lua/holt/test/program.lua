--- Programs that a spec starts: their output, their signals, their end.
-- @module holt.test.program
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local folder = require("holt.test.folder")
local incidents = require("holt.test.incidents")
local json = require("holt.json")
local lists = require("holt.util.lists")
local module_paths = require("holt.test.module_paths")
local options = require("holt.util.options")
local tables = require("holt.util.tables")
local waiting = require("holt.test.waiting")

local M = {}

---Variables for every program besides those of this process; false removes one.
---@type table<string, string|false>
M.environment = { HOLT_LAUNCHED = false, HOLT_CONTROL = false, HOLT_TOPOLOGY = false, HOLT_DATA = false, HOLT_PLAN = false,
  HOLT_TEST_SPANS = false, HOLT_TEST_MEMORY = os.getenv("HOLT_TEST_MEMORY") or "1" }
for _, name in ipairs({ "EXPORTER_OTLP_ENDPOINT", "EXPORTER_OTLP_TRACES_ENDPOINT", "TRACES_SAMPLER", "TRACES_SAMPLER_ARG" }) do
  M.environment["OTEL_" .. name] = false
end
M.environment.HOLT_AUDIT = "off" -- The kit itself drives nodes by `eval`, and specs read what they print.
tables.assign(M.environment, module_paths.variables())

-- Processes that a program has started may hold its output after its end: so many seconds their lines are waited for.
local LAST_LINES_MAX = waiting.scaled(1)
local LAST_WORDS = 5 -- lines of stderr in the report of a crash

-- What a sanitizer has put into this process is not for others; and what a spec starts looks for leaks as it ends.
if (os.getenv("LD_PRELOAD") or ""):find("clang_rt", 1, true) then
  M.environment.LD_PRELOAD = false
  M.environment.ASAN_OPTIONS = (os.getenv("ASAN_OPTIONS") or ""):gsub("detect_leaks=0", "detect_leaks=1")
end

-- All programs that specs have started and not forgotten, in the order of their start.
local started = {}

---@class holt.test.Program
---@field name string
---@field process table See holt.core.spawn.
---@field lines { which: "stdout"|"stderr", text: string }[] What it has printed.
---@field addresses? table<string, string> Where the nodes of its topology are dialled, by the keys of their addresses in the topology.
---@field package earlier_lines integer How many of the lines its earlier processes have printed.
---@field private readers holt.Task[]
---@field is_paused boolean
---@field is_node? boolean
---@field is_end_known boolean The spec has ended its process, has waited for the end, or was told of it.
local Program = {}
Program.__index = Program
M.Program = Program

-- --- Finding holt -----------------------------------------------------------------------------------------------

-- The program of the build that this process has its module from, else the one in PATH.
local function find_holt()
  local given = os.getenv("HOLT_PROGRAM")
  if given and given ~= "" then
    return given
  end
  local module = package.searchpath("holt.core", package.cpath)
  local build = module and module:match("^(.*)lib/holt/core%.so$")
  return build and core.real_path(build .. "holt") or "holt"
end

---The program `holt` that the kit runs: HOLT_PROGRAM, the one of the same build, or the one in PATH.
---@type string
M.holt = find_holt()

---The program for the kit's own helpers, whichever release a spec runs.
---@type string
M.own = M.holt

-- --- Starting ---------------------------------------------------------------------------------------------------

local function gather(self, stream, which)
  for line in function() return stream:read_line() end do
    table.insert(self.lines, { which = which, text = line })
  end
  stream:close()
end

---@class holt.test.Words
---@field [integer] string|number The program and its arguments.
---@field env? table<string, string|false> Variables for its environment; false removes one.
---@field directory? string Where it runs.
---@field input? boolean Whether the spec writes to its standard input, with `write`.
---@field terminal? boolean Whether it runs on a terminal of its own.
---@field name? string For messages.

---The same command on a terminal of its own, which script(1) provides.
---@param command holt.test.Words
---@return holt.test.Words
function M.on_terminal(command)
  local words, env = {}, command.env or {}
  for i, word in ipairs(command) do
    words[i] = folder.quote(tostring(word))
  end
  if env.TERM == nil then
    env.TERM = "xterm"
  end
  local name = command.name or command[1]:match("[^/]*$")
  local line = "exec " .. table.concat(words, " ")
  return { "script", "-qefc", line, "/dev/null", input = true, env = env, directory = command.directory, name = name }
end

---The `addresses` of all programs; the latest win.
---@param own? table<string, string> These win over all.
---@return table<string, string>|nil
function M.addresses(own)
  local all = {}
  for _, one in ipairs(started) do
    tables.assign(all, one.addresses or {})
  end
  tables.assign(all, own or {})
  return next(all) and all
end

---Start the process of a program that is new, or whose last process has ended.
---@param self holt.test.Program
---@param command table As for holt.core.spawn.
function M.launch(self, command)
  command.stdout, command.stderr, command.die_with_parent = "pipe", "pipe", true
  command.stdin = command.input and "pipe" or command.stdin
  for i, word in ipairs(command) do
    command[i] = type(word) == "number" and tostring(word) or word
  end
  local env = {}
  for name, value in pairs(tables.merged(M.environment, command.env)) do
    env[name] = type(value) == "number" and tostring(value) or value
  end
  if env.HOLT_SOCKETS == nil then -- verbs find the nodes of this spec, and no others
    env.HOLT_SOCKETS = (env.XDG_RUNTIME_DIR or folder.sockets()) .. "/holt"
  end
  local addresses = M.addresses(self.addresses)
  env.HOLT_TEST_ADDRESSES = addresses and json.encode(addresses)
  command.env = env
  local process, err = core.spawn(command)
  if not process then
    waiting.fail(("cannot start %s: %s"):format(command[1], err.message))
  end
  self.process, self.is_paused, self.is_end_known = process, false, false
  self.earlier_lines = #self.lines
  self.readers = { core.go(gather, self, process.stdout, "stdout"), core.go(gather, self, process.stderr, "stderr") }
  if not self.is_listed then
    self.is_listed = true
    started[#started + 1] = self
  end
end

---Start a program, and go on at once.
---@param command holt.test.Words
---@return holt.test.Program
function M.start(command)
  local self = setmetatable({ lines = {}, name = command.name or command[1]:match("[^/]*$") }, Program)
  M.launch(self, command)
  return self
end

-- --- A program --------------------------------------------------------------------------------------------------

---What it has printed so far.
---@param which? "stdout"|"stderr" Default both.
---@return string
function Program:output(which)
  options.surplus_options("program:output", which)
  local texts = {}
  for _, line in ipairs(self.lines) do
    if not which or line.which == which then
      texts[#texts + 1] = line.text
    end
  end
  return table.concat(texts, "\n")
end

---@return boolean
function Program:is_running()
  return self.process:is_running()
end

---Write to its standard input; it was started with `input = true`.
---@param text string
---@param opts? { timeout?: number }
function Program:write(text, opts)
  local timeout = arguments.trailing_timeout("program:write", opts)
  if not self.process.stdin then
    waiting.fail(("%s has no standard input to write to; start it with input = true"):format(self.name))
  end
  local ok, err = self.process.stdin:write(text, timeout)
  if ok and timeout then
    ok, err = self.process.stdin:write("", timeout) -- A write waits only for the text before it.
  end
  if not ok then
    waiting.fail(("%s takes no input: %s"):format(self.name, err.message))
  end
end

---End its standard input.
function Program:close_input()
  self.process.stdin:close()
end

-- The pipes of a process, or of "[0-9]*": all processes. For each, the number of a process that has it.
local function pipes_of(which)
  local pipes, pid = {}, nil
  for line in (folder.shell(("ls -l /proc/%s/fd /dev/null 2>/dev/null"):format(which)) .. "\n"):gmatch("(.-)\n") do
    pid = line:match("^/proc/(%d+)/fd:$") or pid
    local pipe = line:match("pipe:%[%d+%]$")
    if pipe then
      pipes[pipe] = pid
    end
  end
  return pipes
end

-- Read its output no more, and tell which processes hold it.
local function let_go(self)
  local before = pipes_of(core.pid())
  self.process.stdout:close() -- ends a reader that still waits
  self.process.stderr:close()
  for _, reader in ipairs(self.readers) do
    reader:join()
  end
  local after, all, names = pipes_of(core.pid()), pipes_of("[0-9]*"), {}
  for pipe in pairs(before) do
    local pid = not after[pipe] and all[pipe]
    local file <close> = pid and io.open(("/proc/%s/cmdline"):format(pid)) or nil
    if file then
      names[("process %s (%s)"):format(pid, file:read("a"):gsub("%z", " "):gsub("%s+$", ""))] = true
    end
  end
  local list = lists.keys(names)
  core.log("warn", ("%s has ended, and %s still holds its output open; further output is not read"):format(self.name,
    #list > 0 and table.concat(list, ", ") or "another process"))
end

---How it ended, in words.
---@return string
function Program:describe_end()
  local code, signal = self.process:wait(0)
  if not code then
    return "is still running"
  end
  return signal and "was ended by " .. signal or "ended with exit code " .. code
end

---Wait until it has ended and all its output is here. Processes that it leaves behind are not waited for.
---@param opts? holt.Timeout
---@return integer code
---@return string? signal
function Program:wait(opts)
  local code, signal = M.reap(self, arguments.unwrap_timeout("program:wait", opts))
  self.is_end_known = true
  return code, signal
end

---As `wait`, for the kit itself: the spec has not asked for this end.
---@param self holt.test.Program
---@param timeout? number
---@return integer code
---@return string? signal
function M.reap(self, timeout)
  local code, signal = self.process:wait(timeout or waiting.timeout)
  if not code then
    waiting.fail(("%s: waited %s for its end; it is still running"):format(self.name, waiting.seconds(timeout)))
  end
  local deadline, has_all = core.now() + LAST_LINES_MAX, true
  for _, reader in ipairs(self.readers) do
    has_all = reader:join(math.max(0, deadline - core.now())) and has_all
  end
  if not has_all then
    let_go(self)
  end
  self:ended()
  if signal then
    code = 128 + self.process:signal_number() -- A shell tells it in this way.
  end
  return code, signal
end

---Runs after each end of the process.
---@protected
function Program:ended() end

---Note an incident if a node has ended with a failure, and the spec does not know that.
---@param self holt.test.Program
function M.note_crash(self)
  if not self.is_node or self.is_end_known or self:is_running() then
    return
  end
  self.is_end_known = true
  if M.reap(self) ~= 0 then
    local lines = lists.matches(self:output("stderr"), "[^\n]+")
    local last_words = table.move(lines, math.max(1, #lines - LAST_WORDS + 1), #lines, 2, { "its process " .. self:describe_end() })
    incidents.note({ node = self.name, text = table.concat(last_words, "\n") })
  end
end

---End it at once (SIGKILL), as a crash would.
---@return integer code
---@return string? signal
function Program:kill(opts)
  local timeout = arguments.trailing_timeout("program:kill", opts)
  M.note_crash(self)
  self.process:kill("KILL")
  return self:wait(timeout)
end

---Ask it to end (SIGTERM) and wait.
---@param signal? string Instead of TERM.
---@return integer code
---@return string? signal
function Program:stop(signal, opts)
  signal, opts = arguments.skip_optional(signal, opts)
  local timeout = arguments.trailing_timeout("program:stop", opts)
  if self.is_paused then
    self:resume()
  end
  M.note_crash(self)
  self.process:kill(signal or "TERM")
  return self:wait(timeout)
end

---Freeze it (SIGSTOP), until `resume`.
function Program:pause()
  assert(self.process:kill("STOP"))
  local deadline = core.now() + waiting.timeout
  while core.now() < deadline do -- the signal takes effect a moment later; no task of the spec runs meanwhile
    local stat <close> = io.open(("/proc/%d/stat"):format(self.process:pid()))
    if not (stat and (stat:read("a") or ""):find("^.*%) [RSD] ")) then
      break
    end
  end
  self.is_paused = true
end

---Let it go on after `pause`.
function Program:resume()
  assert(self.process:kill("CONT"))
  self.is_paused = false
end

---The options of `wait_output`, also in a simulation.
---@param what string The method.
---@param given? number|{ timeout?: number, since_restart?: boolean }
---@return number|nil timeout
---@return boolean since_restart
function M.output_options(what, given)
  if type(given) ~= "table" then
    return given, true
  end
  local opts = options.check(what, given, { timeout = { "seconds" }, since_restart = { "boolean" } })
  return opts.timeout, opts.since_restart ~= false
end

M.PRINTED_EARLIER = "a process before the restart has printed it, and since_restart = false reads that output too"

---Wait until its present process has printed something.
---@param pattern string A Lua pattern.
---@param opts? number|{ timeout?: number, since_restart?: boolean } With `since_restart = false`, earlier processes count too.
---@return string match Or the first capture.
function Program:wait_output(pattern, opts)
  local timeout, since_restart = M.output_options("program:wait_output", opts)
  local skipped = since_restart and self.earlier_lines or 0
  local function search()
    return table.concat(lists.pluck(self.lines, "text"), "\n", skipped + 1):match(pattern)
  end
  local function hint()
    local is_earlier = skipped > 0 and self:output():match(pattern)
    return is_earlier and "; " .. M.PRINTED_EARLIER or ""
  end
  return waiting.until_true(function()
    local found = search()
    if not found and not self:is_running() then
      M.reap(self)
      found = search()
      if not found then
        waiting.fail(("%s %s and never printed %q%s"):format(self.name, self:describe_end(), pattern, hint()))
      end
    end
    return found
  end, timeout, function()
    return ("%s: waited %s for the output %q%s"):format(self.name, waiting.seconds(timeout), pattern, hint())
  end)
end

-- --- All of them ------------------------------------------------------------------------------------------------

---The programs that were started, also those that have ended.
---@return holt.test.Program[]
function M.all()
  return started
end

---Note the crashes and errors of all nodes so far.
function M.gather_incidents()
  for _, program in ipairs(started) do
    M.note_crash(program)
  end
  incidents.gather()
end

---Reorder the list of programs, so that the newest `count` come right after the first `position`.
---@param count integer
---@param position integer
function M.move_last(count, position)
  for _ = 1, count do
    local program = table.remove(started)
    table.insert(started, math.min(position, #started) + 1, program)
  end
end

---End all programs but the first `count`, the newest first, and forget them.
---@param count integer
---@param timeout? number Seconds for the end of each.
function M.stop_after(count, timeout)
  while #started > count do
    local program = table.remove(started)
    if program:is_running() then
      program.process:kill("CONT")
      program.process:kill("KILL")
    end
    program.is_listed = false
    program:wait(timeout or waiting.scaled(30))
  end
end

options.take_none(Program, "program:", "output is_running close_input describe_end pause resume")

return M
