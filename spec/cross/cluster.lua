--- Nodes of another processor among those of x86-64. scripts/packaging/cross runs this file.
local nodes = require("holt.test")
local target = require("spec.cross.target")

local ARM, NATIVE = target.program, nodes.executable
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { connect = { %s }, request_timeout = 30, cluster = { name = "mixed", members = 3 } }
  map = node:map("values")
]]
-- What depends on the width, order or sign of bytes.
local VALUE = [[{ math.mininteger, math.maxinteger, -1, 0.1, -1e300, "\0\127\128\255", ("é"):rep(40000), { ["\255"] = 1, a = 2 } }]]
local SAME = ([[local got, put = assert(map:get(%%q)), %s
  for i = 1, 7 do assert(got[i] == put[i], i) end
  return got[8]["\255"] == 1 and got[8].a == 2]]):format(VALUE)

describe("a member on ARM among two on x86-64", function()
  after_each(function()
    nodes.executable = NATIVE
  end)

  it("reads what they write, makes a majority with one of them, and leaves data that they can read", function()
    local port, members = nodes.free_ports(3), {}
    for i, name in ipairs({ "x1", "x2", "arm" }) do
      local others = ('"127.0.0.1:%d", "127.0.0.1:%d"'):format(port + i % 3, port + (i + 1) % 3)
      nodes.executable = name == "arm" and ARM or NATIVE
      members[name] = nodes.start({
        name = name,
        listen = "127.0.0.1:" .. port + i - 1,
        script = SCRIPT:format(others),
        flags = { "--data=" .. nodes.folder() .. "/" .. name },
      })
    end
    local function write(name, key)
      members[name]:eval(("assert(node:ready(30)) assert(map:set(%q, %s))"):format(key, VALUE), 60)
    end
    local function holds(name, ...)
      for _, key in ipairs({ ... }) do
        assert.is_true(members[name]:eval("assert(node:ready(30)) assert(node:barrier(30)) " .. SAME:format(key), 60))
      end
    end
    assert.equal(target.machine, members.arm:eval([[
      local program <close> = assert(io.open(require("holt.core").executable()))
      return (string.unpack("<I2", program:read(20), 19))]]))

    write("x1", "from x86")
    write("arm", "from arm")
    holds("arm", "from x86")
    holds("x2", "from arm")
    members.arm:eval([[
      local jobs = node:queue("jobs")
      assert(jobs:put("first", { key = "k", tenant = "t" }) and jobs:put("later", { delay = 1e9 }) and jobs:reserve():ack())
      assert(node:counter("far"):add(1 << 40))]], 60)
    nodes.wait_until("the members have the same state", function()
      local state = "local c = node:status().cluster; return ('%d %s %d'):format(c.applied, c.state_hash, c.state_bytes)"
      return members.arm:eval(state) == members.x2:eval(state)
    end)

    members.x1:kill()
    write("arm", "with x2")
    holds("x2", "with x2")

    -- Only the folder that ARM wrote has the last value, and x86-64 opens it.
    members.x2:kill()
    members.arm:kill()
    nodes.executable = NATIVE
    members.arm:restart()
    members.x1:restart()
    holds("x1", "from x86", "from arm", "with x2")
  end)
end)

describe("a client on ARM with a journal", function()
  local SALES = [[
    holt = require "holt"
    node = holt.node { request_timeout = 30, cluster = { name = "chain", %s } }
    prices = node:map("prices", { offline = %s })
    sales = assert(node:journal("sales", { codec = "msgpack" }))
    sold = {}
    sales:on("Sale", function(sale, entry) sold[sale.number] = entry.node .. " " .. sale.cents end)
    function sell(number) assert(sales:emit("Sale", { number = number, cents = assert(prices:get("gold")) })) end
  ]]

  after_each(function()
    nodes.executable = NATIVE
  end)

  it("sells while the x86-64 cluster is away, and its data directory moves between the processors", function()
    local function start(given)
      given.flags = { "--data=" .. nodes.folder() .. "/" .. given.name }
      return nodes.start(given)
    end
    local office = start({ name = "office", script = SALES:format("members = 1", false) })
    office:eval("assert(node:ready(30)) assert(prices:set('gold', 5000000000)) sell(1)", 60)
    nodes.executable = ARM
    local shop = start({ name = "shop", script = SALES:format("client = true", true), listen = false, connect = { office } })
    shop:wait_for("sold[1] == 'office 5000000000' and prices:get('gold')", 60)

    office:kill()
    shop:eval("sell(2)", 60)
    for number, program in ipairs({ NATIVE, ARM }) do
      shop:stop()
      nodes.executable = program
      shop:restart()
      shop:eval(("sell(%d)"):format(2 + number), 60)
    end

    nodes.executable = NATIVE
    office:restart()
    for number = 2, 4 do
      office:wait_for(("sold[%d] == 'shop 5000000000'"):format(number), 60)
    end
  end)
end)
