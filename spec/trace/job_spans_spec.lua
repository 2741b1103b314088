-- The spans of jobs, and the context that a job stores.
-- Tags: sample=3
local cluster = require("spec.helper.cluster")
local context = require("holt.trace.context")
local holt = require("holt")
local lists = require("holt.util.lists")
local spans_of = require("spec.helper.spans")
local test = require("holt.test")
local trace = require("holt.trace")
local webs = require("spec.helper.web")

local PATIENCE = require("holt.test.waiting").timeout
local TRACE_ID, SPAN_ID, TRACEPARENT = spans_of.TRACE_ID, spans_of.SPAN_ID, spans_of.TRACEPARENT

local function map(list, f)
  local results = {}
  for i, item in ipairs(list) do
    results[i] = f(item)
  end
  return results
end

local function in_trace(traceparent, f, ...)
  local _ <close> = trace.within(context.parse(traceparent, "rojo=1"))
  return assert(f(...))
end

for _, place in ipairs({ "member", "client" }) do
  describe("the trace of a job at a " .. place, function()
    cluster.guard(before_each, after_each)

    local node, queue, spans
    before_each(function()
      node = cluster.start(1, { max_entry_bytes = 4096 })[1]
      if place == "client" then
        node = cluster.client("c")
      end
      queue = node:queue("mail", { attempts = 4, backoff = 0.001 })
      spans = spans_of.collect()
    end)
    after_each(function() spans.stop() end)

    local function all(name)
      return lists.filter(spans, function(span) return span.name == name end)
    end

    local function failures(list)
      return map(list, function(span) return span.error and span.error.message or false end)
    end

    it("has a span for each attempt, as a child of the put's, and goes on in the reply", function()
      local replies = node:queue("replies")
      in_trace(TRACEPARENT, queue.put, queue, "secret", { id = "m-1", tenant = "acme", reply = replies })
      local steps = {
        function() return nil, "declined" end,
        function(job) job:snooze(0) end,
        function(job) job:nack({ error = "busy" }) end,
        function() holt.span("inner", function() end) end,
      }
      local _ <close> = queue:work(function(_, job) return table.remove(steps, 1)(job) end)
      assert.equal(TRACE_ID, assert(replies:reserve({ wait = PATIENCE })).trace_id)
      local put, attempts = spans.named["send mail"], all("process mail")
      assert.same({ SPAN_ID, "producer" }, { put.parent_id, put.kind })
      assert.same({ "declined", false, "busy", false }, failures(attempts))
      for i, number in ipairs({ 1, 2, 2, 3 }) do
        assert.same({ TRACE_ID, put.span_id, "consumer" }, { attempts[i].trace_id, attempts[i].parent_id, attempts[i].kind })
        assert.equal(number, attempts[i].attributes["holt.attempt"])
      end
      assert.same({ ["messaging.system"] = "holt", ["messaging.operation.name"] = "process", ["messaging.operation.type"] = "process",
        ["messaging.destination.name"] = "mail", ["messaging.message.id"] = "m-1", ["holt.attempt"] = 3, ["holt.tenant"] = "acme",
      }, attempts[4].attributes)
      assert.equal(attempts[4].span_id, spans.named.inner.parent_id)
    end)

    it("has one span for the puts of a transaction into a queue, which a batch links to", function()
      local other, links = node:queue("other"), nil
      in_trace(TRACEPARENT, node.txn, node, function(t)
        t:put(queue, 1)
        t:put(other, 2, { delay = 0 })
        t:push(queue, 3)
      end)
      assert(queue:push(4, 5))
      local puts = all("send mail")
      assert.same({ 2, 2, 1 }, { #puts, puts[1].attributes["messaging.batch.message_count"], #all("send other") })
      local remove = trace.add_sink(function(span) links = span.links end)
      finally(remove)
      local jobs = assert(queue:reserve_many(9))
      assert.same({ puts[1].span_id, puts[1].span_id, puts[2].span_id, puts[2].span_id }, map(links, context.span_id))
      assert(jobs[1]:ack() and jobs[2]:fail("broken") and jobs[3]:detach())
      assert(node:txn(function(t) t:nack(jobs[4], { error = "later" }) end))
      assert.same({ false, "broken", "later" }, failures(all("process mail")))
      assert.equal(TRACE_ID, other:reserve().trace_id)
    end)

    it("lasts through a duplicate, a dead letter, its retry and an import, also while tracing is off", function()
      in_trace(TRACEPARENT, queue.put, queue, "first", { id = "m-1" })
      assert.is_false((queue:put("second", { id = "m-1" })))
      assert.is_true(spans[2].attributes["holt.job.duplicate"])
      spans.stop()
      assert(queue:put("plain", { id = "m-2", priority = -1 }))
      assert(queue:reserve():fail("no"))
      assert.equal(TRACE_ID, queue:get("m-1").trace_id)
      assert.equal(1, node:queue("mail.dead"):retry())
      local copy = node:queue("copy")
      assert(copy:import(queue:export()))
      local job = copy:get("m-1")
      assert.same({ ("00-%s-%s-01"):format(TRACE_ID, spans[1].span_id), "rojo=1" }, { job.traceparent, job.tracestate })
      assert.same({ TRACE_ID }, { copy:reserve().trace_id, copy:reserve().trace_id })
    end)

    it("keeps the decision not to sample, and begins no unsampled trace", function()
      trace.set_sampler({ ratio = 0, is_parent_based = true })
      in_trace(TRACEPARENT:gsub("01$", "00"), queue.put, queue, "inside")
      assert(queue:put("outside"))
      assert.same({ TRACE_ID }, { queue:get(0).trace_id, queue:get(1).trace_id })
      trace.set_sampler({ ratio = 1, is_parent_based = true })
      assert(queue:reserve():ack())
      assert.equal(0, #spans)
    end)

    it("keeps an unsampled context in each form of a put", function()
      in_trace(TRACEPARENT:gsub("01$", "00"), function()
        assert(queue:put(1, { priority = 0 }) and queue:push(2) and queue:push(3, 4))
        return node:txn(function(t) t:put(queue, 5) end)
      end)
      assert.same({ TRACE_ID, TRACE_ID, TRACE_ID, TRACE_ID, TRACE_ID }, lists.pluck(assert(queue:reserve_many(5)), "trace_id"))
      assert.same({ "receive mail" }, lists.pluck(spans, "name"))
    end)

    it("is left out where it would make a write too large", function()
      local function largest()
        local size = 4060
        while not queue:put(("x"):rep(size)) do
          size = size - 1
        end
        return size
      end
      local traced = largest()
      assert.equal("too_large", spans[1].error.type)
      spans.stop()
      assert.equal(largest(), traced)
      assert.is_nil(queue:reserve().trace_id)
    end)
  end)
end

describe("the trace of a job", function()
  local spans
  before_each(function() spans = spans_of.collect() end)
  after_each(function()
    spans.stop()
    webs.close_all()
  end)
  cluster.guard(before_each, after_each)

  it("has no span for a commit that is run again", function()
    local node = cluster.start(1)[1]
    local queue, counts = node:queue("mail"), node:map("counts")
    local runs = 0
    local function put()
      return node:txn(function(t)
        runs = runs + 1
        t:set(counts, "n", (t:get(counts, "n") or 0) + 1)
        t:put(queue, "x")
      end)
    end
    assert(holt.all({ put, put }))
    assert.same({ 3, 2 }, { runs, #spans })
  end)

  it("begins with each firing of a schedule", function()
    local node = cluster.start(1)[1]
    local function fire(id, retry)
      local schedule = node:every({ interval = 1, id = id, retry = retry }, function() return nil, "failed" end)
      test.wait_until("it has fired", function() return spans.named[retry and "process holt.schedule." .. id or "schedule " .. id] end)
      schedule:close()
    end
    in_trace(TRACEPARENT, holt.all, { function() fire("plain") end, function() fire("queued", true) end })
    local plain, queued = spans.named["schedule plain"], spans.named["schedule queued"]
    assert.same({ "failed" }, { plain.error.message, plain.parent_id, queued.parent_id })
    assert.equal(queued.span_id, spans.named["send holt.schedule.queued"].parent_id)
  end)

  local function put_and_reserve(jobs)
    local web = webs.serve({ api = true }, { cluster = { members = 1 } })
    local function post(path, body)
      local _ <close> = trace.suppress()
      local headers = { traceparent = TRACEPARENT }
      return assert(webs.request(web.url .. "/v1/queues/mail/" .. path, { body = body, headers = headers })):json()
    end
    assert.equal(#jobs, #post("jobs", { jobs = jobs }).ids)
    return post("reserve", { count = #jobs }).jobs
  end
  local JOBS = { { body = 1, traceparent = TRACEPARENT, tracestate = "rojo=1" }, { body = 2, traceparent = "00-broken" }, { body = 3 } }

  it("comes from the job's fields in the API, or else from the request", function()
    local jobs, put = put_and_reserve(JOBS), spans.named["send mail"]
    assert.same({ TRACE_ID, TRACEPARENT, "rojo=1" }, { jobs[1].trace_id, jobs[1].traceparent, jobs[1].tracestate })
    local of_request = ("00-%s-%s-01"):format(put.trace_id, put.span_id)
    assert.same({ of_request, of_request }, { jobs[2].traceparent, jobs[3].traceparent })
    assert.equal(spans[2].span_id, put.parent_id)
    assert.is_nil(spans.named["receive mail"])
  end)

  it("passes through the API of a node whose tracing is off", function()
    spans.stop()
    local jobs = put_and_reserve(JOBS)
    assert.same({ TRACEPARENT }, { jobs[1].traceparent, jobs[2].traceparent, jobs[3].trace_id })
  end)
end)
