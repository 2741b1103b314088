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
  it("is refused, also if the values are equal", function()
    for _, number in ipairs({ 0, 1, -7, 4711, math.maxinteger, math.mininteger }) do
      for _, encode in ipairs({ json.encode, json.encode_values }) do
        local text, err = encode({ cart = { [number] = 1, [tostring(number)] = 1 } })
        assert.same({ nil, "codec" }, { text, err.code })
        assert.matches(("field 'cart': the key %d occurs as a number and as a string"):format(number), err.message, 1, true)
        assert.matches("tostring(key)", err.message, 1, true)
      end
    end
  end)

  it("is shown with the number's value", function()
    assert.same({ ["7"] = "number" }, require("holt.util.jsonable").value({ [7] = "number", ["7"] = "text" }))
  end)

  it("keeps every other spelling of the number", function()
    for _, text in ipairs({ "07", "7.0", "+7", " 7", "7 ", "7\0", "-0", "-", "", "0x7", "9223372036854775808" }) do
      assert.equal("text", round({ [0] = 0, [7] = 7, [math.maxinteger] = 1, [text] = "text" })[text])
    end
  end)

  it("is refused in a simulation, whose encoder follows a proxy too", function()
    local script = nodes.write("cart.lua", [[local json = require("holt.json")
      code = select(2, json.encode({ [21] = 2, ["21"] = 1 })).code
      proxied = json.encode(setmetatable({}, { __pairs = function() return pairs({ a = 1 }) end }))
      node = require("holt").node {}]])
    nodes.sim("a cart", { script = script, nodes = 1, seeds = 1 }, function(s)
      assert.equal("codec", s:eval("n1", "code"))
      assert.equal('{"a":1}', s:eval("n1", "proxied"))
    end)
  end)

  it("fails the export of a journal, which still has the other entries", function()
    local data = "--data=" .. nodes.folder() .. "/data"
    local script = nodes.write("write.lua", [[local node = require("holt").node {}
      assert(node:journal("j", { codec = "msgpack" }):emit("Cart", { [7] = 2, ["7"] = 1 }))
      assert(node:journal("j", { codec = "msgpack" }):emit("Cart", { [4711] = 2 }))
      node:close()]])
    assert.equal(0, nodes.holt("run", script, "--name=a", data):wait())
    local export = nodes.holt("journal", "export", "--name=j", data)
    assert.equal(1, export:wait(), export:output())
    assert.equal('{"name":"Cart","payload":{"4711":2}}', export:output("stdout"))
    assert.matches("the key 7 occurs as a number and as a string", export:output("stderr"))
  end)
end)

describe("integer keys with the codec json", function()
  local SCRIPT = [[holt = require("holt")
    node = holt.node { cluster = { members = 1 } }
    function codes(value)
      local map, record = node:map("carts", { codec = "json" }), node:record("all", { codec = "json" })
      local by_field = node:record("some", { codecs = { cart = "json" } })
      local writes = {
        function() return map:set("a", value) end,
        function() return map:update("a", function() return value end) end,
        function() return node:txn(function(t) return t:set(map, "a", value) end) end,
        function() return record:set("cart", value) end,
        function() return by_field:set("cart", value) end,
      }
      if offline then
        writes[#writes + 1] = function() return offline:set("a", value) end
      end
      local found = {}
      for _, write in ipairs(writes) do
        local has_returned, first, second = pcall(write)
        local err = not has_returned and first or first == nil and second
        found[err and err.code or "ok"] = true
      end
      return found
    end]]

  it("are refused by maps and records unless they are 1 to n, and taken by queues", function()
    nodes.sim("carts", { script = nodes.write("carts.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("c1", "offline = node:map('local', { codec = 'json', offline = true })")
      for _, name in ipairs({ "n1", "c1" }) do
        for _, value in ipairs({ "{ [4711] = 1 }", "{ [3] = 1 }", "{ [0] = 1, 2 }", "{ 1, n = 1 }", "{ a = { { 1, nil, 3 } } }" }) do
          assert.same({ codec = true }, s:eval(name, ("codes(%s)"):format(value)), value)
          assert.truthy(s:eval(name, ("node:queue('q', { codec = 'json' }):push(%s)"):format(value)))
        end
        assert.same({ ok = true }, s:eval(name, "codes({ ['4711'] = { 1, holt.null, 3 }, none = {} })"))
        assert.matches("carts.lua:%d+: the value was not sent: .*the key 4711 .*tostring%(key%).*holt%.null", s:output(name))
      end
    end)
  end)
end)

describe("a whole number beyond 64 bits", function()
  local WIDE = { "89014103211118510721", "9223372036854775809", "-9223372036854775809", "89014103211118510721.00", ("7"):rep(400) }

  it("is refused if it would be rounded, and kept as a string with wide", function()
    for _, digits in ipairs(WIDE) do
      local text = ('{"unread":[%s],"n":9223372036854775807}'):format(digits)
      local value, err = json.decode(text)
      assert.same({ nil, "codec" }, { value, err.code })
      assert.matches(digits:sub(1, 40), err.message, 1, true)
      assert.matches('wide = "text"', err.message, 1, true)
      assert.same({ unread = { digits }, n = math.maxinteger }, json.decode(text, { wide = "text" }))
    end
    assert.same({ "18446744073709551616", 1e30 }, json.decode("[18446744073709551616,1e30]", { wide = "text" }))
    assert.equal(89014103211118510721.0, json.decode(WIDE[1], { wide = "float" }))
  end)

  it("passes as the digits that JavaScript writes for a float, and within a string", function()
    assert.same({ 1.2345678901234568e20, WIDE[1] }, json.decode(('[123456789012345680000,"%s"]'):format(WIDE[1])))
  end)

  it("does not become valid JSON by wide", function()
    for _, text in ipairs({ "{" .. WIDE[1] .. ":1}", "0" .. WIDE[1] }) do
      assert.is_nil((json.decode(text, { wide = "text" })))
    end
  end)

  it("has an option that is checked, beside the second result of gsub", function()
    assert.same({ 1 }, json.decode(("[x]"):gsub("x", "1")))
    assert.error_matches(function() json.decode("1", { wide = "string" }) end, "wide")
  end)

  it("is rounded in what is stored or sent as an event, so that no reader stalls", function()
    local bytes = ("[%s]"):format(WIDE[1])
    local codecs = require("holt.objects.codecs")
    assert.same({ true, 89014103211118510721.0 }, { require("holt.codec").json.decode(bytes) })
    for _, resolve in ipairs({ codecs.resolve, codecs.resolve_for_state }) do
      assert.same({ true, { 89014103211118510721.0 } }, { resolve("spec", "codec", "json", {}, 1).core.decode(bytes) })
    end
  end)
end)
