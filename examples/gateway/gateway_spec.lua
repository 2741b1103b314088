-- Tags: server mqtt
local holt = require "holt"
local mosquitto = require "spec.helper.mosquitto"
local test = require "holt.test"

local PATIENCE = require("holt.test.waiting").timeout

test.pedantic()

describe("the example of a sensor gateway", function()
  local broker, nodes

  before_each(function()
    broker = mosquitto.start()
    local topology = dofile("examples/gateway/topology.lua")
    for _, node in ipairs(topology.nodes) do
      node.script, node.options.data = "examples/gateway/" .. node.script, test.folder() .. "/" .. node.name
    end
    nodes = test.up(topology, {
      env = { GATEWAY_BROKER = broker.url, GATEWAY_UDP = "127.0.0.1:0", GATEWAY_INTERVAL = "0.1" },
    })
    nodes.plant:wait_output("takes readings")
  end)
  after_each(function()
    test.stop_all()
    mosquitto.stop_all()
  end)

  -- The readings `first` to `last` of the boiler; each has its number as time and as value.
  local function publish(first, last)
    local lines = {}
    for n = first, last do
      lines[#lines + 1] = ('{"time": %d, "value": %d}\n'):format(n, n)
    end
    local command = { "mosquitto_pub", "-h", "127.0.0.1", "-p", tostring(broker.port), "-q", "1", "-t", "sensors/boiler", "-l" }
    assert.is_true(assert(holt.process.run(command, { input = table.concat(lines), timeout = PATIENCE })).ok)
  end

  local function total(member, sensor, count)
    return member:wait_for(("local total = node:map('totals'):get(%q) return total and total.count >= %d and total"):format(sensor, count))
  end

  it("delivers each reading once, through an outage of the uplink and crashes at both ends", function()
    publish(1, 200)
    total(nodes.c1, "boiler", 200)
    nodes.plant:cut()
    publish(201, 400)
    nodes.plant:wait_for("node:queue('uplink'):counts().failing > 0")
    publish(401, 600)
    nodes.plant:kill()
    publish(601, 800)
    nodes.c1:kill()
    nodes.plant:restart()
    nodes.plant:heal()
    assert.same({ count = 800, sum = 800 * 801 // 2, min = 1, max = 800 }, total(nodes.c2, "boiler", 800))
  end)

  it("takes datagrams, skips copies and nonsense, and passes an alarm on to the broker", function()
    local alarms = broker:collect("alarms/#")
    local socket <close> = assert(holt.net.udp.connect(nodes.plant:wait_output("at UDP (%S+)")))
    for _, datagram in ipairs { "oven 1 20\n", "oven 1 20\n", "oven 2 hot", "oven 2 1e999", "ov.en 2 5", "\0", "oven 3 95" } do
      assert(socket:send(datagram))
    end
    assert.same({ count = 2, sum = 115, min = 20, max = 95 }, total(nodes.c3, "oven", 2))
    assert.same({ 'alarms/oven {"max":95}' }, alarms(1))
    assert.not_matches("stay apart", nodes.plant:output())
    test.wait_until(function()
      return (nodes.c1:output() .. nodes.c2:output() .. nodes.c3:output()):find("try: holt get totals oven %-%-node c%d")
    end)
  end)
end)
