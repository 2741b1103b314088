--- What a member tells a client about an outbox that feeds its workflow. Only the workers of release 0.9.0 ask.
-- @module holt.outbox.server
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local states = require("holt.outbox.state")
local store = require("holt.workflow.store")

local M = { later = {} }

---The fence of the last relay. Raises error tables.
---@param asker holt.Asker
---@param workflow string
---@param name string Of the outbox.
---@return integer fence 0 if no relay feeds the workflow.
function M.later.fence(asker, workflow, name)
  must(asker:may_read(store.names(workflow).runs, true))
  local state = must(states.map(asker.node):get(states.key(name), { linearizable = true }))
  local feeds_it = state and lists.find(state.feeds, workflow)
  return feeds_it and state.fence or 0
end

return M
