--- `w:step`, `w:txn` and `w:undo`.
-- @module holt.workflow.engine.calls.steps
local arguments = require("holt.util.arguments")
local callable = require("holt.util.callable")
local history = require("holt.workflow.engine.calls.history")
local options = require("holt.util.options")
local queue_values = require("holt.jobs.option_values")
local store = require("holt.workflow.store")

local Run = {}

local RULES = { attempts = queue_values.RULES.attempts, backoff = queue_values.RULES.backoff, timeout = queue_values.RULES.timeout }

---@class holt.workflow.Call
---@field step_options? holt.StepOptions
---@field w? table Of an undo: the `w` that its function may call.
---@field after? integer Of an undo: how many records the code had reached when it was declared.
---@field undo? string The undo that makes this call.

---@class holt.workflow.Record
---@field undo? string The undo that has made this call.

---@class holt.workflow.Replay
---@field inner_counts? table<string, integer> For each undo, the number of records of the calls inside it.

---@param what string
---@param opts any
---@param is_last boolean They follow the function, where a surplus argument may stand.
---@return holt.StepOptions
local function check_options(what, opts, is_last)
  local check = is_last and options.check_trailing or options.check
  opts = check(what, opts, RULES)
  arguments.refuse_if(what, queue_values.problem("", { backoff = opts.backoff }, true))
  return opts
end

---@param replay holt.workflow.Replay
---@param kind "step"|"txn"|"undo"
---@param name any
---@param opts any
---@param f any
---@return holt.workflow.Call
local function new_call(replay, kind, name, opts, f)
  local is_last = f == nil or callable.is_handler_first(opts, f)
  if is_last then
    opts, f = f, opts
  end
  if type(f) ~= "function" then
    f = arguments.callable("w:" .. kind, f, "a name and a function")
  end
  local call = { kind = kind, name = name, f = f, label = name }
  if opts ~= nil then
    call.step_options = check_options("w:" .. kind, opts, is_last)
  end
  return call
end

for _, kind in ipairs({ "step", "txn" }) do
  Run[kind] = function(self, name, opts, f)
    local replay = history.enter(self, kind)
    local record = history.await_record(replay, kind, new_call(replay, kind, name, opts, f))
    if record.error then
      return nil, record.error
    end
    return store.unpack(record.value)
  end
end

---@param records table<string, holt.workflow.Record>
---@return table<string, integer>
local function count_inner(records)
  local counts = {}
  for _, record in pairs(records) do
    if record.undo then
      counts[record.undo] = (counts[record.undo] or 0) + 1
    end
  end
  return counts
end

---@param name string
---@param opts any
---@param f any
function Run:undo(name, opts, f)
  local replay = history.enter(self, "undo")
  local call = new_call(replay, "undo", name, opts, f)
  if history.visit(replay, "undo", call) then
    replay.undone = replay.undone + 1
  end
  replay.inner_counts = replay.inner_counts or count_inner(replay.run.records)
  replay.undone = replay.undone + (replay.inner_counts[name] or 0)
  call.w, call.label, call.after = self, nil, replay.run.count - replay.unvisited
  table.insert(replay.undos, call)
end

return Run
