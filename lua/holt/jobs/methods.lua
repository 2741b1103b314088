--- Jobs: items of a shared queue that are leased to a worker, and delivered again if it fails or dies.
-- The methods `put`, `reserve`, `work`, `pause`, `resume` and `retry` of `node:queue(name)`.
-- @module holt.jobs.methods
local arguments = require("holt.util.arguments")
local backlog = require("holt.jobs.admin")
local clock = require("holt.cluster.clock")
local codecs = require("holt.objects.codecs")
local contents = require("holt.objects.contents")
local core = require("holt.core")
local health = require("holt.cluster.health")
local jobs = require("holt.jobs.job")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local queue_options = require("holt.jobs.options")
local scope = require("holt.script.scope")
local shield = require("holt.objects.shield")
local tables = require("holt.util.tables")
local tenants = require("holt.jobs.tenants")
local workers = require("holt.jobs.worker")

local M = {}

local OP = object.ops("queue")
local TEXT_MAX = core.constants.limit.job_text -- bytes of a key or an id
local NAME_MAX = 255 -- bytes of the name of a queue
local REPLY_CODECS = codecs.agreement(codecs.raw, codecs.msgpack)
local WORKER_MAX = 64 -- bytes of a worker's name
local RETRIES_MAX = core.constants.limit.retries -- of one operation
local BATCH_BYTES = 512 * 1024 -- of the jobs that `reserve_many` adds to its first; the log keeps an answer of up to 1 MiB
local LEAVING = 1 -- the most seconds for giving a job back when its scope closes
local PATIENCE = 0.2 -- seconds for which a job may wait behind Lua that computes
local UNUSUAL = { again = true, wrong_version = true, wrong_kind = true, option_conflict = true } -- `ask_first` deals with these
local ms, is_unfit = jobs.ms, health.is_unfit

local PUT_RULES = {
  delay = { "seconds" },
  at = { "seconds" },
  priority = { "integer", min = -100, max = 100 },
  key = { "string" },
  id = { "string" },
  tenant = { "string" },
  reply = { "string|table" },
  remember = { "seconds" },
  timeout = { "seconds" },
  fence = { "integer" },
}
local RESERVE_RULES = { wait = { "seconds" }, visibility = { "seconds", min = 0.05 }, worker = { "string" }, timeout = { "seconds" } }
local RESUME_RULES = { tenant = { "string" }, timeout = { "seconds" }, fence = { "integer", min = 1 } }
local PAUSE_RULES = tables.merged(RESUME_RULES, { seconds = { "seconds" } })
local RETRY_RULES = { from = { "string|table" }, id = { "string|integer" }, timeout = { "seconds" } }
local WORK_RULES = { workers = { "integer", min = 1 }, visibility = { "seconds", min = 0.05 }, timeout = { "seconds", min = 0.001 } }

--- The queue ----------------------------------------------------------------------------------------------------------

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
  elseif err then
    return object.later(err, hold)
  end
  return job, err
end

local function numbered(self, done, bytes)
  self.has_put = true -- so all members support it
  return done, (core.result_of(OP.put, bytes))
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

-- Put back at most `most` dead letters of the queue `from`, or with "" of any queue.
local function send_back(self, from, most, opts)
  local args = { numbers = { most }, texts = { from } }
  return object.change(self, "retry", OP.retry, opts.timeout and { timeout = opts.timeout }, args, function(_, bytes)
    return core.result_of(OP.retry, bytes)
  end)
end

-- The option `from` of a retry, a name or a list of names, as a set. Nil: any queue.
local function wanted_origins(from)
  local wanted = {}
  for _, name in pairs(type(from) == "table" and from or { from }) do
    if type(name) ~= "string" or name == "" and name ~= from then
      error("queue:retry: option 'from' must be the name of a queue, or a list of names", options.script_level())
    end
    wanted[name] = true
  end
  return from and from ~= "" and wanted or nil
end

-- The queues whose letters a retry moves. Each move names its queue, so that the right to it is checked whatever letters arrive
-- meanwhile. The retry of no letter checks all rights before the first move, and brings the member up to date.
local function origins_of(self, wanted, opts)
  for name in pairs(wanted or { [""] = true }) do
    local ok, err = send_back(self, name, 0, opts)
    if not ok then
      return nil, err
    end
  end
  local figures, err = core.object_jobs(self[1])
  if not figures then
    return nil, err
  end
  local origins = {}
  for name, count in pairs(figures.letters) do
    origins[#origins + 1] = (not wanted or wanted[name]) and { name = name, left = count } or nil
  end
  return tables.sort_by(origins, "name")
end

---Add these methods to a class of queues.
---@param Queue table
function M.extend(Queue)
  ---Put a job into the queue: true and its number; or false and the number of the earlier job with the same `id`.
  function Queue:put(item, opts)
    object.check_value(self, "put", item, "item")
    if self.has_put and opts == nil and not self.closed then
      return object.applied(numbered, self, core.object_apply(self[1], OP.put, core.patience(self.timeout), item, 0, 0, 0, "", ""))
    end
    local function shape(done, bytes)
      return numbered(self, done, bytes)
    end
    local args, write_options = M.put_args(self, "queue:put", item, opts, 1), opts and object.write_options(opts)
    if opts and opts.at and clock.state(self.node) == "unknown" then
      write_options = { timeout = clock.await(self.node, opts.timeout or core.patience(self.timeout)), fence = opts.fence }
      args = M.put_args(self, "queue:put", item, opts, 1)
    end
    if self.is_beginning then
      write_options = { timeout = queue_options.await(self, write_options and write_options.timeout), fence = opts and opts.fence }
    end
    local done, found = object.change(self, "put", OP[args.op], write_options, args, shape)
    if done == nil and found.code == "wrong_version" and args.op == "put_at" then
      return object.change(self, "put", OP.put, write_options, M.put_args(self, "queue:put", item, opts, 1, true), shape)
    end
    return done, found
  end

  ---Lease the next job; returns the job, or nil if there is none. `{ wait = seconds }` waits for one.
  function Queue:reserve(opts)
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
  function Queue:reserve_many(count, opts)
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

  function Queue:attach(lease_text)
    if not self.settings.stamp then
      queue_options.learn(self)
    end
    return jobs.attach(self, lease_text)
  end

  ---The name of the queue that takes the dead letters of this handle's jobs; nil: there is none.
  function Queue:dead_letter_queue()
    if not (self.settings.stamp and object.must_wait(self)) then -- a client asks once, and its reserves keep it up to date
      queue_options.learn(self)
    end
    return self.policy.dead ~= "" and self.policy.dead or nil
  end

  -- Stop all members from reserving jobs, and let them go on.
  for method, is_paused in pairs({ pause = 1, resume = 0 }) do
    Queue[method] = function(self, opts)
      local op, number = OP.pause, is_paused
      local given = options.check("queue:" .. method, opts or nil, method == "pause" and PAUSE_RULES or RESUME_RULES)
      if given.tenant then
        return tenants.pause(self, method, given)
      elseif given.seconds then
        op, number, opts = OP.pause_for, ms(opts.seconds), object.write_options(opts)
      end
      return object.change(self, method, op, opts, { numbers = { number } }, function()
        return true
      end)
    end
  end

  ---Put the dead letters in this queue back into their original queues, or only those of some queues, or the one with an `id`.
  ---Returns how many. Each is moved atomically.
  function Queue:retry(opts)
    opts = options.check("queue:retry", opts, RETRY_RULES)
    local wanted = wanted_origins(opts.from)
    if opts.id and self.closed then
      return object.fail(self, "closed", "this handle is closed")
    elseif opts.id then
      local id = type(opts.id) == "number" and math.tointeger(opts.id) or opts.id
      return object.caught(pcall(backlog.retry, self.node, self.name, id, wanted, opts.timeout or core.patience(self.timeout)))
    end
    local all, origins, err = 0, origins_of(self, wanted, opts)
    if not origins then
      return nil, err
    end
    for _, origin in ipairs(origins) do
      repeat
        local count, problem = send_back(self, origin.name, origin.left, opts)
        if not count then
          return nil, problem
        end
        all, origin.left = all + count, origin.left - count -- letters that fail again meanwhile are queued behind, and stay
      until count < RETRIES_MAX or origin.left <= 0
    end
    return all
  end

  ---Run `f(body, job)` for each job, several at a time: a return acknowledges it; after `nil, err` or an error it is tried again.
  ---The options may also follow the function, as those of `node:on` do.
  function Queue:work(opts, f)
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
end

-- Warn of a time that is probably not what the script means, once for a handle.
local function doubt_time(queue, method, opts)
  local doubt = opts.delay and "option 'at' is ignored beside 'delay'; give one of them"
    or opts.at >= contents.AT_DOUBTFUL and "option 'at' is thousands of years ahead; give seconds since 1970, not milliseconds"
  if doubt and not queue.doubts[doubt] then
    queue.doubts[doubt] = true
    core.log("warn", ("%s: queue '%s': %s: %s"):format(queue.node.name, queue.name, method, doubt))
  end
end

-- The option `reply` as a handle; for a name, as much of a handle as a command needs.
---@param queue holt.Queue
---@param method string For messages.
---@param given string|table
---@return table
local function replies_of(queue, method, given)
  local node, name = queue.node, type(given) == "table" and given.kind == "queue" and given.name or given
  local problem = (type(name) ~= "string" or name == "" or #name > NAME_MAX or name:find("\0", 1, true))
      and ("is a queue, or a name of 1 to %d bytes without a zero byte"):format(NAME_MAX)
    or name == queue.name and "names the queue itself; replies need another queue"
    or name ~= given and given.node ~= node and "is a handle of another node; give the name of the queue"
    or name ~= given and given.agreement ~= REPLY_CODECS and "needs a queue with the codec 'msgpack', which is the default"
  if problem then
    error(("%s: option 'reply' %s"):format(method, problem), options.script_level())
  elseif type(given) == "table" then
    return given
  end
  local box = core.object_new(node, object.number("queue"), given, REPLY_CODECS, codecs.raw.core, codecs.msgpack.core, queue.timeout)
  return { box, kind = "queue", name = name, node = node }
end

---The operation `put`, `put_at` or `put_for`, with its arguments. With `reply` the command names that queue, and `also` follows the put.
---@param queue holt.Queue
---@param method string For messages.
---@param level integer How many functions lie between this one and the script.
---@param has_old_members? boolean They know no times of day: `at` becomes a delay.
---@return table
function M.put_args(queue, method, item, opts, level, has_old_members)
  opts = options.check(method, opts, PUT_RULES)
  for _, name in ipairs({ "key", "id" }) do
    local text = opts[name]
    if text and (#text > TEXT_MAX or text == "" or text:find("\0", 1, true)) then
      error(("%s: option '%s' has 1 to %d bytes and no zero byte"):format(method, name, TEXT_MAX), level + 2)
    end
  end
  if opts.at then
    doubt_time(queue, method, opts)
  end
  local delay, is_timed = opts.delay or 0, false
  if opts.at and not opts.delay then
    delay = math.max(0, opts.at - clock.now(queue.node))
    local may_be_ahead = delay > 0 or clock.state(queue.node) == "unknown"
    is_timed = may_be_ahead and not has_old_members
  end
  local args = {
    op = is_timed and "put_at" or "put",
    value = item,
    numbers = { ms(is_timed and opts.at or delay), opts.priority or 0, queue_options.remember_ms(queue, opts.remember) },
    texts = { opts.key or "", opts.id or "" },
  }
  if opts.reply then
    args.reply = replies_of(queue, method, opts.reply)
    args.also = { OP.reply_to, { args.reply.name } }
  end
  return opts.tenant and tenants.put_args(method, args, opts.tenant) or args
end

---Initialise the fields of a new handle that concern jobs.
function M.begin(queue)
  queue.leases = setmetatable({}, { __mode = "k" }) -- the lease of a job that the script has dropped expires
  queue.has_put, queue.doubts, queue.patience, queue.taken = false, {}, PATIENCE, 0
  queue.has_dead = queue.node.backend.least_version >= 2 and queue.policy.dead == "" or nil -- all members support jobs
end

return M
