-- No call ignores an option in silence. The calls are those of lua/holt/types, so a new class needs a sample here.
local annotations = require("scripts.manual.annotations")
local holt = require("holt")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")
local test = require("holt.test")
local unknown = require("spec.helper.unknown_option")

local function nothing() end

--- The calls ----------------------------------------------------------------------------------------------------------

---The public calls by class. A call that ends in `...` takes a table as a value, and so ignores none.
local function public_calls()
  local by_class = {}
  for _, file in ipairs((annotations.read_folder("lua/holt/types"))) do
    for _, item in ipairs(file.is_core and {} or file.items) do
      if item.kind == "function" and not item.is_internal and item.parameters[#item.parameters] ~= "..." then
        local class = item.class:gsub("^holt%.", "")
        by_class[class] = by_class[class] or {}
        table.insert(by_class[class], item)
      end
    end
  end
  return by_class
end

local BY_TYPE = { { "^fun", nothing }, { "^integer", 1 }, { "^number", 1 }, { "^boolean", false }, { "^string", "a" }, { "^any", "a" } }

local function value_of(call, param, given)
  local value = given[call.name .. " " .. param.name] or given[param.name]
  if value ~= nil then
    return value
  elseif param.type:find("^[%w.]*%[%]$") then
    return {}
  end
  for _, rule in ipairs(BY_TYPE) do
    if param.type:find(rule[1]) then
      return rule[2]
    end
  end
  return param.type:match('^"([^"]*)"') or {}
end

-- The arguments of a call, with the unknown option at this position. The parameters before it and the required ones have fitting values.
local function arguments_of(call, position, object, given)
  local arguments = { n = 0 }
  local function add(value)
    arguments.n = arguments.n + 1
    arguments[arguments.n] = value
  end
  if call.sign == ":" then
    add(object)
  end
  for i, param in ipairs(call.params) do
    if i == position then
      add(tables.merged(given[call.name .. " options"], unknown.option()))
    elseif i < position or not param.is_optional then
      add(value_of(call, param, given))
    end
  end
  if position > #call.params then
    add(unknown.option())
  end
  return arguments
end

local function takes_tables(param)
  for _, pattern in ipairs({ "^T$", "any", "table", "holt%.", "[{[]" }) do
    if param.type:find(pattern) then
      return true
    end
  end
  return false
end

local function name_of(call)
  return call.class:gsub("^holt%.", "") .. call.sign .. call.name
end

-- These optional parameters take a table as their value, although their type does not say so.
local TAKE_A_TABLE = { ["Metric:add"] = "amount", ["StandIn:notify"] = "payload" }
-- These calls raise an error of their own for any surplus argument.
local REFUSE_SURPLUS = lists.set { "Scenario:throttle", "Scenario:throttle_uplink", "Scenario:hang_disk" }

local function takes_function(param)
  return param ~= nil and param.type:find("^fun") ~= nil
end

-- The positions at which a script may write options, each with the outcomes that are right for an unknown one.
local function probes_of(call)
  local probes, last = {}, call.params[#call.params]
  for position, param in ipairs(call.params) do
    if param.name == "options" then
      table.insert(probes, { position = position, "raises" })
      if takes_function(call.params[position + 1]) then
        table.insert(probes, { position = position, swapped_with = position + 1, "raises" })
      elseif takes_function(call.params[position - 1]) then
        table.insert(probes, { position = position, swapped_with = position - 1, "raises", "refuses the order" })
      end
    elseif param.is_optional and not takes_tables(param) and TAKE_A_TABLE[name_of(call)] ~= param.name then
      table.insert(probes, { position = position, "raises", "warns", "fails otherwise" })
    end
  end
  if not (last and last.name == "options") then
    table.insert(probes, { position = #call.params + 1, REFUSE_SURPLUS[name_of(call)] and "fails otherwise" or "warns" })
  end
  return probes
end

--- The samples --------------------------------------------------------------------------------------------------------

-- Each of these functions calls `try(class, object, given)` for its classes. `given` has values by "call parameter" or by "parameter".

local function without_node(try, server)
  local child <close> = assert(holt.process.spawn { "cat" })
  local path = test.write("file", "")
  local file <close> = assert(holt.file.open(path))
  local source = 'syntax = "proto3"; message A { int32 a = 1; }'
  local schema = assert(holt.schema(source))
  try("holt", holt, { code = 0, ["require name"] = "string", kind = "counter", ["mqtt url"] = "mqtt://" .. server.address,
    ["nats url"] = "nats://" .. server.address, ["redis url"] = "redis://" .. server.address, url = "postgres://" .. server.address })
  try("Stdin", holt.stdin)
  try("Task", holt.go(nothing))
  local timer <close> = holt.after(3600, nothing)
  try("Timer", timer)
  try("Channel", holt.channel(1))
  try("ChannelWorkers", holt.channel(1):work(nothing))
  try("Logger", holt.log, { level = holt.log.level(), format = holt.log.format() })
  try("Errors", holt.errors)
  try("Json", holt.json, { text = "[]" })
  try("Schemas", holt.schema, { source = source, bytes = schema:bytes() })
  try("Schema", schema, { name = "A" })
  try("Codecs", holt.codec, { schema_of_node = schema })
  try("Crypto", holt.crypto, { algorithm = "sha256", encoding = "hex" })
  try("Hash", holt.crypto.hash("sha256"), { encoding = "hex" })
  try("Uuids", holt.uuid)
  try("Base64", holt.base64)
  try("Hex", holt.hex)
  try("Time", holt.time)
  try("Metric", holt.metric("ignored_options", "gauge"))
  try("Shapes", require("holt.topology"), { names = { "a", "b", "c" } })
  try("Processes", holt.process, { command = { "true" } })
  try("Pipe", child.stdout)
  try("Child", child, { signal = "SIGTERM" })
  try("Files", holt.file, { path = path, from = path, to = path, mode = "r" })
  try("File", file)
end

local function sockets(try, server)
  local connection <close> = assert(holt.net.connect(server.address))
  local udp <close> = assert(holt.net.udp.listen("127.0.0.1:0"))
  try("Net", holt.net, { ["listen address"] = "127.0.0.1:0", address = server.address })
  try("Connection", connection)
  try("Udp", holt.net.udp, { ["listen address"] = "127.0.0.1:0", address = udp.address })
  try("UdpSocket", udp, { to = udp.address })
  try("Server", server)
end

local function connectors(try, server, node)
  local mqtt <close> = holt.mqtt("mqtt://" .. server.address, { timeout = 0.01 })
  local nats <close> = holt.nats("nats://" .. server.address, { timeout = 0.01 })
  local db <close> = holt.postgres("postgres://" .. server.address, { timeout = 0.01 })
  local redis <close> = holt.redis("redis://" .. server.address, { timeout = 0.01 })
  local log = assert(node:journal("fed"))
  local outbox <close> = node:outbox(db)
  try("Outbox", outbox)
  try("Bridge", (node:bridge(mqtt, { export = "bridged" })))
  try("MqttSubscription", (mqtt:subscribe("a", nothing)))
  try("NatsSubscription", (nats:subscribe("a", nothing)))
  try("NatsFeed", (nats:feed(log, { stream = "S", subject = "a" })))
  try("NatsMessage", setmetatable({ reply = "a" }, nats.message_class), { payload = "a" })
  try("Mqtt", mqtt, { payload = "a" })
  try("Nats", nats, { payload = "a", log = log })
  try("Postgres", db)
  try("Redis", redis)
end

local function http(try, _, node)
  local web, done = node:http { listen = "127.0.0.1:0" }, holt.channel(3)
  local function trying(class)
    return function(object)
      try(class, object, { code = 1000 })
      done:send(class)
    end
  end
  web:get("/request", trying("HttpRequest")):websocket("/socket", trying("WebSocket")):events("/events", trying("EventStream"))
  local response <close> = assert(holt.http.request(web.url .. "/request", { stream = true, proxy = "" }))
  assert(done:receive { timeout = 30 })
  local _ <close> = assert(holt.http.request(web.url .. "/events", { stream = true, proxy = "" }))
  assert(done:receive { timeout = 30 })
  local socket = assert(holt.http.websocket(web.url:gsub("^http", "ws") .. "/socket", { proxy = "" }))
  assert(done:receive { timeout = 30 })
  socket:close()
  try("HttpResponse", response)
  try("Http", holt.http, { ["websocket url"] = web.url:gsub("^http", "ws"), url = web.url })
  try("Web", web, { path = "/a", folder = test.folder() })
end

local function shared_objects(try, _, node)
  local store = { get = nothing, set = nothing, remove = nothing, clear = nothing, size = nothing, keys = nothing }
  local map, queue, counter, emitter = node:map("map"), node:queue("queue"), node:counter("counter"), node:emitter("emitter")
  local remote, flow = node:remote_map("remote", { store = store }), node:workflow("idle")
  assert(queue:put(1))
  local job = assert(queue:reserve())
  assert(node:txn(function(t)
    try("Txn", t, { object = map, counter = counter, queue = queue, job = job, workflow = flow })
  end))
  try("Job", job, { time = 1 })
  local owner, owners = require("spec.helper.owner_of")(node:map("owned"))
  try("Owner", owner)
  try("Owners", owners)
  try("Workers", node:queue("idle"):work(nothing))
  try("Lock", (node:lock("lock")), { name = "lost" })
  try("Watch", (map:watch()))
  try("Subscriptions", emitter.subscriptions, { name = "added" })
  try("SharedEmitter", emitter, { name = "dropped" })
  try("Counter", counter, { name = "update", given = (counter:export()) })
  try("Queue", queue, { name = "add", ids = { "a" } })
  try("Record", node:record("record"), { name = "insert" })
  try("RemoteMap", remote)
  try("Map", node:map("copied", { offline = true }), { name = "insert" })
  for _, object in ipairs({ map, queue, node:record("record"), remote }) do
    try("Container", object, { given = { kind = object.kind, [object.kind == "queue" and "items" or "entries"] = {} } })
  end
  for _, object in ipairs({ map, queue, node:record("record"), remote, counter, emitter }) do
    try("Shared", object, { name = "close" })
  end
  try("Workflow", flow)
  local run = node:workflow("flow", { attempts = 1 }, function(w)
    try("Run", w, { workflow = flow, queue = queue, target = queue, time = 1, signals = { "a" }, items = {} })
    return true
  end)
  assert(run:start("run") and run:result("run", { wait = 30 }))
end

local function journals(try, _, node)
  local log = assert(node:journal("log", { codec = "json" }))
  assert(log:emit("a", 1))
  try("Entry", (log:read { from = "start" }:next()))
  try("Reader", (log:read()))
  try("JournalEvents", log.events, { name = "error" })
  try("Log", log, { where = "start", codec = "json", name = "a" })
end

local function bus(try, server, node)
  local db <close> = holt.postgres("postgres://" .. server.address)
  local mqtt <close> = holt.mqtt("mqtt://" .. server.address, { timeout = 0.01 })
  try("Peer", (node:connect("nowhere")), { name = "close" })
  try("Service", (node:serve("service", nothing)))
  try("Subscription", (node:subscribe("subject", nothing)))
  try("Office", (node:on_leader(nothing)))
  try("Schedule", (node:every("0 3 1 1 *", { id = "schedule" }, nothing)))
  try("NodeEvents", node.events, { name = "error" })
  try("Emitter", node.events, { name = "error" })
  try("Node", node, { db = db, client = mqtt, bytes = 1 << 20, text = "0 3 1 1 *", addresses = { "nowhere" } })
end

local function kit(try)
  local script = test.write("node.lua", "node = require('holt').node {}")
  local process = test.start { name = "a" }
  local given = { script = script, topology = script, nodes = { process }, command = { "true" }, code = "return", other = process,
    which = "stdout", ["start options"] = { name = "b" }, signal = "SIGTERM" }
  try("TestTraces", test.trace())
  try("TestGroup", test.group { process }, given)
  try("TestNode", process, given)
  try("TestProgram", process, given)
  try("Test", test, given)
end

-- The list of arguments with only its tables, which can be sent to a simulated node.
local function without_functions(arguments)
  local copy = { n = arguments.n }
  for i = 2, arguments.n do
    copy[i] = type(arguments[i]) == "table" and arguments[i] or nil
  end
  return copy
end

local function simulation(try)
  local script = test.write("node.lua", [[
    node = require("holt").node { cluster = { members = 1 } }
    node:http { listen = ":8080" }
    node:map("history")]])
  test.sim("a scenario", { script = script, nodes = 1, seeds = 1, allow = { "files" } }, function(s)
    local postgres = s:stand_in("postgres", function() return {} end)
    local nats, mqtt = s:stand_in("nats"), s:stand_in("mqtt")
    postgres:commit(function(outbox) try("StandInOutbox", outbox) end)
    for _, stand_in in ipairs({ nats, mqtt, postgres }) do
      try("StandIn", stand_in, { payload = "a" })
    end
    local history = s:history("history")
    s:ready()
    s:eval("n1", "node:map('history'):set('a', 1)")
    try("History", history)
    -- A session and a listener need a server. The trial of these runs in the simulated node.
    local function in_node(class, code)
      try(class, "in the node", {}, function(call, arguments)
        return s:eval("n1", ([[
          local name, arguments = ...
          local function try(object)
            arguments[1] = object
            if arguments.n > 2 then
              arguments[arguments[2] and 3 or 2] = print
            end
            return require("spec.helper.unknown_option").try(object[name], arguments)
          end
          local db <close> = require("holt").postgres("postgres://db")
          return %s]]):format(code), call.name, without_functions(arguments))
      end)
    end
    in_node("PostgresSession", "db:session(try)")
    in_node("PostgresListener", "try(assert(db:listen('a', print)))")
    try("Scenario", s, { node = "n1", a = "n1", b = "n1", from = "n1", to = "n1", nodes = "n1", script = script, path = "/",
      server = "redis", rate = 0 })
  end)
end

--- The trial ----------------------------------------------------------------------------------------------------------

local SAMPLES = { without_node, sockets, connectors, http, shared_objects, journals, kit, simulation, bus }

---@return string faults One line for each.
local function try_all_calls()
  local calls, faults, is_tried = public_calls(), {}, {}
  local function try_call(call, object, given, try_elsewhere)
    for _, probe in ipairs(probes_of(call)) do
      local arguments = arguments_of(call, probe.position, object, given)
      if probe.swapped_with then
        local shift = call.sign == ":" and 1 or 0
        arguments[shift + probe.position], arguments[shift + probe.swapped_with] = nothing, arguments[shift + probe.position]
        arguments.n = math.max(arguments.n, shift + probe.swapped_with)
      end
      local outcome
      if try_elsewhere then
        outcome = try_elsewhere(call, arguments)
      else
        outcome = unknown.try(object[call.name], arguments)
      end
      if probe.swapped_with and outcome:find("^fails otherwise: .*a function") and outcome:find("table") then
        outcome = "refuses the order: " .. outcome
      end
      if not lists.find(probe, outcome:match("^[^:]*")) then
        table.insert(faults, ("%s, argument %d: %s"):format(name_of(call), probe.swapped_with or probe.position, outcome))
      end
    end
    is_tried[call] = true
  end
  local function try(class, object, given, try_elsewhere)
    for _, call in ipairs(calls[class]) do
      if try_elsewhere or object[call.name] then
        try_call(call, object, given or {}, try_elsewhere)
      end
    end
  end
  local server <close> = assert(holt.net.listen("127.0.0.1:0"))
  for _, samples in ipairs(SAMPLES) do
    local node <close> = holt.node { transport = "memory", drain_timeout = 0.1, handler_warning = 0,
      cluster = { members = 1, election_timeout = 0.01, heartbeat = 0.002 } }
    assert(node:ready(30))
    samples(try, server, node)
  end
  for _, class in ipairs(lists.keys(calls)) do
    for _, call in ipairs(calls[class]) do
      if not is_tried[call] then
        table.insert(faults, name_of(call) .. " has no sample")
      end
    end
  end
  return table.concat(faults, "\n")
end

describe("an unknown option", function()
  it("raises in every public call, unless it is a surplus argument", function()
    assert.equal("", try_all_calls())
  end)

  it("raises in the calls of handles, runs and transactions", function()
    local node <close> = holt.node { transport = "memory", cluster = { members = 1 } }
    assert(node:ready(30))
    local queue = node:queue("queue")
    local wrong = { surplus = true }
    local twice = { at = 1, delay = 1 }
    local flow = node:workflow("flow", function(w)
      return {
        step = pcall(w.step, w, "step", nothing, wrong),
        put = pcall(w.put, w, "put", queue, 1, twice),
        wait = pcall(w.wait, w, "wait", { "signal", timeout = 0 }, { timeout = 0 }),
      }
    end)
    assert(flow:start("run"))
    assert.same({ true, { step = false, put = false, wait = false } }, { flow:result("run", { wait = 30 }) })
    assert.error_matches(function() flow:start("other", 1, twice) end, "'at'")
    assert.error_matches(function() queue:put(1, twice) end, "'at'")
    assert.error_matches(function() queue:work(nothing):close(wrong) end, "'surplus'")
    assert.error_matches(function() node:map("map"):ttl_of("key", wrong) end, "'surplus'")
    assert.error_matches(function() node:txn(function(t) t:pairs(queue, wrong) end) end, "'surplus'")
  end)
end)

--- Single calls -------------------------------------------------------------------------------------------------------

-- Run `code` at a member and at a client. It has `node` and `warnings`, and its first line is line 2 of calls.lua.
local function at_each_node(code, check)
  local script = test.write("calls.lua", table.concat({
    [[holt, warnings = require "holt", {} node = holt.node { cluster = { members = 1 } } function run()]], code,
    [[end require("holt.core").log = function(level, text) warnings[#warnings + 1] = level == "warn" and text or nil end]],
  }, "\n"))
  test.sim("the calls", { script = script, nodes = 1, clients = 1, seeds = 1 }, function(s)
    s:ready()
    for _, name in ipairs({ "n1", "c1" }) do
      check(s:eval(name, "run()"), s:eval(name, "warnings"))
    end
  end)
end

describe("a known option that a call would ignore", function()
  local CODE = [[
    local queue, raised = node:queue(node.name), {}
    for i, call in ipairs {
      function() node:once("a", print, { group = "g", own = true }) end,
      function() queue:put(1, { at = 1, delay = 1 }) end,
      function() node:map("m", { codec = "json", value_codec = "raw" }) end,
      function() node:queue("b", { backoff = { minimum = 1 } }) end,
      function() node:record("r", { max_batch_bytes = 4096 }) end,
      function() node:every({ id = node.name, interval = 3600, zone = "Europe/Berlin" }, print) end,
      function() assert(node:txn(function(t) t:put(queue, 1, { timeout = 1 }) end)) end,
      function() assert(node:txn(function(t) t:pairs(queue, { limit = 1 }) end)) end,
      function() queue:on("push", print, { concurrency = 2 }) end,
      function() holt.require("string", { timeout = 1 }) end,
    } do
      raised[i] = select(2, pcall(call)) or false
    end
    return { raised = raised, size = queue:counts().ready + queue:counts().delayed }]]

  it("raises at the script's line, before it has an effect", function()
    at_each_node(CODE, function(result, warnings)
      assert.equal(10, #result.raised)
      for i, text in ipairs(result.raised) do
        assert.matches(("calls.lua:%d: "):format(i + 3), text)
      end
      assert.same({ 0, {} }, { result.size, warnings })
    end)
  end)
end)

describe("arguments that are no options", function()
  it("a push of an item and options raises with its line, and writes nothing", function()
    at_each_node([[local queue, raised = node:queue(node.name), {}
      raised[1] = select(2, pcall(function() queue:push("a", { delay = 60 }) end))
      raised[2] = select(2, pcall(function() assert(node:txn(function(t) t:push(queue, { to = "b" }, { priority = 1 }) end)) end))
      raised[3] = select(2, pcall(function() queue:push({ id = "c" }, { wait = 5 }) end))
      return { raised = raised, size = queue:size() }]], function(result, warnings)
      assert.same({ 0, {} }, { result.size, warnings })
      for i, method in ipairs({ "queue:push", "t:push", "queue:push" }) do
        assert.matches(("calls.lua:%d: %s: .*use the method put"):format(i + 2, method), result.raised[i])
      end
    end)
  end)

  it("a push takes records of one shape, and warns once of options after several items", function()
    at_each_node([[local queue = node:queue(node.name)
      for _ = 1, 2 do queue:push("a", "b", { delay = 60 }) end
      queue:push({ id = "c", note = "urgent" }, { id = "d", priority = 1 })
      queue:push("e", { delay = 60, name = "f" })
      queue:push({ delay = 60 })
      return queue:size()]], function(size, warnings)
      assert.same({ 11, 1 }, { size, #warnings })
      assert.matches("calls.lua:3: queue:push: ", warnings[1])
    end)
  end)

  it("node:once takes the option own", function()
    at_each_node([[local heard = {}
      node:once(node.name, function(number) table.insert(heard, number) end, { own = true })
      node:emit(node.name, 1)
      node:emit(node.name, 2)
      holt.sleep(1)
      return heard]], function(heard, warnings)
      assert.same({ { 1 }, {} }, { heard, warnings })
    end)
  end)

  it("the name alone warns once if the object has handles with different options", function()
    at_each_node([[local expiring = node:map("sessions", { ttl = 1 })
      assert(node:map("sessions") == expiring)
      local plain = node:map("sessions", {})
      for _ = 1, 2 do assert(node:map("sessions") == plain) end
      return true]], function(_, warnings)
      assert.equal(1, #warnings)
      assert.matches("calls.lua:5: map 'sessions' has handles with different options", warnings[1])
    end)
  end)

  it("a surplus argument never raises, and an error that closes a variable is none", function()
    at_each_node([[local map = node:map(node.name)
      holt.sleep(assert(0, "no number"))
      holt.base64.encode(("a"):gsub("a", "b"))
      node:once("a", assert(print, "no function"))
      pcall(function()
        local _ <close> = holt.go(holt.sleep, 1)
        local _ <close> = node:subscribe("a", print)
        local _ <close> = holt.net.udp.listen("127.0.0.1:0")
        error({ reason = "a plain table" })
      end)
      assert(#warnings == 0, warnings[1])
      map:on("insert", assert(print, "no function"))
      map:ttl_of(("a"):gsub("a", "b"))
      holt.all(assert({ print }, "no list"))
      assert(#warnings == 3, #warnings)
      return node:txn(function(t) t:set(map, "key", ("a"):gsub("a", "b")) end) and map:get("key")]], function(value)
      assert.equal("b", value)
    end)
  end)
end)
