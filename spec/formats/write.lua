-- How spec/formats/N.tar.xz was made, by a program that writes format N (docs/internals/storage.md): holt run write.lua -- N
local holt = require "holt"
local node = holt.node { name = "keeper", data = "d", cluster = { name = "shop", members = 1, snapshot_threshold = 40 } }
assert(node:ready(20))
local stock = node:map("stock")
for i = 1, 60 do
  assert(stock:set("item" .. i, { count = i, tags = { "a", "b" } }))
end
assert(stock:remove("item7"))
local jobs = node:queue("jobs")
assert(jobs:push("wash", "iron", "fold"))
assert(jobs:pop() == "wash")
local account = node:record("account")
assert(account:set("owner", "ada"))
assert(account:set("balance", 9007199254740993))
assert(node:emitter("bell"):subscribe("ring", function() end))
assert(stock:set("last", true)) -- behind the snapshot: in the log only
if node.lock then -- from format 2 on
  local mail = node:queue("mail", { attempts = 1 })
  for i = 1, 4 do
    assert(mail:put("letter " .. i, { key = i < 4 and "ada" or nil, id = "m" .. i, priority = i }))
  end
  assert(mail:put("late", { delay = 1e9 }))
  assert(mail:reserve()):nack({ error = "no such street" }) -- a dead letter: number 4
  assert(node:map("sessions"):set("ada", 1, { ttl = 1e9 }))
  assert(node:counter("hits"):add(42))
  local first = assert(node:lock("door"))
  assert(stock:set("fenced", true, { fence = first.fence }))
  assert(first:close())
  assert(node:semaphore("seats", 3))
end
if stock.destroy then -- from format 4 on
  local vouchers = node:map("vouchers", { initial = { welcome = 50, spring = 10 } })
  assert(vouchers:ready(20))
  assert(vouchers:remove("welcome"))
  assert(node:map("scratch"):set("a", 1))
  assert(node:map("scratch"):destroy())
end
if tonumber(arg[1]) >= 5 then
  local hooks = node:queue("hooks")
  assert(node:queue("texts", { rate = 2.5, attempts = 3 }):ready(20) and node:queue("texts"):pause({ seconds = 1e9 }))
  assert(hooks:put("down"))
  assert(hooks:put("up"))
  assert(hooks:reserve()):nack({ delay = 0 })
  local reports = node:queue("reports", { keep = 1e9 })
  assert(reports:put("sum", { id = "1" }) and reports:put("broken"))
  assert(reports:reserve():ack({ result = 42 }) and reports:reserve({ worker = "w" }):fail("no data"))
  local renders = node:queue("renders", { per_tenant = { workers = 2 } })
  for i, tenant in ipairs({ "acme", "acme", "globex", "initech" }) do
    assert(renders:put("page " .. i, { tenant = tenant }))
  end
  assert(renders:pause({ tenant = "initech" }))
end
if tonumber(arg[1]) >= 6 then
  local naps = node:queue("naps")
  assert(naps:put("nap") and naps:reserve():snooze({ at = 1e10, at_most = 2 }))
end
local log = assert(node:journal("orders", { codec = "json" }))
for i = 1, 20 do
  assert(log:emit("Ordered", { number = i }))
end
for entry in log:read({ cursor = "bills" }) do
  if entry.payload.number == 5 then
    break
  end
end
holt.sleep(1.5) -- the cursor goes with the next commit
node:close()
