-- holt.span, the context of tasks, and the W3C headers.
local context = require("holt.trace.context")
local holt = require("holt")
local spans_of = require("spec.helper.spans")
local test = require("holt.test")
local trace = require("holt.trace")

local TRACE_ID, SPAN_ID, TRACEPARENT = spans_of.TRACE_ID, spans_of.SPAN_ID, spans_of.TRACEPARENT

local function nothing() end

describe("holt.span", function()
  local spans
  before_each(function() spans = spans_of.collect() end)
  after_each(function() spans.stop() end)

  it("passes arguments and results, and is the parent of the spans within it", function()
    local function price(a, b)
      return holt.span("tax", function() return a + b, nil, "x" end)
    end
    assert.same({ 5, nil, "x" }, { holt.span("price", { order = 7 }, price, 2, 3) })
    local outer, inner = spans.named.price, spans.named.tax
    assert.same({ order = 7 }, outer.attributes)
    assert.same({ outer.trace_id, outer.span_id }, { inner.trace_id, inner.parent_id })
    assert.is_nil(outer.parent_id)
    assert.is_nil(trace.current())
  end)

  it("fails with a raised or a returned error, and keeps only its code and message", function()
    assert.has_error(function() holt.span("raises", error, "broken", 0) end, "broken")
    holt.span("returns", holt.errors.fail, "declined", "no funds", { card = "4111" })
    holt.span("table", function() return nil, { card = "4111" } end)
    holt.span("long", function() return nil, ("ä"):rep(5000) end)
    assert.same({ type = "script_error", message = "broken" }, spans.named.raises.error)
    assert.same({ type = "declined", message = "no funds" }, spans.named.returns.error)
    assert.same({ type = "script_error", message = "" }, spans.named.table.error)
    assert.equal(("ä"):rep(511) .. "…", spans.named.long.error.message)
  end)

  it("goes on in the tasks and timers that its function starts, but not in a periodic timer", function()
    local every
    holt.span("request", function()
      holt.go(holt.span, "go", nothing)
      holt.after(0, holt.span, "after", nothing)
      every = holt.every(0.001, function() holt.span("every", nothing) end)
      holt.all({ function() holt.span("all", nothing) end })
      holt.race({ function() holt.span("race", nothing) end })
    end)
    test.wait_until("the timers have run", function() return spans.named.after and spans.named.every end)
    every:cancel()
    for _, name in ipairs({ "go", "after", "all", "race" }) do
      assert.equal(spans.named.request.span_id, spans.named[name].parent_id, name)
    end
    assert.is_nil(spans.named.every.parent_id)
  end)

  it("keeps tasks that interleave apart, and leaves nothing of a canceled one", function()
    local gate = holt.channel(1)
    local waiting = holt.go(holt.span, "waits", function() gate:receive() end)
    holt.go(holt.span, "beside", nothing):join()
    waiting:cancel()
    waiting:join()
    assert.is_nil(spans.named.beside.parent_id)
    assert.equal("canceled", spans.named.waits.error.type)
    assert.same({}, trace.contexts)
  end)

  it("leaves nothing in a task when its coroutine yields or dies", function()
    for _, ratio in ipairs({ 1, 0 }) do
      trace.set_sampler({ ratio = ratio, is_parent_based = true })
      holt.go(function()
        coroutine.wrap(holt.span)("abandoned", coroutine.yield)
        coroutine.resume(coroutine.create(holt.span), "dead", error)
      end):join()
      assert.same({}, trace.contexts)
    end
  end)

  it("lasts across a wait in a coroutine, and changes no context when it ends after a yield", function()
    local generator = coroutine.wrap(holt.span)
    holt.go(holt.span, "first", generator, "generator", function()
      holt.sleep(0)
      holt.span("inside", nothing)
      coroutine.yield()
    end):join()
    holt.go(holt.span, "second", function()
      generator()
      holt.span("beside", nothing)
    end):join()
    assert.equal(spans.named.generator.span_id, spans.named.inside.parent_id)
    assert.equal(spans.named.second.span_id, spans.named.beside.parent_id)
    assert.same({}, trace.contexts)
  end)

  it("keeps its context when a coroutine tries to resume itself", function()
    coroutine.wrap(holt.span)("own", function()
      local before = trace.current()
      assert.same({ false, "cannot resume non-suspended coroutine" }, { coroutine.resume(coroutine.running(), 1, 2) })
      assert.equal(before, trace.current())
    end)
  end)

  it("follows the sampling of its parent, unless the sampler ignores parents", function()
    local function names_under(flags, sampler)
      trace.set_sampler(sampler)
      local _ <close> = trace.within(context.parse(TRACEPARENT:sub(1, -3) .. flags))
      local before = #spans
      holt.span("child", nothing)
      return #spans - before
    end
    assert.equal(1, names_under("01", { ratio = 0, is_parent_based = true }))
    assert.equal(0, names_under("00", { ratio = 1, is_parent_based = true }))
    assert.equal(0, names_under("01", { ratio = 0, is_parent_based = false }))
    assert.equal(1, names_under("00", { ratio = 1, is_parent_based = false }))
  end)

  it("hands a new span id on if it changes the flag sampled, and otherwise that of its unsampled parent", function()
    trace.set_sampler({ ratio = 0, is_parent_based = false })
    local function sent_under(flags)
      local _ <close> = trace.within(context.parse(TRACEPARENT:sub(1, -3) .. flags))
      return holt.span("child", trace.current)
    end
    assert.equal(SPAN_ID, context.span_id(sent_under("00")))
    local changed = sent_under("01")
    assert.same({ TRACE_ID, false }, { context.trace_id(changed), context.is_sampled(changed) })
    assert.not_equal(SPAN_ID, context.span_id(changed))
  end)

  it("allocates nothing within a trace that is not sampled", function()
    local _ <close> = trace.within(context.parse(TRACEPARENT:sub(1, -3) .. "00"))
    local count = 1000
    collectgarbage("stop")
    finally(function() collectgarbage("restart") end)
    local before_kib = collectgarbage("count")
    for _ = 1, count do
      holt.span("outer", holt.span, "inner", nothing)
    end
    assert.is_true((collectgarbage("count") - before_kib) * 1024 < 8 * count) -- Any object is larger than 8 bytes.
  end)

  it("gives back the memory of a burst of spans that are not sampled, while a later one is open", function()
    local function nest(depth)
      return depth > 0 and holt.span("nested", nest, depth - 1)
    end
    local unsampled, count = context.parse(TRACEPARENT:sub(1, -3) .. "00"), 5000
    local _ <close> = trace.within(unsampled)
    collectgarbage()
    local before_kib = collectgarbage("count")
    coroutine.wrap(nest)(count) -- The stack is freed with the coroutine.
    local _ <close> = trace.within(unsampled)
    collectgarbage()
    assert.is_true((collectgarbage("count") - before_kib) * 1024 < 8 * count)
  end)

  it("gives an open span to nobody else, wherever a hook interrupts the end of another", function()
    local outer = context.parse(TRACEPARENT)
    local function close(span, instructions)
      local _ <close> = span
      debug.sethook(error, "", instructions)
    end
    for instructions = 1, 40 do
      local _ <close> = trace.within(nil)
      local interrupted = trace.within(outer)
      do
        local _ <close> = trace.suppress()
        coroutine.resume(coroutine.create(close), interrupted, instructions)
        local _ <close> = trace.suppress()
        local _ <close> = trace.suppress()
      end
      assert.equal(outer, trace.current(), instructions)
    end
  end)

  it("keeps the unsampled contexts of tasks that interleave apart", function()
    local tasks, given, seen = {}, {}, {}
    for i = 1, 9 do
      given[i] = context.parse(("00-%s-%s-00"):format(tostring(i):rep(32), SPAN_ID))
      tasks[i] = function()
        local _ <close> = trace.within(given[i])
        for _ = 1, i do
          holt.span("waits", holt.sleep, 0)
          local _ <close> = trace.suppress()
          holt.sleep(0)
        end
        seen[i] = trace.current()
      end
    end
    assert(holt.all(tasks))
    assert.same(given, seen)
    assert.is_nil(trace.current())
  end)

  it("samples about the given share of new traces, each as a whole", function()
    trace.set_sampler({ ratio = 0.25, is_parent_based = true })
    for _ = 1, 4000 do
      holt.span("outer", holt.span, "inner", nothing)
    end
    assert.near(2000, #spans, 400) -- More than seven standard deviations.
    for i = 1, #spans, 2 do
      assert.equal(spans[i + 1].span_id, spans[i].parent_id)
    end
  end)

  it("only calls its function while tracing is off, and refuses the same arguments", function()
    spans.stop()
    assert.equal(3, holt.span("sum", function(a) return a + 1 end, 2))
    assert.equal(0, #spans)
    assert.error_matches(function() holt.span("x", { order = {} }, nothing) end, "the attribute 'order' must be a string, a number")
    assert.error_matches(function() holt.span("x") end, "holt.span: expected a function")
  end)
end)

describe("a span that is open when its process ends", function()
  after_each(test.stop_all)

  local function run(body)
    local script = ('local holt = require "holt" holt.node {} holt.span("nightly", function() %s end)'):format(body)
    return test.holt("run", test.write("batch.lua", script))
  end

  it("is canceled by a stop, also at the top level", function()
    local traces = test.trace()
    local program = run('holt.span("part", function() print "working" holt.sleep(3600) end)')
    program:wait_output("working")
    assert.equal(0, (program:stop()))
    assert.same({ "canceled", "canceled" }, { traces:wait("nightly").error.type, traces:wait("part").error.type })
  end)

  for ending, expected in pairs({ ["holt.exit(0)"] = false, ["holt.exit(3)"] = "canceled", ["error 'no'"] = "script_error" }) do
    it("is reported after " .. ending, function()
      local traces = test.trace()
      run('holt.go(holt.span, "beside", holt.sleep, 3600) holt.sleep(0) ' .. ending):wait()
      local failure = traces:wait("nightly").error
      assert.equal(expected, failure ~= nil and failure.type)
      assert.equal("canceled", traces:wait("beside").error.type)
    end)
  end

  it("is canceled while its put, start, signal or commit is in flight, and while its job is held", function()
    local traces = test.trace()
    test.holt("run", test.write("flight.lua", [[
      local holt = require "holt"
      local node = holt.node { cluster = { members = 1 } }
      local held, flow = node:queue "held", node:workflow("flow", function() end)
      local put, pushed, drafted = node:queue "put", node:queue "pushed", node:queue "drafted"
      local inner = node:workflow("inner", function() end)
      assert(held:put(1))
      assert(node:queue("detached"):put(1))
      collectgarbage "stop"
      assert(node:queue("detached"):reserve()):detach()
      job = assert(held:reserve())
      for _, call in ipairs {
        function() put:put(1) end,
        function() pushed:push(1, 2) end,
        function() flow:start("a") end,
        function() flow:signal("b", "paid") end,
        function() node:txn(function(t) t:put(drafted, 1) t:start(inner, "c") end, { optimistic = true }) end,
      } do
        holt.go(call)
      end
      holt.go(holt.exit, 0)
    ]])):wait()
    for _, name in ipairs({ "process held", "send put", "send pushed", "send drafted", "start flow", "signal flow", "start inner" }) do
      assert.equal("canceled", traces:wait(name).error.type, name)
    end
    assert.same({}, traces:spans("process detached"))
  end)
end)

describe("a line of the log", function()
  it("has the id of its trace, also in a task that the span has started", function()
    local script = test.write("log.lua", ([[
      local holt, trace = require "holt", require "holt.trace"
      holt.log.format("json")
      trace.add_sink(function() end)
      holt.log.warn("outside")
      local _ <close> = trace.within(require("holt.trace.context").parse(%q))
      holt.span("work", holt.go, holt.log.warn, "inside")
    ]]):format(TRACEPARENT))
    local ids, run = {}, test.holt("run", script)
    run:wait()
    for line in run:output("stderr"):gmatch("[^\n]+") do
      local entry = holt.json.decode(line)
      ids[entry.message] = entry.trace_id or false
    end
    assert.same({ outside = false, inside = TRACE_ID }, ids)
  end)
end)

describe("the W3C headers", function()
  local function again(traceparent, tracestate)
    local parsed = context.parse(traceparent, tracestate)
    return parsed and { context.format(parsed) }
  end

  it("come back as they were, without blanks and empty members", function()
    assert.same({ TRACEPARENT, "rojo=00f0,a@b=t 6" }, again(" " .. TRACEPARENT .. "\t", "rojo=00f0 ,, \ta@b=t 6"))
  end)

  it("take a later version by its known fields", function()
    assert.same({ TRACEPARENT }, again("cc" .. TRACEPARENT:sub(3) .. "-more"))
  end)

  it("refuse what the recommendation forbids", function()
    for _, wrong in ipairs({ "", TRACEPARENT:upper(), TRACEPARENT .. "-more", TRACEPARENT .. "0", TRACEPARENT:sub(1, -2),
      "ff" .. TRACEPARENT:sub(3), (TRACEPARENT:gsub(TRACE_ID, ("0"):rep(32))), (TRACEPARENT:gsub(SPAN_ID, ("0"):rep(16))),
      TRACEPARENT .. ", " .. TRACEPARENT }) do
      assert.is_nil(again(wrong), wrong)
    end
  end)

  it("drop a malformed state, and shorten a long one by whole members", function()
    assert.same({ TRACEPARENT }, again(TRACEPARENT, "a=1,b=x\r\nHost: y"))
    assert.same({ TRACEPARENT }, again(TRACEPARENT, ("a=1,"):rep(33)))
    assert.same({ TRACEPARENT, "a=1,c=3" }, again(TRACEPARENT, "a=1,b=" .. ("x"):rep(600) .. ",c=3"))
  end)

  it("take keys and values of up to 256 characters", function()
    local longest = ("k"):rep(256)
    assert.same({ TRACEPARENT, "a=1," .. longest .. "=2" }, again(TRACEPARENT, "a=1," .. longest .. "=2"))
    assert.same({ TRACEPARENT }, again(TRACEPARENT, "a=1,k" .. longest .. "=2"))
    assert.same({ TRACEPARENT, "a=1,b=" .. longest }, again(TRACEPARENT, "a=1,b=" .. longest))
    assert.same({ TRACEPARENT, "a=1" }, again(TRACEPARENT, "a=1,b=k" .. longest))
  end)

  it("give a valid context or none, whatever the bytes", function()
    local seed = 7
    local function draw(most)
      seed = seed * 6364136223846793005 + 1442695040888963407
      return (seed >> 33) % most + 1
    end
    local function mutate(text)
      local at = draw(#text)
      return text:sub(1, at - 1) .. string.char(draw(256) - 1):rep(draw(3) - 1) .. text:sub(at + draw(2))
    end
    local accepted = 0
    for round = 1, 3000 do
      local parsed = context.parse(round % 2 == 0 and mutate(TRACEPARENT) or TRACEPARENT, mutate("rojo=00f067aa,congo=t61rcWkgMzE"))
      if parsed then
        accepted = accepted + 1
        assert(context.is_valid(parsed) and context.parse(context.format(parsed)) == parsed, "round " .. round)
      end
    end
    assert.is_true(accepted >= 1500 and accepted < 3000)
  end)
end)
