--- The fields of `node.backend` for emitters, at a client; holt.emitter.member describes them. A client asks its member who subscribes,
-- and does not follow their changes unless the script listens to them.
-- @module holt.emitter.client
local ask = require("holt.backend.client.ask")
local core = require("holt.core")
local errors = require("holt.errors")
local object = require("holt.objects.object")
local send_queue = require("holt.emitter.send_queue")
local snapshots = require("holt.backend.client.snapshot")
local targets = require("holt.backend.client.target")

local M = {
  serves_when_opened = false, -- A client that only publishes needs no permission to serve.
  serves_former_ids = false, -- A client can briefly be subscribed under two ids (see `subscribed`). Serving both would duplicate events.
  emitter_sender = function()
    return require("holt.emitter.client.sending")
  end,
  await_notifications = function(node, timeout)
    return not node._batch_queue or require("holt.emitter.client.sending").await_notifications(node, timeout)
  end,
  hurry_publishes = function(node)
    return node._batch_queue and require("holt.emitter.client.sending").hurry_publishes(node)
  end,
}

local PROBE_TIMEOUT = 15 -- seconds in which the member must tell whether a namesake is gone
local RETRY_DELAY = 1 -- seconds after a failure

---The subscriptions, as `list` of holt.emitter.server gives them.
---@param self holt.SharedEmitter
---@param only holt.SubscriptionFilter
---@return any[]|nil
---@return holt.Error? err
function M.subscriptions(self, only)
  if self.closed then
    return object.fail(self, "closed", "this handle is closed")
  end
  return snapshots.ask(targets.of(self[1]), "emitters.list", self.name, self.agreement, only)
end

---Remove all subscriptions under an id that this client has no more, or that its former process had.
---@param self holt.SharedEmitter
---@param id integer
local function withdraw(self, id)
  local ops = { 1, object.ops("emitter").withdraw, core.number_key(id), false, false }
  while self.node:is_open() do
    local ok, err = core.command(self.node, self.timeout, false, { self[1] }, {}, ops)
    if ok or not errors.is_transient(err) then
      return
    end
    core.sleep(RETRY_DELAY)
  end
end

-- A process that was killed keeps its session for a while, and publishers would wait for it under the name of its successor.
-- A restore can also bring back a former session of this process.
---@param self holt.SharedEmitter
local function withdraw_namesakes(self)
  local list, seen = M.subscriptions(self, { node = self.node.name, one_per = "node" }) or {}, {}
  for i = 2, #list, 4 do
    local id = list[i]
    if not seen[id] and not core.is_member_id(id) and id ~= core.cluster_self(self.node) then
      seen[id] = true
      local is_gone = self.node._former_emitter_ids[id] or ask.call(self.node, PROBE_TIMEOUT, "emitters.is_gone", self.name, id)
      if is_gone and not self.closed then
        withdraw(self, id)
      end
    end
  end
end

---@param self holt.SharedEmitter
---@param id integer
local function warn_if_barred(self, id)
  if not self.node:is_open() then
    return
  end
  for _, peer in ipairs(core.node_peers(self.node)) do
    if peer.encrypted and not core.node_peer_may_serve(self.node, peer.number, send_queue.SUBJECT:format(id)) then
      local text = "its member '%s' cannot pass on the events of other nodes, since that member's certificate does not allow '%s'"
      self.inbox:warn("barred", text:format(peer.name, "serve _holt.emitter.*"))
    end
  end
end

---The handle has subscribed: tidy up after a former process, and tell the handle when the emitter is destroyed. The task for
---that is canceled with the handle's last subscriber.
---@param self holt.SharedEmitter
---@param id integer
---@param is_done boolean|nil
function M.subscribed(self, id, is_done)
  if core.cluster_self(self.node) ~= id and self.node:is_open() then
    core.go_quiet(withdraw, self, id) -- it was written in the next session, whose end would not remove it
    return
  elseif not is_done or self._own_subscribers.count == 0 then
    return
  end
  if self.tasks.sentry and self.inbox.session_id ~= id then -- It starts over in each session.
    self.tasks.sentry:cancel()
    self.tasks.sentry = nil
  end
  self.inbox.session_id = id
  self.tasks.sentry = self.tasks.sentry or core.go_quiet(function()
    warn_if_barred(self, id)
    withdraw_namesakes(self)
    while self.node:is_open() do
      local event = next(self.inbox.entries)
      local key = event and core.subscription_key(self.inbox.entries[event].id, event)
      local has_ended, err = ask.wait(self.node, math.huge, "emitters.await_end", self.name, key)
      if has_ended then
        self.internal.destroyed(self)
      end
      if not (err and err.code == "timeout") then
        core.sleep(RETRY_DELAY)
      end
    end
  end)
end

return M
