---@meta holt.journal
-- luacheck: ignore 241
-- Journals. See docs/use/journal.md.

---Options of `node:journal`. Each replica chooses its own.
---@class holt.JournalOptions
---@field schema? string|holt.Schema The text of a .proto file, its path, or a schema. Kept with the journal: the next start needs none.
---Without a schema: how messages become bytes, if they have no codec of their own.
---@field codec? "json"|"msgpack"|"raw"|holt.CustomCodec Default "raw".
---@field authors? string[] Accept only entries of this node and these: node names (with TLS keys), or `log.id`s. Default: all.
---@field timeout? number Seconds that this call waits for a compaction, a stalled disk, or another program's lock.
---@field fetch? boolean `false`: send entries to other replicas, and receive none. Default true.
---When to delete old entries; `time` is in seconds. See docs/use/journal-storage.md#retention: `time`, `entries` and `bytes` are limits:
---the oldest entries beyond a limit are deleted, even if unread. `confirmed_by` names the nodes that must store an entry before it is
---deleted; `{ majority = true }` means a majority of the cluster's voters. With `confirmed_by` and no limit, a confirmed entry is deleted
---once this node's cursors and groups have passed it.
---@field keep? { time?: number, entries?: integer, bytes?: integer, confirmed_by?: string|string[]|{ majority: boolean } }
---The largest entry that this node emits, including up to 5 KiB of metadata. At most 4 MiB.
---@field max_entry_bytes? integer Default 1 MiB.
---@field announce? boolean Write an entry `EventPeer` that says where this node listens. Default true.
---@field redial? boolean If the node has no `connect`, dial the nodes that it has reached before. Default true.

---@class holt.EmitOptions
---@field key? string What the entry is about, such as `"order-17"`: 1 to 255 bytes. `log:read` finds its entries by an index.
---Acts as `key`, but the emit [writes nothing](../use/journal.md#deduplication) if this replica has an entry of that name and key.
---@field id? string
---@field raw? boolean The message is bytes, as `log:read { raw = true }` gives them. The schema may lack its name.
---@field holders? integer Wait until this many other replicas have the entry on their disks.
---@field majority? boolean Wait until a majority of the cluster's voters has the entry on disk.
---@field timeout? number Seconds to wait for those replicas. Default: the option `request_timeout` of the node.

---@class holt.JournalReadOptions
---Where to begin: a hash, a position, a time (the first entry of that time or later), or an author's entry. An existing cursor overrides
---it.
---@field from? "start"|"now"|string|integer|{ time: number }|{ author: string, sequence: integer } Default "start".
---@field follow? boolean At the end, wait for further entries.
---Resume at this named cursor. It moves when the next entry is asked for, or with `entry:ack()`.
---@field cursor? string
---@field filter? string|string[]|fun(entry: holt.Entry): boolean Only messages of these names, or entries for which this returns true.
---@field key? string Only entries with this key.
---@field raw? boolean Return payloads as bytes.
---@field timeout? number Seconds to wait for each entry; the loop raises `timeout`.

---@class holt.HandlerOptions
---@field cursor? string Resume at this named cursor. It moves when the handler has returned.
---@field group? string Run on one member of the cluster at a time, and keep the position in the cluster. Not with `cursor`.
---@field from? "start"|"now"|string|integer|table Where to begin. A new cursor or group defaults to "start", other handlers to "now".
---@field key? string Only entries with this key.
---@field batch? integer Call `f(messages, entries)` with two lists of up to this many entries, at most 1,000.
---How often a failed handler runs again.
---@field retries? integer Default: unlimited if you pass `cursor`, `group` or `retry_returned`, else 0.
---@field dead? holt.Queue|holt.Log Store a [dead letter](../use/journal.md#poison-messages) there for each entry that is given up.
---Retry a returned failure like a raised error, instead of logging it. On by default with a cursor, a group or `batch`.
---@field retry_returned? boolean

---The newest entry of an author.
---@class holt.Head
---@field author string
---@field sequence integer
---@field hash string
---@field holder string The id of the author's data directory (`log.id`).
---@field node string Name of the author's node.
---@field horizon integer Entries up to this number are gone; 0: none.
---@field forked boolean The author wrote two entries of one number. `sequence` and `hash` are of the longest branch.
---@field proof? { [integer]: string, sequence: integer } The hashes of two such entries, and their `sequence`.
---@field self boolean This node is the author.

---A cursor or group that waits at an entry which it cannot read.
---@class holt.JournalStall
---@field position integer The entry's position.
---@field code string `corrupt` or `schema`; `stuck_handler` for a handler that has spent 30 s on the entry, or whose `dead` refuses it.
---@field message string Who waits, and why.
---@field backlog integer The entries from `position` on, of any name.

---@class holt.JournalStats
---@field id string The same as `log.id`.
---@field first integer Position of the oldest entry.
---@field next integer Position of the next entry.
---Stored entries, including holt's own: authors' starts, announcements and records of `keep`. Keys are not counted.
---@field entries integer
---@field bytes integer The disk space of all journals in the data directory.
---@field bytes_free integer The unused part, which `log:compact()` returns to the disk.
---@field emitted integer This and the following counters start at 0 with the node.
---@field received integer
---@field duplicates integer
---@field refused integer Forged, altered or malformed.
---@field penned integer Received batches of entries that wait for earlier entries.
---@field pen_evicted integer Batches dropped because too many waited.
---@field branches_refused integer Batches refused because their author has forked too often.
---@field forks integer See the event `forked`.
---@field damaged integer Entries found damaged.
---@field stalls? holt.JournalStall[] Only while a cursor or group waits at an entry.
---@field commits integer Commits to the disk.
---@field unshared integer Kept entries that this node has emitted, at any start, and that no other replica has confirmed.
---@field dropped_unshared integer Entries of this node that `keep` dropped before another replica had confirmed them.
---@field holders integer The number of linked replicas.
---@field holders_in_step integer Linked replicas that have all of this replica's entries. They may have more.
---@field authors integer
---@field majority_problem? string Why `keep` or an emit waits for a majority of the voters.
---@field disk_full boolean
---@field writable boolean False after a failed commit, until its cause has gone, and while the disk hangs.
---@field problem? string Why it cannot write.
---@field problem_code? string The code of that error, such as `disk_full`, `locked`, `stalled`, `io` or `corrupt`.

---What `node:journal(name, options?)` returns: this node's *replica* of a journal. A *cursor* is a reading position saved at this node; a
---*group* saves its position in the cluster.
---@class holt.Log
---@field name string
---@field node holt.Node
---@field id string Identifies this replica's data directory.
---@field events holt.JournalEvents
---@field closed boolean
local Log = {}

---What a journal tells on `log.events`.
---@alias holt.JournalEvent
---| "ready" # () The journal is open.
---| "error" # (err) A handler raised an error, or an entry could not be read.
---| "skipped" # (entry, err) A handler or reader with a cursor or group gave up this entry and continues.
---| "refused" # (node, err) Entries from this neighbour were forged, altered or malformed.
---| "forked" # (author, sequence, proof) An author wrote two entries of one number. Both are kept.
---| "truncated" # (author, sequence) Entries of this author up to this number were deleted, here or at the replicas.
---| "gap" # (gap) Unread entries are gone: `{ cursor, from, to }`; for a group, `{ group, author, node, sequence, count, may_be_more }`.
---| "damaged" # (position) An entry is damaged on the disk. Linked replicas resend it.
---| "mended" # (position) A damaged entry is repaired.
---| "synced" # (node) This neighbour has all entries that are here.
---| "disk_error" # (err) The disk is full or damaged, or another program holds the write lock.
---| "closed" # () The journal is closed.

---`log.events`.
---@class holt.JournalEvents: holt.Emitter
local JournalEvents = {}

---Run `f` at each event `name`.
---@param name holt.JournalEvent
---@param f function
---@return self
function JournalEvents:on(name, f) end

---Write an entry. Returns its hash when it is on the disk. For a repeated `id`, returns the earlier entry's hash and `true`. See
---docs/use/journal.md#append-entries: After an error with `err.hash` the entry is on this disk, but too few other replicas have it. With
---`err.may_have_run` and no `err.hash`, its outcome is unknown.
---@param name string With a schema, the message's type.
---@param message any
---@param options? holt.EmitOptions
---@return string|nil hash
---@return holt.Error|true|nil err schema, codec, too_large, disk_full, locked, io, timeout, closed
function Log:emit(name, message, options) end

---Run `f(message, entry)` for each entry of this name, in order. With `cursor` or `group`, resume at the saved position.
---@param name string
---@param f fun(message: any, entry: holt.Entry|holt.Entry[]): ...
---@param options? holt.HandlerOptions
---@return holt.Log|nil self
---@return holt.Error? err schema, closed
function Log:on(name, f, options) end

---Like `on`, for the next entry only.
---@param name string
---@param f fun(message: any, entry: holt.Entry): ...
---@param options? holt.HandlerOptions
---@return holt.Log|nil self
---@return holt.Error? err schema, closed
function Log:once(name, f, options) end

---Remove a handler; without `f`, all handlers of this message. False if none existed.
---@param name string
---@param f? function
---@return boolean found
function Log:off(name, f) end

---Read entries: `for entry in log:read { from = "start" } do`. A failed read raises its error table.
---@param options? holt.JournalReadOptions
---@return holt.Reader reader
function Log:read(options) end

---The entry with this hash.
---@param hash string
---@return holt.Entry|nil entry
---@return holt.Error? err not_found, corrupt, closed
function Log:get(hash) end

---The position of a cursor's next entry; nil if there is no such cursor. `where` moves the cursor.
---@param name string
---@param where? integer|string|table As the option `from` of `read`.
---@return integer|nil position
---@return holt.Error? err not_found, closed
function Log:cursor(name, where) end

---Make this node's cursors and groups skip unreadable entries up to this position. They still handle the readable ones. Errors:
---`not_found`, `closed`. See docs/use/journal.md#skipping-an-entry: A handler that is failing at such a position now gives up its entry
---too, into `dead`.
---@param position integer
---@return true|nil ok
---@return integer|holt.Error count The number of handlers and readers that were waiting there.
function Log:skip(position) end

---Delete a group's saved position. First remove its handler at every node. A later group of that name handles all entries again.
---@param name string As in the group's `log:on`, like `group` and `key`.
---@param options { group: string, key?: string, timeout?: number }
---@return boolean|nil was_there
---@return holt.Error? err locked, timeout, closed
function Log:drop_place(name, options) end

---After a restore, resume the workflow timeouts that [this journal's groups have suspended](../use/journal-signals.md#after-a-restore).
---After removing or renaming a group, pass `forget`, or [timeouts wait for it
---forever](../use/journal-signals.md#timeouts-wait-for-the-group).
---@param options? { forget?: boolean, timeout?: number }
---@return string[]|nil workflows Those that the groups have signaled.
---@return holt.Error? err no_quorum, unknown, denied, closed
function Log:release(options) end

---Give messages codecs of your own: a name and a codec, or a table of codecs by name.
---@param name string|table
---@param codec? any
---@param options? { replace?: boolean } `replace` overrides an existing codec.
---@return holt.Log self
function Log:register_codec(name, codec, options) end

---The newest entry of each author. Two replicas with equal heads have the same entries.
---@return holt.Head[]|nil heads
---@return holt.Error? err closed
function Log:heads() end

---Counters and sizes.
---@return holt.JournalStats|nil stats
---@return holt.Error? err closed
function Log:stats() end

---Check each entry: its bytes, hash, signature, and what it refers to. After `corrupt`, `err.damaged` lists positions.
---@param options? { timeout?: number, progress?: fun(done: integer, total: integer) }
---@return true|nil ok
---@return integer|holt.Error checked The number of checked entries.
function Log:verify(options) end

---Shrink the file. Meanwhile reads continue, and emits wait. After a failure the journal is unchanged.
---@param options? { timeout?: number }
---@return integer|nil bytes The number of bytes saved.
---@return holt.Error? err disk_full, corrupt, io, closed, timeout
function Log:compact(options) end

---Wait until the journal is open.
---@param options? holt.Timeout
---@return true|nil ok
---@return holt.Error? err closed
function Log:ready(options) end

---The addresses that this node has reached before, and connects to if it starts without `connect`.
---@return string[] addresses
function Log:known_peers() end

---Wait until emitted entries are on the disk, and close the journal. Its neighbours stop counting this node as a replica.
---False if already closed.
---@param options? { timeout?: number }
---@return boolean|nil
---@return holt.Error? err timeout
function Log:close(options) end

---What `log:read` returns. Calling it returns the next entry.
---@class holt.Reader
---@operator call: holt.Entry|nil
local Reader = {}

---The next entry; nil at the end. With `follow` it waits.
---@param options? { timeout?: number } The reader stays open after a timeout. Default: no limit.
---@return holt.Entry|nil entry
---@return holt.Error? err timeout
function Reader:next(options) end

---End reading; a task that waits in `next` gets nil. False if already closed.
---@return boolean
function Reader:close() end

---An entry of a journal.
---@class holt.Entry
---@field hash string
---@field name string The name of the message.
---@field payload any The message.
---@field key? string As given to `emit`.
---@field author string Identifies one start of a node.
---@field sequence integer The entry's number among its author's entries. holt's own entries also take numbers.
---@field holder string The id of the author's data directory (`log.id`).
---@field node string Name of the author's node. `?` is appended to an unproven name that several data directories have used.
---@field proven boolean A certificate of the cluster's authority vouches for `node`.
---@field time number Seconds since 1970, by the author's clock.
---@field position integer Position in this replica's journal; other replicas have another order.
---@field fence? integer In a handler with `group`: the fence of the group's lock.
local Entry = {}

---Mark all entries up to this one as handled: the cursor moves past it.
function Entry:ack() end
