-- What operators see of runs, and how they steer many of them.
-- Tags: sample=5
local flows = require("spec.helper.flows")

local SCRIPT = [[
  flow = node:workflow("bill", { attempts = 1, workers = 2, visibility = 3600 }, function(w, plan)
    w:step("check", function()
      if plan == "hangs" then holt.sleep(2000) end
      if plan == "bug" and not node:map("flags"):get("mended") then return nil, "a bug" end
    end)
    if plan == "child" then w:join(w:start("c", node:workflow("absent"))) end
    if plan == "job" then w:job("j", node:queue("absent"), 1) end
    if plan == "sleeps" then w:sleep("s", 9000) end
    if plan == "busy" then for i = 1, 900 do w:step("s" .. i, function() end) end end
    w:wait("paid")
  end)
  function start(count, plan, tenant)
    assert(node:txn(function(t)
      for i = 1, count do t:start(flow, ("%s-%s-%03d"):format(tenant, plan, i), plan, { tenant = tenant }) end
    end))
    repeat holt.sleep(1) until flow:counts().running == 0
  end
  function ids(state, tenant)
    local list, page = {}, {}
    repeat
      page = assert(flow:page { state = state, tenant = tenant, after = page.cursor, limit = 2 })
      for _, run in ipairs(page.runs) do list[#list + 1] = run.id end
    until not page.has_more
    table.sort(list)
    return list
  end]]

for _, place in ipairs { "member", "client" } do
  describe("an operator at a " .. place, function()
    local function scenario(f)
      flows["at_" .. place](SCRIPT, function(s, at)
        f(function(code) return s:eval(at, code) end, s)
      end)
    end

    it("sees that a reply is leased to a worker that is gone, and shortens that wait", function()
      scenario(function(eval, s)
        eval([[(function()
          local replies = node:queue "workflow.bill.replies"
          assert(replies:configure { visibility = 7 } and flow:start("r", "job"))
          holt.sleep(1)
          -- The lease follows the acknowledgement at once, so no worker of the workflow gets the reply.
          local job = assert(node:queue("absent"):reserve())
          holt.go(job.ack, job)
          holt.sleep(0)
          held = assert(replies:reserve())
        end)()]])
        assert.matches("is leased to a worker; if that has died, another takes over in 7 s", eval("flow:get('r').held_by.text"), 1, true)
        s:run(10)
        assert.equal("signal", eval("flow:get('r').held_by.kind"))
      end)
    end)

    it("cancels no page by force if it may not write the parent of a run on a later page", function()
      scenario(function(eval)
        eval([[(function()
          assert(node:txn(function(t) for i = 1, 260 do t:start(flow, "early-" .. i, nil, { delay = 3600 }) end end))
          assert(node:workflow("boss", function(w) w:join(w:start("child", flow)) end):start("b"))
          repeat holt.sleep(1) until flow:counts().waiting == 261
        end)()]])
        assert.equal("denied", eval([[select(2, require("holt.workflow.admin.steering").cancel_selected(flow, "me", { force = true }, {
          check_workflow = function() error(require("holt.errors").new("denied", "no permission"), 0) end })).code]]))
        assert.equal(261, eval("flow:counts().waiting"))
      end)
    end)

    it("sees the one thing that holds each run", function()
      scenario(function(eval, s)
        eval([[
          flow:configure { per_tenant = { workers = 1 } }
          flow:pause { tenant = "paused" }
          for id, plan in pairs { child = "child", job = "job", time = "sleeps", stuck = "bug" } do flow:start(id, plan) end
          flow:start("signal", nil, { key = "k" })
          flow:start("key", nil, { key = "k" })
          flow:start("pause", nil, { tenant = "paused" })
          flow:start("at work", "hangs", { tenant = "acme" })
          flow:start("limit", nil, { tenant = "acme" })
          node:workflow("idle"):start("r")]])
        s:run(5)
        for _, kind in ipairs { "child", "job", "time", "stuck", "signal", "key", "pause", "limit" } do
          assert.equal(kind, eval(("flow:get(%q).held_by.kind"):format(kind)))
        end
        assert.same({ "acme", "signal" }, eval("{ flow:get('limit').tenant, flow:get('key').held_by.id }"))
        assert.equal("worker", eval("node:workflow('idle'):get('r').held_by.kind"))
        assert.is_nil(eval("flow:get('at work').held_by"))
      end)
    end)

    it("lists, retries and cancels by tenant and state", function()
      scenario(function(eval, s)
        eval("start(2, 'bug', 'a') start(3, 'ok', 'a') start(1, 'bug', 'b') start(1, 'ok', 'b')")
        assert.same({ "a-bug-001", "a-bug-002", "a-ok-001", "a-ok-002", "a-ok-003" }, eval("ids(nil, 'a')"))
        assert.equal(3, eval("flow:cancel { tenant = 'a', state = 'waiting' }"))
        assert.equal(0, eval("flow:retry { skip = 'absent' }"))
        assert.equal(2, eval("node:map('flags'):set('mended', true) return flow:retry { tenant = 'a' }"))
        s:run(2)
        assert.same({ "b-bug-001" }, eval("ids('stuck')"))
        assert.equal(2, eval("flow:cancel { tenant = 'b', force = true }"))
        assert.same({ "a-ok-001", "a-ok-002", "a-ok-003" }, eval("ids('canceled', 'a')"))
        assert.same({ "b-bug-001", "b-ok-001" }, eval("ids('canceled', 'b')"))
        assert.same({ "a-bug-001", "a-bug-002" }, eval("ids()"))
        assert.is_false(eval("(pcall(flow.cancel, flow, { force = true }))"))
      end)
    end)

    it("finds the runs of a purged queue stuck, and gets them back as they were", function()
      scenario(function(eval, s)
        eval([[
          flow:start("z", nil, { tenant = "a", key = "k", priority = 7 })
          holt.sleep(1)
          flow:start("y", nil, { key = "k" })
          flow:start("later", nil, { delay = 9000 })
          node:queue("workflow.bill.jobs"):clear()]])
        s:run(2)
        assert.same({ "y", "z" }, eval("ids('stuck')"))
        assert.equal(2, eval("flow:retry()"))
        s:run(2)
        local run = eval("flow:get('z')")
        assert.same({ "a", "k", 7, "signal" }, { run.tenant, run.key, run.priority, run.held_by.kind })
        assert.same({ "key", "time" }, eval("{ flow:get('y').held_by.kind, flow:get('later').held_by.kind }"))
      end)
    end)

    it("ends the back-off of failing runs", function()
      scenario(function(eval, s)
        eval("assert(flow:configure { attempts = 5, backoff = 250 })")
        eval("start(2, 'bug', 'a') node:map('flags'):set('mended', true)")
        assert.equal("backoff", eval("flow:get('a-bug-001').held_by.kind"))
        assert.equal(2, eval("flow:retry { state = 'failing' }"))
        s:run(1)
        assert.equal("signal", eval("flow:get('a-bug-001').held_by.kind"))
      end)
    end)

    it("ends a busy run by force, and leaves nothing of it", function()
      scenario(function(eval, s)
        assert.is_true(eval("flow:start('r', 'busy') holt.sleep(0.1) return flow:cancel('r', { force = true })"))
        s:run(2)
        assert.equal(2, eval("node:map('workflow.bill.runs', { key_codec = 'raw' }):size()")) -- The code's checkpoint and releases.
      end)
    end)
  end)
end

describe("steering", function()
  it("cancels and revives a stuck run in one entry of the log", function()
    flows.at_member(SCRIPT, function(s, at)
      local revisions = s:eval(at, [[
        start(1, "bug", "a")
        flow:pause()
        flow:cancel("a-bug-001")
        local found = {}
        for _, object in ipairs(node:objects()) do found[object.name] = object.revision end
        return found]])
      assert.equal(assert(revisions["workflow.bill.runs"]), revisions["workflow.bill.jobs.dead"])
    end)
  end)

  it("retries each run once, though it gets stuck again before the last page #slow", function()
    flows.at_member(SCRIPT, function(s, at)
      assert.equal(300, s:eval(at, "start(300, 'bug', 'a') return flow:retry { tenant = 'a' }"))
    end)
  end)

  it("takes or refuses any text as a cursor #slow", function()
    flows.at_member(SCRIPT, function(s, at)
      s:eval(at, [[
        start(3, "ok", "a")
        local words = { "open", "done", "stuck", "live", "dead", "all", "1", "2", "", "0000000000000001", "f", "\0", ("9"):rep(30) }
        local selection = { state = "open", act = function() return false end }
        for _ = 1, 1000 do
          local parts = {}
          for i = 1, math.random(5) do parts[i] = words[math.random(i == 1 and 5 or #words)] end
          local after = table.concat(parts, ".")
          local page, err = flow:page { after = after, state = ({ done = "done", stuck = "stuck" })[parts[1] ], try = true }
          assert(page or err.code == "invalid", after)
          page, err = require("holt.workflow.admin.selection").apply(flow.store, selection, { after = after })
          assert(page or err.code == "invalid", after)
        end]])
    end)
  end)
end)

describe("the age of the oldest ready run", function()
  it("counts from the signal that woke the run, and raises an alert #slow", function()
    local monitor = " if node.name == 'n1' then node:http { listen = '127.0.0.1:8080', monitor = true, dashboard = true } end"
    flows.at_member(SCRIPT .. monitor, function(s, at)
      local function page(path)
        return s:eval(at, ("holt.http.request('http://127.0.0.1:8080%s').body"):format(path))
      end
      local function age()
        return tonumber(page("/metrics"):match('\nholt_workflow_oldest_ready_run_age_seconds{workflow="bill"} (%S+)'))
      end
      s:eval(at, "start(1, 'ok', 'a')")
      s:run(100)
      assert.equal(0, age())
      s:eval(at, "flow:pause { tenant = 'a' } flow:signal('a-ok-001', 'paid')")
      s:run(910)
      assert.near(910, age(), 3)
      assert.matches("late_runs", page("/dashboard/state"))
    end)
  end)
end)

describe("a forced cancel of many runs", function()
  for _, state in ipairs { "open", "waiting" } do
    it(("that are %s lets no later run of a key begin #slow"):format(state), function()
      flows.at_member([[
        flow = node:workflow("flow", function(w)
          w:step("first", function() did(w.id) end)
          w:wait("go")
        end)]], function(s, at)
        s:eval(at, "for i = 1, 140 do flow:start('r' .. i, nil, { key = 'k' .. i % 70 }) end")
        s:run(2)
        assert.equal(140, s:eval(at, ("flow:cancel { state = '%s', force = true }"):format(state)))
        assert.equal(70, #flows.done(s))
      end)
    end)
  end
end)

describe("the destroyed queue of a workflow", function()
  for where, scenario in pairs({ member = flows.at_member, client = flows.at_client }) do
    it("gets the script's options back before a run begins at a " .. where, function()
      scenario([[
        flow = node:workflow("flow", { attempts = 7, per_tenant = { workers = 1 } }, function(w)
          w:step("long", function() did(w.id) holt.sleep(20) end)
        end)]], function(s, at)
        s:run(1)
        assert(s:eval("n2", "require('holt.objects.destroy')(node, { name = 'workflow.flow.jobs' })"))
        s:run(1)
        s:eval(at, "node:txn(function(t) for i = 1, 4 do t:start(flow, 'r' .. i, nil, { tenant = 'acme' }) end end)")
        s:run(5)
        assert.same({ attempts = 7, per_tenant = { workers = 1 } }, s:eval(at, "flow:options()"))
        assert.equal(1, #flows.done(s))
      end)
    end)
  end
end)

describe("a forced cancel from a node without the workflow's code", function()
  for moment, body in pairs {
    ["a failed first step"] = [[w:step("charge", function() return nil, "the answer is lost" end)]],
    ["w:again"] = [[if not is_later then w:again(true) end error("no step follows")]],
  } do
    it("keeps the run for the workers' `keep` after " .. moment, function()
      local script = ([[flow = node:workflow("flow", { attempts = 1, keep = 20 }, function(w, is_later) %s end)]]):format(body)
      flows.at_client(script, function(s, at)
        s:eval(at, "flow:start('r')")
        flows.await(s, at, "r", "stuck")
        assert.is_true(s:eval("n1", "node:workflow('flow'):cancel('r', { force = true })"))
        s:run(10)
        assert.equal("canceled", s:eval(at, "flow:get('r').state"))
        s:run(15)
        assert.is_nil(s:eval(at, "flow:get('r')"))
      end, { errors = "ignore" })
    end)
  end
end)
