-- A client reads entries by their keys with one question, and falls back to the general reads where its member declines.
-- Tags: asan
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local holt = require("holt")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local WORDS = { "", "\0", "\0\0\0\0", "\xff\xff\xff\xff", "\xff\xff\xff\x7f" }

local function mutated(bytes)
  for _ = 1, math.random(3) do
    local at = math.random(0, #bytes)
    local choices = { string.char(math.random(0, 255)), WORDS[math.random(#WORDS)], bytes:sub(math.random(0, #bytes)) }
    local inserted = choices[math.random(#choices)]
    local removed_count = math.random(2) == 1 and #inserted or math.random(0, 4)
    bytes = bytes:sub(1, at) .. inserted .. bytes:sub(at + removed_count + 1)
  end
  return bytes
end

-- `is_accepted` gets seeded mutations of the sample. It must accept some and reject some.
local function fuzz(sample, runs, is_accepted)
  math.randomseed(seeds.first)
  local inputs = {}
  for i = 1, runs do
    inputs[i] = mutated(sample)
  end
  math.randomseed()
  local outcomes = {}
  for _, input in ipairs(inputs) do
    local ok, outcome = pcall(is_accepted, input)
    if not ok then
      error(("seed %d, input %q: %s"):format(seeds.first, input, outcome))
    end
    outcomes[outcome] = true
  end
  assert.same({ [true] = true, [false] = true }, outcomes)
end

describe("a client that reads by key", function()
  local client_ask = core.client_ask
  local member, client, map, asked, on_reply
  cluster.guard(before_each, after_each)
  before_each(function()
    member = cluster.start(1)[1]
    client = cluster.client("c")
    map = client:map("m")
    assert(map:set_all({ a = 1, b = false, [2] = "", [false] = { 3 }, null = holt.null }))
    asked = {}
    on_reply = nil
    function core.client_ask(node, timeout, question, ...)
      local _, name = assert(core.msgpack_decode(question))
      asked[#asked + 1] = name:match("^reads%.(.*)")
      local reply, err = client_ask(node, timeout, question, ...)
      if on_reply and (name == "reads.get" or name == "reads.see") then
        reply = on_reply(reply) or reply
      end
      return reply, err
    end
  end)
  after_each(function()
    core.client_ask = client_ask
  end)

  local function code_of(result, err)
    assert.is_nil(result)
    return err.code
  end

  it("asks once for keys of all types, also repeated and absent ones, and not at all for none", function()
    assert.same({ a = 1, b = false, [2] = "", [false] = { 3 }, null = holt.null }, map:get_all({ "a", "no", false, "b", "a", 2.0, "null" }))
    assert.same({}, map:get_all({}))
    assert.same({}, client:map("absent"):get_all({ "a" }))
    assert.same({ n = 1, false }, table.pack(map:get("b")))
    assert.same({ n = 1 }, table.pack(map:get("no")))
    assert.same({ "get", "get", "get", "get" }, asked)
  end)

  it("sees its own writes with their revisions, and no expired entry", function()
    for _, size in ipairs({ 1, 100000, 2, 300000, 100000 }) do
      local value = ("x"):rep(size)
      local _, _, revision = assert(map:set("a", value, { with_revision = true }))
      assert.same({ key = "a", value = value, revision = revision }, map:entry("a"))
    end
    assert(map:set("a", 1, { ttl = 0.001 }))
    test.wait_until("the expiry", function() return member:map("m"):get("a") == nil end)
    assert.same({ b = false }, map:get_all({ "a", "b" }))
  end)

  it("runs its own codecs, which may use the node, and returns their errors", function()
    local function reverse(text)
      assert(core.object_encode(map[1], "this overwrites the node's buffer"))
      return text ~= "bad" and text:reverse() or error("refused")
    end
    local own = client:map("own", { key_codec = { reverse, reverse, canonical = true }, value_codec = { reverse, reverse } })
    local long = ("key"):rep(300)
    assert(own:set_all({ ab = "cd", [long] = "ef", unreadable = "dab" }))
    assert.same({ ab = "cd", [long] = "ef" }, own:get_all({ long, long, "ab" }))
    for _, key in ipairs({ "bad", "unreadable" }) do
      assert.equal("codec", code_of(own:get(key, { try = true })))
      assert.equal("codec", code_of(own:get_all({ "ab", key }, { try = true })))
    end
  end)

  it("gets the error of a member for another kind or codec", function()
    local counter, raw = client:map("counter"), client:map("raw")
    assert(member:counter("counter"):add() and member:map("raw", { codec = "raw" }):set("a", "1"))
    assert.equal("wrong_kind", code_of(counter:get("a", { try = true })))
    assert.equal("wrong_kind", code_of(counter:get_all({ "a" }, { try = true })))
    assert.equal("wrong_kind", code_of(counter:size({ try = true })))
    assert.equal("wrong_kind", code_of(client:counter("m"):get({ try = true })))
    assert.equal("wrong_kind", code_of(client:record("m"):get_all({ try = true })))
    assert.equal("option_conflict", code_of(raw:get("a", { try = true })))
    assert.equal("option_conflict", code_of(raw:get_all({ "a" }, { try = true })))
  end)

  it("gets a large result whole", function()
    local keys, all = {}, {}
    for i = 1, 10 do
      keys[i] = i
      all[i] = tostring(i % 10):rep(500000)
      assert(map:set(i, all[i]))
    end
    assert.same(all, map:get_all(keys))
    assert.same({ "get", "all", "all" }, asked)
  end)

  it("uses the general reads for more than 4,096 keys, and after the first read of a transaction", function()
    local keys = {}
    for i = 1, 4096 do
      keys[i] = i
    end
    assert.same({ [2] = "" }, map:get_all(keys))
    keys[4097] = "a"
    assert.same({ [2] = "", a = 1 }, map:get_all(keys))
    assert.same({ true, 1, "" }, { client:txn(function(t) return t:get(map, "a"), t:get(map, 2) end) })
    assert.same({ "get", "all", "all", "see", "all" }, asked)
    assert.same({ true, { [2] = "", a = 1 } }, { client:txn(function(t) return t:get_all(map, keys) end) })
  end)

  it("asks once for each t:get_all, and not again for a key that the transaction has read or written", function()
    assert.same({ true, { a = 1 }, { a = 1, b = false }, { a = 1, c = 3 } }, { client:txn(function(t)
      local first, second = t:get_all(map, { "a", "no" }), t:get_all(map, { "a", "b", "null2" })
      assert(t:get(map, "no") == nil and t:entry(map, "a").revision > 0)
      t:set(map, "c", 3)
      return first, second, t:get_all(map, { "a", "c" })
    end) })
    assert.same({ "see", "all" }, asked)
  end)

  it("runs a transaction again if an entry of its lookup has changed before a later read", function()
    for _, key in ipairs({ "a", "absent" }) do
      local runs = 0
      function on_reply()
        assert(member:map("m"):set_all({ [key] = key, b = key }))
      end
      assert.same({ true, key, key }, { client:txn(function(t)
        runs = runs + 1
        return t:get_all(map, { key })[key], t:get(map, "b")
      end) })
      assert.equal(2, runs)
    end
  end)

  it("asks by a lookup for an update, a counter, a size and the fields of a record", function()
    local counter, record = client:counter("counter"), client:record("record", { codecs = { text = "raw" } })
    assert.same({ 0, {}, 0 }, { counter:get(), record:get_all(), record:size() })
    assert(counter:set(-7) and record:set_all({ text = "bytes", list = { 1 } }))
    assert.same({ -7, { text = "bytes", list = { 1 } }, 2, 5 }, { counter:get(), record:get_all(), record:size(), map:size() })
    assert.same({ true, 2 }, { map:update("a", function(value) return value + 1 end) })
    assert.same({ "see", "see", "see", "see", "see", "see", "see", "see" }, asked)
  end)

  it("tries no lookup while a record is known to be too large for one", function()
    local record, large = client:record("record"), ("x"):rep(20000)
    for _, value in ipairs({ large, large, "small", "small" }) do
      assert(record:set("field", value))
      assert.same({ field = value }, record:get_all())
    end
    assert.same({ "see", "one", "one", "one", "see" }, asked)
  end)

  it("asks again if a move has brought its question to an older member", function()
    function on_reply()
      return core.msgpack_encode(false, "wrong_version", "member 'm' does not know what this client asks")
    end
    assert.equal(1, map:get("a"))
    assert.same({ a = 1 }, map:get_all({ "a" }))
    assert.equal(5, map:size())
    assert.same({ true, { a = 1 } }, { client:txn(function(t) return t:get_all(map, { "a" }) end) })
    assert.same({ "get", "one", "get", "all", "see", "one", "see", "all" }, asked)
  end)

  it("keeps each value with its key if the list changes meanwhile, and fails if the handle is closed meanwhile", function()
    local keys = { "a", "b" }
    function on_reply()
      table.insert(keys, table.remove(keys, 1))
    end
    assert.same({ a = 1, b = false }, map:get_all(keys))
    function on_reply()
      map:close()
    end
    assert.equal("closed", code_of(map:get_all(keys, { try = true })))
  end)

  it("gets an error for each reply that is cut short", function()
    local keys = {}
    local reply = assert(client_ask(client, 30, core.lookup_of_keys(map[1], { "a", "no", false }, keys)))
    for length = 1, #reply - 1 do
      assert.equal("protocol", code_of(core.lookup_values(map[1], reply:sub(1, length), keys)))
    end
  end)

  it("gets values or an error from each mutated reply", function()
    local keys = {}
    local sample = assert(client_ask(client, 30, core.lookup_of_keys(map[1], { false, "no", "a", 2, "null" }, keys)))
    local is_expected = { protocol = true, codec = true }
    fuzz(sample, seeds.sample_of(100000, 3000), function(reply)
      if not core.lookup_is_answered(reply) then
        return false
      end
      local revision, problem = core.lookup_item(map[1], reply)
      if not revision and problem then
        assert(is_expected[problem.code], problem)
      end
      local values, err = core.lookup_values(map[1], reply, keys)
      assert(values or is_expected[err.code], err)
      return values ~= nil
    end)
  end)

  it("gets a reply to each mutated question", function()
    local samples = { core.lookup_of_keys(map[1], { false, "no", "a" }, {}), core.lookup_of_form(map[1], "items", { "\xa1a", "no" }) }
    for _, sample in ipairs(samples) do
      fuzz(sample, seeds.sample_of(10000, 500), function(question)
        return core.lookup_is_answered(assert(client_ask(client, 30, question)))
      end)
    end
    assert.equal(1, map:get("a"))
  end)
end)
