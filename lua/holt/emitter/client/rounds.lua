--- `publish` and `notify` at a client, which asks its member who subscribes.
--
-- - Each event goes to the subscribers of an answer that was asked for after its call, so it misses none whose `subscribe` has returned.
-- - `notify` does not wait for that answer while the client holds a lease on the event (holt.emitter.server.subscriber_leases).
--   The client's own subscribers get the event at once. For other nodes it joins a *round*, which asks once for all events of one name.
-- - It does wait while the client has no member, or a round is overdue. So its caller learns of an outage.
-- - Any other call waits for the rounds before it, to keep the order. holt.emitter.client.write_order does that for writes.
-- - Rounds run in lasting tasks, which go on during `holt.exit`.
-- @module holt.emitter.client.rounds
local ask = require("holt.backend.client.ask")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local reports = require("holt.emitter.reports")
local send_queue = require("holt.emitter.send_queue")
local sending = require("holt.emitter.sending")
local subscriptions = require("holt.emitter.subscriptions")
local trace = require("holt.trace")
local write_order = require("holt.emitter.client.write_order")

local M = {}

local LEASE = 30 -- seconds; a lease that was used meanwhile is renewed
local ROUND_BYTES = 1024 * 1024
local OVERDUE = 1 -- seconds after which a round shows that the member is silent, or that the script does not let it run

---@class holt.EventLease
---@field emitter holt.SharedEmitter
---@field event string
---@field receivers holt.Receivers As of the latest answer.
---@field room number The least room in the send queues of the receivers, as it was last measured.
---@field pool_bytes? integer The bytes in all send queues at that time.
---@field is_used boolean
---@field has_ended? boolean

---@class holt.Round
---@field items any[] The lease and the bytes of each event.
---@field contexts? table<integer, string> The trace context of an event, under the index of its bytes.
---@field size integer
---@field pending holt.PendingEvents
---@field overdue_at number
---@field hold holt.WriteHold
---@field has_begun? boolean
---@field over holt.Gate

local WEAK_KEYS = { __mode = "k" }
local leases = setmetatable({}, WEAK_KEYS) ---@type table<holt.SharedEmitter, table<string, holt.EventLease>>
local last_rounds = setmetatable({}, WEAK_KEYS) ---@type table<holt.Node, holt.Round> Until they are over.
local last_id = 0

--- Leases --------------------------------------------------------------------------------------------------------------

---@param lease holt.EventLease
local function forget(lease)
  local by_event = leases[lease.emitter]
  lease.has_ended = true
  if by_event[lease.event] == lease then
    by_event[lease.event] = nil
  end
end

---@param lease holt.EventLease
---@param id integer
local function hold(lease, id)
  local self = lease.emitter
  local _ <close> = defer(function()
    forget(lease)
    self.tasks[lease] = nil
    ask.notify(self.node, "emitters.release_lease", id)
  end)
  repeat
    lease.is_used = false
    local _, err = ask.call(self.node, LEASE, "emitters.hold_lease", self.name, lease.event, id)
  until not err or err.code ~= "timeout" or not lease.is_used or lease.has_ended
end

---@param self holt.SharedEmitter
---@param event string
---@param receivers holt.Receivers
local function take_lease(self, event, receivers)
  leases[self] = leases[self] or {}
  local lease = leases[self][event]
  if not lease then
    lease, last_id = { emitter = self, event = event, receivers = receivers, room = 0, is_used = false }, last_id + 1
    leases[self][event], self.tasks[lease] = lease, core.go_uncounted(hold, lease, last_id)
  end
  lease.receivers = receivers
  lease.room = 0
end

--- Rounds --------------------------------------------------------------------------------------------------------------

-- The handle may have been closed since its `notify`, so this does not ask through the handle.
---@type fun(self: holt.SharedEmitter, only: holt.SubscriptionFilter): any, holt.Error?
local function fetch(self, only)
  return ask.call(self.node, self.timeout, "emitters.list", self.name, self.agreement, only)
end

---@class holt.Lookup
---@field over holt.Gate
---@field receivers holt.Receivers Other nodes; after a failure, those that were known before.
---@field err? holt.Error

-- Ask which other nodes subscribe to a lease's event.
---@param lease holt.EventLease
---@param lookup holt.Lookup
local function look_up(lease, lookup)
  local _ <close> = defer(lookup.over.open, lookup.over)
  local receivers, err = subscriptions.receivers(lease.emitter, lease.event, lease.receivers, fetch)
  if not receivers then
    forget(lease)
  end
  lease.receivers = receivers or lease.receivers
  lease.room = 0
  lookup.receivers = lease.receivers.others
  lookup.err = err
end

-- Ask for the leases of a round side by side, and wait for all answers.
---@param items any[]
---@return table<holt.EventLease, holt.Lookup> by_lease
---@return holt.Lookup[] in_order
local function look_up_all(items)
  local by_lease, in_order = {}, {}
  for i = 1, #items, 2 do
    local lease = items[i]
    if not by_lease[lease] then
      by_lease[lease] = { over = core.gate(), receivers = { others = {} } }
      table.insert(in_order, by_lease[lease])
      core.go_lasting(look_up, lease, by_lease[lease])
    end
  end
  for _, lookup in ipairs(in_order) do
    lookup.over:wait()
  end
  return by_lease, in_order
end

---@param node holt.Node
---@param round holt.Round
---@param turn? holt.Gate Opens when the round before it is over.
local function run(node, round, turn)
  local _ <close> = defer(function()
    if last_rounds[node] == round then
      last_rounds[node] = nil
    end
    round.hold:release()
    reports.settle(round.pending, #round.items // 2)
    round.over:open()
  end)
  if turn then
    turn:wait()
  end
  round.has_begun = true
  local items, contexts = round.items, round.contexts
  local lookups, in_order = look_up_all(items)
  for i = 1, #items, 2 do
    local lease = items[i]
    local lookup = lookups[lease]
    if lookup.err then
      for _, receiver in ipairs(lookup.receivers) do
        reports.drop(lease.emitter, lease.event, receiver.name, lookup.err)
      end
    else
      local _ <close> = contexts and trace.within(contexts[i + 1])
      sending.notify_all(lease.emitter, lookup.receivers, lease.event, items[i + 1])
    end
  end
  for _, lookup in ipairs(in_order) do
    round.hold:extend(lookup.receivers)
  end
end

---@param lease holt.EventLease
---@param bytes string
---@param size integer
local function join_round(lease, bytes, size)
  local node = lease.emitter.node
  local round = last_rounds[node]
  if round and not round.has_begun then
    round.pending.count = round.pending.count + 1
  else
    local turn = round and round.over
    round = { items = {}, size = 0, pending = reports.begin(node, 1), over = core.gate(), overdue_at = core.now() + OVERDUE,
      hold = write_order.hold(node) }
    core.go_lasting(run, node, round, turn)
    last_rounds[node] = round
  end
  local items = round.items
  items[#items + 1] = lease
  items[#items + 1] = bytes
  if trace.is_on then
    round.contexts = round.contexts or {}
    round.contexts[#items] = trace.current()
  end
  round.size, lease.is_used = round.size + size, true
end

-- The own subscribers cannot wait for the round: the script may add or remove one as soon as `notify` has returned.
---@param lease holt.EventLease
---@param bytes string
---@param size integer
---@return true|nil ok
---@return holt.Error? err
local function notify_under(lease, bytes, size)
  local self, event = lease.emitter, lease.event
  join_round(lease, bytes, size)
  if self.inbox.subscribers[event] then
    local own = { id = core.cluster_self(self.node) or 0, name = self.node.name }
    local nobody = {} ---@type table
    return sending.notify_all(self, { own, own = own, others = nobody }, event, bytes)
  end
  return true
end

-- Whether the event can wait in a round. If not, its caller must wait for room, and learn of a node that takes nothing.
-- The send queues are measured again only after a change, so a burst measures them once.
---@param lease holt.EventLease
---@param size integer
---@return boolean
local function has_room(lease, size)
  local round, receivers = last_rounds[lease.emitter.node], lease.receivers
  size = size + (round and round.size or 0)
  local pool = lease.emitter.node._send_pool
  local pool_bytes = pool and pool.bytes or 0
  if size > lease.room or pool_bytes ~= lease.pool_bytes then
    lease.room = ROUND_BYTES
    lease.pool_bytes = pool_bytes
    for i = 1, pool_bytes > 0 and #receivers.others or 0 do
      lease.room = math.min(lease.room, receivers.others[i].send_queue:room())
    end
  end
  local inbox = lease.emitter.inbox
  if inbox.subscribers[lease.event] and not core.inbox_room(inbox.box) then
    return false
  end
  return size <= lease.room and receivers[1] ~= nil
end

-- Whether a round can be expected to get its answer soon.
---@param node holt.Node
---@return boolean
local function will_run_soon(node)
  local round = last_rounds[node]
  if not core.current() then
    return false -- The main thread of plain Lua may end without turning the loop again.
  elseif round and core.now() >= round.overdue_at then
    return false
  end
  return core.client_has_member(node)
end

---Wait until the events that `notify` has taken so far are on their way.
---@param node holt.Node
---@param timeout? number
---@return boolean are_sent
function M.await_rounds(node, timeout)
  local round = last_rounds[node]
  return not round or round.over:wait(timeout) == true
end

--- Sending -------------------------------------------------------------------------------------------------------------

---@type fun(self: holt.SharedEmitter, event: string, bytes: string): boolean|nil, holt.Error?
function M.notify(self, event, bytes)
  local lease, size = leases[self] and leases[self][event], #event + #bytes + send_queue.EVENT_COST
  if lease and has_room(lease, size) and will_run_soon(self.node) then
    return notify_under(lease, bytes, size)
  end
  local before = last_rounds[self.node]
  local receivers, err = subscriptions.receivers(self, event, lease and lease.receivers) -- It comes first: an outage costs one timeout.
  if not receivers then
    return nil, err
  elseif not receivers[1] then
    return false
  elseif not self.closed then
    take_lease(self, event, receivers)
  end
  if before then
    before.over:wait()
  end
  local has_receivers, problem = sending.notify_all(self, receivers, event, bytes)
  local write_hold <close> = write_order.hold(self.node)
  write_hold:extend(receivers)
  if not core.current() then
    core.sleep(0) -- This turn sends the event. The main thread of plain Lua may end without another one.
  end
  if not has_receivers then
    return has_receivers, problem
  end
  return true
end

---@type fun(self: holt.SharedEmitter, event: string, bytes: string): ...
function M.publish(self, event, bytes)
  local timeout = self._skips_absent and core.caller_time_left() or self._time_limit or nil
  if not M.await_rounds(self.node, timeout) then
    local text = "emitter:publish: '%s' was not sent before the deadline of the request, because earlier events of notify still wait"
    return nil, errors.new("timeout", text:format(event), { may_have_run = false })
  end
  return sending.publish(self, event, bytes)
end

return M
