--- Delays a spec's success in busted's output formats. busted reports it before `after_each` runs, and leaks are known only afterwards.
-- A project's own subscribers and output handlers get busted's usual order of events, because their hooks may depend on it.
-- @module holt.test.verdict
local busted_state = require("holt.test.busted_state")
local lists = require("holt.util.lists")

local M = {}

local FORMATS = lists.set({ "plainTerminal", "utfTerminal", "TAP", "junit", "json", "gtest" })

-- The state is in the spec's element, because busted may load this module anew for each file.
---@param report function
---@return function
local function delayable(report)
  return function(spec, parent, status, ...)
    if status ~= "success" or not spec.held_reports then
      return report(spec, parent, status, ...)
    end
    table.insert(spec.held_reports, report)
    return nil, true
  end
end

---Prepare the output handler of this run. Further calls change nothing.
---@param busted table
function M.watch(busted)
  if not FORMATS[busted_state.settings().output] then
    return
  end
  for _, subscriber in ipairs(busted_state.subscribers(busted, { "test", "end" })) do
    local source = type(subscriber.fn) == "function" and debug.getinfo(subscriber.fn, "S").source
    if source and source:find("busted/outputHandlers/", 1, true) then
      subscriber.fn = delayable(subscriber.fn)
    end
  end
end

---If this spec passes, its report waits for M.release.
---@param spec table
function M.hold(spec)
  spec.held_reports = {}
end

---Whether the spec has passed, and its report is waiting.
---@param spec table
---@return boolean
function M.is_held(spec)
  return spec.held_reports ~= nil and #spec.held_reports > 0
end

---Report a spec that is held: as an error if there is a problem, and otherwise as a success.
---@param busted table
---@param spec table
---@param problem? string
function M.release(busted, spec, problem)
  local reports = spec.held_reports
  spec.held_reports = nil
  if problem then
    busted.publish({ "error", "it" }, spec, busted.parent(spec), problem, spec.trace)
  end
  for _, report in ipairs(reports) do
    report(spec, busted.parent(spec), problem and "error" or "success")
  end
end

return M
