--- Why a run is stuck, and which of its records an operator can skip. Like the shell, it goes by the run's error.
-- @module holt.monitor.pages.stuck
local attempted = require("holt.workflow.store.attempted")
local fit = require("holt.workflow.deploy.fit")
local lateness = require("holt.workflow.engine.waits.lateness")
local lists = require("holt.util.lists")
local texts = require("holt.monitor.pages.texts")

local M = {}

---@param run table From an answer of the API.
---@return string
local function error_of(run)
  return texts.text(run.error, texts.LONG) or ""
end

---@param run table From an answer of the API.
---@return "version"|"code"|"late_signal"|"operator"
function M.cause(run)
  local why = error_of(run)
  if lateness.is_doubt(why) then
    return "late_signal"
  end
  return fit.awaited(why)
end

---The name of the wait that the run is stuck at. The API takes only a name that is UTF-8.
---@param run table From an answer of the API.
---@return string|nil
function M.wait(run)
  for i = #run.steps, 1, -1 do
    local step = run.steps[i]
    if step.kind == "wait" and not step.ended then
      return type(step.name) == "string" and step.name or nil
    end
  end
  return nil
end

---@param run table From an answer of the API. It has a replay mismatch.
---@return string[] names Of the steps that can be skipped.
---@return string|nil blamed The one that the error mentions last, which is the one that the code lacks.
function M.steps(run)
  local why = error_of(run)
  if why:find("--skip " .. attempted.UNKNOWN, 1, true) then
    return { attempted.UNKNOWN }, attempted.UNKNOWN
  end
  local names = {}
  local is_listed = { [""] = true } -- Errors outside steps have the empty name.
  local blamed
  local blamed_at = 0
  for _, step in ipairs(lists.joined(run.steps, run.attempted)) do
    local name = step.name
    if type(name) == "string" and not is_listed[name] then
      is_listed[name] = true
      table.insert(names, name)
      local at = why:find(("'%s'"):format(name), blamed_at + 1, true)
      if at then
        blamed = name
        blamed_at = at
      end
    end
  end
  return names, blamed
end

return M
