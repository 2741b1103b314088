--- How jobs have ended: `result` and `results` of `node:queue(name)`.
--
-- Tasks wait at a member, those of clients too. A *board* has the waiters of one queue by the numbers of their jobs, and hears of each
-- job that leaves the queue. So a job wakes only its own waiters, and waiting adds nothing to the log.
-- @module holt.jobs.results
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local defer = require("holt.util.defer")
local lists = require("holt.util.lists")
local log_limit = require("holt.script.log_limit")
local lookup = require("holt.jobs.lookup")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local option_values = require("holt.jobs.option_values")
local options = require("holt.util.options")
local queue_options = require("holt.jobs.options")

local M = {}

local ANSWER_BYTES = 1 << 20 -- of the results in one answer; the result that passes it is the last
local ALIAS = "^holt%.job%." -- Such an id can change while its job waits.
local EXPIRED = "it expired before it could begin" -- objects/jobs/lifecycle/end.c stores this error only for a job that has expired.
local IDS_MAX = 1000
local RULES = { wait = { "seconds" }, linearizable = { "boolean" }, timeout = { "seconds" } }
local MAY_BE_LOST = "%s: queue '%s' has no result of job '%s', but that job may have ended: far above the cluster's quota no result is "
  .. "stored. Free space or raise the quota, and check whether the job has run before you enqueue it again"
local UNKNOWN, PENDING = { state = "unknown" }, { state = "pending" }

---@class holt.ResultBoard
---@field box holt.Box
---@field gates table<integer, table<holt.Gate, true>> By the number of a job.

---@type table<holt.Node, table<string, holt.ResultBoard>>
local boards = setmetatable({}, { __mode = "k" })

---The gates of the tasks that wait through a handle.
---@type table<holt.Queue, table<holt.Gate, true>>
local gates_of = setmetatable({}, { __mode = "k" })

--- Waiting at a member ------------------------------------------------------------------------------------------------

---@param gates? table<holt.Gate, true>
local function open_all(gates)
  for gate in pairs(gates or {}) do
    gate:open()
  end
end

---Any other change (a clear, an import, a snapshot, changes that were missed) may concern every job.
---@param board holt.ResultBoard
---@param change string
---@param number string
local function hear(board, change, _, number)
  local finished = change == "finish" and core.number_of_key(number)
  if finished and finished ~= core.constants.job.none then
    return open_all(board.gates[finished])
  end
  for _, gates in pairs(board.gates) do
    open_all(gates)
  end
end

---Have `gate` opened when one of these jobs leaves its queue, until the result is closed.
---@param node holt.Node
---@param name string
---@param numbers integer[]
---@param gate holt.Gate
---@return holt.Guard
local function enlist(node, name, numbers, gate)
  boards[node] = boards[node] or {}
  local board = boards[node][name]
  if not board then
    board = { box = core.object_new(node, object.number("queue"), name, "", codecs.raw.core, codecs.raw.core), gates = {} }
    boards[node][name] = board
    core.object_watch(board.box, board, hear, nil, "results")
  end
  local by_number = board.gates
  for i = 1, #numbers do
    local gates = by_number[numbers[i]]
    if gates then
      gates[gate] = true
    else
      by_number[numbers[i]] = { [gate] = true }
    end
  end
  return defer(function()
    for i = 1, #numbers do
      local gates = by_number[numbers[i]] or {}
      gates[gate] = nil
      by_number[numbers[i]] = next(gates) and gates or nil
    end
    if next(by_number) == nil then
      boards[node][name] = nil
      core.object_close(board.box)
    end
  end)
end

---Whether the queue keeps results, but the quota may leave no room for them.
---@param node holt.Node
---@param name string
---@return boolean
local function may_drop_results(node, name)
  if not (core.queue_summary(node, name) or {}).is_over_quota then
    return false
  end
  local _ <close>, about = core.object_view(node, name)
  local box = core.object_new(node, object.number("queue"), name, about and about.options or "", codecs.raw.core, codecs.raw.core)
  local settings = (core.object_jobs(box, 0, true) or {}).settings
  core.object_close(box)
  return (option_values.options(settings or {}).keep or 0) > 0
end

---@class holt.Node
---@field _lost_results_limit? holt.LogLimit

---A caller hears only that there is no such job. Warn if its result may have been dropped: see runtime/objects/jobs/index/result.c.
---@param node holt.Node
---@param name string
---@param ids (string|integer)[]
---@param list holt.StoredResult[]
local function warn_of_unknown(node, name, ids, list)
  local place = lists.find(list, UNKNOWN)
  if not (place and may_drop_results(node, name)) then
    return
  end
  node._lost_results_limit = node._lost_results_limit or log_limit.new(node, node.name, "warnings about missing results")
  if node._lost_results_limit:admits(name) then
    core.log("warn", MAY_BE_LOST:format(node.name, name, ids[place]))
  end
end

---@param node holt.Node
---@param name string
---@param ids (string|integer)[]
---@param given_ids? table<integer, string> By place: the id that the job must have, since an import can bring another job with its number.
---@return holt.StoredResult[] results
---@return integer pending Their number.
---@return boolean has_unknown
local function look(node, name, ids, given_ids)
  local list, pending, has_unknown, bytes = core.new_table(#ids, 0), 0, false, 0
  for i = 1, #ids do
    local found = PENDING
    if bytes <= ANSWER_BYTES then
      found = must(core.queue_result(node, name, lookup.address(ids[i]))) or UNKNOWN
    end
    local given_id = given_ids and given_ids[i]
    if given_id and found.number and found.id ~= given_id then
      found = UNKNOWN
    end
    list[i] = found
    if found.state == "pending" then
      pending = pending + 1
    elseif found.state == "unknown" then
      has_unknown = true
    elseif found.error == EXPIRED and found.bytes then -- The value is a mark of objects/jobs/lifecycle/end.c, and no result for a client.
      found.has_never_begun, found.bytes = true, nil
    else
      bytes = bytes + #(found.bytes or "") + #(found.error or "")
    end
  end
  return list, pending, has_unknown
end

---Have `gate` opened when the handle is closed, until the result is closed.
---@param queue holt.Queue
---@param gate holt.Gate
---@return holt.Guard
function M.tie(queue, gate)
  local own = gates_of[queue] or {}
  own[gate], gates_of[queue] = true, own
  return defer(function() own[gate] = nil end)
end

---The results of jobs, once one of them is not pending or the time is over. Raises error tables. Only at a member.
---@param node holt.Node
---@param name string
---@param ids (string|integer)[]
---@param wait number Seconds.
---@param timeout number Seconds for the other members to confirm that a job is unknown.
---@param queue? holt.Queue The wait ends when this handle is closed.
---@return holt.StoredResult[]
function M.await(node, name, ids, wait, timeout, queue)
  local deadline = core.now() + wait
  local list, pending, has_unknown = look(node, name, ids)
  if has_unknown then -- it may have been put at another member a moment ago
    must(core.cluster_wait(node, "barrier", timeout))
    list, pending = look(node, name, ids)
  end
  if #ids == 0 or pending < #ids or core.now() >= deadline then
    warn_of_unknown(node, name, ids, list)
    return list
  end
  local numbers, given_ids, gate = core.new_table(#ids, 0), core.new_table(#ids, 0), core.gate()
  for i = 1, #list do
    local found = list[i]
    numbers[i] = found.number
    if found.id and not found.id:find(ALIAS) then
      given_ids[i] = found.id
    end
  end
  local _ <close> = enlist(node, name, numbers, gate)
  local _ <close> = queue and M.tie(queue, gate)
  while pending == #ids and core.now() < deadline do
    if queue and queue.closed then
      break
    end
    gate:wait(math.max(0, deadline - core.now()))
    gate:shut()
    list, pending = look(node, name, numbers, given_ids)
  end
  warn_of_unknown(node, name, ids, list)
  return list
end

---The handle was closed: end the waits through it.
---@param queue holt.Queue
function M.dismiss(queue)
  open_all(gates_of[queue])
end

--- Expired jobs -------------------------------------------------------------------------------------------------------

---A caller gets only the text of the error, which says that the job has not begun. Warn that it may have, at most once a minute.
---@param handle { node: holt.Node } The queue or workflow that reports the job.
---@param job { queue: string, id: any }
---@param advice string
function M.warn_may_have_run(handle, job, advice)
  if log_limit.is_due(handle, "expired job") then
    local text = "%s: queue '%s': job '%s' has expired, but an earlier attempt may have run, although its error says \"%s\"; %s"
    core.log("warn", text:format(handle.node.name, job.queue, job.id, EXPIRED, advice))
  end
end

--- Methods ------------------------------------------------------------------------------------------------------------

---The results as they are stored, for arguments that are checked.
---@param queue holt.Queue
---@param method string
---@param ids (string|integer)[]
---@param opts holt.ResultOptions
---@param ... any Further arguments for the backend's `results`.
---@return holt.StoredResult[]|nil
---@return holt.Error? err
function M.stored(queue, method, ids, opts, ...)
  if opts.linearizable or not queue.has_read_results or queue.closed then -- a client saves this question from then on
    local reading = { linearizable = opts.linearizable, timeout = opts.timeout, stale = not opts.linearizable, try = true }
    local figures, err = object.read(queue, method, reading, queue_options.read, queue)
    if not figures then
      return nil, err
    end
    queue.has_read_results = true
  end
  local wait = opts.wait or defaults.result.wait
  local list, problem = queue.node.backend.results(queue, ids, wait, opts.timeout or core.cap_timeout(queue.timeout), ...)
  if queue.closed then
    return object.fail(queue, "closed", "this handle is closed")
  end
  return list, problem
end

---@param queue holt.Queue
---@param method string
---@param ids (string|integer)[]
---@param opts holt.ResultOptions
---@return holt.JobResult[]|nil
---@return holt.Error? err
local function read(queue, method, ids, opts)
  local list, problem = M.stored(queue, method, ids, opts)
  if not list then
    return nil, problem
  end
  local results = {}
  for i, found in ipairs(list) do
    results[i] = { id = ids[i], state = found.state, error = found.error }
    if found.state == "failed" and found.error == EXPIRED then
      results[i].reason = "expired"
      results[i].may_have_run = not found.has_never_begun or nil
    elseif found.bytes then
      local is_decoded, value = core.msgpack_decode(found.bytes)
      if not is_decoded then
        return nil, value
      end
      results[i].result = value
    end
  end
  return results
end

---The end of a sentence that begins with "there is no job".
---@param keep? number The queue's option; 0: it has none; nil: that is not known.
---@return string
function M.why_unknown(keep)
  return keep == 0 and ", and the queue keeps no results: it has no option 'keep'"
    or keep and (", and none with this id has ended in the last %.10g s"):format(keep) or " and no result of it"
end

---Add these methods to a class of queues.
---@param Queue table
function M.extend(Queue)
  ---@param ids (string|integer)[]
  ---@param opts? holt.ResultOptions
  ---@return holt.JobResult[]|nil
  ---@return holt.Error? err
  function Queue:results(ids, opts)
    if type(ids) ~= "table" or #ids == 0 or #ids > IDS_MAX then
      error(("queue:results: expected a list of 1 to %d ids or numbers of jobs"):format(IDS_MAX), 2)
    end
    for i = 1, #ids do
      lookup.check_id("queue:results", ids[i])
    end
    options.warn_of_hole("queue:results", ids)
    return read(self, "results", table.move(ids, 1, #ids, 1, {}), options.check("queue:results", opts, RULES))
  end

  ---@param id string|integer
  ---@param opts? holt.ResultOptions
  ---@return boolean|nil is_done
  ---@return any value
  ---@return string? detail
  function Queue:result(id, opts)
    lookup.check_id("queue:result", id)
    opts = options.check("queue:result", opts, RULES)
    local list, err = read(self, "result", { id }, opts)
    local found = list and list[1]
    if not found then
      return nil, err
    elseif found.state == "pending" then
      return object.fail(self, "timeout", "job '%s' has not ended %s", id,
        (opts.wait or 0) > 0 and ("within %g s; check that a worker runs"):format(opts.wait) or "yet; the option 'wait' waits for it")
    elseif found.state == "unknown" then
      local stored = self:options({ timeout = opts.timeout, stale = true, try = true })
      return object.fail(self, "not_found", "there is no job '%s'%s", id, M.why_unknown(stored and (stored.keep or 0)))
    elseif found.reason then
      if found.may_have_run then
        M.warn_may_have_run(self, { queue = self.name, id = id }, "to detect this, read the field may_have_run from queue:results")
      end
      return false, found.error, found.reason
    elseif found.state == "failed" then
      return false, found.error or "no reason was given"
    elseif found.error then
      return true, nil, found.error
    end
    return true, found.result
  end
end

local SMALL_BYTES = 4096 -- Sending a result of this size costs less than asking whether the queue wants it.

---Whether a worker sends what its function has returned. The queue may have got the option `keep` since the job was reserved.
---@param job any
---@param result any
---@return boolean
function M.is_worth_sending(job, result)
  if job.is_kept then
    return true
  end
  local bytes = core.msgpack_encode(result)
  if bytes and #bytes <= SMALL_BYTES then
    return true
  end
  local stored = job.queue:options(object.OWN_READ)
  return not stored or (stored.keep or 0) > 0
end

return M
