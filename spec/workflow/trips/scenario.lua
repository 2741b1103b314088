--- Trips of each fate are started, signalled and canceled at random nodes, while the nodes move to version 2 one by one.
-- Then the faults end, and all runs get the time to end.
local check = require("spec.workflow.trips.checker")

local FATES = { "done", "child fails", "job fails", "canceled", "canceled", "done" }
local SECONDS = 8 -- within which the trips begin
local PATIENCE = 120 -- seconds without faults
local SKEW = 2 * 3600 -- seconds by which drawn faults can make a sleep longer, which follows the wall clocks
local VERSION_2 = "spec/workflow/trips/version2.lua"

local M = {}

---The options of `test.sim`, with these added.
function M.options(more)
  return require("holt.util.tables").merged({ script = "spec/workflow/trips/node.lua", nodes = 3, clients = 2 }, more)
end

-- As a caller does: ask some node, until one answers.
local function insist(s, code, ...)
  local err
  for _ = 1, 1000 do
    local answer
    answer, err = s:eval(s.nodes[s:random(#s.nodes)], "if node then " .. code .. " end", ...)
    if answer ~= nil then
      return answer
    end
    s:run(0.2)
  end
  error(("no node answers %s: %s"):format(code, err))
end

local START = "return node:workflow('trip'):start(...)"
local START_AND_VOTE = [[
  local trips, id, fate = node:workflow("trip"), ...
  return node:txn(function(t) return t:start(trips, id, fate) and t:signal(trips, id, "vote", 1) end)]]
local VOTE = "local id, number = ... return node:workflow('trip'):signal(id, 'vote', number, { id = 'vote ' .. number })"

-- The first vote of every other trip comes before the run has begun. One trip is canceled while its children wait, one at any moment.
local function travel(s, seen, trip, number)
  local is_early = number % 2 == 0
  insist(s, is_early and START_AND_VOTE or START, trip.id, trip.fate)
  for vote = is_early and 2 or 1, 3 do
    s:run(s:random(0, 1) * s:random(500) / 1000)
    insist(s, VOTE, trip.id, vote)
  end
  if trip.fate == "canceled" then
    local deadline = s:now() + (is_early and 2 * SECONDS or s:random(400) / 1000)
    while s:now() < deadline and not (is_early and seen.calls[trip.id .. " back"]) do
      s:run(0.02)
    end
    insist(s, "return node:workflow('trip'):cancel(..., { reason = 'plans change' })", trip.id)
  end
end

local LIST_OPEN = [[
  local open = {}
  for _, name in ipairs { ... } do
    for run in node:workflow(name):runs { linearizable = true } do
      open[#open + 1] = ("%s %s (%s)"):format(name, run.id, run.error or run.state)
    end
  end
  return table.concat(open, ", ")]]

local function await_ends(s, seconds, ...)
  local began, open = s:now(), insist(s, LIST_OPEN, ...)
  while open ~= "" and s:now() < began + seconds do
    s:run(0.5 + (s:now() - began) / 2)
    open = insist(s, LIST_OPEN, ...)
  end
  return open ~= "" and open or nil
end

local RESULT = [[
  local trips = node:workflow("trip")
  local ok, value = trips:result(..., { wait = 0, linearizable = true })
  return { ok = ok, value = tostring(value), version = (trips:get(...) or {}).version }]]
local LEDGER = [[
  local ok, ledger = node:txn(function(t)
    local all = {}
    for run, lines in t:pairs(node:map("ledger")) do all[run] = lines end
    return all
  end)
  return ok and ledger]]

local function gather(s, seen, patience)
  seen.open = await_ends(s, patience, "trip", "leg", "receipt")
  insist(s, "return node:workflow('tally'):signal('tally', 'close', nil, { id = 'close' })")
  seen.open = seen.open or await_ends(s, patience, "tally", "leg")
  for _, trip in ipairs(seen.trips) do
    local result = insist(s, RESULT, trip.id)
    trip.ok, trip.value, trip.version = result.ok, result.value, result.version
  end
  seen.ledger = insist(s, LEDGER)
  seen.booked = require("holt.util.lists").keys(seen.ledger)
end

local function stand_in(s, seen)
  s:stand_in("http://agency", function(request)
    local call = request:json()
    if not seen.calls[call.run] then
      seen.calls[call.run] = {}
      table.insert(seen.runs, call.run)
    end
    table.insert(seen.calls[call.run], call)
    table.insert(seen.numbered, call)
    return 200, { number = #seen.numbered }
  end)
end

---Faults for `play`: one node after the other crashes, on a network that is slow enough to have writes under way.
---@param s holt.Scenario
function M.crashes(s)
  s:delay(0.04)
  for i = 1, 10 do
    local name = s.nodes[i % #s.nodes + 1]
    s:run(1)
    s:crash(name)
    s:run(0.3)
    s:restart(name)
  end
end

---@param s holt.Scenario
---@param disturb? fun(s: holt.Scenario) Faults of the spec's own, in place of drawn ones.
---@return table<string, string> broken See the checker.
function M.play(s, disturb)
  local seen, busy = { trips = {}, runs = {}, calls = {}, numbered = {} }, 0
  local function soon(within, f)
    busy = busy + 1
    s:at(s:now() + s:random(0, within * 1000) / 1000, function()
      f(s)
      busy = busy - 1
    end)
  end
  stand_in(s, seen)
  insist(s, "return node:workflow('tally'):start('tally', 1)")
  for number, fate in ipairs(FATES) do
    seen.trips[number] = { id = "t" .. number, fate = fate }
    soon(SECONDS, function() travel(s, seen, seen.trips[number], number) end)
  end
  for _, name in ipairs(s.nodes) do
    soon(SECONDS, function() s:reload(name, { script = VERSION_2 }) end)
  end
  soon(0, disturb or function() s:run(SECONDS + 4) end)
  while busy > 0 and s:now() < 60 do
    s:run(0.5)
  end
  s:calm()
  while busy > 0 do
    s:run(0.5)
  end
  insist(s, "return node:barrier()")
  for _, name in ipairs(s.nodes) do
    s:eval(name, "if node then node:ready(60) end")
    assert(s:reload(name, { script = VERSION_2 }))
  end
  gather(s, seen, disturb and PATIENCE or PATIENCE + SKEW)
  return check(seen)
end

return M
