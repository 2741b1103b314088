--- The fields of `node.backend` for emitters, at a member. holt.emitter.client has those of a client, and server/ answers its requests.
-- Every member loads this module, so it requires the others only when it needs them.
-- @module holt.emitter.member

---@class holt.EmitterBackend
local M = {
  serves_when_opened = true, -- A member accepts events once it opens an emitter, even without a subscriber.
  serves_former_ids = true, -- It also takes the events for subscriptions under an id that it no longer has.
}

---The subscriptions, as `core.emitter_list` gives them.
---@type fun(shared: holt.SharedEmitter, only: holt.SubscriptionFilter): any[]|nil, holt.Error?
function M.subscriptions(shared, only)
  return require("holt.emitter.namesakes").list(shared[1], only)
end

---The node's drain is about to end: each `publish` gives up on the nodes that have been absent for a second.
---@param node holt.Node
function M.hurry_publishes(node)
  require("holt.emitter.absence").of(node):hurry("")
end

---@class holt.EmitterSender
---@field notify fun(shared: holt.SharedEmitter, event: string, bytes: string): boolean|nil, holt.Error?
---@field publish fun(shared: holt.SharedEmitter, event: string, bytes: string): ...

---What sends the events of an emitter.
---@return holt.EmitterSender
function M.emitter_sender()
  return require("holt.emitter.sending")
end

---Wait until the events that `emitter:notify` has taken are on their way; false after the time-out. A member sends them at once.
---@type fun(node: holt.Node, timeout: number): boolean
function M.await_notifications()
  return true
end

---The write of a subscription under `id` has ended.
---@type fun(shared: holt.SharedEmitter, id: integer, is_done: boolean|nil)
function M.subscribed() end

return M
