--- Every small set-up, with every outage of one of its nodes.
-- A name gives the kind of a node: m is a member, c a client, and p a plain node.
local enumeration = require("spec.helper.enumeration")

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

function M.all()
  local list = {}
  for _, shape in ipairs(SHAPES) do
    local members = words(shape.nodes:match("m.*m%d") or shape.nodes:match("m%d") or "")
    enumeration.expand({ shape = shape, title = shape.name, names = words(shape.nodes), members = members }, DIMENSIONS, list)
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
