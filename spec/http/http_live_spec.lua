-- Tags: http asan
local holt = require("holt")
local languages = require("spec.helper.languages")
local nodes = require("holt.test")
local webs = require("spec.helper.web")

local PATIENCE = require("holt.test.waiting").timeout
local UPGRADE = "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
  .. "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"

-- Node's WebSocket sends these, and returns the first `count` messages and the code of the close.
local function talk(web, sends, count)
  return languages.javascript(([[
    const socket = new WebSocket("ws://%s/"), heard = [];
    socket.binaryType = "arraybuffer";
    socket.onopen = () => %s.forEach(message => socket.send(message));
    socket.onmessage = ({ data }) => heard.push(data.byteLength ?? data) == %d && socket.close(4000);
    return new Promise(done => socket.onclose = ({ code }) => done([...heard, code]));]]):format(web.address, sends, count))
end

local function echo(socket)
  for message, is_binary in socket:messages() do
    assert(message ~= "raise", "as asked")
    socket:send(message, is_binary)
  end
end

local function subscriptions(node, count)
  nodes.wait_until(function()
    return node:status().limits.subscriptions.used == count
  end)
end

describe("a WebSocket", function()
  after_each(webs.close_all)

  it("carries texts and bytes both ways, and closes with the right code", function()
    nodes.expect_error("as asked")
    local web, _, raised = webs.serve()
    web:websocket("/", echo)
    assert.same({ "ä", "", 900000, 4000 }, talk(web, '["ä", "", new Uint8Array(900000)]', 3))
    assert.same({ 1011 }, talk(web, '["raise"]', 1))
    assert.equal(1, #raised)
  end)

  for name, case in pairs({
    ["a message over the limit"] = { 1009, "\x82\xFF\0\0\1\0\0\0\0\0\0\0\0\0x" },
    ["a frame without a mask"] = { 1002, "\x81\1x" },
    ["a text that is not UTF-8"] = { 1007, "\x81\x81\0\0\0\0\xFF" },
  }) do
    it("closes after " .. name, function()
      local answer = webs.read(webs.connect(webs.serve():websocket("/", echo), UPGRADE .. "\r\n" .. case[2]))
      assert.matches("s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n\x88\2" .. string.pack(">I2", case[1]), answer, 1, true)
    end)
  end

  it("keeps messages past the close, and cancels a handler that outstays it", function()
    webs.simulate([[
      heard, web = 0, node:http { listen = ":0", handler_timeout = 0.3 }
      web:websocket("/", function(socket)
        holt.sleep(0.1)
        code = socket.code
        for _ in socket:messages() do heard = heard + 1 end
        is_over = not pcall(holt.sleep, 1000)
      end)]], function(s)
      s:eval(1, [[local connection = connect(web, ...)
        for _ = 1, 5 do
          assert(connection:write("\x81\x81\0\0\0\0m\x89\x81\0\0\0\0a") and connection:read_until("\x8A\1a"))
        end
        connection:close()]], UPGRADE .. "\r\n")
      s:run(1)
      assert.same({ true, 5, true }, { s:eval(1, "code ~= nil, heard, is_over") })
    end)
  end)

  it("answers pings, pings a silent client, and cuts it", function()
    webs.simulate('web = node:http { listen = ":0", idle_timeout = 0.4 }:websocket("/", function(socket) socket:receive() end)', function(s)
      assert.matches("\r\n\r\n\x8A\1a\x89\0$", (s:eval(1, "connect(web, ...):read_all()", UPGRADE .. "\r\n\x89\x81\0\0\0\0a")))
    end)
  end)

  it("is for pages of its own site and of named ones, and says goodbye when the server closes", function()
    local web = webs.serve({ origins = { "https://b" } }):websocket("/", echo)
    local stream
    for _, case in ipairs({ { "http://c", 403 }, { "null", 403 }, { "http://a", 101 }, { "https://b", 101 } }) do
      stream = webs.connect(web, UPGRADE .. "Origin: " .. case[1] .. "\r\n\r\n")
      assert.matches("^HTTP/1.1 " .. case[2], webs.read(stream, "\r\n\r\n"))
    end
    assert.equal(426, webs.request(web.url).status)
    web:close()
    assert.equal("\x88\2\3\xE9", webs.read(stream))
  end)

  it("knows its own site and named ones however their ports and letters are written", function()
    local web = webs.serve({ origins = { "https://B:443/" } }):websocket("/", echo)
    for _, case in ipairs({ { "a:443", "https://a", 101 }, { "A:80", "http://a", 101 }, { "a", "https://b", 101 },
      { "a:443", "http://a", 403 }, { "a:8443", "https://a", 403 }, { "a", "https://b:4443", 403 } }) do
      local stream = webs.connect(web, UPGRADE:gsub("Host: a", "Host: " .. case[1]) .. "Origin: " .. case[2] .. "\r\n\r\n")
      assert.matches("^HTTP/1.1 " .. case[3], webs.read(stream, "\r\n\r\n"))
    end
  end)

  it("confirms every registered code of a close, and passes on none that must not be sent", function()
    local web, codes = webs.serve(), {}
    web:websocket("/", function(socket) codes[#codes + 1] = not socket:receive() and socket.code or socket:close(1006) end)
    for i, case in ipairs({ { 1012, 1012 }, { 1014, 1014 }, { 1015, 1002 } }) do
      local answer = webs.read(webs.connect(web, UPGRADE .. "\r\n\x88\x83\1\1\1\1" .. string.pack(">I2", case[1] ~ 0x101) .. "x"))
      assert.equal("\r\n\x88\2" .. string.pack(">I2", case[2]), answer:sub(-6))
      nodes.wait_until(function() return codes[i] end)
      assert.equal(case[2], codes[i])
    end
    assert.matches("\r\n\x88\0$", webs.read(webs.connect(web, UPGRADE .. "\r\n\x81\x81\0\0\0\0m"), "\x88."))
  end)

  it("agrees on a subprotocol #slow", function()
    local web = webs.serve():websocket("/", function(socket) socket:send(socket.protocol or "none") end, { protocols = { "v2", "v1" } })
    local both = webs.connect(web, UPGRADE .. "Sec-WebSocket-Protocol: v1, v2\r\n\r\n")
    assert.matches("\r\nsec%-websocket%-protocol: v2\r\n.*\x81\2v2", webs.read(both, "\x81\2v%d"):lower())
    -- The WebSocket of Node.js 18 refuses every answer to an offer of several.
    assert.same({ "v1", "v1" }, languages.javascript(([[
      const socket = new WebSocket("ws://%s/", ["v1"]);
      return new Promise(done => socket.onmessage = socket.onerror = ({ data }) => done([socket.protocol, data]));]]):format(web.address)))
    assert.matches("\r\n\r\n\x81\4none", webs.read(webs.connect(web, UPGRADE .. "\r\n"), "none"))
    assert.matches("^HTTP/1.1 400.*v2, v1", webs.read(webs.connect(web, UPGRADE .. "Sec-WebSocket-Protocol: v\r\n\r\n"), "}$"))
    assert.error_matches(function() web:websocket("/a", echo, { protocols = { "a, b" } }) end, "a list of names")
  end)

  it("says in the log what to set when a client asks for a subprotocol and it has none", function()
    local node = nodes.start({ name = "a", script = 'web = require("holt").node {}:http { listen = ":0" }:websocket("/", print)' })
    local stream = webs.connect({ address = node:eval("web.address") }, UPGRADE .. "Sec-WebSocket-Protocol: chat\r\n\r\n")
    assert.matches("^HTTP/1.1 101", webs.read(stream, "\r\n\r\n"))
    nodes.wait_until(function() return node:output():find("protocols = ") end)
  end)

  it("passes an empty list from one client to another as a list #slow", function()
    local web = webs.serve():websocket("/", { hear = "a", emit = "a" })
    assert.matches('"values":[[],{}]', talk(web, [=[['{"subject":"a","values":[[],{}]}']]=], 1)[1], 1, true)
  end)

  it("passes a whole number that Lua would round as a string #slow", function()
    local web = webs.serve():websocket("/", { hear = "a", emit = "a" })
    local heard = talk(web, [=[['{"subject":"a","values":[89014103211118510721]}']]=], 1)
    assert.matches('"values":["89014103211118510721"]', heard[1], 1, true)
  end)

  it("hears and emits the subjects that it is bound to, and no others #slow", function()
    local web, node = webs.serve({}, { name = "a", transport = "memory", listen = "a" })
    local other = webs.keep(holt.node({ name = "b", transport = "memory", connect = "a" }))
    other:on(">", function(x, y) other:emit("sum.is", x + y) end)
    assert(other:ready())
    web:websocket("/", { hear = { "sum.*", "sum.>" }, emit = "add.*" })
    local heard = talk(web, [=[['{"subject":"admin","values":[0,0]}', "[", '{"subject":"add.two","values":[1,2]}']]=], 3)
    assert.same({ "denied", "invalid", 4000 }, { holt.json.decode(heard[1]).code, holt.json.decode(heard[2]).code, heard[4] })
    assert.same({ subject = "sum.is", origin = "b", values = { 3 } }, holt.json.decode(heard[3]))
    subscriptions(node, 0)
  end)
end)

describe("server-sent events", function()
  after_each(webs.close_all)

  it("keep the lines of a text within one event", function()
    local web = webs.serve():events("/", function(stream)
      stream:send("a\r\revent: b", { id = 7 })
      stream:send({ 1 })
    end)
    assert.equal("id: 7\ndata: a\ndata: \ndata: event: b\n\ndata: [1]\n\n", webs.curl(web.url))
  end)

  it("end with their last chunk when the server closes", function()
    local web = webs.serve():events("/", "a")
    local response = assert(webs.request(web.url, { stream = true }))
    web:close()
    assert.same({}, { response:read() })
  end)

  it("may be read by pages of the sites that origins names", function()
    local function headers(origins, origin)
      local got = webs.request(webs.serve({ origins = origins }):events("/", function() end).url, { headers = { Origin = origin } }).headers
      return { got["access-control-allow-origin"], got["access-control-allow-credentials"] }
    end
    assert.same({ "https://b", "true" }, headers({ "*", "https://b" }, "https://b"))
    assert.same({ "*" }, headers({ "*", "https://b" }, "https://c"))
    assert.same({ {}, {} }, { headers({ "https://b" }, "https://c"), headers(nil, "https://b") })
  end)

  it("bring the node's own events too, and tell a slow client how many it missed #slow", function()
    local web, node = webs.serve()
    local stream = webs.connect(web:events("/", "n.>"), "GET / HTTP/1.0\r\n\r\n")
    stream:pace()
    subscriptions(node, 1)
    for i = 1, 2000 do
      node:emit("n.x", i, ("x"):rep(10000))
    end
    local last, missed = 0, 0
    while last < 2000 do
      local data = assert(stream:read_line(PATIENCE)):match("^data: (.*)")
      local message = data and holt.json.decode(data) or { gap = 0 }
      last, missed = last + (message.gap or 1), missed + (message.gap or 0)
      assert.is_true(message.gap ~= nil or message.values[1] == last)
    end
    assert.is_true(missed > 0 and last == 2000)
    stream:close()
    subscriptions(node, 0)
  end)
end)
