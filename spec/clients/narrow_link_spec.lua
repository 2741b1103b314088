-- A client with keys on a narrow link.
local test = require("holt.test")

local OPTIONS = { topology = "spec/clients/narrow/topology.lua", seeds = 1 }
local KBIT = 125 -- bytes a second

local function narrow(s, kbit, delay)
  s:throttle(kbit * KBIT, "locker")
  s:delay(delay, "locker")
end

local function go_offline(s)
  s:ready()
  s:run(2)
  s:cut("locker")
  s:drop("locker")
end

describe("a client on a narrow link", function()
  test.sim("delivers a backlog whose TLS records take longer than its failover", OPTIONS, function(s)
    go_offline(s)
    s:eval("locker", "record(200)")
    s:eval("office", "codes:set('4711', 7)")
    narrow(s, 64, 0.1)
    s:heal()
    s:run(30)
    assert.equal(200, s:eval("office", "got"))
    assert.equal(7, s:eval("locker", "(codes:get('4711'))"))
  end)
end)
