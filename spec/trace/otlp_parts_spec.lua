local otlp_json = require("holt.otlp.json")
local protobuf = require("holt.otlp.protobuf")
local records = require("holt.otlp.record")
local request = require("holt.otlp.request")
local settings_of = require("holt.otlp.settings")
local show = require("holt.util.show")
local syntax = require("holt.http.syntax")
local tables = require("holt.util.tables")

local SEED = tonumber(os.getenv("HOLT_SEED") or "") or 78

-- The names leave out "OTEL_".
local function read(given)
  local env = tables.merged({ EXPORTER_OTLP_ENDPOINT = "http://collector:4318" }, given)
  return settings_of.read(function(name) return env[name:sub(6)] end)
end

local function random_text(pieces, count_max)
  local chosen = {}
  for i = 1, math.random(0, count_max) do
    chosen[i] = math.random(4) == 1 and string.char(math.random(0, 255)) or pieces[math.random(#pieces)]
  end
  return table.concat(chosen)
end

describe("the OTEL variables", function()
  it("have the defaults of the specification, also when they are empty", function()
    local settings, warnings = read({ EXPORTER_OTLP_TRACES_ENDPOINT = "", BSP_SCHEDULE_DELAY = " ", TRACES_SAMPLER = "" })
    assert.same({}, warnings)
    assert.same({ "http://collector:4318/v1/traces", "http/protobuf" }, { settings.url, settings.protocol })
    assert.same({ 10, 5, 30 }, { settings.timeout, settings.delay, settings.export_timeout })
    assert.same({ 2048, 512 }, { settings.queue_size, settings.batch_size })
    assert.same({ ratio = 1, is_parent_based = true }, settings.sampler)
    assert.same({ attributes = 128, links = 128 }, settings.limits)
    assert.same("unknown_service:holt", settings.resource["service.name"])
  end)

  it("add the path to the general endpoint only, and prefer those for traces", function()
    assert.same("https://c/otlp/v1/traces?key=1", read({ EXPORTER_OTLP_ENDPOINT = "https://c/otlp/?key=1" }).url)
    local settings = read({ EXPORTER_OTLP_TRACES_ENDPOINT = "http://other:1", EXPORTER_OTLP_HEADERS = "a=1",
      EXPORTER_OTLP_TRACES_HEADERS = "b=2", EXPORTER_OTLP_TIMEOUT = "1", EXPORTER_OTLP_TRACES_TIMEOUT = "2500",
      ATTRIBUTE_COUNT_LIMIT = "1", SPAN_ATTRIBUTE_COUNT_LIMIT = "2", ATTRIBUTE_VALUE_LENGTH_LIMIT = "3" })
    assert.same({ "http://other:1", { b = "2" }, 2.5 }, { settings.url, settings.headers, settings.timeout })
    assert.same({ attributes = 2, value_length = 3, links = 128 }, settings.limits)
  end)

  it("take headers with spaces, padding and percent-encoding", function()
    local settings, warnings = read({ EXPORTER_OTLP_HEADERS = "Authorization=Basic MTE+OQ==, x-list = a%2Cb%20c,," })
    assert.same({ { authorization = "Basic MTE+OQ==", ["x-list"] = "a,b c" }, {} }, { settings.headers, warnings })
  end)

  it("leave a wrong header out, and do not quote it", function()
    local settings, warnings = read({ EXPORTER_OTLP_HEADERS = "Bearer s3cret,a=s3cret%0D%0Ab: c,Content-Type=s3cret,good=1" })
    assert.same({ { good = "1" }, 3 }, { settings.headers, #warnings })
    assert.not_matches("s3cret", table.concat(warnings))
  end)

  it("prefer OTEL_SERVICE_NAME, and drop all resource attributes if one is malformed", function()
    local resource = read({ RESOURCE_ATTRIBUTES = "service.name=a,team=x%3Dy", SERVICE_NAME = "b" }).resource
    assert.same({ "b", "x=y" }, { resource["service.name"], resource.team })
    assert.same("a", read({ RESOURCE_ATTRIBUTES = "service.name=a" }).resource["service.name"])
    local settings, warnings = read({ RESOURCE_ATTRIBUTES = "team=x,oops" })
    assert.same({ nil, 1 }, { settings.resource.team, #warnings })
  end)

  it("choose each sampler, in any case of letters", function()
    for word, expected in pairs({ ALWAYS_ON = { 1, false }, always_off = { 0, false }, traceidratio = { 0.25, false },
      parentbased_always_on = { 1, true }, parentbased_always_off = { 0, true }, ParentBased_TraceIdRatio = { 0.25, true } }) do
      local sampler = read({ TRACES_SAMPLER = word, TRACES_SAMPLER_ARG = "0.25" }).sampler
      assert.same(expected, { sampler.ratio, sampler.is_parent_based }, word)
    end
  end)

  it("switch the export off, with a warning unless that was asked for", function()
    for _, case in ipairs({ { "SDK_DISABLED", "TRUE", 0 }, { "TRACES_EXPORTER", "none", 0 }, { "EXPORTER_OTLP_ENDPOINT", "", 0 },
      { "TRACES_EXPORTER", "zipkin", 1 }, { "EXPORTER_OTLP_PROTOCOL", "grpc", 1 }, { "EXPORTER_OTLP_ENDPOINT", "me:s3cret@c:4318", 1 } }) do
      local settings, warnings = read({ [case[1]] = case[2] })
      assert.same({ nil, case[3] }, { settings.url, #warnings }, case[2])
      assert.not_matches("s3cret", table.concat(warnings))
    end
  end)

  it("keep the default of a wrong value, with one warning that names it", function()
    local usual = read({ TRACES_SAMPLER = "parentbased_traceidratio" })
    for name, value in pairs({ SDK_DISABLED = "1", TRACES_EXPORTER = "otpl", EXPORTER_OTLP_PROTOCOL = "http", TRACES_SAMPLER = "xray",
      EXPORTER_OTLP_COMPRESSION = "gzip", EXPORTER_OTLP_TIMEOUT = "10s", BSP_MAX_QUEUE_SIZE = "0", BSP_SCHEDULE_DELAY = "-1",
      TRACES_SAMPLER_ARG = "1.5", ATTRIBUTE_COUNT_LIMIT = "0x10" }) do
      local settings, warnings = read(tables.merged({ TRACES_SAMPLER = "parentbased_traceidratio" }, { [name] = value }))
      assert.same({ usual, 1 }, { settings, #warnings }, name)
      assert.matches(("OTEL_%s='%s'"):format(name, value), warnings[1], 1, true)
    end
  end)

  it("give usable settings whatever they hold", function()
    math.randomseed(SEED)
    local pieces = { "=", ",", "%", "%0A", "%ff", " ", "a", "99999999999", "0", "http://", "/", "?", "otlp", "traceidratio", "." }
    for _ = 1, 300 do
      local settings = settings_of.read(function(name)
        if name == "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT" then
          return "http://c"
        end
        return random_text(pieces, 6)
      end)
      assert.is_true(settings.sampler.ratio >= 0 and settings.sampler.ratio <= 1, SEED)
      assert.is_truthy(syntax.encode_headers(settings.headers), SEED)
      assert.same({ "integer", true }, { math.type(settings.batch_size), settings.batch_size <= settings.queue_size }, SEED)
      for key, value in pairs(settings.resource) do
        assert.is_truthy(utf8.len(key .. " " .. value), SEED)
      end
    end
  end)
end)

describe("a long attribute", function()
  it("is cut before its bytes are escaped, and by whole characters", function()
    local escape = spy.on(show, "utf8")
    finally(function() escape:revert() end)
    local attributes = { photo = ("\xFF"):rep(100000), faces = ("\u{1F600}"):rep(9) }
    local span = { context = ("\1"):rep(25), name = "resize", attributes = attributes, links = {}, start_ns = 0 }
    local record = records.of(span, { attributes = 2, value_length = 8, links = 0 })
    assert.same({ photo = "\\xff\\xff", faces = ("\u{1F600}"):rep(8) }, record.attributes)
    for _, call in ipairs(escape.calls) do
      assert.is_true(#call.vals[1] <= 4 * 8)
    end
  end)
end)

describe("the attributes of a span", function()
  local function record_of(attributes, limit)
    local span = { context = ("\1"):rep(25), name = "resize", attributes = attributes, links = {}, start_ns = 0 }
    return records.of(span, { attributes = limit, links = 0 })
  end

  it("are the first by name, if there are too many", function()
    local record = record_of({ d = 4, a = print, c = 3, b = false, e = 5 }, 2)
    assert.same({ { b = false, c = 3 }, 3 }, { record.attributes, record.dropped_attributes })
  end)

  it("are escaped, cut and limited if that is their only fault", function()
    assert.same({ ["\\xff"] = 1, b = true }, record_of({ ["\xFF"] = 1, b = true }, 2).attributes)
    assert.same({ a = "\\xff", b = true }, record_of({ a = "\xFF", b = true }, 2).attributes)
    assert.same({ a = "x" }, record_of({ a = "x", b = true }, 1).attributes)
    assert.equal(records.BYTES_MAX, #record_of({ a = ("x"):rep(records.BYTES_MAX + 1) }, 1).attributes.a)
  end)

  it("take a second byte for their length in protobuf from 128 bytes on", function()
    for length, head in pairs({ [0] = "\x4A\x07", [120] = "\x4A\x7F", [121] = "\x4A\x80\x01" }) do
      local text = ("x"):rep(length)
      local expected = head .. "\x0A\x01k\x12" .. string.char(length + 2, 0x0A, length) .. text
      assert.is_truthy(protobuf.span(record_of({ k = text }, 1)):find(expected, 1, true), length)
    end
  end)
end)

describe("the answer of a collector", function()
  it("may ask for a pause in seconds or until a date, of five minutes at most", function()
    local date = "Wed, 21 Oct 2015 07:28:00 GMT"
    for text, seconds in pairs({ ["7"] = 7, ["Wed, 21 Oct 2015 07:29:30 GMT"] = 90, ["Wed, 21 Oct 2015 07:00:00 GMT"] = 0,
      [("9"):rep(30)] = 300, ["-1"] = false, soon = false, ["Wed, 41 Oct 2015 07:29:30 GMT"] = false }) do
      assert.same(seconds or nil, request.retry_after({ ["retry-after"] = text, date = date }), text)
    end
  end)

  it("is read past fields that holt does not know", function()
    assert.same({ 300, "no" }, { protobuf.partial_success("\x15abcd\x0A\x10\x19abcdefgh\x08\xAC\x02\x12\x02no\x18\x01") })
  end)

  it("gives a count and a text whatever its bytes are", function()
    math.randomseed(SEED)
    local pieces = {
      [protobuf] = { "\x0A", "\x08", "\x12", "\x02", "\x04", "\x0A\x02\x08", ("\xFF"):rep(9), "\x01", "\x7F", "\x09", "\x0D" },
      [otlp_json] = { '{"partialSuccess":{"rejectedSpans":', '{"partialSuccess":{"errorMessage":', "}}",
        "null", "1.5", "true", '"3"', "[]" },
    }
    for _, encoding in ipairs({ protobuf, otlp_json }) do
      for _ = 1, 5000 do
        local body = random_text(pieces[encoding], 6)
        local rejected, message = encoding.partial_success(body)
        if math.type(rejected) ~= "integer" or type(message) ~= "string" then
          error(("seed %d: %q"):format(SEED, body))
        end
      end
    end
  end)
end)
