--- Every small cluster, with every absence of one of its nodes, the victim.
-- The member m1 leads. The clients c1 and c2 begin at m1, and c3 at m2 if there is one.
local enumeration = require("spec.helper.enumeration")
local lists = require("holt.util.lists")

local M = {}

local MEMBERS = { { "m1" }, { "m1", "m2" }, { "m1", "m2", "m3" } }
local CLIENTS = { "c1", "c2", "c3" }
local OBJECTS = { "watches", "workers", "locks", "services", "groups", "emitters" }
local FAULTS = { "stopped", "killed", "frozen", "cut", "cut outbound", "cut inbound" }

function M.is_client(name)
  return name:sub(1, 1) == "c"
end

function M.ends_process(setup)
  return setup.fault == "stopped" or setup.fault == "killed"
end

function M.has_quorum(setup)
  return M.is_client(setup.victim) or #setup.members == 3
end

function M.objects_of(setup)
  return setup.objects == "all objects" and OBJECTS or { setup.objects }
end

---The node that starts or reloads during the outage, and "starts" or "reloads".
function M.action_of(setup)
  return setup.meanwhile:match("^(%a%d) (%a+)$")
end

---The names of the list, without the victim.
function M.survivors_of(setup, names)
  return lists.filter(names, function(name) return name ~= setup.victim end)
end

local function fault_choices(setup)
  if M.is_client(setup.victim) and #setup.members > 1 then
    return lists.joined(FAULTS, { "cut from its member" })
  end
  return FAULTS
end

-- The client c2 is placed as c1 is, so it has only the basic form of each fault.
local function length_choices(setup)
  if setup.victim == "c2" then
    return { "briefly" }
  elseif M.ends_process(setup) then
    return { "for an instant", "briefly", "for long" }
  end
  return { "briefly", "for long" }
end

local function has_variants(setup)
  return setup.length == "briefly" and setup.victim ~= "c2"
end

local function meanwhile_choices(setup)
  local choices = { "nothing else" }
  local is_cut = setup.fault:find("^cut")
  if is_cut or not has_variants(setup) then
    return choices
  end
  for _, names in ipairs { setup.members, setup.clients } do
    local actor = M.survivors_of(setup, names)[1]
    if actor then
      table.insert(choices, actor .. " starts")
      table.insert(choices, actor .. " reloads")
    end
  end
  return choices
end

-- The traffic of one object can reveal an absence to another, so each object also runs alone, on one and on three members.
local function object_choices(setup)
  local is_basic = has_variants(setup) and setup.meanwhile == "nothing else"
  if is_basic and #setup.members ~= 2 then
    return lists.joined({ "all objects" }, OBJECTS)
  end
  return { "all objects" }
end

local DIMENSIONS = {
  { "victim", function(setup) return setup.names end },
  { "fault", fault_choices },
  { "length", length_choices },
  { "meanwhile", meanwhile_choices },
  { "objects", object_choices },
}

function M.all()
  local list = {}
  for _, members in ipairs(MEMBERS) do
    local base = { title = "cluster of " .. #members, members = members, clients = CLIENTS, names = lists.joined(members, CLIENTS) }
    enumeration.expand(base, DIMENSIONS, list)
  end
  return list
end

return M
