--- The time-outs of jobs. A timer is a delayed job in the workflow's queue of replies. Its id names the job, and its body is the
-- number of seconds. A worker of release 0.3 fails on such a body, so the timer stays for a newer worker.
-- @module holt.workflow.branches.timers
local lookup = require("holt.jobs.lookup")
local store = require("holt.workflow.store")

local M = {}

---@param job { target?: string, id?: string }
---@return string
function M.id_of(job)
  return ("%d:%s:%s"):format(#job.target, job.target, job.id)
end

---@param timer_id string
---@return { target: string, id: string }
function M.job_of(timer_id)
  local digits, rest = timer_id:match("^(%d+):(.*)$")
  local length = assert(tonumber(digits))
  return { target = rest:sub(1, length), id = rest:sub(length + 2) }
end

---@param t holt.Txn
---@param self holt.workflow.Store
---@param job holt.workflow.Record
---@param opts holt.BranchJobOptions
function M.start(t, self, job, opts)
  local replies, timer = store.replies(self), { id = M.id_of(job), remember = 0 }
  if opts.at and not opts.delay then
    timer.at = math.max(opts.at, job.began) + job.timeout
  else
    timer.delay = (opts.delay or 0) + job.timeout
  end
  t:cancel(replies, timer.id) -- An earlier job may have had the same id.
  t:put(replies, job.timeout, timer)
end

---@param t holt.Txn
---@param self holt.workflow.Store
---@param job { target: string, id: string }
function M.stop(t, self, job)
  local replies = store.replies(self)
  local timer = lookup.locate(self.node, replies.name, M.id_of(job))
  if timer and timer.state ~= "leased" then
    t:cancel(replies, timer.number)
  end
end

return M
