-- What other nodes learn when a sender ends.
-- Tags: sample=2
local test = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { cluster = { members = 3 }, drain_timeout = 20, request_timeout = 30 }
  alerts, heard = node:emitter("alerts"), 0
]]

local function simulate(f)
  test.sim("three members and a client", { script = test.write("node.lua", SCRIPT), nodes = 3, clients = 1, seeds = 1 }, function(s)
    s:ready()
    s:eval("n2", "assert(alerts:subscribe('fire', function() heard = heard + 1 end))")
    s:run(1)
    f(s)
  end)
end

describe("the events of emitter:notify", function()
  for _, sender in ipairs { "n1", "c1" } do
    it("arrive if " .. sender .. " closes right after them", function()
      simulate(function(s)
        s:go(sender, "for _ = 1, 60 do assert(alerts:notify('fire', ('x'):rep(100000))) end node:close()")
        s:run(10)
        assert.equal(60, s:eval("n2", "heard"))
      end)
    end)

    it("arrive from a stop hook of " .. sender, function()
      simulate(function(s)
        s:eval(sender, "holt.on_stop(function() for _ = 1, 60 do alerts:notify('fire', ('x'):rep(100000)) end end)")
        s:stop(sender)
        assert.equal(60, s:eval("n2", "heard"))
      end)
    end)
  end

  it("hold up a stop only briefly for an absent subscriber, and are counted in the log", function()
    simulate(function(s)
      s:stop("n2")
      s:run(3)
      s:eval("n1", "alerts:notify('fire') alerts:notify('fire')")
      local began = s:now()
      s:stop("n1")
      assert.is_true(s:now() - began < 3)
      assert.matches("2 events of emitter:notify", s:output("n1"))
    end)
  end)
end)
