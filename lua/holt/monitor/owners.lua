--- The failing owners of the whole cluster, for the alerts of a dashboard.
-- @module holt.monitor.owners
local api = require("holt.api")
local background = require("holt.monitor.background")
local core = require("holt.core")
local kinds = require("holt.objects.object.kinds")
local lists = require("holt.util.lists")
local privacy = require("holt.monitor.privacy")
local register = require("holt.owners.register")
local tables = require("holt.util.tables")
local texts = require("holt.monitor.pages.texts")

local M = {}

local TIMEOUT = 2 -- seconds
local PAUSE = 1 -- Seconds between two polls.
local PAUSE_PER_MAP = 0.1 -- Seconds that each map with owners adds to that pause.

---The keys of one map that fail at one node.
---@class holt.FailingOwners
---@field map string
---@field node string
---@field failing integer
---@field failing_keys holt.FailingKey[] The first few.

---@param node holt.Node
---@param name string Of a map.
---@param found holt.FailingOwners[] The failures at other nodes are appended to this list.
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
---@return number extra_pause
local function survey(node)
  local found = {}
  local tasks = {}
  for i, object in ipairs(core.cluster_objects(node, nil, false, kinds.number("map"), register.PREFIX) or {}) do
    tasks[i] = core.go_quiet(ask_owners, node, object.name:sub(#register.PREFIX + 1), found)
  end
  for _, task in ipairs(tasks) do
    task:join()
  end
  return found, #tasks * PAUSE_PER_MAP
end

---@param node holt.Node
---@return holt.BackgroundPoller poller Of the failing owners at other nodes.
function M.poller(node)
  return background.new(PAUSE, function() return survey(node) end)
end

---The failing owners at this node and at the others, without the maps that the visitor may not read.
---@param node holt.Node
---@param poller holt.BackgroundPoller
---@param own holt.OwnersStatus[] Of this node.
---@param rules holt.Rules Of the visitor.
---@return holt.FailingOwners[]
function M.failing(node, poller, own, rules)
  local all = {}
  if node.cluster_settings.has_cluster then
    all = lists.joined(poller:latest())
  end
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
    add("warning", "failing_owner", "Map '%s': the owner of key %s fails at %s%s; the last error: %s", one.map,
      texts.failing_key(first.key, first.is_string), one.node, others, privacy.error_text(rules, first.error))
  end
end

return M
