--- holt journal --no-repl: lines of JSON in and out, going on where the last run stopped.
--
-- - Each line of standard input is read, checked and emitted in order; many are on their way to the disk at once.
-- - Each entry, our own too, is a line on standard output; the cursor moves when the line has been written.
-- - The end of the input: with links it goes on until it is told to end; without them it ends when all is written.
-- - Nobody reads standard output any more: it ends.
local core = require("holt.core")
local errors = require("holt.errors")
local must = require("holt.util.must")
local source = require("holt.cli.journal.input")
local lines = require("holt.cli.journal.lines")
local open = require("holt.cli.journal.open")
local term = require("holt.cli.lib.term")
local wait_queue = require("holt.util.wait_queue")
local writers = require("holt.cli.journal.writer")

local M = {}

local PIECE = 64 * 1024
local LAST_WAIT = { timeout = 3 } -- for an unreadable entry, once the input has ended

--- Input ---------------------------------------------------------------------------------------------------------------

-- The lines of standard input, from a pipe or terminal without holding up the loop. A file never makes us wait.
local function lines_of_input()
  local kind = core.stdio_kind(0)
  if kind == "file" then
    return source.lines(function()
      core.sleep(0)
      return io.stdin:read(PIECE)
    end)
  end
  local stream = must(core.stdio(0))
  return source.lines(function()
    return (stream:read())
  end)
end

-- Emit every line; returns when all are answered. `input.failure` becomes the exit code, if a line ends the input.
local function emit_all(log, input, is_strict)
  local function refuse(number, err, is_fatal)
    if not input.is_stopped then
      term.say("line %d: %s", number, err.message or tostring(err))
      input.failure = is_fatal and 1 or input.failure or is_strict and 5 or nil
    end
  end
  local writer = writers.new(log, refuse)
  for number, line in lines_of_input() do
    local name, bytes, key = writers.entry_of(log, line, { number = number, is_strict = is_strict })
    if name then
      writer:write(number, name, bytes, key)
    elseif name == nil then
      refuse(number, bytes)
    end
    if input.failure or input.is_stopped then
      break
    end
  end
  writer:wait(0)
end

--- Output --------------------------------------------------------------------------------------------------------------

-- A function that writes a line to standard output and returns when it is out; false when the reader has left. It raises what
-- else keeps it from being written.
local function line_writer()
  if core.stdio_kind(1) == "pipe" then
    local stream = core.stdio(1)
    return function(line)
      return (stream:write(line .. "\n") and stream:write("")) and true or false
    end
  end
  return function(line)
    local ok, err = term.put(line .. "\n")
    if err then
      error(err, 0)
    end
    return ok
  end
end

local write ---@type fun(line: string): boolean

---Print what a reader gives; returns how many could not be read, or nil when standard output is closed.
---@param reader holt.Reader|fun(): holt.Entry|nil
---@param values table
---@param progress? fun(entry: holt.Entry)
---@return integer|nil
function M.print(reader, values, progress)
  local bad = 0
  write = write or line_writer()
  for _, entry, problem in open.entries(reader) do
    if problem then
      term.say("%s", open.problem_text(problem))
      bad = bad + 1
    else
      local line, err = lines.of_entry(entry, values.meta)
      if not line then
        term.say("entry %s: %s", entry.hash, err.message)
        bad = bad + 1
      elseif not write(line) then
        return nil
      end
      if progress then
        progress(entry)
      end
    end
  end
  return bad
end

---Run until told to end; returns the exit code.
---@param log holt.Log
---@param values table
---@return integer
function M.run(log, values)
  local reader = log:read({ cursor = values.cursor, from = "now", follow = true })
  local ended = core.gate()
  local state = {} -- has_stopped: nothing more is printed; failure: the exit code, if that is no good end
  local changed = wait_queue.new()
  local function next_entry()
    state.is_idle = true
    changed:wake_all()
    local entry = reader()
    state.is_idle = false
    return entry
  end
  local output = core.go(function()
    local ok, result = pcall(M.print, next_entry, values)
    if not ok and not (errors.is(result) and result.code == "canceled") then
      state.failure = open.fail(result)
    end
    if not ok or not result then
      state.has_stopped = true
      changed:wake_all()
      ended:open()
    end
  end)
  open.connect(log, values)
  local input = {}
  core.go(function()
    emit_all(log, input, values.strict)
    if input.failure or not (values.listen or values.connect) then
      ended:open()
    end
  end)
  ended:wait()
  changed:wait_until(function() return state.is_idle or state.has_stopped end)
  if state.has_stopped then -- nobody reads, or nothing can be written: what we printed so far is where the next run begins
    input.is_stopped = true
    return state.failure or input.failure or 0
  end
  output:cancel()
  reader:close()
  local rest <close> = log:read({ cursor = values.cursor })
  M.print(function()
    local entry, err = rest:next(LAST_WAIT)
    if err then
      term.say("%s; the next run continues there, and --skip %d skips the entry", err.message, rest.position)
      input.failure = input.failure or 1
    end
    return entry
  end, values)
  return input.failure or 0
end

return M
