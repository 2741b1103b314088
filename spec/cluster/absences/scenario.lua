--- Plays one set-up in a simulation, with the default timers, and returns what has gone wrong.
local lists = require("holt.util.lists")
local rounds = require("spec.cluster.absences.rounds")
local setups = require("spec.cluster.absences.setups")
local verdict = require("spec.cluster.absences.verdict")

local M = {}

local FAULT_AT = 10
local GRACE = 5 -- The healthy nodes must serve each other this long after a fault, a start or a reload.
local ACTION_DELAY = 2 -- Another node starts or reloads this long after the fault.
-- A long outage outlasts the timeout of a link, 60 s, and then that of a session, 30 s.
local OUTAGES = { ["for an instant"] = 0, briefly = 9, ["for long"] = 100 }
local PAUSE = 0.5 -- Seconds between two rounds.
local SPARSE_PAUSE = 9 -- The rest of a long outage has fewer rounds, to save time.
local RECOVERY_MAX = 60
local SETTLE = 35 -- The session of a former process has ended by then.
local ONE_WAY = { one_way = true }

local FAULTS = {
  stopped = function(s, victim) s:stop(victim) end,
  killed = function(s, victim) s:crash(victim) end,
  frozen = function(s, victim) s:pause(victim) end,
  cut = function(s, victim) s:cut(victim) end,
  ["cut outbound"] = function(s, victim) s:cut(victim, nil, ONE_WAY) end,
  ["cut inbound"] = function(s, victim) s:cut(nil, victim, ONE_WAY) end,
  ["cut from its member"] = function(s, victim, member) s:cut(victim, member) end,
}

local function dials_of(setup, name, index)
  if not setups.is_client(name) then
    return { table.unpack(setup.members, 1, index - 1) }
  elseif name == "c3" then
    return lists.joined({ table.unpack(setup.members, 2) }, { "m1" })
  end
  return setup.members
end

function M.options_of(setup)
  local nodes = {}
  for index, name in ipairs(setup.names) do
    local kind = setups.is_client(name) and "clients" or "members"
    local args = { kind, tostring(#setup.members), table.concat(setup.names, " "), table.concat(setups.objects_of(setup), " ") }
    nodes[index] = { name = name, connect = dials_of(setup, name, index), client = kind == "clients" or nil, args = args }
  end
  return { script = "spec/cluster/absences/node.lua", nodes = nodes }
end

local function members_of(s, clients)
  local member_of = {}
  for _, name in ipairs(clients) do
    member_of[name] = s:eval(name, "node:status().cluster.via")
  end
  return member_of
end

-- A client takes the first member that is ready, so one that has begun elsewhere starts again.
local function prepare(s, setup)
  s:ready()
  s:eval("m1", "assert(node:transfer('m1'))")
  s:run(0.5)
  local member_of = members_of(s, setup.clients)
  for _, name in ipairs(setup.clients) do
    if member_of[name] ~= dials_of(setup, name)[1] then
      s:restart(name)
    end
  end
  s:run(FAULT_AT - rounds.LENGTH - s:now())
end

-- Returns the time from which the grace period counts.
local function disturb(s, setup, victims_member)
  FAULTS[setup.fault](s, setup.victim, victims_member)
  local actor, action = setups.action_of(setup)
  if not actor then
    return FAULT_AT
  end
  s:run(ACTION_DELAY)
  if action == "starts" then
    s:restart(actor)
  else
    assert(s:reload(actor))
  end
  return s:now()
end

-- Returns the rounds after the grace period.
local function play_outage(s, setup, traffic)
  local victims_member = members_of(s, setup.clients)[setup.victim]
  local disturbed_at = math.huge
  local owed = {}
  -- The fault strikes while the calls of the first round are in flight.
  s:at(s:now() + s:random() * 0.01, function() disturbed_at = disturb(s, setup, victims_member) end)
  repeat
    local round = traffic:play(setup.victim)
    if round.time >= disturbed_at + GRACE then
      round.member_of = members_of(s, setups.survivors_of(setup, setup.clients))
      round.member_of[setup.victim] = victims_member
      table.insert(owed, round)
    end
    if round.time > disturbed_at + OUTAGES.briefly then
      s:run(SPARSE_PAUSE)
    elseif setup.length ~= "for an instant" then
      s:run(PAUSE)
    end
  until s:now() >= disturbed_at + OUTAGES[setup.length]
  return owed
end

local function heal(s, setup)
  if setups.ends_process(setup) then
    s:restart(setup.victim)
  elseif setup.fault == "frozen" then
    s:resume(setup.victim)
  else
    s:heal()
  end
end

local function await_recovery(s, setup, traffic)
  local deadline = s:now() + RECOVERY_MAX
  local pause = 2
  while s:now() + pause < deadline and verdict.of_rounds(setup, { traffic:play() })[1] do
    s:run(pause)
    pause = pause * 2
  end
end

---Returns a sentence for each broken promise.
function M.play(s, setup)
  local breaches = {}
  local function report(phase, sentences)
    for _, sentence in ipairs(sentences) do
      table.insert(breaches, phase .. ", " .. sentence)
    end
  end

  local traffic = rounds.new(s)
  prepare(s, setup)
  report("before the fault", verdict.of_rounds(setup, { traffic:play() }))
  local owed = play_outage(s, setup, traffic)
  heal(s, setup)
  await_recovery(s, setup, traffic)
  s:run(SETTLE)
  local last_rounds = { traffic:play(), traffic:play() }

  if setup.fault == "cut from its member" then
    report("during the outage", verdict.of_rounds(setup, owed)) -- The client fails over, so it is healthy too.
  elseif setups.has_quorum(setup) then
    report("during the outage", verdict.of_rounds(setup, owed, setup.victim))
  end
  report("after the healing", verdict.of_rounds(setup, last_rounds))
  report("after the healing", verdict.of_jobs(setup, traffic.list))
  if lists.find(setups.objects_of(setup), "emitters") then
    report("after the healing", verdict.of_rosters(s, setup))
  end
  return breaches
end

return M
