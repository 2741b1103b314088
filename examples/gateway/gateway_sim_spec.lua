-- Tags: mqtt
local test = require "holt.test"

local TOPOLOGY = "examples/gateway/topology.lua"

local function wait_for_total(s, sensor, count)
  return s:wait_until(("the centre has %d readings of the %s"):format(count, sensor), function()
    local total = s:eval("c1", ("node:map('totals'):get(%q)"):format(sensor))
    return total and total.count >= count and total
  end)
end

test.sim("the centre counts each reading of the broker once, whatever fails",
  { topology = TOPOLOGY, seeds = 5, faults = { "all", every = 2 }, env = { GATEWAY_INTERVAL = "1" },
    marks = { "copy", "repeated" } }, function(s)
  local broker = s:stand_in("mqtt")
  s:wait_until("the gateway has a session at the broker", function()
    return broker:publish("sensors/probe", { time = 0, value = 0 })
  end)
  for n = 1, 60 do
    broker:publish("sensors/boiler", { time = n, value = n })
    if n % 20 == 0 then
      broker:lose("request", "PUBACK")
    end
    s:run(1)
  end
  s:calm()
  wait_for_total(s, "boiler", 60)
  s:run(60) -- a batch that comes again has its time
  assert.same({ count = 60, sum = 60 * 61 // 2, min = 1, max = 60 }, wait_for_total(s, "boiler", 60))
end)

test.sim("a gateway keeps the sums of an hour without an uplink, also through a power cut #slow",
  { topology = TOPOLOGY, seeds = 1, env = { GATEWAY_INTERVAL = "600" } }, function(s)
  s:stand_in("mqtt")
  s:wait_output("plant", "takes readings")
  s:cut("plant", { "c1", "c2", "c3" })
  for minute = 1, 60 do
    s:eval("plant", function()
      local socket <close> = assert(require("holt").net.udp.connect("127.0.0.1:7650"))
      assert(socket:send(("door %d 1"):format(minute)))
    end)
    s:run(60)
  end
  assert.is_nil(s:eval("c1", "node:map('totals'):get('door')"))
  s:crash("plant")
  s:restart("plant")
  s:heal()
  s:run(600)
  assert.same({ count = 60, sum = 60, min = 1, max = 1 }, wait_for_total(s, "door", 60))
end)
