--- Every small set-up, with every outage of one of its nodes, and with clean restarts of two.
-- A name gives the kind of a node: m is a member, c a client, and p a plain node.
local enumeration = require("spec.helper.enumeration")
local lists = require("holt.util.lists")

local M = {}

-- The first node publishes, and the last one listens. Members are linked with each other, and clients know all of them.
local SHAPES = {
  { name = "a pair", nodes = "p1 p2", links = "p1-p2" },
  { name = "a chain of three", nodes = "p1 p2 p3", links = "p1-p2 p3-p2" },
  { name = "a chain of four", nodes = "p1 p2 p3 p4", links = "p1-p2 p2-p3 p4-p3" },
  { name = "a star", nodes = "p1 p2 p3 p4", links = "p1-p2 p3-p2 p4-p2" },
  { name = "a ring", nodes = "p1 p2 p3 p4", links = "p1-p2 p2-p3 p3-p4 p4-p1" },
}
for _, members in ipairs { "m1", "m1 m2", "m1 m2 m3" } do
  table.insert(SHAPES, { name = members .. " between clients", nodes = "c1 " .. members .. " c2 c3", links = "" })
  table.insert(SHAPES, { name = members .. " from a leaf to clients", nodes = "p1 " .. members .. " c1 c2", links = "p1-m1" })
  table.insert(SHAPES, { name = members .. " from a client to leaves", nodes = "c1 " .. members .. " p1 p2", links = "p1-m1 p2-m1" })
end

-- In these shapes one or two nodes are redeployed, which is a brief and clean restart. A node without `links` dials one address,
-- which leads to the next of the `hubs` at each connect. Two nodes restart only with the media of `pairs`, to save time.
local ONE = "one handler"
local ALL = "all handlers"
local GROUP = "group"
local REDEPLOYED_SHAPES = {
  { name = "a chain of three", nodes = "p1 p2 p3", links = "p1-p2 p3-p2", pairs = { ONE, ALL } },
  { name = "a chain of four", nodes = "p1 p2 p3 p4", links = "p1-p2 p2-p3 p4-p3", pairs = { ONE } },
  { name = "a star", nodes = "p1 p2 p3 p4", links = "p1-p2 p3-p2 p4-p2", pairs = { GROUP } },
  { name = "m1 between clients", nodes = "c1 m1 c2", links = "", pairs = { ONE } },
  { name = "m1 from a client to a leaf", nodes = "c1 m1 p1", links = "p1-m1", pairs = { ONE } },
  { name = "two hubs behind one address", nodes = "p1 p2 p3 p4", hubs = "p2 p3", links = "p2-p3", pairs = { ONE, ALL } },
  { name = "two hubs with two listeners", nodes = "p1 p2 p3 p4 p5", hubs = "p2 p3", links = "p2-p3", pairs = { GROUP } },
  { name = "a listener at two hubs", nodes = "p1 p2 p3 p4", hubs = "p2 p3", links = "p2-p3 p4-p2 p4-p3", pairs = { ONE } },
  { name = "both at two unlinked hubs", nodes = "p1 p2 p3 p4", hubs = "p2 p3", links = "p1-p2 p1-p3 p4-p2 p4-p3", pairs = { ONE } },
  { name = "three members behind one address", nodes = "p1 m1 m2 m3 p2", hubs = "m1 m2 m3", links = "", pairs = { ONE } },
  { name = "a client and moving listeners", nodes = "c1 m1 m2 m3 p1 p2", hubs = "m1 m2 m3", links = "", pairs = {} },
  { name = "a moving publisher and clients", nodes = "p1 m1 m2 m3 c1 c2", hubs = "m1 m2 m3", links = "", pairs = {} },
}

local KINDS = { m = "member", c = "client", p = "plain" }

function M.kind_of(name)
  return KINDS[name:sub(1, 1)]
end

local function words(text)
  local list = {}
  for word in text:gmatch("%S+") do
    list[#list + 1] = word
  end
  return list
end

local function dial_choices(setup)
  if not setup.shape.links:find(setup.victim) then
    return { "inward" }
  elseif #setup.members > 0 or #setup.names == 2 then
    return { "inward", "outward" }
  end
  return { "inward", "outward", "alternating" }
end

-- Only a member that restarts reads its directory. Without one, a cluster of two loses its majority for good,
-- and a cluster of one the subscriptions of its emitters.
local function data_choices(setup)
  local reads_data = M.kind_of(setup.victim) == "member" and setup.fault ~= "cut"
  local needs_data = #setup.members == 2 or (#setup.members == 1 and setup.medium == "emitter")
  if reads_data and not needs_data then
    return { "data", "no data" }
  end
  return { "data" }
end

local function medium_choices(setup)
  if setup.shape.links == "" then
    return { "one handler", "all handlers", "group", "emitter" }
  end
  return #setup.names > 2 and { "one handler", "all handlers", "group" } or { "one handler" }
end

local function order_choices(setup)
  local is_at_an_end = setup.victim == setup.names[1] or setup.victim == setup.names[#setup.names]
  if is_at_an_end or M.kind_of(setup.victim) == "client" then
    return { "together" }
  end
  return { "together", "publisher first", "listener first" }
end

local DIMENSIONS = {
  { "medium", medium_choices },
  { "victim", function(setup) return setup.names end },
  { "fault", function() return { "restarted", "killed", "cut" } end },
  { "length", function() return { "briefly", "for long" } end },
  { "order", order_choices },
  { "dials", dial_choices },
  { "data", data_choices },
}

local function is_balanced(setup, name)
  local is_leaf = setup.hubs[1] and not lists.find(setup.hubs, name)
  return is_leaf and not setup.shape.links:find(name)
end

local function redeployed_medium_choices(setup)
  if not setup.hubs[1] then
    return setup.shape.pairs
  end
  local has_two_listeners = #setup.names - #setup.hubs > 2
  return has_two_listeners and { ONE, ALL, GROUP } or { ONE, ALL }
end

-- The second node stops and starts at the same time as the first ("with"), after the first is back ("then"),
-- or stops while the first is away and starts after it ("overlapping") or before it ("around").
local function add_pair(choices, setup, first, second)
  local is_whole_group = setup.medium == GROUP and first == setup.names[#setup.names - 1]
  if not is_whole_group then
    table.insert(choices, first .. " with " .. second)
  end
  for _, timing in ipairs(is_whole_group and { "then" } or { "then", "overlapping", "around" }) do
    table.insert(choices, table.concat({ first, timing, second }, " "))
    table.insert(choices, table.concat({ second, timing, first }, " "))
  end
end

local function schedule_choices(setup)
  local choices = {}
  for index, first in ipairs(setup.names) do
    if setup.hubs[1] then
      table.insert(choices, first .. " alone")
      table.insert(choices, first .. " then " .. first)
    end
    if lists.find(setup.shape.pairs, setup.medium) then
      for other = index + 1, #setup.names do
        add_pair(choices, setup, first, setup.names[other])
      end
    end
  end
  return choices
end

---Returns the first node that restarts, the timing, and the second node if there is one.
function M.schedule_of(setup)
  return table.unpack(words(setup.schedule))
end

---Whether two nodes are away at the same time.
function M.has_overlap(setup)
  local _, timing = M.schedule_of(setup)
  return timing ~= "alone" and timing ~= "then"
end

-- The listeners begin at the hub of the publisher, or at another one.
local function placement_choices(setup)
  if not is_balanced(setup, setup.names[#setup.names]) then
    return { "fixed" }
  end
  local _, timing = M.schedule_of(setup)
  local is_small = #setup.names == 4 and setup.medium == ONE
  if is_small or (timing == "alone" and not setup.members[1]) then
    return { "same hub", "other hub" }
  end
  return { "other hub" }
end

local REDEPLOYED_DIMENSIONS = {
  { "medium", redeployed_medium_choices },
  { "fault", function() return { "redeployed" } end },
  { "schedule", schedule_choices },
  { "placement", placement_choices },
}

local function base_of(shape)
  return {
    shape = shape,
    title = shape.name,
    names = words(shape.nodes),
    members = words(shape.nodes:match("m.*m%d") or shape.nodes:match("m%d") or ""),
    hubs = words(shape.hubs or ""),
    data = "data",
  }
end

function M.all()
  local list = {}
  for _, shape in ipairs(SHAPES) do
    enumeration.expand(base_of(shape), DIMENSIONS, list)
  end
  for _, shape in ipairs(REDEPLOYED_SHAPES) do
    enumeration.expand(base_of(shape), REDEPLOYED_DIMENSIONS, list)
  end
  return list
end

function M.role_of(setup, index)
  if index == 1 then
    return "publisher"
  end
  local listener_counts = { ["one handler"] = 1, ["all handlers"] = #setup.names, group = 2, emitter = 2 }
  return index > #setup.names - listener_counts[setup.medium] and "listener" or "relay"
end

---The hubs to which the address of a node leads in turn, or nil if it does not dial the balancer.
function M.route_of(setup, name)
  if not is_balanced(setup, name) then
    return nil
  end
  local hubs = { table.unpack(setup.hubs) }
  if setup.placement == "other hub" and name ~= setup.names[1] then
    table.insert(hubs, table.remove(hubs, 1))
  end
  return hubs
end

---The names that each node dials.
function M.dials_of(setup)
  local dials = {}
  for _, name in ipairs(setup.names) do
    dials[name] = M.kind_of(name) == "client" and setup.members or {}
  end
  for index, name in ipairs(setup.members) do
    table.move(setup.members, 1, index - 1, 1, dials[name])
  end
  for index, link in ipairs(words(setup.shape.links)) do
    local from, to = link:match("(.*)-(.*)")
    if setup.dials == "outward" or (setup.dials == "alternating" and index % 2 == 1) then
      from, to = to, from
    end
    table.insert(dials[from], to)
  end
  return dials
end

return M
