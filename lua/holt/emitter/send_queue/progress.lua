--- `notify` keeps pace with many receivers. A payload is held once, but links carry a copy for each node, and an event's timeout runs
--- while it waits behind them. So after each STEP_BYTES of copies the sender waits while most nodes lag.
--- A few slow or silent nodes never hold it up: the limits of their outboxes bound them.
--
-- It is a safe default, because a program can notice the wait. The wait comes after the event has gone, so it changes no order.
-- The nodes may share a slow link: they count as silent only when none of them answers, and are then not waited for until they answer.
-- @module holt.emitter.send_queue.progress
local core = require("holt.core")
local lists = require("holt.util.lists")
local outbox = require("holt.emitter.send_queue")
local room = require("holt.emitter.send_queue.room")
local safe_defaults = require("holt.util.safe_defaults")

local M = {}

local STEP_BYTES = 4 * 1024 * 1024
local POLLS = 20 -- in a second without an answer; a sender that was held up reads its answers before it gives up

-- The node that owes least is likely to answer soon, while a silent one owes most. Among equals, the last was sent to last.
---@param boxes holt.EmitterOutbox[]
---@return holt.EmitterOutbox emptiest
---@return integer answers Of all.
local function survey(boxes)
  local emptiest, answers = boxes[1], 0
  for _, box in ipairs(boxes) do
    emptiest, answers = box.bytes <= emptiest.bytes and box or emptiest, answers + box.answers
  end
  return emptiest, answers
end

---Count the copies of an event that has gone to these nodes, and wait if that is due.
---@param emitter holt.SharedEmitter
---@param receivers holt.Receiver[]
---@param size integer
function M.pace(emitter, receivers, size)
  local pool = emitter.node._emitter_pool ---@cast pool -nil
  pool.unpaced = pool.unpaced + size * #receivers
  if pool.unpaced < STEP_BYTES or not core.can_wait() then
    return
  elseif not safe_defaults.is_on("notify_keeps_pace", emitter.node) then
    pool.unpaced = 0
    return
  end
  local boxes, posted = {}, {}
  for _, receiver in ipairs(receivers) do
    local box = receiver.outbox
    if box and box.batch then
      box.batch:flush()
    end
    if box and box.lagged_at ~= box.answers then
      boxes[#boxes + 1], posted[box] = box, box.posted
    end
  end
  local deadline, polls = core.now() + emitter.timeout, 0
  local _ <close> = room.run_clock(pool)
  while polls < POLLS and core.now() < deadline do
    boxes = lists.filter(boxes, function(box) return box.settled < posted[box] and box.bytes > STEP_BYTES // #receivers end)
    if #boxes <= #receivers // 2 then
      boxes = {}
      break
    end
    local emptiest, answers = survey(boxes)
    emptiest.progress:wait(math.min(deadline, core.now() + outbox.STALLED / POLLS))
    polls = select(2, survey(boxes)) == answers and polls + 1 or 0
  end
  for _, box in ipairs(boxes) do
    box.lagged_at = box.answers
  end
  pool.unpaced = 0
end

return M
