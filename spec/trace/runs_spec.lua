-- The traces of runs, signals and the outbox.
-- Tags: sample=4
local holt = require("holt")
local lists = require("holt.util.lists")
local run_spans = require("spec.helper.run_spans")
local test = require("holt.test")

local named, paths = run_spans.named, run_spans.paths
local TRACE_ID, TRACEPARENT = run_spans.TRACE_ID, run_spans.TRACEPARENT

local NODE = run_spans.PRELUDE .. [[
  node = holt.node { cluster = { members = 1 } }
  flow, mail = node:workflow("flow"), node:queue("mail")
  function work(f, opts)
    return node:workflow("flow", opts or { backoff = 0.01 }, f)
  end
  function await(id, state)
    repeat
      holt.sleep(0.1)
    until (flow:get(id) or {}).state == state
    return flow:get(id)
  end
  function nothing() end
]]

-- A member "n1", and with `clients` a client "c1". Some steps raise errors on purpose.
local function scenario(name, f, clients)
  it(name, function()
    local options = { script = test.write("node.lua", NODE), nodes = 1, clients = clients, seeds = 1, errors = "ignore" }
    test.sim(name, options, function(s)
      local db = s:stand_in("postgres://db")
      s:ready()
      f(s, db)
    end)
  end)
end

local function spans_of(s, node)
  return s:eval(node or "n1", "spans")
end

describe("the trace of a run", function()
  scenario("has one span for each sleep, wait and join, which lasts as long as the run has waited", function(s)
    s:eval("n1", [[record()
      mail:work(function() holt.sleep(4) end)
      local child = node:workflow("child", function(w) w:sleep("nap", 5) end)
      work(function(w)
        w:sleep("pause", 2)
        w:wait("never", "never", { timeout = 3 })
        w:job("send", mail, 1)
        w:join(w:start("kid", child))
        w:wait("go")
        w:wait("forever")
      end)
      flow:start("r")
      holt.after(20, function() flow:signal("r", "go") end)
      holt.after(27, function() flow:cancel("r") end)]])
    s:run(30)
    local spans, found = spans_of(s), {}
    for _, name in ipairs { "sleep pause", "wait never", "join send", "join kid", "wait go", "wait forever" } do
      for _, span in ipairs(named(spans, name)) do
        table.insert(found, ("%.0f %s"):format(span.seconds, span.attributes["holt.wait.outcome"] or "-"))
      end
    end
    assert.same({ "2 -", "3 timeout", "4 -", "5 -", "6 signal", "7 canceled" }, found)
  end)

  scenario("has a span for each attempt and for the end, below the start, and none for a replay", function(s)
    local run = s:eval("n1", [[record()
      work(function(w)
        holt.span("replayed", nothing)
        holt.span("around a step", function() w:step("reserve", nothing) end)
        w:sleep("pause", 30 * 60)
        w:step("charge", function(step)
          assert(step.attempt > 1, "declined")
          if step.attempt == 2 then
            return nil, "busy"
          end
          holt.span("bank", nothing)
        end)
      end)
      holt.span("request", flow.start, flow, "r", "secret", { tenant = "acme" })
      return await("r", "waiting")]])
    assert.same({ "request", "request > start flow", "request > start flow > step reserve" }, paths(spans_of(s)))
    s:run(31 * 60)
    local spans = spans_of(s)
    assert.same({
      "request",
      "request > start flow",
      "request > start flow > end flow",
      "request > start flow > sleep pause",
      "request > start flow > step charge",
      "request > start flow > step charge > bank",
      "request > start flow > step charge!",
      "request > start flow > step charge!",
      "request > start flow > step reserve",
    }, paths(spans))
    local first, second, third = table.unpack(named(spans, "step charge"))
    assert.matches("declined", first.error.message)
    assert.matches("busy", second.error.message)
    assert.matches("failed: step 'charge': busy[^\n]*" .. first.trace_id, s:output("n1"))
    assert.same({ ["holt.workflow.name"] = "flow", ["holt.run.id"] = "r", ["holt.tenant"] = "acme", ["holt.step.name"] = "charge",
      ["holt.attempt"] = 3 }, third.attributes)
    assert.equal("done", named(spans, "end flow")[1].attributes["holt.run.state"])
    assert.same({ first.trace_id, first.trace_id }, { run.trace_id, s:eval("n1", "flow:get('r').trace_id") })
  end)

  scenario("shows an aborted transaction, the undos and the failed end, and the archive names it", function(s)
    local archived = s:eval("n1", [[record()
      work(function(w)
        w:undo("refund", function() w:step("ask", nothing) end)
        return w:txn("book", function(t) t:abort("sold out") end)
      end, { archive = "ended" })
      flow:start("r")
      await("r", "failed")
      return node:queue("ended"):peek()]])
    local spans = spans_of(s)
    assert.same({ "start flow", "start flow > end flow!", "start flow > send ended", "start flow > txn book!", "start flow > undo refund",
      "start flow > undo refund > step ask" }, paths(spans))
    assert.equal(spans[1].trace_id, archived.trace_id)
  end)

  scenario("marks a step whose result cannot be stored, goes on after a retry, and is new for the next round", function(s)
    s:eval("n1", [[record()
      work(function(w, is_last)
        w:step("load", function() return is_mended or nothing end)
        return is_last or w:again(true)
      end)
      flow:start("r")
      await("r", "stuck")
      is_mended = true
      flow:retry("r")
      await("r", "done")]])
    local spans = spans_of(s)
    assert.same({ "start flow", "start flow", "start flow > end flow", "start flow > end flow", "start flow > step load",
      "start flow > step load", "start flow > step load!", "start flow > stuck flow!" }, paths(spans))
    local first, second = table.unpack(named(spans, "start flow"))
    assert.are_not.equal(first.trace_id, second.trace_id)
    assert.same({ { first.id }, 1 }, { second.links, second.attributes["holt.run.round"] })
    assert.same({ first.id, second.id }, lists.pluck(named(spans, "end flow"), "parent"))
    assert.same({}, named(spans, "end flow")[1].links)
    assert.equal(second.trace_id, s:eval("n1", "flow:get('r').trace_id"))
    local round, last = table.unpack(lists.pluck(named(spans, "end flow"), "attributes"))
    assert.same({ "again", "done", 1 }, { round["holt.run.state"], last["holt.run.state"], last["holt.run.round"] })
    assert.is_nil(round["holt.run.round"])
  end)

  scenario("has a failed span for each error outside a step, and one when the run gets stuck", function(s)
    s:eval("n1", [[record()
      work(function(w)
        w:step("pack", function() assert(w.id ~= "inside", "no box") end)
        if w.id == "large" then
          w:again(nothing)
        end
        error("no address")
      end, { attempts = 2, backoff = 0.01 })
      for _, id in ipairs { "outside", "inside", "large" } do
        flow:start(id)
        await(id, "stuck")
      end]])
    local failures = {}
    for _, span in ipairs(spans_of(s)) do
      if span.error then
        local cause = span.error.message:match("no %a+$") or span.error.message:match("its input")
        table.insert(failures, ("%s, %s, %s, %s"):format(span.attributes["holt.run.id"], span.name, span.error.type, cause))
      end
    end
    assert.same({
      "outside, run flow, script_error, no address",
      "outside, run flow, script_error, no address",
      "outside, stuck flow, stuck, no address",
      "inside, step pack, script_error, no box",
      "inside, step pack, script_error, no box",
      "inside, stuck flow, stuck, no box",
      "large, stuck flow, stuck, its input",
    }, failures)
  end)

  scenario("shows a run that is stuck because its code has changed", function(s)
    s:eval("n1", [[record()
      local former = work(function(w) w:step("pack", nothing) w:wait("go") end)
      flow:start("r")
      await("r", "waiting")
      former:close()
      work(function(w) w:step("ship", nothing) w:wait("go") end)
      flow:signal("r", "go")
      await("r", "stuck")]])
    assert.same({ "signal flow", "start flow", "start flow > step pack", "start flow > stuck flow!" }, paths(spans_of(s)))
  end)

  scenario("gets one start from a transaction whose body runs twice, and none from one that aborts", function(s)
    assert.equal(2, s:eval("n1", [[record()
      local stock, count = node:map("stock"), 0
      node:txn(function(t)
        t:start(flow, "dropped")
        t:abort("no")
      end)
      local writer = holt.go(function() stock:set("apples", 1) end)
      holt.go(holt.span, "request", node.txn, node, function(t)
        count = count + 1
        t:get(stock, "apples")
        t:start(flow, "r")
        t:signal(flow, "r", "go")
      end):join()
      writer:join()
      return count]]))
    assert.same({ "request", "request > signal flow", "request > start flow" }, paths(spans_of(s)))
  end)

  scenario("has its children and the items of a fan-out below it", function(s)
    s:eval("n1", [[record()
      local part = node:workflow("part", nothing)
      work(function(w)
        w:join(w:start("one", part))
        w:each("all", part, { 1, 2 })
      end)
      flow:start("r")
      await("r", "done")]])
    local child, its_end = "start flow > start part", "start flow > start part > end part"
    assert.same({ "start flow", "start flow > end flow", "start flow > join one", child, child, child, its_end, its_end, its_end },
      paths(spans_of(s)))
  end)

  scenario("has its jobs below it, each once, also if a signal makes the launch try again", function(s)
    s:eval("n1", [[record()
      mail:work(nothing)
      work(function(w)
        w:each("all", mail, function()
          assert(flow:signal("r", "note"))
          return { 1 }
        end)
        w:undo("apology", function() w:job("last", mail, 2) end)
        w:step("note", function() assert(flow:signal("r", "note")) end)
        return nil, "sold out"
      end)
      flow:start("r")
      await("r", "failed")]])
    assert.same({ "start flow > send mail", "start flow > send mail > process mail", "start flow > undo apology > send mail",
      "start flow > undo apology > send mail > process mail" },
      lists.filter(paths(spans_of(s)), function(path) return path:find("mail") end))
  end)

  scenario("passes through a worker with tracing off", function(s)
    s:eval("c1", [[work(function(w)
      w:step("untraced", nothing)
      w:job("tell", mail, "hello")
      w:join(w:start("one", node:workflow("part")))
    end)]])
    s:eval("n1", [[record()
      mail:work(nothing)
      node:workflow("part", function(w) w:step("pack", nothing) end)
      flow:start("r")
      await("r", "done")]])
    local spans = spans_of(s)
    assert.same({ "start flow", "start flow > end part", "start flow > process mail", "start flow > step pack" }, paths(spans))
    assert.equal(spans[1].trace_id, s:eval("c1", "await('r', 'done').trace_id"))
  end, 1)

  scenario("begins at the first worker that traces, if the run has none, and lasts", function(s)
    assert.is_nil(s:eval("n1", "flow:start('calm') flow:start('failing') return flow:get('calm').trace_id"))
    local ids = s:eval("n1", [[record()
      work(function(w)
        w:step("first", function(step)
          if w.id == "failing" and step.attempt == 1 then
            return nil, "busy"
          end
        end)
        w:sleep("pause", 1)
        w:step("second", nothing)
      end)
      return { calm = await("calm", "done").trace_id, failing = await("failing", "done").trace_id }]])
    local spans = spans_of(s)
    assert.same({ 2, 11 }, { #named(spans, "start flow"), #spans })
    for _, span in ipairs(spans) do
      assert.equal(ids[span.attributes["holt.run.id"]], span.trace_id)
    end
  end)

  scenario("is new for a rerun, with a link to the former one, unless tracing is off", function(s)
    s:eval("n1", "record() work(nothing) flow:start('r') await('r', 'done') holt.span('again', flow.rerun, flow, 'r') await('r', 'done')")
    local spans = spans_of(s)
    assert.same({ "again", "again > start flow", "again > start flow > end flow", "start flow", "start flow > end flow" }, paths(spans))
    local first, second = table.unpack(named(spans, "start flow"))
    assert.same({ first.id }, second.links)
    assert.equal(second.trace_id, s:eval("n1", "stop_recording() flow:rerun('r') return await('r', 'done').trace_id"))
  end)

  scenario("ends with a forced cancel", function(s)
    s:eval("n1", "record() flow:start('r') holt.span('operator', flow.cancel, flow, 'r', { force = true })")
    local spans = spans_of(s)
    assert.same({ "operator", "start flow", "start flow > end flow" }, paths(spans))
    local ending = named(spans, "end flow")[1]
    assert.same({ "canceled", { named(spans, "operator")[1].id } }, { ending.attributes["holt.run.state"], ending.links })
  end)

  scenario("is not sampled in any part, if its start was not", function(s)
    local run = s:eval("n1", [[record()
      work(function(w) w:sleep("pause", 1) w:step("pay", function() holt.span("bank", nothing) end) end)
      require("holt.trace").set_sampler { ratio = 0, is_parent_based = true }
      flow:start("r")
      require("holt.trace").set_sampler { ratio = 1, is_parent_based = true }
      return await("r", "done")]])
    assert.same({ 32, {} }, { #run.trace_id, spans_of(s) })
  end)

  scenario("is none if the stored context is damaged", function(s)
    local run = s:eval("n1", [[flow:start("r")
      flow.store.runs:update("open:r\0", function(head) head.trace = 7 return head end)
      local part = node:workflow("part", nothing)
      work(function(w) w:join(w:start("one", part)) end)
      return await("r", "done")]])
    assert.is_nil(run.trace_id)
  end)
end)

describe("a signal", function()
  scenario("has a span in its sender's trace, which the run's wait links to, also from a large inbox", function(s)
    s:eval("n1", "record() work(function(w) w:wait('go') w:wait('note') end) flow:start('r') await('r', 'waiting')")
    s:eval("c1", [[record()
      holt.span("click", function()
        flow:signal("r", "other", ("x"):rep(5000))
        flow:signal("r", "note")
        flow:signal("r", "go")
        flow:signal("missing", "go")
      end)]])
    s:eval("n1", "await('r', 'done')")
    local own, sent = spans_of(s), spans_of(s, "c1")
    assert.same({ "click", "click > signal flow", "click > signal flow", "click > signal flow", "click > signal flow!" }, paths(sent))
    assert.same({ "start flow", "start flow > end flow", "start flow > wait go", "start flow > wait note" }, paths(own))
    assert.same({ { sent[2].id }, { sent[3].id } }, { named(own, "wait note")[1].links, named(own, "wait go")[1].links })
    assert.same({ named(own, "start flow")[1].id }, sent[3].links)
    assert.same({ "producer", "go" }, { sent[3].kind, sent[3].attributes["holt.signal.name"] })
  end, 1)
end)

describe("the API", function()
  local SECRET = ("s"):rep(16)

  local function serve(s)
    s:eval("n1", ("node:http { listen = ':8080', api_tokens = %q }"):format(test.write("tokens", "shop " .. SECRET)))
  end

  local function post(s, path, body, key, traceparent)
    local response = assert(s:request("n1", "/v1/workflows/flow/" .. path, { method = "POST", body = holt.json.encode(body),
      headers = { authorization = "Bearer " .. SECRET, ["content-type"] = "application/json", ["idempotency-key"] = key,
        traceparent = traceparent } }))
    assert.is_true(response.status < 300, response.body)
  end

  local function trace_id_of(s, id)
    local response = s:request("n1", "/v1/workflows/flow/run?run=" .. id, { headers = { authorization = "Bearer " .. SECRET } })
    return holt.json.decode(response.body).trace_id
  end

  local function of_runs(s)
    return lists.filter(spans_of(s), function(span) return span.attributes["holt.run.id"] end)
  end

  scenario("stores the fields of a start and a signal while tracing is off, and ignores malformed ones", function(s)
    serve(s)
    post(s, "runs", { run = "r", traceparent = TRACEPARENT, tracestate = "shop=1" })
    post(s, "runs", { run = "odd", traceparent = "00-17", delay = 600 })
    post(s, "signal", { run = "r", signal = "a", traceparent = TRACEPARENT })
    post(s, "signal", { run = "r", signal = "b", traceparent = TRACEPARENT }, "key")
    assert.same({ TRACE_ID }, { trace_id_of(s, "r"), trace_id_of(s, "odd") })
    s:eval("n1", "record() work(function(w) w:wait('a') w:wait('b') end) await('r', 'done')")
    local spans = of_runs(s)
    assert.same({ "app > end flow", "app > wait a", "app > wait b" }, paths(spans))
    assert.same({ { run_spans.SPAN_ID }, { run_spans.SPAN_ID }, "shop=1" }, { spans[1].links, spans[2].links, spans[3].state })
  end)

  scenario("takes the span of the request as the parent, if there are no such fields", function(s)
    serve(s)
    s:eval("n1", "record()")
    post(s, "runs", { run = "r", traceparent = "00-17" }, nil, TRACEPARENT)
    post(s, "signal", { run = "r", signal = "go" }, nil, TRACEPARENT)
    local spans = spans_of(s)
    for _, name in ipairs({ "start flow", "signal flow" }) do
      assert.equal("server", lists.find_by(spans, "id", named(spans, name)[1].parent).kind)
    end
  end)

  scenario("makes one span for a request that is repeated", function(s)
    serve(s)
    s:eval("n1", "record()")
    for _ = 1, 2 do
      post(s, "runs", { run = "r", traceparent = TRACEPARENT }, "first")
      post(s, "signal", { run = "r", signal = "go", traceparent = TRACEPARENT }, "second")
    end
    assert.same({ "app > signal flow", "app > start flow" }, paths(of_runs(s)))
  end)
end)

describe("the outbox", function()
  scenario("continues the trace of each row, and its polling makes no spans", function(s, db)
    s:eval("n1", "record() work(function(w) w:wait('go') end) node:outbox(holt.postgres 'postgres://db/shop', { batch = 2 })")
    db:commit(function(outbox) outbox:signal("flow", "r", "go", nil, { traceparent = TRACEPARENT }) end)
    s:run(3) -- The signal waits for its run.
    db:commit(function(outbox)
      outbox:start("flow", "r", nil, { traceparent = TRACEPARENT, tracestate = "shop=1" })
      outbox:put("mail", "hello", { traceparent = TRACEPARENT })
      outbox:start("idle", "odd", nil, { traceparent = "00-17" })
    end)
    assert.equal(TRACE_ID, s:eval("n1", "await('r', 'done').trace_id"))
    s:run(3)
    local spans = spans_of(s)
    assert.same({ "app > send mail", "app > signal flow", "app > start flow", "app > start flow > end flow", "app > start flow > wait go",
      "start idle" }, paths(spans))
    assert.equal("shop=1", named(spans, "end flow")[1].state)
  end)

  scenario("hands the contexts on while tracing is off", function(s, db)
    s:eval("n1", "node:outbox(holt.postgres 'postgres://db/shop')")
    db:commit(function(outbox)
      outbox:put("mail", "hello", { traceparent = TRACEPARENT })
      outbox:start("flow", "r", nil, { traceparent = TRACEPARENT })
    end)
    assert.same({ TRACE_ID, TRACE_ID }, s:eval("n1", "{ await('r', 'running').trace_id, mail:reserve().trace_id }"))
  end)
end)
