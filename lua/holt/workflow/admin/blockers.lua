--- Why an open run does not go on: the one thing that holds it.
-- @module holt.workflow.admin.blockers
local admission = require("holt.workflow.store.admission")
local asks = require("holt.workflow.store.outbox_asks")
local core = require("holt.core")
local feeds = require("holt.journal.feeds")
local fit = require("holt.workflow.deploy.fit")
local job_counts = require("holt.jobs.counts")
local lookup = require("holt.jobs.lookup")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local outbox_hold = require("holt.workflow.store.outbox_hold")
local records = require("holt.workflow.feeds.records")
local store = require("holt.workflow.store")
local values = require("holt.jobs.option_values")

local M = {}

local REPLY_BYTES = 64 * 1024 -- A reply has no id, so this much of each state is searched for it.

---@param kind holt.HoldKind
---@param format string
---@param ... any
---@return holt.RunHold
local function hold(kind, format, ...)
  return { kind = kind, text = format:format(...) }
end

---@param counts holt.JobCounts
---@return string
local function pause_words(counts)
  return counts.resumes_in and ("is paused for %.0f s more"):format(counts.resumes_in) or "is paused"
end

---@param run holt.workflow.Run
---@param job holt.JobInfo
---@return holt.RunHold
local function of_ready(run, job)
  local self, lack_of_room = run.store, admission.holds(run)
  local counts = must(self.jobs:counts())
  local stored = values.options(must(lookup.prepare(self.jobs, {})).settings or {}) -- `jobs:options` may wait.
  local of_tenant = job.tenant and must(self.jobs:counts({ tenant = job.tenant }))
  local limits = of_tenant and stored.per_tenant or {}
  local outbox = outbox_hold.holder(self)
  if counts.is_paused then
    return hold("pause", "the workflow %s", pause_words(counts))
  elseif outbox then
    local found = hold("outbox", "the workflow is held until outbox '%s' has repeated what the cluster may have forgotten", outbox)
    found.target = outbox
    return found
  elseif of_tenant and of_tenant.is_paused then
    local found = hold("pause", "its tenant '%s' %s", job.tenant, pause_words(of_tenant))
    found.tenant = job.tenant
    return found
  elseif limits.workers and of_tenant.leased >= limits.workers then
    return hold("limit", "its tenant '%s' is at its limit of %d at once (per_tenant.workers)", job.tenant, limits.workers)
  elseif stored.concurrency and counts.leased >= stored.concurrency then
    return hold("limit", "the workflow is at its limit of %d at once (concurrency)", stored.concurrency)
  elseif lack_of_room then
    return hold("quota", "%s", lack_of_room)
  elseif job_counts.lacks_worker(counts) then
    return hold("worker", "no worker has taken a run for %.0f s", counts.unattended)
  elseif limits.rate then
    return hold("limit", "its tenant '%s' is limited to %g a second (per_tenant.rate); ready: %d, at work: %d", job.tenant, limits.rate,
      of_tenant.ready, of_tenant.leased)
  elseif stored.rate then
    return hold("limit", "the workflow is limited to %g a second (rate); ready: %d, at work: %d", stored.rate, counts.ready, counts.leased)
  end
  return hold("worker", "it waits for a free worker; ready: %d, at work: %d", counts.ready, counts.leased)
end

-- A worker that holds a result (engine/steps/unrecorded.lua) has no room to say so, either.
---@param run holt.workflow.Run
---@return holt.RunHold|nil
local function of_leased(run)
  if must(lookup.prepare(run.store.jobs, {})).is_over_quota then
    return hold("quota", "a worker has it, but the cluster's state is full: a result that does not fit waits in that worker for room")
  end
  return nil
end

---@param self holt.workflow.Store
---@param job holt.JobInfo
---@return holt.RunHold
local function of_key(self, job)
  local number = must(self.jobs:first_of(job.key))
  local first = number and must(self.jobs:get(number))
  if not first or first.id == job.id then
    return hold("key", "an earlier run of its key '%s' waits for code that fits, or was canceled and is still in a step", job.key)
  end
  local found = hold("key", "run '%s' has its key '%s'", first.id, job.key)
  found.target, found.id = self.name, first.id
  return found
end

-- A sleep or wait goes before the branches, which the run has not joined yet. Among those a stuck child goes first.
---@param run holt.workflow.Run
---@param steps holt.StepInfo[]
---@return holt.StepInfo|nil
local function awaited_step(run, steps)
  local stuck, joined, last
  for _, step in ipairs(steps) do
    local is_wait = step.kind == "sleep" or step.kind == "wait"
    if not step.ended and is_wait and not run.head.cancel then
      return step
    elseif not step.ended and step.id then
      last = step
      stuck = step.is_stuck and step or stuck
      local record = run.records[step.name]
      if record and record.is_awaited then
        joined = step
      end
    end
  end
  return stuck or joined or last
end

---@param self holt.workflow.Store
---@param step holt.StepInfo
---@param state "leased"|"ready"
---@return holt.StoredJob|nil
local function find_reply(self, step, state)
  local name, rules = store.names(self.name).replies, self.node.own_rules
  if rules and not rules:allow("read", name) then
    return nil -- The member would log its refusal.
  end
  local view <close> = core.queue_view(self.node, name, state)
  for _, reply in ipairs(view and object.catch(view.jobs, view, REPLY_BYTES) or {}) do
    local is_decoded, body = pcall(store.unpack, reply.bytes)
    if is_decoded and type(body) == "table" and body.id == step.id then
      return reply
    end
  end
  return nil
end

-- A job that has ended holds its run until a worker of the workflow has recorded its reply.
---@param self holt.workflow.Store
---@param step holt.StepInfo
---@return holt.RunHold
local function of_job(self, step)
  local replies, leased = store.names(self.name).replies, find_reply(self, step, "leased")
  local ended = ("the job '%s' in queue '%s' has ended, and its reply in queue '%s'"):format(step.id, step.target, replies)
  if leased then
    return hold("job", "%s is leased to a worker; if that has died, another takes over in %.0f s (the option visibility of that queue)",
      ended, lookup.seconds(leased.lease_ms) or 0)
  elseif find_reply(self, step, "ready") then
    return hold("job", "%s waits for a worker of the workflow", ended)
  end
  return hold("job", "it waits for the job '%s' in queue '%s'", step.id, step.target)
end

---@param self holt.workflow.Store
---@param step holt.StepInfo
---@return holt.RunHold
local function of_step(self, step)
  local found
  if step.kind == "sleep" then
    found = hold("time", "it sleeps in '%s'", step.name)
  elseif step.kind == "wait" then
    found = hold("signal", "it waits for the signal '%s'", table.concat(step.signals, "' or '"))
  elseif step.kind == "child" then
    found = hold("child", "it waits for the %schild '%s' in workflow '%s'", step.is_stuck and "stuck " or "", step.id, step.target)
  else
    found = of_job(self, step)
  end
  found.step, found.target, found.id = step.name, step.target, step.id
  return found
end

---@param self holt.workflow.Store
---@param step holt.StepInfo A wait whose deadline has passed.
---@param note holt.workflow.RelayNote Of the group that has not answered.
---@return holt.RunHold
local function of_group(self, step, note)
  local text = "'%s' times out once group '%s' of journal '%s' has handled the entries from before its deadline; if you have removed "
    .. "that group, run: holt journal release %s --forget"
  if note.cluster ~= records.cluster_of(self.node) then
    text = "'%s' does not time out, because group '%s' of journal '%s' holds it after a restore; when the nodes that write the journal "
      .. "are back, run: holt journal release %s"
  elseif records.grace_left(self.node, note) > 0 then
    text = "'%s' times out shortly: a node of group '%s' has just started, and gives the writers of journal '%s' time to reconnect"
  end
  local found = hold("journal", text, step.name, note.group, note.journal, note.journal)
  found.step = step.name
  found.target = note.journal
  return found
end

---Nil while a worker has the run, and there is room. Raises the error of a reader.
---@param run holt.workflow.Run
---@param job holt.JobInfo|nil
---@param info holt.RunInfo
---@param others holt.StepInfo[] The awaited branches that are no steps.
---@return holt.RunHold|nil
function M.of(run, job, info, others)
  if job and fit.is_misfit(job) then
    return hold("code", "it goes on as soon as the code of a worker fits it")
  elseif not job or job.state == "dead" then
    return hold("stuck", "it waits for a retry or a cancel")
  elseif job.state == "leased" then
    return of_leased(run)
  elseif job.state == "ready" then
    return of_ready(run, job)
  elseif job.state == "waiting" then
    return of_key(run.store, job)
  elseif job.error then
    return hold("backoff", "an attempt has failed, and the next one is in %.0f s", job.delay or 0)
  end
  local step = awaited_step(run, others[1] and others or info.steps)
  if not step then
    return hold("time", "it was started for a later time")
  end
  local record = run.records[step.name]
  if record and record.outbox and feeds.is_name(record.outbox) then
    local note = (must(run.store.runs:get(asks.NOTES)) or {})[record.outbox]
    if note then
      return of_group(run.store, step, note)
    end
    return of_step(run.store, step)
  elseif record and record.outbox then
    local found = hold("outbox", "'%s' times out once outbox '%s' has relayed the signals from before its deadline", step.name,
      record.outbox)
    found.step, found.target = step.name, record.outbox
    return found
  end
  return of_step(run.store, step)
end

return M
