-- What errors and warnings say while a cluster has no quorum, or a subscriber is gone.
local test = require("holt.test")

describe("the message of an outage", function()
  local SCRIPT = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 3 } }
    news = node:emitter("news", { request_timeout = 1 })
  ]]

  local function simulate(f)
    test.sim("three members and a client", { script = test.write("node.lua", SCRIPT), nodes = 3, clients = 1, seeds = 1 }, function(s)
      s:ready()
      f(s)
    end)
  end

  it("names the lost quorum when it breaks a client's call", function()
    simulate(function(s)
      s:eval("n1", "node:serve('slow', function() holt.sleep(60) end)")
      s:run(1)
      s:crash("n2")
      s:crash("n3")
      s:run(5)
      local message = s:eval("c1", "select(2, node:call('slow', 1, { timeout = 30 })).message", 40)
      assert.matches("this client has reached no member with a quorum for %d+ s", message)
    end)
  end)

  it("calls an event to a killed subscriber unconfirmed, and says that the subscriber may be disconnected", function()
    simulate(function(s)
      s:eval("n2", "assert(news:subscribe('sport', print))")
      s:run(1)
      s:crash("n2")
      s:run(0.1)
      s:eval("n1", "assert(news:notify('sport'))")
      s:wait_output("n1", "the delivery of 'sport' to n2 was not confirmed; .*its responder was disconnected or busy")
    end)
  end)
end)
