--- Workflows: `node:workflow(name, options, f)`, functions that outlast crashes, deploys and days of waiting. They are made of the
-- public calls of queues, maps and transactions. store.lua has the data, replay.lua the `w` of a function, and worker.lua does its calls.
-- @module holt.workflow
local arguments = require("holt.util.arguments")
local checks = require("holt.workflow.checks")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local errors = require("holt.errors")
local figures = require("holt.workflow.figures")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local producer = require("holt.workflow.producer")
local queue_values = require("holt.jobs.option_values")
local quota = require("holt.cluster.quota")
local rehearsal = require("holt.workflow.rehearsal")
local scope = require("holt.script.scope")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local view = require("holt.workflow.view")
local worker = require("holt.workflow.worker")

local M = {}

local NAME_MAX, NEW_ID_MAX, ID_MAX = 100, 255, core.constants.limit.job_text
local KEEP, WORKERS, REPLY_WORKERS = 86400, 16, 8
local QUEUE_OPTIONS = { "attempts", "backoff", "visibility", "timeout", "rate", "per_tenant" }
local RULES = { version = { "integer", min = 1 }, keep = { "seconds", min = 1 }, workers = { "integer", min = 1 } }
for _, name in ipairs(QUEUE_OPTIONS) do
  RULES[name] = queue_values.RULES[name]
end
local WAIT_RULES = { timeout = { "seconds" } }
local CANCEL_RULES = tables.merged(WAIT_RULES, { reason = { "string" }, force = { "boolean" } })
local SIGNAL_RULES = { ["t:signal"] = { id = { "string" } }, ["workflow:signal"] = tables.merged(WAIT_RULES, { id = { "string" } }) }

---@class holt.workflow.Handle
---@field kind "workflow"
---@field node holt.Node
---@field name string
---@field store holt.workflow.Store
---@field version integer Absent in a handle that has no function and names no version.
---@field keep number
---@field f function
---@field workers holt.Workers[]
---@field rests integer Seconds in which its workers still make way for newer code.
---@field newer_since? number When it first met a run of newer code.
---@field has_met_old_members? boolean
---@field is_closed? boolean
local Workflow = { kind = "workflow", internal = {} }
Workflow.__index = Workflow

--- Starting and signalling --------------------------------------------------------------------------------------------

-- The results of a transaction whose body returns one value, also late ones.
---@param ok boolean|nil
---@param value any
---@return any value
---@return holt.Error? err
local function returned(ok, value)
  if ok then
    return value
  elseif ok == false then
    return errors.fail("contended", "the run had changed meanwhile, so nothing was written; call again")
  end
  return object.later(value, returned)
end

-- Commit a change of a run, and give what its body returns. A read that fails inside the body gives `nil, err` too.
---@param self holt.workflow.Handle
---@param timeout? number
---@param body fun(t: holt.Txn): boolean
---@return any value
---@return holt.Error? err
local function change(self, timeout, body)
  return returned(object.caught(pcall(self.node.txn, self.node, body, { optimistic = true, timeout = timeout })))
end

---@param self holt.workflow.Handle
---@param what string
---@param id any
---@param input any
---@return holt.workflow.Head|nil
---@return holt.Error? err
local function new_head(self, what, id, input)
  checks.name(what, "an id", id, NEW_ID_MAX)
  local bytes, err = store.pack(input)
  return bytes and { input = bytes, started = clock.now(self.node), version = self.version }, err
end

---@param ok boolean|nil
---@param err any
---@return boolean|nil
---@return holt.Error? err
local function started(ok, err)
  if ok or err.code == "contended" then
    return ok == true
  end
  return object.later(err, started)
end

---@param id string
---@param input? any
---@param opts? holt.StartOptions
---@return boolean|nil
---@return holt.Error? err
function Workflow:start(id, input, opts)
  local head, err = new_head(self, "workflow:start", id, input)
  opts = checks.start_options("workflow:start", opts, true)
  if not head then
    return nil, err
  elseif producer.needs_member(self, "write") then
    local of_run = tables.merged(opts)
    of_run.timeout = nil
    return producer.write(self, "start", { run = id, value = head.input, version = self.version, options = of_run, timeout = opts.timeout })
  end
  local timeout = clock.await(self.node, opts.timeout)
  head.started = clock.now(self.node)
  local is_started, problem = started(self.node:txn(function(t)
    store.expect_none(t, self.store, id)
    store.start(t, self.store, id, head, opts)
  end, { optimistic = true, timeout = timeout }))
  if quota.is_refusal(problem) and store.find(self.store, id) then
    return false
  end
  return is_started, problem
end

---@param self holt.workflow.Handle
---@param t holt.Txn
---@param id string
---@param input? any
---@param opts? holt.StartOptions
---@return boolean
function Workflow.internal.start(self, t, id, input, opts)
  local head, err = new_head(self, "t:start", id, input)
  opts = checks.start_options("t:start", opts, false)
  if not head then
    return t:abort(err) --[[@as any]]
  elseif store.exists(t, self.store, id) then
    return false
  end
  store.start(t, self.store, id, head, opts)
  return true
end

-- Check the arguments of a signal. Gives the part of a transaction that sends it.
---@param self holt.workflow.Handle
---@param what "t:signal"|"workflow:signal"
---@param id any
---@param name any
---@param value any
---@param opts any
---@return fun(t: holt.Txn): boolean
local function signalling(self, what, id, name, value, opts)
  checks.name(what, "an id", id, ID_MAX)
  checks.name(what, "the name of a signal", name)
  local signal_id = options.check(what, opts, SIGNAL_RULES[what]).id
  if signal_id then
    checks.name(what, "option 'id'", signal_id)
  end
  local bytes, err = store.pack(value)
  return function(t)
    if not bytes then
      return t:abort(err) --[[@as any]]
    end
    return store.signal(t, self.store, id, { name = name, value = bytes, at = clock.now(self.node) }, signal_id)
  end
end

---Like a cancel, a signal may use the reserve of a full state, since it lets a run end.
---@param id string
---@param name string
---@param value? any
---@param opts? holt.SignalOptions
---@return boolean|nil
---@return holt.Error? err
function Workflow:signal(id, name, value, opts)
  local body = signalling(self, "workflow:signal", id, name, value, opts)
  if producer.needs_member(self, "write") then
    local bytes, err = store.pack(value)
    if not bytes then
      return nil, err
    end
    opts = opts or {}
    return producer.write(self, "signal", { run = id, signal = name, value = bytes, options = { id = opts.id }, timeout = opts.timeout })
  end
  local _ <close> = quota.use_reserve()
  return change(self, opts and opts.timeout, body)
end

---@param self holt.workflow.Handle
---@param t holt.Txn
---@param ... any
---@return boolean
function Workflow.internal.signal(self, t, ...)
  return signalling(self, "t:signal", ...)(t)
end

--- Steering -----------------------------------------------------------------------------------------------------------

-- End a run without its function.
---@param self holt.workflow.Handle
---@param id string
---@param reason string
---@param timeout? number
---@return boolean|nil
---@return holt.Error? err
local function terminate(self, id, reason, timeout)
  local head, err = store.find(self.store, id, { linearizable = true, timeout = timeout })
  local run
  if head and not head.state then
    run, err = store.load(self.store, id)
  end
  if not run then
    return not err and head and false, err or not head and store.not_found(self.store, id) or nil
  end
  local ok, canceled = self.node:txn(function(t)
    t:expect(self.store.runs, run.key, run.revision)
    store.finish(t, run, { state = "canceled", error = reason }, run.keep or self.keep)
    return t:cancel(self.store.jobs, id)
  end, { timeout = timeout })
  if not ok and canceled.code == "contended" then
    return terminate(self, id, reason, timeout)
  elseif not ok then
    return nil, canceled
  end
  figures.ended(self.node, self.name, "canceled")
  store.sweep(run, canceled.is_done)
  return true
end

---@param id string
---@param opts? { reason?: string, force?: boolean, timeout?: number }
---@return boolean|nil
---@return holt.Error? err
function Workflow:cancel(id, opts)
  checks.name("workflow:cancel", "an id", id, ID_MAX)
  opts = options.check("workflow:cancel", opts, CANCEL_RULES)
  local reason = store.text_of(opts.reason or "it was canceled")
  local _ <close> = quota.use_reserve()
  if opts.force then
    return terminate(self, id, reason, opts.timeout)
  end
  local is_open, err = change(self, opts.timeout, function(t)
    return store.cancel(t, self.store, id, reason)
  end)
  if is_open then
    err = select(2, store.revive(self.store, id, opts.timeout))
  end
  if err then
    return nil, err
  end
  return is_open
end

---@param id? string
---@param opts? { timeout?: number }
---@return integer|nil
---@return holt.Error? err
function Workflow:retry(id, opts)
  opts = options.check("workflow:retry", opts, WAIT_RULES)
  local _ <close> = quota.use_reserve()
  if id ~= nil then
    return store.revive(self.store, checks.name("workflow:retry", "an id", id, ID_MAX), opts.timeout)
  end
  local counts, err = self.store.jobs:counts({ linearizable = true, timeout = opts.timeout })
  if not counts or counts.dead == 0 then
    return counts and 0, err
  end
  local letters = self.store.jobs:dead_letter_queue() or store.names(self.name).dead
  return self.node:queue(letters):retry({ from = self.store.jobs.name, timeout = opts.timeout })
end

---@return boolean
function Workflow:close()
  local was_open = not self.is_closed
  self.is_closed = true
  for _, workers in ipairs(self.workers) do
    workers:close()
  end
  return was_open
end

Workflow.__close = Workflow.close

---@return string
function Workflow:__tostring()
  return ("holt.workflow (%s)"):format(self.name)
end

view.extend(Workflow)
object.finish(Workflow, "workflow", "store")

--- The methods of a node ----------------------------------------------------------------------------------------------

---@param self holt.workflow.Handle
---@param count integer
local function hire(self, count)
  self.workers[1] = self.store.jobs:work({ workers = count }, function(_, job)
    return worker.work(self, job)
  end)
  self.workers[2] = self.node:queue(store.names(self.name).replies):work({ workers = REPLY_WORKERS }, function(reply, job)
    return worker.take_reply(self, reply, job)
  end)
  scope.before_active(function()
    return rehearsal.check_fit(self)
  end)
end

---@param node holt.Node
---@param name any
---@param opts any
---@param f any
---@return holt.Workflow
function M.new(node, name, opts, f)
  if type(opts) == "function" then
    opts, f = f, opts
  end
  if type(name) ~= "string" or #name > NAME_MAX or not name:find("^[%w_-]+$") then
    arguments.refuse("node:workflow", "a name has 1 to %d letters, digits, '_' and '-', got %s", NAME_MAX, tostring(name))
  elseif f ~= nil then
    arguments.expect("node:workflow", f, "function", "the function of the workflow")
  end
  opts = options.check("node:workflow", opts, RULES)
  local of_queue = { remember = f and 0 } -- storing an option creates the queue, so operators see the workflow before its first run
  for _, option in ipairs(QUEUE_OPTIONS) do
    of_queue[option] = opts[option]
  end
  arguments.refuse_if("node:workflow", queue_values.problem(name, of_queue))
  local self = setmetatable({ node = node, name = name, f = f, keep = opts.keep or KEEP, workers = {}, rests = 0,
    version = math.tointeger(opts.version) or f and 1, store = store.open(node, name, next(of_queue) and of_queue) }, Workflow)
  if f then
    hire(self, opts.workers or WORKERS)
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
