--- Waiting for room in a queue that has the option `max_jobs`.
--
-- - The puts of a handle that have the option `wait` take turns, so they enter in the order of their calls.
-- - A refused put keeps its turn, and waits at a member until a job has left or the bound has changed. That adds nothing to the log.
-- - Another handle may take the room first. The put then waits again.
-- @module holt.jobs.room
local branches = require("holt.script.branches")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local leases = require("holt.objects.txn.leases")
local object = require("holt.objects.object")
local quota = require("holt.cluster.quota")
local results = require("holt.jobs.results")
local wait_queue = require("holt.util.wait_queue")

local M = {}

---@class holt.PutTurns
---@field waiters holt.WaitQueue
---@field is_taken boolean
---@field refusal? holt.Error Set while the put that has the turn waits for room.

---@type table<holt.Queue, holt.PutTurns>
local turns_of = setmetatable({}, { __mode = "k" })

---@param node holt.Node
---@param name string
---@return boolean
local function is_full(node, name)
  local figures = core.queue_summary(node, name)
  if not figures or not figures.max_jobs then
    return false
  end
  return figures.ready + figures.waiting + figures.delayed + figures.leased >= figures.max_jobs
end

---Wait at a member until the queue is not full.
---@param node holt.Node
---@param name string
---@param wait number Seconds.
---@param queue? holt.Queue The wait also ends when this handle is closed.
---@return boolean may_retry False if the time is over.
function M.await(node, name, wait, queue)
  local deadline = core.now() + wait
  local changed = core.gate()
  local box = core.object_new(node, object.number("queue"), name, "", codecs.raw.core, codecs.raw.core)
  local _ <close> = defer(core.object_close, box)
  local _ <close> = queue and results.tie(queue, changed)
  core.object_watch(box, changed, changed.open, nil, "results")
  while is_full(node, name) and not (queue and queue.closed) do
    local left = deadline - core.now()
    if left <= 0 then
      return false
    end
    changed:wait(left)
    changed:shut()
  end
  return true
end

---@param turns holt.PutTurns
local function pass_turn(turns)
  turns.refusal = nil
  if turns.waiters.first then
    turns.waiters:wake(turns.waiters.first, turns)
  else
    turns.is_taken = false
  end
end

---After its deadline, a put still waits for earlier puts in flight, since the queue may have room for all. It fails once one is refused.
---@param turns holt.PutTurns
---@param deadline number
---@return holt.Error|nil err Nil: the task has the turn.
local function take_turn(turns, deadline)
  if not turns.is_taken then
    turns.is_taken = true
    return nil
  end
  local waiter <close> = turns.waiters:push({ deadline = deadline })
  waiter:wait(deadline)
  if waiter.queue and turns.refusal then
    return turns.refusal
  end
  return (select(2, waiter:wait()))
end

---If the queue is full or the quorum is lost, fail the waiting puts that are overdue.
---@param turns holt.PutTurns
---@param err holt.Error
local function dismiss_overdue(turns, err)
  if quota.is_queue_full(err) or err.code == "no_quorum" then
    local now = core.now()
    turns.waiters:wake_all(nil, err, function(waiter) return waiter.deadline <= now end)
  end
end

---The result of a put whose time has ended behind another. It only reads, because a write could overtake that put.
---@param queue holt.Queue
---@param opts { id?: string, timeout?: number }
---@param earlier holt.Error The refusal of the put that waits ahead of this one.
---@return false|nil done
---@return any number_or_err
local function conclude_unsent(queue, opts, earlier)
  local timeout = opts.timeout or core.cap_timeout(queue.timeout)
  if opts.id and earlier.full_queue and core.cluster_wait(queue.node, "barrier", timeout) then
    local number = queue.node.backend.find_duplicate(queue, opts.id, timeout)
    if number then
      return false, number
    end
  end
  return errors.fail(earlier.code, earlier.message, { full_queue = earlier.full_queue })
end

---Whether the function of a schedule is running. Its puts wait by default, because running it again would repeat its other effects.
---@return boolean
function M.is_in_schedule()
  local task = core.current()
  task = branches.callers[task] or task
  local job = leases.by_task[task]
  if job then
    return job.queue.name:find("^holt%.schedule%.") ~= nil
  end
  return quota.schedule_tasks[task] == true
end

---Call `send` in its turn, and again whenever the queue has room after a refusal.
---@param queue holt.Queue
---@param opts { wait: number, id?: string, timeout?: number }
---@param send fun(): boolean|nil, any
---@return boolean|nil done
---@return any number_or_err
function M.put(queue, opts, send)
  local deadline = core.now() + opts.wait
  local turns = turns_of[queue] or { waiters = wait_queue.new(nil, pass_turn), is_taken = false }
  turns_of[queue] = turns
  local earlier = take_turn(turns, deadline)
  if earlier then
    return conclude_unsent(queue, opts, earlier)
  end
  local _ <close> = defer(pass_turn, turns)
  while true do
    local done, found = send()
    if done ~= nil then
      return done, found
    end
    dismiss_overdue(turns, found)
    if not quota.is_queue_full(found) or core.now() >= deadline then
      return nil, found
    end
    turns.refusal = found
    local may_retry, err = queue.node.backend.await_room(queue, deadline - core.now())
    turns.refusal = nil
    if errors.has_code(err, "closed") then
      return object.fail(queue, "closed", "it was closed while a put waited for room; the job was not enqueued")
    elseif not may_retry then
      return nil, err or found
    end
  end
end

return M
