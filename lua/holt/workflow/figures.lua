--- What a node has done for workflows, for /metrics: the runs that it has ended, and the times of its steps.
-- The figures last through reloads.
-- @module holt.workflow.figures
local metric = require("holt.metric")

local M = {}

local LABELS_MAX = 50 -- of the steps of one workflow; all further steps share the label OTHER
local OTHER = "(other)"

---Of the buckets, in seconds.
M.BOUNDS = { 0.001, 0.005, 0.025, 0.1, 0.25, 1, 2.5, 10, 60, 600 }

---@class holt.WorkflowFigures
---@field ended table<string, integer> Runs, by state.
---@field steps table<string, holt.Buckets> By the label of the step.
---@field unread? integer Signals that no wait had taken when their runs ended.
---@field labels integer How many labels `steps` has.

local by_node = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, table<string, holt.WorkflowFigures>>

---The figures by workflow.
---@param node holt.Node
---@return table<string, holt.WorkflowFigures>
function M.of(node)
  by_node[node] = by_node[node] or {}
  return by_node[node]
end

---@param node holt.Node
---@param workflow string
---@return holt.WorkflowFigures
local function figures_of(node, workflow)
  local all = by_node[node] or M.of(node)
  if not all[workflow] then
    all[workflow] = { ended = { done = 0, failed = 0, canceled = 0 }, steps = {}, labels = 0 }
  end
  return all[workflow]
end

-- A star replaces each decimal or hexadecimal number that is a word of its own: mail-1 and mail-50 are both mail-*.
---@param name string
---@return string
local function label_of(name)
  return (name:gsub("%f[%w]%x+%f[%W]", function(word) return word:find("%d") and "*" end))
end

---The node has recorded a step, a transaction or an undo.
---@param node holt.Node
---@param workflow string
---@param name string
---@param _ string Its kind.
---@param seconds number
function M.step(node, workflow, name, _, seconds)
  local figures = figures_of(node, workflow)
  local steps = figures.steps
  local label = steps[name] and name or label_of(name)
  if not steps[label] and figures.labels >= LABELS_MAX then
    label = OTHER
  end
  if not steps[label] then
    steps[label], figures.labels = { sum = 0 }, figures.labels + 1
  end
  metric.count_in(steps[label], M.BOUNDS, seconds)
end

---The node has ended a run.
---@param node holt.Node
---@param workflow string
---@param state "done"|"failed"|"canceled"
function M.ended(node, workflow, state)
  local ended = figures_of(node, workflow).ended
  ended[state] = ended[state] + 1
end

---The node has ended a run that had signals in its inbox.
---@param node holt.Node
---@param workflow string
---@param count integer
---@return holt.WorkflowFigures
function M.unread(node, workflow, count)
  local figures = figures_of(node, workflow)
  figures.unread = (figures.unread or 0) + count
  return figures
end

return M
