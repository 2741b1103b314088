-- One node has a slow handler, a leak and hung handlers among harmless ones. One command finds each.
local test = require("holt.test")

local CACHE = [[
local seen = {}
return function(id) seen[id] = ("x"):rep(10 * 1024) .. id end
]]
local SHOP = [[
local holt, remember = require("holt"), dofile(%q)
node = holt.node {}
node:on("price", function()
  local done = os.clock() + 0.01
  repeat until os.clock() >= done
  priced = (priced or 0) + 1
end)
node:serve("ship", function()
  holt.sleep(3600)
end)
node:on("visit", function(id) remember(id) visited = id end)
for i = 1, 20 do node:on("other" .. i, function() end) end
]]

describe("planted problems", function()
  after_each(test.stop_all)

  it("are each found with one command, by file and line or variable", function()
    local shop = test.start({ name = "shop", script = SHOP:format(test.write("cache.lua", CACHE)) })
    local till = test.start({ name = "till", connect = { shop } })
    till:eval([[
      assert(node:ready(60))
      node:flush()
      for id = 1, 22 do holt.go(node.call, node, "ship", id, { timeout = 600 }) end
      node:flush()
      for id = 1, 2048 do node:emit("visit", id) node:emit("other" .. id % 20 + 1) end
      for _ = 1, 200 do node:emit("price") end]])
    shop:wait_for("priced == 200 and visited == 2048", { timeout = 120 })
    local function holt(verb, ...)
      local program = test.holt(verb, "--control", shop.control, "--timeout=60", ...)
      assert.equal(0, program:wait(), program:output("stderr"))
      return program:output("stdout")
    end
    assert.matches("^KIND[^\n]*\nevent +price +%S*shop%.lua:3 +200 ", holt("top"))
    assert.matches("PATH\n +20%.%d MiB +%S*cache%.lua: upvalue seen", holt("profile", "--memory"))
    assert.matches("^22 tasks[^\n]*ship[^\n]*\n[^\n]*\n +at %S*shop%.lua:9", holt("tasks"))
  end)
end)
