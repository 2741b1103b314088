-- The deadline of a request within holt.all, holt.race and holt.timeout.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  local map = node:map "m"
  took = {}
  -- No write succeeds, since the other members are down.
  local function write(name, options)
    local began = holt.now()
    local _, err = map:set("a", 1, options)
    took[name] = holt.now() - began
    return err.code
  end
  local handlers = {
    all = function() return holt.all { function() return write "all" end }[1] end,
    race = function() return select(2, holt.race { function() return write "race" end }) end,
    timeout = function() return holt.timeout(60, write, "timeout") end,
    nested = function()
      return holt.timeout(60, function()
        holt.sleep(0.5)
        return holt.all { function() return write "nested" end }[1]
      end)
    end,
    own_timeout = function() return holt.timeout(60, write, "own_timeout", { timeout = 3 }) end,
    background = function() return holt.timeout(60, function() return holt.go(write, "background") ~= nil end) end,
    cleanup = function()
      return not holt.timeout(0.1, function()
        pcall(holt.sleep, 60)
        write "cleanup"
      end)
    end,
  }
  for name, handler in pairs(handlers) do
    node:serve(name, handler)
  end
  function ask(name)
    local reason, err = node:call(name, nil, { timeout = 1 })
    holt.sleep(10)
    return reason or "the caller's " .. err.code, took[name]
  end
  function write_outside()
    holt.timeout(60, write, "outside")
    return took.outside
  end
]]
local FULL_TIME = 5 -- seconds: the default of `request_timeout`

local function scenario(name, f)
  it(name, function()
    test.sim(name, { script = test.write("node.lua", SCRIPT), seeds = 1 }, function(s)
      s:ready()
      s:crash("n2")
      s:crash("n3")
      s:run(5)
      f(s)
    end)
  end)
end

describe("a write in a branch of a request's handler", function()
  local BRANCHES = { "all", "race", "timeout", "nested" }

  scenario("ends in time for the caller to learn why", function(s)
    for _, name in ipairs(BRANCHES) do
      assert.equal("no_quorum", (s:eval("n1", "ask(...)", name)), name)
    end
  end)

  scenario("keeps its own timeout", function(s)
    assert.near(3, select(2, s:eval("n1", "ask 'own_timeout'")), 0.1)
  end)

  scenario("has its full time in a background task, and in the cleanup after a cancel", function(s)
    for _, name in ipairs({ "background", "cleanup" }) do
      assert.near(FULL_TIME, select(2, s:eval("n1", "ask(...)", name)), 0.1, name)
    end
  end)

  scenario("leaves no deadline to a later task", function(s)
    s:eval("n1", "node:serve('quick', function() return holt.timeout(60, function() return true end) end) and nil")
    assert.near(FULL_TIME, s:eval("n1", "assert(node:call('quick', nil, { timeout = 1 })) return write_outside()"), 0.1)
  end)
end)
