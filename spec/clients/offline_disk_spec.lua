-- The offline copy of a map on real processes: disks, rights, restores, operators, and members of the last release.
local holt = require("holt")
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 }, request_timeout = 30 }
  prices = node:map("prices", { offline = node.name == "shop" or nil })
  function fill(count)
    for first = 1, count, 1000 do
      local batch = {}
      for i = first, first + 999 do batch["sku" .. i] = i end
      assert(prices:set_all(batch))
    end
  end
]]

local function start_node(name, options, ...)
  options.name, options.script = name, SCRIPT
  options.flags = { "--data", test.folder() .. "/" .. name, ... }
  return test.start(options)
end

local function start(program)
  local office = start_node("office", { program = program })
  office:eval("fill(10000)")
  local shop = start_node("shop", { listen = false, connect = { office } }, "--client")
  assert.equal(10000, (shop:eval("prices:size()")))
  return office, shop
end

local function file_of(pattern)
  local folder = test.folder() .. "/shop/copies/"
  for _, name in ipairs(assert(holt.file.list(folder))) do
    if name:find(pattern) then
      return folder .. name
    end
  end
end

-- After this the member has no history of earlier changes.
local FORGET = "for i = 1, 20 do assert(node:map('busy'):set('x', ('x'):rep(500000 + i))) end"

describe("an offline copy on a real disk", function()
  it("grows by about the size of a change, and gives room back", function()
    local _, shop = start()
    local before = holt.file.stat(file_of("%.%d$")).size
    shop:eval("prices:set('tea', ('x'):rep(1000)) prices:get('tea')")
    assert.near(before + 1000, holt.file.stat(file_of("%.%d$")).size, 50)
    shop:eval("prices:clear() prices:size()")
    assert.equal(0, holt.file.stat(file_of("%.%d$")).size)
  end)

  it("is shown by holt status and the metrics", function()
    local office, shop = start()
    office:stop()
    shop:wait_for("not prices:copy().is_current")
    shop:holt("status"):wait_output("copy +prices: %d+ s old, 10000 entries")
    local port = test.free_port()
    shop:stop()
    start_node("shop", { listen = false, connect = { office } }, "--client", "--http", "127.0.0.1:" .. port):eval("prices:ready()")
    local text = assert(holt.http.request(("http://127.0.0.1:%d/metrics"):format(port))).body
    assert.matches('holt_copy_age_seconds{map="prices",prefix=""} %d', text)
    assert.matches('holt_copy_entries{map="prices",prefix=""} 10000', text)
  end)

  it("refuses each damage of its files, and is fetched again #slow", function()
    local office, shop = start()
    office:stop()
    math.randomseed(1)
    local READ = "prices:copy() return select(2, prices:size { timeout = 0, try = true }).code"
    for round = 1, 24 do
      shop:stop()
      local path = file_of(round % 2 == 0 and "%.head$" or "%.%d$")
      local whole = assert(holt.file.read(path))
      local at = math.random(round <= 8 and 12 or #whole)
      local rest = round % 3 == 0 and "" or string.char(whole:byte(at) ~ math.random(255)) .. whole:sub(at + 1)
      assert(holt.file.write(path, whole:sub(1, at - 1) .. rest))
      shop:restart()
      assert.equal("corrupt", (shop:eval(READ)))
      assert(holt.file.write(path, whole))
    end
    shop:stop()
    assert(holt.file.remove(file_of("%.%d$")))
    shop:restart()
    office:restart()
    assert.same({ 10000 }, { shop:eval("prices:size(), prices:copy().problem") })
  end)

  it("is read again after an error of the disk, without a network", function()
    local office, shop = start()
    office:stop()
    shop:stop()
    local path = file_of("%.%d$")
    assert(holt.file.rename(path, path .. ".aside"))
    assert(holt.process.run({ "mkdir", path }).ok)
    shop:restart()
    assert.equal("io", (shop:eval("prices:copy().problem_code")))
    shop:eval(("assert(os.remove(%q)) assert(os.rename(%q, %q))"):format(path, path .. ".aside", path))
    shop:wait_for("prices:size { timeout = 0 } == 10000")
  end)

  it("stays at its revision while the disk is full", function()
    local office, shop = start()
    local function limit(bytes)
      assert(holt.process.run({ "prlimit", "--pid", tostring(shop.process:pid()), ("--fsize=%s:"):format(bytes) }).ok)
    end
    limit(holt.file.stat(file_of("%.%d$")).size + 10)
    office:eval("prices:set('sku1', 7)")
    shop:wait_for("prices:copy().problem_code == 'disk_full'")
    assert.same({ 1, false }, { shop:eval("prices:get('sku1'), prices:copy().is_current") })
    limit("unlimited")
    shop:wait_for("prices:get('sku1') == 7")
    office:stop()
    shop:kill()
    shop:restart()
    assert.equal(7, (shop:eval("prices:get('sku1')")))
  end)

  it("goes back with a cluster that was restored #slow", function()
    local office, shop = start()
    local backup, data = test.folder() .. "/backup", test.folder() .. "/office"
    assert.equal(0, office:holt("backup", backup):wait())
    shop:eval("prices:set_all { sku1 = 7, tea = 1 } prices:size()")
    office:stop()
    assert(holt.file.rename(data, data .. ".lost"))
    local restore = test.holt("restore", backup, "--data", data)
    assert.equal(0, restore:wait(), restore:output())
    office:restart()
    shop:wait_output("restored or replaced")
    assert.same({ 1, 10000 }, { shop:eval("prices:get('sku1'), prices:size()") })
  end)

  it("keeps its entries at an empty cluster if it is protected, also after a restart, and follows a restore #slow", function()
    local backup, data = test.folder() .. "/backup", test.folder() .. "/office"
    local script = SCRIPT:gsub("members = 1", "%0, client_timeout = 0.5, protect_offline_maps = true")
    local office = test.start({ name = "office", script = script, flags = { "--data", data } })
    office:eval("assert(prices:set('tea', 1))")
    assert.equal(0, office:holt("backup", backup):wait())
    local flags = { "--data", test.folder() .. "/shop", "--client" }
    local shop = test.start({ name = "shop", script = script, listen = false, connect = { office }, flags = flags })
    assert.equal(2, (shop:eval("prices:set('tea', 2) return prices:get('tea')")))
    local function assert_kept()
      shop:wait_for("prices:copy().problem_code == 'foreign'")
      assert.same({ 2, false }, { shop:eval("prices:get('tea'), prices:copy().is_current") })
    end
    office:stop()
    assert(holt.file.rename(data, data .. ".lost"))
    office:restart()
    assert_kept()
    shop:kill()
    shop:restart()
    assert_kept()
    office:stop()
    assert(holt.file.rename(data, data .. ".empty"))
    assert.equal(0, test.holt("restore", backup, "--data", data):wait())
    office:restart()
    shop:wait_for("prices:get('tea') == 1 and prices:copy().is_current and not prices:copy().problem")
  end)

  it("gets nothing more once the right to read is lost #slow", function()
    local keys = test.folder() .. "/keys"
    for _, words in ipairs({ { "init" }, { "issue", "office" }, { "issue", "shop" } }) do
      assert.equal(0, test.holt("keys", words[1], "--dir", keys, words[2]):wait())
    end
    local office = start_node("office", {}, "--keys", keys .. "/office.keys")
    local shop = start_node("shop", { listen = false, connect = { office } }, "--client", "--keys", keys .. "/shop.keys")
    shop:eval("prices:set('tea', 1) prices:size()")
    shop:stop()
    assert.equal(0, test.holt("keys", "renew", "--dir", keys, "shop", "--deny", "read prices"):wait())
    office:eval("prices:set('tea', 2)")
    shop:restart()
    shop:wait_for("prices:copy().problem_code == 'denied'")
    assert.same({ 1, false }, { shop:eval("prices:get('tea'), prices:copy().is_current") })
    shop:wait_for("node:map('prices', { offline = true, codec = 'json' }):copy().problem_code == 'denied'")
  end)

  releases.previous("follows a member of the previous release", function(old)
    local office, shop = start(old)
    assert.equal(7, (shop:eval("prices:set('sku1', 7) return prices:get('sku1')")))
    shop:kill()
    office:eval("prices:remove('sku2') " .. FORGET)
    shop:restart()
    shop:wait_for("prices:size() == 9999 and prices:copy().is_current")
  end)
end)
