-- A chat with rooms: each room is an event of one emitter, so a line travels only to the people in that room.
--
--   holt run examples/chat/rooms.lua --name ada --listen :7101 --data false
--   holt run examples/chat/rooms.lua --name bob --connect :7101 --client
--
-- `/join ROOM` changes the room, and `/who` lists its people. Any other line is said there.
local holt = require("holt")

local node = holt.node { cluster = { name = "chat", members = 1 } }
local rooms = node:emitter("rooms")
local room ---@type string

local function show(from, text)
  print(("[%s] %s: %s"):format(room, from, text))
end

local function join(name)
  if room then
    assert(rooms:unsubscribe(room))
  end
  room = name
  assert(rooms:subscribe(room, show))
  print("you are in " .. room)
end

assert(node:ready())
join("lobby")
print("Type a line to say it, /join ROOM to change the room, or /who to list its people. Ctrl-D leaves.")

for line in holt.stdin:lines() do
  local name = line:match("^/join%s+(%S+)")
  if name then
    join(name)
  elseif line == "/who" then
    print("here: " .. table.concat(rooms.subscriptions:nodes(room), ", "))
  elseif line ~= "" then
    assert(rooms:notify(room, node.name, line))
  end
end
node:close() -- It waits until everything said has arrived.
