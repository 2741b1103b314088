--- The things that can be closed. Each row opens one under a new name, uses it, and returns it.
local core = require("holt.core")
local holt = require("holt")

local M = {}

local function nothing() end

-- For what ends by `off`.
local function until_closed(off)
  return setmetatable({ close = off }, { __close = off })
end

-- A task waits in `object:method(…)` when the object is closed.
local function awaited(object, method, ...)
  holt.go(object[method], object, ...)
  holt.sleep(0.01)
  return object
end

---At a member and at a client.
function M.shared(node)
  local map, queue = node:map("map"), node:queue("queue")
  return {
    Shared = function(name)
      local handle = node:map(name)
      handle:on("insert", nothing)
      assert(handle:size())
      return handle
    end,
    ["Shared, a queue"] = function(name)
      local handle = node:queue(name)
      handle:reserve { wait = 0.01 }
      return handle
    end,
    ["Shared, awaited by pop"] = function(name) return awaited(node:queue(name), "pop", { wait = 3600 }) end,
    ["Shared, awaited by reserve"] = function(name) return awaited(node:queue(name), "reserve", { wait = 3600 }) end,
    ["Shared, a record"] = function(name) return node:record(name) end,
    ["Shared, a counter"] = function(name) return node:counter(name) end,
    ["Shared, an offline map"] = function()
      local handle = node:map("copied", { offline = true })
      assert(handle:size())
      return handle
    end,
    ["Shared, an emitter"] = function(name)
      local handle = node:emitter("emitter")
      assert(handle:subscribe(name, nothing) and handle:publish(name))
      return handle
    end,
    ["Shared, a remote map"] = function(name) return node:remote_map(name) end,
    Watch = function(name)
      local watch = map:watch { prefix = name }
      assert(map:set(name, 1) and map:remove(name) and watch())
      return watch
    end,
    ["Watch, in a loop"] = function(name)
      local handle = node:map(name)
      local watch = handle:watch()
      holt.go(function()
        for _ in watch do end
      end)
      holt.sleep(0.01)
      return until_closed(function() return watch:close() and handle:close() end)
    end,
    Lock = function(name) return assert(node:lock(name)) end,
    Owners = function() return select(2, require("spec.helper.owner_of")(node:map("owned and closed"))) end,
    Workers = function()
      local done = core.gate()
      local workers = queue:work(function() done:open() end)
      assert(queue:put(1) and done:wait(20))
      return workers
    end,
    ["Workers, of many queues"] = function(name)
      local handle = node:queue(name)
      local workers = handle:work(nothing)
      holt.sleep(0.01)
      return until_closed(function() return getmetatable(workers).__close(workers), handle:close() end)
    end,
    Workflow = function()
      local flow = node:workflow("flow", { workers = 1 }, nothing)
      holt.sleep(0.01)
      return flow
    end,
    Schedule = function(name)
      local schedule = assert(node:every({ id = name, interval = 3600 }, nothing))
      holt.sleep(0.01)
      return schedule
    end,
    Service = function(name)
      local service = assert(node:serve(name, function() return true end))
      assert(node:call(name))
      return service
    end,
    Subscription = function(name) return assert(node:subscribe(name, nothing)) end,
    ["a handler"] = function(name)
      node:on(name, nothing)
      return until_closed(function() node:off(name) end)
    end,
    ["a listener"] = function()
      map:on("insert", nothing)
      return until_closed(function() map:off("insert") end)
    end,
  }
end

---Where a client makes no difference.
function M.simulated(node)
  local log = assert(node:journal("log", { codec = "json", keep = { entries = 10 } }))
  local acceptor = assert(holt.net.listen("127.0.0.1:7001", function(connection) connection:read_all() end))
  local mqtt, nats, db = holt.mqtt("mqtt://broker"), holt.nats("nats://broker"), holt.postgres("postgres://db")
  local function published(client)
    assert(client:publish("topic", "a") and client:flush() and client:publish("topic", "b"))
    return client
  end
  return {
    Node = function(name)
      local other = holt.node { name = name }
      other:on("event", nothing):serve("service", nothing)
      other.events:on("error", nothing)
      return other
    end,
    ["Node, a member"] = function(name)
      local other = holt.node { name = name, cluster = { name = name, members = 1 } }
      assert(other:ready() and other:map("map"):set("a", 1) and other:lock("lock"))
      other:queue("queue"):work(nothing)
      return other
    end,
    ["Node, with a link"] = function(name)
      local other = holt.node { name = name, connect = "127.0.0.1:7000", buffer_timeout = 1 }
      assert(other:ready() and other:call("tasks." .. node.name))
      return other
    end,
    Channel = function() return awaited(holt.channel(1), "receive") end,
    ChannelWorkers = function()
      local channel = holt.channel(2)
      assert(channel:send(1))
      return channel:work(nothing, { batch = 2, linger = 3600 })
    end,
    Peer = function() return assert(node:connect("127.0.0.1:7009")) end,
    Office = function()
      local office = node:on_leader(function() holt.sleep(3600) end)
      holt.sleep(0.01)
      return office
    end,
    Timer = function(name)
      local timer = holt.every(tonumber(name:match("%d+")), nothing)
      return until_closed(function() timer:cancel() end)
    end,
    ["Timer, once"] = function()
      local timer = holt.after(3600, nothing)
      return until_closed(function() timer:cancel() end)
    end,
    Log = function()
      local other = assert(node:journal("other", { codec = "json", keep = { entries = 10 } }))
      other:on("Entry", nothing)
      assert(other:emit("Entry", 1))
      return other
    end,
    Reader = function(name)
      local reader = log:read { from = "now", follow = true, key = name }
      assert(log:emit("Entry", 1, { key = name }) and reader:next())
      return reader
    end,
    ["Reader, awaited"] = function(name) return awaited(log:read { follow = true, key = name }, "next") end,
    ["a journal's handler"] = function(name)
      log:on(name, nothing)
      holt.sleep(0.01)
      return until_closed(function() log:off(name) end)
    end,
    Server = function() return assert(holt.net.listen("127.0.0.1:0", nothing)) end,
    Connection = function() return assert(holt.net.connect(acceptor.address)) end,
    ["Server, awaited"] = function() return awaited(assert(holt.net.listen("127.0.0.1:0")), "accept") end,
    ["Connection, awaited"] = function() return awaited(assert(holt.net.connect(acceptor.address)), "read") end,
    ["UdpSocket, awaited"] = function() return awaited(assert(holt.net.udp.listen("127.0.0.1:0")), "receive") end,
    UdpSocket = function() return assert(holt.net.udp.listen("127.0.0.1:0", nothing)) end,
    Web = function(name) return node:http { listen = "127.0.0.1:0" }:get("/" .. name, nothing) end,
    HttpResponse = function() return assert(holt.http.request("http://api/", { stream = true })) end,
    Mqtt = function() return published(holt.mqtt("mqtt://broker")) end,
    MqttSubscription = function(name) return assert(mqtt:subscribe(name, nothing)) end,
    Bridge = function(name) return assert(node:bridge(mqtt, { import = name .. "/in", export = name .. ".out" })) end,
    Nats = function() return published(holt.nats("nats://other")) end,
    NatsSubscription = function(name) return assert(nats:subscribe(name, nothing)) end,
    NatsFeed = function() return assert(nats:feed(log, { stream = "stream", subject = "fed", from = "now" })) end,
    Postgres = function()
      local other = holt.postgres("postgres://db")
      assert(other:query("SELECT 1"))
      return other
    end,
    PostgresListener = function(name) return assert(db:listen(name, nothing)) end,
    Outbox = function()
      local outbox = node:outbox(db)
      holt.sleep(0.1) -- It takes the lock, and relays.
      return outbox
    end,
    Redis = function()
      local redis = holt.redis("redis://cache")
      assert(redis:call("GET", "key"))
      return redis
    end,
  }
end

---In the spec's process.
function M.real(folder)
  return {
    File = function() return assert(holt.file.open(folder .. "/file", "w")) end,
    Child = function() return assert(holt.process.spawn { "cat" }) end,
  }
end

return M
