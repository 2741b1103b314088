-- Tags: asan sample=3
local cluster = require("spec.helper.cluster")
local test = require("holt.test")
local holt = require("holt")

local PATIENCE = require("holt.test.waiting").timeout

-- One member alone holds objects like three do: what is shown here is their meaning.
describe("a shared", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  it("refuses a field set on its handle, which would not be shared, and names the method that shares", function()
    for kind, method in pairs {
      map = "map:set", record = "record:set", queue = "queue:push", counter = "counter:set", emitter = "emitter:publish",
      remote_map = "remote_map:set",
    } do
      local object = node[kind](node, "a " .. kind)
      local _, err = pcall(function() object.fig = 3 end)
      assert.matches("collections_spec%.lua:%d+: " .. kind .. " 'a " .. kind .. "': the field 'fig' .* write " .. method, err)
      object._fig = 4
      function object.size() return 7 end
      function object.double(self) return 2 * self:size() end
      assert.same({ nil, 4, 14 }, { object.fig, object._fig, object:double() })
    end
  end)

  it("refuses to import what export did not give, at the line of the caller", function()
    local function refused(text, object, given)
      local line = debug.getinfo(1, "l").currentline + 1
      local ok, err = pcall(function() object:import(given) end)
      assert.is_false(ok)
      assert.equal(("spec/objects/collections_spec.lua:%d: %s"):format(line, text), tostring(err):gsub("^.*/spec/", "spec/"))
    end
    local map, queue, record, emitter = node:map("i"), node:queue("j"), node:record("k"), node:emitter("l")
    refused("map:import: expected a table, got number", map, 3)
    refused("map:import: the table has no kind; it takes what map:export() gave: { kind = 'map', entries = … }", map, {})
    refused("map:import: the table is the export of an emitter, which is another kind of object", map, { kind = "emitter" })
    refused("map:import: 'entries' must be a list, got nil", map, { kind = "map" })
    refused("map:import: 'entries' must be a list, got number", map, { kind = "map", entries = 3 })
    refused("map:import: 'entries' must be a list, it has the key a", map, { kind = "map", entries = { a = 1 } })
    refused("map:import: entries[1] must be { key, value }", map, { kind = "map", entries = { 3 } })
    refused("map:import: entries[2] must be { key, value }", map, { kind = "map", entries = { { 1, 2 }, {} } })
    refused("queue:import: items[1] is missing", queue, { kind = "queue", items = { nil, 2 } })
    refused("record:import: entries[1] must be { field, value }, the field a string", record, { kind = "record", entries = { { 1, 2 } } })
    refused("emitter:import: 'subscriptions' must be a list, got nil", emitter, { kind = "emitter" })
    refused(
      "emitter:import: subscriptions[1] must be { event = …, node = …, meta = … }",
      emitter,
      { kind = "emitter", subscriptions = { { event = "x" } } }
    )
    assert.equal(0, #node:objects()) -- nothing of all this was done
  end)

  it("says of a handle of another kind that it is not ready, and of a closed node that it has no offices", function()
    assert.is_true(node:map("one"):set("a", 1))
    local _, err = node:queue("one"):ready(PATIENCE)
    assert.equal("wrong_kind", err.code)
    _, err = pcall(node.txn, node, function(t)
      t:get(node:emitter("e"), "a")
    end)
    assert.matches("t:get: expected a map or record, got an emitter", tostring(err))
    local queue, popped = node:queue("waited for"), nil
    local popping = holt.go(function()
      popped = table.pack(queue:pop({ wait = 60 }))
    end)
    test.wait_until("the pop waits", function() return cluster.waiting_pops(queue) == 1 end)
    node:close()
    popping:join(PATIENCE)
    assert.equal("closed", popped and popped[2] and popped[2].code)
    local office, why = node:on_leader(function() end)
    assert.is_nil(office)
    assert.equal("closed", why.code)
  end)

  describe("object", function()
    it("of another kind under one name is refused in words", function()
      node:queue("jobs"):push(1)
      local _, err = node:map("jobs"):set("a", 1)
      assert.equal("wrong_kind", err.code)
      assert.matches("there is a queue of this name", err.message)
      assert.equal("wrong_kind", select(2, node:map("jobs"):get("a", { try = true })).code)
    end)

    it("with other options is refused in words", function()
      node:map("stock"):set("a", 1)
      local other = node:map("stock", { codec = "json" })
      local _, err = other:set("a", 2)
      assert.equal("option_conflict", err.code)
      assert.matches("values msgpack.*values json", err.message)
      assert.equal("option_conflict", select(2, other:get("a", { try = true })).code)
    end)

    it("is one handle for one name and the same options", function()
      assert.equal(node:map("stock"), node:map("stock"))
      local json = node:map("stock", { codec = "json" })
      assert.equal(json, node:map("stock", { codec = "json" }))
      assert.is_true(json ~= node:map("stock", { codec = "raw" }))
      json:close()
      assert.is_true(json ~= node:map("stock", { codec = "json" }))
    end)

    it("lists itself among the objects", function()
      node:map("stock"):set("a", 1)
      local list = node:objects()
      assert.equal("stock", list[1].name)
      assert.equal("map", list[1].kind)
      assert.equal(1, list[1].size)
    end)

    it("refuses what is too large, and nothing is lost", function()
      local map = node:map("stock")
      map:set("a", 1)
      local _, err = map:set("a", ("x"):rep(40 * 1024 * 1024))
      assert.equal("too_large", err.code)
      _, err = map:set(("k"):rep(70000), 1)
      assert.equal("too_large", err.code)
      assert.equal(1, map:get("a"))
    end)
  end)

  it("object's misuse is told at the caller's line", function()
    local map = node:map("stock")
    for what, f in pairs({
      ["the key is nil"] = function()
        map:get(nil)
      end,
      ["the value is nil"] = function()
        map:set("a", nil)
      end,
      ["unknown option 'kodec', did you mean 'codec'"] = function()
        node:map("other", { kodec = "json" })
      end,
      ["a key codec must be canonical"] = function()
        node:map("other", { key_codec = "json" })
      end,
      ["codec 'jsn', which is not known, did you mean 'json'"] = function()
        node:map("other", { codec = "jsn" })
      end,
      ["there is no event 'updated', did you mean 'update'"] = function()
        map:on("updated", print)
      end,
      ["a name is a string of 1 to 255 bytes"] = function()
        node:queue("")
      end,
      ["expected a map or record, got a queue"] = function()
        node:txn(function(t)
          t:get(node:queue("q"), 1)
        end)
      end,
      ["unknown option 'timout', did you mean 'timeout'"] = function()
        map:set("a", 1, { timout = 1 })
      end,
    }) do
      local ok, err = pcall(f)
      assert.is_false(ok)
      assert.matches(what, tostring(err), 1, true)
      assert.matches("collections_spec.lua:", tostring(err), 1, true)
    end
  end)
end)

describe("a node without a cluster", function()
  cluster.guard(before_each, after_each)

  it("says so when it is asked for objects", function()
    local node = cluster.node({ name = "alone" })
    for _, method in ipairs({ "map", "queue", "record", "emitter", "members", "txn", "on_leader" }) do
      local ok, err = pcall(node[method], node, "x")
      assert.is_false(ok)
      assert.matches("in no cluster", err)
    end
  end)

  it("refuses a cluster that says neither how many nor whom to join", function()
    assert.error_matches(function()
      cluster.node({ cluster = { name = "x" } })
    end, "needs members = N")
    assert.error_matches(function()
      cluster.node({ cluster = { name = "x", members = 1, electon_timeout = 1 } })
    end, "did you mean 'election_timeout'")
  end)
end)
