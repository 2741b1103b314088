--- Shared emitters: `node:emitter(name)`. Who listens to what is replicated; events go straight to those who do.
-- @module holt.objects.emitter
local arguments = require("holt.util.arguments")
local codec = require("holt.codec")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local notifications = require("holt.objects.emitter.notifications")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local outbox = require("holt.objects.emitter.outbox")
local records = require("holt.script.records")
local registry = require("holt.objects.registry")
local scope = require("holt.script.scope")
local spawn = require("holt.script.spawn")
local stale = require("holt.objects.emitter.stale")
local subscriptions = require("holt.objects.emitter.subscriptions")
local tables = require("holt.util.tables")

local M = {}

local OP = object.ops("emitter")
local listeners_of = subscriptions.listeners_of

local RULES = { codecs = { "table" }, request_timeout = { "seconds" }, events_max = { "integer", min = 1 } }
local SUBSCRIBE_RULES = { meta = { "any" }, timeout = { "seconds" } }
local HAS_RULES = { own = { "boolean" }, linearizable = { "boolean" }, timeout = { "seconds" } }
local EVENTS = { "dropped", "close" }
local SUBJECT = subscriptions.SUBJECT
local FRAME_REST = 512 -- bytes of a frame beside the event and the names
local RUNNING_MAX = 1000 -- listeners of a handle that run at once before events of notify wait
local ROOM_REST = 256 -- what an event on its way costs beside its own bytes

--- The emitter -------------------------------------------------------------------------------------------------------

---@class holt.SharedEmitter: holt.Object
---@field subscriptions holt.Subscriptions
---@field agreement string
---@field internal table
---@field sentry holt.Task|false A task of a client's backend.
local Emitter = object.class()

local function check_event(method, event)
  if type(event) ~= "string" or event == "" or event:find("\0", 1, true) then
    local got = event == "" and "an empty one" or tostring(event)
    error(("emitter:%s: an event is named by a string without zero bytes, got %s"):format(method, got), 3)
  end
end

local function closed(self)
  return errors.fail("closed", ("this handle of emitter '%s' is closed"):format(self.name))
end

-- Why this handle has no subscription to the event.
local function fail_unsubscribed(self, event)
  if self.closed then
    return closed(self)
  end
  return errors.fail("not_subscribed", ("emitter '%s': this node does not listen to '%s'"):format(self.name, event))
end

-- One operation on this node's own subscription to an event: done, found | nil, err
local function own(self, op, event, meta, expected, timeout)
  local id = core.cluster_self(self.node)
  if not id then
    return errors.fail("closed", ("emitter '%s': the node is closed"):format(self.name))
  end
  local bytes, expected_bytes, err = false, false, nil
  if op == OP.set or op == OP.update or op == OP.update_if then
    bytes, err = core.object_encode(self[1], meta)
  end
  if op == OP.update_if and bytes then
    expected_bytes, err = core.object_encode(self[1], expected)
  end
  if err then
    return nil, err
  end
  local ok, done, answers = core.command(self.node, timeout, false, { self[1] }, {}, {
    1,
    op,
    core.subscription_key(id, event),
    bytes,
    expected_bytes,
  })
  if op == OP.set then
    self.node.backend.subscribed(self, id, ok)
  end
  if not ok then
    return nil, done
  elseif op == OP.set or op == OP.remove then
    self.listens_as[event] = op == OP.set and id or nil
  end
  return done[1], object.decode(self[1], answers[1])
end

-- Wait until the outcome of an operation is known, or nobody can tell any more: whether it was done.
local function was_done_late(self, err)
  local done
  repeat
    done, err = err:outcome(10)
  until done or err.code ~= "unknown" or self.closed
  return done
end

-- Listeners of an open handle are subscriptions of its node.
local function note(self, change)
  if not self.closed then
    core.subscriptions_add(self.node, change)
  end
end

local function number_of(listeners)
  local sum = 0
  for _, list in pairs(listeners) do
    sum = sum + #list
  end
  return sum
end

-- From now on these functions listen to the event; nil: none.
local function listen(self, event, list)
  note(self, #(list or {}) - #(self.listeners[event] or {}))
  self.listeners[event] = list
end

-- Drop the listeners of an event whose subscription has gone with the emitter.
local function forget_if_gone(self, event)
  local id, list = core.cluster_self(self.node), self.listeners[event]
  if not list or list.asked or self.listens_as[event] ~= id then
    return -- the subscription is on its way
  end
  local revision, err = core.object_item(self[1], core.subscription_key(id, event))
  local is_gone = not revision and (not err or err.code == "wrong_kind" or err.code == "option_conflict")
  if is_gone and self.listeners[event] == list and core.cluster_self(self.node) == id then
    listen(self, event, nil)
    self.metas[event], self.listens_as[event] = nil, nil
  end
end

-- Withdraw from an event, whose listeners were `list`: whoever subscribes meanwhile waits, also until a withdrawal of unknown
-- outcome is known, for it could come through after that.
local function withdraw(self, event, list, timeout)
  local gate = core.gate()
  listen(self, event, nil)
  self.leaving[event] = gate
  local function known(done)
    if done then
      listen(self, event, nil)
      self.metas[event] = nil
    end
    if self.leaving[event] == gate then
      self.leaving[event] = nil
    end
    gate:open()
  end
  local done, err = own(self, OP.remove, event, nil, nil, timeout)
  if done ~= nil then
    known(true)
    return true
  end
  listen(self, event, list)
  if err.outcome then
    core.go_quiet(function()
      known(was_done_late(self, err))
    end)
  else
    known(false)
  end
  return nil, err
end

-- It may yet become known that this node listens, although the call has failed: then it is taken back.
local function withdraw_late(self, event, err)
  if not err.outcome then
    return
  end
  core.go_quiet(function()
    if was_done_late(self, err) and not self.listeners[event] and not self.closed then
      withdraw(self, event, nil, self.timeout)
    end
  end)
end

local function has_other_meta(self, event, opts)
  return opts.meta ~= nil and not codecs.same(opts.meta, self.metas[event])
end

-- Add a listener, and make the first one of its event known to all members.
local function subscribe(self, event, listener, opts)
  if self.closed then
    return closed(self)
  end
  local has_room, problem = core.subscription_room(self.node)
  if not has_room then
    return nil, problem
  end
  local timeout = opts.timeout or self.timeout
  local function busy() -- another task makes the first one known just now, or takes the last one away
    return self.leaving[event] or self.listeners[event] and self.listeners[event].asked
  end
  repeat
    while busy() do
      local ok, late = busy():wait(timeout)
      if not ok then
        return nil, late
      end
    end
    forget_if_gone(self, event) -- a snapshot may have brought the news that the emitter was destroyed; a client waits here
  until not busy()
  self.node.backend.follow(self)
  local list = self.listeners[event]
  if list then
    list[#list + 1] = listener
    note(self, 1)
    if has_other_meta(self, event, opts) then
      options.warn("emitter:subscribe: option 'meta' is ignored, since this node has subscribed to the event; call update_meta")
    end
    return true
  end
  M.serve(self.node)
  list = { listener, asked = core.gate() }
  listen(self, event, list)
  self.metas[event] = opts.meta
  local done, err = own(self, OP.set, event, opts.meta, nil, timeout)
  if done == nil and self.listeners[event] == list then
    listen(self, event, nil)
    self.metas[event] = nil
  end
  list.asked:open()
  list.asked = nil
  if done == nil then
    withdraw_late(self, event, err)
    return nil, err
  end
  return true
end

-- Take listeners away, all or the first that `is_meant` accepts. The last one withdraws this node from the event.
local function unsubscribe(self, event, is_meant, timeout)
  local list = self.listeners[event]
  local first = is_meant and lists.filter(list, is_meant)[1]
  local kept = lists.filter(list, function(listener) return is_meant and listener ~= first end)
  if #kept == #list then
    return errors.fail("not_subscribed", ("emitter '%s': that function does not listen to '%s'"):format(self.name, event))
  elseif #kept > 0 then
    listen(self, event, kept)
    return true
  end
  return withdraw(self, event, list, timeout)
end

-- Beside another listener of its event, one is added or taken away without waiting: so a reload exchanges them in one step.
local SUBSCRIBER = scope.kind({
  name = "subscriber",
  start = function(listener)
    local self, event = listener.emitter, listener.event
    local list = self.listeners[event]
    if not listener.opts then -- it has subscribed already
      return
    elseif list and not list.asked and not self.leaving[event] then
      list[#list + 1] = listener
      if has_other_meta(self, event, listener.opts) then
        core.go(function()
          assert(self:update_meta(event, listener.opts.meta))
        end)
      end
      return note(self, 1)
    end
    core.go(function()
      local ok, err = subscribe(self, event, listener, listener.opts)
      if not ok then
        core.log("warn", ("%s: emitter '%s': the listener of '%s' is missing: %s"):format(self.node.name, self.name, event, tostring(err)))
      end
    end)
  end,
  drain = function(listener, reason)
    local self, event = listener.emitter, listener.event
    local function leave()
      return self.listeners[event] and not self.closed and unsubscribe(self, event, function(other)
        return other == listener
      end, self.timeout)
    end
    if reason == "reload" and #(self.listeners[event] or {}) > 1 then
      leave()
    elseif reason == "reload" then
      core.go_quiet(leave)
    end
  end,
})

---Run `f(...)` at each event of this name that anybody publishes. The first listener is made known to all members.
function Emitter:subscribe(event, f, opts)
  check_event("subscribe", event)
  arguments.handler("emitter:subscribe", f)
  opts = options.check("emitter:subscribe", opts, SUBSCRIBE_RULES)
  local owner = scope.current() or scope.process
  local listener = { f = f, emitter = self, event = event, what = "listener", owner = owner, node = self.node } -- a holt.Spawner
  listener.record = records.of(self.node, "listener", ("emitter '%s' %s"):format(self.name, event), f)
  if owner.state == "preparing" and not self.closed then
    listener.opts = opts
  else
    local ok, err = subscribe(self, event, listener, opts)
    if not ok then
      return nil, err
    end
  end
  scope.add_to(owner, SUBSCRIBER, listener, self.node)
  return true
end

---Take a listener away, or all of that event. The last one withdraws this node from that event, and from no other.
function Emitter:unsubscribe(event, f, opts)
  check_event("unsubscribe", event)
  f, opts = arguments.skip_optional(f, opts)
  local timeout = object.timeout(self, "unsubscribe", opts)
  if self.closed or not self.listeners[event] then
    return fail_unsubscribed(self, event)
  end
  return unsubscribe(self, event, f and function(listener)
    return listener.f == f
  end, timeout)
end

---Set the metadata of this node's own subscription, with a third argument only if it is `expected`: true, or false and
---what is there.
function Emitter:update_meta(event, meta, ...)
  check_event("update_meta", event)
  options.surplus("emitter:update_meta", (select(2, ...)))
  if self.closed or not self.listeners[event] then
    return fail_unsubscribed(self, event)
  end
  local op = select("#", ...) > 0 and OP.update_if or OP.update
  local done, found = codecs.write_if_equal((...), function(present)
    return own(self, op, event, meta, present, self.timeout)
  end)
  if done == nil then
    return nil, found
  elseif not done then
    return false, found
  end
  self.metas[event] = meta
  return true
end

---Whether anybody listens to an event; with `{ own = true }`, whether this node does.
function Emitter:has_subscribers(event, opts)
  check_event("has_subscribers", event)
  opts = options.check("emitter:has_subscribers", opts, HAS_RULES)
  if opts.linearizable then
    local ok, err = core.cluster_wait(self.node, "barrier", opts.timeout or self.timeout)
    if not ok then
      return nil, err
    end
  end
  local members, err = listeners_of(self, event)
  if not members then
    return nil, err
  elseif not opts.own then
    return #members > 0
  end
  local id = core.cluster_self(self.node)
  return lists.find(members, id) ~= nil
end

-- Wait until few enough listeners run here, for events whose sender waits for none of them: true | nil, err
local function room_to_run(self, timeout)
  local deadline = core.now() + timeout
  while self.running >= RUNNING_MAX and not self.closed do
    local left = deadline - core.now()
    if left <= 0 then
      return errors.fail("busy", ("%d listeners of emitter '%s' run there already"):format(self.running, self.name))
    end
    self.calm:shut()
    self.calm:wait(left)
  end
  return true
end

-- Run the listeners of an event here, each in a task; gives what to wait for.
local function deliver(self, event, ...)
  local listeners = self.listeners[event] or {}
  local work = { left = #listeners, over = core.gate() }
  self.running = self.running + #listeners
  local one_less = defer(function()
    self.running = self.running - 1
    if self.running < RUNNING_MAX then
      self.calm:open()
    end
    work.left = work.left - 1
    if work.left == 0 then
      work.over:open()
    end
  end)
  for _, listener in ipairs(listeners) do
    self.received = self.received + 1
    local task = core.go(function(...)
      local _ <close> = one_less
      spawn.run(listener, listener.f, ...) -- one that raises becomes an error event, and counts
    end, ...)
    core.name_task(task, "listener", listener.f)
  end
  return work
end

local function finish(work)
  if work.left > 0 then
    work.over:wait()
  end
end

-- The bytes of an event, if they fit into one frame; then the ids of the nodes that listen to it, and their names by id.
local function prepare(self, method, event, ...)
  if self.closed then
    return closed(self)
  end
  local members, names = listeners_of(self, event)
  if not members then
    return nil, names
  end
  local frame_max = core.node_frame_max(self.node)
  if not frame_max then
    return closed(self)
  end
  local bytes, err = (self.payloads[event] or codec.msgpack).encode(...)
  if not bytes then
    err.message = ("emitter:%s: '%s': %s"):format(method, event, err.message)
    return nil, err
  end
  local total = #bytes + #self.name + #event + FRAME_REST
  if total > frame_max then
    local text = "emitter:%s: '%s' has %d bytes, at most %d fit into a frame; send it in pieces, or send where it can be fetched"
    return errors.fail("too_large", text:format(method, event, total, frame_max))
  end
  return bytes, members, names
end

local function outbox_of(node, id)
  node.outboxes = node.outboxes or {}
  local box = node.outboxes[id] or outbox.new()
  node.outboxes[id] = box
  return box
end

-- Ask one member to handle an event, for which room was taken in its outbox: true when it did, false when it does not
-- listen any more. As long as it surely has not got it, this waits: for a way to it, and for room on that way.
local function send(self, id, event, bytes, deadline, wants_answer)
  local answer, err = core.node_call_patiently(self.node, SUBJECT:format(id), math.max(0, deadline - core.now()), {
    self.name,
    event,
    bytes,
    wants_answer,
  })
  local boxes = self.node.outboxes
  boxes[id]:give(#bytes + ROOM_REST, answer ~= nil)
  if boxes[id]:is_empty() then
    boxes[id] = nil
  end
  if answer then
    self.sent = self.sent + 1
  end
  return answer, err
end

-- Nobody listens to `dropped`: a warning, at most one a second.
local function complain(self, event, name, err)
  self.untold = self.untold + 1
  self.last_untold = ("'%s' to %s: %s"):format(event, name, tostring(err))
  if self.untold > 1 then
    return
  end
  core.go_quiet(function()
    core.sleep(1)
    local text = "%s: emitter '%s': %d events did not get to a listener; the last, %s"
    core.log("warn", text:format(self.node.name, self.name, self.untold, self.last_untold))
    self.untold = 0
  end)
end

-- An event of `notify` did not get to a member, or nobody can tell.
local function drop(self, event, name, err)
  self.dropped = self.dropped + 1
  if not self.events:fire("dropped", event, name, err) then
    complain(self, event, name, err)
  end
end

---Tell an event to all nodes that listen to it and wait for their handlers: names of those that handled it, names of
---those that did not answer, and why not, by name.
function Emitter:publish(event, ...)
  check_event("publish", event)
  core.note_send("emitter:publish")
  local bytes, members, names = prepare(self, "publish", event, ...)
  if not bytes then
    return nil, members
  end
  local self_id, handled, silent, why, calls = core.cluster_self(self.node), {}, {}, {}, {}
  local deadline = core.now() + self.timeout
  for _, id in ipairs(members) do
    local name = names[id]
    calls[#calls + 1] = core.go_quiet(function(...)
      if id == self_id then
        self.sent = self.sent + 1
        if self.listeners[event] then -- else the entry is of the time before this process started
          finish(deliver(self, event, ...))
          handled[#handled + 1] = name
        end
        return
      end
      local answer, problem = outbox_of(self.node, id):take(#bytes + ROOM_REST, self.timeout)
      if answer then
        answer, problem = send(self, id, event, bytes, deadline, true)
      end
      if answer then
        handled[#handled + 1] = name
      elseif answer == nil then
        silent[#silent + 1], why[name] = name, problem
      end
    end, ...)
  end
  for _, call in ipairs(calls) do
    call:join()
  end
  table.sort(handled)
  table.sort(silent)
  return handled, silent, #silent > 0 and why or nil
end

---The same without waiting for handlers: whether anybody listens. It waits for room for the event, as `emit` does.
function Emitter:notify(event, ...)
  check_event("notify", event)
  core.note_send("emitter:notify")
  local bytes, members, names = prepare(self, "notify", event, ...)
  if not bytes then
    return nil, members
  end
  local self_id, lost = core.cluster_self(self.node), nil
  local deadline = core.now() + self.timeout
  for _, id in ipairs(members) do
    local room, problem
    if id == self_id then
      room, problem = room_to_run(self, math.max(0, deadline - core.now()))
      if room then
        self.sent = self.sent + 1
        deliver(self, event, ...)
      end
    else
      room, problem = outbox_of(self.node, id):take(#bytes + ROOM_REST, math.max(0, deadline - core.now()), true)
    end
    if not room then
      problem.node = names[id]
      problem.message = ("emitter:notify: '%s' to %s: %s"):format(event, problem.node, problem.message)
      lost = problem
      drop(self, event, names[id], problem)
    elseif id ~= self_id then
      notifications.start(self.node, function()
        local answer, why = send(self, id, event, bytes, deadline, false)
        if answer == nil then
          drop(self, event, names[id], why)
        end
      end)
    end
  end
  if lost then
    return nil, lost
  end
  return #members > 0
end

---Withdraw this node from all events, through the log, and drop its listeners.
function Emitter:clear(opts)
  local timeout = object.timeout(self, "clear", opts)
  if self.closed then
    return closed(self)
  end
  local id = core.cluster_self(self.node)
  local listeners, metas = self.listeners, self.metas
  note(self, -number_of(listeners))
  self.listeners, self.metas = {}, {}
  local ops = { 1, OP.withdraw, core.number_key(id or 0), false, false }
  local ok, err = core.command(self.node, timeout, false, { self[1] }, {}, ops)
  if not ok then
    note(self, number_of(listeners) - number_of(self.listeners))
    self.listeners, self.metas = listeners, metas
    return nil, err
  end
  return true
end

local close = Emitter.close

---Release this handle and its listeners. Subscriptions that no other handle of this node needs are removed.
function Emitter:close()
  note(self, -number_of(self.listeners))
  local is_closed = close(self)
  if self.sentry then
    self.sentry:cancel()
  end
  if is_closed and next(self.listeners) and self.node:is_open() then
    stale.withdraw(self.node, self)
  end
  return is_closed
end

Emitter.__close = Emitter.close

---Counters: subscriptions, received, sent (taken by a listener), dropped (of notify: did not get there, or nobody can tell).
function Emitter:stats()
  return { subscriptions = tables.count(self.listeners), received = self.received, sent = self.sent, dropped = self.dropped }
end

function Emitter.internal.export_into(self, result)
  result.subscriptions = {}
  for event, node, meta in self.subscriptions:pairs() do
    table.insert(result.subscriptions, { event = event, node = node, meta = meta })
  end
end

local function subscription_problem(item)
  if type(item) ~= "table" or type(item.event) ~= "string" or type(item.node) ~= "string" then
    return "must be { event = …, node = …, meta = … }"
  end
end

---Subscriptions of nodes that are members now; those of others say nothing to anybody.
function Emitter:import(given, opts)
  object.check_export(self, given, "subscriptions", subscription_problem)
  opts = options.check("emitter:import", opts, { events = { "boolean" }, timeout = { "seconds" } })
  local ops = {}
  for _, item in ipairs(given.subscriptions) do
    local id = core.cluster_member(self.node, item.node)
    if id then
      local bytes, err = core.object_encode(self[1], item.meta)
      if not bytes then
        return nil, err
      end
      local n = #ops
      ops[n + 1], ops[n + 2], ops[n + 3], ops[n + 4], ops[n + 5] = 1, OP.set, core.subscription_key(id, item.event), bytes, false
    end
  end
  local ok, err = core.command(self.node, opts.timeout or self.timeout, not opts.events, { self[1] }, {}, ops)
  if not ok then
    return nil, err
  end
  return true
end

function Emitter.internal.changed(self, ...)
  subscriptions.changed(self.subscriptions, ...)
end

function Emitter.internal.destroyed(self)
  for event in pairs(self.listeners) do
    if object.must_wait(self) then
      core.go_quiet(forget_if_gone, self, event)
    else
      forget_if_gone(self, event)
    end
  end
end

-- This node has a new id: what it listens to is made known again.
local function resubscribe(self)
  for event in pairs(self.listeners) do
    core.go_quiet(function()
      while self.listeners[event] and not self.closed do
        if own(self, OP.set, event, self.metas[event], nil, self.timeout) ~= nil then
          return
        end
        core.sleep(0.1)
      end
    end)
  end
end

--- Serving -----------------------------------------------------------------------------------------------------------

local function handle(node, request)
  local name, event, bytes, wants_answer = table.unpack(request or {}, 1, 4) -- a probe may have no request
  for _, self in ipairs(registry.open_objects(node, "emitter", name)) do
    if self.listeners[event] then
      local values = table.pack(must((self.payloads[event] or codec.msgpack).decode(bytes)))
      if not wants_answer then
        must(room_to_run(self, core.event().left or self.timeout))
      end
      local work = deliver(self, event, table.unpack(values, 2, values.n))
      if wants_answer then
        finish(work)
      end
      return true
    end
  end
  return false
end

---Answer what others publish, under this member's present id.
---@param node holt.Node
function M.serve(node)
  local id = core.cluster_self(node)
  if not id or node.emitter_id == id then
    return
  end
  node.emitter_id = id
  core.node_serve(node, SUBJECT:format(id), function(request)
    return node.backend.listens_as(node, id) and handle(node, request)
  end, nil, true)
  for _, self in ipairs(registry.open_objects(node, "emitter")) do
    resubscribe(self)
  end
end

local function payload_codec(name, resolved)
  local built_in = { [codecs.raw] = codec.raw, [codecs.msgpack] = codec.msgpack, [codecs.json] = codec.json }
  return built_in[resolved] or { encode = resolved.core.encode, decode = resolved.core.decode, name = name }
end

object.finish(Emitter, "emitter", "kind")

---Get or create; returns at once.
function M.new(node, name, given, level)
  given = options.check("node:emitter", given, RULES)
  local fields, payloads = {}, {}
  for event, wanted in pairs(given.codecs or {}) do
    if type(event) ~= "string" then
      error("node:emitter: option 'codecs' maps events to codecs: { photo = 'raw' }", level)
    end
    fields[event] = codecs.resolve("node:emitter", "codecs." .. event, wanted, node.cluster_settings.codecs, level)
    payloads[event] = payload_codec(event, fields[event])
  end
  local self = object.new(node, Emitter, name, {
    kind = "emitter",
    value = codecs.msgpack,
    fields = fields,
    events = EVENTS,
    options = given,
  })
  self.listeners, self.metas, self.payloads, self.received, self.sent = {}, {}, payloads, 0, 0
  self.dropped, self.untold = 0, 0
  self.running, self.calm = 0, core.gate() -- listeners that run now, and the gate that opens when there are few enough
  self.listens_as = {} -- by event: the member id under which the cluster has the subscription
  self.leaving = {} -- gates, by event: see withdraw
  self.sentry = false
  self.subscriptions = subscriptions.new(self)
  object.bound(self, self.subscriptions.handlers)
  node.backend.emitter_opened(node)
  return self
end

return M
