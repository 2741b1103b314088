--- The replies of the jobs that runs have put.
-- @module holt.workflow.replies
local store = require("holt.workflow.store")
local writes = require("holt.workflow.writes")

local M = {}

---Write the end of a job of `w:put` into the record of its run.
---@param workflow holt.workflow.Handle
---@param reply holt.JobResult|{ queue: string }
---@param job holt.Job
---@return any ...
function M.take(workflow, reply, job)
  local job_id = tostring(reply.id)
  local id, name = store.parent_of(job_id)
  local value, err = store.pack(reply.result)
  local outcome = reply.state ~= "done" and { error = reply.error or "no reason was given" }
    or (reply.error or err) and { lost = reply.error or assert(err).message } or { value = value }
  return workflow.node:txn(function(t)
    if id and name then
      store.deliver(t, workflow.store, { id = id, name = name }, { target = reply.queue, id = job_id }, outcome)
    end
    t:ack(job)
  end, writes.OPTIMISTIC)
end

return M
