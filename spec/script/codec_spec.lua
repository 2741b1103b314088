-- Tags: asan
local codec = require("holt.codec")
local core = require("holt.core")
local holt = require("holt")
local seeds = require("spec.helper.seeds")

local encode, decode = codec.msgpack.encode, codec.msgpack.decode

local function bytes(hex)
  return (hex:gsub("%s+", ""):gsub("..", function(pair)
    return string.char(tonumber(pair, 16))
  end))
end

local function hex(text)
  return (text:gsub(".", function(c)
    return ("%02x"):format(c:byte())
  end))
end

-- For long loops, in which an assertion of busted would take most of the time.
local function assert_bytes(expected, found)
  if expected ~= found then
    assert.equal(hex(expected), hex(found))
  end
end

-- A seeded source of values of every kind a message may hold.
local function generator(seed)
  local state = seed
  local function next_below(n)
    state = (state * 6364136223846793005 + 1442695040888963407) & math.maxinteger
    return (state >> 24) % n
  end
  local function text()
    local list = {}
    for i = 1, next_below(next_below(8) == 0 and 300 or 12) do
      list[i] = string.char(next_below(256))
    end
    return table.concat(list)
  end
  local function integer()
    local magnitude = next_below(64)
    local value = next_below(math.maxinteger) & ((1 << magnitude) - 1)
    return next_below(2) == 0 and value or ~value
  end
  local function float()
    local kind = next_below(5)
    if kind == 0 then
      return integer() + 0.0
    elseif kind == 1 then
      return next_below(1000) / 8
    elseif kind == 2 then
      return ({ 1 / 0, -1 / 0, -0.0, 5e-324, 1.7976931348623157e308 })[next_below(5) + 1]
    end
    return (next_below(1 << 53) / (1 << 20)) * (next_below(2) == 0 and 1 or -1e-9)
  end
  local value
  local function scalar()
    local kind = next_below(5)
    if kind == 0 then
      return next_below(2) == 0
    elseif kind == 1 then
      return integer()
    elseif kind == 2 then
      return float()
    elseif kind == 3 then
      return codec.null
    end
    return text()
  end
  local function key()
    local kind = next_below(8)
    if kind == 0 then
      return integer()
    elseif kind == 1 then
      return next_below(2) == 0
    elseif kind == 2 then
      return next_below(100) + 0.5
    end
    return text()
  end
  function value(depth)
    local kind = next_below(10)
    if depth > 4 or kind < 6 then
      return scalar()
    end
    local result = {}
    for i = 1, next_below(8) do
      result[kind < 8 and i or key()] = value(depth + 1)
    end
    return result
  end
  return value, next_below
end

-- Equal, and of the same kind: 9 is not 9.0, and -0.0 is not 0.0.
local function same(a, b)
  if type(a) ~= "table" or type(b) ~= "table" then
    if a ~= a then
      return b ~= b
    end
    return math.type(a) == math.type(b)
      and a == b
      and (math.type(a) ~= "float" or ("%a"):format(a) == ("%a"):format(b))
  end
  for k, v in pairs(a) do
    if not same(v, b[k]) then
      return false
    end
  end
  for k in pairs(b) do
    if a[k] == nil then
      return false
    end
  end
  return true
end

describe("msgpack", function()
  for _, case in ipairs({
    { "c0", nil },
    { "c2", false },
    { "c3", true },
    { "00", 0 },
    { "7f", 127 },
    { "cc80", 128 },
    { "cd0100", 256 },
    { "ce00010000", 65536 },
    { "cf0000000100000000", 1 << 32 },
    { "ff", -1 },
    { "e0", -32 },
    { "d0df", -33 },
    { "d1ff7f", -129 },
    { "d38000000000000000", math.mininteger },
    { "ca3f000000", 0.5 },
    { "ca41100000", 9.0 },
    { "cb3fb999999999999a", 0.1 },
    { "ca7f800000", 1 / 0 },
    { "ca7fc00000", 0 / 0 },
    { "ca80000000", -0.0 },
    { "a0", "" },
    { "a3c3a9 21", "é!" },
    { "c402 ff00", "\xff\0" },
    { "90", {} },
    { "93010203", { 1, 2, 3 } },
    { "82a161 01 a162 02", { b = 2, a = 1 } },
    { "83 01a1 61 03 a163 a16b c3", { [1] = "a", [3] = "c", k = true } },
  }) do
    it("writes " .. tostring(case[2]) .. " as " .. case[1] .. " and reads it back", function()
      local want = case[1]:gsub(" ", "")
      assert.equal(want, hex(assert(encode(case[2]))))
      local ok, value = decode(bytes(want))
      assert.is_true(ok)
      assert.is_true(same(case[2], value))
    end)
  end

  for text, value in pairs({
    ["cc ff"] = 255,
    ["cd ffff"] = 65535,
    ["ce ffffffff"] = (1 << 32) - 1,
    ["cf 7fffffffffffffff"] = math.maxinteger,
    ["d0 7f"] = 127,
    ["d1 8000"] = -32768,
    ["d2 fffffffe"] = -2,
    ["d3 0000000000000102"] = 258,
    ["cb 3fe0000000000000"] = 0.5,
    ["d9 01 61"] = "a",
    ["da 0001 61"] = "a",
    ["db 00000001 61"] = "a",
    ["c4 00"] = "",
    ["c5 0001 ff"] = "\xff",
    ["c6 00000001 ff"] = "\xff",
    ["dc 0001 07"] = { 7 },
    ["dd 00000001 07"] = { 7 },
    ["de 0001 d90161 07"] = { a = 7 },
    ["df 00000001 c2 07"] = { [false] = 7 },
  }) do
    it("reads the long form " .. text .. ", and refuses each part of it", function()
      local message = bytes(text)
      assert.same({ true, value }, { decode(message) })
      for length = 1, #message - 1 do
        assert.equal("codec", select(2, decode(message:sub(1, length))).code)
      end
    end)
  end

  it("keeps nil among the values, wherever it stands, and none at all", function()
    assert.same({ true, 1, nil, "x", nil, n = 5 }, table.pack(decode(encode(1, nil, "x", nil))))
    assert.same({ true, n = 1 }, table.pack(decode(encode())))
    assert.equal("", encode())
  end)

  it("gives holt.null back inside tables, where nil cannot be", function()
    local _, value = decode(encode({ a = codec.null, b = { codec.null, 2 } }))
    assert.equal(codec.null, value.a)
    assert.equal(codec.null, value.b[1])
    assert.equal(2, #value.b)
  end)

  it("writes equal tables as equal bytes, however they were built", function()
    local seed = tonumber(os.getenv("HOLT_SEED")) or 1
    for round = seed, seed + 50 do
      local _, below = generator(round)
      local keys = {}
      for i = 1, 40 do
        keys[i] = i % 3 == 0 and i * 1000 or ("k" .. below(1000))
      end
      local forward, backward = {}, {}
      for i = 1, #keys do
        forward[keys[i]] = tostring(keys[i])
        backward[keys[#keys + 1 - i]] = tostring(keys[#keys + 1 - i])
      end
      for i = 1, 20 do
        backward["gone" .. i] = i
      end
      for i = 1, 20 do
        backward["gone" .. i] = nil
      end
      assert.equal(encode(forward), encode(backward), "HOLT_SEED=" .. round)
    end
  end)

  for count, header in pairs({
    [0] = "90",
    [1] = "81",
    [15] = "8f",
    [16] = "de0010",
    [17] = "de0011",
    [33] = "de0021",
    [65535] = "deffff",
    [65536] = "df00010000",
  }) do
    it(("writes a map of %d entries under the header %s%s"):format(count, header, count > 100 and " #slow" or ""), function()
      local map = {}
      for i = 1, count do
        map["key" .. i] = i % 2 == 0
      end
      local text = assert(encode(map, "behind"))
      assert.equal(header, hex(text:sub(1, #header // 2)))
      local ok, back, behind = decode(text)
      assert.is_true(ok)
      assert.is_true(same(map, back))
      assert.equal("behind", behind)
      local last = ""
      for key in text:gmatch("key%d+") do
        local is_in_order = #last < #key or (#last == #key and last < key) -- the length stands in the first byte
        if not is_in_order then
          error(("%s stands before %s"):format(last, key))
        end
        last = key
      end
    end)
  end

  -- What a table's bytes must be, put together from the bytes of its keys and values, without the encoder's own
  -- idea of order.
  local function by_hand(value)
    if type(value) ~= "table" then
      return (assert(encode(value)))
    end
    local length, count, is_list = rawlen(value), 0, true
    for key in next, value do
      count = count + 1
      is_list = is_list and math.type(key) == "integer" and key >= 1 and key <= length
    end
    assert(count < 16 or not is_list, "the header of long lists is not made here")
    local parts, items = {}, {}
    if is_list and count == length then
      for i = 1, length do
        parts[i] = by_hand(value[i])
      end
      return string.char(0x90 + length) .. table.concat(parts)
    end
    for key, item in next, value do
      parts[#parts + 1] = encode(key)
      items[parts[#parts]] = by_hand(item)
    end
    table.sort(parts)
    for i, part in ipairs(parts) do
      parts[i] = part .. items[part]
    end
    return (count < 16 and string.char(0x80 + count) or string.pack(">B I2", 0xde, count)) .. table.concat(parts)
  end

  local KEYS = { "id", "name", "value", "ok", "tags", "i", "ie", "d", "id2", "nd", "", "\xff", "\xc3\xa4", ("k"):rep(31), ("k"):rep(32),
    ("k"):rep(33), 1, 2, 3, 4, -1, 1.5, 300, true, false, "j1", "j2", "j3", "j4", "j5", "j6", "j7" }

  -- Shapes are remembered by their first key; these share first keys, come again, and differ in one place.
  it("writes a table of a shape it has seen, or nearly that shape, as if it were the first #slow", function()
    for seed = seeds.first, seeds.first + seeds.count(4) - 1 do
      local _, below = generator(seed)
      local made = {}
      local function make(depth)
        local t = {}
        local kind = below(10)
        if kind < 3 then
          for i = 1, below(9) do
            t[i] = depth < 3 and below(4) == 0 and make(depth + 1) or i * 1.5
          end
          if kind == 0 then
            t.x = 1 -- what began as a list is a map
          end
        elseif kind < 5 and #made > 0 then -- an old one with a key more, less, or of another type of value
          for key, value in next, made[below(#made) + 1] do
            t[key] = type(value) == "table" and next(value) == nil and {} or value
          end
          t[KEYS[below(#KEYS) + 1]] = below(2) == 0 and below(70000) or nil
          t.name = below(2) == 0 and "a name" or { id = below(3) }
        else
          for _ = 1, below(kind == 9 and 30 or 8) do
            t[KEYS[below(#KEYS) + 1]] = depth < 3 and below(5) == 0 and make(depth + 1) or below(300) - 150
          end
        end
        for _ = 1, below(3) do
          t[KEYS[below(#KEYS) + 1]] = nil -- leaves a dead key behind
        end
        if below(5) == 0 then
          setmetatable(t, { __index = error, __pairs = next(t) ~= nil and error or nil, __len = error })
        end
        return t
      end
      for round = 1, 1500 do
        local t = make(0)
        if #made < 40 then
          made[#made + 1] = t
        end
        assert(encode(t) == by_hand(t), ("HOLT_SEED=%d: round %d: other bytes than by hand"):format(seed, round))
        assert(encode(t, t) == by_hand(t):rep(2), ("HOLT_SEED=%d: round %d: other bytes at once after"):format(seed, round))
        if round % 100 == 0 then
          collectgarbage()
        end
      end
    end
  end)

  it("keeps the order of a table within a table of the same first key apart", function()
    local inner = { id = 1, b = 2, a = 3 }
    local outer = { id = inner, z = 1, c = inner, y = { id = { id = { id = 2, x = inner } } } }
    for _ = 1, 3 do
      assert.equal(hex(by_hand(outer)), hex(encode(outer)))
      assert.equal(hex(by_hand(inner)), hex(encode(inner)))
    end
  end)

  -- Some of these first keys share a place among the remembered shapes with "id": the inner tables want it while the
  -- outer one is being written, and agree with it from the second key on.
  it("keeps a shape while a table of it is being written", function()
    for a = 97, 122 do
      for b = 97, 122 do
        local first = "z" .. string.char(a, b)
        local inner = { [first] = 1, kkk = 2, lll = 3 }
        local outer = { id = inner, kkk = { inner, inner, inner }, lll = inner }
        for _ = 1, 2 do
          assert_bytes(by_hand(outer), encode(outer))
        end
      end
    end
  end)

  it("knows no key again whose string was collected meanwhile #slow", function()
    for round = 1, 300 do
      local t = {}
      for i = 1, 4 do
        t["key" .. (round * 7 + i * i) % 400] = i
      end
      assert_bytes(by_hand(t), encode(t))
      assert_bytes(by_hand(t), encode(t))
      collectgarbage() -- what is not held any more gives its address to another
    end
  end)

  it("reads strings as they are, however alike and however often they come", function()
    local alike = { "" }
    for length = 1, 18 do
      for _, pattern in ipairs { "a", "b", "\0", "ab", "aab", "\0a" } do
        alike[#alike + 1] = pattern:rep(length):sub(1, length)
        alike[#alike + 1] = ("a"):rep(length - 1) .. pattern:sub(-1)
        alike[#alike + 1] = pattern:sub(-1) .. ("a"):rep(length - 1)
      end
    end
    for step = 1, 7 do -- each several times in a row, and in other orders
      for at = 1, #alike * step, step do
        local text = alike[at % #alike + 1]
        local message = encode(text, { [text .. "k"] = text, text })
        for _ = 1, 3 do
          local ok, back, map = decode(message)
          assert.is_true(ok)
          assert_bytes(text, back)
          assert_bytes(text, map[text .. "k"])
          assert_bytes(text, map[1])
        end
      end
      collectgarbage()
    end
  end)

  it("walks a list with tables and a map that begins as a list once for each level", function()
    local deep = { "end", x = true }
    for _ = 1, 90 do
      deep = { deep, x = true } -- were each level walked twice, this would never end
    end
    local back, levels = select(2, decode(assert(encode(deep)))), 0
    while type(back[1]) == "table" do
      back, levels = back[1], levels + 1
    end
    assert.same({ "end", x = true }, back)
    assert.equal(90, levels)
  end)

  it("gives random values back as they were #slow", function()
    local first = tonumber(os.getenv("HOLT_SEED")) or 1
    for seed = first, first + 2000 do
      local value = generator(seed)(0)
      local text, err = encode(value)
      assert(text, ("HOLT_SEED=%d: %s"):format(seed, tostring(err)))
      local ok, back = decode(text)
      assert(ok, ("HOLT_SEED=%d: %s"):format(seed, tostring(back)))
      if value == codec.null then
        value = nil
      end
      assert(same(value, back), ("HOLT_SEED=%d: another value came back"):format(seed))
      assert(encode(back) == text, ("HOLT_SEED=%d: encoded again, the bytes differ"):format(seed))
    end
  end)

  it("raises nothing and pushes nothing for any cut or damaged message", function()
    local text = encode({ a = { 1, 2.5, "three", { x = true } }, list = { { {} } } }, "tail", -70000)
    for length = 1, #text - 1 do
      local results = table.pack(decode(text:sub(1, length)))
      assert.is_true(results[1] == true or (results.n == 2 and results[2].code == "codec"))
    end
    local seed = tonumber(os.getenv("HOLT_SEED")) or 1
    local _, below = generator(seed)
    for _ = 1, 3000 do
      local at = below(#text) + 1
      local damaged = text:sub(1, at - 1) .. string.char(below(256)) .. text:sub(at + 1)
      local results = table.pack(decode(damaged))
      assert(results[1] == true or results[2].code == "codec", "HOLT_SEED=" .. seed)
    end
  end)

  for what, case in pairs({
    ["a function"] = { { print }, "argument 1: a function cannot be sent; send a table, string or number that describes it" },
    ["a function deep inside"] = {
      { 1, { x = { y = { true, print } } } },
      "argument 2, field 'x.y[2]': a function cannot be sent; send a table, string or number that describes it",
    },
    ["a task"] = {
      { coroutine.create(print) },
      "argument 1: a thread cannot be sent; send a table, string or number that describes it",
    },
    ["a table as key"] = { { { [{}] = 1 } }, "argument 1, field '[table]': a table cannot be a key; use a string or a number" },
  }) do
    it("refuses " .. what .. " and names the place", function()
      local text, err = encode(table.unpack(case[1]))
      assert.is_nil(text)
      assert.equal("codec", err.code)
      assert.equal(case[2], err.message)
    end)
  end

  it("refuses a table that contains itself", function()
    local loop = { inner = {} }
    loop.inner.back = loop
    local _, err = encode(loop)
    assert.equal("argument 1, field 'inner.back': this table contains itself; break the cycle before sending it", err.message)
  end)

  it("refuses a table that holds another one twice, and so on #slow", function()
    local value = {}
    for _ = 1, 90 do
      value = { value, value }
    end
    assert.equal("too_large", select(2, encode(value)).code)
  end)

  it("sends a table twice when it is there twice", function()
    local shared = { 1 }
    local _, value = decode(encode({ shared, shared }))
    assert.same({ { 1 }, { 1 } }, value)
  end)

  it("bounds the depth on both sides", function()
    local deep = {}
    for _ = 1, 99 do
      deep = { deep }
    end
    local text = assert(encode(deep))
    assert.is_true((decode(text)))
    assert.matches("nested more than 100 deep", select(2, encode({ deep })).message)
    assert.matches("nested more than 100 deep", select(2, decode(("\x91"):rep(101) .. "\x01")).message)
  end)

  it("builds no table for a count that the message cannot hold", function()
    local before = collectgarbage("count")
    for _, text in ipairs({ "dd ffffffff", "df ffffffff", "dc ffff 01", "de ffff", "dd 00ffffff c0" }) do
      local ok, err = decode(bytes(text))
      assert.is_nil(ok)
      assert.equal("codec", err.code)
    end
    assert.is_true(collectgarbage("count") - before < 1000)
  end)

  for what, text in pairs({
    ["an extension type"] = "d4 05 00",
    ["a timestamp"] = "d6 ff 00000000",
    ["the byte that is never used"] = "c1",
    ["a number beyond 64 bits with sign"] = "cf ffffffffffffffff",
    ["nil as a key"] = "81 c0 01",
    ["NaN as a key"] = "81 ca7fc00000 01",
    ["a table as a key"] = "81 90 01",
    ["more than 200 values"] = ("01"):rep(201),
  }) do
    it("refuses to read " .. what, function()
      local ok, err = decode(bytes(text))
      assert.is_nil(ok)
      assert.equal("codec", err.code)
      assert.matches("^msgpack: ", err.message)
    end)
  end

  it("refuses more than 200 values in one message", function()
    local _, err = encode(table.unpack({}, 1, 201))
    assert.matches("201 values in one message, and 200 are allowed", err.message)
  end)
end)

describe("raw", function()
  it("takes one string and gives it back untouched", function()
    assert.equal("\0\xff", codec.raw.encode("\0\xff"))
    assert.same({ true, "\0\xff" }, { codec.raw.decode("\0\xff") })
    local _, err = codec.raw.encode("a", "b")
    assert.equal("codec", err.code)
  end)
end)

describe("the settings codec, codecs and subjects", function()
  local function plan(settings)
    return codec.plan(settings)
  end

  it("choose msgpack when nothing is said", function()
    assert.equal(1, plan({}).default)
  end)

  it("take a name, or functions of one's own under id 16", function()
    assert.equal(0, plan({ codec = "raw" }).default)
    local own = plan({ codec = { encode = tostring, decode = tonumber } })
    assert.equal(16, own.default)
    assert.equal("12", own.customs[16].encode(12))
  end)

  it("let the pattern that says most decide", function()
    local own = plan({ subjects = { [">"] = "json", ["a.*"] = "raw", ["a.b"] = "msgpack" } })
    assert.same({ { "a.b", 1 }, { "a.*", 0 }, { ">", 2 } }, own.subjects)
  end)

  it("refuse an unknown name with the nearest", function()
    local ok, message = pcall(plan, { codec = "msgpak" })
    assert.is_false(ok)
    assert.matches("'msgpak', which is not known, did you mean 'msgpack'?", message, 1, true)
  end)

  it("refuse two codecs of one id", function()
    local own = { encode = tostring, decode = tonumber }
    local ok, message = pcall(plan, { codecs = { one = own, two = own } })
    assert.is_false(ok)
    assert.matches("two codecs have the id 16", message)
  end)

  it("turn what a codec of one's own raises, or a wrong result, into an error table", function()
    local own = plan({
      codec = {
        encode = function(what)
          if what == "raise" then
            error("no form", 0)
          end
          return 7
        end,
        decode = function()
          error("unreadable", 0)
        end,
      },
    }).customs[16]
    local _, err = own.encode("raise")
    assert.matches("no form", err.message)
    _, err = own.encode("other")
    assert.matches("encode gave a number, not a string", err.message)
    _, err = own.decode("x")
    assert.equal("codec", err.code)
  end)
end)

it("holt.null is one value, the same in every codec", function()
  assert.equal(holt.null, core.null)
  assert.equal(holt.null, holt.json.decode("null"))
end)
