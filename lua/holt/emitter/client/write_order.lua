--- A client's writes do not overtake the events of its earlier `notify`.
--
-- A *hold* keeps all later writes in the client. It ends when its events are sent, and each subscribed node has answered or is silent.
-- A write waits for at most half of its timeout, so that a slow subscriber does not make it fail.
-- @module holt.emitter.client.write_order
local core = require("holt.core")

local M = {}

local SILENT = 0.25 -- seconds without an answer after which writes do not wait for a node
local TICK = 0.001 -- seconds; timers are no finer than this

---@class holt.WriteHold
---@field package node holt.Node
---@field package first_write integer The number of the first write that it keeps back.
---@field package count integer Its owner, and the tasks that await answers. At 0 it has ended.
---@field package after? holt.WriteHold
local Hold = {}
Hold.__index = Hold

---@class holt.Node
---@field _first_write_hold? holt.WriteHold
---@field _last_write_hold? holt.WriteHold

---Keep back the writes that begin from now on.
---@param node holt.Node
---@return holt.WriteHold
function M.hold(node)
  local hold = setmetatable({ node = node, first_write = core.client_next_write(node), count = 1 }, Hold)
  if node._first_write_hold then
    node._last_write_hold.after = hold
  else
    node._first_write_hold = hold
    core.client_hold_writes(node, hold.first_write)
  end
  node._last_write_hold = hold
  return hold
end

---Its owner has sent the events, or their receivers have answered them.
function Hold:release()
  local node = self.node
  self.count = self.count - 1
  while node._first_write_hold and node._first_write_hold.count == 0 do
    node._first_write_hold = node._first_write_hold.after
  end
  core.client_hold_writes(node, node._first_write_hold and node._first_write_hold.first_write)
end

Hold.__close = Hold.release

-- The silence of all nodes counts from one start, so they share one wait. A silent node is not waited for until it answers again.
---@param hold holt.WriteHold
---@param receivers holt.Receiver[]
local function await_answers(hold, receivers)
  local _ <close> = hold
  local posted = {}
  for i = 1, #receivers do
    local box = receivers[i].outbox ---@cast box -nil
    if box.batch then
      box.batch:flush()
    end
    posted[i] = box.posted
  end
  local began = core.now()
  for i = #receivers, 1, -1 do -- The last node tends to answer last, so the task seldom waits twice.
    local box = receivers[i].outbox ---@cast box -nil
    while box.settled < posted[i] and box.silent_at ~= box.answers do
      local deadline = math.max(began, box.progress_at) + SILENT
      if deadline - core.now() < TICK then
        box.silent_at = box.answers
      else
        box.progress:wait(deadline)
      end
    end
  end
end

---The hold lasts until the other nodes among these have answered the events that are in their outboxes.
---@param receivers holt.Receivers
function Hold:extend(receivers)
  self.count = self.count + 1
  core.go_lasting(await_answers, self, receivers.others)
end

return M
