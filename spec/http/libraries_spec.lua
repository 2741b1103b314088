-- The libraries for Python and Node, at real members. The body of a job tells the handlers of spec/http/libraries what to do.
-- Tags: http sample=11
local holt = require("holt")
local keys = require("spec.helper.keys")
local languages = require("spec.helper.languages")
local pages = require("spec.helper.pages")
local seeds = require("spec.helper.seeds")
local tables = require("holt.util.tables")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout
local DRIVERS = { Python = { "python3", "spec/http/libraries/driver.py" }, Node = { "node", "spec/http/libraries/driver.mjs" } }
local COMPUTE_PAUSE = seeds.sample_of(0, 0.01) -- In a short run, a handler that computes blocks its thread without using the processor.
local MEMBER = [[
  node = require("holt").node { cluster = { members = %d } }
  node:http { listen = "127.0.0.1:" .. %d + tonumber(node.name:sub(2)) - 1, api = true, %s }
  function left(name)
    local counts = assert(node:queue(name):counts { linearizable = true })
    return counts.ready + counts.leased + counts.delayed + counts.waiting
  end
]]

-- Members n1, n2 …, and their URLs.
local function start_members(count, http_options)
  local port, names, urls = test.free_ports(count), {}, {}
  for i = 1, count do
    names[i], urls[i] = "n" .. i, "http://127.0.0.1:" .. port + i - 1
  end
  local script = test.write("member" .. port .. ".lua", MEMBER:format(count, port, http_options or ""))
  local nodes = test.up { script = script, nodes = require("holt.topology").mesh(names), options = { data = port .. "/{name}" } }
  return nodes, table.concat(urls, ",")
end

teardown(languages.remove)

for language, driver in pairs(DRIVERS) do
  local nodes, env

  local function start(command, queue, options)
    return languages.program { driver[1], driver[2], command, queue, options and holt.json.encode(options) or "{}", input = true,
      env = { PYTHONPATH = languages.python_path(), HOLT_URL = env.url, HOLT_TOKEN = env.token or false, HOLT_CA = env.ca or false,
        COMPUTE_PAUSE = COMPUTE_PAUSE } }
  end

  -- One call for each item, all at once. Each gives `value`, or `code` and `message`.
  local function call(command, queue, items, options)
    local program = start(command, queue, options)
    program:write(holt.json.encode(items))
    program:close_input()
    assert.equal(0, (program:wait(2 * PATIENCE)), program:output())
    return holt.json.decode(program:output("stdout"))
  end

  local function open(queue, options)
    nodes.n1:eval(("assert(node:queue(%q):configure { keep = 600, %s })"):format(queue, options or ""))
  end

  local function put(queue, id, body)
    nodes.n1:eval(("assert(node:queue(%q):put(holt.json.decode(%q), { id = %q }))"):format(queue, holt.json.encode(body), id))
  end

  local function result(queue, ...)
    return table.unpack(call("result", queue, { ... }, { wait = PATIENCE }))
  end

  describe("the library for " .. language, function()
    lazy_setup(function()
      env = {}
      nodes, env.url = start_members(1)
    end)

    it("gives each job the outcome that its handler chooses", function()
      open("outcomes", "attempts = 2, backoff = 0.01")
      local worker, awake = start("work", "outcomes", { workers = 4 }), test.folder() .. "/awake"
      local ids = call("put", "outcomes", { { body = { size = 1 }, tenant = "acme" }, { body = { snooze = awake }, id = "snoozer" },
        { body = { fail = "no such user" } }, { body = { raise = "no answer" } }, { body = { odd = true } },
        { body = { size = 2 << 20 } }, { body = { size = 300000 } }, { body = { wide = true } } })
      worker:wait_output(("began snoozer attempt 1.*"):rep(3))
      test.write("awake", "")
      for i, answer in ipairs(ids) do
        ids[i] = answer.value
      end
      local found = call("result", "outcomes", ids, { wait = PATIENCE })
      assert.same({ attempts = 1, tenant = "acme", text = "x" }, found[1].value)
      assert.equal(1, found[2].value.attempts)
      for i, words in pairs { [5] = "convert", [6] = "the member has refused it", [7] = "at most 262144", [8] = "64 bits" } do
        assert.equal("not_kept", found[i].code)
        assert.matches("is done, but the result was not kept: .*" .. words, found[i].message)
      end
      assert.equal(1, select(2, worker:output():gsub("is done, but the result was not kept", "")))
      for i, words in pairs { [3] = "no such user", [4] = "no answer" } do
        assert.equal("failed", found[i].code)
        assert.matches(words, found[i].message, 1, true)
        assert.equal(i == 4 and 2 or 1, nodes.n1:eval(("node:queue('outcomes'):get(%q).attempts"):format(ids[i])))
      end
      assert.equal(0, (worker:stop()))
    end)

    it("keeps the result of a job that began before `keep`, and does not warn of a result that nobody asked for", function()
      local go = test.folder() .. "/go"
      put("late", "plain", { size = 3, ["until"] = go })
      put("late", "odd", { odd = true, ["until"] = go })
      put("late", "huge", { size = 2 << 20, ["until"] = go })
      local worker = start("work", "late", { workers = 3 })
      worker:wait_output(("began.*"):rep(3))
      open("late")
      test.write("go", "")
      local plain, odd, huge = result("late", "plain", "odd", "huge")
      assert.equal("xxx", plain.value.text)
      assert.same({ "not_kept", "not_kept" }, { odd.code, huge.code })
      assert.not_matches("not kept", worker:output(), 1, true)
      assert.equal(0, (worker:stop()))
    end)

    it("puts jobs that come together in few requests, and refuses only the faulty ones", function()
      local jobs, before = {}, nodes.n1:eval("node:map('holt.requests', { key_codec = 'raw', codec = 'raw' }):size()")
      for n = 1, 1200 do
        jobs[n] = { body = n == 700 and ("x"):rep(2 << 20) or n, id = "j" .. n, priority = n == 7 and 101 or nil }
      end
      for n, answer in ipairs(call("put", "many", jobs)) do
        assert.equal(({ [7] = "invalid", [700] = "too_large" })[n] or "j" .. n, answer.code or answer.value, answer.message)
      end
      assert.equal(1198, nodes.n1:eval("left('many')"))
      assert.is_true(nodes.n1:eval("node:map('holt.requests', { key_codec = 'raw', codec = 'raw' }):size()") - before < 600)
    end)

    it("tells a job that has not ended from an unknown one", function()
      put("idle", "waits", { size = 0 })
      local found = call("result", "idle", { "waits", "absent" }, { wait = 0.1 })
      assert.same({ "timeout", "not_found" }, { found[1].code, found[2].code })
      assert.matches("has no option `keep`", found[2].message, 1, true)
      open("idle")
      assert.matches("in the last 600 s", result("idle", "absent").message, 1, true)
    end)

    it("starts, reads and steers the runs of a workflow #slow", function()
      test.expect_error("a bug")
      nodes.n1:eval([[
        node:workflow("order", { attempts = 1 }, function(w, input)
          assert(input ~= "bug", "a bug")
          local signal, value = w:wait("review", { "approved", "refused" })
          return signal == "approved" and { input, value } or nil, "it was refused"
        end)
        return true]])
      local id, patient, calls, wanted = "a/../b c&d+é", { wait = PATIENCE }, {}, {}
      for i, row in ipairs {
        { true, "start", { id, { seat = 12 } }, { tenant = "acme" } }, { false, "start", { id, 2 } },
        { "timeout", "result", { id }, { wait = 0.05 } }, { true, "signal", { id, "approved", "ada" }, { signal_id = "s1" } },
        { { { seat = 12 }, "ada" }, "result", { id }, patient }, { false, "signal", { id, "approved" } }, { false, "cancel", { id } },
        { true, "start", { "no" } }, { true, "signal", { "no", "refused" } }, { "failed", "result", { "no" }, patient },
        { true, "start", { "bug", "bug" } }, { "stuck", "result", { "bug" }, patient }, { 1, "retry", { "bug" } },
        { "stuck", "result", { "bug" }, patient }, { 1, "retry" }, { "stuck", "result", { "bug" }, patient },
        { { { name = "order", running = 0, waiting = 0, stuck = 1, failing = 0 } }, "workflows" },
        { true, "cancel", { "bug" }, { reason = "enough", force = true } }, { "canceled", "result", { "bug" } },
        { holt.json.null, "get", { "absent" } }, { "not_found", "result", { "absent" } }, { "not_found", "retry", { id } },
      } do
        wanted[i], calls[i] = row[1], { row[2], row[3] or holt.json.array(), row[4] or {} }
      end
      local answers = call("workflow", "order", calls)
      for i, answer in ipairs(answers) do
        answers[i] = answer.code or answer.value
      end
      assert.same(wanted, answers)
      answers = call("workflow", "order", { { "get", { id }, {} }, { "runs", holt.json.array(), { state = "done", count = 5 } } })
      assert.same({ "review", id }, { answers[1].value.steps[1].name, answers[2].value[1].id })
    end)

    it("leaves a run stuck whose job has a result that cannot be sent, and undoes nothing", function()
      nodes.n1:eval([[
        refunds = 0
        assert(node:workflow("shipping", function(w)
          w:undo("refund", function() refunds = refunds + 1 end)
          return w:job("ship", node:queue("parcels"), { odd = true })
        end):start("r"))]])
      start("work", "parcels"):wait_output("job shipping/r/ship is done, but the result was not kept")
      nodes.n1:wait_for("node:workflow('shipping'):get('r').state == 'stuck'")
      assert.same({ 0, 0 }, { nodes.n1:eval("refunds, left('parcels')") })
    end)

    it("gives two runs with one key_seed the same keys", function()
      nodes.n1:eval([[node:workflow("seeded", function(w) return w:step("pay", function(step) return step.key end) end) return true]])
      local seeded = { key_seed = "17" }
      local answers = call("workflow", "seeded", { { "start", { "a", 1 }, seeded }, { "start", { "b", 2 }, seeded },
        { "result", { "a" }, { wait = 20 } }, { "result", { "b" }, { wait = 20 } } })
      assert.equal(32, #answers[3].value)
      assert.equal(answers[3].value, answers[4].value)
    end)

    it("holds a run's result until the state has room, and finishes other jobs meanwhile", function()
      open("held")
      nodes.n1:eval([[
        holding = node:workflow("holding", function(w) return #w:job("render", node:queue("held"), { size = 50000 }).text end)
        assert(holding:start("r"))
        repeat require("holt").sleep(0.01) until left("held") == 1
        assert(node:queue("held"):put({ size = 1 }))
        for i = 1, 9 do assert(node:map("ballast"):set(i, ("x"):rep(500000))) end
        assert(node:set_quota(256 << 10))]])
      local worker = start("work", "held", { workers = 2 })
      worker:wait_output("job holding/r/render waits with its result")
      nodes.n1:eval([[
        repeat require("holt").sleep(0.01) until left("held") == 1
        assert(node:map("ballast"):clear() and node:set_quota())]])
      assert.same({ true, 50000 }, { nodes.n1:eval(("holding:result('r', { wait = %g })"):format(PATIENCE)) })
      assert.equal(1, select(2, worker:output():gsub("began holding/r/render", "")))
      assert.equal(0, (worker:stop()))
    end)

    it("lists and steers the runs of a tenant in pages #slow", function()
      nodes.n1:eval([[
        local bill = node:workflow("bill")
        for first = 0, 1000, 100 do
          assert(node:txn(function(t)
            for i = first + 1, first + 100 do t:start(bill, "r" .. i, nil, { tenant = i <= 300 and "acme" or "other" }) end
          end))
        end
        return true]])
      local none = holt.json.array()
      assert.equal(1100, #call("workflow", "bill", { { "runs", none, {} } })[1].value)
      local answers = call("workflow", "bill", { { "runs", none, { count = 1050 } }, { "page", none, { tenant = "other", count = 1 } },
        { "retry_all", none, { tenant = "acme", skip = "tax" } }, { "cancel_all", none, { tenant = "acme", force = true } },
        { "cancel_all", none, { force = true } } })
      assert.same({ 1050, "r1050", "r301" }, { #answers[1].value, answers[1].value[1050].id, answers[2].value.runs[1].id })
      assert.same({ 0, 300, "invalid" }, { answers[3].value, answers[4].value, answers[5].code })
    end)

    it("searches, reruns and deletes ended runs", function()
      nodes.n1:eval([[
        local old = node:workflow("old")
        for _, id in ipairs { "a1", "a2", "b1" } do assert(old:start(id) and old:cancel(id, { force = true })) end
        return true]])
      local none = holt.json.array()
      local answers = call("workflow", "old", { { "runs", none, { state = "ended", prefix = "a", since = 1, before = 1e10 } },
        { "page", none, { state = "canceled", before = 1 } }, { "rerun", { "a1" }, {} }, { "rerun", { "a1" }, {} },
        { "delete", { "a1" }, {} }, { "delete", { "a2" }, {} }, { "delete", { "a2" }, {} } })
      assert.same({ 2, "a2", 0 }, { #answers[1].value, answers[1].value[2].id, #answers[2].value.runs })
      assert.same({ true, false, "locked" }, { answers[3].value, answers[4].value, answers[5].code })
      assert.same({ true, false }, { answers[6].value, answers[7].value })
    end)

    it("goes on after a job that its member cannot decode", function()
      nodes.n1:eval([[
        local codec = { name = "picky", encode = function(value) return holt.json.encode(value) end,
          decode = function(text) return assert(not text:find("poison")) and holt.json.decode(text) end }
        picky = node:queue("picky", { codec = codec, attempts = 1 })
        assert(picky:put({ poison = true }))
        assert(picky:put({ size = 0 }, { id = "sound" }))]])
      start("work", "picky"):wait_output("began sound")
    end)

    it("renews the leases of a handler that computes, and of the job that arrives meanwhile #slow", function()
      open("busy", "visibility = 5")
      put("busy", "first", { compute = test.folder() .. "/enough" })
      start("work", "busy", { workers = 2 }):wait_output("began first")
      put("busy", "second", { compute = test.folder() .. "/enough" })
      nodes.n1:eval("repeat require('holt').sleep(0.1) until node:queue('busy'):get('second').age > 6", { timeout = 2 * PATIENCE })
      test.write("enough", "")
      local first, second = result("busy", "first", "second")
      assert.same({ 1, 1 }, { first.value.attempts, second.value.attempts })
    end)

    it("finishes what it can at SIGTERM, and gives the rest back without spending an attempt", function()
      open("stop", "attempts = 1, visibility = 600")
      put("stop", "short", { ["until"] = test.folder() .. "/soon" })
      put("stop", "long", { sleep = 600 })
      local worker = start("work", "stop", { workers = 3 })
      worker:wait_output("began short")
      worker:wait_output("began long")
      worker.process:kill("TERM")
      test.write("soon", "")
      assert.equal(0, (worker:wait()))
      assert.equal(1, result("stop", "short").value.attempts)
      local job = nodes.n1:eval("node:queue('stop'):get('long')")
      assert.same({ "ready", 0 }, { job.state, job.attempts })
    end)

    describe("whose acks take a reserve along", function()
      -- The member notes each ack of this queue in `acks`. The Lua of `before` runs before it does the ack.
      local function prepare(queue, count, before)
        open(queue, "visibility = 600")
        for n = 1, count do
          put(queue, "j" .. n, { size = 1 })
        end
        nodes.n1:eval(([[
          local operation = require("holt.api").by_name.job_ack
          local run = operation.run
          acks = {}
          function operation.run(call, request)
            if request.name == %q then
              table.insert(acks, request.reserve and request.reserve.count or 0)
              %s
            end
            return run(call, request)
          end]]):format(queue, before or ""))
      end

      local function await_all(queue)
        nodes.n1:wait_for(("left(%q) == 0"):format(queue))
      end

      it("asks only for as many jobs as it has idle handlers", function()
        prepare("chain", 4)
        nodes.n1:eval("assert(node:queue('chain'):put({ sleep = 600 }, { id = 'slow', priority = 9 }))")
        local worker = start("work", "chain", { workers = 2, drain = 0 })
        nodes.n1:wait_for("left('chain') == 1")
        assert.same({ 1, 1, 1, 1 }, nodes.n1:eval("acks"))
        assert.equal(0, (worker:stop()))
      end)

      it("gives back the job that arrives after its stop, without spending an attempt", function()
        -- The ack waits until the stop has given the slow job back, so its reserve gets that job again.
        prepare("ending", 1, [[repeat holt.sleep(0.01) until node:queue("ending"):get("slow").state == "ready"]])
        put("ending", "slow", { sleep = 600 })
        local worker = start("work", "ending", { workers = 2, drain = 0 })
        worker:wait_output("began slow")
        nodes.n1:wait_for("acks[1]")
        assert.equal(0, (worker:stop()))
        nodes.n1:wait_for("node:queue('ending'):get('slow').state == 'ready'")
        assert.equal(0, nodes.n1:eval("node:queue('ending'):get('slow').attempts"))
        assert.equal(1, select(2, worker:output():gsub("began slow", "")))
      end)

      it("repeats only the ack after a lost answer, and gets that job when its lease has ended", function()
        prepare("unheard", 3, [[
          if #acks == 1 then
            request.reserve.visibility = 0.05
            run(call, request)
            call.caller.connection.stream:close(true)
            return { lost = {} }
          end]])
        local worker = start("work", "unheard")
        local first, second = result("unheard", "j1", "j2")
        assert.same({ 1, 2 }, { first.value.attempts, second.value.attempts })
        assert.same({ 1, 0 }, { table.unpack(nodes.n1:eval("acks"), 1, 2) })
        await_all("unheard")
        assert.equal(0, (worker:stop()))
      end)

      it("spends no attempt of the next job if a short lease makes it repeat an ack early", function()
        prepare("hurried", 2, [[
          if request.reserve and #acks == 1 then
            request.reserve.visibility = 600
            local answer = run(call, request)
            repeat holt.sleep(0.01) until acks[2]
            return answer
          end]])
        local worker = start("work", "hurried", { visibility = 4 })
        assert.equal(1, result("hurried", "j2").value.attempts)
        assert.equal(0, (worker:stop()))
      end)

      it("goes on without them at a member that does not know the field", function()
        prepare("older", 0, [[
          if request.reserve then
            require("holt.api.call").fail("invalid", "there is no field 'reserve'; there are: leases, name, not_kept, results")
          end]])
        local worker = start("work", "older")
        for n = 1, 3 do -- One at a time, so that no two jobs share an ack.
          put("older", "j" .. n, { size = 1 })
          await_all("older")
        end
        assert.same({ 1, 0, 0, 0 }, nodes.n1:eval("acks"))
        assert.equal(0, (worker:stop()))
        assert.not_matches("holt:", worker:output())
      end)
    end)

    it("gives a handler the unique key of a run's job, and fails one that reads the idempotency key", function()
      open("keys", "keep = 60, attempts = 1")
      put("keys", "plain", { tells_key = true })
      start("work", "keys")
      assert.matches("a job has no idempotency_?[kK]ey; give job.unique_?[kK]ey .* job.id", result("keys", "plain").message)
      local key = nodes.n1:eval([[
        local queue = node:queue("keys")
        local flow = node:workflow("keyed", function(w) return w:job("tell", queue, { tells_unique_key = true }) end)
        flow:start("r")
        return (select(2, flow:result("r", { wait = 20 })))]])
      assert.matches("^" .. ("%x"):rep(32) .. "$", key)
    end)

    it("is sent the field idempotency_key of a run's job, which the library of 0.9.0 reads", function()
      open("wire")
      nodes.n1:eval([[
        local queue = node:queue("wire")
        assert(node:workflow("wired", function(w) w:put("tell", queue, 1) end):start("r"))]])
      local request = { method = "POST", body = { wait = 20 }, timeout = PATIENCE }
      local job = assert(holt.http.request(env.url:match("[^,]+") .. "/v1/queues/wire/reserve", request)):json().jobs[1]
      assert.matches("^%x+$", job.idempotency_key)
      assert.equal(job.unique_key, job.idempotency_key)
    end)

    it("gives a handler the unique key that Lua sees, and begins no job that has expired", function()
      open("unique", "concurrency = 1")
      local body = { tells_unique_key = true }
      call("put", "unique", { { body = body, id = "timely", expires = 3600 } })
      local key = nodes.n1:eval("local job = node:queue('unique'):reserve(); assert(job.expires_at and job:give_back()); "
        .. "return job.unique_key")
      call("put", "unique", { { body = body, id = "late", expires = 0 }, { body = body, id = "past", expires_at = 1e9 } })
      start("work", "unique")
      local timely, late, past = result("unique", "timely", "late", "past")
      assert.equal(key, timely.value)
      for _, found in ipairs({ late, past }) do
        assert.same({ "failed", "expired" }, { found.code, found.reason })
        assert.matches("has failed: it expired before it could begin", found.message)
        assert.is_nil(found.may_have_run)
      end
    end)

    it("fills a bounded queue with puts that come together, and refuses the rest #slow", function()
      open("narrow", "max_jobs = 3")
      local jobs, outcomes = {}, { accepted = 0, full = 0 }
      for n = 1, 10 do
        jobs[n] = { body = n }
      end
      for _, answer in ipairs(call("put", "narrow", jobs)) do
        local outcome = answer.code or "accepted"
        outcomes[outcome] = outcomes[outcome] + 1
      end
      assert.same({ accepted = 3, full = 7 }, outcomes)
    end)

    it("spends no attempt on a handler that meets a full queue #slow", function()
      open("bounded", "max_jobs = 1, attempts = 1")
      put("bounded", "first", { forwards = true })
      start("work", "bounded", { patience = 3 }):wait_output("max_jobs")
      nodes.n1:eval("assert(node:queue('bounded'):configure { max_jobs = false })")
      assert.equal(1, result("bounded", "first").value.attempts)
    end)

    it("says that a job may have run that has expired after an attempt", function()
      open("begun", "concurrency = 1")
      nodes.n1:eval([[
        local queue, job = node:queue("begun"), nil
        for round = 1, math.huge do -- On a slow machine the job can expire before it is reserved.
          assert(queue:put("reboot", { id = "r" .. round, expires = 0.1 * round }))
          job = queue:reserve()
          if job then
            begun_id = job.id
            return assert(job:nack { delay = 3600 })
          end
        end]])
      local found = result("begun", (nodes.n1:eval("begun_id")))
      assert.same({ "failed", "expired", true }, { found.code, found.reason, found.may_have_run })
    end)

    it("leaves the exit to a program that handles SIGTERM itself", function()
      put("own", "one", { size = 0 })
      local worker = start("work", "own", { listens = true })
      worker:wait_output("began one")
      assert.equal(0, (worker:stop()))
      assert.matches("^own handler\n{", worker:output("stdout"):match("\n(.*)"))
    end)

    it("signals a handler whose job is canceled, or outlasts the queue's timeout", function()
      local never = { ["until"] = test.folder() .. "/never" }
      open("canceled", "visibility = 3")
      put("canceled", "gone", never)
      open("slow", "attempts = 1, timeout = 0.2")
      put("slow", "late", never)
      local first, second = start("work", "canceled"), start("work", "slow")
      first:wait_output("began gone")
      nodes.n1:eval("assert(node:queue('canceled'):cancel('gone'))")
      first:wait_output("lost gone")
      second:wait_output("began late")
      assert.matches("within 0.2 s", result("slow", "late").message, 1, true)
      second:wait_output("lost late")
    end)

    it("stops with an error once hung handlers hold all its places, and not before", function()
      open("hung", "attempts = 1, timeout = 0.2")
      put("hung", "first", { sleep = 3600 })
      local worker = start("work", "hung", { workers = 2, drain = 0.1 })
      worker:wait_output("job first did not end")
      nodes.n1:eval("assert(node:queue('hung'):put({ sleep = 3600 }, { id = 'second', delay = 0.5 }))")
      worker:wait_output("began second")
      put("hung", "third", { size = 0 })
      worker:wait_output('"timeout".*2 of 2 `workers`.*%(job first, job second%)')
      assert.equal("ready", nodes.n1:eval("node:queue('hung'):get('third').state"))
      if language == "Python" then
        assert.matches("The handler of job second is at:.*time.sleep", worker:output())
      end
    end)

    it("has recipes in the manual that choose the next attempt #slow", function()
      local url = nodes.n1:eval([[
        local web = node:http { listen = "127.0.0.1:0" }
        web:before(function() return 429, "slow down", { ["retry-after"] = "3000" } end)
        return web.url]])
      for _, block in ipairs(pages.blocks("docs/use/languages.md")) do
        if block.file == "retries.py" or block.file == "retries.mjs" then
          test.write(block.file, block.text)
        end
      end
      for _, queue in ipairs { "after", "intervals", "limited" } do
        open(queue, "attempts = 9, backoff = 0.01")
        put(queue, "job", { url = url, attempts = 2 })
      end
      local commands = {
        Python = { "python3", "-c", [[
import holt, retries
holt.connect().queue("after").work(retries.retry_after)
holt.connect().queue("intervals").work(retries.intervals)
holt.connect().queue("limited").work(retries.limited).wait()]] },
        Node = { "node", "--input-type=module", "--eval", ([[
          import { connect } from "./examples/languages/node/holt.mjs";
          import { retryAfter as after, intervals, limited } from "%s/retries.mjs";
          for (const [name, handler] of Object.entries({ after, intervals, limited })) connect().queue(name).work(handler);
        ]]):format(test.folder()) },
      }
      commands[language].env = { PYTHONPATH = languages.python_path() .. ":" .. test.folder(), HOLT_URL = env.url, HOLT_TOKEN = false }
      languages.program(commands[language])
      for queue, range in pairs { after = { 2000, 3000 }, intervals = { 0.1, 900 } } do
        local delay = nodes.n1:wait_for(("node:queue(%q):get('job').delay"):format(queue))
        assert.is_true(delay > range[1] and delay <= range[2], queue .. " " .. delay)
      end
      assert.matches("429", result("limited", "job").message, 1, true)
      assert.equal(2, nodes.n1:eval("node:queue('limited'):get('job').attempts"))
    end)

    it("goes on when a handler ends soon after its timeout", function()
      open("tardy", "attempts = 1, timeout = 0.2")
      put("tardy", "slow", { sleep = 0.7 })
      put("tardy", "next", { size = 0 })
      local worker = start("work", "tardy", { drain = 600 })
      worker:wait_output("job slow did not end")
      worker:wait_output("began next")
      assert.not_matches("are held", worker:output(), 1, true)
    end)

    it("hears of a cancel long before a renewal, and frees the job's key when its handler has ended", function()
      open("keyed", "visibility = 3600")
      local worker = start("work", "keyed", { workers = 2 })
      nodes.n1:eval(([[local queue, folder = node:queue("keyed"), %q
        assert(queue:put({ ["until"] = folder .. "/never" }, { id = "heeds", key = "k" }))
        assert(queue:put({ compute = folder .. "/stop-%s" }, { id = "ignores", key = "k" }))
        assert(queue:put({ size = 0 }, { id = "last", key = "k" }))]]):format(test.folder(), language))
      for _, id in ipairs { "heeds", "ignores" } do
        worker:wait_output("began " .. id)
        nodes.n1:eval(("assert(node:queue('keyed'):cancel(%q))"):format(id))
      end
      worker:wait_output("job heeds was canceled")
      assert.equal("waiting", nodes.n1:eval("node:queue('keyed'):get('last').state"))
      test.write("stop-" .. language, "")
      worker:wait_output("began last")
    end)

    it("frees the key of a canceled job whose handler outlasts a stop", function()
      open("left", "visibility = 3600")
      local worker = start("work", "left", { drain = 0.2 })
      nodes.n1:eval([[local queue = node:queue("left")
        assert(queue:put({ sleep = 3600 }, { id = "ignores", key = "k" }) and queue:put({}, { id = "next", key = "k" }))]])
      worker:wait_output("began ignores")
      nodes.n1:eval("assert(node:queue('left'):cancel('ignores'))")
      worker:wait_output("job ignores was canceled")
      assert.equal(0, (worker:stop()))
      assert.equal("ready", nodes.n1:eval("node:queue('left'):get('next').state"))
    end)
  end)

  describe("a connection of the library for " .. language .. " #slow", function()
    it("takes a token and TLS, and says what is missing", function()
      local authority, token = keys.authority(), "0123456789abcdef0123"
      authority:issue("localhost")
      local function refusal(code, words)
        local answer = call("put", "mail", { { body = 1 } }, { patience = code == "unreachable" and 0.2 or nil })[1]
        assert.equal(code, answer.code, answer.message)
        assert.matches(words, answer.message, 1, true)
      end
      env = { url = "http://127.0.0.1:" .. test.free_port() }
      refusal("unreachable", "--api")
      nodes, env.url = start_members(1, ("api_tokens = %q, tls = { certificate = %q, key = %q }"):format(
        test.write("tokens", "mailer " .. token .. " allow write mail\n"),
        authority.folder .. "/localhost.crt", authority.folder .. "/localhost.key"))
      env.url = env.url:gsub("http://127.0.0.1", "https://localhost")
      refusal("tls", "HOLT_CA")
      env.ca = authority.folder .. "/ca.pem"
      refusal("permission", "HOLT_TOKEN")
      env.token = token
      assert.same({ { value = "m" } }, call("put", "mail", { { body = 1, id = "m" } }))
      local worker = start("work", "payments")
      worker:wait()
      assert.matches('"denied".*write payments', worker:output("stdout"))
    end)

    it("warns at once when every member refuses, and then stops without waiting for one", function()
      local port = test.free_ports(2)
      env = { url = ("http://127.0.0.1:%d,http://127.0.0.1:%d"):format(port, port + 1) }
      local worker = start("work", "mail", { patience = 3600, drain = 3600 })
      worker:wait_output(("the worker keeps trying.*:%d.*:%d"):format(port, port + 1))
      assert.equal(0, (worker:stop()))
      assert.equal(1, select(2, worker:output():gsub("holt: queue", "")))
    end)

    it("goes through a frozen, a killed and a restarted member: no job is lost or put twice", function()
      env = {}
      nodes, env.url = start_members(3)
      open("faults", "visibility = 6, attempts = 100")
      local worker, producer, rounds = start("work", "faults", { workers = 4 }), start("stream", "faults"), 0
      local function put_through(fault)
        producer:write("\n\n")
        fault()
        producer:write("\n")
        rounds = rounds + 3
        producer:wait_output("round " .. rounds .. " is put", 2 * PATIENCE)
      end
      put_through(function() worker:wait_output("began") end)
      put_through(function() nodes.n1:pause() end)
      nodes.n2:wait_for("select(2, pcall(left, 'faults')) == 0", 2 * PATIENCE)
      put_through(function() nodes.n1:resume() end)
      put_through(function() nodes.n2:kill() end)
      put_through(function() nodes.n2:restart() end)
      put_through(function() nodes.n3:restart() end)
      nodes.n1:wait_for("select(2, pcall(left, 'faults')) == 0", 2 * PATIENCE)
      assert.equal(0, (worker:stop()))
      local ids, is_seen = {}, {}
      for id in worker:output("stdout"):gmatch("began (%S+)") do
        ids[#ids + 1], is_seen[id] = not is_seen[id] and id or nil, true
      end
      assert.equal(10 * rounds, #ids)
      for _, answer in ipairs(call("result", "faults", ids)) do
        assert.is_table(answer.value, answer.message)
      end
    end)

    it("gives its jobs back at SIGTERM while its member is frozen", function()
      env = {}
      nodes, env.url = start_members(3)
      open("frozen", "attempts = 1, visibility = 600")
      put("frozen", "long", { sleep = 600 })
      local worker = start("work", "frozen", { drain = 0 })
      worker:wait_output("began long")
      nodes.n1:pause()
      worker.process:kill("TERM")
      assert.equal(0, (worker:wait(2 * PATIENCE)))
      nodes.n2:wait_for("node:queue('frozen'):get('long').state == 'ready'")
      assert.equal(0, nodes.n2:eval("node:queue('frozen'):get('long').attempts"))
    end)
  end)
end

describe("the library for Node", function()
  it("refuses a value that a node cannot hold, wherever it lies", function()
    local program = languages.program { "node", "--input-type=module", "--eval", ([=[
      import { connect } from "./examples/languages/node/holt.mjs";
      const queue = connect("http://127.0.0.1:%d", { timeout: 0 }).queue("mail");
      for (const body of [{ a: [1, 2n ** 64n] }, [{ b: new Set() }], { toJSON: () => new Set() }, new (class { c = new Set(); })()]) {
        await queue.put(body).catch((error) => console.log(error.code));
      }]=]):format(test.free_port()) }
    assert.equal(0, (program:wait()))
    assert.equal("invalid\ninvalid\ninvalid\ninvalid", program:output())
  end)

  it("refuses wrong options before it asks a member", function()
    local program = languages.program { "node", "--input-type=module", "--eval", ([[
      import { connect } from "./examples/languages/node/holt.mjs";
      const queue = connect("http://127.0.0.1:%d", { timeout: 0 }).queue("mail");
      for (const call of [() => queue.put({}, { tennant: "a" }), () => queue.put({}, "a"), () => queue.result("a", 30)]) {
        await call().catch((error) => console.log(error.code, error.message));
      }]]):format(test.free_port()) }
    assert.equal(0, (program:wait()))
    assert.matches("^invalid [^\n]*'tennant'.*\ninvalid [^\n]*not 'a'.*\ninvalid [^\n]*not 30; there are: wait", program:output())
  end)

  it("names the mend for a job's name, a time in milliseconds, and a Date as a duration", function()
    local program = languages.program { "node", "--input-type=module", "--eval", ([=[
      import { connect } from "./examples/languages/node/holt.mjs";
      const queue = connect("http://127.0.0.1:%d", { timeout: 0 }).queue("mail");
      for (const given of [["welcome", {}, { delay: 5 }], [1, { at: 1800000000000 }], [1, { expires: new Date() }]]) {
        await queue.put(...given).catch((error) => console.log(error.code, error.message.split("; ")[1]));
      }]=]):format(test.free_port()) }
    assert.equal(0, (program:wait()))
    assert.equal("invalid a job has no name, so put that into the body\ninvalid for milliseconds, write new Date(1800000000000)\n"
      .. "invalid give a Date as `expires_at`", program:output())
  end)
end)

describe("the library for Python", function()
  it("names the mend for a datetime as a duration, a timedelta as a time, and an id that was not awaited", function()
    local program = languages.program { "python3", "-c", ([[
import asyncio, datetime, holt
queue = holt.connect("http://127.0.0.1:%d", timeout=0, default=str).queue("mail")
for options in {"expires": datetime.datetime.now()}, {"at": datetime.timedelta(1)}, {"id": asyncio.sleep(0)}:
    try:
        queue.put(1, **options)
    except holt.HoltError as error:
        print(error.code, error.message.split("; ")[1])]]):format(test.free_port()), env = { PYTHONPATH = languages.python_path() } }
    assert.equal(0, (program:wait()), program:output())
    assert.equal("invalid give a datetime as `expires_at`\ninvalid add that to datetime.now(timezone.utc)\ninvalid await it",
      program:output("stdout"))
  end)
end)

describe("docs/use/languages.md", function()
  it("installs both libraries from their folders without a network, and has programs that work #tool", function()
    local reader = pages.reader(test.folder())
    reader.env.PATH, reader.env.npm_config_offline = reader.env.PATH:gsub(":", ":" .. reader.folder .. "/bin:", 1), "true"
    reader.env.npm_config_audit, reader.env.npm_config_update_notifier = "false", "false"
    tables.assign(reader.env, languages.ENV)
    if reader:try("command -v npm && /usr/bin/python3 -c 'import ensurepip, setuptools, wheel'") ~= 0 then
      return pending("npm, python3-venv, python3-setuptools or python3-wheel is missing")
    end
    assert(os.execute(("cp -r --parents examples/languages '%s'"):format(reader.folder)))
    reader:type("mkdir bin && ln -s /usr/bin/python3 bin && echo {} >package.json")
    local blocks = pages.blocks("docs/use/languages.md")
    local tests = { table.remove(blocks), table.remove(blocks) }
    local booking = table.remove(blocks)
    local reminding = {}
    for i = 4, 1, -1 do
      reminding[i] = table.remove(blocks)
    end
    local asking = table.move(blocks, #blocks - 1, #blocks, 1, {})
    local install = blocks[1].text
    if seeds.is_short_run and reader:try("/usr/bin/python3 -c 'import pip'") == 0 then -- Most of the time goes into a copy of pip.
      install = install:gsub("%-m venv", "%0 --without-pip"):gsub("venv/bin/pip", "venv/bin/python -m pip")
    end
    local installing = test.program { "bash", "-euc", install, directory = reader.folder, env = reader.env }
    assert.equal(0, (installing:wait(10 * PATIENCE)), installing:output())
    reader:follow(table.move(blocks, 2, #blocks - 2, 1, {}))
    reader:type("rm -r examples")
    for _, command in ipairs { { "venv/bin/python", "worker.py" }, { "node", "worker.mjs" } } do
      local worker = languages.program { "env", command[1], command[2], directory = reader.folder }
      reader:follow(asking)
      assert.equal(0, (worker:stop()), worker:output())
    end
    reader:follow(reminding)
    reader:follow({ booking })
    reader:type([[holt eval 'node:workflow("booking", function(w, order) return order.seat .. " " .. w:wait("approved") end)']])
    local code, output = reader:try("venv/bin/python book.py")
    assert.equal(0, code, output)
    assert.matches("12A approved", output, 1, true)
    reader:follow(tests)
    reader:type("node --test words_test.mjs")
    if reader:try("venv/bin/python -c 'import pytest'") == 0 then
      reader:type("venv/bin/python -m pytest test_words.py")
    end
  end)
end)
