-- No command ignores a flag in silence. It warns, and keeps its result and its exit code.
local test = require("holt.test")

local function holt(...)
  local program = test.holt { env = { HOLT_SOCKETS = test.folder() }, ... }
  return program:wait(), program:output()
end

local function assert_ends(exit, text, ...)
  local code, said = holt(...)
  assert.equal(exit, code, said)
  assert.matches(text, said, 1, true)
end

describe("a flag that a command would ignore", function()
  it("gets a warning if an argument overrides it", function()
    local node = test.start { name = "a", script = "require('holt').node {}" }
    assert_ends(0, "--node has no effect with the argument 'a'", "reload", "a", "--node", "b", "--control", node.control)
    assert_ends(1, "no node 'x'", "repl", "x", "--node", "a")
    assert_ends(1, "--topology has no effect with the argument 'a.lua'", "down", "a.lua", "--topology", "b.lua")
    local schema = test.write("a.proto", 'syntax = "proto3"; message A { int32 n = 1; }')
    local data = test.folder() .. "/typed"
    assert.equal(0, (holt("journal", "import", test.write("a.ndjson", '{"name":"A","payload":{}}\n'), "--data", data, "--schema", schema)))
    assert_ends(0, "--schema has no effect", "journal", "tail", schema, "--schema", "b.proto", "--data", data)
    local code, said = holt("journal", "tail", schema, "--schema", test.folder() .. "/./a.proto", "--data", data)
    assert.equal(0, code)
    assert.not_matches("no effect", said)
  end)

  it("gets a warning from a benchmark of another suite #slow", function()
    assert_ends(0, "--transport has no effect", "bench", "journal", "--only=journal_durable_seq", "--transport=tls", "--seconds=0.1")
    assert_ends(2, "holt bench journal has no workload bus_raw_64B", "bench", "journal", "--only=bus_raw_64B")
  end)

  it("gets a warning at a local node, unless it comes from the environment", function()
    local control = "--control=" .. test.start { name = "a", script = "require('holt').node { cluster = { members = 1 } }" }.control
    assert_ends(0, "--keys has no effect without --connect", "export", control, "--keys=absent.keys")
    assert_ends(0, "--channel has no effect without --connect", "status", control, "--channel=other")
    assert_ends(0, "--node has no effect with --control", "status", control, "--node=other")
    assert_ends(0, "--interval has no effect", "top", control, "--once", "--interval=2")
    assert_ends(0, "--node has no effect with --check", "import", test.write("m", '{"object":"m","kind":"map"}'), "--check", "--node=other")
    local top = test.holt { env = { HOLT_KEYS = "absent.keys", HOLT_CHANNEL = "other", HOLT_NAME = "other" }, "top", control, "--once" }
    assert.equal(0, (top:wait()))
    assert.equal("", top:output("stderr"))
  end)

  it("has the level of a warning in JSON logs", function()
    local program = test.holt { env = { HOLT_LOG_FORMAT = "json" }, "import", test.write("empty.ndjson", ""), "--check", "--node=other" }
    program:wait()
    assert.equal("warn", require("holt.json").decode(program:output("stderr"):match("[^\n]*no effect[^\n]*")).level)
  end)

  it("gets a warning from a benchmark without failovers #slow", function()
    assert_ends(0, "--failovers has no effect", "bench", "journal", "--only=journal_durable_seq", "--seconds=0.1", "--failovers=2")
  end)

  it("gets a warning, or works, at a backup and a data directory", function()
    local data, backup = test.folder() .. "/data", test.folder() .. "/backup"
    local node = test.start { name = "n1", flags = { "--data", data }, script = [[
      node = require("holt").node { cluster = { members = 1 } }
      assert(node:ready() and node:journal("journal", { codec = "json" }):emit("Bid", 1))
      print("written")
    ]] }
    node:wait_output("written")
    assert.equal(0, (holt("backup", backup, "--journals", "--control", node.control)))
    node:stop()
    assert_ends(0, "--replace has no effect without --data", "restore", backup, "--replace")
    assert_ends(0, "--cluster has no effect with --journals-only", "restore", backup, data .. "2", "--journals-only", "--cluster=x")
    assert_ends(0, "--above 7 --yes", "recover", data, "--above=7")
    assert_ends(0, "--listen has no effect", "journal", "tail", "--data", data, "--listen=127.0.0.1:0")
    local peer = test.start { name = "peer" }
    local address = peer:address()
    peer:stop()
    assert_ends(0, "--connect has no effect", "journal", "tail", "--data", data, "--connect", address)
    assert.not_matches("no effect", (select(2, holt("restore", backup))))
  end)
end)
