--- A client's writes do not overtake the events of its earlier `notify`.
--
-- A *hold* keeps all later writes in the client. It ends when its events are sent, and each subscribed node has answered or is silent.
-- If a node answers that they wait for their turn there, the hold lasts until it has handled them.
-- A write waits for at most half of its timeout, so that a slow subscriber does not make it fail.
-- @module holt.emitter.client.write_order
local core = require("holt.core")
local wait_queue = require("holt.util.wait_queue")

local M = {}

---@class holt.Node
---@field _write_holds? holt.WaitQueue The oldest first. Each has `first_write`, the number of the first write that it keeps back.

---Keep back the writes that begin from now on.
---@param node holt.Node
---@return table hold
function M.hold(node)
  node._write_holds = node._write_holds or wait_queue.new()
  local hold = node._write_holds:push({ first_write = core.client_next_write(node) })
  core.client_hold_writes(node, node._write_holds.first.first_write)
  return hold
end

---End a hold. It may have ended already.
---@param node holt.Node
---@param hold table
function M.release(node, hold)
  local holds = hold.queue
  if holds then
    holds:remove(hold)
    core.client_hold_writes(node, holds.first and holds.first.first_write)
  end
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
