-- No message crosses a bridge twice, wherever its two ends run. The brokers are stand-ins.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node, got = holt.node { subjects = { ["s.raw"] = "raw" }, %s }, {}
  node:on("s.*", function(value) got[#got + 1] = holt.event().retained and "retained " .. value or value end)
  function bridge(direction, version, url)
    local client = holt.mqtt(url or "mqtt://broker", { version = version })
    assert(node:bridge(client, { [direction] = direction == "import" and "s/+" or "s.*", codec = "raw" }))
  end]]

local function scenario(name, options, f)
  it(name, function()
    options.script = test.write("node.lua", SCRIPT:format(options.clients and "cluster = { members = 3 }" or ""))
    options.seeds = 2
    test.sim(name, options, function(s)
      local published = {}
      local broker = s:stand_in("mqtt://broker", function(message) table.insert(published, message.payload) end)
      local other = s:stand_in("mqtt://other")
      local nats = s:stand_in("nats://bus")
      s:run(3)
      f(s, broker, published, other, nats)
    end)
  end)
end

describe("bridges", function()
  scenario("export no import whose codec takes one value, and tell that it was retained #slow", { clients = 1 },
  function(s, broker, published)
    s:eval("n2", "bridge('export') node:on('s.*', function(value) shared = value end, { group = 'g' })")
    s:eval("c1", "bridge('export')")
    broker:publish("s/raw", "old", { retain = true })
    s:run(1)
    s:eval("n1", "bridge('import')")
    s:run(1)
    broker:publish("s/raw", "new")
    s:run(1)
    assert.same({}, published)
    assert.equal("new", s:eval("n2", "shared"))
    for _, name in ipairs { "n1", "n2", "c1" } do
      assert.same({ "retained old", "new" }, s:eval(name, "got"))
    end
  end)

  scenario("import no export of a member or a client of their cluster #slow", { clients = 2 }, function(s, broker, published)
    local names = { "n1", "n2", "n3", "c1", "c2" }
    for _, name in ipairs(names) do
      s:eval(name, "bridge('import') bridge('export')")
    end
    s:run(1)
    s:eval("n1", "node:emit('s.x', 'out')")
    s:run(3)
    assert.same({ #names, { "out" } }, { #published, s:eval("n2", "got") })
    broker:publish("s/x", "in")
    s:run(1)
    assert.equal(1 + #names, s:eval("n2", "#got"))
  end)

  local chain = { { name = "a" }, { name = "b", connect = { "a" } }, { name = "c", connect = { "b" } } }
  scenario("import no export of a far node that has just started", { nodes = chain }, function(s, _, published)
    s:eval("a", "bridge('import')")
    s:delay(0.3, "a", "b")
    s:crash("c")
    s:restart("c")
    s:eval("c", "bridge('export') holt.sleep(0.1) node:emit('s.x', 'out')")
    s:run(5)
    assert.same({ { "out" }, { "out" } }, { published, s:eval("b", "got") })
  end)

  scenario("are not held up by ever new exporters", { nodes = chain }, function(s, _, _, _, nats)
    s:eval("a", "assert(node:bridge(holt.nats 'nats://bus', { import = 's.*', codec = 'raw' }))")
    s:delay(0.05, "a", "b")
    s:run(1)
    for i = 1, 200 do
      nats:publish("s.x", "in", { headers = { ["Holt-Origin"] = ("%016x"):format(i) } })
    end
    s:run(3)
    assert.equal(200, s:eval("a", "#got"))
  end)

  scenario("export no import that goes to more groups than an event can name", { nodes = 2 }, function(s, broker, published)
    s:eval("n2", "bridge('export') runs = 0 for i = 1, 70 do node:on('s.*', function() runs = runs + 1 end, { group = 'g' .. i }) end")
    s:eval("n1", "bridge('import')")
    s:run(1)
    broker:publish("s/raw", "in")
    s:run(1)
    assert.same({ {}, 70 }, { published, s:eval("n2", "runs") })
  end)

  scenario("reach all groups of the clients that share a member #slow", { clients = 4 }, function(s, broker)
    for i = 1, 4 do
      s:eval("c" .. i, "runs = 0 for i = 1, 40 do node:on('s.*', function() runs = runs + 1 end, { group = node.name .. i }) end")
    end
    s:eval("n1", "bridge('import')")
    s:run(1)
    broker:publish("s/raw", "in")
    s:run(1)
    for i = 1, 4 do
      assert.equal(40, s:eval("c" .. i, "runs"))
    end
  end)

  scenario("at clients carry foreign requests, and let none loop", { clients = 2 }, function(s, _, _, _, nats)
    s:eval("n1", "node:serve('q.double', function(n) return 2 * n end)")
    s:eval("c1", "inward = assert(node:bridge(holt.nats 'nats://bus', { import_requests = 'q.*' }))")
    s:eval("c2", "assert(node:bridge(holt.nats 'nats://bus', { export_requests = 'q.out' }))")
    s:run(1)
    assert.equal("4", nats:request("q.double", "2", { headers = { ["Holt-Origin"] = ("1"):rep(16) } }).payload)
    assert.is_nil(s:eval("n2", "(node:call('q.out', 1, { timeout = 2 }))"))
    assert.same({ 1, 1 }, s:eval("c1", "{ inward:status().imported, inward:status().echoes }"))
  end)

  scenario("take no message for the echo of another user's export with MQTT 3.1.1", { nodes = 1 }, function(s)
    s:eval("n1", "bridge('export', '3.1.1', 'mqtt://ada@broker') bridge('import', '3.1.1', 'mqtt://bob@broker')")
    s:run(1)
    s:eval("n1", "node:emit('s.x', 'on')")
    s:run(1)
    assert.same({ "on" }, s:eval("n1", "got"))
  end)

  for version, count in pairs({ ["3.1.1"] = 1, ["5"] = 0 }) do
    scenario(("give %d warnings if they import their exports with MQTT %s"):format(count, version), { nodes = 1 }, function(s)
      s:eval("n1", "bridge('export', ...) node:emit('s.x', 'alone')", version)
      assert.not_matches("echoes", s:output("n1"))
      s:eval("n1", "bridge('import', ...) node:emit('s.x', 'on') node:emit('s.y', 'on')", version)
      assert.equal(count, select(2, s:output("n1"):gsub("does not mark such echoes", "")))
    end)
  end

  scenario("know the exports of the former script after a reload, with MQTT 3.1.1", { nodes = 1 }, function(s, broker, published)
    local script = test.write("busy.lua", SCRIPT:format("") .. [[

      assert(node:bridge(holt.mqtt("mqtt://broker", { version = "3.1.1" }), { import = "s/+", export = "s.*", codec = "raw" }))
      timer = holt.every(0.001, function() node:emit("s.x", tostring(holt.now())) end)]])
    for _ = 1, 4 do
      assert(s:reload("n1", { script = script }))
      s:run(0.1)
      assert.same({}, s:eval("n1", "got"))
    end
    assert.is_true(#published > 100)
    s:eval("n1", "timer:cancel()")
    s:run(1)
    for _, payload in ipairs(published) do
      broker:publish("s/x", payload)
    end
    s:run(1)
    assert.same(published, s:eval("n1", "got"))
  end)

  scenario("of one node know each other's exports with MQTT 3.1.1, for each broker", { nodes = 1 }, function(s, broker, _, other)
    s:eval("n1", "bridge('export', '3.1.1') node:emit('s.x', 'early')")
    s:run(1)
    s:eval("n1", "bridge('import', '3.1.1') bridge('import', '3.1.1', 'mqtt://other') node:emit('s.x', 'on')")
    s:run(1)
    assert.same({}, s:eval("n1", "got"))
    broker:publish("s/x", "on")
    other:publish("s/x", "on")
    s:run(1)
    assert.same({ "on", "on" }, s:eval("n1", "got"))
  end)
end)
