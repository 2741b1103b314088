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
  end)
end)
