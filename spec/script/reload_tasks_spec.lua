-- A reload of a script whose background tasks set up its listeners.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  lots, heard = node:emitter("lots"), heard or { notify = {}, publish = {}, emit = {}, call = {} }
  local function hear(way)
    return function(number) table.insert(heard[way], number) return true end
  end
  if node.name == "c1" then
    holt.go(function()
      assert(node:ready())
      holt.sleep(delay or 0)
      assert(lots:subscribe("notify", hear("notify")))
      assert(lots:subscribe("publish", hear("publish")))
      node:on("emit", hear("emit"))
      node:serve("call", hear("call"))
    end)
  end
]]

local SEND = [[
  for number = 1, 50 do
    lots:notify("notify", number)
    lots:publish("publish", number)
    node:emit("emit", number)
    node:call("call", number)
    holt.sleep(0.01)
  end
]]

local OPTIONS = { script = test.write("tasks.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1 }

describe("a reload of a script that listens in a task", function()
  test.sim("misses no event and no request, and handles none twice", OPTIONS, function(s)
    s:ready()
    s:run(2)
    s:eval("c1", "delay = 0.1")
    s:go("n1", SEND)
    s:run(0.1)
    assert.same({}, s:reload("c1"))
    s:run(10)
    local all = {}
    for number = 1, 50 do
      all[number] = number
    end
    assert.same({ notify = all, publish = all, emit = all, call = all }, s:eval("c1", "return heard"))
  end)

  test.sim("names the listeners of a task that takes too long", OPTIONS, function(s)
    s:ready()
    s:run(2)
    s:eval("c1", "delay = 5")
    local notes = table.concat(s:reload("c1"), "\n")
    for _, name in ipairs({ "'notify' of emitter 'lots'", "'publish' of emitter 'lots'", "the event 'emit'", "the request 'call'" }) do
      assert.matches(name, notes, 1, true)
    end
    assert.matches("top level", notes)
  end)
end)
