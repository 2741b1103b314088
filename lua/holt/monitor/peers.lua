--- The figures of a node's peers, and apart from them those of its clients, which may be thousands.
-- @module holt.monitor.peers
local core = require("holt.core")

---@param node holt.Node
---@return table[] others
---@return table[] clients
return function(node)
  local others, clients = {}, {}
  for _, peer in ipairs(core.node_peers(node)) do
    table.insert(peer.client and clients or others, peer)
  end
  return others, clients
end
