--- What a worker may know of an outbox or a journal's group that feeds its workflow. A member answers for a client that may not read
-- their state.
-- @module holt.outbox.server
local feeds = require("holt.journal.feeds")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local permission = require("holt.objects.permission")
local records = require("holt.workflow.feeds.records")
local states = require("holt.outbox.state")
local store = require("holt.workflow.store")

local M = { later = {} }

---The fence of the last relay. Raises error tables.
---@param node holt.Node
---@param workflow string
---@param name string Of the outbox or the group.
---@return integer|nil fence 0 if no relay feeds the workflow. Nil if this node has to ask its member.
function M.fence(node, workflow, name)
  local is_group = feeds.is_name(name)
  local map_name = is_group and feeds.MAP or states.MAP
  if not node.backend.reads_locally and permission.is_in_doubt(node, map_name) then
    return nil
  elseif is_group then
    local record = must(feeds.map(node):get(feeds.PREFIX .. name, { linearizable = true }))
    local is_fed = record and record.workflows[workflow]
    return is_fed and records.FENCE or 0
  end
  local state = must(states.map(node):get(states.key(name), { linearizable = true }))
  local feeds_it = state and lists.find(state.feeds, workflow)
  return feeds_it and state.fence or 0
end

---@param asker holt.Asker
---@param workflow string
---@param name string
---@return integer|nil fence
function M.later.fence(asker, workflow, name)
  must(asker:may_read(store.names(workflow).runs, true))
  return M.fence(asker.node, workflow, name)
end

return M
