--- Runs as users see them: `get`, `result` and `counts` of a workflow. The state of an open run is that of its job.
-- @module holt.workflow.admin.view
local attempted = require("holt.workflow.store.attempted")
local backoff = require("holt.util.backoff")
local checks = require("holt.workflow.checks")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local errors = require("holt.errors")
local fit = require("holt.workflow.deploy.fit")
local blockers = require("holt.workflow.admin.blockers")
local links = require("holt.workflow.store.links")
local listing = require("holt.workflow.admin.listing")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local orphans = require("holt.workflow.store.orphans")
local producer = require("holt.workflow.store.producer")
local results = require("holt.jobs.results")
local spans = require("holt.workflow.spans")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local timeline = require("holt.workflow.store.timeline")

local M = {}

local ID_MAX = core.constants.limit.job_text
local ADOPTION_TIME = 5 -- seconds that a wait for a result gives other workers to take a misfit
local PAUSE_MIN, PAUSE_MAX = 0.02, 2 -- seconds between two looks at a misfit, whose dead letter a producer may not watch
local DONE, FAILED = store.prefix_of("done"), store.prefix_of("failed")
local RESULT_RULES = { wait = { "seconds" }, linearizable = { "boolean" }, timeout = { "seconds" } }

---@param self holt.workflow.Store
---@param id string
---@param head holt.workflow.Head
---@return holt.RunInfo
local function info_of(self, id, head)
  local inbox = {}
  for i, signal in ipairs(head.inbox or {}) do
    inbox[i] = { name = signal.name, value = store.unpack(signal.value), at = signal.at }
  end
  return { workflow = self.name, id = id, state = head.state, version = head.version, input = store.unpack(head.input),
    started = head.started, ended = head.ended, result = store.unpack(head.value), error = head.error, inbox = inbox,
    reruns = head.reruns, canceled_by = head.canceled_by, trace_id = spans.trace_id(head.trace),
    parent = head.parent and { workflow = head.parent.workflow, id = head.parent.id }, steps = store.unpack(head.steps) }
end

-- It reads the dead letters of the workflow or the jobs of the children, whichever are fewer.
---@param node holt.Node
---@param name string
---@param children table<string, holt.StepInfo> By id.
local function mark_stuck_children(node, name, children)
  local queue, ids = store.open(node, name).jobs, lists.keys(children)
  if must(queue:counts()).dead <= #ids then
    for job in queue:jobs({ state = "dead" }) do
      local step = children[job.id] or {}
      step.is_stuck = true
    end
    return
  end
  for _, id in ipairs(ids) do
    local job = must(queue:get(id))
    if job and job.state == "dead" then
      children[id].is_stuck = true
    end
  end
end

-- Mark the open children that are stuck, as far as this node may read their workflows.
---@param node holt.Node
---@param steps holt.StepInfo[]
local function mark_stuck(node, steps)
  local open = {} ---@type table<string, table<string, holt.StepInfo>> By workflow and id.
  for _, step in ipairs(steps) do
    if step.kind == "child" and not step.ended then
      open[step.target] = open[step.target] or {}
      open[step.target][step.id] = step
    end
  end
  for name, children in pairs(open) do
    object.caught(pcall(mark_stuck_children, node, name, children))
  end
end

---@param run holt.workflow.Run
---@param job holt.JobInfo|nil
---@return holt.RunInfo
local function open_info(run, job)
  local info, placement = info_of(run.store, run.id, run.head), job or run.head
  info.version, info.steps, info.is_canceled = run.version, store.steps(run), run.head.cancel and true
  info.tenant, info.key, info.priority = placement.tenant, placement.key, placement.priority or 0
  if job then
    info.state, info.error, info.attempts = listing.STATES[job.state], job.error, job.attempts
  else
    info.state, info.error = "stuck", orphans.ERROR
  end
  local others = links.awaited_beside_steps(run)
  mark_stuck(run.store.node, lists.joined(info.steps, others))
  timeline.complete(info, job, clock.now(run.store.node), attempted.facts(run))
  info.held_by = blockers.of(run, job, info, others)
  return info
end

-- The job is read first, and twice if it is missing: a run that ends or starts between the reads is not taken for one without a job.
---@param self holt.workflow.Store
---@param id string
---@param reading? holt.ReadOptions
---@param is_second? boolean
---@return holt.RunInfo|nil
local function read(self, id, reading, is_second)
  local job = must(self.jobs:get(id, reading --[[@as holt.JobReadOptions]]))
  local run = must(store.load(self, id))
  if run and (job or is_second) then
    return open_info(run, job)
  elseif run then
    return read(self, id, reading, true)
  end
  local head = must(store.find(self, id))
  if head and head.state then
    local info = tables.assign(info_of(self, id, head), { tenant = head.tenant, is_trimmed = head.trimmed })
    timeline.complete(info, nil, head.ended, select(2, store.unpack(head.steps)))
    return info
  end
  return nil
end

---@param self holt.workflow.Store
---@param id string
---@return holt.RunInfo|nil
---@return holt.Error? err
local function get(self, id)
  return object.catch(read, self, id)
end

---@param id string
---@param head holt.workflow.Head Of a run that has ended.
---@return holt.workflow.ProducerOutcome
local function outcome_of(id, head)
  return { id = id, state = head.state, result = store.unpack(head.value), error = head.error }
end

---@param workflow holt.workflow.Handle
---@param id string
---@param timeout? number
---@return holt.workflow.ProducerOutcome|nil
---@return holt.Error? err
local function read_outcome(workflow, id, timeout)
  if producer.needs_member(workflow, "read") then
    return producer.outcome(workflow, id, timeout)
  end
  local head = workflow.store.runs:get(DONE .. id) or workflow.store.runs:get(FAILED .. id)
  if head then
    return outcome_of(id, head)
  end
  local info, err = get(workflow.store, id)
  if not info then
    return nil, err or store.not_found(workflow, id)
  end
  return { id = id, state = info.state, result = info.result, error = info.error }
end

---The state of a run, with its result or error: all that a producer may read of it. A run that needs a higher version counts as
---waiting here, so that a rolling deploy ends no wait for a result.
---@param workflow holt.workflow.Handle
---@param id string
---@param timeout? number
---@return holt.workflow.ProducerOutcome|nil
---@return holt.Error? err
function M.outcome(workflow, id, timeout)
  local outcome, err = read_outcome(workflow, id, timeout)
  if outcome and outcome.state == "stuck" and fit.awaited(outcome.error) == "version" then
    outcome.state = "waiting"
  end
  return outcome, err
end

-- The outcome of a run once it has ended or stays stuck, or when the wait is over.
---@param workflow holt.workflow.Handle
---@param id string
---@param opts table
---@return holt.workflow.ProducerOutcome|nil
---@return holt.Error? err
local function await(workflow, id, opts)
  local deadline = core.now() + (opts.wait or 0)
  local pauses, paused = nil, 0
  local runs = workflow.store.runs ---@type any
  local readable = not producer.needs_member(workflow, "read") and runs or nil -- A client gets its entry with the wake-up.
  while true do
    local asked_at = core.now()
    local list, err = results.stored(workflow.store.jobs, "results", { id }, opts, readable, DONE .. id, FAILED .. id)
    if not list then
      return nil, err
    elseif list[1].state == "pending" then
      return { id = id, state = "running" }
    elseif list[1].entry and not runs.closed then
      local is_decoded, head = core.object_decode(runs[1], list[1].entry)
      if is_decoded then
        return outcome_of(id, head)
      end
    end
    if core.now() > asked_at + ADOPTION_TIME then -- The run has gone on since the last look.
      pauses, paused = nil, 0
    end
    local outcome, problem = M.outcome(workflow, id, opts.timeout)
    if not outcome or core.now() >= deadline then
      return outcome, problem
    elseif outcome.state == "stuck" then
      if fit.awaited(outcome.error) == "operator" or paused >= ADOPTION_TIME then
        return outcome
      end
    elseif outcome.state ~= "running" and outcome.state ~= "waiting" then
      return outcome
    end
    pauses = pauses or backoff.new(PAUSE_MIN, PAUSE_MAX)
    local pause = math.min(pauses:next_delay(), math.max(0, deadline - core.now()))
    core.sleep(pause)
    paused = outcome.state == "stuck" and paused + pause or 0
    opts = tables.merged(opts, { wait = math.max(0, deadline - core.now()) })
  end
end

---Add these methods to the class of workflows.
---@param Workflow table
function M.extend(Workflow)
  ---@param id string
  ---@param opts? holt.ReadOptions
  ---@return holt.RunInfo|nil
  ---@return holt.Error? err
  function Workflow:get(id, opts)
    checks.name("workflow:get", "an id", id, ID_MAX)
    return store.read_for_script(self.store, "get", options.check("workflow:get", opts, object.READ_RULES), function(of, reading)
      return read(of, id, reading)
    end)
  end

  ---@param id string
  ---@param opts? { wait?: number, linearizable?: boolean, timeout?: number }
  ---@return boolean|nil
  ---@return any value
  function Workflow:result(id, opts)
    checks.name("workflow:result", "an id", id, ID_MAX)
    opts = options.check("workflow:result", opts, RESULT_RULES)
    local outcome, problem = await(self, id, opts)
    if not outcome then
      return nil, problem
    elseif outcome.state == "done" then
      return true, outcome.result
    elseif outcome.state == "failed" or outcome.state == "canceled" then
      return false, outcome.error
    elseif outcome.state == "stuck" then
      return errors.fail("stuck", ("run '%s' of workflow '%s' is stuck: %s"):format(id, self.name, outcome.error))
    end
    local has_waited = (opts.wait or 0) > 0
    local when = has_waited and ("within %g s"):format(opts.wait) or "yet; the option 'wait' waits for it"
    local why = outcome.error and (" (%s)"):format(outcome.error) or ""
    return errors.fail("timeout", ("run '%s' of workflow '%s' has not ended %s%s"):format(id, self.name, when, why))
  end

  Workflow.runs, Workflow.page = listing.runs, listing.page

  ---@param opts? holt.ReadOptions
  ---@return holt.RunCounts|nil
  ---@return holt.Error? err
  function Workflow:counts(opts)
    return store.read_for_script(self.store, "counts", options.check("workflow:counts", opts, object.READ_RULES), function(of, reading)
      return store.counts(of.name, must(of.jobs:counts(reading)))
    end)
  end
end

return M
