-- Tags: sample=3
local core = require("holt.core")
local holt = require("holt")
local json = require("holt.json")
local nodes = require("holt.test")

-- Takes connections at a port of its own, and answers each with `greeting`; nil: never.
local function server(greeting)
  local listener = assert(core.listen("127.0.0.1:0"))
  local streams = {}
  core.go(function()
    local stream = listener:accept()
    while stream do
      streams[#streams + 1] = stream
      if greeting then
        stream:write(greeting)
      end
      stream = listener:accept()
    end
  end)
  return listener:address(), function()
    for _, stream in ipairs(streams) do
      stream:close()
    end
    listener:close()
  end
end

local function count(text, pattern)
  return select(2, text:gsub(pattern, ""))
end

describe("the log of links", function()
  it("tells once why an address cannot be reached, then that the link is up, and why it is down", function()
    local address = "127.0.0.1:" .. nodes.free_port()
    local silent, close = server(nil)
    local a = nodes.start { name = "a", connect = { address, silent }, flags = { "--log-level=info", "--backoff-max=0.2" } }
    a:wait_output("warning: a: cannot connect to " .. address .. ": connection refused")
    a:wait_output("warning: a: " .. silent .. " takes connections and does not answer")
    close()
    local b = nodes.start { name = "b", listen = address }
    a:wait_output("info: a: linked to b at " .. address)
    b:kill()
    a:wait_output("info: a: the link to b at " .. address .. " is down: %w+")
    assert.equal(1, count(a:output(), address .. ": connection refused"))
  end)

  it("is quiet when nodes that dial each other start one after the other", function()
    local script = nodes.write("node.lua", 'node = require("holt").node {}')
    local mesh = { { name = "n1", connect = { "n2", "n3" } }, { name = "n2", connect = { "n1", "n3" } },
      { name = "n3", connect = { "n1", "n2" } } }
    nodes.sim("a start", { script = script, nodes = mesh, seeds = 3 }, function(s)
      for _, name in ipairs(s.nodes) do
        s:crash(name)
      end
      for _, name in ipairs(s.nodes) do
        s:restart(name)
        s:run(0.5)
      end
      s:run(10)
      for _, name in ipairs(s.nodes) do
        assert.is_true(s:eval(name, "node:ready(0)"))
        assert.equal("", s:output(name))
      end
    end)
  end)

  it("has the other end of a link that was made from there, and so has its status", function()
    local a = nodes.start { name = "a", flags = { "--log-level=info" } }
    local b = nodes.start { name = "b", connect = { a } }
    a:wait_output("info: a: linked to b at 127%.0%.0%.1:%d+")
    assert.is_nil(a:eval("node:status().peers[1].problem"))
    b:kill()
    local problem = a:wait_for("node:status().peers[1].problem")
    assert.match("is down: " .. problem, a:wait_output("the link to b [^\n]*"), 1, true)
    b:restart()
    a:wait_links(1)
    assert.is_nil(a:eval("node:status().peers[1].problem"))
  end)
end)

describe("where something else than a node answers", function()
  for greeting, what in pairs({
    ["HTTP/1.1 400 Bad Request\r\n\r\n"] = "a web server (HTTP)",
    ["SSH-2.0-OpenSSH_9.2\r\n"] = "an SSH server",
    ["\x15\x03\x03\0\x02\x02\x16"] = "a server that speaks TLS",
    ["J\0\0\0\n5.5.5-10.11"] = "something else",
  }) do
    it(what .. " is called so", function()
      local address, close = server(greeting)
      local node = holt.node { name = "a", connect = address }
      local told
      node.events:on("error", function(err)
        told = err
      end)
      nodes.wait_until(function()
        return told
      end)
      assert.equal("not_holt", told.code)
      assert.match("no node of holt answers there, but " .. what, told.message, 1, true)
      assert.equal(told.message, node:status().peers[1].problem)
      node:close()
      close()
    end)
  end
end)

describe("a node of holt 0.7.0", function()
  -- The first frame of `holt run --name old`, recorded from that release.
  local HELLO = "\x3b\x00\x00\x00\x01\x00\x00\x00\x71\x00\x00\x00holt\x01\x00\x8f\xd1\xdd\x4c\x66\x42\x25\xba\z
    \x7d\xf5\x18\x23\x8f\xf8\x69\x7b\x65\xfe\x75\x45\xa7\x2f\x92\x75\x00\x00\x00\x00\x00\x00\x00\x00\z
    \x60\xea\x00\x00\x00\x00\x80\x00\x00\x00\x40\x00\x03old\x04holt"
  local REFUSE = 3
  local WORDS = "'new' needs holt 0.9 or later, and 'old' runs 0.7 or earlier; upgrade it"

  -- Dials as the old node did, and returns the type, the code and the message of the answer.
  local function dial(address)
    local stream = assert(core.connect(address, 30))
    assert(stream:write(HELLO))
    local answer = {}
    for bytes in function() return stream:read(4096) end do
      table.insert(answer, bytes)
    end
    stream:close()
    local kind, code, message = string.unpack("<xxxxBxxxxxxxs1s1", table.concat(answer))
    return kind, code, message
  end

  for what, secret in pairs({ ["without a secret"] = false, ["with a secret"] = ("s"):rep(32) }) do
    it("is told why it is refused by a node " .. what .. ", which reports that once", function()
      local node = holt.node { name = "new", listen = "127.0.0.1:0", secret = secret or nil }
      finally(function() node:close() end)
      local reports = {}
      node.events:on("error", function(err)
        table.insert(reports, err)
      end)
      for _ = 1, 5 do
        local kind, code, message = dial(node:status().listen[1])
        assert.same({ REFUSE, "wrong_version" }, { kind, code })
        assert.matches(WORDS, message, 1, true)
      end
      assert.equal(1, #reports)
      assert.equal("wrong_version", reports[1].code)
      assert.matches(WORDS, reports[1].message, 1, true)
      assert.same({}, node:status().peers)
    end)
  end

  it("is refused by a node that dials it again and again, and logs that once", function()
    local address, close = server(HELLO)
    finally(close)
    local new = nodes.start { name = "new", flags = { "--backoff-max=0.1" } }
    new:eval(([[
      codes = {}
      node:connect(%q):on("backoff", function(_, _, err) table.insert(codes, err.code) end)
    ]]):format(address))
    new:wait_for("#codes >= 3")
    assert.same({ "wrong_version", "wrong_version", "wrong_version" }, new:eval("table.move(codes, 1, 3, 1, {})"))
    assert.matches(WORDS, new:eval("node:status().peers[1].problem"), 1, true)
    assert.equal(1, count(new:output(), "runs 0%.7 or earlier"))
  end)
end)

describe("an address", function()
  it("that is too long for a cluster to store is refused", function()
    local given = { advertise = ("x"):rep(130) .. ":1", cluster = { members = 1 } }
    assert.error_matches(function()
      holt.node(given)
    end, "a cluster stores addresses of up to 127 bytes, not 132")
    given.cluster = nil
    holt.node(given):close()
  end)

  it("of any length stays whole", function()
    local address = ("x"):rep(250)
    local node = holt.node { transport = "memory", connect = address }
    local peer, has_failed = node:peers()[1], false
    peer:on("backoff", function()
      has_failed = true
    end)
    nodes.wait_until(function()
      return has_failed
    end)
    assert.equal(address, peer.address)
    node:close()
  end)
end)

describe("an address that is none", function()
  for address, advice in pairs {
    ["http://localhost:7001"] = "leave 'http://' out",
    ["localhost:70001"] = "a port is a number up to 65535",
    ["::1:7001"] = "put an IPv6 address in brackets",
    ["here:there:7001"] = "write host:port",
  } do
    it("is refused with advice: " .. address, function()
      local ok, err = pcall(holt.node, { connect = address })
      assert.is_false(ok)
      assert.match(advice, tostring(err), 1, true)
    end)
  end
end)

describe("a line of the log", function()
  local every_byte = [[
    local holt = require "holt"
    local all = {}
    for i = 0, 255 do all[#all + 1] = string.char(i) end
    holt.log.warn("%s", table.concat(all))
    holt.log.warn("%s", ("ü"):rep(5000))
    holt.log.error("two\nlines")
  ]]

  it("is an object of JSON with HOLT_LOG_FORMAT=json, whatever it says", function()
    local path = nodes.write("bytes.lua", every_byte)
    local program = nodes.holt({ env = { HOLT_LOG_FORMAT = "json" }, "run", path })
    assert.equal(0, program:wait())
    local lines = {}
    for text in program:output("stderr"):gmatch("[^\n]+") do
      lines[#lines + 1] = assert(json.decode(text))
    end
    assert.equal(3, #lines)
    assert.match("^%d%d%d%d%-%d%d%-%d%dT%d%d:%d%d:%d%d%.%d%d%dZ$", lines[1].time)
    assert.equal("warn", lines[1].level)
    assert.equal(256, utf8.len(lines[1].message))
    assert.match("^[ü]+…$", lines[2].message)
    assert.same({ "error", "two\nlines" }, { lines[3].level, lines[3].message })
  end)

  it("has its time, and plain Lua may choose its form too", function()
    local program = nodes.lua([[
      local log = require("holt").log
      log.warn("first")
      print(log.format("json"), log.format())
      log.warn("second")
    ]])
    assert.equal(0, program:wait())
    assert.equal("text\tjson", program:output("stdout"))
    assert.match("^%d+%-%d+%-%d+T[%d:.]+Z holt: warning: first\n{.*\"message\":\"second\"}$", program:output("stderr"))
  end)

  it("is an object, too, when the program itself says why it ends", function()
    local path = nodes.write("raises.lua", "error('on purpose')")
    local program = nodes.holt("run", path, "--log-format", "json", "--log-level", "silent")
    assert.equal(1, program:wait())
    local line = assert(json.decode(program:output("stderr")))
    assert.equal("error", line.level)
    assert.match("^the script raised an error: .*on purpose$", line.message)
  end)

  it("is the only one when holt journal is used wrongly", function()
    local program = nodes.holt("journal", "--log-format", "json")
    assert.equal(2, program:wait())
    assert.match("^Missing schema", assert(json.decode(program:output("stderr"))).message)
  end)

  it("of holt up is an object that names its node", function()
    nodes.write("lines.lua", [[print("plain") print('{"a":1}') io.stderr:write("raw\n") require("holt").log.warn("careful") error("no")]])
    local path = nodes.write("two.lua", ("return { script = 'lines.lua', base_port = %d, nodes = { 'n1' } }"):format(nodes.free_port()))
    local program = nodes.holt("up", path, "--log-format", "json")
    assert.equal(1, program:wait())
    assert.equal('{"node":"n1","message":"plain"}\n{"node":"n1","a":1}', program:output("stdout"))
    local said = {}
    for text in program:output("stderr"):gmatch("[^\n]+") do
      local line = assert(json.decode(text))
      said[#said + 1] = ("%s %s %s"):format(line.node, line.level, line.message:match("[^/]*$"))
    end
    assert.same({ "n1 nil raw", "n1 warn careful", "n1 error lines.lua:1: no", "nil error n1: ended with exit code 1",
      "nil error 1 of 1 nodes failed" }, said)
  end)

  it("says that HOLT_LOG_FORMAT is none, and is text", function()
    local program = nodes.holt({ env = { HOLT_LOG_FORMAT = "xml" }, "run", nodes.write("empty.lua", "") })
    program:wait()
    assert.match("HOLT_LOG_FORMAT must be one of: text, json; it is 'xml'", program:output("stderr"), 1, true)
  end)
end)
