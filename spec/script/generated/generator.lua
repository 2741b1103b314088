--- Draws the plan of an ordinary program from a seed. script.lua writes it as Lua, scenario.lua runs it, and judge.lua finds its losses.
--
-- - A *place* holds tokens on their way: a subject of events, an emitter, a map, a watch, a channel or a queue. A lock holds none.
-- - A *role* is code at one node. A feeder, a poller or a hook puts tokens into a place. A listener, a loop, a worker or a taker gets
--   them, and may feed a later place.
-- - A *call* is one put or take inside any number of *wrappers*: races, timeouts, `holt.all`, and a limit on concurrency.
-- - An *act* is what the operator does meanwhile: a reload or a restart.
--
-- Each table that `part` has numbered can be left out, which is how a failing program shrinks.
local dice = require("holt.test.sim.dice")
local lists = require("holt.util.lists")

local M = {}

local MEMBERS = { "n1", "n2", "n3" }
local IS_TAKEN = lists.set { "channel", "watch", "pop", "job", "lock" }
local IS_LOCAL = lists.set { "channel", "looped", "worked", "watch" }
local WRAPPERS = { "race", "race", "race", "timeout", "timeout", "all_of_one", "all", "limited" }
local WORKER_FORMS = { "options_first", "replaced", "stashed_handle", "from_handler", "alternating" }
local KEYS = { { 1, 2, 3 }, { 1, 2, 3 }, { 1, 2, 3 }, { 1, "b", "c" }, { 1, 3, "z" } }

-- All times are in seconds. They are multiples of each other, so that timers often fall due in the same turn of the loop.
local SHORT = { 0, 0.001, 0.002, 0.002, 0.004, 0.01, 0.02, 0.04 }
local LONG = { 0.002, 0.01, 0.02, 0.04, 0.1, 0.2 }

-- A seed draws one theme, which decides the kinds of places and the chances of other features (swarm testing: Groce and others, 2012).
-- Starting a node is most of the cost of a run, so only the themes that need many nodes have them.
local THEMES = {
  { kinds = { "channel", "channel", "looped" },
    three_members = 0, clients = 0.1, restart = 0.4, acts = { 0, 1, 1, 2 }, pauses = SHORT, rounds = 24 },
  { kinds = { "worked", "worked", "worked", "worked", "channel", "looped" },
    three_members = 0, clients = 0.1, restart = 0.3, acts = { 1, 2, 3 }, pauses = SHORT, rounds = 24 },
  { kinds = { "pop", "pop", "job", "job", "lock", "channel", "watch" },
    three_members = 0.2, clients = 0.4, restart = 0.5, acts = { 0, 1, 1, 2 }, pauses = SHORT, rounds = 8 },
  { kinds = { "event", "event", "event", "event", "notify", "publish", "map" },
    three_members = 0.5, clients = 0.9, restart = 0.8, acts = { 1, 1, 2 }, pauses = { 0.01, 0.04, 0.1, 0.2 }, rounds = 24 },
  { kinds = { "event", "notify", "publish", "map", "channel", "looped", "looped", "worked", "worked", "pop", "job", "lock" },
    three_members = 0.2, clients = 0.5, restart = 0.5, acts = { 1, 1, 2, 3 }, pauses = lists.joined(SHORT, LONG), rounds = 10 },
}

local Draw = {}
Draw.__index = Draw

function Draw:one_of(list)
  return list[self.random(#list)]
end

function Draw:chance(probability)
  return self.random() < probability
end

function Draw:part(fields)
  self.parts = self.parts + 1
  fields.part = self.parts
  return fields
end

function Draw:maybe(probability, fields)
  if self:chance(probability) then
    return self:part(fields or {})
  end
end

-- Calls

local function is_within_reach(place, node)
  return not IS_LOCAL[place.kind] or place.node == node
end

function Draw:rival(node, depth)
  local places = lists.filter(self.places, function(place) return IS_TAKEN[place.kind] and is_within_reach(place, node) end)
  if depth > 0 and self:chance(0.6) then
    return self:part(self:take(self:one_of(places), node, depth - 1))
  end
  return self:part { sleep = self:one_of(SHORT) }
end

function Draw:wrapper(kind, node, depth)
  local wrapper = self:part { kind = kind, seconds = self:one_of(SHORT) }
  if kind == "race" or kind == "all" then
    wrapper.keys, wrapper.position = self:one_of(KEYS), self.random(3)
    wrapper.timeout = self:maybe(0.3)
    wrapper.rivals = {}
    for i = 1, self.random(2) do
      wrapper.rivals[i] = self:rival(node, depth)
    end
  end
  return wrapper
end

function Draw:take(place, node, depth)
  local call = { place = place.id, wait = self:one_of(LONG), wrappers = {} }
  for i = 1, self.random(0, depth + 1) do
    call.wrappers[i] = self:wrapper(self:one_of(WRAPPERS), node, depth // 2)
  end
  return call
end

function Draw:put(place, node)
  local call = { place = place.id, wait = self:one_of(LONG), wrappers = {} }
  while #call.wrappers < 2 and self:chance(0.2) do
    table.insert(call.wrappers, self:wrapper(self:one_of { "race", "timeout", "all_of_one" }, node, 0))
  end
  return call
end

-- Roles

function Draw:role(kind, node, fields)
  fields.kind, fields.node = kind, node
  table.insert(self.roles, self:part(fields))
  return fields
end

-- Tokens only move on to later places, so they never go round in a circle.
function Draw:consumer(kind, node, place, fields)
  local later = lists.filter(self.places, function(other)
    return other.id > place.id and other.kind ~= "lock" and is_within_reach(other, node)
  end)
  fields.place = place.id
  fields.work = self:maybe(0.6, { seconds = self:one_of(SHORT) })
  if later[1] then
    fields.forward = self:maybe(0.4, self:put(self:one_of(later), node))
  end
  return self:role(kind, node, fields)
end

function Draw:node_for(place)
  return place.node or self:one_of(self.nodes)
end

function Draw:rounds()
  return self.random(self.theme.rounds // 2, self.theme.rounds)
end

function Draw:feeder(place)
  local node = self:node_for(place)
  self:role("feeder", node, { call = self:put(place, node), rounds = self:rounds(), pause = self:one_of(self.theme.pauses) })
end

function Draw:taker(place)
  local node = self:node_for(place)
  self:consumer("taker", node, place, { call = self:take(place, node, 2), rounds = self:rounds(), pause = self:one_of(SHORT),
    cancel = self:maybe(0.3, { seconds = self:one_of(SHORT) }) })
end

function Draw:listener(place, node)
  return self:consumer("listener", node, place, { late = self:maybe(0.4) })
end

function Draw:worker(place)
  local worker = self:consumer("worker", place.node, place, {})
  worker.form = self:maybe(0.6, { name = self:one_of(WORKER_FORMS) })
  worker.pool = self:maybe(0.4, { size = self.random(2, 4) })
  worker.batch = self:maybe(0.5, { size = self:one_of { 1, 3, 100 } })
  if worker.batch then
    worker.batch.linger = self:maybe(0.7, { seconds = self:one_of(LONG) })
  end
  if self:chance(0.5) then
    self:role("poller", place.node, { call = self:put(place, place.node), rounds = self:rounds(), pause = self:one_of(SHORT) })
  end
  if self:chance(0.3) then
    self:role("hook", place.node, { call = self:put(place, place.node) })
  end
end

function Draw:consumers(place)
  local node = self:node_for(place)
  if IS_TAKEN[place.kind] then
    for _ = 1, self.random(2) do
      self:taker(place)
    end
  elseif place.kind == "looped" then
    self:consumer("loop", node, place, {})
  elseif place.kind == "worked" then
    self:worker(place)
  else
    self:listener(place, node)
  end
  if place.kind == "event" and self:chance(0.6) then
    self:listener(place, self:one_of { node, node, self:one_of(self.nodes) })
  elseif place.kind == "job" and self:chance(0.2) then
    self:listener(place, self:one_of(self.nodes))
  elseif place.kind == "map" and self:chance(0.5) then
    self:role("quitter", node, { place = place.id, rounds = self.random(3) })
  end
end

-- The whole program

function Draw:place(id, home)
  local place = { id = id, kind = self:one_of(self.theme.kinds) }
  if IS_LOCAL[place.kind] then
    place.node, place.capacity, place.is_stashed = home, self:one_of { 1, 2, 16 }, self:chance(0.6)
  elseif place.kind == "lock" then
    place.capacity = self.random(2)
  end
  return place
end

function Draw:act()
  local act = self:part { kind = self:one_of { "reload", "reload", "reload", "bad_reload" } }
  if self:chance(self.theme.restart) then
    act.kind = "restart"
  end
  act.after = self:one_of(LONG) * self.random(0, 4) + self:one_of(SHORT)
  act.nodes = { self:one_of(self.roles).node }
  if self:chance(0.3) then
    act.nodes = self:one_of { MEMBERS, MEMBERS, self.nodes }
  elseif self:chance(0.2) then
    act.nodes = { self:one_of(MEMBERS) }
  end
  act.away = self:maybe(0.6, { seconds = self:one_of { 0.02, 0.2, 1 } })
  -- A stop follows so soon that it meets the start or the reload.
  act.interrupt = self:maybe(0.3, { seconds = self:one_of { 0.002, 0.02, 0.2, 0.6, 0.9 } })
  return act
end

---@param seed integer
---@return table plan For `M.reduce`. `parts` is the number of its parts.
function M.draw(seed)
  local self = setmetatable({ random = dice(seed, 7), parts = 0, places = {}, roles = {} }, Draw)
  local plan = { seed = seed, places = self.places, roles = self.roles, acts = {} }
  self.theme = self:one_of(THEMES)
  plan.three_members, plan.clients = self:maybe(self.theme.three_members), self:maybe(self.theme.clients)
  plan.slow_start = self:maybe(0.6, { seconds = self:one_of { 0.01, 0.1, 1, 1 } })
  self.nodes = lists.joined(MEMBERS, { "c1", "c1", "c1", "c2" })
  local home = self:one_of(self.nodes)
  for id = 1, self.random(2, 3) do
    self.places[id] = self:place(id, home)
  end
  for _, place in ipairs(self.places) do
    if place.kind ~= "lock" then
      self:feeder(place)
    end
    self:consumers(place)
  end
  for i = 1, self:one_of(self.theme.acts) do
    plan.acts[i] = self:act()
  end
  plan.parts = self.parts
  return plan
end

local function copy_kept(value, is_kept)
  if type(value) ~= "table" then
    return value
  elseif value.part and not is_kept(value.part) then
    return nil
  end
  local copy = {}
  for _, item in ipairs(value) do
    copy[#copy + 1] = copy_kept(item, is_kept)
  end
  for key, item in pairs(value) do
    if type(key) == "string" then
      copy[key] = copy_kept(item, is_kept)
    end
  end
  return copy
end

-- The member n1 stands in for the nodes that the program lacks.
local function assign_nodes(program)
  local function present(name)
    if name:find("^c") then
      return program.clients and name or "n1"
    end
    return program.three_members and name or "n1"
  end
  local is_used = lists.set(program.three_members and MEMBERS or { "n1" })
  program.members = lists.keys(is_used)
  for _, role in ipairs(program.roles) do
    role.node = present(role.node)
    is_used[role.node] = true
  end
  for _, place in ipairs(program.places) do
    place.node = place.node and present(place.node)
  end
  for _, act in ipairs(program.acts) do
    local is_struck = {}
    for _, name in ipairs(act.nodes) do
      is_struck[present(name)] = is_used[present(name)]
    end
    act.nodes = lists.keys(is_struck)
  end
  program.nodes = lists.keys(is_used)
end

-- Whether a node may run while the cluster has no quorum.
local function has_outage(program)
  for _, act in ipairs(program.acts) do
    local members = lists.filter(act.nodes, function(name) return name:find("^n") end)
    local stops = act.kind == "restart" or act.interrupt
    if stops and #members == #program.members then
      return #program.nodes > 1
    end
  end
  return false
end

-- A reload also fails if a stop interrupts it.
local function may_fail_to_reload(act)
  return act.kind == "bad_reload" or (act.kind == "reload" and act.interrupt ~= nil)
end

---The program that consists of some parts of a plan.
---@param plan table
---@param is_kept? fun(part: integer): boolean Default: all.
---@return table program
function M.reduce(plan, is_kept)
  local program = copy_kept(plan, is_kept or function() return true end)
  assign_nodes(program)
  program.has_outage = has_outage(program)
  program.has_failed_reload = lists.filter(program.acts, may_fail_to_reload)[1] ~= nil
  return program
end

return M
