--- Tells the holder of a job at once that a cancel, clear, import or destroy has ended its lease.
--
-- - A handle that holds jobs has one task, whatever the number of its workers. The task ends when it finds no job, or when the workers end.
-- - Once a job has run for `PAUSE`, the task waits at a member. Only a revoked lease of that queue wakes it; an acknowledgement does not.
-- - The log confirms each end, since the holder's own acknowledgement may be under way.
-- - A job is detached, or the outcome of its report is unknown: the end of its lease may be no cancel, and is left to the next renewal.
-- - The member denies the request: a worker learns of a cancel at its next renewal.
-- - The cluster of a client was restored or replaced: its leases are over, and nothing is reported, since other jobs may get their fences.
-- @module holt.jobs.lease_watch
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local jobs = require("holt.jobs.job")
local object = require("holt.objects.object")
local registry = require("holt.objects.registry")

local M = {}

local PAUSE = 0.1 -- seconds between two waits
local WAIT_MIN, WAIT_MAX = 10, 86400 -- seconds of one wait; it grows with the leases, so that a long job leaves its node quiet

---@type table<holt.Queue, true> Their nodes have forgotten these handles, but they may still have a task.
local closed_handles = setmetatable({}, { __mode = "k" })

---The number of a job, and the fence of its lease.
---@alias holt.LeaseKey integer[]

--- At a member --------------------------------------------------------------------------------------------------------

---@param box holt.Box
---@param leases holt.LeaseKey[]
---@return integer[] places
local function find_ended(box, leases)
  local places = {}
  for place, lease in ipairs(leases) do
    if core.lease_has_ended(box, lease[1], lease[2]) then
      places[#places + 1] = place
    end
  end
  return places
end

---The places of the leases that this member's state lacks. If it has them all, wait until any lease of the queue is revoked.
---@param node holt.Node
---@param name string
---@param leases holt.LeaseKey[]
---@param wait number Seconds.
---@return integer[] places
function M.await(node, name, leases, wait)
  local box = core.object_new(node, object.number("queue"), name, "", codecs.raw.core, codecs.raw.core)
  local _ <close> = defer(core.object_close, box)
  local places = find_ended(box, leases)
  if places[1] or wait == 0 then
    return places
  end
  local revoked = core.gate()
  core.object_watch(box, revoked, revoked.open, 1, "leases")
  core.doze(wait, math.huge, revoked)
  return find_ended(box, leases)
end

--- At the holder ------------------------------------------------------------------------------------------------------

---@param job table
---@param now number
---@return boolean
local function is_watched(job, now)
  if job.is_over or jobs.may_have_ended(job) then
    return false
  end
  return now < job.ends
end

---The keys of `queue.leases` are jobs that were reserved by hand, and workers that have a job. Only a worker has the value true.
---@param queue holt.Queue
---@param visit fun(job: table, worker?: table)
local function each_job(queue, visit)
  local now = core.now()
  for holder, value in pairs(queue.leases) do
    local worker = value == true and holder or nil
    local job = worker and worker.job or holder
    if is_watched(job, now) then
      visit(job, worker)
    end
  end
end

---The lowest and the highest fence of the watched jobs. Without such jobs, the first is above the second.
---@param queue holt.Queue
---@return integer lowest
---@return integer highest
local function fence_range(queue)
  local now, lowest, highest = core.now(), math.maxinteger, math.mininteger
  for holder, value in pairs(queue.leases) do
    local job = value == true and holder.job or holder
    local fence = job.fence
    local is_outside = fence < lowest or fence > highest
    if is_outside and is_watched(job, now) then
      lowest, highest = math.min(lowest, fence), math.max(highest, fence)
    end
  end
  return lowest, highest
end

---@param job holt.Job
---@param worker? table
local function confirm(job, worker)
  local holds, err = job:confirm()
  local is_replaced = err and (err.code == "wrong_kind" or err.code == "option_conflict")
  if not is_watched(job, core.now()) then
    return
  elseif holds == false or is_replaced then
    jobs.revoke(job)
    if worker then
      worker.lost:open()
    end
  end
end

---@param queue holt.Queue
local function await_cancel(queue)
  local leases, visibility = {}, math.huge
  each_job(queue, function(job)
    leases[#leases + 1] = { job.number, job.fence }
    visibility = math.min(visibility, job.visibility)
  end)
  if not leases[1] then
    return
  end
  local wait = math.min(math.max(WAIT_MIN, visibility / 3, core.rest()), WAIT_MAX)
  local places, err = queue.node.backend.ended_leases(queue, leases, wait)
  if err and err.code == "denied" then
    core.sleep(WAIT_MIN)
  end
  local ended, found = {}, {}
  for _, place in ipairs(places or {}) do
    ended[leases[place][1]] = true
  end
  each_job(queue, function(job, worker)
    if ended[job.number] then
      found[#found + 1] = { job = job, worker = worker }
    end
  end)
  table.sort(found, function(a, b) return a.job.fence < b.job.fence end) -- A simulation needs a fixed order.
  for _, one in ipairs(found) do
    one.task = core.go_uncounted(confirm, one.job, one.worker)
  end
  for _, one in ipairs(found) do
    one.task:join()
  end
end

---@param queue holt.Queue
---@param fence_before integer Fences rise, so a lease with at most this fence was held before the last pause.
local function watch(queue, fence_before)
  repeat
    core.doze(PAUSE, math.huge)
    local lowest, highest = fence_range(queue)
    if lowest <= fence_before then
      await_cancel(queue)
    end
    fence_before = highest
  until lowest > highest or not core.node_is_open(queue.node)
end

---@param queue holt.Queue
---@param fence_before integer
local function start_task(queue, fence_before)
  local task ---@type holt.Task|nil
  task = core.go_uncounted(function()
    local _ <close> = defer(function()
      if queue.lease_watch == task then -- A canceled task may have a successor.
        queue.lease_watch = false
      end
    end)
    watch(queue, fence_before)
  end)
  queue.lease_watch = task
end

---End the task if the handle has no job. It might otherwise wait for a job that was acknowledged long ago.
---@param queue holt.Queue
function M.stop_if_idle(queue)
  local task = queue.lease_watch
  if task and next(queue.leases) == nil then
    queue.lease_watch = false
    task:cancel()
  end
end

---A handle without a `lease_watch` has got this job.
---@param job table
function M.start(job)
  local queue = job.queue
  if core.node_is_open(queue.node) then
    start_task(queue, job.fence)
  end
end

---The handle was closed. Its jobs go on, and all of them need the task now, because a closed handle cannot read the state.
---@param queue holt.Queue
function M.on_close(queue)
  closed_handles[queue] = true
  local is_needed = next(queue.leases) ~= nil and core.node_is_open(queue.node)
  if is_needed and not queue.lease_watch then
    start_task(queue, math.maxinteger)
  elseif queue.lease_watch and not is_needed then
    queue.lease_watch:cancel()
  end
end

---@param queue holt.Queue
local function void_jobs(queue)
  for holder, value in pairs(queue.leases) do
    local worker = value == true and holder or nil
    local job = worker and worker.job or holder
    jobs.void(job)
    if worker then
      worker.lost:open()
    else
      queue.leases[job] = nil
    end
  end
end

---The cluster of this client was restored or replaced.
---@param node holt.Node
function M.void_leases(node)
  jobs.void_detached(node)
  for _, queue in ipairs(registry.open_objects(node, "queue")) do
    void_jobs(queue)
  end
  for queue in pairs(closed_handles) do
    if queue.node == node then
      void_jobs(queue)
    end
  end
end

---The node has closed, and so have all its handles.
---@param node holt.Node
function M.on_node_close(node)
  for queue in pairs(closed_handles) do
    if queue.node == node and queue.lease_watch then
      queue.lease_watch:cancel()
    end
  end
end

return M
