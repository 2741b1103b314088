--- The figures of a node's peers, and apart from them those of its clients, which may be thousands. Missing links to removed members
-- are left out, and so is the node's own address.
-- @module holt.monitor.peers
local core = require("holt.core")
local removed = require("holt.link.removed")

---@param node holt.Node
---@return table[] others
---@return table[] clients
return function(node)
  local others, clients = {}, {}
  for _, peer in ipairs(core.node_peers(node)) do
    if peer.client then
      table.insert(clients, peer)
    elseif peer.up or not (peer.self or removed.has(node, peer)) then
      table.insert(others, peer)
    end
  end
  return others, clients
end
