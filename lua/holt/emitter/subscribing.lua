--- Keeps the cluster's subscriptions of a node in step with its subscribers: it has one for each event with a subscriber.
--
-- - A subscriber hears events from before its subscription is written, and until its removal is sent.
-- - The writes for one event take turns.
-- - A write fails: the subscribers are as before. If it takes effect later, they and the cluster are reconciled.
-- - A task is canceled in the middle: its subscriber is gone, and the subscription is removed in the background.
-- - A reloaded script cannot learn that its `subscribe` has failed, so its subscriber is *pending* until a retry succeeds.
-- @module holt.emitter.subscribing
local backoff = require("holt.util.backoff")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local early = require("holt.emitter.early")
local errors = require("holt.errors")
local inboxes = require("holt.emitter.inbox")
local indexed_list = require("holt.util.indexed_list")
local lists = require("holt.util.lists")
local missed = require("holt.emitter.missed")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local records = require("holt.script.records")
local registry = require("holt.objects.registry")
local scope = require("holt.script.scope")
local send_queue = require("holt.emitter.send_queue")
local shield = require("holt.objects.shield")
local stale = require("holt.emitter.stale")
local terms = require("holt.script.terms")

local M = {}

local SUBJECT = "'%s' of emitter '%s'" -- It names an event in the log.
local OP = object.ops("emitter")
local NONE, EMPTY = {}, indexed_list.EMPTY

-- The keys of these two tables are the lists of `inbox.subscribers`, so a value lasts as long as its subscription.
local has_had_script_subscriber = setmetatable({}, { __mode = "k" }) ---@type table<holt.IndexedList, true>
local latest_meta_writer = setmetatable({}, { __mode = "k" }) ---@type table<holt.IndexedList, thread>

--- Subscribers ---------------------------------------------------------------------------------------------------------

---The first subscriber that this handle has added for the event, or the first that is `f`.
---@param self holt.SharedEmitter
---@param event string
---@param f? function
---@return holt.Subscriber|nil
local function find_added(self, event, f)
  local list = self._own_subscribers:with(event):with(f)
  local first, last = list:next(), list:last()
  if first and first.is_muted then -- All were muted together. Only one can have come since, for others wait for its write.
    return not last.is_muted and last or nil
  end
  return first
end

---The first subscriber that this handle has for the event, or the first that is `f`. It may be pending.
---@param self holt.SharedEmitter
---@param event string
---@param f? function
---@return holt.Subscriber|nil
function M.find(self, event, f)
  return find_added(self, event, f) or self._pending_subscribers:with(event):with(f):next()
end

---End the retries of those subscribers that are pending. One whose write is in flight stays added until that write fails.
---@param subscribers holt.Subscriber[]
local function stop_retries(subscribers)
  for _, subscriber in ipairs(subscribers) do
    local self = subscriber.emitter
    if self._pending_subscribers:remove(subscriber) and not self._own_subscribers:has(subscriber) then
      subscriber.has_left = true
    end
  end
end

---Warn if a reloaded script has joined an event that so far had only subscribers which handlers made before the reload.
---@param subscriber holt.Subscriber
local function warn_of_kept_subscriber(subscriber)
  local inbox = subscriber.emitter.inbox
  local all = inbox.subscribers[subscriber.event]
  if subscriber.is_of_handler or has_had_script_subscriber[all] then
    return
  end
  has_had_script_subscriber[all] = true
  local oldest = all:next()
  if oldest.run_number < subscriber.run_number then
    local text = "'%s' still has the %s, which a handler subscribed before the reload, so it runs beside the new one; "
      .. "keep track of such subscribers in holt.stash, or unsubscribe them"
    inbox:warn("kept " .. oldest.place, text:format(subscriber.event, oldest.place))
  end
end

---@param subscriber holt.Subscriber
local function add(subscriber)
  local self = subscriber.emitter
  self.received = self.received - core.subscriber_counts(subscriber.box) -- A failed attempt has added its events to this count.
  self._own_subscribers:add(subscriber)
  self.inbox:add(subscriber)
  warn_of_kept_subscriber(subscriber)
  early.release(self.inbox, subscriber.event)
end

---@param subscriber holt.Subscriber It may have been removed already.
---@return boolean was_last
local function remove_one(subscriber)
  local self = subscriber.emitter
  if not self._own_subscribers:remove(subscriber) then
    return false
  end
  subscriber.has_left = true
  self.received = self.received + core.subscriber_counts(subscriber.box)
  if self._own_subscribers.count == 0 and self.tasks.sentry then
    self.tasks.sentry:cancel()
    self.tasks.sentry = nil
  end
  return self.inbox:remove(subscriber)
end

---@param subscribers holt.Subscriber[]
---@return boolean was_last An event has no subscriber left.
local function remove(subscribers)
  local was_last = false
  for _, subscriber in ipairs(subscribers) do
    was_last = remove_one(subscriber) or was_last
  end
  return was_last
end

---Drop the subscribers of an event whose subscription has gone, with the emitter or by a late write. A client waits here.
---@param inbox holt.Inbox
---@param event string
---@return boolean are_dropped
local function forget_if_gone(inbox, event)
  local id, entry = core.cluster_self(inbox.node), inbox.entries[event]
  if not id or not entry or entry.id ~= id or inbox.writes[event] then
    return false
  end
  local revision, err = core.object_item(inbox.subscribers[event]:next().emitter[1], core.subscription_key(id, event))
  local is_gone = not revision and (not err or err.code == "wrong_kind" or err.code == "option_conflict")
  if is_gone and inbox.entries[event] == entry and not inbox.writes[event] and core.cluster_self(inbox.node) == id then
    return remove(inbox.subscribers[event]:items())
  end
  return false
end

---The emitter may have been destroyed: drop the subscribers that have no subscription, with one warning if another node did that.
---@param self holt.SharedEmitter
function M.destroyed(self)
  local inbox, has_warned = self.inbox, false
  local function forget(event)
    local entry = inbox.entries[event]
    if forget_if_gone(inbox, event) and not has_warned and not entry.is_ending then
      has_warned = true
      inbox:warn_always("it was destroyed, which ended this node's subscriptions; subscribe again to get further events")
    end
  end
  for event in pairs(inbox.subscribers) do
    if object.must_wait(self) then
      core.go_quiet(forget, event)
    else
      forget(event)
    end
  end
end

---Destroy the emitter without that warning. The subscriptions are marked, since they may end after the call has returned.
---@param inbox holt.Inbox
---@param destroy function It gets the further arguments.
---@return any ... Its results.
function M.destroy_quietly(inbox, destroy, ...)
  local marked = {}
  for _, entry in pairs(inbox.entries) do
    entry.is_ending = true
    table.insert(marked, entry)
  end
  local unmark <close> = defer(function()
    for _, entry in ipairs(marked) do
      entry.is_ending = nil
    end
  end)
  local results = table.pack(destroy(...))
  if results[1] then
    unmark:dismiss()
  end
  return table.unpack(results, 1, results.n)
end

--- Writes --------------------------------------------------------------------------------------------------------------

---One operation on this node's subscription to an event.
---@param self holt.SharedEmitter
---@param op integer
---@param event string
---@param timeout number
---@param meta? any
---@param expected? any
---@return boolean|nil done
---@return any found Or an error.
function M.write(self, op, event, timeout, meta, expected)
  local id = core.cluster_self(self.node)
  if not id then
    return errors.fail("closed", ("emitter '%s': the node is closed"):format(self.name))
  end
  local bytes, expected_bytes, err = false, false, nil ---@type any, any, holt.Error?
  if op ~= OP.remove then
    bytes, err = core.object_encode(self[1], meta)
  end
  if op == OP.update_if and bytes then
    expected_bytes, err = core.object_encode(self[1], expected)
  end
  if err then
    return nil, err
  end
  local is_update = op == OP.update or op == OP.update_if
  if is_update and self.inbox.subscribers[event] then
    latest_meta_writer[self.inbox.subscribers[event]] = coroutine.running()
  end
  local ops = { 1, op, core.subscription_key(id, event), bytes, expected_bytes }
  local ok, done, answers = core.command(self.node, timeout, false, { self[1] }, {}, ops)
  if op == OP.set then
    self.node.backend.subscribed(self, id, ok)
  end
  if not ok then
    return nil, done
  elseif op ~= OP.remove and (op == OP.set or done[1]) and self.inbox.subscribers[event] then
    self.inbox.entries[event] = { id = id, meta = meta }
  end
  return done[1], object.decode(self[1], assert(answers)[1])
end

-- Whether a write of unknown outcome may have taken effect. It waits until that is known, or nobody can tell any more.
local function may_be_done(self, err)
  local done
  repeat
    done, err = err:outcome(10)
  until done or err.code ~= "unknown" or self.closed
  return done or self.closed
end

-- Wait until no write for the event is in flight.
local function await_writes(inbox, event, timeout)
  while inbox.writes[event] do
    local ok, err = inbox.writes[event]:wait(timeout)
    if not ok then
      return nil, err
    end
  end
  return true
end

-- Take the turn to write, and return the function that ends it.
local function begin_write(inbox, event)
  local gate = core.gate()
  inbox.writes[event] = gate
  return function()
    inbox.writes[event] = nil
    gate:open()
  end
end

-- Remove the subscription in the background, if the event has no subscriber.
local function tidy(self, event)
  if not self.inbox.subscribers[event] then
    stale.withdraw(self.node, self, { [event] = true })
  end
end

-- Remove an unused subscription once its failed write cannot be applied any more. A closed handle does not learn that outcome.
local function tidy_after_write(self, event, err)
  if err.outcome and not may_be_done(self, err) then
    return
  end
  if self.closed then
    stale.await_earlier_writes(self, event)
  end
  tidy(self, event)
end

--- Subscribing ---------------------------------------------------------------------------------------------------------

local function has_other_meta(subscriber, opts)
  local entry = subscriber.emitter.inbox.entries[subscriber.event] or NONE
  return opts.meta ~= nil and not codecs.same(opts.meta, entry.meta)
end

---The error of a `subscribe` whose write has an unknown outcome. The call has failed in any case, because its subscriber is gone.
---@param subscriber holt.Subscriber
---@param write_error holt.Error
---@return holt.Error
local function with_failed_outcome(subscriber, write_error)
  local text = "emitter '%s': the subscription to '%s' was not confirmed in time, so its subscriber was removed; subscribe again"
  local err = errors.new(write_error.code, write_error.message, write_error --[[@as table]])
  err.outcome = function() ---@diagnostic disable-line: duplicate-set-field
    return errors.fail("timeout", text:format(subscriber.emitter.name, subscriber.event))
  end
  return err
end

-- Add the first subscriber that a handle has for an event, and write the subscription.
local function add_first(subscriber, meta, timeout)
  local self, event = subscriber.emitter, subscriber.event
  local inbox = self.inbox
  local entry = inbox.entries[event]
  if meta == nil and entry then
    meta = entry.meta
  end
  M.serve(self.node)
  local end_write = begin_write(inbox, event)
  local function write()
    local _ <close> = defer(end_write)
    local done, err = M.write(self, OP.set, event, timeout, meta)
    if done ~= nil then
      tidy(self, event) -- A cancel, a reload or a close may have ended the subscriber meanwhile.
      return true
    end
    remove_one(subscriber)
    if err.outcome or self.closed then
      core.go_quiet(tidy_after_write, self, event, err)
    elseif entry then
      tidy(self, event)
    end
    return nil, err.outcome and with_failed_outcome(subscriber, err) or err
  end
  local function leave()
    return remove_one(subscriber) and not inbox.writes[event] and tidy(self, event)
  end
  add(subscriber)
  return shield(write, leave, leave)
end

---@param subscriber holt.Subscriber
---@param opts { meta?: any, timeout?: number }
---@return true|nil ok
---@return holt.Error? err
local function subscribe(subscriber, opts)
  local self, event = subscriber.emitter, subscriber.event
  local timeout = opts.timeout or self.timeout
  repeat
    local ok, err = await_writes(self.inbox, event, timeout)
    if not ok then
      return nil, err
    end
    forget_if_gone(self.inbox, event) -- A snapshot may have brought the news that the emitter was destroyed.
  until not self.inbox.writes[event]
  if self.closed then
    return object.fail(self, "closed", "this handle is closed")
  elseif subscriber.has_left then
    return true
  end
  local has_room, err = core.subscription_room(self.node)
  if not has_room then
    return nil, err
  end
  self.node.backend.follow(self)
  if not find_added(self, event) then
    return add_first(subscriber, opts.meta, timeout)
  end
  add(subscriber)
  if has_other_meta(subscriber, opts) then
    options.warn("emitter:subscribe: option 'meta' is ignored, since this node is already subscribed to the event; call update_meta")
  end
  return true
end

---@param subscriber holt.Subscriber It is pending.
---@param opts { meta?: any, timeout?: number }
local function subscribe_with_retries(subscriber, opts)
  local pending = subscriber.emitter._pending_subscribers
  local pauses = backoff.new()
  while pending:has(subscriber) do
    subscriber.has_left = nil -- A failed attempt has removed it.
    local ok, err = subscribe(subscriber, opts)
    if ok then
      pending:remove(subscriber)
    elseif errors.is_transient(err) then
      pauses:sleep()
    elseif pending:remove(subscriber) then
      local text = "the listener of '%s' could not be subscribed: %s"
      subscriber.emitter.inbox:warn("missing " .. subscriber.event, text:format(subscriber.event, tostring(err)))
    end
  end
end

---Write the metadata of a reloaded script. The retries end with the subscriber, or when the script calls `update_meta`.
---@param subscriber holt.Subscriber
---@param meta any
local function update_meta_with_retries(subscriber, meta)
  local self = subscriber.emitter
  local all = self.inbox.subscribers[subscriber.event]
  local pauses = backoff.new()
  while not subscriber.has_left and not subscriber.is_draining do
    local done, err = self:update_meta(subscriber.event, meta) -- It gives false until a new session has the subscription again.
    if done then
      return
    elseif done == nil and not errors.is_transient(err, "closed") then
      error(err, 0)
    end
    pauses:sleep()
    if latest_meta_writer[all] ~= coroutine.running() then
      return
    end
  end
end

-- Beside another subscriber of its event, one is added or removed without waiting: so a reload exchanges them in one step.
local SUBSCRIBER = scope.kind({
  name = "subscriber",
  start = function(subscriber)
    local self, event, opts = subscriber.emitter, subscriber.event, subscriber.opts
    if not opts then -- It has subscribed already.
      return
    end
    local other = (self.inbox.subscribers[event] or EMPTY):next()
    local may_join = other and not other.is_muted and other.emitter.agreement == self.agreement
    if may_join and not self.inbox.writes[event] and not self.closed then
      add(subscriber)
      self.node.backend.follow(self)
      if has_other_meta(subscriber, opts) then
        core.go(update_meta_with_retries, subscriber, opts.meta)
      end
      return self.node.backend.subscribed(self, core.cluster_self(self.node), true)
    end
    self._pending_subscribers:add(subscriber)
    core.go(subscribe_with_retries, subscriber, opts)
  end,
  drain = function(subscriber, reason)
    subscriber.is_draining = true
    stop_retries({ subscriber })
    if reason ~= "reload" then
      subscriber.last_awaited = core.subscriber_counts(subscriber.box)
      return
    end
    subscriber.has_left = true
    if remove_one(subscriber) then
      scope.note_ended_listener(subscriber.emitter.node, SUBJECT, subscriber.event, subscriber.emitter.name)
      tidy(subscriber.emitter, subscriber.event)
    end
  end,
  work = function(subscriber, visit)
    local received, begun, _, oldest_waiting = core.subscriber_counts(subscriber.box)
    local last = subscriber.last_awaited or received
    for _, task in ipairs(core.subscriber_calls(subscriber.box, last)) do
      if visit(task, "the %s", subscriber.place) then
        return true
      end
    end
    local next_to_begin = oldest_waiting or begun + 1
    return next_to_begin <= last and visit(nil, "the %s", subscriber.place)
  end,
  cancel = function(subscriber, spared, reason)
    if reason ~= "reload" and reason ~= "close" then
      subscriber.is_canceled = true
      local dropped = core.subscriber_cancel(subscriber.box, spared)
      if dropped > 0 then
        local text = "the node stops, and %d events that waited for the %s are not handled"
        subscriber.emitter.inbox:warn_always(text:format(dropped, subscriber.place))
      end
    end
  end,
  dismiss = function(subscriber)
    subscriber.has_left = true
    if remove_one(subscriber) then
      tidy(subscriber.emitter, subscriber.event)
    end
  end,
})

---@param subscriber holt.Subscriber
---@return integer
local function backlog_of(subscriber)
  local received, begun, waiting = core.subscriber_counts(subscriber.box)
  return received - begun + waiting
end

---@param subscriber holt.Subscriber
---@return boolean
local function is_open(subscriber)
  return not subscriber.has_left or subscriber.emitter._pending_subscribers:has(subscriber)
end

---Subscribe; in a run of the script that is preparing, once it is active.
---@param self holt.SharedEmitter
---@param event string
---@param f function
---@param opts { meta?: any, timeout?: number, concurrency?: integer }
---@return true|nil ok
---@return holt.Error? err
function M.subscribe(self, event, f, opts)
  if self.closed then
    return object.fail(self, "closed", "this handle is closed")
  end
  local owner = scope.current() or scope.process
  local record = records.of(self.node, "listener", ("emitter '%s' %s"):format(self.name, event), f)
  local subscriber = { f = f, emitter = self, event = event, record = record, place = "listener at " .. core.place_of(f) }
  local decode = self.payloads[event] and self.payloads[event].decode
  subscriber.term = terms.adopt(SUBSCRIBER, subscriber, f)
  subscriber.is_of_handler = owner == scope.process and not subscriber.term
  subscriber.run_number = (scope.current_run() or scope.latest).number
  subscriber.is_serial = opts.concurrency == 1
  local handler = subscriber.is_serial and require("holt.emitter.serial").wrap(subscriber) or f
  local lane_id, concurrency = inboxes.lane_of(self, opts.concurrency)
  handler = terms.bind(subscriber, handler)
  subscriber.box = core.subscriber_new(handler, decode, subscriber.place, subscriber, record.counters, lane_id, concurrency)
  subscriber.opts = owner.state == "preparing" and opts or nil
  records.add_backlog(record, subscriber, backlog_of)
  records.tie(record, subscriber, is_open)
  scope.note_listener(self.node, SUBJECT, event, self.name)
  scope.add_to(owner, SUBSCRIBER, subscriber, self.node)
  if subscriber.opts then
    return true
  end
  return subscribe(subscriber, opts)
end

--- Unsubscribing -------------------------------------------------------------------------------------------------------

-- Remove all subscribers of these events by a write. `on_end` runs when its outcome is known.
---@param self holt.SharedEmitter
---@param events string[]
---@param on_end function
---@param write fun(): boolean|nil, any
local function withdraw(self, events, on_end, write)
  local inbox, leaving = self.inbox, {}
  for _, event in ipairs(events) do
    local subscribers = inbox.subscribers[event]:items()
    table.move(subscribers, 1, #subscribers, #leaving + 1, leaving)
  end
  local function mute(is_muted)
    for _, subscriber in ipairs(leaving) do
      inbox:mute(subscriber, is_muted)
    end
  end
  local function settle_late(err)
    local is_done = may_be_done(self, err)
    on_end()
    for _, event in ipairs(is_done and events or NONE) do
      forget_if_gone(inbox, event)
    end
  end
  local function run()
    local done, err = write()
    if done ~= nil then
      remove(leaving)
      on_end()
      return true
    end
    mute(false)
    if err.outcome then
      core.go_quiet(settle_late, err)
    else
      on_end()
    end
    return nil, err
  end
  mute(true)
  return shield(run, function(is_done)
    if not is_done then
      remove(leaving)
      stale.withdraw(self.node, self, lists.set(events))
    end
  end)
end

---Remove one subscriber of this handle, or all that it has for the event. The node's last one takes the subscription along.
---@param self holt.SharedEmitter
---@param event string
---@param only? holt.Subscriber
---@param timeout number
---@return true|nil ok
---@return holt.Error? err
function M.unsubscribe(self, event, only, timeout)
  local inbox = self.inbox
  local function meant()
    return only and { only } or self._own_subscribers:with(event):items()
  end
  local function are_last()
    local all = inbox.subscribers[event]
    if all and only then
      return all.count == 1 and all:has(only)
    end
    return all and all.count == self._own_subscribers:with(event).count
  end
  stop_retries(only and { only } or self._pending_subscribers:with(event):items())
  if are_last() then
    local on_cancel <close> = defer(function() return remove(meant()) and tidy(self, event) end)
    local ok, err = await_writes(inbox, event, timeout)
    on_cancel:dismiss()
    if not ok then
      return nil, err
    end
  end
  if are_last() then
    return withdraw(self, { event }, begin_write(inbox, event), function() return M.write(self, OP.remove, event, timeout) end)
  end
  remove(meant())
  return true
end

---Remove all subscribers and subscriptions of the node.
---@param self holt.SharedEmitter
---@param timeout number
---@return true|nil ok
---@return holt.Error? err
function M.clear(self, timeout)
  for _, handle in ipairs(registry.open_objects(self.node, "emitter", self.name)) do
    stop_retries(handle._pending_subscribers:items())
  end
  local ops = { 1, OP.withdraw, core.number_key(core.cluster_self(self.node) or 0), false, false }
  return withdraw(self, lists.keys(self.inbox.subscribers), function() end, function()
    return core.command(self.node, timeout, false, { self[1] }, {}, ops)
  end)
end

---The handle has closed: remove its subscribers, and in the background the subscriptions that no other handle needs.
---@param self holt.SharedEmitter
function M.close(self)
  stop_retries(self._pending_subscribers:items())
  local unheard = {}
  for _, subscriber in ipairs(self._own_subscribers:items()) do
    unheard[subscriber.event] = remove_one(subscriber) or nil
  end
  if next(unheard) and self.node:is_open() then
    stale.withdraw(self.node, self, unheard)
  end
end

--- Serving -------------------------------------------------------------------------------------------------------------

local RENEW_AGAIN = 0.1 -- seconds after a write that has failed

-- The node has a new id, under which it subscribes again.
local function renew(inbox, event)
  while inbox.subscribers[event] do
    local self, entry = inbox.subscribers[event]:next().emitter, inbox.entries[event]
    if inbox.writes[event] then
      await_writes(inbox, event)
    elseif entry and M.write(self, OP.set, event, self.timeout, entry.meta) ~= nil then
      return tidy(self, event)
    else
      core.sleep(RENEW_AGAIN)
    end
  end
end

---Tell the script that it may have missed events, once all subscriptions are back.
---@param inbox holt.Inbox
---@param id integer The node's new id.
---@param renewals holt.Task[]
local function fire_resync(inbox, id, renewals)
  for _, task in ipairs(renewals) do
    task:join()
  end
  if inbox.node.emitter_id == id then -- Otherwise that session has ended too, and the next one fires the event.
    missed.fire(inbox)
  end
end

---@param inbox holt.Inbox
---@param id integer The node's new id.
local function renew_all(inbox, id)
  local renewals = lists.map(lists.keys(inbox.subscribers), function(event) return core.go_quiet(renew, inbox, event) end)
  if not next(inbox.entries) then
    return
  end
  local handles = registry.open_objects(inbox.node, "emitter", inbox.name)
  if not lists.any(handles, function(handle) return handle.events:has("resync") end) then
    inbox:warn_always("the cluster had ended this node's subscriptions, so it has missed any events since then; resubscribing")
  end
  core.go_quiet(fire_resync, inbox, id, renewals)
end

---Answer what others send, under this node's present id.
---@param node holt.Node
function M.serve(node)
  local id = core.cluster_self(node)
  if not id or node.emitter_id == id then
    return
  end
  node._former_emitter_ids = node._former_emitter_ids or {}
  if node.emitter_id then
    node._former_emitter_ids[node.emitter_id] = true
  else
    local _ <close> = terms.enter(nil) -- The listeners outlast a term and a reload.
    scope.as_work(missed.watch_outages, node)
  end
  node.emitter_id = id
  core.node_serve(node, send_queue.SUBJECT:format(id), inboxes.service(node, id), nil, true)
  for _, name in ipairs(lists.keys(node.inboxes)) do
    renew_all(inboxes.of(node, name), id)
  end
end

return M
