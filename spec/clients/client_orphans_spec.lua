-- The first sentence of the guarantees, for a group whose member or node dies and stays down. spec/sim/bus_fleet.c has many more seeds.
local test = require("holt.test")
local topology = require("holt.topology")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { %s }
  node.events:on("gap", function(origin, count) print(("GAP %%s %%d"):format(origin, count)) end)
  if node.name:match "^w" then
    node:on("hit", function(n) print(("GOT %%s %%d"):format(holt.event().origin, n)) end, { group = "count" })
    node:on("hit", function() end)
  end
  function send(count)
    for n = 1, count do
      assert(node:emit("hit", n))
      holt.sleep(0.004)
    end
  end
]]
local COUNT = 1000

-- Of the events of `origin`: how many no node has handled, and how many the gaps of all nodes count.
local function tally(s, names, origin)
  local handled, lost, reported = {}, 0, 0
  for _, name in ipairs(names) do
    for kind, n in s:output(name):gmatch("(%u+) " .. origin .. " (%d+)") do
      handled[tonumber(n)] = handled[tonumber(n)] or kind == "GOT"
      reported = reported + (kind == "GAP" and tonumber(n) or 0)
    end
  end
  for n = 1, COUNT do
    lost = lost + (handled[n] and 0 or 1)
  end
  return lost, reported
end

-- While `origins` emit, the node that `choose` names dies. `wait` seconds after the last event, gaps count all that was lost.
local function story(name, case)
  it(name, function()
    local script, lost_in_all = test.write("node.lua", SCRIPT:format(case.options)), 0
    test.sim(name, { script = script, nodes = topology.mesh(case.nodes), seeds = 4 }, function(s)
      s:run(3)
      s:delay(0.01, case.names, case.names)
      for _, origin in ipairs(case.origins) do
        s:go(origin, "send(...)", COUNT)
      end
      s:run(2)
      local victim = case.choose(s)
      s:drop(victim) -- as after a kill, so its clients move at once
      s:crash(victim)
      s:run(3 + case.wait)
      for _, origin in ipairs(case.origins) do
        local lost, reported = tally(s, case.names, origin)
        assert(reported >= lost, ("%d events of %s are lost, and gaps count %d"):format(lost, origin, reported))
        lost_in_all = lost_in_all + lost
      end
    end)
    assert(lost_in_all > 0, "no event was on its way")
  end)
end

describe("an event of a group is handled, or a gap reports it,", function()
  story("within seconds when the member of its clients stays down", {
    options = 'cluster = { name = "shop", members = 3 }',
    nodes = { { name = "w", client = true, count = 4 }, { name = "m", count = 3 } },
    names = { "m1", "m2", "m3", "w1", "w2", "w3", "w4" },
    origins = { "w1", "w2", "w3", "w4" },
    choose = function(s)
      return s:eval("w1", "node:status().cluster.via")
    end,
    wait = 10,
  })

  story("after buffer_timeout when a plain node stays down", {
    options = "buffer_timeout = 10",
    nodes = { { name = "w", count = 3 } },
    names = { "w1", "w2", "w3" },
    origins = { "w2", "w3" },
    choose = function()
      return "w1"
    end,
    wait = 15,
  })
end)
