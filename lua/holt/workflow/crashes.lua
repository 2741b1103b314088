--- Runs whose worker has died. All runs of that process lose their leases, and at most one of them is the cause.
--
-- - A lost lease is *excused*: it does not count toward `attempts`.
-- - A run that has lost two leases at one step is a *suspect*. A process works on one suspect at a time, beside its other runs.
-- - A lease that a suspect loses in its turn counts. So a run that kills its workers gets stuck, and the others end.
--
-- The count lies in the run's head. A run that never loses a lease does not come here.
-- @module holt.workflow.crashes
local attempts = require("holt.workflow.attempts")
local quota = require("holt.cluster.quota")
local tables = require("holt.util.tables")
local writes = require("holt.workflow.writes")

local M = {}

local LEASE_ENDED = "its lease ended before it was done" -- See runtime/jobs/expiry.c.
local KILLS = LEASE_ENDED .. ", again and again; the run seems to kill or freeze its worker"
local SUSPECT_AFTER = 2 -- lost leases
local TURN_DELAY = 1 -- seconds until a suspect asks for its turn again

---@class holt.workflow.Crashes
---@field position string The round and the number of records. The other fields hold until the run gets further.
---@field attempt integer The last attempt that a worker has noted.
---@field excused integer
---@field has_turn? boolean That attempt was the only one of a suspect in its process.
---@field limit? integer The option `attempts` of the step.

---@class holt.workflow.Head
---@field crashes? holt.workflow.Crashes

local suspect ---@type holt.Job|nil The job that has had the last turn in this process.

-- A turn ends with the lease, or with the run's next write, which resets the job's attempts.
---@param job holt.Job
---@return boolean has_turn
local function take_turn(job)
  local is_taken = suspect ~= nil and suspect.attempts > 1 and suspect:is_held()
  if not is_taken then
    suspect = job
  end
  return not is_taken
end

-- How many of the job's last `most` attempts have lost their lease in a row. Those that its history lacks count as lost.
---@param job holt.Job
---@param most integer
---@return integer
local function count_lost(job, most)
  if job.error ~= LEASE_ENDED then
    return 0
  end
  local info = most > 1 and job.queue:get(job.id)
  local history = info and info.history or {}
  for back = 2, math.min(most, #history - 1) do
    if history[#history - back].error ~= LEASE_ENDED then
      return back - 1
    end
  end
  return most
end

-- This write is no progress, so it leaves the job's attempts as they are. In a full state the run goes on without it.
---@param run holt.workflow.LeasedRun
---@param crashes holt.workflow.Crashes|nil
---@return any err
local function save(run, crashes)
  if tables.equal(crashes or {}, run.head.crashes or {}, rawequal) then
    return nil
  end
  local node, runs = run.store.node, run.store.runs
  local is_saved, err = writes.retrying(run.job, node.txn, node, function(t)
    t:extend(run.job)
    local head = tables.merged(t:get(runs, run.key) or {})
    head.crashes = crashes
    t:set(runs, run.key, head)
  end)
  if is_saved then
    return select(2, writes.refresh(run))
  elseif not quota.is_refusal(err) then
    return err
  end
end

---@param run holt.workflow.LeasedRun
---@return holt.workflow.Crashes
local function noted_so_far(run)
  local noted = run.head.crashes
  local position = ("%d:%d"):format(run.head.round or 0, run.count)
  if noted and noted.position == position and noted.attempt <= run.job.attempts then
    return noted
  end
  return { position = position, attempt = 1, excused = 0 }
end

---Account for the leases that a run has lost, before its function is called. If the run may not go on now, this ends its lease.
---@param run holt.workflow.LeasedRun
---@return any err
function M.review(run)
  local job = run.job
  if job.error ~= LEASE_ENDED and not run.head.crashes then
    return nil
  end
  local noted = noted_so_far(run)
  local unnoted = job.attempts - noted.attempt
  local lost = count_lost(job, unnoted)
  local has_killed = noted.has_turn and lost > 0 and lost == unnoted
  job.excused = noted.excused + lost - (has_killed and 1 or 0)
  if job.excused == 0 then
    return save(run, nil)
  end

  local failed = job.attempts - 1
  if run.head.cancel and not run.head.canceled_at then
    has_killed = has_killed and failed - job.excused > 1 -- The cancel gets one more attempt, which does not call the step.
    failed = failed - 1
  end
  if has_killed and attempts.are_used_up(job, failed, noted.limit) then
    return select(2, writes.retrying(job, job.fail, job, KILLS))
  end

  local is_suspect = job.excused >= SUSPECT_AFTER
  local has_turn = is_suspect and take_turn(job)
  local err = save(run, tables.merged(noted, { attempt = job.attempts, excused = job.excused, has_turn = has_turn }))
  if is_suspect and not has_turn and not err then
    return select(2, writes.give_back(job, TURN_DELAY))
  end
  return err
end

---A step is about to begin. If it kills this worker, the next worker must know the step's limit without calling the run's function.
---@param run holt.workflow.LeasedRun
---@param limit integer|nil
---@return any err
function M.note_limit(run, limit)
  if run.job == suspect and run.job.attempts > 1 then
    local crashes = tables.merged(noted_so_far(run))
    crashes.limit = limit
    return save(run, crashes)
  end
end

return M
