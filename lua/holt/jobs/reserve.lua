--- Leasing jobs: `queue:reserve`, `queue:reserve_many`, `queue:attach` and `queue:work`.
--
-- A caller that may wait gets a turn from the dispatcher (holt.jobs.dispatcher), sends one command in it (holt.jobs.reserve_command),
-- and reports the answer. It repeats that until it has a job or its time is over. Any other caller sends one command.
-- @module holt.jobs.reserve
local arguments = require("holt.util.arguments")
local callable = require("holt.util.callable")
local command = require("holt.jobs.reserve_command")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local health = require("holt.cluster.health")
local jobs = require("holt.jobs.job")
local object = require("holt.objects.object")
local option_values = require("holt.jobs.option_values")
local options = require("holt.util.options")
local queue_options = require("holt.jobs.options")
local reservations = require("holt.jobs.reservations")
local returns = require("holt.jobs.returns")
local scope = require("holt.script.scope")
local spans = require("holt.jobs.spans")
local trace = require("holt.trace")
local workers = require("holt.jobs.worker")

local M = {}

local WORKER_MAX = 64 -- bytes of a worker's name

local STORED = option_values.RULES
local RESERVE_RULES = { wait = { "seconds" }, visibility = STORED.visibility, worker = { "string" }, timeout = { "seconds" } }
local WORK_RULES = { workers = { "integer", min = 1 }, visibility = STORED.visibility, timeout = STORED.timeout }

local is_unfit, now, send, only_job = health.is_unfit, core.now, command.send, command.only_job

---Whether a sick member has ended the reserve, and given its jobs back (runtime/consensus/cluster/requests/recall.c).
---@param queue holt.Queue
---@param err holt.Error
---@return boolean
local function is_ended_by_sickness(queue, err)
  local cluster = err.code == "busy" and core.cluster_status(queue.node)
  return cluster and cluster.health_reason ~= nil or false
end

---Ask once, through the log: only that can say for certain that there is no job.
---@param queue holt.Queue
---@param request holt.ReserveRequest
---@return holt.ReserveAnswer|nil leased
---@return holt.Error? err
local function lease_now(queue, request)
  local node = queue.node
  if is_unfit(node) then -- This member would not see its job before the lease is over.
    local timeout = request.timeout or core.cap_timeout(queue.timeout)
    health.await_fit(node, now() + timeout - (request.wait or 0), function()
      return queue.closed
    end)
    if is_unfit(node) and not queue.closed then
      return nil, health.refusal(node)
    end
  end
  local is_admitted, refusal = scope.admit(node)
  if not is_admitted then
    return nil, refusal
  end
  local answer = send(queue, request, false)
  if answer.outcome == "leased" then
    return answer
  end
  return nil, answer.err
end

---Ask in the turns that the dispatcher gives. Returns nothing at the deadline, when the handle is closed, or when `is_over`.
---@param queue holt.Queue
---@param request holt.ReserveRequest
---@param deadline number
---@param is_over? fun(): boolean Only workers have it. Other callers ask at once, and so hear at once what is wrong.
---@return holt.ReserveAnswer|nil leased
---@return holt.Error? err
local function lease_in_turn(queue, request, deadline, is_over)
  local is_eager = not is_over
  repeat
    local is_admitted, refusal = scope.admit(queue.node)
    if not is_admitted then
      return nil, refusal
    end
    local turn <close> = queue.job_waits:wait(deadline, is_over, request.count or 1, is_eager)
    if not turn then
      return nil
    end
    is_eager = false
    if scope.may_take(queue.node) then -- The script may have begun to end during the wait.
      local answer = send(queue, request, true)
      turn:report(answer.outcome, #answer, answer.retry_after)
      if answer.outcome == "leased" then
        return answer
      elseif answer.outcome == "failed" and not is_ended_by_sickness(queue, answer.err) then
        return nil, answer.err
      end
    end
  until now() >= deadline or (is_over and is_over())
  return nil
end

---The jobs for a call of the script; nothing if there is none within `request.wait`.
---@param queue holt.Queue
---@param request holt.ReserveRequest
---@return holt.ReserveAnswer|nil leased
---@return holt.Error? err
local function lease(queue, request)
  if (request.wait or 0) > 0 and not queue.closed then
    local leased, err = lease_in_turn(queue, request, now() + request.wait)
    if leased or err or queue.closed then
      return leased, err
    end
    if not is_unfit(queue.node) then
      local may_have_job, problem = queue.job_waits:may_have_item(request.timeout)
      if not may_have_job then
        return nil, problem
      end
    end
  end
  return lease_now(queue, request)
end

---A reserve that runs beside its caller, so that it shares a round of the log with the caller's next command.
---Closing it gives back the jobs that the caller has not taken.
---@class holt.PendingReserve
---@field package turn holt.Turn|holt.ClientTurn
---@field package task holt.Task
---@field package leased? holt.ReserveAnswer
local Pending = {}
Pending.__index = Pending

---@param self holt.PendingReserve
---@param queue holt.Queue
---@param request holt.ReserveRequest
local function send_pending(self, queue, request)
  local _ <close> = trace.is_on and trace.suppress()
  local answer = send(queue, request, true)
  if answer.err then
    command.abandon(queue, answer.err)
  end
  self.leased = answer
  self.turn:report(answer.outcome, #answer, answer.retry_after)
end

---Wait for the answer. The caller detaches its jobs, or gives them back. After an error there are none.
---@return holt.Job[]
function Pending:take()
  self.task:join()
  local leased = self.leased
  self.leased = nil
  return leased or {}
end

function Pending:__close()
  local _ <close> = self.turn
  self.task:cancel()
  if self.leased then
    returns.give_back_all(self.leased)
  end
end

---Begin a reserve, unless it would have to wait for its turn.
---@param queue holt.Queue
---@param request holt.ReserveRequest
---@return holt.PendingReserve|nil
function M.begin_pending(queue, request)
  local turn = scope.is_settled(queue.node) and queue.job_waits:try(request.count or 1)
  if not turn then
    return nil
  end
  local pending = setmetatable({ turn = turn }, Pending)
  pending.task = core.go_quiet(send_pending, pending, queue, request)
  return pending
end

--- The methods --------------------------------------------------------------------------------------------------------

---@param method string
---@param opts? table
---@return table
local function check_options(method, opts)
  opts = options.check(method, opts, RESERVE_RULES)
  if opts.worker and (opts.worker == "" or #opts.worker > WORKER_MAX) then
    error(("%s: option 'worker' must have 1 to %d bytes"):format(method, WORKER_MAX), options.script_level())
  end
  return opts
end

-- The one job of a lease that the script holds by hand, also when it comes from `err:outcome`.
local function held_job(leased, err)
  if err then
    return object.later(err, held_job)
  elseif not leased then
    return nil
  end
  reservations.add(leased[1].queue, leased)
  if trace.is_on and leased[1].trace_context then
    spans.begin_reserved(leased)
  end
  return leased[1]
end

---Lease the next job; returns the job, or nil if there is none. `{ wait = seconds }` waits for one.
function M.reserve(self, opts)
  if opts == nil then
    return held_job(lease_now(self, command.PLAIN))
  end
  return held_job(lease(self, check_options("queue:reserve", opts)))
end

---Lease up to `count` jobs in one entry of the log. It waits only for the first. Returns a list, which may be empty.
function M.reserve_many(self, count, opts)
  if math.type(count) ~= "integer" or count < 1 then
    error("queue:reserve_many: the count must be a whole number above 0, got " .. tostring(count), 2)
  end
  opts = check_options("queue:reserve_many", opts)
  local request = { count = count, wait = opts.wait, visibility = opts.visibility, timeout = opts.timeout, worker = opts.worker }
  local leased, err = lease(self, request)
  if err then
    command.abandon(self, err)
    return nil, err
  elseif not leased then
    return {}
  end
  local list = table.move(leased, 1, #leased, 1, {})
  reservations.add(self, list)
  if trace.is_on and self.is_traced then
    spans.note_batch(self, list)
    spans.begin_reserved(list)
  end
  return list
end

---The job of a lease that `job:detach` has given.
function M.attach(self, lease_text)
  if not self.settings.stamp then
    queue_options.learn(self)
  end
  return jobs.attach(self, lease_text)
end

---Run `f(body, job)` for each job, several at a time: a return acknowledges it; after `nil, err` or an error it is tried again.
---The options may also follow the function, as those of `node:on` do.
function M.work(self, opts, f)
  opts, f = callable.options_and_handler(opts, f)
  opts = options.check("queue:work", opts, WORK_RULES)
  arguments.expect("queue:work", f, "function", "a function that does a job")
  local request = opts.visibility and { visibility = opts.visibility } or command.PLAIN
  return M.hire(self, { count = opts.workers or defaults.work.workers, timeout = opts.timeout }, request, f)
end

---Leases chosen jobs for workers, before these ask for any job. When it becomes due, it wakes the queue's `job_waits`.
---@class holt.JobSupplier
---@field is_due boolean
---@field take fun(self: holt.JobSupplier, request: holt.ReserveRequest): holt.Job|nil

---@class holt.WorkerSettings
---@field supplier? holt.JobSupplier

---Start workers whose reserves send `request`.
---@param self holt.Queue
---@param settings holt.WorkerSettings
---@param request holt.ReserveRequest
---@param f fun(body: any, job: holt.Job): ...
---@return holt.Workers
function M.hire(self, settings, request, f)
  local function lease_next(is_over)
    return only_job(lease_in_turn(self, request, math.huge, is_over))
  end
  local supplier = settings.supplier --[[@as holt.JobSupplier]]
  local function lease_supplied(is_over)
    if supplier.is_due then
      return supplier:take(request)
    end
    return lease_next(function() return supplier.is_due or is_over() end)
  end
  return workers.new(self, settings, f, supplier and lease_supplied or lease_next, request)
end

---Initialise the fields of a new handle that concern reserves.
function M.begin(queue)
  queue.leases = setmetatable({}, { __mode = "k" }) -- The lease of a job that the script has dropped expires.
  command.begin(queue)
end

return M
