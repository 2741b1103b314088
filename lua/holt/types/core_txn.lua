---@meta
-- luacheck: ignore 241
-- The C side of holt, continued: transactions.

---@class holt.core
local core = {}

---@return holt.Draft
function core.draft_new() end

---Whether this node knows a leader. A client knows none while no member serves it.
---@param node holt.Node
---@return boolean
function core.cluster_has_leader(node) end

---At a client: a lookup whose reply has this form. There is no question for too many keys, or for a member of 0.9.0.
---@param box holt.Box
---@param form "items"|"figures"|"page"
---@param keys? string[] As bytes.
---@return string|nil question
function core.lookup_of_form(box, form, keys) end

---The entry point of a method of `t`.
---@param name "get"|"set"|"expect"|"discard"|"put"|"ack"|"progress"
---@param method function It gets the calls that need checks.
---@param job_class? table The methods for jobs need this and the next.
---@param remember_ms? fun(queue: holt.Queue, seconds?: number): integer|nil For how long a put has its id remembered.
---@return function
function core.txn_method(name, method, job_class, remember_ms) end

---Whether a job's key derives from an id that a script has chosen, and that a later job may therefore have too.
---@param unique_key string
---@param queue string For a dead letter, its original queue.
---@param id string
---@return boolean
function core.is_key_reusable(unique_key, queue, id) end

---A client's member has found that this handle fits its object, so drafts take it without a check.
---@param box holt.Box
function core.txn_confirm(box) end

---Fails with `too_large` if a command with so many bytes of keys and values is sure to be refused.
---@param box userdata
---@param bytes integer
---@return true|nil ok
---@return holt.Error? err
function core.object_check_size(box, bytes) end

---The bytes that the writes of this node may add before large ones fail with `busy`; nil once it is closed.
---@param node table
---@return integer|nil
function core.write_room(node) end

---The revision of a map's entry that has no TTL and no lease. It never waits.
---@param box holt.Box
---@param key any
---@return integer revision 0 if the entry expires or does not exist, and at a node without the state.
function core.map_lasting_revision(box, key) end

---The value of the condition that a range still has the entries which were read.
---@param box holt.Box
---@param prefix string|nil
---@param after string|nil A key as bytes.
---@param limit integer|nil
---@param count integer
---@param revision integer The highest among the entries.
---@param last string|nil The key of the last one, as bytes.
---@return string
function core.range_read(box, prefix, after, limit, count, revision, last) end

---The same for the entries that the range has at this member now.
---@param box holt.Box
---@param prefix? string
---@param after? string
---@param limit? integer
---@return string|nil
---@return holt.Error? err
function core.range_now(box, prefix, after, limit) end

---Call `f` for each emit and each `note_send` while waits are forbidden. If it raises, nothing is sent.
---@param f fun(call: string)
function core.on_unblockable_send(f) end

---A function sends something that no transaction can take back.
---@param call string Its name, for the error in the body of a transaction.
function core.note_send(call) end

---What one run of a transaction's body has read and will write. A *place* is the number of an object in it.
---@class holt.Draft
local Draft = {}

---Empty it.
---@return boolean is_small It holds little memory, and may be kept for another transaction.
function Draft:reset() end

---Find an object, or add it. Gives nothing for a wrong handle, for one that C cannot check, and for one too many.
---@param handle any
---@param kinds integer A bit for each kind that it may have.
---@param is_checked? boolean The caller has checked the handle.
---@return integer|nil place
---@return table handle The one with which the object was added.
function Draft:enter(handle, kinds, is_checked) end

---Whether a condition has a note, as an expectation does.
---@return boolean
function Draft:has_noted_condition() end

---Add a condition.
---@param place integer
---@param type integer
---@param bytes? string Its key or value.
---@param revision? integer
---@param note? any For `condition`.
function Draft:depend_on(place, type, bytes, revision, note) end

---Require that an entry keeps its revision, or stays absent, unless the key has been read before.
---@param place integer
---@param key string
---@param revision? integer
function Draft:read(place, key, revision) end

---Require that a lease holds.
---@param place integer
---@param job holt.Job The note of the condition.
---@param number integer
---@param fence integer
function Draft:lease(place, job, number, fence) end

---@param place integer|nil Nil guards every object that is written.
---@param fence integer
function Draft:fence(place, fence) end

---@param number integer From 1.
---@return integer|nil type
---@return table handle
---@return integer revision
---@return any note
function Draft:condition(number) end

---@param number integer The number of a condition that has failed.
---@return holt.TxnConflict
function Draft:conflict(number) end

---Whether it writes to the object with this name.
---@param name string
---@param key? string Only a write of this key counts. It is given as bytes.
---@param range? string Only a write under the prefix of this range counts. It comes from `conflict`.
---@return boolean
function Draft:has_write(name, key, range) end

---Look a key up among the writes. This, `set` and `put` raise the error of a codec.
---@param place integer
---@param box holt.Box
---@param key any
---@return string key_bytes
---@return boolean is_written
---@return any value Nil if it was removed.
function Draft:find(place, box, key) end

---@param place integer
---@return boolean is_cleared
---@return table<string, true>|nil keys Those that were set or removed, as bytes.
---@return table<string, any>|nil values
function Draft:writes(place) end

---@param place integer
---@param box holt.Box
---@param key any
---@param value any
---@param expiry? integer Milliseconds, or the fence of a lease.
---@param is_leased? boolean
function Draft:set(place, box, key, value, expiry, is_leased) end

---Replace the value with which the body has last set this key. Unlike `set`, it adds no operation.
---@param place integer
---@param box holt.Box
---@param key any
---@param value any
function Draft:rewrite(place, box, key, value) end

---Let the last operation, which sets an existing entry of a map without a time to live, leave the entry's expiry.
function Draft:keep_ttl() end

---@param place integer
---@param key string
---@param on_result? fun(is_done: boolean) For `settle`. The body must then not read the key again.
function Draft:remove(place, key, on_result) end

---@return integer count Of the operations so far.
function Draft:op_count() end

---Add an operation without a key.
---@param place integer
---@param op integer
---@param on_result? fun(is_done: boolean) For `settle`.
---@param value? string
---@param ... any Its numbers, then its texts. Missing ones are 0 and empty.
---@return integer id
function Draft:operate(place, op, on_result, value, ...) end

---Replace the first number of an operation.
---@param id integer
---@param number integer
function Draft:amend(id, number) end

---@param place integer
---@param box holt.Box
---@param item any
---@param op integer
---@param ... any As for `operate`.
---@return table receipt Filled by `settle`.
function Draft:put(place, box, item, op, ...) end

---Whether a put without an id follows the first so many operations.
---@param op_count integer
---@return boolean
function Draft:has_unnamed_put(op_count) end

---Give those puts ids that derive from their causes. A queue knows such an id only while it has the job.
---@param op_count integer
---@param cause string|nil For the puts that `causes` lacks.
---@param causes table<integer, string>|nil By the ids of their operations.
---@param canonical fun(queue: holt.Queue, body: string): string For a codec that is written in Lua.
---@return true|nil is_done Nil if a put has no cause. Then no put gets an id.
function Draft:name_puts(op_count, cause, causes, canonical) end

---Decide the trace context of the last put or push. The commit then makes no span for that job.
---@param context string|nil
function Draft:set_context(context) end

---The next object after `place` with puts whose context is not decided.
---@param place integer
---@return integer|nil place
---@return any handle
---@return integer count Of those puts.
function Draft:next_puts(place) end

---Decide the context of those puts.
---@param place integer
---@param context string|nil
function Draft:set_contexts(place, context) end

---@param class table The metatable of `t`.
---@param node holt.Node
---@param deadline number
---@return table|nil t It has the fields `draft`, `node` and `deadline`. Nil if the node is closed.
function Draft:begin(class, node, deadline) end

---Call `body(t)`, and pack its results, if it has any, into `t.results`.
---@param t table
---@param handler function As for `xpcall`.
---@param body function
---@return "puts"|"writes"|"checks"|"reads"|"raised" state With "puts" a write is a put. With "checks" it only requires a lease.
---@return any raised
function Draft:run(t, handler, body) end

---@param node holt.Node
---@param deadline number
---@return boolean|nil ok False: a condition does not hold.
---@return any detail The revision, the number of that condition, or the error.
---@return string? answer For `settle`, if that has anything to do.
function Draft:submit(node, deadline) end

---Fill the receipts, and call the functions of `operate`.
---@param answer string
function Draft:settle(answer) end
