--- A script that calls every function of the API with wrong arguments: `holt run slips.lua -- TYPES`, in an empty folder. TYPES is the
-- folder of the API's descriptions, which name the functions. It prints "tried NAME" for each, "wrong NAME: ERROR" for an error that
-- names another place than the call, and "no object CLASS" for a class of which it has none.
local core = require("holt.core")
local holt = require("holt")

local FILES = { "cluster", "crypto", "held", "holt", "http", "jobs", "journal", "mqtt", "nats", "node", "redis", "postgres", "schedule",
  "txn", "system", "topology" }
local LEFT_OUT = { ["holt.exit"] = true, ["holt.run"] = true, ["Node:leave"] = true } -- they end this script
for name in ([[PostgresTransaction:query PostgresTransaction:execute PostgresTransaction:rows PostgresListener:close
  PostgresSession:query PostgresSession:execute PostgresSession:transaction]]):gmatch("%S+") do
  LEFT_OUT[name] = true -- their objects need a server
end
LEFT_OUT["Txn:abort"] = true -- it raises the value that it is given
local ENDS = { close = true, destroy = true } -- tried last

local function nothing() end

core.log_level("silent")
local node = holt.node { transport = "memory", drain_timeout = 0, cluster = { members = 1, election_timeout = 0.01, heartbeat = 0.002 } }
assert(node:ready(20))
local map, queue, emitter, log = node:map("m"), node:queue("q"), node:emitter("e"), assert(node:journal("j", { codec = "json" }))
assert(queue:put(1) and log:emit("a", 1))
local child = assert(holt.process.spawn({ "true" }))
local silent = assert(core.listen("127.0.0.1:0")) -- stands for Redis, and never answers
local redis = holt.redis { host = "127.0.0.1", port = tonumber(silent:address():match("%d+$")), timeout = 0.05 }
local mqtt = holt.mqtt("mqtt://" .. silent:address(), { timeout = 0.001 })
local web = assert(node:http { listen = "127.0.0.1:0" })

-- The objects of each class of the descriptions.
local objects = {
  holt = { holt }, log = { holt.log }, json = { holt.json }, errors = { holt.errors }, schema = { holt.schema }, codec = { holt.codec },
  http = { holt.http }, process = { holt.process }, file = { holt.file }, shape = { require("holt.topology") },
  crypto = { holt.crypto }, Hash = { holt.crypto.hash("sha256") }, uuid = { holt.uuid }, base64 = { holt.base64 }, hex = { holt.hex },
  time = { holt.time }, stdin = { holt.stdin },
  Node = { node }, NodeEvents = { node.events }, Emitter = { node.events }, Service = { node:serve("s", nothing) },
  Peer = { (node:connect("nowhere")) }, Office = { node:on_leader(nothing) }, Schedule = { node:every("0 3 1 1 *", { id = "s" }, nothing) },
  Task = { holt.go(nothing) }, Timer = { holt.after(3600, nothing) }, Metric = { holt.metric("slips", "counter") },
  Map = { map, node:remote_map("r", { store = redis }) }, Queue = { queue }, Record = { node:record("c") },
  Counter = { node:counter("n") }, SharedEmitter = { emitter }, Subscriptions = { emitter.subscriptions },
  Job = { (queue:reserve()) }, Workers = { node:queue("w"):work({}, nothing) }, Lock = { (node:lock("l")) }, Watch = { (map:watch()) },
  Log = { log }, JournalEvents = { log.events }, Reader = { (log:read()) }, Entry = { (log:read({ from = "start" }):next()) },
  Web = { web }, Redis = { redis }, Child = { child }, Pipe = { child.stdout }, File = { (holt.file.open("file", "w")) },
  Mqtt = { mqtt }, MqttSubscription = { (mqtt:subscribe("a", nothing)) }, Bridge = { (node:bridge(mqtt, { export = "bridged" })) },
  Schema = { (holt.schema('syntax = "proto3"; message A { int32 a = 1; }')) },
}
local nats = holt.nats { url = "nats://" .. silent:address(), timeout = 0.01 }
objects.Subscription, objects.Channel = { (node:subscribe("s", nothing)) }, { holt.channel(1) }
local rooms = node:map("rooms")
objects.Owners = { (rooms:own(function(_, owner)
  objects.Owner = { owner }
  owner:serve(nothing)
end)) }
assert(rooms:set("lobby", true))
rooms:call("lobby", nil, { timeout = 60 })
objects.ChannelWorkers = { holt.channel(1):work(nothing) }
objects.Nats, objects.NatsSubscription = { nats }, { nats:subscribe("a", nothing) }
objects.NatsFeed = { nats:feed(log, { stream = "S", subject = "a" }) }
objects.NatsMessage = { setmetatable({ reply = "a" }, nats.message_class) }
objects.Postgres = { holt.postgres("host=127.0.0.1 port=" .. silent:address():match("%d+$"), { timeout = 0.05 }) }
objects.RemoteMap = { objects.Map[2] }
objects.Container = { map, objects.Map[2], queue, objects.Record[1] }
objects.Shared = { emitter, objects.Counter[1], table.unpack(objects.Container) }

-- Each wrong value comes after each list of arguments that may be right.
local WRONG = { true, { no_such_option = true }, -1, io.stdin, n = 5 }
local BEFORE = { {}, { "a" }, { 1 }, { {} }, { nothing }, { "a", 1 }, { "a", nothing }, { "a", {} }, { "a", 1, 1 } }

local function call(f, ...)
  f(...) -- the line that every error has to name
end
local PLACE = ("^[^\n]-slips%%.lua:%d: "):format(debug.getinfo(call, "S").linedefined + 1)

local told = {}

local function check(name, f, arguments)
  local ok, err = pcall(call, f, table.unpack(arguments, 1, arguments.n))
  local is_wrong = not ok and type(err) == "string" and (not err:find(PLACE) or err:find("%.lua:%d+: .*%.lua:%d+: "))
  if is_wrong and not told[name] then
    told[name] = true
    print(("wrong %s: %s"):format(name, err))
  end
end

local function each_slip(self, visit)
  for _, before in ipairs(BEFORE) do
    for i = 1, WRONG.n do
      local arguments = self and { self, table.unpack(before) } or { table.unpack(before) }
      arguments.n = #arguments + 1
      arguments[arguments.n] = WRONG[i]
      visit(arguments)
    end
  end
  visit({ "a dot for the colon", n = 1 })
end

-- A call that waits has taken its arguments, and is canceled.
local function try(name, object, key, is_method)
  local tasks = {}
  each_slip(is_method and object, function(arguments)
    tasks[#tasks + 1] = core.go_quiet(check, name, object[key], arguments)
  end)
  holt.sleep(0.002)
  for _, task in ipairs(tasks) do
    task:cancel()
  end
end

local first, last = {}, {}
for _, file in ipairs(FILES) do
  local is_internal = false
  for line in io.lines(("%s/%s.lua"):format(arg[1], file)) do
    local class, sign, key = line:match("^function ([%w_]+)([.:])([%w_]+)")
    if class and not is_internal and not LEFT_OUT[class .. sign .. key] then
      table.insert(ENDS[key] and last or first, class == "Node" and ENDS[key] and #last + 1 or 1, { class, sign, key })
    end
    is_internal = line == "---@package" or is_internal and not class
  end
end

for _, described in ipairs(table.move(last, 1, #last, #first + 1, first)) do
  local class, sign, key = table.unpack(described)
  local name = class .. sign .. key
  if class == "Txn" then
    node:txn(function(t)
      for _, object in ipairs({ true, map, queue }) do
        each_slip(object, function(arguments)
          check(name, t[key], table.pack(t, table.unpack(arguments, 1, arguments.n)))
        end)
      end
    end)
  end
  for _, object in ipairs(objects[class] or {}) do
    if object[key] then
      try(name, object, key, sign == ":")
    end
  end
  print((class == "Txn" or objects[class] and objects[class][1]) and "tried " .. name or "no object " .. class)
end
print("done")
os.exit(0)
