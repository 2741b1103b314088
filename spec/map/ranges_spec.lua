-- Loops over a part of a map: prefix, after, limit.
-- Tags: sample=2
local carry = require("spec.helper.carry")
local cluster = require("spec.helper.cluster")
local test = require("holt.test")

local function keys_of(map, opts)
  local list = {}
  for key in map:keys(opts) do
    list[#list + 1] = key
  end
  return list
end

local function paged(map, limit, prefix)
  local list = {}
  repeat
    local page = keys_of(map, { prefix = prefix, after = list[#list], limit = limit })
    assert.is_true(#page <= limit)
    table.move(page, 1, #page, #list + 1, list)
  until #page == 0
  return list
end

local function fill(map, keys)
  local all = {}
  for i, key in ipairs(keys) do
    all[key] = i
  end
  assert(map:set_all(all))
  return map
end

-- Of each length class of MessagePack, as text and as bytes that are no UTF-8.
local function random_text()
  local letters = { ("a"):rep(({ 0, 0, 0, 29, 253, 510 })[math.random(6)]) }
  for i = 2, math.random(1, 5) do
    letters[i] = ({ "a", "b", "\0", "\255" })[math.random(4)]
  end
  return table.concat(letters)
end

describe("a range of a map", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  it("has integers by value, then strings by bytes, then other keys; a loop without options keeps the order of the encoding", function()
    local keys = { math.mininteger, -70000, -300, -100, -32, -1, 0, 127, 128, 256, 70000, math.maxinteger, "", "aa", "b", false, true, 1.5 }
    local map = fill(node:map("m"), keys)
    assert.same(keys, keys_of(map, { limit = 100 }))
    assert.same(keys, paged(map, 1))
    assert.same({ 127, 128 }, keys_of(map, { after = 5.0, limit = 2 }))
    assert.same({ "", "aa", "b" }, keys_of(map, { prefix = "" }))
    assert.same({}, keys_of(map, { limit = 0 }))
    assert.same({ "b", "aa" }, keys_of(fill(node:map("plain"), { "aa", "b" }), { linearizable = true }))
  end)

  for _, codec in ipairs({ "msgpack", "raw" }) do
    it("agrees with a sorted list for random prefixes and starts, with the key codec " .. codec, function()
      math.randomseed(17)
      local keys, seen = {}, {}
      for _ = 1, 1500 do
        local key = random_text()
        keys[#keys + 1], seen[key] = not seen[key] and key or nil, true
      end
      local map = fill(node:map("m", { key_codec = codec }), keys)
      table.sort(keys)
      assert.same(keys, paged(map, 7))
      for _ = 1, 300 do
        local prefix, after, wanted = random_text(), math.random(2) == 1 and random_text() or nil, {}
        for _, key in ipairs(keys) do
          wanted[#wanted + 1] = key:sub(1, #prefix) == prefix and (not after or key > after) and key or nil
        end
        assert.equal(table.concat(wanted, ","), table.concat(keys_of(map, { prefix = prefix, after = after }), ","))
      end
    end)
  end

  it("is of one moment, and goes on after a key that was removed", function()
    local map, values = fill(node:map("m"), { "a/1", "a/10", "a/2", "b/1" }), {}
    for value in map:values({ prefix = "a/" }) do
      values[#values + 1] = value
      map:remove("a/10")
    end
    assert.same({ 1, 2, 3 }, values)
    assert.same({ "a/2" }, keys_of(map, { prefix = "a/", after = "a/10" }))
  end)

  it("decodes only its own entries, also as the first read of a watch", function()
    local decoded, keys = 0, {}
    for i = 1, 2000 do
      keys[i] = ("customer%d/%d"):format(i // 10, i % 10)
    end
    local map = fill(node:map("m", { codec = { encode = tostring, decode = function(bytes)
      decoded = decoded + 1
      return bytes
    end } }), keys)
    assert.equal(10, #keys_of(map, { prefix = "customer77/" }))
    assert.equal(10, decoded)
    local watch <close> = map:watch({ prefix = "customer77/", resync = true, timeout = 0 })
    assert.equal("customer77/0", watch().key)
    assert.is_true(decoded <= 30, decoded)
  end)

  it("pages by the encoded bytes with a key codec of the script, which has no prefixes", function()
    local map = node:map("m", { key_codec = { encode = string.reverse, decode = string.reverse, canonical = true } })
    assert.same({ "ba", "ab", "ac" }, paged(fill(map, { "ab", "ac", "ba" }), 2))
    assert.error_matches(function() map:pairs({ prefix = "a" }) end, "map:pairs: option 'prefix' needs the key codec")
    local watch <close> = map:watch({ prefix = "b", resync = true, timeout = 0 })
    assert.same({ "ba" }, { watch().key, watch() })
  end)

  it("is refused in words where the options are wrong, and by records", function()
    local map = node:map("m", { key_codec = "raw" })
    assert.error_matches(function() map:pairs({ limit = -1 }) end, "map:pairs: option 'limit'")
    assert.error_matches(function() map:keys({ after = 0 / 0 }) end, "option 'after' is not a number")
    assert.equal("codec", select(2, pcall(map.pairs, map, { after = 7 })).code)
    assert.error_matches(function() node:record("r"):pairs({ prefix = "a" }) end, "unknown option 'prefix'")
    assert.error_matches(function()
      assert(node:txn(function(t) t:pairs(map, { limit = -1 }) end))
    end, "t:pairs: option 'limit'")
  end)

  it("works in a transaction, with the keys that it has written", function()
    local map, record, queue = fill(node:map("m"), { "b", "a/2", "a/10", 300, -1, true }), node:record("r"), node:queue("q")
    assert(record:set("ab", 1) and record:set("b", 1) and queue:push("x", "y"))
    assert(node:txn(function(t)
      local function keys(object, range)
        local list = {}
        for key in t:pairs(object, range) do
          list[#list + 1] = key
        end
        return list
      end
      t:set(map, "a/1", 1)
      t:remove(map, "b")
      assert.same({ -1, 300, "a/1", "a/10", "a/2", true }, keys(map, { limit = 10 }))
      assert.same({ "a/10", "a/2" }, keys(map, { prefix = "a/", after = "a/1" }))
      assert.same({ 300, "a/1" }, keys(map, { after = 0, limit = 2 }))
      assert.same({ "ab" }, keys(record, { prefix = "a" }))
      assert.same({ 1, 2 }, keys(queue))
      assert.error_matches(function() keys(queue, { limit = 1 }) end, "takes no 'prefix', 'after' or 'limit'")
      assert.equal(6, #keys(map))
    end))
  end)
end)

describe("holt keys", function()
  it("prints a range of a map", function()
    local a = carry.start("a")
    a:eval("assert(node:map('m'):set_all { ['a/1'] = 1, ['a/10'] = 1, ['a/2'] = 1, b = 1, [7] = 1, [8] = 1 }) node:record('r'):set('f', 1)")
    assert.same({ 0, "a/10\na/2", "" }, { carry.on(a, "keys", "m", "--prefix", "a/", "--after", "a/1") })
    assert.same({ 0, "8\na/1", "" }, { carry.on(a, "keys", "m", "--after", "7", "--json-key", "--limit", "2") })
    a:eval("assert(node:map('numbers'):set_all { 'a', 'b', 'c' })")
    assert.same({ 0, "", "holt: 'numbers' has no key after the text '2'; for a key of another type, give --json-key" },
      { carry.on(a, "keys", "numbers", "--after", "2") })
    assert.equal(2, (carry.on(a, "keys", "m", "--limit", "some")))
    assert.equal(2, (carry.on(a, "keys", "--prefix", "a")))
    assert.matches("record", (select(3, carry.on(a, "keys", "r", "--prefix", "a"))))
  end)
end)

describe("`after` behind a first page without a range", function()
  local SCRIPT = [[
    holt = require("holt")
    node = holt.node { cluster = { members = 1 } }
    map = node:map("m")
    function leave(opts)
      for _ in map:keys(opts) do break end
    end
    function in_task(f)
      return select(2, assert(holt.go(pcall, f):join()))
    end
    function page_twice(limit)
      local last
      for _ = 1, 2 do
        for key in map:keys { after = last, limit = limit } do last = key break end
      end
    end
  ]]
  local REFUSAL = "pages would skip or repeat keys.*give 'limit' to each page"

  local function scenario(title, f)
    test.sim(title, { script = test.write("pages.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("n1", "assert(map:set_all { b = 1, aa = 2 })")
      s:run(1)
      for _, name in ipairs({ "n1", "c1" }) do
        f(function(code)
          return (select(2, s:eval(name, ("return pcall(function() %s end)"):format(code))))
        end, function() return s:output(name) end)
      end
    end)
  end

  scenario("raises if the same task has left that loop", function(error_of, output)
    for _, second in ipairs({ "keys { after = 'b' }", "pairs { after = 'b', limit = 5 }", "page { after = 'b' }" }) do
      assert.is_nil(error_of("for _ in map:keys() do end map:" .. second))
      assert.is_nil(error_of(("for _ in map:keys() do map:%s end"):format(second)))
      assert.matches(REFUSAL, error_of("leave() map:" .. second))
      assert.matches(REFUSAL, error_of("leave() in_task(function() map:page { limit = 1 } end) map:" .. second))
    end
    assert.is_nil(error_of("page_twice(10)"))
    assert.matches("pages.lua:13: map:keys: " .. REFUSAL, error_of("page_twice()"))
    assert.equal("", output())
  end)

  scenario("raises in a transaction", function(error_of)
    local FIRST = "node:txn(function(t) for _ in t:pairs(map, { limit = %s }) do break end end)"
    local SECOND = " node:txn(function(t) t:pairs(map, { after = 'b' }) end)"
    assert.matches("t:pairs: " .. REFUSAL, error_of(FIRST:format("nil") .. SECOND))
    assert.is_nil(error_of(FIRST:format("1") .. SECOND))
  end)

  scenario("raises in another task if the loop had `after = nil`, and never for that task's right page", function(error_of, output)
    assert.matches(REFUSAL, error_of("in_task(function() leave { after = nil } end) map:keys { after = 'b' }"))
    assert.is_nil(error_of("for _ in map:keys {} do assert(in_task(function() map:keys { after = 'b' } end)) end"))
    assert.is_nil(error_of("map:keys { after = 'aa' } in_task(function() leave {} end) map:keys { after = 'b' }"))
    assert.equal("", output())
    assert.is_nil(error_of("in_task(function() leave {} end) map:keys { after = 'b', limit = 5 }"))
    assert.is_nil(error_of("in_task(leave) assert(in_task(function() map:keys { after = 'b' } end))"))
    assert.matches(REFUSAL, output())
  end)
end)
