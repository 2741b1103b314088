--- The calls that wait, in groups. A group is a function that opens what its rows share, and returns them by the names of the stubs.
--
-- A row is a function that prepares one call, passes it to `try(call, unblock)`, and cleans up. `try` runs the call in a task, and may
-- cancel it. If the call does not end by itself, `unblock` gives it what it waits for. `try` returns whether the call has returned, and
-- its first result. A row with `continues` has work that outlasts a cancel on purpose, such as a close.
local certificates = require("spec.helper.certificates")
local core = require("holt.core")
local defer = require("holt.util.defer")
local holt = require("holt")
local owner_of = require("spec.helper.owner_of")
local tables = require("holt.util.tables")
local trial = require("spec.helper.cancels.trial")
local views = require("holt.backend.client.view")

local M = {}

local NEVER = 1e6 -- seconds; no wait ends by itself
local FOREVER, WAIT, FRESH = { timeout = NEVER }, { wait = NEVER }, { linearizable = true }

local serial = 0

local function unique()
  serial = serial + 1
  return ("id-%d"):format(serial + 100000)
end

local function drain(...)
  for _ in ... do end
end

-- The row of a call that needs no preparation.
local function plain(object, method, ...)
  local arguments = table.pack(...)
  return function(try)
    try(function() return object[method](object, table.unpack(arguments, 1, arguments.n)) end)
  end
end

local function loop(object, method, ...)
  local arguments = table.pack(...)
  return function(try)
    try(function() drain(object[method](object, table.unpack(arguments, 1, arguments.n))) end)
  end
end

-- The row of a call that gives something to close.
local function opening(open)
  return function(try)
    local has_returned, opened = try(open)
    if has_returned then
      opened:close()
    end
  end
end

local function eventually(what, check)
  local deadline = holt.now() + 20
  while not check() do
    assert(holt.now() < deadline, what)
    holt.sleep(0.01)
  end
end

--- In a simulation, at a member and at a client ---------------------------------------------------------------------------

M.shared = {}

function M.shared.owners(node)
  local map = node:map("owned")
  local owner = owner_of(map)
  owner:serve(function() return holt.sleep(0.01) end)
  return {
    ["Map:call"] = { continues = true, run = plain(map, "call", "a") },
    ["Map:owner"] = plain(map, "owner", "a", { linearizable = true }),
    ["Owner:txn"] = { continues = true, run = plain(owner, "txn", function(t) t:set(map, "a", 1) end) },
    ["Owners:close"] = { continues = true, run = function(try)
      local _, owners = owner_of(node:map("handed over"))
      try(function() return owners:close() end)
      owners:close()
    end },
  }
end

function M.shared.node(node)
  local gate = core.gate()
  local function wait_at_gate() return gate:wait() end
  local function gated(call)
    return function(try)
      gate:shut()
      try(call, function() gate:open() end)
      gate:open()
    end
  end
  local map = node:map("known")
  assert(map:set("key", 1))
  node:serve("gated", wait_at_gate)
  return {
    ["holt.sleep"] = function(try) try(function() holt.sleep(1) end) end,
    ["holt.all"] = gated(function() return holt.all { wait_at_gate, wait_at_gate } end),
    ["holt.timeout"] = gated(function() return holt.timeout(60, wait_at_gate) end),
    ["holt.race"] = gated(function() return holt.race { wait_at_gate, wait_at_gate } end),
    ["Task:join"] = function(try)
      gate:shut()
      local task = holt.go(wait_at_gate)
      try(function() return task:join() end, function() gate:open() end)
      gate:open()
      assert(task:join())
    end,
    ["Node:call"] = { continues = true, run = gated(function() return node:call("gated", 1, FOREVER) end) },
    ["Node:emit"] = plain(node, "emit", "heard", 1),
    ["Node:flush"] = function(try)
      assert(node:emit("heard", 1))
      try(function() return node:flush() end)
    end,
    ["Node:resumed"] = plain(node, "resumed"),
    ["Node:ready"] = plain(node, "ready"),
    ["Node:barrier"] = plain(node, "barrier"),
    ["Node:applied"] = plain(node, "applied"),
    ["Node:time"] = plain(node, "time"),
    ["Node:objects"] = plain(node, "objects"),
    ["Node:queues"] = plain(node, "queues"),
    ["Node:fleet"] = plain(node, "fleet"),
    ["Node:forget_client"] = plain(node, "forget_client", "retired"),
    ["Node:workflows"] = plain(node, "workflows"),
    ["Node:object"] = plain(node, "object", "known"),
    ["Node:destroy"] = function(try)
      assert(node:map("doomed"):set("key", 1))
      try(function() return node:destroy("doomed") end)
    end,
    ["Node:txn"] = plain(node, "txn", function(t)
      drain(t:pairs(map))
      t:set(map, "key", t:get(map, "key") + t:size(map))
    end),
  }
end

function M.shared.maps(node)
  local map, record, counter = node:map("map"), node:record("record"), node:counter("counter")
  local copied = node:map("copied", { offline = true })
  assert(map:set_all { a = 1, b = 2 } and record:set("a", 1) and counter:set(1))
  return {
    ["Shared:ready"] = function(try)
      local fresh <close> = node:map("initial", { initial = { a = 1 } })
      try(function() return fresh:ready() end)
      assert(fresh:ready())
    end,
    ["Shared:destroy"] = function(try)
      local doomed = node:map("doomed")
      assert(doomed:set("a", 1))
      try(function() return doomed:destroy() end)
    end,
    ["Container:size"] = plain(map, "size", FRESH),
    ["Container:is_empty"] = plain(map, "is_empty", FRESH),
    ["Container:clear"] = plain(node:map("cleared"), "clear"),
    ["Container:export"] = plain(map, "export"),
    ["Container:import"] = function(try)
      local exported, target = assert(map:export()), node:map("imported")
      try(function() return target:import(exported) end)
      assert(target:clear())
    end,
    ["Map:get"] = plain(map, "get", "a", FRESH),
    ["Map:entry"] = plain(map, "entry", "a", FRESH),
    ["Map:page"] = plain(map, "page", FRESH),
    ["Map:get_all"] = plain(map, "get_all", { "a", "b" }, FRESH),
    ["Map:set"] = plain(map, "set", "a", 1),
    ["Map:insert"] = plain(map, "insert", "a", 1),
    ["Map:update"] = plain(map, "update", "a", function(value) return value end),
    ["Map:update_if"] = plain(map, "update_if", "a", 1, 1),
    ["Map:remove"] = plain(map, "remove", "c"),
    ["Map:remove_if"] = plain(map, "remove_if", "a", 2),
    ["Map:set_all"] = plain(map, "set_all", { a = 1, b = 2 }),
    ["Map:insert_all"] = plain(map, "insert_all", { a = 1, b = 2 }),
    ["Map:remove_all"] = plain(map, "remove_all", { "c", "d" }),
    ["Map:touch"] = plain(map, "touch", "a", 0),
    ["Map:ttl_of"] = plain(map, "ttl_of", "a", FRESH),
    ["Map:copy"] = plain(copied, "copy"),
    ["Map:pairs"] = loop(map, "pairs", FRESH),
    ["Map:keys"] = loop(map, "keys", FRESH),
    ["Map:values"] = loop(map, "values", FRESH),
    ["Map:watch"] = function(try)
      try(function()
        local watch <close> = map:watch()
        return watch()
      end, function() assert(map:set("b", holt.now())) end)
    end,
    ["Record:get"] = plain(record, "get", "a", FRESH),
    ["Record:get_all"] = plain(record, "get_all", FRESH),
    ["Record:pairs"] = loop(record, "pairs", FRESH),
    ["Record:set"] = plain(record, "set", "a", 1),
    ["Record:insert"] = plain(record, "insert", "a", 1),
    ["Record:update_if"] = plain(record, "update_if", "a", 1, 1),
    ["Record:remove"] = plain(record, "remove", "b"),
    ["Record:insert_all"] = plain(record, "insert_all", { a = 1 }),
    ["Record:set_all"] = plain(record, "set_all", { a = 1 }),
    ["Record:update_all_if"] = plain(record, "update_all_if", { a = 1 }, { a = 1 }),
    ["Counter:add"] = plain(counter, "add", 1),
    ["Counter:set"] = plain(counter, "set", 1),
    ["Counter:get"] = plain(counter, "get", FRESH),
    ["Counter:export"] = plain(counter, "export"),
    ["Counter:import"] = function(try)
      local exported, target = assert(counter:export()), node:counter("counted")
      try(function() return target:import(exported) end)
      assert(target:destroy() ~= nil)
    end,
  }
end

function M.shared.remote_maps(node)
  local remote = node:remote_map("remote")
  return {
    ["RemoteMap:set"] = plain(remote, "set", "a", 1),
    ["RemoteMap:get"] = plain(remote, "get", "a"),
    ["RemoteMap:pairs"] = loop(remote, "pairs"),
    ["RemoteMap:sync"] = plain(remote, "sync"),
    ["RemoteMap:resume"] = plain(remote, "resume"),
  }
end

function M.shared.emitters(node)
  local emitter = node:emitter("emitter")
  local function listener() end
  assert(emitter:subscribe("heard", function() holt.sleep(0.1) end))
  local subscriptions = emitter.subscriptions
  return {
    ["SharedEmitter:subscribe"] = function(try)
      try(function() return emitter:subscribe("event", listener) end)
      assert(emitter:subscribe("event", listener))
      assert(emitter:unsubscribe("event"))
    end,
    ["SharedEmitter:unsubscribe"] = function(try)
      assert(emitter:subscribe("event", listener))
      try(function() return emitter:unsubscribe("event", listener) end)
      emitter:unsubscribe("event")
      eventually("the subscription stays", function() return not emitter:has_subscribers("event") end)
    end,
    ["SharedEmitter:update_meta"] = plain(emitter, "update_meta", "heard", 1),
    ["SharedEmitter:has_subscribers"] = plain(emitter, "has_subscribers", "heard", FRESH),
    ["SharedEmitter:publish"] = plain(emitter, "publish", "heard", 1),
    ["SharedEmitter:notify"] = plain(emitter, "notify", "heard", 1),
    ["Subscriptions:size"] = plain(subscriptions, "size", FOREVER),
    ["Subscriptions:events"] = plain(subscriptions, "events", FOREVER),
    ["Subscriptions:pairs"] = loop(subscriptions, "pairs", FOREVER),
    ["Subscriptions:get"] = plain(subscriptions, "get", "heard", FOREVER),
    ["Subscriptions:has"] = plain(subscriptions, "has", "heard", node.name, FOREVER),
    ["Subscriptions:nodes"] = plain(subscriptions, "nodes", "heard", FOREVER),
  }
end

function M.shared.locks(node)
  local LONG = { ttl = NEVER }
  local function assert_free(name)
    eventually("the lock stays taken", function() return #node:holders(name) == 0 end)
  end
  local function waiting(name, acquire)
    return function(try)
      local held = assert(acquire(LONG))
      holt.sleep(1) -- A client begins to watch its lease.
      local has_returned, lock = try(function() return acquire { wait = NEVER, ttl = NEVER } end, function() held:close() end)
      held:close()
      if has_returned then
        lock:close()
      end
      assert_free(name)
    end
  end
  local function detached(method, ...)
    local ttl = ...
    return function(try)
      local lease = assert(node:lock("detached", LONG)):detach()
      try(function() return node[method](node, "detached", lease, ttl) end)
      assert(node:release_lock("detached", lease) ~= nil)
    end
  end
  return {
    ["Node:lock"] = waiting("lock", function(options) return node:lock("lock", options) end),
    ["Node:semaphore"] = waiting("semaphore", function(options) return node:semaphore("semaphore", 1, options) end),
    ["Node:extend_lock"] = detached("extend_lock", NEVER),
    ["Node:release_lock"] = detached("release_lock"),
    ["Node:holders"] = plain(node, "holders", "lock"),
    ["Lock:close"] = function(try)
      local lock = assert(node:lock("closed", LONG))
      try(function() return lock:close() end)
      assert_free("closed")
    end,
  }
end

function M.shared.queues(node)
  local queue = node:queue("queue", { attempts = 5, keep = 60 })
  assert(queue:put(1, { id = "first", key = "key" }))
  local function adding(method, ...)
    local target, item = node:queue(method), ...
    return function(try)
      try(function() return target[method](target, item) end)
      assert(target:clear())
    end
  end
  local function taking(method, ...)
    local source, arguments = node:queue(method, { visibility = NEVER }), table.pack(...)
    return function(try)
      local is_put = false
      local has_returned, taken = try(function() return source[method](source, table.unpack(arguments, 1, arguments.n)) end, function()
        is_put = assert(source:put(1))
      end)
      if has_returned and method ~= "pop" then
        assert((taken[1] or taken):ack())
      elseif is_put and method ~= "pop" then
        assert(assert(source:reserve { wait = 20 }, "the job is not given back"):ack())
      end
      assert(source:clear())
    end
  end
  local ended = node:queue("ended", { keep = 60 })
  local function awaiting(call)
    return function(try)
      local id = unique()
      assert(ended:put(1, { id = id }))
      try(function() return call(id) end, function() assert(ended:reserve():ack()) end)
      assert(ended:clear())
    end
  end
  local function steering(method)
    return function(try)
      local id = unique()
      assert(ended:put(1, { id = id, delay = NEVER }))
      try(function() return ended[method](ended, id) end)
      assert(ended:clear())
    end
  end
  local paused = node:queue("paused")
  local bounded = node:queue("bounded", { max_jobs = 1 })
  return {
    ["Node:queue"] = opening(function() return node:queue("configured", { attempts = 3, timeout = 60 }) end),
    ["Queue:push"] = adding("push", 1),
    ["Queue:put"] = adding("put", 1),
    ["Queue:put, at a full queue"] = function(try)
      assert(bounded:put(1))
      try(function() return bounded:put(2, WAIT) end, function() assert(bounded:pop()) end)
      bounded:put(0) -- A canceled put may still be on its way, and this one follows it.
      assert(bounded:clear())
    end,
    ["Queue:pop"] = taking("pop", WAIT),
    ["Queue:reserve"] = taking("reserve", WAIT),
    ["Queue:reserve_many"] = taking("reserve_many", 2, WAIT),
    ["Queue:result"] = awaiting(function(id) return ended:result(id, WAIT) end),
    ["Queue:results"] = awaiting(function(id) return ended:results({ id }, WAIT) end),
    ["Queue:cancel"] = steering("cancel"),
    ["Queue:promote"] = steering("promote"),
    ["Queue:peek"] = plain(queue, "peek", FRESH),
    ["Queue:pairs"] = loop(queue, "pairs", FRESH),
    ["Queue:jobs"] = loop(queue, "jobs", FRESH),
    ["Queue:page"] = plain(queue, "page", FRESH),
    ["Queue:counts"] = plain(queue, "counts", FRESH),
    ["Queue:get"] = plain(queue, "get", "first", FRESH),
    ["Queue:first_of"] = plain(queue, "first_of", "key", FRESH),
    ["Queue:remembers"] = plain(queue, "remembers", "first", FRESH),
    ["Queue:options"] = plain(queue, "options", FRESH),
    ["Queue:dead_letter_queue"] = plain(queue, "dead_letter_queue"),
    ["Queue:retry"] = plain(queue, "retry"),
    ["Queue:configure"] = plain(paused, "configure", { rate = 100 }),
    ["Queue:pause"] = plain(paused, "pause"),
    ["Queue:resume"] = plain(paused, "resume"),
  }
end

function M.shared.jobs(node)
  local queue = node:queue("jobs", { visibility = NEVER })
  local function leased(method, argument)
    return function(try)
      assert(queue:put(1))
      local job = assert(queue:reserve())
      try(function() return job[method](job, argument) end)
      local _, err = job:ack()
      assert(not err or err.is_lost or err.code == "invalid", err)
      assert(queue:clear())
    end
  end
  local worked = node:queue("worked")
  return {
    ["Job:ack"] = leased("ack"),
    ["Job:snooze"] = leased("snooze", 60),
    ["Job:fail"] = leased("fail", "no luck"),
    ["Job:nack"] = leased("nack"),
    ["Job:extend"] = leased("extend", 60),
    ["Job:give_back"] = leased("give_back"),
    ["Job:confirm"] = leased("confirm"),
    ["Queue:work"] = opening(function() return worked:work(function() end) end),
    ["Workers:close"] = { continues = true, run = function(try)
      local begun, gate = core.gate(), core.gate()
      local workers = worked:work({ workers = 2 }, function()
        begun:open()
        gate:wait()
      end)
      assert(worked:put(1) and begun:wait(20))
      try(function() return workers:close() end, function() gate:open() end)
      gate:open()
      eventually("the job is not finished", function() return worked:counts().leased == 0 end)
    end },
  }
end

function M.shared.workflows(node)
  local flow = node:workflow("flow", { keep = 1, workers = 1 }, function(w) return w:wait("go") end)
  local function finish(id)
    flow:signal(id, "go", 1)
    flow:result(id, { wait = 20 })
  end
  local function running(call, is_blocked)
    return function(try)
      local id = unique()
      assert(flow:start(id))
      holt.sleep(1) -- The run reaches its wait.
      try(function() return call(id) end, is_blocked and function() finish(id) end)
      finish(id)
    end
  end
  local idle = node:workflow("idle")
  assert(idle:start("first"))
  local function ended(method)
    return function(try)
      local id = unique()
      assert(flow:start(id))
      finish(id)
      try(function() return flow[method](flow, id) end)
      finish(id)
    end
  end
  return {
    ["Workflow:rerun"] = ended("rerun"),
    ["Workflow:delete"] = ended("delete"),
    ["Node:workflow"] = opening(function() return node:workflow("opened", { workers = 1 }, function() end) end),
    ["Workflow:start"] = function(try)
      local id = unique()
      try(function() return flow:start(id) end)
      assert(flow:start(id) ~= nil)
      finish(id)
    end,
    ["Workflow:signal"] = running(function(id) return flow:signal(id, "go", 1) end),
    ["Workflow:cancel"] = running(function(id) return flow:cancel(id) end),
    ["Workflow:result"] = running(function(id) return flow:result(id, WAIT) end, true),
    ["Workflow:retry"] = plain(idle, "retry"),
    ["Workflow:get"] = plain(idle, "get", "first", FRESH),
    ["Workflow:runs"] = function(try)
      loop(idle, "runs", FRESH)(try)
      trial.collect() -- A script may keep this iterator and go on later, so only the collector releases its views.
      views.tidy()
    end,
    ["Workflow:page"] = plain(idle, "page", FRESH),
    ["Workflow:counts"] = plain(idle, "counts", FRESH),
    ["Workflow:options"] = plain(idle, "options", FRESH),
    ["Workflow:configure"] = plain(idle, "configure", { rate = 100 }),
    ["Workflow:pause"] = plain(idle, "pause"),
    ["Workflow:resume"] = plain(idle, "resume"),
    ["Workflow:close"] = function(try)
      local closing = node:workflow("closing", { workers = 2 }, function() end)
      holt.sleep(0.1)
      try(function() return closing:close() end)
    end,
  }
end

--- In a simulation, where a client makes no difference ----------------------------------------------------------------------

M.simulated = {}

function M.simulated.nodes(node)
  return {
    ["holt.node"] = opening(function() return holt.node { name = unique() } end),
    ["Node:close"] = function(try)
      local other = holt.node { name = unique() }
      try(function() return other:close() end)
      eventually("the node stays open", function() return not other:is_open() end)
    end,
    ["Node:set_quota"] = plain(node, "set_quota", 1 << 30),
    ["Node:lift_hold"] = plain(node, "lift_hold"),
    ["Node:scrub"] = plain(node, "scrub"),
  }
end

-- Without a leader a call waits at other places. These rows end it by closing its node.
function M.simulated.outages()
  local FOREVER_FRESH = { timeout = NEVER, linearizable = true }
  local calls = {
    ready = function(node) return node:ready(FOREVER) end,
    barrier = function(node) return node:barrier(FOREVER) end,
    time = function(node) return node:time(FOREVER) end,
    objects = function(node) return node:objects(FOREVER) end,
    get = function(node) return node:map("map"):get("a", tables.merged(FOREVER_FRESH, { try = true })) end,
    set = function(node) return node:map("map"):set("a", 1, FOREVER) end,
    txn = function(node) return node:txn(function(t) t:set(node:map("map"), "a", t:get(node:map("map"), "b") or 1) end, FOREVER) end,
    pop = function(node) return node:queue("queue"):pop(WAIT) end,
    reserve = function(node) return node:queue("queue"):reserve(WAIT) end,
    result = function(node) return node:queue("queue"):result("id", WAIT) end,
    lock = function(node) return node:lock("lock", tables.merged(WAIT, { try = true })) end,
  }
  local rows = {}
  for role, cluster in pairs { member = { members = 3 }, client = { client = true } } do
    for name, call in pairs(calls) do
      local continues = name == "reserve" or name == "pop" -- A task awaits the outcome of its command, to give back what it takes.
      rows[("%s at a %s without a leader"):format(name, role)] = { continues = continues, run = function(try)
        local node <close> = holt.node { name = unique(), connect = "127.0.0.1:7009", cluster = cluster, drain_timeout = 0.1 }
        node:map("map")
        node:queue("queue")
        holt.sleep(0.1)
        try(function() call(node) end, function() node:close() end)
      end }
    end
  end
  return rows
end

function M.simulated.channels()
  local channel = holt.channel(1)
  local function receiving(call)
    return function(try)
      local is_sent = false
      local function send() is_sent = is_sent or assert(channel:send(1)) end
      if not try(call, send) then
        send()
        assert(channel:receive { timeout = 0 }, "the value is lost")
      end
    end
  end
  return {
    ["Channel:send"] = function(try)
      assert(channel:send(1))
      local received = 0
      local has_returned = try(function() return channel:send(2) end, function() received = channel:receive() end)
      while #channel > 0 do
        received = received + channel:receive()
      end
      assert(received == (has_returned and 3 or 1), "a value is lost, or a canceled one is sent")
    end,
    ["ChannelWorkers:close"] = { continues = true, run = function(try)
      local inbox, gate = holt.channel(2), core.gate()
      local workers = inbox:work(function() gate:wait() end)
      assert(inbox:send(1) and inbox:send(2))
      try(function() return workers:close() end, function() gate:open() end)
      gate:open()
      eventually("a value is left", function() return #inbox == 0 end)
    end },
    ["Channel:receive"] = receiving(function() return channel:receive() end),
    ["Channel:values"] = receiving(function() return channel:values()() end),
  }
end

function M.simulated.journals(node)
  local log = assert(node:journal("log", { codec = "json", keep = { entries = 10 } }))
  assert(log:emit("Entry", 1))
  return {
    ["Node:journal"] = opening(function() return node:journal("opened") end),
    ["Log:emit"] = plain(log, "emit", "Entry", 1),
    ["Log:read"] = loop(log, "read"),
    ["Log:ready"] = plain(log, "ready"),
    ["Log:verify"] = plain(log, "verify"),
    ["Log:compact"] = plain(log, "compact"),
    ["Log:release"] = plain(log, "release"),
    ["Log:drop_place"] = function(try)
      try(function() return log:drop_place("Entry", { group = "group" }) end)
      holt.sleep(1) -- The release of its lock is under way.
    end,
    ["Log:close"] = function(try)
      local closing, is_told = assert(node:journal("closing", { codec = "json" })), false
      closing.events:on("closed", function() is_told = true end)
      holt.go(closing.emit, closing, "Entry", 1)
      try(function() return closing:close() end)
      eventually("the journal does not close", function() return is_told end)
    end,
    ["Reader:next"] = function(try)
      local reader <close> = log:read { follow = true }
      try(function() return reader:next() end, function() assert(log:emit("Entry", 1)) end)
      assert(log:emit("Entry", 2) and reader:next { timeout = 20 })
    end,
  }
end

function M.simulated.sockets(node)
  local server = assert(holt.net.listen("127.0.0.1:7005"))
  local function connected(row)
    return function(try)
      local near <close> = assert(holt.net.connect(server.address))
      local far <close> = assert(server:accept())
      row(try, near, far)
    end
  end
  -- No byte is lost or repeated: what the canceled call has not returned is left for the next.
  local function reading(call)
    return connected(function(try, near, far)
      local function finish()
        far:write("c\n")
        far:shutdown()
      end
      assert(far:write("ab"))
      local has_returned = try(function() return call(near) end, finish)
      if not has_returned then
        finish()
        assert(near:read_all() == "abc\n", "bytes are lost")
      end
    end)
  end
  local acceptor = assert(holt.net.listen("127.0.0.1:7001", function(connection) connection:read_all() end))
  local port = assert(holt.net.udp.listen("127.0.0.1:7002"))
  local sender = assert(holt.net.udp.connect(port.address))
  local gate, peer = core.gate(), nil
  local function hold(socket)
    peer = socket
    gate:wait()
  end
  local UPGRADE = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
    .. "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
  local web = node:http { listen = "127.0.0.1:7003" }
  web:websocket("/socket", hold):events("/events", hold):websocket("/client", function(socket) socket:receive() end)
  local function upgraded(path, row)
    return function(try)
      local near <close> = assert(holt.net.connect("127.0.0.1:7003"))
      gate:shut()
      assert(near:write(("GET %s HTTP/1.1\r\nHost: 127.0.0.1:7003\r\n%s\r\n"):format(path, path == "/socket" and UPGRADE or "")))
      eventually("no handler runs", function() return peer end)
      row(try, near, peer)
      peer = gate:open()
    end
  end
  local MESSAGE, CLOSE = "\x81\x81\0\0\0\0a", "\x88\x80\0\0\0\0"
  return {
    ["Net.connect"] = opening(function() return holt.net.connect(acceptor.address) end),
    ["Net.listen"] = opening(function() return holt.net.listen("localhost:0") end),
    ["Server:accept"] = function(try)
      local near
      local function connect() near = near or assert(holt.net.connect(server.address)) end
      local has_returned, far = try(function() return server:accept() end, connect)
      connect()
      assert(has_returned and far or server:accept { timeout = 20 }):close()
      near:close()
    end,
    ["Connection:read"] = connected(function(try, near, far)
      try(function() return near:read() end, function() far:write("a") end)
      assert(far:write("b") and near:read_until("b"))
    end),
    ["Connection:read_exactly"] = reading(function(near) return near:read_exactly(4) end),
    ["Connection:read_line"] = reading(function(near) return near:read_line() end),
    ["Connection:read_until"] = reading(function(near) return near:read_until("\n") end),
    ["Connection:read_all"] = reading(function(near) return near:read_all() end),
    ["Connection:lines"] = reading(function(near) return near:lines()() end),
    ["Connection:write"] = connected(function(try, near, far)
      local reader
      try(function() return near:write(("a"):rep(1 << 20)) end, function() reader = holt.go(far.read_exactly, far, 1 << 20) end)
      return reader and reader:cancel()
    end),
    ["Connection:shutdown"] = connected(function(try, near) try(function() return near:shutdown() end) end),
    ["Udp.listen"] = opening(function() return holt.net.udp.listen("localhost:0") end),
    ["Udp.connect"] = opening(function() return holt.net.udp.connect("localhost:7002") end),
    ["UdpSocket:send"] = plain(assert(holt.net.udp.listen("127.0.0.1:0")), "send", "a", "localhost:7009"),
    ["UdpSocket:receive"] = function(try)
      local is_sent = false
      local function send() is_sent = is_sent or assert(sender:send("a")) end
      if not try(function() return port:receive() end, send) then
        send()
        assert(port:receive { timeout = 20 })
      end
    end,
    ["Web:close"] = { continues = true, run = function(try)
      local closing, begun = node:http { listen = "127.0.0.1:7004" }, core.gate()
      closing:get("/", function()
        begun:open()
        holt.sleep(NEVER)
      end)
      local near <close> = assert(holt.net.connect("127.0.0.1:7004"))
      assert(near:write("GET / HTTP/1.0\r\nHost: 127.0.0.1:7004\r\n\r\n") and begun:wait(20))
      try(function() return closing:close { timeout = 0.5 } end)
      assert(near:read_all { timeout = 20 })
    end },
    ["Http.websocket"] = opening(function() return holt.http.websocket("ws://127.0.0.1:7003/client") end),
    ["WebSocket:receive"] = upgraded("/socket", function(try, near, socket)
      try(function() return socket:receive() end, function() near:write(MESSAGE) end)
      assert(near:write(MESSAGE) and socket:receive { timeout = 20 })
    end),
    ["WebSocket:messages"] = upgraded("/socket", function(try, near, socket)
      try(function() drain(socket:messages()) end, function() near:write(MESSAGE .. CLOSE) end)
    end),
    ["WebSocket:send"] = upgraded("/socket", function(try, _, socket)
      try(function() return socket:send("a") end)
      assert(socket:send("b"))
    end),
    ["WebSocket:close"] = { continues = true, run = upgraded("/socket", function(try, near, socket)
      try(function() return socket:close() end, function() near:write(CLOSE) end)
    end) },
    ["EventStream:send"] = upgraded("/events", function(try, _, stream)
      try(function() return stream:send("a") end)
      assert(stream:send("b"))
    end),
  }
end

function M.simulated.connectors(node)
  local mqtt, nats = holt.mqtt("mqtt://broker"), holt.nats("nats://broker")
  local db, redis = holt.postgres("postgres://db", { pool = 1 }), holt.redis("redis://cache")
  local function nothing() end
  local function transaction(f)
    return plain(db, "transaction", f)
  end
  local function closing(open, use)
    return function(try)
      local client = open()
      use(client)
      try(function() return client:close() end)
    end
  end
  local function publish_twice(client)
    assert(client:publish("topic", "a") and client:flush() and client:publish("topic", "b"))
  end
  local function flushing(client)
    return function(try)
      assert(client:publish("topic", "a"))
      try(function() return client:flush() end)
    end
  end
  local request
  nats:subscribe("kept", function(_, message) request = message end)
  nats:subscribe("echo", function(payload, message) message:respond(payload) end)
  return {
    ["Http.request"] = function(try) try(function() return holt.http.request("http://api/") end) end,
    ["HttpResponse:read"] = function(try)
      local response <close> = assert(holt.http.request("http://api/", { stream = true }))
      try(function() return response:read() end)
    end,
    ["holt.mqtt"] = opening(function() return holt.mqtt("mqtt://broker") end),
    ["Mqtt:publish"] = plain(mqtt, "publish", "topic", "a", { qos = 1 }),
    ["Mqtt:flush"] = flushing(mqtt),
    ["Mqtt:subscribe"] = opening(function() return mqtt:subscribe("other", nothing) end),
    ["Mqtt:close"] = closing(function() return holt.mqtt("mqtt://broker") end, publish_twice),
    ["Node:bridge"] = opening(function() return node:bridge(mqtt, { import = "in/#", export = "out.*" }) end),
    ["holt.nats"] = opening(function() return holt.nats("nats://broker") end),
    ["Nats:publish"] = plain(nats, "publish", "topic", "a"),
    ["Nats:request"] = plain(nats, "request", "echo", "a"),
    ["Nats:flush"] = flushing(nats),
    ["Nats:close"] = closing(function() return holt.nats("nats://other") end, publish_twice),
    ["NatsMessage:respond"] = function(try)
      assert(nats:publish("kept", "a", { reply = "nobody" }))
      eventually("no message comes", function() return request end)
      try(function() return request:respond("b") end)
      request = nil
    end,
    ["holt.postgres"] = opening(function() return holt.postgres("postgres://db") end),
    ["Postgres:query"] = plain(db, "query", "SELECT 1"),
    ["Postgres:execute"] = plain(db, "execute", "SELECT 1"),
    ["Postgres:transaction"] = transaction(nothing),
    ["PostgresTransaction:query"] = transaction(function(tx) return tx:query("SELECT 1") end),
    ["PostgresTransaction:execute"] = transaction(function(tx) return tx:execute("SELECT 1") end),
    ["PostgresTransaction:rows"] = transaction(function(tx) drain(tx:rows("SELECT 1")) end),
    ["Postgres:session"] = plain(db, "session", nothing),
    ["PostgresSession:query"] = plain(db, "session", function(session) return session:query("SELECT 1") end),
    ["PostgresSession:execute"] = plain(db, "session", function(session) return session:execute("SELECT 1") end),
    ["PostgresSession:transaction"] = plain(db, "session", function(session) return session:transaction(nothing) end),
    ["Postgres:listen"] = opening(function() return db:listen("channel", nothing) end),
    ["Postgres:close"] = closing(function() return holt.postgres("postgres://db") end, function(own) assert(own:query("SELECT 1")) end),
    ["Outbox:install"] = function(try)
      local outbox <close> = node:outbox(db)
      try(function() return outbox:install() end)
    end,
    ["holt.redis"] = opening(function() return holt.redis("redis://cache") end),
    ["Redis:call"] = plain(redis, "call", "GET", "key"),
    ["Redis:close"] = closing(function() return holt.redis("redis://cache") end, function(own) assert(own:call("GET", "key")) end),
  }
end

--- In a simulation of three members ----------------------------------------------------------------------------------------

M.members = {}

function M.members.membership(node)
  local function rejoin()
    eventually("the node does not join again", function()
      holt.sleep(1)
      node:join("n2:7000")
      return node:barrier { timeout = 1 }
    end)
  end
  return {
    ["Node:transfer"] = function(try)
      try(function() return node:transfer() end)
      holt.sleep(1)
    end,
    ["Node:remove_member"] = function(try)
      try(function() return select(2, node:remove_member("nobody")).code == "not_found" or error("it is found") end)
    end,
    ["Node:leave"] = function(try)
      try(function() return node:leave() end)
      rejoin()
    end,
  }
end

--- In the spec's process ---------------------------------------------------------------------------------------------------

M.real = {}

function M.real.files(folder)
  local path, files = folder .. "/file", holt.file
  assert(files.write(path, "a\nb\n"))
  local function call(f, ...)
    local arguments = table.pack(...)
    return function(try)
      try(function() return f(table.unpack(arguments, 1, arguments.n)) end)
    end
  end
  local function opened(mode, use)
    return function(try)
      local file <close> = assert(files.open(mode == "r" and path or path .. ".written", mode))
      try(function() return use(file) end)
      use(file)
    end
  end
  return {
    ["Files.read"] = call(files.read, path),
    ["Files.write"] = call(files.write, path .. ".written", "a"),
    ["Files.append"] = call(files.append, path .. ".written", "a"),
    ["Files.stat"] = call(files.stat, path),
    ["Files.list"] = call(files.list, folder),
    ["Files.mkdir"] = call(files.mkdir, folder .. "/a/b"),
    ["Files.open"] = opening(function() return files.open(path) end),
    ["Files.remove"] = function(try)
      assert(files.append(path .. ".old", ""))
      try(function() return files.remove(path .. ".old") end)
    end,
    ["Files.rename"] = function(try)
      assert(files.append(path .. ".old", ""))
      try(function() return files.rename(path .. ".old", path .. ".new") end)
    end,
    ["File:read"] = opened("r", function(file) return file:read() end),
    ["File:read_line"] = opened("r", function(file) return file:read_line() end),
    ["File:lines"] = opened("r", function(file) drain(file:lines()) end),
    ["File:write"] = opened("w", function(file) return file:write("a") end),
    ["File:sync"] = opened("w", function(file) return file:sync() end),
  }
end

function M.real.tls()
  local files = certificates.get()
  local server = assert(holt.net.listen("127.0.0.1:0", function(connection)
    if connection:start_tls { certificate = files.certificate, key = files.key } then
      connection:read_all()
    end
  end))
  return {
    ["Connection:start_tls"] = { continues = true, run = function(try)
      local connection <close> = assert(holt.net.connect(server.address))
      try(function() return connection:start_tls { authority = files.authority, name = certificates.NAME } end)
    end },
  }, server
end

-- A pipe takes the place of the standard input.
function M.real.input()
  local cat, stdio = assert(holt.process.spawn { "cat" }), core.stdio
  core.stdio = function() return cat.stdout.stream end
  local stdin = assert(loadfile("lua/holt/stdin.lua"))()
  local function reading(call)
    return function(try)
      try(call, function() assert(cat.stdin:write("a\n")) end)
      assert(cat.stdin:write("b\n"))
      repeat until assert(stdin.read_line(holt.stdin)) == "b"
    end
  end
  return {
    ["Stdin:read"] = reading(function() return stdin.read(holt.stdin) end),
    ["Stdin:read_line"] = reading(function() return stdin.read_line(holt.stdin) end),
    ["Stdin:lines"] = reading(function() return stdin.lines(holt.stdin)() end),
  }, defer(function()
    core.stdio = stdio
    cat:close()
  end)
end

function M.real.processes()
  local cat = assert(holt.process.spawn { "cat" })
  local function reading(call)
    return function(try)
      try(call, function() assert(cat.stdin:write("a\n")) end)
      assert(cat.stdin:write("b\n"))
      repeat until assert(cat.stdout:read_line()) == "b"
    end
  end
  return {
    ["Processes.run"] = function(try) try(function() return holt.process.run({ "cat" }, { input = "a" }) end) end,
    ["Child:wait"] = function(try)
      local child <close> = assert(holt.process.spawn { "cat" })
      try(function() return child:wait() end, function() child.stdin:close() end)
      child.stdin:close()
      assert(child:wait())
    end,
    ["Pipe:read"] = reading(function() return cat.stdout:read() end),
    ["Pipe:read_line"] = reading(function() return cat.stdout:read_line() end),
    ["Pipe:lines"] = reading(function() return cat.stdout:lines()() end),
    ["Pipe:write"] = reading(function() return cat.stdin:write("a\n") end),
  }, cat
end

return M
