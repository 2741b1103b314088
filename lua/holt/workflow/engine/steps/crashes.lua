--- Runs whose worker has died. All runs of that process lose their leases, and at most one of them is the cause.
--
-- - A lost lease is *excused*: it does not count toward `attempts`.
-- - A run that has lost two leases at one step is a *suspect*. A process works on one suspect at a time, and its other runs wait
--   between their steps.
-- - A lease that a suspect loses while it is alone counts. So a run that kills its workers gets stuck, and the others end.
-- - A step may be long, or wait for another run. So the others wait for a limited time, which doubles with each turn that exceeds it.
--
-- The count lies in the run's head.
-- @module holt.workflow.engine.steps.crashes
local attempts = require("holt.workflow.engine.steps.attempts")
local core = require("holt.core")
local tables = require("holt.util.tables")
local workers = require("holt.jobs.worker")
local writes = require("holt.workflow.engine.writes")

local M = {}

local LEASE_ENDED = "its lease ended before it was done" -- See runtime/objects/jobs/operations/expiry.c.
M.LEASE_ENDED = LEASE_ENDED
local KILLS = LEASE_ENDED .. ", again and again; the run seems to kill or freeze its worker"
local SUSPECT_AFTER = 2 -- lost leases
local TURN_DELAY = 1 -- seconds until a suspect asks for its turn again
local ALONE = 15 -- seconds for which the first turn of a suspect holds other runs up

---@class holt.workflow.Crashes
---@field position string The round and the number of records. The other fields hold until the run gets further.
---@field attempt integer The last attempt that a worker has noted.
---@field excused integer
---@field has_turn? boolean That attempt was the only one in its process.
---@field overruns? integer Number of turns that have exceeded their time.
---@field limit? integer The option `attempts` of the step.

---@class holt.workflow.Head
---@field crashes? holt.workflow.Crashes

---@class holt.workflow.Turn
---@field run holt.workflow.LeasedRun The suspect.
---@field ends number When the other runs stop waiting.
---@field state "waiting"|"alone"|"shared"

local turn ---@type holt.workflow.Turn|nil
local busy = setmetatable({}, { __mode = "k" }) ---@type table<table, holt.Job|false> The job that each worker was last admitted with.

-- A turn ends with the lease, or with the run's next write, which resets the job's attempts.
---@return holt.workflow.Turn|nil
local function current_turn()
  local job = turn and turn.run.job
  if job and not (job.attempts > 1 and job:is_held()) then
    turn = nil
  end
  return turn
end

---@return boolean
local function is_any_busy()
  for worker, job in pairs(busy) do
    if job and worker.job == job and worker.is_inside then
      return true
    end
  end
  return false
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

-- In a full state the run goes on without this write.
---@param run holt.workflow.LeasedRun
---@param crashes holt.workflow.Crashes|nil
---@return any err
local function save(run, crashes)
  if tables.equal(crashes or {}, run.head.crashes or {}, rawequal) then
    return nil
  end
  local _, err = attempts.write_head(run, function(head) head.crashes = crashes end)
  return err or select(2, writes.refresh(run))
end

---@param crashes holt.workflow.Crashes
---@return holt.workflow.Crashes
local function overrun(crashes)
  return tables.merged(crashes, { has_turn = false, overruns = (crashes.overruns or 0) + 1 })
end

-- Wait until the other runs have finished their steps, and note whether the suspect is alone.
---@param run holt.workflow.LeasedRun
---@param crashes holt.workflow.Crashes
---@return any err
local function take_turn(run, crashes)
  local own = { run = run, state = "waiting", ends = core.now() + ALONE * 2 ^ (crashes.overruns or 0) }
  turn = own
  workers.stop_timeout(run.worker)
  while is_any_busy() and core.now() < own.ends do
    if workers.is_draining(run.worker) then
      return select(2, writes.give_back(run.job, 0))
    end
    workers.changed:wait(own.ends)
  end
  local is_alone = not is_any_busy()
  local err = save(run, is_alone and tables.merged(crashes, { has_turn = true }) or overrun(crashes))
  own.state = is_alone and "alone" or "shared"
  workers.changed:wake_all()
  workers.restart_timeout(run.worker)
  return err
end

-- Let other runs work beside the suspect. Its head must say so before they do.
---@param overdue holt.workflow.Turn
local function share(overdue)
  attempts.write_head(overdue.run, function(head)
    if head.crashes and head.crashes.has_turn then
      head.crashes = overrun(head.crashes)
    end
  end)
  overdue.state = "shared"
  workers.changed:wake_all()
end

-- The turn that a run has to wait for.
---@param run holt.workflow.LeasedRun
---@return holt.workflow.Turn|nil
local function turn_before(run)
  local other = current_turn()
  if other and other.run ~= run and other.state ~= "shared" then
    return other
  end
end

---Wait while a suspect has the process to itself. Call it each time before the run's code goes on.
---@param run holt.workflow.LeasedRun
---@return boolean is_admitted False if the worker drains first.
function M.admit(run)
  if turn then
    workers.changed:wake_all() -- This run has ended a step: the suspect may be alone, or its turn is over.
  end
  local other = turn and turn_before(run)
  if other then
    busy[run.worker] = false
    workers.stop_timeout(run.worker)
    while other do
      if workers.is_draining(run.worker) then
        return false
      elseif other.state == "alone" and core.now() >= other.ends then
        share(other)
      else -- A turn also ends by time alone. A renewal of the suspect's lease moves that.
        local shared_at = other.state == "alone" and other.ends or math.huge
        workers.changed:wait(math.min(shared_at, other.run.job.ends))
      end
      other = turn_before(run)
    end
    workers.restart_timeout(run.worker)
  end
  busy[run.worker] = run.job
  return true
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

  local crashes = tables.merged(noted, { attempt = job.attempts, excused = job.excused, has_turn = false })
  local err = save(run, crashes)
  if err or job.excused < SUSPECT_AFTER then
    return err
  elseif current_turn() then
    return select(2, writes.give_back(job, TURN_DELAY))
  end
  return take_turn(run, crashes)
end

---A step is about to begin. If it kills this worker, the next worker must know the step's limit without calling the run's function.
---@param run holt.workflow.LeasedRun
---@param limit integer|nil
---@return any err
function M.note_limit(run, limit)
  if turn and turn.run == run and run.job.attempts > 1 then
    local crashes = tables.merged(noted_so_far(run))
    crashes.limit = limit
    return save(run, crashes)
  end
end

return M
