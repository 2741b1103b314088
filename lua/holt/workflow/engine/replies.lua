--- The worker of a workflow's queue of replies. The queue has the ends of the jobs that runs have put, their timers, orders to
-- settle their dead letters, and reminders.
-- @module holt.workflow.engine.replies
local admin = require("holt.jobs.admin")
local awaited_jobs = require("holt.workflow.engine.branches.awaited")
local core = require("holt.core")
local links = require("holt.workflow.store.links")
local lookup = require("holt.jobs.lookup")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local orphans = require("holt.workflow.store.orphans")
local results = require("holt.jobs.results")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local timers = require("holt.workflow.store.timers")
local writes = require("holt.workflow.engine.writes")

local M = {}

local CANCELED = "it was canceled" -- This is the error in the reply of a canceled job.
local MAY_HAVE_RUN = "a worker may have started it before it expired"

-- The record of a job, unless its run has ended or begun anew.
---@param t holt.Txn
---@param self holt.workflow.Store
---@param branch { target: string, id: string }
---@return holt.workflow.Record|nil
---@return string? key
local function record_of(t, self, branch)
  local id, name = store.parent_of(branch.id)
  local key = id and store.head_key(id) .. name
  local record = key and t:get(self.runs, key)
  if links.is_record_of(record, branch) then
    return record, key
  end
end

---A reply that was stored before cluster version 7 has no attempts.
---@class holt.workflow.Reply: holt.JobResult
---@field queue string
---@field attempts? integer
---@field last_error? string

---@param reply holt.workflow.Reply
---@param record holt.workflow.Record|nil
---@return holt.workflow.Outcome
local function outcome_of(reply, record)
  local outcome = { attempts = reply.attempts, last_error = reply.last_error, may_have_run = reply.may_have_run }
  if reply.may_have_run and not reply.last_error then
    outcome.last_error = MAY_HAVE_RUN
  end
  local value, err = store.pack(reply.result)
  if record and record.is_late and reply.error == CANCELED then
    outcome.error = timers.words(record)
  elseif reply.state ~= "done" then
    outcome.error = reply.error or "no reason was given"
  elseif reply.error or err then
    return { lost = reply.error or assert(err).message } -- A retry puts a new job, which has its own attempts.
  else
    outcome.value = value
  end
  return outcome
end

---@param self holt.workflow.Store
---@param reply holt.workflow.Reply
---@param job holt.Job
---@return any ...
local function deliver(self, reply, job)
  local branch = { target = reply.queue, id = tostring(reply.id) }
  local id, name = store.parent_of(branch.id)
  if not (id and name) then
    return
  end
  local is_item = name:find("\0", 1, true) ~= nil -- The `collect` of `w:each` gets `may_have_run`.
  if reply.may_have_run and not is_item then
    results.warn_may_have_run(self, reply, "register its undo before w:job or w:put; holt workflow get shows the attempts of each job")
  end
  local key = store.head_key(id) .. name
  local known = awaited_jobs.take(self, key)
  local function body(t)
    if known then -- The reads that follow find this write, and do not ask the member.
      t:expect(self.runs, key, known.revision)
      t:set(self.runs, key, known.record)
    end
    local record = record_of(t, self, branch)
    local may_have_letter = reply.state ~= "done" and reply.error ~= CANCELED
    store.deliver(t, self, { id = id, name = name }, branch, outcome_of(reply, record))
    if not record or record.timeout then
      timers.stop(t, self, branch)
    end
    if not record and may_have_letter then
      links.settle(t, store.replies(self), branch --[[@as any]], "promote")
    end
    t:ack(job)
  end
  local ok, err = self.node:txn(body, writes.OPTIMISTIC)
  if known and not ok and err.code == "contended" then
    known = nil
    return self.node:txn(body, writes.OPTIMISTIC)
  end
  return ok, err
end

-- Cancel a job whose time-out is over. Only its reply ends its record, so a job that was done first counts as done.
---@param self holt.workflow.Store
---@param branch { target: string, id: string }
---@return any ...
local function expire(self, branch)
  if not must(core.queue_job(self.node, branch.target, lookup.address(branch.id))) then
    return
  end
  must(self.node:txn(function(t)
    local record, key = record_of(t, self, branch)
    if record then
      t:set(self.runs, key, tables.merged(record, { is_late = true }))
    end
  end))
  return admin.steer(self.node, branch.target, "cancel", branch.id)
end

---@param self holt.workflow.Store
---@param order { letter: string, queue: string, fate: "cancel"|"promote" }
---@return any ...
local function settle(self, order)
  local _, err = object.catch(function()
    local letter, holder = lookup.find_letter(self.node, order.queue, order.letter)
    if letter and holder then
      must(admin.steer(self.node, holder, order.fate, letter.number))
    end
  end)
  if not err or err.code ~= "denied" then
    return nil, err
  end
  local text = "%s: workflow '%s': the dead letter of job '%s' stays delayed: %s; grant that permission, and %s it with `holt queue`"
  core.log("warn", text:format(self.node.name, self.name, order.letter, err.message, order.fate))
end

---@param workflow holt.workflow.Handle
---@param body any
---@param job holt.Job
---@return any ...
function M.take(workflow, body, job)
  if orphans.is_reminder(job) then
    return orphans.heed_reminder(workflow.store, job)
  elseif type(body) == "number" then
    local branch = timers.job_of(job.id)
    if not branch then -- An import has brought a timer or reminder again, and the first one has kept the id.
      return
    end
    return expire(workflow.store, branch)
  elseif body.letter then
    return settle(workflow.store, body)
  end
  return deliver(workflow.store, body, job)
end

return M
