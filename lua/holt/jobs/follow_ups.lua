--- Follow-up jobs and runs: what a transaction enqueues or starts while it acknowledges a job or a journal's entry, its *cause*.
-- Their idempotency keys derive from that cause, so they are the same when the work is repeated after a restore.
--
-- The acknowledgement may come last, so ids and seeds are decided when the body has returned. A put gets an id, which
-- runtime/scripting/binding/objects/txn_ids.c derives. Every release must describe a cause by the same bytes.
-- @module holt.jobs.follow_ups
local core = require("holt.core")
local options = require("holt.util.options")

local M = {}

local NONE = {}
local NOT_ACKNOWLEDGED = "%s: %s: option 'entry' must be an entry of a journal that this transaction acknowledges; "
  .. "give entries[i], and call t:ack(entries)"

---The entries that a transaction acknowledges: see holt.journal.acks.
---@class holt.AckedEntries
---@field cause? string Nil for a batch of several entries, whose bounds differ after a restore.
---@field cause_of fun(self: holt.AckedEntries, entry: any): string|nil Nil if the transaction does not acknowledge that entry.
---@field split fun(self: holt.AckedEntries, place: string): holt.Error Have the batch handled in halves.

---@class holt.FollowUpRun
---@field entry? holt.Entry The option of its start.
---@field set_cause? fun(cause: string) Nil if the run has a seed already, from `key_seed` or from a step.

---@class holt.TxnRun
---@field acked_entries? holt.AckedEntries
---@field put_entries? table<integer, holt.Entry> The option `entry` of puts, by the ids of their operations.
---@field started_runs? holt.FollowUpRun[]

---Bytes that equal bodies share, also with a codec that writes the keys of a table in any order.
---@param queue any
---@param bytes string
---@return string
local function canonical_body(queue, bytes)
  if queue.is_canonical then
    return bytes
  end
  local is_decoded, body = core.object_decode(queue[1], bytes)
  if is_decoded then
    return core.msgpack_encode(body) or bytes
  end
  return bytes
end

---A script may use an id again, and the later job then has the same key. Only its number tells such a job from all others.
---@param job any
---@return string
local function cause_of_job(job)
  local queue = job.queue.name
  local origin = rawget(job, "from") or queue -- Reading an absent field of a job calls a metamethod.
  if core.is_key_reusable(job.unique_key, origin, job.id) then
    return string.pack("<zzi8", job.unique_key, queue, job.number)
  end
  return job.unique_key
end

---@param t holt.TxnRun
---@return string|nil cause Nil if the transaction acknowledges no job.
local function cause_of_jobs(t)
  local ended = t.ended or NONE
  local is_nacked = t.is_nacked or NONE
  if #ended == 1 and not is_nacked[ended[1]] then
    return cause_of_job(ended[1])
  end
  local causes = {}
  for _, job in ipairs(ended) do
    if not is_nacked[job] then
      table.insert(causes, cause_of_job(job))
    end
  end
  table.sort(causes)
  return causes[1] and core.digest("sha256", table.concat(causes))
end

---Give ids to the puts that follow the first `op_count` operations of a body that still runs.
---@param draft holt.Draft
---@param op_count integer
---@param cause string
function M.name_puts(draft, op_count, cause)
  draft:name_puts(op_count, cause, nil, canonical_body)
end

---Derive the ids and seeds of a body that has returned. It aborts the transaction of a batch in which one of them has no cause.
---@param t holt.TxnRun
---@param body function
---@return string|nil misuse The error to raise.
function M.conclude(t, body)
  local entries = t.acked_entries
  local runs = t.started_runs
  local put_entries = t.put_entries
  local has_ack = t.ended or entries
  local has_work = has_ack or runs or put_entries
  if not has_work or options.is_own(body) then
    return nil
  end
  local cause, put_causes
  if entries then
    cause = entries.cause
  else
    cause = cause_of_jobs(t)
  end

  if put_entries then
    put_causes = {}
    for id, entry in pairs(put_entries) do
      put_causes[id] = entries and entries:cause_of(entry)
      if not put_causes[id] then
        return NOT_ACKNOWLEDGED:format(core.place_of(body), "t:put")
      end
    end
  end
  local has_all_causes = t.draft:name_puts(0, cause, put_causes, canonical_body)

  for _, run in ipairs(runs or NONE) do
    local own_cause = cause
    if run.entry then
      own_cause = entries and entries:cause_of(run.entry)
      if not own_cause then
        return NOT_ACKNOWLEDGED:format(core.place_of(body), "t:start")
      end
    end
    if run.set_cause and own_cause then
      run.set_cause(own_cause)
    elseif run.set_cause then
      has_all_causes = false
    end
  end

  if entries and not has_all_causes then
    t.abortion = entries:split(core.place_of(body))
  end
  return nil
end

return M
