--- `w:start`, `w:put`, `w:job`, `w:join` and `w:each`.
-- @module holt.workflow.engine.calls.branches
local arguments = require("holt.util.arguments")
local checks = require("holt.workflow.checks")
local errors = require("holt.errors")
local history = require("holt.workflow.engine.calls.history")
local items = require("holt.workflow.engine.items")
local options = require("holt.util.options")
local puts = require("holt.jobs.put")
local queue_values = require("holt.jobs.option_values")
local slips = require("holt.jobs.slips")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")

local Run = {}

local Branch = {}

local OF_QUEUE = queue_values.RULES
local CHILD_RULES = tables.merged(checks.PUT_RULES, { id = { "string" } })
local JOB_RULES = tables.merged(checks.PUT_RULES, { attempts = OF_QUEUE.attempts, backoff = OF_QUEUE.backoff, timeout = OF_QUEUE.timeout,
  expires = { "seconds" } })
local JOIN_RULES = { timeout = { "number" } }
local FAN_RULES = {
  limit = { "integer", min = 1, max = 1000 },
  failures = { "number", min = 0 },
  collect = { "function" },
  key = { "string|function" },
  tenant = { "string|function" },
}
local EACH_RULES = {
  workflow = tables.merged(CHILD_RULES, FAN_RULES, { id = { "function" }, timeout = OF_QUEUE.timeout }),
  queue = tables.merged(JOB_RULES, FAN_RULES),
}

---@class holt.workflow.Call
---@field is_awaited? boolean The join of this job follows at once.
---@field is_joined? boolean A join has told the function how this branch ended.
---@field joins? integer Number of the joins so far that had this branch as their first.
---@field is_again? boolean The last turn of this fan-out was refused.
---@field reason? string This fan-out is being canceled for this reason.

---@param what string
---@param opts any
---@param rules table<string, holt.OptionRule>
---@param record? holt.workflow.Record A call that has one is replayed even with a slip, which 0.9.0 has accepted.
---@return table
local function check_options(what, opts, rules, record)
  opts = options.check(what, opts, rules)
  puts.check_start_time(what, opts)
  if not record then
    slips.check(what, opts)
  end
  if opts.backoff then
    arguments.refuse_if(what, queue_values.problem("", { backoff = opts.backoff }, true))
  end
  if type(opts.id) == "string" then
    checks.name(what, "option 'id'", opts.id, checks.NEW_ID_MAX)
  end
  return opts
end

--- One branch ---------------------------------------------------------------------------------------------------------

---@param w table
---@param method string
---@param call holt.workflow.Call
---@return holt.Branch
local function branch(w, method, call)
  local record = history.recorded(w, method, call)
  table.insert(w.replay.branches, call)
  return setmetatable({ id = record.id, is_taken = record.is_taken, call = call, replay = w.replay }, Branch)
end

---@param name string
---@param workflow holt.Workflow
---@param input? any
---@param opts? holt.ChildOptions
---@return holt.Branch
function Run:start(name, workflow, input, opts)
  local run = history.enter(self, "start").run
  checks.handle("w:start", workflow, "workflow", run.store.node)
  if type(opts) == "table" and rawget(opts, "timeout") then
    arguments.refuse("w:start", "this call does not wait for the child run; give the option 'timeout' to w:join")
  end
  opts = check_options("w:start", opts, CHILD_RULES, run.records[name])
  return branch(self, "start", { kind = "child", name = name, target = workflow, input = input, options = opts })
end

for _, method in ipairs({ "put", "job" }) do
  local what = "w:" .. method
  Run[method] = function(self, name, queue, body, opts)
    local run = history.enter(self, method).run
    checks.handle(what, queue, "queue", run.store.node)
    arguments.refuse_if(what, body == nil and "the body of the job is nil; for an empty body, pass holt.null")
    opts = check_options(what, opts, JOB_RULES, run.records[name])
    local call = { kind = "job", name = name, target = queue, input = body, options = opts, is_awaited = method == "job" or nil }
    local begun = branch(self, method, call)
    if method == "put" then
      return begun
    end
    return self:join(begun)
  end
end

--- Joins --------------------------------------------------------------------------------------------------------------

-- The calls of these branches, in an order that all processes share: by the keys that are numbers, and then by the calls' names.
---@param replay holt.workflow.Replay
---@param branches table
---@return holt.workflow.Call[]
local function calls_of(replay, branches)
  local numbers, named, calls = {}, {}, {}
  for key, each in pairs(branches) do
    if key == "timeout" and type(each) == "number" then
      arguments.refuse("w:join", "pass the options as the next argument, as in w:join({ a, b }, { timeout = 60 })")
    elseif getmetatable(each) ~= Branch or each.replay ~= replay then
      arguments.refuse("w:join", "expected what w:start or w:put of this run has returned, or a table of that; got %s", type(each))
    elseif type(key) == "number" then
      numbers[#numbers + 1] = key
    else
      named[#named + 1] = each.call
    end
  end
  table.sort(numbers)
  for i, number in ipairs(numbers) do
    calls[i] = branches[number].call
  end
  return table.move(tables.sort_by(named, "name"), 1, #named, #calls + 1, calls)
end

---@param replay holt.workflow.Replay
---@param calls holt.workflow.Call[]
local function heed_cancel(replay, calls)
  if replay.run.head.canceled_at then -- The cancel may have ended them since it was raised here.
    for _, call in ipairs(calls) do
      history.heed_cancel(replay, "\0" .. call.name)
    end
  end
end

-- A join with a time-out gets a record if it has to wait. From then on the record decides, whatever option the code has.
---@param replay holt.workflow.Replay
---@param calls holt.workflow.Call[] At least one.
---@param seconds number
---@return string|nil why The join has timed out.
local function await_deadline(replay, calls, seconds)
  local first = calls[1]
  first.joins = (first.joins or 0) + 1
  local name = ("%s (join %d)"):format(first.name, first.joins)
  local record = replay.run.records[name]
  if record and record.kind == "deadline" then
    replay.unvisited = replay.unvisited - 1
  elseif seconds == math.huge or not history.still_open(replay, calls)[1] then
    return nil
  elseif record or replay.used[name] then
    arguments.refuse("w:join", "its timeout is recorded under the name '%s', which a step already uses; rename that step", name)
  end
  replay.used[name] = true
  while not (record and record.ended) do
    heed_cancel(replay, calls)
    local open = history.still_open(replay, calls)[1]
    if not (open or record) then
      return nil
    end
    coroutine.yield({ kind = "deadline", name = name, label = open and "\0" .. open.name, branches = calls, seconds = seconds })
    record = replay.run.records[name]
  end
  return record.error
end

---@param replay holt.workflow.Replay
---@param calls holt.workflow.Call[]
local function await(replay, calls)
  while true do
    heed_cancel(replay, calls)
    local open = history.still_open(replay, calls)
    if not open[1] then
      return
    end
    coroutine.yield({ kind = "join", name = open[1].name, label = "\0" .. open[1].name, branches = open })
  end
end

-- Release 0.3 joined only the list in a table. If it has made a record after this join, the replay must see what that release saw.
---@param replay holt.workflow.Replay
---@param branches table
---@return table
local function as_first_joined(replay, branches)
  if replay.run.is_sorted then
    return branches
  end
  for name, record in pairs(replay.run.records) do
    local is_later = not replay.used[name] or record.kind == "undo"
    if is_later and not record.is_sorted then
      local list = {}
      for i, each in ipairs(branches) do
        list[i] = each
      end
      return list
    end
  end
  return branches
end

---@param given any
---@param opts? { timeout?: number }
---@return any result
---@return string|holt.Error|nil why
function Run:join(given, opts)
  local replay = history.enter(self, "join")
  if getmetatable(opts) == Branch then
    arguments.refuse("w:join", "got several branches; put them into one table, as in w:join { a, b }")
  end
  local timeout = options.check_trailing("w:join", opts, JOIN_RULES).timeout or math.huge
  local is_single = type(given) ~= "table" or getmetatable(given) == Branch
  local branches
  if is_single then
    branches = { given or false }
  else
    branches = as_first_joined(replay, given)
  end
  local calls = calls_of(replay, branches)
  local late = calls[1] and await_deadline(replay, calls, timeout)
  if late then
    return nil, errors.new("timeout", late)
  end
  await(replay, calls)
  local records, results, why = replay.run.records, {}, nil
  for _, call in ipairs(calls) do
    local problem = records[call.name].error
    call.is_joined = true
    if problem and not why then
      why = is_single and problem or ("%s: %s"):format(call.name, problem)
    end
  end
  if why then
    return nil, why
  end
  for key, each in pairs(branches) do
    local result = store.unpack(records[each.call.name].value)
    results[key] = result == nil or result
  end
  if is_single then
    return results[1]
  end
  return results
end

--- Fan-out ------------------------------------------------------------------------------------------------------------

---@param name string
---@param target any
---@param source any
---@param opts? holt.EachOptions
---@return holt.EachSummary|nil
---@return string? why
function Run:each(name, target, source, opts)
  local replay = history.enter(self, "each")
  local kind = type(target) == "table" and target.kind or type(target)
  if not EACH_RULES[kind] then
    arguments.refuse("w:each", "expected an object created by node:workflow or node:queue, got %s", kind)
  end
  checks.handle("w:each", target, kind --[[@as any]], replay.run.store.node)
  local is_checked = type(source) == "table" and replay.run.records[name] -- A long list is not checked at each replay.
  if type(source) ~= "function" and not is_checked then
    arguments.refuse_if("w:each", items.list_problem(source))
  end
  opts = check_options("w:each", opts, EACH_RULES[kind], replay.run.records[name])
  local call = { kind = "each", name = name, target = target, input = source, options = opts }
  if not replay.used[name] then -- A name that is taken is refused below, and its record belongs to another call.
    table.insert(replay.branches, call)
  end
  local record = history.recorded(self, "each", call)
  if record.error then
    return nil, record.error
  end
  return { done = record.counts.done, failed = record.counts.failed, errors = tables.merged(record.errors) }
end

return Run
