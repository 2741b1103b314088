--- Tells a failed matcher, such as `assert.equal`, from other errors.
-- busted raises the same kind of table for a matcher and for a plain `assert(value, text)`, so the plain ones are noted as they fail.
-- @module holt.test.matchers
local M = {}

local plain = {} -- The messages of plain asserts that have failed in this spec.

local function is_from_busted(value)
  local class = debug.getmetatable(value)
  return type(value) == "table" and class ~= nil and class.__type == "failure"
end

---The text of the failed matcher that a raised value is, or has as its cause; nil for any other error.
---@param value any
---@return string|nil
function M.failure_in(value)
  if is_from_busted(value) then
    if is_from_busted(value.message) then -- As after assert(pcall(f)).
      return M.failure_in(value.message)
    end
    return not plain[value.message] and tostring(value) or nil
  end
  if type(value) ~= "table" then
    return nil
  end
  local cause = rawget(value, "raised") or rawget(value, "cause") -- The errors of workflows and steps wrap what was raised.
  return is_from_busted(cause) and M.failure_in(cause) or nil
end

function M.forget()
  plain = {}
end

---@param busted table
function M.watch(busted)
  busted.bindfenv(require("luassert"), "error", function(message, level)
    local placed = select(2, pcall(error, message, level > 0 and level + 2 or 0)) ---@type any
    plain[placed] = true
    return busted.fail(message, level) -- A tail call, so that the place of the failure stays that of the spec.
  end)
end

return M
