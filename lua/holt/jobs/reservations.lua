--- The jobs that a script has reserved by hand. They are work under way, and go back to their queues when their scope closes.
--
-- A scope's group has the queues. `queue.leases` has a holder for each such job, beside `true` for each worker that has a job.
-- @module holt.jobs.reservations
local branches = require("holt.script.branches")
local core = require("holt.core")
local jobs = require("holt.jobs.job")
local lease_watch = require("holt.jobs.lease_watch")
local scope = require("holt.script.scope")

local M = {}

local LEAVING = 1 -- the most seconds for giving a job back when its scope closes

-- The last holder of each task, which serves again for its next jobs. A holder is { group, owner }.
local holders = setmetatable({}, { __mode = "v" })

local function each_held(group, visit)
  for queue in pairs(group.members) do
    for job, holder in pairs(queue.leases) do
      if holder ~= true and holder[1] == group and visit(job, branches.present_owner(holder[2])) then
        return true
      end
    end
  end
end

-- Such a job is work under way as long as the task that took it runs.
local JOB = scope.kind({
  name = "job",
  is_weak = true,
  work = function(group, visit)
    return each_held(group, function(job, owner)
      local is_running = owner.is_live and owner.is_live()
      return is_running and job:is_held() and visit(owner.task, "job %s of queue '%s'", job.id, job.queue.name)
    end)
  end,
  close = function(group, reason)
    local tasks = {}
    each_held(group, function(job)
      if not (reason == "reload" and scope.is_stashed(job)) then
        tasks[#tasks + 1] = core.go_quiet(jobs.give_back, job, LEAVING)
      end
    end)
    for _, task in ipairs(tasks) do
      task:join()
    end
  end,
})

---The running task holds these jobs.
---@param queue holt.Queue
---@param list holt.Job[]
function M.add(queue, list)
  local group = scope.group(scope.current() or scope.process, JOB, queue.node)
  local task = core.current()
  local holder, leases = holders[task], queue.leases
  if not (holder and holder[1] == group and holder[2].is_live()) then
    holder = { group, branches.owner() }
    if task then
      holders[task] = holder
    end
  end
  group.members[queue] = true
  for i = 1, #list do
    leases[list[i]] = holder
  end
  if not queue.node.backend.reads_locally and not queue.lease_watch then -- At a member `is_held` reads the state.
    lease_watch.start(list[1])
  end
end

return M
