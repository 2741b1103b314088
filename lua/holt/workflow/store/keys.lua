--- The idempotency keys of steps and jobs. Other systems remember them, so every release must derive the same ones.
--
-- The time of its start tells a run from others with its id. A run that another run starts has a *seed* instead, which comes from the
-- key of the starting call. So it has the same keys if it is started again after a restore. The same goes for a run whose transaction
-- acknowledges a job, or an entry of a journal. The option `key_seed` of a start overrides all of these.
-- @module holt.workflow.store.keys
local core = require("holt.core")
local follow_ups = require("holt.jobs.follow_ups")

local M = {}

local KEY_BYTES = 16

---@class holt.workflow.Head
---@field seed? string

---@param identity string
---@return string
local function hash(identity)
  return core.to_hex(core.digest("sha256", identity):sub(1, KEY_BYTES))
end

---@param run holt.workflow.Run
---@param name string
---@return string
function M.of_step(run, name)
  local head = run.head
  if head.seed then
    return hash(string.pack("<xzzi8", head.seed, name, head.round or 0))
  end
  local started_ms = math.floor(head.started * 1000 + 0.5)
  return hash(string.pack("<zzzi8i8", run.store.name, run.id, name, started_ms, head.round or 0))
end

---The seed of a run that is started with the option `key_seed`.
---@param workflow string
---@param key_seed string
---@return string
function M.seed_of_option(workflow, key_seed)
  return hash(string.pack("<zzs4", "key_seed", workflow, key_seed))
end

---The seed of a child, or the key of a job. An item with an id of its own keeps it at any place in its list.
---@param run holt.workflow.Run
---@param launch holt.workflow.Launch
---@return string
function M.of_branch(run, launch)
  local record, id = launch.record, launch.options.id
  local index = not id and record.index
  local call_key = M.of_step(run, record.each or launch.name)
  return hash(string.pack("<zzi8", call_key, id or "", index or 0))
end

---The seed of a run that takes the place of an ended one. It follows from the seed of that run, or else from the time of its start.
---@param workflow string
---@param id string
---@param former holt.workflow.Head
---@param reruns integer
---@return string
function M.seed_of_rerun(workflow, id, former, reruns)
  return hash(string.pack("<zzzzi8", "rerun", workflow, id, former.seed or ("%.3f"):format(former.started), reruns))
end

---Note the call on whose behalf a transaction runs a function of the script.
---@param t any
---@param run holt.workflow.Run
---@param name string
---@param item_id? string Of the item that `w:each` collects.
function M.note_caller(t, run, name, item_id)
  t.workflow_call = { run = run, name = name, item_id = item_id }
end

---The seed of a run that `t:start` starts, or nil if the transaction belongs to no run.
---@param t any
---@param workflow string
---@param id string
---@return string|nil
function M.seed_in(t, workflow, id)
  local call = t.workflow_call
  return call and hash(string.pack("<zzzz", M.of_step(call.run, call.name), call.item_id or "", workflow, id))
end

---Give ids to the jobs that the function of a `w:txn` or a `collect` has put without one. They derive from the key of that call.
---@param t any
---@param op_count integer The number of operations that the transaction had before that function.
---@param index? integer Of the item that `w:each` collects.
---@param item_id? string Of that item, if the script has chosen it.
function M.name_puts(t, op_count, index, item_id)
  local call = t.workflow_call
  if t.draft:has_unnamed_put(op_count) then
    local cause = string.pack("<zzi8", M.of_step(call.run, call.name), item_id or "", index or 0)
    follow_ups.name_puts(t.draft, op_count, cause)
  end
end

---The seed of a run whose transaction acknowledges a job or an entry.
---@param cause string See holt.jobs.follow_ups.
---@param workflow string
---@param id string
---@return string
function M.seed_of_cause(cause, workflow, id)
  return hash(string.pack("<s4zz", cause, workflow, id))
end

return M
