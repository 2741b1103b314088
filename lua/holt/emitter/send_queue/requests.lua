--- The requests that carry events. They are calls of the subject that the receiving node serves under its id:
--
-- | request                                              | reply                                                |
-- |------------------------------------------------------|------------------------------------------------------|
-- | `publish`: { emitter, event, bytes, true, true }     | is_heard, the encoded error of a subscriber, true    |
-- | `notify`: { emitter, event, bytes, false }           | is_heard, nil, arrival                               |
-- | a batch: { emitter, false, false, false, events }    | how many were heard, the refusals by number, arrival |
--
-- `arrival` numbers the requests that a node has taken, and so shows that one was overtaken on its way. It may be just `true`.
-- Its upper 32 bits identify the process, so two numbers compare only if they agree in those.
--
-- The trace context of an event is that of its call. The call of a batch has a list of contexts in that place.
-- @module holt.emitter.send_queue.requests
local core = require("holt.core")

local EVENT_COST <const> = 256 -- An event takes this many bytes of memory beside its name and its values.

local M = { EVENT_COST = EVENT_COST }

---One event or one batch, for any number of nodes.
---@class holt.EmitterRequest
---@field emitter holt.SharedEmitter
---@field fields? any[] As in the table above. A sender that has no further use for them removes them.
---@field payload? userdata The encoded fields, while there are calls and later ones may follow.
---@field has_waiters? boolean
---@field size integer
---@field calls integer The number of its calls in flight.
---@field count integer The number of its events of `notify`.
---@field event? string The name, if it has one such event.
---@field context? string|false Of the call.
---@field contexts? table<integer, string> Those of a batch, by the number of the event.
---@field singles? holt.EmitterRequest[] One for each event of a batch.
---@field absence_max? number Of a `publish`: see holt.emitter.absence.
---@field on_reply? fun(to: string, is_heard: boolean|nil, err: any) Of a `publish`. It must not wait.

---The request for one event of `notify`.
---@type fun(emitter: holt.SharedEmitter, event: string, bytes: string, context?: string|false): holt.EmitterRequest
function M.single(emitter, event, bytes, context)
  local fields = { emitter.name, event, bytes, false }
  local size = #event + #bytes + EVENT_COST + #(context or "")
  return { emitter = emitter, fields = fields, size = size, calls = 0, count = 1, event = event, context = context }
end

---@param batch holt.EmitterRequest
---@return holt.EmitterRequest[]
function M.singles_of(batch)
  if not batch.singles then
    local _, fields = core.msgpack_decode(core.payload_bytes(assert(batch.payload)))
    local events = fields[5]
    batch.singles = {}
    for number = 1, batch.count do
      batch.singles[number] = M.single(batch.emitter, events[2 * number - 1], events[2 * number], batch.contexts and batch.contexts[number])
    end
  end
  return batch.singles
end

return M
