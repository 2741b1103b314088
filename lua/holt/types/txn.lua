---@meta holt.txn
-- luacheck: ignore 241
-- Transactions. See docs/use/transactions.md.

---What the function of `node:txn` gets. Its functions raise their errors.
---@class holt.Txn
---@field revision? integer The revision of the commit; nil if the transaction only reads.
local Txn = {}

---The value of a key or field; without a key, the number of a counter.
---@param object holt.Map|holt.Record|holt.Counter
---@param key? any
---@return any value
function Txn:get(object, key) end

---The values of the keys or fields that exist, by key. A client reads them all in one round trip.
---@param object holt.Map|holt.Record
---@param keys any[]
---@return table values
function Txn:get_all(object, keys) end

---Add to a counter. This never conflicts with other writers. An overflow fails with `too_large`.
---@param counter holt.Counter
---@param amount? integer Default 1.
function Txn:add(counter, amount) end

---The entry of a key, or nil. An entry that this transaction has written has no revision yet.
---@param object holt.Map|holt.Record
---@param key any
---@return { key: any, value: any, revision?: integer }|nil
function Txn:entry(object, key) end

---Require that the stored entry has this revision; false requires that it is absent. Otherwise the transaction fails with `contended` at
---once.
---@param object holt.Map|holt.Record
---@param key any
---@param revision integer|false
function Txn:expect(object, key, revision) end

---Set a key or field; or a counter: `t:set(counter, number)`.
---@param object holt.Map|holt.Record|holt.Counter
---@param key any
---@param value? any
---@param options? { ttl?: number, lease?: holt.Lock|holt.Node, keep_ttl?: boolean }
function Txn:set(object, key, value, options) end

---Set a key or field that is absent. Returns true, or false and the current value.
---@param object holt.Map|holt.Record
---@param key any
---@param value any
---@param options? { ttl?: number, lease?: holt.Lock|holt.Node }
---@return boolean done
---@return any found
function Txn:insert(object, key, value, options) end

---Remove a key or field. Returns true and the old value, or false if it was absent.
---@param object holt.Map|holt.Record
---@param key any
---@return boolean done
---@return any removed
function Txn:remove(object, key) end

---Remove a key or field without reading it, so other writers of the key do not make the body run again.
---@param object holt.Map|holt.Record
---@param key any
function Txn:discard(object, key) end

---Iterate over keys and values, or positions and items. `prefix`, `after` and `limit` select keys as in `map:pairs`; the transaction then
---conflicts only with changes in that range. A queue takes no options.
---@param object holt.Map|holt.Record|holt.Queue
---@param options? { prefix?: string, after?: any, limit?: integer }
---@return fun(): any, any
function Txn:pairs(object, options) end

---How many entries, fields or items there are.
---@param object holt.Map|holt.Record|holt.Queue
---@return integer
function Txn:size(object) end

---Empty the object.
---@param object holt.Map|holt.Record|holt.Queue
function Txn:clear(object) end

---Append items to a queue.
---@param queue holt.Queue
---@param ... any
function Txn:push(queue, ...) end

---Add a job to a queue, as `queue:put` does. This transaction does not see the job. The commit fills the returned table; for a duplicate,
---it names the earlier job.
---
---Together with `t:ack`, or in `w:txn` or `collect`, a job without `id` is a [follow-up job](../use/jobs.md#follow-up-jobs): it gets the
---same id and `unique_key` if a restore repeats the transaction.
---@param queue holt.Queue
---@param item any
---@param options? holt.PutOptions|{ entry?: holt.Entry } `entry`: in a journal's batch, the entry that causes this job.
---@return { id?: string, number?: integer, is_duplicate?: boolean } receipt
function Txn:put(queue, item, options) end

---Remove a job, or its dead letter. This transaction does not see the effect.
---@param queue holt.Queue
---@param id string|integer
---@return { is_done?: boolean } receipt A table in which the commit sets `is_done`: false if there is no such job.
function Txn:cancel(queue, id) end

---End the delay of a job. This transaction does not see the effect.
---@param queue holt.Queue
---@param id string|integer
---@return { is_done?: boolean } receipt A table in which the commit sets `is_done`: false if no such job has a delay.
function Txn:promote(queue, id) end

---Leave the body: nothing is written, and `node:txn` returns `nil, err`.
---@param err any
function Txn:abort(err) end

---Acknowledge a job with the writes of this transaction, which therefore happen exactly once. If the lease is lost, the transaction fails
---with `timeout`.
---
---A journal's consumer group acknowledges its entry, or a batch's list of entries, in the same way. The transaction fails with `exists` if
---an entry is already acknowledged, and with `fenced` if another member has taken over.
---@param job holt.Job|holt.Entry|holt.Entry[]
---@param options? { result?: any }
function Txn:ack(job, options) end

---`job:snooze` within the transaction.
---@param job holt.Job
---@param time number|{ at: number, at_most?: number }
function Txn:snooze(job, time) end

---Commit only if the job's lease holds, and forget its failed attempts: `attempts` is 1 again, and `error` nil. The lease stays.
---@param job holt.Job
function Txn:progress(job) end

---`job:fail` within the transaction.
---@param job holt.Job
---@param why? any
function Txn:fail(job, why) end

---`job:nack` within the transaction.
---@param job holt.Job
---@param options? { delay?: number, error?: any }
function Txn:nack(job, options) end

---`job:extend` within the transaction.
---@param job holt.Job
---@param seconds? number
function Txn:extend(job, seconds) end

---Guard one object with a fence. The option `fence` guards every object that the transaction writes.
---@param object holt.Map|holt.Record|holt.Queue|holt.Counter
---@param fence integer
function Txn:fence(object, fence) end

---The first item of a queue, without taking it.
---@param queue holt.Queue
---@return any item
function Txn:peek(queue) end

---Remove and return a queue's first item.
---@param queue holt.Queue
---@return any item
function Txn:pop(queue) end
