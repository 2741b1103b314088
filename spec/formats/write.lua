-- How spec/formats/N.tar.xz was made, by a program that writes format N (docs/internals/storage.md): see spec/formats/pack.
local holt = require "holt"

-- From format 7 on, a run with a prefix of names leaves a lock with a holder and a leased waiter. A close would withdraw both.
if arg[2] then
  local crashing = holt.node { name = "keeper", data = "d", cluster = { name = "shop", members = 1 } }
  assert(crashing:ready(20))
  local held = assert(crashing:lock(arg[2] .. "gate", { ttl = 1e6 }))
  holt.go(function() crashing:lock(arg[2] .. "gate", { ttl = 1e6, wait = 1e9 }) end)
  holt.sleep(1)
  assert(crashing:map(arg[2] .. "notes"):set("gate", (held:detach())))
  holt.process.run { "kill", "-KILL", tostring(require("holt.core").pid()) }
end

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
if tonumber(arg[1]) >= 7 then
  local codes = node:queue("codes", { concurrency = 2 })
  assert(codes:put("ready") and codes:put("mortal", { expires_at = 1e10 }) and codes:put("later", { delay = 1e9 }))
  local traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
  assert(node:queue("traced"):import({ kind = "queue", items = { "x" }, jobs = { { body = "x", state = "ready", traceparent = traceparent,
    tracestate = "rojo=1" } } }))
  assert(codes:configure({ concurrency = 3 }))
  local stale = node:queue("stale")
  assert(stale:put("expired", { expires_at = 1 }) and stale:push("fresh") and stale:pop() == "fresh")
  assert(node:queue("codes-copy"):import(codes:export()))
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
if tonumber(arg[1]) < 6 then
  return
end

-- What version 5 of the shared objects adds. Each part takes the prefix of its objects' names.
local function write_declarations(place)
  local queue = node:queue(place .. "declared", { attempts = 5, rate = 7 })
  assert(queue:ready(20))
  assert(queue:configure({ attempts = 9 }))
  assert(node:queue(place .. "declared-copy"):import(queue:export()))
end

local function write_holds(place)
  local queue = node:queue(place .. "holds")
  assert(queue:put("canceled", { key = "k", id = "c" }))
  assert(queue:put("next", { key = "k" }))
  local lease = assert(queue:reserve({ visibility = 1e9 })):detach()
  assert(node:map(place .. "notes"):set("lease", lease))
  assert(queue:cancel("c"))
end

local function write_letters(place)
  local queue = node:queue(place .. "letters", { attempts = 1 })
  for _, body in ipairs({ "stays", "retried" }) do
    local _, number = assert(queue:put(body))
    local job = assert(queue:reserve())
    assert(node:map(place .. "notes"):set(body, { id = job.id, number = number }))
    assert(job:nack({ error = "declined" }))
  end
  assert(queue:retry({ id = node:map(place .. "notes"):get("retried").number }) == 1)
end

local function write_imports(place)
  local queue = node:queue(place .. "imported")
  assert(queue:put("exported"))
  local job = assert(queue:reserve())
  assert(node:map(place .. "notes"):set("exported", job.id))
  assert(job:nack({ delay = 0 }))
  local export = assert(queue:export())
  assert(queue:put("replaced"))
  assert(queue:import(export))
end

local function write_batches(place)
  local queue = node:queue(place .. "batches", { keep = 1e9 })
  assert(node:txn(function(t)
    for i = 1, 6 do
      t:put(queue, i, { id = "b" .. i, tenant = "acme" })
    end
  end))
  local batch = assert(queue:reserve_many(4, { visibility = 1e9 }))
  assert(node:txn(function(t)
    for i = 1, 3 do
      t:ack(batch[i], { result = 10 * i })
    end
  end))
  assert(batch[4]:detach())
end

local function write_snooze(place)
  local queue = node:queue(place .. "naps")
  assert(queue:put("nap"))
  assert(queue:reserve():snooze({ at = 1e10, at_most = 2 }))
end

-- Each transaction is overtaken by a write. Only the write within its range refuses the first commit.
local function write_ranges(place)
  local map, sums = node:map(place .. "ranges"), node:queue(place .. "sums")
  assert(map:set("a/1", 1))
  assert(sums:ready(20))
  local runs = 0
  for _, key in ipairs({ "b/1", "a/2" }) do
    local writer = holt.go(function() assert(map:set(key, 20)) end)
    local reader = holt.go(function()
      assert(node:txn(function(t)
        local sum = 0
        for _, value in t:pairs(map, { prefix = "a/" }) do
          sum = sum + value
        end
        runs = runs + 1
        t:put(sums, sum)
      end))
    end)
    writer:join()
    reader:join()
  end
  assert(runs == 3, runs)
end

local function await(flow, id, state)
  repeat
    holt.sleep(0.05)
  until flow:get(id).state == state
end

-- The input and the signals of the large run are entries of their own.
local function write_runs(place)
  local flow = node:workflow(place .. "runs", function(w)
    w:step("first", { backoff = 0.01 }, function(step)
      if step.attempt == 1 then
        return nil, "noted"
      end
      return "recorded"
    end)
    w:wait("go", { at = 1e10 })
  end)
  for _, size in ipairs({ 1, 5000 }) do
    local id = "r" .. size
    assert(flow:start(id, ("x"):rep(size)))
    repeat -- It also waits between the attempts of its step.
      await(flow, id, "waiting")
    until flow:get(id).steps[2]
    assert(flow:signal(id, "note", "a", { id = "once" }))
    assert(flow:signal(id, "note", "b"))
  end
  flow:close()
end

-- The run has ended twice, and the queue of the stored option has both ends.
local function write_ended(place)
  if tonumber(arg[1]) < 7 then
    return
  end
  local flow = node:workflow(place .. "ended", { archive = place .. "archive", keep = 1e9 }, function() return "kept" end)
  assert(flow:start("r", "input", { tenant = "acme", key = "k", key_seed = "17" }))
  await(flow, "r", "done")
  assert(flow:rerun("r"))
  await(flow, "r", "done")
  flow:close()
end

-- The misfit "picked" has met code that fits, and "parked" still keeps its key from "later".
local function write_misfits(place)
  local function deploy(names)
    return node:workflow(place .. "misfits", function(w)
      w:step(names[w.id] or "charge", function() return "recorded" end)
      w:wait("go")
    end)
  end
  local flow = deploy({})
  for _, id in ipairs({ "parked", "picked" }) do
    assert(flow:start(id, nil, { key = id }))
    await(flow, id, "waiting")
  end
  assert(flow:start("later", nil, { key = "parked" }))
  assert(flow:signal("later", "go"))
  flow:close()
  flow = deploy({ parked = "pay", picked = "pay" })
  for _, id in ipairs({ "parked", "picked" }) do
    assert(flow:signal(id, "go"))
    await(flow, id, "stuck")
  end
  flow:close()
  flow = deploy({ parked = "pay" })
  await(flow, "picked", "done")
  flow:close()
end

-- Two runs own a job each. The first job has failed, and its dead letter is held.
local function write_owned_jobs(place)
  local prints = node:queue(place .. "prints", { attempts = 9 })
  local flow = node:workflow(place .. "owners", function(w)
    w:job("print", prints, w.id, { attempts = 1 })
    w:wait("go")
  end)
  for _, id in ipairs({ "first", "second" }) do
    assert(flow:start(id))
    await(flow, id, "waiting")
  end
  flow:close()
  assert(prints:reserve():nack({ error = "no paper" }))
end

-- A run with a seed waits in a fan-out that knows its cursors.
local function write_pages(place)
  if tonumber(arg[1]) < 7 then
    return
  end
  local items = node:queue(place .. "items")
  local function pages(w)
    w:each("all", items, function(number) return { true }, (number or 0) + 1 end, { limit = 1 })
  end
  local flow = node:workflow(place .. "pages", pages)
  local stop_tracing = require("holt.trace").add_sink(function() end) -- The run, its job and its signal store trace contexts.
  assert(flow:start("r", nil, { key_seed = "17" }))
  await(flow, "r", "waiting")
  assert(flow:signal("r", "traced"))
  flow:close()
  stop_tracing()
  assert(node:txn(function(t) -- Only clients use this condition by themselves.
    require("holt.jobs.txn").expect_no_job(t, items, "free")
    t:put(items, true, { id = "free" })
  end))
end

-- Two entries have the lease of a detached lock, and a queue is full.
local function write_lease_and_bound(place)
  if tonumber(arg[1]) < 9 then
    return
  end
  local lock = assert(node:lock(place .. "host", { ttl = 1e6 }))
  local guests = node:map(place .. "guests")
  assert(guests:set("ada", 1, { lease = lock }) and guests:set("bob", 2, { lease = lock }))
  assert(guests:set("receipt", lock:detach()))
  local clips = node:queue(place .. "clips", { max_jobs = 2 })
  assert(clips:put(1) and clips:put(2))
end

-- A write overtakes the update, which then asks for the key's turn. The entry keeps its time to live.
local function write_turn(place)
  if tonumber(arg[1]) < 8 then
    return
  end
  local map = node:map(place .. "turns")
  assert(map:set("k", 1))
  local runs = 0
  local function plus_one(n)
    runs = runs + 1
    return n + 1
  end
  local writer = holt.go(function() assert(map:set("k", 20, { ttl = 1e9 })) end)
  local updater = holt.go(function() assert(map:update("k", plus_one, { keep_ttl = true })) end)
  writer:join()
  updater:join()
  assert(runs == 2, runs)
end

-- The puts of one turn share an entry of the log.
local function write_shared_entry(place)
  if tonumber(arg[1]) < 8 or place ~= "log-" then
    return
  end
  local queue, puts = node:queue(place .. "together"), {}
  assert(queue:put(0))
  local before = queue:export().revision
  for i = 1, 5 do
    puts[i] = function() assert(queue:put(i)) end
  end
  assert(holt.all(puts))
  assert(queue:export().revision - before < #puts, "the puts share no entry")
end

-- An entry of the log sends 256 replies of a purge, so a snapshot that the purge triggers still owes the others.
local function write_purge(place, snapshot_threshold)
  local queue, replies = node:queue(place .. "purged"), node:queue(place .. "replies")
  for _ = 1, 10 do
    assert(node:txn(function(t)
      for _ = 1, 100 do
        t:put(queue, true, { reply = replies })
      end
    end))
  end
  local status = node:status().cluster
  if snapshot_threshold then
    for index = status.applied + 1, status.snapshot + snapshot_threshold - 1 do
      assert(node:map(place .. "notes"):set("padding", index))
    end
  end
  assert(queue:clear())
  holt.sleep(1)
  local expected = status.snapshot + (snapshot_threshold or 0)
  assert(node:status().cluster.snapshot == expected, "the last snapshot is not where the spec needs it")
end

local function write_version_5(place, snapshot_threshold)
  node = holt.node { name = "keeper", data = "d", cluster = { name = "shop", members = 1, snapshot_threshold = snapshot_threshold } }
  assert(node:ready(20))
  write_declarations(place)
  write_holds(place)
  write_letters(place)
  write_imports(place)
  write_batches(place)
  write_snooze(place)
  write_ranges(place)
  write_runs(place)
  write_ended(place)
  write_misfits(place)
  write_owned_jobs(place)
  write_pages(place)
  write_turn(place)
  write_lease_and_bound(place)
  write_shared_entry(place)
  write_purge(place, snapshot_threshold)
  node:close()
end

-- The journal has a proof, a schema that has gone back, and a cursor that retention has overtaken.
local function write_sales()
  local SALE = 'syntax = "proto3"; message Sale { int32 n = 1; }'
  node = holt.node { name = "keeper", data = "d", keys = "keys/keeper.keys" }
  local sales = assert(node:journal("sales", { schema = SALE .. "message Refund { int32 n = 1; }", keep = { entries = 5, time = 1e6 } }))
  for n = 1, 19 do
    assert(sales:emit("Sale", { n = n }))
  end
  assert(sales:emit("Refund", { n = 20 }))
  assert(sales:cursor("late", 1))
  sales:read({ cursor = "late", filter = { "Sale", "Refund" } }):close()
  holt.sleep(3)
  sales:close()
  assert(node:journal("sales", { schema = SALE }))
  node:close()
end

local function write_waiter(place)
  if tonumber(arg[1]) >= 7 then
    local run = holt.process.run { require("holt.core").executable(), "run", "write.lua", "--", arg[1], place }
    assert(run.stderr == "", run.stderr)
  end
end

-- The snapshots that follow have the index of this scrub, and the folder has the file `scrubbed`.
local function write_scrub()
  if tonumber(arg[1]) >= 7 then
    node = holt.node { name = "keeper", data = "d", cluster = { name = "shop", members = 1 } }
    assert(node:ready(20) and node:scrub())
    node:close()
  end
end

write_sales()
write_waiter("snapshot-")
write_scrub()
write_version_5("snapshot-", 250)
write_version_5("log-")
write_waiter("log-")
