local keys = require("spec.helper.keys")
local nodes = require("holt.test")

local FAKETIME = "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1"
local DAY = 86400

local SCRIPT = [[
  require("holt.link.tls").interval = 0.05
  holt = require "holt"
  node = holt.node { backoff_max = 0.2, http = "127.0.0.1:0" }
  log = assert(node:journal("sales", { codec = "json" }))
  sellers = {}
  log:on("Sale", function(_, entry) sellers[entry.node] = true end)
  assert(log:emit("Sale", {}))
]]

local function set_clock(offset)
  nodes.write("clock.new", ("%+d\n"):format(offset))
  assert(os.rename(nodes.folder() .. "/clock.new", nodes.folder() .. "/clock"))
end

local function start(name, file, connect, offset, script)
  local given = { name = name, script = script or SCRIPT, connect = connect, flags = { "--log-level=info", "--keys=" .. file } }
  if offset then
    set_clock(offset)
    given.env = {
      LD_PRELOAD = FAKETIME,
      FAKETIME_TIMESTAMP_FILE = nodes.folder() .. "/clock",
      FAKETIME_NO_CACHE = "1",
      FAKETIME_DONT_FAKE_MONOTONIC = "1",
    }
  end
  return nodes.start(given)
end

describe("a node with keys and a wrong clock", function()
  local probe <close> = io.open(FAKETIME)
  if not probe or (os.getenv("LD_PRELOAD") or "") ~= "" then
    return pending("libfaketime is not there (scripts/setup), or a sanitizer is in its place")
  end

  local authority
  before_each(function()
    authority = keys.authority()
  end)

  local CLOCKS = {
    { "in 1970", 60 - os.time() },
    { "two hours behind", -7200 },
    { "beyond its own certificate, but within the other's", 20 * DAY },
    { "forty years ahead", 40 * 365 * DAY },
  }
  for _, clock in ipairs(CLOCKS) do
    it(("boots %s, and links once the clock is right #slow"):format(clock[1]), function()
      local office = start("office", authority:issue("office"))
      local shop = start("shop", authority:issue("shop", 10), { office }, clock[2])
      shop:wait_for("sellers.shop")
      shop:wait_output("the certificate of 'shop' [^\n]*correct the clock[^\n]*%[expired%]")
      assert.equal(0, shop:eval("return node:status().peers[1].connects"))
      assert.is_nil(office:eval("return sellers.shop"))
      assert.matches("\nholt_certificate_valid 0\n", shop:eval("return require('holt.monitor.prometheus')(node)"))
      local status = nodes.holt("status", "--control", shop.control)
      status:wait()
      assert.matches("NO NEW LINKS.*correct the clock", status:output())

      set_clock(0)
      office:wait_for("sellers.shop")
      assert.is_nil(shop:eval("return node:status().certificate.problem"))
    end)
  end

  it("blames its clock, not the network, when it reaches no majority #slow", function()
    local script = "node = require('holt').node { cluster = { members = 2 } }"
    local office = start("office", authority:issue("office"), nil, nil, script)
    local shop = start("shop", authority:issue("shop"), { office }, 0, script)
    shop:eval("assert(node:ready()) map = node:map('m') assert(map:set('k', 1))")
    set_clock(60 - os.time())
    office:kill()
    shop:wait_output("reaches no majority[^\n]*not connected: office; [^\n]*correct the clock")
    shop:wait_for("select(2, map:set('k', 2, { timeout = 0.1 })).message:find('not connected: office.*correct the clock')")
  end)

  it("accepts no link either", function()
    local shop = start("shop", authority:issue("shop", 10), nil, 20 * DAY)
    local office = start("office", authority:issue("office"), { shop })
    office:wait_output("the certificate of 'shop' [^\n]*%[expired%]")
    assert.is_nil(shop:eval("return sellers.office"))
  end)

  it("dials at once with new keys", function()
    local office = start("office", authority:issue("office"))
    local shop = nodes.start({ name = "shop", script = SCRIPT:gsub("0%.2", "3600"), connect = { office },
      flags = { "--log-level=info", "--keys=" .. authority:issue("shop", 10, 1) } })
    shop:wait_output("%[expired%]")
    authority:issue("shop")
    office:wait_for("sellers.shop")
  end)

  it("takes renewed keys once its clock has reached them #slow", function()
    local shop = start("shop", authority:issue("shop", 10), nil, 0)
    authority:issue("shop", 100, 1)
    shop:wait_output("the former ones stay in use")
    set_clock(2 * DAY)
    shop:wait_for(("node:status().certificate.expires > %d"):format(os.time() + 90 * DAY))
  end)
end)
