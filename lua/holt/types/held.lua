---@meta holt.held
-- luacheck: ignore 241
-- Jobs, locks, counters and watches. See docs/use/jobs.md, docs/use/locks.md and docs/use/maps.md.

---An item of a queue that is leased to this node.
---@class holt.Job
---@field body any The value that was put.
---@field id string The `id` of `queue:put`, else its number as a string.
---@field unique_key string For other systems: 32 hexadecimal digits, the same at each attempt, and unlike those of any other job.
---@field expires_at number|nil The time of day from which no further attempt begins.
---@field trace_id string|nil The trace that it belongs to, if its put was traced.
---@field key string|nil Jobs of one key run one at a time, in order.
---@field tenant string|nil As given to `queue:put`.
---@field number integer What `queue:put` returned.
---@field fence integer Rises with each lease. Pass it to writes, so that earlier workers' writes are refused.
---@field attempts integer Attempts so far, including this attempt.
---@field error string|nil Why the last attempt failed.
---@field traceback string|nil Where it failed.
---@field from string|nil A dead letter's original queue.
---@field ends number The `holt.now()` until which the lease is certainly valid.
local Job = {}

---Whether the lease has not expired, and this node knows of no cancel.
---@return boolean
function Job:is_held() end

---Report that the job is done, which removes it. Fails with `timeout` if the lease has expired. See docs/use/jobs.md#results: A queue with
---`keep` stores `result`, unless it cannot be encoded or exceeds 256 KiB; that gets a warning.
---@param options? { result?: any, timeout?: number }
---@return true|nil ok
---@return holt.Error? err timeout, no_quorum, unknown, closed, full
function Job:ack(options) end

---Postpone the job, without counting this attempt. `work` then ignores what its function returns. With `time.at`, `at_most` limits the wait
---to that many seconds, in case clocks are set back.
---@param time number|{ at: number, at_most?: number } Seconds, or a time of day as for `put`. `math.huge`: until the job is promoted.
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err timeout, no_quorum, unknown, closed
function Job:snooze(time, options) end

---Make the job a dead letter now, by default in NAME.dead. `work` then ignores what its function returns.
---@param why? any
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err timeout, no_quorum, unknown, closed, wrong_kind, option_conflict
function Job:fail(why, options) end

---Report a failure: the job is tried again after `delay` seconds, by default after the queue's `backoff`. After its last attempt it becomes
---a dead letter.
---@param options? { delay?: number, error?: any, timeout?: number }
---@return true|nil ok
---@return holt.Error? err timeout, no_quorum, unknown, closed
function Job:nack(options) end

---Let the lease expire in `seconds`. `queue:work` does this by itself.
---@param seconds? number Default: the queue's `visibility`.
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err timeout, no_quorum, unknown, closed
function Job:extend(seconds, options) end

---Give the job back unprocessed: it is ready at once, and this attempt does not count.
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err timeout, no_quorum, unknown, closed
function Job:give_back(options) end

---Whether the lease still holds. This asks the cluster, costs a log entry, and changes nothing.
---@param options? { timeout?: number }
---@return boolean|nil holds
---@return holt.Error? err timeout, no_quorum, unknown, closed
function Job:confirm(options) end

---Leave the job to another process: a stop or a reload of this node does not give it back. Not for jobs of `queue:work`.
---@return string lease The lease, for `queue:attach` at any node, and for the HTTP API.
function Job:detach() end

---The state of a job.
---@alias holt.JobState
---| "ready" # A worker may take it.
---| "leased" # A worker has it.
---| "delayed" # Its time, or that of its next attempt, has not come.
---| "waiting" # It is behind an earlier job of its key.
---| "dead" # It has used up its attempts, and is a dead letter in another queue.

---One attempt of a job.
---@class holt.Attempt
---@field node string|nil The member or client that reserved the job.
---@field worker string|nil The option `worker` of that reserve.
---@field started number Seconds since 1970. Any later downtime of the cluster is added.
---@field duration number Seconds; so far, if it is in progress.
---@field error string|nil The first 200 bytes of why it failed.

---How a job has ended, from `queue:results`.
---@class holt.JobResult
---@field id string|integer As it was asked for.
---@field state "done"|"failed"|"pending"|"unknown" "failed": dead, canceled or expired. "unknown": there is neither job nor result.
---@field result any
---@field error string|nil Why it has failed; or why a job that is done has lost its result.
---@field reason "expired"|nil Set if the job has failed because it expired.
---@field may_have_run true|nil Set if the job has expired, but a worker may have started it before.

---What `queue:counts` gives. With `tenant`, it has only the counts by state, `failing`, `is_paused`, `resumes_in` and `is_queue_paused`.
---@class holt.JobCounts
---@field name? string Only in `node:status()` and `node:queues()`.
---@field letters? table<string, integer> Only in `node:queues()`: how many dead letters it holds, by the queue that they came from.
---@field ready integer
---@field leased integer
---@field delayed integer
---@field waiting integer
---@field dead integer Its dead letters, in any queue.
---@field failing integer Jobs whose last attempt failed, and that get another attempt. Each also counts in its state.
---@field failures integer Failed attempts. This member counts them from when it loaded or cleared the queue.
---@field finished? integer Jobs that were acknowledged or popped, since this member started or got a snapshot.
---@field waits? { count: integer, seconds: number } Jobs taken, and their total time in the state ready. Counted like `finished`.
---@field runs? { count: integer, seconds: number } Ended leases, and their total duration. Counted like `finished`.
---@field max_jobs? integer The stored option.
---@field refusals? integer With `max_jobs`: the writes that the limit has refused since this member loaded the queue.
---@field unattended? number Seconds for which jobs have been free to take, while no worker in the cluster took or held one.
---@field idle_workers? integer Workers that wait for a job at this member or its clients. Only in a member's `status()` and `queues()`.
---@field oldest number The highest `age` of a job in the queue, to within a second; 0 if none has one.
---@field oldest_ready? number Only in the queue of a workflow: the longest time for which a run has been ready.
---@field last_error string|nil Why the last failed attempt failed.
---@field is_paused boolean
---@field resumes_in number|nil Seconds until the pause ends by itself.
---@field paused_tenants? string[] The names of up to 20 paused tenants; nil if there is none. Not in `node:status()`.
---@field paused_tenant_count? integer How many tenants are paused; nil if there is none.
---@field is_queue_paused? true Only for one tenant: the whole queue is paused.

---What `queue:work` returns.
---@class holt.Workers
local Workers = {}

---Take no further jobs, and wait for the running jobs. False if already closed.
---@param options? { timeout?: number } The jobs go on after a timeout. Default: no limit.
---@return boolean|nil
---@return holt.Error? err timeout
function Workers:close(options) end

---Take no job at this node for this many seconds. It never shortens a pause.
---@param seconds number|{ seconds: number }
function Workers:pause(seconds) end

---@class holt.LockOptions
---@field wait? number Seconds to wait for the lock. Default 0.
---@field ttl? number Seconds until the lock is free if this node dies. Default 10.
---By default, losing the lock cancels the task that took it, and an error in that task releases the lock. `false` turns both off. With
---`true`, the task is also canceled when the node closes, and no cancellation is logged.
---@field cancel? boolean
---@field try? boolean If the lock is not acquired, return `nil, err`. By default the error is raised.
---@field timeout? number Seconds.

---What a lock tells.
---@alias holt.LockEvent
---| "lost" # (err) The lock is lost, and another node may hold it.

---A lock or a permit of a semaphore that this node holds.
---@class holt.Lock
---@field name string
---@field fence integer Rises with each holder. Pass it to writes, so that earlier holders' writes are refused.
---@field ends number The `holt.now()` until which the lock is certainly held.
local Lock = {}

---Whether the lock is certainly still held.
---@return boolean
function Lock:is_held() end

---Run `f` at the event.
---@param name holt.LockEvent
---@param f fun(err: holt.Error)
---@return holt.Lock self
function Lock:on(name, f) end

---Release the lock. `<close>` does this too. False if it was already lost or released.
---@param options? { timeout?: number }
---@return boolean|nil
---@return holt.Error? err no_quorum, unknown, timeout
function Lock:close(options) end

---Stop renewing the lock without releasing it: another process holds it from now on, until its `ttl` is over.
---@return string lease The lease, for `node:extend_lock` and `node:release_lock` at any node, and for the HTTP API.
function Lock:detach() end

---A change of a map.
---@class holt.Change
---@field type "insert"|"update"|"remove"|"expire"|"clear"|"reset"
---@field key any nil with "clear" and "reset".
---@field value any The new value.
---@field old any The value before; nil when a watch with `resync` has skipped changes.
---@field revision integer The revision of the write. All changes of a transaction share it.

---What `map:watch` returns. Calling it waits for the next change, and returns nil at the end.
---@class holt.Watch
---@field revision integer All changes up to this revision were returned. Pass it as `since` to continue on any member.
---@operator call: holt.Change|nil
local Watch = {}

---End the watch, and a loop over it. False if already ended.
---@return boolean
function Watch:close() end

---What a counter tells, on every member.
---@alias holt.CounterEvent
---| "update" # (sum) The number has changed.
---| "resync" # (missed) Listeners missed changes. `missed` is nil if unknown.
---| "destroy" # () The object was destroyed.
---| "close" # () This handle is closed.

---A whole number that all members can add to.
---@class holt.Counter: holt.Shared
local Counter = {}

---Add a whole number, and return the sum. The sum must fit into 64 bits.
---@param amount? integer Default 1.
---@param options? holt.WriteOptions
---@return integer|nil sum
---@return holt.Error? err too_large, no_quorum, unknown, timeout, closed
function Counter:add(amount, options) end

---Set the number, and return the old number.
---@param value integer
---@param options? holt.WriteOptions
---@return integer|nil old
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Counter:set(value, options) end

---The number.
---@param options? holt.ReadOptions
---@return integer|nil sum
---@return holt.Error? err no_quorum, timeout, closed
function Counter:get(options) end

---The counter as plain values: `kind`, `name`, `revision` and `number`.
---@param options? holt.ReadOptions
---@return table|nil content
---@return holt.Error? err no_quorum, timeout, closed
function Counter:export(options) end

---Set the number to what `export` returned. Listeners are told only with `events = true`.
---@param given table
---@param options? { events?: boolean, timeout?: number, fence?: integer }
---@return true|nil ok
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Counter:import(given, options) end

---Run `f` at each such event.
---@param name holt.CounterEvent
---@param f function
---@param options? { concurrency?: integer } By default a handle's listeners run sequentially.
---@return holt.Counter self
function Counter:on(name, f, options) end
