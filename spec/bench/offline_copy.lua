-- The longest turn of the loop, in processor time, at a member and at a client with an offline copy of 1,000,000 entries.
-- Run: busted spec/bench/offline_copy.lua
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 }, request_timeout = 100 }
  prices, longest = node:map("prices", { offline = true }), 0
  local function used_ms()
    local file <close> = assert(io.open("/proc/thread-self/schedstat"))
    return file:read("n") / 1e6
  end
  holt.go(function()
    while true do
      local before = used_ms()
      holt.sleep(0.001)
      longest = math.max(longest, used_ms() - before)
    end
  end)
]]

it("measures a large offline copy", function()
  local office = test.start { name = "office", script = SCRIPT }
  office:eval([[
    for first = 1, 1000000, 2000 do
      local batch = {}
      for i = first, first + 1999 do batch["sku" .. i] = i end
      assert(prices:set_all(batch))
    end
    holt.sleep(2)
    longest = 0]], 200)
  local shop = test.start { name = "shop", script = SCRIPT, listen = false, connect = { office },
    flags = { "--client", "--data", test.folder() .. "/shop" } }
  local function report(what, size)
    shop:eval(("while prices:size() ~= %d do holt.sleep(0.1) end holt.sleep(1)"):format(size), 200)
    local TAKE = "local ms = longest longest = 0 return ms"
    print(("%-24s member %3.0f ms, client %3.0f ms"):format(what, office:eval(TAKE), (shop:eval(TAKE))))
  end
  report("first copy", 1000000)
  office:eval("prices:remove('sku7')")
  report("a change", 999999)
  shop:kill()
  office:eval("prices:remove('sku8') for i = 1, 20 do node:map('busy'):set('x', ('x'):rep(500000 + i)) end holt.sleep(2) longest = 0", 100)
  shop:restart()
  report("boot and comparison", 999998)
  office:eval("prices:clear()")
  report("clear", 0)
end)
