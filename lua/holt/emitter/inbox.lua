--- The subscribers that a node has for one emitter, whichever handles made them. runtime/scripting/dispatch/inbox.c calls them.
-- @module holt.emitter.inbox
local core = require("holt.core")
local early = require("holt.emitter.early")
local errors = require("holt.errors")
local indexed_list = require("holt.util.indexed_list")
local invoke = require("holt.script.invoke")
local log_limit = require("holt.script.log_limit")
local missed = require("holt.emitter.missed")
local registry = require("holt.objects.registry")
local requests = require("holt.emitter.send_queue.requests")
local trace = require("holt.trace")

local M = {}

local ERROR_BYTES_MAX = 16 * 1024
local NONE = {}
local OVERTAKEN = "emitter '%s': a later event of the same publisher, or a resync, has overtaken this one, so it was not handled"
local MARKER = requests.MARKER
local RESYNC = requests.RESYNC

local admit = missed.admit
local inbox_publish, inbox_room = core.inbox_publish, core.inbox_room
local inbox_is_idle = core.inbox_is_idle

---@class holt.Subscriber
---@field box userdata
---@field f function
---@field emitter holt.SharedEmitter
---@field event string
---@field record holt.HandlerRecord
---@field place string Names it in reports.
---@field is_muted? boolean The write that removes its subscription is in flight.
---@field is_serial boolean It has `concurrency = 1`.
---@field is_canceled? boolean A stop has canceled its calls.
---@field has_left? boolean
---@field last_awaited? integer A stop or a close waits for its calls up to this number.
---@field opts? table Those of `subscribe`, while its run of the script is preparing.
---@field run_number integer The number of the run of the script that owns it, or else of the run during which it was made.
---@field is_of_handler boolean The process owns it, so it stays through a reload.
---@field term? holt.Term
---@field is_draining? boolean Its script or its node is ending.

---@class holt.Node
---@field inboxes? table<string, holt.Inbox> By the name of the emitter; its values are weak.
---@field _former_emitter_ids? table<integer, true> The ids under which it has taken events before its present one.
---@field subscribed_inboxes? table<holt.Inbox, true>

---@class holt.Inbox
---@field node holt.Node
---@field name string
---@field box userdata
---@field has_had_serial? boolean Only then does `publish` pay for the checks of holt.emitter.serial.
---@field subscribers table<string, holt.IndexedList> By event. No list is empty.
---@field entries table<string, { id: integer, meta: any, is_ending?: true }> By event: the subscription that the cluster has.
---@field writes table<string, holt.Gate> By event: opens when the write of its subscription has ended.
---@field session_id? integer At a client: the id under which it has last subscribed.
---@field package audiences table<string, userdata> By event: the subscribers that are not muted. The first event after a change makes it.
---@field package count integer Of its subscribers.
---@field package log_limit holt.LogLimit
local Inbox = {}
Inbox.__index = Inbox

---@param subscriber holt.Subscriber
function Inbox:add(subscriber)
  local event = subscriber.event
  self.subscribers[event] = self.subscribers[event] or indexed_list.new()
  self.subscribers[event]:add(subscriber)
  self.count, self.audiences[event], self.node.subscribed_inboxes[self] = self.count + 1, nil, true
  core.subscriptions_add(self.node, 1)
end

---@param subscriber holt.Subscriber It must have been added.
---@return boolean was_last Of its event.
function Inbox:remove(subscriber)
  local event = subscriber.event
  self.subscribers[event]:remove(subscriber)
  self.count, self.audiences[event] = self.count - 1, nil
  self.node.subscribed_inboxes[self] = self.count > 0 or nil
  core.subscriptions_add(self.node, -1)
  if self.subscribers[event].count > 0 then
    return false
  end
  self.subscribers[event], self.entries[event] = nil, nil
  return true
end

---@param subscriber holt.Subscriber
---@param is_muted boolean
function Inbox:mute(subscriber, is_muted)
  subscriber.is_muted, self.audiences[subscriber.event] = is_muted, nil
end

---Log a warning without a rate limit.
---@param text string
function Inbox:warn_always(text)
  core.log("warn", ("%s: emitter '%s': %s"):format(self.node.name, self.name, text))
end

---Log a warning that each event or subscriber could repeat. The log gets one a minute about each subject.
---@param subject string
---@param text string
function Inbox:warn(subject, text)
  if self.log_limit:admits(subject) then
    self:warn_always(text)
  end
end

---@param self holt.Inbox
---@param event string
---@return userdata|nil
local function make_audience(self, event)
  local boxes = {}
  for _, subscriber in ipairs((self.subscribers[event] or indexed_list.EMPTY):items()) do
    if not subscriber.is_muted then
      table.insert(boxes, subscriber.box)
    end
  end
  local audience = core.audience_new(boxes)
  self.audiences[event] = audience
  return audience
end

---The inbox of an emitter. The handles of the emitter keep it alive, and so does the node while it has subscribers.
---@param node holt.Node
---@param name string
---@return holt.Inbox
function M.of(node, name)
  if not node.inboxes then
    node.inboxes, node.subscribed_inboxes = setmetatable({}, { __mode = "v" }), {}
  end
  local self = node.inboxes[name]
  if not self then
    self = setmetatable({ node = node, name = name, subscribers = {}, entries = {}, writes = {}, count = 0,
      recent_stamps = {}, older_stamps = {}, publisher_count = 0 }, Inbox)
    self.audiences = setmetatable({}, { __index = function(_, event) return make_audience(self, event) end })
    local what = ("%s: emitter '%s'"):format(node.name, name)
    self.log_limit = log_limit.new(node, what, "warnings")
    self.box = core.inbox_new(self.audiences, what)
    node.inboxes[name] = self
  end
  return self
end

--- Lanes ---------------------------------------------------------------------------------------------------------------

---@class holt.SharedEmitter
---@field _lane_id? integer The lane that the handle's subscribers without `concurrency` share.

local lane_count = 0

---The lane id and the concurrency for `core.subscriber_new`. With `concurrency = 1` there are none: see holt.emitter.serial.
---@param handle holt.SharedEmitter
---@param concurrency? integer The subscriber's option.
---@return integer? lane_id
---@return integer? concurrency
function M.lane_of(handle, concurrency)
  if concurrency == 1 then
    return nil, nil
  end
  lane_count = lane_count + 1
  if concurrency then
    return lane_count, concurrency
  end
  handle._lane_id = handle._lane_id or lane_count
  return handle._lane_id, 1
end

local function do_nothing() end

-- Wait until the ordered subscribers have handled a publisher's earlier events, by publishing to an empty one in each handle's lane.
---@param self holt.Inbox
---@param call holt.Event The request.
local function await_marker(self, call)
  local boxes = {}
  for _, handle in ipairs(registry.open_objects(self.node, "emitter", self.name)) do
    if handle._lane_id then
      table.insert(boxes, core.subscriber_new(do_nothing, nil, "marker", { emitter = handle, event = "" }, nil, handle._lane_id, 1))
    end
  end
  self.audiences[MARKER] = core.audience_new(boxes)
  local heard = inbox_publish(self.box, MARKER, "", call.origin, call.left)
  self.audiences[MARKER] = nil
  return heard ~= nil, nil, true
end

--- Failures ------------------------------------------------------------------------------------------------------------

---What has failed among the events that one sender waits for.
---@class holt.InboxFailures
---@field refused? table<integer, holt.Error> By number: the events that have not run.
---@field bytes? string The first error of a subscriber, encoded.
---@field log? function Logs that error, if it was returned. A raised one has been reported.

---@param err any
---@return string
local function encode_error(err)
  err = invoke.for_caller(err)
  local bytes = err and core.msgpack_encode(err, errors.is_marked(err))
  if bytes and #bytes <= ERROR_BYTES_MAX then
    return bytes
  end
  local code = errors.is(err) and err.code or "remote_error"
  local substitute = { code = code, message = errors.text(err):sub(1, ERROR_BYTES_MAX), may_have_run = true }
  return (assert(core.msgpack_encode(substitute, true)))
end

---The error of a subscriber, from the second result of `publish`.
---@param bytes string
---@return any
function M.decode_error(bytes)
  local _, err, is_marked = core.msgpack_decode(bytes)
  return is_marked and core.mark_err(err) or err
end

core.on_subscriber_failure(function(failures, number, how, err, subscriber)
  local function log()
    invoke.log_failure(subscriber.record, err)
  end
  if how == "undecodable" then
    failures.refused = failures.refused or {}
    failures.refused[number] = errors.new("codec", errors.is(err) and err.message or errors.text(err))
  elseif not failures.bytes then
    failures.bytes, failures.log = encode_error(err), how == "failed" and log or nil
  elseif how == "failed" then
    log()
  end
end)

-- The results of `core.inbox_take` as: how many of `count` events were heard, and the errors of those that have not run, by number.
---@param self holt.Inbox
---@param count integer
---@param heard integer
---@param failures? holt.InboxFailures
---@param first_late? integer
---@param is_held? boolean
---@return integer heard
---@return table<integer, holt.Error>? refused
---@return boolean? is_held
local function tally(self, count, heard, failures, first_late, is_held)
  local refused = failures and failures.refused
  for _ in pairs(refused or NONE) do
    heard = heard - 1
  end
  if first_late then
    local _, waiting = inbox_room(self.box)
    local cause = "emitter '%s' got no turn there in time"
    if waiting > 0 then
      cause = waiting .. " listeners of emitter '%s' run or wait there already"
    end
    local err = errors.new("busy", cause:format(self.name))
    refused = refused or {}
    for number = first_late, count do
      refused[number] = err
      self:warn("late", "an event sent with notify timed out and was dropped: " .. err.message)
    end
  end
  return heard, refused, is_held
end

--- Events --------------------------------------------------------------------------------------------------------------

---Take an event of this node's `notify`.
---@param event string
---@param bytes string
---@param timeout number
---@return boolean|nil is_heard
---@return holt.Error? err
function Inbox:notify(event, bytes, timeout)
  local heard, failures, first_late = core.inbox_notify(self.box, event, bytes, timeout)
  if failures or first_late then
    local _, refused = tally(self, 1, heard, failures, first_late)
    missed.fire(self)
    return nil, assert(refused)[1]
  end
  return heard > 0
end

---Take an event of this node's `publish`, and wait for its subscribers.
---@param event string
---@param bytes string
---@param timeout? number After it the subscribers go on.
---@param is_nested? boolean A subscriber publishes it.
---@return boolean|nil is_heard
---@return string|holt.Error|nil err With true: the first error of a subscriber, encoded.
function Inbox:publish(event, bytes, timeout, is_nested)
  local heard, failures = inbox_publish(self.box, event, bytes, nil, timeout, is_nested)
  if not heard then
    return nil, errors.new("timeout", ("emitter '%s': '%s' was not handled in time"):format(self.name, event), { may_have_run = true })
  elseif failures and failures.refused then
    failures.refused[1].may_have_run = false
    missed.fire(self)
    return nil, failures.refused[1]
  end
  return heard > 0, failures and failures.bytes
end

-- The reply to a `publish` whose subscribers have failed.
---@param failures holt.InboxFailures
local function reply_with(failures)
  if failures.refused then
    error(failures.refused[1], 0)
  elseif failures.log and core.event().left <= 0 then -- The publisher has given up, and will not see the error.
    failures.log()
  end
  return true, failures.bytes, true
end

-- The trace contexts of the events in the request of `notify` that the running task handles, by number.
---@param request table
---@return table<integer, string>
local function contexts_of(request)
  if request[2] then
    return { core.request_context() }
  end
  return require("holt.trace.bus").unpack_contexts(core.request_context() or "", request.count or #request[5] // 2)
end

-- As `inbox_publish`, in the trace of the request that the running task handles.
local function publish_in_trace(...)
  local _ <close> = trace.within(require("holt.trace.bus").checked(core.request_context()))
  return inbox_publish(...)
end

-- The upper bits differ between two starts of a node: see `arrival` in holt.emitter.send_queue.requests.
local arrival_count = math.floor(core.wall() * 1000) << 32

-- The reply to one event of `notify`, or to a batch.
---@param self holt.Inbox
---@param request table
---@param contexts table<integer, string>|false
local function take(self, request, contexts)
  local call = assert(core.event())
  local left, origin, batch, arrival = assert(call.left), call.origin, request[5], arrival_count + 1
  arrival_count = arrival
  if not request[2] then
    local count = request.count or #batch // 2 -- With `count`, the events are still encoded: see binding/base/batch.h.
    local heard, refused, is_held = tally(self, count, core.inbox_take(self.box, batch, core.cap_timeout(left), contexts, origin))
    if is_held then
      return heard, refused, arrival, true
    end
    return heard, refused, arrival
  end
  local heard, refused, is_held = tally(self, 1, core.inbox_take(self.box, { request[2], request[3] }, left, contexts, origin))
  if refused then
    invoke.logged[refused[1]] = refused[1].code == "busy" or nil
    error(refused[1], 0)
  elseif is_held then
    return heard > 0, nil, arrival, true
  end
  return heard > 0, nil, arrival
end

-- The reply to `notify` while the script starts. An event that is kept counts as heard.
---@param self holt.Inbox
---@param request table
local function take_early(self, request)
  local is_batch = not request[2]
  local batch = is_batch and request[5] or { request[2], request[3] }
  if request.count then
    batch = core.batch_events(request[5])
  end
  local contexts = trace.is_on and contexts_of(request) or NONE
  local others, numbers = early.keep(self.node, self.name, batch, contexts)
  if #others == #batch then
    return take(self, request, contexts)
  elseif not is_batch then
    return true, nil, true
  end
  local other_contexts = {}
  for i, number in ipairs(numbers) do
    other_contexts[i] = contexts[number]
  end
  local heard, refused = take(self, { self.name, false, false, false, others }, other_contexts)
  local by_number = refused and {}
  for number, err in pairs(refused or NONE) do
    by_number[numbers[number]] = err
  end
  return heard + (#batch - #others) // 2, by_number, true
end

---The handler of the requests that come under this id of the node. holt.emitter.send_queue.requests describes them.
---@param node holt.Node
---@param id integer
---@return function
function M.service(node, id)
  local inboxes = assert(node.inboxes)
  return function(request)
    local is_starting = early.is_active(node)
    local self
    if request then -- A member that only tests whether this node is there sends no request.
      self = is_starting and M.of(node, request[1]) or inboxes[request[1]]
    end
    local is_served = node.emitter_id == id or node.backend.serves_former_ids
    local publisher = self and is_served and request[7]
    if publisher and not admit(self, publisher, request[8]) then
      return errors.fail("timeout", OVERTAKEN:format(self.name), { may_have_run = false })
    end
    local is_notify = request and not request[4]
    if is_starting and is_notify and node.emitter_id == id then
      return take_early(self, request)
    elseif is_starting then
      early.await_claimed(node)
    end
    if not self or not is_served then
      return false, nil, true
    elseif not request[4] then
      return take(self, request, trace.is_on and contexts_of(request))
    elseif request[2] == MARKER then
      return await_marker(self, assert(core.event()))
    elseif request[2] == RESYNC then
      for other, stamp in pairs(request[8] or NONE) do
        admit(self, other, stamp)
      end
      missed.fire(self)
      return false, nil, true
    end
    local publish = trace.is_on and publish_in_trace or inbox_publish
    local origin
    if not inbox_is_idle(self.box) then -- In an idle inbox no earlier event can hold it up, and the origin is costly to get.
      origin = core.event().origin
      local has_room, err = require("holt.emitter.serial").await_room(self, request[2], core.cap_timeout(core.event().left))
      if not has_room then
        return nil, err
      end
    end
    local heard, failures = publish(self.box, request[2], request[3], origin, nil, request[6])
    if failures then
      return reply_with(failures)
    end
    return heard > 0, nil, true
  end
end

return M
