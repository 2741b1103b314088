--- Runs as users see them: `get`, `result`, `runs` and `counts` of a workflow. The state of an open run is that of its job.
-- @module holt.workflow.view
local checks = require("holt.workflow.checks")
local core = require("holt.core")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local producer = require("holt.workflow.producer")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")

local M = {}

---The states of runs, and `failing`: what a list can be limited to.
M.FILTERS = { "running", "waiting", "stuck", "failing", "done", "failed", "canceled" }

local ID_MAX = core.constants.limit.job_text
local STATES = { ready = "running", leased = "running", delayed = "waiting", waiting = "waiting", dead = "stuck" }
local JOB_STATES = { running = { "leased", "ready" }, waiting = { "delayed", "waiting" }, stuck = { "dead" }, failing = { "failing" },
  open = { "dead", "leased", "ready", "delayed", "waiting" } }
local RESULT_RULES = tables.merged(object.READ_RULES, { wait = { "seconds" } })
local RUNS_RULES = tables.merged(object.READ_RULES, { state = { "string", values = M.FILTERS } })
local NO_JOB = "its job was removed from the queue; a retry puts it back"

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

-- The job is read first, and twice if it is missing: a run that ends or starts between the reads is not taken for one without a job.
---@param self holt.workflow.Store
---@param id string
---@param reading? holt.ReadOptions
---@return holt.RunInfo|nil
---@return holt.Error? err
local function get(self, id, reading)
  local info
  for _ = 1, 2 do
    local job, err = self.jobs:get(id, reading --[[@as holt.JobReadOptions]])
    local run, head
    if not err then
      run, err = store.load(self, id)
    end
    if not (run or err) then
      head, err = store.find(self, id)
    end
    if not run then
      return head and head.state and info_of(self, id, head) or nil, err
    end
    info = tables.assign(info_of(self, id, run.head), { state = job and STATES[job.state] or "stuck", version = run.version,
      steps = store.steps(run), is_canceled = run.head.cancel and true, attempts = job and job.attempts })
    info.error = not job and NO_JOB or job and job.error
    if job then
      mark_stuck(self.node, info.steps)
      break
    end
  end
  return info
end

---@param self holt.workflow.Store
---@param states string[] Of jobs.
---@param reading holt.ReadOptions
---@return fun(): holt.RunSummary|nil
local function open_runs(self, states, reading)
  local loops, place = {}, 1
  for i, state in ipairs(states) do
    loops[i] = self.jobs:jobs(tables.merged(i == 1 and reading or {}, { state = state }))
  end
  return function()
    while loops[place] do
      local job = loops[place]()
      if job then
        local run = store.load(self, job.id)
        return { id = job.id, state = STATES[job.state], started = job.body, error = job.error, version = run and run.version }
      end
      place = place + 1
    end
  end
end

-- Page by page, so that a loop that is left holds nothing.
---@param self holt.workflow.Store
---@param state string
---@param reading holt.ReadOptions
---@return fun(): holt.RunSummary|nil
local function ended_runs(self, state, reading)
  local range = { prefix = store.prefix_of(state), limit = 256 }
  local page, at = assert(self.runs:page(tables.merged(range, reading))), 0
  return function()
    while page.entries[at + 1] or page.has_more do
      if not page.entries[at + 1] then
        page, at = assert(self.runs:page(tables.merged(range, { after = page.entries[at].key }))), 0
      else
        at = at + 1
        local key, head = page.entries[at].key, page.entries[at].value
        if head.state == state then
          return { id = key:sub(#range.prefix + 1), state = state, started = head.started, ended = head.ended, error = head.error,
            version = head.version }
        end
      end
    end
  end
end

-- Wait until the job of a run has left its queue. False: it is still there.
---@param self holt.workflow.Store
---@param id string
---@param opts table
---@return boolean|nil
---@return holt.Error? err
local function has_left(self, id, opts)
  local list, err = self.jobs:results({ id }, opts)
  return list and list[1].state ~= "pending", err
end

---The state of a run, with its result or error: all that a producer may read of it.
---@param workflow holt.workflow.Handle
---@param id string
---@param timeout? number
---@return holt.workflow.ProducerOutcome|nil
---@return holt.Error? err
function M.outcome(workflow, id, timeout)
  if producer.needs_member(workflow, "read") then
    return producer.outcome(workflow, id, timeout)
  end
  local head = workflow.store.runs:get(store.prefix_of("done") .. id) -- Most runs end well, and this costs a client one read.
  if head then
    return { id = id, state = "done", result = store.unpack(head.value) }
  end
  local info, err = get(workflow.store, id)
  if not info then
    return nil, err or store.not_found(workflow, id)
  end
  return { id = id, state = info.state, result = info.result, error = info.error }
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
    return get(self.store, id, options.check("workflow:get", opts, object.READ_RULES))
  end

  ---@param id string
  ---@param opts? { wait?: number, linearizable?: boolean, timeout?: number }
  ---@return boolean|nil
  ---@return any value
  function Workflow:result(id, opts)
    checks.name("workflow:result", "an id", id, ID_MAX)
    opts = options.check("workflow:result", opts, RESULT_RULES)
    local is_over, err = has_left(self.store, id, opts)
    if err then
      return nil, err
    elseif not is_over then
      return errors.fail("timeout", ("run '%s' of workflow '%s' has not ended %s"):format(id, self.name,
        (opts.wait or 0) > 0 and ("within %g s"):format(opts.wait) or "yet; the option 'wait' waits for it"))
    end
    local outcome, problem = M.outcome(self, id, opts.timeout)
    if not outcome then
      return nil, problem
    elseif outcome.state == "done" then
      return true, outcome.result
    elseif outcome.state == "failed" or outcome.state == "canceled" then
      return false, outcome.error
    elseif outcome.state == "stuck" then
      return errors.fail("stuck", ("run '%s' of workflow '%s' is stuck: %s"):format(id, self.name, outcome.error))
    end
    return self:result(id, opts) -- It was retried or started a moment ago.
  end

  ---@param opts? { state?: string, linearizable?: boolean, timeout?: number }
  ---@return fun(): holt.RunSummary|nil
  function Workflow:runs(opts)
    opts = options.check("workflow:runs", opts, RUNS_RULES)
    local states, reading = JOB_STATES[opts.state or "open"], { linearizable = opts.linearizable, timeout = opts.timeout }
    return states and open_runs(self.store, states, reading) or ended_runs(self.store, opts.state, reading)
  end

  ---@param opts? holt.ReadOptions
  ---@return holt.RunCounts|nil
  ---@return holt.Error? err
  function Workflow:counts(opts)
    local counts, err = self.store.jobs:counts(options.check("workflow:counts", opts, object.READ_RULES))
    return counts and store.counts(self.name, counts), err
  end
end

return M
