--- holt journal --no-repl: lines of JSON in and out, going on where the last run stopped.
--
-- - Each line of standard input is read, checked and emitted in order; many are on their way to the disk at once.
-- - Each entry, our own too, is a line on standard output; the cursor moves when the line has been written.
-- - The end of the input: with links it goes on until it is told to end; without them it ends when all is written.
-- - When its standard output is closed, it ends. In the middle of its input, the exit code is then 1.
-- - A refused line or a dropped field does not end it, but makes the exit code 5.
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

local LAST_WAIT = { timeout = 3 } -- for an unreadable entry, once the input has ended

---The exit code so far, which a signal's handler also reads.
---@class holt.JournalOutcome
---@field exit integer

--- Input ---------------------------------------------------------------------------------------------------------------

-- The lines of standard input, from a pipe or terminal without holding up the loop. A file never makes us wait.
local function lines_of_input()
  local kind = core.stdio_kind(0)
  if kind == "file" then
    local read = source.pieces(io.stdin, "standard input")
    return source.lines(function()
      core.sleep(0)
      return read()
    end)
  end
  local stream = must(core.stdio(0))
  return source.lines(function()
    return (stream:read())
  end)
end

---@class holt.JournalInput
---@field last_line? integer The last line that was taken, while further lines may follow.
---@field is_stopped? boolean No further line is taken.

-- Emit every line; returns when all are answered.
---@param log holt.Log
---@param input holt.JournalInput
---@param outcome holt.JournalOutcome
---@param is_strict? boolean
local function emit_all(log, input, outcome, is_strict)
  local function note_loss()
    if outcome.exit == 0 then
      outcome.exit = 5
    end
  end
  local function refuse(number, err, is_fatal)
    if input.is_stopped and is_fatal and outcome.exit == 1 then -- The lines in flight fail for the same reason.
      return
    end
    term.say("line %d: %s", number, err.message or tostring(err))
    note_loss()
    if is_fatal then
      outcome.exit = 1
    end
    if is_fatal or is_strict then
      input.is_stopped = true
    end
  end
  local writer = writers.new(log, refuse)
  local is_read, problem = pcall(function()
    for number, line in lines_of_input() do
      if input.is_stopped then -- An earlier line has failed, or the output has closed, during the wait for this line.
        return
      end
      input.last_line = number
      local place = { number = number, is_strict = is_strict } ---@type holt.LinePlace
      local name, bytes, key = writers.entry_of(log, line, place)
      if name then
        writer:write(number, name, bytes, key)
      elseif name == nil then
        refuse(number, bytes)
      end
      if place.has_dropped_field then
        note_loss()
      end
      if input.is_stopped then
        return
      end
    end
  end)
  input.last_line = nil
  if not is_read and not log.closed then
    outcome.exit = open.fail(problem)
    input.is_stopped = true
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

---Print what a reader gives. An entry that cannot be printed makes the exit code 1, unless `--skip` has given it up.
---@param reader holt.Reader|fun(): holt.Entry|nil
---@param values table
---@param outcome holt.JournalOutcome
---@param progress? fun(entry: holt.Entry)
---@return boolean is_open False if standard output is closed.
function M.print(reader, values, outcome, progress)
  write = write or line_writer()
  for _, entry, problem in open.entries(reader) do
    if problem then
      term.say("%s", open.problem_text(problem))
      if problem.position > (values.skip or 0) then
        outcome.exit = 1
      end
    else
      local line, err = lines.of_entry(entry, values.meta)
      if not line then
        term.say("entry %s: %s", entry.hash, err.message)
        outcome.exit = 1
      elseif not write(line) then
        return false
      end
      if progress then
        progress(entry)
      end
    end
  end
  return true
end

---Run until told to end; returns the exit code.
---@param log holt.Log
---@param values table
---@param outcome holt.JournalOutcome
---@return integer
function M.run(log, values, outcome)
  local reader = log:read({ cursor = values.cursor, from = "now", follow = true })
  local ended = core.gate()
  local state = {} -- has_stopped: nothing more is printed
  local changed = wait_queue.new()
  local function next_entry()
    state.is_idle = true
    changed:wake_all()
    local entry = reader()
    state.is_idle = false
    return entry
  end
  local output = core.go(function()
    local ok, result = pcall(M.print, next_entry, values, outcome)
    if not ok and not (errors.is(result) and result.code == "canceled") then
      outcome.exit = open.fail(result)
    end
    if not ok or not result then
      state.has_stopped = true
      changed:wake_all()
      ended:open()
    end
  end)
  open.connect(log, values)
  local input = {} ---@type holt.JournalInput
  core.go(function()
    emit_all(log, input, outcome, values.strict)
    if input.is_stopped or not (values.listen or values.connect) then
      ended:open()
    end
  end)
  ended:wait()
  changed:wait_until(function() return state.is_idle or state.has_stopped end)
  if state.has_stopped then -- nobody reads, or nothing can be written: what we printed so far is where the next run begins
    input.is_stopped = true
    if input.last_line then
      term.say("the output is closed, so the input after line %d is not written; to discard the output, use > /dev/null", input.last_line)
      outcome.exit = 1
    end
    return outcome.exit
  end
  output:cancel()
  reader:close()
  local rest <close> = log:read({ cursor = values.cursor })
  M.print(function()
    local entry, err = rest:next(LAST_WAIT)
    if err then
      term.say("%s; the next run continues there, and --skip %d skips the entry", err.message, rest.position)
      outcome.exit = 1
    end
    return entry
  end, values, outcome)
  return outcome.exit
end

return M
