--- A node may die between a removal from a workflow's queue and its search for orphans. So it first puts a *reminder*, a delayed job in
-- the workflow's other queue, and cancels it after the search. A worker that gets a reminder does the search.
-- @module holt.workflow.reminders
local admin = require("holt.jobs.admin")
local clock = require("holt.cluster.clock")
local must = require("holt.util.must")
local quota = require("holt.cluster.quota")
local store = require("holt.workflow.store")
local uuid = require("holt.uuid")

local M = {}

---Seconds that a node has for its search.
M.DELAY = 20

local PREFIX = "(search after a purge) "

---@alias holt.workflow.Reminder { queue: string, id: string }

---Raises error tables.
---@param node holt.Node
---@param queue_name string The workflow's queue that is about to lose jobs.
---@param timeout? number That of the removal.
---@return holt.workflow.Reminder|nil reminder nil: no run is open.
function M.put(node, queue_name, timeout)
  local name, role = store.workflow_of(queue_name)
  local self = store.open(node, assert(name))
  timeout = timeout or node.cluster_settings.request_timeout
  if not must(self.runs:page({ prefix = "open:", limit = 1, linearizable = true, timeout = timeout })).entries[1] then
    return nil
  end
  local _ <close> = quota.use_reserve()
  local queue, id = role == "replies" and self.jobs or store.replies(self), PREFIX .. uuid.v4()
  must(queue:put(clock.now(node), { id = id, remember = 0, delay = M.DELAY + math.min(timeout, M.DELAY), timeout = timeout }))
  return { queue = queue.name, id = id }
end

---If this fails, a worker only repeats the search.
---@param node holt.Node
---@param reminder holt.workflow.Reminder
function M.cancel(node, reminder)
  admin.steer(node, reminder.queue, "cancel", reminder.id)
end

---@param job holt.Job
---@return boolean
function M.is_reminder(job)
  return tostring(job.id):sub(1, #PREFIX) == PREFIX
end

return M
