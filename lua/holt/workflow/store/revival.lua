--- Giving a stuck run its job back, as a part of a transaction.
-- @module holt.workflow.store.revival
local clock = require("holt.cluster.clock")
local lookup = require("holt.jobs.lookup")
local object = require("holt.objects.object")
local objects = require("holt.objects.txn.objects")
local store = require("holt.workflow.store")

local M = {}

local OP = object.ops("queue")

---Make a queue with dead letters of the workflow a part of the transaction.
---@param t any
---@param self holt.workflow.Store
---@param name string
---@return holt.Draft draft
---@return integer place
---@return table handle
function M.enter_letters(t, self, name)
  local letters = { object.beside(self.jobs, name), kind = "queue", name = name, node = self.node }
  return objects.enter(t, letters, "cancel", objects.QUEUE)
end

---Whether the run was started for a time that has not come yet.
---@param self holt.workflow.Store
---@param head holt.workflow.Head
---@return boolean
function M.is_early(self, head)
  return not head.cancel and (head.begins or 0) > clock.now(self.node)
end

---Move the run's dead letter back, or put a new job if the run has none. It does nothing to a run that is not stuck.
---@param t any
---@param self holt.workflow.Store
---@param id string
---@return boolean was_stuck
function M.revive(t, self, id)
  local key = store.head_key(id)
  local head = t:get(self.runs, key)
  local job, holder = lookup.locate(self.node, self.jobs.name, id)
  local has_job = job and not holder
  if has_job or not (head or job) then
    return false
  elseif head then
    t:set(self.runs, key, head) -- Of two revivals at once, the second one has to look again.
  end
  if not (job and holder) then
    local at = M.is_early(self, head) and head.begins or nil
    t:put(self.jobs, head.started, store.put_options(id, { tenant = head.tenant, key = head.key, priority = head.priority, at = at }))
  else
    local draft, place = M.enter_letters(t, self, holder)
    draft:operate(place, OP.retry_one, nil, nil, job.number, job.from)
  end
  return true
end

return M
