-- Offline copies and restores of data directories, beside the previous release, which knows no marks.
local holt = require("holt")
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 }, request_timeout = 30 }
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
local function start_both(office_program, shop_program)
  local office = start("office", office_program, {})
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

  releases.one("HOLT_PREVIOUS", "a copy of the previous release is compared, and that release reads it again", function(OLD, NEW)
    local office, shop = takes_the_entries(NEW, OLD, NEW)
    shop:stop()
    office:stop()
    assert.equal("new", start_shop(OLD, office):eval("keys()"))
  end)

  releases.one("HOLT_PREVIOUS", "a copy is compared with a member of the previous release", function(OLD, NEW)
    takes_the_entries(OLD, NEW, NEW)
  end)

  releases.one("HOLT_PREVIOUS", "the member names a client of the previous release that it cannot serve", function(OLD, NEW)
    local office = start_both(NEW, OLD)
    restore(office)
    office:wait_output("the cluster has gone back behind revision %d+, which client 'shop' has seen")
  end)
end)
