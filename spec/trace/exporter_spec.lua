-- Tags: tool http
local certificates = require("spec.helper.certificates")
local collectors = require("spec.helper.collector")
local holt = require("holt")
local paths = require("holt.util.paths")
local request = require("holt.otlp.request")
local settings_of = require("holt.otlp.settings")
local tables = require("holt.util.tables")
local test = require("holt.test")

local SCRIPT = [[
local holt = require("holt")
node = holt.node { http = "127.0.0.1:0" }
function make(count, attributes)
  for i = 1, count do
    holt.span("span " .. i, attributes, type, 0)
  end
end
function tracing() return node:status().tracing end
]]

-- No batch leaves by itself, and no request times out, while a spec runs.
local PATIENT = { OTEL_BSP_SCHEDULE_DELAY = "3600000", OTEL_EXPORTER_OTLP_TIMEOUT = "0", OTEL_BSP_EXPORT_TIMEOUT = "0" }

local function start(collector, ...)
  return test.start({ name = "shop", script = SCRIPT, env = tables.merged(collector.env, ...) })
end

local function run(collector, script, ...)
  return test.holt({ "run", test.write("once.lua", script), env = tables.merged(collector.env, ...) })
end

-- The status once all spans are exported or dropped.
local function settled(node)
  return node:wait_for("tracing().queued == 0 and tracing()")
end

local function count_of(text, pattern)
  return select(2, text:gsub(pattern, ""))
end

local function away()
  return { env = { OTEL_EXPORTER_OTLP_ENDPOINT = "http://127.0.0.1:" .. test.free_port(), OTEL_BSP_SCHEDULE_DELAY = "0" } }
end

describe("a collector", function()
  local EVERY_FIELD = [[
    local trace, context = require("holt.trace"), require("holt.trace.context")
    local parent = context.parse("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "rojo=1")
    local span = trace.begin(parent, function()
      return "caf\u{E9} \xFF", "consumer", { text = "a\0\"\xED\xA0\x80", empty = "", min = math.mininteger, max = math.maxinteger, zero = 0,
        half = 0.5, huge = -math.huge, yes = true, no = false, list = { "a", "b" }, ["key\xC0"] = ("long"):rep(50), handler = print }
    end)
    span:link(context.parse("00-11111111111111111111111111111111-2222222222222222-00"))
    span:fail("bad \xFE")
    span:finish()
    return context.span_id(span.context), span.start_ns, span.end_ns
  ]]

  for protocol, content_type in pairs({ ["http/protobuf"] = "application/x-protobuf", ["http/json"] = "application/json" }) do
    it(("decodes every field of %s, and reports a partial success"):format(protocol), function()
      local collector = collectors.start({ answers = { {}, { rejected = 2, message = "the token s3-cret is over its quota" } } })
      local shop = start(collector, { OTEL_EXPORTER_OTLP_PROTOCOL = protocol, OTEL_EXPORTER_OTLP_COMPRESSION = "gzip",
        OTEL_SERVICE_NAME = "orders", OTEL_RESOURCE_ATTRIBUTES = "team=a%2Cb",
        OTEL_EXPORTER_OTLP_HEADERS = "Authorization=Bearer%20s3-cret" })
      local span_id, start_ns, end_ns = shop:eval(EVERY_FIELD)
      assert.same({
        name = "caf\u{E9} \\xff", kind = "consumer", trace_id = "0af7651916cd43dd8448eb211c80319c", parent_id = "b7ad6b7169203331",
        span_id = span_id, trace_state = "rojo=1", flags = 1, start_ns = start_ns, end_ns = end_ns, events = {},
        attributes = { text = 'a\0"\\xed\\xa0\\x80', empty = "", min = math.mininteger, max = math.maxinteger, zero = 0, half = 0.5,
          huge = -math.huge, yes = true, no = false, list = { "a", "b" }, ["key\\xc0"] = ("long"):rep(50),
          ["error.type"] = "script_error" },
        dropped_attributes = 1, links = { { trace_id = ("1"):rep(32), span_id = ("2"):rep(16) } }, dropped_links = 0,
        error = { type = "script_error", message = "bad \\xfe" }, scope = "holt", node = "shop", service = "orders",
        resource = { ["service.name"] = "orders", ["service.instance.id"] = "shop", team = "a,b", ["telemetry.sdk.name"] = "holt",
          ["telemetry.sdk.language"] = "lua", ["telemetry.sdk.version"] = holt.version },
      }, (collector:wait()))
      local first = collector:requests()[1]
      assert.same({ "/v1/traces", content_type, "Bearer s3-cret" },
        { first.path, first.headers["content-type"], first.headers.authorization })
      assert.is_nil(first.headers["content-encoding"])
      assert.is_nil(first.headers.traceparent)

      shop:eval("make(5)")
      local status = settled(shop)
      assert.same({ 4, 2, 2 }, { status.exported, status.dropped, status.dropped_by.rejected })
      shop:stop()
      assert.matches("has rejected 2 of the spans: the token (hidden) is over its quota", shop:output(), 1, true)
      assert.same({ 2, 6 }, { #collector:requests(), #collector:spans() })
    end)
  end

  it("gets full batches at once, spans within their limits, and the rest at a stop, also across a reload", function()
    local collector = collectors.start()
    local shop = start(collector, PATIENT, { OTEL_BSP_MAX_EXPORT_BATCH_SIZE = "4", OTEL_ATTRIBUTE_COUNT_LIMIT = "2",
      OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT = "3" })
    shop:eval("make(9, { a = '\u{E4}\u{F6}\u{FC}\u{DF}', b = 12345, c = 'c' })")
    local span = collector:wait(nil, { count = 8 })
    assert.same({ { a = "\u{E4}\u{F6}\u{FC}", b = 12345 }, 1 }, { span.attributes, span.dropped_attributes })
    assert.same(0, (shop:holt("reload"):wait()))
    shop:eval("holt.on_stop(function() holt.span('hook', type, 0) end)")
    assert.same(0, (shop:stop()))
    collector:wait("hook")
    local sizes = {}
    for i, sent in ipairs(collector:requests()) do
      sizes[i] = #sent.spans
    end
    assert.same({ 4, 4, 2 }, sizes)
  end)

  it("is asked again after 429, 502, 503, 504 and a timeout, and after no other status", function()
    local answers = { { status = 429, state = "retry" }, { status = 502, state = "retry" }, { status = 503, state = "retry" },
      { status = 504, state = "retry" }, { status = 400, state = "rejected" }, { status = 408, state = "rejected" },
      { status = 500, state = "rejected" }, { status = 307, headers = { location = "/elsewhere" }, state = "rejected" },
      { body = "<html>", state = "accepted" } }
    local collector = collectors.start({ answers = answers, then_answer = { fault = "hang" } })
    local settings = settings_of.read(function(name) return collector.env[name] end)
    local function send()
      return select(2, assert(holt.go(request.send, settings, ""):join())).state
    end
    for _, answer in ipairs(answers) do
      assert.equal(answer.state, send(), answer.status)
    end
    settings.timeout = 0.01
    assert.equal("retry", send())
  end)

  it("says why it refuses, as a Status or as plain text, and no secret is repeated", function()
    local answers = {
      { status = 400, body = "\8\3\18\9no tenant", reason = "no tenant" },
      { status = 429, body = '{"message":"over quota"}', headers = { ["content-type"] = "application/json" }, reason = "over quota" },
      { status = 500, body = "Cannot POST\n  /?key=k%33y as k3y, pass, t0ken\n", headers = { ["content-type"] = "text/plain" },
        reason = "Cannot POST /?key=(hidden) as (hidden), (hidden), (hidden)" },
      { status = 502, body = "Authorization: Basic bWU6cGFzcw==", reason = "Authorization: Basic (hidden)" },
    }
    local collector = collectors.start({ answers = answers })
    local env = { OTEL_EXPORTER_OTLP_ENDPOINT = collector.url:gsub("//", "//me:pass@") .. "?key=k%33y",
      OTEL_EXPORTER_OTLP_HEADERS = "x-key=t0ken" }
    local settings = settings_of.read(function(name) return env[name] end)
    for _, answer in ipairs(answers) do
      local _, outcome = assert(holt.go(request.send, settings, ""):join())
      assert.equal(("the collector answers with status %d: %s"):format(answer.status, answer.reason), outcome.problem)
    end
  end)

  it("that fails at the port 4317 is suspected of speaking gRPC", function()
    local post = stub(require("holt.http.client"), "request", nil, holt.errors.new("protocol", "no HTTP"))
    finally(function() post:revert() end)
    for port, is_named in pairs({ [4317] = true, [4318] = false, [43170] = false }) do
      local env = { OTEL_EXPORTER_OTLP_ENDPOINT = "http://127.0.0.1:" .. port }
      local _, outcome = assert(holt.go(request.send, settings_of.read(function(name) return env[name] end), ""):join())
      assert.equal(is_named, outcome.problem:find("gRPC") ~= nil, port)
    end
  end)

  it("gets a batch that is too large in halves, and only a span that is too large alone is dropped", function()
    local too_large = { status = 413 }
    local answers = { too_large, { status = 400, body = "request body too large" }, {}, too_large, { status = 503 } }
    local collector = collectors.start({ answers = answers })
    local shop = start(collector, PATIENT, { OTEL_BSP_MAX_EXPORT_BATCH_SIZE = "5" })
    shop:eval("make(5)")
    local status = settled(shop)
    assert.same({ 4, 1, 1 }, { status.exported, status.dropped, status.dropped_by.rejected })
    collector:wait("span 5")
    assert.same("span 1\nspan 3\nspan 4\nspan 5", collector:tree())
    shop:stop()
    assert.matches("dropped 1 span: the collector answers with status 413", shop:output(), 1, true)
  end)

  it("gets a batch again after a broken connection, and nothing during its Retry-After, not even at a stop", function()
    local collector = collectors.start({ answers = { { fault = "reset" }, { status = 429, headers = { ["retry-after"] = "200" } } } })
    local shop = start(collector, { OTEL_BSP_EXPORT_TIMEOUT = "0" })
    shop:eval("make(3)")
    shop:wait_for("(tracing().problem or ''):find('status 429')")
    assert.same(0, (shop:stop()))
    assert.matches("has not taken 3 spans", shop:output())
    assert.not_matches("not sent again", shop:output())
    local requests = collector:requests()
    assert.same({ 2, requests[1].spans }, { #requests, requests[2].spans })
  end)

  it("that comes late gets each span once", function()
    local absent = away()
    local shop = start(absent)
    shop:eval("make(3)")
    shop:wait_for("tracing().problem")
    local collector = collectors.start({ port = tonumber(absent.env.OTEL_EXPORTER_OTLP_ENDPOINT:match("%d+$")) })
    local status = settled(shop)
    assert.same({ 3, 0 }, { status.exported, status.dropped })
    assert.is_nil(status.problem)
    collector:wait("span 3")
    assert.same("span 1\nspan 2\nspan 3", collector:tree())
    assert.same(1, count_of(shop:output(), "holt tries again"))
  end)

  it("that hangs holds up no handler, and the queue keeps to its bounds", function()
    local collector = collectors.start({ then_answer = { fault = "hang" } })
    local shop = start(collector, PATIENT, { OTEL_BSP_MAX_QUEUE_SIZE = "100", OTEL_BSP_MAX_EXPORT_BATCH_SIZE = "10" })
    shop:eval("make(10)")
    test.wait_until("the first request", function() return collector:requests()[1] end)
    shop:eval("make(1, { text = ('x'):rep(1 << 20) }) make(20, { text = ('x'):rep(1000000) })")
    assert.same({ 10 + 16, 4, 1 }, shop:eval("{ tracing().queued, tracing().dropped_by.queue_full, tracing().dropped_by.too_large }"))
    shop:eval("make(100)")
    local metrics = assert(holt.http.request("http://" .. shop:http_address() .. "/metrics")).body
    assert.matches("\nholt_spans_queued 110\n", metrics)
    assert.matches('\nholt_spans_dropped_total{reason="queue_full"} 20\n', metrics, 1, true)
    assert.matches("\nholt_spans_exported_total 0\n", metrics)
    assert.is_truthy(shop:holt("status"):wait_output("spans +0 exported, 110 queued, 21 dropped; to http://127"))
    collector.kill()
    assert.same(0, (shop:stop()))
    assert.same(1, count_of(shop:output(), "has not taken 110 spans"))
    assert.matches("dropped %d+ spans: the queue was full", shop:output())
  end)

  it("that stays away costs a batch after its timeout, and no log or status shows a secret", function()
    local absent = away()
    local url = absent.env.OTEL_EXPORTER_OTLP_ENDPOINT
    local env = { OTEL_EXPORTER_OTLP_ENDPOINT = url:gsub("//", "//me:s3cret@") .. "?key=s3cret", OTEL_BSP_EXPORT_TIMEOUT = "200",
      OTEL_EXPORTER_OTLP_HEADERS = "key=s3cret,s3cret" }
    local shop = start(absent, env)
    shop:eval("make(2)")
    local status = settled(shop)
    assert.same({ 2, url .. "/v1/traces" }, { status.dropped, status.endpoint })
    shop:stop()
    local topology = "return { base_port = 7001, script = %q, nodes = { { name = 'a', "
      .. "env = { OTEL_EXPORTER_OTLP_HEADERS = 'key=s3cret' } } } }"
    local config = test.holt("config", test.write("topology.lua", topology:format(shop.script)))
    assert.same(0, (config:wait()), config:output())
    assert.not_matches("s3cret", shop:output() .. holt.json.encode(status) .. config:output())
  end)

  it("with mutual TLS takes the certificate and the key from two files", function()
    local files = certificates.get()
    finally(certificates.remove)
    local keys = test.write("server.pem", paths.read(files.certificate) .. paths.read(files.key))
    local collector = collectors.start({ keys = keys, authority = files.authority })
    local shop = start(collector, { OTEL_EXPORTER_OTLP_ENDPOINT = (collector.url:gsub("127.0.0.1", certificates.NAME)),
      OTEL_EXPORTER_OTLP_CERTIFICATE = files.authority, OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE = (files.client_keys:gsub("pem$", "crt")),
      OTEL_EXPORTER_OTLP_CLIENT_KEY = (files.client_keys:gsub("pem$", "key")) })
    shop:eval("make(1)")
    assert.same(1, settled(shop).exported)
  end)

  it("with mutual TLS takes one file as both the certificate and the key", function()
    local files = certificates.get()
    finally(certificates.remove)
    local keys = test.write("server.pem", paths.read(files.certificate) .. paths.read(files.key))
    local collector = collectors.start({ keys = keys, authority = files.authority })
    local shop = start(collector, { OTEL_EXPORTER_OTLP_ENDPOINT = (collector.url:gsub("127.0.0.1", certificates.NAME)),
      OTEL_EXPORTER_OTLP_CERTIFICATE = files.authority, OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE = files.client_keys,
      OTEL_EXPORTER_OTLP_CLIENT_KEY = files.client_keys })
    shop:eval("make(1)")
    assert.same(1, settled(shop).exported)
  end)
end)

describe("a script that ends", function()
  local SPAN = "local holt = require('holt') holt.span(%q, type, 0) "

  it("exports its spans first: by itself, by an error, after node:close, at holt.exit, and in plain Lua", function()
    local collector = collectors.start()
    local env = tables.merged(collector.env, PATIENT)
    local function ending(name, code)
      return test.holt({ "run", test.write(name .. ".lua", SPAN:format(name) .. code), env = env })
    end
    local programs = {
      [0] = ending("done", ""),
      [1] = ending("raised", "error('no')"),
      [3] = ending("closed", "holt.node({}):close() os.exit(3)"),
      [4] = ending("exited", "holt.go(holt.exit, 5) holt.exit(4)"),
    }
    local plain = test.program({ "lua5.4", "-e", "require('holt.core') " .. SPAN:format("plain") .. "holt.run()",
      env = tables.merged(env, { LUA_PATH = package.path, LUA_CPATH = package.cpath, LD_PRELOAD = os.getenv("LD_PRELOAD") }) })
    assert.same(0, (plain:wait()), plain:output())
    for code, program in pairs(programs) do
      assert.same(code, (program:wait()), program:output())
    end
    for _, name in ipairs({ "done", "raised", "closed", "exited", "plain" }) do
      collector:wait(name)
    end
  end)

  it("counts the spans that os.exit drops", function()
    local env = away().env
    local program = test.holt({ "run", test.write("exit.lua", SPAN:format("a") .. "os.exit(3)"), env = env })
    assert.equal(3, (program:wait()))
    assert.matches("drops 1 span;", program:output("stderr"), 1, true)
  end)

  it("counts the spans that are open at os.exit", function()
    local script = SPAN:format("a") .. "holt.span('b', holt.span, 'c', os.exit, 3)"
    local program = test.holt({ "run", test.write("exit.lua", script), env = away().env })
    assert.equal(3, (program:wait()))
    assert.matches("drops 2 spans that had not ended;", program:output("stderr"), 1, true)
  end)

  it("exports the span of a task that would wait for ever", function()
    local collector = collectors.start()
    local script = SPAN:format("a") .. "local inbox = holt.channel(1) holt.go(holt.span, 'worker', inbox.receive, inbox)"
    local program = test.holt({ "run", test.write("idle.lua", script), env = tables.merged(collector.env, PATIENT) })
    assert.equal(0, (program:wait()))
    assert.equal("", program:output("stderr"))
    assert.equal("worker", collector:wait("worker").name)
  end)

  it("does not warn of open spans that holt.exit exports, nor of those that begin meanwhile", function()
    local script = SPAN:format("a") .. "holt.go(function() holt.sleep(0) holt.span('c', holt.sleep, 600) end) holt.span('b', holt.exit, 0)"
    local program = test.holt({ "run", test.write("exit.lua", script), env = tables.merged(collectors.start().env, PATIENT) })
    assert.equal(0, (program:wait()))
    assert.equal("", program:output("stderr"))
  end)

  it("is not kept alive by a request that hangs, nor by retries", function()
    local collector = collectors.start({ then_answer = { fault = "hang" } })
    local script = SPAN:format("a") .. "holt.stdin:read()"
    local env = tables.merged(collector.env, PATIENT, { OTEL_BSP_SCHEDULE_DELAY = "0" })
    local hanging = test.holt({ "run", test.write("hanging.lua", script), env = env, input = true })
    test.wait_until("the request", function() return collector:requests()[1] end)
    hanging:close_input()
    local refused = run(away(), SPAN:format("a"), { OTEL_BSP_EXPORT_TIMEOUT = "0" })
    for _, program in ipairs({ hanging, refused }) do
      assert.same(0, (program:wait()))
      assert.matches("has not taken 1 span,", program:output())
    end
  end)
end)

describe("nothing is exported", function()
  local REPORT = "print('loaded: ' .. tostring(package.loaded['holt.otlp.exporter'] ~= nil), require('holt.trace').is_on)"

  it("without an endpoint, nor with grpc, which stops no node", function()
    local silent = run({ env = { OTEL_SERVICE_NAME = "shop", OTEL_TRACES_SAMPLER = "wrong" } }, REPORT)
    local grpc = run(away(), REPORT, { OTEL_EXPORTER_OTLP_PROTOCOL = "grpc" })
    assert.same({ 0, 0 }, { silent:wait(), (grpc:wait()) })
    assert.same("loaded: false\tfalse", silent:output():match("^(.-)%s*$"))
    assert.matches("loaded: false\tfalse", grpc:output())
    assert.same(1, count_of(grpc:output(), "no spans are exported"))
  end)

  it("by the nodes of a spec whose shell names a collector", function()
    local spec = test.write("inherited_spec.lua", [[
      local _, test = require("holt"), require("holt.test")
      it("makes no span", function()
        assert.is_false(require("holt.trace").is_on)
        assert.is_nil(test.start({ name = "a" }):status().tracing)
      end)
    ]])
    local runner = test.holt({ "test", spec, env = away().env })
    assert.same(0, (runner:wait()), runner:output())
  end)

  it("by other commands than holt run", function()
    local file = test.write("topology.lua", "require('holt') " .. REPORT .. " return { nodes = {} }")
    assert.is_truthy(test.holt({ "config", file, env = away().env }):wait_output("loaded: false\tfalse"))
  end)
end)
