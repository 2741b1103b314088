--- Judges a scenario of trips by what the agency has seen, by the ledger, and by what callers were told. It reads no record of the engine.
local lists = require("holt.util.lists")

-- The order in which a run makes its calls, if it makes them.
local RANKS = { ["step 1"] = 1, ["step 2"] = 2, ["step 3"] = 3, ["undo 3"] = 4, ["undo 2"] = 5, ["undo 1"] = 6 }
local FAILURES = { ["child fails"] = "no seat", ["job fails"] = "no paper", canceled = "plans change" }

local function lines_of(seen, run)
  local lines = {}
  for line in (seen.ledger[run] or ""):gmatch("[^\n]+") do
    lines[#lines + 1] = line
  end
  return lines
end

local function has_called(seen, run, name)
  return lists.filter(seen.calls[run] or {}, function(call) return call.name == name end)[1] ~= nil
end

-- A call that has begun shows that the run's earlier calls are recorded.
local function check_calls(run, calls, broken)
  table.sort(calls, function(a, b) return a.began < b.began end)
  for i = 2, #calls do
    local before, call = calls[i - 1], calls[i]
    if RANKS[call.name] < RANKS[before.name] then
      broken(call.name:find("^undo") and "undos" or "steps", "%s: '%s' began at %.3f, after '%s'", run, call.name, call.began, before.name)
    end
  end
end

-- No line is there twice, and the line of a step has the number of one of its calls.
local function check_lines(seen, run, broken)
  local is_written = {}
  for _, line in ipairs(lines_of(seen, run)) do
    local name, value = line:match("^(step %d)=(%d+)$")
    local call = name and seen.numbered[tonumber(value)]
    if is_written[name or line] then
      broken("transactions", "%s: '%s' is in the ledger twice", run, name or line)
    elseif name and not (call and call.run == run and call.name == name) then
      broken("steps", "%s: '%s' has returned %s, which is not its own result", run, name, value)
    end
    is_written[name or line] = true
  end
end

local function check_undos(seen, run, is_undone, broken)
  for number = 1, 3 do
    local has_step, has_undo = has_called(seen, run, "step " .. number), has_called(seen, run, "undo " .. number)
    if has_undo and not is_undone or is_undone and has_step and not has_undo then
      broken("undos", "%s: 'undo %d' has %s", run, number, has_undo and "run" or "not run")
    end
  end
end

-- What a trip writes if it gets to its end. A trip that fails, is canceled or is still open has written the beginning of that.
local function check_ledger(seen, trip, broken)
  local expected = { "step 1", "vote 1=1", "vote 2=2", "vote 3=3", "told=true", "step 2", "step 3" }
  if trip.version == 2 then
    table.insert(expected, 2, "insured=true")
  end
  local lines = lines_of(seen, trip.id)
  local most = #expected - ((trip.fate == "canceled" or trip.fate == "child fails") and 1 or 0)
  local count = (trip.fate == "canceled" or trip.ok == nil) and math.min(#lines, most) or most
  for i = 1, math.max(count, #lines) do
    local line, wanted = lines[i] and lines[i]:gsub("^(step %d)=.*", "%1"), i <= count and expected[i] or nil
    if line ~= wanted then
      local is_signal = line and wanted and line:sub(1, 6) == wanted:sub(1, 6) and line:find("^vote")
      return broken(is_signal and "signals" or "transactions", "%s: line %d of the ledger is %s, not %s", trip.id, i, line, wanted)
    end
  end
end

local function check_end(trip, broken)
  local ok, text = trip.fate == "done", FAILURES[trip.fate] or "ticket of " .. trip.id
  if trip.ok ~= ok or not tostring(trip.value):find(text, 1, true) then
    broken("children", "%s: the result is %s, %s; expected %s, %s", trip.id, trip.ok, trip.value, ok, text)
  end
end

-- The signal and the start of the step "tell" exist if and only if its line does.
local function check_told(seen, trip, broken)
  local is_told = lists.find(lines_of(seen, trip.id), "told=true") ~= nil
  if is_told ~= (lists.find(lines_of(seen, "tally"), trip.id) ~= nil) then
    broken("signals", "%s: the tally %s its signal", trip.id, is_told and "lacks" or "has")
  end
  if is_told ~= (seen.ledger["receipt of " .. trip.id] ~= nil) then
    broken("transactions", "%s: its receipt was %s", trip.id, is_told and "not sent" or "sent")
  end
end

local function check_trip(seen, trip, broken)
  check_end(trip, broken)
  check_told(seen, trip, broken)
  check_undos(seen, trip.id, trip.fate ~= "done", broken)
  check_undos(seen, trip.id .. " back", trip.fate == "canceled" or trip.fate == "child fails", broken)
  if trip.fate ~= "child fails" then
    check_undos(seen, trip.id .. " out", trip.fate == "canceled", broken)
  end
end

local function check_rounds(seen, broken)
  local lines = lines_of(seen, "rounds")
  for round = 1, math.max(#lines, #lines_of(seen, "tally") // 2) do
    if lines[round] ~= "round=round " .. round then
      broken("children", "round %d of the tally has joined: %s", round, lines[round])
    end
  end
end

---@return table<string, string> broken The first complaint about each promise: ends, transactions, steps, signals, undos, children.
return function(seen)
  local complaints = {}
  local function broken(promise, text, ...)
    complaints[promise] = complaints[promise] or text:format(...)
  end
  if seen.open then
    broken("ends", "these runs are still open: %s", seen.open)
  end
  for _, run in ipairs(seen.runs) do
    check_calls(run, seen.calls[run], broken)
  end
  for _, run in ipairs(seen.booked) do
    check_lines(seen, run, broken)
  end
  for _, trip in ipairs(seen.trips) do
    check_ledger(seen, trip, broken)
    if trip.ok ~= nil then
      check_trip(seen, trip, broken)
    elseif not seen.open then
      broken("ends", "%s was accepted, and has no result: %s", trip.id, trip.value)
    end
  end
  if not seen.open then
    check_rounds(seen, broken)
  end
  return complaints
end
