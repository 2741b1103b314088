--- A member sends the events of its clients, under their names. docs/internals/protocol.md has the requests and their replies.
--
-- - A request queues its events before it waits for anything, so the events of a client keep their order.
-- - `notify` is answered when each node has answered or is silent. The client asks for the rest of that *outcome* by further requests.
-- - This member closes: its unsent calls fail with `closed`, and the client gives those nodes to its next member.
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

local VIEWS_MAX = 1000 -- A member that has cached the subscribers of this many emitters drops them all.
local CALLS_MAX = 100000 -- The unanswered requests of one client may have this many receivers.
local PROMPT = 0.02 -- Seconds. Only a batch that takes longer pays for the search for silent nodes.

---@class holt.Node
---@field _fanout? { views: table<string, table>, view_count: integer, calls: table<integer, integer>, outcomes: table<string, table> }

---One request. It has the fields of a handle that holt.emitter.sending needs, and gathers the outcome of a batch.
---@alias holt.ClientSender any

local handlers = {} ---@type table<string, fun(self: holt.ClientSender, request: table): table>

-- What `subscriptions.receivers` needs of a handle. A member with a new id may be in a cluster whose revisions mean other states.
---@type fun(node: holt.Node, request: table): table
local function view_of(node, request)
  local state = assert(node._fanout)
  local key = string.pack("ssj", request.name, request.agreement, core.cluster_self(node) or 0)
  if not state.views[key] then
    state.view_count = state.view_count % VIEWS_MAX + 1
    state.views = state.view_count == 1 and {} or state.views
    local box = core.object_new(node, object.number("emitter"), request.name, request.agreement, codecs.raw.core, codecs.raw.core)
    state.views[key] = { box, node = node, index = { receivers = {} }, is_for_clients = true, slow = {} }
  end
  return state.views[key]
end

-- The subscribers of an event, without the client itself. Its requests in flight share that list.
---@type fun(sender: holt.ClientSender, request: table, event: string): holt.Receivers
local function receivers_of(sender, request, event)
  local all = must(subscriptions.receivers(sender.view, event)) ---@type any
  local only = request.only and lists.set(request.only)
  all.by_client = all.by_client or setmetatable({}, { __mode = "v" })
  local list = not only and all.by_client[request.id or 0]
  if not list then
    list = lists.filter(all, function(receiver) return receiver.id ~= request.id and (not only or only[receiver.id]) end)
    list = #list == #all and all or list
    list.others = list
    all.by_client[request.id or 0] = not only and list or nil
  end
  local calls = sender.node._fanout.calls
  calls[sender.boot] = (calls[sender.boot] or 0) + #list
  sender.call_count = sender.call_count + #list
  return list
end

-- Group the nodes by the names of the batch to which they subscribe, so that each node gets one call. A group has `receivers`, `events`,
-- and the `numbers` of those in the batch.
---@type fun(sender: holt.ClientSender, request: table): table[]
local function group(sender, request)
  local events, by_name, names = request.events, {}, {}
  for i = 1, #events, 2 do
    if not by_name[events[i]] then
      by_name[events[i]] = { receivers = receivers_of(sender, request, events[i]) }
      table.insert(names, events[i])
    end
  end
  local groups, by_key, nodes, by_id = {}, {}, {}, {}
  for _, name in ipairs(names) do
    sender.audiences[name] = #by_name[name].receivers
    for _, receiver in ipairs(names[2] and by_name[name].receivers or {}) do
      if not by_id[receiver.id] then
        by_id[receiver.id] = { receiver = receiver }
        table.insert(nodes, by_id[receiver.id])
      end
      table.insert(by_id[receiver.id], name)
    end
  end
  if not names[2] then
    return { { receivers = by_name[names[1]].receivers, events = events } }
  end
  for _, node in ipairs(nodes) do
    local key = table.concat(node, "\0")
    if not by_key[key] then
      by_key[key] = { receivers = {}, events = {}, numbers = {} }
      table.insert(groups, by_key[key])
      for _, name in ipairs(node) do
        table.insert(by_name[name], by_key[key])
      end
    end
    table.insert(by_key[key].receivers, node.receiver)
  end
  for i = 1, #events, 2 do
    for _, each in ipairs(by_name[events[i]]) do
      table.move(events, i, i + 1, #each.events + 1, each.events)
      table.insert(each.numbers, (i + 1) // 2)
    end
  end
  return groups
end

---@type fun(self: holt.ClientSender, each: table, receiver: holt.Receiver, failure: table)
local function add_failure(self, each, receiver, failure)
  failure.id = receiver.id
  failure.name = receiver.name
  failure.group = each.index
  self.numbers[each.index] = each.numbers
  table.insert(self.failures, failure)
end

-- The nodes that owe a reply. An outcome may be kept for long, so it forgets the others.
---@type fun(self: holt.ClientSender): holt.Receiver[]
local function find_open(self)
  local open = {}
  for _, each in ipairs(self.left > 0 and self.groups or {}) do
    each.receivers = lists.filter(each.receivers, function(receiver) return not self.has_ended[receiver] end)
    table.move(each.receivers, 1, #each.receivers, #open + 1, open)
  end
  self.has_ended = {}
  return open
end

-- Reply with what has happened since the last reply, and keep an unfinished outcome for the client's next request.
---@type fun(self: holt.ClientSender): table
local function report(self)
  local open = find_open(self)
  local reply = { sent = self.sent, audiences = self.audiences, failures = self.failures, numbers = self.numbers,
    open = open[1] and lists.pluck(open, "id"), is_held = self.held[1] ~= nil and self.node:is_open() }
  self.sent = 0
  self.failures = {}
  if reply.open or reply.is_held then
    local outcomes = self.node._fanout.outcomes
    outcomes[self.key] = self
    self.expiry = core.go_uncounted(function()
      core.sleep(self.timeout + requests.REPLY_TIME)
      outcomes[self.key] = nil
    end)
  end
  return reply
end

---@type fun(self: holt.ClientSender, each: table, contexts?: table): holt.RoomWait|nil
local function send_group(self, each, contexts)
  if contexts and each.numbers then
    contexts = lists.map(each.numbers, function(number) return contexts[number] or false end)
  end
  local request = requests.batch(self, each.events, contexts)
  local slow = self.view.slow[self._client]
  function request.on_reply(receiver, heard, err, is_held)
    self.has_ended[receiver] = true
    self.sent = self.sent + (heard == true and 1 or heard or 0)
    if err then
      add_failure(self, each, receiver, heard and { refused = err } or { err = err })
    end
    if is_held and not (slow and slow[receiver.id]) then
      table.insert(self.held, receiver)
    elseif slow and heard and not is_held then
      slow[receiver.id] = nil
    end
    self.left = self.left - 1
    if self.left == 0 then
      self.ended:open()
    end
  end
  return room.send(each.receivers, request)
end

function handlers.notify(self, request)
  self.audiences = {}
  self.failures = {}
  self.numbers = {}
  self.has_ended = {}
  self.held = {}
  self.groups = group(self, request)
  self.left = 0
  self.ended = core.gate()
  for index, each in ipairs(self.groups) do
    each.index = index
    self.left = self.left + #each.receivers
  end
  for _, each in ipairs(self.groups) do
    each.wait = send_group(self, each, request.contexts)
  end
  for _, each in ipairs(self.groups) do
    if each.wait then
      each.wait:await(function(receiver, err)
        each.wait[1].request.on_reply(receiver, nil, err)
        self.failures[#self.failures].is_refusal = true
      end)
    end
  end
  if self.left > 0 and not self.ended:wait(PROMPT) then
    local open = find_open(self)
    if #open > 2 then
      progress.pace(self, open, self.call_count, requests.size_of(request.events))
    end
    progress.await_replies(open)
  end
  if self.left > 0 and not self.node:is_open() then -- A further request would not be taken.
    self.ended:wait()
  end
  return report(self)
end

-- Wait until the nodes at which the events wait for their turn have handled them. One that takes too long is *slow*, and is not awaited
-- until an event finds it without a backlog.
---@type fun(self: holt.ClientSender, timeout: number)
local function await_turns(self, timeout)
  local held, slow = self.held, self.view.slow
  local left, ended = #held, core.gate()
  local function on_reply(i, is_heard)
    if not is_heard then
      slow[self._client] = slow[self._client] or {}
      slow[self._client][held[i].id] = true
    end
    left = left - 1
    if left == 0 then
      ended:open()
    end
  end
  local subjects = lists.pluck(lists.pluck(held, "send_queue"), "subject")
  if core.node_post(self.node, subjects, timeout, on_reply, nil, { self.name, requests.MARKER, "", true, true }, nil, self._client) then
    ended:wait()
  end
end

function handlers.outcome(sender, request)
  local outcomes = sender.node._fanout.outcomes
  local self = outcomes[sender.key] or error(errors.new("timeout", "the member has forgotten the outcome of these events"))
  outcomes[self.key] = nil
  self.expiry:cancel()
  local awaits_turns = request.turn_timeout and self.held[1]
  if awaits_turns then
    await_turns(self, request.turn_timeout)
  end
  if self.left > 0 and not (awaits_turns and self.node:is_open()) then
    self.ended:wait()
  end
  self.held = {}
  return report(self)
end

function handlers.publish(self, request)
  local event = request.events[1]
  local deadline = request.time_left and self.began_at + request.time_left
  self._absence_max = request.absence_max
  self._skips_absent = request.absence_max < math.huge
  self._detector = absence.of(self.node)
  self._detector:add_limit(request.absence_max)
  self._context = request.contexts and request.contexts[1]
  local receivers = receivers_of(self, request, event)
  local handled, failures = sending.publish_to(self, receivers, event, request.events[2], request.is_nested, deadline)
  return { sent = #handled, handled = handled, failures = failures or {}, audiences = { [event] = #receivers } }
end

function handlers.hurry(self)
  absence.of(self.node):hurry(self._client)
  return {}
end

---@type fun(node: holt.Node, request: any): table
local function handle(node, request)
  local boot, call = core.request_client(), assert(core.event())
  if not boot then
    error(errors.new("denied", ("member '%s' sends events only for its own clients"):format(node.name)))
  elseif request.member ~= tonumber(node.boot, 16) or not node:is_open() then
    return { has_moved = true }
  end
  node._fanout = node._fanout or { views = {}, view_count = 0, calls = {}, outcomes = {} }
  local calls = node._fanout.calls
  local timeout = math.max(0, call.left - requests.REPLY_TIME)
  local sender = { node = node, name = request.name, agreement = request.agreement, timeout = timeout, sent = 0, boot = boot,
    _client = call.origin, call_count = 0, key = string.pack("jj", boot, request.number or 0) }
  if request.events then
    must(core.caller_may_read(node, boot, request.name))
    if (calls[boot] or 0) >= CALLS_MAX then
      error(errors.new("limit", ("%d deliveries of this client wait for their answers, which is the limit"):format(calls[boot])))
    end
    sender.view = view_of(node, request)
    sender.began_at = core.now() + timeout - request.timeout
  end
  local _ <close> = defer(function()
    local rest = (calls[boot] or 0) - sender.call_count
    calls[boot] = rest > 0 and rest or nil
  end)
  return handlers[request.kind](sender, request)
end

---Answer a call of the subject `requests.SEND_SUBJECT`. The request may be anything.
---@param node holt.Node
---@param request any
---@return table reply
return function(node, request)
  local ok, result = pcall(handle, node, request)
  if ok then
    return result
  end
  return errors.is(result) and result or { code = "invalid", message = errors.text(result) }
end
