-- holt journal: the sessions of HyperEmitter's command line, line by line, and the verbs of its own.
-- Tags: tsan sample=3
local cli = require("spec.helper.journal_cli")
local json = require("holt.json")
local nodes = require("holt.test")

local db, run = cli.db, cli.run_lines

local PROTO = [[
syntax = "proto3";
message Hello { string from = 1; int32 count = 2; }
message Bye { repeated string to = 1; }
]]

describe("holt journal", function()
  local function schema()
    return nodes.write("hello.proto", PROTO)
  end

  local function payloads(list, name, field)
    local found = {}
    for _, line in ipairs(list) do
      if line.name == name then
        found[#found + 1] = line.payload[field]
      end
    end
    return found
  end

  it("wants a schema, the first time", function()
    local list, talk, code, _ = run("", "--data", db())
    assert.same({ {}, 2 }, { list, code })
    assert.matches("Missing schema", talk)
    assert.matches("usage: holt journal", talk)
    _, _, code = run("", schema(), "--data", db())
    assert.same(0, code)
    _, _, code = run("", "--data", db()) -- kept with the journal
    assert.same(0, code)
    _, talk, code = run("", nodes.folder() .. "/nowhere.proto")
    assert.same(1, code)
    assert.matches("cannot be read", talk)
    _, talk, code = run("", nodes.write("broken.proto", "message {"))
    assert.same(5, code)
    assert.matches("broken.proto:1:", talk)
  end)

  it("takes lines of JSON and prints each entry as one, absent fields as their default", function()
    local input = '{"name":"Hello","payload":{"from":"Ada"}}\n\n{"name":"Bye","payload":{"to":["Bob","Eve"]}}\n'
    local list, talk, code = run(input, schema())
    assert.same("", talk)
    assert.same(0, code)
    assert.same({ name = "Hello", payload = { from = "Ada", count = 0 } }, list[1])
    assert.same({ name = "Bye", payload = { to = { "Bob", "Eve" } } }, list[2])
  end)

  it("adds who wrote it and when only with --meta", function()
    local list = run('{"name":"Hello","payload":{"from":"Ada"}}\n', schema(), "--meta", "--node", "n1")
    assert.same(64, #list[1].hash)
    assert.same("n1", list[1].node)
    assert.is_true(list[1].time > 1.6e9)
  end)

  it("goes on where it stopped; --from-scratch begins with the first entry; --cursor is another place", function()
    run('{"name":"Hello","payload":{"from":"1"}}\n', schema(), "--data", db())
    local list = run('{"name":"Hello","payload":{"from":"2"}}\n', "--data", db())
    assert.same({ "2" }, payloads(list, "Hello", "from"))
    list = run("", "--data", db())
    assert.same({}, list)
    list = run("", "--data", db(), "--from-scratch")
    assert.same({ "1", "2" }, payloads(list, "Hello", "from"))
    list = run("", "--data", db())
    assert.same({}, list)
    run("", "--data", db(), "--cursor", "mine", "--from-scratch")
    list = run('{"name":"Hello","payload":{"from":"3"}}\n', "--data", db(), "--cursor", "mine")
    assert.same({ "3" }, payloads(list, "Hello", "from"))
    list = run("", "--data", db())
    assert.same({ "3" }, payloads(list, "Hello", "from"))
  end)

  local BAD = table.concat({
    '{"name":"Hello","payload":{"from":"1"}}',
    "{garbage",
    '{"name":"Nobody","payload":{}}',
    '{"name":"Hello","payload":{"from":7}}',
    '{"payload":{}}',
    "\255\254\0",
    '{"name":"EventPeer","payload":{}}',
    '{"name":"Hello","payload":{"from":"2"}}',
  }, "\n")

  it("tells a bad line by its number, goes on, and ends with 5", function()
    local list, talk, code = run(BAD, schema())
    assert.same(5, code)
    assert.same({ "1", "2" }, payloads(list, "Hello", "from"))
    local told = { "line 2: not a line of JSON", "line 3: .*Nobody", "line 4: .*from", "line 5: expected", "line 6:" }
    for _, line in ipairs(told) do
      assert.matches(line, talk)
    end
    assert.is_nil(talk:find("line 7:", 1, true)) -- what another holder printed of itself
  end)

  it("ends with 5 at the first one with --strict; what came before is written", function()
    local list, talk, code = run(BAD, schema(), "--data", db(), "--strict")
    assert.same(5, code)
    assert.same({ "1" }, payloads(list, "Hello", "from"))
    assert.matches("line 2:", talk)
    assert.is_nil(talk:find("line 3:", 1, true))
    list = run("", "--data", db(), "--from-scratch")
    assert.same({ "1" }, payloads(list, "Hello", "from"))
  end)

  it("listens and connects, and says so on stderr; lines cross both ways", function()
    local a = nodes.holt({ input = true, "journal", schema(), "--no-repl", "--listen", "127.0.0.1:0", "--data", db("a") })
    local address = a:wait_output("listening on (%S+)")
    local b = nodes.holt({ input = true, "journal", schema(), "--no-repl", "--connect", address })
    b:wait_output("connected to " .. address:gsub("%p", "%%%0"))
    a.process.stdin:write('{"name":"Hello","payload":{"from":"a"}}\n')
    b:wait_output('"from":"a"')
    b.process.stdin:write('{"name":"Hello","payload":{"from":"b"}}\n')
    a:wait_output('"from":"b"')
    b:wait_output('"from":"b"')
    for line in (a:output("stdout") .. "\n" .. b:output("stdout")):gmatch("[^\n]+") do
      assert.is_table(json.decode(line)) -- nothing else on stdout
    end
    a.process.stdin:close() -- linked: it goes on without input
    b.process.stdin:write('{"name":"Hello","payload":{"from":"more"}}\n')
    a:wait_output('"from":"more"')
    b.process.stdin:close()
    assert.same(0, (a:stop()))
    assert.same(0, (b:stop("INT")))
  end)

  it("prints its own EventPeer once, at the first listen", function()
    local port = nodes.free_port()
    local function listen()
      local a = nodes.holt({ input = true, "journal", "--codec", "json", "--data", db(), "--listen", "127.0.0.1:" .. port })
      a:wait_output("listening on")
      a.process.stdin:write('{"name":"Hello","payload":{}}\n')
      a:wait_output('"name":"Hello"')
      a.process.stdin:close()
      a:stop()
      return select(2, a:output("stdout"):gsub('"name":"EventPeer"', ""))
    end
    assert.same(1, listen())
    assert.same(0, listen())
  end)

  it("gets what was written elsewhere while it was not there", function()
    local a = nodes.holt({ input = true, "journal", "--codec", "json", "--data", db("a"), "--listen", "127.0.0.1:0" })
    local address = a:wait_output("listening on (%S+)")
    local b = nodes.holt({ input = true, "journal", "--codec", "json", "--data", db("b"), "--connect", address })
    a.process.stdin:write('{"name":"Hello","payload":1}\n')
    b:wait_output('"payload":1')
    b:stop()
    b.process.stdin:close()
    a.process.stdin:write('{"name":"Hello","payload":2}\n')
    a:wait_output('"payload":2')
    local again = nodes.holt({ input = true, "journal", "--data", db("b"), "--connect", address })
    again:wait_output('"payload":2')
    assert.is_nil(again:output("stdout"):find('"payload":1', 1, true))
    again:stop()
    again.process.stdin:close()
    a:stop()
    a.process.stdin:close()
  end)

  it("says what is wrong with an address, and ends with 1", function()
    local taken = nodes.holt({ input = true, "journal", "--codec", "json", "--listen", "127.0.0.1:0" })
    local address = taken:wait_output("listening on (%S+)")
    local _, talk, code = run("", "--codec", "json", "--listen", address)
    assert.same(1, code)
    assert.matches("another program listens there", talk)
    local free = nodes.free_port()
    _, talk, code = run("", "--codec", "json", "--connect", "127.0.0.1:" .. free)
    assert.same(1, code)
    assert.matches("cannot connect to 127.0.0.1:" .. free, talk)
    assert.matches("%-%-retry", talk)
    taken:stop()
    taken.process.stdin:close()
  end)

  it("ends when its output is closed: with 1 in the middle of its input, and quietly without input", function()
    local LINE = ('{"name":"Hello","payload":"%s"}'):format(("x"):rep(200)) -- A thousand of them are more than a pipe takes.
    local function into_head(before, flags)
      local command = "unset LD_PRELOAD; exec 3>&1; { %s %s journal --codec json --data %s %s 2>&3; echo exit $? >&3; } | head -1000 >%s"
      local pipe <close> = assert(io.popen(command:format(before, nodes.executable, db(), flags, nodes.write("head", ""))))
      return pipe:read("a")
    end
    local said = into_head(("yes '%s' 2>/dev/null |"):format(LINE), "")
    local taken = tonumber(said:match("^holt: the output is closed, so the input after line (%d+) is not written;[^\n]*\nexit 1\n$"))
    assert.equal(assert(taken, said), #run("", "export", "--data", db()))
    assert.equal("exit 0\n", into_head("", "--from-scratch </dev/null"))
  end)

  it("ends with 5 at a signal if it has refused a line", function()
    local program = nodes.holt({ input = true, "journal", "--codec", "json", "--data", db() })
    program.process.stdin:write('{"name":\n{"name":"Hello","payload":2}\n')
    program:wait_output('"payload":2')
    program.process:kill("TERM")
    assert.equal(5, (program:wait()))
  end)

  it("ends with 1 if its input is cut off, and keeps the items before the cut", function()
    local list, talk, code = run('[{"name":"Hello","payload":{"from":"1"}},', schema())
    assert.same({ 1, { "1" } }, { code, payloads(list, "Hello", "from") })
    assert.matches("the input is cut off in line 1", talk)
  end)

  describe("at a terminal", function()
    local function type_line(program, text)
      program.process.stdin:write(text .. "\r")
    end

    it("is a prompt: what is typed runs, entries appear, mistakes are told, Ctrl-D ends it with 0", function()
      local a = nodes.holt({ terminal = true, "journal", schema(), "--listen", "127.0.0.1:0", "--data", db() })
      local address = a:wait_output("listening on ([%d.:]+)")
      a:wait_output("EventPeer { addresses = ")
      type_line(a, 'emit("Hello", { from = "Ada" })')
      a:wait_output('Hello { count = 0, from = "Ada" }')
      type_line(a, "=6 * 7")
      a:wait_output("\n[^\n]*42")
      type_line(a, "emit(")
      type_line(a, ")))")
      a:wait_output("unexpected symbol")
      type_line(a, 'emit("Hello", { from = 1 })')
      a:wait_output("schema")
      type_line(a, "error('oh no')")
      a:wait_output("oh no")
      type_line(a, "=log:stats().entries, node.name")
      a:wait_output("%d+\t\"node%-")
      local b = nodes.holt({ input = true, "journal", schema(), "--connect", address })
      b.process.stdin:write('{"name":"Bye","payload":{"to":["all"]}}\n')
      a:wait_output('Bye { to = { "all" } }')
      a.process.stdin:write("\4")
      assert.same(0, (a:wait()))
      b:stop()
      b.process.stdin:close()
      a.process.stdin:close()
    end)

    it("completes words and keeps its history", function()
      local a = nodes.holt({ terminal = true, "journal", schema(), "--data", db() })
      a.process.stdin:write("em\tHel\t\", { from = 'tab' })\r")
      a:wait_output('Hello { count = 0, from = "tab" }')
      a.process.stdin:write("\4")
      assert.same(0, (a:wait()))
      a.process.stdin:close()
      local b = nodes.holt({ terminal = true, "journal", "--data", db() })
      b.process.stdin:write("\27[A\r")
      b:wait_output('Hello { count = 0, from = "tab" }')
      b.process.stdin:write("\4")
      b:wait()
      b.process.stdin:close()
    end)
  end)

  describe("has verbs:", function()
    local function seed(count)
      local lines = {}
      for i = 1, count do
        lines[i] = ('{"name":"%s","payload":{"%s}}'):format(i % 2 == 0 and "Bye" or "Hello", i % 2 == 0 and 'to":["x"]' or ('count":' .. i))
      end
      run(table.concat(lines, "\n") .. "\n", schema(), "--data", db())
    end

    it("tail prints the newest", function()
      seed(20)
      local list = run("", "tail", "--data", db(), "--limit", "3", "--only", "Hello")
      assert.same({ 15, 17, 19 }, payloads(list, "Hello", "count"))
      list = run("", "tail", "--data", db())
      assert.same(10, #list)
    end)

    it("tail --follow --limit starts with the newest entries of a replica", function()
      local writer = nodes.start { name = "writer", script = [[
        log = require("holt").node {}:journal("journal", { codec = "json" })
        for i = 1, 50 do log:emit("Bid", i) end
        print("written")
      ]] }
      writer:wait_output("written")
      local function follow(...)
        local tail = nodes.holt("journal", "tail", "--follow", "--codec=json", "--only=Bid", "--connect", writer:address(), ...)
        tail:wait_output('"payload":50')
        return tail
      end
      local tails = { follow("--limit=3"), follow("--limit=3", "--data", db()), follow() }
      writer:eval('log:emit("Bid", 51)')
      for i, expected in ipairs({ 4, 4, 51 }) do
        tails[i]:wait_output('"payload":51')
        assert.equal(expected, select(2, tails[i]:output("stdout"):gsub('"Bid"', "")))
        assert.equal(0, (tails[i]:stop()))
      end
    end)

    it("tail --follow --limit prints all entries of a replica that comes later #slow", function()
      local script = [[
        log = require("holt").node {}:journal("journal", { codec = "json" })
        for i = 1, 5 do log:emit("Bid", i) end
        print("written")
      ]]
      local function assert_prints_all(tail)
        tail:wait_output('"payload":5')
        assert.equal(5, select(2, tail:output("stdout"):gsub('"Bid"', "")))
      end
      local writer = nodes.start { name = "writer", script = script }
      writer:wait_output("written")
      local listener = nodes.holt("journal", "tail", "--follow", "--codec=json", "--limit=2", "--listen=127.0.0.1:0")
      writer:eval(("log.node:connect(%q) return"):format(listener:wait_output("listening on (%S+)")))
      assert_prints_all(listener)
      local gone = nodes.start { name = "gone" }
      local address = gone:address()
      gone:stop()
      local dialer = nodes.holt("journal", "tail", "--follow", "--codec=json", "--limit=2", "--retry", "--connect", address)
      dialer:wait_output("cannot connect")
      writer:eval(("assert(log.node:listen(%q))"):format(address))
      assert_prints_all(dialer)
    end)

    it("tail --follow warns if no connected node has a journal of its name #slow", function()
      local writer = nodes.start { name = "writer", script = 'require("holt").node {}:journal("journal", { codec = "json" })' }
      local tail = nodes.holt("journal", "tail", "--follow", "--codec=json", "--name=wrong", "--connect", writer:address())
      tail:wait_output("announced a journal named 'wrong'")
      assert.equal(0, (tail:stop()))
    end)

    it("tail --limit ends at a signal while it waits for a replica", function()
      local no_replica = nodes.start { name = "plain" }
      local tail = nodes.holt("journal", "tail", "--follow", "--codec=json", "--limit=3", "--connect", no_replica:address())
      tail:wait_output("connected to")
      assert.equal(0, (tail:stop()))
    end)

    it("tail --follow goes on", function()
      local a = nodes.holt({ input = true, "journal", "--codec", "json", "--listen", "127.0.0.1:0" })
      local address = a:wait_output("listening on (%S+)")
      local tail = nodes.holt("journal", "tail", "--follow", "--codec", "json", "--connect", address)
      tail:wait_output("connected to")
      a.process.stdin:write('{"name":"Hello","payload":1}\n')
      tail:wait_output('"payload":1')
      assert.same(0, (tail:stop()))
      a:stop()
      a.process.stdin:close()
    end)

    it("export prints everything, and import reads it into another journal, once, also when it is killed #slow", function()
      seed(3000)
      local all = run("", "export", "--data", db())
      assert.is_true(#all >= 3000)
      local lines = {}
      for i, line in ipairs(all) do
        lines[i] = json.encode(line)
      end
      local path = nodes.write("all.ndjson", table.concat(lines, "\n") .. "\n")
      local function begin()
        return nodes.holt("journal", "import", path, "--data", db("copy"), "--schema", schema())
      end
      local function kill_early() -- on a busy machine the kill may come too late
        local import = begin()
        nodes.wait_until(function()
          return not import.process:is_running() or io.open(db("copy") .. "/journal")
        end)
        import:kill()
        assert(os.execute(("rm -rf '%s' && cp -r '%s' '%s'"):format(db("look"), db("copy"), db("look"))))
        return #run("", "export", "--data", db("look")) < 3000
      end
      nodes.wait_until("two imports are killed before their end", function()
        return os.execute(("rm -rf '%s'"):format(db("copy"))) and kill_early() and kill_early()
      end)
      local import = begin()
      assert.same(0, (import:wait()))
      assert.matches("0 refused", import:output("stderr"))
      local copy = run("", "export", "--data", db("copy"))
      assert.same(payloads(all, "Hello", "count"), payloads(copy, "Hello", "count"))
    end)

    it("import tells bad lines by number and ends with 5", function()
      local path = nodes.write("bad.ndjson", BAD)
      local _, talk, code = run("", "import", path, "--data", db("copy"), "--schema", schema())
      assert.same(5, code)
      assert.matches("line 3: ", talk)
      assert.matches("2 written, 5 refused, 1 skipped", talk)
      _, talk, code = run("", "import", "/nowhere", "--data", db("copy"))
      assert.same(1, code)
      assert.matches("cannot read /nowhere", talk)
    end)

    it("verify and stats tell how it stands", function()
      seed(10)
      local program = nodes.holt("journal", "verify", "--data", db())
      assert.same(0, (program:wait()))
      assert.matches("%d+ entries are in order", program:output("stdout"))
      local stats = run("", "stats", "--data", db(), "--json")[1]
      assert.is_true(stats.entries >= 10)
      assert.same(1, #stats.heads)
    end)

    it("log --graph draws who wrote after having seen what", function()
      seed(3)
      local program = nodes.holt("journal", "log", "--graph", "--data", db())
      assert.same(0, (program:wait()))
      local _, count = program:output("stdout"):gsub("%* %x+ ", "")
      assert.same(3, count)
    end)

    it("check names the first entry that another schema would not decode", function()
      seed(4)
      local same = nodes.holt("journal", "check", schema(), "--data", db())
      assert.same(0, (same:wait()))
      local path = nodes.write("new.proto", (PROTO:gsub("int32 count", "string count")))
      local other = nodes.holt("journal", "check", path, "--data", db())
      assert.same(5, (other:wait()))
      assert.matches("Hello", other:output())
      assert.matches("count", other:output())
    end)

    it("each has examples in its help, and a mistyped one gets the nearest", function()
      for _, verb in ipairs({ "tail", "export", "import", "verify", "log", "stats", "check", "compact" }) do
        local program = nodes.holt("journal", verb, "--help")
        assert.same(0, (program:wait()))
        assert.matches("\nExamples:\n  holt journal " .. verb, program:output("stdout"))
      end
      local program = nodes.holt("journal", "exprt", "--data", db())
      assert.same(2, (program:wait()))
      assert.matches("did you mean: holt journal export", program:output("stderr"))
    end)

    it("that look at a journal say so when there is none", function()
      local _, talk, code = run("", "export", "--data", db("none"))
      assert.same(1, code)
      assert.matches("holds no journal", talk)
      _, _, code = run("", "verify")
      assert.same(2, code)
    end)
  end)
end)
