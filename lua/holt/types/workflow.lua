---@meta holt.workflow
-- luacheck: ignore 241
-- Workflows. See docs/use/workflows.md.

---@class holt.Node
local Node = {}

---@class holt.Txn
local Txn = {}

---@class holt.WorkflowOptions
---@field version? integer This code's version. A run keeps its starting version, and older code never executes it. Default 1.
---@field keep? number Seconds for which an ended run keeps its result and its id. Default 86400.
---@field archive? string|holt.Queue This queue gets each ended run and round as a job, whose body is an `ArchivedRun`.
---@field workers? integer Runs that this node works on at once. Waiting runs do not count. Default 16.
---@field strict? boolean Skipping a step that has started is a replay mismatch. With false it is only a warning. Default true.
---@field attempts? integer Failed attempts of a step until the run is stuck. Default: no limit.
---@field backoff? number|{ min?: number, max?: number } As for a queue.
---@field visibility? number As for a queue.
---@field timeout? number Seconds that one attempt of a step may take. Default: no limit.
---@field rate? number The most runs that start or continue per second.
---@field per_tenant? { workers?: integer, rate?: number } As for a queue.

---Get a workflow. With `f`, this node executes the workflow's runs by calling `f(w, input)`.
---@param name string Letters, digits, `_` and `-`.
---@param options? holt.WorkflowOptions
---@param f? fun(w: holt.Run, input: any): any, any
---@return holt.Workflow
---@overload fun(self: holt.Node, name: string, f: fun(w: holt.Run, input: any): any, any): holt.Workflow
function Node:workflow(name, options, f) end

---The counts of all workflows, in the order of their names.
---@param options? { timeout?: number }
---@return holt.RunCounts[]|nil
---@return holt.Error? err no_quorum, timeout, closed
function Node:workflows(options) end

---@class holt.RunCounts
---@field name string The workflow.
---@field running integer Runs that are with a worker, or ready for one.
---@field waiting integer Runs that wait for a time, a signal, a child, a job, their key or their next attempt.
---@field stuck integer Runs that wait for `retry` or `cancel`.
---@field failing integer Running and waiting runs whose last attempt has failed.

---@class holt.StartOptions
---@field delay? number As for `queue:put`.
---@field at? number As for `queue:put`.
---@field priority? integer As for `queue:put`.
---@field key? string Runs of one key run one after the other. A stuck run blocks the next only while it waits for compatible code.
---@field tenant? string As for `queue:put`. Children and jobs inherit it.
---@field key_seed? string The run's idempotency keys derive from this text and the workflow's name, instead of its id and start time.
---@field timeout? number Seconds to wait for the cluster.

---@class holt.SignalOptions
---@field id? string A signal is dropped if one of the run's last 100 signals had this id, so sending it again is safe.
---@field entry? holt.Entry In a journal's batch: the entry whose `time` is the signal's time. By default the oldest.
---@field timeout? number Seconds to wait for the cluster.

---@alias holt.RunState "running"|"waiting"|"stuck"|"done"|"failed"|"canceled"

---@class holt.RunSummary
---@field id string
---@field state holt.RunState
---@field tenant? string
---@field version? integer
---@field started number Seconds since 1970, as all times of a run.
---@field ended? number
---@field error? string Why it has failed, was canceled or is stuck; or the error of its last attempt.
---@field canceled_by? string Who has canceled it, such as "token ops" or "node n1": docs/run/audit.md. Lists of open runs do not have it.

---@alias holt.HoldKind "pause"|"limit"|"key"|"worker"|"code"|"quota"|"child"|"job"|"signal"|"time"|"backoff"|"stuck"|"outbox"|"journal"

---What an open run waits for.
---@class holt.RunHold
---@field kind holt.HoldKind
---@field text string The same in words.
---@field tenant? string The tenant that is paused.
---@field step? string The step that waits.
---@field target? string The workflow or queue of `id`, the outbox, or the journal.
---@field id? string The child, the job, or the run that has the key.

---@class holt.RunListOptions: holt.ReadOptions
---@field state? holt.RunState|"failing"|"ended" Without it, the open runs. `failing` selects runs whose last attempt failed.
---@field tenant? string Only the runs of this tenant.
---@field prefix? string Only the runs whose ids begin with this. A page of open runs may then be short or empty, and have `has_more`.
---@field since? number Only the runs that ended at this time or later. `since` and `before` sort by end time instead of id.
---@field before? number Only the runs that ended before this time.

---@class holt.RunPageOptions: holt.RunListOptions
---@field after? string The `cursor` of the previous page.
---@field limit? integer The most runs of the page, instead of 100.

---@class holt.RunPage
---@field runs holt.RunSummary[]
---@field has_more boolean
---@field cursor? string The position after the last run.

---@class holt.CancelOptions
---@field reason? string It becomes the run's error.
---@field force? boolean End the run at once: nothing is undone, and its children and jobs continue.
---@field timeout? number Seconds to wait for the cluster, for each run.

---@class holt.CancelSelection: holt.CancelOptions
---@field tenant? string Only the runs of this tenant.
---@field state? "open"|"running"|"waiting"|"stuck"|"failing" Only the runs in this state.

---@class holt.RetryOptions
---@field skip? string The name of a removed step to skip, or of a stuck wait to time out. A filter then matches only runs that have it.
---@field timeout? number Seconds to wait for the cluster, for each run.

---@class holt.RetrySelection: holt.RetryOptions
---@field tenant? string Only the runs of this tenant.
---@field state? "stuck"|"failing" `failing` starts the next attempt of runs in backoff now.

---@class holt.RunInfo: holt.RunSummary
---@field held_by? holt.RunHold Absent while a worker has the run, and after its end.
---@field key? string While the run is open.
---@field priority? integer While the run is open.
---@field is_trimmed? boolean The run has ended, and its input and steps were dropped to make room.
---@field reruns? integer How often it was run again.
---@field trace_id? string 32 hex digits. Absent if the run is in no trace.
---@field workflow string
---@field input any
---@field result? any
---@field attempts? integer The current step's attempts.
---@field is_canceled? boolean The run is open, and `cancel` was called.
---@field parent? { workflow: string, id: string }
---@field inbox { name: string, value: any, at: number }[] Signals that no wait has taken.
---@field steps holt.StepInfo[] In the order in which they began.
---@field attempted holt.AttemptedStep[] The steps, transactions and compensations that have started, even without a record.
---@field timeline holt.RunPhase[] How it spent its time, apart from the sleeps, waits, children and jobs in `steps`.

---@class holt.AttemptedStep
---@field name string Empty for the kind `function`.
---@field kind "step"|"txn"|"undo"|"each"|"function" With `function`, the errors were raised outside steps.
---@field began number When its first attempt began.
---@field attempts integer Including the successful one, and those whose worker died or stopped.
---@field error? string The first 200 bytes of its last error, also after a success.
---@field version? integer The code version of its last attempt.
---@field worker? string The node of its last attempt.

---@class holt.RunPhase
---`queued` waits for a worker. Five failed attempts are listed, and `retrying` sums up the rest.
---@field state "queued"|"working"|"backoff"|"stuck"|"retrying"
---@field step? string
---@field began number
---@field ended? number
---@field has_failed? boolean This attempt has failed.

---The body of a job in the queue of the option `archive`. Its steps have their values.
---@class holt.ArchivedRun: holt.RunInfo
---@field state "done"|"failed"|"canceled"|"again" With `again`, a round has ended, and the run goes on.
---@field round integer How often the run had called `w:again` before.
---@field reruns integer How often it was run again.
---@field is_trimmed? boolean The run did not fit into one write, so the job lacks its inbox and the values of its steps.

---@class holt.StepInfo
---@field name string
---@field kind "step"|"txn"|"sleep"|"wait"|"child"|"job"|"each"|"deadline"|"undo"
---@field began number
---@field ended? number
---@field value? any Its first result, while the run is open.
---@field error? string Why the child or job failed, the join timed out, or the transaction was aborted.
---@field due? number When the sleep ends, or the wait or join times out.
---@field signals? string[] What the wait is for.
---@field signal? string The signal that arrived.
---@field target? string The workflow of the child, or the queue of the job.
---@field id? string The child's or job's id.
---@field is_stuck? boolean The child is stuck.
---@field attempts? integer Of an ended job, including the successful one.
---@field last_error? string Up to 200 bytes of the error of that job's last failed attempt, or a note that the expired job may have run.
---@field counts? { begun: integer, done: integer, failed: integer, total?: integer } The items of `w:each`.

---What `node:workflow` returns.
---@class holt.Workflow
---@field name string
local Workflow = {}

---Start a run. False if a run with this id is open or kept.
---@param id string 1 to 255 bytes.
---@param input? any
---@param options? holt.StartOptions
---@return boolean|nil
---@return holt.Error? err too_large, full, no_quorum, unknown, timeout, closed
function Workflow:start(id, input, options) end

---Put a signal into the inbox of a run. False if the run has ended.
---@param id string
---@param name string
---@param value? any
---@param options? holt.SignalOptions
---@return boolean|nil
---@return holt.Error? err not_found, too_large, limit, full, no_quorum, unknown, timeout, closed
function Workflow:signal(id, name, value, options) end

---Tell a run to compensate and end. False if already ended. With a filter table instead of the id, returns how many runs it canceled.
---@param id string|holt.CancelSelection
---@param options? holt.CancelOptions
---@return boolean|integer|nil
---@return holt.Error? err not_found, no_quorum, unknown, timeout, closed
function Workflow:cancel(id, options) end

---Resume one stuck run, the runs that match a filter table, or by default all stuck runs. Returns how many.
---@param id? string|holt.RetrySelection
---@param options? holt.RetryOptions
---@return integer|nil
---@return holt.Error? err not_found, no_quorum, unknown, timeout, closed
function Workflow:retry(id, options) end

---Restart an ended run from its first step, with its input and with new idempotency keys. False if it is open.
---@param id string
---@param options? { timeout?: number }
---@return boolean|nil
---@return holt.Error? err not_found, full, no_quorum, unknown, timeout, closed
function Workflow:rerun(id, options) end

---Delete an ended run, its children, and what they have left in queues. False if no such run was kept. Fails with `locked` while the
---run, a child or a job is open. After any other error a part may be deleted: call it again.
---@param id string
---@param options? { timeout?: number }
---@return boolean|nil
---@return holt.Error? err locked, contended, no_quorum, unknown, timeout, closed
function Workflow:delete(id, options) end

---Returns true and the run's result, or false and why the run failed or was canceled. Fails with `timeout` if the run does not end within
---`wait` seconds.
---@param id string
---@param options? { wait?: number, linearizable?: boolean, timeout?: number }
---@return boolean|nil
---@return any value Or the error: not_found, stuck, no_quorum, timeout, closed.
function Workflow:result(id, options) end

---A run with its steps, or nil.
---@param id string
---@param options? holt.ReadOptions
---@return holt.RunInfo|nil
---@return holt.Error? err no_quorum, timeout, closed
function Workflow:get(id, options) end

---Iterate over runs, by state, tenant and the prefix of their ids; over ended runs also by time.
---@param options? holt.RunListOptions
---@return fun(): holt.RunSummary|nil
function Workflow:runs(options) end

---One page of the same list.
---@param options? holt.RunPageOptions
---@return holt.RunPage|nil
---@return holt.Error? err invalid, no_quorum, timeout, closed
function Workflow:page(options) end

---Stop workers from taking any runs, or the runs of `tenant`, until `resume` or for `seconds`.
---@param options? { tenant?: string, seconds?: number, timeout?: number }|number A number means `seconds`.
---@return true|nil
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Workflow:pause(options) end

---End the pause of the workflow, or of `tenant`.
---@param options? { tenant?: string, timeout?: number }
---@return true|nil
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Workflow:resume(options) end

---The options that are stored with the workflow: `attempts`, `backoff`, `visibility`, `timeout`, `rate` and `per_tenant`.
---@param options? holt.ReadOptions
---@return holt.StoredQueueOptions|nil
---@return holt.Error? err no_quorum, timeout, closed
function Workflow:options(options) end

---Change stored options for all workers. `false` removes an option.
---@param changes holt.QueueChanges
---@param options? { timeout?: number }
---@return true|nil
---@return holt.Error? err no_quorum, unknown, timeout, closed
function Workflow:configure(changes, options) end

---How many runs are open.
---@param options? holt.ReadOptions
---@return holt.RunCounts|nil
---@return holt.Error? err no_quorum, timeout, closed
function Workflow:counts(options) end

---Stop this node's workers, and wait until the steps in progress are recorded. False if already closed.
---@param options? { timeout?: number }
---@return boolean|nil
---@return holt.Error? err timeout
function Workflow:close(options) end

---The same as `workflow:start`, together with the writes of this transaction.
---@param workflow holt.Workflow
---@param id string
---@param input? any
---@param options? holt.StartOptions|{ entry?: holt.Entry } `entry`: in a journal's batch, the source of the idempotency keys.
---@return boolean
function Txn:start(workflow, id, input, options) end

---The same as `workflow:signal`. An error aborts the transaction.
---@param workflow holt.Workflow
---@param id string
---@param name string
---@param value? any
---@param options? holt.SignalOptions
---@return boolean
function Txn:signal(workflow, id, name, value, options) end

---The `w` of a workflow's function. Each call needs a name of 1 to 200 bytes, unique within the run.
---@class holt.Run
---@field id string
---@field version integer The workflow's `version` when the run began.
---@field tenant? string The `tenant` that the run was started with.
local Run = {}

---A child or a job, for `w:join`.
---@class holt.Branch
---@field id string
---@field is_taken? boolean Another run had the child's `id`, so no child was started.

---@class holt.BranchOptions
---@field delay? number As for `queue:put`.
---@field at? number As for `queue:put`.
---@field priority? integer As for `queue:put`.
---@field key? string As for `queue:put`.
---@field tenant? string Default: the run's tenant.

---@class holt.ChildOptions: holt.BranchOptions
---@field id? string The child's id. If a run with this id is open or kept, no child starts, and the join fails.

---@class holt.BranchJobOptions: holt.BranchOptions
---@field attempts? integer Replaces the queue's option for this job.
---@field backoff? number|{ min?: number, max?: number } Replaces the queue's option for this job.
---@field timeout? number Seconds from when the job is due until it is canceled, and has failed. It covers all attempts.
---@field expires? number Seconds from the put after which no attempt begins. The job has then failed.

---@class holt.JoinOptions
---@field timeout? number Seconds until the join returns `nil` and an error with the code `timeout`. The children and jobs continue.

---The options of `w:start` or `w:put` apply to each item. `timeout` cancels each late child or job.
---@class holt.EachOptions: holt.BranchJobOptions
---@field limit? integer Items that are open at once, up to 1000. Default 100.
---@field failures? number Items that may fail before the call fails. Default 0.
---@field collect? fun(t: holt.Txn, outcome: holt.ItemOutcome): ... Takes effect exactly once for each item that has ended.
---@field id? fun(item: any, index: integer): string For children only.
---@field key? string|fun(item: any, index: integer): string
---@field tenant? string|fun(item: any, index: integer): string

---@class holt.ItemOutcome
---@field index integer
---@field item any
---@field id string The child's or job's id.
---@field result? any
---@field error? string Why it has failed.
---@field may_have_run? true Its job has expired, but may have started.
---@field is_taken? boolean It has failed because another run had its id.
---@field lost? string Why the result of a job that is done is missing.

---@class holt.EachSummary
---@field done integer
---@field failed integer
---@field errors string[] The first ten.

---For one step, instead of the workflow's options. They may also follow the function.
---@class holt.StepOptions
---@field attempts? integer Failed attempts until the run is stuck.
---@field backoff? number|{ min?: number, max?: number } As for a queue.
---@field timeout? number Seconds that one attempt may take.

---What the function of a step gets, if it declares a parameter for it.
---@class holt.Step
---@field key string An idempotency key of 32 hex digits. It is the same for each attempt, and differs between steps, rounds and runs.
---@field attempt integer Counts from 1, and again from 1 after `workflow:retry`.

---Run `f(step)` at least once, record what it returns, and return that. An error, `nil, err` or a failed HTTP response causes a retry.
---@param name string
---@param options? holt.StepOptions
---@param f fun(step: holt.Step): ...
---@return any ...
---@overload fun(self: holt.Run, name: string, f: (fun(step: holt.Step): ...), options?: holt.StepOptions): ...
function Run:step(name, options, f) end

---Run a transaction exactly once, and return what its body returns. After `t:abort(err)` it returns `nil` and the text of `err`.
---After an error or `nil, err` nothing is written, and the transaction is retried.
---@param name string
---@param options? holt.StepOptions
---@param body fun(t: holt.Txn, step: holt.Step): ...
---@return any ...
---@overload fun(self: holt.Run, name: string, body: (fun(t: holt.Txn, step: holt.Step): ...), options?: holt.StepOptions): ...
function Run:txn(name, options, body) end

---Run `f(step)` as a step if the run fails or is canceled. The newest undo runs first. `f` may call `w:step`, `w:txn` and `w:job`.
---@param name string
---@param options? holt.StepOptions
---@param f fun(step: holt.Step): ...
---@overload fun(self: holt.Run, name: string, f: (fun(step: holt.Step): ...), options?: holt.StepOptions)
function Run:undo(name, options, f) end

---Wait this many seconds, or until `at`, in seconds since 1970.
---@param name string
---@param time number|{ at: number }
function Run:sleep(name, time) end

---Take the oldest of these signals from the inbox, or wait for one. Returns its name and value, or nil if none was sent by the deadline.
---@param name string
---@param signals? string|string[] Default: `name`.
---@param options? { timeout?: number, at?: number } The deadline, in seconds from now or since 1970. It may be in the past.
---@return string? signal
---@return any value
function Run:wait(name, signals, options) end

---Start a run of a workflow as a child.
---@param name string
---@param workflow holt.Workflow
---@param input? any
---@param options? holt.ChildOptions
---@return holt.Branch
function Run:start(name, workflow, input, options) end

---Put a job into a queue, for a worker in any language.
---@param name string
---@param queue holt.Queue
---@param body any
---@param options? holt.BranchJobOptions
---@return holt.Branch
function Run:put(name, queue, body, options) end

---Wait for a child or a job. Returns its result (`true` for none), or `nil` and why it failed. Given a table of branches, waits for all,
---and returns their results under the same keys. If any failed, returns `nil` and the first error, ordered by numeric key and then by
---branch name.
---@param branches holt.Branch|table<any, holt.Branch>
---@param options? holt.JoinOptions
---@return any result
---@return string|holt.Error|nil why
function Run:join(branches, options) end

---The same as `w:join(w:put(…))`.
---@param name string
---@param queue holt.Queue
---@param body any
---@param options? holt.BranchJobOptions
---@return any result
---@return string? why
function Run:job(name, queue, body, options) end

---Start a child or put a job for each item, and wait for all. Returns `nil` and why if more than `failures` items have failed.
---@param name string
---@param target holt.Workflow|holt.Queue
---@param items any[]|fun(cursor: any): any[]|nil, any A list, or a function that returns a page of items and the next page's cursor.
---@param options? holt.EachOptions
---@return holt.EachSummary|nil
---@return string? why
function Run:each(name, target, items, options) end

---Whether the run has recorded a call with this name. A replay sees all records, also those of calls that it has not reached yet.
---@param name string
---@return boolean
function Run:has(name) end

---Whether the call with this name may have started: it has a record, an attempt failed or lost its worker, or the run was canceled at it.
---@param name string
---@return boolean
function Run:began(name) end

---Restart the run as a new *round*, with this input and the current version. Records and undos are dropped; the inbox stays. Never returns.
---@param input? any
function Run:again(input) end
