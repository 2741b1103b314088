--- The failing owners of the whole cluster, for the alerts of a dashboard.
-- @module holt.monitor.owners
local api = require("holt.api")
local core = require("holt.core")
local kinds = require("holt.objects.object.kinds")
local lists = require("holt.util.lists")
local privacy = require("holt.monitor.privacy")
local register = require("holt.owners.register")
local tables = require("holt.util.tables")

local M = {}

local TIMEOUT = 2 -- seconds
local PAUSE, PAUSE_PER_MAP = 1, 0.1 -- seconds between two surveys

---The keys of one map that fail at one node.
---@class holt.FailingOwners
---@field map string
---@field node string
---@field failing integer
---@field failing_keys { key: string, error: string }[] The first few.

---@param node holt.Node
---@param name string Of a map.
---@param found holt.FailingOwners[] It gets those of the other nodes.
local function ask_owners(node, name, found)
  local ok, answer = pcall(api.run, node, api.by_name.owner_list, { name = name, stale = true }, { is_shell = true, timeout = TIMEOUT })
  for _, share in ipairs(ok and answer.nodes or {}) do
    if share.failing_keys and share.node ~= node.name then
      table.insert(found, tables.merged(share, { map = name }))
    end
  end
end

---All maps are asked at once, so that a frozen node costs one timeout.
---@param node holt.Node
---@return holt.FailingOwners[]
---@return integer map_count
local function survey(node)
  local found, tasks = {}, {}
  local ok, registers = pcall(core.cluster_objects, node, nil, false, kinds.number("map"), register.PREFIX)
  for i, object in ipairs(ok and registers or {}) do
    tasks[i] = core.go_quiet(ask_owners, node, object.name:sub(#register.PREFIX + 1), found)
  end
  for _, task in ipairs(tasks) do
    task:join()
  end
  return found, #tasks
end

---Other nodes are asked in the background, so that a dead one delays no answer. Maps that the visitor may not read are left out.
---@param node holt.Node
---@param kept { next_survey: number, owners: holt.FailingOwners[] } The caller keeps it between calls.
---@param own holt.OwnersStatus[] Of this node.
---@param rules holt.Rules Of the visitor.
---@return holt.FailingOwners[]
function M.failing(node, kept, own, rules)
  if node.cluster_settings.has_cluster and core.now() >= kept.next_survey then
    kept.next_survey = math.huge
    core.go_quiet(function()
      local found, map_count = survey(node)
      kept.owners = found
      kept.next_survey = core.now() + PAUSE + map_count * PAUSE_PER_MAP
    end)
  end
  local all = lists.joined(kept.owners)
  for _, owned in ipairs(own) do
    table.insert(all, tables.merged(owned, { node = node.name }))
  end
  table.sort(all, function(a, b)
    if a.map ~= b.map then
      return a.map < b.map
    end
    return a.node < b.node
  end)
  return lists.filter(all, function(one) return one.failing_keys and rules:allow("read", one.map) end)
end

---@param add fun(level: string, code: string, format: string, ...: any)
---@param list holt.FailingOwners[]
---@param rules holt.Rules Of the visitor.
function M.alert(add, list, rules)
  for _, one in ipairs(list) do
    local first = one.failing_keys[1]
    local others = one.failing > 1 and (" (one of %d failing keys there)"):format(one.failing) or ""
    add("warning", "failing_owner", "Map '%s': the owner of key '%s' fails at %s%s; the last error: %s", one.map, first.key, one.node,
      others, privacy.error_text(rules, first.error))
  end
end

return M
