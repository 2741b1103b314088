-- The option `timeout` of `w:join`, and of `w:each` over children.
-- Tags: sample=3
local flows = require("spec.helper.flows")

-- A child sleeps for as many seconds as its input says. The parent joins its children twice, and is replayed after they have ended.
local SCRIPT = [[
  child = node:workflow("child", { attempts = 1 }, function(w, seconds)
    w:undo("tidy", function() did("undo " .. seconds) end)
    if seconds == "stuck" then w:step("fail", function() return nil, "away" end) end
    w:sleep("rest", seconds)
    return seconds
  end)
  flow = node:workflow("flow", function(w, input)
    if input.each then return w:each("all", child, input.each, input.options) end
    local children = {}
    for i, seconds in ipairs(input) do children[i] = w:start("c" .. i, child, seconds) end
    if input.busy then w:step("busy", function() holt.sleep(input.busy) end) end
    local first, why = w:join(children, OPTIONS)
    w:step("between", function() end)
    local second = w:join(children)
    w:sleep("replay", 1)
    return { first or why.code, second }
  end)
]]

local function script(options)
  return (SCRIPT:gsub("OPTIONS", options))
end
local TIMED, UNTIMED = script("{ timeout = input.timeout or 10 }"), script("nil")

local function result(s, at, id)
  return flows.await(s, at, id, "done").result
end

local function crash_all(s)
  for _, name in ipairs(s.nodes) do s:crash(name) end
  for _, name in ipairs(s.nodes) do s:restart(name) end
  s:ready()
end

for where, scenario in pairs({ member = flows.at_member, ["client #slow"] = flows.at_client }) do
  describe("a join with a time-out at a " .. where, function()
    it("ends at its deadline or with its children, which continue", function()
      scenario(TIMED, function(s, at)
        s:eval(at, "flow:start('late', { 1, 15 }) flow:start('early', { 1, 2 }) flow:start('none', {})")
        assert.same({ { 1, 2 }, { 1, 2 } }, result(s, at, "early"))
        assert.same({ {}, {} }, result(s, at, "none"))
        assert.equal("flow/late/c2", s:eval(at, "flow:get('late').held_by.id"))
        assert.same({ "timeout", { 1, 15 } }, result(s, at, "late"))
        local step = s:eval(at, "flow:get('late').steps[3]")
        assert.same({ "c1 (join 1)", "deadline" }, { step.name, step.kind })
        assert.near(10, step.ended - step.began, 0.5)
      end)
    end)

    it("sees with no time left what has ended, and records nothing without a limit", function()
      scenario(TIMED, function(s, at)
        s:eval(at, "flow:start('ended', { 1, busy = 2, timeout = 0 }) flow:start('open', { 3, timeout = -1 })")
        s:eval(at, "flow:start('endless', { 1, timeout = math.huge })")
        assert.same({ { 1 }, { 1 } }, result(s, at, "ended"))
        assert.same({ "timeout", { 3 } }, result(s, at, "open"))
        assert.equal(3, #flows.await(s, at, "endless", "done").steps)
      end)
    end)

    it("survives crashes before and after its deadline", function()
      scenario(TIMED, function(s, at)
        s:eval(at, "flow:start('r', { 30 }) holt.sleep(3)")
        crash_all(s)
        s:run(15)
        crash_all(s)
        assert.same({ "timeout", { 30 } }, result(s, at, "r"))
      end)
    end)

    it("goes by when the children ended, if the run comes back later from a purge", function()
      scenario(TIMED, function(s, at)
        s:eval(at, "flow:start('early', { 5 }) flow:start('late', { 15 }) holt.sleep(2)")
        s:eval(at, "node:queue('workflow.flow.jobs'):clear() holt.sleep(20) flow:retry()")
        assert.same({ { 5 }, { 5 } }, result(s, at, "early"))
        assert.same({ "timeout", { 15 } }, result(s, at, "late"))
      end)
    end)

    it("can be canceled, as can the join after it", function()
      scenario(TIMED, function(s, at)
        s:eval(at, "flow:start('in', { 100 }) flow:start('after', { 200, timeout = 1 }) holt.sleep(3)")
        s:eval(at, "flow:cancel('in') flow:cancel('after')")
        flows.await(s, at, "in", "canceled")
        flows.await(s, at, "after", "canceled")
        assert.same({ ["undo 100"] = 1, ["undo 200"] = 1 }, flows.counts(s))
      end)
    end)

    it("can be deployed and rolled back under open runs", function()
      scenario(UNTIMED, function(s, at)
        s:eval(at, "flow:start('before', { 30 }) holt.sleep(1)")
        assert(s:deploy(flows.script("timed.lua", TIMED)))
        s:eval(at, "flow:start('in', { 30 }) flow:start('after', { 30, timeout = 1 }) holt.sleep(2)")
        assert(s:rollback())
        assert.same({ { 30 }, { 30 } }, result(s, at, "before"))
        assert.same({ "timeout", { 30 } }, result(s, at, "in"))
        assert.same({ "timeout", { 30 } }, result(s, at, "after"))
      end)
    end)

    it("can be repeated, also for a job", function()
      scenario([[
        local queue = node:queue("slow")
        queue:work(function() holt.sleep(7) end)
        flow = node:workflow("flow", function(w)
          local job, misses = w:put("job", queue, 1), 0
          while not w:join(job, { timeout = 2 }) do misses = misses + 1 end
          return misses
        end)
      ]], function(s, at)
        s:eval(at, "flow:start('r')")
        assert.equal(3, result(s, at, "r"))
      end)
    end)
  end)

  describe("a fan-out with a time-out at a " .. where, function()
    it("cancels late and stuck children, also after a crash", function()
      scenario(TIMED, function(s, at)
        s:eval(at, "flow:start('r', { each = { 900, 'stuck', 6, 6, 6 }, options = { timeout = 10, delay = 5, limit = 2, failures = 2 } })")
        s:run(7)
        crash_all(s)
        local summary = result(s, at, "r")
        assert.same({ 3, 2 }, { summary.done, summary.failed })
        assert.matches("within 10 s", summary.errors[1])
        assert.same({ ["undo 900"] = 1, ["undo stuck"] = 1 }, flows.counts(s))
      end, { errors = "ignore" })
    end)
  end)
end

describe("a time-out under clocks that are set back", function()
  local function outcome(input)
    local value
    flows.at_member(TIMED, function(s, at)
      s:eval(at, "flow:start('r', ...) holt.sleep(2)", input)
      for _, name in ipairs(s.nodes) do s:skew(name, -86400) end
      value = result(s, at, "r")
    end)
    return value
  end

  it("does not end a join when one child ends", function()
    local sleeps = { 1, 22, 10, 12, 14, 16, 18, 20 }
    assert.same({ sleeps, sleeps }, outcome({ timeout = 100, table.unpack(sleeps) }))
  end)

  it("does not take a child that has ended before for late", function()
    assert.same({ { 1, 20 }, { 1, 20 } }, outcome({ 1, 20, busy = 15, timeout = 100 }))
  end)

  it("still ends a join", function()
    assert.same({ "timeout", { 40 } }, outcome({ 40 }))
  end)

  it("cancels only the late children of a fan-out", function()
    local summary = outcome({ each = { 10, 15, 900 }, options = { timeout = 20, failures = 3 } })
    assert.same({ 2, 1 }, { summary.done, summary.failed })
  end)
end)

describe("a misplaced time-out", function()
  it("is refused with its right place", function()
    flows.at_member([[
      flow = node:workflow("flow", function(w)
        return { select(2, pcall(w.start, w, "a", flow, 1, { timeout = 1 })), select(2, pcall(w.join, w, { timeout = 1 })) }
      end)
    ]], function(s, at)
      s:eval(at, "flow:start('r')")
      assert.matches("to w:join.*next argument", table.concat(result(s, at, "r")))
    end)
  end)
end)
