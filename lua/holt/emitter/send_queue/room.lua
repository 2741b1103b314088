--- A sender waits for room in the outboxes of several nodes at once. Each of them gets the event as soon as it has room.
--
-- - A node is *silent* when senders have waited for a second, in all, since it last answered. So silent nodes share one wait.
-- - `notify` does not wait for a silent node.
-- - All outboxes together stay full: a *roll call* tells the nodes that are absent from those whose subscribers are slow.
-- - The absent node that holds most is then *left out*: its calls end with `stalled`, and it gets one call at a time until it answers.
-- - That makes no room: the limit rises for a while, so that nodes which answer lose nothing.
-- @module holt.emitter.send_queue.room
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local outbox = require("holt.emitter.send_queue")

local M = {}

local STALLED = outbox.STALLED
local POLL = 0.25 -- seconds; a node falls silent without any notice
local ROLL_POLLS, ROLL_TIMEOUT = 20, 5 -- polls in a second without an answer; seconds

---@param box holt.EmitterOutbox
---@return boolean
local function is_silent(box)
  return box.bytes > 0 and outbox.clock(box.pool) - box.heard >= STALLED
end

---The outboxes that `is_meant` accepts, the fullest first.
---@param node holt.Node
---@param is_meant fun(box: holt.EmitterOutbox): any
---@return holt.EmitterOutbox[]
local function select_boxes(node, is_meant)
  local boxes = {}
  for _, box in pairs(node._emitter_outboxes or {}) do
    if is_meant(box) then
      table.insert(boxes, box)
    end
  end
  table.sort(boxes, function(a, b)
    if a.bytes == b.bytes then
      return a.subject < b.subject
    end
    return a.bytes > b.bytes
  end)
  return boxes
end

---@param node holt.Node
---@param pool holt.OutboxPool
local function leave_out_absent(node, pool)
  if pool.bytes < pool.bytes_max or outbox.clock(pool) < pool.look_at then
    return
  end
  for _, box in ipairs(select_boxes(node, function(box) return box.absent_at == box.answers and is_silent(box) end)) do
    box.bytes_max, box.failed_at = 0, core.now()
    core.node_stall_calls(node, box.subject)
    core.node_take_answers(node)
    if pool.bytes < pool.bytes_max then
      return
    end
  end
  pool.look_at = outbox.clock(pool) + POLL / 2
end

---@param pool holt.OutboxPool
local function restore_limit(pool)
  while pool.bytes >= pool.limit do
    core.sleep(STALLED)
  end
  pool.bytes_max = pool.limit
end

-- Make room in the pool for a waiter. The roll call lasts while further nodes answer, since they may share a slow link.
---@param node holt.Node
---@param pool holt.OutboxPool
---@param deadline number
local function call_roll(node, pool, waiter, deadline)
  pool.is_calling_roll = true
  local _ <close> = defer(function() pool.is_calling_roll = false end)
  local boxes, answers = select_boxes(node, function(box) return box.bytes > 0 end), {}
  for _, box in ipairs(boxes) do
    answers[box] = box.answers
    core.node_post(node, { box.subject }, ROLL_TIMEOUT, function(_, is_heard)
      box.answers = box.answers + (is_heard == nil and 0 or 1)
    end, nil, outbox.ROLL_REQUEST)
  end
  local polls = 0
  while boxes[1] and polls < ROLL_POLLS do
    waiter:wait(math.min(deadline, core.now() + STALLED / ROLL_POLLS))
    if not waiter.queue or core.now() >= deadline then
      return
    end
    local absent = lists.filter(boxes, function(box) return box.bytes > 0 and box.answers == answers[box] end)
    boxes, polls = absent, #absent < #boxes and 0 or polls + 1
  end
  for _, box in ipairs(boxes) do
    box.absent_at = box.answers
  end
  pool.look_at = 0
  leave_out_absent(node, pool)
  if waiter.queue and pool.bytes >= pool.bytes_max then
    pool.bytes_max = pool.bytes + pool.limit
    waiter.receiver.outbox:wake_waiters()
    core.go_quiet(restore_limit, pool)
  end
end

---The waiters of one request. Closing it takes those that are left out of their queues.
---@class holt.RoomWait
local Wait = {}
Wait.__index = Wait

function Wait:__close()
  for _, waiter in ipairs(self) do
    if waiter.queue then
      waiter.queue:remove(waiter)
      waiter.receiver.outbox:admit()
    end
  end
end

---Queue a request at nodes that have no room for it.
---@param receivers holt.Receiver[]
---@param request holt.EmitterRequest
---@return holt.RoomWait
function M.queue(receivers, request)
  local wait, deadline = setmetatable({}, Wait), core.now() + request.emitter.timeout
  request.has_waiters = true
  for i, receiver in ipairs(receivers) do
    local box = receiver.outbox ---@cast box -nil
    if box.batch then
      box.batch:flush()
    end
    wait[i] = box.waiters:push({ receiver = receiver, request = request, deadline = deadline })
    box:admit()
  end
  return wait
end

---@param pool holt.OutboxPool
---@param change integer
local function count_waiting(pool, change)
  pool.clock, pool.since, pool.waiting = outbox.clock(pool), core.now(), pool.waiting + change
end

---The pool's clock runs until the result is closed.
---@param pool holt.OutboxPool
function M.run_clock(pool)
  count_waiting(pool, 1)
  return defer(function() count_waiting(pool, -1) end)
end

---@param box holt.EmitterOutbox
---@return holt.Error
local function refusal(box)
  local text = "%d bytes are on their way already%s; this was not sent"
  if box.has_turn then
    return errors.new("buffer_full", text:format(box.pool.bytes, ", to all nodes together"), { may_have_run = false })
  elseif is_silent(box) then
    return errors.new("stalled", text:format(box.bytes, ", and none of them was answered for a second"), { may_have_run = false })
  end
  return errors.new("buffer_full", text:format(box.bytes, ""), { may_have_run = false })
end

---Wait until the request is sent to each node, or refused.
---@param on_refusal fun(to: string, err: holt.Error) buffer_full, stalled
---@param caller_deadline? number It ends the wait before the handle's timeout.
function Wait:await(on_refusal, caller_deadline)
  local deadline = math.min(self[1].deadline, caller_deadline or math.huge)
  local request = self[1].request
  local node, is_hasty = request.emitter.node, not request.on_reply
  local pool, roll_at = assert(node._emitter_pool), core.now() + POLL
  local _ <close> = M.run_clock(pool)
  for _, waiter in ipairs(self) do
    local box = waiter.receiver.outbox
    while waiter.queue do
      leave_out_absent(node, pool)
      local is_given_up = is_hasty and not box.has_turn and is_silent(box)
      if not waiter.queue then
        break
      elseif core.now() >= deadline or is_given_up then
        waiter.queue:remove(waiter)
        on_refusal(waiter.receiver.name, refusal(box))
        box:admit()
      elseif box.has_turn and core.now() >= roll_at and not pool.is_calling_roll then
        call_roll(node, pool, waiter, deadline)
      else
        waiter:wait(math.min(deadline, core.now() + POLL))
      end
    end
  end
end

---The outboxes in which events wait behind a probe.
---@param node holt.Node
---@return holt.EmitterOutbox[]
function M.held_back(node)
  return select_boxes(node, function(box) return box.probe and (box.backlog.first or box.batch) end)
end

---Wait until no event is held back by a probe. A probe that takes more than a second is skipped.
---@param node holt.Node
---@param timeout number
function M.await_probes(node, timeout)
  local deadline = core.now() + math.min(timeout, STALLED)
  for _, box in ipairs(M.held_back(node)) do
    box.progress:wait_until(function() return not box.probe end, deadline)
    box:skip_probe()
  end
end

return M
