---@meta
-- luacheck: ignore 241
-- The subscribers of shared emitters: runtime/scripting/binding/events/inbox.c.

---@class holt.core
local core = {}

---@param audiences table<string, userdata> By event. The caller keeps it up to date, and may do that by `__index`.
---@param name string Names the emitter in the log.
---@return userdata inbox
function core.inbox_new(audiences, name) end

---@param subscribers userdata[] The caller must not change the list afterwards.
---@return userdata|nil audience None without subscribers.
function core.audience_new(subscribers) end

---Queue events of `notify`, and wait until their calls have begun, or wait in lanes.
---@param inbox userdata
---@param events string[]|userdata The name and the bytes of each, or the batch of a request that is not answered yet.
---@param timeout number
---@param contexts? table<integer, string>|false Their trace contexts, by number.
---@param origin? string|string[] The node that has sent them, or that of each.
---@return integer heard So many events had a subscriber, and have left the queue.
---@return table? failures The table that the function of `on_subscriber_failure` has filled.
---@return integer? first_late The number of the first event that was removed at the time-out.
---@return boolean? is_held A call waits in a lane with a concurrency of 1.
function core.inbox_take(inbox, events, timeout, contexts, origin) end

---@param batch userdata As for `inbox_take`.
---@return string[] events The name and the bytes of each.
function core.batch_events(batch) end

---The same for one event. It waits only if the inbox has no room.
---@param inbox userdata
---@param event string
---@param bytes string
---@param timeout number
---@return integer heard
---@return table? failures
---@return integer? first_late
function core.inbox_notify(inbox, event, bytes, timeout) end

---Queue an event of `publish`, and wait until its subscribers have ended.
---@param inbox userdata
---@param event string
---@param bytes string
---@param origin? string|false The node that has sent it.
---@param timeout? number After it there is no result, and the subscribers go on.
---@param is_nested? boolean A subscriber publishes it.
---@return integer heard
---@return table? failures
function core.inbox_publish(inbox, event, bytes, origin, timeout, is_nested) end

---The running task publishes. If it works for a subscriber's call, that call holds up no nested publication from now on.
---@param callers table<lightuserdata, lightuserdata> That of holt.script.branches.
---@return true? is_nested
function core.note_publish(callers) end

---@param inbox userdata
---@return boolean has_room
---@return integer waiting Calls of subscribers that are parked, or wait in lanes.
function core.inbox_room(inbox) end

---@param inbox userdata
---@return boolean is_idle It has room, and no event of `notify` is queued or has a turn.
function core.inbox_is_idle(inbox) end

---If the running task is a call of this inbox, it holds up no later call from now on.
---@param inbox userdata
function core.inbox_end_turn(inbox) end

---@param handler function
---@param decode? fun(bytes: string): true|nil, ... By default MessagePack.
---@param place string Names the subscriber in reports.
---@param owner table It must keep the inbox alive.
---@param counters? userdata
---@param lane_id? integer Subscribers with the same id take turns for each publisher.
---@param concurrency? integer How many of their calls may run at once. Without it the subscriber takes no turns.
---@return userdata subscriber
function core.subscriber_new(handler, decode, place, owner, counters, lane_id, concurrency) end

---@param subscriber userdata
---@return integer received Events.
---@return integer begun Those of them that have left the queue.
---@return integer waiting Those of these that wait in lanes.
---@return integer? oldest The number of the first call that waits there.
function core.subscriber_counts(subscriber) end

---The tasks of its calls that wait: of the first `last` calls, and of those that were canceled.
---@param subscriber userdata
---@param last integer
---@return lightuserdata[]
function core.subscriber_calls(subscriber, last) end

---Cancel its calls that wait.
---@param subscriber userdata
---@param spared table<lightuserdata, true>
---@return integer dropped So many calls waited in lanes, and never begin.
function core.subscriber_cancel(subscriber, spared) end

---`note` gets each failure for which a sender waits. It must not wait.
---@param note fun(failures: table, number: integer, how: "undecodable"|"raised"|"failed", err: any, owner: any)
function core.on_subscriber_failure(note) end
