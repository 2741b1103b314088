--- The groups of journals that keep the waits of a workflow from timing out: see holt.workflow.feeds.
-- @module holt.monitor.feeds
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local lists = require("holt.util.lists")
local must = require("holt.util.must")

local M = {}

local PLACES = "holt.places" -- See holt.journal.feeds, which a cluster without groups does not load.
local LATE = 60 -- seconds
local RESTORED = "Workflow '%s' has no timeouts since a restore: group '%s' of journal '%s' holds them. When the nodes that write the "
  .. "journal are back, run `holt journal release %s`"
local BEHIND = "Workflow '%s' has timeouts that are %.0f s late: group '%s' of journal '%s' has not handled its entries, or no node runs "
  .. "it. If you have removed it, run `holt journal release %s --forget`"

---@class holt.HeldTimeouts
---@field workflow string
---@field journal string
---@field group string
---@field is_restored boolean The group waits for `holt journal release`.
---@field delay number As from `delay_of`.

---For how many seconds the oldest wait has been due that lacks the answer of a group. 0 in the grace period after a start.
---@param node holt.Node
---@param workflow string
---@param name string Of the group.
---@return number
local function delay_of(node, workflow, name)
  local runs = require("holt.workflow.store").open(node, workflow).runs
  local asks = require("holt.workflow.store.outbox_asks")
  local first = must(runs:page({ prefix = asks.prefix(name), limit = 1 })).entries[1]
  local notes = must(runs:get(asks.NOTES)) or {}
  if not first or require("holt.workflow.feeds.records").grace_left(node, notes[name]) > 0 then
    return 0
  end
  return math.max(0, clock.now(node) - first.value.time)
end

---@param node holt.Node
---@param list holt.HeldTimeouts[]
local function find(node, list)
  local feeds = require("holt.journal.feeds")
  for key, record in feeds.map(node):pairs({ prefix = feeds.PREFIX }) do
    local is_restored = record.cluster ~= must(core.cluster_status(node)).id
    for _, workflow in ipairs(lists.keys(record.workflows)) do
      local delay = delay_of(node, workflow, key:sub(#feeds.PREFIX + 1))
      if is_restored or delay >= LATE then
        list[#list + 1] = { workflow = workflow, journal = record.journal, group = record.group, is_restored = is_restored, delay = delay }
      end
    end
  end
end

---What a member's own state shows. It does not wait.
---@param node holt.Node
---@return holt.HeldTimeouts[]
function M.of(node)
  local list = {}
  local is_member = core.cluster_self(node) and node.backend.holds_state(node)
  if is_member and (core.cluster_objects(node, PLACES) or {})[1] then
    pcall(find, node, list) -- A node that is closing, or an object of another kind under one of these names, must not fail the status.
  end
  return list
end

---@param add fun(level: string, code: string, format: string, ...: any)
---@param list? holt.HeldTimeouts[]
---@param rules holt.Rules Of the visitor, who sees only the workflows that the dashboard lists.
function M.alert(add, list, rules)
  local function is_visible(held)
    return rules:allow("read", require("holt.workflow.store").names(held.workflow).jobs)
  end
  for _, held in ipairs(lists.filter(list or {}, is_visible)) do
    if held.is_restored then
      add("warning", "held_timeouts", RESTORED, held.workflow, held.group, held.journal, held.journal)
    else
      add("warning", "held_timeouts", BEHIND, held.workflow, held.delay, held.group, held.journal, held.journal)
    end
  end
end

return M
