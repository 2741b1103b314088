-- Undos that call `w`.
-- Tags: sample=3
local flows = require("spec.helper.flows")

describe("an undo", function()
  it("does its transaction once, however often it is called, and may wait beside it", function()
    flows.at_client([[
      credit = node:counter("credit")
      flow = node:workflow("flow", { backoff = 0.1 }, function(w)
        w:undo("refund", function(step)
          holt.sleep(0.1)
          did(w:txn("pay back", function(t) t:add(credit, 30) return "paid" end))
          if step.attempt < 3 then return nil, "away" end
        end)
        return nil, "sold out"
      end)]], function(s, at)
      s:eval(at, "flow:start('a')")
      local steps = flows.await(s, at, "a", "failed").steps
      assert.same({ "pay back", "refund" }, { steps[1].name, steps[2].name })
      assert.same({ paid = 3 }, flows.counts(s))
      assert.equal(30, s:eval(at, "credit:get()"))
    end)
  end)

  it("waits for its job before the next undo runs, in a canceled run, under pcall and through a reload", function()
    flows.at_client([[
      bank = node:queue("bank")
      flow = node:workflow("flow", { attempts = 1 }, function(w)
        w:undo("release", function() did("release") end)
        w:undo("refund", function()
          local _ <close> = assert(node:lock("bank", { ttl = 60 }))
          local _, receipt = pcall(w.job, w, "pay back", bank, "refund")
          did(tostring(receipt))
        end)
        w:job("ship", node:queue("parcels"), 1)
      end)]], function(s, at)
      s:eval(at, "flow:start('a')")
      flows.await(s, at, "a", "waiting")
      s:eval(at, "flow:cancel('a')")
      s:run(2)
      flows.await(s, at, "a", "waiting")
      assert(s:eval("n1", "assert(node:lock('bank', { wait = 1 })):close()"))
      assert(s:reload(at))
      s:eval(at, "bank:work(function(what) did(what) return 'receipt' end); return")
      flows.await(s, at, "a", "canceled")
      assert.same({ "refund", "receipt", "release" }, flows.done(s))
    end)
  end)

  it("whose job has failed leaves the run stuck, and a retry puts that job again", function()
    flows.at_client([[
      bank = node:queue("bank", { attempts = 1 })
      bank:work(function(what) did(what) return is_mended, "away" end)
      flow = node:workflow("flow", function(w)
        w:undo("refund", function()
          local is_paid, why = w:job("pay back", bank, "refund")
          w:step("note", function() did("note") end)
          return is_paid, why
        end)
        return nil, "sold out"
      end)]], function(s, at)
      s:eval(at, "flow:start('a')")
      assert.equal("undo 'refund': away", flows.await(s, at, "a", "stuck").error)
      assert.equal(0, s:eval(at, "bank:counts().dead"))
      s:eval(at, "is_mended = true; flow:retry('a')")
      assert.equal(3, #flows.await(s, at, "a", "failed").steps)
      assert.same({ "refund", "note", "refund" }, flows.done(s))
    end)
  end)

  it("goes through the keys of a table in sorted order, also after a wait", function()
    flows.at_member([[
      flow = node:workflow("flow", function(w)
        w:undo("refund", function()
          holt.sleep(0.1)
          for name in pairs({ f = 1, e = 1, d = 1, c = 1, b = 1, a = 1 }) do w:step(name, function() did(name) end) end
        end)
        return nil, "sold out"
      end)]], function(s, at)
      s:eval(at, "flow:start('a')")
      flows.await(s, at, "a", "failed")
      assert.equal("abcdef", table.concat(flows.done(s)))
    end)
  end)

  it("passes its attempts on to its steps", function()
    flows.at_member([[
      flow = node:workflow("flow", { attempts = 1, backoff = 0.1 }, function(w)
        w:undo("refund", { attempts = 3 }, function() w:step("call", function() did("call") return nil, "away" end) end)
        return nil, "sold out"
      end)]], function(s, at)
      s:eval(at, "flow:start('a')")
      assert.equal("step 'call': away", flows.await(s, at, "a", "stuck").error)
      assert.same({ call = 3 }, flows.counts(s))
    end)
  end)

  it("cannot sleep with `w`, nest steps, or use a name twice", function()
    flows.at_member([[
      flow = node:workflow("flow", { attempts = 1 }, function(w)
        w:undo("refund", function()
          if w.id == "sleep" then w:sleep("nap", 1) end
          if w.id == "nest" then w:step("outer", function() w:step("inner", print) end) end
          w:txn("refund", print)
        end)
        return nil, "sold out"
      end)]], function(s, at)
      for id, words in pairs({ sleep = "w:sleep: only", nest = "w:step: only", name = "used the name 'refund'" }) do
        s:eval(at, ("flow:start('%s')"):format(id))
        assert.matches(words, flows.await(s, at, id, "stuck").error)
      end
    end, { errors = "ignore" })
  end)
end)

describe("the undos of a run whose job is at work", function()
  local SCRIPT = [[
    parcels = node:queue("parcels", { visibility = 20 })
    flow = node:workflow("flow", function(w, input)
      w:undo("refund", function() did("refund") end)
      %s
    end)]]
  local SHIP, CANCEL = "return w:job('ship', parcels, 1)", "flow:cancel('a')"

  local function scenario(body, command, f)
    flows.at_client(SCRIPT:format(body), function(s, at)
      s:eval(at, "flow:start('a') holt.sleep(1) job = assert(parcels:reserve())")
      s:eval(at, command)
      s:run(5)
      assert.same({}, flows.done(s))
      f(s, at)
      assert.same({ "refund" }, flows.done(s))
    end)
  end

  for _, case in ipairs({
    { "a cancel", SHIP, CANCEL },
    { "a time-out", "return w:job('ship', parcels, 1, { timeout = 2 })", "true" },
    { "a cancel of the job and then of the run", SHIP, "parcels:cancel(job.id) " .. CANCEL },
    { "a cancel of a fan-out", "w:each('ship', parcels, { 1 })", CANCEL },
    { "a cancel in a later round", "if input then w:wait('go') end w:put('ship', parcels, 1) return w:again(1)", CANCEL },
  }) do
    it("wait until its worker lets go, after " .. case[1], function()
      scenario(case[2], case[3], function(s, at)
        assert.is_nil((s:eval(at, "(job:ack())")))
        s:run(1)
      end)
    end)
  end

  for _, command in ipairs({ CANCEL, "parcels:clear()" }) do
    it("wait until its lease is over, after " .. command, function()
      scenario(SHIP, command, function(s) s:run(17) end)
    end)
  end
end)
