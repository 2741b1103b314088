--- The registry of the open nodes of this Lua state, so that an error of a task reaches their listeners.
-- @module holt.script.nodes
local lists = require("holt.util.lists")

local M = {}

---@type table<holt.Node, true>
M.open = setmetatable({}, { __mode = "k" })

---The nodes of this state that are open.
---@return holt.Node[]
function M.all()
  return lists.keys(M.open, function(a, b) return a.name < b.name end)
end

return M
