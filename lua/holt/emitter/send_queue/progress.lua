--- Waits for subscribed nodes to answer the events of `notify`. A node that was found silent is not awaited until it answers again.
-- @module holt.emitter.send_queue.progress
local core = require("holt.core")
local lists = require("holt.util.lists")
local send_queue = require("holt.emitter.send_queue")

local M = {}

local STEP_BYTES = 4 * 1024 * 1024
local POLLS = 20 -- Pacing polls this often in a second, so a sender that was held up reads its replies before it gives up.
local SILENT = 0.25 -- After this many seconds without a reply, a client's writes do not wait for a node.
local TICK = 0.001 -- Timers are no finer than this many seconds.

-- Wait at the queue that `choose` returns, until it returns none. A queue is *behind* while events from before this call are unanswered.
---@param receivers holt.Receiver[] Other nodes.
---@param choose fun(is_behind: (fun(queue: holt.SendQueue): boolean)): holt.SendQueue?, number? It also returns a deadline.
local function await_progress(receivers, choose)
  local sent = {}
  for i = 1, #receivers do
    local queue = receivers[i].send_queue ---@cast queue -nil
    queue:flush()
    sent[queue] = queue.events_sent
  end
  local function is_behind(queue) return queue.events_settled < sent[queue] end
  local queue, deadline = choose(is_behind)
  while queue do
    queue.progress:wait(deadline)
    queue, deadline = choose(is_behind)
  end
end

---Wait until each of these nodes has answered or is silent. Their silence counts from one start, so they share one wait.
---@param receivers holt.Receiver[] Other nodes.
function M.await_replies(receivers)
  local began
  local last = #receivers -- The last node tends to answer last, so the task seldom waits twice.
  await_progress(receivers, function(is_behind)
    began = began or core.now()
    for i = last, 1, -1 do
      local queue = receivers[i].send_queue ---@cast queue -nil
      if is_behind(queue) and not queue:is_marked("silent") then
        local deadline = math.max(began, queue.progress_at) + SILENT
        if deadline - core.now() >= TICK then
          last = i
          return queue, deadline
        end
        queue:mark_until_reply("silent")
      end
    end
  end)
end

-- Returns the sum of the queues' replies, and the last of the queues with the fewest bytes, whose node is likely to answer soon.
---@param queues holt.SendQueue[]
local function survey(queues)
  local replies = 0
  local emptiest = queues[1]
  for _, queue in ipairs(queues) do
    replies = replies + queue.replies
    emptiest = queue.bytes <= emptiest.bytes and queue or emptiest
  end
  return replies, emptiest
end

---Keep pace with many receivers. Links carry a copy of an event for each, and its timeout runs while it waits behind other copies.
---So after each STEP_BYTES of copies the sender waits while most nodes lag. The event has gone by then, so the wait changes no order.
---The nodes may share a slow link, so they count as silent only when none of them answers.
---@type fun(emitter: holt.SharedEmitter, others: holt.Receiver[], count: integer, size: integer)
function M.pace(emitter, others, count, size)
  local pool = emitter.node._send_pool ---@cast pool -nil
  pool.unpaced_bytes = pool.unpaced_bytes + size * count
  if pool.unpaced_bytes < STEP_BYTES or not core.can_wait() then
    return
  end
  local queues = lists.pluck(others, "send_queue")
  local lagging = lists.filter(queues, function(queue) return not queue:is_marked("lagging") end)
  local deadline = core.now() + emitter.timeout
  local silent_polls = 0
  local replies, emptiest
  local _ <close> = pool:run_clock()
  await_progress(others, function(is_behind)
    silent_polls = survey(lagging) == replies and silent_polls + 1 or 0
    if silent_polls >= POLLS or core.now() >= deadline then
      for _, queue in ipairs(lagging) do
        queue:mark_until_reply("lagging")
      end
      return
    end
    lagging = lists.filter(lagging, function(queue) return is_behind(queue) and queue.bytes > STEP_BYTES // count end)
    if #lagging > count // 2 then
      replies, emptiest = survey(lagging)
      return emptiest, math.min(deadline, core.now() + send_queue.STALLED / POLLS)
    end
  end)
  pool.unpaced_bytes = 0
end

return M
