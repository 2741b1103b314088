-- Offline copies and restores of data directories, beside release 0.4, which knows no marks.
-- Tags: release
local holt = require("holt")
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1, snapshot_threshold = 50 }, request_timeout = 30 }
  codes = node:map("codes", { offline = true })
  function pad(count)
    for i = 1, count do assert(node:map("other"):set("n", i)) end
  end
  function keys()
    local list = {}
    for key in codes:keys { limit = 10 } do list[#list + 1] = key end
    return table.concat(list, " ")
  end
]]

local function start(name, program, options, ...)
  options.name, options.script, options.program = name, SCRIPT, program
  options.flags = { "--data", test.folder() .. "/" .. name, ... }
  return test.start(options)
end

local function start_shop(program, office)
  return start("shop", program, { listen = false, connect = { office } }, "--client")
end

local function run(...)
  assert.equal(0, assert(holt.process.run({ ... })).code)
end

-- The shop has seen a write that is not in the copy of the office's directory.
local function start_both(office_program, shop_program, office_flag)
  local office = start("office", office_program, {}, office_flag)
  office:eval("assert(codes:set('old', 1))")
  office:pause()
  run("cp", "-a", test.folder() .. "/office", test.folder() .. "/monday")
  office:resume()
  office:eval("pad(20) assert(codes:set('forgotten', 2))")
  local shop = start_shop(shop_program, office)
  shop:wait_for("keys() == 'forgotten old'")
  return office, shop
end

local function restore(office)
  office:stop()
  run("rm", "-r", test.folder() .. "/office")
  run("mv", test.folder() .. "/monday", test.folder() .. "/office")
  office:restart()
end

describe("after a restore of a data directory", function()
  local function takes_the_entries(office_program, first_program, second_program)
    local office, shop = start_both(office_program, first_program)
    shop:stop()
    restore(office)
    office:eval("assert(codes:set('new', 3)) assert(codes:remove('old')) pad(40)")
    shop = start_shop(second_program, office)
    shop:wait_for("codes:copy().is_current")
    assert.equal("new", shop:eval("keys()"))
    return office, shop
  end

  releases.one("HOLT_0_4", "a copy of release 0.4 is compared, and that release reads it again", function(OLD, NEW)
    local office, shop = takes_the_entries(NEW, OLD, NEW)
    shop:stop()
    office:stop()
    assert.equal("new", start_shop(OLD, office):eval("keys()"))
  end)

  releases.one("HOLT_0_4", "a copy is compared with a member of release 0.4", function(OLD, NEW)
    takes_the_entries(OLD, NEW, NEW)
  end)

  releases.one("HOLT_0_4", "the member names a client of release 0.4 that it cannot serve", function(OLD, NEW)
    local office = start_both(NEW, OLD)
    restore(office)
    office:wait_output("the cluster has gone back behind revision %d+, which client 'shop' has seen")
  end)
end)

describe("the offline copy of a member that is held at the version of release 0.4", function()
  local COUNT = [[
    local ask = require "holt.backend.client.ask"
    local wait = ask.wait
    comparisons, heard = 0, {}
    function ask.wait(own, limit, name, ...)
      comparisons = comparisons + (name == "copies.open" and 1 or 0)
      return wait(own, limit, name, ...)
    end
    for _, event in ipairs { "insert", "update", "remove", "resync" } do
      codes:on(event, function() heard[#heard + 1] = event end)
    end]]

  local function create_office(program)
    local office = start("office", program, {})
    office:eval("assert(node:ready(20))")
    office:stop()
  end

  for _, case in ipairs({ { "is behind it", 0 }, { "has passed it", 25 }, { "has passed it, and has compacted its log", 200 } }) do
    releases.one("HOLT_0_4", "takes the entries of a restored cluster that " .. case[1], function(OLD, NEW)
      create_office(OLD)
      local office, shop = start_both(NEW, NEW, "--hold-version")
      shop:stop()
      restore(office)
      office:eval(("assert(codes:set('new', 3)) assert(codes:remove('old')) pad(%d)"):format(case[2]))
      shop = start_shop(NEW, office)
      shop:wait_for("codes:copy().is_current")
      assert.equal("new", shop:eval("keys()"))
    end)
  end

  releases.one("HOLT_0_4", "is compared once for each start of the member, and tells each change", function(OLD)
    create_office(OLD)
    local script = test.write("node.lua", SCRIPT)
    local office = test.run(script, { name = "office", options = { data = test.folder() .. "/office", hold_version = true } })
    local shop = test.run(script, { name = "shop", client = true, connect = office, options = { data = test.folder() .. "/shop" } })
    shop:wait_for("codes:copy().is_current")
    shop:eval(COUNT)
    shop:cut()
    office:kill()
    office:restart()
    office:eval("assert(codes:set('a', 1)) assert(codes:set('a', 2)) assert(codes:remove('a'))")
    shop:heal()
    shop:wait_for("#heard == 3")
    assert.same({ 1, { "insert", "update", "remove" } }, { shop:eval("return comparisons, heard") })

    shop:cut()
    shop:wait_for("not codes:copy().is_current")
    shop:heal()
    shop:wait_for("codes:copy().is_current")
    assert.equal(1, shop:eval("comparisons"))
  end)
end)
