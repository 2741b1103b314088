---@meta holt.jobs
-- luacheck: ignore 241
-- Queues and their jobs. See docs/use/jobs.md.

---A handle stores those from `visibility` on with the queue. The stored ones hold for each option that a handle does not name; for
---`rate` and `per_tenant` they always hold.
---@class holt.QueueOptions
---@field codec? string|table As of a map.
---@field request_timeout? number Seconds that an operation waits. Default: the option of the node.
---@field max_batch_bytes? integer Split a `push` of many items into writes of about so many bytes.
---@field events_max? integer Changes that wait for slow listeners; beyond that, `resync` tells. Default 100000.
---@field visibility? number Seconds for which a job is leased. Default 30.
---@field timeout? number Seconds after which the function of a worker is canceled, and its attempt has failed. Default: no limit.
---@field attempts? integer A job that failed so many times becomes a dead letter. Default: no limit.
---@field backoff? number|{ min?: number, max?: number } Seconds before the next attempt; they double each time, from min (1) to max (300).
---@field dead? string The queue for dead letters. Default, with `attempts`: NAME.dead.
---@field rate? number No second has more reserved jobs, rounded up, over all workers. About 96 % of it is sustained.
---@field remember? number Seconds for which an id is remembered after its `put`; also as long as its job exists. Default 86400.
---@field keep? number Seconds for which a finished job keeps its result. Default: it keeps none.
---@field per_tenant? { workers?: integer, rate?: number } The most leased jobs of each tenant, and its most jobs in a second.

---The options of a queue that are stored with it. One that is absent has its default.
---@class holt.StoredQueueOptions
---@field visibility? number
---@field timeout? number
---@field attempts? integer
---@field backoff? { min: number, max: number }
---@field dead? string
---@field rate? number
---@field remember? number
---@field keep? number
---@field per_tenant? { workers?: integer, rate?: number }

---New values for stored options; `false` removes one.
---@class holt.QueueChanges
---@field visibility? number|false
---@field timeout? number|false
---@field attempts? integer|false
---@field backoff? number|{ min?: number, max?: number }|false Both ends are set together.
---@field dead? string|false
---@field rate? number|false
---@field remember? number|false
---@field keep? number|false
---@field per_tenant? { workers?: integer|false, rate?: number|false }|false A field that is not named stays.

---@class holt.PutOptions
---@field delay? number Run the job after so many seconds.
---@field at? number Run the job at this time of day, as `os.time()` gives it, by the leader's wall clock. Ignored beside `delay`.
---@field priority? integer From -100 to 100; the highest go first. Default 0.
---@field key? string Jobs of one key run one at a time, in order: a delayed job blocks the later ones.
---@field tenant? string Whose job it is, in 1 to 255 bytes. Within a priority, tenants take turns.
---@field id? string A second job with this id is refused.
---@field remember? number Seconds for which the id is remembered. Default: the option of the queue.
---@field reply? holt.Queue|string Gets `{ queue, id, state, result, error }` when the job ends. Its codec is MessagePack.

---Items in order: take them with `pop`, or as jobs with `reserve` and `work`.
---@class holt.Queue: holt.Container
local Queue = {}

---What a queue tells, on every member.
---@alias holt.QueueEvent
---| "add" # (item) A new item.
---| "remove" # (item) An item is gone.
---| "empty" # () The last item is gone.
---| "not_empty" # () There are items again.
---| "resync" # (missed) Listeners missed changes. `missed` is nil if the number is not known.
---| "destroy" # () The object was removed from the cluster.
---| "close" # () This handle is closed.

---Append items, all at one moment. It takes no options: a table at the end is an item, too.
---@param ... any
---@return true|nil ok
---@return holt.Error? err no_quorum, unknown, timeout, closed, codec, wrong_kind, option_conflict, too_large
function Queue:push(...) end

---Take the first item; nil if there is none within `wait` seconds.
---@param options? { wait?: number, timeout?: number }
---@return any item
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Queue:pop(options) end

---The first item, which stays.
---@param options? holt.ReadOptions
---@return any item
---@return holt.Error? err no_quorum, timeout, closed
function Queue:peek(options) end

---Iterate over places and items, all of one moment.
---@param options? holt.ReadOptions
---@return fun(): integer, any
function Queue:pairs(options) end

---Add a job, for `reserve` and `work`. Returns true and its number; or false and the number of an earlier job with the same `id`. `delay`
---or `at` set when it is due; jobs of one `key` run one at a time, in order.
---@param item any
---@param options? holt.PutOptions|holt.WriteOptions
---@return boolean|nil accepted
---@return integer|holt.Error number
function Queue:put(item, options) end

---Lease the next job; nil if there is none within `wait` seconds.
---@param options? { wait?: number, visibility?: number, worker?: string, timeout?: number } `worker`: a name that `get` shows.
---@return holt.Job|nil job
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Queue:reserve(options) end

---Lease up to `count` jobs: the first as `reserve` does, and in one more step those that are ready, up to 512 KiB of them.
---@param count integer
---@param options? { wait?: number, visibility?: number, worker?: string, timeout?: number } `worker`: a name that `get` shows.
---@return holt.Job[]|nil jobs Empty if there is none.
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Queue:reserve_many(count, options) end

---The job of a lease that `job:detach` gave at any node, to finish it here. It has no body, and its number as its id.
---@param lease string
---@return holt.Job|nil job
---@return holt.Error? err invalid
function Queue:attach(lease) end

---The name of the queue that takes the dead letters of this handle's jobs; nil if they are tried forever.
---@return string|nil name
function Queue:dead_letter_queue() end

---@class holt.WorkOptions
---@field workers? integer So many jobs at once. Default 1.
---@field visibility? number As of the queue.
---@field timeout? number As of the queue.

---Run `f(body, job)` for each job. If it returns, the job is done; if it returns `nil, err` or raises an error, the job is tried again.
---What it raises is an `error` event of the node, or a line in the log. The options may also follow the function.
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

---Change stored options, all in one step; the others stay. Leases that have begun keep their options.
---@param changes holt.QueueChanges
---@param options? { timeout?: number }
---@return true|nil ok
---@return holt.Error? err no_quorum, unknown, timeout, closed, wrong_version
function Queue:configure(changes, options) end

---@class holt.PauseOptions: holt.WriteOptions
---@field seconds? number The pause ends by itself after so long. A longer pause that is under way stays, also one without an end.
---@field tenant? string Pause only the jobs of this tenant.

---Let no member reserve jobs until `resume`, or for some `seconds`.
---@param options? holt.PauseOptions
---@return true|nil ok
---@return holt.Error? err no_quorum, unknown, timeout, closed, wrong_version
function Queue:pause(options) end

---Let members reserve jobs again.
---@param options? holt.WriteOptions|{ tenant?: string } `tenant`: end the pause of this tenant, and not that of the queue.
---@return true|nil ok
---@return holt.Error? err no_quorum, unknown, timeout, closed, wrong_version
function Queue:resume(options) end

---Of a queue of dead letters: put them back into the queues that they came from. With `id` only that letter, which `get` would find:
---it may also be a dead letter from this queue.
---@param options? { from?: string|string[], id?: string|integer, timeout?: number } `from`: only those of these queues.
---@return integer|nil count
---@return holt.Error? err no_quorum, unknown, timeout, closed, contended
function Queue:retry(options) end

---@class holt.JobReadOptions: holt.ReadOptions
---@field or_bytes? boolean A body that cannot be decoded is given as its bytes, in place of the error `codec`.

---@class holt.JobListOptions: holt.JobReadOptions
---@field state? holt.JobState|"failing"

---@class holt.CountOptions: holt.ReadOptions
---@field tenant? string Count only the jobs of this tenant.

---The number of the job that is first in line for a key; nil if the key has no job.
---@param key string
---@return integer|nil number
---@return holt.Error? err no_quorum, timeout, closed
function Queue:first_of(key) end

---For how many more seconds the queue refuses an id; 0 if it does not know the id.
---@param id string
---@return number|nil seconds
---@return holt.Error? err no_quorum, timeout, closed
function Queue:remembers(id) end

---One job, in any state; nil if there is none. An id that was given to `put` also finds the job's dead letter.
---@param id string|integer Its id, or the number that `put` returned.
---@param options? holt.JobReadOptions
---@return holt.JobInfo|nil job
---@return holt.Error? err codec, no_quorum, timeout, closed
function Queue:get(id, options) end

---For each job, as they were when the loop began, in the order in which they were put; with `state = "ready"` in the order in which
---`pop` takes them. Without `state`: all but the dead ones. "failing" gives those whose last attempt failed, in any state.
---@param options? holt.JobListOptions
---@return fun(): holt.JobInfo|nil
function Queue:jobs(options) end

---How many jobs are in each state, the age of the oldest, and the last error. Its cost does not depend on the number of jobs.
---@param options? holt.CountOptions
---@return holt.JobCounts|nil counts
---@return holt.Error? err no_quorum, timeout, closed
function Queue:counts(options) end

---@class holt.ResultOptions: holt.ReadOptions
---@field wait? number Seconds to wait for the end of a job. Default 0.

---How a job of a queue with `keep` has ended: true and its result; or false and why it is dead or canceled. `timeout`: it has not
---ended. `not_found`: there is neither the job nor its result.
---@param id string|integer As of `get`.
---@param options? holt.ResultOptions
---@return boolean|nil is_done
---@return any result Or why it has failed, or the error: timeout, not_found, no_quorum, closed, wrong_version
---@return string? lost Why a job that is done has lost its result.
function Queue:result(id, options) end

---The same for up to 1,000 jobs. The wait ends as soon as one of them is not pending. Those beyond 1 MiB of results count as pending.
---@param ids (string|integer)[]
---@param options? holt.ResultOptions
---@return holt.JobResult[]|nil results
---@return holt.Error? err no_quorum, timeout, closed
function Queue:results(ids, options) end

---Remove a job, in any state, and forget its id. False if there is none. If a worker has the job, it loses its lease. The id of a dead
---letter is free in its original queue again, unless this node may not write to that.
---@param id string|integer As of `get`.
---@param options? { keep_origin?: boolean, timeout?: number } `keep_origin`: the original queue goes on remembering a letter's id.
---@return boolean|nil canceled
---@return holt.Error? err no_quorum, unknown, timeout, closed, wrong_version
function Queue:cancel(id, options) end

---End the delay or back-off of a job; it stays behind earlier jobs of its key. False if there is no such job, or it has no delay.
---@param id string|integer As of `get`.
---@param options? { timeout?: number }
---@return boolean|nil promoted
---@return holt.Error? err no_quorum, unknown, timeout, closed, wrong_version
function Queue:promote(id, options) end

---Run `f` at each event of this name.
---@param name holt.QueueEvent
---@param f function
---@return holt.Queue self
function Queue:on(name, f) end
