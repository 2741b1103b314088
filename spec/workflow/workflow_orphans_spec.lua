-- Workers find the runs that have lost their jobs, without any help from the node that has removed these.
-- Tags: sample=3
local flows = require("spec.helper.flows")

-- No node searches after its own removals, as if it had died. Each search of a worker prints a line.
local SCRIPT = [[
  local orphans = require("holt.workflow.store.orphans")
  local collect = orphans.collect
  function orphans.note_removal() end
  function orphans.collect(...) did("search") return collect(...) end
  slips = node:queue("slips")
  slips:work(function() holt.sleep(1) end)
  flow = node:workflow("flow", { attempts = 1 }, function(w, how)
    if how == "job" then return w:job("a", slips, 1, { timeout = 500 }) end
    if how == "each" then return w:each("a", slips, function() return { 1, 2 } end) end
    if how == "unheeded" then w:put("a", slips, 1, { timeout = 500 }) return end
    w:step("check", function() if how == "broken" then return nil, "a bug" end end)
    w:wait("go")
  end)
  jobs, letters, replies = node:queue("workflow.flow.jobs"), node:queue("workflow.flow.jobs.dead"), node:queue("workflow.flow.replies")
  function begin(how) assert(flow:start("r", how)) holt.sleep(3) end
  function cancel(queue, id) assert(node:txn(function(t) t:cancel(queue, id) end)) end
]]

local REMOVALS = {
  ["a cancel in a transaction"] = "begin() cancel(jobs, 'r')",
  ["a purge of a paused workflow"] = "begin() flow:pause() jobs:clear()",
  ["a pop"] = "flow:pause() begin() jobs:pop()",
  ["a purge of both queues"] = "begin() jobs:clear() replies:clear() jobs:clear() replies:destroy() jobs:destroy()",
  ["a cancel of the reminder"] = "begin() cancel(jobs, 'r') for job in replies:jobs() do cancel(replies, job.id) end",
  ["an acknowledged letter"] = "begin('broken') assert(letters:reserve():ack())",
  ["a purge of letters"] = "begin('broken') letters:clear()",
  ["a purge of another queue with its letter"] = "jobs:configure { dead = 'bin' } holt.sleep(1) begin('broken') node:queue('bin'):clear()",
  ["a canceled reply"] = "replies:pause() begin('job') cancel(replies, replies:page { state = 'ready' }.jobs[1].number) replies:resume()",
  ["an import of its head alone"] = [[
    begin()
    local head = flow.store.runs:get("open:r\0")
    flow:cancel("r", { force = true })
    flow.store.runs:clear()
    flow.store.runs:set("open:r\0", head)]],
}

for where, scenario in pairs({ member = flows.at_member, ["client #slow"] = flows.at_client }) do
  describe("a worker at a " .. where, function()
    for name, removal in pairs(REMOVALS) do
      it("makes a run stuck after " .. name, function()
        scenario(SCRIPT, function(s, at)
          s:eval(at, removal)
          assert.equal(0, s:eval(at, "flow:counts().stuck"))
          s:crash(at)
          s:restart(at)
          s:ready()
          s:run(90)
          local counts = s:eval(at, "flow:counts()")
          assert.same({ 1, 0, 0 }, { counts.stuck, counts.running, counts.waiting })
          assert.same({ search = 1 }, flows.counts(s))
        end)
      end)
    end

    it("searches again for a removal during its search", function()
      scenario(SCRIPT .. [[
        function orphans.collect(...)
          collect(...)
          if jobs:get("late").state ~= "dead" then cancel(jobs, "late") end
        end]], function(s, at)
        s:eval(at, "flow:start('late') begin() cancel(jobs, 'r')")
        s:run(90)
        assert.equal(2, s:eval(at, "flow:counts().stuck"))
      end)
    end)

    it("does not search while an import is unfinished", function()
      scenario(SCRIPT, function(s, at)
        s:eval(at, "begin() flow.store.runs:set('import:jobs', 0) jobs:pause() cancel(jobs, 'r')")
        s:run(90)
        assert.same({}, flows.counts(s))
        s:eval(at, "flow:resume()")
        s:run(30)
        assert.equal(1, s:eval(at, "flow:counts().stuck"))
      end)
    end)

    it("does not search after ordinary work #slow", function()
      scenario(SCRIPT, function(s, at)
        s:eval(at, [[
          for _, how in ipairs { "job", "each", "unheeded", "broken", "canceled", "forced", "open" } do assert(flow:start(how, how)) end
          holt.sleep(5)
          assert(flow:retry("broken") and flow:cancel("canceled") and flow:cancel("forced", { force = true }))
          holt.sleep(5)
          assert(flow:cancel("broken", { force = true }))]])
        s:run(600)
        assert.equal("done", s:eval(at, "flow:get('each').state"))
        assert.same({}, flows.counts(s))
      end)
    end)
  end)
end
