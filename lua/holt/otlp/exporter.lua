--- The queue of spans, and the task that sends them in batches.
--
-- - A span ends: the sink encodes it and appends it to the queue. The sink never waits; if the queue is full, the span is dropped.
-- - A batch is full, the delay is over, or a flush asks for it: the task sends one batch. One request is in flight at a time.
-- - The collector is away or busy: the task tries again with exponential backoff, until the batch's timeout. Then the batch is dropped.
-- - The collector finds a batch too large: the task sends its halves, within the same timeout.
-- - No wait of the task keeps the process alive. A process that ends calls `flush`, which gives up at the first failure.
-- @module holt.otlp.exporter
local at_exit = require("holt.util.at_exit")
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local log_limit = require("holt.script.log_limit")
local records = require("holt.otlp.record")
local request = require("holt.otlp.request")
local sampled = require("holt.trace.span")
local secret = require("holt.util.secret")
local show = require("holt.util.show")
local tables = require("holt.util.tables")
local trace = require("holt.trace")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local QUEUE_BYTES_MAX = 16 * 1024 * 1024
local BATCH_BYTES_MAX = records.BYTES_MAX
local BACKOFF_MIN, BACKOFF_MAX = 0.5, 10 -- seconds
local FLUSH_TIMEOUT = 2 -- seconds
local LOSSES = {
  queue_full = "the queue was full; sample fewer traces, or raise OTEL_BSP_MAX_QUEUE_SIZE",
  too_large = "a span may take 1 MiB; set OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT",
}

---@class holt.TracingStatus
---@field endpoint string Without its password and query.
---@field exported integer
---@field queued integer With the batch in flight.
---@field dropped integer
---@field dropped_by table<"queue_full"|"too_large"|"expired"|"rejected", integer>
---@field problem? string Of the latest request.

---Spans are numbered from 1 as they enter the queue.
---@class holt.Exporter
---@field settings holt.OtlpSettings
---@field encoding { span: function, request: function }
---@field node_name fun(): string|nil
---@field queue table<integer, string> The encoded spans from `taken + 1` to `added`.
---@field queue_bytes integer
---@field added integer
---@field taken integer The last span that has entered a batch.
---@field settled integer The last span that is exported or dropped.
---@field flush_to integer The last span that a flush waits for.
---@field reported_to integer The last span that a flush has reported as unsent.
---@field wake holt.Gate For the task.
---@field progress holt.WaitQueue For flushes.
---@field backoff holt.Backoff
---@field retry_at number The end of the backoff, which a flush cuts short.
---@field not_before number The end of a Retry-After, which a flush respects.
---@field is_stalled boolean The request in flight has outlasted a flush.
---@field exported integer
---@field dropped_by table<string, integer>
---@field losses_warned table<string, integer> The counts of LOSSES at their latest warnings.
---@field problem? string
---@field task holt.Task
---@field remove_sink fun()
local Exporter = {}
Exporter.__index = Exporter

-- The jitter leaves the script's math.random alone.
local function random()
  return (core.random() >> 11) * 2.0 ^ -53
end

---@param self holt.Exporter
---@param reason string
---@param count integer
local function drop(self, reason, count)
  self.dropped_by[reason] = self.dropped_by[reason] + count
end

---@param self holt.Exporter
---@param kind string
---@param text string
---@return boolean is_logged
local function warn(self, kind, text)
  if not log_limit.is_due(self, kind) then
    return false
  end
  core.log("warn", "tracing: " .. text)
  return true
end

---@param count integer
---@return string
local function spans(count)
  return count == 1 and "1 span" or (count .. " spans")
end

--- The queue -----------------------------------------------------------------------------------------------------------

---@param self holt.Exporter
---@return boolean
local function has_full_batch(self)
  return self.added - self.taken >= self.settings.batch_size or self.queue_bytes >= BATCH_BYTES_MAX
end

---@param self holt.Exporter
---@param span holt.SpanRecord
local function add(self, span)
  if self.added - self.taken >= self.settings.queue_size then
    return drop(self, "queue_full", 1)
  end
  local bytes = self.encoding.span(records.of(span, self.settings.limits))
  if #bytes > BATCH_BYTES_MAX then
    drop(self, "too_large", 1)
    return self.wake:open() -- The task warns.
  elseif self.queue_bytes + #bytes > QUEUE_BYTES_MAX then
    return drop(self, "queue_full", 1)
  end
  self.added, self.queue_bytes = self.added + 1, self.queue_bytes + #bytes
  self.queue[self.added] = bytes
  if self.added == self.taken + 1 or has_full_batch(self) then
    self.wake:open()
  end
end

---@param self holt.Exporter
---@return string[]
local function take_batch(self)
  local batch, size = {}, 0
  while self.taken < self.added and #batch < self.settings.batch_size do
    local bytes = self.queue[self.taken + 1]
    if size + #bytes > BATCH_BYTES_MAX then
      break
    end
    self.taken, size = self.taken + 1, size + #bytes
    self.queue[self.taken], batch[#batch + 1] = nil, bytes
  end
  self.queue_bytes = self.queue_bytes - size
  return batch
end

---The sink leaves its warnings to the task, because it runs inside handlers.
---@param self holt.Exporter
local function warn_of_losses(self)
  for reason, cause in pairs(LOSSES) do
    local count = self.dropped_by[reason] - self.losses_warned[reason]
    if count > 0 and warn(self, reason, ("dropped %s: %s"):format(spans(count), cause)) then
      self.losses_warned[reason] = self.dropped_by[reason]
    end
  end
end

--- The task ------------------------------------------------------------------------------------------------------------

---@param self holt.Exporter
---@return boolean
local function is_flushing(self)
  return self.settled < self.flush_to
end

---@param self holt.Exporter
---@return boolean
local function has_spans(self)
  return self.taken < self.added
end

---@param self holt.Exporter
---@return boolean
local function is_due(self)
  return is_flushing(self) or has_full_batch(self)
end

---@param self holt.Exporter
---@param deadline number
---@param is_over? fun(self: holt.Exporter): boolean
local function pause(self, deadline, is_over)
  local left = deadline - core.now()
  while left > 0 and not (is_over and is_over(self)) do
    warn_of_losses(self)
    self.wake:shut()
    core.wait_as_daemon(self.wake, left)
    left = deadline - core.now()
  end
end

---@param self holt.Exporter
local function await_backoff(self)
  pause(self, self.not_before)
  pause(self, self.retry_at, is_flushing)
end

---@param self holt.Exporter
---@param batch string[]
---@return string
local function body_of(self, batch)
  local name = self.node_name()
  local resource = tables.merged({ ["service.instance.id"] = name and show.utf8(name) }, self.settings.resource)
  return self.encoding.request(resource, batch)
end

---@param self holt.Exporter
---@param body string
---@return holt.OtlpOutcome
local function attempt(self, body)
  local outcome = request.send(self.settings, body)
  self.problem, self.is_stalled = outcome.problem, false
  if outcome.state == "retry" then
    self.retry_at = core.now() + self.backoff:next_delay()
    self.not_before = core.now() + (outcome.retry_after or 0)
    self.flush_to = 0
    self.progress:wake_all()
    warn(self, "retry", outcome.problem .. "; holt tries again")
    return outcome
  end
  self.retry_at = 0
  self.backoff:reset()
  if outcome.problem and outcome.state ~= "oversized" then
    warn(self, outcome.state, outcome.problem)
  end
  return outcome
end

---Send the body, and again after each failure that may pass. No request begins after the deadline.
---@param self holt.Exporter
---@param body string
---@param deadline number
---@return holt.OtlpOutcome
local function persist(self, body, deadline)
  local outcome = { state = "retry" } ---@type holt.OtlpOutcome
  while outcome.state == "retry" and math.max(core.now(), self.retry_at, self.not_before) < deadline do
    await_backoff(self)
    outcome = attempt(self, body)
  end
  return outcome
end

---@param self holt.Exporter
---@param batch string[]
---@param deadline number
local function export(self, batch, deadline)
  local outcome = persist(self, body_of(self, batch), deadline)
  if outcome.state == "oversized" and #batch > 1 then
    warn(self, "split", outcome.problem .. "; holt splits the batch; lower OTEL_BSP_MAX_EXPORT_BATCH_SIZE to avoid this")
    local half = #batch // 2
    export(self, table.move(batch, 1, half, 1, {}), deadline)
    return export(self, table.move(batch, half + 1, #batch, 1, {}), deadline)
  end
  self.settled = self.settled + #batch
  if outcome.state == "accepted" then
    local rejected = math.min(outcome.rejected or 0, #batch)
    self.exported = self.exported + #batch - rejected
    drop(self, "rejected", rejected)
  elseif outcome.state == "retry" then
    drop(self, "expired", #batch)
    warn(self, "expired", ("dropped %s: no retry has succeeded within OTEL_BSP_EXPORT_TIMEOUT"):format(spans(#batch)))
  elseif outcome.state == "oversized" then
    drop(self, "rejected", 1)
    warn(self, "oversized", ("dropped 1 span: %s; set OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT"):format(outcome.problem))
  else
    drop(self, "rejected", #batch)
  end
end

---@param self holt.Exporter
local function run(self)
  local _ <close> = trace.suppress()
  while true do
    pause(self, math.huge, has_spans)
    pause(self, core.now() + self.settings.delay, is_due)
    await_backoff(self)
    self.retry_at = 0 -- A flush may have cut the backoff short.
    export(self, take_batch(self), core.now() + self.settings.export_timeout)
    warn_of_losses(self)
    self.progress:wake_all()
  end
end

--- The exporter --------------------------------------------------------------------------------------------------------

---Wait until the spans that have ended so far are sent, the collector fails, or the time is over. What is left stays in the queue.
function Exporter:flush()
  local last, deadline = self.added, core.now() + FLUSH_TIMEOUT
  if not self.is_stalled and self.not_before < deadline then
    self.flush_to = last
    self.wake:open()
    self.is_stalled = not self.progress:wait_until(function() return not is_flushing(self) end, deadline)
  end
  warn_of_losses(self)
  if self.settled < last and self.reported_to < last then
    self.reported_to = last
    core.log("warn", ("tracing: the collector has not taken %s, which will be lost if the process exits")
      :format(spans(last - self.settled)))
  end
end

---@param self holt.Exporter
local function warn_at_exit(self)
  if self.settled < self.added and self.reported_to < self.added then
    local text = "tracing: the process is exiting, and drops %s; end the process with holt.exit or node:close()"
    core.log("warn", text:format(spans(self.added - self.settled)))
  end
  local abandoned = sampled.count_abandoned()
  if abandoned > 0 then
    local text = "tracing: the process is exiting, and drops %s that had not ended; end the process with holt.exit"
    core.log("warn", text:format(spans(abandoned)))
  end
end

function Exporter:stop()
  at_exit.set(self, nil)
  self.remove_sink()
  self.task:cancel()
end

---@return holt.TracingStatus
function Exporter:status()
  local dropped = 0
  for _, count in pairs(self.dropped_by) do
    dropped = dropped + count
  end
  return { endpoint = secret.hide_url(self.settings.url), exported = self.exported, queued = self.added - self.settled, dropped = dropped,
    dropped_by = tables.merged(self.dropped_by), problem = self.problem }
end

---@param settings holt.OtlpSettings
---@param node_name fun(): string|nil
---@return holt.Exporter
function M.start(settings, node_name)
  local self = setmetatable({
    settings = settings, encoding = request.ENCODINGS[settings.protocol], node_name = node_name,
    queue = {}, queue_bytes = 0, added = 0, taken = 0, settled = 0, flush_to = 0, reported_to = 0,
    wake = core.gate(), progress = wait_queue.new(),
    backoff = backoff.new(BACKOFF_MIN, BACKOFF_MAX, random), retry_at = 0, not_before = 0, is_stalled = false,
    exported = 0, dropped_by = { queue_full = 0, too_large = 0, expired = 0, rejected = 0 },
    losses_warned = { queue_full = 0, too_large = 0 },
  }, Exporter)
  self.task = core.go(run, self)
  at_exit.set(self, warn_at_exit)
  self.remove_sink = trace.add_sink(function(span)
    add(self, span)
  end)
  return self
end

return M
