-- Clients of a member that cannot write their journal.
local test = require("holt.test")

-- A shop's argument is its `confirmed_by`, as Lua.
local SCRIPT = [[
  node = require("holt").node { cluster = arg[1] and { client = true } or { members = 3 } }
  local keep = arg[1] and { confirmed_by = load("return " .. arg[1])() }
  log = assert(node:journal("sales", { codec = "raw", fetch = not arg[1], keep = keep }))
  log.events:on("disk_error", function() end)
  moves = 0
  node.events:on("peer_disconnected", function(_, err)
    if err and err.message == "its member could not write the journal 'sales'" then moves = moves + 1 end
  end)
  function sell(count, size)
    for _ = 1, count do assert(log:emit("Sale", ("x"):rep(size))) end
  end
  function count()
    local found = 0
    for _ in log:read { from = "start", filter = "Sale" } do found = found + 1 end
    return found
  end
]]
local OFFICES = { "office1", "office2", "office3" }
local SALES, SALE_BYTES = 8, 100000

-- It passes each connection on to `target`.
local BALANCER = [[
  local holt = require "holt"
  node = holt.node {}
  local function pass(from, to)
    repeat
      local bytes = from:read()
    until not (bytes and to:write(bytes))
    to:close()
  end
  assert(holt.net.listen("balancer:9000", { insecure = true }, function(near)
    local far = target and holt.net.connect(target)
    if far then
      holt.go(pass, far, near)
      pass(near, far)
    end
  end))
]]

local function member(s, shop)
  return s:eval(shop, "return node:status().cluster.via")
end

local function moves(s, shop)
  return s:eval(shop, "return moves")
end

-- The shops begin at office1.
local function simulate(setup, scenario)
  local nodes = {}
  for i, name in ipairs(OFFICES) do
    nodes[i] = { name = name, connect = { table.unpack(OFFICES, 1, i - 1) } }
  end
  for i = 1, setup.shops or 1 do
    local args = { setup.confirmed_by or "{ majority = true }" }
    table.insert(nodes, { name = "shop" .. i, client = true, args = args, connect = { setup.connect or "office1" } })
  end
  if setup.connect then
    table.insert(nodes, { name = "balancer", script = test.write("balancer.lua", BALANCER) })
  end
  local report = test.sim.run({ script = test.write("node.lua", SCRIPT), nodes = nodes, seeds = 1, data = true }, function(s)
    s:run(5)
    scenario(s)
  end)
  assert(not report.failure, report.failure and report.failure.text)
end

-- The disks keep some room for the cluster's own log, but too little for the sales.
local function fill(s, offices)
  for _, office in ipairs(offices) do
    s:limit_disk(office, s:disk_usage(office) + 20000)
  end
  s:eval("shop1", ("sell(%d, %d)"):format(SALES, SALE_BYTES))
end

describe("a client whose member cannot write its journal", function()
  it("moves to a member that can, says why, and keeps its lock", function()
    simulate({}, function(s)
      s:eval("shop1", "lock = assert(node:lock('till'))")
      assert.equal("office1", member(s, "shop1"))
      fill(s, { "office1" })
      s:run(20)
      assert.not_equal("office1", member(s, "shop1"))
      assert.equal(1, moves(s, "shop1"))
      assert.equal(SALES, s:eval("office2", "return count()"))
      assert.is_true(s:eval("office2", "return not node:lock('till', { try = true })"))
    end)
  end)

  it("moves although it listens to a queue, and hears its changes at the next member", function()
    simulate({}, function(s)
      s:eval("shop1", "orders = node:queue('orders'); orders.events:on('add', function(item) heard = item end)")
      fill(s, { "office1" })
      s:run(10)
      assert.equal(SALES, s:eval("office2", "return count()"))
      s:eval("office2", "assert(node:queue('orders'):push('tea'))")
      s:run(1)
      assert.equal("tea", s:eval("shop1", "return heard"))
    end)
  end)

  it("comes to rest if no member can write, and moves once one can #slow", function()
    simulate({}, function(s)
      fill(s, OFFICES)
      s:run(30)
      local settled, count = member(s, "shop1"), moves(s, "shop1")
      assert.is_true(count < #OFFICES)
      s:run(30)
      assert.equal(count, moves(s, "shop1"))
      local other = settled == "office1" and "office2" or "office1"
      s:limit_disk(other)
      s:run(30)
      assert.equal(other, member(s, "shop1"))
      assert.equal(SALES, s:eval(other, "return count()"))
    end)
  end)

  it("stays at a member that its confirmed_by names", function()
    simulate({ confirmed_by = "'office1'" }, function(s)
      fill(s, { "office1" })
      s:run(30)
      assert.is_string(s:eval("office1", "return log:stats().problem"))
      assert.equal("office1", member(s, "shop1"))
      assert.equal(0, moves(s, "shop1"))
    end)
  end)

  it("stays while the other members have closed the journal or are out of its reach", function()
    simulate({}, function(s)
      s:eval("office2", "log:close()")
      s:cut("shop1", "office3")
      fill(s, { "office1" })
      s:run(30)
      assert.equal("office1", member(s, "shop1"))
      assert.equal(0, moves(s, "shop1"))
      s:heal()
      s:run(15)
      assert.equal("office3", member(s, "shop1"))
    end)
  end)

  it("dials a balancer again, more and more rarely while that leads to the same member #slow", function()
    simulate({ connect = "balancer:9000" }, function(s)
      s:cut("shop1", OFFICES)
      s:eval("balancer", "target = ...", s:address("office1"))
      s:run(15)
      fill(s, { "office1" })
      s:run(120)
      -- Pauses of 2, 4, 8, 16, 32 and 64 s leave room for six moves.
      assert.is_true(moves(s, "shop1") >= 2)
      assert.is_true(moves(s, "shop1") <= 6)
      s:eval("balancer", "target = ...", s:address("office2"))
      s:run(90)
      assert.equal("office2", member(s, "shop1"))
      assert.equal(SALES, s:eval("office2", "return count()"))
    end)
  end)

  it("is not sent back to even out the load #slow", function()
    local shops = 18
    simulate({ shops = shops }, function(s)
      s:limit_disk("office1", s:disk_usage("office1") + 20000)
      assert.equal("disk_full", s:eval("office1", "return select(2, log:emit('Sale', ('x'):rep(900000))).code"))
      s:run(30)
      for i = 1, shops do
        assert.not_equal("office1", member(s, "shop" .. i))
        assert.is_true(moves(s, "shop" .. i) <= 1)
      end
    end)
  end)

  it("is spread out as usual if it has closed that journal #slow", function()
    local shops = 18
    simulate({ shops = shops }, function(s)
      for i = 1, shops do
        s:eval("shop" .. i, "log:close()")
      end
      s:limit_disk("office1", s:disk_usage("office1") + 20000)
      assert.equal("disk_full", s:eval("office1", "return select(2, log:emit('Sale', ('x'):rep(900000))).code"))
      s:run(12)
      local count = 0
      for i = 1, shops do
        count = count + (member(s, "shop" .. i) == "office1" and 1 or 0)
      end
      -- With 12 of the 18 it would have at least eight more than another member.
      assert.is_true(count < 12)
    end)
  end)
end)
