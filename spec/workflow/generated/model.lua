--- What the programs of generator.lua may do. It judges by the notes of the nodes, the ledger, and what callers were told, and reads no
-- record of the engine. Each complaint names a promise, which docs/reference/guarantees.md states.
local lists = require("holt.util.lists")

local MARGIN = 0.5 -- Seconds by which a node may be wrong about the cluster's time.

local Model = {}
Model.__index = Model

function Model:expect(is_true, promise, text, ...)
  if not is_true and not self.broken[promise] then
    self.broken[promise] = text:format(...)
  end
end

-- The notes of one sort about a call or program, the oldest first.
function Model:notes(what, id)
  return self.seen.notes[what .. " " .. id] or {}
end

function Model:first(what, id)
  return self:notes(what, id)[1]
end

function Model:expect_all(what, id, value, promise)
  for _, note in ipairs(self:notes(what, id)) do
    self:expect(note.value == value, promise, "%s: %s '%s' at %.3f; expected '%s'", id, what, note.value, note.time, value)
  end
end

function Model:expect_alike(what, id, promise)
  local first = self:first(what, id)
  self:expect_all(what, id, first and first.value, promise)
end

function Model:expect_booked(id, least, most)
  local count = self.seen.ledger[id] or 0
  self:expect(count >= least and count <= most, "transactions", "%s is booked %d times", id, count)
end

local function calls_of(program)
  return lists.joined(program.rounds[1], program.rounds[2] or {})
end

-- Single calls. Each check gets the first note that the call has returned, if there is one.

local CHECKS = {}

local function check_executions(model, call)
  local began = model:notes("began", call.id)
  if not began[1] then
    return
  end
  local key = began[1].value
  model:expect_alike("began", call.id, "keys")
  model:expect(not model.owners[key], "keys", "%s has the key of %s", call.id, model.owners[key])
  model.owners[key] = call.id
  if model.conditions.repeats_break then
    local count = #began - #model:notes("refused", call.id)
    model:expect(count <= 1, model.conditions.repeats_break, "%s has run %d times, last at %.3f", call.id, count, began[#began].time)
  end
end

function CHECKS.step(model, call, returned)
  check_executions(model, call)
  if not returned then
    return
  end
  local is_own = lists.find_by(model:notes("gave", call.id), "value", returned.value)
  model:expect(is_own, "replay", "%s has returned '%s', which its function never gave", call.id, returned.value)
  for _, began in ipairs(model:notes("began", call.id)) do
    model:expect(began.time <= returned.time, "steps", "%s was recorded by %.3f, and began at %.3f", call.id, returned.time, began.time)
  end
end

function CHECKS.txn(model, call, returned)
  local count = call.aborts and 0 or 1
  model:expect_booked(call.id, returned and count or 0, count)
  model:expect_all("returned", call.id, call.aborts and "declined" or call.id, "transactions")
end

function CHECKS.undo(model, call)
  check_executions(model, call)
  model:expect_all("undone", call.id, call.id, "undos")
  model:expect_alike("worked", call.id, "children")
  if call.by == "w:txn" then
    model:expect_booked(call.id, model:first("undone", call.id) and 1 or 0, 1)
  end
end

local function earliest_end(model, call)
  return (call.at or model:first("reached", call.id).time + call.seconds) - MARGIN
end

function CHECKS.sleep(model, call, returned)
  if returned and not model.conditions.has_wrong_clocks then
    model:expect(returned.time >= earliest_end(model, call), "deadlines", "%s has ended early, at %.3f", call.id, returned.time)
  end
end

function CHECKS.wait(model, call)
  model:expect_all("returned", call.id, call.id, "signals")
end

function CHECKS.deadline(model, call, returned)
  if not returned or model.conditions.has_wrong_clocks then
    return
  end
  local signal = model.seen.signals[call.id] or { sent = math.huge }
  if returned.value == "timeout" then
    CHECKS.sleep(model, call, returned)
    local is_in_time = signal.accepted and signal.accepted < earliest_end(model, call)
    model:expect(not is_in_time, "deadlines", "%s has timed out despite a signal at %s", call.id, signal.accepted)
  else
    CHECKS.wait(model, call)
    model:expect(signal.sent < (call.at or math.huge) + MARGIN, "deadlines", "%s has taken a signal of %.3f", call.id, signal.sent)
  end
end

function CHECKS.loop(model, call, returned)
  local people = lists.keys(call.people)
  model:expect_all("returned", call.id, table.concat(people, " "), "replay")
  for _, person in ipairs(people) do
    model:expect_booked(call.id .. "." .. person, returned and 1 or 0, 1)
  end
end

function CHECKS.job(model, call)
  CHECKS.join(model, { id = call.id, branches = { call } })
end

-- What each child or job of a call gives, and how many of them fail. None is put twice.
local function check_branches(model, call)
  local results, failed = {}, 0
  for i, branch in ipairs(call.branches) do
    local child = model.programs[branch.child]
    results[i] = branch.child or branch.id
    if branch.fails or child and child.ending == "failed" then
      results[i], failed = "declined", failed + 1
    end
    model:expect_alike("worked", branch.id, "children")
  end
  return results, failed
end

function CHECKS.join(model, call)
  local results, failed = check_branches(model, call)
  model:expect_all("returned", call.id, failed > 0 and "declined" or table.concat(results, " "), "children")
end

function CHECKS.each(model, call, returned)
  local results, failed = check_branches(model, call)
  local is_complete = failed <= call.failures
  local counts = ("%d done, %d failed"):format(#results - failed, failed)
  model:expect_all("returned", call.id, is_complete and counts or "declined", "children")
  local is_collected = returned and is_complete
  for i, branch in ipairs(call.branches) do
    model:expect_booked(branch.id .. "=" .. results[i], is_collected and 1 or 0, 1)
  end
end

function CHECKS.detach(model, call, returned)
  model:expect(not returned or model:first("run", call.child), "children", "%s has never run", call.child)
  if call.form == "id" then
    model:expect_all("run", call.child, call.child, "children")
  end
end

-- Whole runs

local function is_undone(run)
  return run.state == "failed" or run.state == "canceled"
end

local function check_end(model, program, run)
  if run.state == "canceled" then
    local has_cause = model.seen.cancels[program.id] or is_undone(model.seen.runs[program.parent] or {})
    model:expect(has_cause, "ends", "%s is canceled without a cause", program.id)
    return
  end
  model:expect(run.state == program.ending, "ends", "%s is %s, not %s", program.id, run.state, program.ending)
  model:expect(run.state ~= "done" or run.result == program.id, "ends", "%s has the result %s", program.id, run.result)
  for _, call in ipairs(program.rounds[#program.rounds]) do
    local is_required = not call.edit or call.edit == "guarded" and run.version == 2
    model:expect(not is_required or model:first("returned", call.id), "deploys", "%s was passed over", call.id)
  end
end

-- The worker may not have heard of the cancel when it begins one more step.
local function check_cancel(model, program)
  local accepted = (model.seen.cancels[program.id] or {}).accepted or math.huge
  local late = lists.filter(calls_of(program), function(call)
    local began = call.kind == "step" and model:first("began", call.id)
    return began and began.time > accepted
  end)
  model:expect(#late <= 1, "cancels", "%s began %d steps after its cancel at %.3f", program.id, #late, accepted)
end

-- An accepted signal was taken, or is still in the inbox.
local function check_inbox(model, program, run)
  for _, signal in ipairs(program.signals) do
    local returned = model:first("returned", signal.value)
    local count = #lists.filter(run.inbox, function(kept) return kept.value[1] == signal.value end)
    if returned and returned.value == signal.value then
      count = count + 1
    end
    local least = model.seen.signals[signal.value].accepted and 1 or 0
    model:expect(count >= least and count <= 1, "signals", "the signal for %s exists %d times", signal.value, count)
  end
end

local function last_round(model, program)
  return program.rounds[model:first("round 2", program.id) and 2 or 1]
end

-- The times at which an undo has acted. An undo that calls `w` is replayed, so only its first note counts.
local function acts_of(model, call)
  return lists.joined(model:notes("began", call.id), { model:first("undone", call.id) })
end

-- When the run or one of its children has last begun a step. For a child, undos count too.
local function last_step(model, program)
  local calls = lists.filter(calls_of(program), function(call) return call.kind == "step" end)
  for _, other in ipairs(model.programs) do
    if other.parent == program.id then
      calls = lists.joined(calls, calls_of(other))
    end
  end
  local time = 0
  for _, call in ipairs(calls) do
    for _, began in ipairs(model:notes("began", call.id)) do
      time = math.max(time, began.time)
    end
  end
  return time
end

-- An undo is due if a later call has taken effect. A step that was not recorded counts only if both versions reach it in the same way.
local function is_due(model, calls, place)
  local edited = lists.filter(calls, function(call) return call.edit end)[1]
  for i = place + 1, #calls do
    local call = calls[i]
    if model.seen.ledger[call.id] or model:first("worked", call.id) then
      return true
    elseif call.kind == "step" and model:first(edited and "returned" or "began", call.id) then
      return true
    end
  end
  return false
end

local function check_undos(model, program, run)
  local calls, time, is_allowed = last_round(model, program), last_step(model, program), {}
  for place = #calls, 1, -1 do
    local call = calls[place]
    if call.kind == "undo" and is_undone(run) then
      is_allowed[call] = true
      if run.state == "failed" or is_due(model, calls, place) then
        model:expect(model:first("gave", call.id) or model:first("undone", call.id), "undos", "%s has not run", call.id)
      end
      for _, act in ipairs(acts_of(model, call)) do
        model:expect(act.time >= time, "undos", "%s ran at %.3f, and what must precede it at %.3f", call.id, act.time, time)
        time = act.time
      end
    end
  end
  for _, call in ipairs(calls_of(program)) do
    if call.kind == "undo" and not is_allowed[call] then
      model:expect(not acts_of(model, call)[1], "undos", "%s has run without a cause", call.id)
    end
  end
end

-- When the first and the last step or undo of a run began.
local function span_of(model, program)
  local first, last = math.huge, 0
  for _, call in ipairs(calls_of(program)) do
    for _, began in ipairs(model:notes("began", call.id)) do
      first, last = math.min(first, began.time), math.max(last, began.time)
    end
  end
  return first, last
end

local function check_turn(model, program)
  local first, last = span_of(model, program)
  for _, other in ipairs(model.programs) do
    local is_rival = other.key == program.key and other.workflow == program.workflow
    if program.key and is_rival then
      local began = span_of(model, other)
      model:expect(began <= first or began >= last, "turns", "%s began at %.3f, during %s", other.id, began, program.id)
    end
  end
end

local function check_program(model, program)
  model:expect_alike("run", program.id, "children")
  model:expect_all("tenant", program.id, tostring(program.tenant), "replay")
  for _, call in ipairs(calls_of(program)) do
    model:expect_alike("returned", call.id, "replay")
    CHECKS[call.kind](model, call, model:first("returned", call.id))
  end
  check_cancel(model, program)
  check_turn(model, program)
  local run = model.seen.runs[program.id]
  if run and run.ended then
    check_end(model, program, run)
    check_inbox(model, program, run)
    check_undos(model, program, run)
  elseif run then
    model:expect(false, run.state == "stuck" and "deploys" or "ends", "%s is still %s: %s", program.id, run.state, run.error)
  end
end

---@param programs table
---@param seen table What scenario.lua has gathered.
---@param conditions table One of its `CONDITIONS`.
---@return table<string, string> broken The first complaint about each promise.
return function(programs, seen, conditions)
  local model = setmetatable({ programs = programs, seen = seen, conditions = conditions, owners = {}, broken = {} }, Model)
  for _, program in ipairs(programs) do
    check_program(model, program)
  end
  model:expect(seen.is_drained or next(model.broken), "ends", "a run that no worker has begun is still open")
  return model.broken
end
