---@meta holt.cluster
-- luacheck: ignore 241
-- Clusters and the objects that their members share. See docs/use/cluster.md and docs/reference/guarantees.md.

---@class holt.Node
local Node = {}

---The option `cluster` of `holt.node`. It needs `members` or `join`.
---@class holt.ClusterOptions
---Nodes with different cluster names stay linked, but do not form a cluster; both sides say so.
---@field name? string Default "default".
---@field members? integer Begin the cluster as soon as so many new nodes have met.
---@field join? string|string[] Join the cluster whose members listen at these addresses.
---A member stands for election after a silence of this length, or up to twice as long, by chance.
---@field election_timeout? number Default 0.5.
---@field heartbeat? number Seconds between two signs of life of the leader. Default 0.05.
---`false`: the member votes but does not stand for election, unless it alone holds committed entries; then it leads until it has passed
---them on. At most half of the voters; more are refused.
---@field can_lead? boolean Default true.
---`false`: a learner, which receives everything and has no vote. This is settled as the node joins. A voter that restarts with `false`
---keeps its vote, and says so; remove it, and it rejoins as a learner.
---@field voter? boolean Default true.
---@field priority? integer 0 to 10: members with the highest number stand for election first. Default 0.
---Replace the log by a snapshot after so many entries. Without this option a member with a data folder also waits until its log is as
---large as its state.
---@field snapshot_threshold? integer Default 100000.
---Each node has to prove that it knows this text of 16 bytes or more. Better in a file: the flag `--secret-file`.
---@field secret? string
---@field max_entry_bytes? integer Refuse larger writes (`too_large`); at most 7 MiB. Default 4 MiB.
---The quota of all shared objects, in bytes: writes that would grow them beyond it are refused (`full`). The smallest among the voters
---counts. Without it, a member allows about a quarter of its memory. See docs/run/full-state.md.
---@field max_state_bytes? integer
---This node is a client: it uses the shared objects through a member, which `connect` names, and holds none. It takes `name`, `join`,
---`secret` and `election_timeout`. See docs/use/clients.md.
---@field client? boolean
---@field client_timeout? number The session of a client ends when no member has been linked to it for so many seconds. Default 30.

---Options of a read.
---@class holt.ReadOptions
---@field linearizable? boolean See all writes that any member acknowledged before. Without it, a read is local and can be a little old.
---@field timeout? number Seconds.

---Options of a loop over a map. With `prefix`, `after` or `limit` the keys ascend: integers by value, then strings byte by byte, then
---other keys by their encoding.
---@class holt.RangeOptions: holt.ReadOptions
---@field prefix? string Only strings that begin with it. It needs the key codec msgpack or raw.
---@field after? any Only keys after this one, which need not exist: the last key of the page before.
---@field limit? integer At most so many entries.

---Wait until the node can do its work: a member of a cluster until a leader is known; any other node until each address that it dials has
---been linked. An address that was given up (`attempts` of `connect`) is `unreachable` until it is dialled again, or its peer is closed.
---@param timeout? number Seconds. Default 30.
---@return true|nil ok
---@return holt.Error? err no_quorum, timeout, unreachable, closed
function Node:ready(timeout) end

---Leave the cluster; a leader hands over first. The node stays open. Its reads and writes return an error until `join`.
---@param timeout? number
---@return true|nil ok
---@return holt.Error? err no_quorum, timeout, invalid, closed
function Node:leave(timeout) end

---Dial members, and become one of them again.
---@param addresses string|string[]
---@return true|nil ok
---@return holt.Error? err bad_address, closed
function Node:join(addresses) end

---Wait until this node has all writes that were acknowledged before this call, on any member.
---@param timeout? number
---@return true|nil ok
---@return holt.Error? err no_quorum, timeout, closed
function Node:barrier(timeout) end

---Wait until this node has applied all that it knows to be committed. It asks no other node.
---@param timeout? number
---@return true|nil ok
---@return holt.Error? err timeout, closed
function Node:applied(timeout) end

---The members: `name`, `id`, `address`, `role`, `self`, `leader`, `linked`, `can_lead`; at the leader also `match`, `lag`, `last_heard`.
---@return table[]|nil members
---@return holt.Error? err closed
function Node:members() end

---The name of the leader, nil while none is known.
---@return string|nil name
function Node:leader() end

---Whether this node leads.
---@return boolean
function Node:is_leader() end

---The role of this node in its cluster: "client" at a client, and "none" while the node is no member.
---@return "follower"|"candidate"|"leader"|"learner"|"client"|"none"|nil
---@return holt.Error? err closed
function Node:role() end

---Hand leadership to a member, or to the best one.
---@param name? string
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err not_found, invalid, no_quorum, timeout, closed
function Node:transfer(name, options) end

---Take a member out that is gone for good.
---@param name string
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err not_found, invalid, no_quorum, timeout, closed
function Node:remove_member(name, options) end

---Set the quota of the cluster's state, in place of the smallest `max_state_bytes` of the voters. It lasts through restarts.
---@param bytes integer|nil At least 64 KiB; nil returns to the quota of the voters.
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err no_quorum, timeout, wrong_version, closed
function Node:set_quota(bytes, options) end

---All shared objects: `name`, `kind`, `size`, `bytes`, `state_bytes`, `revision`. The size of a queue counts its jobs in all states,
---and the remembered ids of finished jobs. `bytes` are those of keys and values; `state_bytes` is what the quota counts for the object.
---@param options? { timeout?: number }
---@return table[]|nil objects
---@return holt.Error? err no_quorum, timeout, closed
function Node:objects(options) end

---The counts of all queues, in the order of their names, as far as this member knows.
---@param options? { timeout?: number }
---@return holt.JobCounts[]|nil queues
---@return holt.Error? err no_quorum, timeout, closed
function Node:queues(options) end

---@class holt.ObjectOptions
---@field kinds? string[] Any other kind gives `wrong_kind`.
---@field default? "map"|"queue"|"record"|"counter"|"emitter" The kind to open if there is no such object, in place of `not_found`.
---@field any_codec? boolean Open it also if it has a codec of a script's own. Such values can be neither read nor written.
---@field linearizable? boolean False: do not ask the other members whether the object is new. Default true.
---@field timeout? number

---Open an object without knowing its kind or its codecs. If the script has opened the object, this is the script's handle, and false.
---Otherwise it is a new handle with the stored codecs, and true: close that handle after use.
---@param name string
---@param options? holt.ObjectOptions
---@return any handle
---@return boolean|holt.Error is_new
function Node:object(name, options) end

---Remove an object of any kind and codec by its name.
---@param name string
---@param options? { force?: boolean, timeout?: number } `force`: also a lock that is held, and a remote map without clearing its store.
---@return true|nil ok
---@return holt.Error? err not_found, locked, no_quorum, unknown, timeout, closed
function Node:destroy(name, options) end

---Run `f()` in a task while this node leads. The task is canceled when leadership ends, and started again with the next.
---A client never leads, and logs a warning.
---@param f fun()
---@return holt.Office
function Node:on_leader(f) end

---Open a shared map. The first write creates it for all members.
---@param name string
---@param options? holt.MapOptions
---@return holt.Map
function Node:map(name, options) end

---Open a shared queue.
---@param name string
---@param options? holt.QueueOptions
---@return holt.Queue
function Node:queue(name, options) end

---Open a shared record: a table with named fields.
---@param name string
---@param options? holt.RecordOptions
---@return holt.Record
function Node:record(name, options) end

---Open a shared emitter: events to members that subscribed to them.
---@param name string
---@param options? { codecs?: table<string, string|table>, request_timeout?: number, events_max?: integer }
---@return holt.SharedEmitter
function Node:emitter(name, options) end

---Open a shared counter. A new one begins at `initial`, by default 0.
---@param name string
---@param options? { initial?: integer, request_timeout?: number, events_max?: integer }
---@return holt.Counter
function Node:counter(name, options) end

---Take a lock, which one task has at a time in the whole cluster. `lock:close()` or `<close>` releases it. `locked`: another task has it,
---and `wait` is 0.
---@param name string
---@param options? holt.LockOptions
---@return holt.Lock|nil lock
---@return holt.Error? err locked, timeout, no_quorum, unknown, closed
function Node:lock(name, options) end

---Take one of `limit` places, as `lock` takes the only one.
---@param name string
---@param limit integer
---@param options? holt.LockOptions
---@return holt.Lock|nil lock
---@return holt.Error? err locked, timeout, no_quorum, unknown, closed
function Node:semaphore(name, limit, options) end

---Let a detached lock end `ttl` seconds from the present. False: its lease has ended.
---@param name string
---@param lease string What `lock:detach` gave, at any node.
---@param ttl number
---@return boolean|nil is_held
---@return holt.Error? err invalid, no_quorum, unknown, timeout, closed
function Node:extend_lock(name, lease, ttl) end

---Release a detached lock. False: its lease has ended.
---@param name string
---@param lease string What `lock:detach` gave, at any node.
---@return boolean|nil was_held
---@return holt.Error? err invalid, no_quorum, unknown, timeout, closed
function Node:release_lock(name, lease) end

---The names of the nodes that hold a lock or a semaphore, as far as this member knows. A client asks its member.
---@param name string
---@return string[]|nil names
---@return holt.Error? err no_quorum, timeout, denied, closed
function Node:holders(name) end

---Run `body(t)`: its reads and writes happen at one moment, or not at all. It may not wait, and can run several times.
---`optimistic` saves the round trip before the body, whose first run may then read an older state.
---@param body fun(t: holt.Txn): ...
---@param options? { timeout?: number, fence?: integer, optimistic?: boolean } The fence applies to each object that the transaction writes.
---@return true|nil ok
---@return any ... What the body returned; or the error: contended, no_quorum, unknown, fenced, too_large, or that of `t:abort`.
function Node:txn(body, options) end

---What `node:on_leader` returns.
---@class holt.Office
local Office = {}

---Run the function no more; a run under way is canceled. False if it was already closed.
---@return boolean
function Office:close() end

-- What shared objects have in common -----------------------------------------------------------------------------------

---What all shared objects can do.
---@class holt.Shared
---@field name string
---@field closed boolean
local Shared = {}

---Wait until this node has the object's state, and the entries of `initial` are in.
---@param timeout? number Seconds. Default: the request time-out.
---@return true|nil ok
---@return holt.Error? err no_quorum, timeout, closed
function Shared:ready(timeout) end

---As `on`, for the next event of this name only.
---@param name string
---@param f function
---@return self
function Shared:once(name, f) end

---Take a handler away; without `f` all handlers of this name.
---@param name string
---@param f? function
---@return boolean found
function Shared:off(name, f) end

---Remove the object from the cluster, with all that it holds; a remote map clears its store first. False if it did not exist. Handles on
---all members stay open: they read an empty object, and the next write creates a new one.
---@param options? holt.WriteOptions
---@return boolean|nil existed
---@return holt.Error? err no_quorum, unknown, timeout, closed, fenced, wrong_kind, wrong_version
function Shared:destroy(options) end

---Close this handle; the data stays with the cluster. False if it was already closed.
---@return boolean
function Shared:close() end

---What maps, queues, records and emitters can do besides. A write that fails with `no_quorum` or `busy` was not done; after `unknown`
---or `timeout` it may have been done, or may yet be.
---@class holt.Container: holt.Shared
---@field existed boolean Whether the object existed when this handle was made; false at a client, and without the state.
local Container = {}

---How many entries, items, fields or subscriptions there are.
---@param options? holt.ReadOptions
---@return integer|nil count
---@return holt.Error? err no_quorum, timeout, closed
function Container:size(options) end

---Whether there are none.
---@param options? holt.ReadOptions
---@return boolean|nil
---@return holt.Error? err no_quorum, timeout, closed
function Container:is_empty(options) end

---Remove all.
---@param options? holt.WriteOptions
---@return true|nil ok
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Container:clear(options) end

---The content of one moment as plain values: `kind`, `name`, `revision`, and `entries` (map, record), `items`, `head` and `tail` (queue),
---or `subscriptions` (emitter). A map or record adds `ttls` and `initial` if entries expire or were set by `initial`. A queue adds `jobs`
---in all states, remembered `ids`, `next` and `paused`.
---@return table|nil content
---@return holt.Error? err no_quorum, timeout, closed
function Container:export() end

---Put in what `export` returned, as one write: it adds to a map or record, and replaces the jobs of a queue. A leased job becomes ready.
---Listeners hear of it only with `events = true`.
---@param given table
---@param options? { events?: boolean, timeout?: number, fence?: integer }
---@return true|nil ok
---@return holt.Error? err invalid, too_large, no_quorum, unknown, timeout, closed
function Container:import(given, options) end

---Options of a write. A lock or a job has a `fence`: with it, the late write of an earlier holder is refused (`fenced`).
---@class holt.WriteOptions
---@field timeout? number Seconds.
---@field fence? integer

-- Maps ---------------------------------------------------------------------------------------------------------------

---@class holt.MapOptions
---How values become bytes: "msgpack", "json", "raw", or a table with `encode`, `decode`, and if needed `id` and `canonical`.
---@field codec? string|table Default "msgpack".
---@field key_codec? string|table The same for keys. Equal keys need equal bytes.
---@field value_codec? string|table The same as `codec`.
---@field equal? fun(found: any, expected: any): boolean For conditions, as of `update_if`. It runs at the caller.
---@field initial? table Entries that are inserted once in the life of the map: a removed key stays removed.
---@field request_timeout? number Seconds that an operation waits. Default: the option of the node.
---@field max_batch_bytes? integer Split `set_all` and its like into writes of about so many bytes.
---@field events_max? integer Changes that wait for slow listeners; beyond that, `resync` tells. Default 100000.
---@field ttl? number Seconds until an entry expires, if the write has no `ttl` of its own. Default: never.

---@class holt.MapWriteOptions: holt.WriteOptions
---@field ttl? number Seconds until the entry expires; 0: never.

---@class holt.MapSetOptions: holt.MapWriteOptions
---@field with_revision? boolean Return the revision of this write as the third result; nil may stand for it until all members are updated.

---@class holt.MapRemoveOptions: holt.WriteOptions
---@field with_revision? boolean As for `set`.

---@class holt.MapEntry
---@field key any
---@field value any
---@field revision integer Of the write that set the value.

---@class holt.Page
---@field entries holt.MapEntry[]
---@field has_more boolean Whether `limit` has left entries out.
---@field revision integer The page shows the map at this revision: pass it as `since` to `watch`.

---Values by key, the same on all members.
---@class holt.Map: holt.Container
local Map = {}

---What a map tells, on every member.
---@alias holt.MapEvent
---| "insert" # (key, value) A new entry.
---| "update" # (key, old, new) Another value.
---| "remove" # (key, value) An entry is gone.
---| "expire" # (key, value) An entry is gone because its `ttl` is over.
---| "clear" # () All entries are gone.
---| "resync" # (missed) Listeners missed changes: read the map again. `missed` is nil if the number is not known.
---| "destroy" # () The object was removed from the cluster.
---| "close" # () This handle is closed.

---The value of a key, or nil.
---@param key any
---@param options? holt.ReadOptions
---@return any value
---@return holt.Error? err no_quorum, timeout, closed
function Map:get(key, options) end

---The value of a key with its revision, or nil.
---@param key any
---@param options? holt.ReadOptions
---@return holt.MapEntry|nil entry
---@return holt.Error? err no_quorum, timeout, closed
function Map:entry(key, options) end

---@class holt.PageOptions: holt.RangeOptions
---@field max_bytes? integer The entry with which keys and values pass so many bytes is the last.

---Entries with their revisions in the order of their keys, all of one moment. For the next page, pass the last key as `after`.
---@param options? holt.PageOptions
---@return holt.Page|nil page
---@return holt.Error? err no_quorum, timeout, closed
function Map:page(options) end

---The values of those keys that are there, by key.
---@param keys any[]
---@param options? holt.ReadOptions
---@return table|nil values
---@return holt.Error? err no_quorum, timeout, closed
function Map:get_all(keys, options) end

---Set the value of a key. Returns true, and the value before.
---@param key any
---@param value any
---@param options? holt.MapSetOptions
---@return boolean|nil done
---@return any found
---@return integer? revision
function Map:set(key, value, options) end

---Set the value of a key that is absent. Returns true; or false, and the present value.
---@param key any
---@param value any
---@param options? holt.MapSetOptions
---@return boolean|nil done
---@return any found
---@return integer? revision
function Map:insert(key, value, options) end

---Set the value of a key if it is `expected`. Returns true; or false, and the present value.
---@param key any
---@param value any
---@param expected any
---@param options? holt.MapWriteOptions
---@return boolean|nil done
---@return any found
function Map:update_if(key, value, expected, options) end

---Remove a key. Returns true, and the value before; or false if it was absent.
---@param key any
---@param options? holt.MapRemoveOptions
---@return boolean|nil done
---@return any removed
---@return integer? revision
function Map:remove(key, options) end

---Remove a key if its value is `expected`. Returns true; or false, and the present value.
---@param key any
---@param expected any
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found
function Map:remove_if(key, expected, options) end

---Set many entries. Returns true, and the values before, by key. Large tables take several writes (`max_batch_bytes`): if a later one
---fails, `err.done` entries are set and stay.
---@param entries table
---@param options? holt.WriteOptions
---@return true|nil done
---@return any olds
function Map:set_all(entries, options) end

---Insert the entries whose keys are absent. Returns true; or false, and the values that are there, by key.
---@param entries table
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found
function Map:insert_all(entries, options) end

---Remove many keys. Returns true, and the values before, by key.
---@param keys any[]
---@param options? holt.WriteOptions
---@return true|nil done
---@return any removed
function Map:remove_all(keys, options) end

---Let an entry expire `ttl` seconds from the present. False if it is absent.
---@param key any
---@param ttl? number 0: never. Default: the option `ttl` of the map.
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Map:touch(key, ttl, options) end

---Seconds until an entry expires; nil if it never does, or is absent.
---@param key any
---@return number|nil seconds
---@return holt.Error? err closed
function Map:ttl_of(key) end

---Iterate over each change from the present on, or after a revision: `for change in map:watch { since = 42 } do`. If those changes are not
---kept any more, it raises `compacted`; with `resync` it first returns the present entries instead.
---@param options? { prefix?: string, since?: integer, resync?: boolean, timeout?: number } `timeout`: end after so long without a change.
---@return holt.Watch
function Map:watch(options) end

---Iterate over keys and values, all of one moment. A failed read raises its error.
---@param options? holt.RangeOptions
---@return fun(): any, any
function Map:pairs(options) end

---Iterate over keys.
---@param options? holt.RangeOptions
---@return fun(): any, any
function Map:keys(options) end

---Iterate over values.
---@param options? holt.RangeOptions
---@return fun(): any, any
function Map:values(options) end

---Run `f` at each event of this name.
---@param name holt.MapEvent
---@param f function
---@return holt.Map self
function Map:on(name, f) end

-- Records ------------------------------------------------------------------------------------------------------------

---@class holt.RecordOptions
---@field codec? string|table Of fields without their own, as of a map.
---@field codecs? table<string, string|table> By field.
---@field equal? fun(found: any, expected: any): boolean For conditions. It runs at the caller.
---@field initial? table<string, any> Fields that are inserted once in the life of the record: a removed field stays removed.
---@field request_timeout? number Seconds that an operation waits. Default: the option of the node.
---@field max_batch_bytes? integer Split large writes into some of about so many bytes.
---@field events_max? integer Changes that wait for slow listeners; beyond that, `resync` tells. Default 100000.

---A table with named fields, the same on all members.
---@class holt.Record: holt.Container
local Record = {}

---What a record tells, on every member.
---@alias holt.RecordEvent
---| "insert" # (field, value) A new field.
---| "update" # (field, old, new) Another value.
---| "remove" # (field, value) A field is gone.
---| "clear" # () All fields are gone.
---| "resync" # (missed) Listeners missed changes: read the record again. `missed` is nil if the number is not known.
---| "destroy" # () The object was removed from the cluster.
---| "close" # () This handle is closed.

---The value of a field, or nil.
---@param field string
---@param options? holt.ReadOptions
---@return any value
---@return holt.Error? err no_quorum, timeout, closed
function Record:get(field, options) end

---All fields, of one moment.
---@param options? holt.ReadOptions
---@return table|nil fields
---@return holt.Error? err no_quorum, timeout, closed
function Record:get_all(options) end

---Iterate over fields and values, all of one moment.
---@param options? holt.ReadOptions
---@return fun(): string, any
function Record:pairs(options) end

---Set a field. Returns true, and the value before.
---@param field string
---@param value any
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found
function Record:set(field, value, options) end

---Set a field that is absent. Returns true; or false, and the present value.
---@param field string
---@param value any
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found
function Record:insert(field, value, options) end

---Set a field if it is `expected`. Returns true; or false, and the present value.
---@param field string
---@param value any
---@param expected any
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found
function Record:update_if(field, value, expected, options) end

---Remove a field. Returns true, and the value before; or false if it was absent.
---@param field string
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any removed
function Record:remove(field, options) end

---Insert the fields that are absent. Returns true; or false, and those that are there.
---@param fields table<string, any>
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found
function Record:insert_all(fields, options) end

---Set many fields. Returns true, and the values before.
---@param fields table<string, any>
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found
function Record:set_all(fields, options) end

---Set all fields of `new` if the record has all values of `expected`. Returns true; or false, and the record.
---@param new table<string, any>
---@param expected table<string, any>
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found
function Record:update_all_if(new, expected, options) end

---Run `f` at each event of this name.
---@param name holt.RecordEvent
---@param f function
---@return holt.Record self
function Record:on(name, f) end

-- Emitters -----------------------------------------------------------------------------------------------------------

---Events to those members that subscribed to them, with answers. Subscriptions are shared state: each member knows who listens.
---@class holt.SharedEmitter: holt.Container
---@field subscriptions holt.Subscriptions
local SharedEmitter = {}

---What an emitter tells about itself.
---@alias holt.SharedEmitterEvent
---| "dropped" # (event, name, err) `notify` could not send this event to that member.
---| "destroy" # () The object was removed from the cluster.
---| "close" # () This handle is closed.

---Run `f(...)` at each event of this name.
---@param event string
---@param f function
---@param options? { meta?: any, timeout?: number } `meta`: a value that other members can read in `subscriptions`.
---@return true|nil ok
---@return holt.Error? err no_quorum, unknown, timeout, closed
function SharedEmitter:subscribe(event, f, options) end

---Take a listener away; without `f` all listeners of this event.
---@param event string
---@param f? function
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err not_subscribed, no_quorum, unknown, timeout, closed
function SharedEmitter:unsubscribe(event, f, options) end

---Change the metadata of this node's subscription; with a third argument only if it is `expected`. Returns true; or false, and what is
---there.
---@param event string
---@param meta any
---@param expected? any
---@return boolean|nil done
---@return any found Or the error: not_subscribed.
function SharedEmitter:update_meta(event, meta, expected) end

---Whether a member listens to this event.
---@param event string
---@param options? { own?: boolean, linearizable?: boolean, timeout?: number } `own`: whether this node does.
---@return boolean|nil
---@return holt.Error? err no_quorum, timeout, closed
function SharedEmitter:has_subscribers(event, options) end

---Send an event to all members that listen, and wait until their handlers have returned.
---@param event string
---@param ... any
---@return string[]|nil handled Names of the members that handled it.
---@return string[]|holt.Error silent Names of those that did not answer; or the error: too_large, codec, no_quorum, closed.
---@return table<string, holt.Error>? why Their errors, by name. `may_have_run`: its handlers have run, or can still run.
function SharedEmitter:publish(event, ...) end

---Send an event to all members that listen, without an answer. Returns whether there are any. Waits while 16 MiB are on their way to a
---member; a member (`err.node`) that takes nothing for a second is left out, and `dropped` tells of its events.
---@param event string
---@param ... any
---@return boolean|nil heard
---@return holt.Error? err too_large, codec, no_quorum, stalled, buffer_full, closed
function SharedEmitter:notify(event, ...) end

---Counters: `subscriptions`, `received`, `sent`, `dropped`.
---@return table<string, integer>
function SharedEmitter:stats() end

---Run `f` at each event of this name that the emitter tells about itself.
---@param name holt.SharedEmitterEvent
---@param f function
---@return holt.SharedEmitter self
function SharedEmitter:on(name, f) end

---Who listens to what. All functions but `size` raise an error if this node does not have the state: it joins, has left or is closed.
---@class holt.Subscriptions
local Subscriptions = {}

---What subscriptions tell, on every member.
---@alias holt.SubscriptionsEvent
---| "added" # (event, node, meta) A member listens.
---| "updated" # (event, node, new, old) Its metadata changed.
---| "removed" # (event, node, meta) It listens no more.
---| "resync" # (missed) Listeners missed changes. `missed` is nil if the number is not known.

---How many subscriptions there are.
---@return integer|nil count
---@return holt.Error? err closed
function Subscriptions:size() end

---The events that members listen to.
---@return string[]
function Subscriptions:events() end

---Iterate over events, names of members, and metadata.
---@return fun(): string, string, any
function Subscriptions:pairs() end

---The metadata of those that listen to an event, by name of the member.
---@param event string
---@return table<string, any>
function Subscriptions:get(event) end

---Whether a member listens to an event.
---@param event string
---@param node? string Default: any.
---@return boolean
function Subscriptions:has(event, node) end

---The names of the members that listen to an event.
---@param event? string Default: to any.
---@return string[]
function Subscriptions:nodes(event) end

---Run `f` at each event of this name.
---@param name holt.SubscriptionsEvent
---@param f function
---@return holt.Subscriptions self
function Subscriptions:on(name, f) end

---As `on`, for the next event of this name only.
---@param name holt.SubscriptionsEvent
---@param f function
---@return holt.Subscriptions self
function Subscriptions:once(name, f) end

---Take a handler away; without `f` all handlers of this name.
---@param name holt.SubscriptionsEvent
---@param f? function
---@return boolean found
function Subscriptions:off(name, f) end

-- Transactions -------------------------------------------------------------------------------------------------------

---What the function of `node:txn` gets. Its functions raise an error where those of the objects return one.
---@class holt.Txn
---@field revision? integer After the commit: that of its entry. A transaction that only reads has none.
local Txn = {}

---The value of a key or field; without a key, the number of a counter.
---@param object holt.Map|holt.Record|holt.Counter
---@param key? any
---@return any value
function Txn:get(object, key) end

---Add to a counter. That reads nothing, so it conflicts with nothing. If the sum does not fit, the transaction gives `too_large`.
---@param counter holt.Counter
---@param amount? integer 1
function Txn:add(counter, amount) end

---The entry of a key, or nil. An entry that this transaction has written has no revision yet.
---@param object holt.Map|holt.Record
---@param key any
---@return { key: any, value: any, revision?: integer }|nil
function Txn:entry(object, key) end

---Require that the stored entry has this revision, or with false that there is none. That reads nothing. If it does not hold, the
---transaction ends with `contended` at once.
---@param object holt.Map|holt.Record
---@param key any
---@param revision integer|false
function Txn:expect(object, key, revision) end

---Set a key or field; or a counter: `t:set(counter, number)`.
---@param object holt.Map|holt.Record|holt.Counter
---@param key any
---@param value? any
---@param options? { ttl?: number } Of an entry of a map, as in `map:set`.
function Txn:set(object, key, value, options) end

---Set a key or field that is absent. Returns true; or false, and the present value.
---@param object holt.Map|holt.Record
---@param key any
---@param value any
---@param options? { ttl?: number } Of an entry of a map, as in `map:insert`.
---@return boolean done
---@return any found
function Txn:insert(object, key, value, options) end

---Remove a key or field. Returns true, and the value before; or false if it was absent.
---@param object holt.Map|holt.Record
---@param key any
---@return boolean done
---@return any removed
function Txn:remove(object, key) end

---Remove a key or field, if it is there. Unlike `t:remove` it reads nothing, so other writers of the key do not make the body run again.
---@param object holt.Map|holt.Record
---@param key any
function Txn:discard(object, key) end

---Iterate over keys and values, or places and items. `prefix`, `after` and `limit` select keys as in `map:pairs`; the transaction
---reads the whole object all the same. A queue ignores them, with a warning.
---@param object holt.Map|holt.Record|holt.Queue
---@param options? { prefix?: string, after?: any, limit?: integer }
---@return fun(): any, any
function Txn:pairs(object, options) end

---How many entries, fields or items there are.
---@param object holt.Map|holt.Record|holt.Queue
---@return integer
function Txn:size(object) end

---Remove all.
---@param object holt.Map|holt.Record|holt.Queue
function Txn:clear(object) end

---Append items to a queue.
---@param queue holt.Queue
---@param ... any
function Txn:push(queue, ...) end

---Add a job to a queue, as `queue:put` does. This transaction does not see it.
---@param queue holt.Queue
---@param item any
---@param options? holt.PutOptions
---@return { id?: string, number?: integer, is_duplicate?: boolean } receipt Filled at the commit. A duplicate names the earlier job.
function Txn:put(queue, item, options) end

---Remove a job, or its dead letter. This transaction does not see the effect.
---@param queue holt.Queue
---@param id string|integer
---@return { is_done?: boolean } receipt Filled at the commit. False: there was no such job.
function Txn:cancel(queue, id) end

---End the delay of a job. This transaction does not see the effect.
---@param queue holt.Queue
---@param id string|integer
---@return { is_done?: boolean } receipt Filled at the commit. False: there was no such job, or it had no delay.
function Txn:promote(queue, id) end

---Leave the body: nothing is written, and `node:txn` returns `nil, err`.
---@param err any
function Txn:abort(err) end

---Acknowledge a job together with the writes of this transaction: they happen exactly once. If the lease is lost, the transaction does
---nothing, and gives `timeout`.
---@param job holt.Job
---@param options? { result?: any }
function Txn:ack(job, options) end

---The same for `job:snooze`.
---@param job holt.Job
---@param time number|{ at: number }
function Txn:snooze(job, time) end

---Commit only if the job's lease holds, and forget its failed attempts: `attempts` is 1 again, and `error` nil. The lease stays.
---@param job holt.Job
function Txn:progress(job) end

---The same for `job:fail`.
---@param job holt.Job
---@param why? any
function Txn:fail(job, why) end

---The same for `job:nack`.
---@param job holt.Job
---@param options? { delay?: number, error?: any }
function Txn:nack(job, options) end

---The same for `job:extend`.
---@param job holt.Job
---@param seconds? number
function Txn:extend(job, seconds) end

---Guard one object with a fence. The option `fence` guards every object that the transaction writes.
---@param object holt.Map|holt.Record|holt.Queue|holt.Counter
---@param fence integer
function Txn:fence(object, fence) end

---The first item of a queue, which stays.
---@param queue holt.Queue
---@return any item
function Txn:peek(queue) end

---Take the first item of a queue.
---@param queue holt.Queue
---@return any item
function Txn:pop(queue) end
