--- The module that has `map:own`, `map:call` and `map:owner`. Its layer registers it here, and it is loaded on first use.
-- @module holt.objects.map_owners
local M = {}

local name, loaded

---@param module string
function M.register(module)
  name = module
end

---@return { own: function, call: function, owner: function }
function M.load()
  loaded = loaded or require(name)
  return loaded
end

return M
