local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local PLAIN_LUA = { LUA_PATH = package.path, LUA_CPATH = package.cpath, LD_PRELOAD = os.getenv("LD_PRELOAD") }

local function output_of(program)
  assert.equal(0, program:wait(), program:output())
  return program:output():match("seen: ([^\n]*)")
end

local function run(source)
  return output_of(test.holt("run", test.write("script.lua", source)))
end

-- It computes through many ticks of the watchdog, and sums up which event came in which round.
local EVENTS = [[
local mask, count, rounds = %q, %d, %d
local core = package.loaded["holt.core"]
if core then core.watch(0.005, 0) end
local round, events, sum = 0, 0, 0
local function hook(event, line)
  events, sum = events + 1, sum * 31 + #event + (line or 0) + round
end
local function leaf(n) return math.abs(n) end
local function branch(n) return leaf(n) end
local co = coroutine.create(function()
  for i = 1, rounds do
    round = branch(i)
  end
end)
debug.sethook(co, hook, mask, count)
local turns = core and select(3, core.watch_counts())
assert(coroutine.resume(co))
assert(not core or select(3, core.watch_counts()) > turns, "the watchdog did not run")
print("seen: " .. events, sum, debug.gethook(co) == hook, select(2, debug.gethook(co)))
]]

describe("debug.sethook", function()
  for _, case in ipairs({
    { "", 1000000000, 3e6 }, { "", 1234567, 3e6 }, { "", 100, 3e6 }, { "l", 0, 5e5 }, { "c", 0, 5e5 }, { "r", 0, 1e6 },
    { "cr", 1001, 3e5 }, { "crl", 250001, 2e5 },
  }) do
    it(("gives the events of plain Lua for the mask '%s' and the count %d #slow"):format(case[1], case[2]), function()
      local mask, count, rounds = table.unpack(case)
      local source = EVENTS:format(mask, count, seeds.sample_of(rounds, rounds // 4)) -- A quarter still takes many ticks.
      assert.equal(assert(output_of(test.program { "lua5.4", test.write("plain.lua", source) })), run(source))
    end)
  end

  it("at the top level reaches waiting, pooled and new tasks until it is removed", function()
    assert.equal("301 301", run([[
      local holt = require "holt"
      local calls = 0
      local function body() end
      local function burst()
        local last
        for _ = 1, 300 do last = holt.go(body) end
        last:join()
        collectgarbage()
      end
      local gate = require("holt.core").gate()
      local waiting = holt.go(function() gate:wait() body() end)
      burst()
      debug.sethook(function()
        if debug.getinfo(2, "f").func == body then calls = calls + 1 end
      end, "l")
      gate:open()
      waiting:join()
      burst()
      local hooked = calls
      debug.sethook()
      burst()
      print(("seen: %d %d"):format(hooked, calls))
    ]]))
  end)

  it("keeps the budget of a handler from its tasks and from later handlers #slow", function()
    assert.equal("false true true", run([[
      local holt = require "holt"
      local node = holt.node {}
      local function shared() end
      local function work()
        for _ = 1, 100000 do end
        return debug.gethook() == shared
      end
      debug.sethook(shared, "r")
      local child
      node:serve("limited", function()
        debug.sethook(function() error("too long") end, "", 50000)
        child = holt.go(work)
        return (pcall(work))
      end)
      node:serve("free", work)
      print(("seen: %s %s %s"):format(node:call "limited", node:call "free", select(2, child:join())))
      holt.exit(0)
    ]]))
  end)

  for kind, source in pairs({
    queue = 'local queue = node:queue("q") queue:put(1) queue:put(2) queue:work(handle)',
    channel = "local channel = holt.channel(2) channel:send(1) channel:send(2) channel:work(handle)",
  }) do
    it("ends with the call that has set it in a worker of a " .. kind, function()
      assert.equal("true", run([[
        local holt = require "holt"
        local node = holt.node { cluster = { members = 1 } }
        local function shared() end
        local function handle(n)
          if n == 1 then return debug.sethook(error, "", 50000) end
          print(("seen: %s"):format(debug.gethook() == shared))
          os.exit(0)
        end
        debug.sethook(shared, "", 50000)
      ]] .. source))
    end)
  end

  it("works in the handlers after one whose hook raised at every return #slow", function()
    assert.equal("1 1 1", run([[
      local holt = require "holt"
      local node = holt.node {}
      node:serve("fail", function() debug.sethook(error, "r") end)
      node:serve("count", function()
        local calls = 0
        debug.sethook(function() calls = calls + 1 end, "c")
        debug.sethook()
        return calls
      end)
      assert(not node:call "fail")
      print(("seen: %d %d %d"):format(node:call "count", node:call "count", node:call "count"))
      holt.exit(0)
    ]]))
  end)

  it("does not make a wait count as holding the loop #slow", function()
    assert.equal("true", run([[
      local holt, core = require "holt", require "holt.core"
      local held = 0
      core.on_held(function(seconds) held = seconds end)
      holt.sleep(0.1)
      debug.sethook(function() end, "", 1e9)
      os.execute("sleep 0.3")
      holt.sleep(1)
      local began = holt.now()
      held = 0
      for _ = 1, 200000 do end
      holt.sleep(0)
      print("seen: " .. tostring(held < holt.now() - began + 0.5))
    ]]))
  end)

  it("does not see the Lua that lists the tasks while the loop is held #slow", function()
    local path = test.write("held.lua", [[
      local holt, core = require "holt", require "holt.core"
      local has_listed, has_seen = false, false
      local function list() has_listed = true end
      core.on_held(list)
      debug.sethook(function() has_seen = has_seen or debug.getinfo(2, "f").func == list end, "c")
      holt.go(function() repeat until has_listed end):join()
      print("seen: " .. tostring(has_seen))
    ]])
    assert.equal("false", output_of(test.program { "lua5.4", path, env = PLAIN_LUA }))
  end)

  it("keeps a hook that was set before holt was loaded #slow", function()
    local path = test.write("early.lua", [[
      local function hook() end
      debug.sethook(hook, "l")
      local _, found = require("holt").go(debug.gethook):join()
      print("seen: " .. tostring(found == hook))
    ]])
    assert.equal("true", output_of(test.program { "lua5.4", path, env = PLAIN_LUA }))
  end)
end)
