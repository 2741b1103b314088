--- One job: an item of a queue while it is leased to this node.
--
-- A job that is canceled while it runs keeps its key until its holder *lets go*: any ack or nack does that, though it is refused.
-- A holder that has learnt of the end in another way sets `must_let_go`, and sends a nack when its work has stopped.
-- @module holt.jobs.job
local arguments = require("holt.util.arguments")
local backoff = require("holt.util.backoff")
local branches = require("holt.script.branches")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local errors = require("holt.errors")
local failures = require("holt.jobs.failures")
local leases = require("holt.objects.lease")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local quota = require("holt.cluster.quota")
local show = require("holt.util.show")
local slips = require("holt.jobs.slips")
local spans = require("holt.jobs.spans")
local trace = require("holt.trace")
local txn_leases = require("holt.objects.txn.leases")

local M = {}

local by_task = txn_leases.by_task -- The job that each task of `queue:work` is doing.

local OP = object.ops("queue")
local BY_BACKOFF, UNTRIED = core.constants.nack.backoff, core.constants.nack.untried
local ERROR_MAX, TRACEBACK_MAX = 4000, 16000
local RESULT_MAX, NAME_MAX = core.constants.limit.result, 255 -- bytes
local NOT_KEPT = "the result was not kept: "
local RESULT_AT = #"\x81\xa6result" + 1 -- in the MessagePack of { result = … }
local HOLD_MIN, HOLD_MAX = 0.05, 2 -- seconds between two acknowledgements in a full state
local WAIT_RULES = { timeout = { "seconds" } }
local ACK_RULES = { result = { "any" }, timeout = { "seconds" }, fence = { "integer", min = 1 } }
local SNOOZE_RULES = { at = { "seconds" }, at_most = { "seconds" } }
local NACK_RULES = { delay = { "seconds" }, error = { "any" }, timeout = { "seconds" } }

M.ms = object.ms

---No lease has this fence, so the cluster refuses a command with it.
M.NO_FENCE = math.maxinteger

---@type table<holt.Job, true> The jobs that a client has detached or attached. They are not among the leases of their handles.
local detached = setmetatable({}, { __mode = "k" })

local function note_detached(job)
  if not job.queue.node.backend.reads_locally then
    detached[job] = true
  end
end

---@class holt.Job
---@field queue any The handle that has leased it.
---@field trace_context? string
---@field has_owner_key? boolean Its `unique_key` comes from its owner, such as a workflow's run.
---@field package reported_failure any What its holder has last given to `nack` or `fail`, for its span.
---@field package not_kept? string Why its worker, which uses the API, cannot send its result.
---@field package is_given_up? boolean That report was `fail`.
---@field package attempt_span? holt.InnerSpan Of a job that was reserved by hand, if its trace is sampled.
---@field package lease_error? holt.Error Its holder has learned that the lease is lost.
local Job = {}
Job.__index = Job

-- As nil, this field would let a request go out without a key.
setmetatable(Job, {
  __index = function(_, name)
    if name == "idempotency_key" then
      error("a job has no idempotency_key; give job.unique_key to other systems, or use job.id within one queue", 2)
    end
  end,
})

-- Each attempt reads these fields. If they were absent, each read would call the function above.
Job.txn_error = false ---@type any
Job.barrier_error = false ---@type any
Job.failed_txn = false ---@type any

local function lost(job)
  local _, err = object.fail(job.queue, "timeout", "job %s: its lease is over; another worker may have the job, or it was canceled", job.id)
  err.is_lost = true
  return nil, err
end

local function lose(job)
  local _, err = lost(job)
  job.lease_error = err
  if job.attempt_span then
    spans.end_reserved(job)
  end
  return nil, err
end

local function finished(job, done)
  job.is_over = true
  job.queue.leases[job] = nil
  if not done then
    return lose(job)
  elseif trace.is_on and job.attempt_span then
    spans.end_reserved(job)
  end
  return true
end

local function acknowledged(job, done)
  if done then
    job.is_acknowledged = true
  end
  return finished(job, done)
end

-- The job stays among the leases of its handle, so that the end of its scope lets go of it.
local function found_lost(job)
  if not job.is_over then
    job.is_over, job.must_let_go = true, true
    return lose(job)
  end
  return lost(job)
end

---The cluster has ended the lease before its time.
---@param job holt.Job
function M.revoke(job)
  job.is_revoked = true
  found_lost(job)
end

---The cluster that gave the lease was restored or replaced. Another job may have its number and fence, so they are not sent again.
---@param job holt.Job
function M.void(job)
  job.is_void, job.must_let_go = true, false
  if not job.is_over then
    job.is_over, job.is_revoked = true, true
    lose(job)
  end
end

---@param node holt.Node
function M.void_detached(node)
  for job in pairs(detached) do
    if job.queue.node == node then
      M.void(job)
    end
  end
end

---Whether the holder may have ended the lease itself, by a command whose outcome is unknown.
---@param job table
---@return boolean
function M.may_have_ended(job)
  if job.txn_error and job.txn_error.outcome then
    return true
  end
  return job.may_be_reported == true
end

---The work on a job whose lease is lost has stopped: free its key. If that fails, the key is free when the lease would have expired.
---@param job holt.Job
---@param timeout? number
function M.let_go(job, timeout)
  job.must_let_go = false
  job.queue.leases[job] = nil
  local args = { numbers = { job.number, job.fence, 0, UNTRIED }, texts = { "", "" }, is_held = true }
  object.change(job.queue, "nack", OP.nack, { timeout = timeout }, args)
end

local function is_at_work(job)
  for _, running in pairs(by_task) do
    if running == job then
      return true
    end
  end
  return false
end

---The script wanted to end a job whose lease is over. A worker of `queue:work` lets go only when its function has ended.
---@param job holt.Job
---@param timeout? number
---@return nil
---@return holt.Error err
function M.abandon(job, timeout)
  if job.must_let_go and not is_at_work(job) then
    M.let_go(job, timeout)
  end
  return lost(job)
end

-- Pass on the results of a command that ends the job. If its outcome is unknown, a lease that has ended is no sign of a cancel.
local function note_unknown(job, ok, ...)
  local err = ...
  if not ok and err and err.outcome then
    job.may_be_reported = true
  end
  return ok, ...
end

local function finish(job, what, op, opts, numbers, texts)
  if job.is_over then
    return M.abandon(job, opts and opts.timeout)
  end
  local conclude = op == OP.ack and acknowledged or finished
  return note_unknown(job, object.change(job.queue, what, op, opts, { numbers = numbers, texts = texts, is_held = true }, function(done)
    return conclude(job, done)
  end))
end

---Whether the value is a job that `reserve` or `work` has given.
---@param value any
---@return boolean
function M.is_job(value)
  return getmetatable(value) == Job
end

---A transaction has ended the job's lease, or has found that it is lost.
---@param job holt.Job
---@param is_done boolean
---@param is_nacked? boolean
---@return true|nil
---@return holt.Error? err
function M.finished(job, is_done, is_nacked)
  if not is_done then
    return found_lost(job)
  elseif not is_nacked then
    job.is_acknowledged = true
  end
  return finished(job, true)
end

---Whether the lease has not expired, and this node knows of no cancel.
---@return boolean
function Job:is_held()
  if self.is_over or core.now() >= self.ends then
    return false
  end
  return not core.lease_has_ended(self.queue[1], self.number, self.fence)
end

---@param value any
---@param most integer
---@return string
local function text_of(value, most)
  if value == nil then
    return ""
  end
  return show.cut(type(value) == "string" and value or core.error_text(value), most)
end

-- The job is done, but its result cannot be kept: those who ask for it are told why, and the log is told once for a handle.
---@param job holt.Job
---@param problem string
---@return string
local function without_result(job, problem)
  local queue, why = job.queue, text_of(NOT_KEPT .. problem, ERROR_MAX)
  if job.is_kept and not queue.doubts.result then
    queue.doubts.result = true
    core.log("warn", ("%s: queue '%s': job %s is done, but %s"):format(queue.node.name, queue.name, job.id, why))
  end
  return why
end

---The operation that acknowledges a job: "finish" if there is a result that the queue may keep, else "ack".
---@param job holt.Job
---@param result any
---@return "ack"|"finish" operation
---@return string|false value
---@return table arguments
function M.ack_op(job, result)
  if job.not_kept then
    return "finish", "", { job.number, job.fence, text_of(NOT_KEPT .. job.not_kept, ERROR_MAX) }
  elseif result == nil then
    return "ack", false, { job.number, job.fence }
  end
  local bytes, err = core.msgpack_encode({ result = result }) -- a reply has it one table deeper
  local value = bytes and bytes:sub(RESULT_AT) or ""
  local problem = err and err.message
  if #value > RESULT_MAX then
    problem = ("it has %d bytes, and at most %d are allowed"):format(#value, RESULT_MAX)
  end
  if problem then
    return "finish", "", { job.number, job.fence, without_result(job, problem) }
  end
  return "finish", value, { job.number, job.fence, "" }
end

---@param job holt.Job
---@param done boolean[]
---@return true|nil
---@return holt.Error? err
local function first_acknowledged(job, _, done)
  return acknowledged(job, done[1])
end

-- A result that is too large does not keep a job from finishing.
---@param job holt.Job
---@param result any
---@param timeout? number
---@return true|nil
---@return holt.Error? err
local function ack_with(job, result, timeout)
  local queue, name, value, args = job.queue, M.ack_op(job, result)
  local deadline = core.now() + (timeout or core.cap_timeout(queue.timeout))
  local ok, done = object.submit(queue.node, deadline, false, { queue[1] }, {}, { 1, OP[name], false, value, args })
  if not ok and done.code == "too_large" then
    args[3] = without_result(job, "it does not fit into an entry of the log (cluster.max_entry_bytes)")
    ok, done = object.submit(queue.node, deadline, false, { queue[1] }, {}, { 1, OP.finish, false, "", args })
  end
  return note_unknown(job, object.applied(first_acknowledged, job, ok, done))
end

---Acknowledge a job whose lease a worker renews. While the state has no room for a result that a run needs, keep it and send it again.
---@param job holt.Job
---@param result any
---@param timeout? number
---@return true|nil
---@return holt.Error? err
local function ack_when_room(job, result, timeout)
  local ok, err = ack_with(job, result, timeout)
  if ok or not quota.is_refusal(err) then
    return ok, err
  end
  job.lacks_room = true
  if failures.is_news(job.queue, "unrecorded") then
    local text = "%s: queue '%s': the cluster's quota is exceeded, so job %s waits with its result, which cannot be stored; "
      .. "free space or raise the quota before you stop this node"
    core.log("warn", text:format(job.queue.node.name, job.queue.name, job.id))
  end
  local pauses, deadline = backoff.new(HOLD_MIN, HOLD_MAX), timeout and core.now() + timeout
  while quota.is_refusal(err) and pauses:sleep(deadline) do
    ok, err = ack_with(job, result, timeout)
  end
  return ok, err
end

-- If the function of a worker overlooks a failure of this call, the worker sends the result again.
local function ack_at_work(job, opts)
  job.given_result = opts.result
  return ack_when_room(job, opts.result, opts.timeout)
end

local function ack_by_options(job, given)
  local opts = options.check("job:ack", given or nil, ACK_RULES)
  local has_result = opts.result ~= nil
  if has_result and opts.fence then
    error("job:ack: 'result' cannot be combined with 'fence'; pass 'fence' to node:txn and 'result' to t:ack", options.script_level())
  elseif has_result and not job.is_over then
    local task = core.current()
    if by_task[branches.callers[task] or task] == job then
      return ack_at_work(job, opts)
    end
    return ack_with(job, opts.result, opts.timeout)
  end
  return finish(job, "ack", OP.ack, object.write_options(opts), { job.number, job.fence })
end

---Acknowledge the job: it is removed from the queue. `nil, err` (`timeout`) if the lease had already expired.
---@param opts? { result?: any, timeout?: number, fence?: integer }
---@return true|nil
---@return holt.Error? err
function Job:ack(opts)
  if opts or self.is_over then
    return ack_by_options(self, opts)
  end
  local queue = self.queue
  local done, err = core.object_apply(queue[1], OP.ack, core.cap_timeout(queue.timeout), nil, nil, self.number, self.fence)
  if not done then
    return note_unknown(self, object.applied(acknowledged, self, done, err))
  end
  self.is_over, self.is_acknowledged = true, true
  queue.leases[self] = nil
  if trace.is_on and self.attempt_span then
    spans.end_reserved(self)
  end
  return true
end

---The operation that acknowledges a job, for a command that does more. `M.finished` takes its result.
---@param job holt.Job
---@param result any
---@return integer op
---@return string|nil value
---@return integer number
---@return integer fence
---@return string? text
function M.ack_args(job, result)
  if result == nil then
    return OP.ack, nil, job.number, job.fence
  end
  local _, value, args = M.ack_op(job, result)
  return OP.finish, value --[[@as string]], table.unpack(args)
end

---The numbers and texts of a nack.
---@param job holt.Job
---@param opts { delay?: number, error?: any }
---@return integer[] numbers
---@return string[] texts
function M.nack_args(job, opts)
  job.reported_failure, job.is_given_up = opts.error or "the job was nacked", nil
  return { job.number, job.fence, M.ms(opts.delay or 0), opts.delay and 0 or BY_BACKOFF },
    { text_of(opts.error, ERROR_MAX), text_of(job.raised, TRACEBACK_MAX) }
end

---Report a failure: the job is tried again after `delay` seconds, by default after the queue's back-off; after its last attempt
---it becomes a dead letter.
---@param opts? { delay?: number, error?: any, timeout?: number }
---@return true|nil
---@return holt.Error? err
function Job:nack(opts)
  opts = options.check("job:nack", opts, NACK_RULES)
  return finish(self, "nack", OP.nack, opts.timeout and { timeout = opts.timeout }, M.nack_args(self, opts))
end

---Give the job back unprocessed: it is ready at once or after `delay` seconds, and this attempt does not count.
---@param job holt.Job
---@param timeout? number
---@param delay? number
---@return true|nil
---@return holt.Error? err
function M.give_back(job, timeout, delay)
  job.reported_failure, job.is_given_up = nil, nil
  return finish(job, "nack", OP.nack, { timeout = timeout }, { job.number, job.fence, M.ms(delay or 0), UNTRIED }, { "", "" })
end

---Why its holder has made the job a dead letter with `fail`, if it has.
---@param job holt.Job
---@return any why
function M.fatal_failure(job)
  local is_reported = job.is_over and not job.lease_error
  if is_reported and job.is_given_up then
    return job.reported_failure
  end
  return nil
end

---End a job that was leased after its time was over. If this fails, the job ends when its lease does.
---@param job holt.Job
---@return true|nil
---@return holt.Error? err
function M.expire(job)
  return finish(job, "nack", OP.nack, nil, { job.number, job.fence, 0, UNTRIED | core.constants.nack.expired }, { "", "" })
end

---Give the job back unprocessed: it is ready at once, and this attempt does not count.
---@param opts? { timeout?: number }
---@return true|nil
---@return holt.Error? err
function Job:give_back(opts)
  return M.give_back(self, options.check("job:give_back", opts, WAIT_RULES).timeout)
end

-- If the cluster has not taken a `snooze` or `fail`, a worker must not acknowledge the job, whatever its function returns.
---@param job holt.Job
---@param ok true|nil
---@param err? holt.Error
---@return true|nil
---@return holt.Error? err
local function or_undone(job, ok, err)
  if ok then
    return true
  end
  job.txn_error = err
  return nil, err
end

---The operation that snoozes a job. A snooze without end waits for a time of day: the log keeps time for as long as there is a delay.
---@param job holt.Job
---@param method string For messages.
---@param time any Seconds, or { at = time of day }.
---@return "nack"|"snooze_at"|"snooze_within" operation
---@return integer[] numbers
---@return string[] texts
function M.snooze_op(job, method, time)
  job.reported_failure, job.is_given_up = nil, nil -- A transaction that has not committed may have set them.
  local at
  if type(time) == "table" then
    at = options.check(method, time, SNOOZE_RULES).at
    slips.check(method, time, job.queue)
  elseif time == math.huge then
    at = time
  end
  local seconds = at and math.max(0, at - clock.now(job.queue.node)) or time
  if type(seconds) ~= "number" or seconds < 0 or seconds ~= seconds then
    local text = "%s: expected a number of seconds, 0 or more, or { at = time }, got %s"
    error(text:format(method, type(time) == "table" and "a table without 'at'" or tostring(time)), options.script_level())
  end
  local at_most = type(time) == "table" and time.at_most or math.huge
  local is_timed = at and (seconds > 0 or clock.state(job.queue.node) == "unknown")
  if is_timed and at_most < math.huge then
    return "snooze_within", { job.number, job.fence, M.ms(at), M.ms(at_most) }, {}
  elseif is_timed then
    return "snooze_at", { job.number, job.fence, M.ms(at) }, {}
  end
  return "nack", { job.number, job.fence, M.ms(math.min(seconds, at_most)), UNTRIED }, { "", "" }
end

---The job comes again after so many seconds, or at a time of day, and this attempt does not count.
---@param time number|{ at: number, at_most?: number }
---@param opts? { timeout?: number }
---@return true|nil
---@return holt.Error? err
function Job:snooze(time, opts)
  local name, numbers, texts = M.snooze_op(self, "job:snooze", time)
  opts = options.check("job:snooze", opts, WAIT_RULES)
  return or_undone(self, finish(self, "snooze", OP[name], opts, numbers, texts))
end

---Give a job the traceback that its nack or fail stores.
---@param job table
---@param traceback string|nil
function M.set_traceback(job, traceback)
  job.raised = traceback
end

---Give a job the reason that its ack stores in place of a result. The worker that gives the reason logs it.
---@param job holt.Job
---@param reason string
function M.set_not_kept(job, reason)
  job.not_kept = reason
end

---The queue that gets the letter of a `fail`.
---@param queue holt.Queue
---@return string
function M.letters_of(queue)
  return queue.internal.dead_letter_queue(queue) or show.cut(queue.name, NAME_MAX - #".dead") .. ".dead"
end

---The numbers and texts of a fail. The last text is the name of the dead letter queue, which the command must create.
---@param job holt.Job
---@param why any
---@return integer[] numbers
---@return string[] texts
function M.fail_args(job, why)
  job.reported_failure, job.is_given_up = why or "the job has failed", true
  local traceback = text_of(job.raised, TRACEBACK_MAX)
  return { job.number, job.fence }, { text_of(errors.is(why) and why.message or why, ERROR_MAX), traceback, M.letters_of(job.queue) }
end

---The job becomes a dead letter now, whatever attempts it has left.
---@param why? any
---@param opts? { timeout?: number }
---@return true|nil
---@return holt.Error? err
function Job:fail(why, opts)
  opts = options.check("job:fail", opts, WAIT_RULES)
  if self.is_over then
    return M.abandon(self, opts.timeout)
  end
  local numbers, texts = M.fail_args(self, why)
  local args = { numbers = numbers, texts = texts, beside = texts[3], is_held = true }
  local ok, err = object.change(self.queue, "fail", OP.fail, opts, args, function(done)
    return finished(self, done)
  end)
  if not ok and not err.is_lost then
    err.message = ("job %s has failed (%s), but may not have reached '%s': %s"):format(self.id, texts[1], texts[3], err.message)
  end
  return or_undone(self, note_unknown(self, ok, err))
end

---Ask the cluster whether the lease still holds. Nothing changes.
---@param opts? { timeout?: number }
---@return boolean|nil
---@return holt.Error? err
function Job:confirm(opts)
  local queue = self.queue
  local deadline = core.now() + (options.check("job:confirm", opts, WAIT_RULES).timeout or core.cap_timeout(queue.timeout))
  if self.is_over then
    return false
  end
  local condition = { 1, object.IF.leased, core.lease_key(self.number), false, self.fence }
  local holds, err = object.submit(queue.node, deadline, false, { queue[1] }, condition, {})
  return holds, holds == nil and err or nil
end

---Leave the job to another process: a stop or a reload of this node does not give it back.
---@return string lease For `queue:attach`.
function Job:detach()
  local queue = self.queue
  queue.leases[self], self.may_be_reported = nil, true
  note_detached(self)
  if trace.is_on and self.attempt_span then
    self.attempt_span:discard() -- The process that does the job makes its span.
    self.attempt_span = nil
  end
  return leases.write(queue.node, "queue", queue.name, self.number, self.is_void and M.NO_FENCE or self.fence)
end

---Extend the lease to so many seconds from the present.
---@param seconds? number The queue's `visibility`.
---@param opts? { timeout?: number }
---@return true|nil
---@return holt.Error? err
function Job:extend(seconds, opts)
  seconds, opts = arguments.skip_optional(seconds, opts)
  seconds = seconds or self.visibility
  if type(seconds) ~= "number" or seconds <= 0 or seconds ~= seconds then
    error("job:extend: expected a number of seconds above 0, got " .. tostring(seconds), 2)
  elseif self.is_over then
    return lost(self)
  end
  local asked = core.now()
  self.ends = math.min(self.ends, asked + seconds) -- a shorter time may count though its answer is lost
  return object.change(self.queue, "extend", OP.extend, opts, {
    numbers = { self.number, self.fence, M.ms(seconds) },
    is_held = true,
  }, function(done)
    if not done then
      return found_lost(self)
    end
    self.ends = asked + seconds
    return true
  end)
end

function Job:__tostring()
  return ("holt.job (%s, attempt %d)"):format(self.id, self.attempts)
end

---The job of a lease that any node has detached. It has no body, and its number as its id.
---@param queue holt.Queue
---@param lease string
---@return holt.Job|nil
---@return holt.Error? err
function M.attach(queue, lease)
  local number, fence = leases.read(queue.node, "queue", queue.name, lease)
  if not number then
    return nil, fence
  end
  local job = setmetatable({ queue = queue, number = number, fence = fence, id = tostring(number), attempts = 0,
    visibility = queue.policy.visibility, ends = 0, is_kept = true, is_over = false }, Job)
  note_detached(job)
  return job
end

M.class = Job -- runtime/scripting/binding/objects/reserve_answer.c makes the jobs of a reserve.
M.ack_when_room = ack_when_room
M.ack, M.is_held, M.detach = Job.ack, Job.is_held, Job.detach -- for workers: without the check of `self` that the next line adds

object.finish(Job, "job", "fence")

return M
