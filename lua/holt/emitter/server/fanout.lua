--- A member sends the events of its clients, under their names. docs/internals/protocol.md has the requests and their replies.
--
-- - A request queues its events before it waits for a node, so the events of a client keep their order.
-- - `notify` is answered when each node has answered or is silent. The client asks for the rest of that *outcome* by further requests.
-- - When this member closes, its unsent calls fail with `closed`, and the client gives those nodes to its next member.
-- @module holt.emitter.server.fanout
local absence = require("holt.emitter.absence")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local progress = require("holt.emitter.send_queue.progress")
local requests = require("holt.emitter.send_queue.requests")
local room = require("holt.emitter.send_queue.room")
local sending = require("holt.emitter.sending")
local subscriptions = require("holt.emitter.subscriptions")

local CACHE_MAX = 1000 -- The cache is emptied after this many views and entries of `slow`.
local CALLS_MAX = 100000 -- The unanswered requests of one client may have this many receivers.

---@class holt.Node
---@field _fanout? holt.Fanout

---@class holt.Fanout
---@field views table<string, table> For each emitter: what `subscriptions.receivers` needs of a handle, and `slow` (see `await_turns`).
---@field cache_size integer
---@field calls table<integer, integer> By the boot of a client: the number of receivers of its unanswered requests.
---@field outcomes table<string, holt.BatchOutcome> The unfinished ones, until the client asks for them or they expire.

---One request. It has the fields of a handle that holt.emitter.sending needs, so that it can stand for one.
---@class holt.ClientSender: holt.SharedEmitter
---@field fanout holt.Fanout
---@field view table
---@field boot integer Of the client.
---@field key string Of the batch in `outcomes`.
---@field call_count integer The part of this request in `calls`.

---The nodes that get the same events of a batch. If the batch has several names, `names` and `contexts` have those of these events.
---@alias holt.EventGroup { receivers: holt.Receiver[], events?: string[], names?: string[], contexts?: table }

local handlers = {} ---@type table<string, fun(sender: holt.ClientSender, request: holt.SendRequest): table>

---@param node holt.Node
---@param request holt.SendRequest
---@return table
local function view_of(node, request)
  local fanout = assert(node._fanout)
  if fanout.cache_size > CACHE_MAX then
    fanout.views = {}
    fanout.cache_size = 0
  end
  -- A member with a new id may be in a cluster whose revisions mean other states.
  local key = string.pack("ssj", request.name, request.agreement, core.cluster_self(node) or 0)
  if not fanout.views[key] then
    local box = core.object_new(node, object.number("emitter"), request.name, request.agreement, codecs.raw.core, codecs.raw.core)
    fanout.views[key] = { box, node = node, index = { receivers = {} }, is_for_clients = true, slow = {} }
    fanout.cache_size = fanout.cache_size + 1
  end
  return fanout.views[key]
end

-- The subscribers of an event, without the client itself. They count against CALLS_MAX until the request is answered.
---@param sender holt.ClientSender
---@param request holt.SendRequest
---@param event string
---@return holt.Receivers
local function receivers_of(sender, request, event)
  local is_meant = request.only and lists.set(request.only)
  local receivers = lists.filter(must(subscriptions.receivers(sender.view, event)), function(receiver)
    return receiver.id ~= request.id and (not is_meant or is_meant[receiver.id])
  end) --[[@as holt.Receivers]]
  receivers.others = receivers
  sender.fanout.calls[sender.boot] = (sender.fanout.calls[sender.boot] or 0) + #receivers
  sender.call_count = sender.call_count + #receivers
  return receivers
end

-- Group the nodes by the names in the batch to which they subscribe, so that each node gets one call.
---@param request holt.SendRequest
---@param receivers table<string, holt.Receivers> By the name of the event.
---@return holt.EventGroup[]
local function group_nodes(request, receivers)
  local names = lists.keys(receivers)
  if #names == 1 then
    return { { receivers = receivers[names[1]], events = request.events, contexts = request.contexts } }
  end
  local groups_by_name = {}
  local subscribed = {}
  local subscribed_by_id = {}
  for _, name in ipairs(names) do
    groups_by_name[name] = {}
    for _, receiver in ipairs(receivers[name]) do
      if not subscribed_by_id[receiver.id] then
        subscribed_by_id[receiver.id] = { receiver = receiver, names = {} }
        table.insert(subscribed, subscribed_by_id[receiver.id])
      end
      table.insert(subscribed_by_id[receiver.id].names, name)
    end
  end
  local groups = {}
  local groups_by_key = {}
  for _, node in ipairs(subscribed) do
    local key = table.concat(node.names, "\0")
    if not groups_by_key[key] then
      groups_by_key[key] = { receivers = {}, events = {}, names = {}, contexts = request.contexts and {} }
      table.insert(groups, groups_by_key[key])
      for _, name in ipairs(node.names) do
        table.insert(groups_by_name[name], groups_by_key[key])
      end
    end
    table.insert(groups_by_key[key].receivers, node.receiver)
  end
  for i = 1, #request.events, 2 do
    for _, group in ipairs(groups_by_name[request.events[i]]) do
      table.move(request.events, i, i + 1, #group.events + 1, group.events)
      table.insert(group.names, request.events[i])
      if request.contexts then
        group.contexts[#group.names] = request.contexts[(i + 1) // 2]
      end
    end
  end
  return groups
end

--- The outcome of a batch of notify ------------------------------------------------------------------------------------

---@class holt.BatchOutcome
---@field sender holt.ClientSender
---@field groups holt.EventGroup[]
---@field open_count integer The number of calls that have not ended.
---@field ended holt.Gate It opens when that number reaches 0.
---@field has_ended table<holt.Receiver, true> The calls that have ended since the last `open_receivers`.
---@field held holt.Receiver[] The nodes at which the events wait for their turn.
---@field failures holt.SendFailure[] Those since the last reply.
---@field expiry? holt.Task
local Outcome = {}
Outcome.__index = Outcome

---@param index integer Of the node's group.
---@param receiver holt.Receiver
---@param failure? table
function Outcome:end_call(index, receiver, failure)
  if failure then
    failure.id = receiver.id
    failure.name = receiver.name
    failure.group = index
    table.insert(self.failures, failure)
  end
  self.has_ended[receiver] = true
  self.open_count = self.open_count - 1
  if self.open_count == 0 then
    self.ended:open()
  end
end

---@param index integer Of a group.
---@return holt.RoomWait|nil
function Outcome:send(index)
  local sender = self.sender
  local group = self.groups[index]
  local request = requests.batch(sender, assert(group.events), group.contexts, requests.stamp(sender))
  group.events = nil -- The limits of the send queues do not count an outcome, so it must not keep the values.
  local slow = sender.view.slow[sender._client]
  function request.on_reply(receiver, heard, err, is_held)
    if heard then
      sender.sent = sender.sent + (heard == true and 1 or heard)
    end
    if is_held and not (slow and slow[receiver.id]) then
      table.insert(self.held, receiver)
    elseif slow and heard and not is_held then
      slow[receiver.id] = nil
    end
    local field = heard and "refused" or "err"
    self:end_call(index, receiver, err and { [field] = err })
  end
  return room.send(group.receivers, request)
end

---The nodes that owe a reply. An outcome may be kept for long, so it forgets the others.
---@return holt.Receiver[]
function Outcome:open_receivers()
  local open = {}
  if self.open_count > 0 then
    for _, group in ipairs(self.groups) do
      group.receivers = lists.filter(group.receivers, function(receiver) return not self.has_ended[receiver] end)
      table.move(group.receivers, 1, #group.receivers, #open + 1, open)
    end
  end
  self.has_ended = {}
  return open
end

---Tell what has happened since the last reply, and keep an unfinished outcome for the client's next request.
---@return holt.SendReply
function Outcome:reply()
  local sender = self.sender
  if self.open_count > 0 and not sender.node:is_open() then -- A closing member would not take that request.
    self.ended:wait()
  end
  local open = self:open_receivers()
  local reply = { sent = sender.sent, failures = self.failures, groups = {}, open = open[1] and lists.pluck(open, "id"),
    is_held = self.held[1] ~= nil and sender.node:is_open() }
  for _, failure in ipairs(self.failures) do
    reply.groups[failure.group] = self.groups[failure.group].names
  end
  sender.sent = 0
  self.failures = {}
  if reply.open or reply.is_held then
    sender.fanout.outcomes[sender.key] = self
    self.expiry = core.go_uncounted(function()
      core.sleep(sender.timeout + requests.REPLY_TIME)
      sender.fanout.outcomes[sender.key] = nil
    end)
  end
  return reply
end

---Wait until the nodes at which the events wait for their turn have handled them. A node that takes too long is *slow* for this client,
---and is not awaited until an event finds it without a backlog.
---@param timeout number
function Outcome:await_turns(timeout)
  local sender = self.sender
  local held = self.held
  local slow = sender.view.slow
  local open_count = #held
  local ended = core.gate()
  local function on_reply(i, is_heard)
    if not is_heard then
      if not slow[sender._client] then
        slow[sender._client] = {}
        sender.fanout.cache_size = sender.fanout.cache_size + 1
      end
      slow[sender._client][held[i].id] = true
    end
    open_count = open_count - 1
    if open_count == 0 then
      ended:open()
    end
  end
  local subjects = lists.pluck(lists.pluck(held, "send_queue"), "subject")
  local marker = { sender.name, requests.MARKER, "", true, true }
  if core.node_post(sender.node, subjects, timeout, on_reply, nil, marker, nil, sender._client) then
    ended:wait()
  end
end

--- Requests ------------------------------------------------------------------------------------------------------------

function handlers.notify(sender, request)
  local receivers = {}
  local audiences = {}
  for i = 1, #request.events, 2 do
    local name = request.events[i]
    receivers[name] = receivers[name] or receivers_of(sender, request, name)
    audiences[name] = #receivers[name]
  end
  local outcome = setmetatable({ sender = sender, groups = group_nodes(request, receivers), open_count = 0, ended = core.gate(),
    has_ended = {}, held = {}, failures = {} }, Outcome)
  for _, group in ipairs(outcome.groups) do -- A call can fail at once, so all are counted before the first is made.
    outcome.open_count = outcome.open_count + #group.receivers
  end
  local waits = {}
  for index = 1, #outcome.groups do
    waits[index] = outcome:send(index) or false
  end
  for index, wait in ipairs(waits) do
    if wait then
      wait:await(function(receiver, err) outcome:end_call(index, receiver, { err = err, is_left_out = true }) end)
    end
  end
  local open = outcome:open_receivers()
  if #open > 2 then -- The limits of their send queues pace one or two nodes.
    progress.pace(sender, open, #open, requests.size_of(request.events))
  end
  progress.await_replies(open)
  local reply = outcome:reply()
  reply.audiences = audiences
  return reply
end

function handlers.outcome(sender, request)
  local outcome = sender.fanout.outcomes[sender.key] or error(errors.new("timeout", "the member has forgotten the outcome of these events"))
  sender.fanout.outcomes[sender.key] = nil
  assert(outcome.expiry):cancel()
  if request.turn_timeout and outcome.held[1] then
    outcome:await_turns(request.turn_timeout)
  elseif outcome.open_count > 0 then
    outcome.ended:wait()
  end
  outcome.held = {}
  return outcome:reply()
end

function handlers.publish(sender, request)
  local event = request.events[1]
  local bytes = request.events[2]
  -- The client has counted `time_left` from the start of its call, and the way here has shortened the timeout by as much.
  local deadline = request.time_left and core.now() + request.time_left - (request.timeout - sender.timeout)
  sender._absence_max = assert(request.absence_max)
  sender._skips_absent = sender._absence_max < math.huge
  sender._detector = absence.of(sender.node)
  sender._detector:add_limit(sender._absence_max)
  sender._context = request.contexts and request.contexts[1]
  local receivers = receivers_of(sender, request, event)
  local handled, failures = sending.publish_to(sender, receivers, event, bytes, request.is_nested, deadline)
  return { sent = #handled, handled = handled, failures = failures or {}, audiences = { [event] = #receivers } }
end

function handlers.hurry(sender)
  absence.of(sender.node):hurry(assert(sender._client))
  return {}
end

---@param node holt.Node
---@param request holt.SendRequest
---@return table reply
local function handle(node, request)
  local boot = core.request_client()
  local call = assert(core.event())
  if not boot then
    error(errors.new("denied", ("member '%s' sends events only for its own clients"):format(node.name)))
  elseif request.member ~= tonumber(node.boot, 16) or not node:is_open() then
    return { has_moved = true }
  end
  node._fanout = node._fanout or { views = {}, cache_size = 0, calls = {}, outcomes = {} }
  local calls = node._fanout.calls
  local sender = { node = node, fanout = node._fanout, name = request.name, agreement = request.agreement, sent = 0, call_count = 0,
    timeout = math.max(0, call.left - requests.REPLY_TIME), boot = boot, key = string.pack("jj", boot, request.number or 0),
    _client = call.origin, _stamp = math.tointeger(request.stamp or 0) } ---@type any
  sender._publisher = requests.client_publisher(call.origin, ("%016x"):format(boot))
  if request.events then
    must(core.caller_may_read(node, boot, request.name))
    if (calls[boot] or 0) >= CALLS_MAX then
      error(errors.new("limit", ("%d deliveries of this client wait for their answers, which is the limit"):format(calls[boot])))
    end
    sender.view = view_of(node, request)
  end
  local _ <close> = defer(function()
    local rest = (calls[boot] or 0) - sender.call_count
    calls[boot] = rest > 0 and rest or nil
  end)
  return handlers[request.kind](sender, request)
end

---Answer a call of the subject `requests.SEND_SUBJECT`. A malformed request is answered with `invalid`.
---@param node holt.Node
---@param request any
---@return table reply
return function(node, request)
  local ok, result = pcall(handle, node, request)
  if ok or errors.is(result) then
    return result
  end
  return { code = "invalid", message = errors.text(result) }
end
