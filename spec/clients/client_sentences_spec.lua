-- The second and third sentence of the guarantees, with the real steps of a stop and a reload. spec/sim/bus_fleet.c has many more seeds.
local test = require("holt.test")
local topology = require("holt.topology")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", members = 3 } }
  node.events:on("gap", function(origin, count) print(("NOTE gap %s %d"):format(origin, count)) end)
  local function noting(receiver)
    local last = 0
    return function(n)
      if n <= last and not holt.event().late then print("NOTE disorder " .. n) end
      last = math.max(last, n)
      print(("NOTE %s %d"):format(receiver, n))
    end
  end
  if node.name:match "^w[123]" or node.name == "m3" then node:on("order.new", noting "billing", { group = "billing" }) end
  if node.name == "m2" then node:on("order.*", noting "m2") end
  function send(count, burst, pause)
    for n = 1, count do
      assert(node:emit("order.new", n))
      if n % burst == 0 then holt.sleep(pause) end
    end
  end
]]

local MEMBERS, NODES = { "m1", "m2", "m3" }, { "m1", "m2", "m3", "w1", "w2", "w3", "w4" }

local function fleet(name, seeds, f)
  it(name, function()
    local nodes = topology.mesh({ { name = "w", client = true, count = 4 }, { name = "m", count = 3 } })
    test.sim(name, { script = test.write("node.lua", SCRIPT), nodes = nodes, seeds = seeds }, function(s)
      s:run(3)
      f(s)
    end)
  end)
end

-- Each receiver has handled the events 1 to `count` once, and nothing else was noted.
local function assert_once(s, count)
  local notes, wrong = {}, {}
  for _, name in ipairs(NODES) do
    for note in s:output(name):gmatch("NOTE ([^\n]*)") do
      notes[note] = (notes[note] or 0) + 1
    end
  end
  for n = 1, count do
    for _, receiver in ipairs({ "billing ", "m2 " }) do
      notes[receiver .. n] = (notes[receiver .. n] or 0) - 1
    end
  end
  for note, surplus in pairs(notes) do
    wrong[note] = surplus ~= 0 and surplus or nil
  end
  assert.same({}, wrong)
end

describe("orderly changes lose and double no event, and report no gap,", function()
  fleet("when the member of an emitting client stops, 40 ms from the others", 6, function(s)
    s:delay(0.04, MEMBERS, MEMBERS)
    local via = s:eval("w4", "node:status().cluster.via")
    s:go("w4", "send(200, 20, 0.05)")
    s:run(0.2)
    s:stop(via)
    s:run(2)
    s:restart(via)
    s:run(35)
    assert_once(s, 200)
  end)

  fleet("when more events pass a stopped member than its buffer holds #slow", 1, function(s)
    s:stop("m1")
    s:eval("w4", "send(3000, 50, 0.02)")
    s:restart("m1")
    s:run(10)
    assert_once(s, 3000)
  end)

  fleet("while each node restarts and reloads in turn #slow", 2, function(s)
    s:delay(0.03, MEMBERS, NODES)
    s:go("w4", "send(1500, 3, 0.06)")
    for i = 1, 6 do
      s:run(1)
      s:reload(NODES[7 - i])
      s:run(1)
      s:stop(NODES[i])
      s:restart(NODES[i])
      s:run(1)
    end
    s:run(35)
    assert_once(s, 1500)
  end)
end)
