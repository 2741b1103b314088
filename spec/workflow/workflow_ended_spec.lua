-- Ended runs: their lists, reruns, the archive, and deletes.
-- Tags: sample=3
local flows = require("spec.helper.flows")
local test = require("holt.test")

local SCRIPT = [[
  mail, history = node:queue("mail", { attempts = 1, keep = 90000 }), node:queue("history")
  mail:work(function(text)
    if text:find("^bad") then return nil, "refused" end
    return text
  end)
  part = node:workflow("part", function(w, text) return w:job("send", mail, text) end)
  flow = node:workflow("bill", { archive = history, keep = 5000 }, function(w, plan)
    local _, key = w:step("key", function(step) did(step.key) return "recorded", step.key end)
    if plan == "fails" then return nil, "no credit" end
    if plan == "waits" then w:wait("paid") end
    if plan == "rounds" then w:again("last") end
    if plan == "leaves job" then w:put("late", node:queue("absent"), 1) end
    if plan == "leaves child" then w:start("late", node:workflow("absent"), nil, { id = "own" }) end
    if type(plan) == "table" then
      w:job("send", mail, plan.text)
      w:join(w:put("bounce", mail, "bad " .. plan.text))
      w:put("unheeded", mail, "bad " .. plan.text)
      w:join(w:start("named", part, plan.text, { id = key }))
      w:each("all", part, { plan.text, plan.text })
      if not plan.is_last then w:again { text = plan.text, is_last = true } end
    end
    return plan
  end)
  function finish(id, plan, opts)
    assert(flow:start(id, plan, opts))
    if plan == "waits" then
      holt.sleep(1)
      assert(flow:cancel(id, { force = true }))
    end
    flow:result(id, { wait = 60 })
    holt.sleep(1)
    return flow:get(id).ended
  end
  function ids(opts)
    local paged, looped = {}, {}
    for run in flow:runs(opts) do looped[#looped + 1] = run.id end
    opts.limit = 2
    repeat
      local page = assert(flow:page(opts))
      for _, run in ipairs(page.runs) do paged[#paged + 1] = run.id end
      opts.after = page.cursor
    until not page.has_more
    assert(table.concat(paged, " ") == table.concat(looped, " "), "the loop and the pages differ")
    return table.concat(paged, " ")
  end
  function archived()
    local list = {}
    for job in history:jobs() do list[#list + 1] = job.body end
    return list
  end]]

-- The names of the objects that have a text, at a member.
local HOLDERS = [[
  local core, names = require("holt.core"), {}
  for _, found in ipairs(assert(core.cluster_objects(node))) do
    local handle = assert(node:object(found.name))
    if handle.export and core.msgpack_encode(handle:export()):find(%q, 1, true) then names[#names + 1] = found.name end
  end
  table.sort(names)
  return names]]

for _, place in ipairs { "member", "client" } do
  describe("ended runs at a " .. place, function()
    local function scenario(f)
      flows["at_" .. place](SCRIPT, function(s, at)
        f(function(code) return s:eval(at, code, 600) end, s)
      end)
    end

    it("are not in a loop over the open runs, which can go on after it was left early, until it is collected #slow", function()
      scenario(function(eval, s)
        local TASKS = "require('holt.core').task_count()"
        eval("finish('ended', 'ok') for i = 1, 300 do assert(flow:start('r' .. i, 'waits')) end")
        s:run(100)
        local before = s:eval("n1", TASKS)
        assert.same({ 1, 1 }, eval("return { select('#', flow:runs()), select('#', flow:runs { state = 'ended' }) }"))
        assert.equal("r1", eval("kept = { flow:runs() } for run in table.unpack(kept, 1, 3) do return run.id end"))
        eval("holt.sleep(2)") -- Other iterators are closed by now.
        assert.equal(299, eval("local count = 0 for _ in kept[1] do count = count + 1 end return count"))
        assert.equal("r1", eval("for run in flow:runs() do return run.id end"))
        eval("collectgarbage() assert(flow:counts())") -- A client tells its member with the next read.
        s:run(1)
        assert.equal(before, s:eval("n1", TASKS))
      end)
    end)

    it("are listed by state, tenant, prefix and time, until they expire", function()
      scenario(function(eval, s)
        eval([[
          ends = {}
          for _, run in ipairs { { "b2", "ok", "acme" }, { "a3", "fails", "acme" }, { "b1", "waits", "acme" }, { "a1", "ok", "acmes" },
            { "a2", "ok", "acme" }, { "c", "fails" }, { "a", "ok" } } do
            ends[run[1] ] = finish(run[1], run[2], { tenant = run[3] })
          end
          assert(flow:start("a0", "waits", { tenant = "acme" }))]])
        for selection, expected in pairs {
          ["state = 'ended'"] = "a a1 a2 a3 b1 b2 c",
          ["state = 'failed'"] = "a3 c",
          ["state = 'canceled', linearizable = true"] = "b1",
          ["state = 'done', tenant = 'acme'"] = "a2 b2",
          ["state = 'ended', prefix = 'a'"] = "a a1 a2 a3",
          ["state = 'ended', prefix = 'b', tenant = 'acme'"] = "b1 b2",
          ["state = 'ended', since = 0"] = "b2 a3 b1 a1 a2 c a",
          ["state = 'ended', since = ends.a3, before = ends.c"] = "a3 b1 a1 a2",
          ["state = 'done', before = ends.a2"] = "b2 a1",
          ["state = 'ended', since = ends.a3, tenant = 'acme', prefix = 'a'"] = "a3 a2",
          ["tenant = 'acme'"] = "a0",
        } do
          assert.equal(expected, eval(("return ids { %s }"):format(selection)), selection)
        end
        assert.is_false(eval("return (pcall(flow.page, flow, { since = 1 }))"))
        assert.equal("invalid", eval([[
          local cursor = flow:page({ state = "done" }).cursor
          return select(2, flow:page { state = "done", since = 1, after = cursor, try = true }).code]]))
        assert.equal(1, eval("return flow:runs()().version"))
        s:run(5001)
        assert.equal("", eval("return ids { state = 'ended', since = 0, tenant = 'acme' }"))
      end)
    end)

    it("run again with their input and placement, and with other keys each time", function()
      scenario(function(eval, s)
        eval([[finish("r", "waits", { tenant = "acme", key = "k", priority = 3 })]])
        assert.same({ true, false }, eval("return { flow:rerun('r'), (flow:rerun('r')) }"))
        local run = eval("holt.sleep(1) return flow:get('r')")
        assert.same({ "waiting", "waits", "acme", "k", 3, 1 }, { run.state, run.input, run.tenant, run.key, run.priority, run.reruns })
        assert.equal("", eval("return ids { state = 'ended', since = 0 }"))
        eval("assert(flow:signal('r', 'paid') and flow:result('r', { wait = 9 }) and flow:rerun('r')) holt.sleep(1)")
        local keys = flows.done(s)
        assert.equal(3, #keys)
        assert.is_true(keys[1] ~= keys[2] and keys[2] ~= keys[3] and keys[1] ~= keys[3])
        assert.equal(2, eval("return flow:get('r').reruns"))
        assert.equal("not_found", eval("return select(2, flow:rerun('absent')).code"))
      end)
    end)

    it("go whole into the archive, as each round does, also after a forced cancel by a handle without options", function()
      scenario(function(eval, s)
        eval([[finish("r", "rounds", { tenant = "acme" }) finish("f", "fails") assert(flow:start("w", "waits")) holt.sleep(1)]])
        s:eval("n2", "assert(node:workflow('bill'):cancel('w', { force = true, reason = 'enough' }))")
        local seen = {}
        for i, run in ipairs(eval("holt.sleep(1) return archived()")) do
          seen[i] = { run.workflow, run.id, run.state, run.round, run.input, run.result or run.error or "", run.steps[1].value }
        end
        assert.same({
          { "bill", "r", "again", 0, "rounds", "", "recorded" },
          { "bill", "r", "done", 1, "last", "last", "recorded" },
          { "bill", "f", "failed", 0, "fails", "no credit", "recorded" },
          { "bill", "w", "canceled", 0, "waits", "enough", "recorded" },
        }, seen)
      end)
    end)

    it("are deleted with all that their rounds, reruns, children and jobs have left, and nothing else", function()
      scenario(function(eval, s)
        local function holders(text)
          return s:eval("n1", HOLDERS:format(text))
        end
        eval([[
          finish("r", { text = "ada@example.org" }, { tenant = "acme" })
          assert(flow:rerun("r") and flow:result("r", { wait = 60 }))
          finish("r/send", { text = "bob@example.org" })]])
        local all = { "history", "mail", "mail.dead", "workflow.bill.runs", "workflow.part.runs" }
        assert.same(all, holders("ada@"))
        local before = eval("return #part:page({ state = 'ended' }).runs")
        assert.same({ true, false }, eval("return { assert(flow:delete('r')), (flow:delete('r')) }"))
        s:run(1)
        assert.same({}, holders("ada@"))
        assert.same(all, holders("bob@"))
        assert.same({ 15, 6 }, { before, eval("return #part:page({ state = 'ended' }).runs") })
        assert.same({ "r/send", "" }, eval("return { ids { state = 'ended' }, ids { state = 'done', tenant = 'acme' } }"))
        local past = s:eval("n3", [[
          local core = require("holt.core")
          return core.msgpack_encode((core.object_past(node:workflow("bill").store.runs[1], 1)))]])
        assert.truthy(past:find("bob@", 1, true))
        assert.falsy(past:find("ada@", 1, true))
        assert.is_true(eval("return flow:start('r')"))
      end)
    end)

    it("are not deleted while they, a child or a job are open", function()
      scenario(function(eval)
        eval([[assert(flow:start("open", "waits")) finish("job", "leaves job") finish("child", "leaves child")]])
        for _, id in ipairs { "open", "job", "child" } do
          assert.equal("locked", eval(("return select(2, flow:delete(%q)).code"):format(id)), id)
        end
        assert.equal("child job", eval("return ids { state = 'ended' }"))
        eval([[assert(node:queue("absent"):cancel("bill/job/late") and node:workflow("absent"):cancel("own", { force = true }))]])
        assert.is_true(eval("return flow:delete('job') and flow:delete('child') and not node:workflow('absent'):get('own')"))
      end)
    end)

    it("lose a reply that no worker has taken, and the dead letters that outlast them", function()
      scenario(function(eval, s)
        eval([[
          finish("old", { text = "old@example.org" })
          holt.sleep(1)]])
        s:run(5001)
        eval([[
          finish("job", "leaves job")
          assert(node:queue("workflow.bill.replies"):pause())
          assert(node:queue("absent"):reserve():ack { result = "ada@example.org" })]])
        assert.same({ true, false }, eval("return { flow:delete('job'), (flow:delete('old')) }"))
        s:run(1)
        assert.same({}, s:eval("n1", HOLDERS:format("@example")))
      end)
    end)
  end)
end

describe("the archive", function()
  it("gets a run without its values if they do not fit into one write", function()
    test.sim("archive", { nodes = 1, seeds = 1, script = test.write("small.lua", [[
      node = require("holt").node { cluster = { members = 1, max_entry_bytes = 100000 } }
      flow = node:workflow("large", { archive = "history" }, function(w, waits)
        for i = 1, 3 do w:step("s" .. i, function() return ("x"):rep(50000) end) end
        return waits and w:wait("never")
      end)]]) }, function(s)
      s:ready()
      s:eval("n1", "assert(flow:start('ends', false) and flow:start('waits', true))")
      s:run(5)
      s:eval("n1", "assert(flow:cancel('waits', { force = true }))")
      for _, state in ipairs { "done", "canceled" } do
        local run = s:eval("n1", "return node:queue('history'):pop()")
        assert.same({ state, true, "s3", 3 }, { run.state, run.is_trimmed, run.steps[3].name, #run.attempted })
      end
    end)
  end)
end)

describe("the index of ended runs", function()
  it("has the runs without an expiry, follows entries that are overwritten, and outlasts a restart", function()
    flows.at_member(SCRIPT, function(s, at)
      s:eval(at, [[
        local runs = flow.store.runs
        for i = 1, 300 do assert(runs:set(("done:%03d"):format(i), { state = "done", started = 1, ended = 1000 - i, tenant = "a" })) end
        assert(runs:set("done:002", { state = "done", started = 1, ended = 0.5, tenant = "b" }))
        assert(runs:set("done:junk", 7) and runs:set("failed:junk", { state = "done", tenant = "b" }) and runs:remove("done:001"))]])
      s:restart(at)
      s:ready()
      assert.equal("002 300 299", s:eval(at, "return ids { state = 'ended', before = 702 }"))
      assert.equal("002", s:eval(at, "return ids { state = 'ended', tenant = 'b' }"))
      assert.equal(298, s:eval(at, "return #flow:page({ state = 'done', tenant = 'a', limit = 999 }).runs"))
    end)
  end)
end)
