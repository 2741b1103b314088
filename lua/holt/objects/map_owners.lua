--- The module that has `map:own` and `map:call`. Its layer registers it here, and it is loaded on first use.
-- @module holt.objects.map_owners
local M = {}

local name, loaded

---@param module string
function M.register(module)
  name = module
end

---@return { own: function, call: function }
function M.load()
  loaded = loaded or require(name)
  return loaded
end

return M
