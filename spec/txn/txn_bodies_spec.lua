-- Bodies of transactions that do something doubtful: they fail without an abort, or use codecs that raise.
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local nodes = require("holt.test")

describe("the body of a transaction", function()
  local log, node, map, warnings = core.log, nil, nil, nil
  local script_name = cluster.is_through_clients and "client" or "member" -- A line is warned of once in a process.
  cluster.guard(before_each, after_each)
  before_each(function()
    node, warnings = cluster.start(1)[1], {}
    map = node:map("m")
    function core.log(_, text)
      warnings[#warnings + 1] = text:match("^" .. script_name .. "%.lua:(%d+: %S+):")
    end
  end)
  after_each(function()
    core.log = log
  end)

  local function run(script, ...)
    return assert(load(script, "@" .. script_name .. ".lua"))(node, ...)
  end

  it("cannot use a closed handle that earlier transactions have used", function()
    local function write(t)
      t:set(map, "k", 1)
    end
    assert(node:txn(write))
    assert(node:txn(write))
    map:close()
    assert.equal("closed", select(2, pcall(node.txn, node, write)).code)
  end)

  it("leaves nothing to the next one when it yields or raises", function()
    for round, body in ipairs { coroutine.yield, error } do
      assert.is_false((pcall(node.txn, node, body)))
      assert(node:txn(function(t) t:set(map, "k", (t:get(map, "k") or 0) + 1) end))
      assert.equal(round, map:get("k"))
    end
  end)

  it("gets a warning if it fails and its worker returns a value", function()
    local queue = node:queue("q")
    assert(queue:push(1, 1, 2, 3, 4, 5))
    local workers = run([[local node, queue = ...
      local ways = {
        function() node:txn(function() return nil, "no" end) return true end,
        function() node:txn(function(t) t:abort("no") end) return true end,
        function(job) node:txn(function(t) t:abort("no") end) job:ack() end,
        function() node:txn(function(t) t:abort("no") end) return node:txn(function() end) end,
        function() return node:txn(function(t) t:set(node:map("m"), "is_done", true) end) end,
      }
      return queue:work({ workers = 1 }, function(way, job) return ways[way](job) end)]], queue)
    nodes.wait_until(function() return map:get("is_done") end)
    workers:close()
    assert.same({ "3: node:txn", "4: node:txn" }, warnings)
  end)

  it("may use a codec that raises, or that writes to the same transaction", function()
    local current
    local function encode(value)
      assert(value ~= "bad")
      for i = 1, 100 do
        current:set(map, i, value:rep(100))
      end
      collectgarbage()
      return value
    end
    local coded = node:map("coded", { codec = { id = 200, encode = encode, decode = tostring } })
    assert(node:txn(function(t)
      current = t
      assert.is_false((pcall(t.set, t, coded, "a", "bad")))
      t:set(coded, "b", "good")
    end))
    assert.same({ 1, "good", 100 }, { coded:size(), coded:get("b"), (map:size()) })
  end)

  it("puts jobs with their key, id and tenant, and nothing for one that is invalid", function()
    local queue = node:queue("q")
    local given = { { id = "a" }, { key = "k" }, { tenant = "t" }, { id = "b", key = "l", tenant = "u" }, { key = "m", priority = 1 } }
    local _, receipts = assert(node:txn(function(t)
      local list = {}
      for i, opts in ipairs(given) do
        list[i] = t:put(queue, i, opts)
      end
      for _, opts in ipairs({ { id = "" }, { key = "a\0b" }, { id = 1 }, { tenant = ("x"):rep(9999) }, { idd = "a" }, { "a" } }) do
        assert.is_false((pcall(t.put, t, queue, 0, opts)))
      end
      return list
    end))
    for _ = 1, #given do
      local job = assert(queue:reserve())
      local opts, receipt = given[job.body], receipts[job.body]
      assert.same({ opts.id or tostring(job.number), opts.key, opts.tenant }, { job.id, job.key, job.tenant })
      assert.same({ id = job.id, number = job.number, is_duplicate = false }, receipt)
      assert(job:ack())
    end
    assert.equal(0, queue:size())
    assert.is_false((queue:put(0, { id = "b" })))
  end)

  it("leaves nothing to the next one, and cannot write into it", function()
    local earlier
    node:txn(function(t)
      earlier = t
      t:expect(map, "a", 1)
      t:set(map, "a", 1)
      t:abort("no")
    end)
    assert(node:txn(function(t)
      t:discard(map, "a")
      assert.is_nil(t:get(map, "a"))
      assert.is_false((pcall(earlier.set, earlier, map, "b", 1)))
    end))
    assert.equal(0, map:size())
  end)
end)
