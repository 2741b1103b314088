---@meta
-- luacheck: ignore 241
-- The subscribers of shared emitters: runtime/scripting/binding/events/inbox.c.

---@class holt.core
local core = {}

---@param audiences table<string, userdata> By event. The caller keeps it up to date, and may do that by `__index`.
---@return userdata inbox
function core.inbox_new(audiences) end

---@param subscribers userdata[] The caller must not change the list afterwards.
---@return userdata|nil audience None without subscribers.
function core.audience_new(subscribers) end

---Queue events of `notify`, and wait until their subscribers have begun.
---@param inbox userdata
---@param events string[] The name and the bytes of each.
---@param timeout number
---@param contexts? table<integer, string>|false Their trace contexts, by number.
---@param origin? string The node that has sent them.
---@return integer heard So many events had a subscriber, and have begun.
---@return table? failures The table that the function of `on_subscriber_failure` has filled.
---@return integer? first_late The number of the first event that was removed at the time-out.
function core.inbox_take(inbox, events, timeout, contexts, origin) end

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
---@return integer heard
---@return table? failures
---@return true? has_overtaken It has begun before an earlier event of that origin.
function core.inbox_publish(inbox, event, bytes, origin, timeout) end

---@param inbox userdata
---@return boolean has_room
---@return integer waiting Calls of subscribers that have begun, and wait.
function core.inbox_room(inbox) end

---@param handler function
---@param decode? fun(bytes: string): true|nil, ... By default MessagePack.
---@param place string Names the subscriber in reports.
---@param owner table It must keep the inbox alive.
---@param counters? userdata
---@return userdata subscriber
function core.subscriber_new(handler, decode, place, owner, counters) end

---@param subscriber userdata
---@return integer received Events.
---@return integer begun Those of them that have left the queue.
function core.subscriber_counts(subscriber) end

---The tasks of its calls that wait: of the first `last` calls, and of those that were canceled.
---@param subscriber userdata
---@param last integer
---@return lightuserdata[]
function core.subscriber_calls(subscriber, last) end

---Cancel its calls that wait.
---@param subscriber userdata
---@param spared table<lightuserdata, true>
function core.subscriber_cancel(subscriber, spared) end

---`note` gets each failure for which a sender waits. It must not wait.
---@param note fun(failures: table, number: integer, how: "undecodable"|"raised"|"failed", err: any, owner: any)
function core.on_subscriber_failure(note) end
