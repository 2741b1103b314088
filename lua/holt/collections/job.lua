--- One job: an item of a queue while it is leased to this node.
-- @module holt.collections.job
local core = require("holt.core")
local leases = require("holt.collections.lease")
local object = require("holt.collections.object")
local options = require("holt.util.options")

local M = {}

local OP = object.ops("queue")
local BY_BACKOFF, UNTRIED = core.constants.nack.backoff, core.constants.nack.untried
local ERROR_MAX, TRACEBACK_MAX = 4000, 16000
local FAR = 1e12 -- seconds
local WAIT_RULES = { timeout = { "seconds" } }
local NACK_RULES = { delay = { "seconds" }, error = { "any" }, timeout = { "seconds" } }

---Milliseconds for the C side; infinity becomes a very large number.
function M.ms(seconds)
  return math.ceil(math.min(seconds, FAR) * 1000)
end

---@class holt.Job
local Job = {}
Job.__index = Job

local function lost(job)
  local _, err = object.fail(job.queue, "timeout", "job %s: its lease is over, another worker may have it, or it was canceled", job.id)
  err.is_lost = true
  return nil, err
end

local function finished(job, done)
  job.is_over = true
  job.queue.leases[job] = nil
  if not done then
    return lost(job)
  end
  return true
end

local function acknowledged(job, done)
  job.is_acknowledged = job.is_acknowledged or done
  return finished(job, done)
end

local function finish(job, what, op, opts, numbers, texts)
  if job.is_over then
    return lost(job)
  end
  return object.change(job.queue, what, op, opts, { numbers = numbers, texts = texts, is_held = true }, function(done)
    return (op == OP.ack and acknowledged or finished)(job, done)
  end)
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
  return (is_nacked and finished or acknowledged)(job, is_done)
end

---The job that each task of `queue:work` is doing.
---@type table<any, holt.Job>
M.by_task = setmetatable({}, { __mode = "k" })

---Whether the lease is certainly still valid.
---@return boolean
function Job:is_held()
  return not self.is_over and core.now() < self.ends
end

---Acknowledge the job: it is removed from the queue. `nil, err` (`timeout`) if the lease had already expired.
---@param opts? { timeout?: number }
---@return true|nil
---@return holt.Error? err
function Job:ack(opts)
  if opts or self.is_over then
    return finish(self, "ack", OP.ack, opts, { self.number, self.fence })
  end
  local queue = self.queue
  return object.applied(acknowledged, self, core.object_apply(queue[1], OP.ack, core.patience(queue.timeout), nil, self.number, self.fence))
end

---The operation that acknowledges a job, for a command that does more. `M.finished` takes its result.
---@param job holt.Job
---@return integer op
---@return string|nil value
---@return integer number
---@return integer fence
---@return string? text
function M.ack_args(job)
  return OP.ack, nil, job.number, job.fence
end

local function text_of(value, most)
  if value == nil then
    return ""
  end
  return (type(value) == "string" and value or core.error_text(value)):sub(1, most)
end

---The numbers and texts of a nack.
---@param job holt.Job
---@param opts { delay?: number, error?: any }
---@return integer[] numbers
---@return string[] texts
function M.nack_args(job, opts)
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
  return finish(job, "nack", OP.nack, { timeout = timeout }, { job.number, job.fence, M.ms(delay or 0), UNTRIED }, { "", "" })
end

---Give the job back unprocessed: it is ready at once, and this attempt does not count.
---@param opts? { timeout?: number }
---@return true|nil
---@return holt.Error? err
function Job:give_back(opts)
  return M.give_back(self, options.check("job:give_back", opts, WAIT_RULES).timeout)
end

---Ask the cluster whether the lease still holds. Nothing changes.
---@param opts? { timeout?: number }
---@return boolean|nil
---@return holt.Error? err
function Job:confirm(opts)
  local queue = self.queue
  local deadline = core.now() + (options.check("job:confirm", opts, WAIT_RULES).timeout or core.patience(queue.timeout))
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
  queue.leases[self] = nil
  return leases.write(queue.node, "queue", queue.name, self.number, self.fence)
end

---Extend the lease to so many seconds from the present.
---@param seconds? number The queue's `visibility`.
---@param opts? { timeout?: number }
---@return true|nil
---@return holt.Error? err
function Job:extend(seconds, opts)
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
      self.is_over, self.queue.leases[self] = true, nil
      return lost(self)
    end
    self.ends = asked + seconds
    return true
  end)
end

function Job:__tostring()
  return ("holt.job (%s, attempt %d)"):format(self.id, self.attempts)
end

---The job from the answer to a reserve, which was sent at `asked`.
---@return holt.Job|nil
---@return holt.Error? err The body cannot be decoded; the job was already reported as failed.
function M.new(queue, bytes, asked, visibility)
  local number, fence, attempts, key, id, from, err, traceback, encoded = core.job_of(bytes)
  local job = setmetatable({
    queue = queue,
    number = number,
    fence = fence,
    attempts = attempts,
    key = key,
    id = id or tostring(number),
    from = from,
    error = err,
    traceback = traceback,
    visibility = visibility,
    ends = asked + visibility,
  }, Job)
  local ok, body = core.object_decode(queue[1], encoded)
  if not ok then
    job:nack({ error = body.message })
    return nil, body
  end
  job.body = body
  queue.leases[job] = true
  return job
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
  return setmetatable({ queue = queue, number = number, fence = fence, id = tostring(number), attempts = 0,
    visibility = queue.policy.visibility, ends = 0 }, Job)
end

M.ack, M.is_held = Job.ack, Job.is_held -- for workers: without the check of `self` that the next line adds

object.finish(Job, "job", "fence")

return M
