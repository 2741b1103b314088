--- The registry of the open nodes of this Lua state, so that an error of a task reaches their listeners.
-- @module holt.script.nodes
local tables = require("holt.util.tables")

local M = {}

---@type table<holt.Node, true>
M.open = setmetatable({}, { __mode = "k" })

---The nodes of this state that are open.
---@return holt.Node[]
function M.all()
  local list = {}
  for node in pairs(M.open) do
    list[#list + 1] = node
  end
  return tables.sort_by(list, "name")
end

return M
