--- What the nodes owe each other in a round, and what the rosters must say in the end.
local lists = require("holt.util.lists")
local setups = require("spec.cluster.absences.setups")

local M = {}

local KINDS = { "members", "clients" }

-- Each check gets a view of one round, with `setup`, `round`, `healthy`, `absent` and `expect`, and the node that has probed.
local checks = {}

local function healthy_others(view, kind, sender)
  return lists.filter(view.setup[kind], function(name) return name ~= sender and name ~= view.absent end)
end

function checks.watches(view, sender)
  view.expect({ sender }, "set")
  for _, name in ipairs(view.healthy) do
    view.expect({ name }, "change from " .. sender)
  end
end

local function result_of(round, name, what)
  return round.notes[name][what] or round.late_notes[name][what]
end

local function was_leased_to_absent(view, job)
  if not view.absent then
    return false
  elseif result_of(view.round, view.absent, job) then
    return true
  end
  return lists.any(view.healthy, function(name) return result_of(view.round, name, job) == "retried" end)
end

function checks.workers(view, sender)
  view.expect({ sender }, "put")
  view.expect({ sender }, "own job")
  if not was_leased_to_absent(view, "job from " .. sender) then
    view.expect(view.healthy, "job from " .. sender)
  end
end

function checks.locks(view, sender)
  view.expect({ sender }, "new lock")
  if not view.absent then
    view.expect({ sender }, "lasting lock")
  end
end

-- The clients of the caller's own member are nearer than all other clients.
local function is_absent_alone_nearest(view, kind, sender)
  if kind == "members" or not view.absent then
    return false
  elseif setups.ends_process(view.setup) then
    return false
  end
  local member_of = view.round.member_of
  local function is_near(name)
    return member_of[name] == (member_of[sender] or sender)
  end
  return is_near(view.absent) and not lists.any(healthy_others(view, kind, sender), is_near)
end

function checks.services(view, sender)
  for _, kind in ipairs(KINDS) do
    if healthy_others(view, kind, sender)[1] and not is_absent_alone_nearest(view, kind, sender) then
      view.expect({ sender }, "call to " .. kind)
    end
  end
end

function checks.groups(view, sender)
  for _, kind in ipairs(KINDS) do
    local group = healthy_others(view, kind, sender)
    if group[1] then
      view.expect(group, "order from " .. sender)
    end
  end
end

function checks.emitters(view, sender)
  view.expect({ sender }, "publish")
  for _, name in ipairs(view.healthy) do
    view.expect({ name }, "event from " .. sender)
    view.expect({ sender }, "confirmation from " .. name)
  end
end

local function failure_of(round, names, what)
  local outcome = "is missing"
  for _, name in ipairs(names) do
    local result = result_of(round, name, what)
    if round.notes[name][what] == "ok" then
      return nil
    elseif result == "ok" or result == "retried" then
      outcome = "is late"
    elseif result then
      outcome = "fails with " .. result
    end
  end
  return ("the %s at %s %s"):format(what, table.concat(names, "/"), outcome)
end

local function first_failure(setup, object, round, absent)
  local failure
  local view = { setup = setup, round = round, absent = absent }
  view.healthy = lists.filter(setup.names, function(name) return name ~= absent end)
  function view.expect(names, what)
    failure = failure or failure_of(round, names, what)
  end
  for _, sender in ipairs(view.healthy) do
    checks[object](view, sender)
  end
  return failure
end

---A sentence for each object that has failed in these rounds. The node `absent` owes nothing, and is owed nothing.
function M.of_rounds(setup, rounds, absent)
  local breaches = {}
  for _, object in ipairs(setups.objects_of(setup)) do
    local failed = lists.filter(rounds, function(round) return first_failure(setup, object, round, absent) end)
    if failed[1] then
      local count = ("%d of %d rounds, from %.1f to %.1f s"):format(#failed, #rounds, failed[1].time, failed[#failed].time)
      table.insert(breaches, ("%s fail in %s: %s"):format(object, count, first_failure(setup, object, failed[1], absent)))
    end
  end
  return breaches
end

---A sentence for the first job that was put in these rounds, and never done.
function M.of_jobs(setup, rounds)
  for _, round in ipairs(rounds) do
    for _, sender in ipairs(setup.names) do
      local is_done = lists.any(setup.names, function(name) return result_of(round, name, "job from " .. sender) end)
      if result_of(round, sender, "put") == "ok" and not is_done then
        return { ("workers never do the job that %s has put at %.1f s"):format(sender, round.time) }
      end
    end
  end
  return {}
end

local function listed(set)
  local keys = {}
  for key in pairs(set) do
    table.insert(keys, key)
  end
  table.sort(keys)
  return table.concat(keys, " ")
end

local function true_roster(setup)
  local roster = {}
  for _, name in ipairs(setup.names) do
    roster["sold@" .. name] = true
  end
  local actor, action = setups.action_of(setup)
  if action == "reloads" then
    roster["recall@" .. actor] = true
  end
  return listed(roster)
end

---A sentence for the first roster that is not true.
function M.of_rosters(s, setup)
  local truth = true_roster(setup)
  for _, name in ipairs(setup.names) do
    local rosters = assert(s:eval(name, "rosters()"))
    for _, source in ipairs { "subscriptions", "roster" } do
      if listed(rosters[source]) ~= truth then
        return { ("rosters are wrong: %s has the %s [%s], not [%s]"):format(name, source, listed(rosters[source]), truth) }
      end
    end
  end
  for _, name in ipairs(setup.clients) do
    local entry = s:eval("m1", "presence:get(...)", name) or {}
    local member = s:eval(name, "node:status().cluster.via")
    if not entry.online or entry.member ~= member then
      return { ("rosters are wrong: %s is at %s, but its presence has online = %s at %s"):format(name, member, entry.online, entry.member) }
    end
  end
  return {}
end

return M
