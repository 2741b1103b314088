-- Tags: sample=4
local flows = require("spec.helper.flows")

local function result(s, at, state)
  local run = flows.await(s, at, "r", state or "done")
  return run.result or run.error
end

local function count(s, at, prefix)
  return s:eval(at, ("#flow.store.runs:page({ prefix = %q }).entries"):format(prefix))
end

for where, scenario in pairs({ member = flows.at_member, ["client #slow"] = flows.at_client }) do
  describe("a join at a " .. where, function()
    it("takes names and holes, gives the same first error everywhere, and refuses what it would ignore", function()
      scenario([[
        local child = node:workflow("child", function(w, n) w:sleep("rest", 1) return n, "no input" end)
        flow = node:workflow("flow", function(w)
          local a, b, z, y = w:start("a", child, 1), w:start("b", child, 2), w:start("z", child), w:start("y", child)
          local got = w:join { flight = a, [3] = b }
          return { got.flight, got[3], select(2, w:join { [{}] = z, [{}] = y }), select(2, w:join { [9] = y, [4] = z }),
            (pcall(w.join, w, a, b)), (pcall(w.join, w, { more = { a } })) }
        end)]], function(s, at)
        s:eval(at, "flow:start('r')")
        assert.same({ 1, 2, "y: no input", "z: no input", false, false }, result(s, at))
      end)
    end)
  end)

  describe("the branches of earlier rounds at a " .. where, function()
    local ROUNDS = [[
      prints, trail = node:queue("prints", { codec = "json" }), node:queue("trail")
      child = node:workflow("child", function(w)
        w:undo("tidy", function() holt.sleep(1) trail:push("child") end)
        w:wait("go")
      end)
      flow = node:workflow("flow", { keep = 5 }, function(w, round)
        if round <= 3 then
          w:start("a", child, nil, { id = "c" .. round })
          w:put("b", prints, round)
          w:again(round + 1)
        end
        w:undo("tidy", function() trail:push("parent") end)
        return select(2, w:wait("end")), "given up"
      end)]]

    for state, call in pairs({ canceled = "flow:cancel('r')", failed = "flow:signal('r', 'end')" }) do
      it("end before the undos of a run that is " .. state, function()
        scenario(ROUNDS, function(s, at)
          s:eval(at, "flow:start('r', 1) holt.sleep(2) child:signal('c1', 'go') prints:reserve():ack() holt.sleep(1)")
          assert.equal(4, count(s, at, "earlier:"))
          s:eval(at, call .. " holt.sleep(3)")
          assert.equal(state, s:eval(at, "flow:get('r').state"))
          assert.same({ "child", "child", "parent" }, s:eval(at, "trail:export().items"))
          assert.same({ 0, 0 }, { s:eval(at, "prints:size()"), count(s, at, "earlier:") })
        end)
      end)
    end

    it("are not canceled by a later run with the same id", function()
      scenario(ROUNDS, function(s, at)
        s:eval(at, "flow:start('r', 1) flow:signal('r', 'end', true) holt.sleep(9) assert(flow:start('r', 3))")
        s:eval(at, "holt.sleep(1) flow:cancel('r')")
        result(s, at, "canceled")
        assert.same({ 3, 3 }, { s:eval(at, "prints:size(), child:counts().waiting") })
      end)
    end)
  end)

  describe("the job of a run at a " .. where, function()
    local ORDER = [[
      parcels = node:queue("parcels")
      function order(w, how)
        local parcel = w:put("ship", parcels, 1, how.options)
        w:wait("go")
        if how.joins then return { why = select(2, w:join(parcel)) } end
        return how.result, "given up"
      end
      flow = node:workflow("flow", order)]]

    for how, left in pairs({ ["joins = true"] = 0, ["result = nil"] = 0, ["result = true"] = 1 }) do
      it(("cannot be retried while the run is open, and leaves %d letters with %s"):format(left, how), function()
        scenario(ORDER, function(s, at)
          s:eval(at, ("flow:start('r', { %s }) holt.sleep(1) flow:close() parcels:reserve():fail('away')"):format(how))
          assert.same({ 1, 0, 0 }, { s:eval(at, "parcels:counts().dead, parcels:retry(), parcels:retry { id = 'flow/r/ship' }") })
          s:eval(at, "flow = node:workflow('flow', order) holt.sleep(1) flow:signal('r', 'go') holt.sleep(2)")
          assert.same({ left, left }, { s:eval(at, "parcels:counts().dead, parcels:retry()") })
        end)
      end)
    end

    it("can be retried if it fails after the run is done", function()
      scenario(ORDER, function(s, at)
        s:eval(at, "flow:start('r', { result = true }) flow:signal('r', 'go') holt.sleep(1) parcels:reserve():fail('away') holt.sleep(1)")
        assert.equal(1, s:eval(at, "parcels:retry()"))
      end)
    end)

    it("has attempts and a back-off of its own, also after an import", function()
      scenario(ORDER, function(s, at)
        s:eval(at, [[flow:start("r", { joins = true, options = { attempts = 3, backoff = 4 } }) flow:signal("r", "go") holt.sleep(1)
          assert(parcels:import(parcels:export()))
          local began = holt.now()
          parcels:work(function() did(math.floor(holt.now() - began)) return nil, "away" end)]])
        assert.same({ why = "away" }, result(s, at))
        assert.same({ "0", "4", "12" }, flows.done(s))
      end)
    end)

    it("is canceled at its time-out, even before the join", function()
      scenario(ORDER, function(s, at)
        s:eval(at, "flow:start('r', { joins = true, options = { delay = 2, timeout = 3 } }) holt.sleep(4)")
        assert.equal(1, s:eval(at, "parcels:size()"))
        assert.equal(0, s:eval(at, "holt.sleep(2) return parcels:size()"))
        s:eval(at, "flow:signal('r', 'go')")
        assert.matches("within 3 s", result(s, at).why)
      end)
    end)

    it("leaves no timer if it is in time", function()
      scenario(ORDER, function(s, at)
        s:eval(at, "flow:start('r', { options = { timeout = 300 } }) parcels:reserve({ wait = 5 }):ack() holt.sleep(1)")
        assert.equal(0, s:eval(at, "node:queue('workflow.flow.replies'):counts().delayed"))
      end)
    end)
  end)

  describe("a child at a " .. where, function()
    it("does not start under an id that is taken, and leaves that run alone", function()
      scenario([[
        child = node:workflow("child", function(w) w:wait("go") end)
        flow = node:workflow("flow", function(w)
          local begun = w:start("a", child, nil, { id = "c" })
          assert(begun.is_taken)
          return w:join(begun)
        end)]], function(s, at)
        s:eval(at, "child:start('c') flow:start('r')")
        assert.matches("'c' is taken", result(s, at, "failed"))
        assert.equal("waiting", s:eval(at, "child:get('c').state"))
      end)
    end)

    local KEYS = [[
      local middle = node:workflow("middle", function(w) return w:join(w:start("a", flow, "leaf", { key = "k" })) end)
      flow = node:workflow("flow", function(w, how)
        if how == "leaf" then return "leaf" end
        if how == "each" then return w:each("a", flow, { "leaf" }, { key = "k" }) end
        local begun = w:start("a", how:find("grand") and middle or flow, "leaf", { key = "k", id = "below" })
        w:sleep("rest", 2)
        if how:find("join") then return w:join(begun) end
        return how:find("done"), "given up"
      end)]]

    it("fails if an ancestor has its key and waits for it", function()
      for _, how in ipairs({ "join", "grand join", "each" }) do
        scenario(KEYS, function(s, at)
          s:eval(at, ("flow:start('r', %q, { key = 'k' })"):format(how))
          assert.matches("run 'r' has its key 'k'", result(s, at, "failed"))
        end)
      end
    end)

    it("does not hold up the failure of an ancestor that has its key", function()
      for _, how in ipairs({ "fail", "grand fail" }) do
        scenario(KEYS, function(s, at)
          s:eval(at, ("flow:start('r', %q, { key = 'k' })"):format(how))
          assert.equal("given up", result(s, at, "failed"))
        end)
      end
    end)

    it("runs after an ancestor that has its key and does not wait for it", function()
      scenario(KEYS, function(s, at)
        s:eval(at, "flow:start('r', 'grand done', { key = 'k' }) holt.sleep(4)")
        assert.same({ true, "leaf" }, { s:eval(at, "node:workflow('middle'):result('below')") })
      end)
    end)
  end)
end
