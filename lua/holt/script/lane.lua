--- The calls of listeners that take turns, in the order in which they have begun. Each is a task of its own, so a stop or a reload
-- sees the waiting ones as work. The bound of their emitter limits how many wait.
--
-- A waiting call runs directly after the one before it. With a turn of the loop for each, a backlog could grow although no listener waits.
-- @module holt.script.lane
local core = require("holt.core")
local invoke = require("holt.script.invoke")
local scope = require("holt.script.scope")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local HOLD_UP_MAX = 5 -- seconds; runtime/scripting/dispatch/inbox.c has the same limit for subscribers

local NO_CALL = {}
local all = setmetatable({}, { __mode = "k" }) ---@type table<holt.Lane, true>

---Closing it ends the turn of one call.
---@class holt.Lane
---@field package concurrency integer
---@field package free integer How many more calls may run.
---@field package waiters holt.WaitQueue Each has a `turn`, which is a gate.
---@field package latest holt.Spawned|table The call that has got its turn last.
---@field package held_since? number From this time on, that call has held up a later one.
---@field package is_reported? boolean That has lasted too long.
---@field package early_ends? table<holt.TaskContext, true> The calls that have ended their turns by `end_turn`.
---@field package on_hold_up fun(f: function, seconds: number)
local Lane = {}

---@param self holt.Lane
local function pass_turn(self)
  local waiter = assert(self.waiters.first)
  self.waiters:remove(waiter)
  self.held_since = core.now()
  waiter.turn:open()
  if self.is_reported then -- The others wait without a timer, and need one for the next call.
    self.is_reported = false
    local other = self.waiters.first
    while other do
      core.gate_wake(other.turn)
      other = other.after
    end
  end
end

function Lane:__close()
  if self.early_ends and self.early_ends[scope.context()] then
    return
  elseif self.waiters.first then
    return pass_turn(self)
  end
  self.free = self.free + 1
  if self.free == self.concurrency and not self.latest.is_canceled then
    self.latest = NO_CALL -- The call would keep the function of a removed listener alive.
  end
end

-- A canceled call leaves the queue, or passes on the turn that it has just got.
local Wait = {}

function Wait:__close()
  local lane = self.lane
  self.listener.waiting = self.listener.waiting - 1
  if self.waiter.queue then
    lane.waiters:remove(self.waiter)
  elseif not self.has_turn then
    Lane.__close(lane)
  end
end

---@param lane holt.Lane
---@param listener table
local function await_turn(lane, listener)
  if lane.waiters.count == 0 then
    lane.held_since = core.now()
    lane.is_reported = false
  end
  local waiter = lane.waiters:push({ turn = core.gate() })
  local wait <close> = setmetatable({ lane = lane, listener = listener, waiter = waiter }, Wait)
  listener.waiting = listener.waiting + 1
  listener.is_due = listener.is_once
  while waiter.queue do
    local left = lane.held_since + HOLD_UP_MAX - core.now()
    if listener.is_patient or lane.is_reported then
      core.wait_first(waiter.turn)
    elseif left <= 0 then
      lane.is_reported = true
      lane.on_hold_up(lane.latest.f, HOLD_UP_MAX)
    else
      core.wait_first(waiter.turn, left)
    end
  end
  listener.is_due = nil
  wait.has_turn = true
end

---@param concurrency integer
---@param on_hold_up fun(f: function, seconds: number) A call of `f` has held up a later call for that long. It must not wait.
---@return holt.Lane
function M.new(concurrency, on_hold_up)
  local lane = { concurrency = concurrency, free = concurrency, waiters = wait_queue.new(), latest = NO_CALL, on_hold_up = on_hold_up }
  setmetatable(lane, Lane)
  all[lane] = true
  return lane
end

---Make a listener's calls take turns in the lane. This sets its `call`, and counts the calls that wait in its `waiting`.
---@param lane holt.Lane
---@param listener table If it `is_patient`, its calls do not report that they are held up.
function M.join(lane, listener)
  listener.waiting = 0
  function listener.call(...)
    local own = scope.context() --[[@as holt.Spawned]]
    if lane.free > 0 then
      lane.free = lane.free - 1
    else
      own.is_late = lane.latest.is_late -- A stop waits until the lane is empty, also for the events that the bound has held back.
      await_turn(lane, listener)
    end
    local _ <close> = lane
    local is_cut = own.is_canceled or lane.latest.is_canceled -- No call follows one that a stop has canceled.
    if not listener.is_off and not is_cut then
      lane.latest = own
      invoke.call(...)
    end
  end
end

---If the running task is a listener or subscriber of this node, let the later calls run. It is about to end the process, or to wait for
---the node's close, which waits for those calls.
---@param node holt.Node
function M.end_turn(node)
  for _, inbox in pairs(node.inboxes or {}) do
    core.inbox_end_turn(inbox.box)
  end
  local own = scope.context()
  if not (own and own.group and own.group.node == node) then
    return
  end
  for lane in pairs(all) do
    if lane.latest == own then
      Lane.__close(lane) -- It does nothing the second time.
      lane.early_ends = lane.early_ends or {}
      lane.early_ends[own] = true
    end
  end
end

return M
