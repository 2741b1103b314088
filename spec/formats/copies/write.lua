-- A client with offline copies, and with journal entries that it has written while its member was away.
-- `monday` is a copy of the member's directory that lacks the key "forgotten".
local writer = require "writer"

if not writer.since("0.4") then
  return
end

local office = writer.member("office", { listen = "office.sock" })
assert(office:map("prices"):set("tea", 3))
assert(office:map("prices"):set("coffee", { cents = 450 }))
assert(office:map("shelves"):set("north/1", "tea"))
assert(office:map("shelves"):set("south/1", "coffee"))
office:close()
writer.run("cp", "-a", "out/office", "out/monday")

office = writer.member("office", { listen = "office.sock" })
assert(office:journal("sales", { codec = "json" }))
local till = writer.client("till", "out/till")
local prices = till:map("prices", { offline = true })
assert(prices:ready(60))
assert(till:map("shelves", { offline = true, prefix = "north/" }):ready(60))
assert(office:map("prices"):set("forgotten", 1))
writer.await("the copy has the change", function() return prices:get("forgotten") end)
local sales = assert(till:journal("sales", { codec = "json" }))
assert(sales:emit("Sale", 1, { holders = 1 }))
office:close()

assert(sales:emit("Sale", 2))
assert(sales:emit("Sale", 3))
till:close()
