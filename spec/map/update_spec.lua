-- map:update, and the size of an object within a transaction that writes to it.
-- Tags: sample=3
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local test = require("holt.test")

local function plus_one(count)
  return (count or 0) + 1
end

local function code_of(ok, err)
  assert.is_nil(ok)
  return err.code
end

-- A timer that was set for now is due afterwards, however fast the other tasks are.
local function outlast_a_tick()
  local ends = os.clock() + 0.002
  repeat until os.clock() >= ends
end

local function new_store()
  local entries = {}
  return {
    get = function(key) return entries[key] end,
    set = function(key, value) entries[key] = value end,
    remove = function(key) entries[key] = nil end,
    clear = function() entries = {} end,
    size = function() return #require("holt.util.tables").keys(entries) end,
    keys = function() return require("holt.util.tables").keys(entries) end,
  }
end

local OPEN = {
  ["a map"] = function(node, options) return node:map("m", options) end,
  ["an offline map"] = function(node) return node:map("m", { offline = true }) end,
  ["a remote map"] = function(node, options, store) return node:remote_map("m", { store = store, equal = options.equal }) end,
}

for kind, open in pairs(OPEN) do
  describe("an update of " .. kind, function()
    local node, map
    cluster.guard(before_each, after_each)

    local function start(options)
      node = cluster.start(1)[1]
      map = open(node, options or {}, new_store())
      assert(map:ready())
    end

    local function stored(key)
      return map:get(key, { linearizable = true })
    end

    it("inserts, replaces and removes an entry", function()
      start()
      assert.same({ true, 1 }, { map:update("k", plus_one) })
      assert.same({ true, 2 }, { map:update("k", spy.new(plus_one)) })
      assert.same({ true, false }, { map:update("k", function() return false end) })
      assert.is_false(stored("k"))
      for _ = 1, 2 do
        assert.same({ true }, { map:update("k", function() return nil end) })
        assert.is_nil(stored("k"))
      end
      assert(map:set("k", { 1 }))
      assert(map:update("k", function(list)
        table.insert(list, 2)
        return list
      end))
      assert.same({ 1, 2 }, stored("k"))
    end)

    it("writes nothing if its function fails, and lets the next one pass", function()
      start()
      local refusal = { code = "sold_out", message = "none left" }
      assert(map:set("k", 1))
      assert.equal(refusal, select(2, map:update("k", function() return nil, refusal end)))
      assert.equal(refusal, select(2, pcall(map.update, map, "k", function() error(refusal) end)))
      assert.equal("codec", code_of(map:update("k", function() return print end)))
      assert.is_false(map:update("k", function() end))
      assert.equal("cannot_block", select(2, pcall(map.update, map, "k", function() holt.sleep(1) end)).code)
      assert.equal("cannot_block", select(2, pcall(node.txn, node, function() map:update("k", plus_one) end)).code)
      assert.same({ true, 2 }, { map:update("k", plus_one) })
      map:close()
      assert.equal("closed", code_of(map:update("k", plus_one)))
    end)

    it("raises if its function changes the table and returns nothing", function()
      start()
      assert(map:set("k", { items = { "fig" }, count = 1 }))
      for _, change in ipairs({
        function(cart) table.insert(cart.items, "pear") end,
        function(cart) cart.count = nil end,
        function(cart) cart.count = 0 / 0 end,
        function(cart) cart.total = print end,
        function(cart) cart.items = cart end,
      }) do
        local _, raised = pcall(map.update, map, "k", change)
        assert.matches("update_spec.lua:%d+: .*return the table, or nil and a reason$", raised)
      end
      assert.same({ nil, "full" }, { map:update("k", function(cart)
        cart.count = 2
        return nil, "full"
      end) })
      assert.same({ items = { "fig" }, count = 1 }, stored("k"))
    end)

    it("keeps a table that its function has left as it was", function()
      start()
      assert(map:set("k", { ratio = 0 / 0, a = 1, b = 2, c = { holt.null, {} } }))
      assert.is_false(map:update("k", function(value)
        value.a = nil
        value.extra = true
        value.extra = nil
        value.a = 1
      end))
    end)

    it("raises if its function reads a map directly", function()
      start()
      local _, raised = pcall(map.update, map, "k", function() return node:map("other"):size() end)
      assert.matches("read it before, or use node:txn$", raised)
    end)

    it("refuses an earlier fence", function()
      start()
      assert(map:update("k", plus_one, { fence = 5 }))
      assert.equal("fenced", code_of(map:update("k", plus_one, { fence = 4 })))
      assert.equal(1, stored("k"))
    end)

    it("takes turns with others of its key, also when one is canceled or times out", function()
      start()
      local f, tasks = spy.new(plus_one), {}
      for i = 1, 10 do
        tasks[i] = holt.go(map.update, map, "k", f)
      end
      local late = holt.go(map.update, map, "k", error, { timeout = 0 })
      holt.go(tasks[2].cancel, tasks[2])
      holt.go(outlast_a_tick)
      assert.equal("contended", code_of(select(2, late:join())))
      assert.same({ true, true, 9 }, { tasks[10]:join() })
      assert.spy(f).was.called(9)
    end)

    it("loses nothing among several nodes, whatever `equal` says #slow", function()
      local store, work, seen = new_store(), {}, {}
      for _, one in ipairs(cluster.start(3)) do
        map = open(one, { equal = function() return true end }, store)
        local own = map
        for _ = 1, 10 do
          work[#work + 1] = function()
            for _ = 1, 5 do
              seen[select(2, assert(own:update("k", plus_one)))] = true
            end
          end
        end
      end
      assert(holt.all(work))
      assert.same({ 150, 150 }, { stored("k"), #require("holt.util.tables").keys(seen) })
    end)
  end)
end

describe("an update", function()
  cluster.guard(before_each, after_each)

  it("gives its entry a time to live as set does", function()
    local node = cluster.start(1)[1]
    local plain, sessions = node:map("plain"), node:map("sessions", { ttl = 600 })
    assert(plain:update("k", plus_one, { ttl = 600 }) and sessions:update("k", plus_one))
    assert.is_true(plain:ttl_of("k") > 0 and sessions:ttl_of("k") > 0)
    assert(plain:update("k", plus_one, { ttl = 0 }) and sessions:update("k", plus_one, { ttl = 0 }))
    assert.same({}, { plain:ttl_of("k"), (sessions:ttl_of("k")) })
  end)

  it("leaves the expiry of an existing entry with keep_ttl, and gives a new entry its time to live", function()
    local node = cluster.start(1)[1]
    local map = node:map("m", { ttl = 6000 })
    assert(map:set("short", 1, { ttl = 600 }))
    assert(map:set("lasting", 1, { ttl = 0 }))
    assert.same({ true, 2 }, { map:update("short", plus_one, { keep_ttl = true }) })
    assert.same({ true, 3 }, { map:update("short", plus_one, { keep_ttl = true, ttl = 9000, fence = 1 }) })
    assert.same({ true, 2 }, { map:update("lasting", plus_one, { keep_ttl = true }) })
    assert.same({ true, 1 }, { map:update("new", plus_one, { keep_ttl = true }) })
    assert.same({ short = 3, lasting = 2, new = 1 }, map:get_all { "short", "lasting", "new" })
    assert.is_true(map:ttl_of("short") <= 600)
    assert.is_nil((map:ttl_of("lasting")))
    assert.is_true(map:ttl_of("new") > 600)
    assert(map:update("short", function() return nil end, { keep_ttl = true }))
    assert.is_nil(map:get("short"))
  end)

  it("gets its turn beside a leader that updates the key without a break #slow", function()
    local script = test.write("node.lua", [[
      node = require("holt").node { cluster = { members = 3 } }
      function count() return node:map("m"):update("k", function(count) return (count or 0) + 1 end) end]])
    test.sim("takes turns", { script = script, nodes = require("holt.topology").mesh { "n1", "n2", "n3" }, seeds = 3 }, function(s)
      s:ready()
      local leader = s:eval("n1", "node:leader()")
      s:go(leader, "while true do count() end")
      s:run(0.1)
      assert.same(true, (s:eval(leader == "n1" and "n2" or "n1", "count()")))
    end)
  end)

  it("is part of the history of a simulation with faults #slow", function()
    local script = test.write("node.lua", [[
      local holt = require "holt"
      local map = holt.node { cluster = { members = 3 } }:map("m")
      holt.every(0.2, function() map:update("k", function(count) return (count or 0) + 1 end) end)]])
    local topology = require("holt.topology").mesh { "n1", "n2", "n3" }
    test.sim("counts", { script = script, nodes = topology, seeds = 3, faults = "all" }, function(s)
      s:history("m")
      s:run(20)
    end)
  end)
end)

describe("a transaction that has written", function()
  local node, decoded
  local COUNTING = { name = "counting", canonical = true, encode = tostring, decode = function(text)
    decoded = decoded + 1
    return tonumber(text)
  end }
  cluster.guard(before_each, after_each)
  before_each(function()
    node, decoded = cluster.start(1)[1], 0
  end)

  it("knows the size of a map without decoding its entries", function()
    local map = node:map("m", { codec = COUNTING })
    assert(map:set_all { 1, 2, 3, 4, 5 })
    decoded = 0
    local _, sizes = assert(node:txn(function(t)
      local sizes = {}
      for i, write in ipairs {
        function() t:set(map, 1, 0) end,
        function() t:set(map, "new", 0) end,
        function() t:discard(map, 2) end,
        function() t:discard(map, "absent") end,
        function() t:discard(map, "new") end,
        function() t:set(map, 2, 0) end,
        function() t:clear(map) end,
        function() t:set(map, 3, 0) end,
      } do
        write()
        sizes[i] = t:size(map)
      end
      return sizes
    end))
    assert.same({ 5, 6, 5, 5, 4, 5, 0, 1 }, sizes)
    assert.equal(0, decoded)
  end)

  it("keeps a queue within a bound, and decodes only the item that it pops", function()
    local queue = node:queue("q", { codec = COUNTING })
    assert(queue:push(1, 2, 3, 4, 5))
    decoded = 0
    assert.same({ true, 6, 1, 5 }, { node:txn(function(t)
      t:push(queue, 6)
      return t:size(queue), t:pop(queue), t:size(queue)
    end) })
    assert.equal(1, decoded)
    assert.same({ true, 1 }, { node:txn(function(t)
      t:pop(queue)
      t:clear(queue)
      t:push(queue, 7)
      return t:size(queue)
    end) })
  end)

  it("pops its own pushes before items of a lower priority, at whichever point it pushes", function()
    local EXPECTED = {
      [0] = { "high", "plain", "own", "low", "lower" },
      { "high", "plain", "own", "low", "lower" },
      { "high", "plain", "own", "low", "lower" },
      { "high", "plain", "low", "own", "lower" },
    }
    for pops, expected in pairs(EXPECTED) do
      local queue = node:queue("q" .. pops)
      for item, priority in pairs { high = 1, plain = 0, low = -1, lower = -2 } do
        assert(queue:put(item, { priority = priority }))
      end
      assert.same({ true, expected, 0 }, { node:txn(function(t)
        local items = {}
        for i = 1, 5 do
          if i == pops + 1 then
            t:push(queue, "own")
          end
          items[i] = t:pop(queue)
        end
        return items, t:size(queue)
      end) })
    end
  end)
end)

describe("an update whose function returns nothing", function()
  cluster.guard(before_each, after_each)

  local function update_with(codec, f)
    local map = cluster.start(1)[1]:map("m", { codec = codec })
    assert(map:set("k", { text = "fig" }))
    return map:update("k", f)
  end

  it("takes no new bytes, cycle or closure of a codec for a change", function()
    local count = 0
    local function encode(value)
      count = count + 1
      return count .. " " .. value.text
    end
    local function decode(bytes)
      local value = { text = bytes:match("%a+") }
      value.root = value
      function value.show() return value.text end
      return value
    end
    assert.is_false(update_with({ encode = encode, decode = decode }, function() end))
  end)

  it("takes no field that the codec leaves out for a change", function()
    local codec = { encode = function(value) return value.text end, decode = function(bytes) return { text = bytes } end }
    assert.is_false(update_with(codec, function(value) value.cached = #value.text end))
  end)
end)
