--- What a terminal can show: colour where it is wanted, and text for people.
-- @module holt.cli.lib.term
local core = require("holt.core")
local errors = require("holt.errors")
local show = require("holt.util.show")

local M = {}

local CODES = { bold = 1, dim = 2, red = 31, green = 32, yellow = 33, blue = 34, magenta = 35, cyan = 36 }
local PALETTE = { "cyan", "yellow", "magenta", "green", "blue", "red" }

local function wants_colour(number)
  local no_color = os.getenv("NO_COLOR")
  return (no_color == nil or no_color == "") and os.getenv("TERM") ~= "dumb" and core.is_terminal(number)
end

local is_coloured = { [1] = wants_colour(1), [2] = wants_colour(2) }

---`text` in a colour, where the stream shows colours.
---@param number 1|2 Standard output or error.
---@param colour string
---@param text string
---@return string
function M.paint(number, colour, text)
  if not is_coloured[number] or not CODES[colour] then
    return text
  end
  return ("\27[%dm%s\27[0m"):format(CODES[colour], text)
end

---`text` as this stream may have it. A terminal obeys control characters, and other nodes may have sent them: only colours and line breaks
---are left of them there.
---@param number 1|2
---@param text string
---@return string
function M.safe(number, text)
  return core.is_terminal(number) and show.harmless((text:gsub("\r\n", "\n"))) or text
end

---A colour of its own for the n-th of several.
---@param index integer
---@return string
function M.colour(index)
  return PALETTE[(index - 1) % #PALETTE + 1]
end

-- A JSON object like those of the log, printed at every log level, because the user asked for it or it ends the program.
local function log(level, text)
  local before = core.log_level(level)
  core.log(level, text)
  core.log_level(before)
end

---Write whole lines to stderr. If that is systemd's journal, each gets the priority of this log level.
---@param level string
---@param lines string
function M.put_stderr(level, lines)
  local priority = core.log_priority(level)
  if priority ~= "" then
    lines = lines:gsub("[^\n]*\n", priority .. "%0")
  end
  io.stderr:write(M.safe(2, lines))
end

---Whether a message begins with "warning: ", which may follow the name of a command.
---@param text string
---@return boolean
function M.is_warning(text)
  return text:find("^warning: ") ~= nil or text:find("^[%w-]+ ?[%w-]*: warning: ") ~= nil
end

---@param level "info"|"warn"|"error" Of the message, unless it is a warning.
---@param text string
local function tell(level, text)
  if M.is_warning(text) then
    level = "warn"
  end
  if core.log_format() == "json" then
    log(level, text)
  else
    M.put_stderr(level, "holt: " .. text .. "\n")
  end
end

---Print a message on stderr, usually an error. It is a JSON object if log lines are.
---@param format string
function M.say(format, ...)
  tell("error", string.format(format, ...))
end

---Print a message, and end the verb with this exit code. The command line catches what this raises.
---@param exit integer
---@param format string
---@param ... any
---@return any never
function M.stop(exit, format, ...)
  M.say(format, ...)
  error({ exit = exit }, 0)
end

---Run `f(...)`, print the message if it stops with one, and return the exit code.
---@param verb string
---@param f function
---@param ... any
---@return any
function M.guard(verb, f, ...)
  local ok, result = pcall(f, ...)
  if ok then
    return result
  elseif type(result) ~= "table" or not result.exit then
    error(result, 0)
  end
  if result.message then
    M.say("%s: %s", verb, result.message)
  end
  return result.exit
end

---As `say`, for a message about success.
---@param format string
function M.note(format, ...)
  tell("info", string.format(format, ...))
end

---Print the usage of a verb after an error; only in text format.
---@param verb holt.Verb
function M.usage(verb)
  if core.log_format() ~= "json" then
    M.put_stderr("error", "usage: " .. verb.usage .. "\n")
  end
end

local BROKEN_PIPE = 32 -- EPIPE: whoever read it has left

---A text on stdout, now. False when nobody reads any more; an error table (`io`) when it cannot be written, as on a full disk.
---@param text string
---@return boolean
---@return holt.Error?
function M.put(text)
  local ok, why, number = io.stdout:write(M.safe(1, text))
  if ok then
    ok, why, number = io.stdout:flush()
  end
  if ok then
    return true
  elseif number == BROKEN_PIPE then
    return false
  end
  return false, errors.new("io", ("cannot write to standard output: %s"):format(why))
end

---Data, on stdout. What cannot be written ends the program with 1; a reader that has left is let go.
---@param text string
function M.write(text)
  local _, err = M.put(text)
  if err then
    M.say("%s", err.message)
    core.exit(1)
    core.sleep(math.huge) -- the program ends with this turn: nobody shall go on as if it had been printed
  end
end

---As `write`, for one line.
---@param text string
function M.print(text)
  M.write(text .. "\n")
end

return M
