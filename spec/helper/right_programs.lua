--- Short programs that use channels and background work as the manual says. spec/script/right_programs_spec.lua runs them.
--
-- A program passes the handler of its requests to `serve`. A request is a number, and `work(n, ...)` takes 30 ms to handle some of them.
-- `accept(n)` promises that a number of `next_number()` will be handled, and `fetch()` does both.
local programs = {}

---@param name string
---@param code string
---@param facts? { is_ordered?: boolean } Whether it keeps the order of the numbers.
local function program(name, code, facts)
  table.insert(programs, { name = name, code = code, facts = facts or {} })
end

-- The three patterns of docs/use/tasks.md

program("the manual's batcher", [[
  local rows = holt.channel(1000)
  rows:work(function(batch) work(table.unpack(batch)) end, { batch = 3, linger = 0.5 })
  serve(function(n) assert(rows:send(n)) end)]])

program("the manual's pool of workers", [[
  local hosts = holt.channel(8)
  hosts:work(work, { workers = 4 })
  holt.go(function()
    while not holt.stopping() do
      local n = next_number()
      assert(hosts:send(n))
      accept(n)
    end
  end)]])

program("the manual's actor for each room", [[
  stash.rooms = stash.rooms or {}
  local rooms = stash.rooms
  serve(function(n)
    local room = n % 2
    rooms[room] = rooms[room] or holt.channel(16)
    rooms[room]:work(function(line) work() work(line) end)
    assert(rooms[room]:send(n))
  end)]])

-- Pools

program("a pool of connections", [[
  local pool = holt.channel(3)
  for id = 1, 3 do assert(pool:send { id = id }) end
  serve(function(n)
    local connection = assert(pool:receive())
    work(n)
    assert(pool:send(connection))
  end)]])

program("a pool that grows on demand", [[
  local idle = holt.channel(4)
  serve(function(n)
    local buffer = idle:receive { timeout = 0 } or {}
    work(n)
    idle:send(buffer, { timeout = 0 })
  end)]])

program("a pool that is never used", [[
  local spare = holt.channel(2)
  assert(spare:send("a") and spare:send("b"))
  serve(function(n) work(n > 0 and n or spare:receive()) end)]])

program("a stashed pool that a timer checks", [[
  if not stash.pool then
    stash.pool = holt.channel(2)
    assert(stash.pool:send {} and stash.pool:send {})
  end
  local function borrow(...)
    local connection = assert(stash.pool:receive())
    work(...)
    assert(stash.pool:send(connection))
  end
  holt.every(0.1, function() borrow() end)
  serve(borrow)]])

program("a pool of workers that reply", [[
  local requests = holt.channel(1)
  requests:work(function(request)
    work()
    assert(request.reply:send(request.n))
  end, { workers = 2 })
  serve(function(n)
    local reply = holt.channel(1)
    assert(requests:send { n = n, reply = reply })
    work(assert(reply:receive()))
  end)]])

program("a pool of loops over a stashed channel", [[
  stash.inbox = stash.inbox or holt.channel(4)
  for _ = 1, 2 do
    holt.go(function()
      for n in stash.inbox:values() do work() work(n) end
    end)
  end
  serve(function(n) assert(stash.inbox:send(n)) end)]])

program("a pool of workers for each request", [[
  serve(function(n)
    local parts, sum = holt.channel(1), 0
    local workers = parts:work(function(part) work() sum = sum + part end, { workers = 2 })
    for _, part in ipairs { n, 1, -1 } do assert(parts:send(part)) end
    assert(workers:close())
    work(sum)
  end)]])

-- Semaphores and signals

program("a semaphore that is taken with send", [[
  local slots = holt.channel(1)
  serve(function(n)
    assert(slots:send(true))
    work(n)
    assert(slots:receive())
  end)]])

program("a stashed mutex", [[
  stash.mutex = stash.mutex or holt.channel(1)
  serve(function(n)
    assert(stash.mutex:send(n))
    work(n)
    assert(stash.mutex:receive() == n)
  end)]], { is_ordered = true })

program("a semaphore among the functions of holt.all", [[
  local slots = holt.channel(2)
  local function limited()
    assert(slots:send(true))
    work()
    return assert(slots:receive())
  end
  serve(function(n)
    assert(holt.all { limited, limited })
    work(n)
  end)]])

program("a semaphore among workers", [[
  local inbox, slots = holt.channel(4), holt.channel(1)
  inbox:work(function(n)
    assert(slots:send(true))
    work(n)
    assert(slots:receive())
  end, { workers = 3 })
  serve(function(n) assert(inbox:send(n)) end)]])

program("a token bucket that refuses requests", [[
  local tokens = holt.channel(5)
  holt.every(0.03, function() tokens:send(true, { timeout = 0 }) end)
  node:serve("request", function()
    if tokens:receive { timeout = 0 } then work(fetch()) end
    return true
  end)]])

program("a latch that shares one fetch among requests", [[
  local latch
  serve(function(n)
    if latch then
      latch:receive()
    else
      local own <close> = holt.channel(1)
      latch = own
      work()
      latch = nil
    end
    work(n)
  end)]])

program("a hedged request whose second reply is not read", [[
  serve(function(n)
    local replies = holt.channel(2)
    for replica = 1, 2 do
      holt.go(function() holt.sleep(replica / 100) replies:send(n) end)
    end
    work(assert(replies:receive()))
  end)]])

-- Pollers

program("a poller in a timer", [[
  holt.every(0.04, function() work(fetch()) end)]], { is_ordered = true })

program("a long timer that checks holt.stopping", [[
  holt.after(0, function()
    while not holt.stopping() do work(fetch()) end
  end)]], { is_ordered = true })

program("a poller that feeds workers", [[
  local found = holt.channel(2)
  found:work(work)
  holt.every(0.1, function()
    for _ = 1, 4 do assert(found:send(fetch())) end
  end)]])

program("a worker that sends itself the next page", [[
  local pages = holt.channel(1)
  pages:work(function(page)
    work(page)
    if not holt.stopping() then assert(pages:send(fetch())) end
  end)
  assert(pages:send(fetch()))]])

program("a long iteration that checks holt.stopping", [[
  local feeds = holt.channel(1)
  assert(feeds:send("prices"))
  holt.go(function()
    for _ in feeds:values() do
      repeat work(fetch()) until holt.stopping()
    end
  end)]])

program("a cache that a hand-written loop refreshes on a tick", [[
  local ticks, cache = holt.channel(1), nil
  holt.every(0.01, function() ticks:send(true, { timeout = 0 }) end)
  holt.go(function()
    while ticks:receive() do work() cache = {} end
  end)
  node:serve("request", function()
    if cache then work(fetch()) end
    return true
  end)]])

program("a long poll that ends on holt.stopping", [[
  local news, count = holt.channel(1), 0
  serve(function(n)
    count = count + 1
    if count % 10 == 0 then
      repeat until news:receive { timeout = 0.1 } or holt.stopping()
    end
    work(n)
  end)]])

-- Actors

program("an actor with a stashed mailbox", [[
  stash.mailbox = stash.mailbox or holt.channel(4)
  stash.mailbox:work(work)
  serve(function(n) assert(stash.mailbox:send(n)) end)]], { is_ordered = true })

program("an actor that is a loop", [[
  stash.mailbox = stash.mailbox or holt.channel(4)
  holt.go(function()
    for n in stash.mailbox:values() do work(n) end
  end)
  serve(function(n) assert(stash.mailbox:send(n)) end)]], { is_ordered = true })

program("an actor for each session, which is closed and forgotten", [[
  local session
  serve(function(n)
    if not session then
      session = holt.channel(5)
      session:work(work)
    end
    assert(session:send(n))
    if n % 5 == 0 then
      session:close()
      session = nil
    end
  end)]])

program("two actors that send to each other", [[
  local orders, payments = holt.channel(100), holt.channel(100)
  orders:work(function(order)
    if order.is_paid then work(order.n) else assert(payments:send(order.n)) end
  end)
  payments:work(function(n) work() assert(orders:send { n = n, is_paid = true }) end)
  serve(function(n) assert(orders:send { n = n }) end)]])

-- Batchers

program("a batcher that lingers for an hour", [[
  local rows = holt.channel(1000)
  rows:work(function(batch) work(table.unpack(batch)) end, { batch = 1000, linger = 3600 })
  serve(function(n) assert(rows:send(n)) end)]], { is_ordered = true })

program("a stashed batcher", [[
  stash.rows = stash.rows or holt.channel(100)
  stash.rows:work(function(batch) work(table.unpack(batch)) end, { batch = 7, linger = 3600 })
  serve(function(n) assert(stash.rows:send(n)) end)]], { is_ordered = true })

program("a group commit for which handlers wait", [[
  local writes = holt.channel(100)
  writes:work(function(batch)
    work()
    for _, committed in ipairs(batch) do committed:close() end
  end, { batch = 7, linger = 3600 })
  serve(function(n)
    local committed = holt.channel(1)
    assert(writes:send(committed))
    committed:receive()
    work(n)
  end)]])

program("a group commit that the first handler starts", [[
  local writes
  serve(function(n)
    if not writes then
      writes = holt.channel(100)
      writes:work(function(batch)
        for _, committed in ipairs(batch) do committed:close() end
      end, { batch = 7, linger = 0.5 })
    end
    local committed = holt.channel(1)
    assert(writes:send(committed))
    committed:receive()
    work(n)
  end)]])

program("a buffer that a timer and a hook flush", [[
  local buffer = holt.channel(100)
  local function flush()
    local batch = {}
    while #buffer > 0 do table.insert(batch, (buffer:receive())) end
    work(table.unpack(batch))
  end
  holt.every(0.17, flush)
  holt.on_stop(flush)
  serve(function(n) assert(buffer:send(n)) end)]])

program("a saver that a signal wakes", [[
  local dirty, changed = {}, holt.channel(1)
  changed:work(function()
    local batch = dirty
    dirty = {}
    work(table.unpack(batch))
  end)
  serve(function(n)
    table.insert(dirty, n)
    changed:send(true, { timeout = 0 })
  end)]])

program("a summary that a hook sends to workers and closes", [[
  local seen, reports = {}, holt.channel(1)
  local workers = reports:work(function(report) work(table.unpack(report)) end)
  holt.on_stop(function() assert(reports:send(seen) and workers:close()) end)
  serve(function(n) table.insert(seen, n) end)]], { is_ordered = true })

-- Pipelines

program("a pipeline of three stages", [[
  local raw, parsed, rows = holt.channel(1), holt.channel(1), holt.channel(8)
  raw:work(function(text) work() assert(parsed:send(tonumber(text))) end, { workers = 2 })
  parsed:work(function(n) work() assert(rows:send(n)) end)
  rows:work(function(batch) work(table.unpack(batch)) end, { batch = 8, linger = 3600 })
  serve(function(n) assert(raw:send(tostring(n))) end)]])

program("a pipeline of stashed loops", [[
  stash.raw = stash.raw or holt.channel(2)
  stash.parsed = stash.parsed or holt.channel(1)
  holt.go(function()
    for n in stash.raw:values() do assert(stash.parsed:send(n)) end
  end)
  holt.go(function()
    for n in stash.parsed:values() do work(n) end
  end)
  serve(function(n) assert(stash.raw:send(n)) end)]], { is_ordered = true })

program("a pipeline from a stashed loop to workers", [[
  stash.raw = stash.raw or holt.channel(2)
  local parsed = holt.channel(1)
  parsed:work(work)
  holt.go(function()
    for n in stash.raw:values() do assert(parsed:send(n)) end
  end)
  serve(function(n) assert(stash.raw:send(n)) end)]])

program("a pipeline from workers to a stashed channel", [[
  local raw = holt.channel(2)
  stash.parsed = stash.parsed or holt.channel(1)
  raw:work(function(n) assert(stash.parsed:send(n)) end)
  stash.parsed:work(work)
  serve(function(n) assert(raw:send(n)) end)]])

program("a pipeline inside each request", [[
  serve(function(n)
    local parts, sum = holt.channel(1), 0
    holt.go(function()
      local _ <close> = parts
      for _, part in ipairs { n, 1, -1 } do work() assert(parts:send(part)) end
    end)
    for part in parts:values() do sum = sum + part end
    work(sum)
  end)]])

program("workers that start a task for each value, and join it", [[
  local inbox, slots = holt.channel(4), holt.channel(1)
  inbox:work(function(n)
    assert(holt.go(function()
      assert(slots:send(true))
      work(n)
      assert(slots:receive())
    end):join())
  end, { workers = 2 })
  serve(function(n) assert(inbox:send(n)) end)]])

return programs
