---@meta holt.jobs
-- luacheck: ignore 241
-- Queues and their jobs. See docs/use/jobs.md.

---Items in order: take them with `pop`, or as jobs with `reserve` and `work`.
---@class holt.Queue: holt.Container
local Queue = {}

---What a queue tells, on every member.
---@alias holt.QueueEvent
---| "add" # (item) An item has become ready, also after a delay or for a retry.
---| "remove" # (item) A ready item was popped, reserved or canceled. `ack` and `clear` send none.
---| "empty" # () No item is ready any more. Leased and delayed jobs may remain.
---| "not_empty" # () An item is ready again.
---| "resync" # (missed) Listeners missed changes. `missed` is nil if unknown.
---| "destroy" # () The object was destroyed.
---| "close" # () This handle is closed.

---Append items atomically. For options such as a delay, use `put`. If the handle has `max_batch_bytes`, a large push takes several writes,
---and after a failure the first `err.done` items stay in the queue.
---@param ... any
---@return true|nil ok
---@return holt.Error? err no_quorum, unknown, timeout, closed, codec, wrong_kind, option_conflict, too_large
function Queue:push(...) end

---Remove and return the first item that has not expired; nil if there is none within `wait` seconds. See
---docs/run/reload.md#graceful-shutdown: A stop or reload waits for the task until its next `pop`, its end, or `drain_timeout` after this
---pop.
---@param options? { wait?: number, timeout?: number, fence?: integer }
---@return any item
---@return holt.Error? err no_quorum, unknown, timeout, closed, fenced
function Queue:pop(options) end

---The first item that has not expired, without taking it.
---@param options? holt.ReadOptions
---@return any item
---@return holt.Error? err no_quorum, timeout, closed
function Queue:peek(options) end

---Iterate over a snapshot of positions and items.
---@param options? holt.ReadOptions
---@return fun(): integer, any
function Queue:pairs(options) end

---Add a job, for `reserve` and `work`. Returns true and its number; or false and the number of an earlier job with the same `id`.
---@param item any
---@param options? holt.PutOptions|holt.WriteOptions|{ wait?: number } `wait`: seconds to wait for room under `max_jobs`.
---@return boolean|nil accepted
---@return integer|holt.Error number Or the error: full, no_quorum, unknown, timeout, closed.
function Queue:put(item, options) end

---Lease the next job; nil if there is none within `wait` seconds.
---@param options? { wait?: number, visibility?: number, worker?: string, timeout?: number } `worker` is a name for `queue:get`.
---@return holt.Job|nil job
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Queue:reserve(options) end

---Lease up to `count` ready jobs in one write: at most 10,000 jobs and 768 KiB. Waits for the first as `reserve` does.
---@param count integer
---@param options? { wait?: number, visibility?: number, worker?: string, timeout?: number } `worker` is a name for `queue:get`.
---@return holt.Job[]|nil jobs Empty if there is none.
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Queue:reserve_many(count, options) end

---Take over a lease that `job:detach` returned on any node. The job has no body, and its id is its number.
---@param lease string
---@return holt.Job|nil job
---@return holt.Error? err invalid
function Queue:attach(lease) end

---The name of this handle's dead letter queue; nil if jobs are tried forever.
---@param options? holt.ReadOptions
---@return string|nil name
---@return holt.Error? err no_quorum, timeout, closed
function Queue:dead_letter_queue(options) end

---@class holt.WorkOptions
---@field workers? integer Jobs that run at once. Default 1.
---@field visibility? number As for the queue.
---@field timeout? number As for the queue.

---Run `f(body, job)` for each job. If `f` returns, the job is done. If `f` raises an error, or returns `nil, err`, `false, reason` or a
---failed HTTP response, the job is tried again; a raised error is also an `error` event of the node. The options may follow the function.
---@param options? holt.WorkOptions
---@param f fun(body: any, job: holt.Job): ...
---@return holt.Workers
---@overload fun(self: holt.Queue, f: (fun(body: any, job: holt.Job): ...), options?: holt.WorkOptions): holt.Workers
function Queue:work(options, f) end

---The options that are stored with the queue.
---@param options? holt.ReadOptions
---@return holt.StoredQueueOptions|nil stored
---@return holt.Error? err no_quorum, timeout, closed
function Queue:options(options) end

---Change the named stored options in one step. Leased jobs keep their old options.
---@param changes holt.QueueChanges
---@param options? { timeout?: number, fence?: integer }
---@return true|nil ok
---@return holt.Error? err no_quorum, unknown, timeout, closed, fenced
function Queue:configure(changes, options) end

---@class holt.PauseOptions: holt.WriteOptions
---@field seconds? number The length of the pause. It never shortens a pause in progress.
---@field tenant? string Pause only the jobs of this tenant.

---Stop all reserving of jobs until `resume`, or for `seconds`.
---@param options? holt.PauseOptions|number A number means `seconds`.
---@return true|nil ok
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Queue:pause(options) end

---End a pause.
---@param options? holt.WriteOptions|{ tenant?: string } `tenant` resumes only this tenant.
---@return true|nil ok
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Queue:resume(options) end

---Move dead letters back to their original queues. Call it on the original queue or on the dead-letter queue. With `id`, only that job is
---moved.
---@param options? { from?: string|string[], id?: string|integer, timeout?: number, fence?: integer } `from`: the original queues.
---@return integer|nil count
---@return holt.Error? err no_quorum, unknown, timeout, closed, contended, fenced
function Queue:retry(options) end

---@class holt.JobReadOptions: holt.ReadOptions
---@field or_bytes? boolean A body that cannot be decoded is given as its bytes, instead of the error `codec`.

---@class holt.JobListOptions: holt.JobReadOptions
---@field state? holt.JobState|"failing"
---@field tenant? string Only the jobs of this tenant.
---@field prefix? string Only the jobs whose ids begin with this. A page may then be short or empty, and have `has_more`.

---@class holt.JobPageOptions: holt.JobListOptions
---@field after? string The `cursor` of the previous page.
---@field limit? integer At most this many jobs. Default 100.

---@class holt.JobPage
---@field jobs holt.JobInfo[]
---@field has_more boolean
---@field cursor? string The position after the last job. It is valid at every node, even after that job is gone.

---@class holt.CountOptions: holt.ReadOptions
---@field tenant? string Count only the jobs of this tenant.

---The number of the job that is first in line for a key; nil if the key has no job.
---@param key string
---@param options? holt.ReadOptions
---@return integer|nil number
---@return holt.Error? err no_quorum, timeout, closed
function Queue:first_of(key, options) end

---Seconds for which the queue still refuses an id; 0 for an unknown id.
---@param id string
---@param options? holt.ReadOptions
---@return number|nil seconds
---@return holt.Error? err no_quorum, timeout, closed
function Queue:remembers(id, options) end

---One job, in any state; nil if there is none. An id that was given to `put` also finds the job's dead letter.
---@param id string|integer Its id, or the number that `put` returned.
---@param options? holt.JobReadOptions
---@return holt.JobInfo|nil job
---@return holt.Error? err codec, no_quorum, timeout, closed
function Queue:get(id, options) end

---Iterate over a snapshot of the jobs, in the order of `put`, or with `state = "ready"` in the order of `pop`. Dead jobs are left out
---unless `state` asks for them. "failing" selects jobs whose last attempt failed.
---@param options? holt.JobListOptions
---@return fun(): holt.JobInfo|nil
function Queue:jobs(options) end

---One page of the list that `jobs` gives. Its cost does not depend on earlier pages, or on the jobs of other states and tenants.
---@param options? holt.JobPageOptions
---@return holt.JobPage|nil page
---@return holt.Error? err invalid, codec, no_quorum, timeout, closed
function Queue:page(options) end

---How many jobs are in each state, the age of the oldest, and the last error. Its cost does not depend on the number of jobs.
---@param options? holt.CountOptions
---@return holt.JobCounts|nil counts
---@return holt.Error? err no_quorum, timeout, closed
function Queue:counts(options) end

---@class holt.ResultOptions
---@field wait? number Seconds to wait for the end of a job. Default 0.
---@field linearizable? boolean See every write that was acknowledged anywhere before.
---@field timeout? number Seconds.

---Returns true and the result of a job, or false and why the job is dead, canceled or expired. The queue needs `keep`. See
---docs/use/jobs.md#results: A third result is "expired" for an expired job, or says why the result of a job that is done was not kept.
---Fails with `timeout` if the job has not ended, and with `not_found` if neither job nor result exists.
---@param id string|integer
---@param options? holt.ResultOptions
---@return boolean|nil is_done
---@return any result Or the error: timeout, not_found, no_quorum, closed
---@return string? detail
function Queue:result(id, options) end

---The outcomes of up to 1,000 jobs. The wait ends when any job has ended. After 1 MiB of results, further jobs show as pending.
---@param ids (string|integer)[]
---@param options? holt.ResultOptions
---@return holt.JobResult[]|nil results
---@return holt.Error? err no_quorum, timeout, closed
function Queue:results(ids, options) end

---Remove a job, in any state, and forget its id. False if there is none. A worker that has the job loses its lease. For a dead letter, its
---original queue also forgets the id, if this node may write there.
---@param id string|integer
---@param options? { keep_origin?: boolean, timeout?: number, fence?: integer } With `keep_origin` the original queue keeps the id.
---@return boolean|nil canceled
---@return holt.Error? err no_quorum, unknown, timeout, closed, fenced
function Queue:cancel(id, options) end

---End the delay or backoff of a job; it stays behind earlier jobs of its key. False if there is no such job, or it has no delay.
---@param id string|integer
---@param options? { timeout?: number, fence?: integer }
---@return boolean|nil promoted
---@return holt.Error? err no_quorum, unknown, timeout, closed, fenced
function Queue:promote(id, options) end

---Run `f` at each event `name`.
---@param name holt.QueueEvent
---@param f function
---@param options? { concurrency?: integer } By default a handle's listeners run sequentially.
---@return holt.Queue self
function Queue:on(name, f, options) end
