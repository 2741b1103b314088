-- A reload of a script whose background tasks set up its listeners.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  lots, prices = node:emitter("lots"), node:map("prices")
  version, rounds = (version or 0) + 1, {}
  local own_version = version
  local function hear() end
  node:on("early", hear)
  holt.go(function()
    node:on("prompt", hear)
    assert(node:ready())
    holt.sleep(0.1)
    assert(lots:subscribe("bid", hear))
    node:on("order", hear)
    node:serve("quote", hear)
    prices:on("update", hear)
    node:once("answer", hear)
    node:on("visitor." .. own_version, hear)
    while true do
      table.insert(rounds, own_version)
      holt.sleep(0.05)
    end
  end)
]]

local OPTIONS = { script = test.write("tasks.lua", SCRIPT), nodes = 1, seeds = 1 }

describe("a reload of a script that listens in a task", function()
  test.sim("ends the old task before the new one goes on", OPTIONS, function(s)
    s:ready()
    s:run(2)
    local notes = s:reload("n1")
    s:run(2)
    assert.is_nil(s:eval("n1", "return table.concat(rounds):find('21')"))
    assert.same({}, notes)
  end)

  test.sim("warns of each listener that comes back after a gap", OPTIONS, function(s)
    s:ready()
    s:run(2)
    assert.not_matches("missed", s:output("n1"))
    s:reload("n1")
    s:run(2)
    local named = {}
    for name in s:output("n1"):gmatch("a task listens to (.-) only now, and has missed") do
      table.insert(named, name)
    end
    assert.same({ "'bid' of emitter 'lots'", "the event 'order'", "the request 'quote'", "'update' of map 'prices'" }, named)
  end)
end)
