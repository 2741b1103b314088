--- Workflows: `node:workflow(name, options, f)`, functions that outlast crashes, deploys and days of waiting. They are made of
-- queues, maps and transactions.
--
-- From the ground up. Each part requires only those before it:
--
--   checks.lua, figures.lua        the checks of arguments, and the metrics
--   spans.lua                      the spans of runs, and the contexts that runs and signals store
--   store/                         how runs are kept in shared objects, and the changes that need no lease
--   engine/                        the replay of a function, and what a worker does for each call of `w`
--   deploy/                        whether code fits the open runs, and what becomes of those that it does not fit
--   admin/                         what operators see of runs, and do to them
--   starting.lua, signalling.lua   what callers do
--   worker.lua                     takes one run as far as it can go
--   feeds/                         a journal's group that signals: its answers to timeouts, and its hold after a restore
--   txn.lua, server.lua            `t:start` and `t:signal`; what a member does for a client that only produces
-- @module holt.workflow
local adoption = require("holt.workflow.deploy.adoption")
local archive = require("holt.workflow.store.archive")
local arguments = require("holt.util.arguments")
local attempted = require("holt.workflow.store.attempted")
local attempts = require("holt.workflow.engine.steps.attempts")
local audit = require("holt.workflow.deploy.audit")
local callable = require("holt.util.callable")
local checks = require("holt.workflow.checks")
local closing = require("holt.util.closing")
local controls = require("holt.workflow.admin.controls")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local deletion = require("holt.workflow.admin.deletion")
local equal_by = require("holt.util.equal_by")
local errors = require("holt.errors")
local next_step = require("holt.workflow.engine.steps.next_step")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local queue_values = require("holt.jobs.option_values")
local recall = require("holt.workflow.engine.steps.recall")
local records = require("holt.script.records")
local replies = require("holt.workflow.engine.replies")
local rerun = require("holt.workflow.admin.rerun")
local reserve = require("holt.jobs.reserve")
local scope = require("holt.script.scope")
local spans = require("holt.workflow.spans")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local terms = require("holt.script.terms")
local view = require("holt.workflow.admin.view")
local waits = require("holt.workflow.deploy.waits")
local worker = require("holt.workflow.worker")

local M = {}

local NAME_MAX, QUEUE_NAME_MAX = 100, 250
local REPLY_WORKERS = 8
local QUEUE_OPTIONS = controls.OPTIONS
local RULES = { version = { "integer", min = 1 }, keep = { "seconds", min = 1 }, workers = { "integer", min = 1 } }
RULES.archive = { "string|table" }
for _, name in ipairs(QUEUE_OPTIONS) do
  RULES[name] = queue_values.RULES[name]
end
RULES.strict = { "boolean" }
local WAIT_RULES = { timeout = { "seconds" } }

---@class holt.workflow.Handle
---@field kind "workflow"
---@field node holt.Node
---@field name string
---@field store holt.workflow.Store
---@field version integer Absent in a handle that has no function and names no version.
---@field keep number
---@field archive? string The name of the queue.
---@field declaration holt.workflow.Declaration Absent in a handle that has no function.
---@field f function
---@field workers holt.Workers[]
---@field adoption holt.workflow.Adoption Absent in a handle that has no function.
---@field wait_review holt.workflow.WaitReview The same.
---@field _is_strict? boolean
---@field is_closed? boolean
local Workflow = { kind = "workflow" }
Workflow.__index = Workflow
equal_by(Workflow, "_identity")

tables.assign(Workflow, (require("holt.workflow.starting")))
tables.assign(Workflow, require("holt.workflow.admin.steering").methods)
tables.assign(Workflow, controls.methods)
Workflow.delete, Workflow.rerun = deletion.delete, rerun.rerun

---@return boolean|nil
---@return holt.Error? err
function Workflow:close(opts)
  local timeout = arguments.trailing_timeout("workflow:close", opts)
  local deadline = timeout and core.now() + timeout
  local was_open, is_late = not self.is_closed, false
  self.is_closed = true
  if self.adoption then
    self.adoption:close()
    waits.close(self.wait_review)
    self.declaration:close()
  end
  closing.complete(function()
    for _, workers in ipairs(self.workers) do
      local _, err = workers:close(deadline and { timeout = math.max(0, deadline - core.now()) })
      is_late = is_late or err ~= nil
    end
  end)
  if is_late then
    return errors.fail("timeout", ("workflow '%s': steps still run after %g s; no further run is taken"):format(self.name, timeout))
  end
  return was_open
end

Workflow.__close = closing.metamethod(Workflow.close)

---@return string
function Workflow:__tostring()
  return ("holt.workflow (%s)"):format(self.name)
end

view.extend(Workflow)
object.finish(Workflow, "workflow", "store")

--- The methods of a node ----------------------------------------------------------------------------------------------

-- Its workers and their helpers are resources of a scope themselves.
local WORKFLOW = scope.kind({
  name = "worker",
  dismiss = function(self)
    core.go_quiet(self.close, self)
  end,
})

---@param self holt.workflow.Handle
---@param count integer
local function hire(self, count)
  self.adoption = adoption.new(self)
  self.wait_review = waits.review(self)
  self.declaration = archive.declare(self)
  local settings = { count = count, supplier = self.adoption, report_failure = attempts.report_failure, give_back = attempts.give_back }
  settings.tracer = spans
  settings.term = terms.adopt(WORKFLOW, self, self.f)
  self.signature = attempted.signature(self.version, self.node.name)
  self.request = { attempts = 0, worker = recall.lease_name(self) .. next_step.MARK }
  self.successors = {}
  self.step_records, self.owner = {}, scope.current() or scope.process
  settings.workflow, settings.record = self.name, records.of(self.node, "workflow", self.name, self.f)
  self.workers[1] = reserve.hire(self.store.jobs, settings, self.request, function(_, job)
    return worker.work(self, job --[[@as holt.workflow.Job]])
  end)
  self.workers[2] = self.node:queue(store.names(self.name).replies):work({ workers = REPLY_WORKERS }, function(reply, job)
    return replies.take(self, reply, job)
  end)
  audit.declare(self)
end

---@param node holt.Node
---@param queue any The option `archive`.
---@return string|nil name
local function archive_name(node, queue)
  if type(queue) == "table" then
    checks.handle("node:workflow: option 'archive'", queue, "queue", node)
    queue = queue.name
  end
  if queue and store.workflow_of(checks.name("node:workflow", "option 'archive'", queue, QUEUE_NAME_MAX)) then
    arguments.refuse("node:workflow", "option 'archive' must name a queue of your own, but '%s' belongs to a workflow", queue)
  end
  return queue
end

---@param node holt.Node
---@param name any
---@param opts any
---@param f any
---@return holt.Workflow
function M.new(node, name, opts, f)
  opts, f = callable.options_and_handler(opts, f)
  if type(name) ~= "string" or #name > NAME_MAX or not name:find("^[%w_-]+$") then
    arguments.refuse("node:workflow", "a name must have 1 to %d letters, digits, '_' and '-', got %s", NAME_MAX, tostring(name))
  elseif f ~= nil then
    arguments.expect("node:workflow", f, "function", "the function of the workflow")
  end
  opts = options.check("node:workflow", opts, RULES)
  local of_queue = { remember = f and 0 } -- storing an option creates the queue, so operators see the workflow before its first run
  for _, option in ipairs(QUEUE_OPTIONS) do
    of_queue[option] = opts[option]
  end
  arguments.refuse_if("node:workflow", queue_values.problem(name, of_queue))
  local self = setmetatable({ node = node, name = name, f = f, keep = opts.keep or defaults.workflow.keep, workers = {},
    version = math.tointeger(opts.version) or f and defaults.workflow.version,
    archive = archive_name(node, opts.archive), _identity = function() end,
    store = store.open(node, name, next(of_queue) and of_queue) }, Workflow)
  if f then
    self._is_strict = opts.strict ~= false
    hire(self, opts.workers or defaults.workflow.workers)
  end
  return self --[[@as holt.Workflow]]
end

---@param node holt.Node
---@param opts? { timeout?: number }
---@return holt.RunCounts[]|nil
---@return holt.Error? err
function M.all(node, opts)
  opts = options.check("node:workflows", opts, WAIT_RULES)
  local queues, err = node:queues({ prefix = store.PREFIX, timeout = opts.timeout })
  local list = queues and {}
  for _, counts in ipairs(queues or {}) do
    local name, role = store.workflow_of(counts.name)
    if name and role == "jobs" then
      list[#list + 1] = store.counts(name, counts)
    end
  end
  return list and tables.sort_by(list, "name"), err
end

return M
