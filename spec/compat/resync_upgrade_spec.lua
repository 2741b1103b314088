-- The request for `resync` at a subscriber of the last release.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { cluster = { members = 1 }, request_timeout = 30 }
  news, heard = node:emitter("news"), {}
  if node.name == "old" then
    assert(news:subscribe("sold", function(item) table.insert(heard, item) end))
  end
  is_up = true
]]

describe("a subscriber of the last release that has not confirmed an event", function()
  releases.previous("answers the request for resync, and calls no subscriber for it", function(OLD, NEW)
    local script = test.write("node.lua", SCRIPT)
    local new = test.run(script, { name = "new" })
    test.executable = OLD
    local old = test.run(script, { name = "old", client = true, connect = new })
    test.executable = NEW
    new:wait_for("is_up and news:has_subscribers('sold')")
    old:pause()
    assert.same({ "old" }, (new:eval("select(2, node:emitter('news', { request_timeout = 0.2 }):publish('sold', 'tea'))")))
    assert.equal("news", (new:eval("next(node._resync_debts)")))
    old:resume()
    new:wait_for("next(node._resync_debts) == nil")
    assert.same({ "old" }, (new:eval("news:publish('sold', 'rice')")))
    assert.is_true(old:eval("heard[#heard] == 'rice' and (#heard == 1 or (#heard == 2 and heard[1] == 'tea'))"))
  end)
end)
