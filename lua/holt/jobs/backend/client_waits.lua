--- How the tasks of a client's handle wait for items of its queue: the dispatcher of its member (holt.jobs.dispatcher) gives them turns.
--
-- - One question to the member stands for all waiting tasks. Its reply is a grant of turns, for those that have waited longest.
-- - The number of waiting tasks has changed: the question is asked anew within RECOUNT, because the member counts idle workers by it.
-- - The last turn of a grant has ended: the member is told, and gives what is left to other clients.
-- - The last claim got an item, and the queue has no rate: the next task claims without a grant.
-- - A job came while Lua computed: the handle asks for one turn at a time, and for one more with each job.
-- - The member refuses the question: each task gets a turn after a pause, and its claim says what is wrong.
-- @module holt.jobs.backend.client_waits
local ask = require("holt.backend.client.ask")
local core = require("holt.core")
local defer = require("holt.util.defer")
local health = require("holt.cluster.health")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local RECOUNT = 1 -- seconds
local PAUSE = 0.2 -- seconds after a refusal
local DELAY_MAX = 0.1 -- seconds from a grant to its last turn
local POP = -1 -- in place of a rate: the tasks call `pop`

local is_unfit = health.is_unfit

local serial = 0

---@class holt.ClientWaits
---@field is_rarely_used boolean The client opens its session with its first claim, and not when it begins to wait.
---@field package queue holt.Queue
---@field package rate integer
---@field package waiters holt.WaitQueue
---@field package is_busy boolean
---@field package window number The most turns of one grant.
---@field package asking? holt.Asking The open question.
local Waits = {}
Waits.__index = Waits

---@alias holt.Asking { task: holt.Task, id?: integer, count?: integer, recount?: holt.Task }

---@class holt.Grant
---@field package id integer
---@field package left integer The turns that have not ended.
---@field package retry_after? number 0 until a claim says more; nil: it has got an item.

---The permission to ask the cluster once. Closing it ends the turn.
---@class holt.ClientTurn
---@field package waits holt.ClientWaits
---@field package grant holt.Grant|false
---@field package delay? number Seconds from the grant to this turn.
local Turn = {}
Turn.__index = Turn

---@param self holt.ClientWaits
---@return boolean
local function has_rate(self)
  return self.rate ~= POP and self.queue.policy.interval > 0
end

---@param self holt.ClientWaits
---@param id integer
---@param retry_after? number
local function tell_finished(self, id, retry_after)
  ask.notify(self.queue.node, "queues.finish", self.queue.name, self.rate, id, retry_after)
end

---Begin this turn, if the task need not wait for it.
---@return boolean has_begun
function Turn:try()
  local waits = self.waits
  return waits.is_busy and not is_unfit(waits.queue.node)
end

---@param outcome holt.ReserveOutcome
---@param retry_after? number
function Turn:report(outcome, _, retry_after)
  local waits = self.waits
  if outcome == "leased" then
    waits.is_busy, waits.window = not has_rate(waits), waits.window + 1
  elseif outcome == "recalled" then
    waits.is_busy, waits.window = false, 1
  else
    waits.is_busy = false
  end
  if self.grant and (outcome == "leased" or outcome == "throttled") then
    self.grant.retry_after = retry_after
  end
end

function Turn:__close()
  local grant = self.grant
  if grant then
    grant.left = grant.left - 1
    if grant.left == 0 then
      tell_finished(self.waits, grant.id, grant.retry_after)
    end
  end
end

---@param self holt.ClientWaits
---@param asking holt.Asking
local function ask_for_turns(self, asking)
  local node = self.queue.node
  if not self.is_rarely_used then -- or each job that meets a fresh client would wait for a session
    core.cluster_wait(node, "session", PAUSE)
  end
  while self.asking == asking and self.waiters.first do
    serial = serial + 1
    asking.id, asking.count = serial, self.waiters.count
    local wanted = math.min(self.waiters.count, self.window)
    local count, err, interval = ask.wait(node, math.huge, "queues.wait", self.queue.name, self.rate, asking.id, wanted, asking.count)
    if (count or 0) == 0 and not (err and err.code == "timeout") then
      core.sleep(PAUSE)
      count = self.waiters.count
    end
    if not interval then -- The request has failed.
      interval = has_rate(self) and self.queue.policy.interval or 0
    end
    local grant = { id = asking.id, left = math.min(count or 0, self.waiters.count), retry_after = 0 }
    for i = 0, grant.left - 1 do
      local turn = { waits = self, grant = grant, delay = math.min(i * interval, DELAY_MAX) }
      self.waiters:wake(self.waiters.first, setmetatable(turn, Turn))
    end
  end
  if self.asking == asking then
    self.asking = nil
  end
end

---@param self holt.ClientWaits
local function begin_asking(self)
  self.asking = {}
  self.asking.task = core.go_quiet(ask_for_turns, self, self.asking)
end

---@param self holt.ClientWaits
---@param asking holt.Asking
local function withdraw(self, asking)
  self.asking = nil
  asking.task:cancel()
  if asking.recount then
    asking.recount:cancel()
  end
  if asking.id then -- a grant may be on its way
    tell_finished(self, asking.id, 0)
  end
end

---@param self holt.ClientWaits
---@param asking holt.Asking
local function recount(self, asking)
  core.sleep(RECOUNT)
  asking.recount = nil
  if self.asking == asking and asking.count ~= self.waiters.count then
    withdraw(self, asking)
    begin_asking(self)
  end
end

-- A task begins or ends to wait beside others.
---@param self holt.ClientWaits
---@param asking holt.Asking
local function recount_soon(self, asking)
  if asking.count and not asking.recount and self.rate ~= POP then
    asking.recount = core.go_quiet(recount, self, asking)
  end
end

-- Withdraw the question once no task waits.
---@param self holt.ClientWaits
local function leave(self)
  if self.asking then
    (self.waiters.first and recount_soon or withdraw)(self, self.asking)
  end
end

---A turn that has not begun. A worker tries it after each job.
---@return holt.ClientTurn
function Waits:new_turn()
  return setmetatable({ waits = self, grant = false }, Turn)
end

---Wake the tasks whose wait is over.
function Waits:wake_all()
  self.waiters:wake_all(nil, nil, function(waiter)
    return self.queue.closed or waiter.is_over and waiter.is_over()
  end)
end

---@param self holt.ClientWaits
---@param deadline number
---@param is_over? fun(): boolean
---@return holt.ClientTurn|nil
local function await_grant(self, deadline, is_over)
  local _ <close> = defer(leave, self)
  if self.asking then
    recount_soon(self, self.asking)
  else
    begin_asking(self)
  end
  return (self.waiters:wait(deadline, { is_over = is_over }))
end

---A turn that needs no wait. A client does not see the items, so only a rate stands against it.
---@return holt.ClientTurn|nil
function Waits:try(_)
  if not has_rate(self) and not is_unfit(self.queue.node) then
    return self:new_turn()
  end
end

---Wait for a turn. There is none at the deadline, once the handle is closed, or when `is_over`.
---@param deadline number
---@param is_over? fun(): boolean
---@param is_eager? boolean The task asks the cluster before it asks its member, unless the queue has a rate.
---@return holt.ClientTurn|nil
function Waits:wait(deadline, is_over, _, is_eager)
  local queue = self.queue
  if queue.closed then
    return nil
  end
  local needs_no_grant = self.is_busy or (is_eager and not has_rate(self))
  if needs_no_grant and not is_unfit(queue.node) then
    return self:new_turn()
  end
  local turn = await_grant(self, deadline, is_over)
  if not turn then
    return nil
  end
  local if_unused <close> = defer(Turn.__close, turn)
  if turn.delay > 0 then
    core.sleep(turn.delay)
  end
  if queue.closed or (is_over and is_over()) then
    return nil
  end
  if_unused:dismiss()
  return turn
end

---Whether a task whose wait is over should ask a last time. So a wait that ends at an empty queue adds nothing to the log.
---@param timeout? number
---@return boolean|nil
---@return holt.Error? err
function Waits:may_have_item(timeout)
  local queue = self.queue
  local ok, err = core.cluster_wait(queue.node, "barrier", timeout or core.cap_timeout(queue.timeout))
  if not ok then
    return nil, err
  end
  local size, _, _, available = core.object_size(queue[1])
  return (self.rate ~= POP and available or size) ~= 0
end

---@param queue holt.Queue
---@param rate? integer Jobs in a thousand seconds, unless the queue has stored options; 0: no limit; nil: the tasks call `pop`.
---@return holt.ClientWaits
function M.new(queue, rate)
  local waiters = wait_queue.new(nil, Turn.__close)
  return setmetatable({ queue = queue, rate = rate or POP, waiters = waiters, is_busy = false, window = math.huge,
    is_rarely_used = false }, Waits)
end

return M
