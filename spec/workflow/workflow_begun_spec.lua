-- Steps that have begun and have no record: what a run keeps of them, and what a deploy may do with them.
-- Tags: sample=5
local flows = require("spec.helper.flows")
local lists = require("holt.util.lists")

local QUIET = { errors = "ignore" }

-- A run's input names the step that does its effect and then fails or hangs, and says which. `is_mended` ends that.
-- An argument of the script replaces its code.
local function workflow(body, options)
  return ([[
    if ... then return load((...))() end
    flow = node:workflow("flow", { attempts = 1, visibility = 2, %s }, function(w, trouble)
      local function step(name, undo)
        if undo then w:undo(undo, function() did(undo) end) end
        w:step(name, function()
          did(name)
          if trouble[name] == "hangs" and not is_mended then holt.sleep(1000) end
          if trouble[name] and not is_mended then return nil, "the answer is lost" end
        end)
      end
      %s
    end)]]):format(options or "", body)
end

local OLD = [[step("open"); step("charge", "refund")]]
local UNGUARDED = [[step("open"); step("tax", "untax"); step("charge", "refund")]]
local INSERTED = [[step("open"); if w:began("tax") or not w:began("charge") then step("tax", "untax") end; step("charge", "refund")]]
local RENAMED = [[step("open"); if w:began("charge") then step("charge", "refund") else step("pay", "repay") end]]

local function reload(s, at, body, options)
  return s:reload(at, { script = flows.script("next.lua", workflow(body, options)) })
end

-- A member starts the run, and has no function. So the run has no version yet.
local function start(s, trouble)
  s:eval("n1", ("node:workflow('flow'):start('r', { %s })"):format(trouble))
  s:run(1)
end

local function restart(s, at, body, options)
  s:restart(at, { args = { "is_mended = true " .. workflow(body, options) } })
  s:ready()
end

local function cancel(s)
  s:eval("n1", "node:workflow('flow'):cancel('r')")
end

describe("a step whose answer is lost", function()
  for _, way in ipairs({ "fails", "crash", "stop" }) do
    local function lose(s, at, name)
      start(s, ("%s = '%s'"):format(name, way == "fails" and way or "hangs"))
      s[way == "stop" and "stop" or "crash"](s, at)
    end

    it("is undone after a step was inserted before it: " .. way, function()
      flows.at_client(workflow(OLD), function(s, at)
        lose(s, at, "charge")
        cancel(s)
        restart(s, at, INSERTED)
        local run = flows.await(s, at, "r", "canceled")
        assert.same({ open = 1, charge = 1, refund = 1 }, flows.counts(s))
        assert.same({ "open", "refund" }, lists.pluck(run.steps, "name"))
        assert.same({ "open", "charge", "refund" }, lists.pluck(run.attempted, "name"))
      end, QUIET)
    end)

    for name, before in pairs({ charge = OLD, pay = RENAMED }) do
      it(("keeps the name '%s' through a rename: %s"):format(name, way), function()
        flows.at_client(workflow(before), function(s, at)
          lose(s, at, name)
          restart(s, at, RENAMED)
          s:eval(at, "flow:retry('r')")
          local run = flows.await(s, at, "r", "done")
          assert.same({ open = 1, [name] = 2 }, flows.counts(s))
          assert.equal(2, run.attempted[2].attempts)
        end, QUIET)
      end)
    end

    it("fixes the version of a run, if it is the first: " .. way, function()
      flows.at_client(workflow('step("v" .. w.version)', "version = 3"), function(s, at)
        lose(s, at, "v3")
        restart(s, at, 'step("v" .. w.version)', "version = 4")
        s:eval(at, "flow:retry('r')")
        local run = flows.await(s, at, "r", "done")
        assert.same({ "v3", "v3" }, flows.done(s))
        assert.same({ 3, 4 }, { run.version, run.attempted[1].version })
      end, QUIET)
    end)
  end

  it("is noted if a cancel has come during the attempt", function()
    flows.at_client(workflow([[w:step("slow", function() holt.sleep(2) return nil, "away" end)]]), function(s, at)
      start(s, "")
      cancel(s)
      assert.equal("step 'slow': away", flows.await(s, at, "r", "canceled").attempted[1].error)
    end)
  end)

  it("holds its run back from ending without its undo, until the code has a guard or an operator skips it", function()
    for _, remedy in ipairs({ "guard", "skip" }) do
      flows.at_client(workflow(OLD), function(s, at)
        start(s, "charge = 'fails'")
        assert(reload(s, at, UNGUARDED, "strict = false"))
        cancel(s)
        s:run(2)
        assert.matches("step 'charge' has begun, but the code ends without its undo 'refund'", flows.await(s, at, "r", "stuck").error)
        if remedy == "guard" then
          assert(reload(s, at, INSERTED))
        else
          assert.equal(1, s:eval(at, "flow:retry('r', { skip = 'charge' })"))
        end
        flows.await(s, at, "r", "canceled")
        assert.same({ "open", "charge", remedy == "guard" and "refund" or "untax" }, flows.done(s))
      end, QUIET)
    end
  end)

  it("refuses a reload that passes over it, also in a stuck run, and names the way to insert a step", function()
    flows.at_client(workflow(OLD), function(s, at)
      start(s, "charge = 'fails'")
      local _, err = reload(s, at, UNGUARDED)
      assert.matches("reaches step 'tax' and passes over step 'charge'.*strict = false", tostring(err.message or err))
      assert(reload(s, at, INSERTED))
    end, QUIET)
  end)

  it("is known by the error of its job, if its worker has noted nothing", function()
    flows.at_client(workflow(OLD), function(s, at)
      start(s, "charge = 'fails'")
      s:eval("n1", [[local runs = node:map("workflow.flow.runs", { key_codec = "raw" })
        local head = require("holt.util.tables").merged(runs:get("open:r\0"))
        head.attempted = nil
        return runs:set("open:r\0", head)]])
      assert.matches("passes over step 'charge'", assert(reload(s, at, UNGUARDED, "strict = false"))[1])
      assert.same({}, reload(s, at, INSERTED))
      cancel(s)
      flows.await(s, at, "r", "canceled")
      assert.same({ "open", "charge", "refund" }, flows.done(s))
    end, QUIET)
  end)

  for change, case in pairs({
    ["an inserted step"] = { code = UNGUARDED, reached = "step 'tax'", is_noted = true },
    ["a removed step"] = { code = 'step("open")', reached = "its end" },
    ["the same code"] = { code = OLD },
  }) do
    it("is named in a warning after a crash, if the code has changed: " .. change, function()
      flows.at_client("if not ... then return end " .. workflow(OLD), function(s, at)
        s:restart(at, { args = { workflow(OLD) } })
        s:ready()
        start(s, "charge = 'hangs'")
        s:crash(at)
        restart(s, at, case.code, "strict = false")
        local second = flows.await(s, at, "r", "done").attempted[2]
        assert.equal(case.reached, s:output(at):match("run 'r' of workflow 'flow' lost its lease.- goes on with (.-)%."))
        assert.equal(case.is_noted, second and second.error:find("other code") and true)
      end, QUIET)
    end)
  end

  it("is undone after a rollback, although its worker had met that guard in another branch", function()
    local guarded_elsewhere = [[if trouble.other then w:began("tax") step("pay") else step("tax", "untax") step("charge") end]]
    local rollback = [[if trouble.other then step("pay") return end; if w:began("tax") then step("tax", "untax") end; step("charge")]]
    flows.at_client(workflow(guarded_elsewhere), function(s, at)
      s:eval(at, "flow:start('other', { other = true })")
      s:run(5)
      s:eval(at, "flow:start('another', { other = true })")
      s:run(5)
      start(s, "tax = 'hangs'")
      s:crash(at)
      cancel(s)
      restart(s, at, rollback)
      flows.await(s, at, "r", "canceled")
      assert.same({ pay = 2, tax = 1, untax = 1 }, flows.counts(s))
    end, QUIET)
  end)

  it("takes the code of a reload for the same as that of a start", function()
    local code = "if node.name:find('^n') then return end " .. workflow(OLD)
    flows.at_member(code, function(s, at)
      assert(reload(s, at, UNGUARDED))
      assert(s:reload(at, { script = flows.script("next.lua", code) }))
      start(s, "charge = 'hangs'")
      s:crash(at)
      s:restart(at)
      s:ready()
      s:eval(at, "is_mended = true")
      assert.not_matches("other code", flows.await(s, at, "r", "done").attempted[2].error)
    end, { errors = "ignore", clients = 1 })
  end)

  it("keeps its run from older code, if a guard has chosen it", function()
    flows.at_client(workflow(INSERTED), function(s, at)
      start(s, "tax = 'hangs'")
      s:crash(at)
      restart(s, at, OLD)
      assert.matches("passes over step 'tax'", flows.await(s, at, "r", "stuck").error)
      s:stop(at)
      restart(s, at, INSERTED)
      flows.await(s, at, "r", "done")
      assert.same({ "open", "tax", "tax", "charge" }, flows.done(s))
    end, QUIET)
  end)
end)

describe("w:began", function()
  it("sends no new run down the old path, if its worker dies just before the guard", function()
    local removed = [[step("open"); if w:began("coupon") then step("coupon") end; step("charge")]]
    flows.at_client(workflow(removed, "workers = 1"), function(s, at)
      s:eval(at, "flow:start('first', {})")
      flows.await(s, at, "first", "done")
      start(s, "open = 'hangs'")
      -- The record has reached the cluster, and its worker does not live to hear that.
      s:eval("n1", [[node:map("workflow.flow.runs", { key_codec = "raw" })
        :set("open:r\0open", { kind = "step", place = 1, version = 1, began = 0, ended = 0, is_sorted = true })]])
      s:crash(at)
      restart(s, at, removed)
      flows.await(s, at, "r", "done")
      assert.same({ open = 2, charge = 2 }, flows.counts(s))
    end, QUIET)
  end)

  it("is true for the step at which a cancel has come, whose undo is due", function()
    flows.at_client(workflow([[w:step("open", function() holt.sleep(2) end); w:undo("back", error); step("coupon")]]), function(s, at)
      start(s, "")
      cancel(s)
      flows.await(s, at, "r", "stuck")
      assert(reload(s, at, [[step("open"); if w:began("coupon") then step("coupon", "back") end; step("charge")]]))
      s:eval(at, "flow:retry('r')")
      flows.await(s, at, "r", "canceled")
      assert.same({ "back" }, flows.done(s))
    end, QUIET)
  end)

  it("forgets the attempts of earlier rounds", function()
    flows.at_client(workflow(OLD), function(s, at)
      start(s, "charge = 'fails'")
      assert(reload(s, at, [[if trouble.charge then step("open"); w:again({}) end; return w:began("charge")]], "strict = false"))
      s:eval(at, "flow:retry('r')")
      assert.is_false(flows.await(s, at, "r", "done").result)
    end, QUIET)
  end)
end)

describe("an ended run", function()
  it("tells of the failed attempts of steps, transactions, undos, fan-outs and its function", function()
    flows.at_client([[
      local failures = {}
      local function fail(name, times)
        failures[name] = (failures[name] or 0) + 1
        assert(failures[name] > times, name .. " is away")
      end
      local child = node:workflow("child", function() end)
      flow = node:workflow("flow", { version = 7, backoff = { min = 0.1, max = 0.1 } }, function(w)
        w:undo("undo", function() w:step("inner", function() fail("inner", 1) end); fail("undo", 2) end)
        w:step("step", function() fail("step", 8) end)
        w:txn("txn", function(_, step) assert(step.attempt > 1, "txn is away") end)
        w:each("each", child, function() fail("each", 2) return {} end)
        w:step("plain", function() end)
        if not has_raised then has_raised = true; error("the function is away") end
        return nil, "no"
      end)]], function(s, at)
      s:eval(at, "flow:start('r')")
      local counts = {}
      for _, step in ipairs(flows.await(s, at, "r", "failed").attempted) do
        counts[step.name] = step.attempts
        assert.same({ at, 7 }, { step.worker, step.version })
        assert.matches(step.name == "plain" and "^none$" or step.name .. " is away", step.error or "none")
      end
      assert.same({ step = 9, txn = 2, each = 2, plain = 1, [""] = 1, inner = 2, undo = 3 }, counts)
    end, QUIET)
  end)

  it("tells waiting for a worker, working, backing off and being stuck apart", function()
    flows.at_client([[
      flow = node:workflow("flow", { attempts = 2, backoff = 5 }, function(w)
        w:step("charge", function() holt.sleep(2) return is_mended, "away" end)
        w:sleep("nap", 7)
      end)]], function(s, at)
      s:eval(at, "flow:pause(); flow:start('r')")
      s:run(10)
      assert.same({ "queued" }, lists.pluck(s:eval(at, "flow:get('r').timeline"), "state"))
      s:eval(at, "flow:resume()")
      s:run(4)
      assert.same({ "queued", "working", "backoff" }, lists.pluck(s:eval(at, "flow:get('r').timeline"), "state"))
      s:run(25)
      s:eval(at, "is_mended = true; flow:retry('r')")
      local phases = {}
      for _, phase in ipairs(flows.await(s, at, "r", "done").timeline) do
        local seconds = math.floor(phase.ended - phase.began + 0.5)
        phases[#phases + 1] = seconds > 0 and phase.state .. " " .. seconds or nil
      end
      assert.same({ "queued 10", "working 2", "backoff 5", "working 2", "stuck 20", "working 2" }, phases)
    end, QUIET)
  end)
end)
