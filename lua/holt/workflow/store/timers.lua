--- The time-outs of jobs. A timer is a delayed job in the workflow's queue of replies. Its id names the job, and its body is the
-- number of seconds.
-- @module holt.workflow.store.timers
local clock = require("holt.cluster.clock")
local lookup = require("holt.jobs.lookup")
local must = require("holt.util.must")
local slips = require("holt.jobs.slips")
local store = require("holt.workflow.store")

local M = {}

---@class holt.workflow.Record
---@field times_out? number When the job's timer is due.

---@param job { target?: string, id?: string }
---@return string
function M.id_of(job)
  return ("%d:%s:%s"):format(#job.target, job.target, job.id)
end

---Why a branch has failed whose time-out is over.
---@param record holt.workflow.Record
---@return string
function M.words(record)
  return ("it did not end within %g s (option 'timeout')"):format(record.timeout)
end

---@param timer_id string
---@return { target: string, id: string }|nil job nil: it is not the id of a timer.
function M.job_of(timer_id)
  local digits, rest = timer_id:match("^(%d+):(.*)$")
  if not digits then
    return nil
  end
  local length = assert(tonumber(digits))
  return { target = rest:sub(1, length), id = rest:sub(length + 2) }
end

---Put the timer, and note its time in the record, which the caller then writes.
---@param t holt.Txn
---@param self holt.workflow.Store
---@param job holt.workflow.Record
---@param opts holt.BranchJobOptions
---@param is_id_free? boolean The transaction checks that there is no timer with its id.
function M.start(t, self, job, opts, is_id_free)
  local replies, timer = store.replies(self), { id = M.id_of(job), remember = 0 }
  if opts.at and not opts.delay then
    timer.at = math.max(opts.at, job.began) + job.timeout
  else
    timer.delay = (opts.delay or 0) + job.timeout
  end
  job.times_out = timer.at or clock.now(self.node) + timer.delay
  if not is_id_free then
    t:cancel(replies, timer.id) -- An earlier job may have had the same id.
  end
  t:put(replies, job.timeout, slips.relayed(timer))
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

---@param self holt.workflow.Store
---@param record any Any entry of a run.
---@return boolean
local function lacks_timer(self, record)
  if type(record) ~= "table" or not (record.timeout and record.times_out) then
    return false
  elseif record.ended or record.lost or record.is_missing then
    return false
  end
  return not lookup.locate(self.node, store.replies(self).name, M.id_of(record))
end

---@param t holt.Txn
---@param self holt.workflow.Store
---@param key string Of the job's record.
local function put_back(t, self, key)
  local record = t:get(self.runs, key)
  if lacks_timer(self, record) then
    t:put(store.replies(self), record.timeout, slips.relayed({ id = M.id_of(record), remember = 0, at = record.times_out }))
  end
end

---Put back the timers that open jobs have lost, each for its original time. Raises error tables.
---@param self holt.workflow.Store
function M.restore(self)
  store.scan(self, "open:", function(entry)
    if lacks_timer(self, entry.value) then
      must(self.node:txn(function(t) put_back(t, self, entry.key) end, { optimistic = true }))
    end
  end)
end

return M
