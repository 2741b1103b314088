--- The requests that carry events. They are calls of the subject that the receiving node serves under its id:
--
-- | request                                              | reply                                                |
-- |------------------------------------------------------|------------------------------------------------------|
-- | `publish`: { emitter, event, bytes, true, true, … }  | is_heard, the encoded error of a subscriber, true    |
-- | `notify`: { emitter, event, bytes, false, false, … } | is_heard, nil, arrival                               |
-- | a batch: { emitter, false, false, false, events, … } | how many were heard, the refusals by number, arrival |
--
-- A `publish` has a sixth field `true` if a subscriber makes it. A reply to `notify` has a fourth value `true` if a call waits for its
-- turn. The sender may then publish the event MARKER, which no subscriber gets, to learn when its earlier events have been handled.
-- A node of 0.9.0 ignores both additions, and so gets no marker.
--
-- A `publish` of the event RESYNC asks the node to fire `resync`: see holt.emitter.missed. Its seventh field is false, and its
-- eighth has, by publisher, the lowest stamp that may still be handled. A node of 0.9.0 answers that it has no subscriber for it.
--
-- The seventh field of a request with events names its publisher. The eighth is its *stamp*, which rises with each request of that
-- publisher. A node refuses a request that a later one has overtaken (holt.emitter.missed). A node of 0.9.0 has no stamps.
--
-- `arrival` numbers the requests that a node has taken, and so shows that one of 0.9.0 took them out of order. It may be just `true`.
-- Its upper 32 bits identify the process, so two numbers compare only if they agree in those.
-- A node of 0.9.0 needs the last `true` of a `publish` to expect errors, and a third value in each reply to send batches.
--
-- The trace context of an event is that of its call. The call of a batch has a list of contexts in that place.
-- @module holt.emitter.send_queue.requests
local core = require("holt.core")

local EVENT_COST <const> = 256 -- An event takes this many bytes of memory beside its name and its values.

local M = { EVENT_COST = EVENT_COST, MARKER = "\0", RESYNC = "", SEND_SUBJECT = "_holt.emitter.send", BATCH_BYTES = 256 * 1024 }
M.CALL_COST = 1536 -- A call takes this many bytes of memory beside its events.
M.REPLY_TIME = 1 -- A client's call of its member lasts this many seconds longer than the member's calls of the subscribers.

---One event or one batch, for any number of nodes.
---@class holt.EmitterRequest
---@field emitter holt.SharedEmitter
---@field stamp integer
---@field fields? any[] As in the table above. A sender that has no further use for them removes them.
---@field payload? userdata The encoded fields, while there are calls and later ones may follow.
---@field has_waiters? boolean
---@field size integer
---@field calls integer The number of its calls in flight.
---@field count integer The number of its events of `notify`.
---@field event? string The name, if it has one such event.
---@field context? string|false Of the call.
---@field event_names? string[] Those of a batch, once a report has needed them.
---@field absence_max? number Of a `publish`: see holt.emitter.absence.
---@field on_reply? fun(to: holt.Receiver, heard: any, err: any, is_held?: boolean) Of a `publish`, or for a client. It must not wait.

---@class holt.SharedEmitter
---@field _publisher string The boot of this node. In a holt.ClientSender, it is the result of `client_publisher`.
---@field _stamp? integer In a holt.ClientSender: the stamp that the client has made.

---A member makes this from what it knows of its client, so that no client can raise the stamps of another publisher.
---@type fun(name: string, boot: string): string
function M.client_publisher(name, boot)
  return boot .. name
end

local stamp_count = 0

---The stamp of a new request. Queue the request before anything waits, so that each node gets the stamps in rising order.
---@type fun(emitter: holt.SharedEmitter): integer
function M.stamp(emitter)
  stamp_count = stamp_count + 1
  return emitter._stamp or stamp_count
end

---The request for one event of `notify`.
---@type fun(emitter: holt.SharedEmitter, event: string, bytes: string, context?: string|false, stamp?: integer): holt.EmitterRequest
function M.single(emitter, event, bytes, context, stamp)
  stamp = stamp or M.stamp(emitter)
  local fields = { emitter.name, event, bytes, false, false, false, emitter._publisher, stamp }
  local size = #event + #bytes + EVENT_COST + #(context or "")
  return { emitter = emitter, stamp = stamp, fields = fields, size = size, calls = 0, count = 1, event = event, context = context }
end

---@param events string[] The name and the bytes of each.
---@return integer
function M.size_of(events)
  local size = #events // 2 * EVENT_COST
  for i = 1, #events do
    size = size + #events[i]
  end
  return size
end

---The request for any number of events of `notify`.
---@param emitter holt.SharedEmitter
---@param events string[] The name and the bytes of each.
---@param contexts? table<integer, string> Their trace contexts, by number.
---@param stamp integer
---@param size? integer
---@return holt.EmitterRequest
function M.batch(emitter, events, contexts, stamp, size)
  local count = #events // 2
  if count == 1 then
    return M.single(emitter, events[1], events[2], contexts and contexts[1], stamp)
  end
  local fields = { emitter.name, false, false, false, events, false, emitter._publisher, stamp }
  local context = contexts and require("holt.trace.bus").pack_contexts(contexts, count)
  size = size or M.size_of(events)
  return { emitter = emitter, stamp = stamp, fields = fields, size = size, calls = 0, count = count, context = context }
end

---The names of a request's events of `notify`, in order.
---@param request holt.EmitterRequest
---@return string[]
function M.event_names(request)
  if request.event then
    return { request.event }
  elseif not request.event_names then
    local _, fields = core.msgpack_decode(core.payload_bytes(assert(request.payload)))
    local events = fields[5]
    request.event_names = {}
    for number = 1, request.count do
      request.event_names[number] = events[2 * number - 1]
    end
  end
  return request.event_names
end

return M
