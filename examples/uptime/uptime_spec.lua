-- Tags: http
local holt = require "holt"
local test = require "holt.test"

test.pedantic()

describe("the uptime example", function()
  it("calls from the leader only, and from the next one after its death", function()
    local status, caller, in_a_row = 200, nil, 0
    local site = holt.node {}:http { listen = ":0" }:get("/", function(request)
      local name = request.headers["user-agent"]:match("/(.*)")
      caller, in_a_row = name, name == caller and in_a_row + 1 or 1
      return status
    end)
    local nodes = test.up { script = "examples/uptime/uptime.lua", args = { site.url }, env = { UPTIME_INTERVAL = "0.02" },
      nodes = require("holt.topology").mesh { "a", "b", "c" } }
    test.wait_until("one node alone calls", function() return in_a_row >= 20 end)
    local first = caller
    assert.equal(first, nodes.a:eval("node:leader()"))
    nodes[first]:kill()
    status = 500
    test.wait_until("another one calls", function() return caller ~= first end)
    nodes[caller]:wait_output("is down: 500")
  end)
end)
