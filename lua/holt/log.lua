--- Talk for people, on stderr; stdout is for data.
-- @module holt.log
local core = require("holt.core")
local log_fields = require("holt.util.log_fields")
local options = require("holt.util.options")
local show = require("holt.util.show")

local M = {}

local function writer(level)
  return function(format, ...)
    if not core.log_enabled(level) then
      return
    end
    if type(format) ~= "string" then
      error("holt.log." .. level .. ": the first argument must be a format string, but it is a " .. type(format), 2)
    end
    local ok, text = pcall(string.format, format, ...)
    if not ok then
      error("holt.log." .. level .. ": " .. tostring(text), 2)
    end
    if text:find("\27", 1, true) and core.log_format() == "text" then -- JSON escapes the character.
      text = show.only_colours(text, "?")
    end
    core.log(level, text, true, log_fields.get())
  end
end

---@type fun(format: string, ...)
M.trace = writer("trace")
---@type fun(format: string, ...)
M.debug = writer("debug")
---@type fun(format: string, ...)
M.info = writer("info")
---@type fun(format: string, ...)
M.warn = writer("warn")
---@type fun(format: string, ...)
M.error = writer("error")

---Lines below this level are not written; returns the level before.
---@param level? "trace"|"debug"|"info"|"warn"|"error"|"silent"
---@return string
function M.level(level)
  return options.pass(core.log_level, level)
end

---Set the format of log lines: text, or one JSON object a line, { time, level, message }; returns the previous format.
---The environment variable HOLT_LOG_FORMAT sets it, too.
---@param format? "text"|"json"
---@return "text"|"json"
function M.format(format)
  return options.pass(core.log_format, format)
end

options.take_none(M, "holt.log.", "level format")

return M
