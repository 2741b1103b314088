--- Topologies: the usual shapes for the users of `require "holt.topology"`, and the plan of a file for its launchers.
-- @module holt.topology
local addresses = require("holt.topology.addresses")
local core = require("holt.core")
local file = require("holt.topology.file")
local lists = require("holt.util.lists")
local literal = require("holt.util.literal")
local options = require("holt.util.options")
local plans = require("holt.topology.plan")
local shapes = require("holt.topology.shapes")
local tables = require("holt.util.tables")

local M = tables.merged(shapes, { clash = addresses.clash, call_with = file.call_with })

local WARNINGS_MAX = 10
local NODE_READS = { "options", "own_cluster", "listen", "connect", "is_client", "origins", "as_written" }

local is_told = {} ---@type table<string, true>

---Log a plan's warnings, each once in a process.
---@param plan? holt.Plan
---@param err? holt.Error
---@return holt.Plan|nil plan
---@return holt.Error? err
function M.warn(plan, err)
  if not plan then
    return nil, err
  end
  local shown = table.move(plan.warnings, 1, math.min(#plan.warnings, WARNINGS_MAX), 1, {})
  if #plan.warnings > WARNINGS_MAX then
    shown[#shown + 1] = ("and %d more warnings"):format(#plan.warnings - WARNINGS_MAX)
  end
  for _, warning in ipairs(shown) do
    local line = plan.path .. ": " .. warning
    if not is_told[line] then
      is_told[line] = true
      core.log("warn", line)
    end
  end
  return plan
end

---The plan of a topology that is given as a table.
---@param given any
---@param path string For messages; scripts are looked for beside it.
---@return holt.Plan|nil
---@return holt.Error?
function M.resolve(given, path)
  return M.warn(plans.of(given, path))
end

-- The variables that a node has, if the file has read one of them with another value. Otherwise nil.
---@param node holt.PlannedNode
---@param read table<string, string|false>
---@param env table<string, string|false>
---@return table<string, string|false>|nil
local function own_variables(node, read, env)
  local own, differs = tables.merged(env), false
  for name, value in pairs(node.env) do
    own[name] = own[name] or value
    if read[name] ~= nil and read[name] ~= own[name] then
      differs = true
    end
  end
  return differs and own or nil
end

-- Take a node's options from a run of the file with the node's variables. Nodes with the same variables share one run.
---@param node holt.PlannedNode Changed.
---@param path string
---@param variables table<string, string|false>
---@param runs table<string, holt.Plan> By their variables.
---@return holt.Error|nil
local function replan(node, path, variables, runs)
  local key = literal.of(variables)
  if not runs[key] then
    local plan, err = file.evaluate(path, variables)
    if not plan then
      return err
    end
    runs[key] = plan
  end
  local own, missing = plans.node(runs[key], node.name)
  if not own then
    return missing
  end
  for _, field in ipairs(NODE_READS) do
    node[field] = own[field]
  end
end

---The plan of a topology file. Where the file reads a variable of a node's `env`, that node's options follow from its own value.
---@param path string
---@param env? table<string, string|false> Variables that win over those of the process and of the nodes; false hides one of the process.
---@return holt.Plan|nil
---@return holt.Error?
function M.load(path, env)
  local read, runs = {}, {}
  local plan, err = file.evaluate(path, env, read)
  if not plan then
    return nil, err
  end
  for _, node in ipairs(plan.nodes) do
    local variables = own_variables(node, read, env or {})
    err = variables and replan(node, path, variables, runs)
    if err then
      return nil, err
    end
  end
  return M.warn(plan)
end

---What a plan says about one node: options of holt.node.
---@param plan holt.Plan
---@param name string
---@return table|nil
---@return holt.Error?
function M.settings(plan, name)
  local node, err = plans.node(plan, name)
  if not node then
    return nil, err
  end
  return plans.settings(node)
end

-- A shape that does not exist: say which do.
return setmetatable(M, {
  __index = function(_, name)
    local near = options.nearest(tostring(name), lists.keys(shapes))
    error(("holt.topology has no shape '%s'%s the shapes are: chain, ring, star, mesh, tree"):format(tostring(name),
      near and (", did you mean '" .. near .. "'?") or ";"), 2)
  end,
})
