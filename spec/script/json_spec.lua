-- Tags: asan
local holt = require("holt")
local json = require("holt.json")
local nodes = require("holt.test")

local function round(value)
  return json.decode(assert(json.encode(value)))
end

describe("json loses no digit", function()
  for _, value in ipairs({
    0,
    -1,
    99999999999999,
    100000000000000,
    -100000000000000,
    999999999999999,
    1000000000000000,
    (1 << 53) + 1,
    -(1 << 53) - 1,
    math.maxinteger,
    math.mininteger,
  }) do
    it("of the integer " .. value, function()
      assert.equal(("%d"):format(value), json.encode(value))
      assert.equal(value, round(value))
      assert.equal("integer", math.type(round(value)))
    end)
  end

  for _, value in ipairs({ 0.1, 1 / 3, 9.0, -0.0, 1e15, 1e100, 2.0 ^ 53, 5e-324, 1.7976931348623157e308, 123456789.123456789 }) do
    it("of the float " .. ("%.17g"):format(value), function()
      local back = round(value)
      assert.equal(("%a"):format(value), ("%a"):format(back))
      assert.equal("float", math.type(back))
    end)
  end

  it("of a float that needs 17 digits", function()
    assert.equal("0.30000000000000004", json.encode(0.1 + 0.2))
  end)

  it("inside tables, next to ordinary values", function()
    local value = { id = math.maxinteger, list = { 1, 2.0, 0.1 + 0.2, "x" } }
    assert.same(value, round(value))
    assert.equal("float", math.type(round(value).list[2]))
  end)

  it("of a number that stands in foreign text", function()
    local value = json.decode('{"big":9007199254740993,"neg":-9223372036854775808,"f":1.0,"e":1e2,"text":"9007199254740993"}')
    assert.same({ big = 9007199254740993, neg = math.mininteger, f = 1.0, e = 100.0, text = "9007199254740993" }, value)
    assert.equal("integer", math.type(value.big))
    assert.equal("float", math.type(value.f))
  end)

  it("reads a whole number beyond 64 bits as the nearest float", function()
    assert.equal(18446744073709551616.0, json.decode("18446744073709551616"))
  end)
end)

describe("json keeps arrays arrays", function()
  it("[] stays [] and {} stays {}, at every place", function()
    for _, text in ipairs({ "[]", "{}", "[[],{}]", '{"a":[{}]}', '["[]"]', '{"[]":[]}' }) do
      assert.equal(text, json.encode(json.decode(text)))
    end
  end)

  it("reads [ ] with any space inside", function()
    assert.equal("[[]]", json.encode(json.decode("[ [ \n\t] ]")))
  end)

  it("writes an empty table as {} unless it is said to be an array", function()
    assert.equal("{}", json.encode({}))
    assert.equal("[]", json.encode(holt.array()))
    assert.equal('{"list":[]}', json.encode({ list = holt.array({}) }))
  end)

  it("writes a list that was read, and emptied since, as a list", function()
    local value = json.decode('{"jobs":[1]}')
    table.remove(value.jobs)
    assert.equal('{"jobs":[]}', json.encode(value))
  end)

  it("comes back from MessagePack as the JSON that it was, when asked to", function()
    local text = '{"items":[[],{}]}'
    local bytes = assert(holt.codec.msgpack.encode(json.keep_lists(json.decode(text))))
    local _, value = assert(holt.codec.msgpack.decode(bytes))
    assert.equal(text, json.encode(value))
    assert.equal(bytes, holt.codec.msgpack.encode(value))
    assert.equal(holt.codec.msgpack.encode({}), holt.codec.msgpack.encode(holt.array()))
  end)

  it("writes an array that was filled later as what it holds", function()
    local list = json.decode("[]")
    list[1] = "one"
    assert.equal('["one"]', json.encode(list))
  end)
end)

describe("json and null", function()
  it("reads null as holt.null, inside and alone", function()
    assert.equal(holt.null, json.decode("null"))
    local value = json.decode("[1,null,3]")
    assert.equal(3, #value)
    assert.equal(holt.null, value[2])
  end)

  it("writes holt.null and nil as null", function()
    assert.equal("null", json.encode(nil))
    assert.equal("[null]", json.encode({ holt.null }))
  end)

  it("keeps nil among the arguments of an event", function()
    local text = assert(json.encode_values(1, nil, "x", nil))
    assert.equal('[1,null,"x",null]', text)
    assert.same({ true, 1, nil, "x", nil, n = 5 }, table.pack(json.decode_values(text)))
  end)
end)

describe("json tables with numbers as keys", function()
  for text, value in pairs {
    ['{"9223372036854775807":1}'] = { [math.maxinteger] = 1 },
    ['{"-9223372036854775808":1}'] = { [math.mininteger] = 1 },
    ['{"123456789012345678":1}'] = { [123456789012345678] = 1 },
  } do
    it("keep every digit: " .. text, function()
      assert.equal(text, json.encode(value))
    end)
  end

  it("keep a place that lies far behind the others", function()
    assert.same({ ["1"] = "a", ["1099511627776"] = "b" }, round { "a", [1 << 40] = "b" })
  end)
end)

describe("json that is too much is refused at once: #slow", function()
  it("a table that holds another one twice, and so on", function()
    local value = {}
    for _ = 1, 90 do
      value = { value, value }
    end
    local _, err = json.encode(value)
    assert.matches("^json: field '.+': the text would be larger than 160 MiB; write it in pieces$", err.message)
  end)

  it("one string after the other", function()
    local long, list = ("x"):rep(1 << 20), {}
    for i = 1, 161 do
      list[i] = long
    end
    assert.matches("larger than 160 MiB", select(2, json.encode(list)).message)
  end)
end)

describe("json under a locale with a decimal comma", function()
  it("has a point, and loses nothing", function()
    local folder = nodes.folder()
    nodes.write("comma", 'comment_char %\nescape_char /\nLC_CTYPE\nEND LC_CTYPE\nLC_NUMERIC\ndecimal_point ","\n'
      .. 'thousands_sep "."\ngrouping 3;3\nEND LC_NUMERIC\n')
    os.execute(("cd %s && localedef -c -i ./comma -f ANSI_X3.4-1968 --no-archive ./xx 2>/dev/null"):format(folder))
    local program = nodes.holt({ env = { LOCPATH = folder }, "run", nodes.write("numbers.lua", [[
      local json = require("holt").json
      if os.setlocale("xx", "numeric") then
        assert(tostring(1.5) == "1,5")
        local text = "[3,2.25,9.0,-1e+100,0.30000000000000004,1234567890123456789]"
        print(json.encode(json.decode(text)) == text, json.encode { 1.5 }, tostring(0.5))
      else
        print("no locale")
      end]]) })
    program:wait()
    if program:output() == "no locale" then
      return pending("localedef is missing")
    end
    assert.equal("true\t[1.5]\t0,5", program:output())
  end)
end)

describe("json from an editor", function()
  it("is told where it is wrong", function()
    assert.equal("json: Expected value but found invalid token at character 2", select(2, json.decode("[x]")).message)
  end)

  it("may begin with a byte-order mark, and is refused in another encoding", function()
    assert.same({ 1 }, json.decode("\xEF\xBB\xBF[1]\r\n"))
    for _, mark in ipairs({ "", "\xFF\xFE" }) do
      assert.matches("not UTF%-8 text.*iconv", select(2, json.decode(mark .. "[\0001\0]\0")).message)
    end
  end)
end)

describe("json strings", function()
  it("have a slash as it is", function()
    assert.equal([["https://holt/a\\/b"]], json.encode("https://holt/a\\/b"))
    assert.equal([[{"a/b":"\u0000/"}]], json.encode({ ["a/b"] = "\0/" }))
  end)

  local traps = { "\\\0n1", "é\u{1F9A6}", '"\\/\b\f\n\r\t' }
  for _, value in ipairs({ "", "\0", "a\0b", "\0n5", "\0a", "\0s", 'x"\0n5', "\\u0000n5", '\\"\\u0000s', table.unpack(traps) }) do
    it(("come back as they were: %q"):format(value), function()
      assert.equal(value, round(value))
      assert.same({ value, { k = value }, 0.1 + 0.2 }, round({ value, { k = value }, 0.1 + 0.2 }))
    end)
  end

  it("may hold a NUL in a key", function()
    assert.same({ ["\0n1"] = 1, ["\0s"] = {} }, round({ ["\0n1"] = 1, ["\0s"] = {} }))
  end)
end)

describe("json raises nothing but says what has no form:", function()
  local loop = {}
  loop.self = loop
  for what, case in pairs({
    NaN = { 0 / 0, "json: JSON has no form for NaN; send holt.null or a string" },
    infinity = { { x = -1 / 0 }, "json: field 'x': JSON has no form for infinity; send holt.null or a string" },
    ["a function"] = { { a = { b = print } }, "json: field 'a.b': JSON has no form for a function" },
    ["a userdata"] = { { io.stdout }, "json: field '[1]': JSON has no form for a userdata" },
    ["a cycle"] = { loop, "json: field 'self': this table contains itself; JSON has no form for a cycle" },
    ["a boolean key"] = { { [true] = 1 }, "json: field '[boolean]': a JSON key must be a string or a whole number" },
    ["a key with a fraction"] = { { [1.5] = 1 }, "json: field '[number]': a JSON key must be a string or a whole number" },
  }) do
    it(what, function()
      local text, err = json.encode(case[1])
      assert.is_nil(text)
      assert.equal("codec", err.code)
      assert.equal(case[2], err.message)
    end)
  end

  it("which of an event's arguments", function()
    local _, err = json.encode_values(1, { x = print })
    assert.equal("json: argument 2, field 'x': JSON has no form for a function", err.message)
  end)

  for _, text in ipairs({ "", "{", "[1,2", "01", "tru", "nan", "Infinity", "1e400", '"\\x"', '{"a" 1}', "[1,]", "1 2" }) do
    it("the text " .. text, function()
      local value, err = json.decode(text)
      assert.is_nil(value)
      assert.equal("codec", err.code)
      assert.matches("^json: ", err.message)
    end)
  end

  it("a text that goes on after a zero byte, or has a list or a number as a key", function()
    for _, text in ipairs({ '{"paid":1}\0{"paid":2}', "{[]:1}", "{1.0 :2}", "{12345678901234567:1}" }) do
      assert.equal("codec", select(2, json.decode(text)).code)
    end
    assert.same({ 1 }, json.decode("[1]\0\0"))
  end)

  it("text that is nested too deeply", function()
    local _, err = json.decode(("["):rep(200) .. ("]"):rep(200))
    assert.equal("codec", err.code)
  end)

  it("a table that is nested too deeply", function()
    local deep = {}
    for _ = 1, 150 do
      deep = { deep }
    end
    local _, err = json.encode(deep)
    assert.matches("nested more than 100 deep", err.message)
  end)
end)

it("json writes a table with gaps so that nothing of it is lost", function()
  assert.equal('[1,null,3]', json.encode({ 1, nil, 3 }))
  assert.same({ ["1"] = "a", x = true }, round({ "a", x = true }))
  assert.same({ ["1000000"] = "far" }, round({ [1000000] = "far" }))
end)

describe("a table with a number and its text as keys", function()
  it("has the number's value in JSON, and the name once", function()
    for _, number in ipairs({ 0, 1, -7, 4711, math.maxinteger, math.mininteger }) do
      local both = { [number] = "number", [tostring(number)] = "text" }
      assert.equal(('[{"%d":"number"}]'):format(number), json.encode({ both }))
      assert.same({ [tostring(number)] = "number" }, require("holt.util.jsonable").value(both))
    end
  end)

  it("keeps every other spelling of the number", function()
    for _, text in ipairs({ "07", "7.0", "+7", " 7", "7 ", "7\0", "-0", "-", "", "0x7", "9223372036854775808" }) do
      assert.equal("text", round({ [0] = 0, [7] = 7, [math.maxinteger] = 1, [text] = "text" })[text])
    end
  end)

  it("gets a warning for each line of map:update at a client", function()
    local script = nodes.write("cart.lua", [[node = require("holt").node { cluster = { members = 1 } }
      function fill(carts, cart)
        assert(carts:update("a", function() return cart end))
        assert(carts:update("b", function() return cart end))
      end]])
    nodes.sim("carts", { script = script, nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("c1", "fill(node:map('carts', { codec = 'json' }), { [21] = 2, ['21'] = 1 })")
      assert.same({ "3", "4" }, require("holt.util.lists").matches(s:output("c1"), "cart.lua:(%d+): a table has a number"))
    end)
  end)

  it("gets one warning for each line, also in a simulation", function()
    local script = nodes.write("cart.lua", [[local json = require("holt.json")
      for id = 21, 23 do text = json.encode({ [id] = 2, [tostring(id)] = 1 }) end
      json.encode_values({ [5] = 2, ["5"] = 1 })
      proxied = json.encode(setmetatable({}, { __pairs = function() return pairs({ a = 1 }) end }))
      node = require("holt").node {}]])
    nodes.sim("a cart", { script = script, nodes = 1, seeds = 1 }, function(s)
      assert.equal('{"23":2}', s:eval("n1", "text"))
      assert.equal('{"a":1}', s:eval("n1", "proxied"))
      assert.same({ "2", "3" }, require("holt.util.lists").matches(s:output("n1"), "cart.lua:(%d+): a table has a number and its text"))
    end)
  end)

  it("has the number's value in the export of a journal", function()
    local data = "--data=" .. nodes.folder() .. "/data"
    local script = nodes.write("write.lua", [[local node = require("holt").node {}
      assert(node:journal("j", { codec = "msgpack" }):emit("Cart", { [7] = 2, ["7"] = 1 }))
      node:close()]])
    assert.equal(0, nodes.holt("run", script, "--name=a", data):wait())
    local export = nodes.holt("journal", "export", "--name=j", data)
    assert.equal(0, export:wait(), export:output())
    assert.matches('{"7":2}', export:output("stdout"), 1, true)
    assert.matches("a number and its text", export:output("stderr"))
  end)
end)
