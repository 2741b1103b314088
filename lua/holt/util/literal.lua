--- Plain data as the text of a Lua expression, to hand it to another process.
-- @module holt.util.literal

local M = {}

---@param value any Strings, numbers, booleans, nil, and tables of these.
---@param what? string For the message when it holds something else.
---@return string
function M.of(value, what)
  local kind = type(value)
  if kind == "string" or kind == "number" or kind == "boolean" or kind == "nil" then
    return (("%q"):format(value):gsub("\n", "n"))
  elseif kind ~= "table" then
    error(("%s is a %s, which cannot be handed to another process; put it into the script, or into a topology file"):format(
      what or "this", kind), 0)
  end
  local parts = {}
  for key, item in pairs(value) do
    local name = what and ("%s.%s"):format(what, key) or tostring(key)
    parts[#parts + 1] = ("[%s] = %s"):format(M.of(key, name), M.of(item, name))
  end
  table.sort(parts) -- Equal tables give equal texts.
  return "{ " .. table.concat(parts, ", ") .. " }"
end

---The same for each argument, with commas between.
---@param ... any
---@return string
function M.list(...)
  local words = {}
  for i = 1, select("#", ...) do
    words[i] = M.of((select(i, ...)))
  end
  return table.concat(words, ", ")
end

return M
