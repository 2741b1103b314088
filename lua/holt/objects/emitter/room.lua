--- A sender waits for room in the outboxes of several nodes at once. Each of them gets the event as soon as it has room.
--
-- - A node is *silent* when senders have waited for a second, in all, since it last answered. So silent nodes share one wait.
-- - `notify` does not wait for a silent node.
-- - While all outboxes together are full, the silent node that holds most is *left out*: its calls end with `stalled`, and it gets one
--   call at a time until it answers.
-- @module holt.objects.emitter.room
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local outbox = require("holt.objects.emitter.outbox")

local M = {}

local STALLED, TOTAL_BYTES_MAX = outbox.STALLED, outbox.TOTAL_BYTES_MAX
local POLL = 0.25 -- seconds; a node falls silent without any notice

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
  for _, box in pairs(node.emitter_outboxes or {}) do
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
local function leave_out_silent(node, pool)
  if pool.bytes < TOTAL_BYTES_MAX or outbox.clock(pool) < pool.look_at then
    return
  end
  for _, box in ipairs(select_boxes(node, is_silent)) do
    box.bytes_max, box.failed_at = 0, core.now()
    core.node_stall_calls(node, box.subject)
    core.node_take_answers(node)
    if pool.bytes < TOTAL_BYTES_MAX then
      return
    end
  end
  pool.look_at = outbox.clock(pool) + POLL / 2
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

---@param box holt.EmitterOutbox
---@return holt.Error
local function refusal(box)
  local text = "%d bytes are on their way already%s; this was not sent"
  if is_silent(box) then
    return errors.new("stalled", text:format(box.bytes, ", and none of them was answered for a second"), { may_have_run = false })
  elseif box.pool.bytes >= TOTAL_BYTES_MAX then
    return errors.new("buffer_full", text:format(box.pool.bytes, ", to all nodes together"), { may_have_run = false })
  end
  return errors.new("buffer_full", text:format(box.bytes, ""), { may_have_run = false })
end

---Wait until the request is sent to each node, or refused.
---@param on_refusal fun(to: string, err: holt.Error) buffer_full, stalled
function Wait:await(on_refusal)
  local request = self[1].request
  local node, is_hasty = request.emitter.node, not request.on_reply
  local pool = assert(node.emitter_pool)
  count_waiting(pool, 1)
  local _ <close> = defer(function() count_waiting(pool, -1) end)
  for _, waiter in ipairs(self) do
    local box = waiter.receiver.outbox
    while waiter.queue do
      leave_out_silent(node, pool)
      if not waiter.queue then
        break
      elseif core.now() >= waiter.deadline or is_hasty and is_silent(box) then
        waiter.queue:remove(waiter)
        on_refusal(waiter.receiver.name, refusal(box))
        box:admit()
      else
        waiter:wait(math.min(waiter.deadline, core.now() + POLL))
      end
    end
  end
end

---Wait until no event is held back by a probe. A probe that takes more than a second is skipped.
---@param node holt.Node
---@param timeout number
function M.await_probes(node, timeout)
  local deadline = core.now() + math.min(timeout, STALLED)
  for _, box in ipairs(select_boxes(node, function(box) return box.probe and (box.backlog.first or box.batch) end)) do
    box:await_probe(deadline)
  end
end

return M
