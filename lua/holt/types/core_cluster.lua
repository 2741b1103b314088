---@meta
-- luacheck: ignore 241
-- The C side of holt, continued: clusters and shared objects.

---@class holt.core
local core = {}

-- Clusters and shared objects ---------------------------------------------------------------------------------------

---@param node holt.Node
---@return table|nil status
---@return holt.Error? err
function core.cluster_status(node) end

---@param node holt.Node
---@return boolean
function core.cluster_is_leader(node) end

---Whether the cluster's objects can be read here: not while this node joins or rejoins, or after it has left.
---@param node holt.Node
---@return boolean
function core.cluster_has_state(node) end

---Whether this member, or the member of this client, is stalled or has failed.
---@param node holt.Node
---@return boolean
function core.cluster_is_unfit(node) end

---@param node holt.Node
---@param which integer|string An id, or a name.
---@return string|integer|nil other The name, or the id.
function core.cluster_member(node, which) end

---@param node holt.Node
---@return integer|nil id The id of this member.
function core.cluster_self(node) end

---@param node holt.Node
---@return integer|nil id The id of its cluster. Nil while the node is in none.
function core.cluster_id(node) end

---@param node holt.Node
---@param name? string Only this object.
---@param is_needed? boolean A client that may not read it gets `denied`.
---@param kind? integer Only objects of this kind, in the order of their names.
---@param prefix? string Of the names; needs `kind`.
---@param most? integer Needs `kind`.
---@return table[]|nil
---@return holt.Error? err
function core.cluster_objects(node, name, is_needed, kind, prefix, most) end

---@param node holt.Node
function core.cluster_rejoin(node) end

---@param node holt.Node
---@return number seconds
---@return holt.TimeState state
function core.cluster_time(node) end

---Propose a quota; 0: that of the voters.
---@param node holt.Node
---@param bytes integer
---@return true|nil ok
---@return holt.Error? err again, denied, closed
function core.cluster_set_quota(node, bytes) end

---Ask the leader for the newest version in spite of a hold. The request can be lost.
---@param node holt.Node
---@return true|nil ok
---@return holt.Error? err again, wrong_version, closed
function core.cluster_lift_hold(node) end

---Propose a scrub. The proposal can be lost.
---@param node holt.Node
---@return true|nil ok
---@return holt.Error? err again, denied, closed
function core.cluster_scrub(node) end

---@param node holt.Node
---@return integer index Of the last scrub that this member has applied; 0 if there is none.
---@return table<string, integer> finished By the id of each member, the index of the last scrub that it has finished.
function core.cluster_scrubs(node) end

---@param node holt.Node
---@param is_wanted boolean
function core.cluster_wants_commits(node, is_wanted) end

---Have the node told of each change of the cluster's status from now on. See holt.cluster.status.
---@param node holt.Node
---@param is_watched boolean
function core.cluster_watch_status(node, is_watched) end

---Tell the members how far the stop of this node has come. It does nothing outside a cluster.
---@param node holt.Node
---@param phase "draining"|"drained"
function core.cluster_announce_stop(node, phase) end

---Whether this stopping member should stay, so that the nodes that drain keep their quorum.
---@param node holt.Node
---@return boolean
function core.cluster_is_needed(node) end

---@param node holt.Node
---@param what "ready"|"barrier"|"leave"|"transfer"|"remove"|"applied"|"state"|"session"
---@param timeout number
---@param name? string
---@return true|nil ok
---@return holt.Error? err
function core.cluster_wait(node, what, timeout, name) end

---At a client: ask its member. See holt.backend.client.ask.
---@param node holt.Node
---@param timeout number
---@param bytes string
---@param is_linearizable? boolean The member answers after a barrier.
---@param slack? number A simulation may end the wait so many seconds after `timeout`.
---@param is_passive? boolean The client counts as idle while it waits for the reply.
---@param box? holt.Box Closing it withdraws the question, which then fails with `closed`.
---@return string|nil reply
---@return holt.Error? err
function core.client_ask(node, timeout, bytes, is_linearizable, slack, is_passive, box) end

---At a client: the question for the entry under a key. See runtime/consensus/clients/lookup.h.
---@param box holt.Box
---@param key any
---@return string|nil question Nil without an error: the member takes no lookups.
---@return holt.Error? err
function core.lookup_of_key(box, key) end

---The same for several keys. There is no question for none, or for too many.
---@param box holt.Box
---@param keys any[]
---@param copy any[] It receives the keys.
---@return string|nil question
---@return holt.Error? err
function core.lookup_of_keys(box, keys, copy) end

---Whether the reply to a lookup has the entries.
---@param reply string
---@return boolean
function core.lookup_is_answered(reply) end

---The entry in the reply to `lookup_of_key`.
---@param box holt.Box
---@param reply string
---@return integer|nil revision
---@return any value Or the error.
function core.lookup_item(box, reply) end

---The values in the reply to `lookup_of_keys`, by key.
---@param box holt.Box
---@param reply string
---@param keys any[]
---@return table|nil values
---@return holt.Error? err
function core.lookup_values(box, reply, keys) end

---At a client: a question without a reply, for its present member.
---@param node holt.Node
---@param bytes string
function core.client_notify(node, bytes) end

---Take or drop a pin. A client with pins stays at its member when that asks it to move.
---@param node holt.Node
---@param is_pinned boolean
function core.client_pin(node, is_pinned) end

---The member that serves this client, unless it has said that it closes.
---@param node holt.Node
---@return integer|nil boot
---@return boolean? is_current It is newer than 0.9.0.
function core.client_member(node) end

---@return integer|nil boot That of the running task's caller, if it is a client of this node.
function core.request_client() end

---As `client_may_read`, for the permission `call`.
---@param node holt.Node
---@param connection integer
---@param subject string
---@param is_quiet? boolean
---@return true|nil ok
---@return holt.Error? err
function core.client_may_call(node, connection, subject, is_quiet) end

---Whether the client of `request_client` may use the cluster, and read this object.
---@param node holt.Node
---@param boot integer
---@param name string
---@return true|nil ok
---@return holt.Error? err
function core.caller_may_read(node, boot, name) end

---@param node holt.Node
---@return integer number That of its next write.
function core.client_next_write(node) end

---The client does not send its writes from this number on, except those that keep or return a lease.
---@param node holt.Node
---@param number? integer Without one, no write is held.
function core.client_hold_writes(node, number) end

---It rises when the cluster of this client has gone back or was replaced, so that earlier revisions and fences have lost their meaning.
---@param node holt.Node
---@return integer era
function core.client_era(node) end

---@param node holt.Node
---@return string name As a member has told it to this client, or "".
function core.client_cluster_name(node) end

---At a member: reply to the question of a client.
---@param node holt.Node
---@param connection integer
---@param tag integer
---@param bytes string
function core.client_reply(node, connection, tag, bytes) end

---At a member: answer a lookup.
---@param node holt.Node
---@param connection integer
---@param tag integer
---@param question string
function core.client_look_up(node, connection, tag, question) end

---A question begins or ends its wait for room. While any waits, all lookups go through Lua.
---@param node holt.Node
---@param change 1|-1
function core.client_count_held(node, change) end

---Whether the client is behind with taking what it was sent.
---@param node holt.Node
---@param connection integer
---@return boolean
function core.client_is_choked(node, connection) end

---At a member: who is at the other end of a connection. Nothing if it has ended.
---@param node holt.Node
---@param connection integer
---@return string|nil name
---@return string|nil boot
---@return string|nil certificate The name in its certificate.
function core.client_identity(node, connection) end

---Whether the rules of the client's certificate let it read an object.
---@param node holt.Node
---@param connection integer
---@param name string
---@param is_quiet? boolean A refusal is not logged.
---@return true|nil ok
---@return holt.Error? err
function core.client_may_read(node, connection, name, is_quiet) end

---The same for the right `produce`.
---@param node holt.Node
---@param connection integer
---@param name string
---@param is_quiet? boolean
---@return true|nil ok
---@return holt.Error? err
function core.client_may_produce(node, connection, name, is_quiet) end

---What `unblockable` does before and after its function. Calls come in pairs.
---@param is_forbidden boolean
function core.forbid_waits(is_forbidden) end

---The revision of the objects of this member.
---@param node holt.Node
---@return integer|nil
---@return holt.Error? err
function core.cluster_revision(node) end

---Whether this member's log has a revision, for which that mark has vouched. Only "same" is certain without a barrier.
---@param node holt.Node
---@param mark? integer
---@param revision integer
---@return "same"|"other"|"unknown"|nil history
---@return holt.Error? err
function core.cluster_judge(node, mark, revision) end

---@param box holt.Box
---@return holt.Node node
---@return string kind
---@return string name
---@return string options
---@return integer|false key_codec False: one in Lua.
---@return number patience
function core.object_about(box) end

-- What C provides for the offline copy of a map. The files runtime/scripting/binding/objects/copy_*.c describe each function.

---@class holt.Entries
---@field share fun(self: holt.Entries, prefix?: string): holt.Entries
---@field covers fun(self: holt.Entries, key: string): boolean
---@field get fun(self: holt.Entries, key: string): integer?, string?
---@field size fun(self: holt.Entries): integer, integer
---@field apply fun(self: holt.Entries, page: string, is_removal?: boolean): true?, holt.Error?
---@field scan fun(self: holt.Entries, after: any, upto: any, limit?: integer, since?: integer): string, string|false, integer, integer
---@field diff fun(self: holt.Entries, old: holt.Entries, from?: string): string, string|false
---@field drain fun(self: holt.Entries): boolean
---@field close fun(self: holt.Entries)

---@class holt.Folder
---@field run fun(self: holt.Folder, operation: string, name: string, ...: any): string?, holt.Error?
---@field close fun(self: holt.Folder)

---@class holt.Tracker
---@field arm fun(self: holt.Tracker): boolean
---@field contact fun(self: holt.Tracker): boolean, number
---@field seen fun(self: holt.Tracker): integer
---@field mark fun(self: holt.Tracker): integer|nil, integer|nil
---@field is_durable fun(self: holt.Tracker): boolean
---@field take fun(self: holt.Tracker): string
---@field close fun(self: holt.Tracker)

---@param box holt.Box
---@param prefix? string
---@param is_filled? boolean With the entries that this member has now.
---@return holt.Entries|nil
---@return holt.Error? err
function core.object_entries(box, prefix, is_filled) end

---@param box holt.Box
---@param path string
---@return holt.Folder|nil
---@return string|holt.Error names With a "/" after each.
function core.object_folder(box, path) end

---@param box holt.Box
---@param gate holt.Gate
---@return holt.Tracker
function core.object_tracker(box, gate) end

---The next entries of a view of `object_pairs`. Each is "<s4s4I8": key, value, revision.
---@param view userdata
---@param bytes integer About so many.
---@return string page
---@return boolean is_last
function core.object_page(view, bytes) end

---Call `f(...)`; a call in it that must wait raises `cannot_block`.
---@param f function
---@param ... any
---@return any ...
function core.unblockable(f, ...) end

---The same, with the hooks of holt.workflow.engine.replay.determinism.
---@param hooks table
---@param f function
---@param ... any
---@return any ...
function core.replaying(hooks, f, ...) end

---An empty table with room for so many items of a list, and so many other fields.
---@param items integer
---@param fields integer
---@return table
function core.new_table(items, fields) end

---Number of the named parameters of a function.
---@param f function
---@return integer
function core.parameter_count(f) end

---Let `pairs` and `next` in a coroutine use the hooks of the last replay. That coroutine may wait.
---@param thread thread
---@param is_on boolean
function core.sort_keys_in(thread, is_on) end

---For a `pairs` or `next` that is written in Lua: the hook that takes its place, if a workflow's function has called it.
---@param name "pairs"|"next"
---@return function|nil
function core.order_hook(name) end

---@class holt.Box: userdata

---@param node holt.Node
---@param kind integer 1 map, 2 queue, 3 record, 4 emitter.
---@param name string
---@param options string The options that must be the same on all members.
---@param key_codec integer|table
---@param value_codec integer|table
---@param patience? number Seconds that local reads wait for the state of this member; nil: they do not wait.
---@return holt.Box
function core.object_new(node, kind, name, options, key_codec, value_codec, patience) end

---@param box holt.Box
function core.object_close(box) end

---Call `f(self, type, key, old, new, count, bytes, is_last)` for each change, with key and values encoded; for an emitter
---`f(self, type, event, old, new, id)`.
---@param box holt.Box
---@param self any
---@param f function|nil
---@param most? integer Changes that may wait.
---@param topic? "items"|"results"|"leases" Of a queue: "results" tells each job that leaves, "leases" each cancel of a leased job.
---@param marks_replay? boolean The types "replay" and "replayed" enclose the changes that a starting member catches up on.
function core.object_watch(box, self, f, most, topic, marks_replay) end

---Whether the state of this member lacks that lease of a job. False at a node without the state.
---@type fun(box: holt.Box, number: integer, fence: integer): boolean
function core.lease_has_ended(box, number, fence) end

---The stored options that still have the value which `declarer` has declared, at a member.
---@type fun(node: holt.Node, name: string, declarer: string): holt.QueueValues|nil, holt.Error?
function core.queue_declared_options(node, name, declarer) end

---Whether the operation `declare` with these texts would change nothing, at a member.
---@type fun(node: holt.Node, name: string, dead: string, numbers: string, declarer: string): boolean|nil, holt.Error?
function core.queue_has_declaration(node, name, dead, numbers, declarer) end

---This function and the next four give an operation and its arguments: see runtime/scripting/binding/objects/job_forms.c.
---@type fun(job: table, delay_ms?: integer, at_ms?: integer, expires_ms?: integer, remember_ms?: integer): integer, ...
function core.put_operation(job, delay_ms, at_ms, expires_ms, remember_ms) end

---@type fun(job: table, delay_ms: integer, at_ms: integer|nil, age_ms: integer): integer, ...
function core.put_back_operation(job, delay_ms, at_ms, age_ms) end

---@type fun(values: holt.QueueValues, option: integer): integer, ...
function core.configure_operation(values, option) end

---@type fun(values: holt.QueueValues, page: integer, node: string, is_member?: boolean): integer?, ...
function core.declare_operation(values, page, node, is_member) end

---@type fun(digests: string, page: integer): integer?, ...
function core.declare_back_operation(digests, page) end

---@param box holt.Box
---@param value any
---@param is_key? boolean
---@return string|nil bytes
---@return holt.Error? err
function core.object_encode(box, value, is_key) end

---@param box holt.Box
---@param bytes string
---@param is_key? boolean
---@return true|nil ok
---@return any value Or the error.
function core.object_decode(box, bytes, is_key) end

---@param box holt.Box
---@param key any
---@return any value
---@return holt.Error? err
function core.object_get(box, key) end

---A fresh read that neither waits nor fails.
---@param box holt.Box
---@param key any
---@return any value
---@return true? is_declined The caller must use `object_get`.
function core.object_get_at_once(box, key) end

---The same for `object_number`.
---@param box holt.Box
---@param place integer
---@return integer|nil number Nil if it has declined.
function core.object_number_at_once(box, place) end

---Whether this member may answer a read that is not stale.
---@param node holt.Node
---@return boolean
function core.member_is_fresh(node) end

---Why it may not. Only a starting member waits, for at most `timeout`.
---@param node holt.Node
---@param subject string It begins the message.
---@param timeout number
---@return true|nil
---@return holt.Error? err
function core.member_await_fresh(node, subject, timeout) end

---At a member, wait until it has applied each write that the messages on its links may have told of. The wait is bounded.
---@param node holt.Node
function core.hold_bus_input(node) end

---The same for a request from outside the bus, which takes a barrier.
---@param node holt.Node
function core.hold_outside_input(node) end

---@param box holt.Box
---@param key any
---@return integer|nil revision
---@return any value Or the error.
function core.object_item(box, key) end

---Whether a ticket is in the wait queue of a semaphore. False at a node without the state.
---@param box holt.Box
---@param key string The ticket, from `core.number_key`.
---@return boolean
function core.lock_has_waiter(box, key) end

---The turn of the updates of a key, as far as this member has applied the log.
---@param box holt.Box
---@param key any
---@param ticket? integer
---@return integer|false holder Its ticket; false if no turn is out.
---@return number seconds Until the turn lapses.
---@return boolean is_queued Whether `ticket` holds the turn, or waits for it.
function core.map_turn(box, key, ticket) end

---@param box holt.Box
---@return integer|nil revision
---@return any value Or the error.
function core.object_peek(box) end

---@param box holt.Box
---@param is_now? boolean Never wait.
---@return integer|nil count
---@return integer|holt.Error revision 0: the object does not exist yet.
---@return integer|nil beside The number of further items of the object: for a queue, jobs that are not ready, and ids.
---@return integer|nil available Of a queue: its ready jobs, less those that the limits of their tenants hold back.
---@return boolean|nil has_expired Of a queue: its first ready job has expired.
function core.object_size(box, is_now) end

---@param box holt.Box
---@return integer|nil count Of the expired jobs that the ready ones of a queue begin with.
---@return holt.Error? err
function core.object_expired(box) end

---@param box holt.Box
---@return integer|nil head
---@return integer|holt.Error tail
function core.object_ends(box) end

---@param box holt.Box
---@param is_raw? boolean|"ordered" Keys as bytes. With `true` a range has their order, too.
---@param prefix? string Leave out other keys, if their codec is msgpack or raw.
---@param after? string A key as bytes.
---@param limit? integer
---@return function|nil next With `true` it also gives the revision of each entry.
---@return any ... For the loop; or the error.
function core.object_pairs(box, is_raw, prefix, after, limit) end

---One operation, by its number in collections.h.
---@param box holt.Box
---@param op integer
---@param timeout number
---@param key? any
---@param value? any
---@param expected? any
---@param with_revision? boolean It excludes the next two.
---@param omits_old? boolean
---@param ttl_ms? integer|false For an entry of a map. The caller knows that all members support it.
---@return boolean|nil done
---@return any found Or the error.
---@return integer? revision
function core.object_write(box, op, timeout, key, value, expected, with_revision, omits_old, ttl_ms) end

---Several operations under conditions, all as bytes, in one step. `operations.contexts` may have trace contexts, by the number of the
---operation.
---@param node holt.Node
---@param timeout number
---@param is_silent boolean
---@param boxes holt.Box[]
---@param conditions any[] Five to a condition: place of the box, type, key, value, revision.
---@param operations any[] Five to an operation: place of the box, op, key, value, expected.
---@param omits_old? boolean The caller ignores the values that the command overwrites or removes.
---@return boolean|nil done false: a condition does not hold.
---@return any dones Or the number of that condition, or the error.
---@return (string|false)[]? bytes
---@return integer? revision Of its entry.
function core.command(node, timeout, is_silent, boxes, conditions, operations, omits_old) end

---One operation without key and conditions, which all members support. If the task is canceled meanwhile, the `cause` of that error
---has an `outcome`.
---@param box holt.Box
---@param op integer
---@param timeout number
---@param value any
---@param context? string Of a trace.
---@param ... integer|string The numbers of the operation, then its texts. Without any, all are 0 and empty.
---@return boolean|nil done
---@return string|false|holt.Error bytes
function core.object_apply(box, op, timeout, value, context, ...) end

---As `object_apply`, for a value that `object_encode` has encoded.
---@param box holt.Box
---@param op integer
---@param timeout number
---@param encoded string
---@param context? string
---@param ... integer|string
---@return boolean|nil done
---@return string|false|holt.Error bytes
function core.object_apply_encoded(box, op, timeout, encoded, context, ...) end

---A put as by `object_apply`. If it is done at once, the job's number stands in place of the bytes.
---@type fun(box: holt.Box, op: integer, timeout: number, value: any, context?: string): boolean|nil, any
function core.queue_put(box, op, timeout, value, context) end

---A pop as by `object_write`, for a caller that waits for items. The leader may decline it.
---@param box holt.Box
---@param op integer
---@param timeout number
---@return boolean|nil done
---@return any found
function core.object_claim(box, op, timeout) end

---What a reserve asks for, as `queue_reserve` takes it.
---@param ... nil|integer|string Visibility, attempts, two back-offs, pace and text; the most jobs.
---@return string terms
function core.reserve_terms(...) end

---A reserve, alone or behind an acknowledgement. With `recall_after` the leader may decline one that is alone.
---@param box holt.Box
---@param terms string
---@param timeout number
---@param recall_after number|false The loop gives back jobs that wait so many seconds, or a third of their lease, while other Lua computes.
---@param dead? holt.Box The command creates this queue.
---@param ... nil|integer|string An acknowledgement's operation, value and arguments.
---@return string|nil answer For `reserve_answer`.
---@return holt.Error? err
---@return boolean? is_recalled
function core.queue_reserve(box, terms, timeout, recall_after, dead, ...) end

---The outcome of a reserve, and its jobs as tables of `class`.
---@param box holt.Box
---@param answer string
---@param class table
---@param queue holt.Queue
---@param visibility number
---@param asked number When the command was sent. The leases count from then.
---@param finished? holt.Job|boolean The job that the command has acknowledged first, or whether it has such an operation.
---@param is_recalled? boolean
---@return holt.ReserveAnswer|nil answer Nil if the job `finished` is now marked as acknowledged, and its successor may begin.
---@return holt.Job? successor
function core.reserve_answer(box, answer, class, queue, visibility, asked, finished, is_recalled) end

---What this member has to give of a queue. It never waits.
---@param box holt.Box
---@param is_pop boolean
---@return "open"|"stopped"|"conflict"|"unknown" state "stopped": by a pause or by bad health; "conflict": the box does not fit the object.
---@return integer items
---@return integer? rate Jobs in a thousand seconds, or 0; nil: the queue has no stored options.
function core.queue_supply(box, is_pop) end

---The stamp of a queue's stored options. It never waits.
---@param box holt.Box
---@return integer|nil stamp Nil if this node does not hold the queue.
function core.queue_stamp(box) end

---The loop renews one lease at a time, also while Lua computes.
---@class holt.Renewal
local Renewal = {}

---Renew a job, or a lock by its ticket, and keep `holder.ends` up to date, until `holder.is_over`.
---@param holder { ends: number, is_over?: boolean }
---@param milliseconds integer
---@param number integer
---@param fence? integer Of a job.
function Renewal:start(holder, milliseconds, number, fence) end

---@return boolean is_refused The cluster has said that the lease is lost.
function Renewal:stop() end

---@return boolean is_replaced A new cluster has replaced the one that gave the lease.
function Renewal:is_replaced() end

---Renew the TTL of a map's entry, but not while Lua holds the loop.
---@param holder { ends: number }
---@param milliseconds integer
---@param encoded_key string
function Renewal:start_entry(holder, milliseconds, encoded_key) end

---@param time number No renewal is sent after it.
function Renewal:set_deadline(time) end

---@param box holt.Box Of a queue, a semaphore or a map.
---@param gate holt.Gate It opens when a lease is lost.
---@param is_of_waiter? boolean It renews the lease of a semaphore's waiter.
---@return holt.Renewal
function core.renewal(box, gate, is_of_waiter) end

---The numbers of C by group and name, such as `condition.absent`: see runtime/scripting/binding/objects/constants.c.
---@type table<string, table<string, integer>>
core.constants = {}

---The places of those keys that `object_pairs` would give for a range, in its order.
---@type fun(box: holt.Box, keys: string[], prefix?: string, after?: string, limit?: integer): integer[]
function core.object_select(box, keys, prefix, after, limit) end

---The numbers in the result of an operation. This function and the next ones are in runtime/scripting/binding/objects/records.c.
---@type fun(op: integer, bytes: string): integer, integer, integer
function core.result_of(op, bytes) end

---@type fun(value: string): string, integer
function core.holder_of(value) end

---@type fun(number: integer): string
function core.number_key(number) end

---@type fun(key: string): integer
function core.number_of_key(key) end

---@type fun(job: integer): string
function core.lease_key(job) end

---@type fun(key: string): integer
function core.priority_of_key(key) end

---@type fun(id: integer, event: string): string
function core.subscription_key(id, event) end

---At a member: event, id, node name and encoded metadata of each subscription, in one flat list. An unknown name is false.
---@param box holt.Box
---@param event? string
---@param who? integer|string The id or the name of a node.
---@param one_per? "event"|"node"
---@param has_meta? boolean Without it, or with `who`, the metadata is false.
---@return any[]|nil
---@return holt.Error? err
function core.emitter_list(box, event, who, one_per, has_meta) end

---@type fun(id: integer): boolean
function core.is_member_id(id) end

---Key, value, revision and the next position.
---@type fun(page: string, at: integer): string, string, integer, integer
function core.page_entry(page, at) end

---Key, value, the time at which it expires, whether `initial` has set it, and the next position.
---@type fun(piece: string, at: integer): string, string, integer?, boolean, integer
function core.view_entry(piece, at) end

---Describes each kind of object: its number, and the numbers of its operations by name.
---@return table<string, { number: integer, ops: table<string, integer> }>
function core.object_kinds() end

---@param box holt.Box
---@param place integer 1 to 4: the file of the kind in runtime/objects/collections says what it stores there.
---@return integer|nil
---@return holt.Error? err
function core.object_number(box, place) end

---@param box holt.Box
---@param key any
---@return number|false|nil seconds Until the entry expires; false: never, or there is no entry.
---@return holt.Error? err
function core.object_ttl(box, key) end

---@param box holt.Box
---@return integer|nil count The keys that `initial` has named.
---@return holt.Error? err
function core.object_marks(box) end

---@param box holt.Box
---@return table<string, true>|nil keys As bytes: those that the retained changes show with a value from before version 3.
---@return holt.Error? err
function core.object_old_keys(box) end

---The changes after a revision, five list items each: type, key, old, new, revision; bytes or false.
---@param box holt.Box
---@param since? integer Without it: no changes, and the present revision.
---@param prefix? string Leave out other keys, if their codec is msgpack or raw.
---@param wants_destroys? boolean At a member, list each `destroy` after its `clear`.
---@return any[]|false|nil list false: some of them are not retained.
---@return integer|holt.Error upto The revision to continue from; or the oldest revision to start from.
function core.object_past(box, since, prefix, wants_destroys) end

---@class holt.StoredResult
---@field state "pending"|"done"|"failed"|"unknown"
---@field number integer
---@field keep_ms integer
---@field id? string
---@field bytes? string Its value, in MessagePack.
---@field error? string
---@field has_never_begun? true The job has expired before any attempt. Only `holt.jobs.results` sets this.

---@class holt.QueueFigures
---@field name string Only from `queue_figures`.
---@field ready integer
---@field available? integer Of those, the jobs that neither a limit of their tenant nor the quota holds back.
---@field is_over_quota? boolean The cluster's state is larger than its quota.
---@field fan_out_max? integer It is the queue of a workflow, and the quota lets a fan-out have only so many items open.
---@field holds_new_runs? boolean It is the queue of a workflow, and the quota lets no new run begin now.
---@field holds_begun_runs? boolean The same for all runs without a finishing permit.
---@field waiting integer
---@field delayed integer
---@field leased integer
---@field failing integer
---@field failures integer
---@field finished integer This and the next five: see jobs/index/flow.c.
---@field waits integer
---@field waited_ms integer
---@field runs integer
---@field ran_ms integer
---@field max_jobs? integer
---@field refusals? integer
---@field unattended_ms integer
---@field age_ms integer
---@field ready_age_ms? integer
---@field is_paused boolean
---@field pause_ms? integer Until the pause ends by itself.
---@field paused_tenants? { tenant: string, left_ms: integer }[] The first 20.
---@field paused_tenant_count? integer
---@field lasting? integer Items of its sides that outlast a clear.
---@field stamp? integer Of its stored options; 0: it has none. Only from `object_jobs`.
---@field settings? holt.QueueValues Those options.
---@field letters table<string, integer> The dead letters in it, by their original queue.
---@field dead? integer Its dead letters in all queues. Only from `object_jobs` with `omits_letters`.
---@field outside_letters? integer With a prefix: its dead letters in queues that lack the prefix.
---@field failed? { number: integer, id?: string, error?: string }

---@class holt.ViewFilter
---@field tenant? string
---@field from? string Only the dead letters of this queue.
---@field is_failing? boolean
---@field after? string The `position` of a job.

---The jobs and remembered ids of a queue at one moment. Each read gives about so many bytes, maybe an empty list; nil at the end.
---@class holt.QueueView
---@field jobs fun(self: holt.QueueView, bytes: integer): holt.StoredJob[]|nil
---@field ids fun(self: holt.QueueView, bytes: integer): { id: string, number: integer, remember_ms: integer }[]|nil
---@field results fun(self: holt.QueueView, bytes: integer): holt.StoredResult[]|nil
---@field close fun(self: holt.QueueView)

---@param node holt.Node
---@param name string
---@param state? string Without it all jobs, in the order of their numbers.
---@param filter? holt.ViewFilter With it `about` is { is_filtered }, without which a client of 0.9.0 refuses to read pages.
---@return holt.QueueView|nil view
---@return table|holt.Error|nil about kind, options, is_paused, paused_tenants, next, size.
function core.queue_view(node, name, state, filter) end

---The job with this id, else the one with this number.
---@param node holt.Node
---@param name string
---@param number integer -1: none.
---@param id string "": none.
---@param from? string Find the dead letter of that job of the queue `from`.
---@return holt.StoredJob|nil job
---@return holt.Error? err
function core.queue_job(node, name, number, id, from) end

---The outcome of that job, at a member; nil: there is neither the job nor its result.
---@type fun(node: holt.Node, name: string, number: integer, id: string): holt.StoredResult|nil, holt.Error?
function core.queue_result(node, name, number, id) end

---@param node holt.Node
---@param name string
---@param key string
---@return integer|nil number Of the job that blocks the others of this key.
---@return holt.Error? err
function core.queue_first_of_key(node, name, key) end

---@param node holt.Node
---@param name string
---@param id string
---@return integer|nil ms For how long the queue still remembers the id; 0: it does not.
---@return holt.Error? err
function core.queue_remembers(node, name, id) end

---The first positions of a list of ended runs, at a member: see runtime/objects/runs/search.h.
---@param node holt.Node
---@param map string
---@param state string
---@param tenant string Empty for all runs.
---@param is_by_time boolean
---@param from string
---@param most integer
---@return string|nil positions Each is packed as "<s4".
---@return holt.Error? err
function core.runs_ended(node, map, state, tenant, is_by_time, from, most) end

---The ended children of a run, at a member.
---@param node holt.Node
---@param workflow string
---@param id string
---@param most integer
---@return string|nil children The name of its map and the id of each, packed as "<s4s4".
---@return holt.Error? err
function core.runs_children(node, workflow, id, most) end

---The jobs (1), dead letters (2) and results (3) of all queues whose ids are this prefix and a name, at a member.
---@param node holt.Node
---@param prefix string
---@param most integer
---@return string|nil jobs The queue, id, form and number of each, packed as "<s4s4Bi8".
---@return holt.Error? err
function core.runs_jobs(node, prefix, most) end

---The entries of a leased run, with its head first, if they are at hand: in a member's state, or sent to a client with the lease.
---@param box holt.Box Of the map of runs.
---@param id string
---@param fence integer Of the lease.
---@return { key: string, value: any, revision: integer }[]|nil
function core.run_entries(box, id, fence) end

---The histograms of a queue at a member.
---@param node holt.Node
---@param name string
---@return { wait: table, run: table }|nil histograms
---@return number[] bounds In seconds.
function core.queue_times(node, name) end

---@param node holt.Node
---@param name string
---@param tenant string
---@return table|nil counts The states, `failing`, `is_paused` and `pause_ms`.
---@return holt.Error? err
function core.queue_tenant(node, name, tenant) end

---@param node holt.Node
---@param most integer How many queues without jobs and dead letters to take.
---@param from? string Only the queues that have dead letters of this one, with `name`, `letters` and `failed`.
---@param prefix? string Only the queues whose names begin so.
---@return holt.QueueFigures[]
function core.queue_figures(node, most, from, prefix) end

---At a member: the queues that have jobs or dead letters, and the idle queues that had jobs last.
---@param node holt.Node
---@param idle_max integer
---@return string[]
function core.queue_names(node, idle_max) end

---At a member: the figures of one queue, without `letters`.
---@param node holt.Node
---@param name string
---@return holt.QueueFigures|nil
function core.queue_summary(node, name) end

---At a member: the number with which a put of this id would be refused as a duplicate.
---@param node holt.Node
---@param name string
---@param id string
---@return integer|nil
function core.queue_duplicate(node, name, id) end

---@param box holt.Box
---@param count? integer
---@param omits_letters? boolean
---@return holt.QueueFigures|nil figures
---@return holt.StoredJob[]|holt.Error jobs The first `count` ready ones.
function core.object_jobs(box, count, omits_letters) end
