-- holt owners, while nodes of 0.8 own a part of the map.
-- Tags: release
local json = require("holt.json")
local owning = require("spec.helper.owning")
local releases = require("spec.helper.releases")

local TIMEOUT = "--timeout=" .. require("holt.test.waiting").timeout

describe("holt owners", function()
  releases.one("HOLT_PREVIOUS", "shows the share of a node of 0.8, and no more", function(OLD)
    local old = owning.start("old", { program = OLD })
    local new = owning.start("new", { connect = { old } })
    owning.share({ old, new })
    local keys = owning.fill(new, 20)
    local function ask(...)
      local program = new:holt("owners", "rooms", "--json", TIMEOUT, ...)
      assert.equal(0, program:wait(), program:output())
      return json.decode(program:output("stdout"))
    end
    local first, second = table.unpack(ask().nodes)
    assert.same({ "old", 128, "wrong_version" }, { first.node, first.partitions, first.problem.code })
    assert.same({ node = "new", partitions = 128, keys = #keys.new, failing = 0 }, second)
    local answer = ask(tostring(keys.old[1]), "--json-key")
    assert.same({ "old", "unknown" }, { answer.node, answer.state })
    assert.not_matches("warning", old:output())
  end)
end)
