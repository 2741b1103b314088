--- Whether the script has started: its top level has returned, has called `holt.started()`, or has run for a node's `start_timeout`.
--
-- Until then, the events that other nodes have kept for a node wait for their handlers (runtime/bus/events/startup/pending_events.c). Under
-- plain Lua, `holt.run` stands for the end of the top level. A node that is made later has a start of its own, which `holt.started()`, a
-- reload or its `start_timeout` ends.
-- @module holt.script.startup
local core = require("holt.core")
local scope = require("holt.script.scope")

local M = {}

local WEAK_KEYS = { __mode = "k" }

local deadlines = setmetatable({}, WEAK_KEYS) ---@type table<holt.Node, number> Of the nodes whose start `finish` has not ended.
local of_top_level = setmetatable({}, WEAK_KEYS) ---@type table<holt.Node, boolean> Whether a top level has made the node.
local script_deadline = math.huge -- The earliest deadline of all nodes; `finish` moves it into the past.
local change = core.gate() -- Opens when `script_deadline` moves.

---@param deadline number
local function start_by(deadline)
  script_deadline = math.min(script_deadline, deadline)
  change:open()
  change = core.gate()
end

---A node was made, and has no link yet.
---@param node holt.Node
---@param timeout number
---@param buffer_bytes integer A neighbour's full buffer has to fit, with the memory around each event.
function M.begin(node, timeout, buffer_bytes)
  local context = scope.context()
  of_top_level[node] = context ~= nil and context.role == "top"
  core.node_begin_start(node, timeout, 4 * math.min(buffer_bytes, math.maxinteger // 4), of_top_level[node])
  deadlines[node] = core.now() + timeout
  start_by(deadlines[node])
end

---The script has set its handlers.
function M.finish()
  for node in pairs(deadlines) do
    deadlines[node] = nil
    core.node_end_start(node)
  end
  start_by(-math.huge)
end

---The node has closed, which ends its start.
---@param node holt.Node
function M.abandon(node)
  deadlines[node] = nil
  start_by(script_deadline) -- The deadline stays; this only wakes the tasks that wait for the node's start.
end

---@param node holt.Node
---@return boolean
function M.is_starting(node)
  return deadlines[node] ~= nil and core.now() < deadlines[node]
end

---Whether the node starts, and the end of a top level will end that.
---@param node holt.Node
---@return boolean
function M.awaits_top_level(node)
  return of_top_level[node] == true and M.is_starting(node)
end

---Wait until the start of this node is over.
---@param node holt.Node
function M.wait_for(node)
  while M.is_starting(node) do
    change:wait(math.max(0, deadlines[node] - core.now()))
  end
end

---@return boolean
function M.has_started()
  return core.now() >= script_deadline
end

---Whether the top level has returned or has called `holt.started()`. Unlike for `has_started`, no `start_timeout` counts.
---@return boolean
function M.has_finished()
  return script_deadline == -math.huge
end

---Wait until the script has started.
function M.wait()
  while not M.has_started() do
    if script_deadline == math.huge then
      change:wait()
    else
      change:wait(math.max(0, script_deadline - core.now()))
    end
  end
end

return M
