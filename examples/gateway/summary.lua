-- What is kept of many readings. Summaries merge in any order.
local M = {}

---@alias gateway.Summary { count: integer, sum: number, min: number, max: number }

---@param value number
---@return gateway.Summary
function M.of(value)
  return { count = 1, sum = value, min = value, max = value }
end

---@param a? gateway.Summary
---@param b gateway.Summary
---@return gateway.Summary
function M.merge(a, b)
  if not a then
    return b
  end
  return { count = a.count + b.count, sum = a.sum + b.sum, min = math.min(a.min, b.min), max = math.max(a.max, b.max) }
end

return M
