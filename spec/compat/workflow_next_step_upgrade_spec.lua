-- Runs pass between workers that store the names of their steps and those of release 0.6, in a held upgrade and on its way back.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

-- Each step of the run waits until the spec lets it end.
local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { defaults = "0.6", request_timeout = 60, handler_warning = 0, cluster = { members = 1 } }
  may_end = {}
  flow = node:workflow("flow", { visibility = 1 }, function(w)
    for _, name in ipairs { "open", %q, "ship", "close" } do
      w:step(name, function()
        current = name
        while not may_end[name] do holt.sleep(0.02) end
      end)
    end
  end)]]

local function start(program)
  test.executable = program
  local path = test.write("shop.lua", SCRIPT:format("pay"))
  local node = test.run(path, { name = "m", env = { HOLT_DATA = path .. ".data", HOLT_HOLD_VERSION = "1" } })
  node:eval("assert(node:ready()) assert(flow:start('r'))")
  node:wait_for("current == 'open'")
  return node
end

local function replace(node, program, code)
  node:kill()
  test.executable = program
  test.write("shop.lua", code)
  node:restart()
end

local function advance(node, from, to)
  node:eval(("may_end.%s = true"):format(from))
  node:wait_for(("current == '%s'"):format(to))
end

describe("a run whose workers are killed", function()
  releases.one("HOLT_0_6", "passes from each release to the other, and repeats no recorded step", function(old, new)
    local code = SCRIPT:format("pay")
    local node = start(old)
    replace(node, new, code)
    advance(node, "open", "pay")
    replace(node, old, code)
    advance(node, "pay", "ship")
    replace(node, new, code)
    advance(node, "ship", "close")
    replace(node, new, code .. " -- release 2")
    node:eval("may_end.close = true")
    node:wait_for("(flow:get('r') or {}).state == 'done'")
  end)

  releases.one("HOLT_0_6", "is stuck under other code if release 0.6, which stores no name, was in a step", function(old, new)
    local node = start(new)
    replace(node, old, SCRIPT:format("pay"))
    advance(node, "open", "pay")
    replace(node, new, SCRIPT:format("charge"))
    node:wait_for("(flow:get('r') or {}).state == 'stuck'")
    assert.is_nil(node:eval("current"))
  end)
end)
