-- Three guests come to a room with two seats.
local holt = require "holt"

local node = holt.node { client = true }
local model = require "model"(node)

node:serve("say", function(remark)
  local servers, err = model.rooms:call("lobby", remark)
  return servers and ("heard at %d servers"):format(#servers) or tostring(err and err.message)
end)

assert(node:ready(math.huge))
assert(model.rooms:set("lobby", { seats = 2 }))
for _, user in ipairs { "ada", "bob", "cyd" } do
  local server = assert(node:call("room.join", { room = "lobby", user = user }, { wait = 30 }))
  print(("%s has connected to %s"):format(user, server))
end
print [[try: holt call say '{"user": "ada", "text": "hello"}' --node guests; holt restart media1]]

holt.go(function()
  for change in model.people:watch { resync = true } do
    if change.value then
      print(change.value.user .. (change.value.is_admitted and " has a seat" or " waits"))
    elseif change.key then
      print(change.key .. " has gone")
    end
  end
end)
