-- The file `checkpoint` of a member that has handled three events of a client.
local writer = require "writer"

if not writer.since("0.6") then
  return
end

local office = writer.member("office", { listen = "office.sock" })
local count = 0
office:on("sold", function() count = count + 1 end)
local till = writer.client("till", "till")
assert(till:ready(60))
for number = 1, 3 do
  assert(till:emit("sold", number))
end
writer.await("the member has handled the events", function() return count == 3 end)
office:close()
till:close()
writer.await("the member has saved its checkpoint", function() return io.open("out/office/checkpoint") end)
