--- A float as the text that an outside service gets. Pure.
-- @module holt.connector.float
local M = {}

---The shortest digits that read back as the same float, so that 0.1 is 0.1 in a decimal type, too. A whole float that fits an integer
---has neither a point nor an exponent. Infinity and NaN are spelled as in C.
---@param number number
---@return string
function M.encode(number)
  if math.tointeger(number) then
    return ("%.0f"):format(number)
  end
  local text = ("%.15g"):format(number)
  text = tonumber(text) == number and text or ("%.16g"):format(number)
  text = tonumber(text) == number and text or ("%.17g"):format(number)
  return (text:gsub(",", ".")) -- Some locales write a comma.
end

return M
