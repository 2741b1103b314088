local core = require("holt.core")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local parcel = require("holt.test.sim.parcel")

local SCALARS = { true, false, json.null, 0, -1, (1 << 53) - 1, 1 << 53, -(1 << 53) - 1, math.maxinteger, math.mininteger, 0.1, 1 / 3, 9.0,
  0.0, -0.0, 1e300, 5e-324, 0 / 0, math.huge, -math.huge, "", "a", "é😀", "\0", "\0n1", "\255", "\xED\xA0\x80", "$bytes", "\\xff" }
local KEYS = { "a", "b", "", "1", "é", "\0", "\255", "\254", "$bytes", "$pairs", "$type", 0, 1, 2, 3, -1, 1 << 60, 0.5, true, false }

local function draw(depth)
  local kind = math.random(depth > 4 and 2 or 6)
  if kind == 1 then
    return SCALARS[math.random(#SCALARS)]
  elseif kind == 2 then
    local bytes = string.pack("j", math.random(0))
    return ({ bytes, (string.unpack("j", bytes)), (string.unpack("d", bytes)) })[math.random(3)]
  end
  local value = kind <= 4 and json.array() or {}
  for i = 1, math.random(0, 4) do
    local key = i
    if kind > 4 then
      key = KEYS[math.random(#KEYS)]
    end
    value[key] = draw(depth + 1)
  end
  return value
end

-- A text that differs for any two values that differ.
local function spelled(value)
  if type(value) ~= "table" then
    return value == json.null and "null" or ("%q"):format(value)
  end
  local parts = {}
  for key, item in pairs(value) do
    parts[#parts + 1] = spelled(key) .. "=" .. spelled(item)
  end
  table.sort(parts)
  return #parts == 0 and json.encode(value) or "{" .. table.concat(parts, ",") .. "}"
end

describe("the exact form of a value", function()
  it("is left out where plain JSON is exact", function()
    for _, text in ipairs({ "null", "false", "9007199254740991", "0.1", '"é\\u0000"', "[]", "{}", '[null,[],{}]', '{"$bytes":"AA=="}' }) do
      assert.is_nil(jsonable.exact((json.decode(text))), text)
    end
  end)

  it("keeps a map with the keys 1 to n through MessagePack, as a plain list for scripts #slow", function()
    local function stored(value)
      return select(2, assert(core.msgpack_decode(assert(core.msgpack_encode(value)))))
    end
    for _, count in ipairs { 1, 12, 300 } do
      local form, list = { ["$pairs"] = {} }, {}
      for i = 1, count do
        form["$pairs"][i], list[i] = { i, { -i } }, { -i }
      end
      local read_only = setmetatable({}, { __pairs = function() return pairs { a = 1 } end })
      assert.is_nil(jsonable.exact(jsonable.from_exact(form)))
      form["$pairs"][1][1] = { ["$integer"] = "1" }
      local value = stored(stored({ jsonable.from_exact(form), read_only }))[1]
      form["$pairs"][1][1] = 1
      assert.is_nil(getmetatable(value))
      assert.equal(json.encode(list), json.encode(value))
      assert.is_false(core.json_is_exact(value))
      assert.same(form, jsonable.exact(value))
      assert.is_nil(jsonable.exact(stored(list)))
    end
    for _, count in ipairs { 65535, 65536 } do
      local list = {}
      for i = 1, count do
        list[i] = i
      end
      assert.is_true(core.json_is_exact(stored(list)))
      local value = stored(core.keep_map(list))
      assert.same({ false, count, count }, { core.json_is_exact(value), #value, value[count] })
    end
  end)

  it("has the documented tags", function()
    assert.same({ { ["$bytes"] = "/wA=" }, { ["$integer"] = "9007199254740993" }, { ["$float"] = "9.0" }, { ["$float"] = "-inf" },
      { ["$pairs"] = { { 1, "a" }, { 5, "b" } } }, { ["$pairs"] = { { "$ref", 1 } } }, "plain" },
      jsonable.exact({ "\255\0", 9007199254740993, 9.0, -math.huge, { "a", [5] = "b" }, { ["$ref"] = 1 }, "plain" }))
  end)

  it("brings 1,000 drawn values back through JSON text, or the plain form does", function()
    for seed = 1, 1000 do
      math.randomseed(seed)
      local value = draw(1)
      local form = jsonable.exact(value)
      local back = json.decode(assert(json.encode(form or jsonable.value(value))))
      if form then
        back = jsonable.from_exact(back)
      end
      assert.equal(spelled(value), spelled(back), "seed " .. seed)
    end
  end)

  it("ends for a table that holds itself", function()
    local value = { 1.0 }
    value[2] = value
    assert.equal("table", jsonable.exact(value)[2]["$type"])
  end)

  it("ends for tables that all hold each other, like the plain form and a result in a simulation", function()
    local all = {}
    for i = 1, 30 do
      all[i] = { number = i + 0.0 }
    end
    for _, one in ipairs(all) do
      table.move(all, 1, #all, 1, one)
    end
    local plain = jsonable.value(all)
    assert.same({ 30, 1 }, { #plain, plain[1].number })
    assert.same({ ["$type"] = "table", text = "a table that holds itself" }, plain[1]["1"])
    assert.same({ ["$type"] = "table", text = "a table repeated too often" }, plain[30])
    assert.same(plain[30], jsonable.exact(all)[30])
    assert.equal("table", select(2, core.msgpack_decode(parcel.to_spec(all)))[30])
  end)

  it("has every copy of a small shared table that points at the root, like the plain form", function()
    local shop = { orders = {}, rate = 1.0 }
    local customer = { name = "ann", address = { city = "Oslo", shop = shop } }
    for i = 1, 6000 do
      shop.orders[i] = { customer = customer }
    end
    assert.equal("Oslo", jsonable.value(shop).orders[6000].customer.address.city)
    assert.equal("Oslo", jsonable.exact(shop).orders[6000].customer.address.city)
  end)

  it("has every copy of a shared table, like the plain form, also beside a cycle", function()
    local shared, rows = { list = {} }, {}
    for i = 1, 400 do
      shared.list[i], rows[i + 1] = i, { shared }
    end
    rows[1], rows[402] = rows, 1.0
    assert.same({ shared }, jsonable.value(rows)[401])
    assert.same({ shared }, jsonable.exact(rows)[401])
  end)

  it("is refused when it is malformed", function()
    for _, text in ipairs({ '{"$bytes":"*"}', '{"$bytes":1}', '{"$integer":"9223372036854775808"}', '{"$integer":"0x10"}', '{"$integer":1}',
      '{"$float":"x"}', '{"$float":"[]"}', '{"$pairs":[[1]]}', '{"$pairs":{"a":1}}', '{"$pairs":[[null,1]]}',
      '{"$pairs":[[{"$float":"nan"},1]]}', '[{"$other":1}]', '{"$bytes":"AA==","a":1}' }) do
      local value, err = jsonable.from_exact(json.decode(text))
      assert.same({ nil, "invalid" }, { value, err and err.code }, text)
    end
  end)
end)
