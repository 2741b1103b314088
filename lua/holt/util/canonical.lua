--- A value as a text that equal values share, whatever the order of their keys.
-- @module holt.util.canonical

---@param value any Plain data.
---@return string
local function text_of(value)
  if type(value) == "string" then
    return (("%q"):format(value):gsub("\\\n", "\\n"))
  elseif math.type(value) == "float" and tonumber(tostring(value)) ~= value then
    return ("%.17g"):format(value)
  elseif type(value) ~= "table" then
    return type(value) == "userdata" and "null" or tostring(value)
  end
  local items, fields = {}, {}
  for i, item in ipairs(value) do
    items[i] = text_of(item)
  end
  for key, item in pairs(value) do
    if not items[key] then
      fields[#fields + 1] = (type(key) == "string" and key:match("^[%a_][%w_]*$") or "[" .. text_of(key) .. "]") .. " = " .. text_of(item)
    end
  end
  table.sort(fields)
  table.move(fields, 1, #fields, #items + 1, items)
  return items[1] and "{ " .. table.concat(items, ", ") .. " }" or "{}"
end

return text_of
