-- Absent and silent clients in a cluster that has nodes of 0.7.
-- Tags: release
local departures = require("spec.helper.departures")
local releases = require("spec.helper.releases")
local test = require("holt.test")

local function start(program, name, options)
  test.executable = program
  options.name = name
  return test.run(test.write("node.lua", departures.SCRIPT), options)
end

local function await_skip(publisher, name)
  publisher:eval("news = node:emitter('news', { skip_absent = true, request_timeout = 1 })")
  publisher:wait_for(("publish().may_have_run == false and publish().silent[1] == %q"):format(name))
end

describe("a frozen client", function()
  releases.one("HOLT_0_7", "of 0.7 is avoided by its member, and stays offered to a member of 0.7", function(OLD, NEW)
    local new = start(NEW, "new", { args = { "2" } })
    local old = start(OLD, "old", { args = { "2" }, connect = new })
    local frozen = start(OLD, "frozen", { client = true, connect = new:address() })
    frozen:eval("assert(node:ready(30)) work() subscribe() node:serve('only', function() end)")
    old:eval("work()")
    old:wait_for("not select(2, node:call('only'))")
    frozen:pause()
    await_skip(new, "frozen")
    new:wait_for("send(4).old == 4")
    assert.equal("timeout", old:eval("select(2, node:call('only', nil, { timeout = 0.2 })).code"))
    frozen:resume()
    new:wait_for("publish().handled[1] == 'frozen'")
  end)

  releases.one("HOLT_0_7", "is skipped by another client of a member of 0.7", function(OLD, NEW)
    local old = start(OLD, "old", { args = { "1" } })
    local frozen = start(OLD, "frozen", { client = true, connect = old })
    local publisher = start(NEW, "publisher", { client = true, connect = old })
    frozen:eval("assert(node:ready(30)) subscribe()")
    publisher:eval("assert(node:ready(30))")
    frozen:pause()
    await_skip(publisher, "frozen")
    frozen:resume()
    publisher:wait_for("publish().handled[1] == 'frozen'")
  end)
end)
