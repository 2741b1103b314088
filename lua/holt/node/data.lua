--- Where a node keeps its state: in a data directory, or in memory if its option `data` is false.
--
-- Only the members of a topology file get a directory by default. Any other member might run briefly, or get a new name at each deploy.
-- With a directory it would then stay a voter after its end, and cost the quorum.
-- @module holt.node.data
local cluster_settings = require("holt.cluster.settings")
local config = require("holt.node.config")
local core = require("holt.core")
local fields = require("holt.node.fields")
local lists = require("holt.util.lists")
local paths = require("holt.util.paths")
local under_test = require("holt.node.under_test")

local M = {}

local is_member = cluster_settings.is_member

local STORES = { "identity", "journal", "copies" } -- What a member, journals and offline maps write into a data directory.

---@param addresses? string|string[]
---@return boolean
local function has_any(addresses)
  return type(addresses) == "string" or type(addresses) == "table" and addresses[1] ~= nil
end

-- A one-off script dials other nodes, and has no name or address under which it could return. A certificate gives it a name, unless it
-- has declared itself short-lived by cluster.voter = false.
---@param settings table
---@return boolean
local function is_one_off(settings)
  local cluster = settings.cluster or {}
  local has_seeds = has_any(settings.connect) or has_any(cluster.join)
  local has_name = settings.name or (settings.keys and cluster.voter ~= false)
  return has_seeds and not has_name and not has_any(settings.listen)
end

---Whether a node lacks the option `data`, and so must not hold state.
---@param settings table
---@return boolean
function M.is_undecided(settings)
  local is_exempt = settings.transport == "memory" or is_one_off(settings) or under_test.allows_memory()
  return settings.data == nil and not is_exempt
end

---Give the member of a topology file its default directory, unless it has `data`.
---@param settings table Changed.
---@param origins table<string, string> Changed.
function M.apply_default(settings, origins)
  local default = config.default_data()
  if default and is_member(settings) and M.is_undecided(settings) then
    settings.data = under_test.data(default)
    origins.data = "file"
  end
end

---What is wrong with the option `data`, or nil.
---@param settings table
---@return string|nil
function M.problem(settings)
  if settings.data == "" then
    return "option 'data' is an empty text: name a directory, or write data = false to keep the state in memory"
  elseif is_member(settings) and M.is_undecided(settings) then
    return cluster_settings.data_problem("a member of a cluster")
  end
  return nil
end

---Whether a member, a journal or an offline map has stored anything in this directory.
---@param directory string
---@return boolean
function M.has_state(directory)
  return lists.any(STORES, function(name) return core.real_path(directory .. "/" .. name) ~= nil end)
end

---Whether a node is the first to use its data directory. Call it before the node opens.
---@param settings table
---@return boolean|nil is_new Nil without a directory.
function M.is_new(settings)
  if not settings.data then
    return nil
  elseif is_member(settings) then
    return not paths.exists(settings.data .. "/identity")
  end
  return core.real_path(settings.data) == nil
end

---Where a node keeps its state, in words. Nil for a node that has no directory, and no state of a cluster or a journal.
---@param status table The result of `node:status()`. A node of 0.9.0 leaves out `data`.
---@return string|nil
function M.describe(status)
  if status.data then
    return status.data .. (status.data_is_new and " (new)" or "")
  end
  local is_member_in_memory = status.cluster and status.cluster.disk == "none"
  if is_member_in_memory or status.data == false then
    return "only in memory"
  end
  return nil
end

---Log where a node that has just opened keeps its state.
---@param node holt.Node
function M.log_place(node)
  local settings = node[fields.SETTINGS]
  if settings.data then
    core.log("info", ("%s: data directory %s"):format(node.name, M.describe({ data = settings.data, data_is_new = node._is_data_new })))
  elseif settings.data == false or is_member(settings) then
    core.log("info", ("%s: its state is only in memory"):format(node.name))
  end
end

return M
