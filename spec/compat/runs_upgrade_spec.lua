-- Runs whose code reads the clock outside a step, across the upgrade from the last release and the way back.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { cluster = { members = 1 } }
  flow = node:workflow("flow", { version = %d }, function(w)
    w:step("open", function() end)
    local now = %s
    w:wait "go"
    w:step("note", function() return now end)
    w:wait("close", "go")
  end)
  function state(id) return flow:get(id).state end
]]
local IMPURE = SCRIPT:format(1, "os.time()")
local MENDED = SCRIPT:format(2, "w.version >= 2 and w:step('now', function() return os.time() end) or os.time()")
local FINISH = "for _ = 1, 2 do assert(flow:signal(%q, 'go')) end"

local function start(program, script)
  test.executable = program
  local node = test.run(test.write("flow.lua", script), { name = "n1", options = { data = test.folder() .. "/data" } })
  node:wait_for("flow and node:ready(1)")
  return node
end

local function begin(node, id, state)
  node:eval(("assert(flow:start(%q))"):format(id))
  node:wait_for(("state(%q) == %q"):format(id, state))
end

local function finish(node, id)
  node:eval(FINISH:format(id))
  node:wait_for(("state(%q) == 'done'"):format(id))
end

describe("a run that reads the clock outside a step", function()
  releases.previous("goes on with a warning if the last release has begun it; a stuck one goes on after the way back", function(OLD, NEW)
    local node = start(OLD, IMPURE)
    begin(node, "old", "waiting")
    node:stop()
    node = start(NEW, IMPURE)
    local check = node:holt("workflow", "check", test.folder() .. "/flow.lua")
    assert.equal(1, check:wait())
    assert.matches("flow.lua:4: new runs of workflow 'flow' would be stuck.*1 of 1 open runs fit", check:output("stdout"))
    begin(node, "new", "stuck")
    finish(node, "old")
    node:wait_output("flow.lua:4: workflow 'flow' reads a clock outside a step")
    node:stop()
    finish(start(OLD, IMPURE), "new")
  end)

  releases.previous("keeps its path behind a guard, which passes the check", function(OLD, NEW)
    local node = start(OLD, IMPURE)
    begin(node, "old", "waiting")
    node:stop()
    node = start(NEW, MENDED)
    begin(node, "new", "waiting")
    assert.equal(0, node:holt("workflow", "check", test.folder() .. "/flow.lua"):wait())
    finish(node, "old")
    finish(node, "new")
  end)
end)
