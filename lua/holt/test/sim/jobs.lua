--- The jobs of one queue, as the nodes report them, and their rules. Times are microseconds; a body is its text.
--
-- - A job that was put is acknowledged, or is in the queue or among its dead letters at the end.
-- - No more jobs come out than were put.
-- - Two leases of a job do not overlap, and none begins after the job is acknowledged.
-- @module holt.test.sim.jobs
local ledger = require("holt.test.sim.ledger")
local text_of = require("holt.util.canonical")

local M = {}

---@class holt.test.sim.Jobs
---@field history holt.test.History
---@field ledger holt.test.sim.Ledger
---@field puts table[] Also the pushes.
---@field pops table[]
---@field jobs table[] Those that were leased, in that order.
---@field by_number table<integer, table>
---@field leases table<string, table> By "number fence".
---@field buried table<integer, string> The bodies of dead letters that were leased, by their numbers.
---@field open table<string, function> What ends a call, by "node id".
---@field is_used boolean The queue has had a `put` or a lease.
---@field stock? { at: integer, jobs: { number?: integer, body: any }[] } What it held at the end; dead letters have no number.
local Jobs = {}
Jobs.__index = Jobs

---@param history holt.test.History
---@return holt.test.sim.Jobs
function M.new(history)
  return setmetatable({ history = history, ledger = history.ledger, is_used = false, puts = {}, pops = {}, jobs = {}, by_number = {},
    leases = {}, buried = {}, open = {} }, Jobs)
end

local function job_of(self, number)
  if not self.by_number[number] then
    self.by_number[number] = { number = number, leases = {}, acks = {}, cell = { history = self.history, label = "job " .. number } }
    table.insert(self.jobs, self.by_number[number])
  end
  return self.by_number[number]
end

-- --- Calls --------------------------------------------------------------------------------------------------------

---A `put`, `push` or `pop` begins.
---@param method string
---@param node string
---@param body? any
---@param id? string
---@return fun(time: integer, is_failed?: boolean, result?: any) ending `result`: the number of the job, or the popped item.
function Jobs:add(method, node, body, id)
  local call = { node = node, body = method ~= "pop" and text_of(body) or nil, id = id }
  table.insert(method == "pop" and self.pops or self.puts, call)
  self.is_used = self.is_used or method == "put"
  return function(time, is_failed, result)
    call.returned, call.is_failed = time, is_failed
    if method == "pop" then
      call.body = result ~= nil and text_of(result) or nil
    else
      call.number = result
    end
  end
end

---An acknowledgement begins, alone or within a transaction.
---@param call holt.test.sim.Call
---@param number integer
---@param fence integer
function Jobs:acknowledge(call, number, fence)
  local job, lease = job_of(self, number), self.leases[number .. " " .. fence]
  lease.released = math.min(lease.released, call.called)
  ledger.touch(call, job.cell, ledger.ABSENT, "done")
  table.insert(job.acks, call)
end

-- --- What nodes report --------------------------------------------------------------------------------------------

function Jobs:put(node, id, body, job_id)
  self.history.count = self.history.count + 1
  self.open[node .. " " .. id] = self:add("put", node, body, job_id)
end

function Jobs:ack(node, id, now, number, fence)
  local call = self.ledger:add(node, self.ledger:time(now, node))
  self.history.count = self.history.count + 1
  self:acknowledge(call, number, fence)
  self.open[node .. " " .. id] = function(time, is_failed) call.returned, call.is_failed = time, is_failed end
end

function Jobs:answered(node, id, now, first, second)
  local ending, is_failed = self.open[node .. " " .. id], ledger.has_failed(first, second)
  self.open[node .. " " .. id] = nil
  self.history.has_answers = self.history.has_answers or is_failed == nil
  if is_failed ~= false then
    ending(self.ledger:time(now, node), is_failed, not is_failed and second or nil)
  end
end

function Jobs:leased(node, now, given)
  local job, call = job_of(self, given.number), self.ledger:add(node, self.ledger:time(given.asked))
  call.returned = self.ledger:time(now, node)
  ledger.touch(call, job.cell, ledger.ABSENT)
  local lease = { node = node, asked = call.called, got = call.returned, ends = self.ledger:time(given.ends), released = math.maxinteger }
  table.insert(job.leases, lease)
  self.leases[given.number .. " " .. given.fence] = lease
  job.body, job.is_letter, job.may_be_dead = text_of(given.body), given.is_letter, job.may_be_dead or given.is_last
  self.is_used, self.history.has_answers, self.history.count = true, true, self.history.count + 1
end

function Jobs:extended(_, number, fence, ends)
  self.leases[number .. " " .. fence].ends = self.ledger:time(ends)
end

function Jobs:released(_, now, number, fence, may_be_dead)
  local job, lease = job_of(self, number), self.leases[number .. " " .. fence]
  job.may_be_dead = job.may_be_dead or may_be_dead
  lease.released = math.min(lease.released, self.ledger:time(now))
end

-- A dead letter of this queue was leased from its own.
function Jobs:buried_one(_, number, body)
  self.buried[number] = text_of(body)
end

function Jobs:retried()
  self.has_retries = true
end

-- The queue is the `reply` of a job: as after a retry, jobs come out that no node has put.
function Jobs:replied()
  self.has_retries, self.is_used = true, true
end

---A process has ended, and holds no job any more.
---@param node string
---@param time integer
function Jobs:ended(node, time)
  for _, lease in pairs(self.leases) do
    lease.released = lease.node == node and math.min(lease.released, time) or lease.released
  end
end

-- --- The rules ----------------------------------------------------------------------------------------------------

local function add_to(counts, key, amount)
  counts[key] = (counts[key] or 0) + amount
  return counts[key]
end

local function held_twice(job)
  table.sort(job.leases, function(a, b) return a.got < b.got or a.got == b.got and a.node < b.node end)
  local holder, held_until = {}, -1
  for _, lease in ipairs(job.leases) do
    local ends = math.min(lease.ends, lease.released)
    if lease.got < held_until and lease.got < ends then
      return ("is held twice: by %s from %d to %d, and by %s from %d"):format(holder.node, holder.got, held_until, lease.node, lease.got)
    elseif ends > held_until then
      holder, held_until = lease, ends
    end
  end
end

local function done_twice(job)
  local done
  for _, ack in ipairs(job.acks) do
    if ack.returned and not ack.is_failed then
      if done then
        return ("is acknowledged twice: by %s at %d, and by %s at %d"):format(done.node, done.returned, ack.node, ack.returned)
      end
      done = ack
    end
  end
  for _, lease in ipairs(done and job.leases or {}) do
    if lease.asked > done.returned then
      return ("is leased by %s at %d, after %s has acknowledged it at %d"):format(lease.node, lease.got, done.node, done.returned)
    end
  end
end

local function from_nowhere(self)
  local room = {}
  for _, put in ipairs(self.puts) do
    add_to(room, put.body, put.is_failed and 0 or 1)
  end
  for _, list in ipairs(self.has_retries and {} or { self.jobs, self.pops }) do
    for _, one in ipairs(list) do
      if one.body and not one.is_letter and add_to(room, one.body, -1) < 0 then
        return ("the job %s comes out more often than it was put"):format(one.body)
      end
    end
  end
end

-- The bodies of the jobs that are not lost, by their numbers; how many more there are of each body; pops that may have taken any.
local function accounted(self)
  local numbered, spare, unknown = {}, {}, 0
  for _, job in ipairs(self.jobs) do
    numbered[job.number] = job.may_be_dead and job.body or nil
    for _, ack in ipairs(job.acks) do
      numbered[job.number] = numbered[job.number] or not ack.is_failed and job.body or nil
    end
  end
  for _, job in ipairs(self.stock.jobs) do
    if job.number then
      numbered[job.number] = text_of(job.body)
    else
      add_to(spare, text_of(job.body), 1)
    end
  end
  for _, body in pairs(self.buried) do
    add_to(spare, body, 1)
  end
  for _, pop in ipairs(self.pops) do
    unknown = unknown + (pop.returned and 0 or 1)
    add_to(spare, pop.body or "", 1)
  end
  return numbered, spare, unknown
end

-- One put for each job that the queue has certainly accepted. A transaction tells neither the number of its job, nor whether the id
-- was known; so of the puts with one id only the first counts, and only if all have the same body.
local function accepted(self)
  local puts, is_seen, body_of_id = {}, {}, {}
  for _, put in ipairs(self.puts) do
    if put.id and not put.is_failed then
      body_of_id[put.id] = (body_of_id[put.id] == nil or body_of_id[put.id] == put.body) and put.body
      is_seen[put.id] = is_seen[put.id] or put.number
    end
  end
  for _, put in ipairs(self.puts) do
    local mark = put.number or put.id or put
    if put.returned and put.returned < self.stock.at and not put.is_failed and not is_seen[mark] and body_of_id[put.id] ~= false then
      puts[#puts + 1], is_seen[mark] = put, true
    end
  end
  return puts
end

local function lost(self)
  local numbered, spare, unknown = accounted(self)
  local missing = {}
  for _, put in ipairs(accepted(self)) do
    if put.number and numbered[put.number] then
      numbered[put.number] = nil
    else
      missing[#missing + 1] = put
    end
  end
  for _, body in pairs(numbered) do
    add_to(spare, body, 1)
  end
  for _, put in ipairs(missing) do
    unknown = unknown - (add_to(spare, put.body, -1) < 0 and 1 or 0)
    if unknown < 0 then
      return ("the job %s is lost: %s has put it at %d, and it is neither acknowledged nor in the queue"):format(put.body, put.node,
        put.returned)
    end
  end
end

---The first rule that is broken.
---@return string|nil why
function Jobs:check()
  for _, job in ipairs(self.jobs) do
    local why = held_twice(job) or done_twice(job)
    if why then
      return ("job %d, %s, %s"):format(job.number, job.body, why)
    end
  end
  return from_nowhere(self) or self.stock and lost(self) or nil
end

return M
