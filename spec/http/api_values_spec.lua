--- The walks and texts that the API has in C, against the same rules in Lua, on seeded values.
-- Tags: http
local core = require("holt.core")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local leases = require("holt.objects.lease")
local schema = require("holt.api.schema")

local ROUNDS = 2000
local PIECES = { "a", "é", "\0", "\\", '"', "/", "$", "\\u0000n", "[]", "\n", "\127", "\255", "1234567" }

local function pick(list)
  return list[math.random(#list)]
end

local function random_text()
  local text = ""
  for _ = 1, math.random(0, 4) do
    text = text .. pick(PIECES)
  end
  return text
end

local function random_integer()
  return math.random(0) >> math.random(63)
end

local function random_value(depth)
  if depth == 0 or math.random(3) == 1 then
    return pick { random_text(), random_integer(), -random_integer() / 10 ^ math.random(0, 9), false, json.null, {}, json.array() }
  end
  local value, is_list = {}, math.random(2) == 1
  for i = 1, math.random(3) do
    value[is_list and i or random_text()] = random_value(depth - 1)
  end
  return value
end

describe("the values of the API:", function()
  before_each(function()
    math.randomseed(1)
  end)

  it("each comes back from its JSON text", function()
    for _ = 1, ROUNDS do
      local value = random_value(3)
      assert.equal(core.msgpack_encode(value), core.msgpack_encode(json.decode(json.encode(value))))
    end
  end)

  it("a short float has the digits of printf", function()
    for _ = 1, ROUNDS do
      local value = (math.random(-9999999, 9999999) * 10 + 1) / 10 ^ math.random(12)
      assert.equal(("%.14g"):format(value), json.encode(value))
    end
  end)

  it("a table is a list while at least half of it is filled, or it is short", function()
    assert.equal('[null,null,"c"]', json.encode { [3] = "c" })
    assert.equal('{"11":1}', json.encode { [11] = 1 })
    assert.equal("[1,2,3,4,5," .. ("null,"):rep(6) .. "12]", json.encode { 1, 2, 3, 4, 5, [12] = 12 })
  end)

  it("an answer has an exact twin just where JSON loses something #slow", function()
    local answer = schema.object { value = {} }
    local values = { { 1, nil, 3 }, { 1, x = 2 }, { [2] = 1 }, { [true] = 1 }, { 1 << 53 }, { 1 - (1 << 53) }, { math.huge }, { print } }
    for i = #values + 1, ROUNDS do
      values[i] = random_value(2)
    end
    for _, value in ipairs(values) do
      assert.same({ value = jsonable.value(value), value_exact = jsonable.exact(value) }, schema.render({ value = value, x = 1 }, answer))
    end
  end)

  it("a fault is named with its place, at each use of a schema", function()
    local request = schema.object { jobs = schema.list("", schema.object { tags = schema.list("", schema.text("", 2)) }) }
    for _ = 1, 2 do
      assert.equal("'jobs[1].tags[0]' must have at most 2 bytes", schema.problem({ jobs = { {}, { tags = { "abc" } } } }, request))
      assert.is_nil(schema.problem({ jobs = { { tags = { "abc" } } } }, request, "", true))
    end
  end)

  it("a run of digits is found at any place", function()
    for _ = 1, ROUNDS do
      local text, count = random_text() .. random_text(), math.random(15)
      assert.equal(text:find(("%d"):rep(count)) ~= nil, core.has_digits(text, count))
    end
  end)

  it("a long number is found outside strings only, whatever they end in", function()
    local digits = ("7"):rep(20)
    for _ = 1, ROUNDS do
      local decoy = ('"%s%s%s"'):format(pick { "", '\\"', "\\\\" }, digits, pick { "", '\\"', "\\\\", "\0" })
      local before, number = ("[%s, 12, "):format(decoy), pick { "", "-" } .. digits .. pick { "", ".5", "e-3" }
      local text = before .. number .. ", " .. decoy .. "]"
      assert.same({ #before + 1, #before + #number }, { core.next_long_number(text, 1, 19) })
      assert.is_nil((core.next_long_number(text, #before + #number + 1, 19)))
      assert.is_nil((core.next_long_number(text:sub(1, math.random(#before)), 1, 19)))
    end
  end)

  it("a value has the size of its text, also if JSON cannot say it", function()
    assert.equal(#'{"a":[1,"b"]}', jsonable.size({ a = { 1, "b" } }))
    assert.equal(#'{"$type":"bytes","text":"\\\\xff"}', jsonable.size("\255"))
    assert.equal(#'{"1":7,"3":7,"4":7}', jsonable.size({ 7, nil, 7, 7 }))
  end)

  it("a lease has the text of all releases, and no changed text is accepted #slow", function()
    local node = { cluster_settings = { name = "shop" } }
    for _ = 1, ROUNDS do
      local number, fence = random_integer(), random_integer()
      local text = ("%x-%x-%x"):format(number, fence, core.checksum(0, "shop\0queue\0mail" .. string.pack("<i8i8", number, fence)))
      assert.equal(text, leases.write(node, "queue", "mail", number, fence))
      assert.same({ number, fence }, { leases.read(node, "queue", "mail", text) })
      local at = math.random(0, #text)
      local changed = text:sub(1, at) .. pick { "0", "-", "+", " ", "0x", "F", "\0", ("f"):rep(17) } .. text:sub(at + 1)
      assert.equal("invalid", select(2, leases.read(node, "queue", "mail", changed)).code)
    end
  end)
end)
