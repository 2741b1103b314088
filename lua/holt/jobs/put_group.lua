--- Sending several puts with the option `wait` as one command. holt.jobs.room decides when.
--
-- The cluster applies or refuses the command as a whole, so no put can overtake another, as it could if they were only pipelined.
--
-- - The command is done: each put gets its own result.
-- - It is certainly not done: the puts keep their places, and each finds its own result when it goes alone.
-- - The time of a put ends first: its result is `unknown`, and the others go on waiting for the answer.
-- - The task of a put is canceled: the command goes on, so its job may enter all the same.
-- @module holt.jobs.put_group
local core = require("holt.core")
local errors = require("holt.errors")
local object = require("holt.objects.object")
local quota = require("holt.cluster.quota")

local M = {}

local OP = object.ops("queue")
local MAX_BYTES = 256 << 10
local MAX_SECONDS = 1 -- A group that occupies a slow link for longer would delay the renewals of leases.
local TIMEOUT_SHARE = 1 / 4
local LATE = 0.1 -- Seconds. With less time left a reply is too late anyway, so the put ignores its caller's deadline.

---The timeout of an attempt that begins now, in a group or alone.
---@param put holt.WaitingPut
---@param now number
---@return number
function M.time_for_attempt(put, now)
  local timeout = put.timeout
  if put.gives_up < now + timeout / 2 then -- The put must end within its wait and its timeout.
    timeout = math.max(0, put.gives_up + timeout / 2 - now)
  end
  local left = put.reply_by - now
  if left >= LATE and left < timeout then
    return left
  end
  return timeout
end

---The first puts that wait, as far as they can share a command that the link carries well within their timeouts.
---@param turns holt.PutTurns
---@return holt.WaitingPut[]
local function collect(turns)
  local settings = turns.queue.settings
  local max_jobs = (settings.stored or settings.own).max_jobs or math.huge
  local max_count = math.min(turns.max_group_count, max_jobs / 2) -- A larger group would seldom fit.
  local group = {}
  local bytes = 0
  local seconds = MAX_SECONDS
  local put = turns.waiters.first
  while put and #group + 1 <= max_count do
    bytes = bytes + put.bytes
    seconds = math.min(seconds, put.timeout * TIMEOUT_SHARE)
    local is_too_large = bytes > MAX_BYTES or bytes > turns.bytes_per_second * seconds
    if is_too_large or not turns.sender.can_share(turns.queue, put.opts) then
      break
    end
    group[#group + 1] = put
    put = put.after
  end
  return group
end

---@param ops table
---@param put holt.WaitingPut
---@param op integer
---@param ... any The numbers of the operation, then its texts.
local function add_operation(ops, put, op, ...)
  local at = #ops
  ops[at + 1] = 1
  ops[at + 2] = op
  ops[at + 3] = false
  ops[at + 4] = put.encoded
  ops[at + 5] = { ... }
  if put.context then
    ops.contexts = ops.contexts or {}
    ops.contexts[#ops // 5] = put.context
  end
end

---What one put returns for the results of its command, also for those of `err:outcome`. Each put gets an error of its own.
---@param queue holt.Queue
---@param place integer
---@param ok boolean|nil
---@param done boolean[]|holt.Error
---@param bytes? string[]
---@return boolean|nil done
---@return any number_or_err
local function result_at(queue, place, ok, done, bytes)
  if ok then
    return done[place], (core.result_of(OP.put, assert(bytes)[place]))
  end
  local err = done --[[@as holt.Error]]
  if quota.never_fits(err) then -- That is true only of the group.
    local message = ("queue '%s': it had no room under max_jobs; the job was not enqueued"):format(queue.name)
    return errors.fail("full", message, { full_queue = err.full_queue })
  end
  return object.later(errors.new(err.code, err.message, err), function(...)
    return result_at(queue, place, ...)
  end)
end

---Give the results of the command to the puts that still wait, and whose attempts end by `time`.
---@param turns holt.PutTurns
---@param group holt.WaitingPut[]
---@param time number
---@param ... any
---@return number next_end Of the attempts of the other puts; math.huge if none is left.
local function answer(turns, group, time, ...)
  local next_end = math.huge
  for place, put in ipairs(group) do
    if put.queue and put.attempt_ends <= time then
      put.done, put.number_or_err = result_at(turns.queue, place, ...)
      turns.waiters:wake(put)
    elseif put.queue then
      next_end = math.min(next_end, put.attempt_ends)
    end
  end
  return next_end
end

---After `unknown`, wait for the outcome of the command while any put has time left.
---@param turns holt.PutTurns
---@param group holt.WaitingPut[]
---@param unknown holt.Error
---@return boolean|nil ok
---@return any done_or_err
---@return string[]? bytes
local function await_outcome(turns, group, unknown)
  local next_end = answer(turns, group, core.now(), nil, unknown)
  while next_end < math.huge and unknown.outcome do
    local ok, done, bytes = unknown:outcome(math.max(0, next_end - core.now()))
    if ok or done.code == "full" then
      return ok, done, bytes
    elseif done.code ~= "unknown" then
      break
    end
    next_end = answer(turns, group, next_end, nil, unknown)
  end
  return nil, unknown
end

---Send the first puts that wait, if there are at least two that can share a command. The caller has the turn.
---@param turns holt.PutTurns
---@return "too_few"|"done"|"failed" state
---@return integer? bytes The size of the command.
function M.send(turns)
  local queue = turns.queue
  local group = collect(turns)
  if #group < 2 then
    return "too_few"
  end

  local now = core.now()
  local ops = {}
  local size = 0
  local deadline = math.huge
  for _, put in ipairs(group) do
    add_operation(ops, put, turns.sender.operation(queue, put.opts))
    put.attempt_ends = now + M.time_for_attempt(put, now)
    deadline = math.min(deadline, put.attempt_ends)
    size = size + put.bytes
  end
  local ok, done, bytes = object.submit(queue.node, deadline, false, { queue[1] }, {}, ops)
  if not ok and done.code == "unknown" then
    ok, done, bytes = await_outcome(turns, group, done)
  end

  local may_be_done = ok or done.code == "unknown" or done.code == "closed"
  if may_be_done then
    answer(turns, group, math.huge, ok, done, bytes)
  end
  for _, put in ipairs(group) do
    put.attempt_ends = false
  end
  return ok and "done" or "failed", size
end

return M
