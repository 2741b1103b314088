--- The end of a WebSocket, on the virtual clock. Node 1 has the server, and node 2 the client.
-- Tags: http
local holt = require("holt")
local test = require("holt.test")

local COUNT = 300

-- Either side can send COUNT messages, or read them slowly and answer each.
local SCRIPT = ([[
  holt = require "holt"
  node = holt.node {}
  seen = holt.stash.seen or { count = 0 }
  holt.stash.seen = seen
  function send_all(socket)
    holt.go(function() for _ in socket:messages() do end end)
    for _ = 1, %d do assert(socket:send(("7"):rep(4000))) end
  end
  function read_slowly(socket)
    for _ in socket:messages() do
      seen.count = seen.count + 1
      holt.sleep(0.1)
      socket:send("stored")
    end
    seen.code, seen.reason, seen.error = socket.code, socket.reason, select(2, socket:receive()).message
  end
  function open(path, options)
    return assert(holt.http.websocket("ws://n1:8080" .. path, options))
  end
  if node.name == "n1" then
    web = node:http { listen = "0.0.0.0:8080", insecure = true }
    web:websocket("/reads", read_slowly):websocket("/sends", send_all)
    web:websocket("/answers", function(socket)
      for _ in socket:messages() do socket:send("stored") end
      seen.code, seen.reason = socket.code, socket.reason
    end)
  elseif holt.stash.sends_at_start then
    holt.stash.sends_at_start = nil
    holt.go(function()
      send_all(open("/reads"))
      seen.is_sent = true
    end)
  end]]):format(COUNT)

local function simulate(f)
  test.sim("WebSocket", { nodes = 2, seeds = 1, script = test.write("closing.lua", SCRIPT) }, f)
end

-- A client of a server that has agreed to the upgrade, and then reads without ever answering.
local MUTE = [[
  local mute = assert(holt.net.listen("127.0.0.1:9000", function(connection)
    local key = assert(connection:read_until("\r\n\r\n")):match("Key: (%S+)")
    connection:write("HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: upgrade\r\nSec-WebSocket-Accept: "
      .. require("holt.http.socket").accept_of(key) .. "\r\n\r\n")
    holt.go(function() while connection:write("\x81\1a") do holt.sleep(1) end end)
    connection:read_all { timeout = 1000 }
    seen.is_cut = true
  end))
  socket = assert(holt.http.websocket("ws://127.0.0.1:9000/", { idle_timeout = 20 }))
  assert(socket:send("a"))]]

describe("the close of a WebSocket", function()
  it("returns at once, and a slow server gets all messages and the reason", function()
    simulate(function(s)
      assert.equal(0, s:eval(2, [[local socket = open("/reads")
        send_all(socket)
        holt.sleep(0.5)
        local began = holt.time.now()
        socket:close(4000, "that\nwas all")
        return holt.time.now() - began]]))
      s:run(40)
      assert.same({ count = COUNT, code = 4000, reason = "that\nwas all",
        error = "the WebSocket is closed (4000)" }, s:eval(1, "seen"))
    end)
  end)

  it("loses nothing when the server's handler returns", function()
    simulate(function(s)
      s:eval(2, "holt.go(read_slowly, open('/sends')) return")
      s:run(40)
      assert.same({ COUNT, 1000 }, { s:eval(2, "seen.count, seen.code") })
    end)
  end)

  it("loses nothing when a reload closes the client", function()
    simulate(function(s)
      s:eval(2, "holt.stash.sends_at_start = true")
      s:reload(2)
      while not s:eval(2, "seen.is_sent") do
        s:run(0.5)
      end
      s:reload(2)
      s:run(40)
      assert.same({ COUNT, 1001 }, { s:eval(1, "seen.count, seen.code") })
    end)
  end)

  it("loses no earlier message when a send is canceled, and does not wait then", function()
    simulate(function(s)
      local sent = s:eval(2, [[local socket, sent = open("/reads"), 0
        holt.go(function() for _ in socket:messages() do end end)
        while holt.timeout(0.05, socket.send, socket, ("7"):rep(100000)) do sent = sent + 1 end
        assert(select(2, holt.timeout(0.001, socket.close, socket)) == nil)
        return sent]])
      s:run(40)
      assert.same({ sent, 1000 }, { s:eval(1, "seen.count, seen.code") })
    end)
  end)

  it("goes on when it is canceled behind another task's send", function()
    simulate(function(s)
      s:eval(2, [[local socket = open("/reads")
        holt.go(function() while socket:send(("7"):rep(100000)) do seen.count = seen.count + 1 end end)
        holt.sleep(1.05)
        assert(select(2, holt.timeout(0.001, socket.close, socket)).code == "timeout")]])
      s:run(40)
      assert.same({ s:eval(2, "seen.count"), 1000 }, { s:eval(1, "seen.count, seen.code") })
    end)
  end)

  for option, seconds in pairs({ ["nil"] = 20, ["{ timeout = 5 }"] = 5 }) do
    it(("cuts a server that talks on and never confirms after %d s, with a warning"):format(seconds), function()
      simulate(function(s)
        s:eval(2, MUTE .. (" socket:close(%s)"):format(option))
        s:run(seconds - 1)
        assert.is_nil(s:eval(2, "seen.is_cut"))
        s:run(2)
        assert.is_true(s:eval(2, "seen.is_cut"))
        assert.matches(("ws://127.0.0.1:9000/ got no answer to its close frame within %d s"):format(seconds), s:output(2), 1, true)
      end)
    end)
  end

  it("lingers for a second only if a client has sent no message", function()
    simulate(function(s)
      s:eval(2, (MUTE:gsub('assert%(socket:send%("a"%)%)', "socket:close()")))
      s:run(2)
      assert.is_true(s:eval(2, "seen.is_cut"))
      assert.not_matches("may be lost", s:output(2))
    end)
  end)

  it("does not meet the fields that a script has put on the socket", function()
    simulate(function(s)
      assert.same({ "the WebSocket is closed (1000)", "mine", "mine" }, { s:eval(2, [[local socket = open("/answers")
        for name in ("burst cause unanswered received_at has_sent"):gmatch("%S+") do socket[name] = "mine" end
        assert(socket:send("a") and socket:receive())
        socket:close()
        return select(2, socket:receive()).message, socket.received_at, socket.has_sent]]) })
    end)
  end)

  it("warns if the connection breaks before the other side has confirmed", function()
    simulate(function(s)
      s:eval(1, "web:websocket('/deaf', function() holt.sleep(1000) end) return")
      s:eval(2, [[local socket = open("/deaf")
        while holt.timeout(1, socket.send, socket, ("7"):rep(100000)) do end
        socket:close({ timeout = 2 })]])
      s:run(5)
      assert.matches("ws://n1:8080/deaf was disconnected before its close was confirmed", s:output(2), 1, true)
    end)
  end)

  it("does not warn of a server that reads everything, and then ends the connection without a close", function()
    simulate(function(s)
      s:eval(2, MUTE:gsub("holt.go%(.-1000 }", "connection:read_exactly(15)") .. " socket:close()")
      s:run(30)
      assert.is_true(s:eval(2, "seen.is_cut"))
      assert.not_matches("may be lost", s:output(2))
    end)
  end)

  for name, path in pairs({ ["has returned"] = "/sends", ["waits in a send"] = "/floods" }) do
    it("holds up a closing server for a second only, if the handler " .. name, function()
      simulate(function(s)
        s:eval(1, "web:websocket('/floods', function(socket) while socket:send(('7'):rep(100000)) do end end) return")
        s:eval(2, [[frozen = assert(holt.net.connect("n1:8080"))
          frozen:write("GET " .. ... .. " HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
            .. "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n")]], path)
        s:run(5)
        assert.near(1, s:eval(1, "local began = holt.time.now() web:close() return holt.time.now() - began"), 0.1)
        assert.matches("at GET " .. path .. " got no answer to its close frame", s:output(1), 1, true)
      end)
    end)
  end
end)

describe("a WebSocket that only sends", function()
  it("names its full inbox in the error and the log, and to the other side", function()
    simulate(function(s)
      local message = s:eval(2, [[local socket = open("/answers", { idle_timeout = 2 })
        for _ = 1, 4000 do assert(socket:send("1")) end
        holt.sleep(3)
        return select(2, socket:send("1")).message]])
      assert.matches("(1006): its inbox was full", message, 1, true)
      assert.matches("ws://n1:8080/answers has closed: its inbox was full", s:output(2), 1, true)
      assert.same({ 1008, "the receiver's inbox is full" }, { s:eval(1, "seen.code, seen.reason") })
    end)
  end)

  it("names it too when a send times out first", function()
    simulate(function(s)
      s:eval(1, "web:websocket('/echo', function(socket) for text in socket:messages() do socket:send(text) end end) return")
      assert.matches("its inbox was full", s:eval(2, [[local socket = open("/echo")
        while true do
          local ok, err = socket:send(("7"):rep(100000), { timeout = 2 })
          if not ok then return err.message end
        end]]))
    end)
  end)
end)

describe("a WebSocket that receives slowly", function()
  it("does not blame its full inbox when the other side breaks off", function()
    simulate(function(s)
      s:eval(2, [[local socket = open("/reads")
        send_all(socket)
        socket.connection.stream:close(true)]])
      s:run(40)
      assert.equal("the WebSocket is closed (1006)", s:eval(1, "seen.error"))
      assert.not_matches("inbox", s:output(1))
    end)
  end)
end)

describe("a process whose WebSocket is not confirmed", function()
  -- The server answers one message, and then freezes.
  local function start()
    local server = test.start({ name = "server", script = [[web = require("holt").node {}:http { listen = ":0" }
      web:websocket("/", function(socket) for text in socket:messages() do socket:send(text) end end)]] })
    local client = test.start({ name = "client", script = "holt = require 'holt' node = holt.node {}" })
    client:eval(("socket = holt.http.websocket('ws://%s', { proxy = '', idle_timeout = 3600 })"):format(server:eval("web.address")))
    assert.equal("a", (client:eval("socket:send('a') return socket:receive()")))
    server:pause()
    finally(function() server:resume() end)
    return client
  end

  local function assert_warning(client)
    assert.matches("the close of 1 WebSockets is not confirmed", client:output(), 1, true)
  end

  for name, finish in pairs({
    ["stops"] = function(client) return client:stop() end,
    ["calls os.exit"] = function(client)
      client:eval("holt.after(0, function() os.exit(0) end) return")
      return client:wait()
    end,
    ["calls holt.exit"] = function(client)
      client:eval("holt.after(0, function() holt.exit(0) end) return")
      return client:wait()
    end,
  }) do
    it("does not wait for a frozen server when it " .. name .. ", and warns of an overdue close", function()
      local client = start()
      client:eval("socket:close(1001) holt.after(1.1, function() is_overdue = true end) return")
      client:wait_for("is_overdue")
      assert.equal(0, finish(client))
      assert_warning(client)
    end)

    it("warns of the script's own close, although each message has its answer, when it " .. name, function()
      local client = start()
      client:eval("socket:close()")
      assert.equal(0, finish(client))
      assert_warning(client)
    end)

    it("warns of a message without an answer when it " .. name, function()
      local client = start()
      client:eval("socket:send('b')")
      assert.equal(0, finish(client))
      assert_warning(client)
    end)
  end

  it("warns if the other side talks, but does not read", function()
    local server = test.start({ name = "server", script = [[holt = require "holt" web = holt.node {}:http { listen = ":0" }
      web:websocket("/", function(socket) while socket:send("news") do holt.sleep(0.01) end end)]] })
    local client = test.start({ name = "client", script = "holt = require 'holt' node = holt.node {}" })
    client:eval(("socket = holt.http.websocket('ws://%s', { proxy = '' })"):format(server:eval("web.address")))
    client:eval([[sent = 0
      holt.go(function() while socket:send(("x"):rep(60000)) do sent = sent + 1 socket:receive() end end)
      repeat local before = sent holt.sleep(0.2) until sent == before
      for _ = 1, 30 do socket:receive() end]])
    client:eval("holt.after(0, function() holt.exit(0) end) return")
    assert.equal(0, (client:wait()))
    assert_warning(client)
  end)

  it("warns if the other side talks, and its system has taken a backlog that it does not read", function()
    local server = test.start({ name = "server", script = [[holt = require "holt" web = holt.node {}:http { listen = ":0" }
      web:websocket("/", function(socket) while socket:send("news") do holt.sleep(0.01) end end)]] })
    local client = test.start({ name = "client", script = "holt = require 'holt' node = holt.node {}" })
    client:eval(("socket = holt.http.websocket('ws://%s', { proxy = '', idle_timeout = 3600 })"):format(server:eval("web.address")))
    client:eval([[for _ = 1, 10 do assert(socket:send(("x"):rep(10000))) end
      for _ = 1, 60 do socket:receive() end]])
    client:eval("holt.after(0, function() holt.exit(0) end) return")
    assert.equal(0, (client:wait()))
    assert_warning(client)
  end)

  it("does not warn of what it has sent little by little to a side that talks", function()
    local server = test.start({ name = "server", script = [[web = require("holt").node {}:http { listen = ":0" }
      web:websocket("/", function(socket) for _ in socket:messages() do socket:send("ok") socket:send("news") end end)]] })
    local client = test.start({ name = "client", script = "holt = require 'holt' node = holt.node {}" })
    client:eval(("socket = holt.http.websocket('ws://%s', { proxy = '', idle_timeout = 3600 })"):format(server:eval("web.address")))
    client:eval([[local core = require "holt.core"
      local now, ahead = core.now, 0
      function core.now() return now() + ahead end
      for _ = 1, 100 do
        ahead = ahead + 600
        assert(socket:send(("x"):rep(1000)) and socket:receive() and socket:receive())
      end]])
    client:eval("holt.after(0, function() holt.exit(0) end) return")
    assert.equal(0, (client:wait()))
    assert.not_matches("WebSocket", client:output())
  end)

  it("does not warn if each message has its answer", function()
    local client = start()
    client:eval("holt.after(0, function() holt.exit(0) end) return")
    assert.equal(0, (client:wait()))
    assert.not_matches("WebSocket", client:output())
  end)
end)

describe("a spec whose WebSocket lingers", function()
  local server
  setup(function()
    server = test.start({ name = "server", script = [[
      web = require("holt").node {}:http { listen = ":0" }:websocket("/", function(socket) socket:receive() end)]] })
  end)
  teardown(function() server:resume() end)

  it("leaves no socket behind", function()
    local _ <close> = assert(holt.http.websocket("ws://" .. server:eval("web.address"), { proxy = "" }))
    server:pause()
  end)
end)
