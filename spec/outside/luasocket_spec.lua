local holt = require("holt")
local test = require("holt.test")

local socket = require("holt.net.socket")

local PATIENCE = require("holt.test.waiting").timeout

-- Debian's lua-socket. Client and server share one process: a client that stalls it gets no answer.
local MAIL = [[
  local holt = require "holt"
  holt.net.socket.install()
  local smtp = require "socket.smtp"
  local server = assert(holt.net.listen(":0", function(connection)
    local function reply(text) holt.sleep(0.01) assert(connection:write(text .. "\r\n")) end
    reply("220 ready")
    for line in connection:lines() do
      print(line)
      if line == "DATA" then
        reply("354 go on")
        print(connection:read_until("\r\n.\r\n"))
      end
      reply(line:find("stranger") and "550 unknown user" or line:find("^EHLO") and "250-hello\r\n250 HELP" or "250 ok")
    end
  end))
  local function send(to)
    return smtp.send { server = "127.0.0.1", port = server.address:match("%d+$"), domain = "shop", from = "<shop@example.org>", rcpt = to,
      source = smtp.message { headers = { subject = "Order 7" }, body = "Paid.\r\n.dot" } }
  end
  print("result", send("<ada@example.org>"))
  print("result", send("<stranger@example.org>"))
  server:close()
]]

local function run(script)
  local program = os.getenv("HOLT_PROGRAM") or "build/release/holt"
  local result = assert(holt.process.run({ program, "run", test.write("script.lua", script) }, { timeout = PATIENCE }))
  assert.equal(0, result.code, result.stderr)
  return result
end

describe("holt.net.socket", function()
  it("carries LuaSocket's own socket.smtp", function()
    if not package.searchpath("socket.smtp", package.path) then
      return pending("lua-socket is not installed")
    end
    local result = run(MAIL)
    assert.matches("^EHLO shop\nMAIL FROM:<shop@example.org>\nRCPT TO:<ada@example.org>\nDATA\n", result.stdout)
    assert.matches("Subject: Order 7\r\n.*\r\nPaid%.\r\n%.%.dot\nQUIT\nresult\t1\n.*result\tnil\t550 unknown user\n$", result.stdout)
  end)

  -- The same dialogue on both modules: LuaSocket gives the expected values.
  local function dialogue(module)
    local seen = {}
    local function note(...)
      local values = table.pack(...)
      while values.n > 0 and values[values.n] == nil do
        values.n = values.n - 1
      end
      seen[#seen + 1] = values
    end
    local server = assert(module.bind("127.0.0.1", 0))
    local host, port = server:getsockname()
    server:settimeout(0)
    note(server:accept())
    local client = assert(module.connect(host, port))
    note(module.select({ client, server }, nil, 20)[1] == server)
    local other = assert(server:accept())
    note(tonumber((select(2, client:getsockname()))) == tonumber((select(2, other:getpeername()))))
    note(client:send("--one\r\ntwo\nabcdefgh\rpart--", 3, -3))
    note(other:receive())
    note(other:receive("*l", "pre"))
    note(other:receive(5, "12"))
    other:settimeout(0.02)
    note(other:receive())
    note(other:receive(3, "x"))
    note(select(3, module.select({ other }, nil, 0.01)))
    note(module.select(nil, { other }, 20)[1], select(2, module.select(nil, { other }, 20))[other])
    other:settimeout(20)
    note(client:send("tail"), client:shutdown("send"))
    note(other:receive("*a"))
    note(other:receive("*a"))
    note(other:send("ab"), other:close())
    note(client:receive(5))
    note((client:getstats()), client:close(), server:close())
    note(module.connect(host, port))
    note(module.protect(function() module.newtry(function() note("finalized") end)(nil, "why") end)())
    note(module.skip(1, pcall(module.protect(error), "raised", 0)))
    note((module.dns.toip("127.0.0.1")))

    local receiver, sender = module.udp(), module.udp()
    assert(receiver:setsockname("127.0.0.1", 0))
    receiver:settimeout(0)
    note(receiver:receive())
    note(sender:sendto("ping", receiver:getsockname()))
    note(module.select({ receiver }, nil, 20)[1] == receiver)
    local data, from, from_port = receiver:receivefrom()
    note(data, from, receiver:sendto("pong", from, from_port))
    sender:settimeout(20)
    note(sender:receive(3))
    note(sender:close(), receiver:close())
    return seen
  end

  it("gives the results of LuaSocket, partial ones too", function()
    local is_there, real = pcall(require, "socket")
    if not is_there then
      return pending("lua-socket is not installed")
    end
    assert.same(dialogue(real), dialogue(socket))
  end)

  it("finishes a connect that did not wait as LuaSocket does", function()
    local is_there, real = pcall(require, "socket")
    if not is_there then
      return pending("lua-socket is not installed")
    end
    local server <close> = assert(socket.bind("127.0.0.1", 0))
    local net, gate = require("holt.net"), nil
    local connect = net.connect
    finally(function() net.connect = connect end)
    function net.connect(address) -- on loopback it could end within the first call
      gate:wait()
      return connect(address)
    end
    local function after_connect(module, port, ask)
      local client = module.tcp()
      gate = require("holt.core").gate()
      client:settimeout(0)
      assert.same({ nil, "timeout" }, { client:connect("127.0.0.1", port) })
      gate:open()
      client:settimeout(PATIENCE)
      local seen = ask(module, client, port)
      client:close()
      return seen
    end
    local function again(module, client, port)
      module.select(nil, { client }, PATIENCE)
      local first = { client:connect("127.0.0.1", port) }
      return { first, first[1] and { client:connect("127.0.0.1", port) } }
    end
    local function option(module, client)
      module.select(nil, { client }, PATIENCE)
      return { client:getoption("error"), (client:getoption("error")) }
    end
    local function send(_, client) return { client:send("x") } end
    local function receive(_, client) return { client:receive() } end
    local open, shut = select(2, server:getsockname()), test.free_port()
    for port, asks in pairs { [open] = { again, option, send }, [shut] = { again, option, send, receive } } do
      for _, ask in ipairs(asks) do
        assert.same(after_connect(real, port, ask), after_connect(socket, port, ask))
      end
    end
  end)

  it("gives no descriptor of the system, and takes none", function()
    local server <close> = assert(socket.bind("127.0.0.1", 0))
    local client <close> = assert(socket.connect("127.0.0.1", (select(2, server:getsockname()))))
    local datagrams <close> = socket.udp()
    for _, object in ipairs { server, client, datagrams } do
      local number = object:getfd()
      assert(number < -1 and number >= -2 ^ 31, number)
      assert.is_nil((object:setfd(1)))
      assert.equal(number, object:getfd())
    end
    local other <close> = assert(server:accept())
    assert(client:send("still\n"))
    assert.equal("still", other:receive())
  end)

  it("lets a request through LuaSec fail, names the cause, and leaves the files of the process alone", function()
    if not (package.searchpath("ssl.https", package.path) and package.searchpath("socket.http", package.path)) then
      return pending("lua-sec is not installed")
    end
    local result = run([[
      local holt = require "holt"
      local site = assert(holt.net.listen(":0", function(connection) connection:read() end))
      holt.net.socket.install()
      for _ = 1, 30 do
        assert(not require("socket.http").request("https://" .. site.address .. "/"))
        collectgarbage()
      end
      print(holt.net.connect(site.address) ~= nil)
      os.exit(0)
    ]])
    assert.equal("true\n", result.stdout)
    assert.matches("LuaSec cannot use it; call socket:start_tls", result.stderr)
  end)

  it("tells how far a send came, so that the rest can follow #slow", function()
    local server <close> = assert(socket.bind("127.0.0.1", 0))
    local client <close> = assert(socket.connect("127.0.0.1", (select(2, server:getsockname()))))
    local other <close> = assert(server:accept())
    local text = ("0123456"):rep(5 << 20)
    client:settimeout(0.05)
    local _, problem, last = client:send(text)
    assert.equal("timeout", problem)
    client:settimeout(nil)
    holt.go(client.send, client, text, last + 1)
    assert(other:receive(#text) == text)
  end)

  it("opens no port to other machines unasked", function()
    assert.matches("insecure = true", select(2, socket.bind("*", 0)))
  end)
end)
