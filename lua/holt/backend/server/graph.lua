--- A client is no part of the graph, so its member tells it who is. The other side is holt.connector.echoes.
-- @module holt.backend.server.graph
local echoes = require("holt.connector.echoes")

local M = { now = {} }

---@param asker holt.Asker
---@return string[]
function M.now.boots(asker)
  return echoes.boots(asker.node, true)
end

return M
