-- Entries that wait for a majority of the cluster's voters: `keep.confirmed_by` and the option `majority` of an emit.
-- Tags: sample=2
local test = require("holt.test")

-- Its arguments are the options of the journal as Lua, or "closed"; the kind of node; and perhaps its name.
local SCRIPT = [[
  local holt = require "holt"
  local is_shop = arg[2] == "shop"
  local config = require "holt.node.config"
  local resolve = config.resolve
  function config.resolve(options) -- The simulation sets the name by a flag.
    local values, origins = resolve(options)
    values.name = arg[3] or values.name
    return values, origins
  end
  node = holt.node { cluster = is_shop and { client = true } or { members = 3 } }
  function open(options) log = assert(node:journal("sales", options)) end
  if arg[1] ~= "closed" then open(load("return " .. arg[1])()) end
  function write(count)
    for _ = 1, count do assert(log:emit("Sale", "tea")) end
  end
  function count()
    local found = 0
    for _ in log:read { from = "start", filter = "Sale" } do found = found + 1 end
    return found
  end
  function confirm()
    local hash, err = log:emit("Sale", "tea", { majority = true, timeout = 5 })
    return hash and "confirmed" or err.code .. ": " .. err.message
  end
]]
local SHOP = "{ fetch = false, keep = { confirmed_by = { majority = true } } }"
local OFFICES = { "office1", "office2", "office3" }

-- `setup` has the first argument of a script by the name of its node. With `diskless` only two offices have disks.
local function simulate(setup, scenario)
  local nodes = {}
  for i, name in ipairs(OFFICES) do
    nodes[i] = { name = name, args = { setup[name] or "{}", "office" }, connect = { table.unpack(OFFICES, 1, i - 1) } }
  end
  for i = 1, setup.diskless and 2 or 0 do
    nodes[i].options = { data = "data" }
  end
  nodes[4] = { name = "shop", client = true, args = { setup.shop or SHOP, "shop" }, connect = OFFICES }
  local options = { script = test.write("node.lua", SCRIPT), nodes = nodes, seeds = setup.seeds or 1, data = not setup.diskless }
  local report = test.sim.run(options, function(s)
    s:run(15)
    scenario(s)
  end)
  assert(not report.failure, report.failure and report.failure.text)
end

local function count(s, name)
  return s:eval(name, "return count()")
end

local function problem(s, name)
  return s:eval(name, "return log:stats().majority_problem")
end

-- Let the shop reach only this office.
local function link_shop(s, office)
  s:heal()
  for _, name in ipairs(OFFICES) do
    if name ~= office then
      s:cut("shop", name)
    end
  end
  s:run(60)
end

local function sell(s, sales)
  s:eval("shop", ("write(%d)"):format(sales))
  s:run(30)
end

describe("a client that waits for a majority", function()
  it("drops its entries through whichever member it is linked to, also those of earlier starts #slow", function()
    simulate({}, function(s)
      for round, office in ipairs(OFFICES) do
        s:cut("shop")
        for _ = 1, 4 do
          s:eval("shop", "write(25)")
          s:restart("shop")
          s:run(1)
        end
        assert.is_true(count(s, "shop") >= 100)
        link_shop(s, office)
        assert.equal(0, count(s, "shop"))
        assert.equal(100 * round, count(s, "office2"))
        assert.is_nil(problem(s, "shop"))
      end
    end)
  end)

  it("keeps what only its member has, and hands it to the others when that member's disk is lost #slow", function()
    simulate({}, function(s)
      link_shop(s, "office1")
      s:cut("office1", { "office2", "office3" })
      sell(s, 100)
      assert.same({ 100, 100, 0 }, { count(s, "shop"), count(s, "office1"), count(s, "office2") })
      assert.equal("'office1' has no quorum", problem(s, "shop"))
      s:replace("office1")
      link_shop(s, "office2")
      assert.same({ 0, 100, 100 }, { count(s, "shop"), count(s, "office2"), count(s, "office3") })
    end)
  end)

  it("needs no more than a majority", function()
    simulate({}, function(s)
      s:crash("office3")
      s:run(60)
      sell(s, 100)
      assert.equal(0, count(s, "shop"))
    end)
  end)

  it("says which members have not opened the journal, and goes on when one does", function()
    simulate({ office2 = "closed", office3 = "closed" }, function(s)
      link_shop(s, "office2")
      sell(s, 100)
      assert.equal("no member that has opened the journal is linked", problem(s, "shop"))
      link_shop(s, "office1")
      s:run(60)
      assert.equal(100, count(s, "shop"))
      assert.matches("'office2' has not opened the journal", problem(s, "shop"), 1, true)
      assert.matches("journal 'sales' waits for a majority of the voters", s:output("shop"), 1, true)
      s:eval("office3", "open {}")
      s:run(10)
      assert.equal(0, count(s, "shop"))
    end)
  end)

  it("counts no voter without a data directory, but is served by one", function()
    simulate({ diskless = true, office2 = "closed" }, function(s)
      link_shop(s, "office3")
      sell(s, 100)
      assert.equal(100, count(s, "shop"))
      assert.matches("'office3' has no data directory", problem(s, "shop"), 1, true)
      s:eval("office2", "open {}")
      s:run(10)
      assert.equal(0, count(s, "shop"))
    end)
  end)

  it("follows the membership #slow", function()
    simulate({ office3 = "closed" }, function(s)
      link_shop(s, "office1")
      s:add({ name = "office4", args = { "closed", "office" }, connect = OFFICES })
      s:run(30)
      sell(s, 100)
      assert.equal(100, count(s, "shop")) -- Two of four are no majority.
      s:remove("office4")
      s:run(30)
      assert.equal(0, count(s, "shop"))
    end)
  end)

  it("needs a majority of the old voters too while one of them is being removed #slow", function()
    simulate({ office3 = "closed" }, function(s)
      link_shop(s, "office1")
      s:add({ name = "office4", args = { "closed", "office" }, connect = OFFICES })
      s:run(30)
      sell(s, 100)
      s:eval("office1", "assert(node:role() == 'leader' or node:transfer('office1'))")
      s:run(5)
      s:slow_disk("office3", 4) -- The change cannot commit without one of these two.
      s:slow_disk("office4", 4)
      s:eval("office1", "require('holt').go(node.remove_member, node, 'office4')")
      s:run(3)
      assert.equal(4, s:eval("office1", "return #node:members()"))
      assert.equal(100, count(s, "shop"))
      s:run(60)
      assert.equal(0, count(s, "shop"))
    end)
  end)

  it("is not kept waiting by entries that the members have dropped #slow", function()
    local brief = "{ keep = { time = 20 } }"
    simulate({ office1 = brief, office2 = brief, office3 = brief }, function(s)
      sell(s, 50)
      s:restart("shop")
      s:run(60)
      assert.equal(0, count(s, "office1"))
      for _, office in ipairs(OFFICES) do
        s:restart(office)
        s:run(30)
      end
      sell(s, 50)
      assert.equal(0, count(s, "shop"))
    end)
  end)

  it("frees its full disk although its member has entries that it cannot fetch", function()
    simulate({ shop = "{ keep = { confirmed_by = { majority = true } } }" }, function(s)
      s:eval("office1", "write(1)")
      s:run(10)
      s:cut("shop")
      s:limit_disk("shop", s:disk_usage("shop") + (1 << 20))
      s:eval("shop", "log.events:on('disk_error', print) repeat until not log:emit('Sale', ('x'):rep(3000))", { timeout = 600 })
      s:eval("office1", "assert(log:emit('Order', ('x'):rep(100000)))")
      s:heal()
      s:run(120)
      assert.is_true(count(s, "shop") < 64)
    end)
  end)

  it("brings its offline copy up to date once its journal has freed the disk #slow", function()
    simulate({}, function(s)
      s:eval("office1", "prices = node:map('prices') assert(prices:set('tea', 'old'))")
      s:eval("shop", "prices = node:map('prices', { offline = true }) assert(prices:get('tea'))")
      s:run(10)
      s:cut("shop")
      s:limit_disk("shop", s:disk_usage("shop") + (2 << 20))
      s:eval("shop", "log.events:on('disk_error', print) repeat until not log:emit('Sale', ('x'):rep(3000))", { timeout = 600 })
      s:eval("office1", "assert(prices:set('tea', ('x'):rep(300000)))")
      assert.equal("old", s:eval("shop", "return prices:get('tea')"))
      s:heal()
      s:run(180)
      s:cut("shop")
      s:restart("shop")
      s:run(5)
      assert.equal(300000, s:eval("shop", "return #node:map('prices', { offline = true }):get('tea')"))
    end)
  end)

  it("sends hardly more bytes than one that waits for its member #slow", function()
    local bytes = {}
    for i, confirmers in ipairs({ "'office1'", "{ majority = true }" }) do
      simulate({ shop = ("{ fetch = false, keep = { confirmed_by = %s } }"):format(confirmers) }, function(s)
        link_shop(s, "office1")
        local before = s:bytes("shop") + s:bytes(OFFICES, "shop")
        for _ = 1, 130 do
          s:eval("shop", "write(1)")
          s:run(0.2)
        end
        bytes[i] = s:bytes("shop") + s:bytes(OFFICES, "shop") - before
        assert.is_true(count(s, "shop") < 100)
      end)
    end
    assert.is_true(bytes[2] - bytes[1] < 130 * 10, table.concat(bytes, " against "))
  end)
end)

describe("a member with a limit, whose client waits for a majority", function()
  local ALONE = { office1 = "{ keep = { entries = 10 } }", office2 = "closed", office3 = "closed" }

  it("keeps the client's entries until a majority has them, also over a power cut in the client's absence", function()
    simulate(ALONE, function(s)
      link_shop(s, "office1")
      sell(s, 200)
      s:cut("shop")
      s:crash("office1")
      s:restart("office1")
      s:run(90)
      assert.equal(200, count(s, "office1"))
      assert.matches("'office2' has not opened the journal", problem(s, "office1"), 1, true)
      s:eval("office2", "open {}")
      link_shop(s, "office1")
      assert.same({ 0, 10, 200 }, { count(s, "shop"), count(s, "office1"), count(s, "office2") })
    end)
  end)

  it("keeps those that the client wrote under another name", function()
    simulate(ALONE, function(s)
      s:cut("shop")
      s:restart("shop", { args = { SHOP, "shop", "first" } })
      sell(s, 100)
      s:restart("shop", { args = { SHOP, "shop", "second" } })
      link_shop(s, "office1")
      assert.equal("second", s:eval("shop", "return node.name"))
      assert.same({ 100, 100 }, { count(s, "shop"), count(s, "office1") })
    end)
  end)

  it("keeps an entry whose emit waits #slow", function()
    simulate({ office1 = ALONE.office1, office2 = "closed", office3 = "closed", shop = "{ fetch = false }" }, function(s)
      link_shop(s, "office1")
      s:eval("shop", "require('holt').go(confirm)")
      sell(s, 100)
      assert.equal(101, count(s, "office1"))
    end)
  end)

  it("drops them once the client has come back without that option #slow", function()
    simulate(ALONE, function(s)
      link_shop(s, "office1")
      sell(s, 200)
      s:restart("shop", { args = { "{ fetch = false }", "shop" } })
      s:run(150)
      assert.equal(10, count(s, "office1"))
      assert.is_nil(problem(s, "office1"))
    end)
  end)

  it("drops its own entries although no majority has them #slow", function()
    simulate(ALONE, function(s)
      link_shop(s, "office1")
      s:eval("office1", "write(200)")
      s:run(10)
      assert.is_true(count(s, "office1") <= 11)
    end)
  end)

  it("drops them if its disk is full #slow", function()
    simulate(ALONE, function(s)
      link_shop(s, "office1")
      s:limit_disk("office1", s:disk_usage("office1") + (2 << 20))
      s:eval("office1", "log.events:on('disk_error', print)")
      s:eval("shop", "for _ = 1, 60 do assert(log:emit('Sale', ('x'):rep(50000))) end assert(log:emit('Last', ''))")
      s:run(120)
      assert.is_true(s:eval("office1", "return log:read { filter = 'Last' }() ~= nil"))
    end)
  end)
end)

describe("keep.time beside confirmed_by", function()
  local KEEP = 320
  local function shop(confirmers, limit)
    return { shop = ("{ fetch = false, keep = { confirmed_by = %s, time = %d, %s } }"):format(confirmers, KEEP, limit or "") }
  end

  -- The shop writes 100 sales in four starts, and delivers them when they are older than `keep.time`.
  local function deliver_old_backlog(s)
    s:cut("shop")
    for _ = 1, 4 do
      s:restart("shop")
      s:run(1)
      s:eval("shop", "write(25)")
    end
    s:run(KEEP * 1.5)
    link_shop(s, "office1")
    assert.equal(100, count(s, "office1"))
  end

  for name, confirmers in pairs({ ["a majority"] = "{ majority = true }", ["a named member #slow"] = "'office1'" }) do
    it("counts from the confirmation by " .. name, function()
      simulate(shop(confirmers), function(s)
        deliver_old_backlog(s)
        s:run(KEEP - 70)
        assert.equal(100, count(s, "shop"))
        s:run(KEEP / 2)
        assert.equal(0, count(s, "shop"))
      end)
    end)
  end

  it("counts from the first confirmation over power cuts, whatever the clock says #slow", function()
    simulate(shop("{ majority = true }"), function(s)
      deliver_old_backlog(s)
      for _, time in ipairs({ 1, 4e9, 1 }) do
        s:crash("shop")
        s:set_clock("shop", time)
        s:restart("shop")
        s:run(80)
        assert.equal(100, count(s, "shop"))
      end
      s:run(KEEP * 0.7)
      assert.equal(0, count(s, "shop"))
    end)
  end)

  it("keeps a steady stream for that time, and hardly longer #slow", function()
    simulate(shop("{ majority = true }"), function(s)
      for second = 5, 3 * KEEP, 5 do
        s:eval("shop", "write(1)")
        s:run(5)
        local kept_seconds = 5 * count(s, "shop")
        assert.is_true(kept_seconds >= math.min(second, KEEP) and kept_seconds <= KEEP * 1.25, kept_seconds)
      end
    end)
  end)

  it("yields to a limit of entries #slow", function()
    simulate(shop("{ majority = true }", "entries = 30"), function(s)
      deliver_old_backlog(s)
      assert.equal(30, count(s, "shop"))
    end)
  end)

  it("counts from the arrival at holders other than the author #slow", function()
    local office1 = ("{ keep = { confirmed_by = { majority = true }, time = %d } }"):format(KEEP)
    simulate({ office1 = office1, office2 = "closed", office3 = "closed" }, function(s)
      link_shop(s, "office1")
      sell(s, 100)
      s:eval("office1", "write(7)")
      s:run(KEEP * 1.5)
      s:eval("office2", "open {}")
      s:run(30)
      assert.same({ 7, 107 }, { count(s, "office1"), count(s, "office2") })
    end)
  end)
end)

describe("a member that waits for a majority", function()
  it("does not ask its clients to keep entries #slow", function()
    simulate({ office1 = "{ keep = { confirmed_by = { majority = true } } }" }, function(s)
      local ASKED = "return require('holt.core').journal_note(log[1], 'asks') ~= nil"
      link_shop(s, "office1")
      assert.same({ true, false }, { s:eval("office1", ASKED), s:eval("shop", ASKED) })
    end)
  end)

  it("drops only what a majority has", function()
    simulate({ office1 = "{ keep = { entries = 10, confirmed_by = { majority = true } } }", office2 = "closed", office3 = "closed" },
      function(s)
        s:eval("office1", "write(100)")
        s:run(30)
        assert.equal(100, count(s, "office1"))
        assert.matches("'office3' has not opened the journal", problem(s, "office1"), 1, true)
        s:eval("office2", "open {}")
        s:run(10)
        assert.same({ 10, 100 }, { count(s, "office1"), count(s, "office2") })
      end)
  end)
end)

describe("an emit with the option majority", function()
  for _, name in ipairs({ "shop", "office1" }) do
    it("returns once a majority has the entry, and else says why not, at " .. name, function()
      simulate({ office2 = "closed", office3 = "closed", seeds = 2 }, function(s)
        link_shop(s, "office1")
        assert.matches("^timeout: .*'office2' has not opened the journal", s:eval(name, "return confirm()"))
        s:eval("office2", "open {}")
        s:slow_disk("office2", 1)
        for sales = 2, 4 do
          assert.equal("confirmed", s:eval(name, "return confirm()"))
          assert.equal(sales, count(s, "office2"))
        end
      end)
    end)
  end
end)

describe("a client without a permission for the journal", function()
  test.sim("warns once, even if no member has that journal", { topology = "templates/devices/topology.lua", seeds = 1 }, function(s)
    s:ready()
    s:eval("fridge1", "for _ = 1, 3 do assert(node:journal('sales'):emit('Sale', 'tea')) end")
    s:run(10)
    assert.matches("'sales': entries stay on this node, because .* 'append'", s:output("fridge1"))
    assert.equal(1, select(2, s:output("fridge1"):gsub("entries stay on this node", "")))
  end)

  test.sim("is told that it lacks 'append'", { topology = "templates/devices/topology.lua", seeds = 1 }, function(s)
    s:ready()
    for _, name in ipairs({ "hub1", "hub2", "hub3" }) do
      s:eval(name, "log = assert(node:journal('sales'))")
    end
    s:eval("fridge1", ("log = assert(node:journal('sales', %s)) assert(log:emit('Sale', 'tea'))"):format(SHOP))
    s:wait_output("fridge1", "it needs the permission 'append' to write entries")
    assert.matches("lacks the permission 'append'", problem(s, "fridge1"))
    local code, message = s:eval("fridge1", [[
      local _, err = log:emit('Sale', 'milk', { majority = true, timeout = 1 })
      return err.code, err.message]])
    assert.equal("timeout", code)
    assert.matches("lacks the permission 'append'", message)
    assert.matches("lacks the permission 'append'", s:eval("fridge1", [[
      local _, err = log:emit('Sale', 'rice', { holders = 1, timeout = 1 })
      return err.hint]]))
  end)
end)

describe("a listening node without a permission for the journal", function()
  it("warns of the script's first entry, and not of its own announcement", function()
    test.write("node.lua", "log = assert(require('holt').node {}:journal 'sales')")
    local topology = test.write("topology.lua", [[return { base_port = 7001, authority = "keys",
      nodes = require("holt.topology").mesh { { name = "n", count = 2, script = "node.lua", allow = { "emit x" } } } }]])
    test.sim("listening", { topology = topology, seeds = 1 }, function(s)
      s:run(5)
      assert.not_matches("entries stay on this node", s:output("n1"))
      s:eval("n1", "assert(log:emit('Sale', 'tea'))")
      s:wait_output("n1", "entries stay on this node")
    end)
  end)
end)
