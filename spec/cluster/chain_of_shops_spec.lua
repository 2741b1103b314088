-- The chain of shops of examples/offline under faults and changes. HOLT_SEEDS=500 is the long run, from HOLT_SEED on.
-- Three shops meet more faults each than twelve, at a lower cost; HOLT_SHOPS=12 runs the whole chain.
-- Over the years the chain also meets the draws of spec/helper/shops/draws.lua. HOLT_DRAWS="restore narrow" takes only those two.
local paths = require("holt.util.paths")
local sample_of = require("spec.helper.seeds").sample_of
local test = require("holt.test")
local years = require("spec.helper.shops")

local SEEDS, FIRST = tonumber(os.getenv("HOLT_SEEDS")) or 2, tonumber(os.getenv("HOLT_SEED")) or 1
local DRAWS = os.getenv("HOLT_DRAWS")
  or "restore narrow full_shop boots full_member command crowded_disk long_outage short_keep unwritable_member cut_command"
local OFFICES, STEP = 3, 0.3
local SALES_MAX = 15 -- The nth sale of a shop is worth 4 ^ (n - 1), so each digit of its total says how often one sale was counted.
local FOLDER = "examples/offline/"
local NEXT_SCHEMA = [[return 'syntax = "proto3"; message Refund { int64 cents = 1; }'
  .. 'message Sale { string sku = 1; int32 quantity = 2; int64 cents = 3; string till = 4; }']]

-- Runs in each node before its script. It shows the script's objects to the spec, and makes a shop dishonest as its argument says.
local function setup()
  local holt, config = require("holt"), require("holt.node.config")
  local resolve, new_node = config.resolve, holt.node
  function config.resolve(given)
    local settings, origins = resolve(given)
    if arg[1] == "forge" then -- It runs without keys and links, under the name of another shop.
      settings.name, settings.keys, settings.admin, settings.connect = arg[2], nil, nil, { "localhost:1" }
    end
    return settings, origins
  end
  function holt.node(given)
    local node = new_node(given)
    function node.journal(_, name, opts)
      if arg[1] == "pry" then
        opts.fetch = true
      end
      local log, err = getmetatable(node).journal(node, name, opts)
      _G.sales, _G.has_till = log, opts.schema:find("till") ~= nil
      return log, err
    end
    return node
  end
  function _G.price(node, sku)
    local prices = node:map("prices", { offline = true })
    if prices:ready(0.1) then
      local value, err = prices:get(sku, { try = true })
      if not err then
        return value or -1 -- A price that has vanished has gone back, too.
      end
    end
  end
  assert(load(os.getenv("PLANTED") or ""))()
end

local function boot_offline(s, shop, args)
  s:cut(shop)
  s:crash(shop)
  s:restart(shop, { args = args })
  s:at(s:now() + s:random(8), function() s:heal(shop) end)
end

local function forge(s, shop, victim)
  s:crash(shop)
  s:restart(shop, { args = { "forge", victim } })
  s:run(1)
  assert(s:eval(shop, "sales:emit('Sale', { sku = 'forged', cents = ... })", 1 << 2 * SALES_MAX))
  s:crash(shop)
  s:restart(shop, { args = {} })
end

local function check_price(s, shop)
  local price = s:eval(shop.name, "sell and price(node, 'tea')")
  if price then
    assert(price >= shop.price, ("the price at %s goes back from %d to %d"):format(shop.name, shop.price, price))
    shop.price = price
  end
end

-- With the next schema, a sale has a field that a node with the first schema does not know.
local SELL = [[
  local worth = ...
  if has_till then
    require("holt").mark("next schema")
    return sales:emit("Sale", { sku = "cent", quantity = worth, cents = worth, till = "left" })
  end
  return sell and pcall(sell, "cent", worth)]]

local function visit(s, shop, is_sure)
  check_price(s, shop)
  if #shop.sales < SALES_MAX and (is_sure or s:random(3) == 1) then
    table.insert(shop.sales, s:eval(shop.name, SELL, 1 << 2 * #shop.sales) and "sold" or "unknown")
  end
end

local function check_total(shop, total)
  assert(total >> 2 * #shop.sales == 0, ("the total of %s has a forged sale"):format(shop.name))
  for i, outcome in ipairs(shop.sales) do
    local times = total >> 2 * (i - 1) & 3
    local is_right = times == 1 or (times == 0 and outcome == "unknown")
    assert(is_right, ("sale %d of %s is counted %d times"):format(i, shop.name, times))
  end
end

local FOREIGN_SALE = [[
  for entry in sales:read { from = "start" } do
    if entry.name == "Sale" and entry.node ~= node.name and entry.payload.sku ~= "forged" then return entry.node end
  end
  return false]]

local function check_end(s, shops)
  local price = s:eval("office1", "node:map('prices'):get('tea', { linearizable = true }) or -1")
  for _, shop in ipairs(shops) do
    check_total(shop, s:eval("office1", "node:map('totals'):get(...) or 0", shop.name))
  end
  for _, shop in ipairs(shops) do
    assert(s:eval(shop.name, FOREIGN_SALE) == false, shop.name .. " reads a sale of another shop")
    assert(s:eval(shop.name, "price(node, 'tea')") == price, shop.name .. " lacks the latest price")
    assert(s:eval("office1", "(node:map('shops'):get(...) or {}).online", shop.name), shop.name .. " is not shown as online")
  end
end

-- The shops trade for so many steps. Then the totals have `rounds` times five seconds to become right.
local function trade(s, steps, rounds)
  local shops = {}
  for i = 1, #s.nodes - OFFICES do
    shops[i] = { name = "shop" .. i, sales = {}, price = -1 }
  end
  repeat
    s:run(0.5)
  until s:eval("office" .. s:random(3), "node and node:map('prices'):set('cent', 1)")
  for step = 1, steps do
    local shop = shops[s:random(#shops)]
    if step % 3 == 1 then
      s:go("office" .. s:random(3), [[if node then
        local prices = node:map("prices")
        node:txn(function(t) t:set(prices, "tea", (t:get(prices, "tea") or 0) + 1) end)
      end]])
    end
    if s:state(shop.name) == "running" then
      visit(s, shop)
      if step % 20 == 0 then
        boot_offline(s, shop.name, { "pry" })
        s:run(STEP)
        visit(s, shop, true)
      end
    end
    s:run(STEP)
  end
  s:calm()
  forge(s, "shop1", "shop2")
  s:run(8)
  visit(s, shops[1], true) -- When this sale has arrived, the forged one before it has had its chance.
  for _ = 1, rounds do
    s:run(5)
    if pcall(check_end, s, shops) then
      break
    end
  end
  s:run(7) -- The lease of a dead member ends, and its successor might count again.
  check_end(s, shops)
end

local function simulate(steps, rounds, given)
  given.topology, given.setup = given.topology or FOLDER .. "topology.lua", setup
  return test.sim.run(given, function(s) trade(s, steps, rounds) end)
end

describe("the chain of shops", function()
  it("counts each sale once, never lowers a price, and keeps the shops apart #slow", function()
    test.write("sales.lua", NEXT_SCHEMA)
    local next_script = {}
    for _, name in ipairs({ "shop.lua", "office.lua" }) do
      next_script[FOLDER .. name] = test.write(name, assert(paths.read(FOLDER .. name)))
    end
    local report = simulate(80, 20, { seed = FIRST, seeds = SEEDS, faults = "all", next_script = next_script,
      env = { SHOPS = os.getenv("HOLT_SHOPS") or "3" }, marks = SEEDS >= 10 and { "next schema" } or nil,
      changes = { "deploy", "rollback", "replace", "clock", "slow_disk" } })
    if os.getenv("HOLT_SEEDS") then
      print(require("holt.json").encode({ report.faults, report.changes, report.marks }))
    end
    assert(not report.failure, report.failure and report.failure.text)
  end)

  it("loses no sale when the office is restored from the backup of last night", function()
    test.sim("a restore", { topology = FOLDER .. "topology.lua", env = { SHOPS = "1" }, seeds = 1 }, function(s)
      s:ready()
      s:eval("office1", "assert(node:map('prices'):set('cent', 1))")
      s:run(5)
      local copies = {}
      for i = 1, OFFICES do
        copies[i] = s:copy_disk("office" .. i)
      end
      s:eval("shop1", "for _ = 1, 100 do sell('cent', 1) end")
      s:run(10)
      assert.equal(100, s:eval("office1", "node:map('totals'):get('shop1')"))
      for i = 1, OFFICES do
        s:restore_disk("office" .. i, copies[i])
      end
      s:stop("shop1")
      s:run(86400)
      s:restart("shop1")
      for i = 1, OFFICES do
        s:restart("office" .. i)
      end
      s:run(120)
      assert.equal(100, s:eval("office1", "node:map('totals'):get('shop1')"))
    end)
  end)

  describe("over the years #slow", function()
    local function live(names, seeds)
      local report = test.sim.run(years.options { seed = FIRST, seeds = seeds }, years.scenario(names))
      assert(not report.failure, report.failure and report.failure.text)
    end

    it("keeps its copies right, counts each sale once, gets backlogs through, frees its disks, and does not slow down", function()
      local names = {}
      for name in DRAWS:gmatch("%S+") do
        table.insert(names, name)
      end
      live(names, os.getenv("HOLT_SEED") and SEEDS or math.max(SEEDS, #names)) -- Each seed takes the next draw.
    end)

    if SEEDS >= 100 then
      it("does not slow down in 365 days", function()
        live({ "year" }, 1)
      end)
    end
  end)

  describe("is caught #slow", function()
    local STEPS_WITH_BOOTS, STEPS = 40, sample_of(40, 15) -- A shop boots at every twentieth step.

    local function failure_with(steps, planted, right)
      local topology = test.write("topology.lua", ([[
        local file = dofile(%q)
        for _, node in ipairs(file.nodes) do
          node.script = %q .. "/" .. node.script
          table.insert(node.allow or {}, %q)
        end
        return file]]):format(FOLDER .. "topology.lua", require("holt.core").real_path(FOLDER), right or "use chain"))
      local report = simulate(steps, 1, { topology = topology, seeds = 1, errors = "ignore", env = { SHOPS = "2", PLANTED = planted } })
      return assert(report.failure, "the planted fault is not found").message
    end

    it("if t:ack records nothing, and the answer to a commit is lost", function()
      assert.matches("is counted 2 times", failure_with(STEPS, [[
        local acks, txn = require("holt.journal.acks"), require("holt.objects.txn.commit")
        local run, count, doomed = txn.run, 0, nil
        function acks.ack(t) count = count + 1 doomed = count == 1 and t end
        function txn.run(t, ...)
          local outcome, err = run(t, ...)
          assert(t ~= doomed, "the answer is lost")
          return outcome, err
        end]]))
    end)

    it("if a shop boots with its first price", function()
      assert.matches("goes back", failure_with(STEPS_WITH_BOOTS, [[if arg[1] == "pry" then function price() return 1 end end]]))
    end)

    it("if a shop may fetch the sales", function()
      assert.matches("reads a sale of another shop", failure_with(STEPS_WITH_BOOTS, "", "fetch sales"))
    end)

    it("if the office believes the name that an entry claims", function()
      assert.matches("has a forged sale", failure_with(STEPS, [[
        local acks = require("holt.journal.acks")
        local offer = acks.offer
        function acks.offer(entry, place)
          entry.node = entry.node:match("%w+")
          offer(entry, place)
        end]], "share sales"))
    end)
  end)
end)
