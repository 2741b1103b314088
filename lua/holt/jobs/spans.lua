--- The spans of jobs. Call these functions only while tracing is on.
--
-- - A put has a producer span, whose context the job stores. A transaction has one for all its puts into one queue.
-- - A stored context gives a plain job a record, which costs a tenth more. So a put that would begin an unsampled trace stores none.
-- - Each attempt has a consumer span, as a child of that context.
-- - A queue with an owner gets no spans here, because the owner makes its own.
-- @module holt.jobs.spans
local owners = require("holt.jobs.owners")
local trace = require("holt.trace")

local M = {}

local begin, begin_if_traced, current = trace.begin, trace.begin_if_traced, trace.current
local has_sampled_children = trace.has_sampled_children

---@param operation "send"|"receive"|"process"
---@param queue_name string
---@return string name
---@return table attributes
local function describe(operation, queue_name)
  local attributes = {
    ["messaging.system"] = "holt",
    ["messaging.operation.name"] = operation,
    ["messaging.operation.type"] = operation,
    ["messaging.destination.name"] = queue_name,
  }
  return operation .. " " .. queue_name, attributes
end

--- Producers ----------------------------------------------------------------------------------------------------------

---@param queue_name string
---@param count integer
---@return string, holt.SpanKind, table
local function describe_put(queue_name, count)
  local name, attributes = describe("send", queue_name)
  if count > 1 then
    attributes["messaging.batch.message_count"] = count
  end
  return name, "producer", attributes
end

---@param queue holt.Queue
---@param count integer Number of jobs.
---@return holt.InnerSpan|nil span Nil unless it is sampled.
---@return string|nil context For the jobs to store.
function M.begin_put(queue, count)
  return begin_if_traced(describe_put, queue.name, count)
end

---Add the results of `queue:put` to its span.
---@param span holt.InnerSpan
---@param opts table|nil
---@param is_new boolean|nil
---@param number_or_err any
function M.note_put(span, opts, is_new, number_or_err)
  opts = opts or {}
  span:set("holt.tenant", opts.tenant)
  if is_new == nil then
    span:set("messaging.message.id", opts.id)
    span:fail(number_or_err)
    return
  end
  span:set("messaging.message.id", opts.id or tostring(number_or_err))
  if not is_new then
    span:set("holt.job.duplicate", true)
  end
end

---Begin a span for each queue that the draft puts jobs into, and give these jobs its context, unless theirs is set.
---@param draft holt.Draft
---@return holt.InnerSpan[]|nil spans Nil if none is sampled.
function M.begin_commit(draft)
  local spans
  local place, queue, count = draft:next_puts(0)
  while place do
    local is_traced = queue.is_traced
    if is_traced == nil then -- The body has named the queue without a handle.
      is_traced = not owners.of(queue.name)
    end
    if is_traced then
      local span, context = M.begin_put(queue, count)
      if context then
        draft:set_contexts(place, context)
      end
      if span then
        spans = spans or {}
        table.insert(spans, span)
      end
    end
    place, queue, count = draft:next_puts(place)
  end
  return spans
end

--- Consumers ----------------------------------------------------------------------------------------------------------

---@param job holt.Job
---@return string, holt.SpanKind, table
local function describe_attempt(job)
  local name, attributes = describe("process", job.queue.name)
  attributes["messaging.message.id"] = job.id
  attributes["holt.attempt"] = job.attempts
  attributes["holt.tenant"] = job.tenant
  return name, "consumer", attributes
end

---Begin the span of an attempt, and make it the current one.
---@param job holt.Job
---@return holt.InnerSpan
function M.enter_attempt(job)
  return trace.enter(job.trace_context, describe_attempt, job)
end

---Mark the span of an attempt as failed if the job's holder has reported a failure, or has lost the job.
---@param span holt.InnerSpan
---@param job table
function M.note_report(span, job)
  if not job.is_over or job.is_acknowledged then
    return
  elseif job.lease_error then
    span:fail(job.lease_error)
  elseif job.reported_failure ~= nil then
    span:fail(job.reported_failure)
  end
end

---The script has reserved these jobs by hand. The span of each job with a context lasts until the script reports on it.
---@param jobs table[]
function M.begin_reserved(jobs)
  for i = 1, #jobs do
    local job = jobs[i]
    local parent = job.trace_context
    if parent and has_sampled_children(parent) then
      local span = begin(parent, describe_attempt, job)
      span:link(current())
      span:end_at_exit()
      job.attempt_span = span
    end
  end
end

---The lease of a job with an `attempt_span` has ended.
---@param job table
function M.end_reserved(job)
  local span = job.attempt_span
  job.attempt_span = nil
  M.note_report(span, job)
  span:finish()
end

---@param queue_name string
---@param count integer
---@return string, holt.SpanKind, table
local function describe_batch(queue_name, count)
  local name, attributes = describe("receive", queue_name)
  attributes["messaging.batch.message_count"] = count
  return name, "client", attributes
end

---The jobs of a batch belong to many traces, so one span in the caller's trace links to them.
---@param queue holt.Queue
---@param jobs holt.Job[]
function M.note_batch(queue, jobs)
  local span <close> = begin_if_traced(describe_batch, queue.name, #jobs)
  if span then
    for _, job in ipairs(jobs) do
      span:link(job.trace_context)
    end
  end
end

return M
