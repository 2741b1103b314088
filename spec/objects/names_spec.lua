-- The names of shared objects, of their events and of their fields.
-- Tags: tsan
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local misuse = require("spec.helper.misuse")
local three = require("spec.helper.three")

local start = three.start

describe("three processes", function()
  it("refuse one name for two kinds, and other options, wherever they are tried", function()
    local n1, n2, n3 = start()
    assert.is_true(n1:eval("return node:map('thing'):set('a', 1)"))
    assert.same({ "wrong_kind", true }, { n2:eval([[
      local ok, err = node:queue('thing'):push(1)
      return err.code, tostring(err):find("there is a map of this name", 1, true) ~= nil]]) })
    n3:eval("other = node:map('thing', { codec = 'json' })")
    assert.same({
      "option_conflict",
      "map 'thing' was made with other options (keys msgpack, values msgpack) than here (keys msgpack, values json); "
        .. "give the same ones on every node, or another name",
    }, { n3:eval("local _, err = other:set('a', 2) return err.code, err.message") })
    n3:eval("other:close()")
    assert.equal(1, n3:eval("return node:map('thing'):get('a', { linearizable = true })")) -- nothing was lost
  end)
end)

describe("odd use of names", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  it("an event or a field of 70,000 bytes is refused, and the node lives on", function()
    local long = ("x"):rep(70000)
    local alerts, conf = node:emitter("e"), node:record("r")
    local function too_large(ok, err)
      assert.is_nil(ok)
      assert.equal("too_large", err.code)
      assert.matches("at most 65535", err.message)
    end
    too_large(alerts:subscribe(long, print))
    too_large(conf:update_all_if({ [long] = 1 }, { a = 1 }))
    too_large(conf:update_all_if({ a = 1 }, { [long] = 1 }))
    too_large(alerts:import({ kind = "emitter", subscriptions = { { event = long, node = "n1" } } }))
    assert.is_true(conf:set("a", 1))
  end)

  it("a name with a zero byte, or an empty one of a cluster, is misuse", function()
    assert.matches("zero byte", misuse(holt.node, { name = "a\0b", transport = "memory" }))
    assert.matches("empty text", misuse(holt.node, { name = "", transport = "memory" }))
    assert.matches("1 to 64 bytes", misuse(holt.node, { transport = "memory", cluster = { name = "", members = 1 } }))
  end)
end)
