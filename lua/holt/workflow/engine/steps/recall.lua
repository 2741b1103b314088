--- Attempts that their worker could not note: it has lost its lease, or has found the state full. Runs stored by release 0.4 have no notes.
--
-- After a lost lease, the step after the last record counts as begun. The next worker keeps the lease in the head at once, and turns it
-- into a note when its replay has come to that step. Other code fits if it reaches the step that the worker has stored
-- (next_step.lua), or if that worker has stored none and so has begun none.
--
-- The rest is for code that reaches another call, and for workers that store no names. If the code asks `w:began` after the last record,
-- the answers decide which step had begun:
--
-- - Code that has got the answer false *announces* its next step before it begins. So a lost lease without such a note belongs to
--   code without that guard, and the step is the one for which the guard asks.
-- - The worker may also have died just before its announcement. So the name of a lease has a digest of its code, and the same code
--   answers its guards by the notes alone. The digest misses modules that are loaded after the workflow is defined; for those, the
--   name lists the guards that its code has met.
--
-- Without such a guard, other code may come to another step than the one that had begun. Under `strict` that code does not fit the run,
-- and the lease stays in the head until code fits or an operator skips the unknown step. Otherwise a worker with another digest says in
-- the note and in its log that the step is a guess. A guard tells only of the code that it was written to replace. So the map
-- names the last two codes that have started, and no guard counts for the lease of an older one.
-- @module holt.workflow.engine.steps.recall
local attempted = require("holt.workflow.store.attempted")
local attempts = require("holt.workflow.engine.steps.attempts")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local crashes = require("holt.workflow.engine.steps.crashes")
local digest = require("holt.script.digest")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local next_step = require("holt.workflow.engine.steps.next_step")
local quota = require("holt.cluster.quota")
local replays = require("holt.workflow.engine.replay")
local tables = require("holt.util.tables")
local writes = require("holt.workflow.engine.writes")

local M = {}

local NONE = {}
local RELEASES_KEY = "releases:"
local LEASE_NAME_MAX = 64 -- bytes
local MARK_BYTES, CODE_DIGITS = 3, 6
local GUESSED = crashes.LEASE_ENDED .. "; its worker may have had other code, and been at another step"
local GUESS_WARNING = "%s: run '%s' of workflow '%s' lost its lease at a worker that may have had other code; this code goes on with %s. "
  .. "If that worker had started another step, the run does not know of it and will not compensate it: check that step's effect"
local UNKNOWN = "its worker has died under other code, and no guard shows which step it had begun; this code would go on with %s. "
  .. "Deploy %s; or check the effect of that worker's step, and retry the run with --skip " .. attempted.UNKNOWN
local GAP_REMEDY = "the dead worker's code again (two other releases have started since, and a withdrawn canary counts as one)"
local HAS_STORED_NAME = { step = true, undo = true }
local IS_WAIT, IS_HALT = { sleep = true, wait = true, each = true }, { stuck = true, raised = true }

---@class holt.workflow.Head
---@field lost? holt.workflow.LostLease

---The last lease that a run has lost.
---@class holt.workflow.LostLease
---@field position string
---@field attempt integer
---@field lease? holt.Attempt Until its step has a note.
---@field is_skipped? boolean An operator lets other code go on.
---@field has_gap? boolean A further code was deployed between that of its worker and that of the next worker.

---@class holt.workflow.Handle
---@field request holt.ReserveRequest Of its workers.

--- The names of leases ------------------------------------------------------------------------------------------------

---The version and a digest of the code, such as "v2-5f0a3c".
---@param workflow holt.workflow.Handle
---@return string
function M.lease_name(workflow)
  return ("v%d-%s"):format(workflow.version, digest.of_function(workflow.f):sub(1, CODE_DIGITS))
end

---@param holder holt.Attempt|holt.ReserveRequest
---@return string
local function code_of(holder)
  return (holder.worker or ""):match("^%S*")
end

---@param lease holt.Attempt
---@param workflow holt.workflow.Handle
---@return boolean
local function has_same_code(lease, workflow)
  return code_of(lease) == code_of(workflow.request)
end

---@param lease holt.Attempt
---@return integer|nil
local function version_of(lease)
  local digits = (lease.worker or ""):match("^v(%d+)")
  return digits and math.tointeger(tonumber(digits))
end

---@param guard string The name that `w:began` was given.
---@return string
local function mark_of(guard)
  return " " .. core.to_hex(core.digest("sha256", guard):sub(1, MARK_BYTES))
end

-- Whether the worker of a lost lease is known to have had this guard. It has then announced each step that it began after it.
---@param lease holt.Attempt
---@param workflow holt.workflow.Handle
---@param guard string
---@return boolean
local function had_guard(lease, workflow, guard)
  local covers_all_modules = M.lease_name(workflow) == code_of(lease)
  return has_same_code(lease, workflow) and (covers_all_modules or assert(lease.worker):find(mark_of(guard), 1, true) ~= nil)
end

---Store this code as the last that has started. Raises an error that may pass.
---@param workflow holt.workflow.Handle
function M.note_release(workflow)
  local code = code_of(workflow.request)
  local _, err = workflow.store.runs:update(RELEASES_KEY, function(last)
    if not last or last[1] ~= code then
      return { code, last and last[1] }
    end
  end)
  assert(not errors.is_transient(err), err)
end

--- Before the replay --------------------------------------------------------------------------------------------------

-- In a full state only this lease knows of the change.
---@param run holt.workflow.LeasedRun
---@param change fun(head: holt.workflow.Head)
---@return any err
local function write(run, change)
  local is_saved, err = attempts.write_head(run, change)
  if is_saved or err then
    return err or select(2, writes.refresh(run))
  end
  local head = tables.merged(run.head)
  change(head)
  head.next_step = run.head.next_step -- This field must tell what the cluster has.
  run.head = head
end

---@param run holt.workflow.Run
---@return string
local function position_of(run)
  return ("%d:%d:%s"):format(run.head.round or 0, run.count, run.head.canceled_at or "")
end

-- The first of the last `most` leases that were lost in a row. The workers of the later ones died before they could store it in
-- the head, so they have begun no step, unless the quota has refused that write.
---@param history holt.Attempt[] The last one is the lease of this worker.
---@param most integer
---@return holt.Attempt|nil
---@return boolean are_promised Each of these workers has stored the names of its steps.
local function first_lost(history, most)
  local first
  local are_promised = true
  for i = #history - 1, math.max(1, #history - most), -1 do
    if history[i].error ~= crashes.LEASE_ENDED then
      break
    end
    first = history[i]
    are_promised = are_promised and next_step.is_promised(first)
  end
  return first, are_promised
end

---@param run holt.workflow.LeasedRun
---@return any err
local function keep_lost_lease(run)
  local job, position = run.job, position_of(run)
  local noted = run.head.lost
  if not noted or noted.position ~= position then
    noted = { position = position, attempt = 1 }
  elseif noted.attempt == job.attempts and not noted.lease then
    return nil
  end
  local info, err = writes.retrying(job, job.queue.get, job.queue, job.id)
  local releases, problem = writes.retrying(job, run.store.runs.get, run.store.runs, RELEASES_KEY, { linearizable = true })
  if err or problem then
    return err or problem
  end
  local history = info and info.history or NONE
  local first, are_promised = first_lost(history, math.max(1, job.attempts - noted.attempt))
  local lease = noted.lease or first
  lease = lease or { started = clock.now(run.store.node), duration = 0 } -- A full state keeps no history.
  if not are_promised then
    lease = next_step.without_promise(lease)
  end
  local version = not run.version and version_of(lease) or nil
  run.version = run.version or version
  local former = releases and releases[1]
  if former and former == code_of(run.workflow.request) then
    former = releases[2]
  end
  local has_gap = former and lease.worker and former ~= code_of(lease)
  return write(run, function(head)
    head.lost = tables.merged(noted, { attempt = job.attempts, lease = lease, has_gap = has_gap or nil })
    head.version = head.version or version
  end)
end

-- The note that the head of a run lacks for the error of its job, if any.
---@param run holt.workflow.Run
---@param job { error?: string, attempts?: integer }
---@param now number
---@return holt.workflow.Note|nil
local function infer(run, job, now)
  local name = (job.error or ""):match("^step '(.-)': ")
  if not name or run.records[name] or attempted.knows_next(run) then
    return nil
  end
  return { name = name, kind = "step", began = now, count = math.max(1, (job.attempts or 0) - 1), error = job.error, is_inferred = true }
end

---Find out what the job's error says of attempts that the head lacks.
---@param run holt.workflow.LeasedRun Its version may still be open.
---@return any err
function M.review(run)
  local job = run.job
  if job.error == crashes.LEASE_ENDED then
    return keep_lost_lease(run)
  end
  local note = infer(run, job, clock.now(run.store.node))
  if not note then
    return nil
  end
  local _ <close> = quota.spare_reserve()
  return write(run, function(head) attempted.add(head, run, note) end)
end

---What a check knows of a run's job.
---@alias holt.workflow.CheckedJob { tenant?: string, error?: string, leases?: holt.Attempt[] }

---The same for a check, which writes nothing.
---@param run holt.workflow.Run
---@param job holt.workflow.CheckedJob
function M.foresee(run, job)
  local note, last = infer(run, job, 0), job.leases and job.leases[#job.leases] or NONE
  run.head = tables.merged(run.head)
  if note then
    attempted.add(run.head, run, note)
  elseif last.error == crashes.LEASE_ENDED and not M.pending_lease(run) then
    run.head.lost = { position = position_of(run), attempt = 1, lease = last }
  end
end

--- At the next step ---------------------------------------------------------------------------------------------------

---The lost lease whose step has no note yet.
---@param run holt.workflow.Run
---@return holt.Attempt|nil
function M.pending_lease(run)
  local lost = run.head.lost or NONE
  return lost.position == position_of(run) and lost.lease or nil
end

-- Replay a run with another answer to one guard. The guard is about this place of the run only if that leads to the call that it names.
---@param run holt.workflow.LeasedRun
---@param field "assumed"|"assumed_record"
---@param guard string
---@return holt.workflow.Replay trial
---@return holt.workflow.Call|nil named
local function try_guard(run, field, guard)
  local trial = tables.assign(replays.new(run.workflow.f, run), { [field] = guard })
  local reached = trial:next()
  return trial, reached.name == guard and reached or nil
end

-- A replay that has come to the step which the lost lease may have begun.
---@param run holt.workflow.LeasedRun
---@param lease holt.Attempt
---@param has_gap? boolean
---@return holt.workflow.Replay
---@return holt.workflow.Call
---@return boolean is_guarded A guard names the call to which the former code has come.
local function replay_lost(run, lease, has_gap)
  local plain = replays.new(run.workflow.f, run)
  local call, guards = plain:next(), plain.guards or NONE
  if attempted.knows_next(run) then
    return plain, call, false
  end
  local is_guarded = #guards > 0 and guards[#guards] == call.name
  for _, guard in ipairs(guards) do
    if guard ~= call.name and not had_guard(lease, run.workflow, guard) then
      local trial, named = try_guard(run, "assumed", guard)
      if named and named.kind == "step" and not has_gap then
        return trial, named, true
      elseif named and named.kind ~= "undo" then -- Other calls have no effect without a record.
        is_guarded = true
      end
    end
  end
  for _, guard in ipairs(plain.unrecorded or NONE) do -- The code passes over such a step, so that must cost no undo.
    local trial, named = try_guard(run, "assumed_record", guard)
    if named and #lists.filter(trial.undos, function(undo) return not plain.used[undo.name] end) == 0 then
      is_guarded = true
    end
  end
  return plain, call, is_guarded
end

-- Whether the run or its version shows that the worker of a lost lease has begun no other step than `call`.
---@param replay holt.workflow.Replay
---@param call holt.workflow.Call
---@param lease holt.Attempt
---@return boolean
local function is_known(replay, call, lease)
  local run = replay.run --[[@as holt.workflow.LeasedRun]]
  local note = call.name and attempted.find(run, call.name)
  local has_begun = note and note.place == run.count
  local is_waiting = IS_WAIT[call.kind] and run.records[call.name] -- No code gets past that record without a write.
  if has_begun or is_waiting then
    return true
  elseif not version_of(lease) then
    -- A lease names no code if it was taken while the state was full, or stored by release 0.4. A crash alone must not leave its run stuck.
    return true
  elseif version_of(lease) == run.workflow.version then
    return has_same_code(lease, run.workflow)
  end
  return replay.has_read_version
end

-- Replay a run whose lost lease has stored the names of its steps.
---@param run holt.workflow.LeasedRun
---@return holt.workflow.Replay
---@return holt.workflow.Call|nil call Nil if the code does not reach the stored step.
local function replay_stored(run)
  local name, undo = next_step.find(run)
  local replay = replays.new(run.workflow.f, run)
  if not attempted.knows_next(run) then -- A note proves that its step has begun, which a stored name does not.
    replay.assumed = name
  end
  local call = replay:next()
  if name and call.kind == "abandon" then -- Each lease checks the branches of earlier rounds again, before the next undo.
    call = replay:next_undo() or call
  end
  local is_reached = HAS_STORED_NAME[call.kind] and call.name == (undo or name)
  if name and not is_reached then
    return replay, nil
  end
  return replay, call
end

---@param run holt.workflow.LeasedRun
---@param lease holt.Attempt
---@return string
local function stored_words(run, lease)
  local name = next_step.is_promised(lease) and next_step.find(run)
  return name and (", but the run has stored '%s' as its next step"):format(name) or ""
end

---Replay a run as far as the step that its lost lease may have begun. Code that cannot know that step may not fit.
---@param run holt.workflow.LeasedRun It need not be leased.
---@return holt.workflow.Replay
---@return holt.workflow.Call
---@return boolean? is_certain The lease had other code, and the stored name shows that it has begun no other step.
function M.replay(run)
  local lease = M.pending_lease(run)
  if not lease then
    local replay = replays.new(run.workflow.f, run)
    return replay, replay:next()
  elseif next_step.is_promised(lease) and not has_same_code(lease, run.workflow) then
    local replay, call = replay_stored(run)
    if call then
      return replay, call, true
    end
  end
  local has_gap = run.head.lost.has_gap and not has_same_code(lease, run.workflow)
  local replay, call, is_guarded = replay_lost(run, lease, has_gap)
  local is_unknown = is_guarded and has_gap
  if run.workflow._is_strict and not is_guarded then
    is_unknown = not is_known(replay, call, lease)
  end
  if is_unknown and not (run.head.lost.is_skipped or IS_HALT[call.kind]) then
    local remedy = has_gap and GAP_REMEDY or "the former code, a guard, or strict = false to insert a step"
    call = { kind = "stuck", is_misfit = true, error = UNKNOWN:format(replays.words(call) .. stored_words(run, lease), remedy) }
    replay.ending = call
  end
  return replay, call
end

---@param run holt.workflow.Run
---@param lease holt.Attempt
---@return holt.workflow.Span
local function span_of(run, lease)
  local began, ended = lease.started, lease.started + lease.duration
  for _, record in pairs(run.records) do
    began = math.max(began, math.min(record.ended or began, ended))
  end
  return { began = began, ended = ended, due = ended }
end

---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return boolean
local function is_first_attempt(run, call)
  if call.kind ~= "step" or run.head.cancel then
    return false
  end
  return not attempted.find(run, call.name)
end

---Give the lost lease that the head keeps to its step. This calls the run's function. If that cannot go on, the run keeps its replay.
---@param run holt.workflow.LeasedRun
---@return any err
function M.attribute(run)
  local lost = assert(run.head.lost)
  local lease = M.pending_lease(run)
  if not lease then
    return nil
  end
  local note
  local replay, call, is_certain = M.replay(run)
  run.replay = replay
  if IS_HALT[call.kind] then -- Other code may know the step.
    return nil
  end
  local is_guess = not (is_certain or has_same_code(lease, run.workflow))
  if is_guess then
    core.log("warn", GUESS_WARNING:format(run.store.node.name, run.id, run.store.name, replays.words(call)))
  end
  if attempted.IS_WORK[call.kind] then
    local version = version_of(lease)
    note = attempts.note_of(run, call, span_of(run, lease), is_guess and GUESSED or crashes.LEASE_ENDED)
    note.by = version and attempted.signature(version, lease.node or "")
    local follows_guard = (run.replay.new_guards or NONE)[1] ~= nil
    if follows_guard and is_first_attempt(run, call) then -- This note takes the place of the one that `announce` writes.
      note.is_announced = true
    end
  end
  local name, undo = next_step.find(run)
  if is_certain and undo then -- The replay does not enter an undo, but a guard in there must know of its step.
    note = tables.merged(note, { name = name, kind = "step", undo = undo })
  end
  run.replay = nil
  return write(run, function(head)
    -- A wait or a join ends without a new record, so the step after it has the same position, and counts its attempts anew.
    head.lost = note and { position = lost.position, attempt = lost.attempt }
    if note then
      attempted.add(head, run, note)
    end
  end)
end

---The code has come to `call` after a guard has said false. If that is a step, note it before it begins. So a guard that stays in the code
---is not taken for a guard of the next deploy. `w:has` costs that write too, but binds no other code to the step.
---@param run holt.workflow.LeasedRun
---@param call holt.workflow.Call
---@return any err
function M.announce(run, call)
  local request, is_announced = run.workflow.request, run.replay.new_guards[1] and true
  for _, guard in ipairs(run.replay.new_guards) do -- The names of later leases list these guards.
    local name, mark = assert(request.worker), mark_of(guard)
    if #name + #mark <= LEASE_NAME_MAX and not name:find(mark, 1, true) then
      request.worker = name .. mark
    end
  end
  run.replay.new_guards = nil
  if not is_first_attempt(run, call) then
    return nil
  end
  local note = tables.merged(attempts.note_of(run, call), { is_announced = is_announced })
  return write(run, function(head)
    attempted.add(head, run, note)
    next_step.set(head, run, call)
  end)
end

return M
