--- Gives a public function an option that does not exist, and tells what comes of that. It also runs in a simulated node.
local core = require("holt.core")

local M = {}

local NAME = "no_such_option"
local WARNED = {} -- A warning ends the call, so that the call has no effect.
local serial = 0

---The table to pass.
function M.option()
  return { [NAME] = true }
end

---@param f function
---@param arguments table With `n`.
---@return string outcome "warns", "raises", or else what has happened.
function M.try(f, arguments)
  serial = serial + 1
  local place = ("caller%d.lua"):format(serial) -- A line gets each warning only once.
  local call = load("local f = ... f(select(2, ...))", "@" .. place)
  local log, warning = core.log, nil
  function core.log(level, text, ...)
    if text:find(place .. ":1: ", 1, true) == 1 then
      warning = text
      error(WARNED)
    end
    return log(level, text, ...)
  end
  local ok, err = pcall(call, f, table.unpack(arguments, 1, arguments.n))
  core.log = log
  if warning then
    return "warns"
  elseif ok then
    return "is silent"
  elseif tostring(err):find(NAME, 1, true) then
    return "raises"
  end
  return "fails otherwise: " .. tostring(err):match("[^\n]*")
end

return M
