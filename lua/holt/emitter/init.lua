--- Shared emitters: `node:emitter(name)`. Who listens to what is replicated; events go straight to those who do.
-- @module holt.emitter
local absence = require("holt.emitter.absence")
local arguments = require("holt.util.arguments")
local callable = require("holt.util.callable")
local codec = require("holt.codec")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local inbox = require("holt.emitter.inbox")
local indexed_list = require("holt.util.indexed_list")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local send_queue = require("holt.emitter.send_queue")
local subscribing = require("holt.emitter.subscribing")
local subscriptions = require("holt.emitter.subscriptions")
local tables = require("holt.util.tables")
local trace = require("holt.trace")
local unsendable = require("holt.util.unsendable")

local M = {}

local OP = object.ops("emitter")
local MSGPACK = codec.msgpack
local note_send = core.note_send

local RULES = { codecs = { "table" }, request_timeout = { "seconds" }, events_max = { "integer", min = 1 }, api = { "boolean" },
  stale = { "boolean" }, skip_absent = { "any", only = true, advice = "remove it, because publish always skips absent nodes" } }
local SUBSCRIBE_RULES = { meta = { "any" }, timeout = { "seconds" }, concurrency = { "integer", min = 1 } }
local HAS_RULES = tables.merged(object.READ_RULES, { own = { "boolean" } })
local EVENTS = { "dropped", "resync", "close" }
local LIMIT_MARGIN = 0.25 -- Seconds added to a time limit, so that remote requests time out first: their errors say what was sent.
local SUBSCRIBER_INDEX = { field = "event", next = { field = "f" } }

---@class holt.SharedEmitter: holt.Object
---@field subscriptions holt.Subscriptions
---@field agreement string
---@field internal table
---@field inbox holt.Inbox
---@field sender holt.EmitterSender
---@field _skips_absent boolean It is false only if `with_time_limit` has got `seconds`: `publish` then waits so long for absent nodes too.
---@field _absence_max number `publish` gives up on a node that has been absent for so many seconds.
---@field _time_limit number|false `publish` returns after so many seconds, even while a subscriber of this node runs.
---@field _client? string holt.emitter.server.fanout has a table with some fields of a handle, which sends for the client of this name.
---@field _context? string The trace context of that client's `publish`.
---@field _detector holt.AbsenceDetector
---@field index { revision?: integer, receivers: table<string, holt.Receivers> } See `subscriptions.receivers`.
---@field bytes_max integer An event's name and values fit into a frame up to this size.
---@field tasks table<any, holt.Task> Those of a client's backend; they end with the handle.
---@field events table
---@field payloads table<string, table> The codecs of events that have their own.
---@field received integer The events of its subscribers that have left.
---@field _own_subscribers holt.IndexedList By event and function.
---@field _pending_subscribers holt.IndexedList By event and function. holt.emitter.subscribing says when a subscriber is pending.
---@field sent integer
---@field dropped integer
---@field _drop_limit? holt.LogLimit
local Emitter = object.class()

local function check_event(method, event)
  if type(event) ~= "string" or event == "" or event:find("\0", 1, true) then
    local got = event == "" and "an empty one" or tostring(event)
    error(("emitter:%s: the name of an event must be a string without zero bytes, got %s"):format(method, got), 3)
  end
end

-- An event is named by any string, so "a*" and "*" are valid. A subscription to a pattern of subjects, such as "room.*", raises.
local function check_wildcards(method, event)
  local words = "." .. event .. "."
  local has_wildcard = words:find(".*.", 1, true) or words:find("%.>%.$")
  if not has_wildcard and not event:find("%*$") then
    return
  end
  local text = ("emitter:%s: an emitter has no wildcards: '%s' names only the event of exactly this name; "
    .. "subscribe to each event, or use node:on and node:emit, which have patterns"):format(method, event)
  local is_pattern = has_wildcard and event:find(".", 1, true)
  if is_pattern and method == "subscribe" then
    error(text, options.script_level())
  end
  options.warn(text)
end

-- Such a subscriber still shows that its node is present, and gets the node's own events.
local function warn_if_unreachable(node)
  if node.own_rules and not node.own_rules:allow("serve", send_queue.SUBJECT:format(core.cluster_self(node) or 0)) then
    local text = "emitter:subscribe: '%s' will get no events from other nodes, since its certificate does not allow 'serve %s'"
    options.warn(text:format(node.name, "_holt.emitter.*"))
  end
end

-- `on`, `once` and `off` are for the events of the handle itself.
local function advise(method, event)
  local meant = method == "off" and "unsubscribe" or "subscribe"
  local text = "%s For the events of publish and notify, call emitter:%s(%q, f)"
  return text:format(options.nearest(event, EVENTS) and "" or ".", meant, event)
end

-- Why this handle has no subscription to the event.
local function fail_unsubscribed(self, event)
  if self.closed then
    return object.fail(self, "closed", "this handle is closed")
  end
  return errors.fail("not_subscribed", ("emitter '%s': this node does not listen to '%s'"):format(self.name, event))
end

---Run `f(...)` at each event of this name that anybody publishes. The first listener is made known to all members.
function Emitter:subscribe(event, f, opts)
  check_event("subscribe", event)
  f = arguments.handler("emitter:subscribe", f)
  opts = options.check("emitter:subscribe", opts, SUBSCRIBE_RULES)
  check_wildcards("subscribe", event)
  warn_if_unreachable(self.node)
  return subscribing.subscribe(self, event, f, opts)
end

---Take a listener of this handle away, or all of that event. The node's last one withdraws it from that event, and from no other.
function Emitter:unsubscribe(event, f, opts)
  check_event("unsubscribe", event)
  f, opts = arguments.skip_optional(callable.to_function(f), opts)
  local timeout = object.timeout(self, "unsubscribe", opts)
  if not subscribing.find(self, event) then
    return fail_unsubscribed(self, event)
  end
  local only = f and subscribing.find(self, event, f)
  if f and not only then
    return errors.fail("not_subscribed", ("emitter '%s': that function does not listen to '%s'"):format(self.name, event))
  end
  return subscribing.unsubscribe(self, event, only, timeout)
end

---Set the metadata of this node's own subscription, with a third argument only if it is `expected`: true, or false and
---what is there.
function Emitter:update_meta(event, meta, ...)
  check_event("update_meta", event)
  options.surplus("emitter:update_meta", (select(2, ...)))
  if self.closed or not self.inbox.subscribers[event] then
    return fail_unsubscribed(self, event)
  end
  local op = select("#", ...) > 0 and OP.update_if or OP.update
  local done, found = codecs.write_if_equal((...), function(present)
    return subscribing.write(self, op, event, self.timeout, meta, present)
  end)
  if not done then
    return done, found
  end
  return true
end

---Whether anybody listens to an event; with `{ own = true }`, whether this node does.
function Emitter:has_subscribers(event, opts)
  check_event("has_subscribers", event)
  opts = options.check("emitter:has_subscribers", opts, HAS_RULES)
  check_wildcards("has_subscribers", event)
  local only = { event = event, one_per = "event" }
  if opts.own then
    only.id = core.cluster_self(self.node) or 0
  end
  local list, err = object.read_checked(self, "has_subscribers", opts, self.node.backend.subscriptions, self, only)
  if not list then
    return nil, err
  end
  return list[1] ~= nil
end

---@param method "publish"|"notify"
---@return function
local function sending(method)
  local what = "emitter:" .. method
  return function(self, event, ...)
    if getmetatable(self) ~= Emitter then
      error(("%s is a method: call it with a colon, %s(…)"):format(method, what), 2)
    elseif not self.index.receivers[event] then
      check_event(method, event)
    end
    note_send(what)
    if self.closed then
      return object.fail(self, "closed", "this handle is closed")
    end
    local bytes, err = (self.payloads[event] or MSGPACK).encode(...)
    if not bytes then
      err.message = ("%s: '%s': %s"):format(what, event, err.message)
      return unsendable.pass(nil, err)
    elseif #event + #bytes > self.bytes_max then
      local rest = #self.name + send_queue.FRAME_REST
      local text = "%s: '%s' has %d bytes, at most %d fit into a frame; send it in pieces, or send where it can be fetched"
      return unsendable.pass(errors.fail("too_large", text:format(what, event, #event + #bytes + rest, self.bytes_max + rest)))
    elseif method == "publish" and self.inbox.has_had_serial then
      return require("holt.emitter.serial").publish_unless_reentrant(self, event, bytes)
    end
    return self.sender[method](self, event, bytes)
  end
end

---Tell an event to all nodes that listen to it and wait for their handlers: names of those that handled it, names of
---those that did not answer, why not, by name, and the errors of the handlers, by name.
Emitter.publish = sending("publish")

---The same without waiting for handlers: whether anybody listens. It waits for room for the event, as `emit` does.
Emitter.notify = sending("notify")

---Withdraw this node from all events, through the log, and drop its listeners.
function Emitter:clear(opts)
  local timeout = object.timeout(self, "clear", opts)
  if self.closed then
    return object.fail(self, "closed", "this handle is closed")
  end
  return subscribing.clear(self, timeout)
end

local close = Emitter.close

---Release this handle and its listeners. Subscriptions that no other handle of this node needs are removed.
function Emitter:close()
  if not close(self) then
    return false
  end
  subscribing.close(self)
  for _, task in pairs(self.tasks) do
    task:cancel()
  end
  return true
end

Emitter.__close = Emitter.close

---Counters: subscriptions, received, sent (taken by a listener), dropped (of notify: did not get there, or nobody can tell).
function Emitter:stats()
  local subscribed = lists.filter(lists.keys(self._own_subscribers.by), function(event) return subscribing.find(self, event) end)
  local stats = { subscriptions = #subscribed, received = self.received, sent = self.sent, dropped = self.dropped }
  for _, subscriber in ipairs(self._own_subscribers:items()) do
    stats.received = stats.received + core.subscriber_counts(subscriber.box)
  end
  return stats
end

function Emitter.internal.export_into(self, result)
  result.subscriptions = {}
  for event, node, meta in must(self.subscriptions:pairs(object.OWN_READ)) do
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

function Emitter.internal.changed(self, type, ...)
  subscriptions.changed(self.subscriptions, type, ...)
  local may_hide_destroy = type == "replaced" or type == "resync"
  if may_hide_destroy and not self.tasks.sentry then -- A client's sentry learns of that from its member.
    subscribing.destroyed(self)
  end
end

Emitter.internal.destroyed = subscribing.destroyed

function Emitter.internal.at_exit(self)
  local count = 0
  for _, subscriber in ipairs(self._own_subscribers:items()) do
    count = count + select(3, core.subscriber_counts(subscriber.box))
  end
  if count > 0 then
    self.inbox:warn_always(("the process is exiting, and %d events that waited for its subscribers are not handled"):format(count))
  end
end

local destroy = Emitter.destroy

---Remove the emitter from the cluster, with the subscriptions of all nodes.
function Emitter:destroy(opts)
  return subscribing.destroy_quietly(self.inbox, destroy, self, opts)
end

---The same for `node:destroy`.
---@type fun(node: holt.Node, request: holt.DestroyRequest, remove: holt.Removal): any, holt.Error?
function M.destroy(node, request, remove)
  return subscribing.destroy_quietly(inbox.of(node, request.name), remove)
end

local function payload_codec(name, resolved)
  local built_in = { [codecs.raw] = codec.raw, [codecs.msgpack] = codec.msgpack, [codecs.json] = codec.json }
  return built_in[resolved] or { encode = resolved.core.encode, decode = resolved.core.decode, name = name }
end

object.finish(Emitter, "emitter", "kind", { publish = true, notify = true })

local UNTRACED = { publish = Emitter.publish, notify = Emitter.notify }

local function switch_tracing(is_on)
  for method, send in pairs(UNTRACED) do
    Emitter[method] = is_on and require("holt.trace.bus").sending(method, send) or send
  end
end

switch_tracing(trace.is_on)
trace.on_switch(switch_tracing)

---@param node holt.Node
---@param name string
---@param given table The checked options.
---@param level integer Of errors about misuse.
---@param skips_absent boolean
---@return holt.SharedEmitter
local function open(node, name, given, level, skips_absent)
  local fields, payloads = {}, {}
  for event, wanted in pairs(given.codecs or {}) do
    if type(event) ~= "string" then
      error("node:emitter: option 'codecs' must map events to codecs: { photo = 'raw' }", level)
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
  self.events.advise = advise
  self.payloads, self.inbox, self.index, self.tasks = payloads, inbox.of(node, name), { receivers = {} }, {}
  self.received = 0
  self.sent = 0
  self.dropped = 0
  self._own_subscribers = indexed_list.new(SUBSCRIBER_INDEX)
  self._pending_subscribers = indexed_list.new(SUBSCRIBER_INDEX)
  self.bytes_max = (core.node_frame_max(node) or math.maxinteger) - #name - send_queue.FRAME_REST
  self.sender = node.backend.emitter_sender()
  self._publisher = node.boot
  self._skips_absent = skips_absent
  self._absence_max = skips_absent and self.timeout / 2 or math.huge
  self._time_limit = false
  self._detector = absence.of(node)
  self._detector:add_limit(self._absence_max)
  self.subscriptions = subscriptions.new(self)
  object.bound(self, self.subscriptions.handlers)
  if node.backend.serves_when_opened then
    subscribing.serve(node)
  end
  return self
end

---Get or create; returns at once.
function M.new(node, name, given, level)
  return open(node, name, options.check("node:emitter", given, RULES), level, true) -- A tail call adds no frame that `level` must count.
end

---Open a second handle, whose timeout holds for the subscribers of this node too. The caller closes it.
---@param shared holt.SharedEmitter
---@param seconds? number It replaces the timeout of `shared`, and no absent node is skipped then.
---@return holt.SharedEmitter
function M.with_time_limit(shared, seconds)
  local given = { codecs = shared.spec.options.codecs, request_timeout = seconds or shared.timeout }
  local self = open(shared.node, shared.name, given, 1, seconds == nil)
  self._time_limit = self.timeout + LIMIT_MARGIN
  return self
end

return M
