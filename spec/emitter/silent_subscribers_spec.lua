-- How long a sender waits for subscribed nodes that do not answer.
local test = require("holt.test")

describe("subscribed nodes that have fallen silent", function()
  local SUBSCRIBERS = { "c1", "c2", "c3" }
  local SCRIPT = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 1 }, request_timeout = 30 }
    news = node:emitter("news")
    runs = node:map("runs")
    function seconds_for_write()
      local began = holt.now()
      assert(news:notify("sport"))
      assert(runs:set("last", 1))
      return holt.now() - began
    end
    function seconds_for_large_event()
      local began = holt.now()
      assert(news:notify("sport", ("x"):rep(1500000))) -- Its three copies exceed 4 MiB.
      return holt.now() - began
    end
  ]]

  -- `code` waits for `seconds`, but only once until the subscribers answer again.
  local function assert_one_wait(sender, code, seconds)
    local options = { script = test.write("node.lua", SCRIPT), nodes = 1, clients = 4, seeds = 1 }
    test.sim("three subscribers are paused", options, function(s)
      s:ready()
      for _, name in ipairs(SUBSCRIBERS) do
        s:eval(name, "assert(news:subscribe('sport', function() end))")
      end
      s:eval(sender, "seconds_for_write()")
      for _ = 1, 2 do
        s:run(2)
        for _, name in ipairs(SUBSCRIBERS) do
          s:pause(name)
        end
        assert.near(seconds, s:eval(sender, code), 0.03)
        assert.near(0, s:eval(sender, code), 0.03)
        for _, name in ipairs(SUBSCRIBERS) do
          s:resume(name)
        end
      end
    end)
  end

  it("hold up a client's write after its notify for 0.25 s, once for each silence", function()
    assert_one_wait("c4", "seconds_for_write()", 0.25)
  end)

  it("hold up a notify that keeps pace for 1 s, once for each silence", function()
    assert_one_wait("n1", "seconds_for_large_event()", 1)
  end)
end)
