-- Release 0.3 has filled the quota with an ended run and with unstarted ones. Later releases keep room for runs to end.
local writer = require "writer"

if not writer.since("0.3") or writer.since("0.4") then
  return
end

local node = writer.member("keeper", { cluster = { max_state_bytes = 256 << 10 } })
local orders = node:workflow("orders", { keep = 1e9 }, function() return "paid" end)
assert(orders:start("ended", ("x"):rep(60000)))
assert(orders:result("ended", { wait = 60 }))
orders:close()
orders = node:workflow("orders")
local count = 0
while orders:start("o" .. count + 1, ("x"):rep(1000)) do
  count = count + 1
end
node:close()
writer.save("out/count", tostring(count))
