--- The members that have left a node's cluster. A missing link to one of them is no fault, so it causes no warning and no alert.
-- @module holt.link.removed
local core = require("holt.core")

local M = {}

---@type table<holt.Node, table<string, string>> The address that each has advertised, by its name.
local by_node = setmetatable({}, { __mode = "k" })

---@param node holt.Node
---@param name string
---@param address? string
function M.add(node, name, address)
  by_node[node] = by_node[node] or {}
  by_node[node][name] = address or ""
end

---A node of this name is back.
---@param node holt.Node
---@param name? string
function M.forget(node, name)
  if name and by_node[node] then
    by_node[node][name] = nil
  end
end

-- A new member may have taken the name or the address.
local function is_member(node, peer)
  for _, member in ipairs((core.cluster_status(node) or {}).members or {}) do
    local has_address = peer.address ~= "" and member.address == peer.address
    if has_address or member.name == peer.name then
      return true
    end
  end
  return false
end

---Whether a peer leads to such a member. A peer that was never linked is known only by its address.
---@param node holt.Node
---@param peer { name?: string, address: string }
---@return boolean
function M.has(node, peer)
  local addresses = by_node[node]
  if not addresses then
    return false
  end
  local is_former = addresses[peer.name] ~= nil
  if not peer.name and peer.address ~= "" then
    for _, address in pairs(addresses) do
      is_former = is_former or address == peer.address
    end
  end
  return is_former and not is_member(node, peer)
end

return M
