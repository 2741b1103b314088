-- Revisions on links, beside nodes of the last release, which would refuse their frame.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local MEMBER = [[
  node = require("holt").node { cluster = { members = 3 } }
  orders = node:map("orders")
  node:serve("look." .. node.name, function(key) return orders:get(key) or false end)
  node:on("stored", function(key) last = key end)
  breaks = 0
  node.events:on("peer_disconnected", function() breaks = breaks + 1 end)
]]

describe("members of this release beside one of the last", function()
  releases.previous("keep their links to it, and see each other's announced writes", function(OLD, NEW)
    local script = test.write("member.lua", MEMBER)
    test.executable = OLD
    local old = test.run(script, { name = "old" })
    test.executable = NEW
    local a = test.run(script, { name = "a", connect = { old } })
    local b = test.run(script, { name = "b", connect = { old, a } })
    test.group({ old, a, b }):eval("assert(node:ready(30)) breaks = 0")
    assert.equal(100, a:eval([[
      local found = 0
      for key = 1, 100 do
        assert(orders:set(key, true))
        node:emit("stored", key)
        assert(node:call("look.old", key, { wait = 5 }) ~= nil)
        found = found + (node:call("look.b", key, { wait = 5 }) and 1 or 0)
      end
      return found]], 60))
    old:wait_for("last == 100")
    assert.is_true(old:eval("assert(orders:set('old', true)) return node:call('look.a', 1, { wait = 5 })"))
    assert.equal(0, old:eval("breaks"))
  end)
end)
