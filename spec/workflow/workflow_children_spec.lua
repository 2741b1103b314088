-- Tags: sample=3
local flows = require("spec.helper.flows")

for where, scenario in pairs({ member = flows.at_member, client = flows.at_client }) do
  describe("the children and jobs of a run at a " .. where, function()
    it("give their results, and wake the parent a few times only #slow", function()
      scenario([[
        local child = node:workflow("child", function(w, n) w:sleep("rest", 2 + n / 10) return n * n end)
        flow = node:workflow("flow", function(w)
          local children = {}
          for i = 1, 60 do children[i] = w:start("child " .. i, child, i) end
          return { w:join(children)[60], w:join(children[3]), children[1].id }
        end)]], function(s, at)
        s:eval(at, "flow:start('r')")
        assert.same({ 3600, 9, "flow/r/child 1" }, flows.await(s, at, "r", "done").result)
        assert.same({ workflow = "flow", id = "r" }, s:eval(at, "node:workflow('child'):get('flow/r/child 1').parent"))
        assert.is_true(s:eval(at, "node:queue('workflow.flow.jobs'):counts().waits.count") < 20)
      end)
    end)

    it("give true if they have no result", function()
      scenario([[
        local prints, child = node:queue("prints"), node:workflow("child", function(_, result) return result end)
        prints:work(function() end)
        flow = node:workflow("flow", function(w)
          return w:join({ w:put("a", prints, 1), w:start("b", child), w:start("c", child, false) })
        end)]], function(s, at)
        s:eval(at, "flow:start('r')")
        assert.same({ true, true, false }, flows.await(s, at, "r", "done").result)
      end)
    end)

    it("tell of each bad end", function()
      scenario([[
        local prints = node:queue("prints", { attempts = 1 })
        prints:work(function(page) if page == 0 then return nil, "no paper" end return { page } end)
        local child = node:workflow("child", function(w, how) if how == "fail" then return nil, "no way" end w:wait("ever") end)
        flow = node:workflow("flow", function(w)
          local children = { w:start("a", child, "fail"), w:start("b", child), w:start("c", child) }
          local got = { w:job("a/good#1", prints, 7), select(2, w:job("bad", prints, 0)), select(2, w:join(children)) }
          for i, each in ipairs(children) do got[3 + i] = select(2, w:join(each)) end
          return got
        end)]], function(s, at)
        s:eval(at, [[flow:start("r") holt.sleep(2)
          node:workflow("child"):cancel("flow/r/b") node:workflow("child"):cancel("flow/r/c", { force = true, reason = "forced" })]])
        assert.same({ { 7 }, "no paper", "a: no way", "no way", "it was canceled", "forced" }, flows.await(s, at, "r", "done").result)
      end)
    end)

    it("are canceled with their parent, stuck ones too, and end before its undos", function()
      scenario([[
        local prints, trail = node:queue("prints"), node:queue("trail")
        local child = node:workflow("child", { attempts = 1 }, function(w, how)
          w:undo("tidy", function() holt.sleep(1) trail:push("child") end)
          w:step("work", function() return how ~= "stuck" or nil, "broken" end)
          w:wait("ever")
        end)
        flow = node:workflow("flow", function(w)
          w:undo("tidy", function() trail:push("parent") end)
          w:join({ w:start("a", child), w:start("b", child, "stuck"), w:put("c", prints, 1) })
          w:undo("late", function() trail:push("late") end)
        end)]], function(s, at)
        s:eval(at, "flow:start('r') holt.sleep(2)")
        assert.same({ 1, 1 }, { s:eval(at, "node:workflow('child'):counts().stuck, node:queue('prints'):size()") })
        assert.same({ [2] = true }, s:eval(at, "local steps = flow:get('r').steps return { steps[1].is_stuck, steps[2].is_stuck }"))
        s:eval(at, "for i = 1, 2 do node:workflow('child'):start('unrelated-' .. i, 'stuck') end holt.sleep(2)")
        assert.same({ [2] = true }, s:eval(at, "local steps = flow:get('r').steps return { steps[1].is_stuck, steps[2].is_stuck }"))
        s:eval(at, "flow:cancel('r')")
        flows.await(s, at, "r", "canceled")
        assert.same({ "child", "child", "parent" }, s:eval(at, "node:queue('trail'):export().items"))
        assert.equal(0, s:eval(at, "node:queue('prints'):size()"))
      end)
    end)

    it("go on when their parent is done, and do not answer a later run with its id", function()
      scenario([[
        local child = node:workflow("child", function(w, n) w:sleep("rest", 10) return n end)
        flow = node:workflow("flow", { keep = 1 }, function(w, n)
          local begun = w:start("a", child, n)
          return n == 2 and w:join(begun)
        end)]], function(s, at)
        s:eval(at, "flow:start('r', 1) holt.sleep(5) assert(flow:start('r', 2))")
        assert.same({ true, 2 }, { s:eval(at, "flow:result('r', { wait = 20 })") })
        assert.same({ true, 1 }, { s:eval(at, "node:workflow('child'):result('flow/r/a')") })
      end)
    end)

    it("leave the run stuck if a job's result is too large, and a retry puts the job again", function()
      scenario([[
        local prints, size = node:queue("prints"), node:map("size")
        prints:work(function() return ("x"):rep(size:get("n") or 70000) end)
        flow = node:workflow("flow", function(w) return w:job("print", prints, 1) end)]], function(s, at)
        s:eval(at, "flow:start('r')")
        assert.matches("job 'print' is done, but a value has", flows.await(s, at, "r", "stuck").error, 1, true)
        s:eval(at, "node:map('size'):set('n', 2) flow:retry('r')")
        assert.equal("xx", flows.await(s, at, "r", "done").result)
      end)
    end)
  end)
end
