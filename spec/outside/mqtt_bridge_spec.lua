-- node:bridge, with a real mosquitto.
-- Tags: server mqtt timers
local holt = require("holt")
local mapping = require("holt.connector.mapping")
local mosquitto = require("spec.helper.mosquitto")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

describe("a mapping", function()
  it("puts what its wildcards cover into the other pattern", function()
    local made = assert(mapping.new("plant/+/x/#", "p.*.>", mapping.MQTT, mapping.SUBJECTS))
    assert.equal("p.1.a.b", made:translate("plant/1/x/a/b"))
    assert.equal("p.1", made:translate("plant/1/x"))
    assert.same({}, { made:translate("plant/1/y") })
    assert.matches("same wildcards", select(2, mapping.new("a/+", "a.>", mapping.MQTT, mapping.SUBJECTS)))
  end)

  it("translates any text into a name that translates back, or says why not", function()
    local there = assert(mapping.new("t/#", nil, mapping.MQTT, mapping.SUBJECTS))
    local back = assert(mapping.new("t.>", nil, mapping.SUBJECTS, mapping.MQTT))
    local pieces = { "a", "b", "é", "/", "/", ".", "*", ">", " ", "$", "%" }
    math.randomseed(7)
    for _ = 1, 3000 do
      local topic = "t/"
      for _ = 1, math.random(0, 5) do
        topic = topic .. pieces[math.random(#pieces)]
      end
      local subject, problem = there:translate(topic)
      assert(problem or back:translate(subject) == topic, topic)
    end
  end)
end)

describe("a bridge", function()
  local broker
  setup(function() broker = mosquitto.start() end)
  teardown(mosquitto.stop_all)

  local function script(bridge, client)
    return ([[
      holt = require "holt"
      node, holt.stash.got = holt.node {}, holt.stash.got or {}
      got = holt.stash.got
      node:on("s.>", function(value, source) got[#got + 1] = { holt.event().subject, value, source and source.topic } end)
      client = holt.mqtt(%q, { %s })
      bridge = assert(node:bridge(client, { %s }))]]):format(broker.url, client or "", bridge)
  end

  local function start(spec)
    local node = test.start(spec)
    node:wait_for("bridge ~= nil")
    return node
  end

  it("carries both ways between prefixes, and tells what cannot cross", function()
    local collected = broker:collect("up/#")
    local a = start { name = "a", script = script('import = { ["down/#"] = "s.>" }, export = { ["alarm.*"] = "up/+/alarm" }') }
    for _, message in ipairs { { "down/a.b", "1" }, { "down//c", "1" }, { "down/c", "not json" }, { "down/c/d", '{"t":21.5}' } } do
      broker:run("pub", "-q", "1", "-t", message[1], "-m", message[2])
    end
    a:wait_for("#got == 1")
    assert.same({ { "s.c.d", { t = 21.5 }, "down/c/d" } }, a:eval("got"))
    a:wait_output('topic "down/a.b" is dropped')
    a:eval('node:emit("alarm.a/b", 1) node:emit("alarm.fire", { floor = 2 }) node:emit("alarm.two", 1, "x")')
    assert.same({ 'up/fire/alarm {"floor":2}', 'up/two/alarm [1,"x"]' }, collected(2))
    assert.same({ 1, 2, 4 }, a:eval("local s = bridge:status() return { s.imported, s.exported, s.dropped }"))
    assert.is_true(a:eval("bridge:close()"))
  end)

  for _, version in ipairs { "5", "3.1.1" } do
    it("has no echo where import and export overlap: " .. version, function()
      local topic = "e" .. version
      local collected = broker:collect(topic .. "/#")
      local both = ('import = { ["T/#"] = "s.>", ["T/+"] = "s.*" }, export = { ["s.>"] = "T/#" }, codec = "raw"'):gsub("T", topic)
      local a = start { name = "a", script = script(both, ("version = %q"):format(version)) }
      a:eval('node:emit("s.x", "out")')
      a:wait_for("bridge:status().echoes == 1")
      broker:run("pub", "-q", "1", "-t", topic .. "/x", "-m", "in")
      a:wait_for("#got > 0")
      a:eval('node:emit("s.x", "end")')
      assert.same({ topic .. "/x out", topic .. "/x in", topic .. "/x end" }, collected(3))
      a:wait_for("bridge:status().echoes == 2")
      assert.same({ { "s.x", "in", topic .. "/x" } }, a:eval("got"))
    end)
  end

  it("has no echo between two nodes, and reaches a node that is not linked", function()
    local collected = broker:collect("s/#")
    local a = start { name = "a", script = script('import = "s/#"') }
    local b = start { name = "b", script = script('export = "s.>"'), connect = { a } }
    local far = start { name = "far", script = script('import = "s/#"') }
    b:wait_links(1)
    a:eval("node:flush()")
    broker:run("pub", "-q", "1", "-t", "s/in", "-m", "1")
    b:wait_for("#got == 1")
    a:eval('node:emit("s.out", 2)')
    assert.same({ "s/in 1", "s/out 2" }, collected(2))
    a:wait_for("bridge:status().echoes == 1")
    far:wait_for("#got == 2")
    assert.same({ { "s.in", 1, "s/in" } }, a:eval("got"))
    assert.same({ { "s.in", 1, "s/in" }, { "s.out", 2 } }, b:eval("got"))
  end)

  it("marks a retained message, which comes again at a reload", function()
    broker:run("pub", "-q", "1", "-r", "-t", "kept/door", "-m", "1")
    local a = start { name = "a", script = (script('import = { ["kept/#"] = "s.>" }'):gsub("source.topic", "source.retained or false")) }
    a:wait_for("#got == 1")
    broker:run("pub", "-q", "1", "-r", "-t", "kept/door", "-m", "2")
    a:wait_for("#got == 2")
    assert.equal(0, (a:holt("reload"):wait()))
    a:wait_for("#got == 3")
    assert.same({ { "s.door", 1, true }, { "s.door", 2, false }, { "s.door", 2, true } }, a:eval("got"))
  end)

  it("imports each message once and in order through reloads", function()
    local a = start { name = "a", script = script('import = { ["r/#"] = "s.>" }') }
    local client <close>, sent, is_over = holt.mqtt(broker.url), {}, false
    local task = holt.go(function()
      while not is_over do
        assert(client:publish("r/n", tostring(#sent + 1)))
        sent[#sent + 1] = { "s.n", #sent + 1, "r/n" }
        holt.sleep(0.001)
      end
    end)
    for _ = 1, 3 do
      assert.equal(0, (a:holt("reload"):wait()))
    end
    is_over = true
    assert(task:join(PATIENCE))
    a:wait_for("#got >= " .. #sent)
    assert.same(sent, a:eval("got"))
    assert.equal(0, (a:stop()))
    assert.not_matches("warning", a:output())
  end)
end)
