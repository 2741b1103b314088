--- How a launcher hands a node its part of the plan, so that the node need not evaluate the file to the same result.
--
-- The variable HOLT_PLAN holds a Lua table as text.
-- Options that cannot be written as text stay behind, and the node takes them from the topology file.
-- @module holt.topology.handover
local lists = require("holt.util.lists")
local literal = require("holt.util.literal")
local plans = require("holt.topology.plan")

local M = {}

M.VARIABLE = "HOLT_PLAN"

local DEPTH_MAX = 32
local OPTION_BYTES_MAX = 100 * 1024 -- Of all options together: Linux takes 128 KiB in one variable.
local IS_SCALAR = { string = true, number = true, boolean = true }

---@class holt.Handover
---@field settings table Options of holt.node.
---@field own_cluster? table As in the plan.
---@field unsent string[] The options that only the file has.
---@field baseline? holt.PlanBaseline A reload compares the topology file with it.

---@param value any
---@param depth integer
---@return boolean
local function is_plain(value, depth)
  if type(value) ~= "table" then
    return IS_SCALAR[type(value)] == true
  elseif getmetatable(value) or depth > DEPTH_MAX then
    return false
  end
  for key, item in pairs(value) do
    if not IS_SCALAR[type(key)] or not is_plain(item, depth + 1) then
      return false
    end
  end
  return true
end

---The part of a node's plan that fits into a variable.
---@param node holt.PlannedNode
---@return holt.Handover
function M.of(node)
  local settings, unsent, sizes = plans.settings(node), {}, {}
  for _, name in ipairs(lists.keys(settings)) do
    sizes[name] = is_plain(settings[name], 1) and #literal.of(settings[name]) or math.huge
  end
  local total = 0
  for _, name in ipairs(lists.keys(sizes, function(a, b) return sizes[a] < sizes[b] end)) do
    total = total + sizes[name]
    if total > OPTION_BYTES_MAX then
      settings[name], unsent[#unsent + 1] = nil, name
    end
  end
  table.sort(unsent)
  return { settings = settings, own_cluster = settings.cluster and node.own_cluster, unsent = unsent }
end

---The variables for a node that is started with `--topology FILE`.
---@param node holt.PlannedNode
---@param baseline? holt.PlanBaseline
---@return table<string, string>
function M.variables(node, baseline)
  local handed = M.of(node)
  handed.baseline = baseline
  return { [M.VARIABLE] = literal.of(handed) }
end

---The text of a topology file with the options of a plan that was given as a table. Raises if an option holds a function.
---@param plan holt.Plan
---@return string
function M.file_text(plan)
  local rows = {}
  for i, node in ipairs(plan.nodes) do
    rows[i] = { name = node.name, options = node.options, client = node.is_client }
    if node.is_client then
      rows[i].connect = node.connect
    elseif not node.listen[1] then
      rows[i].listen = false
    end
  end
  -- The file must be UTF-8, and an option such as `secret` may have any bytes.
  local nodes = literal.of(rows, "nodes"):gsub("[\128-\255]", function(byte) return "\\" .. byte:byte() end)
  return ("return { script = 'none', base_port = 1, nodes = %s }"):format(nodes)
end

---What the launcher of this process has handed over for the node of this name; nil if nothing.
---@param name? string
---@return holt.Handover|nil
function M.received(name)
  local chunk = load("return " .. (os.getenv(M.VARIABLE) or ""), "=" .. M.VARIABLE, "t", {})
  local found = chunk and select(2, pcall(chunk))
  if type(found) ~= "table" or type(found.settings) ~= "table" or type(found.unsent) ~= "table" then
    return nil
  elseif found.settings.name == name then
    return found
  end
end

return M
