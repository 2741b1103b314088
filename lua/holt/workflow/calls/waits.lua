--- `w:sleep` and `w:wait`.
-- @module holt.workflow.calls.waits
local arguments = require("holt.util.arguments")
local checks = require("holt.workflow.checks")
local history = require("holt.workflow.calls.history")
local options = require("holt.util.options")
local store = require("holt.workflow.store")

local Run = {}

local WAIT_RULES = { timeout = { "seconds" } }

---@param name string
---@param seconds number
function Run:sleep(name, seconds)
  history.enter(self, "sleep")
  if type(seconds) ~= "number" or seconds ~= seconds then
    arguments.refuse("w:sleep", "expected a name and a number of seconds, got %s", tostring(seconds))
  end
  history.recorded(self, "sleep", { kind = "sleep", name = name, seconds = seconds })
end

---@param name string
---@param signals? string|table A name, a list of names, or the options.
---@param opts? { timeout?: number }
---@return string|nil signal
---@return any value
function Run:wait(name, signals, opts)
  history.enter(self, "wait")
  if type(signals) == "table" and signals.timeout and not signals[1] and opts == nil then
    signals, opts = nil, signals --[[@as any]]
  end
  local list = type(signals) == "table" and signals or { signals == nil and name or signals }
  for i = 1, math.max(1, #list) do
    checks.name("w:wait", "the name of a signal", list[i])
  end
  local timeout = options.check("w:wait", opts, WAIT_RULES).timeout
  local record = history.recorded(self, "wait", { kind = "wait", name = name, signals = list, seconds = timeout })
  return record.signal, store.unpack(record.value)
end

return Run
