-- A listener restarts at one of two linked hubs, beside nodes of the previous release.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node {}
  heard = {}
  if node.name == "display" then
    node:on("reading", function(number) table.insert(heard, number) end)
  end
]]

local function start(program, name, hub)
  test.executable = program
  local node = test.run(test.write("node.lua", SCRIPT), { name = name, connect = hub })
  node:eval("assert(node:ready()) assert(node:flush())")
  return node
end

local function send(meter, number, display)
  meter:eval(("assert(node:emit('reading', %d)) assert(node:flush())"):format(number))
  if display then
    display:wait_for(("heard[#heard] == %d"):format(number))
    local heard = display:eval("heard")
    display:stop()
    return heard
  end
end

describe("a listener that restarts", function()
  releases.previous("at another hub gets the events of an older publisher from a relay", function(OLD, NEW)
    local east = start(NEW, "east")
    local west = start(NEW, "west", east)
    local meter = start(OLD, "meter", east)
    send(meter, 1, start(NEW, "display", east))
    send(meter, 2)
    assert.same({ 2, 3 }, send(meter, 3, start(NEW, "display", west)))
  end)

  releases.previous("at an older hub gets what that hub has kept", function(OLD, NEW)
    local east = start(OLD, "east")
    local meter = start(NEW, "meter", east)
    send(meter, 1, start(NEW, "display", east))
    send(meter, 2)
    assert.same({ 2, 3 }, send(meter, 3, start(NEW, "display", east)))
  end)

  releases.previous("repeats nothing that it has handled during a downgrade", function(OLD, NEW)
    local east = start(NEW, "east")
    local west = start(NEW, "west", east)
    local meter = start(NEW, "meter", west)
    send(meter, 1, start(NEW, "display", east))
    send(meter, 2, start(OLD, "display", east))
    assert.same({ 3 }, send(meter, 3, start(NEW, "display", west)))
  end)
end)
