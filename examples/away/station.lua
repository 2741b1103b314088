-- Emits a reading now and then, numbered from 1. What a reader that is away has not acknowledged is kept for it, here
-- 1,000 readings for a quarter of an hour; what does not fit is told by `dropped` here and by `gap` at the reader.
--
--   holt run examples/away/station.lua --name station --listen :7401
--   holt run examples/away/reader.lua --name reader --connect :7401     stop it, start it again: nothing is missing
local holt = require("holt")

local node = holt.node { channel = "away", buffer_max = 1000, buffer_timeout = 900, ack_interval = 0.2 }
local interval = tonumber(arg[1]) or 1
local number = 0
local highest = 0

node:serve("totals", function() return { count = number, highest = highest } end)

node.events:on("peer_disconnected", function(peer)
  print(("%s is away; its readings are kept"):format(peer and peer.name or "nobody"))
end)
node.events:on("peer_connected", function(peer)
  print(("%s is here"):format(peer.name))
end)
node.events:on("dropped", function(peer, count, err)
  print(("%d readings for %s were dropped: %s"):format(count, peer and peer.name or "nobody", err.message))
end)

if not node:ready { peers = 1, timeout = 1 } then -- A reading is kept only for a reader that has been here.
  print("waits for the first reader; start one: holt run examples/away/reader.lua --name reader --connect :7401")
  if not node:ready { peers = 1, timeout = math.huge } then
    return -- The station has been stopped.
  end
end

holt.every(interval, function()
  number = number + 1
  local value = math.random(150, 250) / 10
  highest = math.max(highest, value)
  assert(node:emit("reading", number, value))
end)
