local test = require("holt.test")

describe("test.start", function()
  it("gives its options to the node, also after a restart", function()
    local a = test.start { name = "a", script = "node = require('holt').node { max_peers = 5 }", options = { max_peers = 7 } }
    assert.equal(7, a:eval("node:status().limits.peers.max"))
    a:stop()
    a:restart()
    assert.equal(7, a:eval("node:status().limits.peers.max"))
  end)

  it("refuses an unknown field", function()
    local path = test.write("typo_spec.lua", [[
      local test = require "holt.test"
      it("starts", function() test.start { name = "a", flag = {} } end)
    ]])
    local run = test.program { test.executable, "test", path }
    assert.equal(1, run:wait())
    assert.matches("typo_spec.lua:2: test.start: unknown option 'flag', did you mean 'flags'", run:output())
  end)
end)
