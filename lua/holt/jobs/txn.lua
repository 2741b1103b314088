--- Jobs in a transaction: puts, and reports on leases. `peek`, `pop` and `pairs` of the same body do not see their effects.
-- lua/holt/types/txn.lua describes the methods.
-- @module holt.jobs.txn
local core = require("holt.core")
local extensions = require("holt.objects.txn.extensions")
local jobs = require("holt.jobs.job")
local lookup = require("holt.jobs.lookup")
local object = require("holt.objects.object")
local objects = require("holt.objects.txn.objects")
local options = require("holt.util.options")
local puts = require("holt.jobs.put")
local queue_options = require("holt.jobs.options")
local tables = require("holt.util.tables")

local Txn = {}

local OP, QUEUE, enter, is_job = object.ops("queue"), objects.QUEUE, objects.enter, jobs.is_job
local NACK_RULES = { delay = { "seconds" }, error = { "any" } }
local ACK_RULES = { result = { "any" } }

--- Jobs that wait -----------------------------------------------------------------------------------------------------

---@param t holt.TxnRun
function Txn.put(t, handle, item, opts)
  local draft, place = enter(t, handle, "put", QUEUE)
  if item == nil then
    objects.refuse_nil("put")
  elseif opts == nil then
    return draft:put(place, handle[1], item, OP.put)
  end
  local replies = puts.check(handle, "t:put", opts, puts.TXN_RULES)
  if opts.timeout or opts.fence then
    error("t:put: the options 'timeout' and 'fence' apply to the whole transaction; give them to node:txn", options.script_level())
  end
  if replies then
    enter(t, replies, "put", QUEUE)
  end
  local receipt = draft:put(place, handle[1], item, puts.operation(handle, opts))
  if opts.entry then
    t.put_entries = t.put_entries or {}
    t.put_entries[draft:op_count()] = opts.entry
  end
  if replies then
    draft:operate(place, OP.reply_to, nil, nil, replies.name)
  end
  return receipt
end

---Enter the queue `name`, which has dead letters of the handle's queue.
---@param t holt.TxnRun
---@param handle table
---@param name string
---@param method string
---@return holt.Draft draft
---@return integer place
---@return table handle
local function enter_letters(t, handle, name, method)
  return enter(t, { object.beside(handle, name), kind = "queue", name = name, node = t.node }, method, QUEUE)
end

---@param draft holt.Draft
---@param place integer
---@param op integer
---@param id string|integer
---@return table receipt It has `is_done` after the commit.
local function steer(draft, place, op, id)
  local receipt = {}
  draft:operate(place, op, function(is_done) receipt.is_done = is_done end, nil, lookup.address(id))
  return receipt
end

---@param t holt.TxnRun
function Txn.promote(t, handle, id)
  local draft, place = enter(t, handle, "promote", QUEUE)
  lookup.check_id("t:promote", id)
  return steer(draft, place, OP.promote, id)
end

---If the job becomes a dead letter before the commit, the body runs again and finds that letter.
---@param t holt.TxnRun
---@param place integer
---@param id string|integer
local function require_not_dead(t, place, id)
  local number, text = lookup.address(id)
  t.draft:depend_on(place, object.IF.not_dead, text, number)
end

---@param t holt.TxnRun
function Txn.cancel(t, handle, id)
  local draft, place = enter(t, handle, "cancel", QUEUE)
  lookup.check_id("t:cancel", id)
  local letter, holder = lookup.locate(t.node, handle.name, id) ---@type any, any
  if not (letter and holder) then
    require_not_dead(t, place, id)
    return steer(draft, place, OP.cancel, id)
  end
  local _, letters_place, letters = enter_letters(t, handle, holder, "cancel")
  objects.read_all(t, letters_place, letters)
  local receipt = steer(draft, letters_place, OP.cancel, letter.number)
  draft:operate(place, OP.remember, nil, nil, 0, 0, lookup.given_id(letter) or "")
  return receipt
end

---Require, without a read, that the queue has no job with this id and no dead letter of one. Otherwise the commit gives `contended`.
---@param t any
---@param handle table
---@param id string
local function expect_no_job(t, handle, id)
  local draft, place = enter(t, handle, "put", QUEUE)
  draft:depend_on(place, object.IF.no_job, id, nil, id)
end

--- Leased jobs --------------------------------------------------------------------------------------------------------

---Require that the lease of a job holds.
---@param t holt.TxnRun
---@param method string
---@param job any
---@return holt.Draft draft
---@return integer place
local function require_lease(t, method, job)
  if not is_job(job) then
    objects.misuse(method, "expected a job from queue:reserve or queue:work, got %s", type(job))
  end
  local draft, place = enter(t, job.queue, method, QUEUE)
  draft:lease(place, job, job.number, job.is_void and jobs.NO_FENCE or job.fence)
  return draft, place
end

---The commit ends the lease of this job.
---@param t holt.TxnRun
---@param job any
local function note_end(t, job)
  local ended = t.ended
  if ended then
    ended[#ended + 1] = job
  else
    t.ended = { job }
  end
end

---End a lease with an operation that is no acknowledgement.
---@param t holt.TxnRun
---@param place integer
---@param job any
---@param name string
---@param numbers integer[]
---@param texts string[]
local function release(t, place, job, name, numbers, texts)
  t.draft:operate(place, OP[name], nil, nil, table.unpack(table.move(texts, 1, #texts, #numbers + 1, numbers)))
  note_end(t, job)
  t.is_nacked = t.is_nacked or {}
  t.is_nacked[job] = true
end

---@param t holt.TxnRun
function Txn.ack(t, job, opts)
  local acknowledge = not is_job(job) and extensions.acknowledger_of(job)
  if acknowledge then
    return acknowledge(t, job, opts)
  elseif not is_job(job) then
    objects.misuse("ack", "expected a job from queue:reserve or queue:work, or the entry that a journal's handler gets as its second "
      .. "argument, got %s", type(job))
  end
  local draft, place = require_lease(t, "ack", job)
  local result = options.check("t:ack", opts, ACK_RULES).result
  local name, value, args = jobs.ack_op(job, result)
  draft:operate(place, OP[name], nil, value or nil, table.unpack(args))
  note_end(t, job)
end

---@param t holt.TxnRun
function Txn.nack(t, job, opts)
  opts = options.check("t:nack", opts, NACK_RULES)
  local _, place = require_lease(t, "nack", job)
  release(t, place, job, "nack", jobs.nack_args(job, opts))
end

---@param t holt.TxnRun
function Txn.snooze(t, job, time)
  local _, place = require_lease(t, "snooze", job)
  release(t, place, job, jobs.snooze_op(job, "t:snooze", time))
end

---@param t holt.TxnRun
function Txn.fail(t, job, why)
  local _, place = require_lease(t, "fail", job)
  enter_letters(t, job.queue, jobs.letters_of(job.queue), "fail")
  release(t, place, job, "fail", jobs.fail_args(job, why))
end

---@param t holt.TxnRun
function Txn.extend(t, job, seconds)
  local is_positive = type(seconds) == "number" and seconds > 0
  if seconds ~= nil and not is_positive then
    objects.misuse("extend", "expected a number of seconds above 0, got %s", tostring(seconds))
  end
  local draft, place = require_lease(t, "extend", job)
  seconds = seconds or job.visibility
  local ends = core.now() + seconds
  job.ends = math.min(job.ends, ends) -- A shorter time may count though its answer is lost.
  local function on_result(is_done)
    if is_done then
      job.ends = ends
    end
  end
  draft:operate(place, OP.extend, on_result, nil, job.number, job.fence, jobs.ms(seconds))
end

---@param t holt.TxnRun
function Txn.progress(t, job)
  local draft, place = require_lease(t, "progress", job)
  if job.attempts == 1 and not job.error then
    return
  end
  local function on_result(is_done)
    if is_done then
      job.attempts, job.error, job.traceback = 1, nil, nil
    end
  end
  draft:operate(place, OP.progress, on_result, nil, job.number, job.fence)
end

--- Jobs with an owner -------------------------------------------------------------------------------------------------

---Put a job with terms (runtime/objects/jobs/format/terms.h).
---@param t holt.TxnRun
---@param handle table
---@param item any
---@param opts holt.PutOptions With the option `reply`.
---@param terms holt.QueueValues Its attempts, back-off and dead letter queue.
---@param idempotency_key string
local function put_owned(t, handle, item, opts, terms, idempotency_key)
  local draft, place = enter(t, handle, "put", QUEUE)
  local replies = assert(puts.check(handle, "t:put", opts))
  enter(t, replies, "put", QUEUE)
  draft:put(place, handle[1], item, puts.operation(handle, opts))
  local has_backoff = terms.backoff_min and 1 or 0
  local min, max = terms.backoff_min or 0, terms.backoff_max or 0
  draft:operate(place, OP.own, nil, nil, terms.attempts or 0, has_backoff, min, max, replies.name, terms.dead or "", idempotency_key)
end

---As `t:fail`, but the dead letter keeps the job's key: see runtime/objects/jobs/lifecycle/park.h.
---@param t any
---@param job holt.Job
---@param why string
local function park(t, job, why)
  local _, place = require_lease(t, "fail", job)
  enter_letters(t, job.queue, jobs.letters_of(job.queue), "fail")
  release(t, place, job, "park", jobs.fail_args(job, why))
end

local methods = tables.merged(Txn)
options.count_arguments(methods, "t")

-- Calls of these begin in C, and come here only if there is something to check: see runtime/scripting/binding/objects/txn_methods.c.
for _, name in ipairs({ "put", "ack", "progress" }) do
  methods[name] = core.txn_method(name, methods[name], jobs.class, queue_options.remember_ms)
  options.count_as_own(methods[name])
end

return { methods = methods, park = park, put_owned = put_owned, expect_no_job = expect_no_job }
