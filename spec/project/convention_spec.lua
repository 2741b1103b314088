-- Every call of lua/holt/types takes { timeout = … }, or stands in spec/helper/untimed.lua. An unknown option lists all that a call takes.
local annotations = require("scripts.manual.annotations")
local holt = require("holt")
local lists = require("holt.util.lists")
local net = require("holt.net")
local options = require("holt.util.options")
local test = require("holt.test")
local untimed = require("spec.helper.untimed")

local types, calls = {}, {}
for _, file in ipairs((annotations.read_folder("lua/holt/types"))) do
  for _, item in ipairs(file.is_core and {} or file.items) do
    if item.kind ~= "function" then
      types[item.name] = item
    elseif item.class then
      calls[#calls + 1] = item
    end
  end
end

local function add_fields(set, type)
  for field in type:gsub("fun%b()", ""):gmatch("([%w_]+)%??:") do
    set[field] = true
  end
  for name in type:gsub("%b{}", ""):gsub("fun%b()", ""):gmatch("holt%.[%w.]+") do
    for _, field in ipairs(types[name].fields or {}) do
      set[field.name] = true
    end
    add_fields(set, types[name].type or table.concat(types[name].parents or {}, "|"))
  end
  return set
end

local function options_of(call)
  local param = lists.find_by(call.params, "name", "options")
  return add_fields({}, param and param.type or "")
end

local function class_of(call)
  return (call.class:gsub("^holt%.", ""))
end

local function is_listed(call, by_class)
  local names = by_class[class_of(call)] or ""
  return names == "*" or lists.find(lists.matches(names, "%S+"), call.name) ~= nil
end

describe("every call", function()
  it("takes a time-out among its options, or has a reason not to", function()
    local wrong = {}
    for _, call in ipairs(calls) do
      local reasons = lists.filter(untimed, function(by_class) return is_listed(call, by_class) end)
      if not options_of(call).timeout and not reasons[1] then
        wrong[#wrong + 1] = class_of(call) .. ":" .. call.name
      end
    end
    assert.equal("", table.concat(wrong, " "))
  end)

  -- These objects exist only within a request, a transaction, a session, a run or a simulation.
  local NO_SAMPLE = { WebSocket = "*", EventStream = "*", NatsMessage = "*", Txn = "*", Run = "*", Scenario = "*", StandIn = "*",
    PostgresSession = "*" }

  it("with a time-out lists all its options when it gets an unknown one", function()
    local node <close> = holt.node { transport = "memory", cluster = { name = "convention", members = 1 } }
    local server <close> = assert(net.listen("127.0.0.1:0"))
    local connection <close> = assert(net.connect(server.address))
    local udp <close> = assert(require("holt.net.udp").listen("127.0.0.1:0"))
    local child <close> = assert(holt.process.spawn { "true" })
    local mqtt <close> = holt.mqtt("mqtt://" .. server.address)
    local nats <close> = holt.nats("nats://" .. server.address)
    local db <close> = holt.postgres("postgres://" .. server.address)
    local outbox <close> = node:outbox(db)
    local redis <close> = holt.redis("redis://" .. server.address)
    local file <close> = assert(holt.file.open(test.write("file", "")))
    local process, web = test.start { name = "a" }, node:http { listen = "127.0.0.1:0" }
    local map, queue, log = node:map("m"), node:queue("q"), assert(node:journal("j"))
    local response <close> = assert(holt.http.request(web.url, { stream = true, proxy = "" }))
    local store = { get = type, set = type, remove = type, clear = type, size = type, keys = type }
    assert(node:ready { timeout = 600 } and queue:put(1))
    local samples = {
      holt = holt, Node = node, Shared = map, Container = map, Map = map, Queue = queue, Record = node:record("r"),
      Counter = node:counter("c"), SharedEmitter = node:emitter("e"), Job = queue:reserve(), Lock = node:lock("l"), Log = log,
      Reader = log:read(), Task = holt.go(os.time), Stdin = holt.stdin, Http = holt.http, Mqtt = mqtt, Nats = nats, Postgres = db,
      HttpResponse = response, Net = net, Server = server, Connection = connection,
      Udp = require("holt.net.udp"), UdpSocket = udp, Processes = holt.process, Child = child, Pipe = child.stdout,
      RemoteMap = node:remote_map("far", { store = store }), Workflow = node:workflow("w"), Test = test, TestProgram = process,
      Workers = node:queue("idle"):work(os.time), TestNode = process, TestGroup = test.group { process },
      Channel = holt.channel(1), ChannelWorkers = holt.channel(1):work(os.time), Outbox = outbox, TestTraces = test.trace(),
      Owner = require("spec.helper.owner_of")(node:map("owned")), Owners = node:map("empty"):own(os.time),
      Web = web, Redis = redis, Files = holt.file, File = file, Subscriptions = node:emitter("e").subscriptions,
    }
    local by_name = { bytes = 1 << 20, rate = 0, address = server.address, url = web.url, command = { "true" }, ids = { "a" },
      channels = { "a" } }
    local function value_of(param, sample)
      if param.name == "given" then
        return sample:export()
      elseif param.name == "other" then
        return "b"
      elseif param.name == "client" then
        return nats
      elseif param.type:find("^fun") and not param.type:find("%[%]$") then
        return os.time
      elseif param.type:find("^table") or param.type:find("^%S*%[%]$") or param.type:find("^holt") then
        return by_name[param.name] or {}
      elseif param.type:find("^integer") or param.type:find("^number") then
        return by_name[param.name] or 1
      end
      return param.name ~= "bytes" and by_name[param.name] or "a"
    end

    local warn, wrong = options.warn, {}
    options.warn = function(text) error(text, 0) end
    finally(function() options.warn = warn end)
    for _, call in ipairs(calls) do
      local declared, sample = options_of(call), samples[class_of(call)]
      if call.name == "copy" then
        sample = node:map("kept", { offline = true })
      end
      if declared.timeout and not is_listed(call, NO_SAMPLE) then
        local values = { call.sign == ":" and sample or nil }
        for _, param in ipairs(call.params) do
          values[#values + 1] = param.name == "options" and { timeuot = 1 } or value_of(param, sample)
        end
        if sample == test and call.name == "start" then
          values[1].name = "b"
        elseif call.name == "bridge" then
          declared.qos, declared.retain = nil, nil -- These are for MQTT.
        end
        local _, text = pcall(function() return sample[call.name](table.unpack(values)) end)
        for name in (tostring(text):match("unknown option 'timeuot'(.*)") or ""):gmatch("[%w_]+") do
          declared[name] = nil
        end
        if next(declared) then
          wrong[#wrong + 1] = ("%s:%s omits '%s': %s"):format(class_of(call), call.name, next(declared), tostring(text))
        end
      end
    end
    assert.equal("", table.concat(wrong, "\n"))
  end)
end)
