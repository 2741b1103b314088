--- What may have become of the trials of generator.lua. Each complaint names a promise:
--
--   ends      Each run ends once the trouble is over, or it is stuck and names its signal or its wait. A parent ends with its child.
--   ledger    A trial is charged once. Then it is delivered or refunded, and never both.
--   timely    A signal that is committed before the deadline is taken, whatever was down.
--   late      A signal that is written after the deadline is not taken. After a restore, that is the first deadline that the wait had.
--   unseen    The same for a signal that had no number at the restore, if the run had acted on its timeout by then.
--   stuck     A run is stuck only after a restore, and only if its signal is later than the earliest deadline that its wait can have had.
--             A wait with `at` keeps its deadline, so its run is never stuck. Neither is a parent.
--
-- A signal that is written before the deadline and committed after it may be taken or not.
local MARGIN = 0.02 -- Seconds by which the clock of a relay or a worker may seem to differ from that of the simulation.
local UNTOUCHED = { charges = 0 }

local function describe(trial, run, trouble)
  local parts = {}
  local function add(text, time)
    parts[#parts + 1] = time and text:format(time)
  end
  add("its parent's start was written at %.3f s", trial.parent and trial.parent.starts)
  add("it was due to start at %.3f s", trial.starts)
  add("its signal was written at %.3f s", trial.signal and trial.signal.written)
  add("committed at %.3f s", trial.signal and trial.signal.commits)
  add("the deadline before the restore was %.3f s", run.former_deadline)
  add("the deadline was %.3f s", run.deadline)
  local text = "%s; the trouble is '%s' from %.3f s (%s) to %.3f s"
  return text:format(table.concat(parts, ", "), trouble.way, trouble.begins, trial.phase, trouble.ends)
end

local function check_ledger(expect, run, charge, delivery)
  expect(charge.charges == 1, "ledger", ("it is charged %d times"):format(charge.charges))
  if run.state == "done" then
    expect(delivery.charges == 1, "ledger", ("it is delivered %d times"):format(delivery.charges))
    expect(charge.is_standing, "ledger", "it is refunded, and then delivered")
  else
    expect(delivery.charges == 0, "ledger", "it is delivered, and then refunded")
    expect(not charge.is_standing, "ledger", "it has quit, and is not refunded")
  end
end

local function check_signal(expect, signal, run)
  local deadline, is_taken = run.former_deadline or run.deadline, run.state == "failed"
  if signal.commits < deadline - MARGIN then
    expect(is_taken, "timely", "the wait has timed out")
  elseif not is_taken or run.stuck then
    return
  elseif signal.written > run.deadline + MARGIN or run.was_numbered then
    expect(signal.written < deadline + MARGIN, "late", "the signal is taken")
  else
    expect(not run.was_delivered, "unseen", "the signal is taken after the delivery")
  end
end

local function check_stuck(expect, trial, run, is_restored)
  local earliest = trial.starts + trial.timeout
  local may_be_late = trial.signal and trial.signal.commits > earliest - MARGIN
  expect(is_restored and may_be_late, "stuck", "it was stuck: " .. run.stuck)
  expect(not trial.has_fixed_deadline, "stuck", "it was stuck, although its deadline is fixed: " .. run.stuck)
  expect(run.stuck:find("quit") or run.stuck:find("cooling off"), "ends", "it was stuck, and does not say why: " .. run.stuck)
end

---@param trials table[]
---@param trouble Trouble
---@param seen table What scenario.lua has gathered.
---@return table<string, string> broken The first complaint about each promise.
return function(trials, trouble, seen)
  local broken = {}
  for _, trial in ipairs(trials) do
    local run = seen.runs[trial.id]
    local function expect(is_true, promise, text)
      if not is_true and not broken[promise] then
        broken[promise] = ("%s: %s; %s"):format(trial.id, text, describe(trial, run, trouble))
      end
    end
    local has_ended = run.state == "done" or run.state == "failed"
    expect(has_ended, "ends", ("it is %s (%s)"):format(run.state or "missing", run.error or run.held_by))
    if trial.parent then
      expect(run.parent_state ~= "stuck", "stuck", "its parent is stuck")
      expect(run.parent_state == "done", "ends", ("its parent is %s"):format(run.parent_state or "missing"))
    end
    if run.stuck then
      check_stuck(expect, trial, run, seen.is_restored)
    end
    if has_ended then
      check_ledger(expect, run, seen.ledger[trial.id .. "/charge"] or UNTOUCHED, seen.ledger[trial.id .. "/delivery"] or UNTOUCHED)
    end
    if has_ended and trial.signal then
      check_signal(expect, trial.signal, run)
    elseif has_ended then
      expect(run.state == "done", "late", "it has taken a signal that nobody wrote")
    end
  end
  return broken
end
