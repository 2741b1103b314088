--- A client's writes do not overtake the events of its earlier `notify`.
--
-- A *hold* keeps all later writes in the client. It ends when its events are sent, and each subscribed node has answered or is silent.
-- If a node answers that they wait for their turn there, the hold lasts until it has handled them.
-- A write waits for at most half of its timeout, so that a slow subscriber does not make it fail.
-- @module holt.emitter.client.write_order
local core = require("holt.core")

local M = {}

---@class holt.WriteHold
---@field package node holt.Node
---@field package first_write integer The number of the first write that it keeps back.
---@field package has_ended? boolean
---@field package after? holt.WriteHold
local Hold = {}
Hold.__index = Hold

---@class holt.Node
---@field _first_write_hold? holt.WriteHold
---@field _last_write_hold? holt.WriteHold

---Keep back the writes that begin from now on.
---@param node holt.Node
---@return holt.WriteHold
function M.hold(node)
  local hold = setmetatable({ node = node, first_write = core.client_next_write(node) }, Hold)
  if node._first_write_hold then
    node._last_write_hold.after = hold
  else
    node._first_write_hold = hold
    core.client_hold_writes(node, hold.first_write)
  end
  node._last_write_hold = hold
  return hold
end

---End the hold. It may have ended already.
function Hold:release()
  local node = self.node
  self.has_ended = true
  while node._first_write_hold and node._first_write_hold.has_ended do
    node._first_write_hold = node._first_write_hold.after
  end
  core.client_hold_writes(node, node._first_write_hold and node._first_write_hold.first_write)
end

---Whether a subscriber of this client is running. Such a client must not wait for the subscribers of other clients, because those may be
---waiting for its subscriber in the same way.
---@param node holt.Node
---@return boolean
function M.has_busy_subscriber(node)
  for inbox in pairs(node.subscribed_inboxes) do
    local _, call_count = core.inbox_room(inbox.box)
    if call_count > 0 then
      return true
    end
  end
  return false
end

return M
