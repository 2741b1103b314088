-- The backups and exports of one shop.
local holt = require "holt"
local writer = require "writer"

local node = writer.member("keeper", { data = "data" })

local stock = node:map("stock")
assert(stock:set("apple", { count = 3, tags = { "red", "sweet" } }))
assert(stock:set("bytes", "\255\0"))
assert(stock:set(7, "seven"))
assert(stock:set("offer", true, { ttl = 1e9 }))
assert(node:record("account"):set("balance", 9007199254740993))
assert(node:counter("hits"):add(42))

local mail = node:queue("mail", { attempts = 1 })
assert(mail:put("lost", { id = "m0" }))
assert(assert(mail:reserve()):nack({ error = "no such street" }))
assert(mail:put("first", { id = "m1", key = "ada" }))
assert(mail:put("second", { id = "m2", key = "ada" }))
assert(mail:put("urgent", { priority = 5 }))
assert(mail:put("late", { id = "m3", delay = 1e9 }))

if writer.since("0.3") then
  local reports = node:queue("reports", { keep = 1e9 })
  assert(reports:put("sum", { id = "r1" }))
  assert(assert(reports:reserve()):ack({ result = 42 }))
  assert(reports:put("page", { id = "r2", tenant = "acme" }))

  local orders = node:workflow("orders", { keep = 1e9 }, function(w, input)
    w:step("pack", function() return "packed" end)
    w:wait("ship")
    return #input
  end)
  for id, size in pairs({ small = 1, large = 5000, ended = 2 }) do
    assert(orders:start(id, ("x"):rep(size)))
    writer.await("the run waits", function() return orders:get(id).steps[2] end)
    assert(orders:signal(id, "note", "fragile"))
  end
  assert(orders:signal("ended", "ship"))
  assert(orders:result("ended", { wait = 60 }))
  orders:close()
end

local sales = assert(node:journal("sales", { codec = "json" }))
for number = 1, 5 do
  assert(sales:emit("Sale", { number = number }, writer.since("0.2") and { key = "till-" .. number % 2 } or nil))
end
for entry in sales:read({ cursor = "bills" }) do
  if entry.payload.number == 3 then
    break
  end
end
holt.sleep(1.5) -- The cursor goes with the next commit.

writer.run(writer.program, "backup", "out/objects.backup", "--control", "./control")
writer.run(writer.program, "export", "--output", "out/objects.ndjson", "--control", "./control")
if writer.since("0.5") then
  writer.run(writer.program, "backup", "out/journals.backup", "--journals", "--control", "./control")
end
node:close()
local data_flag = writer.since("0.9") and "--data" or "--db"
writer.save("out/sales.ndjson", writer.run(writer.program, "journal", "export", data_flag, "data", "--name", "sales", "--meta"))
