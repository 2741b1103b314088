-- A media server holds the connections of some participants, and runs its share of the rooms.
local holt = require "holt"

local node = holt.node { client = true }
local model = require "model"(node)

-- A participant's entry ends with this server, as the connection does.
node:serve("room.join", function(request)
  local person = { user = request.user, server = node.name, since = assert(node:time()) }
  assert(model.people:set(request.room .. "/" .. request.user, person, { lease = node }))
  return node.name
end)

---Give the free seats of a room to those who have waited longest.
---@param t holt.Txn
---@param room string
local function admit(t, room)
  local settings = t:get(model.rooms, room)
  local free = settings and settings.seats or 0
  local waiting = {}
  for _, person in t:pairs(model.people, { prefix = room .. "/" }) do
    if person.is_admitted then
      free = free - 1
    else
      table.insert(waiting, person)
    end
  end
  table.sort(waiting, function(a, b) return a.since < b.since end)
  for i = 1, math.min(free, #waiting) do
    waiting[i].is_admitted = true
    t:set(model.people, room .. "/" .. waiting[i].user, waiting[i], { keep_ttl = true }) -- It keeps its server's lease.
  end
end

-- One server owns each room. It admits the participants, and lets one of them speak at a time.
model.rooms:own(function(room, owner)
  print("runs the room " .. room)
  owner:serve(function(remark)
    local person = model.people:get(room .. "/" .. remark.user)
    if not (person and person.is_admitted) then
      return nil, { code = "no_seat", message = remark.user .. " has no seat in " .. room }
    end
    assert(model.clips:put({ room = room, text = remark.text }, { key = room, wait = 2 }))
    return model.speech:publish("said", room, remark)
  end)
  for _ in model.people:watch { prefix = room .. "/", resync = true } do
    assert(owner:txn(function(t) admit(t, room) end))
  end
end)

assert(model.speech:subscribe("said", function(room, remark)
  print(("%s in %s: %s"):format(remark.user, room, remark.text))
end, { timeout = math.huge }))
