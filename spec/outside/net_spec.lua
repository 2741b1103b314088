-- Tags: asan sample=3
local core = require("holt.core")
local holt = require("holt")
local net = require("holt.net")
local test = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout
local CHILD = { timeout = PATIENCE, env = { LD_PRELOAD = false } } -- a program has its own sanitizer, or none
local PROGRAM = os.getenv("HOLT_PROGRAM") or "build/release/holt"

local function code_of(result, err)
  assert.is_nil(result)
  return err.code
end

local function echo(connection)
  for bytes in function() return connection:read() end do
    assert(connection:write(bytes))
  end
end

-- Both ends of a new connection.
local function pair(options, address)
  local server <close> = net.listen(address or ":0")
  return assert(net.connect(server.address, options)), assert(server:accept(PATIENCE))
end

describe("a loop over connection:lines", function()
  it("raises if the stream ends within a line, and leaves its bytes readable", function()
    local a, b = pair()
    assert(a:write("remove 7\nremove 12") and a:shutdown())
    local next_line = b:lines()
    assert.equal("remove 7", next_line())
    local _, err = pcall(next_line)
    assert.equal("end_of_stream", err.code)
    assert.matches("after 9 bytes.*read_line.*read_all", err.message)
    assert.equal("remove 12", b:read_all())
    assert.is_nil(next_line())
    a:close()
    b:close()
  end)

  it("ends quietly at a close of its own side", function()
    local a, b = pair()
    assert(a:write("whole\nha") and a:shutdown())
    local next_line = b:lines()
    assert.equal("whole", next_line())
    b:close()
    assert.is_nil(next_line())
    a:close()
  end)

  it("has a server warn once of the incomplete lines of its clients", function()
    local log = stub(core, "log")
    finally(function() log:revert() end)
    local seen = {}
    local server <close> = assert(net.listen(":0", function(connection)
      for line in connection:lines() do
        table.insert(seen, line)
      end
    end))
    for _, text in ipairs({ "1\n", "2\nabc", "3\nde" }) do
      local client <close> = assert(net.connect(server.address))
      assert(client:write(text) and client:shutdown())
      assert.equal("", client:read_all(PATIENCE))
    end
    assert.same({ "1", "2", "3" }, seen)
    assert.stub(log).was_called(1)
    assert.matches("has dropped an incomplete line.*after 3 bytes", log.calls[1].vals[2])
  end)
end)

describe("a connection", function()
  for _, kind in ipairs({ "TCP", "a Unix socket" }) do
    it("is read by line, count and delimiter, and answers after a half-close, over " .. kind, function()
      local a, b = pair(nil, kind ~= "TCP" and "unix:" .. test.folder() .. "/s" or nil)
      assert(a:write("one\r\n\nfourab--cd-") and a:write("-rest") and a:shutdown())
      assert.same({ "one", "", "four", "", "ab", "cd" },
        { b:read_line(), b:read_line(), b:read_exactly(4), b:read_exactly(0), b:read_until("--"), b:read_until("--") })
      assert.equal("end_of_stream", code_of(b:read_line()))
      assert.equal("rest", b:read_all())
      assert.equal("closed", code_of(a:write("more")))
      assert(b:write("answer"))
      b:close()
      assert.equal("answer", a:read_all())
      assert.equal("closed", code_of(b:read()))
      a:close()
    end)
  end

  it("loses nothing at a time-out, and refuses a message beyond max_bytes", function()
    local a, b = pair({ max_bytes = 8, read_timeout = 0.01 })
    assert(b:write("1234"))
    assert.equal("timeout", code_of(a:read_line()))
    assert(b:write("5678\n123456789\n"))
    assert.equal("12345678", a:read_line(PATIENCE))
    assert.same({ "too_large", "too_large", "too_large" },
      { code_of(a:read_line(PATIENCE)), code_of(a:read_all(PATIENCE)), code_of(a:read_exactly(9)) })
    assert.equal("123", a:read(3))
    a:close()
    b:close()
  end)

  it("finds delimiters wherever the pieces end", function()
    math.randomseed(18)
    local a, b = pair()
    for _ = 1, 100 do
      local delimiter, text = ("ab"):rep(math.random(0, 2)) .. "c", ("."):rep(math.random(0, 20)):gsub(".", function()
        return math.random(2) == 1 and "a" or "b"
      end)
      local reader, bytes = holt.go(b.read_until, b, delimiter, PATIENCE), text .. delimiter
      repeat
        local count = math.random(5)
        assert(a:write(bytes:sub(1, count)))
        bytes = bytes:sub(count + 1)
        holt.sleep(0)
      until bytes == ""
      assert.same({ true, text }, { reader:join() })
    end
    a:close()
    b:close()
  end)

  it("makes a writer wait for its reader, and is reset when the write times out", function()
    local a, b = pair()
    local piece, sent = ("x"):rep(1 << 20), 0
    local ok, err
    repeat
      ok, err = a:write(piece, 0.2)
      sent = sent + 1
    until not ok or sent == 64
    assert.equal("timeout", code_of(ok, err))
    assert.equal("closed", code_of(a:write("x")))
    repeat
      ok, err = b:read()
    until not ok
    assert.equal("connection_reset", err.code)
  end)

  it("keeps large writes of several tasks apart", function()
    local a, b = pair()
    local size = 6 << 20
    for _, letter in ipairs({ "a", "b" }) do
      holt.go(a.write, a, letter:rep(size))
    end
    for i = 1, 12 do
      assert(b:read_exactly(1 << 20, PATIENCE) == (i <= 6 and "a" or "b"):rep(1 << 20))
    end
    a:close()
    b:close()
  end)

  it("keeps no process alive while it is idle", function()
    local server <close> = net.listen(":0", echo)
    local script = test.write("idle.lua", 'c = require("holt.net").connect(...) c:write("hi\\n") print(c:read_line())')
    local result = assert(holt.process.run({ PROGRAM, "run", script, "--", server.address }, CHILD))
    assert.equal("hi\n", result.stdout)
  end)

  it("keeps no process alive after a canceled read", function()
    local server <close> = net.listen(":0", echo)
    local script = test.write("canceled.lua", [[
      local holt = require "holt"
      c = holt.net.connect(...)
      local task = holt.go(c.read, c)
      holt.go(task.cancel, task)]])
    assert.equal(0, assert(holt.process.run({ PROGRAM, "run", script, "--", server.address }, CHILD)).code)
  end)

  it("warns if the process exits with unsent bytes", function()
    local listener = assert(core.listen("127.0.0.1:0"))
    finally(function() listener:close() end)
    local script = test.write("unsent.lua", [[
      local address, size = ...
      local stream = assert(require("holt.core").connect(address))
      assert(stream:write(("x"):rep(tonumber(size))))
      stream:close()
      require("holt").exit(0)]])
    local function log_after(size)
      return assert(holt.process.run({ PROGRAM, "run", script, "--", listener:address(), tostring(size) }, CHILD)).stderr
    end
    assert.equal("", log_after(10))
    assert.matches("drops %d+ unsent bytes", log_after(64 << 20))
  end)

  for _, exit in ipairs({ "os.exit(0)", "os.exit(0, true)" }) do
    it("warns once of the unsent bytes of an open connection at " .. exit, function()
      local listener = assert(core.listen("127.0.0.1:0"))
      finally(function() listener:close() end)
      local source = "local stream = assert(require('holt.core').connect(%q)) assert(stream:write(('x'):rep(%d))) " .. exit
      local function count_warnings(program)
        assert.equal(0, (program:wait()))
        return select(2, program:output("stderr"):gsub("drops %d+ unsent bytes", ""))
      end
      for size, count in pairs({ [10] = 0, [32 << 20] = 1 }) do
        assert.equal(count, count_warnings(test.holt("run", test.write("unsent.lua", source:format(listener:address(), size)))))
        assert.equal(count, count_warnings(test.lua(source:format(listener:address(), size))))
      end
    end)
  end

  it("delivers what was written before close, also if the other side goes on talking", function()
    local a, b = pair()
    local size, count = 8 << 20, 0
    holt.go(function()
      local _ <close> = a
      assert(a:write(("x"):rep(size)))
    end)
    for bytes in function() return b:read(nil, PATIENCE) end do
      count = count + #bytes
      b:write("ok\n")
      holt.sleep(0.001)
    end
    b:close()
    assert.equal(size, count)
  end)

  it("has the system probe a silent peer, unless keepalive is 0", function()
    local function probe_in(connection) -- seconds, from the system's table; timer 2 is that of keep-alive
      local entry = (" 0100007F:%04X 01 %%x+:%%x+ 02:(%%x+)"):format(connection:peer():match("%d+$"))
      local file <close> = assert(io.open("/proc/net/tcp"))
      local ticks = file:read("a"):match(entry)
      return ticks and tonumber(ticks, 16) / 100
    end
    local a, b = pair({ keepalive = 600 })
    assert.near(600, probe_in(a), 30)
    assert.near(60, probe_in(b), 30)
    local c, d = pair({ keepalive = 0 })
    assert.is_nil(probe_in(c))
    for _, connection in ipairs({ a, b, c, d }) do
      connection:close()
    end
  end)
end)

describe("a server", function()
  it("refuses to be open to other machines, and a taken address", function()
    assert.equal("insecure", code_of(net.listen("0.0.0.0:0", echo)))
    local server <close> = net.listen(":" .. test.free_port(), echo)
    assert.equal("address_in_use", code_of(net.listen(server.address, echo)))
    assert.error_matches(function() net.listen(":0", { max_conections = 1 }, echo) end, "did you mean 'max_connections'")
    server:close()
    assert.equal("connection_refused", code_of(net.connect(server.address)))
  end)

  it("resets connections beyond max_connections", function()
    local server <close> = net.listen(":0", { max_connections = 1 }, echo)
    local first <close> = assert(net.connect(server.address))
    assert(first:write("a") and first:read())
    local second, err = net.connect(server.address)
    assert.equal("connection_reset", second and code_of(second:read(1, PATIENCE)) or err.code)
    assert.equal(1, server:connections())
  end)
end)

describe("TLS", function()
  local folder
  local function file(name)
    return folder .. "/" .. name .. ".pem"
  end

  setup(function()
    folder = assert(holt.process.run({ "mktemp", "-d" })).stdout:match("%S+")
    local result = assert(holt.process.run({ "sh", "-ec", [[
      cd "$1"
      new() { n=$1; shift; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$n \
        -keyout $n.key -out $n.pem "$@"; }
      new ca; new other
      for n in localhost client; do
        new $n -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:$n
        cat $n.key >> $n.pem
      done]], "sh", folder }))
    assert.equal(0, result.code, result.stderr)
  end)
  teardown(function()
    holt.process.run({ "rm", "-r", folder })
  end)

  for option, version in pairs({ ["-tls1_2"] = "TLSv1.2", ["-tls1_3"] = "TLSv1.3" }) do
    it(version .. " reaches openssl s_server with SNI and a certificate", function()
      local address = "unix:" .. test.folder() .. "/s" -- without the name in SNI it shows the certificate of `client`
      local child <close> = assert(holt.process.spawn({ "openssl", "s_server", "-unix", address:sub(6), option, "-rev",
        "-cert", file("client"), "-servername", "localhost", "-cert2", file("localhost"), "-Verify", "1", "-CAfile", file("ca") },
        { stderr = "pipe" }))
      repeat until assert(child.stdout:read_line(PATIENCE)):find("ACCEPT")
      local connection <close> = assert(net.connect(address, { tls = { authority = file("ca"), keys = file("client") } }))
      assert(connection:write("hello\n"))
      assert.same({ "olleh", version }, { connection:read_line(PATIENCE), connection:tls().version })
    end)

    it(version .. " serves openssl s_client, and names its certificate", function()
      local server <close> = net.listen(":0", { tls = { keys = file("localhost"), authority = file("ca") } }, function(connection)
        connection:write(("%s %s\n"):format(connection:tls().version, connection:tls().names[1]))
      end)
      local result = assert(holt.process.run({ "openssl", "s_client", "-connect", server.address, option, "-quiet",
        "-cert", file("client"), "-CAfile", file("ca"), "-verify_hostname", "localhost", "-verify_return_error" }, { timeout = PATIENCE }))
      assert.same({ 0, version .. " client\n" }, { result.code, result.stdout })
    end)
  end

  it("refuses a wrong name, an unknown authority, a missing certificate and plain text", function()
    local server <close> = net.listen(":0", { tls = file("localhost") }, echo)
    local function try(tls, address)
      local connection <close>, err = net.connect(address or server.address, { tls = tls })
      return err and err.code or connection:write("a") and connection:read(1, PATIENCE) or code_of(connection:read(1, PATIENCE))
    end
    assert.equal("a", try({ authority = file("ca"), name = "localhost" }))
    assert.equal("a", try({ verify = false }))
    assert.equal("wrong_name", try({ authority = file("ca") }))
    assert.equal("wrong_name", try({ authority = file("ca"), name = "client" }))
    assert.equal("wrong_authority", try({ authority = file("other"), name = "localhost" }))
    assert.equal("wrong_authority", try({ name = "localhost" }))
    assert.equal("not_found", try({ authority = file("none") }))
    local strict <close> = net.listen(":0", { tls = { keys = file("localhost"), authority = file("other") } }, echo)
    assert.not_equal("a", try({ verify = false }, strict.address))
    assert.not_equal("a", try({ verify = false, keys = file("client") }, strict.address))
    local plain <close> = net.listen(":0", function(connection) return connection:write("220 hello\r\n") and connection:read_all() end)
    assert.equal("no_tls", try({ verify = false }, plain.address))
  end)

  it("accept is not held up by a client that begins no handshake", function()
    local server <close> = net.listen(":0", { tls = file("localhost"), timeout = 3600 })
    local silent <close> = assert(net.connect(server.address))
    assert.equal("timeout", code_of(server:accept(0.05)))
    local accepting = holt.go(server.accept, server)
    local client <close> = assert(net.connect(server.address, { tls = { verify = false } }))
    local accepted <close> = select(2, accepting:join())
    assert.equal("a", client:write("a") and accepted:read())
    accepting = holt.go(server.accept, server)
    holt.sleep(0)
    server:close()
    assert.equal("closed", code_of(select(2, accepting:join())))
    assert.not_equal("timeout", code_of(silent:read(1, PATIENCE)))
  end)

  it("trusts the authorities of the system", function()
    local server <close> = net.listen(":0", { tls = file("localhost") }, echo)
    local script = test.write("trust.lua",
      'print(assert(require("holt.net").connect(..., { tls = { name = "localhost" } })):tls().version)')
    local result = assert(holt.process.run({ "env", "SSL_CERT_FILE=" .. file("ca"), PROGRAM, "run", script, "--", server.address },
      CHILD))
    assert.equal("TLSv1.3\n", result.stdout)
  end)

  it("begins on an open connection, carries much data and half-closes", function()
    local a, b = pair({ max_bytes = 16 << 20 })
    local text = ("0123456789"):rep(1 << 20)
    holt.go(function()
      local _ <close> = b
      assert(b:read_line() and b:start_tls({ keys = file("localhost") }))
      assert(b:write(b:read_all() .. text))
    end)
    assert(a:write("STARTTLS\n") and a:start_tls({ authority = file("ca"), name = "localhost" }))
    assert(a:write("secret") and a:shutdown())
    assert(a:read_all(PATIENCE) == "secret" .. text)
    a:close()
  end)

  it("takes no plain text from before the handshake for encrypted text", function()
    local a, b = pair()
    assert(a:write("STARTTLS\nDELETE\n") and b:read_line())
    assert.equal("no_tls", code_of(b:start_tls({ keys = file("localhost") })))
    assert.is_nil((b:read()))
    a:close()
  end)
end)

describe("in simulation", function()
  local function nodes()
    local script = test.write("server.lua", [[
      holt, net = require "holt", require "holt.net"
      holt.stash.run = (holt.stash.run or 0) + 1
      local run = holt.stash.run
      net.listen("0.0.0.0:7", { tls = "/no/such.pem" }, function(c)
        for line in c:lines() do
          holt.sleep(tonumber(line) or 0)
          assert(c:write(run .. " " .. line .. "\n"))
        end
        c:write("bye\n")
      end)
      holt.stash.upper = holt.stash.upper or net.listen("unix:/run/s", function(c) c:write(c:read_all():upper()) end)
      function ask(c, line) return c:write(line .. "\n") and c:read_line() end
      function dial() return assert(net.connect("a:7", { tls = true })) end
      node = holt.node {}]])
    return { nodes = { { name = "a", script = script }, { name = "b", script = script } }, seeds = 2 }
  end

  it("a reload keeps port and connections, and a stop lets the answer through", function()
    test.sim("life", nodes(), function(s)
      assert.equal("1 x", s:eval("b", "old = dial() return ask(old, 'x')"))
      assert(s:reload("a"))
      assert.same({ "1 x", "2 x" }, s:eval("b", "busy = dial() return { ask(old, 'x'), ask(busy, 'x') }"))
      s:eval("b", "busy:write('2\\n') holt.sleep(0.5)")
      s:stop("a")
      assert.same({ "bye\n", "2 2\nbye\n" }, s:eval("b", "return { old:read_all(), busy:read_all() }"))
      assert.not_matches("drain_timeout", s:output("a"))
    end)
  end)

  it("a canceled connect leaves no connection open", function()
    test.sim("cancel", nodes(), function(s)
      s:eval("a", "server = net.listen('0.0.0.0:8', { insecure = true }, function(c) c:read_all() end)")
      assert.is_false(s:eval("b", [[
        collectgarbage("stop")
        local task = holt.go(net.connect, "a:8")
        holt.sleep(0)
        task:cancel()
        return task:join() == true]]))
      s:run(1)
      assert.equal(0, s:eval("a", "server:connections()"))
    end)
  end)

  it("a burst of connections waits for accept, up to max_connections #slow", function()
    local script = test.write("burst.lua", 'holt = require "holt" node = holt.node {}')
    test.sim("burst", { nodes = { { name = "a", script = script } }, seeds = 1 }, function(s)
      assert.equal(1100, s:eval("a", [[
        local server, clients, count = holt.net.listen(":7", { max_connections = 1100 }), {}, 0
        for i = 1, 1110 do clients[i] = holt.go(holt.net.connect, server.address) end
        holt.sleep(1)
        while server:accept(0) do count = count + 1 end
        return count]]))
    end)
  end)

  it("half-close, Unix sockets, back-pressure and cuts work", function()
    test.sim("faults", nodes(), function(s)
      assert(s:reload("b")) -- which a server in the stash outlives
      s:run(1)
      assert.equal("HI", s:eval("b", "local c = net.connect('unix:/run/s') c:write('hi') c:shutdown() return c:read_all()"))
      assert.equal("timeout", s:eval("b", "return select(2, dial():write('20\\n' .. ('x'):rep(8 << 20), 2)).code"))
      s:run(30)
      assert.not_matches("raised", s:output("a"))
      s:eval("b", "c = dial()")
      s:cut("a")
      assert.equal("timeout", s:eval("b", "c:write('x\\n') return select(2, c:read_line(3)).code"))
      s:heal()
      assert.equal("1 x", s:eval("b", "c:read_line()"))
    end)
  end)
end)

describe("a socket that is closed with unsent bytes #slow", function()
  local SIZE = 24 << 20
  local SLOW_CHILD = { timeout = 20 + PATIENCE, env = CHILD.env }

  local function reader_of_closed()
    local listener = assert(core.listen("127.0.0.1:0"))
    local reader = assert(core.connect(listener:address()))
    reader:pace()
    local writer = assert(listener:accept())
    listener:close()
    assert(writer:write(("x"):rep(SIZE)))
    writer:close()
    return reader
  end

  local function read_rest(reader, count)
    while true do
      local bytes, err = reader:read()
      if not bytes then
        reader:close()
        return count, err.code
      end
      count = count + #bytes
    end
  end

  it("sends them while the reader makes progress, and resets one that takes nothing", function()
    local stalled, slow, count = reader_of_closed(), reader_of_closed(), 0
    for _ = 1, 70 do
      count = count + #assert(slow:read(64 << 10))
      holt.sleep(0.1)
    end
    assert.same({ SIZE, "end_of_stream" }, { read_rest(slow, count) })
    assert.equal("connection_reset", select(2, read_rest(stalled, 0)))
  end)

  local WRITER = [[
    local connection = assert(require("holt").net.connect((...)))
    assert(connection:write(("x"):rep(1500000)))
    connection:close()]]
  -- Python can fix the size of its receive buffer, which would otherwise grow and take everything.
  local READER = [[
import socket, subprocess, sys, time
listener = socket.create_server(("127.0.0.1", 0))
listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
writer = subprocess.Popen(sys.argv[1:] + ["127.0.0.1:%d" % listener.getsockname()[1] ], stdout=subprocess.PIPE)
connection = listener.accept()[0]
stream, count = connection.makefile("rb"), 0
]]

  it("leaves a slow reader to the system once that has them all, so the script can end #tool", function()
    local writer = test.write("writer.lua", WRITER)
    local reader = test.write("reader.py", READER .. [[
while writer.poll() is None and count < 1000000:
    count += len(stream.read(5000))
    time.sleep(0.1)
print(writer.poll(), count + len(stream.read()))
]])
    local result = assert(holt.process.run({ "python3", reader, PROGRAM, "run", writer, "--" }, SLOW_CHILD))
    assert.equal("0 1500000\n", result.stdout, result.stderr)
  end)

  it("stays for a slow reader that answers, which the system alone would reset #tool", function()
    local writer = test.write("writer.lua", WRITER)
    local reader = test.write("reader.py", READER .. [[
while piece := stream.read(15000):
    count += len(piece)
    if count < 1200000:
        connection.send(b"k")
        time.sleep(0.1)
print(writer.wait(), count)
]])
    local result = assert(holt.process.run({ "python3", reader, PROGRAM, "run", writer, "--" }, SLOW_CHILD))
    assert.equal("0 1500000\n", result.stdout, result.stderr)
  end)

  it("stays for a reader that answers, although it is too slow to open its window in five seconds #tool", function()
    local writer = test.write("writer.lua", WRITER)
    local reader = test.write("reader.py", READER .. [[
for _ in range(70):
    count += len(connection.recv(100))
    connection.send(b"k")
    time.sleep(0.1)
count += len(stream.read())
print(writer.wait(), count)
]])
    local result = assert(holt.process.run({ "python3", reader, PROGRAM, "run", writer, "--" }, SLOW_CHILD))
    assert.equal("0 1500000\n", result.stdout, result.stderr)
  end)

  it("stays for that reader in a shutdown too #tool", function()
    local writer = test.write("writer.lua", 'require("holt").node { drain_timeout = 60 } ' .. WRITER .. [[
      print("closed")
      io.stdout:flush()
      require("holt").sleep(3600)]])
    local reader = test.write("reader.py", READER .. [[
writer.stdout.readline()
writer.terminate()
for _ in range(80):
    count += len(connection.recv(100))
    connection.send(b"k")
    time.sleep(0.1)
count += len(stream.read())
print(writer.wait(), count)
]])
    local result = assert(holt.process.run({ "python3", reader, PROGRAM, "run", writer, "--" }, SLOW_CHILD))
    assert.equal("0 1500000\n", result.stdout, result.stderr)
  end)

  it("stays for a slow reader that first speaks after over five seconds, while the process runs #tool", function()
    local writer = test.write("writer.lua", WRITER .. ' require("holt").sleep(20)')
    local reader = test.write("reader.py", READER .. [[
for _ in range(60):
    count += len(stream.read(10000))
    time.sleep(0.1)
connection.send(b"k")
print(count + len(stream.read()))
writer.terminate()
writer.wait()
]])
    local result = assert(holt.process.run({ "python3", reader, PROGRAM, "run", writer, "--" }, SLOW_CHILD))
    assert.equal("1500000\n", result.stdout, result.stderr)
  end)

  it("warns when it leaves them to the system, because the reader has stalled", function()
    local server <close> = assert(net.listen(":0"))
    local writer = test.holt("run", test.write("writer.lua", WRITER .. ' require("holt").sleep(3600)'), "--", server.address)
    writer:wait_output("a closed socket leaves %d+ unsent bytes", SLOW_CHILD.timeout)
  end)

  it("warns when it drops them", function()
    local listener = assert(core.listen("127.0.0.1:0"))
    finally(function() listener:close() end)
    listener:pace()
    local writer = test.write("writer.lua", [[
      local stream = assert(require("holt.core").connect((...)))
      assert(stream:write(("x"):rep(64 << 20)))
      stream:close()]])
    local result = assert(holt.process.run({ PROGRAM, "run", writer, "--", listener:address() }, SLOW_CHILD))
    assert.matches("closed socket or pipe drops %d+ unsent bytes", result.stderr)
  end)

  it("resets a reader that trickles for over a minute", function()
    local reader, code = reader_of_closed(), nil
    for _ = 1, 124 do
      local _, err = reader:read(64 << 10)
      code = code or err and err.code
      holt.sleep(0.5)
    end
    assert.equal("connection_reset", code or select(2, read_rest(reader, 0)))
    reader:close()
  end)
end)
