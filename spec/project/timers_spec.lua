-- HOLT_SPEC_TIMERS=default gives the nodes of specs the timers that users have.
local test = require("holt.test")

-- It prints the timers that are set at a node of each way to start one.
local SPEC = [==[
local carry = require("spec.helper.carry")
local cluster = require("spec.helper.cluster")
local test = require("holt.test")

local TIMERS = [[
  local settings, names = node[require("holt.node.fields").SETTINGS], {}
  for _, name in ipairs { "ack_interval", "backoff_min", "backoff_max", "election_timeout", "heartbeat" } do
    if settings[name] or (settings.cluster or {})[name] then names[#names + 1] = name end
  end
  return table.concat(names, " ")]]

it("prints", function()
  local script = test.write("node.lua", 'node = require("holt").node {}')
  local member <close> = cluster.start(1)[1]
  print("timers of own process: " .. load("local node = ... " .. TIMERS)(member))
  print("timers of run: " .. test.run(script, { name = "a" }):eval(TIMERS))
  print("timers of up: " .. test.up({ script = script, nodes = { "b" } }).b:eval(TIMERS))
  print("timers of carry: " .. carry.start("c"):eval(TIMERS))
end)
]==]

local function timers_set_with(variable)
  local path = test.write("inner_spec.lua", SPEC)
  local busted = test.program { "busted", "--lua=lua5.4", "--helper=spec.helper.timers", path, env = { HOLT_SPEC_TIMERS = variable } }
  assert.equal(0, busted:wait(), busted:output())
  local by_way = {}
  for way, names in busted:output("stdout"):gmatch("timers of ([%l ]+): ([%l_ ]*)") do
    by_way[way] = names
  end
  return by_way
end

describe("the timers of the nodes of a spec", function()
  it("are short", function()
    local LINKS, ELECTIONS = "ack_interval backoff_min backoff_max", "election_timeout heartbeat"
    assert.same({ ["own process"] = LINKS .. " " .. ELECTIONS, run = LINKS, up = LINKS, carry = ELECTIONS }, timers_set_with(false))
  end)

  it("are the defaults with HOLT_SPEC_TIMERS=default", function()
    assert.same({ ["own process"] = "", run = "", up = "", carry = "" }, timers_set_with("default"))
  end)
end)
