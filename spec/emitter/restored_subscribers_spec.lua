-- A client's subscriptions after the cluster was restored from copies of its data directories.
local scenarios = require("spec.helper.scenarios")

local SCRIPT = [[
  node = require("holt").node { cluster = { members = 1 } }
  alarms, heard = node:emitter "alarms", 0
  function subscribe(event) assert(alarms:subscribe(event, function() heard = heard + 1 end)) end
  function listed()
    local list = {}
    for event, name in alarms.subscriptions:pairs() do table.insert(list, event .. " " .. name) end
    return list
  end
]]

describe("after a restore of data directories, a subscribed client is listed and called once", function()
  local function restore_after(since_copy)
    scenarios.passes(SCRIPT, { nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("c1", "subscribe('fire') subscribe('flood')")
      s:run(1)
      local copy = s:copy_disk("n1")
      since_copy(s)
      s:run(1)
      s:cut("c1")
      s:restore_disk("n1", copy)
      s:restart("n1")
      s:run(1)
      s:heal()
      s:wait_until("the client is back", function() return s:output("c1"):find("resubscribing") end)
      s:run(5) -- The cluster would end the former session by itself after 30 s.
      assert.same({ "fire c1" }, s:eval("n1", "return listed()"))
      assert.same({ { "c1" }, {} }, s:eval("n1", "return { alarms:publish('fire') }"))
      assert.equal(1, s:eval("c1", "return heard"))
    end)
  end

  it("if the copy has its session", function()
    restore_after(function(s) s:eval("c1", "assert(alarms:unsubscribe('flood'))") end)
  end)

  it("if the copy has the session of its former process", function()
    restore_after(function(s)
      s:restart("c1")
      s:eval("c1", "assert(node:ready(60)) subscribe('fire')")
    end)
  end)

  it("if the copy has an earlier session of its process", function()
    restore_after(function(s)
      s:eval("c1", "assert(alarms:unsubscribe('flood'))")
      s:cut("c1")
      s:drop("c1", "n1")
      s:run(40)
      s:heal()
      s:run(20)
    end)
  end)
end)
