-- luacheck: read globals node
local test = require "holt.test"

test.pedantic()

describe("the conference example", function()
  it("seats two guests, records what they say, and forgets those of a stopped server", function()
    local nodes = test.up "examples/conference/topology.lua"
    local function say(user)
      return nodes.guests:eval(function() return node:call("say", { user = user, text = "hello" }, { timeout = 30 }) end)
    end
    nodes.guests:wait_output "bob has a seat"
    nodes.guests:wait_output "cyd waits"
    nodes.guests:wait_for "#node:emitter('speech').subscriptions:nodes() == 2"
    assert.equal("heard at 2 servers", say "ada")
    assert.equal("cyd has no seat in lobby", say "cyd")
    nodes.m1:wait_for "node:map('recorded'):get('lobby') == 1"

    nodes[nodes.guests:eval "node:map('people'):get('lobby/ada').server"]:stop()
    nodes.guests:wait_output "lobby/ada has gone"
    assert.equal("ada has no seat in lobby", say "ada")
  end)
end)
