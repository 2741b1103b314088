--- Holds what the nodes of one set-up have seen against docs/reference/guarantees.md.
local limits = require("spec.bus.outages.limits")
local setups = require("spec.bus.outages.setups")

local M = {}

local IN_FLIGHT = limits.IN_FLIGHT

-- By the number of an event: which start of the publisher has sent it. Only the events of one start have an order.
local function read_origins(output)
  local origins, starts = {}, 0
  for word, digits in output:gmatch("%f[%a](%a+) (%d+)\n") do
    if word == "started" then
      starts = starts + 1
    elseif word == "sent" then
      origins[tonumber(digits)] = starts
    end
  end
  return origins
end

local function read(output, origins)
  local seen = { sent = {}, handled = {}, gap = 0, dropped = 0, disordered = 0 }
  local highest = {}
  for word, digits in output:gmatch("%f[%a](%a+) (%d+)\n") do
    local number = tonumber(digits)
    if word == "started" then
      highest = {}
    elseif word == "sent" then
      table.insert(seen.sent, number)
    elseif word == "gap" or word == "dropped" then
      seen[word] = seen[word] + number
    elseif word == "handled" or word == "late" then
      table.insert(seen.handled, number)
      local origin = origins[number] or "unknown"
      if word == "handled" and number <= (highest[origin] or 0) then
        seen.disordered = seen.disordered + 1
      end
      highest[origin] = math.max(highest[origin] or 0, number)
    end
  end
  return seen
end

-- The documented limits: the origin must live, nothing is kept for the next start of a client, and a node that all peers have forgotten
-- has never heard the origin, so its gap may leave out the events from its own stop.
local function is_owed(setup, result, listeners, number)
  if setup.schedule then
    return limits.is_owed(setup, result, listeners, number)
  end
  local time = result.times[number]
  local is_in_outage = time >= result.began - IN_FLIGHT and time <= result.ended
  if not is_in_outage or setup.fault == "cut" then
    return true
  elseif setup.victim == setup.names[1] then
    return setup.fault ~= "killed"
  end
  if #listeners > 1 or listeners[1] ~= setup.victim then
    return true
  end
  local is_forgotten = setup.fault == "restarted" and setup.length == "for long"
  if is_forgotten and time <= result.began + IN_FLIGHT then
    return false
  end
  return setups.kind_of(setup.victim) ~= "client"
end

-- The lists of nodes of which exactly one has to handle each event.
local function audiences_of(setup)
  local group, singles = {}, {}
  for index, name in ipairs(setup.names) do
    if setups.role_of(setup, index) == "listener" then
      table.insert(group, name)
      table.insert(singles, { name })
    end
  end
  return setup.medium == "group" and { group } or singles
end

local function tally(setup, result, seen, listeners)
  local counts, lost, repeated = {}, {}, {}
  for _, name in ipairs(listeners) do
    for _, number in ipairs(seen[name].handled) do
      counts[number] = (counts[number] or 0) + 1
    end
  end
  local has_missed = false
  for _, number in ipairs(seen[setup.names[1]].sent) do
    has_missed = has_missed or not counts[number]
    if not counts[number] and is_owed(setup, result, listeners, number) then
      table.insert(lost, number)
    elseif counts[number] and counts[number] > 1 then
      table.insert(repeated, number)
    end
  end
  return lost, repeated, has_missed
end

local function count_reports(setup, seen, listeners)
  if setup.medium == "emitter" then
    return seen[setup.names[1]].dropped
  end
  local count = 0
  for _, name in ipairs(setup.medium == "group" and setup.names or listeners) do
    count = count + seen[name].gap
  end
  return count
end

local function may_see_needless_gap(setup, name)
  if setups.kind_of(setup.victim) ~= "member" then
    return false
  elseif #setup.members == 1 then
    return setups.kind_of(name) == "client"
  end
  return setup.medium == "group" and setup.order ~= "together" -- Members that do not reach each other may both choose.
end

-- After a redeploy a gap is needless unless an event is missing. The checks for losses judge whether that event may be missing.
local function may_see_gap_after_redeploy(setup, result, seen, name)
  for _, listeners in ipairs(audiences_of(setup)) do
    local _, _, has_missed = tally(setup, result, seen, listeners)
    local is_reporter = setup.medium == "group" or listeners[1] == name
    if has_missed and is_reporter then
      return true
    end
  end
  return #setup.members == 1 and result.restarts.m1 and setups.kind_of(name) == "client"
end

---Returns a sentence for each broken guarantee.
function M.breaches(setup, result)
  local breaches, seen = {}, {}
  local function expect(holds, format, ...)
    if not holds then
      table.insert(breaches, format:format(...))
    end
  end
  local is_emitter = setup.medium == "emitter"
  local is_orderly = setup.fault == "restarted" and setup.length == "briefly" and not is_emitter

  local origins = read_origins(result.outputs[setup.names[1]])
  for _, name in ipairs(setup.names) do
    seen[name] = read(result.outputs[name], origins)
    expect(is_emitter or seen[name].disordered == 0, "%s handled %d events out of order", name, seen[name].disordered)
    if is_orderly and not may_see_needless_gap(setup, name) then
      expect(seen[name].gap == 0, "%s has a gap of %d", name, seen[name].gap)
    end
  end
  for _, name in ipairs(setup.names) do
    if setup.schedule and not may_see_gap_after_redeploy(setup, result, seen, name) then
      expect(seen[name].gap == 0, "%s has a needless gap of %d", name, seen[name].gap)
    end
  end
  local sent = seen[setup.names[1]].sent
  expect(sent[#sent] == #result.times, "the last event was not sent")

  for _, listeners in ipairs(audiences_of(setup)) do
    local who = table.concat(listeners, "+")
    local lost, repeated = tally(setup, result, seen, listeners)
    local reports = count_reports(setup, seen, listeners)
    expect(#lost <= reports, "%s lost %d events from %s on, and only %d were reported", who, #lost, lost[1], reports)
    expect(lost[#lost] ~= #result.times, "%s did not get the last event", who)
    local is_repaired = setup.schedule and not limits.allows_gap(setup, result, listeners)
    local has_checkpoint = setup.schedule and not limits.lacks_checkpoint(result, listeners)
    if is_orderly or is_repaired then
      expect(#lost == 0, "%s lost %d events from %s on", who, #lost, lost[1])
    end
    if is_orderly or is_emitter or has_checkpoint then
      expect(#repeated == 0, "%s repeated %d events from %s on", who, #repeated, repeated[1])
    end
  end
  return breaches
end

return M
