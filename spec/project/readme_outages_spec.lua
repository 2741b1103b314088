-- The shop of the README under steady orders, while one of its hosts is absent or the others are late.
local files = require("spec.helper.files")
local test = require("holt.test")

local SHOP = files.read("README.md"):match("```lua\n(%-%- shop%.lua.-)```")
local TILL = [[
  node = require("holt").node {}
  function order(id)
    repeat until node:call("order", { id = id, item = "apple" }, { timeout = 2, wait = 2 })
  end
]]
local HOSTS = { "n1", "n2", "n3" }

local PERIOD = 0.2 -- Seconds between two orders.
local GRACE = 5 -- Orders of the first seconds after a fault may be late.
local RECEIPT_WITHIN = 1
local OUTAGE = 15
local LATENESS = 130

local FAULTS = {
  { name = "a stop", begin = "stop", finish = "restart" },
  { name = "a kill", begin = "crash", finish = "restart" },
  { name = "a freeze", begin = "pause", finish = "resume" },
}

local function simulate(f)
  local nodes = {}
  for index, name in ipairs(HOSTS) do
    nodes[index] = { name = name, connect = { table.unpack(HOSTS, 1, index - 1) } }
  end
  table.insert(nodes, { name = "till", script = test.write("till.lua", TILL), connect = HOSTS })
  test.sim("the shop", { script = test.write("shop.lua", SHOP), nodes = nodes, seeds = 10 }, f)
end

-- Returns the number of informed nodes that the receipt of this order states, or nil without a receipt.
local function receipt_of(s, id)
  for _, name in ipairs(HOSTS) do
    local informed_count = s:output(name):match("receipt for order " .. id .. ": (%d) nodes know")
    if informed_count then
      return tonumber(informed_count)
    end
  end
end

-- Returns `sell(seconds, informed_min)`. With `informed_min`, each order must get a receipt in time, which so many nodes know of.
local function open_till(s)
  local order_count = 0
  return function(seconds, informed_min)
    for _ = 1, seconds / PERIOD do
      order_count = order_count + 1
      local id = order_count
      s:go("till", "order(...)", id)
      if informed_min then
        s:at(s:now() + RECEIPT_WITHIN, function()
          local informed_count = assert(receipt_of(s, id), ("order %d has no receipt after a second"):format(id))
          assert(informed_count >= informed_min, ("only %d nodes know of order %d"):format(informed_count, id))
        end)
      end
      s:run(PERIOD)
    end
  end
end

local function await_all_hosts(s)
  for _, name in ipairs(HOSTS) do
    s:eval(name, [[
      assert(node:ready { timeout = 100 })
      while #node:emitter("news").subscriptions:nodes("sold") < 3 do
        holt.sleep(0.1)
      end]])
  end
  s:eval("till", "assert(node:ready { peers = 3, timeout = 100 })")
  s:run(1)
end

describe("the shop of the README", function()
  for _, fault in ipairs(FAULTS) do
    it(("sends each receipt within a second, from five seconds after %s of each host in turn"):format(fault.name), function()
      simulate(function(s)
        local sell = open_till(s)
        await_all_hosts(s)
        for _, name in ipairs(HOSTS) do
          sell(RECEIPT_WITHIN)
          s:at(s:now() + s:random() * 0.02, function() s[fault.begin](s, name) end)
          sell(GRACE)
          sell(OUTAGE - GRACE, 2)
          s[fault.finish](s, name)
          sell(GRACE, 2)
          sell(GRACE, 3)
        end
      end)
    end)
  end

  it("waits for other hosts that are over a minute late", function()
    simulate(function(s)
      s:crash("n2")
      s:crash("n3")
      s:run(LATENESS)
      assert.equal("running", (s:state("n1")))
      s:restart("n2")
      s:restart("n3")
      await_all_hosts(s)
      open_till(s)(2, 3)
    end)
  end)
end)
