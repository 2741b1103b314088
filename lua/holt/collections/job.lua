--- One job: an item of a queue while it is leased to this node.
-- @module holt.collections.job
local core = require("holt.core")
local object = require("holt.collections.object")
local options = require("holt.util.options")

local M = {}

local OP = object.ops("queue")
local BY_BACKOFF, UNTRIED = core.constants.nack.backoff, core.constants.nack.untried
local ERROR_MAX, TRACEBACK_MAX = 4000, 16000
local FAR = 1e12 -- seconds
local NACK_RULES = { delay = { "seconds" }, error = { "any" }, timeout = { "seconds" } }

---Milliseconds for the C side; infinity becomes a very large number.
function M.ms(seconds)
  return math.ceil(math.min(seconds, FAR) * 1000)
end

---@class holt.Job
---@field body any The value that was put.
---@field id string The id it was put with, else its number.
---@field key string|nil Jobs of one key run one at a time, in order.
---@field fence integer Rises with each lease: give it to writes that an earlier worker must not undo.
---@field attempts integer This one included.
---@field error string|nil Why the last attempt failed.
---@field traceback string|nil
---@field from string|nil Of a dead letter: the queue it was in.
---@field ends number By holt.now(): until then the lease is certainly valid.
local Job = {}
Job.__index = Job

local function lost(job)
  return object.fail(job.queue, "timeout", "job %s: its lease is over, another worker may have it, or it was canceled", job.id)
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

---A transaction has acknowledged the job, or has found that its lease is lost.
---@type fun(job: holt.Job, is_done: boolean): true|nil, holt.Error|nil
M.finished = acknowledged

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

local function text_of(value, most)
  if value == nil then
    return ""
  end
  return (type(value) == "string" and value or core.error_text(value)):sub(1, most)
end

---Report a failure: the job is tried again after `delay` seconds, by default after the queue's back-off; after its last attempt
---it becomes a dead letter.
---@param opts? { delay?: number, error?: any, timeout?: number }
---@return true|nil
---@return holt.Error? err
function Job:nack(opts)
  opts = options.check("job:nack", opts, NACK_RULES)
  local numbers = { self.number, self.fence, M.ms(opts.delay or 0), opts.delay and 0 or BY_BACKOFF }
  local texts = { text_of(opts.error, ERROR_MAX), text_of(self.raised, TRACEBACK_MAX) }
  return finish(self, "nack", OP.nack, opts.timeout and { timeout = opts.timeout }, numbers, texts)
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
      self.is_lost = self.is_lost or not self.is_over -- an acknowledgement may have overtaken this call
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

M.ack, M.is_held = Job.ack, Job.is_held -- for workers: without the check of `self` that the next line adds

object.finish(Job, "job", "fence")

return M
