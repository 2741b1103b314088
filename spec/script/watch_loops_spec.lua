-- Loops over `map:watch` in a reload, and their records.
local lists = require("holt.util.lists")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  stash, seen, pause = holt.stash, seen or {}, pause or 0.1
  local core = require "holt.core"
  function core.log(_, text) warning = text:match("not handled: %%d+") or warning end
  node.events:on("error", function() end)
  local map = node:map("m")
  function fill(from, to) for i = from, to do assert(map:set(i, i)) end end
  local function kept() stash.watch = stash.watch or map:watch() return stash.watch end
  local function handle(change) holt.sleep(pause) seen[#seen + 1] = change.key end
  holt.go(function()
    %s
    seen[#seen + 1] = "ended"
  end)]]
local PLAIN, STASHED = "for c in map:watch() do handle(c) end", "for c in kept() do handle(c) end"
local CALLED = "local w = map:watch() while true do handle(w()) end"
local POLLING = {
  CALLED,
  "while true do handle(kept()()) end",
  "local w = map:watch() while true do handle(select(2, assert(pcall(w)))) end",
  "local w = map:watch() for c in function() return w() end do handle(c) end",
  "local w = map:watch { timeout = 0 } while true do for c in w do handle(c) end holt.sleep(1) end",
}
local TIMED = "local w = map:watch { timeout = 0 } holt.every(60, function() for c in w do handle(c) end end)"

for _, name in ipairs({ "n1", "c1" }) do
  local function scenario(title, watch, pause, f)
    it(title, function()
      local plan = { script = test.write("node.lua", SCRIPT:format(watch)), nodes = 1, clients = 1, seeds = 2 }
      local report = test.sim.run(plan, function(s)
        s:ready()
        s:run(2)
        s:eval(name, "pause = " .. pause)
        s:eval("n1", "fill(1, 30)")
        f(s)
      end)
      assert(not report.failure, report.failure and report.failure.text)
    end)
  end

  local function record(s)
    return s:eval(name, [[
      local found = require("holt.util.lists").find_by(require("holt.script.records").list(node), "kind", "watch")
      return { calls = found.calls, backlog = found.backlog }]])
  end

  local function reload_and_expect_all(s)
    assert(s:reload(name))
    s:eval("n1", "fill(31, 31)")
    s:run(15)
    local keys = {}
    for i = 1, 31 do
      keys[i] = i
    end
    assert.same(keys, s:eval(name, "seen"))
  end

  describe("a loop over a watch at " .. name, function()
    for _, watch in ipairs({ PLAIN, STASHED }) do
      scenario("handles and counts each change in order through a reload: " .. watch .. " #slow", watch, 0.1, function(s)
        reload_and_expect_all(s)
        assert.same({ 31, 0 }, { record(s).calls, record(s).backlog })
      end)
    end

    scenario("handles each change once and in order if reloads follow each other in one round #slow", PLAIN, 2, function(s)
      s:eval(name, "pause = 0.01")
      assert(s:reload(name))
      s:run(0.1)
      s:eval("n1", "fill(31, 33)")
      s:run(0.1)
      assert(s:reload(name))
      s:eval("n1", "fill(34, 35)")
      s:run(15)
      local keys = {}
      for i = 1, 35 do
        keys[i] = i
      end
      assert.same(keys, s:eval(name, "seen"))
    end)

    for _, code in ipairs(POLLING) do
      scenario("catches up at a reload if it polls: " .. code .. " #slow", code, 0.1, function(s)
        reload_and_expect_all(s)
        assert(s:reload(name))
        s:run(10)
        assert.is_nil(s:eval(name, "warning"))
      end)
    end

    for _, case in ipairs({ { TIMED, 1 }, { CALLED, 1 }, { CALLED, 20 } }) do
      scenario(("warns of what it cannot catch up: %s, after %d s #slow"):format(case[1], case[2]), case[1], 1000, function(s)
        s:run(case[2])
        assert(s:reload(name))
        s:run(10)
        assert.equal("not handled: 30", s:eval(name, "warning"))
      end)
    end

    scenario("does not warn if a timer has read everything #slow", TIMED, 0, function(s)
      s:run(70)
      assert(s:reload(name))
      s:run(10)
      assert.is_nil(s:eval(name, "warning"))
    end)

    scenario("gets the change of a hung round again from the stash #slow", STASHED, 1000, function(s)
      s:run(1)
      s:eval(name, "pause = 0")
      reload_and_expect_all(s)
    end)

    scenario("shows its backlog while it hangs, and a reload warns of it", PLAIN, 1000, function(s)
      s:run(3)
      assert.equal(29, record(s).backlog)
      assert(s:reload(name))
      s:eval("n1", "fill(31, 31)")
      s:run(10)
      assert.equal("not handled: 30", s:eval(name, "warning"))
    end)
  end)
end

describe("a watch that an error has ended #slow", function()
  it("is named by the status and an alert until a reload", function()
    test.expect_error("bad argument #1 to 'sleep'")
    local node = test.start { name = "a", flags = { "--data", test.folder() }, file = test.write("main.lua", SCRIPT:format(PLAIN)) }
    local list = "require('holt.script.records').list(node)"
    node:wait_for("#" .. list .. " == 3")
    node:eval "pause = {} fill(1, 1)"
    local function ended() return lists.find_by(node:eval(list), "has_ended", true) end
    local codes = {}
    require("holt.monitor.handlers").alert(function(_, code) codes[#codes + 1] = code end, { test.wait_until("it ends", ended) }, {}, 0)
    assert.same({ "failing_handler" }, codes)
    node:eval("require('holt.core').probe_start(node, false)")
    local metrics = node:eval("require('holt.monitor.prometheus')(node, require('holt.monitor.privacy').ALL)")
    assert.matches('\nholt_handler_ended{kind="watch",[^\n]*} 1\n', metrics)
    node:holt("status"):wait_output("ended by an error")
    node:holt("reload"):wait()
    test.wait_until("it runs again", function() return not ended() end)
  end)
end)

describe("a reader that follows a journal without a cursor #slow", function()
  local script = [[
    local holt = require "holt"
    local node = holt.node { cluster = { members = 1 } }
    log, sum = node:journal("j", { codec = "json" }), sum or 0
    holt.go(function()
      for entry in log:read { follow = true, filter = "A" } do holt.sleep(1) sum = sum + entry.payload end
    end)]]

  test.sim("passes its backlog on at a reload", { script = test.write("follow.lua", script), nodes = 1, seeds = 2 }, function(s)
    s:ready()
    s:eval("n1", "for i = 1, 10 do assert(log:emit('A', i)) end")
    for _ = 1, 2 do
      s:run(2.5)
      assert(s:reload("n1"))
    end
    s:run(15)
    assert.equal(55, s:eval("n1", "sum"))
  end)
end)
