--- Waiting for room in a queue that has the option `max_jobs`.
--
-- - The puts of a handle that have the option `wait` take turns, so they enter in the order of their calls.
-- - Those that have gathered behind a put in flight go as one command (holt.jobs.put_group). After a failure they go alone, and each
--   success then doubles the size of a group.
-- - A refused put keeps its turn, and waits at a member until a job has left or the bound has changed. That adds nothing to the log.
-- - Another handle may take the room first. The put then waits again.
-- - A large put fails with `busy` if the waiting puts and the writes in flight take all the memory that the node has for writes. Other
--   writes do not count the waiting puts, since workers may need those writes to make room.
-- @module holt.jobs.room
local branches = require("holt.script.branches")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local heap = require("holt.util.heap")
local leases = require("holt.objects.txn.leases")
local object = require("holt.objects.object")
local put_group = require("holt.jobs.put_group")
local quota = require("holt.cluster.quota")
local results = require("holt.jobs.results")
local tables = require("holt.util.tables")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local MAX_GROUP_COUNT = 1024
local MIN_BYTES_PER_SECOND = 4000 -- This is half of 64 kbit/s.
local OVERHEAD_BYTES = 64 -- A put takes about so much of a command and its answer, besides its item and texts.
local SMALL_BYTES = 4 << 10 -- Such an item costs about as much memory as the task that waits with it.
local MAX_PAUSE = 0.1 -- seconds

---How holt.jobs.put sends a put.
---@class holt.PutSender
---@field send fun(queue: holt.Queue, put: holt.WaitingPut, timeout: number): boolean|nil, any Makes one attempt, alone.
---@field can_share fun(queue: holt.Queue, opts: table): boolean Whether `operation` is all that the put needs now.
---@field operation fun(queue: holt.Queue, opts: table): integer, integer, any

---A put with the option `wait`. Its times are those of `core.now`.
---@class holt.WaitingPut: holt.Waiter
---@field opts table
---@field encoded string The item, as it was at the call.
---@field context? string
---@field bytes integer
---@field serial integer It rises with each put of the handle that waits for its turn.
---@field deadline number When `wait` is over.
---@field timeout number Seconds for each attempt.
---@field reply_by number When the request whose handler makes the put needs its reply.
---@field gives_up number From then on it fails if it is still behind other puts.
---@field attempt_ends number|false Set while it is in flight in a group.
---@field done? boolean The first result that a group has given it.
---@field number_or_err? any The second result.

---@class holt.PutTurns
---@field queue holt.Queue
---@field sender holt.PutSender
---@field waiters holt.WaitQueue
---@field by_deadline holt.Heap The waiters, and those that were woken and have not run yet.
---@field last_serial integer
---@field is_taken boolean
---@field max_group_count integer
---@field bytes_per_second number Of the last command that was done. It is 0 before the first, which therefore goes alone.
---@field refusal? holt.Error Set while the put that has the turn waits for room.

---@type table<holt.Queue, holt.PutTurns>
local turns_of = setmetatable({}, { __mode = "k" })

---@type table<holt.Node, integer> The bytes of the large items that wait.
local waiting_bytes = setmetatable({}, { __mode = "k" })

---@param figures table|nil The summary of a queue.
---@return boolean
local function is_full(figures)
  if not figures or not figures.max_jobs then
    return false
  end
  return figures.ready + figures.waiting + figures.delayed + figures.leased >= figures.max_jobs
end

---All producers see new room at once, and the nearest would always get it. After a random pause one of them writes, and the others see
---that before they do. The pause is at most half the mean time between two chances, divided by the number that this producer has missed.
---@param waited number Seconds.
---@param chances integer How often room has appeared meanwhile.
---@return number seconds
local function pause_before_retry(waited, chances)
  local fraction = (core.random() >> 11) / (1 << 53) -- math.random would change the numbers of a script that has seeded it.
  return fraction * math.min(MAX_PAUSE, waited / chances / 2) / chances
end

---Wait at a member until the queue is not full.
---@param node holt.Node
---@param name string
---@param wait number Seconds.
---@param queue? holt.Queue The wait also ends when this handle is closed.
---@return boolean may_retry False if the time is over.
function M.await(node, name, wait, queue)
  local began = core.now()
  local deadline = began + wait
  local chances = 0
  local changed = core.gate()
  local box = core.object_new(node, object.number("queue"), name, "", codecs.raw.core, codecs.raw.core)
  local _ <close> = defer(core.object_close, box)
  local _ <close> = queue and results.tie(queue, changed)
  core.object_watch(box, changed, changed.open, nil, "results")
  while is_full(core.queue_summary(node, name)) and not (queue and queue.closed) do
    local left = deadline - core.now()
    if left <= 0 then
      return false
    end
    changed:wait(left)
    changed:shut()
    local figures = core.queue_summary(node, name)
    if figures and figures.ready > 0 and not is_full(figures) then -- Without a ready job, a pause would leave a worker idle.
      chances = chances + 1
      local now = core.now()
      core.sleep(math.max(0, math.min(pause_before_retry(now - began, chances), deadline - now)))
    end
  end
  return true
end

---The time of a command includes its round trip, so the rate is a lower bound. Larger commands then raise it.
---@param turns holt.PutTurns
---@param bytes integer
---@param sent_at number
local function note_rate(turns, bytes, sent_at)
  turns.bytes_per_second = math.max(MIN_BYTES_PER_SECOND, bytes / (core.now() - sent_at))
end

---@param turns holt.PutTurns
local function allow_larger_group(turns)
  turns.max_group_count = math.min(MAX_GROUP_COUNT, 2 * turns.max_group_count)
end

---@param queue holt.Queue
---@return holt.Error
local function unsent_error(queue)
  return errors.new("timeout", ("queue '%s': earlier puts have taken all the time; the job was not enqueued"):format(queue.name))
end

---@param turns holt.PutTurns
local function wake_first(turns)
  if turns.waiters.first then
    turns.waiters:wake(turns.waiters.first, turns)
  else
    turns.is_taken = false
  end
end

---Fail, in call order, each waiting put whose field `time` has passed. `gives_up` is never before `deadline`, so the heap finds both.
---@param turns holt.PutTurns
---@param time "deadline"|"gives_up"
---@param err holt.Error
local function dismiss(turns, time, err)
  local now = core.now()
  for _, put in ipairs(tables.sort_by(turns.by_deadline:up_to(now), "serial")) do
    if put.queue and put[time] <= now then
      turns.waiters:wake(put, nil, err)
    end
  end
end

---Send groups until a put has to go alone. This has a task of its own, because the task of any put may be canceled.
---@param turns holt.PutTurns
local function send_groups(turns)
  local _ <close> = defer(wake_first, turns)
  repeat
    local sent_at = core.now()
    local state, bytes = put_group.send(turns)
    if state == "done" then
      note_rate(turns, assert(bytes), sent_at)
      allow_larger_group(turns)
    elseif state == "failed" then
      turns.max_group_count = 1
      dismiss(turns, "gives_up", unsent_error(turns.queue))
    end
  until state ~= "done"
end

---@param turns holt.PutTurns
local function pass_turn(turns)
  turns.refusal = nil
  if turns.waiters.count > 1 and turns.max_group_count > 1 then
    core.go(send_groups, turns)
  else
    wake_first(turns)
  end
end

---After its deadline, a put still waits for earlier puts in flight, since the queue may have room for all. It fails once one is refused.
---@param turns holt.PutTurns
---@param put holt.WaitingPut
---@return holt.Error|nil err Nil: the task has the turn, or a group has given the put its results.
local function take_turn(turns, put)
  if not turns.is_taken then
    turns.is_taken = true
    return nil
  end
  turns.last_serial = turns.last_serial + 1
  put.serial = turns.last_serial
  turns.by_deadline:add(put)
  local _ <close> = defer(function() turns.by_deadline:remove(put) end)
  local waiter <close> = turns.waiters:push(put)
  waiter:wait(put.deadline)
  if not waiter.queue then
    return waiter.err
  elseif turns.refusal then
    return turns.refusal
  end
  waiter:wait(put.gives_up)
  if waiter.queue and not put.attempt_ends then
    return unsent_error(turns.queue)
  end
  return (select(2, waiter:wait()))
end

---If the queue is full or the quorum is lost, fail the waiting puts that are overdue.
---@param turns holt.PutTurns
---@param err holt.Error
local function dismiss_overdue(turns, err)
  if quota.is_queue_full(err) or err.code == "no_quorum" then
    dismiss(turns, "deadline", err)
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

---@param queue holt.Queue
---@param sender holt.PutSender
---@return holt.PutTurns
local function turns_for(queue, sender)
  turns_of[queue] = turns_of[queue] or {
    queue = queue,
    sender = sender,
    waiters = wait_queue.new(nil, pass_turn),
    by_deadline = heap.new("deadline"),
    last_serial = 0,
    is_taken = false,
    max_group_count = MAX_GROUP_COUNT,
    bytes_per_second = 0,
  }
  return turns_of[queue]
end

---@param queue holt.Queue
---@param opts table
---@param encoded string
---@param context string|nil
---@return holt.WaitingPut
local function new_put(queue, opts, encoded, context)
  local now = core.now()
  local deadline = now + opts.wait
  local timeout = opts.timeout or queue.timeout
  return {
    opts = opts,
    encoded = encoded,
    context = context,
    bytes = OVERHEAD_BYTES + #encoded + #(opts.id or "") + #(opts.key or ""),
    serial = 0,
    deadline = deadline,
    timeout = timeout,
    reply_by = opts.timeout and math.huge or now + core.cap_timeout(math.huge),
    gives_up = deadline + timeout / 2, -- An attempt with less time would often end with `unknown`.
    attempt_ends = false,
  }
end

---Send a put in its turn, and again whenever the queue has room after a refusal.
---@param queue holt.Queue
---@param opts table They are checked, and have `wait`.
---@param encoded string The item.
---@param context string|nil Of a trace.
---@param sender holt.PutSender
---@return boolean|nil done
---@return any number_or_err
local function put_in_turn(queue, opts, encoded, context, sender)
  local turns = turns_for(queue, sender)
  local put = new_put(queue, opts, encoded, context)
  local deadline = put.deadline
  local earlier = take_turn(turns, put)
  if earlier then
    return conclude_unsent(queue, opts, earlier)
  elseif put.number_or_err then
    return put.done, put.number_or_err
  end
  local _ <close> = defer(pass_turn, turns)
  local was_refused = false
  while true do
    local sent_at = core.now()
    local done, found = sender.send(queue, put, put_group.time_for_attempt(put, sent_at))
    if done ~= nil then
      note_rate(turns, put.bytes, sent_at)
      if not was_refused then
        allow_larger_group(turns)
      end
      return done, found
    end
    was_refused = true
    turns.max_group_count = 1
    dismiss_overdue(turns, found)
    if not quota.is_queue_full(found) or core.now() >= deadline then
      return nil, found
    end
    turns.refusal = found
    local may_retry, err = queue.node.backend.await_room(queue, math.max(0, deadline - core.now()))
    turns.refusal = nil
    if errors.has_code(err, "closed") then
      return object.fail(queue, "closed", "it was closed while a put waited for room; the job was not enqueued")
    elseif not may_retry then
      return nil, err or found
    end
  end
end

---Fail with `busy` after one turn of the loop. Without that turn, a caller that retries at once would starve the waiting puts.
---@param queue holt.Queue
---@return nil
---@return holt.Error
local function refuse_as_busy(queue)
  core.sleep(0)
  local text = "the writes in flight and the puts that wait for room take all the memory that this node has for writes; "
    .. "the job was not enqueued: try again, put from fewer tasks at once, or give the node more memory"
  return object.fail(queue, "busy", text)
end

---Put a job with the option `wait`, unless this node has no memory for its item.
---@param queue holt.Queue
---@param opts table
---@param encoded string
---@param context string|nil
---@param sender holt.PutSender
---@return boolean|nil done
---@return any number_or_err
function M.put(queue, opts, encoded, context, sender)
  if #encoded <= SMALL_BYTES then
    return put_in_turn(queue, opts, encoded, context, sender)
  end
  local node = queue.node
  waiting_bytes[node] = waiting_bytes[node] or 0
  if waiting_bytes[node] >= (core.write_room(node) or math.huge) then
    return refuse_as_busy(queue) -- The tail call lets go of the item.
  end
  waiting_bytes[node] = waiting_bytes[node] + #encoded
  local _ <close> = defer(function() waiting_bytes[node] = waiting_bytes[node] - #encoded end)
  return put_in_turn(queue, opts, encoded, context, sender)
end

return M
