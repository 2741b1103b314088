--- A child cannot begin while one of its ancestors has its key. If that ancestor waits for it, the child is canceled.
-- The functions raise the errors of reads and writes.
-- @module holt.workflow.engine.branches.deadlock
local clock = require("holt.cluster.clock")
local links = require("holt.workflow.store.links")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local store = require("holt.workflow.store")

local M = {}

local RECHECK_MIN, RECHECK_MAX = 5, 3600 -- seconds
local DEADLOCK = "it cannot begin: run '%s' has its key '%s', and waits for it; give the child another key"

---@class holt.workflow.KeyHolder
---@field workflow string
---@field id string
---@field key? string
---@field is_waiting boolean It waits for the run, directly or through other runs.

-- The run and its open ancestors, as far as this node may read them.
---@param run holt.workflow.LeasedRun
---@return holt.workflow.KeyHolder[]
local function lineage(run)
  local list = { { workflow = run.store.name, id = run.id, key = run.job.key, is_waiting = true } }
  local parent, seen = run.head.parent, {} -- Ids that were used again can form a circle.
  while parent and not seen[parent.workflow .. "/" .. parent.id] do
    seen[parent.workflow .. "/" .. parent.id] = true
    local above, below = store.open(run.store.node, parent.workflow), list[#list]
    local head, err = above.runs:get(store.head_key(parent.id))
    if err and err.code ~= "denied" then
      error(err, 0)
    elseif not head then
      break
    end
    local job = must(above.jobs:get(parent.id))
    local link = must(above.runs:get(store.head_key(parent.id) .. parent.name))
    local awaits = links.is_record_of(link, { target = below.workflow, id = below.id }) and link.is_awaited
    local holder = { workflow = parent.workflow, id = parent.id, is_waiting = below.is_waiting and awaits }
    if job and job.state ~= "dead" and job.state ~= "waiting" then
      holder.key = job.key
    end
    list[#list + 1], parent = holder, head.parent
  end
  return list
end

---@param holders holt.workflow.KeyHolder[]
---@param child holt.workflow.Record
---@return holt.workflow.KeyHolder|nil
local function holder_for(holders, child)
  return lists.first(holders, function(holder) return holder.workflow == child.target and holder.key == child.key end)
end

-- A child that was stuck and is retried has steps to undo, so it is left to an operator.
---@param run holt.workflow.LeasedRun
---@param child holt.workflow.Record
---@param reason string
---@return boolean has_ended
local function dismiss(run, child, reason)
  local workflow = run.store.node:workflow(child.target, { keep = run.workflow.keep }) ---@type any
  local open = must(store.load(workflow.store, child.id))
  if open and open.count > 0 then
    local text = "child '%s' waits for the key '%s' of its own ancestor; cancel the child by force"
    error(text:format(child.id, child.key), 0)
  end
  return open ~= nil and must(workflow:_cancel_as(links.as_actor(run), child.id, { force = true, reason = reason }))
end

---Call this before the run waits for these branches.
---@param run holt.workflow.LeasedRun
---@param branches holt.workflow.Record[] They are open.
---@param reason? string The run is canceling them for this reason.
---@return boolean has_ended_some
---@return number|nil due When to look again, because an ancestor that has a child's key may be waiting by then.
function M.resolve(run, branches, reason)
  local has_ended_some, holders, due = false, nil, nil
  for _, child in ipairs(branches) do
    local holder
    if child.kind == "child" and child.key then
      holders = holders or lineage(run)
      holder = holder_for(holders, child)
    end
    if holder and (reason or holder.is_waiting) then
      has_ended_some = dismiss(run, child, reason or DEADLOCK:format(holder.id, child.key)) or has_ended_some
    elseif holder then
      local now = clock.now(run.store.node)
      due = now + math.min(math.max(RECHECK_MIN, now - child.began), RECHECK_MAX)
    end
  end
  return has_ended_some, due
end

return M
