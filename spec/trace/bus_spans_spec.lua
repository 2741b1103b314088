-- The spans of events, calls and emitters, and the contexts that join them.
-- Tags: sample=2
local cluster = require("spec.helper.cluster")
local collector = require("spec.helper.spans")
local context = require("holt.trace.context")
local core = require("holt.core")
local holt = require("holt")
local lists = require("holt.util.lists")
local test = require("holt.test")
local trace = require("holt.trace")
local webs = require("spec.helper.web")

local serial = 0

local function pair(source_options, ear_options)
  serial = serial + 1
  source_options, ear_options = source_options or {}, ear_options or {}
  source_options.name, source_options.listen = "source", "spans-" .. serial
  ear_options.name, ear_options.connect = "ear", "spans-" .. serial
  local source, ear = cluster.node(source_options), cluster.node(ear_options)
  assert(ear:ready())
  return source, ear
end

local function trace_id()
  return context.trace_id(trace.current())
end

describe("tracing", function()
  local spans
  cluster.guard(before_each, after_each)
  before_each(function() spans = collector.collect() end)
  after_each(function() spans.stop() end)

  local function await(name)
    return test.wait_until(name, function() return spans.named[name] end)
  end

  local function assert_child(parent, child)
    assert.same({ parent.trace_id, parent.span_id }, { child.trace_id, child.parent_id })
  end

  describe("of events", function()
    it("joins a handler of a group, and what it does after a wait, to the emit", function()
      local source, ear = pair()
      local heard
      ear:on("order.*", function(...)
        coroutine.yield()
        heard = { holt.event().id, ... }
        holt.span("bill", function() end)
      end, { group = "billing" })
      assert(ear:flush())
      holt.span("shop", function() assert(source:emit("order.new", "apple", 3)) end)
      local consumer, producer = await("process order.*"), spans.named["emit order.new"]
      assert_child(spans.named.shop, producer)
      assert_child(producer, consumer)
      assert_child(consumer, spans.named.bill)
      assert.same({ "producer", "consumer", "apple", 3, 4 }, { producer.kind, consumer.kind, heard[2], heard[3], #spans })
      assert.same({
        ["messaging.system"] = "holt",
        ["messaging.operation.name"] = "process",
        ["messaging.operation.type"] = "process",
        ["messaging.destination.name"] = "order.new",
        ["messaging.destination.template"] = "order.*",
        ["messaging.consumer.group.name"] = "billing",
        ["messaging.message.id"] = heard[1],
        ["holt.origin"] = "source",
      }, consumer.attributes)
    end)

    it("reaches a node's own handlers with the state of the trace, and carries a trace that is not sampled", function()
      local node, seen = cluster.node({ name = "alone" }), nil
      node:on("tick", function() seen = { context.format(trace.current()) } end, { own = true })
      local unsampled = collector.TRACEPARENT:gsub("01$", "00")
      local _ <close> = trace.within(context.parse(unsampled, "shop=7"))
      assert(node:emit("tick"))
      assert.same({ unsampled, "shop=7" }, test.wait_until("the echo", function() return seen end))
      assert.equal(0, #spans)
    end)

    it("begins a trace for an event with a malformed context", function()
      local source, ear = pair()
      ear:on("tick", function() end)
      assert(ear:flush())
      local _ <close> = trace.within(("\0"):rep(25))
      assert(core.node_emit(source, "tick"))
      assert.is_nil(await("process tick").parent_id)
    end)

    it("marks an emit that fails, a handler that raises, and values that cannot be decoded", function()
      local source, ear = pair()
      test.expect_error("no pump")
      test.expect_error("garbled")
      ear.events:on("error", function() end)
      ear:on("boom", function() error("no pump", 0) end)
      assert(ear:flush())
      assert(source:emit("boom"))
      assert.same({ type = "script_error", message = "no pump" }, await("process boom").error)
      local codec = { id = 16, encode = tostring, decode = function() error("garbled") end }
      local odd = cluster.node({ name = "odd", codecs = { odd = codec }, subjects = { garbled = "odd" } })
      odd.events:on("error", function() end)
      odd:on("garbled", function() end, { own = true })
      assert(odd:emit("garbled", 1))
      assert.equal("codec", await("process garbled").error.type)
      source:close()
      assert.is_nil((source:emit("late")))
      assert.equal("closed", spans.named["emit late"].error.type)
    end)

    it("gives the id of its trace to the log line of a handler that has raised", function()
      local script = test.write("log.lua", ([[
        local holt, trace = require "holt", require "holt.trace"
        trace.add_sink(function() end)
        local node = holt.node()
        node:on("boom", function() error("no pump") end, { own = true })
        holt.go(function()
          local _ <close> = trace.within(require("holt.trace.context").parse(%q))
          node:emit("boom")
        end)
      ]]):format(collector.TRACEPARENT))
      test.expect_error("no pump", { optional = true })
      local run = test.holt("run", script)
      assert.equal(collector.TRACE_ID, run:wait_output("trace_id=(%x+)"))
      run:stop()
    end)

    for what, start in pairs({ task = "holt.go(fail)", timer = "holt.after(0, fail)" }) do
      it("gives it to the log line of a " .. what .. " that the handler has started, too #slow", function()
        local script = test.write("log.lua", ([[
          local holt, trace = require "holt", require "holt.trace"
          trace.add_sink(function() end)
          local node = holt.node()
          local function fail() error("no pump") end
          node:on("boom", function() %s end, { own = true })
          local _ <close> = trace.within(require("holt.trace.context").parse(%q))
          node:emit("boom")
        ]]):format(start, collector.TRACEPARENT))
        test.expect_error("no pump", { optional = true })
        local run = test.holt("run", script)
        assert.equal(collector.TRACE_ID, run:wait_output("trace_id=(%x+)"))
        run:stop()
      end)
    end

    it("leaves the line of a misuse as it is", function()
      local node = cluster.node({ name = "alone", subjects = { raw = "raw" } })
      for _, misuse in ipairs({
        function() node:emit("a b") end,
        function() node:emit() end,
        function() node:call("raw", 1) end,
      }) do
        local line = debug.getinfo(misuse, "S").linedefined
        assert.matches("bus_spans_spec.lua:" .. line .. ": node:", select(2, pcall(misuse)), 1, true)
      end
    end)

    it("keeps the contexts of emits that wait for room", function()
      local source, ear = pair()
      local count, strays = 0, 0
      ear:on("bulk", function(id)
        count, strays = count + 1, strays + (id == trace_id() and 0 or 1)
      end)
      assert(ear:flush())
      for _ = 1, 20 do
        holt.span("send", function() assert(source:emit("bulk", trace_id(), ("x"):rep(500000))) end)
      end
      test.wait_until("all events", function() return count == 20 end)
      assert.equal(0, strays)
    end)

    it("makes no span while it is off, or for holt's own subjects and handlers", function()
      local source, ear = pair()
      local heard = 0
      ear:on("tick", function() heard = heard + 1 end)
      assert(ear:subscribe("_holt.probe", lists.keys))
      assert(ear:flush())
      assert(source:emit("_holt.probe", {}))
      assert(source:flush())
      assert.equal(0, #spans)
      spans.stop()
      assert.equal(core.node_emit, source.emit)
      assert(source:emit("tick"))
      test.wait_until("the event", function() return heard == 1 end)
    end)
  end)

  describe("of calls", function()
    it("joins the service to its caller, also at the same node", function()
      local source, ear = pair()
      assert(ear:serve("price", function(item) return ear:call("stock", item), nil, 3 end))
      assert(ear:serve("stock", function(item) return #item end))
      assert.same({ 5, nil, 3 }, { source:call("price", "apple") })
      assert.same({ "server", "client", "server", "client" }, lists.pluck(spans, "kind"))
      for i = 1, 3 do
        assert_child(spans[i + 1], spans[i])
      end
      assert.same({ ["rpc.system"] = "holt", ["rpc.method"] = "price", ["holt.origin"] = "source" }, spans[3].attributes)
    end)

    it("marks both sides when the handler returns an error, or raises", function()
      local source, ear = pair()
      ear.events:on("error", function() end)
      assert(ear:serve("refuse", function() return nil, { code = "sold_out", message = "no apples" } end))
      assert(ear:serve("raise", function() error("no pump", 0) end))
      source:call("refuse")
      source:call("raise")
      assert.same({ "sold_out", "sold_out", "script_error", "remote_error" }, lists.pluck(lists.pluck(spans, "error"), "type"))
    end)
  end)

  describe("through the API", function()
    after_each(webs.close_all)

    local function post(web, path, body)
      local _ <close> = trace.suppress()
      local headers = { traceparent = collector.TRACEPARENT, ["content-type"] = "application/json" }
      local response = assert(holt.http.request(web.url .. path, { method = "POST", headers = headers, body = holt.json.encode(body) }))
      assert.equal(200, response.status)
    end

    it("joins an event and its handler to the request", function()
      local web = webs.serve({ api = true })
      web.node:on("tick", function() end)
      post(web, "/v1/events/tick", { values = { 1 } })
      local request = await("POST /v1/events/:subject")
      assert.same({ collector.TRACE_ID, collector.SPAN_ID }, { request.trace_id, request.parent_id })
      assert_child(request, spans.named["emit tick"])
      assert_child(spans.named["emit tick"], await("process tick"))
    end)

    it("joins a call and its service to the request", function()
      local web = webs.serve({ api = true })
      assert(web.node:serve("price", function() return 3 end))
      post(web, "/v1/calls/price", { value = "apple" })
      await("POST /v1/calls/:subject")
      assert.same({ "server", "client", "server" }, lists.pluck(spans, "kind"))
      assert_child(spans[3], spans[2])
      assert_child(spans[2], spans[1])
      assert.equal(collector.TRACE_ID, spans[1].trace_id)
    end)
  end)

  describe("at the limit of a frame", function()
    local function small()
      return { frame_max = 1024, subjects = { [">"] = "raw" } }
    end

    for side, make in pairs({
      sender = function() return pair(small(), { subjects = { [">"] = "raw" } }) end,
      receiver = function() return pair({ subjects = { [">"] = "raw" } }, small()) end,
    }) do
      it("drops the context of a message that just fits at the " .. side, function()
        local source, ear = make()
        local event, request = ("e"):rep(1024 - 20 - #"source" - #"big"), ("r"):rep(1024 - 32 - #"source" - #"ask")
        local heard
        ear:on("big", function(text) heard = text end)
        assert(ear:serve("ask", function(text) return tostring(text == request) end))
        assert(ear:flush())
        assert(source:emit("big", event))
        assert.is_nil(await("process big").parent_id)
        assert.same({ event, "true" }, { heard, source:call("ask", request) })
      end)
    end
  end)

  describe("in a cluster", function()
    -- Each event of a burst is in a trace of its own, whose id is its value.
    local function check_all_ways(sender, listeners)
      local heard, strays = 0, {}
      local function hear(id)
        heard = heard + 1
        if id ~= trace_id() then
          table.insert(strays, id)
        end
      end
      local handles = {}
      for i, node in ipairs(listeners) do
        handles[i] = node:emitter("news")
        assert(handles[i]:subscribe("sport", hear))
        handles[#listeners + i] = assert(node:subscribe("tick", hear, { own = true }))
        assert(node:flush())
      end
      local service <close> = assert(listeners[1]:serve("ask", trace_id))
      assert(service.node:flush())
      local news = sender:emitter("news")
      assert(news:has_subscribers("sport", { linearizable = true }))
      for i = 1, 12 do
        local method = i % 6 == 1 and "publish" or "notify"
        holt.span("send", function()
          assert(news[method](news, "sport", trace_id()))
          assert(sender:emit("tick", trace_id()))
        end)
      end
      holt.span("call", function() assert.equal(trace_id(), sender:call("ask")) end)
      test.wait_until("all events", function() return heard == 24 * #listeners end)
      assert.same({}, strays)
    end

    it("goes from a member to members and clients #slow", function()
      local members = cluster.start(2)
      check_all_ways(members[1], { cluster.client("a", 2), members[1], members[2] })
    end)

    it("goes from a client to members and clients #slow", function()
      local members = cluster.start(2)
      local sender = cluster.client("sender", 1)
      check_all_ways(sender, { cluster.client("a", 2), sender, members[2] })
    end)

    it("gives a publish and its subscriber one span each, which fail together #slow", function()
      local members = cluster.start(2)
      assert(members[2]:emitter("news"):subscribe("sport", function() return nil, "rained off" end))
      assert(members[1]:barrier())
      assert.same({ "n2" }, (members[1]:emitter("news"):publish("sport")))
      assert.same({ "process news", "publish news" }, lists.pluck(spans, "name"))
      assert_child(spans[2], spans[1])
      assert.same({ "rained off", "rained off" }, lists.pluck(lists.pluck(spans, "error"), "message"))
      assert.equal("sport", spans[1].attributes["holt.event"])
    end)
  end)
end)
