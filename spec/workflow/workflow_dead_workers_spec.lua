-- A worker dies in a step, and other code takes its run. Under `strict` the run goes on only if something shows which step that was.
-- Tags: sample=3
local flows = require("spec.helper.flows")
local test = require("holt.test")

-- The step or undo that the run's input names hangs after its effect, until a start with `is_mended`.
local function script(body, options)
  return ([[
    holt = require "holt"
    is_mended = ...
    node = holt.node { cluster = { members = 1 } }
    if node.name == "n1" then return end
    local function effect(name, input)
      return function()
        print("did " .. name .. ";")
        if input == name and not is_mended then holt.sleep(1000) end
      end
    end
    local item = node:workflow("item", { visibility = 2, strict = true }, function(w, input) w:step("pack", effect("pack", input)) end)
    flow = node:workflow("flow", { visibility = 2, strict = true, %s }, function(w, input)
      local function step(name, undo)
        if undo then w:undo(undo, effect(undo, input)) end
        w:step(name, effect(name, input))
      end
      %s
    end)]]):format(options or "", body)
end

local OLD = [[step("open"); step("charge", "refund")]]
local BLOCKS = [[step("open"); step("is blocked"); do return nil, "blocked" end; step("charge", "refund")]]
local GUARDED = [[step("open"); if not w:began("charge") then step("is blocked") end; step("charge", "refund"); return nil, "blocked"]]
local AFTER_OPEN = [[step("open"); local _ = %s; step("is blocked"); return nil, "blocked"]]
local UNKNOWN = "died under other code.*%-%-skip unknown"

local function scenario(code, f)
  test.sim("dead workers", { script = test.write("old.lua", code), nodes = 1, clients = 1, seeds = 1 }, function(s)
    s:ready()
    f(s)
  end)
end

local function start(s, hanging)
  s:eval("c1", "flow:start('r', ...)", hanging)
  s:wait_output("c1", "did " .. hanging)
end

-- The worker is killed, and starts with this script.
local function replace(s, code)
  s:crash("c1")
  assert(s:deploy(test.write("new.lua", code), { by = "restart", nodes = "c1" }))
  s:restart("c1", { args = { "mended" } })
  s:ready()
end

local function assert_stuck(s)
  assert.matches(UNKNOWN, flows.await(s, "c1", "r", "stuck").error)
end

describe("a strict run whose worker has died", function()
  it("goes on under the same code", function()
    scenario(script(OLD), function(s)
      start(s, "charge")
      replace(s, script(OLD))
      flows.await(s, "c1", "r", "done")
      assert.same({ "open", "charge", "charge" }, flows.done(s))
    end)
  end)

  it("goes on after a start with the code of a reload, which had kept a library that the script requires late", function()
    local library = test.write("libraries/late.lua", "return {}")
    local code = ("package.path = %q .. package.path; %s; require 'late'"):format(library:gsub("late%.lua$", "?.lua;"), script(OLD))
    scenario(code, function(s)
      assert(s:reload("c1"))
      start(s, "charge")
      replace(s, code)
      flows.await(s, "c1", "r", "done")
    end)
  end)

  for remedy, expected in pairs({
    ["a rollback"] = { code = OLD, state = "done", effects = { "open", "charge", "charge" } },
    ["a guard"] = { code = GUARDED, state = "failed", effects = { "open", "charge", "charge", "refund" } },
    ["a skip"] = { state = "failed", effects = { "open", "charge", "is blocked" } },
  }) do
    it("is stuck under other code until " .. remedy, function()
      scenario(script(OLD), function(s)
        start(s, "charge")
        replace(s, script(BLOCKS))
        assert_stuck(s)
        if expected.code then
          replace(s, script(expected.code))
        else
          assert.equal(1, s:eval("c1", "flow:retry { skip = 'unknown' }"))
        end
        flows.await(s, "c1", "r", expected.state)
        assert.same(expected.effects, flows.done(s))
      end)
    end)
  end

  it("is named in a warning if a guard for another step hides the step that had begun", function()
    scenario(script(OLD), function(s)
      start(s, "charge")
      replace(s, script([[step("open"); if w:began("bill") then step("bill") end]]))
      flows.await(s, "c1", "r", "done")
      assert.matches("run 'r' of workflow 'flow' lost its lease at a worker that may have had other code", s:output("c1"), 1, true)
    end)
  end)

  it("names strict = false as the way to insert a step, and goes on with it", function()
    scenario(script(OLD), function(s)
      local inserted = [[step("open"); step("tax"); step("charge", "refund")]]
      start(s, "charge")
      replace(s, script(inserted))
      assert.matches("strict = false to insert a step", flows.await(s, "c1", "r", "stuck").error)
      replace(s, script(inserted, "strict = false"))
      flows.await(s, "c1", "r", "done")
      assert.same({ "open", "charge", "tax", "charge" }, flows.done(s))
    end)
  end)

  it("does not block a reload, also while it is ready for a worker", function()
    scenario(script(OLD), function(s)
      start(s, "charge")
      replace(s, script(BLOCKS))
      assert_stuck(s)
      s:eval("c1", "assert(flow:pause()); assert(flow:retry('r'))")
      assert(s:reload("c1"))
      s:eval("c1", "flow:resume()")
      assert_stuck(s)
    end)
  end)

  it("blocks a reload that lacks one of its records, also before a worker has taken it", function()
    scenario(script(OLD), function(s)
      start(s, "charge")
      s:eval("c1", "assert(flow:pause())")
      replace(s, script(OLD))
      s:run(5)
      local _, err = s:reload("c1", { script = test.write("renamed.lua", script([[step("begin"); step("charge", "refund")]])) })
      assert.matches("step 'begin' before the recorded step 'open'", tostring(err))
    end)
  end)

  it("stays stuck through a retry and a cancel", function()
    scenario(script([[step("charge", "refund")]]), function(s)
      start(s, "charge")
      replace(s, script([[step("tax")]]))
      for _, order in ipairs({ "retry", "cancel" }) do
        assert_stuck(s)
        assert(s:eval("c1", ("flow:%s('r')"):format(order)))
        s:run(1)
      end
      assert_stuck(s)
      assert.same({ "charge" }, flows.done(s))
    end)
  end)

  it("is stuck if the worker was in an undo", function()
    scenario(script([[step("charge", "refund"); return nil, "no"]]), function(s)
      start(s, "refund")
      replace(s, script([[step("charge", "repay"); return nil, "no"]]))
      assert_stuck(s)
      assert.same({ "charge", "refund" }, flows.done(s))
    end)
  end)

  it("is stuck if the worker was frozen, and goes on when that worker wakes", function()
    scenario(script(OLD), function(s)
      start(s, "charge")
      s:pause("c1")
      local other = s:add { client = true, script = test.write("new.lua", script(BLOCKS)) }
      s:wait_output(other, UNKNOWN)
      s:resume("c1")
      s:eval("c1", "is_mended = true")
      flows.await(s, "c1", "r", "done")
      assert.same({ "open", "charge", "charge" }, flows.done(s))
    end)
  end)

  it("knows its step if a stop has cut it short", function()
    scenario(script(OLD), function(s)
      start(s, "charge")
      s:stop("c1")
      replace(s, script(BLOCKS))
      assert.matches("passes over step 'charge'", flows.await(s, "c1", "r", "stuck").error)
    end)
  end)

  it("fits the former code, and no other, in holt workflow check, before and after a worker has taken it #slow", function()
    local code = [[node = require("holt").node { cluster = { members = 1 } }
      flow = node:workflow("flow", { visibility = 0.3, strict = true }, function(w)
        w:step(%q, function() has_begun = true; require("holt").sleep(1000) end)
      end)]]
    local path = test.write("deployed.lua", code:format("charge"))
    local worker = test.run(path, { name = "w", env = { HOLT_DATA = path .. ".data" } })
    worker:eval("assert(node:ready()); assert(flow:start('r'))")
    worker:wait_for("has_begun")
    worker:eval("assert(flow:pause())")
    worker:kill()
    test.write("deployed.lua", code:format("pay"))
    worker:restart()
    local function assert_checks()
      for name, exit_code in pairs({ charge = 0, pay = 1 }) do
        local check = test.holt { "workflow", "check", test.write(name .. ".lua", code:format(name)), "--control", worker.control }
        assert.equal(exit_code, check:wait(), check:output())
      end
    end
    worker:wait_for("(node:queue('workflow.flow.jobs'):get('r') or {}).state == 'ready'")
    assert_checks()
    worker:eval("flow:resume()")
    worker:wait_for("(flow:get('r') or {}).state == 'stuck'")
    assert_checks()
  end)

  it("is stuck as an item of a fan-out, whose parent waits", function()
    local code = script([[w:each("all", item, { "pack" })]])
    scenario(code, function(s)
      start(s, "pack")
      replace(s, (code:gsub('"pack", effect%("pack"', '"wrap", effect("wrap"')))
      s:run(5)
      assert.equal("waiting", s:eval("c1", "flow:get('r').state"))
      assert.equal(1, s:eval("c1", "node:workflow('item'):retry { skip = 'unknown' }"))
      flows.await(s, "c1", "r", "done")
    end)
  end)

  it("is stuck in a step, although an earlier worker has died in the wait before it", function()
    local waits = [[w:wait("go"); step("charge", "refund")]]
    scenario(script(waits), function(s)
      s:eval("c1", "flow:start('r', 'charge')")
      flows.await(s, "c1", "r", "waiting")
      s:stop("c1")
      s:eval("n1", [[node:workflow("flow"):signal("r", "go")
        assert(node:queue("workflow.flow.jobs"):reserve { visibility = 1, worker = "v1-000000" }):detach()]])
      s:run(2)
      s:restart("c1")
      s:wait_output("c1", "did charge")
      replace(s, script([[w:wait("go"); step("tax")]]))
      assert_stuck(s)
    end)
  end)

  for shown, case in pairs({
    ["w:has"] = { code = [[step("open"); if w:has("coupon") then step("coupon") end; step("charge")]], state = "done" },
    ["a version that the code reads"] = { code = [[step("open"); step(w.version < 2 and "charge" or "pay")]], version = 2, state = "done" },
    ["a version that the code ignores"] = { code = BLOCKS, version = 2, state = "stuck" },
    ["a guard before its last record"] = { code = [[w:began("coupon"); ]] .. BLOCKS, state = "stuck" },
    ["w:began for a step that is not next"] = { code = AFTER_OPEN:format([[w:began("mail")]]), state = "stuck" },
    ["w:has for a step that is not next"] = { code = AFTER_OPEN:format([[w:has("mail")]]), state = "stuck" },
    ["w:has for a step whose undo it skips"] = { code = GUARDED:gsub("began", "has"), state = "stuck" },
    ["a guard that inserts a step before a later one"] = {
      code = [[step("open"); if w:began("tax") or not w:began("mail") then step("tax") end; step("charge", "refund"); step("mail")]],
      state = "stuck",
    },
    ["a guard for the step that it goes on with"] = { code = [[step("open"); w:began("charge"); step("charge")]], state = "done" },
    ["a guard for a sleep"] = { code = [[step("open"); if w:began("nap") then w:sleep("nap", 1) end; step("charge")]], state = "done" },
  }) do
    it(("is %s with %s"):format(case.state, shown), function()
      scenario(script(OLD), function(s)
        start(s, "charge")
        replace(s, script(case.code, case.version and "version = 2"))
        flows.await(s, "c1", "r", case.state)
      end)
    end)
  end

  it("knows its step after a w:has that both codes have", function()
    local kept = [[step("open"); if w:has("coupon") then step("coupon") end; ]]
    scenario(script(kept .. [[step("charge", "refund")]]), function(s)
      start(s, "charge")
      replace(s, script(kept .. [[step("is blocked"); return nil, "blocked"]]))
      assert.matches("step 'charge'", flows.await(s, "c1", "r", "stuck").error)
    end)
  end)

  for remedy, expected in pairs({ ["the code of that worker"] = OLD, ["a skip"] = false }) do
    it("is stuck at the guard of a second deploy that lacks its step, also without strict, until " .. remedy, function()
      local renamed = [[step("open"); step(w:began(%q) and %q or %q)]]
      local function lenient(body) return script(body, "strict = false, visibility = 20") end
      scenario(lenient(OLD), function(s)
        start(s, "charge")
        replace(s, lenient(renamed:format("charge", "charge", "pay")))
        s:run(1)
        replace(s, lenient(renamed:format("pay", "pay", "bill")))
        s:run(20)
        assert_stuck(s)
        if expected then
          replace(s, lenient(expected))
        else
          assert.equal(1, s:eval("c1", "flow:retry { skip = 'unknown' }"))
        end
        flows.await(s, "c1", "r", "done")
        assert.same({ "open", "charge", expected and "charge" or "bill" }, flows.done(s))
      end)
    end)
  end

  it("goes on at the guard of a rollback that has come before the end of its lease", function()
    scenario(script(OLD, "visibility = 20"), function(s)
      start(s, "charge")
      replace(s, script([[step("open"); step(w:began("charge") and "charge" or "pay")]]))
      s:run(1)
      replace(s, script([[step("open"); step(w:began("pay") and "pay" or "charge")]]))
      flows.await(s, "c1", "r", "done")
      assert.same({ "open", "charge", "charge" }, flows.done(s))
    end)
  end)

  it("takes a guard that is deployed after it has got stuck", function()
    scenario(script(OLD), function(s)
      start(s, "charge")
      replace(s, script(BLOCKS))
      assert_stuck(s)
      replace(s, script(GUARDED))
      flows.await(s, "c1", "r", "failed")
      assert.same({ "open", "charge", "charge", "refund" }, flows.done(s))
    end)
  end)
end)
