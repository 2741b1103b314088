-- Tags: sample=5
local flows = require("spec.helper.flows")
local test = require("holt.test")

local function names(run)
  local list = {}
  for i, step in ipairs(run.steps) do
    list[i] = step.kind .. " " .. step.name
  end
  return list
end

for where, scenario in pairs({ member = flows.at_member, client = flows.at_client }) do
  describe("the steps of a workflow at a " .. where, function()
    it("run once, and give their recorded values also the first time", function()
      scenario([[
        local stock = node:map("stock")
        flow = node:workflow("flow", { keep = 50 }, function(w, order)
          local list, second = w:step("read", function() did("read") return setmetatable({ order.n }, {}), "two" end)
          assert(getmetatable(list) == nil)
          local count = w:txn("add", function(t)
            t:set(stock, "n", (t:get(stock, "n") or 0) + list[1])
            return t:get(stock, "n")
          end)
          w:sleep("rest", 1)
          return { count, second, w.id, w.version }
        end)]], function(s, at)
        assert.is_true(s:eval(at, "flow:start('a/b', { n = 7 })"))
        assert.is_false(s:eval(at, "flow:start('a/b', { n = 8 })"))
        assert.same({ true, { 7, "two", "a/b", 1 } }, { s:eval(at, "flow:result('a/b', { wait = 10 })") })
        assert.same({ "read" }, flows.done(s))
        assert.same({ "step read", "txn add", "sleep rest" }, names(flows.await(s, at, "a/b", "done")))
        assert.is_false(s:eval(at, "flow:start('a/b')"))
        s:run(51)
        assert.equal("not_found", s:eval(at, "select(2, flow:result('a/b')).code"))
        assert.same({ "releases:" }, s:eval(at, "require('holt.util.lists').pluck(flow.store.runs:page().entries, 'key')"))
      end)
    end)

    it("have their own attempts each, and pcall does not catch their failure", function()
      scenario([[
        local tries = node:counter("tries")
        flow = node:workflow("flow", { attempts = 3, backoff = 0.1 }, function(w)
          for i = 1, 3 do
            pcall(w.step, w, "try " .. i, function()
              did("try " .. i)
              if tries:add(1) and tries:get() % 3 ~= 0 then return nil, "not yet" end
            end)
          end
        end)]], function(s, at)
        s:eval(at, "flow:start('a')")
        flows.await(s, at, "a", "done")
        assert.same({ ["try 1"] = 3, ["try 2"] = 3, ["try 3"] = 3 }, flows.counts(s))
      end)
    end)

    it("leave the run stuck after the last attempt, undo nothing, and go on after a retry", function()
      scenario([[
        local mended = node:map("mended")
        flow = node:workflow("flow", { attempts = 2, backoff = 0.1 }, function(w)
          w:undo("refund", function() did("refund") end)
          w:step("charge", function() did("charge") end)
          w:step("ship", function() assert(mended:get("it"), "a bug") end)
          return "shipped"
        end)]], function(s, at)
        s:eval(at, "flow:start('a'); flow:start('b')")
        assert.matches("^step 'ship': .*flow.lua:5: a bug", flows.await(s, at, "a", "stuck").error)
        flows.await(s, at, "b", "stuck")
        assert.equal("stuck", s:eval(at, "select(2, flow:result('a', { wait = 100 })).code"))
        assert.same({ { name = "flow", running = 0, waiting = 0, stuck = 2, failing = 0 } }, s:eval(at, "node:workflows()"))
        s:eval(at, "node:map('mended'):set('it', true)")
        assert.same({ 1, 1, 0 }, { s:eval(at, "flow:retry('a'), flow:retry(), flow:retry('a')") })
        assert.same({ true, "shipped" }, { s:eval(at, "flow:result('b', { wait = 10 })") })
        assert.same({ charge = 2 }, flows.counts(s))
      end, { errors = "ignore" })
    end)

    it("are undone newest first after `return nil, err`; an aborted transaction writes nothing", function()
      scenario([[
        local seats, trail = node:map("seats"), node:queue("trail")
        flow = node:workflow("flow", { backoff = 0.1 }, function(w)
          w:undo("first", function() trail:push("first") end)
          w:undo("second", function() trail:push("second") return trail:size() > 1 or nil, "once more" end)
          local ok, why = w:txn("hold", function(t) t:set(seats, "1A", w.id) t:abort("taken") end)
          w:sleep("replay", 0.1)
          return ok, why
        end)]], function(s, at)
        s:eval(at, "flow:start('a')")
        assert.same({ false, "taken" }, { s:eval(at, "flow:result('a', { wait = 10 })") })
        assert.same({ "second", "second", "first" }, s:eval(at, "node:queue('trail'):export().items"))
        assert.equal(0, s:eval(at, "node:map('seats'):size()"))
        assert.same({ "txn hold", "sleep replay", "undo second", "undo first" }, names(flows.await(s, at, "a", "failed")))
      end)
    end)

    it("tell of misuse with the line", function()
      scenario([[
        flow = node:workflow("flow", { attempts = 1 }, function(w, what)
          w:step("one", function() if what == "inside" then w:sleep("x", 1) end end)
          if what == "twice" then w:step("one", print) end
          if what == "waits" then holt.sleep(1) end
          if what == "yields" then coroutine.yield() end
          if what == "join" then w:join({ 1 }) end
          w:txn("two", function() return node:map("m"):set(1, 1) end)
        end)]], function(s, at)
        for what, text in pairs({ inside = "2: w:sleep: only the workflow's function",
          twice = "3: w:step: this run has used the name 'one' already; in a loop, add the number of the round to the name",
          waits = "4: a call that waits is outside a step", yields = "5: the function of a workflow cannot yield",
          join = "6: w:join: expected what w:start", txn = "7: its body calls something that waits" }) do
          s:eval(at, function() return _G.flow:start(what, what) end)
          assert.matches("flow.lua:" .. text, flows.await(s, at, what, "stuck").error, 1, true)
        end
      end, { errors = "ignore" })
    end)

    it("leave a run stuck beyond a limit, and a cancel then undoes it #slow", function()
      scenario([[
        flow = node:workflow("flow", function(w, size)
          w:undo("tidy", function() did("tidy " .. w.id) end)
          if w.id == "result" then return ("x"):rep(size) end
          for i = 1, 20 do w:step("step " .. i, function() return size == 0 and print or ("x"):rep(size) end) end
        end)]], function(s, at)
        for id, case in pairs({ value = { 65536, "step 'step 1': its result: a value has 655" },
          run = { 60000, "step 'step 19': a run has" },
          result = { 70000, "its result: a value has" }, codec = { 0, "function" } }) do
          s:eval(at, function() return _G.flow:start(id, case[1]) end)
          assert.matches(case[2], flows.await(s, at, id, "stuck").error, 1, true)
          assert.is_true(s:eval(at, function() return _G.flow:cancel(id) end))
          flows.await(s, at, id, "canceled")
        end
        assert.same({ ["tidy value"] = 1, ["tidy run"] = 1, ["tidy result"] = 1, ["tidy codec"] = 1 }, flows.counts(s))
        assert.equal("too_large", s:eval(at, "select(2, flow:start('big', ('x'):rep(70000))).code"))
      end)
    end)

    it("begin with a transaction, or not at all", function()
      scenario([[flow = node:workflow("flow", function(w) return select(2, w:wait("go")) end)]], function(s, at)
        assert.same({ true, true, false, true }, { s:eval(at, [[node:txn(function(t)
          return t:start(flow, "a"), t:start(flow, "a"), t:signal(flow, "a", "go", 5)
        end)]]) })
        assert.same({ true, 5 }, { s:eval(at, "flow:result('a', { wait = 10 })") })
        assert.equal("not_found", s:eval(at, "select(2, node:txn(function(t) t:start(flow, 'b') t:signal(flow, 'c', 'go') end)).code"))
        assert.is_nil(s:eval(at, "flow:get('b')"))
      end)
    end)

    it("are kept as long as the worker says, also after a forced cancel through another handle", function()
      scenario([[flow = node:workflow("flow", { keep = 5 }, function(w) w:wait("go") end)]], function(s, at)
        s:run(1)
        assert.equal("flow", s:eval(at, "node:workflows()[1].name"))
        s:eval(at, "node:workflow('flow'):start('a') holt.sleep(1) node:workflow('flow'):cancel('a', { force = true })")
        flows.await(s, at, "a", "canceled")
        s:run(6)
        assert.is_nil(s:eval(at, "flow:get('a')"))
      end)
    end)

    it("are listed by state; a run whose job was removed is stuck until a retry #slow", function()
      scenario([[flow = node:workflow("flow", function(w)
        if w.id:find("^failed") then return nil, "no" elseif not w.id:find("^done") then w:wait("go") end
      end)]], function(s, at)
        s:eval(at, "for _, id in ipairs { 'failed', 'waiting', 'canceled', 'lost' } do flow:start(id) end")
        s:eval(at, "for i = 1, 300 do flow:start('done' .. i) end")
        s:run(2)
        s:eval(at, "flow:cancel('canceled', { force = true }); node:queue('workflow.flow.jobs'):cancel('lost')")
        local function listed(state)
          return s:eval(at, function()
            local ids = {}
            for run in _G.flow:runs({ state = state }) do ids[#ids + 1] = run.id end
            return ids
          end)
        end
        flows.await(s, at, "lost", "stuck")
        s:run(5) -- The search after the removal gives the run a dead letter, which lists it.
        assert.same({ { "failed" }, { "waiting" }, { "canceled" }, { "lost", "waiting" }, {} },
          { listed("failed"), listed("waiting"), listed("canceled"), listed(), listed("running") })
        assert.equal(300, #listed("done"))
        assert.same({ 1, true, true }, { s:eval(at, "flow:retry('lost'), flow:signal('lost', 'go'), (flow:result('lost', { wait = 9 }))") })
      end)
    end)
  end)
end

describe("a run of 1,000 steps", function()
  it("ends, and one of more is stuck #slow", function()
    local node <close> = require("holt").node({ cluster = { members = 1 } })
    local flow <close> = node:workflow("long", function(w, count)
      for i = 1, count do
        w:step(("x"):rep(195) .. i, function() return i end)
      end
      return count
    end)
    local wait = { wait = require("holt.test.waiting").timeout }
    assert(flow:start(("a"):rep(255), 1000) and flow:start("b", 1001))
    assert.same({ true, 1000 }, { flow:result(("a"):rep(255), wait) })
    assert.equal("stuck", select(2, flow:result("b", wait)).code)
    assert.equal(1000, #flow:get("b").steps)
  end)
end)

describe("a simulated run that is not repeatable fails at the first seed", function()
  for what, case in pairs({
    ["chance outside a step"] = { "local token = holt.uuid.v4() w:step('use', function() return token end)", "draws a random number" },
    ["the clock outside a step"] = { "local at = os.time() w:step('use', function() return at end)", "reads a clock" },
    ["the clock as its result"] = { "w:sleep('s', 1) return os.time()", "its result differs" },
    ["a variable that outlives a wait"] = { "local x w:step('a', function() x = 1 end) w:sleep('s', 1) return x", "the variable 'x'" },
    ["a step that sets a variable"] = { "local x w:step('a', function() x = 1 end) w:step('b', function() return x end)", "variable 'x'" },
    ["a step that changes the input"] = { "w:step('a', function() input.x = 1 end) return input", "its result differs" },
    ["a shared object outside a step"] = { "if m:get('x') then w:sleep('s', 1) end", "uses a shared object" },
    ["a branch on a global"] = { "if not x then w:step('a', function() x = 1 end) end w:sleep('b', 1)",
      "reaches sleep 'b' before the recorded step 'a'" },
  }) do
    it("with " .. what, function()
      local code = "local m = node:map('m') flow = node:workflow('flow', function(w, input) " .. case[1] .. " end)"
      local report = test.sim.run({ script = flows.script("flow.lua", code), nodes = 3, seeds = 1 }, function(s)
        s:ready()
        s:eval("n1", "flow:start('a', {})")
        s:run(5)
      end)
      assert.matches("is not repeatable", report.failure.text, 1, true)
      assert.matches(case[2], report.failure.text, 1, true)
    end)
  end
end)
