-- The fleet in the shell, the API and the dashboard, on real processes.
-- Tags: browser
local browser = require("spec.helper.browser")
local json = require("holt.json")
local releases = require("spec.helper.releases")
local test = require("holt.test")
local webs = require("spec.helper.web")

local MARKUP = "<img src=x onerror=a=1>\27[31m"
local TOKENS = { reader = "allow read holt.clients", other = "allow write prices", admin = "" }
local MEMBER = [[node = require("holt").node { cluster = { name = "chain", members = 1 } }]]
local CLIENT = [[
  node = require("holt").node { cluster = { name = "chain", client = true } }
  assert(node:map("prices", { offline = true }):ready(60))
  sales = assert(node:journal("sales", { codec = "msgpack" }))]]

local function token(name)
  return name .. ("0"):rep(32)
end

local function start_member()
  local lines, address = {}, "127.0.0.1:" .. test.free_port()
  for name, rules in pairs(TOKENS) do
    lines[#lines + 1] = ("%s %s %s\n"):format(name, token(name), rules)
  end
  local flags = { "--http", address, "--api-tokens", test.write("tokens", table.concat(lines)) }
  return test.start({ name = "office", script = MEMBER, flags = flags }), address
end

local function start_client(name, member, given)
  given = given or {}
  local client = test.start({ name = name, file = test.write(given.file or "shop.lua", CLIENT), listen = false, connect = { member },
    options = { data = test.folder() .. "/" .. name } })
  client:wait_for("sales")
  return client
end

local function holt(node, ...)
  local words = { ... }
  table.insert(words, "--control=" .. node.control)
  local program = test.holt(table.unpack(words))
  return program:wait(), program:output()
end

describe("the fleet", function()
  after_each(webs.close_all)

  it("is shown by the command, the API and the dashboard, with the clients' text as text", function()
    local office, address = start_member()
    local gone = start_client("shop1", office)
    start_client("shop2", office, { file = MARKUP .. ".lua" })
    gone:eval("for i = 1, 3 do assert(sales:emit('Sale', i)) end")
    gone:stop()
    office:wait_for("node:fleet().counts.away == 1 and node:fleet().counts.ok == 1")
    office:eval([[assert(node:map("holt.clients"):set("duplicate/shop2",
      { { member = "office", address = "192.0.2.1" }, { member = "office", address = "192.0.2.2" } }))]])
    assert.matches("DUPLICATE: 2 live clients have the name 'shop2': 192.0.2.1 at office, 192.0.2.2", select(2, holt(office, "status")))

    local code, text = holt(office, "fleet")
    assert.equal(0, code)
    assert.matches("^2 clients: 1 away, 1 ok\n", text)
    assert.matches("\nshop1 +away +%d+ s ago +office +shop.lua +%x+ +[%d.]+ +%d+ s old +3\nshop2 +ok +now +office +<img", text)
    assert.not_matches("\27", text)
    local remote = test.holt("fleet", "--json", "--state", "ok", "--connect", office:address())
    assert.same({ 0, "shop2" }, { remote:wait(), json.decode(remote:output("stdout")).name })
    assert.not_equal(0, (holt(office, "fleet", "--state", "lost")))

    local function request(name, path, method)
      return assert(webs.request("http://" .. address .. path, { method = method, headers = { Authorization = "Bearer " .. token(name) } }))
    end
    assert.matches("\nholt_cluster_duplicate_clients 1\n", request("reader", "/metrics").body)
    assert.equal("shop1", request("reader", "/v1/fleet?limit=1"):json().clients[1].name)
    assert.equal(403, request("other", "/v1/fleet").status)
    assert.is_nil(request("other", "/dashboard/fleet"):json().fleet)
    assert.equal(403, request("reader", "/v1/fleet/shop1", "DELETE").status)
    assert.equal(409, request("admin", "/v1/fleet/shop2", "DELETE").status)

    local page = browser(("http://any:%s@%s"):format(token("admin"), address))
    page:screen(360, 1400, "light")
    page:view("fleet")
    page:wait_text("#fleet", "shop1\taway\t%d+ s ago\t3\t.*shop2\tok\tnow\t0\tcurrent\t<img src=x")
    page:wait_text("#alerts", "2 live clients have the name 'shop2'")
    assert.same({ 0, 360 }, page:eval("[document.images.length, document.documentElement.scrollWidth]"))
    assert.same({}, page:send("/se/log", { type = "browser" }))
    page:shot("fleet")

    assert.equal(1, (holt(office, "fleet", "forget", "shop2")))
    assert.equal(0, (holt(office, "fleet", "forget", "shop1")))
    assert.equal(1, (holt(office, "fleet", "forget", "shop1")))
  end)

  releases.previous("has the clients of a member of the previous release, and does not warn of it", function(old)
    local script = MEMBER:gsub("members = 1", "members = 2")
    local office = test.start({ name = "office", script = script })
    local annex = test.start({ name = "annex", script = script, connect = { office }, program = old })
    office:wait_for("node:ready(1) and node:transfer('office')", 30)
    start_client("shop1", annex)
    local fleet = office:wait_for("local fleet = node:fleet() return fleet.count == 1 and fleet", 30)
    assert.same({ "ok", {} }, { fleet.clients[1].state, fleet.warnings })
  end)
end)
