-- Shared maps: between processes, misused, and in bulk.
-- Tags: tsan timers sample=2
local cluster = require("spec.helper.cluster")
local misuse = require("spec.helper.misuse")
local three = require("spec.helper.three")
local virtual = require("spec.helper.virtual")

local start_with, told = three.start_with, three.told

describe("a condition on a value", function()
  it("takes a dict with the keys 1 to n for the list of its values, and the reverse", function()
    local node <close> = require("holt").node { cluster = { members = 1 } }
    assert(node:ready())
    local map, record = node:map("m"), node:record("r")
    local list, dict = { 3, 1 }, require("holt.core").keep_map { 3, 1 }
    for stored, expected in pairs { [list] = dict, [dict] = list } do
      assert(map:set("a", stored))
      assert(record:set("a", stored))
      assert.same({ false, list }, { map:update_if("a", 1, { 3, 2 }) })
      assert.same({ true }, { map:update_if("a", 1, expected) })
      assert.same({ true }, { record:update_all_if({ a = 1 }, { a = expected }) })
      assert(map:set({ cart = stored }, "the same key"))
      assert.equal("the same key", map:get({ cart = expected }))
      assert(map:remove({ cart = expected }))
    end
  end)

  it("takes an empty list of JSON for an empty table, and the reverse", function()
    local holt = require("holt")
    local node <close> = holt.node { cluster = { members = 1 } }
    assert(node:ready())
    local map, record = node:map("m"), node:record("r")
    local plain, listed = { tags = {} }, holt.json.keep_lists(holt.json.decode('{"tags":[]}'))
    for stored, expected in pairs { [plain] = listed, [listed] = plain } do
      assert(map:set_all { a = stored, b = stored })
      assert(record:set_all { a = stored, b = stored, c = stored })
      assert.same({ false, plain }, { map:update_if("a", 1, { other = {} }) })
      assert.same({ true }, { map:update_if("a", 1, expected) })
      assert.same({ true }, { map:remove_if("b", expected) })
      assert.same({ true }, { record:update_if("a", 1, expected) })
      assert.same({ true }, { record:update_all_if({ b = 1 }, { b = expected, c = expected }) })
    end
  end)
end)

describe("a whole float inside a table that is a key", function()
  cluster.guard(before_each, after_each)

  it("is refused by each read and write, at the script's line", function()
    local node = cluster.start(1)[1]
    local seats, key = node:map("seats"), { "hall", { row = 12 / 6 } }
    assert(seats:set({ "hall", { row = 2 } }, "ada"))
    local calls = { get = { key }, entry = { key }, set = { key, 1 }, insert = { key, 1 }, update_if = { key, 1, 2 }, remove = { key },
      update = { key, tostring }, remove_if = { key, 1 }, touch = { key, 1 }, ttl_of = { key }, get_all = { { "a", key } },
      remove_all = { { key } }, set_all = { { [key] = 1 } }, insert_all = { { [key] = 1 } }, call = { key, 1 }, owner = { key } }
    for method, arguments in pairs(calls) do
      local _, err = pcall(function() return (seats[method](seats, table.unpack(arguments))) end)
      assert.matches("maps_spec.lua:%d+: map:" .. method .. ": the key contains the float 2.0", err)
    end
    for method, rest in pairs { get = {}, entry = {}, set = { 1 }, insert = { 1 }, remove = {}, discard = {}, expect = { false } } do
      local _, err = pcall(node.txn, node, function(t) t[method](t, seats, key, table.unpack(rest)) end)
      assert.matches("t:" .. method .. ": the key contains the float 2.0", tostring(err), 1, true)
    end
    assert.equal(1, seats:size())
    for _, other in ipairs { { 2.5 }, { 1e300 }, { "\xca\xcb", 202 } } do
      assert.is_nil(seats:get(other))
      assert(seats:set(other, 1))
    end
  end)

  it("is refused in `initial`", function()
    local seats = cluster.start(1)[1]:map("seats", { initial = { [{ "hall", 2.0 }] = 1 } })
    local _, err = seats:ready()
    assert.equal("codec", err.code)
    assert.matches("the key contains the float 2.0", err.message, 1, true)
    assert.equal(0, seats:size())
  end)

  it("fails as any other key does while the cluster cannot answer", function()
    local node <close> = require("holt").node { cluster = { members = 3 }, listen = "127.0.0.1:0" }
    local seats = node:map("seats", { request_timeout = 0.01 })
    local key = { "hall", 2.0 }
    local TRY = { try = true }
    local calls = { get = { key, TRY }, entry = { key, TRY }, ttl_of = { key, TRY }, get_all = { { key }, TRY }, owner = { key, TRY },
      set = { key, 1 }, insert = { key, 1 }, update_if = { key, 1, 2 }, remove = { key }, update = { key, tostring }, call = { key, 1 },
      remove_if = { key, 1 }, touch = { key, 1 }, remove_all = { { key } }, set_all = { { [key] = 1 } }, insert_all = { { [key] = 1 } } }
    for method, arguments in pairs(calls) do
      local result, err = seats[method](seats, table.unpack(arguments))
      assert.is_nil(result, method)
      assert.is_true(require("holt").errors.is_transient(err), method)
    end
    assert.is_false((pcall(seats.get, seats, key)))
  end)

  it("is usable while that key is stored", function()
    local node, key = cluster.start(1)[1], { "hall", 2.0 }
    assert(node:map("seats"):import({ kind = "map", entries = { { key, 1 } } }))
    assert(node:map("seats"):close())
    local seats = node:map("seats", { initial = { [key] = 9 } })
    assert(seats:ready())
    assert(seats:set(key, 1))
    assert.same({ true, 1 }, { seats:set(key, 2) })
    assert(seats:update(key, function(n) return n + 1 end))
    assert(node:txn(function(t) t:set(seats, key, t:get(seats, key) + 1) end))
    assert.same({ 4 }, { seats:get(key), seats:get({ "hall", 2 }) })
    local export = seats:export()
    assert.same({ true, 4 }, { seats:remove(key) })
    assert.same({}, seats:page({ after = key, limit = 1 }).entries)
    assert.is_false((pcall(seats.set, seats, key, 5)))
    assert(seats:import(export))
    assert.equal(4, seats:get(key))
  end)
end)

describe("three processes", function()
  it("share a map: all of its calls, at any member, told on another", function()
    local n1, n2, n3 = start_with("m = node:map('m', { initial = { first = 1 } })")
    n3:eval("assert(m:ready(600)) listen(m, { 'insert', 'update', 'remove', 'clear', 'close' })")
    assert.same({ true }, { n1:eval("return m:set('a', 1)") })
    assert.same({ true, 1 }, { n2:eval("return m:set('a', 2)") })
    assert.same({ false, 2 }, { n3:eval("return m:insert('a', 9)") })
    assert.same({ true }, { n1:eval("return m:insert('b', false)") })
    assert.same({ false, false }, { n2:eval("return m:insert('b', 1)") }) -- false is there
    assert.same({ false, 2 }, { n1:eval("return m:update_if('a', 3, 1)") })
    assert.same({ true }, { n2:eval("return (m:update_if('a', 3, 2))") })
    assert.same({ false, 3 }, { n3:eval("return m:remove_if('a', 2)") })
    assert.same({ true }, { n1:eval("return (m:remove_if('a', 3))") })
    assert.same({ false }, { n2:eval("return (m:remove('a'))") })
    assert.same({ true, false }, { n3:eval("return m:remove('b')") })
    assert.is_true((n1:eval("return m:set_all { x = 1, y = 2 }")))
    local done, found = n2:eval("return m:insert_all { y = 9, z = 3 }")
    assert.same({ false, { y = 2 } }, { done, found })
    n3:wait_for("m:get('z')") -- it reads its own copy
    assert.same({ x = 1, z = 3 }, n3:eval("return m:get_all { 'x', 'z', 'nothing' }"))
    assert.same({ true, { x = 1 } }, { n1:eval("return m:remove_all { 'x', 'nothing' }") })
    assert.equal(3, n2:eval("return m:size { linearizable = true }")) -- first, y, z
    assert.is_false(n2:eval("return m:is_empty()"))
    assert.same({ "y", "z", "first" }, n2:eval("local l = {} for key in m:keys() do l[#l + 1] = key end return l"))
    assert.same({ 2, 3, 1 }, n2:eval("local l = {} for v in m:values() do l[#l + 1] = v end return l"))
    assert.equal("y2 z3 first1", n1:eval([[
      local l = {}
      for key, value in m:pairs { linearizable = true } do l[#l + 1] = key .. value end
      return table.concat(l, " ")]]))
    local copy = n1:eval("return m:export()")
    assert.equal("map", copy.kind)
    assert.is_true(n2:eval("return m:clear()"))
    assert.is_true(n3:eval("return m:is_empty { linearizable = true }"))
    told(n3, {
      "insert a 1", "update a 1 2", "insert b false", "update a 2 3", "remove a 3", "remove b false", "insert x 1",
      "insert y 2", "insert z 3", "remove x 1", "clear",
    })
    n3:eval("m:close()")
    told(n3, {
      "insert a 1", "update a 1 2", "insert b false", "update a 2 3", "remove a 3", "remove b false", "insert x 1",
      "insert y 2", "insert z 3", "remove x 1", "clear", "close",
    })
    assert.equal("closed", n3:eval("return select(2, m:set('a', 1)).code"))
    assert.equal("closed", n3:eval("return select(2, m:get('a', { try = true })).code"))
  end)

  it("share objects with codecs and equality of their own, export and import, in parts and as a whole", function()
    local n1, n2, n3 = start_with([[
      local turned = { encode = string.reverse, decode = string.reverse, canonical = true }
      own = node:map("own", { key_codec = turned, value_codec = turned })
      json = node:map("json", { codec = "json" })
      people = node:map("people", { equal = function(a, b) return a.id == b.id end })
      parts = node:map("parts", { max_batch_bytes = 1000 })
      rec = node:record("rec", { codecs = { logo = "raw" } })
      box = node:emitter("box", { codecs = { photo = "raw", note = "json" } })
      m, q, r = node:map("m"), node:queue("q"), node:record("r")
      heard = {}
      function hear(...) heard[#heard + 1] = table.concat({ ... }, " ") end
    ]])
    assert.is_true(n1:eval("return own:set('key', 'value')"))
    assert.equal("value", n2:eval("return own:get('key', { linearizable = true })"))
    assert.same({ false, "value" }, { n3:eval("return own:update_if('key', 'new', 'other')") })
    assert.is_true(n1:eval("return json:set('a', { 1, 2 })"))
    assert.same({ true }, { n2:eval("return (json:update_if('a', { 3 }, { 1, 2 }))") })
    assert.same({ 3 }, n3:eval("return json:get('a', { linearizable = true })"))
    assert.is_true(n1:eval("return people:set('ada', { id = 1, name = 'Ada' })"))
    assert.is_true((n2:eval("return people:update_if('ada', { id = 2, name = 'Ada L.' }, { id = 1 })")))
    assert.is_false((n3:eval("return people:remove_if('ada', { id = 1 })")))
    assert.equal(50, n1:eval([[
      local before, all = node:status().cluster.applied, {}
      for i = 1, 50 do all["k" .. i] = ("x"):rep(600) end
      assert(parts:set_all(all))
      steps = node:status().cluster.applied - before
      return parts:size()]]))
    assert.is_true(n1:eval("return steps") > 20)
    assert.equal(50, n2:eval("return parts:size { linearizable = true }"))
    assert.is_true(n1:eval("return rec:set('logo', '\\0\\255') and rec:set('name', 'holt')"))
    assert.equal(2, n3:eval("return #rec:get('logo', { linearizable = true })"))
    assert.equal("holt", n3:eval("return rec:get('name')"))
    assert.is_true(n2:eval("return box:subscribe('photo', hear) and box:subscribe('note', hear)"))
    n1:eval("assert(node:barrier(600))")
    assert.same({ { "n2" }, {} }, { n1:eval("local a, b = box:publish('photo', 'raw bytes') return a, b") })
    assert.same({ { "n2" }, {} }, { n1:eval("local a, b = box:publish('note', 'text', 1) return a, b") })
    assert.same({ "raw bytes", "text 1" }, n2:eval("return heard"))

    n1:eval("m:set_all { a = 1, b = false } q:push('x', 'y') r:set_all { f = 1, g = 'two' }")
    n2:eval("assert(node:barrier(600)) copies = { m:export(), q:export(), r:export() } assert(m:clear() and q:clear() and r:clear())")
    n3:eval("assert(node:barrier(600)) listen(m, { 'insert' }) listen(q, { 'add' }) listen(r, { 'insert' })")
    assert.is_true(n2:eval("return m:import(copies[1]) and q:import(copies[2])"))
    assert.is_true(n2:eval("return r:import(copies[3], { events = true })"))
    assert.same({ a = 1, b = false }, n3:eval("return m:get_all({ 'a', 'b' }, { linearizable = true })"))
    assert.same({ "x", "y" }, n3:eval("local l = {} for _, item in q:pairs() do l[#l + 1] = item end return l"))
    assert.same({ f = 1, g = "two" }, n3:eval("return r:get_all()"))
    n3:wait_for("#told == 2") -- of the record alone: the others came silently
    assert.same({ "insert f 1", "insert g two" }, n3:eval("table.sort(told) return told"))
  end)
end)

describe("odd use of maps", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  it("bulk writes of which one cannot be encoded do nothing", function()
    local map = node:map("bulk", { max_batch_bytes = 100 })
    local many = {}
    for i = 10, 40 do
      many["k" .. i] = ("v"):rep(20)
    end
    many.zz = print
    for _, method in ipairs({ "set_all", "insert_all" }) do
      local ok, err = map[method](map, many)
      assert.is_nil(ok)
      assert.equal("codec", err.code)
      assert.equal(0, map:size())
    end
  end)

  it("bulk writes that fail half way say how many were done", function()
    local map = node:map("half", { max_batch_bytes = 100 })
    local many = { zz = ("v"):rep(5 << 20) }
    for i = 1, 30 do
      many[("k%02d"):format(i)] = ("v"):rep(20)
    end
    local ok, err = map:set_all(many)
    assert.is_nil(ok)
    assert.equal("too_large", err.code)
    assert.equal(30, err.done)
    assert.matches("30 of 31 were done before, and stay", err.message)
    assert.equal(30, map:size())
  end)

  it("lists of keys that are none are misuse", function()
    local map = node:map("lists")
    for _, method in ipairs({ "get_all", "remove_all" }) do
      assert.matches("expected a list of keys", misuse(map[method], map, { apple = 1 }))
      assert.matches("a key in the list is nil", misuse(map[method], map, { nil, "b" }))
      assert.matches("key 2 is not a number", misuse(map[method], map, { 1, 0 / 0 }))
      assert.is_table((select(-1, map[method](map, table.pack("a", "b")))))
      assert.matches("expected a list of keys, got string", misuse(map[method], map, "apple"))
    end
  end)

  it("asked for again and again with equal options are one handle", function()
    local first = node:map("same", { initial = { a = 1, list = { 1, 2 } }, request_timeout = 3 })
    assert.equal(first, node:map("same", { initial = { a = 1, list = { 1, 2 } }, request_timeout = 3 }))
    assert.equal(first, node:map("same"))
    assert.equal(node:record("r", { codecs = { logo = "raw" } }), node:record("r", { codecs = { logo = "raw" } }))
    assert.not_equal(first, node:map("same", { initial = { a = 1, list = { 1, 3 } }, request_timeout = 3 }))
  end)

  it("whose values cannot be decoded are not exported, with an error", function()
    local map = node:map("sealed", {
      codec = {
        encode = tostring,
        decode = function()
          error("lost the key")
        end,
      },
    })
    assert(map:set("a", 1))
    local copy, err = map:export({ try = true })
    assert.is_nil(copy)
    assert.equal("codec", err.code)
  end)

  it("a dot in place of a colon is told", function()
    local map = node:map("dots")
    assert.matches("call it with a colon", misuse(map.get, "apple"))
    assert.matches("call it with a colon", misuse(map.set, "apple", 1))
  end)

  it("a method that is misused is named, not one that it calls", function()
    local classes = { require("holt.cluster").methods, getmetatable(node:emitter("e").subscriptions) }
    for _, kind in ipairs({ "map", "queue", "record", "emitter" }) do
      classes[#classes + 1] = getmetatable(node[kind](node, "named " .. kind))
    end
    for _, class in ipairs(classes) do
      for name, method in pairs(class) do
        if type(method) == "function" and name:sub(1, 2) ~= "__" then
          assert.matches(name .. " is a method: call it with a colon", misuse(method), 1, true)
          assert.matches(name .. " is a method: call it with a colon", misuse(method, "x"), 1, true)
        end
      end
    end
    for _, kind in ipairs({ "map", "queue", "record" }) do
      local object = node[kind](node, "named " .. kind)
      assert.matches(kind .. ":pairs: unknown option 'many'", misuse(object.pairs, object, { many = 1 }), 1, true)
    end
    assert.matches("node:join: address 1 must be a string", misuse(node.join, node, { 7001 }), 1, true)
  end)

  it("ready takes a number of seconds", function()
    local map = node:map("m")
    for _, wrong in ipairs({ -1, "soon", 0 / 0 }) do
      assert.matches("the timeout must be a number of seconds", misuse(map.ready, map, wrong))
    end
  end)
end)

describe("odd use of errors", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  it("joins them with texts on either side", function()
    local _, err = node:map("m"):set("k", print)
    assert.equal("set: " .. tostring(err), "set: " .. err)
    assert.equal(tostring(err) .. "!", err .. "!")
    assert.equal(tostring(err) .. tostring(err), err .. err)
  end)
end)

describe("a bulk write whose cluster is away in the middle of it", function()
  it("is `unknown`, says what was done before, and its outcome goes on to the end", function()
    virtual(3, function(s, first, second, third)
      s:go(first, [[
        map = node:map("m", { max_batch_bytes = 1 }) -- an entry a step
        local many = {}
        for i = 1, 500 do many[i] = i end
        result = table.pack(map:set_all(many, { timeout = 10 }))]])
      s:wait_until("the first steps", function() return s:eval(first, "map and map:size() > 100") end)
      s:pause(second)
      s:pause(third)
      s:run(11)
      local code, done, size = s:eval(first, "result[2].code, result[2].done, map:size { stale = true }")
      assert.equal("unknown", code)
      assert.is_true(done >= 100 and done < 500, done)
      assert.equal(size, done)
      s:resume(second)
      s:resume(third)
      s:go(first, "outcome = result[2]:outcome(600)")
      s:wait_until("the outcome", function() return s:eval(first, "outcome") end, 600)
      assert.same({ true, 500 }, { s:eval(first, "outcome, map:size()") })
    end)
  end)
end)
