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
      s:run(3)
      f(s, broker, published, other)
    end)
  end)
end

describe("bridges", function()
  scenario("export no import whose codec takes one value, and tell that it was retained", { clients = 1 }, function(s, broker, published)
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

  scenario("import no export of a member or a client of their cluster", { clients = 2 }, function(s, broker, published)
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
