local pages = require("spec.helper.pages")
local test = require("holt.test")
local tutorials = require("spec.helper.tutorials")

local PAGE = "docs/start/devices.md"
local LATEST = "holt get latest fridge1 --node hub1"

describe(PAGE, function()
  it("shows the files of its template", function()
    assert.same(tutorials.template_files("devices"), tutorials.shown_files(PAGE))
  end)

  test.sim("reports the outcome of a command #slow", { topology = "templates/devices/topology.lua", seeds = 1 }, function(s)
    local function command(device)
      return s:eval("hub1", ("node:call('command', { device = %q, command = 'defrost' }, { timeout = 70 })"):format(device))
    end
    s:ready()
    assert.same({ "done", "defrost done" }, { command("fridge1") })
    s:eval("hub1", "node:queue('commands.mock'):work(function() return nil, 'jammed' end)")
    assert.same({ "failed", "jammed" }, { command("mock") })
    s:eval("fridge1", "print = function() require('holt').sleep(1000) end")
    assert.equal("unknown", (command("fridge1")))
    s:cut("fridge2")
    assert.equal("expired", (command("fridge2")))
  end)

  local FLEET = { topology = "templates/devices/topology.lua", seeds = 1 }

  test.sim("calls a command unknown whose device loses its link while it runs #slow", FLEET, function(s)
    s:ready()
    s:eval("fridge1", "print = function() has_begun = true require('holt').sleep(1) end")
    s:go("hub1", "outcome = node:call('command', { device = 'fridge1', command = 'reboot' }, { timeout = 70 })")
    s:wait_until("it has begun", function() return s:eval("fridge1", "has_begun") end)
    s:cut("fridge1")
    s:run(65)
    assert.equal("unknown", s:eval("hub1", "outcome"))
  end)

  test.sim("sets aside each reading that the hub cannot handle, and counts the later ones", FLEET, function(s)
    s:ready()
    for _, reading in ipairs({ "'warm'", "7", "require('holt').json.null", "{}", "{ celsius = 5, note = ('x'):rep(100000) }" }) do
      local hash = s:eval("fridge1", ("assert(node:journal('readings'):emit('Reading', %s))"):format(reading))
      s:wait_until(reading .. " is set aside", function()
        return s:eval("hub1", "(node:map('rejected'):get('fridge1') or {}).hash") == hash
      end)
    end
    s:eval("fridge1", "assert(node:journal('readings'):emit('Reading', { celsius = -18 }))")
    s:wait_until("it goes on", function() return s:eval("hub1", "(node:map('latest'):get('fridge1') or {}).celsius") == -18 end)
  end)

  test.sim("takes every reading on a first boot without a network", FLEET, function(s)
    s:ready()
    s:cut("fridge1")
    s:replace("fridge1")
    s:run(20.5)
    local COUNT = "local n = 0 for _ in node:journal('readings'):read { filter = 'Reading' } do n = n + 1 end return n"
    assert.near(20, s:eval("fridge1", COUNT), 1)
  end)

  test.sim("follows its settings and raises its alarm while the journal has filled the disk", FLEET, function(s)
    s:ready()
    s:run(2)
    s:limit_disk("fridge1", s:disk_usage("fridge1") + 20000)
    s:eval("fridge1", "for size = 12, 0, -1 do repeat until not node:journal('readings'):emit('Filler', ('x'):rep(1 << size)) end")
    s:limit_disk("fridge1", s:disk_usage("fridge1"))
    s:eval("hub1", "assert(node:map('settings'):set('max_celsius', 4))")
    s:wait_output("fridge1", "a reading is lost")
    s:wait_output("fridge1", "the limit is 4")
  end)

  it("works as it stands, from the template to a rollback and a further device #slow", function()
    assert.equal(0, pages.count_not_run(pages.blocks(PAGE)))
    local reader = pages.reader(test.folder())
    local readings = { "celsius", "humidity", '{"celsius":5}' } -- before the deploy, after it, and after the rollback
    tutorials.follow(reader, PAGE, function(block)
      if block.text == LATEST .. "\n" then
        tutorials.await(reader, LATEST, table.remove(readings, 1))
      elseif block.text:find("holt fleet", 1, true) then
        tutorials.await(reader, "holt fleet --node hub1", "2 clients")
      end
    end)
    tutorials.await(reader, "holt get latest fridge3 --node hub1", "celsius")

    reader:interrupt()
    tutorials.move_to_machines(reader, PAGE, '{ name = "hub",.-}')
    tutorials.assert_test_passes(reader)
  end)
end)
