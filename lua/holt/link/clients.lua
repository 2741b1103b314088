--- The clients that are linked to a member, by name.
-- @module holt.link.clients
local codec = require("holt.codec")
local core = require("holt.core")
local lists = require("holt.util.lists")
local peers = require("holt.link.peers")
local tables = require("holt.util.tables")

---@param node holt.Node
---@return table[]
return function(node)
  local list = lists.filter(core.node_peers(node), function(peer) return peer.client and peer.up end)
  for _, peer in ipairs(list) do
    peer.address, peer.number, peer.client = (node[peers.KEY][peer.number] or {}).place or "", nil, nil
  end
  return codec.array(tables.sort_by(list, "name"))
end
