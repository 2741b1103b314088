-- Generated values cross each codec and connector, and come back. docs/use/codecs.md names each change and each refusal.
-- Tags: schemas http redis postgres mqtt nats
local holt = require("holt")
local lists = require("holt.util.lists")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")
local values = require("spec.helper.values")

local TIMEOUT = require("holt.test.waiting").timeout
local DRAWS = 100 -- For each seed and border.
local WIDE = "89014103211118510721"

--- The rules of the manual ---------------------------------------------------------------------------------------------

local function is_float(value)
  return math.type(value) == "float"
end

-- Make a test of one value into a test of all values and keys within it.
local function anywhere(matches)
  local function search(value)
    for key, item in pairs(type(value) == "table" and value or {}) do
      if search(key) or search(item) then
        return true
      end
    end
    return matches(value)
  end
  return search
end

local function any_key(matches)
  return anywhere(function(value)
    for key in pairs(type(value) == "table" and value or {}) do
      if matches(key, value) then
        return true
      end
    end
    return false
  end)
end

-- Make a change of one value into a change of all values within it.
local function everywhere(change)
  local function copy(value)
    if type(value) ~= "table" then
      return change(value)
    end
    local result = {}
    for key, item in pairs(value) do
      result[key] = copy(item)
    end
    return change(result)
  end
  return copy
end

-- The number of a table's keys, and the greatest one if all are positive integers.
local function measure(value)
  local count = 0
  local last = 0
  for key in pairs(value) do
    count = count + 1
    local is_index = math.type(key) == "integer" and key > 0
    last = last and is_index and math.max(last, key)
  end
  return count, last
end

local REFUSALS = {
  functions = anywhere(function(value) return type(value) == "function" end),
  not_finite = anywhere(function(value) return is_float(value) and value * 0 ~= 0 end),
  odd_keys = any_key(function(key) return type(key) == "boolean" or is_float(key) end),
  twin_keys = any_key(function(key, value) return math.type(key) == "integer" and value[tostring(key)] ~= nil end),
  integer_keys = any_key(function(key, value)
    local count, last = measure(value)
    return math.type(key) == "integer" and count ~= last
  end),
  bad_utf8 = anywhere(function(value) return type(value) == "string" and not utf8.len(value) end),
  zero_byte = anywhere(function(value) return type(value) == "string" and value:find("\0", 1, true) end),
  no_string = function(value) return type(value) ~= "string" end,
  no_word = function(value) return type(value) ~= "string" and type(value) ~= "number" end,
  no_integer = function(value) return not math.tointeger(value) end,
  inexact_double = function(value) return not is_float(value) and value + 0.0 ~= value end,
  beyond_32_bits = function(value)
    local single = string.unpack("f", string.pack("f", value))
    return math.abs(single) == math.huge and math.abs(value) ~= math.huge
  end,
}

local CHANGES = {
  null_argument = function(value)
    if value ~= holt.null then
      return value
    end
    return nil
  end,
  gaps = everywhere(function(value)
    local count, last = measure(type(value) == "table" and value or {})
    if last and last <= math.max(10, 2 * count) then
      for i = 1, last do
        if value[i] == nil then
          value[i] = holt.null
        end
      end
    end
    return value
  end),
  string_keys = everywhere(function(value)
    local count, last = measure(type(value) == "table" and value or {})
    if count == last then
      return value
    end
    local result = {}
    for key, item in pairs(value) do
      result[tostring(key)] = item
    end
    return result
  end),
  to_integer = math.tointeger,
  to_float = function(value) return is_float(value) and value or value + 0.0 end,
  to_32_bits = function(value) return (string.unpack("f", string.pack("f", value))) end,
  jsonb_numbers = everywhere(function(value)
    if not is_float(value) then
      return value
    elseif value == 0 then
      return 0.0
    end
    local whole, fraction, exponent = holt.json.encode(value):match("^(%-?%d)%.?(%d*)e%+(%d+)$")
    if not exponent then
      return value
    end
    return tonumber(whole .. fraction .. ("0"):rep(tonumber(exponent) - #fraction))
  end),
}

local JSON = "functions not_finite odd_keys twin_keys gaps string_keys"

--- The property --------------------------------------------------------------------------------------------------------

local DOMAINS = {
  any = { values.any, "integer", "float", "string", "table", "other" },
  table = { values.table, "table" },
  number = { values.number, "integer", "float" },
  integer = { values.integer, "integer" },
  float = { values.float, "float" },
  string = { values.string, "string" },
  strings = { values.list_of(values.string) },
  floats = { values.list_of(values.float) },
}

-- `trip` returns the value that has come back, or fails in words. `rules` has the names of refusals and changes.
local function check(domain, rules, trip)
  local function try(value, origin)
    local expected = value
    local refusal
    for name in rules:gmatch("%S+") do
      if REFUSALS[name] then
        refusal = refusal or REFUSALS[name](value) and name
      elseif not refusal then
        expected = CHANGES[name](expected)
      end
    end
    local has_returned, result, err = pcall(trip, value)
    local problem = not has_returned and result or result == nil and err
    local label = ("%s: %s"):format(origin, values.show(value))
    if refusal then
      assert(problem, ("%s is not refused (%s), and gives %s"):format(label, refusal, values.show(result)))
      assert.not_matches("attempt to", tostring(problem), label)
      assert.matches("%a+ %a+ %a+", tostring(problem), label)
    else
      assert(not problem, ("%s is refused: %s"):format(label, problem))
      assert.equal(values.show(expected), values.show(result), label)
    end
  end
  local draw = DOMAINS[domain][1]
  for _, kind in ipairs({ table.unpack(DOMAINS[domain], 2) }) do
    for _, value in ipairs(values.EDGES[kind]) do
      try(value, "an edge")
    end
  end
  for seed = seeds.first, seeds.first + seeds.count(20) - 1 do
    math.randomseed(seed)
    local drawn = {}
    for i = 1, DRAWS do -- All are drawn first, because a connector may draw numbers too.
      drawn[i] = draw()
    end
    for _, value in ipairs(drawn) do
      try(value, "seed " .. seed)
    end
  end
end

local function new_node(opts)
  opts = opts or {}
  opts.transport = "memory"
  return holt.node(opts)
end

-- A trip from `send` to the listener that `listen` adds. `refusal` returns the error of a send that has failed later.
local function by_listener(listen, send, refusal)
  local arrived
  assert(listen(function(value) arrived = { value } end))
  return function(value)
    arrived = nil
    local before = refusal and refusal()
    assert(send(value))
    local deadline = holt.now() + TIMEOUT
    while not arrived do
      if refusal and refusal() ~= before then
        return nil, refusal()
      end
      assert(holt.now() < deadline, "nothing")
      holt.sleep(0.001)
    end
    return arrived[1]
  end
end

local level
setup(function() level = require("holt.core").log_level("error") end) -- Each refusal would be logged.
teardown(function() require("holt.core").log_level(level) end)

it("has each of its rules in the manual", function()
  local named = {}
  for names in assert(holt.file.read("docs/use/codecs.md")):gmatch("<!%-%- rules: (.-) %-%->") do
    for name in names:gmatch("%S+") do
      named[name] = true
    end
  end
  assert.same(lists.keys(require("holt.util.tables").merged(REFUSALS, CHANGES)), lists.keys(named))
end)

describe("a value that is encoded", function()
  for name, rules in pairs({ msgpack = "functions null_argument", json = JSON .. " null_argument", raw = "no_string" }) do
    it("comes back from an event with the codec " .. name, function()
      local codec = require("holt.codec")[name]
      check("any", rules, function(value)
        return (select(2, assert(codec.decode(assert(codec.encode(value))))))
      end)
    end)
  end

  for name, rules in pairs({ msgpack = "functions", json = "functions not_finite odd_keys integer_keys", raw = "no_string" }) do
    it("comes back from a map with the codec " .. name, function()
      local node <close> = new_node { cluster = { members = 1 } }
      assert(node:ready(TIMEOUT))
      local map = node:map("values", { codec = name })
      check("any", rules, function(value)
        assert(map:set("key", value))
        return map:get("key")
      end)
    end)
  end

  it("comes back from a queue with the codec json", function()
    local node <close> = new_node { cluster = { members = 1 } }
    assert(node:ready(TIMEOUT))
    local queue = node:queue("values", { codec = "json" })
    check("any", JSON, function(value)
      assert(queue:push(value))
      return queue:pop()
    end)
  end)

  it("comes back from a field of protobuf", function()
    local FIELDS = {
      int64 = { "number", "no_integer to_integer" },
      double = { "number", "inexact_double to_float" },
      float = { "float", "beyond_32_bits to_32_bits" },
      string = { "string", "bad_utf8" },
      bytes = { "string", "" },
    }
    for kind, field in pairs(FIELDS) do
      local message = assert(holt.schema(('syntax = "proto3"; message M { %s v = 1; }'):format(kind))).messages.M
      check(field[1], field[2], function(value)
        return assert(message.decode(assert(message.encode({ v = value })))).v
      end)
    end
  end)
end)

describe("a value in HTTP", function()
  local node, url

  before_each(function()
    local port = test.free_port()
    node = new_node()
    url = "http://127.0.0.1:" .. port
    local web = assert(node:http { listen = "127.0.0.1:" .. port })
    web:post("/json", function(request) return request:json() end)
    web:post("/first", function(request) return { request:json()[1] } end)
    web:post("/bytes", function(request) return request.body end)
  end)
  after_each(function() node:close() end)

  local function post(path, body)
    return assert(holt.http.request(url .. path, { method = "POST", body = body, timeout = TIMEOUT }))
  end

  it("comes back as a body of JSON", function()
    check("table", "bad_utf8 " .. JSON, function(value)
      local response = post("/json", value)
      assert(response.ok, response.body)
      return response:json()
    end)
  end)

  it("comes back as a body of bytes", function()
    check("string", "", function(value) return post("/bytes", value).body end)
  end)

  it("is refused if it is a number that Lua would round, and the route's line is logged once", function()
    local log = stub(require("holt.core"), "log")
    finally(function() log:revert() end)
    for _ = 1, 2 do
      local response = post("/first", ("[%s]"):format(WIDE))
      assert.equal(400, response.status)
      assert.matches(WIDE .. " has more digits", response.body)
    end
    local warnings = lists.filter(log.calls, function(call) return call.vals[1] == "warn" end)
    assert.equal(1, #warnings)
    assert.matches("round_trips_spec.lua:%d+: request:json: .*/first.*wide", warnings[1].vals[2])
    assert.equal("codec", select(2, post("/bytes", WIDE):json()).code)
  end)
end)

describe("a value in Redis #server", function()
  local redis = require("spec.helper.redis")
  after_each(redis.stop_all)

  it("comes back as a string, which has the number's value", function()
    local client = redis.start().client
    check("any", "no_word", function(value)
      assert(client:call("SET", "key", value))
      local text = assert(client:call("GET", "key"))
      if type(value) == "string" then
        return text
      end
      local number = tonumber(text) or ({ inf = math.huge, ["-inf"] = -math.huge })[text] or text:find("nan") and 0 / 0
      return (number == value or number ~= number and value ~= value) and value or text
    end)
  end)
end)

describe("a value in PostgreSQL #server", function()
  local postgres = require("spec.helper.postgres")
  local server
  setup(function() server = postgres.start() end)
  teardown(postgres.stop_all)

  local COLUMNS = {
    int8 = { "number", "no_integer to_integer" },
    float8 = { "number", "to_float" },
    text = { "string", "bad_utf8 zero_byte" },
    bytea = { "string", "" },
    json = { "table", "bad_utf8 " .. JSON },
    jsonb = { "table", "bad_utf8 zero_byte " .. JSON .. " jsonb_numbers" },
    ["text[]"] = { "strings", "bad_utf8 zero_byte" },
    ["bytea[]"] = { "strings", "" },
    ["float8[]"] = { "floats", "" },
  }
  for kind, column in pairs(COLUMNS) do
    it("comes back as " .. kind, function()
      local db <close> = holt.postgres(server.url, { timeout = TIMEOUT })
      check(column[1], column[2], function(value)
        return assert(db:query(("select $1::%s v"):format(kind), value))[1].v
      end)
    end)
  end
end)

for _, kind in ipairs({ "mqtt", "nats" }) do
  describe(("a value in %s #server"):format(kind), function()
    local brokers = require(kind == "mqtt" and "spec.helper.mosquitto" or "spec.helper.nats")
    local url
    setup(function() url = brokers.start().url end)
    teardown(brokers.stop_all)

    -- Wait until the broker has the receiver's subscriptions.
    local function subscribed(receiver, result)
      return result and (kind == "mqtt" or receiver:flush())
    end

    it("comes back as a payload", function()
      local sender <close> = holt[kind](url)
      local receiver <close> = holt[kind](url)
      check("any", "no_string", by_listener(
        function(f) return subscribed(receiver, receiver:subscribe("v", f)) end,
        function(value) return sender:publish("v", value) end))
    end)

    it("comes back from two bridges", function()
      local sender <close> = holt[kind](url)
      local receiver <close> = holt[kind](url)
      local from <close> = new_node()
      local to <close> = new_node()
      local export = assert(from:bridge(sender, { export = "v" }))
      assert(subscribed(receiver, to:bridge(receiver, { import = "v" })))
      from:on("error", function() end)
      check("any", JSON .. " null_argument", by_listener(
        function(f) return to:on("v", f) end,
        function(value) return from:emit("v", value) end,
        function() return export:status().last_error end))
    end)

    it("is imported as a string if it is a number that Lua would round", function()
      local sender <close> = holt[kind](url)
      local receiver <close> = holt[kind](url)
      local node <close> = new_node()
      assert(subscribed(receiver, node:bridge(receiver, { import = "v" })))
      local trip = by_listener(function(f) return node:on("v", f) end, function(text) return sender:publish("v", text) end)
      assert.same({ WIDE, 1.2345678901234568e20 }, trip(("[%s,123456789012345680000]"):format(WIDE)))
    end)
  end)
end
