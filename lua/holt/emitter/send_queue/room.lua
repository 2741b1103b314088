--- A sender waits for room in the send queues of several nodes at once. Each of them gets the event as soon as it has room.
--
-- - A node is *silent* when senders have waited for a second, in all, since it last answered. So silent nodes share one wait.
-- - `notify` does not wait for a silent node.
-- - All send queues together stay full: a *roll call* tells the nodes that are absent from those whose subscribers are slow.
-- - The absent node that holds most is then *left out*: its calls end with `stalled`, and it gets one call at a time until it answers.
-- - If the pool is still full after that, its limit rises until it has drained, so that nodes which answer lose no events.
-- @module holt.emitter.send_queue.room
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local missed = require("holt.emitter.missed")
local send_queue = require("holt.emitter.send_queue")

local M = {}

local STALLED = send_queue.STALLED
local POLL = 0.25 -- seconds; a node falls silent without any notice
local ROLL_POLLS = 20 -- A roll call polls this often in a second.
local ROLL_TIMEOUT = 5 -- seconds

---@param queue holt.SendQueue
---@return boolean
local function is_silent(queue)
  return queue.bytes > 0 and queue.pool:clock() - queue.silent_since >= STALLED
end

---@param pool holt.SendPool
local function leave_out_absent(pool)
  if pool.bytes < pool.bytes_max or pool:clock() < pool.next_scan_at then
    return
  end
  for _, queue in ipairs(pool:select(function(queue) return queue:is_marked("absent") and is_silent(queue) end)) do
    queue.bytes_max = 0
    queue.failed_at = core.now()
    core.node_stall_calls(pool.node, queue.subject)
    core.node_take_answers(pool.node)
    if pool.bytes < pool.bytes_max then
      return
    end
  end
  pool.next_scan_at = pool:clock() + POLL / 2
end

---@param pool holt.SendPool
local function restore_limit(pool)
  while pool.bytes >= pool.limit do
    core.sleep(STALLED)
  end
  pool.bytes_max = pool.limit
end

-- Make room in the pool for a waiter. The roll call lasts while further nodes answer, since they may share a slow link.
---@param pool holt.SendPool
---@param deadline number
local function call_roll(pool, waiter, deadline)
  pool.is_calling_roll = true
  local _ <close> = defer(function() pool.is_calling_roll = false end)
  local queues = pool:select(function(queue) return queue.bytes > 0 end)
  local replies_before = {}
  for _, queue in ipairs(queues) do
    replies_before[queue] = queue.replies
    core.node_post(pool.node, { queue.subject }, ROLL_TIMEOUT, function(_, is_heard)
      queue.replies = queue.replies + (is_heard == nil and 0 or 1)
    end, nil, send_queue.ROLL_REQUEST)
  end
  local polls = 0
  while queues[1] and polls < ROLL_POLLS do
    waiter:wait(math.min(deadline, core.now() + STALLED / ROLL_POLLS))
    if not waiter.queue or core.now() >= deadline then
      return
    end
    local absent = lists.filter(queues, function(queue) return queue.bytes > 0 and queue.replies == replies_before[queue] end)
    polls = #absent < #queues and 0 or polls + 1
    queues = absent
  end
  for _, queue in ipairs(queues) do
    queue:mark_until_reply("absent")
  end
  pool.next_scan_at = 0
  leave_out_absent(pool)
  if waiter.queue and pool.bytes >= pool.bytes_max then
    pool.bytes_max = pool.bytes + pool.limit
    waiter.receiver.send_queue:wake_waiters()
    core.go_quiet(restore_limit, pool)
  end
end

---The waiters of one request, one for each node without room. Closing it removes those that still wait from their queues.
---@class holt.RoomWait
local Wait = {}
Wait.__index = Wait

function Wait:__close()
  for _, waiter in ipairs(self) do
    if waiter.queue then
      waiter.queue:remove(waiter)
      missed.note(waiter.request.emitter, waiter.receiver.send_queue)
      waiter.receiver.send_queue:admit()
    end
  end
end

---Queue a request at nodes that have no room for it.
---@param receivers holt.Receiver[]
---@param request holt.EmitterRequest
---@return holt.RoomWait
function M.queue(receivers, request)
  local wait = setmetatable({}, Wait)
  local deadline = core.now() + request.emitter.timeout
  request.has_waiters = true
  for i, receiver in ipairs(receivers) do
    local queue = receiver.send_queue ---@cast queue -nil
    queue:flush()
    wait[i] = queue.waiters:push({ receiver = receiver, request = request, deadline = deadline })
    queue:admit()
  end
  return wait
end

---Send a request behind the open batches of its receivers.
---@type fun(receivers: holt.Receiver[], request: holt.EmitterRequest): holt.RoomWait|nil
function M.send(receivers, request)
  local ready, full, is_idle = send_queue.partition(receivers, request.size)
  for i = 1, is_idle and 0 or #ready do
    ready[i].send_queue:flush()
  end
  if ready[1] then
    send_queue.send(ready, request, request.emitter.timeout)
  end
  return full and M.queue(full, request)
end

---@param queue holt.SendQueue
---@return holt.Error
local function refusal(queue)
  local text = "%d bytes are on their way already%s; this was not sent"
  if queue.has_turn then
    return errors.new("buffer_full", text:format(queue.pool.bytes, ", to all nodes together"), { may_have_run = false })
  elseif is_silent(queue) then
    return errors.new("stalled", text:format(queue.bytes, ", and none of them was answered for a second"), { may_have_run = false })
  end
  return errors.new("buffer_full", text:format(queue.bytes, ""), { may_have_run = false })
end

---Wait until the request is sent to each node, or refused.
---@param on_refusal fun(to: holt.Receiver, err: holt.Error) buffer_full, stalled
---@param caller_deadline? number It ends the wait before the handle's timeout.
function Wait:await(on_refusal, caller_deadline)
  local deadline = math.min(self[1].deadline, caller_deadline or math.huge)
  local is_notify = self[1].request.count > 0
  local pool = self[1].receiver.send_queue.pool
  local roll_at = core.now() + POLL
  local _ <close> = pool:run_clock()
  for _, waiter in ipairs(self) do
    local queue = waiter.receiver.send_queue
    while waiter.queue do
      leave_out_absent(pool)
      local is_given_up = is_notify and not queue.has_turn and is_silent(queue)
      if not waiter.queue then
        break
      elseif core.now() >= deadline or is_given_up then
        waiter.queue:remove(waiter)
        missed.note(waiter.request.emitter, queue)
        on_refusal(waiter.receiver, refusal(queue))
        queue:admit()
      elseif queue.has_turn and core.now() >= roll_at and not pool.is_calling_roll then
        call_roll(pool, waiter, deadline)
      else
        waiter:wait(math.min(deadline, core.now() + POLL))
      end
    end
  end
end

return M
