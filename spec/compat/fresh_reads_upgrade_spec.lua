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

describe("a client of this release at a member of the last", function()
  releases.previous("reads, updates and runs transactions without a lookup that the member does not know", function(OLD, NEW)
    test.executable = OLD
    local old = test.run(test.write("old.lua", 'node = require("holt").node { cluster = { members = 1 } }'), { name = "old" })
    test.executable = NEW
    local client = test.run(test.write("client.lua", [[
      local core = require("holt.core")
      local client_ask = core.client_ask
      asked = {}
      function core.client_ask(own, timeout, question, ...)
        asked[select(2, core.msgpack_decode(question))] = true
        return client_ask(own, timeout, question, ...)
      end
      node = require("holt").node { cluster = { client = true } }
      map, counter, record = node:map("map"), node:counter("counter"), node:record("record")
    ]]), { name = "client", connect = { old } })
    client:eval("assert(node:ready(30) and map:set_all({ a = 1, b = 2 }) and counter:add(7) and record:set('field', 3))", 60)
    assert.same({ true, 5 }, { client:eval("return map:update('b', function(value) return value + 3 end)") })
    assert.same({ 1, 2, 7, { field = 3 } }, { client:eval("return map:get('a'), map:size(), counter:get(), record:get_all()") })
    assert.same({ true, { a = 1, b = 5 } }, { client:eval("return node:txn(function(t) return t:get_all(map, { 'a', 'b', 'c' }) end)") })
    assert.same({ true }, { client:eval("return asked['reads.all'], asked['reads.see']") })
  end)
end)
