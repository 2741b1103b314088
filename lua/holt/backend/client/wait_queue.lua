--- The tasks of a client's handle that wait for items of its queue: holt.jobs.dispatcher without the queue's changes.
--
-- - One question to the member stands for all waiting tasks. Its reply is a grant of turns, for those that have waited longest.
-- - The number of waiting tasks has changed: the question is asked anew within RECOUNT, because the member counts idle workers by it.
-- - The last turn of a grant has ended: the member is told, and gives what is left to other clients.
-- - The last claim got an item: the next task claims without a turn.
-- - A job came while Lua computed: the line asks for one turn at a time, and for one more with each job.
-- - The member refuses the question: each task gets a turn after a pause, and its claim says what is wrong.
-- @module holt.backend.client.wait_queue
local ask = require("holt.backend.client.ask")
local core = require("holt.core")
local defer = require("holt.util.defer")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local RECOUNT = 1 -- seconds
local PAUSE = 0.2 -- seconds after a refusal
local AHEAD = 0.1 -- seconds of a rate that one grant may have

local serial = 0

---@class holt.ClientLine
---@field is_rarely_used boolean The client opens its session with its first claim, and not when it begins to wait.
---@field package queue holt.Queue
---@field package rate integer
---@field package next_slot number When the rate allows the next claim.
---@field package waiters holt.WaitQueue
---@field package is_busy boolean
---@field package width number The most turns of one grant.
---@field package asking? holt.Asking The open question.
---@field package offer? holt.Grant Of the task that has just left `wait`.
local Line = {}
Line.__index = Line

---@alias holt.Asking { task: holt.Task, id?: integer, count?: integer, recount?: holt.Task }

---Closing it ends one of its turns.
---@class holt.Grant
---@field package line holt.ClientLine
---@field package id integer
---@field package left integer
---@field package held_back? number 0 until a claim says more; nil: it has got an item.
local Grant = {}

---@param self holt.ClientLine
---@param id integer
---@param held_back? number
local function tell_finished(self, id, held_back)
  ask.notify(self.queue.node, "queues.finish", self.queue.name, self.rate, id, held_back)
end

---@param grant? holt.Grant
local function end_turn(grant)
  if grant then
    grant.left = grant.left - 1
    if grant.left == 0 then
      tell_finished(grant.line, grant.id, grant.held_back)
    end
  end
end

Grant.__close = end_turn

---@param self holt.ClientLine
---@param asking holt.Asking
local function ask_for_turns(self, asking)
  local node = self.queue.node
  if not self.is_rarely_used then -- or each job that meets a fresh client would wait for a session
    core.cluster_wait(node, "session", PAUSE)
  end
  while self.asking == asking and self.waiters.first do
    serial = serial + 1
    asking.id, asking.count = serial, self.waiters.count
    local wanted = math.min(self.waiters.count, self.width)
    local count, err = ask.wait(node, math.huge, "queues.wait", self.queue.name, self.rate, asking.id, wanted, asking.count)
    if (count or 0) == 0 and not (err and err.code == "timeout") then
      core.sleep(PAUSE)
      count = self.waiters.count
    end
    local grant = setmetatable({ line = self, id = asking.id, left = math.min(count or 0, self.waiters.count), held_back = 0 }, Grant)
    for _ = 1, grant.left do
      self.waiters:wake(self.waiters.first, grant)
    end
  end
  if self.asking == asking then
    self.asking = nil
  end
end

---@param line holt.ClientLine
local function begin_asking(line)
  line.asking = {}
  line.asking.task = core.go_quiet(ask_for_turns, line, line.asking)
end

---@param line holt.ClientLine
---@param asking holt.Asking
local function withdraw(line, asking)
  line.asking = nil
  asking.task:cancel()
  if asking.recount then
    asking.recount:cancel()
  end
  if asking.id then -- a grant may be on its way
    tell_finished(line, asking.id, 0)
  end
end

---@param line holt.ClientLine
---@param asking holt.Asking
local function recount(line, asking)
  core.sleep(RECOUNT)
  asking.recount = nil
  if line.asking == asking and asking.count ~= line.waiters.count then
    withdraw(line, asking)
    begin_asking(line)
  end
end

-- A task begins or ends to wait beside others.
---@param line holt.ClientLine
---@param asking holt.Asking
local function recount_soon(line, asking)
  if asking.count and not asking.recount and line.rate >= 0 then
    asking.recount = core.go_quiet(recount, line, asking)
  end
end

-- Withdraw the question once no task waits.
---@param line holt.ClientLine
local function leave(line)
  if line.asking then
    (line.waiters.first and recount_soon or withdraw)(line, line.asking)
  end
end

---The member watches the queue, so changes that listeners hear wake no task.
function Line.wake() end

---Whether a task would claim without a wait.
---@return boolean
function Line:is_open()
  return self.is_busy
end

---The process could not begin a job that it had taken.
function Line:narrow()
  self.width = 1
end

---Wake the tasks whose wait is over.
function Line:wake_all()
  self.waiters:wake_all(nil, nil, function(waiter)
    return self.queue.closed or waiter.is_over and waiter.is_over()
  end)
end

---Wait until there may be an item for this task, until `deadline`, or until `is_over`.
---@param deadline number
---@param is_over? fun(): boolean
---@return boolean has_waited
function Line:wait(deadline, is_over)
  if self.is_busy then
    return false
  elseif self.queue.closed or is_over and is_over() then
    return true
  end
  local _ <close> = defer(leave, self)
  if self.asking then
    recount_soon(self, self.asking)
  else
    begin_asking(self)
  end
  local grant = self.waiters:wait(deadline, { is_over = is_over })
  if grant and not self.queue.closed and not (is_over and is_over()) and core.now() < deadline then
    grant, self.offer = self.offer, grant
  end
  end_turn(grant) -- one that no task takes
  return true
end

---Run `take` in a turn. The member holds turns back for a pause or a rate. A wait that ends at an empty queue adds nothing to the log.
---@type fun(self, take: holt.Take, visibility?: number, timeout?: number, may_wait: boolean, has_waited: boolean, ...: any): any, any
function Line:attempt(take, visibility, timeout, may_wait, has_waited)
  local queue, turn <close> = self.queue, self.offer
  self.offer = nil
  if has_waited and not may_wait then
    local ok, err = core.cluster_wait(queue.node, "barrier", timeout or core.patience(queue.timeout))
    if not ok then
      return nil, err
    end
    local size, _, _, available = core.object_size(queue[1])
    if (self.rate >= 0 and available or size) == 0 then
      return false, 0
    end
  end
  local interval = self.rate >= 0 and queue.policy.interval or 0
  if turn and interval > 0 and interval < AHEAD then -- the cluster would refuse most of a grant's claims if they came at once
    local wait = math.min(math.max(0, self.next_slot - core.now()), AHEAD)
    self.next_slot = core.now() + wait + interval
    core.sleep(wait)
  end
  local item, found = take(queue, visibility, timeout, may_wait)
  self.is_busy = item and (self.rate < 0 or queue.policy.interval == 0) or false
  self.width = item and self.width + 1 or self.width
  if turn and item then
    turn.held_back = nil
  elseif turn and type(found) == "number" and found > 0 then
    turn.held_back = found
  end
  return item, found
end

---@param queue holt.Queue
---@param rate integer Jobs in a thousand seconds, unless the queue has stored options; 0: no limit; -1: the line is for `pop`.
---@return holt.ClientLine
function M.new(queue, rate)
  return setmetatable({ queue = queue, rate = rate, waiters = wait_queue.new(), is_busy = false, width = math.huge,
    is_rarely_used = false, next_slot = 0 }, Line)
end

return M
