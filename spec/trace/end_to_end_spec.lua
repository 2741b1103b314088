-- One order through a Node service, three members and a Python worker. The two programs use OpenTelemetry's SDKs, and the collector
-- decodes what all five export with OpenTelemetry's own definitions.
-- Tags: tool http
local collectors = require("spec.helper.collector")
local holt = require("holt")
local tables = require("holt.util.tables")
local test = require("holt.test")

local TIMEOUT = 3 * require("holt.test.waiting").timeout
local NODE_MODULES, PYTHON = "build/tools/opentelemetry/node_modules", "build/tools/opentelemetry-python/bin/python"
local MEMBER = [[
  node = require("holt").node { cluster = { members = 3 } }
  web = node:http { listen = "127.0.0.1:0", api = true }
  assert(node:ready(600))
  node:workflow("order", { attempts = 3, backoff = 0.01 }, function(w, order)
    w:step("charge", function()
      local count = assert(node:counter("charges"):add(1))
      if count <= 2 then
        error("the bank is down " .. count, 0)
      end
    end)
    local parcel = w:job("pack", node:queue("packs"), order)
    return w:step("notify", function() return parcel .. " is on its way" end)
  end)
]]

describe("an order whose step fails twice, and whose job is done after the leader was killed,", function()
  it("is one trace, with the right parents, both failures, and no span twice", function()
    if not os.execute("test -x " .. PYTHON) then
      return pending("OpenTelemetry for Python is not installed: scripts/setup --otel")
    end
    test.expect_error("the bank is down")
    local collector = collectors.start()
    local endpoint = collector.url .. "/v1/traces"
    local nodes = test.up({ script = test.write("member.lua", MEMBER), nodes = require("holt.topology").mesh { "a", "b", "c" } },
      { env = tables.merged(collector.env, { OTEL_SERVICE_NAME = "orders" }) })
    local urls = nodes:wait_for("web and node:ready(0) and web.url")
    local leader = nodes.a:wait_for("node:leader()")
    local survivors, in_order = {}, { urls[leader] } -- Both programs ask the leader first.
    for name, url in pairs(urls) do
      if name ~= leader then
        table.insert(survivors, nodes[name])
        table.insert(in_order, url)
      end
    end
    local env = { HOLT_URL = table.concat(in_order, ","), HOLT_TOKEN = false, NODE_PATH = NODE_MODULES, no_proxy = "127.0.0.1",
      PYTHONPATH = "examples/languages/python", PYTHONDONTWRITEBYTECODE = "1" }

    local shop = test.program { "node", "spec/trace/opentelemetry/shop.cjs", endpoint, env = env }
    local address = shop:wait_output("listening at (%S+)", TIMEOUT)
    local request = holt.go(holt.http.request, address .. "/orders", { method = "PUT", body = "", timeout = 2 * TIMEOUT })
    survivors[1]:wait_for("node:queue('packs'):counts().ready == 1", TIMEOUT)
    collector:wait("step charge", { count = 3 }) -- A process that is killed loses the spans that it has not exported.
    collector:wait { node = leader, kind = "server" }
    collector:wait("start order")
    collector:wait("send packs")
    nodes[leader]:kill()
    local packer = test.program { PYTHON, "spec/trace/opentelemetry/packer.py", endpoint, env = env }
    assert.equal("parcel 4 is on its way", select(2, assert(request:join())).body)

    local trace_id = survivors[1]:wait_for("node:workflow('order'):get('o-17').trace_id")
    for _, program in ipairs { shop, packer, survivors[1], survivors[2] } do -- Each exports its last spans.
      assert.equal(0, (program:stop()))
    end
    collector:wait("end order")
    collector:wait("print label")
    collector:wait("PUT")

    local by_id, stories = {}, {}
    for _, span in ipairs(collector:spans()) do
      assert.equal(trace_id, span.trace_id, span.name)
      assert.is_nil(by_id[span.span_id], span.name)
      by_id[span.span_id] = span
    end
    for _, span in ipairs(collector:spans()) do
      local parent = span.parent_id and assert(by_id[span.parent_id], span.name).name
      local story = ("%s: %s < %s"):format(span.service, span.name, parent or "none")
      if span.error then
        story = ("%s (%s)"):format(story, span.error.message:match("the bank is down %d") or span.error.message)
      end
      table.insert(stories, story)
    end
    local wanted = {
      "shop: PUT < none",
      "shop: POST < PUT",
      "orders: POST /v1/workflows/:name/runs < POST",
      "orders: start order < PUT",
      "orders: step charge < start order (the bank is down 1)",
      "orders: step charge < start order (the bank is down 2)",
      "orders: step charge < start order",
      "orders: send packs < start order",
      "packer: process packs < send packs",
      "packer: print label < process packs",
      "orders: join pack < start order",
      "orders: step notify < start order",
      "orders: end order < start order",
    }
    table.sort(wanted)
    table.sort(stories)
    assert.same(wanted, stories)
    assert.is_nil(holt.json.encode(collector:spans()):find("secret"))
  end)
end)
