-- A client that keeps running while its cluster is restored from a backup.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 }, request_timeout = 30 }
  prices = node:map("prices")
]]

describe("a client whose cluster is restored from a backup", function()
  local office, shop, data, backup

  before_each(function()
    data, backup = test.folder() .. "/office", test.folder() .. "/backup"
    office = test.start { name = "office", script = SCRIPT, flags = { "--data", data } }
    office:eval("assert(prices:set_all { tea = 1, milk = 1, salt = 1 })")
    shop = test.start { name = "shop", script = SCRIPT, listen = false, connect = { office }, flags = { "--client" } }
  end)

  local function back_up()
    assert.equal(0, office:holt("backup", backup):wait())
  end

  local function restore()
    office:stop()
    local command = test.holt("restore", backup, "--data", data, "--replace")
    assert.equal(0, command:wait(), command:output())
    office:restart()
  end

  it("gets the differences in a watch with resync, and compacted in another", function()
    back_up()
    shop:eval([[
      changes = {}
      local mirror, plain = prices:watch { resync = true }, prices:watch()
      holt.go(function()
        for change in mirror do table.insert(changes, change.type .. " " .. change.key) end
      end)
      holt.go(function()
        failure = select(2, pcall(function() for change in plain do last_key = change.key end end))
      end)
      assert(prices:set("tea", 2) and prices:remove("milk") and prices:set("rice", 1))]])
    shop:wait_for("#changes == 6 and last_key == 'rice'")
    shop:eval("changes = {}")
    restore()
    shop:wait_for("#changes >= 3 and failure")
    assert.same({ "insert milk", "remove rice", "update tea" }, shop:eval("table.sort(changes) return changes"))
    assert.equal("compacted", shop:eval("failure.code"))
  end)

  it("starts its owners again, for the restored keys", function()
    shop:eval([[
      prices:own(function(key, owner)
        local price = prices:get(key)
        owner:serve(function(new)
          if new then
            assert(owner:txn(function(t) t:set(prices, key, new) end))
            price = new
          end
          return price
        end)
      end, { ttl = 600 })
      assert(prices:call("tea"))]])
    back_up()
    shop:eval("assert(prices:call('tea', 2) and prices:remove('milk'))")
    shop:wait_for("node:status().owners[1].keys == 2")
    restore()
    assert.same({ 1, 1 }, { office:eval("assert(prices:call('tea')), assert(prices:call('milk'))") })
  end)
end)
