-- Contended updates between this release, whose updates take turns, and release 0.5.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local ADDS = 30 -- by each node

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { request_timeout = 30, cluster = { %s } }
  map = node:map("m")
  function add(count)
    for _ = 1, count do
      assert(map:update("k", function(sum) return (sum or 0) + 1 end))
    end
    has_ended = true
  end
]]

describe("the updates of one key", function()
  for _, is_member_old in ipairs { true, false } do
    local name = ("lose nothing among old and new clients of %s member"):format(is_member_old and "an old" or "a new")
    releases.one("HOLT_0_5", name, function(OLD, NEW)
      local member = test.start({ name = "m", script = SCRIPT:format("members = 1"), program = is_member_old and OLD or NEW })
      local nodes = { member }
      for i, program in ipairs { OLD, NEW, NEW } do
        nodes[i + 1] = test.start({ name = "c" .. i, script = SCRIPT:format("client = true"), program = program, connect = { member },
          listen = false })
      end
      test.group(nodes):wait_for("node:ready(1)", 30)
      for _, node in ipairs(nodes) do
        node:eval(("holt.go(function() repeat holt.sleep(0.005) until map:get('go') add(%d) end) return true"):format(ADDS))
      end
      member:eval("assert(map:set('go', true))")
      test.group(nodes):wait_for("has_ended", 60)
      assert.equal(#nodes * ADDS, member:eval("map:get('k', { linearizable = true })"))
    end)
  end
end)
