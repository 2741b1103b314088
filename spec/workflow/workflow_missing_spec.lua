-- Runs whose jobs, replies or children are gone.
-- Tags: sample=2
local flows = require("spec.helper.flows")

local SCRIPT = [[
  queue = node:queue("slips")
  queue:work({ workers = 2 }, function(n) holt.sleep(3) did(n) end)
  child = node:workflow("child", function(w, n)
    w:sleep("rest", 8)
    w:step("do", function() did(n) end)
  end)
  flow = node:workflow("flow", function(w, how)
    if how == "jobs" then return w:join { w:put("a", queue, "a"), w:put("b", queue, "b") } end
    if how == "timed" then return w:job("a", node:queue("idle"), "a", { delay = 20, timeout = 20 }) end
    if how == "late" then
      local both = { w:put("a", queue, "a"), w:put("b", queue, "b") }
      w:sleep("rest", 10)
      return w:join(both)
    end
    if how == "children" then return w:join { w:start("a", child, "a"), w:start("b", child, "b") } end
    if how == "list" then return w:each("all", queue, { "a", "b" }) end
    return w:each("all", queue, function(cursor) return { cursor or "a" }, not cursor and "b" or nil end)
  end)
  replies = node:queue("workflow.flow.replies")
]]

for where, scenario in pairs({ member = flows.at_member, ["client #slow"] = flows.at_client }) do
  describe("a run with missing branches at a " .. where, function()
    for _, how in ipairs({ "jobs", "late", "list", "pages" }) do
      it("is stuck after a purge of replies, until a retry or a cancel: " .. how, function()
        scenario(SCRIPT, function(s, at)
          s:eval(at, ("replies:pause() flow:start('r', %q) flow:start('c', %q) holt.sleep(7)"):format(how, how))
          assert.equal(0, s:eval(at, "flow:retry()"))
          s:eval(at, "replies:clear() replies:resume()")
          assert.matches("is gone", flows.await(s, at, "r", "stuck").error)
          flows.await(s, at, "c", "stuck")
          s:eval(at, "flow:cancel('c')")
          flows.await(s, at, "c", "canceled")
          assert.equal(1, s:eval(at, "flow:retry()"))
          flows.await(s, at, "r", "done")
          assert.same({ a = 3, b = 3 }, flows.counts(s))
        end)
      end)
    end

    local REMOVALS = { "replies:clear()", "node:destroy(replies.name)", "node:queue('workflow.flow.jobs'):clear()",
      "node:queue('workflow.flow.jobs'):destroy()", "node:queue('workflow.flow.jobs'):cancel('r')" }
    for _, removal in ipairs(REMOVALS) do
      it("is stuck although its node dies right after " .. removal .. " #slow", function()
        scenario(SCRIPT, function(s, at)
          s:eval(at, "flow:start('r', 'late')")
          s:eval(at, removal:find("replies") and "replies:pause() holt.sleep(12)" or "holt.sleep(5)")
          s:eval(at, "require('holt.workflow.store.orphans').collect = function() holt.sleep(1000) end assert(" .. removal .. ")")
          s:crash(at)
          s:restart(at)
          s:ready()
          s:eval(at, "replies:resume()")
          s:run(45)
          local counts = s:eval(at, "flow:counts()")
          assert.same({ 1, 0, 0 }, { counts.stuck, counts.running, counts.waiting })
          assert.equal(1, s:eval(at, "flow:retry()"))
          flows.await(s, at, "r", "done")
        end)
      end)
    end

    for _, destroy in ipairs({ "assert(node:queue(...):destroy())", "assert(node:destroy(...))" }) do
      it("is stuck after " .. destroy, function()
        scenario(SCRIPT, function(s, at)
          s:eval(at, "replies:pause() flow:start('r', 'jobs') holt.sleep(7)")
          for _, queue in ipairs({ "jobs", "jobs.dead", "replies" }) do
            if queue == "replies" then
              assert.equal(1, s:eval(at, "flow:retry()"))
              s:run(2)
            end
            s:eval(at, destroy, "workflow.flow." .. queue)
            s:run(2)
            assert.equal(1, s:eval(at, "flow:counts().stuck"), queue)
            assert.equal(0, s:eval(at, "flow:counts().running"), queue)
          end
          assert.equal(1, s:eval(at, "flow:retry()"))
          flows.await(s, at, "r", "done")
        end)
      end)
    end

    it("leaves no queue behind if its runs are destroyed first", function()
      scenario(SCRIPT, function(s, at)
        s:eval(at, "flow:start('r', 'timed') holt.sleep(2)")
        for _, part in ipairs({ "runs", "jobs", "replies" }) do
          s:eval(at, "assert(node:destroy(...))", "workflow.flow." .. part)
          s:run(2)
        end
        for _, part in ipairs({ "runs", "jobs", "replies" }) do
          assert.equal("not_found", s:eval(at, "select(2, node:destroy(...)).code", "workflow.flow." .. part))
        end
      end)
    end)

    for _, verb in ipairs({ "clear", "destroy" }) do
      it("keeps the time-out of a job after a " .. verb .. " of replies", function()
        scenario(SCRIPT, function(s, at)
          s:eval(at, "flow:start('r', 'timed')")
          s:run(10)
          s:eval(at, ("assert(replies:%s())"):format(verb))
          s:run(27)
          assert.equal("waiting", s:eval(at, "flow:get('r').state"))
          s:run(6)
          assert.matches("did not end within 20 s", s:eval(at, "flow:get('r').error"))
        end)
      end)
    end

    it("starts its children again at a retry", function()
      scenario(SCRIPT, function(s, at)
        s:eval(at, "flow:start('r', 'children') holt.sleep(2) child.store.runs:clear()")
        assert.equal(1, s:eval(at, "flow:retry('r')"))
        flows.await(s, at, "r", "done")
        assert.same({ a = 1, b = 1 }, flows.counts(s))
      end)
    end)
  end)
end
