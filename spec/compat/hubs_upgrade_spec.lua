-- A listener restarts at one of two linked hubs, beside nodes of the previous release.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node {}
  heard = {}
  missed = 0
  node.events:on("gap", function(_, count) missed = missed + count end)
  if node.name == "display" then
    node:on("reading", function(number) table.insert(heard, number) end)
  elseif node.name:find("worker") then
    node:on("reading", function(number) table.insert(heard, number) end, { group = "workers" })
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

describe("hubs of both releases", function()
  releases.previous("let a listener resume at either, through upgrades and downgrades", function(OLD, NEW)
    local old_hub = start(OLD, "east")
    local new_hub = start(NEW, "west", old_hub)
    local meters = { start(NEW, "m1", old_hub), start(OLD, "m2", new_hub) }
    start(OLD, "display", old_hub):stop()
    local starts = { { NEW, new_hub }, { OLD, old_hub }, { NEW, old_hub }, { OLD, new_hub }, { OLD, old_hub }, { NEW, new_hub },
      { OLD, new_hub }, { NEW, old_hub }, { NEW, new_hub } }
    for number, place in ipairs(starts) do
      for _, meter in ipairs(meters) do
        meter:eval("assert(node:emit('noise'))")
        send(meter, number)
      end
      local display = start(place[1], "display", place[2])
      display:wait_for("#heard >= 2")
      assert.same({ true, { number, number }, 0 }, { display:eval("return node:resumed(), heard, missed") })
      display:stop()
    end
  end)

  releases.previous("give each event to one node of a group of both releases", function(OLD, NEW)
    local old_hub = start(OLD, "east")
    local new_hub = start(NEW, "west", old_hub)
    local workers = { start(NEW, "worker1", old_hub), start(OLD, "worker2", new_hub) }
    local expected = {}
    for index, meter in ipairs { start(NEW, "m1", old_hub), start(OLD, "m2", new_hub) } do
      for number = 50 * index - 49, 50 * index do
        send(meter, number)
        expected[number] = number
      end
    end
    test.wait_until("all are handled", function() return workers[1]:eval("#heard") + workers[2]:eval("#heard") >= #expected end)
    local all = {}
    for _, worker in ipairs(workers) do
      local heard = worker:eval("heard")
      assert.is_true(#heard > 0)
      table.move(heard, 1, #heard, #all + 1, all)
    end
    table.sort(all)
    assert.same(expected, all)
  end)
end)
