--- `w:step`, `w:txn` and `w:undo`.
-- @module holt.workflow.calls.steps
local arguments = require("holt.util.arguments")
local history = require("holt.workflow.calls.history")
local store = require("holt.workflow.store")

local Run = {}

---@param record holt.workflow.Record
---@return any ...
local function results_of(record)
  if record.error then
    return nil, record.error
  end
  return store.unpack(record.value)
end

for _, kind in ipairs({ "step", "txn" }) do
  Run[kind] = function(self, name, f)
    history.enter(self, kind)
    arguments.expect("w:" .. kind, f, "function", "a name and a function")
    return results_of(history.recorded(self, kind, { kind = kind, name = name, f = f }))
  end
end

---@param name string
---@param f function
function Run:undo(name, f)
  local replay, call = history.enter(self, "undo"), { kind = "undo", name = name, f = f }
  arguments.expect("w:undo", f, "function", "a name and a function")
  replay.undone = replay.undone + (history.visit(replay, "undo", call) and 1 or 0)
  replay.undos[#replay.undos + 1], call.label = call, nil
end

return Run
