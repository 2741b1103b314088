--- Leasing jobs: `queue:reserve`, `queue:reserve_many`, `queue:attach` and `queue:work`.
-- @module holt.jobs.reserve
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local health = require("holt.cluster.health")
local jobs = require("holt.jobs.job")
local lease_watch = require("holt.jobs.lease_watch")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local queue_options = require("holt.jobs.options")
local scope = require("holt.script.scope")
local shield = require("holt.objects.shield")
local workers = require("holt.jobs.worker")

local M = {}

local OP = object.ops("queue")
local WORKER_MAX = 64 -- bytes of a worker's name
local BATCH_BYTES = 512 * 1024 -- of the jobs that `reserve_many` adds to its first; the log keeps an answer of up to 1 MiB
local LEAVING = 1 -- the most seconds for giving a job back when its scope closes
local PATIENCE = 0.2 -- seconds for which a job may wait behind Lua that computes
local UNUSUAL = { again = true, wrong_version = true, wrong_kind = true, option_conflict = true } -- `ask_first` deals with these
local ms, is_unfit = jobs.ms, health.is_unfit

local RESERVE_RULES = { wait = { "seconds" }, visibility = { "seconds", min = 0.05 }, worker = { "string" }, timeout = { "seconds" } }
local WORK_RULES = { workers = { "integer", min = 1 }, visibility = { "seconds", min = 0.05 }, timeout = { "seconds", min = 0.001 } }

-- The answer to a reserve that was sent at `asked`: the job, or nil and the shortest time to wait; below 0 for an outdated policy.
local function leased(self, done, bytes, asked, visibility)
  if done then
    return jobs.new(self, bytes, asked, visibility)
  end
  return nil, bytes and core.result_of(OP.reserve, bytes) / 1000 or 0
end

-- Give back what a reserve without a caller has got, or may yet get.
local function undo(visibility, job, err)
  if not job and type(err) == "table" and err.outcome then
    job = jobs.await_reserve(err, visibility)
  end
  if job then
    jobs.give_back(job)
  end
end

-- The text of a reserve: the dead letter queue; from version 4 on a zero byte and the name of the worker may follow.
local function signed(self, worker)
  return worker and self.settings.stamp and self.policy.dead .. "\0" .. worker or self.policy.dead
end

-- A first reserve of a handle, which waits until all members support jobs, and creates the dead letter queue.
local function ask_first(self, visibility, timeout, worker)
  local rules, asked = self.policy, core.now()
  local function shape(done, found)
    self.has_dead = true -- an answer means that the dead letter queue exists
    return leased(self, done, found, asked, visibility)
  end
  local job, found = object.change(self, "reserve", OP.reserve, timeout and { timeout = timeout }, {
    numbers = { ms(visibility), rules.attempts, rules.min, rules.max, rules.rate, core.cluster_self(self.node) or 0 },
    texts = { signed(self, worker) },
    beside = rules.dead ~= "" and not self.has_dead and rules.dead or nil, -- it is created with this queue's codec
  }, shape)
  if type(found) == "table" and rules.dead ~= "" and (found.code == "wrong_kind" or found.code == "option_conflict") then
    found.message = ("queue '%s', or '%s' for its dead letters: %s"):format(self.name, rules.dead, found.message)
  end
  return job, found
end

-- The numbers and texts of a reserve.
local function reserve_args(self, visibility, worker)
  local rules = self.policy
  return visibility == rules.visibility and rules.visibility_ms or ms(visibility), rules.attempts, rules.min, rules.max, rules.rate,
    core.cluster_self(self.node) or 0, signed(self, worker)
end

-- What a request { queue, asked, visibility, dead, patience, taken, finished } comes to. If the loop has given its job back, and no other
-- request has got one meanwhile, the next one has twice the patience: a process that always computes still gets jobs.
local function answered(request, done, bytes, is_first_done)
  local self = request.queue
  if done == nil then
    return object.later(bytes, function(...)
      return answered(request, ...)
    end)
  elseif request.finished then
    jobs.finished(request.finished, is_first_done)
  end
  self.has_dead = self.has_dead or request.dead == self.policy.dead
  if bytes == true then
    self.patience = request.taken == self.taken and 2 * request.patience or self.patience
    self.job_line:narrow()
    return nil, 0
  elseif done then
    self.patience, self.taken = PATIENCE, self.taken + 1
  end
  return leased(self, done, bytes, request.asked, request.visibility)
end

local function answered_or_canceled(request, ok, raised, ...)
  if ok then
    return answered(request, raised, ...)
  elseif type(raised) == "table" and raised.cause then
    core.go_quiet(undo, request.visibility, answered(request, nil, raised.cause))
    raised.cause = nil
  end
  error(raised, 0)
end

local function send_after(box, timeout, patience, op, value, number, fence, text, ...)
  if text then
    return core.object_take(box, timeout, patience, nil, op, value, number, fence, text, OP.reserve, nil, ...)
  end
  return core.object_take(box, timeout, patience, nil, op, value, number, fence, OP.reserve, nil, ...)
end

-- A reserve of a caller that does not wait. It needs no task of its own: the error of a canceled caller leads to the outcome.
local function ask(self, visibility, timeout, worker)
  local asked = core.now()
  local ok, done, bytes = pcall(core.object_apply, self[1], OP.reserve, timeout or core.patience(self.timeout), nil,
    reserve_args(self, visibility, worker))
  if ok and done then
    return jobs.new(self, bytes, asked, visibility)
  end
  return answered_or_canceled({ queue = self, asked = asked, visibility = visibility }, ok, done, bytes)
end

-- The same for a caller that waits: the leader may decline it without an entry of the log. With `finished` its entry acknowledges that job.
local function claim(self, visibility, timeout, worker, finished, result)
  local box, dead, patience = self[1], self.policy.dead, math.min(self.patience, visibility / 3)
  local request = { queue = self, asked = core.now(), visibility = visibility, dead = dead, patience = patience, taken = self.taken,
    finished = finished }
  timeout = timeout or core.patience(self.timeout)
  if finished then
    local op, value, number, fence, text = jobs.ack_args(finished, result)
    return answered_or_canceled(request,
      pcall(send_after, box, timeout, patience, op, value, number, fence, text, reserve_args(self, visibility)))
  end
  local beside = not self.has_dead and dead ~= "" and object.beside(self, dead)
  return answered_or_canceled(request,
    pcall(core.object_take, box, timeout, patience, beside, OP.reserve, nil, reserve_args(self, visibility, worker)))
end

-- Ask the cluster for the next job: returns the job; nil and the shortest time to wait; or nil and the error. If the caller is
-- canceled, the job is given back.
local function take_once(self, visibility, timeout, may_wait, worker)
  if (self.has_dead or may_wait) and not self.closed then
    local job, found = (may_wait and claim or ask)(self, visibility, timeout, worker)
    if self.has_dead or type(found) ~= "table" or not UNUSUAL[found.code] then
      return job, found
    end
  end
  return shield(function()
    return ask_first(self, visibility, timeout, worker)
  end, function(job, err)
    undo(visibility, job, err)
  end)
end

-- The same by the options that are stored now. Without `visibility` that of the policy holds.
local function take(self, visibility, timeout, may_wait, worker)
  timeout = self.is_beginning and queue_options.await(self, timeout) or timeout
  while true do
    local job, found = take_once(self, visibility or self.policy.visibility, timeout, may_wait, worker)
    if type(found) ~= "number" or found >= 0 then
      return job, found
    end
    local figures, err = queue_options.learn(self)
    if not figures then
      return nil, err
    end
  end
end

-- `take` also tells how long to wait, which is no error.
local function without_pause(err)
  return select(2, object.later(err, function(job, found)
    return job, type(found) == "table" and without_pause(found) or nil
  end))
end

-- The jobs that the script has reserved by hand. A group has their queues, and `queue.leases` has { group, task, is_live } for each,
-- beside true for each worker that has a job.
local function each_held(group, visit)
  for queue in pairs(group.members) do
    for job, taker in pairs(queue.leases) do
      if taker ~= true and taker[1] == group and visit(job, taker[2], taker[3]) then
        return true
      end
    end
  end
end

-- Such a job is work under way as long as the task that took it runs.
local JOB = scope.kind({
  name = "job",
  is_weak = true,
  work = function(group, visit)
    return each_held(group, function(job, task, is_live)
      return job:is_held() and is_live and is_live() and visit(task, "job %s of queue '%s'", job.id, job.queue.name)
    end)
  end,
  close = function(group, reason)
    local tasks = {}
    each_held(group, function(job)
      if not (reason == "reload" and scope.is_stashed(job)) then
        tasks[#tasks + 1] = core.go_quiet(jobs.give_back, job, LEAVING)
      end
    end)
    for _, task in ipairs(tasks) do
      task:join()
    end
  end,
})

local function hold(job, err)
  if job then
    local queue = job.queue
    local group = scope.group(scope.current() or scope.process, JOB, queue.node)
    group.members[queue], queue.leases[job] = true, { group, core.current(), (core.lifetime()) }
    if queue.node.backend.readers and not queue.lease_watch then -- At a member `is_held` reads the state.
      lease_watch.start(job)
    end
  elseif err then
    return object.later(err, hold)
  end
  return job, err
end

-- Whether a sick member has ended the reserve, and given its job back (runtime/cluster/requests/recall.c).
local function is_recalled(self, found)
  if type(found) ~= "table" or found.code ~= "busy" then
    return false
  end
  local cluster = core.cluster_status(self.node)
  return cluster ~= nil and cluster.health_reason ~= nil
end

-- The next job; waits for one until the deadline, or is_over. Only the log says that there is none: the last try is no claim.
local function lease(self, visibility, timeout, deadline, is_over, worker)
  local has_waited = false
  local taker = worker and function(_, _, _, may_wait)
    if not self.settings.stamp then
      queue_options.learn(self)
    end
    return take(self, visibility, timeout, may_wait, worker)
  end or take
  while true do
    if is_unfit(self.node) then -- it would not see its job before the lease is over
      health.await_fit(self.node, math.max(deadline, core.now() + (timeout or core.patience(self.timeout))), is_over)
      if is_over() then
        return nil
      elseif is_unfit(self.node) then
        return nil, health.refusal(self.node)
      end
    end
    local job, found = scope.admit(self.node)
    local may_wait = deadline == math.huge or core.now() < deadline
    if job then
      job, found = self.job_line:attempt(taker, visibility, timeout, may_wait, has_waited, deadline, is_over)
    end
    if not job and may_wait and is_recalled(self, found) then
      found = 0
    end
    if job or type(found) ~= "number" then
      return job, found and without_pause(found)
    elseif not may_wait or is_over() then
      return nil
    end
    self.job_line:wait(deadline, is_over)
    has_waited = true
    if is_over() then
      return nil
    end
  end
end

-- Acknowledge `finished` and lease the next job in one entry of the log, unless a worker would have to wait for that job.
local function lease_after(self, visibility, finished, result)
  local line = self.job_line
  if not self.has_dead or self.is_beginning or not line:is_open() then
    return nil
  elseif is_unfit(self.node) then
    return nil
  end
  local job, found = line:attempt(function()
    return claim(self, visibility or self.policy.visibility, nil, nil, finished, result)
  end, visibility, nil, false, false)
  return job, type(found) == "table" and without_pause(found) or nil
end

-- How many of the first `most` ready jobs fit into one answer.
local function count_ready(self, most)
  local counts, ready = core.object_jobs(self[1], most)
  local bytes = 0
  for i, job in ipairs(counts and ready or {}) do
    bytes = bytes + #job.bytes + #(job.key or "") + #(job.id or "") + #(job.from or "") + #(job.error or "") + #(job.traceback or "")
    if bytes > BATCH_BYTES then
      return math.min(i - 1, counts.available or i)
    end
  end
  return counts and math.min(#ready, counts.available or #ready) or 0
end

-- Add up to `most` ready jobs to the list of a first one, in one entry of the log. After an error the list stays as it is.
local function take_more(self, list, most, timeout, worker)
  local visibility, count, ops = list[1].visibility, count_ready(self, most), {}
  local args = { reserve_args(self, visibility, worker) }
  for i = 1, 5 * count, 5 do
    ops[i], ops[i + 1], ops[i + 2], ops[i + 3], ops[i + 4] = 1, OP.reserve, false, false, args
  end
  if count > 0 then
    local asked = core.now()
    local ok, done, bytes = object.submit(self.node, asked + timeout, false, { self[1] }, {}, ops)
    for i = 1, ok and count or 0 do
      list[#list + 1] = done[i] and jobs.new(self, bytes[i], asked, visibility) or nil
    end
  end
end

---Lease the next job; returns the job, or nil if there is none. `{ wait = seconds }` waits for one.
function M.reserve(self, opts)
  opts = options.check("queue:reserve", opts, RESERVE_RULES)
  if opts.worker and (opts.worker == "" or #opts.worker > WORKER_MAX) then
    error(("queue:reserve: option 'worker' has 1 to %d bytes"):format(WORKER_MAX), options.script_level())
  end
  local wait = opts.wait or 0
  if wait > 0 then
    self.node.backend.follow(self)
  end
  return hold(lease(self, opts.visibility, opts.timeout, core.now() + wait, function()
    return self.closed
  end, opts.worker))
end

---Lease up to `count` jobs: the first as `reserve` does, and with it those that are ready. Returns a list, which may be empty.
function M.reserve_many(self, count, opts)
  if math.type(count) ~= "integer" or count < 1 then
    error("queue:reserve_many: the count must be a whole number above 0, got " .. tostring(count), 2)
  end
  local first, err = self:reserve(options.check("queue:reserve_many", opts, RESERVE_RULES))
  if err then
    err.outcome = nil -- it would give a job, not a list
    return nil, err
  end
  local list, timeout = { first }, opts and opts.timeout or core.patience(self.timeout)
  if first and count > 1 then
    shield(function()
      take_more(self, list, count - 1, timeout, opts and opts.worker)
    end, function()
      for _, job in ipairs(list) do
        core.go_quiet(jobs.give_back, job)
      end
    end)
  end
  for i = 2, #list do
    hold(list[i])
  end
  return list
end

function M.attach(self, lease_text)
  if not self.settings.stamp then
    queue_options.learn(self)
  end
  return jobs.attach(self, lease_text)
end

---Run `f(body, job)` for each job, several at a time: a return acknowledges it; after `nil, err` or an error it is tried again.
---The options may also follow the function, as those of `node:on` do.
function M.work(self, opts, f)
  if type(opts) == "function" then
    opts, f = f, opts
  end
  opts = options.check("queue:work", opts, WORK_RULES)
  arguments.expect("queue:work", f, "function", "a function that does a job")
  self.node.backend.follow(self)
  local settings = { count = opts.workers or 1, timeout = opts.timeout }
  return workers.new(self, settings, f, function(is_over)
    if self.job_line:wait(math.huge, is_over) and is_over() then
      return nil
    end
    return lease(self, opts.visibility, nil, math.huge, is_over)
  end, function(finished, result)
    return lease_after(self, opts.visibility, finished, result)
  end)
end

---Initialise the fields of a new handle that concern jobs.
function M.begin(queue)
  queue.leases = setmetatable({}, { __mode = "k" }) -- the lease of a job that the script has dropped expires
  queue.patience, queue.taken = PATIENCE, 0
  queue.has_dead = queue.node.backend.least_version >= 2 and queue.policy.dead == "" or nil -- all members support jobs
end

return M
