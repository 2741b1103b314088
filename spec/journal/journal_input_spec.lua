-- What people give to `holt journal`: lines, arrays, what editors and spreadsheets of other systems make of them.
-- Tags: sample=2
local cli = require("spec.helper.journal_cli")
local errors = require("holt.errors")
local input = require("holt.cli.journal.input")
local lines = require("holt.cli.journal.lines")
local nodes = require("holt.test")
local sh = require("spec.helper.journal_shell")
local wide = require("holt.util.wide")

-- The lines of a text that comes in pieces of this many bytes: "number:text" each.
local function read(text, size)
  local at, list = 1, {}
  local function piece()
    local part = text:sub(at, at + size - 1)
    at = at + size
    return part ~= "" and part or nil
  end
  local ok, err = pcall(function()
    for number, line in input.lines(piece) do
      list[#list + 1] = number .. ":" .. (line and line:gsub("%s+", " ") or "long")
    end
  end)
  return list, not ok and (errors.is(err) and err.message or err) or nil
end

describe("the input of holt journal", function()
  it("is the same in whatever pieces it comes: lines, an array, objects over several lines", function()
    for text, expected in pairs({
      ['{"a":1}\n\n{"a":2}'] = { '1:{"a":1}', "2:", '3:{"a":2}' },
      ['{"a":1}\r\n{"a":\n{"a":2}\r\n'] = { '1:{"a":1} ', '2:{"a":', '3:{"a":2} ' }, -- a broken line takes no other with it
      ['\xEF\xBB\xBF[{"a":"]}\\""},\n {"b":[{}]}\n]\n'] = { '1:{"a":"]}\\""}', '2:{"b":[{}]}' },
      ['[\r\n  {\r\n "a": 1\r\n},7,"x,",\r\n[{"b":2}]]'] = { '2:{ "a": 1 }', "4:7", '4:"x,"', '5:{"b":2}' },
      ['{\n  "a": "\\\\"\n}\n{\n  "b": 2\n}\n'] = { '1:{ "a": "\\\\" }', '4:{ "b": 2 }' },
      ["[]"] = {},
      [""] = {},
    }) do
      for _, size in ipairs({ 1, 3, 1000 }) do
        assert.same({ expected }, { read(text, size) })
      end
    end
  end)

  it("tells an array that is cut off", function()
    local list, problem = read('[{"a":1},\n{"a":2},\n', 1000)
    assert.same({ '1:{"a":1}', '2:{"a":2}' }, list)
    assert.same("the array that begins in line 1 has no end: the input is cut off in line 3", problem)
  end)

  it("holds no item that is longer than any may be", function()
    local most = lines.LONGEST
    lines.LONGEST = 100
    local list = read('[{"a":"' .. ("x"):rep(1000) .. '"},\n{"b":1}]', 64)
    lines.LONGEST = most
    assert.same({ "1:long", '2:{"b":1}' }, list)
  end)
end)

describe("a whole number of JSON that no number holds", function()
  it("is found outside of strings, and only if it would be rounded", function()
    local text = '{"n":12345678901234567890,"s":"12345678901234567890 \\" 99999999999999999999","m":[-9223372036854775808,1e30]}'
    assert.matches('^12345678901234567890 has more digits than a number keeps; write it as a text', wide.problem(text).message)
    assert.same((text:gsub(":12345678901234567890", ':"12345678901234567890"')), wide.quote(text))
    for _, kept in ipairs({ "9223372036854775807", "-9223372036854775808", "18446744073709551616", "0.1234567890123456789012", '"a' }) do
      assert.is_nil(wide.problem(kept))
      assert.same(kept, wide.quote(kept))
    end
  end)
end)

describe("holt journal import", function()
  local PROTO = 'syntax = "proto3"; message Sold { string sku = 1; uint64 id = 2; repeated string tags = 3; bytes raw = 4; double d = 5; }'
  local ITEMS = '{"name":"Sold","payload":{"sku":"a/b\\\\/c","id":12345678901234567890}}%s{"name":"Sold","payload":{"sku":"b"}}'

  local function import(bytes, db, ...)
    local file <close> = assert(io.open(nodes.folder() .. "/in.json", "wb"))
    file:write(bytes)
    file:close()
    local _, talk, code = cli.run("", "import", nodes.folder() .. "/in.json", "--data", db, ...)
    return talk, code
  end

  it("reads what editors and other programs make of lines, and writes the same entries", function()
    local schema = nodes.write("sold.proto", "\xEF\xBB\xBF" .. PROTO:gsub("; ", ";\r\n"))
    local plain
    for i, bytes in ipairs({
      ITEMS:format("\n") .. "\n",
      "\xEF\xBB\xBF" .. ITEMS:format("\r\n"),
      "[\r\n" .. ITEMS:format(",\r\n") .. "\r\n]",
    }) do
      local db = cli.db("d" .. i)
      assert.same({ "holt: 2 written, 0 refused, 0 skipped", 0 }, { import(bytes, db, "--schema", schema) })
      local out = cli.run("", "export", "--data", db)
      plain = plain or out
      assert.same(plain, out)
    end
    assert.matches('"id":"12345678901234567890"', plain)
    assert.matches('"sku":"a/b\\\\/c"', plain)
  end)

  it("says at which line it ends, and what was written", function()
    local schema = nodes.write("sold.proto", PROTO)
    local talk, code = import("[" .. ITEMS:format(",\n") .. ",\n", cli.db(), "--schema", schema)
    assert.same(1, code)
    assert.matches("line 2: the array that begins in line 1 has no end: .*run it again.*\nholt: 2 written, 0 refused", talk)
    talk, code = import("[" .. ITEMS:format(",\n") .. "]", cli.db(), "--codec", "json")
    assert.same(1, code, talk) -- it has a schema
    talk, code = import(ITEMS:format("\n"), cli.db("json"), "--codec", "json")
    assert.same(5, code)
    assert.matches("line 1: 12345678901234567890 has more digits than a number keeps.*\nholt: 1 written, 1 refused", talk)
    talk, code = import(ITEMS:format("\r"), cli.db("json"))
    assert.same(5, code)
    assert.matches("line 1: the lines end in CR alone.*\nholt: 0 written, 1 refused", talk)
    talk, code = import('{"name":"A","payload":"\xE4pfel"}\n{"name":"A","payload":{"$number":5}}', cli.db("json"))
    assert.same(5, code)
    assert.matches("line 1: this is not UTF%-8 text; .*iconv.*, or write bytes as .*\nholt: 1 written, 1 refused", talk)
    talk, code = import((ITEMS:format("\n"):gsub(".", "%0\0")), cli.db("wide"), "--schema", nodes.write("sold.proto", PROTO))
    assert.same(5, code)
    assert.matches("line 1: this is not UTF%-8 text; .*iconv.*\nholt: 0 written, 2 refused", talk)
  end)

  it("takes what every verb of holt journal prints #slow", function()
    local schema = nodes.write("sold.proto", PROTO)
    local db = cli.db()
    local node = nodes.start({
      name = "a",
      script = "node = require('holt').node {} log = assert(node:journal('journal', { schema = " .. ("%q"):format(PROTO) .. " }))",
      flags = { "--data", db },
    })
    node:eval("assert(log:emit('Sold', { sku = 'a', raw = '\\255\\0', tags = { '$hex' }, d = -1/0 }))")
    node:stop()
    local payload = '"payload":{"d":{"$number":"-inf"},"id":0,"raw":{"$hex":"ff00"},"sku":"a","tags":["$hex"]}'
    for i, verb in ipairs({ { "export" }, { "tail", "--meta" }, { "--no-repl", "--from-scratch" } }) do
      local words = table.move(verb, 1, #verb, 1, {})
      table.insert(words, "--data")
      table.insert(words, db)
      local printed = cli.run("", table.unpack(words))
      assert.matches('"name":"EventPeer"', printed)
      local copy, piped = cli.db("copy" .. i), cli.db("piped" .. i)
      assert.same({ "holt: 1 written, 0 refused, 1 skipped", 0 }, { import(printed, copy, "--schema", schema) })
      local _, talk, code = cli.run(printed, "--no-repl", "--data", piped, "--schema", schema)
      assert.same({ "", 0 }, { talk, code })
      for _, other in ipairs({ copy, piped }) do
        assert.truthy(cli.run("", "export", "--data", other):find(payload, 1, true))
      end
    end
  end)
end)

describe("holt journal, used roughly,", function()
  local schema, path, shell = sh.schema, sh.path, sh.shell

  describe("import", function()
    it("wants a folder: memory would lose all of it", function()
      nodes.write("in.ndjson", cli.hellos(1, 3))
      local text, code = shell("", "import", "in.ndjson", "--schema", schema())
      assert.same(2, code)
      assert.matches("--data FOLDER", text, 1, true)
    end)

    it("says once that a journal without a schema takes no lines", function()
      nodes.start({ name = "a", listen = false, flags = { "--data", path("db") }, script = [[
        node = require("holt").node {}
        log = assert(node:journal("journal", {}))
        assert(log:emit("A", "bytes"))]] }):stop()
      nodes.write("in.ndjson", cli.hellos(1, 3))
      local text, code = shell("", "import", "in.ndjson", "--data", "db")
      assert.same(2, code)
      assert.same(1, select(2, text:gsub("Missing schema", "")))
    end)

    it("does not take a folder for an empty file", function()
      local text, code = shell("", "import", ".", "--data", "db", "--schema", schema())
      assert.same({ "holt: cannot read .: Is a directory\nexit 1\n", 1 }, { text, code })
    end)
  end)
end)
