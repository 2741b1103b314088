--- holt.http.websocket, and the choice of its proxy.
-- Tags: http sample=3
local certificates = require("spec.helper.certificates")
local connect_proxy = require("spec.helper.connect_proxy")
local holt = require("holt")
local proxies = require("holt.http.proxy")
local sockets = require("holt.http.socket")
local test = require("holt.test")
local webs = require("spec.helper.web")

local function echo(socket)
  for message, is_binary in socket:messages() do
    socket:send(message, is_binary)
  end
end

-- The URL of a server that answers each request with `answer`, in which ACCEPT stands for the right key.
local function answering(answer)
  local server = webs.keep(assert(holt.net.listen("127.0.0.1:0", function(connection)
    local key = assert(connection:read_until("\r\n\r\n")):match("Key: (%S+)")
    connection:write((answer:gsub("ACCEPT", sockets.accept_of(key))))
  end)))
  return "ws://" .. server.address
end

describe("the client of a WebSocket", function()
  before_each(function() webs.keep(connect_proxy.hide_variables()) end)
  after_each(webs.close_all)
  teardown(certificates.remove)

  it("carries texts, bytes and JSON, and tells the server its close code", function()
    local web, code = webs.serve(), nil
    web:websocket("/echo", function(socket)
      echo(socket)
      code = socket.code
    end)
    local socket = assert(holt.http.websocket(("ws://%s/echo"):format(web.address)))
    local large = ("\xFF"):rep(300000)
    assert(socket:send("ä") and socket:send({ 1 }) and socket:send(large))
    assert.same({ "ä", false }, { socket:receive() })
    assert.same({ "[1]", false }, { socket:receive() })
    assert.same({ large, true }, { socket:receive() })
    socket:close(4001)
    test.wait_until("the server has the code", function() return code == 4001 end)
    assert.equal("closed", select(2, socket:send("late")).code)
  end)

  it("sends headers, the query, the login of the URL and its subprotocols", function()
    local web = webs.serve():websocket("/", function(socket, request)
      socket:send({ request.headers["x-shop"], request.query.a, request.headers.authorization })
    end, { protocols = { "v2" } })
    local socket <close> = assert(holt.http.websocket(("ws://me:p%%40ss@%s?a=ü"):format(web.address),
      { headers = { ["X-Shop"] = "7" }, protocols = { "v1", "v2" } }))
    assert.equal("v2", socket.protocol)
    assert.same({ "7", "ü", "Basic " .. holt.base64.encode("me:p@ss") }, holt.json.decode(assert(socket:receive())))
  end)

  it("checks the server's certificate, also through a proxy with a password", function()
    local files, proxy = certificates.get(), webs.keep(connect_proxy.start("me:se:cret"))
    local web = webs.serve({ tls = { certificate = files.certificate, key = files.key } }):websocket("/", echo)
    local place = web.address:gsub("^[^:]*", certificates.NAME)
    local function open(site, authority, login)
      return holt.http.websocket("wss://" .. site, { tls = { authority = authority }, proxy = login .. proxy.address })
    end
    local socket <close> = assert(open(place, files.authority, "http://me:se%3Acret@"))
    assert(socket:send("a"))
    assert.equal("a", socket:receive())
    assert.same({ place }, proxy.targets)
    assert.equal("wrong_authority", select(2, open(place, files.other_authority, "me:se:cret@")).code)
    assert.equal("wrong_name", select(2, open(web.address, files.authority, "me:se:cret@")).code)
    local _, err = open(place, files.authority, "me:guess@")
    assert.same({ "denied", 407 }, { err.code, err.status })
    assert.not_matches("guess", err.message)
  end)

  local AGREED = "HTTP/1.1 101 OK\r\nUpgrade: WebSocket\r\nConnection: upgrade\r\nSec-WebSocket-Accept: ACCEPT\r\n"

  it("gets a message that comes in one piece with the handshake, behind an interim answer", function()
    local socket <close> = assert(holt.http.websocket(answering("HTTP/1.1 103 Hints\r\n\r\n" .. AGREED .. "\r\n\x81\2hi")))
    assert.equal("hi", socket:receive())
  end)

  it("masks even its first pong in a way that the server cannot foresee", function()
    local pongs = {}
    local server = webs.keep(assert(holt.net.listen("127.0.0.1:0", function(connection)
      local key = assert(connection:read_until("\r\n\r\n")):match("Key: (%S+)")
      connection:write(AGREED:gsub("ACCEPT", sockets.accept_of(key)) .. "\r\n\x89\1a")
      table.insert(pongs, (connection:read(7)))
    end)))
    for _ = 1, 2 do
      webs.keep(assert(holt.http.websocket("ws://" .. server.address)))
    end
    test.wait_until("both have answered", function() return pongs[2] end)
    assert.not_equal(pongs[1], pongs[2])
  end)

  it("closes after a message over `max_bytes`, and after a frame with a mask", function()
    for frame, code in pairs({ ["\x81\3abc"] = 1009, ["\x81\x81\0\0\0\0a"] = 1002 }) do
      local socket <close> = assert(holt.http.websocket(answering(AGREED .. "\r\n" .. frame), { max_bytes = 2 }))
      assert.is_nil((socket:receive()))
      assert.equal(code, socket.code)
    end
  end)

  for _, case in ipairs({
    { "HTTP/1.1 200 OK\r\n\r\n<html>", "protocol", "answered 200.*captive portal" },
    { "HTTP/1.1 302 Found\r\nLocation: http://login.example/?secret\r\n\r\n", "protocol", "redirects to http://login.example/;" },
    { "HTTP/1.1 401 No\r\n\r\n", "denied", "answered 401.*credentials" },
    { "HTTP/1.1 404 No\r\n\r\n", "not_found", "answered 404" },
    { "HTTP/1.1 502 No\r\n\r\n", "unreachable", "answered 502.*no server behind it" },
    { "SSH-2.0-OpenSSH\r\n", "protocol", "does not answer in HTTP" },
    { "HTTP/1.1 101", "connection_reset", "closed the connection" },
    { "HTTP/1.1 200 OK\r\n" .. ("a"):rep(40000), "protocol", "more than 32768 bytes" },
    { AGREED:gsub("ACCEPT", "other") .. "\r\n", "protocol", "Accept does not fit" },
    { AGREED .. "Sec-WebSocket-Protocol: chat\r\n\r\n", "protocol", "subprotocol that was not offered" },
    { AGREED .. "Sec-WebSocket-Extensions: permessage-deflate\r\n\r\n", "protocol", "extension" },
  }) do
    it("names the cause of a refusal: " .. case[3], function()
      local _, err = holt.http.websocket(answering(case[1]))
      assert.equal(case[2], err.code)
      assert.matches(case[3], err.message)
    end)
  end

  it("names the host of a URL with an @ in its query, and nothing of that query", function()
    local url = answering("HTTP/1.1 404 No\r\n\r\n") .. "/feed"
    local _, err = holt.http.websocket(url .. "?user=ada@example.org&token=hunter2")
    assert.equal(url, err.message:match("^(%S+): "))
    assert.not_matches("hunter2", select(2, webs.request("http://ada:hunter2/x@127.0.0.1:1/")).message)
  end)

  it("refuses bad input before it connects", function()
    for _, url in ipairs({ "http://localhost/", "ws:///", "ws://localhost/a b", "ws://local%0Ahost/", "ws://localhost:0/" }) do
      assert.equal("bad_address", select(2, holt.http.websocket(url)).code, url)
    end
    assert.equal("bad_address", select(2, holt.http.websocket("ws://localhost/", { proxy = "socks5://localhost" })).code)
    assert.equal("no_tls", select(2, holt.http.websocket("ws://localhost/", { tls = true })).code)
    assert.error_matches(function() holt.http.websocket("ws://localhost/", { headers = { Upgrade = "h2c" } }) end, "handshake")
    assert.error_matches(function() holt.http.websocket("ws://localhost/", { headers = { A = "b\r\nC: d" } }) end, "line breaks")
  end)

  it("times out, and closes with a reload, in the simulation", function()
    webs.simulate([[
      codes = holt.stash.codes or {}
      holt.stash.codes = codes
      node:http { listen = ":8080" }:websocket("/", function(socket)
        socket:receive()
        table.insert(codes, socket.code)
      end)
      silent = assert(holt.net.listen(":0", function(connection) connection:read_all() end))
      assert(holt.http.websocket("ws://localhost:8080/"))]], function(s)
      assert.equal("timeout", s:eval(1, "select(2, holt.http.websocket('ws://' .. silent.address)).code"))
      s:reload(1)
      s:run(5)
      assert.same({ 1001 }, s:eval(1, "codes"))
    end)
  end)
end)

describe("the proxy of a WebSocket", function()
  local function chosen(host, variables, given)
    local proxy = proxies.choose({ host = host, has_tls = true }, given, function(name) return variables[name] end)
    return proxy and ("%s:%d"):format(proxy.host, proxy.port)
  end

  it("is the option, or the variable for its scheme", function()
    assert.equal("a:1080", chosen("host", { https_proxy = "a", HTTPS_PROXY = "b:1", http_proxy = "c:1" }))
    assert.equal("b:1", chosen("host", { ALL_PROXY = "http://b:1/" }))
    assert.equal("d:1", chosen("host", { https_proxy = "a:1" }, "d:1"))
    assert.is_nil(chosen("host", { https_proxy = "a:1" }, ""))
    assert.is_nil(chosen("host", { http_proxy = "c:1" }))
  end)

  it("is left out for the names and networks of no_proxy", function()
    local variables = { https_proxy = "a:1", NO_PROXY = ".Example.org, 10.16.0.0/12,fd00::/8 ::1" }
    for _, host in ipairs({ "example.org", "www.EXAMPLE.org.", "10.31.255.1", "fd12::1", "::1" }) do
      assert.is_nil(chosen(host, variables), host)
    end
    for _, host in ipairs({ "badexample.org", "example.org.uk", "10.32.0.1", "fe00::1" }) do
      assert.equal("a:1", chosen(host, variables), host)
    end
    assert.is_nil(chosen("host", { no_proxy = "*" }, "a:1"))
  end)
end)
