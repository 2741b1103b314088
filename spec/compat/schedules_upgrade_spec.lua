-- One schedule at a node of this release and one of the last, which knows no heartbeats of runs.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local MEMBER = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 2 } }
  claims = node:map("holt.schedules")
  runs = 0
  function plan(is_long)
    schedule = node:every({ interval = 1, id = "sweep" }, function()
      runs = runs + 1
      while is_long and not may_end do holt.sleep(0.05) end
    end)
  end
]]

local function start(OLD, NEW)
  local script = test.write("member.lua", MEMBER)
  test.executable = OLD
  local old = test.run(script, { name = "old" })
  test.executable = NEW
  local new = test.run(script, { name = "new", connect = { old } })
  test.group({ old, new }):wait_for("node:ready(1)")
  return old, new
end

describe("a schedule at nodes of two releases", function()
  releases.previous("waits for an older node's run that has just passed its next due time", function(OLD, NEW)
    local old, new = start(OLD, NEW)
    old:eval("plan(true)")
    old:wait_for("runs == 1")
    local due = new:eval("claims:get('sweep', { linearizable = true }).due")
    new:eval("node:every({ interval = 1, id = 'sweep' }, function(due) first = first or due end)")
    new:wait_for(("node:time() > %d"):format(due + 3))
    local released = old:eval("schedule:close() may_end = true return math.floor(node:time())")
    new:wait_for("first")
    assert.is_true(new:eval("first") >= math.min(released - 1, due + 10))
  end)

  releases.previous("keeps its heartbeats while an older node claims due times", function(OLD, NEW)
    local old, new = start(OLD, NEW)
    new:eval("plan(true)")
    new:wait_for("runs == 1")
    local beat = "require('holt.util.lists').find_by(claims:get('sweep').running, 'node', 'new').beat"
    local claimed = new:eval(beat)
    old:eval("plan(false)")
    new:wait_for(("%s > %d"):format(beat, claimed))
    old:wait_for("runs >= 2")
    new:eval("may_end = true")
    test.group({ old, new }):eval("schedule:close()")
    old:wait_for("claims:get('sweep').running == nil")
    assert.not_matches("may not have finished", old:output() .. new:output())
  end)
end)
