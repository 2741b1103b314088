-- Up to release 0.7, frame_max also limits the messages of Raft.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { frame_max = 65536, cluster = { members = 1, voter = %s } }
  scans = node:map("scans")
  disconnects = 0
  node.events:on("peer_disconnected", function() disconnects = disconnects + 1 end)
]]

local function start(leader_program, learner_program)
  local leader = test.start { name = "a", program = leader_program, script = SCRIPT:format(true), flags = { "--hold-version" } }
  leader:wait_for("node:ready(1)")
  local learner = test.start { name = "b", program = learner_program, script = SCRIPT:format(false), connect = { leader },
    flags = { "--join-only", "--data", test.folder() .. "/b" } }
  learner:wait_for("scans:set('small', 1)")
  return leader, learner
end

describe("a value beyond frame_max", function()
  releases.one("HOLT_0_7", "causes one warning, and reaches an older member after its upgrade", function(OLD, NEW)
    local leader, learner = start(NEW, OLD)
    leader:eval("assert(scans:set('deed', ('x'):rep(100000)))")
    leader:wait_output("to 'b', because frame_max")
    assert.equal(0, leader:eval("disconnects"))
    learner.given.program = NEW
    learner:restart()
    learner:wait_for("#(scans:get('deed') or '') == 100000")
    assert.equal(1, select(2, leader:output():gsub("because frame_max", "")))
  end)

  releases.one("HOLT_0_7", "causes a warning if it cannot be forwarded to an older leader", function(OLD, NEW)
    local leader, learner = start(OLD, NEW)
    learner:eval("require('holt').go(function() scans:set('deed', ('x'):rep(100000)) end)")
    learner:wait_output("to 'a', because frame_max")
    assert.equal(0, leader:eval("disconnects"))
  end)
end)
