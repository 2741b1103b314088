--- How the tasks of a member's handle wait for items of its queue: at holt.jobs.dispatcher. holt.jobs.backend.client_waits has the same
-- methods for a client.
-- @module holt.jobs.backend.member_waits
local core = require("holt.core")
local dispatchers = require("holt.jobs.dispatcher")
local defer = require("holt.util.defer")

local M = {}

local SPARES_MAX = 128

---The permission to ask the cluster once. A report ends the turn, and so does closing it.
---@class holt.Turn
---@field package waits holt.MemberWaits
---@field package dispatcher holt.Dispatcher|false False once the turn has ended, and if the queue had no dispatcher.
---@field package covered integer The items that it covers.
local Turn = {}
Turn.__index = Turn

---Begin this turn, if the task need not wait for it.
---@return boolean has_begun
function Turn:try()
  local waits = self.waits
  local dispatcher = waits.dispatcher
  if not dispatcher then
    return false
  end
  local verdict, covered = dispatcher:try(waits.queue[1], waits.rate, 1)
  if verdict ~= "turn" then
    return false
  end
  self.dispatcher, self.covered = dispatcher, covered --[[@as integer]]
  return true
end

---@param outcome holt.ReserveOutcome|"unused"
---@param taken integer How many items the task has got.
---@param retry_after? number
function Turn:report(outcome, taken, retry_after)
  local dispatcher = self.dispatcher
  if dispatcher then
    self.dispatcher = false
    dispatcher:end_turn(self.waits.rate, self.covered, outcome, taken, retry_after)
  end
end

function Turn:__close()
  if self.dispatcher then
    self:report("unused", 0)
  end
end

---@param waits holt.MemberWaits
---@param dispatcher holt.Dispatcher|false
---@param covered integer?
---@return holt.Turn
local function new_turn(waits, dispatcher, covered)
  return setmetatable({ waits = waits, dispatcher = dispatcher, covered = covered }, Turn)
end

---@class holt.MemberWaits
---@field dispatcher? holt.Dispatcher From the first wait on, until `leave`.
---@field is_rarely_used? boolean It matters only at a client.
---@field package queue holt.Queue
---@field package rate integer
---@field package is_pop boolean
---@field package spares table[] Waiters that were woken, to be used again.
---@field package leaving holt.Guard Closing it counts one waiting task less.
local Waits = {}
Waits.__index = Waits

---@param self holt.MemberWaits
---@return holt.Dispatcher
local function open(self)
  local dispatcher = dispatchers.open(self.queue.node, self.queue.name, self.is_pop)
  self.dispatcher = dispatcher
  self.leaving = defer(function()
    dispatcher.idle = dispatcher.idle - 1
  end)
  return dispatcher
end

---A turn that has not begun. A worker tries it after each job.
---@return holt.Turn
function Waits:new_turn()
  return new_turn(self, false, 0)
end

---A turn that needs no wait: the member sees an item, and no pause, rate or older waiter stands against it.
---@param wanted integer The most items that the task takes.
---@return holt.Turn|nil
function Waits:try(wanted)
  local queue = self.queue
  if self.dispatcher or dispatchers.find(queue.node, queue.name, self.is_pop) then
    local dispatcher = self.dispatcher or open(self)
    local verdict, covered = dispatcher:try(queue[1], self.rate, wanted)
    return verdict == "turn" and new_turn(self, dispatcher, covered) or nil
  end
  -- No task waits at this member. A dispatcher for this one turn would cost more than its command.
  local state, supply, stored_rate = core.queue_supply(queue[1], self.is_pop)
  local is_paced = (stored_rate or self.rate) > 0
  if state == "open" and supply > 0 and not is_paced then
    return new_turn(self, false, 0)
  end
end

---Wait for a turn. There is none at the deadline, once the handle is closed, or when `is_over`.
---@param deadline number
---@param is_over? fun(): boolean
---@param wanted integer The most items that the task takes.
---@param is_eager? boolean The task does not wait for an item to be seen.
---@return holt.Turn|nil
function Waits:wait(deadline, is_over, wanted, is_eager)
  local queue = self.queue
  if queue.closed then
    return nil
  end
  local turn = is_eager and not self.dispatcher and self:try(wanted)
  if turn then
    return turn
  end
  local dispatcher = self.dispatcher or open(self)
  local verdict, covered = dispatcher:try(queue[1], self.rate, wanted, is_eager)
  if verdict == "turn" then
    return new_turn(self, dispatcher, covered)
  end

  local waiter <close> = dispatcher.waiters:push(table.remove(self.spares) or { party = "own", rate = self.rate, handle = queue })
  waiter.wanted, waiter.is_over, waiter.result = wanted, is_over, nil
  dispatcher.idle = dispatcher.idle + 1
  local _ <close> = self.leaving
  if verdict == "queued" then
    dispatcher:dispatch()
  end
  covered = waiter:wait(deadline < math.huge and deadline or nil)
  if not covered then
    return nil
  elseif queue.closed or (is_over and is_over()) then
    dispatcher:end_turn(self.rate, covered, "unused", 0)
    return nil
  end
  if #self.spares < SPARES_MAX then
    waiter.is_over = nil -- It would keep closed workers alive.
    self.spares[#self.spares + 1] = waiter
  end
  return new_turn(self, dispatcher, covered)
end

---Whether a task whose wait is over should ask a last time. At a member only the log can tell.
---@type fun(self: holt.MemberWaits, timeout?: number): boolean|nil, holt.Error?
function Waits.may_have_item()
  return true
end

---Wake the tasks whose wait is over, by `is_over` or because the handle is closed.
function Waits:wake_all()
  local dispatcher, queue = self.dispatcher, self.queue
  if not dispatcher then
    return
  end
  dispatcher.waiters:wake_all(nil, nil, function(waiter)
    if waiter.handle ~= queue then
      return false
    end
    return queue.closed or (waiter.is_over and waiter.is_over())
  end)
  if queue.closed then
    self:leave()
  end
end

---Release the dispatcher, and so stop following the queue until the next wait. No task of the handle waits.
function Waits:leave()
  local dispatcher = self.dispatcher
  if dispatcher then
    self.dispatcher = nil
    dispatcher:release()
  end
end

---@param queue holt.Queue
---@param rate? integer Jobs in a thousand seconds, unless the queue has stored options; 0: no limit; nil: the tasks call `pop`.
---@return holt.MemberWaits
function M.new(queue, rate)
  return setmetatable({ queue = queue, rate = rate or 0, is_pop = rate == nil, spares = {} }, Waits)
end

return M
