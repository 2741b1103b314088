-- The spans of the HTTP server and client, and the headers between them.
-- Tags: http
local holt = require("holt")
local spans_of = require("spec.helper.spans")
local test = require("holt.test")
local trace = require("holt.trace")
local webs = require("spec.helper.web")

describe("a trace over HTTP", function()
  local spans, web

  -- A request as a program outside sends it, which adds no span here.
  local function from_outside(path, headers)
    local _ <close> = trace.suppress()
    return assert(holt.http.request(web.url .. path, { headers = headers }))
  end

  local function await(name)
    return test.wait_until("the span " .. name, function() return spans.named[name] end)
  end

  before_each(function()
    spans, web = spans_of.collect(), webs.serve()
    web:get("/orders/:id", function(request)
      return { traceparent = request.headers.traceparent, tracestate = request.headers.tracestate }
    end)
  end)
  after_each(function()
    webs.close_all()
    spans.stop()
  end)

  it("leads from the client's span to the server's, without the query or the password", function()
    local url = ("http://ada:secret@%s/orders/7"):format(web.address)
    assert(holt.span("checkout", holt.http.request, url, { query = { key = "secret" } }))
    local server, client, port = await("GET /orders/:id"), spans.named.GET, tonumber(web.address:match("%d+$"))
    assert.equal(spans.named.checkout.span_id, client.parent_id)
    assert.same({ client.trace_id, client.span_id, "client", "server" }, { server.trace_id, server.parent_id, client.kind, server.kind })
    assert.same({ ["http.request.method"] = "GET", ["http.response.status_code"] = 200, ["url.full"] = web.url .. "/orders/7",
      ["server.address"] = "127.0.0.1", ["server.port"] = port }, client.attributes)
    assert.same({ ["http.request.method"] = "GET", ["http.response.status_code"] = 200, ["http.route"] = "/orders/:id",
      ["url.path"] = "/orders/7", ["url.scheme"] = "http", ["server.address"] = "127.0.0.1", ["server.port"] = port,
      ["client.address"] = "127.0.0.1", ["network.protocol.version"] = "1.1", ["user_agent.original"] = "holt/" .. holt.version,
    }, server.attributes)
  end)

  it("keeps a path with an @ whole", function()
    local url = web.url .. "/orders/ada@example.org"
    assert(holt.http.request(url))
    assert.equal(url, spans.named.GET.attributes["url.full"])
  end)

  it("has a redirected request beside the first one", function()
    web:put("/orders", function() return 303, "", { Location = "/orders/7" } end)
    assert(holt.span("checkout", holt.http.request, web.url .. "/orders", { method = "PUT", body = "tea" }))
    assert.equal(spans.named.checkout.span_id, spans.named.PUT.parent_id)
    assert.equal(spans.named.checkout.span_id, spans.named.GET.parent_id)
  end)

  it("cancels the span of a request that is in flight when the process ends", function()
    web:get("/exit", function() return trace.end_open() end)
    assert(holt.http.request(web.url .. "/exit"))
    assert.equal("canceled", spans.named.GET.error.type)
  end)

  it("passes the caller's state and its decision not to sample on to the next service", function()
    web:get("/front", function() return holt.http.request(web.url .. "/orders/1"):json() end)
    local headers = { traceparent = spans_of.TRACEPARENT:gsub("01$", "00"), tracestate = "rojo=1" }
    assert.same(headers, from_outside("/front", headers):json())
    assert.equal(0, #spans)
  end)

  it("begins anew after a malformed traceparent", function()
    from_outside("/orders/1", { traceparent = spans_of.TRACEPARENT .. "0" })
    local span = await("GET /orders/:id")
    assert.is_nil(span.parent_id)
    assert.not_equal(spans_of.TRACE_ID, span.trace_id)
  end)

  it("leaves the script's own traceparent alone, and sends none while tracing is off", function()
    local own = holt.span("own", holt.http.request, web.url .. "/orders/1", { headers = { TraceParent = "mine" } })
    assert.same({ traceparent = "mine" }, own:json())
    spans.stop()
    assert.same({}, holt.span("off", holt.http.request, web.url .. "/orders/1"):json())
  end)

  it("marks a raise at the server, and at the client a refusal and a lost connection too", function()
    web.node.events:on("error", function() end)
    test.expect_error("no funds")
    web:post("/pay", function() error("no funds", 0) end)
    holt.http.request(web.url .. "/pay", { method = "POST" })
    assert.same({ "no funds", "500" }, { await("POST /pay").error.message, spans.named.POST.error.type })
    holt.http.request(web.url .. "/nothing", { method = "BREW" })
    local url = web.url
    web:close()
    local failures = {}
    for _, span in ipairs(spans) do
      if span.name == "HTTP" then
        failures[span.kind] = span.error ~= nil
      end
    end
    assert.is_true(failures.client)
    assert.is_falsy(failures.server)
    holt.http.request(url, { method = "DELETE" })
    assert.equal("connection_refused", spans.named.DELETE.error.type)
  end)

  it("has no spans of probes, and of the API only within a trace", function()
    web = webs.serve({ api = true })
    from_outside("/health", { traceparent = spans_of.TRACEPARENT })
    from_outside("/v1/openapi.json")
    from_outside("/v1/openapi.json", { traceparent = spans_of.TRACEPARENT })
    assert.equal(spans_of.SPAN_ID, await("GET /v1/openapi.json").parent_id)
    assert.equal(1, #spans)
  end)

  it("ends the span of a WebSocket with the handshake", function()
    web:websocket("/live", function(socket)
      holt.span("message", socket.receive, socket)
    end)
    local socket <close> = assert(holt.span("dial", holt.http.websocket, ("ws://%s/live"):format(web.address)))
    local handshake = await("GET /live")
    assert.same({ spans.named.dial.span_id, 101 }, { handshake.parent_id, handshake.attributes["http.response.status_code"] })
    socket:send("hello")
    assert.is_nil(await("message").parent_id)
  end)
end)
