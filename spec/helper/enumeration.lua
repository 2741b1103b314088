--- Enumerates the combinations of some choices, as set-ups with a title.
local M = {}

local function expand(setup, dimensions, depth, list)
  if depth > #dimensions then
    list[#list + 1] = setup
    return
  end
  local field, choices = table.unpack(dimensions[depth])
  for _, choice in ipairs(choices(setup)) do
    local narrower = { [field] = choice, title = setup.title .. ", " .. choice }
    expand(setmetatable(narrower, { __index = setup }), dimensions, depth + 1, list)
  end
end

---Append to `list` each set-up that completes `base`.
---A dimension is the name of a field, and a function that returns its values for the choices made so far.
function M.expand(base, dimensions, list)
  expand(base, dimensions, 1, list)
end

return M
