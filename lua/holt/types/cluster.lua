---@meta holt.cluster
-- luacheck: ignore 241
-- Clusters and the objects that their members share. See docs/use/objects.md and docs/reference/guarantees.md.

---@class holt.Node
local Node = {}

---The option `cluster` of `holt.node`. It needs `members`, `join` or `client`.
---@class holt.ClusterOptions
---Nodes with different cluster names stay linked, but do not form a cluster; both sides say so.
---A client without a name takes that of the first cluster that it connects to, and keeps it until it restarts.
---@field name? string Default "default".
---@field members? integer The number of new nodes that bootstrap the cluster.
---@field join? string|string[] Join the cluster whose members listen at these addresses. Combines with `members` and `connect`.
---A member stands for election after this many seconds without a leader, times a random factor from 1 to 2.
---@field election_timeout? number Default 0.5.
---@field heartbeat? number Seconds between the leader's heartbeats. Default 0.05.
---`false`: the member votes but does not stand for election, except to pass on committed entries that only it has. Allowed for at most half
---of the voters.
---@field can_lead? boolean Default true.
---With `members = 1` and an empty data directory: [bootstrap](../run/members.md#bootstrap-or-join) even if no `connect` address answers.
---@field begin_alone? boolean Default false.
---`false`: a learner, which receives everything and has no vote. The option is read only when the node joins, so to demote a voter, also
---remove it from the cluster. `true` also gives a vote to a [one-off script](../run/members.md#one-off-scripts).
---@field voter? boolean Default true, except for a one-off script.
---@field priority? integer 0 to 10: members with the highest number stand for election first. Default 0.
---Entries after which a snapshot replaces the log. If it is unset, a member with a data directory also waits until its log is as large as
---its state.
---@field snapshot_threshold? integer Default 100000.
---The same as the node's option `secret`.
---@field secret? string
---@field max_entry_bytes? integer Refuse larger writes (`too_large`); at most 7 MiB. Default 4 MiB.
---The quota for all shared objects; by default about a quarter of the memory. The smallest among the voters counts. See
---docs/run/full-state.md.
---@field max_state_bytes? integer
---Use the shared objects through the members in `connect`, without storing them. A client takes the options `name`, `join`, `secret`,
---`election_timeout`, `slow_heartbeat` and `protect_offline_maps`. See docs/use/clients.md.
---@field client? boolean
---A client is [idle](../use/clients.md#idle-clients) also while it listens, serves or waits for jobs. That saves traffic, but its failover
---takes up to 18 s. Members ignore this option.
---@field slow_heartbeat? boolean Default false.
---A client keeps the entries of its [offline maps](../use/offline-maps.md#protect-the-copy-from-an-empty-cluster) when it connects to an
---unrelated cluster. By default it is on for copies from members with data directories. Members ignore this option.
---@field protect_offline_maps? boolean
---@field client_timeout? number Seconds without a link to a member after which a client's session ends. Default 30.

---@class holt.ReadOptions
---@field linearizable? boolean Ask the leader first, and so see every write that was acknowledged anywhere before.
---@field stale? boolean Read the member's state as it is, also without a quorum. It excludes `linearizable`.
---@field try? boolean If the read fails, return `nil, err`. By default the error is raised.
---@field timeout? number Seconds.

---Options of a loop over a map. With `prefix`, `after` or `limit` the keys ascend: integers by value, then strings byte by byte, then
---other keys by their encoding.
---@class holt.RangeOptions: holt.ReadOptions
---@field prefix? string Only strings that begin with it. It needs the key codec msgpack or raw.
---@field after? any Only keys after this key, which need not exist.
---@field limit? integer The most entries to return.

---@class holt.ReadyOptions
---@field peers? integer How many other nodes must be linked. A member counts its clients too; a client has one link.
---@field timeout? number Default 30.

---A member waits for a leader, a client for a member that serves it, and any other node for a link to each `connect` address. An address
---whose `attempts` are used up gives `unreachable`.
---
---With `peers`, the call ignores the `connect` addresses, and waits until [that many nodes](../use/events.md#waiting-for-peers) are linked,
---in either direction, and would get the next event.
---@param options? holt.ReadyOptions|number
---@return true|nil ok
---@return holt.Error? err no_quorum, timeout, unreachable, unsupported, closed
function Node:ready(options) end

---Leave the cluster. The node first hands over its leadership and owned keys, and gives its clients a second to finish their calls. It
---stays open, but reads and writes return an error until `join`.
---@param options? holt.Timeout
---@return true|nil ok
---@return holt.Error? err no_quorum, timeout, invalid, closed
function Node:leave(options) end

---Connect to members, and join the cluster again.
---@param addresses string|string[]
---@return true|nil ok
---@return holt.Error? err bad_address, closed
function Node:join(addresses) end

---Wait until this node has all writes that were acknowledged before this call, on any member.
---@param options? holt.Timeout
---@return true|nil ok
---@return holt.Error? err no_quorum, timeout, closed
function Node:barrier(options) end

---Wait until this node has applied all entries that it knows to be committed, without asking other nodes.
---@param options? holt.Timeout
---@return true|nil ok
---@return holt.Error? err timeout, closed
function Node:applied(options) end

---The members, each with `name`, `id`, `address`, `role`, `self`, `leader`, `linked` and `can_lead`, and:
---
--- - if this node leads: `match`, `lag`, `last_heard`.
--- - if this node is a member: `clock_offset` and `clock_wrong`, once measured.
--- - for a linked member: `health`, and `health_reason` unless it is "healthy".
--- - during an upgrade, possibly: `holds_version`, or `older_version` (the newest version that its holt supports).
---@return table[]|nil members
---@return holt.Error? err closed
function Node:members() end

---A shared map in which the members record their clients by name: `{ online, since, member, boot }`. Call it at every member.
---`since` is in seconds since 1970. A client that has been offline for 30 days is removed.
---A restart of the client changes `boot` and `since`.
---@param name string The map's name.
---@param options? { prefix?: string } Record only the clients whose names begin with `prefix`.
---@return holt.Map
function Node:presence(name, options) end

---The clients of the cluster, also absent ones, with what each last reported. A client needs the permission `read holt.clients`.
---@param options? holt.FleetOptions
---@return holt.Fleet|nil
---@return holt.Error? err
function Node:fleet(options) end

---Remove an absent client from the fleet. It is listed again if it returns. A client that is online gives `name_in_use`.
---@param name string
---@param options? { timeout?: number }
---@return boolean|nil was_listed
---@return holt.Error? err name_in_use
function Node:forget_client(name, options) end

---The name of the leader, nil while none is known.
---@return string|nil name
function Node:leader() end

---Whether this node leads.
---@return boolean
function Node:is_leader() end

---The role of this node in its cluster; "none" while it is no member.
---@return "follower"|"candidate"|"leader"|"learner"|"client"|"none"|nil
---@return holt.Error? err closed
function Node:role() end

---The cluster's time of day, in seconds since 1970; outside a cluster, the node's own clock. It waits only until the node has first
---reached its cluster.
---@param options? holt.Timeout
---@return number|nil time
---@return holt.Error? err no_quorum, closed
function Node:time(options) end

---Hand leadership to the named member, or to the best candidate.
---@param name? string
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err not_found, invalid, no_quorum, timeout, closed
function Node:transfer(name, options) end

---Remove a member that is gone for good. It waits while the remaining voters would have no majority, and then fails with `no_quorum`.
---@param name string
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err not_found, invalid, no_quorum, timeout, closed
function Node:remove_member(name, options) end

---Set the quota of the cluster's state, instead of the smallest `max_state_bytes` of the voters. It lasts through restarts.
---@param bytes integer|nil At least 64 KiB; nil restores the default.
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err no_quorum, timeout, denied, closed
function Node:set_quota(bytes, options) end

---Unpin the version that `hold_version` has pinned. The members move to the newest version, and the previous release then refuses their
---data directories. All members must be connected and upgraded. If nothing is pinned, the call only waits for that version. See
---docs/run/upgrade.md.
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err no_quorum, timeout, wrong_version, denied, closed
function Node:lift_hold(options) end

---@class holt.ScrubOptions
---@field timeout? number Seconds to wait for all members. Default 60.

---Take deleted data off the disks: every member writes a new snapshot, and removes its older log and snapshots. The error `timeout` names
---each member that is away or unhealthy; such a member scrubs as soon as it can. See docs/run/workflows.md.
---@param options? holt.ScrubOptions
---@return string[]|nil names Of the members.
---@return holt.Error? err no_quorum, timeout, denied, closed
function Node:scrub(options) end

---All shared objects: `name`, `kind`, `size`, `bytes`, `state_bytes`, `revision`. A queue's `size` counts all jobs and remembered ids.
---`bytes` counts keys and values, and `state_bytes` what the quota counts.
---@param options? { timeout?: number }
---@return table[]|nil objects
---@return holt.Error? err no_quorum, timeout, closed
function Node:objects(options) end

---The counts of all queues, in the order of their names, as far as this member knows.
---@param options? { prefix?: string, timeout?: number } With `prefix`, only the queues whose names begin with it.
---@return holt.JobCounts[]|nil queues
---@return holt.Error? err no_quorum, timeout, closed
function Node:queues(options) end

---@class holt.ObjectOptions
---@field kinds? string[] Any other kind gives `wrong_kind`.
---@field default? "map"|"queue"|"record"|"counter"|"emitter" The kind to open if there is no such object, instead of `not_found`.
---@field any_codec? boolean Also open an object with a custom codec, whose values then cannot be read or written.
---@field linearizable? boolean With false, do not ask the other members about an unknown object. Default true.
---@field timeout? number

---Open an object of any kind and codec. Returns a handle, and true if the handle is new rather than one that is already open. Close a new
---handle after use.
---@param name string
---@param options? holt.ObjectOptions
---@return any handle
---@return boolean|holt.Error is_new
function Node:object(name, options) end

---Remove an object of any kind and codec by its name.
---@param name string
---@param options? { force?: boolean, timeout?: number } `force` removes even a held lock, and leaves a remote map's store uncleared.
---@return true|nil ok
---@return holt.Error? err not_found, locked, no_quorum, unknown, timeout, closed
function Node:destroy(name, options) end

---Run `f()` in a task each time this node becomes the leader. See docs/use/objects.md#leader-election: When leadership ends, the task is
---canceled, and what it has started ends. After an error or `nil, err` the same happens, and `f` starts again with exponential backoff. A
---client never leads, and logs a warning.
---@param f fun(): ...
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

---Open a shared record.
---@param name string
---@param options? holt.RecordOptions
---@return holt.Record
function Node:record(name, options) end

---Open a shared emitter.
---@param name string
---@param options? holt.EmitterOptions
---@return holt.SharedEmitter
function Node:emitter(name, options) end

---Open a shared counter. It begins at `initial` (default 0).
---@param name string
---@param options? { initial?: integer, request_timeout?: number, events_max?: integer, stale?: boolean }
---@return holt.Counter
function Node:counter(name, options) end

---Take a lock, which only one task in the cluster holds at a time. Raises `locked` if it is taken and `wait` is 0.
---@param name string
---@param options? holt.LockOptions
---@return holt.Lock|nil lock
---@return holt.Error? err locked, timeout, no_quorum, unknown, closed
function Node:lock(name, options) end

---Take a lock that up to `limit` tasks can hold at a time.
---@param name string
---@param limit integer
---@param options? holt.LockOptions
---@return holt.Lock|nil lock
---@return holt.Error? err locked, timeout, no_quorum, unknown, closed
function Node:semaphore(name, limit, options) end

---Let a detached lock expire in `ttl` seconds. False if its lease has ended.
---@param name string
---@param lease string From `lock:detach`.
---@param ttl number
---@param options? { timeout?: number }
---@return boolean|nil is_held
---@return holt.Error? err invalid, no_quorum, unknown, timeout, closed
function Node:extend_lock(name, lease, ttl, options) end

---Release a detached lock. False if its lease has ended.
---@param name string
---@param lease string From `lock:detach`.
---@param options? { timeout?: number }
---@return boolean|nil was_held
---@return holt.Error? err invalid, no_quorum, unknown, timeout, closed
function Node:release_lock(name, lease, options) end

---The names of the nodes that hold a lock or a semaphore, as far as this member knows. A client asks its member.
---@param name string
---@param options? holt.ReadOptions
---@return string[]|nil names
---@return holt.Error? err no_quorum, timeout, denied, closed
function Node:holders(name, options) end

---Run `body(t)` as an atomic transaction. See docs/use/transactions.md: The body must not wait, and may run several times. A direct read or
---a send in it raises. A body that returns `nil, err` aborts it, as `t:abort(err)` does. After a write, `false, reason` raises an error.
---`optimistic` saves the round trip before the body, whose first run may then read an older state.
---@param body fun(t: holt.Txn): ...
---@param options? { timeout?: number, fence?: integer, optimistic?: boolean } The fence applies to each object that the transaction writes.
---@return true|nil ok
---@return any ... What the body returned; or the error: contended, fenced, too_large, no_quorum, unknown, timeout, closed.
function Node:txn(body, options) end

---What `node:on_leader` returns.
---@class holt.Office
local Office = {}

---Stop running the function, cancel a run in progress, and end what it has started. False if already closed.
---@return boolean
function Office:close() end

-- What shared objects have in common -----------------------------------------------------------------------------------

---What all shared objects can do.
---@class holt.Shared
---@field name string
---@field closed boolean
local Shared = {}

---Wait until this node has the object's state, and `initial` is written.
---@param options? holt.Timeout Default timeout: the request timeout.
---@return true|nil ok
---@return holt.Error? err no_quorum, timeout, closed
function Shared:ready(options) end

---Like `on`, for the next event only.
---@param name string
---@param f function
---@param options? { concurrency?: integer } By default a handle's listeners run sequentially.
---@return self
function Shared:once(name, f, options) end

---Remove a handler; without `f`, all handlers of this name. False if none existed. It is never called afterwards, even for an earlier
---event.
---@param name string
---@param f? function
---@return boolean found
function Shared:off(name, f) end

---Remove the object and its content from the cluster; a remote map clears its store first. False if it did not exist. Open handles then
---read an empty object, and the next write creates it again.
---@param options? holt.WriteOptions
---@return boolean|nil existed
---@return holt.Error? err no_quorum, unknown, timeout, closed, fenced, wrong_kind
function Shared:destroy(options) end

---Close this handle; the data stays with the cluster. False if already closed.
---@return boolean
function Shared:close() end

---What maps, queues, records and emitters have in common.
---@class holt.Container: holt.Shared
---@field existed boolean Whether the object existed when this handle was made; false at a client, or before the node has the state.
local Container = {}

---How many entries, items, fields or subscriptions there are.
---@param options? holt.ReadOptions
---@return integer|nil count
---@return holt.Error? err no_quorum, timeout, closed
function Container:size(options) end

---Whether the object is empty.
---@param options? holt.ReadOptions
---@return boolean|nil
---@return holt.Error? err no_quorum, timeout, closed
function Container:is_empty(options) end

---Empty the object.
---@param options? holt.WriteOptions
---@return true|nil ok
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Container:clear(options) end

---A snapshot as a table: `kind`, `name`, `revision`, and `entries` (map, record), `items`, `head` and `tail` (queue), or `subscriptions`
---(emitter). Its further fields: docs/reference/export-format.md.
---@param options? holt.ReadOptions
---@return table|nil content
---@return holt.Error? err no_quorum, timeout, closed
function Container:export(options) end

---Write the result of `export` in one step. This adds to a map or record, and replaces the jobs of a queue. A leased job becomes ready.
---Listeners are told only with `events = true`.
---@param given table
---@param options? { events?: boolean, timeout?: number, fence?: integer }
---@return true|nil ok
---@return holt.Error? err invalid, too_large, no_quorum, unknown, timeout, closed
function Container:import(given, options) end

---After a write with the `fence` of a lock or job, the writes of earlier holders fail with `fenced`.
---@class holt.WriteOptions
---@field timeout? number Seconds.
---@field fence? integer

---@class holt.OverwriteOptions: holt.WriteOptions
---@field with_old? boolean With false, the write returns no old values. Default: the handle's.

-- Maps ---------------------------------------------------------------------------------------------------------------

---@class holt.MapOptions
---How values become bytes: "msgpack", "json", "raw", or a table with `encode`, `decode`, and optionally
---[`id` and `canonical`](../use/codecs.md#custom-codecs).
---@field codec? string|table Default "msgpack".
---@field key_codec? string|table The same for keys. Equal keys need equal bytes.
---@field value_codec? string|table The same as `codec`.
---@field equal? fun(found: any, expected: any): boolean Compares values at the caller, for calls such as `update_if`.
---@field initial? table Entries that are inserted once in the map's lifetime: a removed key stays removed.
---@field request_timeout? number Default: the node's.
---@field max_batch_bytes? integer Split calls such as `set_all` into writes of about this size. Default 256 KiB.
---@field events_max? integer Changes that may wait for slow listeners; more cause `resync`. Default 100000.
---@field stale? boolean Whether reads are stale by default.
---@field ttl? number Seconds until an entry expires, if the write has no `ttl` of its own. Default: never.
---@field with_old? boolean With false, sets and removes return no old values, which saves copying them. Default true.
---@field offline? boolean At a client, keep a copy in the data directory, and answer local reads from it.
---@field prefix? string With `offline`: the copy, iterators, `size`, listeners and watches have only the keys that begin with it.

---@class holt.CopyStatus
---@field name string The map's name.
---@field prefix? string The handle's `prefix`.
---@field revision integer The copy equals the map at this revision; 0 before the first copy.
---@field age? number Seconds since the copy was last known to be current. If unknown: `math.huge`, and absent in `node:status()`.
---@field is_age_estimated boolean The node has restarted since the copy was current, so the age depends on its clock.
---@field is_current boolean The copy has caught up, and follows a member that has a leader.
---@field entries? integer Absent before the first copy, and at a member.
---@field bytes? integer The size of keys and values.
---@field problem? string Why the copy cannot update, other than a missing link.
---@field problem_code? string The code of that error.

---@class holt.MapEntry
---@field key any
---@field value any
---@field revision integer The revision of the last write.

---@class holt.Page
---@field entries holt.MapEntry[]
---@field has_more boolean Whether `limit` or `max_bytes` has left entries out.
---@field revision integer The page shows the map at this revision: pass it as `since` to `watch`.

---A replicated key-value store. It inherits `size`, `clear` and more.
---@class holt.Map: holt.Container
local Map = {}

---What a map tells, on every member.
---@alias holt.MapEvent
---| "insert" # (key, value) A new entry.
---| "update" # (key, old, new) A changed value.
---| "remove" # (key, value) An entry is gone.
---| "expire" # (key, value) An entry has expired.
---| "clear" # () All entries are gone.
---| "resync" # (missed) Listeners missed changes: read the map again. `missed` is nil if unknown.
---| "destroy" # () The object was destroyed.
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
---@field max_bytes? integer End the page with the entry that exceeds this size.

---A snapshot of entries with their revisions, in the order of their keys. For the next page, pass the last key as `after`.
---@param options? holt.PageOptions
---@return holt.Page|nil page
---@return holt.Error? err no_quorum, timeout, closed
function Map:page(options) end

---The values of the keys that exist, by key.
---@param keys any[]
---@param options? holt.ReadOptions
---@return table|nil values
---@return holt.Error? err no_quorum, timeout, closed
function Map:get_all(keys, options) end

---Set the value of a key. Returns true and the old value.
---@param key any
---@param value any
---@param options? holt.MapSetOptions
---@return boolean|nil done
---@return any found Or the error: no_quorum, unknown, timeout, closed.
---@return integer? revision
function Map:set(key, value, options) end

---Set a key that is absent. Returns true, or false and the current value.
---@param key any
---@param value any
---@param options? holt.MapInsertOptions
---@return boolean|nil done
---@return any found Or the error: no_quorum, unknown, timeout, closed.
---@return integer? revision
function Map:insert(key, value, options) end

---Set a key whose value is `expected`. Returns true, or false and the current value. See docs/use/maps.md#ttl-and-expiration: Raises if the
---entry has a TTL or a lease, and neither the options nor the handle's `ttl` say what becomes of it.
---@param key any
---@param value any
---@param expected any
---@param options? holt.MapUpdateOptions
---@return boolean|nil done
---@return any found Or the error: no_quorum, unknown, timeout, closed.
function Map:update_if(key, value, expected, options) end

---Replace a value by what `f` returns for it, atomically. `f` gets nil for an absent key, and removes the entry by returning nil. If `f`
---returns nothing, the entry stays, and `done` is false. If `f` returns `nil, err`, the call writes nothing and returns both. See
---docs/use/maps.md#atomic-read-modify-write: `f` may run again, and must not wait. Raises if `f` reads a shared object, sends an event, or
---changes its table and returns nothing. Raises if the entry has a TTL or a lease, and neither the options nor the handle's `ttl` say what
---becomes of it.
---@param key any
---@param f fun(value: any): any, any
---@param options? holt.MapUpdateOptions
---@return boolean|nil done
---@return any value The new value, or the error: contended, fenced, no_quorum, unknown, timeout, closed.
function Map:update(key, f, options) end

---Remove a key. Returns true and the old value, or false if it was absent.
---@param key any
---@param options? holt.MapRemoveOptions
---@return boolean|nil done
---@return any removed Or the error: no_quorum, unknown, timeout, closed.
---@return integer? revision
function Map:remove(key, options) end

---Remove a key if its value is `expected`. Returns true, or false and the current value.
---@param key any
---@param expected any
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found Or the error: no_quorum, unknown, timeout, closed.
function Map:remove_if(key, expected, options) end

---Set many entries. Returns true and the old values by key. Large tables take several writes (`max_batch_bytes`): after a failure,
---`err.done` counts the entries that were set.
---@param entries table
---@param options? holt.OverwriteOptions
---@return true|nil done
---@return any olds Or the error: no_quorum, unknown, timeout, closed.
function Map:set_all(entries, options) end

---Insert the entries whose keys are absent. Returns true, or false and the existing values by key.
---@param entries table
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found Or the error: no_quorum, unknown, timeout, closed.
function Map:insert_all(entries, options) end

---Remove many keys. Returns true and the old values by key.
---@param keys any[]
---@param options? holt.OverwriteOptions
---@return true|nil done
---@return any removed Or the error: no_quorum, unknown, timeout, closed.
function Map:remove_all(keys, options) end

---Let an entry expire in `ttl` seconds. False if it is absent.
---@param key any
---@param ttl? number 0 means never. Default: the map's `ttl`.
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Map:touch(key, ttl, options) end

---Seconds until an entry expires; nil if it never does, or is absent.
---@param key any
---@param options? holt.ReadOptions
---@return number|nil seconds
---@return holt.Error? err closed
function Map:ttl_of(key, options) end

---The revision and age of the local copy that the option `offline` keeps.
---@param options? { timeout?: number } How long to wait for the copy to load from the disk.
---@return holt.CopyStatus
function Map:copy(options) end

---Iterate over new changes, or over the changes after the revision `since`. `key` selects one key's changes and `clear` events, and cannot
---be combined with `prefix`. See docs/use/maps.md#watch-a-map: If the changes are not kept, the watch raises `compacted`; with `resync` it
---first returns the current entries instead. With `resync` and no `timeout`, a client's first read waits out an outage.
---@param options? { key?: any, prefix?: string, since?: integer, resync?: boolean, timeout?: number } `timeout` ends an idle watch.
---@return holt.Watch
function Map:watch(options) end

---Run `f(key, owner)` in a task for each key assigned to this node. See docs/use/owners.md#the-owners-function: It starts again after an
---error or a reload, and is canceled when the key or the ownership ends. What it has started ends with it.
---@param f fun(key: any, owner: holt.Owner): ...
---@param options? holt.OwnOptions
---@return holt.Owners|nil owners
---@return holt.Error? err exists, denied, limit, closed
function Map:own(f, options) end

---Ask the owner of a key, and wait for what its handler returns. See docs/use/owners.md#calls: The call waits through a hand-over, and runs
---at most once. After an error, `err.may_have_run` says whether the handler has run or still can.
---@param key any
---@param request? any One value; put several into a table.
---@param options? { timeout?: number } Default: `request_timeout`, or less if the calling handler's deadline is sooner.
---@return any ... What the handler returned.
---@return holt.Error? err not_found, no_responder, timeout, unreachable, remote_error, denied, too_large, limit, codec, closed
function Map:call(key, request, options) end

---The name of the node that owns a key. It is nil while no node has the key's [partition](../use/owners.md#hand-over), or that node is
---leaving. The key need not exist.
---@param key any
---@param options? holt.ReadOptions
---@return string|nil name
---@return holt.Error? err denied, codec, closed
function Map:owner(key, options) end

---Iterate over a snapshot of keys and values. A failed read raises its error.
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

---Run `f` at each event `name`.
---@param name holt.MapEvent
---@param f function
---@param options? { concurrency?: integer } By default a handle's listeners run sequentially.
---@return holt.Map self
function Map:on(name, f, options) end

-- Owners -------------------------------------------------------------------------------------------------------------

---Options of `map:own`.
---@class holt.OwnOptions
---@field ttl? number Seconds until other nodes take over the keys of a silent node. Default 10.

---The keys of a map that this node owns.
---@class holt.Owners
local Owners = {}

---Hand the keys over to other nodes, and wait for that. False if already closed.
---@param options? { timeout?: number } The hand-over continues after a timeout.
---@return boolean|nil was_open
---@return holt.Error? err timeout
function Owners:close(options) end

---The ownership of one key.
---@class holt.Owner
---@field revision integer A fencing token for outside stores. It rises whenever the key moves to another node.
local Owner = {}

---Answer `map:call` for this key, one call at a time, also after the owner's function has returned. It replaces an earlier handler.
---@param f fun(request: any): ...
function Owner:serve(f) end

---Like `node:txn`, but it fails with `fenced` once the ownership has ended. See docs/use/owners.md#fencing: It still works in the
---function's `<close>` cleanup, unless the key may have moved. After `unknown`, the cleanup is fenced, and the owner's function starts
---again.
---@param body fun(t: holt.Txn): ...
---@param options? { timeout?: number, fence?: integer, optimistic?: boolean }
---@return true|nil ok
---@return any ... What the body returned, or the error.
function Owner:txn(body, options) end

---Whether the ownership lasts, by this node's clock. False once the owner is canceled. It does not wait.
---@return boolean
function Owner:is_held() end

-- Records ------------------------------------------------------------------------------------------------------------

---@class holt.EmitterOptions
---@field codecs? table<string, string|table> By event. Other events take MessagePack.
---@field request_timeout? number How long `publish` waits for a node. Default: the node's.
---@field events_max? integer Changes of the subscriptions that may wait for slow listeners; more cause `resync`. Default 100000.
---@field stale? boolean Whether reads are stale by default.
---@field api? boolean Programs may publish on it and list its subscribers through this node's HTTP API.

---@class holt.RecordOptions
---@field codec? string|table For fields that are not in `codecs`.
---@field codecs? table<string, string|table> By field.
---@field equal? fun(found: any, expected: any): boolean As for a map.
---@field initial? table<string, any> Fields that are inserted once in the record's lifetime: a removed field stays removed.
---@field with_old? boolean As for a map.
---@field request_timeout? number Default: the node's.
---@field events_max? integer Changes that may wait for slow listeners; more cause `resync`. Default 100000.
---@field stale? boolean Whether reads are stale by default.

---A table with named fields, the same on all members.
---@class holt.Record: holt.Container
local Record = {}

---What a record tells, on every member.
---@alias holt.RecordEvent
---| "insert" # (field, value) A new field.
---| "update" # (field, old, new) A changed value.
---| "remove" # (field, value) A field is gone.
---| "clear" # () All fields are gone.
---| "resync" # (missed) Listeners missed changes: read the record again. `missed` is nil if unknown.
---| "destroy" # () The object was destroyed.
---| "close" # () This handle is closed.

---The value of a field, or nil.
---@param field string
---@param options? holt.ReadOptions
---@return any value
---@return holt.Error? err no_quorum, timeout, closed
function Record:get(field, options) end

---A snapshot of all fields.
---@param options? holt.ReadOptions
---@return table|nil fields
---@return holt.Error? err no_quorum, timeout, closed
function Record:get_all(options) end

---Iterate over a snapshot of fields and values.
---@param options? holt.ReadOptions
---@return fun(): string, any
function Record:pairs(options) end

---Set a field. Returns true and the old value.
---@param field string
---@param value any
---@param options? holt.OverwriteOptions
---@return boolean|nil done
---@return any found Or the error: no_quorum, unknown, timeout, closed.
function Record:set(field, value, options) end

---Set a field that is absent. Returns true, or false and the current value.
---@param field string
---@param value any
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found Or the error: no_quorum, unknown, timeout, closed.
function Record:insert(field, value, options) end

---Set a field if it is `expected`. Returns true, or false and the current value.
---@param field string
---@param value any
---@param expected any
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found Or the error: no_quorum, unknown, timeout, closed.
function Record:update_if(field, value, expected, options) end

---Remove a field. Returns true and the old value, or false if it was absent.
---@param field string
---@param options? holt.OverwriteOptions
---@return boolean|nil done
---@return any removed Or the error: no_quorum, unknown, timeout, closed.
function Record:remove(field, options) end

---Insert the fields that are absent. Returns true, or false and the existing fields.
---@param fields table<string, any>
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found Or the error: no_quorum, unknown, timeout, closed.
function Record:insert_all(fields, options) end

---Set many fields. Returns true and the old values.
---@param fields table<string, any>
---@param options? holt.OverwriteOptions
---@return boolean|nil done
---@return any found Or the error: no_quorum, unknown, timeout, closed.
function Record:set_all(fields, options) end

---Set all fields of `new` if the record has all values of `expected`. Returns true, or false and the record.
---@param new table<string, any>
---@param expected table<string, any>
---@param options? holt.WriteOptions
---@return boolean|nil done
---@return any found Or the error: no_quorum, unknown, timeout, closed.
function Record:update_all_if(new, expected, options) end

---Run `f` at each event `name`.
---@param name holt.RecordEvent
---@param f function
---@param options? { concurrency?: integer } By default a handle's listeners run sequentially.
---@return holt.Record self
function Record:on(name, f, options) end

-- Emitters -----------------------------------------------------------------------------------------------------------

---Sends events to subscribed members and clients. Each member knows all subscriptions.
---@class holt.SharedEmitter: holt.Container
---@field subscriptions holt.Subscriptions
local SharedEmitter = {}

---What an emitter tells about itself.
---@alias holt.SharedEmitterEvent
---| "dropped" # (event, name, err) `notify` could not send this event to that node. `name` is "*" if a client does not know which node.
---| "resync" # () This node may have missed events: it failed to confirm one, or is back after an outage. `resync` can fire twice.
---| "destroy" # () The object was destroyed.
---| "close" # () This handle is closed.

---Run `f(...)` at each event of this name, with its own copy of the values. A failed `subscribe` leaves no subscription, even after
---`unknown`. With `timeout = math.huge`, the call waits out any outage. See docs/use/emitters.md#order-and-concurrency: Calls for one
---publisher's `notify` events run one at a time, in order, unless `concurrency` allows more. With `concurrency = 1`, all calls do.
---@param event string
---@param f function
---@param options? { meta?: any, timeout?: number, concurrency?: integer } Other nodes can read `meta` in `subscriptions`.
---@return true|nil ok
---@return holt.Error? err no_quorum, unknown, timeout, closed
function SharedEmitter:subscribe(event, f, options) end

---Remove a listener of this handle; without `f`, all that it has for this event.
---@param event string
---@param f? function
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err not_subscribed, no_quorum, unknown, timeout, closed
function SharedEmitter:unsubscribe(event, f, options) end

---Change the metadata of this node's subscription; with `expected`, only if the current metadata equals it. Returns true, or false and the
---current metadata.
---@param event string
---@param meta any
---@param expected? any
---@return boolean|nil done
---@return any found Or the error: not_subscribed, no_quorum, unknown, timeout, closed.
function SharedEmitter:update_meta(event, meta, expected) end

---@class holt.HasSubscribersOptions: holt.ReadOptions
---@field own? boolean Ask about this node.

---Whether a node listens to this event.
---@param event string
---@param options? holt.HasSubscribersOptions
---@return boolean|nil
---@return holt.Error? err no_quorum, timeout, closed
function SharedEmitter:has_subscribers(event, options) end

---Send an event to all nodes that listen, and wait until their handlers have returned. Check [all four
---results](../use/emitters.md#handle-failures).
---@param event string
---@param ... any
---@return string[]|nil handled The names of the nodes that handled it.
---@return string[]|holt.Error silent The nodes that did not answer; or the error: too_large, codec, no_quorum, closed, invalid.
---@return table<string, holt.Error>? why The errors of the nodes that did not answer, by name, each with `may_have_run`.
---@return table<string, any>? errors The errors that listeners raised or returned, by node, or nil.
function SharedEmitter:publish(event, ...) end

---Send an event without waiting for its handlers. Returns whether any node listens. Waits while 16 MiB are in flight to a node. If a node
---accepts nothing for a second, the call skips it, names it in `err.node`, and fires `dropped`.
---@param event string
---@param ... any
---@return boolean|nil heard
---@return holt.Error? err too_large, codec, no_quorum, stalled, buffer_full, closed
function SharedEmitter:notify(event, ...) end

---Counters: `subscriptions`, `received`, `sent`, `dropped`.
---@return table<string, integer>
function SharedEmitter:stats() end

---Run `f` at each event about the emitter itself.
---@param name holt.SharedEmitterEvent
---@param f function
---@param options? { concurrency?: integer } By default a handle's listeners run sequentially.
---@return holt.SharedEmitter self
function SharedEmitter:on(name, f, options) end

---Who listens to what. All functions but `size` raise an error while this node is joining, has left or is closed.
---@class holt.Subscriptions
local Subscriptions = {}

---What subscriptions tell, on every member. Of those with the same event and node name, listeners see only the one written last.
---@alias holt.SubscriptionsEvent
---| "added" # (event, node, meta) A node listens.
---| "updated" # (event, node, new, old) Its metadata changed.
---| "removed" # (event, node, meta) A node has unsubscribed.
---| "resync" # (missed) Listeners missed changes. `missed` is nil if unknown.

---How many subscriptions there are.
---@param options? holt.ReadOptions
---@return integer|nil count
---@return holt.Error? err no_quorum, timeout, closed
function Subscriptions:size(options) end

---The events that nodes listen to.
---@param options? holt.ReadOptions
---@return string[] events
---@return holt.Error? err no_quorum, timeout, closed
function Subscriptions:events(options) end

---Iterate over events, names of nodes, and metadata.
---@param options? holt.ReadOptions
---@return fun(): string, string, any
function Subscriptions:pairs(options) end

---The metadata of an event's subscribers, by node. Of several nodes with one name, it has the metadata written last.
---@param event string
---@param options? holt.ReadOptions
---@return table<string, any> metadata
---@return holt.Error? err no_quorum, timeout, closed
function Subscriptions:get(event, options) end

---Whether a node listens to an event.
---@param event string
---@param node? string Default: any.
---@param options? holt.ReadOptions
---@return boolean has
---@return holt.Error? err no_quorum, timeout, closed
function Subscriptions:has(event, node, options) end

---The names of the nodes that listen to an event.
---@param event? string Default: any.
---@param options? holt.ReadOptions
---@return string[] names
---@return holt.Error? err no_quorum, timeout, closed
function Subscriptions:nodes(event, options) end

---Run `f` at each event `name`.
---@param name holt.SubscriptionsEvent
---@param f function
---@param options? { concurrency?: integer } By default a handle's listeners run sequentially.
---@return holt.Subscriptions self
function Subscriptions:on(name, f, options) end

---Like `on`, for the next event only.
---@param name holt.SubscriptionsEvent
---@param f function
---@param options? { concurrency?: integer } By default a handle's listeners run sequentially.
---@return holt.Subscriptions self
function Subscriptions:once(name, f, options) end

---Remove a handler; without `f`, all handlers of this name. False if none existed.
---@param name holt.SubscriptionsEvent
---@param f? function
---@return boolean found
function Subscriptions:off(name, f) end
