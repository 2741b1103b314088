--- What can happen to the nodes of a run, and the schedule that a seed draws of it. Times are microseconds.
-- @module holt.test.sim.faults
local dice = require("holt.test.sim.dice")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local parcel = require("holt.test.sim.parcel")
local revisions = require("holt.test.sim.revisions")

local M = {
  PROFILES = {
    none = {},
    network = { "cut", "delay", "drop", "slow", "unreachable", "lost_request", "lost_answer" },
    outside = { "slow", "unreachable", "lost_request", "lost_answer" },
    deploy = { "stop", "reload", "bad_reload" },
    all = { "cut", "delay", "drop", "crash", "pause", "skew", "stop", "reload", "bad_reload", "slow", "unreachable", "lost_request",
      "lost_answer" },
    throttle = { "throttle" },
  },
}

local DURATIONS = { 0.1, 0.5, 1, 2, 5, 10, 20 } -- seconds at most
local DELAYS, SKEWS = { 0.02, 0.1, 0.5, 2 }, { -3600, -60, -5, -1, 1, 5, 60, 3600 }
local RATES = { 8000, 32000, 125000, 1250000 } -- bytes a second
local AMOUNTS = { skew = SKEWS, throttle = RATES, slow = { 0.1, 0.5, 2, 10, 20 }, unreachable = { 0, 1 }, lost_request = { 0, 0, 1, 2, 3 },
  lost_answer = { 0, 0, 1, 2, 3 } }
local IS_OUTSIDE = { slow = true, unreachable = true, lost_request = true, lost_answer = true }
local IS_DEPLOY = { stop = true, reload = true, bad_reload = true }
local UNITS = { { name = "years", seconds = 365 * 86400 }, { name = "days", seconds = 86400 }, { name = "hours", seconds = 3600 } }
local PATIENCE = 120000000 -- for a stop or a reload

local PLANTED = "the simulation has planted an error at the end of the script"
local BAD_SCRIPT = "(function(...) %s\nend)(...) error(%q, 0)" -- the lines keep their numbers
local NOT_NOW = { unsupported = true, limit = true } -- a top level still runs, or the script has ended

-- --- Effects ------------------------------------------------------------------------------------------------------

local function disturb(run, text)
  run.is_disturbed = true
  run:tell(text)
end

-- A list with `is_rest` stands for all others: also the stand-ins, and the machine of the spec.
local function widened(run, names)
  if not names.is_rest then
    return names
  end
  local all = lists.joined(names, lists.pluck(run.stand_ins, "name"))
  all[#all + 1] = not run.settings.is_real and run.nodes.outside == run.outside and "outside" or nil
  return all
end

-- The lower of the two limits of a way, or 0 if it has none.
local function rate_of(way)
  if way.spec_rate and way.drawn_rate then
    return math.min(way.spec_rate, way.drawn_rate)
  end
  local rate = way.spec_rate or way.drawn_rate
  return rate or 0
end

-- A way is one direction between two machines.
-- The spec and the schedule each have their own cuts, delays and limits, so that neither ends those of the other.
local function set_way(run, sender, receiver, field, value)
  local key = sender .. " " .. receiver
  local way = run.ways[key] or { spec_delay = 0, drawn_delay = 0 }
  run.ways[key] = way
  way[field] = value
  way.is_cut = way.spec_cut or way.drawn_cut
  way.delay = math.floor((way.spec_delay + way.drawn_delay) * 1e6)
  if not (run.stand_ins[sender] or run.stand_ins[receiver]) then
    run.machines:way(sender, receiver, way.is_cut, way.delay)
  elseif run.machines.disturb then
    run.machines:disturb()
  end
  if field:find("_rate$") then
    run.machines:throttle(sender, receiver, rate_of(way))
  end
end

local function set_ways(run, from, to, field, value, is_one_way)
  if not field:find("_rate$") then
    from = widened(run, from)
    to = widened(run, to)
  end
  for _, a in ipairs(from) do
    for _, b in ipairs(to) do
      if a ~= b then
        set_way(run, a, b, field, value)
        if not is_one_way then
          set_way(run, b, a, field, value)
        end
      end
    end
  end
end

local function listed(names)
  return names[1] and table.concat(names, ", ") or "the outside"
end

local function between(from, to)
  return from == to and "all nodes" or ("%s and %s"):format(table.concat(from, ", "), listed(to))
end

---Let no bytes pass from some nodes to others, until the spec heals the network between them.
---@param run holt.test.sim.Run
---@param from string[]
---@param to string[]
function M.cut_one_way(run, from, to)
  set_ways(run, from, to, "spec_cut", true, true)
  disturb(run, ("the network from %s to %s is cut one way"):format(listed(from), listed(to)))
end

---@param run holt.test.sim.Run
---@param from string[]
---@param to string[]
---@param is_cut boolean
---@param owner "spec"|"drawn"
function M.cut(run, from, to, is_cut, owner)
  set_ways(run, from, to, owner .. "_cut", is_cut)
  disturb(run, ("the network between %s %s"):format(between(from, to), is_cut and "is cut" or "heals"))
end

---@param run holt.test.sim.Run
---@param from string[]
---@param to string[]
---@param seconds number
---@param owner "spec"|"drawn"
function M.delay(run, from, to, seconds, owner)
  set_ways(run, from, to, owner .. "_delay", seconds)
  local how = seconds > 0 and ("takes %g s"):format(seconds) or "is fast again"
  disturb(run, ("the network between %s %s"):format(between(from, to), how))
end

local function carries(rate)
  return rate > 0 and ("carries %d bytes a second"):format(rate) or "has its full bandwidth again"
end

---@param run holt.test.sim.Run
---@param from string[]
---@param to string[]
---@param rate integer Bytes a second; 0: no limit.
---@param owner "spec"|"drawn"
function M.throttle(run, from, to, rate, owner)
  set_ways(run, from, to, owner .. "_rate", rate > 0 and rate)
  disturb(run, ("each link between %s %s"):format(between(from, to), carries(rate)))
end

---@param run holt.test.sim.Run
---@param names string[]
---@param rate integer
function M.throttle_uplink(run, names, rate)
  for _, name in ipairs(names) do
    run.machines:throttle(name, nil, rate)
  end
  disturb(run, ("the uplink of %s %s"):format(table.concat(names, ", "), carries(rate)))
end

---@param run holt.test.sim.Run
---@param from string[]
---@param to string[]
function M.drop(run, from, to)
  for _, a in ipairs(widened(run, from)) do
    for _, b in ipairs(widened(run, to)) do
      if run.stand_ins[a] or run.stand_ins[b] then
        (run.stand_ins[a] or run.stand_ins[b]):reset(run.stand_ins[a] and b or a)
      elseif a ~= b then
        run.machines:drop(a, b)
      end
    end
  end
  disturb(run, ("the connections between %s drop"):format(between(from, to)))
end

---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
function M.crash(run, node)
  if node.state ~= "down" then
    revisions.look(run, node)
    run.machines:crash(node.name)
    run:ended(node)
    disturb(run, node.name .. " crashes")
  end
end

---@param run holt.test.sim.Run
---@param node holt.test.sim.Node One that is down.
function M.restart(run, node)
  disturb(run, node.name .. " starts again")
  run:start(node)
end

---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@param is_paused boolean
function M.pause(run, node, is_paused)
  if node.state == (is_paused and "running" or "paused") then
    revisions.look(run, node)
    run.machines:pause(node.name, is_paused)
    run:started(node)
    node.state = is_paused and "paused" or "running"
    disturb(run, node.name .. (is_paused and " is paused" or " goes on"))
  end
end

---End a node as SIGTERM does, and wait for that. One that takes too long is killed.
---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@param is_for_good? boolean It leaves its cluster first.
---@param timeout? integer
function M.stop(run, node, is_for_good, timeout)
  if node.state == "down" then
    return
  end
  local starts = node.starts
  M.pause(run, node, false)
  node.is_stopping, run.is_disturbed = true, true
  run.machines:send(node.name, parcel.to_node("stop", is_for_good or false))
  run:wait(run.machines.now + (timeout or PATIENCE), function() return node.state == "down" or node.starts ~= starts end)
  if node.starts == starts then
    M.crash(run, node)
  end
end

---Run a script instead of the node's present one, and wait until its top level has ended.
---@param run holt.test.sim.Run
---@param node holt.test.sim.Node One that is not down.
---@param source string
---@param is_bad? boolean The script raises an error at the end of its top level.
---@param is_forced? boolean
---@param timeout? integer With it, a node that stays up and does not answer gives the error `timeout`.
---@return string[]|nil notes nil without an error: the node has not answered.
---@return holt.Error? err
---@return boolean? is_under_way The time is over, and the node may still accept the script.
function M.reload(run, node, source, is_bad, is_forced, timeout)
  disturb(run, node.name .. (is_bad and " reloads a script with an error" or " reloads"))
  local starts = node.starts
  local result = run:ask(node, timeout or PATIENCE, function(id)
    return parcel.to_node("reload", id, is_bad and BAD_SCRIPT:format(source, PLANTED) or source, node.script, is_forced)
  end)
  local has_stayed_up = node.state ~= "down" and node.starts == starts
  if timeout and not result and has_stayed_up then
    local message = ("the reload of %s has not ended within %g s; it continues"):format(node.name, timeout / 1e6)
    return nil, errors.new("timeout", message), true
  end
  local ok, notes, err = table.unpack(result or { true })
  if not ok then
    run:fail(("the reload of %s raises: %s"):format(node.name, notes))
    return nil
  elseif err and not err.message:find(PLANTED, 1, true) then
    run:tell(("%s refuses the reload: %s"):format(node.name, err.message))
  end
  return notes, err
end

local function span(seconds)
  for _, unit in ipairs(UNITS) do
    if seconds >= 2 * unit.seconds then
      return ("%.3g %s"):format(seconds / unit.seconds, unit.name)
    end
  end
  return ("%g s"):format(seconds)
end

---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@param seconds number
function M.skew(run, node, seconds)
  seconds = math.max(seconds, -run.machines:time_of_day()) -- no clock shows a time before 1970
  node.skew, node.owners.skew = seconds, nil
  if node.state ~= "down" then
    run.machines:skew(node.name, seconds)
  end
  local how = seconds == 0 and "right again" or ("%s %s"):format(span(math.abs(seconds)), seconds > 0 and "ahead" or "behind")
  disturb(run, ("the clock of %s is %s"):format(node.name, how))
end

---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@param time number Seconds since 1970.
function M.set_clock(run, node, time)
  M.skew(run, node, time - run.machines:time_of_day())
end

---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@param seconds number Added to each sync, also after a restart. With math.huge the disk hangs.
function M.delay_disk(run, node, seconds)
  node.disk_delay, node.owners.disk_delay = seconds, nil
  if node.state ~= "down" then
    run.machines:delay_disk(node.name, seconds)
  end
  if seconds == math.huge then
    disturb(run, ("the disk of %s hangs"):format(node.name))
  elseif seconds > 0 then
    disturb(run, ("the disk of %s takes %g s for a sync"):format(node.name, seconds))
  else
    disturb(run, ("the disk of %s is healthy again"):format(node.name))
  end
end

---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@param bytes? integer
function M.limit_disk(run, node, bytes)
  run.machines:limit_disk(node.name, bytes or 0)
  if bytes then
    disturb(run, ("the disk of %s holds %d bytes, of which %d are in use"):format(node.name, bytes, run.machines:disk_usage(node.name)))
  else
    disturb(run, ("the disk of %s has no limit"):format(node.name))
  end
end

---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@return holt.DiskCopy
function M.copy_disk(run, node)
  local copy = { node = node.name, time = run.machines.now / 1e6 }
  table.insert(run.disk_copies, copy)
  run.machines:copy_disk(node.name, #run.disk_copies)
  run:tell(("the disk of %s is copied"):format(node.name))
  return copy
end

---Crash a node, and replace its files by those of a copy.
---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
---@param copy holt.DiskCopy One of this run.
function M.restore_disk(run, node, copy)
  M.crash(run, node)
  run:end_visit(node.name)
  run.machines:restore_disk(node.name, lists.find(run.disk_copies, copy))
  disturb(run, ("%s gets the disk that %s had at %.3f s"):format(node.name, copy.node, copy.time))
end

---Crash a node, and give it an empty, healthy disk. To find its cluster again, it will also dial the nodes that dial it.
---@param run holt.test.sim.Run
---@param node holt.test.sim.Node
function M.wipe(run, node)
  M.crash(run, node)
  run:end_visit(node.name)
  run.machines:wipe(node.name)
  node.disk_delay, node.owners.disk_delay = 0, nil
  for _, other in ipairs(run.nodes) do
    local is_neighbour = other.listen[1] and lists.find(other.connect, node.name)
    if is_neighbour and not lists.find(node.connect, other.name) then
      node.connect = lists.joined(node.connect, { other.name })
    end
  end
  disturb(run, node.name .. " gets an empty disk")
end

-- --- Schedules ----------------------------------------------------------------------------------------------------

---@class holt.test.sim.Fault
---@field kind string
---@field at integer
---@field duration integer
---@field from string[] The first is the victim of a fault that has one.
---@field to string[]
---Seconds of a delay or skew; bytes a second of a throttle; the requests that pass before a loss; 1 if an unreachable service is silent.
---@field amount number
---@field make? function Only a holt.test.sim.Change has it.

-- The script is the one that runs, so an error of its own in the second run counts as any other.
local function reload_drawn(run, node, is_bad)
  local _, err = M.reload(run, node, node.source, is_bad)
  if err and not NOT_NOW[err.code] and not err.message:find(PLANTED, 1, true) then
    run:raised(node, tostring(err))
  end
end

-- `last()` returns when the fault is over. A node that the spec has taken over meanwhile is left alone.
local function strike(run, fault, last)
  local kind, node = fault.kind, run.nodes[fault.from[1]]
  if IS_OUTSIDE[kind] then
    run.stand_ins[fault.from[1]]:suffer(kind, fault.amount, last)
  elseif kind == "drop" then
    M.drop(run, fault.from, fault.to)
  elseif kind == "cut" or kind == "delay" or kind == "throttle" then
    M[kind](run, fault.from, fault.to, kind == "cut" or fault.amount, "drawn")
    last()
    M[kind](run, fault.from, fault.to, kind ~= "cut" and 0, "drawn")
  elseif kind == "skew" and node then
    M.skew(run, node, fault.amount)
    last()
    M.skew(run, node, 0)
  elseif not node or node.state ~= "running" or node.is_stopping then
    return
  elseif kind == "reload" or kind == "bad_reload" then
    reload_drawn(run, node, kind == "bad_reload")
  else
    node.fault = fault
    if kind == "stop" then
      run:tell(node.name .. " is told to stop")
      M.stop(run, node)
    else
      M[kind](run, node, true)
    end
    last()
    if node.fault == fault then
      node.fault = nil
      M[kind == "pause" and "pause" or "restart"](run, node, false)
    end
  end
end

-- The place of the first victim among the nodes. Members get half of the faults, however many clients there are.
local function first_victim(run, random)
  local members, clients = {}, {}
  for i, node in ipairs(run.nodes) do
    table.insert(node.is_client and clients or members, i)
  end
  local places = not clients[1] and members or (not members[1] or random(2) == 1) and clients or members
  return places[random(#places)]
end

local function draw(run, random, kind, at)
  local from, to = {}, lists.pluck(IS_OUTSIDE[kind] and run.stand_ins or run.nodes, "name")
  for i = 1, random(math.max(1, #to // 2)) do
    from[i] = table.remove(to, i == 1 and not IS_OUTSIDE[kind] and first_victim(run, random) or random(#to))
  end
  local amounts = AMOUNTS[kind] or DELAYS
  to.is_rest = true
  return { kind = kind, at = at, from = from, to = #to > 1 and random(3) == 1 and { to[random(#to)] } or to,
    duration = random(math.floor(DURATIONS[random(#DURATIONS)] * 1000)) * 1000, amount = amounts[random(#amounts)] }
end

local function series(run, random, kinds, every)
  local at, free_at = 0, {}
  return function()
    while #kinds > 0 and #run.nodes > 0 do
      at = at + random(math.ceil(2000 * every)) * 1000
      local fault = draw(run, random, kinds[random(#kinds)], at)
      if at > (free_at[fault.kind] or 0) then
        free_at[fault.kind] = at + fault.duration
        return fault
      end
    end
  end
end

---The faults of a seed, one at each call, for ever. Faults of one kind do not overlap. Deploys, throttles and the faults of stand-ins
---each are a series of their own, so that adding them to a list leaves the other faults of a seed where they are.
---@param run holt.test.sim.Run
---@param seed integer
---@param changes function[] Further series.
---@return fun(): holt.test.sim.Fault?
function M.drawn(run, seed, changes)
  local profile, failures, deploys, throttles, outside = run.settings.faults, {}, {}, {}, {}
  for _, kind in ipairs(profile) do
    table.insert(IS_DEPLOY[kind] and deploys or kind == "throttle" and throttles or IS_OUTSIDE[kind] and outside or failures, kind)
  end
  local sources, upcoming = {
    series(run, dice(seed, 2), failures, profile.every),
    series(run, dice(seed, 4), deploys, profile.every * (failures[1] and 2 or 1)),
    series(run, dice(seed, 5), throttles, profile.every * ((failures[1] or deploys[1]) and 2 or 1)),
  }, {}
  local of_stand_ins = series(run, dice(seed, 6), outside, profile.every)
  sources[4] = function() return run.stand_ins[1] and of_stand_ins() end
  sources = lists.joined(sources, changes)
  return function()
    local first = 1
    for i, source in ipairs(sources) do
      upcoming[i] = upcoming[i] or source()
      if upcoming[i] and (not upcoming[first] or upcoming[i].at < upcoming[first].at) then
        first = i
      end
    end
    local fault = upcoming[first]
    upcoming[first] = nil
    return fault
  end
end

---Let these faults happen until the run is calm.
---@param run holt.test.sim.Run
---@param next_fault fun(): holt.test.sim.Fault?
---@return holt.test.sim.Fault[] happened Grows during the run.
function M.play(run, next_fault)
  local happened = {}
  local function is_calm()
    return run.is_calm
  end
  run.striking = 0
  run:spawn(0, function()
    run:wait(0) -- until the spec has named its stand-ins
    for fault in next_fault do
      run:wait(fault.at)
      if run.is_calm then
        return
      end
      happened[#happened + 1], run.striking = fault, run.striking + 1
      run:spawn(fault.at, function()
        if not fault.make then
          strike(run, fault, function() run:wait(fault.at + fault.duration, is_calm) end)
        elseif not fault:make(run) then
          run.skipped[fault] = true
        end
        run.striking = run.striking - 1
      end)
    end
  end)
  return happened
end

return M
