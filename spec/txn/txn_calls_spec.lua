-- Tags: asan sample=3
local cluster = require("spec.helper.cluster")
local holt = require("holt")

local PATIENCE = require("holt.test.waiting").timeout

-- One member alone holds objects like three do: what is shown here is their meaning.
describe("a shared", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  describe("transaction", function()
    local stock, jobs
    before_each(function()
      stock, jobs = node:map("stock"), node:queue("jobs")
      stock:set_all({ apple = 2, pear = 5 })
    end)

    it("reads and writes several objects at one moment, and sees its own writes", function()
      local before = node:status().cluster.applied
      assert.same(
        { true, 1, 3, "ship" },
        {
          node:txn(function(t)
            t:set(stock, "apple", t:get(stock, "apple") - 1)
            t:insert(stock, "plum", 9)
            t:push(jobs, "ship", "bill")
            assert.same({ false, 5 }, { t:insert(stock, "pear", 1) })
            return t:get(stock, "apple"), t:size(stock), t:pop(jobs)
          end),
        }
      )
      assert.equal(before + 1, node:status().cluster.applied)
      assert.same({ apple = 1, pear = 5, plum = 9 }, stock:get_all({ "apple", "pear", "plum" }))
      assert.equal("bill", jobs:pop())
    end)

    it("runs again when what it read was changed before it was done", function()
      local first = stock:get("apple")
      local runs, seen = 0, {}
      local function body(t)
        runs = runs + 1
        seen[#seen + 1] = t:get(stock, "apple")
        t:set(stock, "apple", seen[#seen] + 1)
      end
      local tasks = {}
      for i = 1, 2 do
        tasks[i] = holt.go(function()
          return node:txn(body)
        end)
      end
      for _, task in ipairs(tasks) do
        assert.is_true(task:join(PATIENCE))
      end
      assert.equal(first + 2, stock:get("apple"))
      -- nothing is applied between the first two runs: both read the same, one of them runs again
      assert.same({ first, first, first + 1 }, seen)
      assert.equal(3, runs)
    end)

    describe("with get_all", function()
      it("gives the stored values and its own writes, and omits absent keys", function()
        assert(stock:set_all({ [2] = "two", no = false, fig = 1 }))
        local keys = { "apple", "pear", "plum", "fig", "absent", "no", 2.0, "apple" }
        assert.same({ true, { apple = 3, plum = 9, fig = 1, no = false, [2] = "two" }, { pear = 1 }, {} }, { node:txn(function(t)
          t:set(stock, "apple", 3)
          t:set(stock, "plum", 9)
          t:discard(stock, "pear")
          local before = t:get_all(stock, keys)
          t:clear(stock)
          t:set(stock, "pear", 1)
          return before, t:get_all(stock, keys), t:get_all(stock, {})
        end) })
      end)

      it("decodes each field of a record by its codec", function()
        local record = node:record("r", { codecs = { text = "raw" } })
        assert(record:set_all({ text = "bytes", list = { 1 } }))
        local _, fields = assert(node:txn(function(t) return t:get_all(record, { "text", "list", "absent" }) end))
        assert.same({ text = "bytes", list = { 1 } }, fields)
      end)

      for key, runs in pairs({ pear = 3, absent = 3, unread = 2, written = 2 }) do
        it(("runs %d bodies for two transactions that both set the key '%s'"):format(runs, key), function()
          local count = 0
          local function transact()
            return node:txn(function(t)
              count = count + 1
              t:set(stock, "written", 1)
              t:get_all(stock, { "apple", "pear", "absent", "written" })
              t:set(stock, key, count + 10)
            end, { timeout = PATIENCE })
          end
          assert(holt.all({ transact, transact }))
          assert.equal(runs, count)
        end)
      end

      it("refuses what is no list of keys, and an object without keys", function()
        for text, arguments in pairs({
          ["expected a list of keys, got string"] = { stock, "apple" },
          ["but got a table with the key apple"] = { stock, { apple = true } },
          ["a key in the list is nil"] = { stock, { "apple", nil, "pear" } },
          ["key 2 is not a number"] = { stock, { "apple", 0 / 0 } },
          ["the key contains the float"] = { stock, { { "hall", 2.0 } } },
          ["expected a map or record, got a queue"] = { jobs, { "apple" } },
        }) do
          local _, err = pcall(node.txn, node, function(t) t:get_all(table.unpack(arguments)) end)
          assert.matches("txn_calls_spec.lua:%d+: t:get_all: .*" .. text, tostring(err))
        end
      end)

      it("fails as t:get does for an object of another kind, a closed handle and a value that cannot be decoded", function()
        local function refuse() error("refused") end
        local other, closed = node:map("other"), node:map("closed")
        local unreadable = node:map("unreadable", { codec = { tostring, refuse } })
        assert(node:counter("other"):add() and unreadable:set("a", 1) and closed:close())
        for code, map in pairs({ wrong_kind = other, closed = closed, codec = unreadable }) do
          assert.equal(code, select(2, pcall(node.txn, node, function(t) t:get(map, "a") end)).code)
          assert.equal(code, select(2, pcall(node.txn, node, function(t) t:get_all(map, { "a" }) end)).code)
        end
      end)
    end)

    it("loses no increment of many that run at once", function()
      local tasks = {}
      for i = 1, 20 do
        tasks[i] = holt.go(function()
          return node:txn(function(t)
            t:set(stock, "n", (t:get(stock, "n") or 0) + 1)
          end, { timeout = PATIENCE })
        end)
      end
      for _, task in ipairs(tasks) do
        assert.is_true(task:join(PATIENCE))
      end
      assert.equal(20, stock:get("n"))
    end)

    it("proposes nothing when the body raises, and refuses calls that must wait", function()
      local before = node:status().cluster.applied
      local ok, err = pcall(node.txn, node, function(t)
        t:set(stock, "apple", 0)
        error("no", 0)
      end)
      assert.is_false(ok)
      assert.equal("no", err)
      ok, err = pcall(node.txn, node, function()
        stock:set("apple", 0)
      end)
      assert.is_false(ok)
      assert.equal("cannot_block", err.code)
      assert.matches("write through t, as in t:set(map, key, value)", err.message, 1, true)
      assert.equal(before, node:status().cluster.applied)
    end)

    it("names the mend for an object's name in place of its handle, and for a dot in place of the colon", function()
      for _, body in ipairs({ function(t) t:set("stock", "fig", 1) end, function(t) t.set(stock, "fig", 1) end }) do
        assert.error_matches(function() node:txn(body) end, "got a string; write t:set(handle, …), with a colon", 1, true)
      end
    end)

    it("sees clears, removals and order in its own draft", function()
      assert.is_true(node:txn(function(t)
        t:clear(stock)
        assert.is_nil(t:get(stock, "apple"))
        assert.equal(0, t:size(stock))
        t:set(stock, "b", 2)
        t:set(stock, "a", 1)
        assert.same({ true, 2 }, { t:remove(stock, "b") })
        assert.same({ false }, { t:remove(stock, "b") })
        local keys = {}
        for key in t:pairs(stock) do
          keys[#keys + 1] = key
        end
        assert.same({ "a" }, keys)
      end))
      assert.same({ a = 1 }, stock:get_all({ "a", "b", "apple" }))
    end)
  end)
end)
