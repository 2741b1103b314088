-- A leader sends a member that is behind the tail of its log a state that no snapshot file has.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1, voter = %s }, request_timeout = 30 }
  scans = node:map("scans")
]]

describe("a member of an older release", function()
  releases.one("HOLT_0_7", "catches up from behind the tail under steady writes, and restarts with that state", function(OLD)
    local leader = test.start { name = "a", script = SCRIPT:format(true), flags = { "--hold-version", "--data", test.folder() .. "/a" } }
    leader:wait_for("node:ready(1)")
    leader:eval("for key = 1, 24 do assert(scans:set(key, ('x'):rep(1 << 20))) end")
    leader:eval("holt.every(0.01, function() scans:set('count', (scans:get('count') or 0) + 1) end)")
    local learner = test.start { name = "b", program = OLD, script = SCRIPT:format(false), connect = { leader },
      flags = { "--join-only", "--data", test.folder() .. "/b" } }
    learner:wait_for("scans:size() == 25")
    assert.is_true(learner:eval("node:status().cluster.snapshot") > 24)
    assert.equal(0, leader:eval("node:status().cluster.snapshot"))
    learner:restart()
    learner:wait_for(("(scans:get('count') or 0) > %d"):format(leader:eval("scans:get('count')")))
    assert.equal(1 << 20, learner:eval("#scans:get(1)"))
  end)
end)
