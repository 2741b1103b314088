--- `w:start`, `w:put`, `w:job` and `w:join`.
-- @module holt.workflow.calls.branches
local arguments = require("holt.util.arguments")
local checks = require("holt.workflow.checks")
local history = require("holt.workflow.calls.history")
local store = require("holt.workflow.store")

local Run = {}

local Branch = {}

---@param w table
---@param method string
---@param call holt.workflow.Call
---@return holt.Branch
local function branch(w, method, call)
  call.options = checks.start_options("w:" .. method, call.options, false)
  local record = history.recorded(w, method, call)
  table.insert(w.replay.branches, call)
  return setmetatable({ id = record.id, call = call, replay = w.replay }, Branch)
end

---@param name string
---@param workflow holt.Workflow
---@param input? any
---@param opts? holt.StartOptions
---@return holt.Branch
function Run:start(name, workflow, input, opts)
  checks.handle("w:start", workflow, "workflow", history.enter(self, "start").run.store.node)
  return branch(self, "start", { kind = "child", name = name, target = workflow, input = input, options = opts })
end

for _, method in ipairs({ "put", "job" }) do
  Run[method] = function(self, name, queue, body, opts)
    checks.handle("w:" .. method, queue, "queue", history.enter(self, method).run.store.node)
    arguments.refuse_if("w:" .. method, body == nil and "the body of the job is nil; for an empty body, pass holt.null")
    local begun = branch(self, method, { kind = "job", name = name, target = queue, input = body, options = opts })
    if method == "put" then
      return begun
    end
    return self:join(begun)
  end
end

---@param given table
---@return any result
---@return string? why
function Run:join(given)
  local replay, is_list, calls = history.enter(self, "join"), type(given) == "table" and getmetatable(given) == nil, {}
  for i, each in ipairs(is_list and given or { given or false }) do
    if getmetatable(each) ~= Branch or each.replay ~= replay then
      arguments.refuse("w:join", "expected what w:start or w:put of this run has returned, or a list of that; got %s", type(each))
    end
    calls[i] = each.call
  end
  repeat
    for _, call in ipairs(replay.run.head.canceled_at and calls or {}) do -- the cancel has ended them meanwhile
      history.heed_cancel(replay, "\0" .. call.name)
    end
    local open = history.still_open(replay, calls)
    if open[1] then
      coroutine.yield({ kind = "join", name = open[1].name, label = "\0" .. open[1].name, branches = open })
    end
  until not open[1]
  local results = {}
  for i, call in ipairs(calls) do
    local record = replay.run.records[call.name]
    if record.error then
      return nil, is_list and ("%s: %s"):format(call.name, record.error) or record.error
    end
    local result = store.unpack(record.value)
    results[i] = result == nil or result
  end
  if is_list then
    return results
  end
  return results[1]
end

return Run
