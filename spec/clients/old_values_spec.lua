-- Old values in answers: `with_old = false`, and the answers that the session of an idle node keeps.
local test = require("holt.test")

local SCRIPT = [[node = require("holt").node { request_timeout = 60, cluster = { %s } }]]

local WRITES = [[
  local WITHOUT = { with_old = false }
  local plain = node:map(node.name, {})
  local lean = node:map(node.name, WITHOUT)
  local record = node:record("record of " .. node.name, WITHOUT)
  local lock <close> = assert(node:lock(node.name, { ttl = 600 }))
  assert(plain:set_all { k = 0, a = 0, b = 0 })
  assert(record:set("f", 0))
  local watch <close> = lean:watch { since = plain:entry("k").revision, prefix = "k" }
  local results = {
    { plain:set("k", 1, WITHOUT) },
    { lean:set("k", 2) },
    { lean:set("k", 3, { ttl = 600 }) },
    { lean:set("k", 4, { fence = lock.fence }) },
    { lean:set_all { k = 5 } },
    { plain:remove_all({ "a" }, WITHOUT) },
    { lean:remove("b") },
    { record:set("f", 1) },
    { record:set_all { f = 2 } },
    { record:remove("f") },
  }
  local _, old, revision = lean:set("k", 6, { with_revision = true })
  assert(old == nil and revision == plain:entry("k").revision)
  assert(lean:update("k", function(count) return count + 1 end))
  local olds = {}
  for i = 1, 7 do
    olds[i] = watch().old
  end
  return { results = results, olds = olds,
    others = { { lean:insert("k", 0) }, { lean:update_if("k", 0, 1) }, { lean:remove("b") }, { lean:set("k", 8, { with_old = true }) } } }
]]

local function expect_writes(seen)
  for _, result in ipairs(seen.results) do
    assert.same({ true }, result)
  end
  assert.same({ 0, 1, 2, 3, 4, 5, 6 }, seen.olds)
  assert.same({ { false, 7 }, { false, 7 }, { false }, { true, 7 } }, seen.others)
end

local OVERWRITE = [[
  local page, map = ("x"):rep(70000), node:map("pages")
  assert(map:set("k", page, { with_old = false }))
  assert(%s)
  return map:entry("k").revision
]]
local REVISION = "return select(3, node:map('probe'):set('k', 1, { with_revision = true }))"

describe("in a cluster with a client", function()
  local script = test.write("old_values.lua", SCRIPT:format("members = 3"))
  local given = { script = script, nodes = 3, clients = 1, seeds = 1 }

  test.sim("with_old = false omits old values from results, but not from refusals and watches", given, function(s)
    s:ready()
    expect_writes(s:eval("n1", WRITES))
    expect_writes(s:eval("c1", WRITES))
  end)

  test.sim("an idle node sends one empty write after a large answer, and none after a small one", given, function(s)
    local function idle_entries(name, write)
      local before = s:eval(name, OVERWRITE:format(write))
      s:run(1)
      return s:eval(name, REVISION) - before - 1
    end
    s:ready()
    s:run(20)
    for _, name in ipairs({ "n1", "c1" }) do
      assert.equal(1, idle_entries(name, "map:set('k', page)"))
      for _, lean in ipairs({
        "map:set('k', page, { with_old = false })",
        "map:set_all({ k = page }, { with_old = false })",
        "node:txn(function(t) t:set(map, 'k', page) end)",
      }) do
        assert.equal(0, idle_entries(name, lean), lean)
      end
    end
  end)
end)

describe("a recorded history", function()
  local script = test.write("recorded.lua", SCRIPT:format("members = 1"))

  test.sim("of writes without old values is linearizable", { script = script, nodes = 1, seeds = 1 }, function(s)
    s:history("m")
    s:ready()
    assert.same({ { true }, { true }, { true } }, s:eval("n1", [[
      local map = node:map("m", { with_old = false })
      return { { map:set("k", 1) }, { map:set("k", 2) }, { map:remove("k") } }
    ]]))
  end)
end)
