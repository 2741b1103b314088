--- Links through HTTP, and keys over other transports than TCP. links_nginx_spec.lua has a real reverse proxy.
-- Tags: http sample=4
local certificates = require("spec.helper.certificates")
local connect_proxy = require("spec.helper.connect_proxy")
local holt = require("holt")
local keys = require("spec.helper.keys")
local links = require("holt.http.links")
local sockets = require("holt.http.socket")
local test = require("holt.test")
local upgrade = require("holt.http.upgrade")
local webs = require("spec.helper.web")
local websocket_url = require("holt.net.websocket_url")

local authority

local function node_of(name, options)
  options = options or {}
  options.name, options.keys, options.drain_timeout = name, authority:issue(name), 0
  options.handler_warning = 0 -- The program openssl holds the loop.
  return webs.keep(holt.node(options))
end

-- A node that serves "echo", with a port that takes links.
local function office(options, node_options)
  local node = node_of("office", node_options)
  node:serve("echo", function(...) return ... end)
  options = options or {}
  options.listen = ":0"
  if options.links == nil then
    options.links = true
  end
  local web = node:http(options)
  return ("ws://%s/holt"):format(web.address), web, node
end

local function first_failure(node, address)
  local peer, failure = assert(node:connect(address)), nil
  peer:on("backoff", function(_, _, err) failure = failure or err end)
  test.wait_until("the dial fails", function() return failure end)
  peer:close()
  return failure
end

local function echoes(node, value)
  assert(node:ready(10) and node:flush())
  assert.equal(value, node:call("echo", value))
end

describe("a link", function()
  before_each(function()
    authority = keys.authority()
    webs.keep(connect_proxy.hide_variables())
  end)
  after_each(webs.close_all)
  teardown(certificates.remove)

  it("passes a proxy with a password and HTTPS, and outlasts the HTTP server", function()
    local files, proxy = certificates.get(), webs.keep(connect_proxy.start("me:secret"))
    local _, web = office({ tls = { certificate = files.certificate, key = files.key } })
    local url = ("wss://%s/holt"):format(web.address:gsub("^[^:]*", certificates.NAME))
    local shop = node_of("shop", { connect = url, https_authority = files.authority, proxy = "http://me:secret@" .. proxy.address })
    echoes(shop, ("large"):rep(1 << 20))
    web:close()
    collectgarbage()
    echoes(shop, "later")
    assert.equal(1, #proxy.targets)
    assert.not_matches("secret", shop:settings().proxy.value)
  end)

  it("takes the bytes of an unfinished record of HTTPS as signs of life", function()
    local files, proxy = certificates.get(), webs.keep(connect_proxy.start())
    local _, web = office({ tls = { certificate = files.certificate, key = files.key } }, { timeout = 0.7 })
    local url = ("wss://%s/holt"):format(web.address:gsub("^[^:]*", certificates.NAME))
    local shop = node_of("shop", { connect = url, https_authority = files.authority, proxy = proxy.address, timeout = 0.7 })
    echoes(shop, "first")
    proxy.rate = 10000
    echoes(shop, ("a"):rep(12000))
    assert.equal(1, #proxy.targets)
  end)

  it("ends with a close code when the other side sends text or breaks a rule", function()
    local url = office()
    local socket <close> = assert(holt.http.websocket(url, { protocols = { "holt" } }))
    assert(socket:send("text"))
    assert.is_nil((socket:receive()))
    assert.equal(1003, socket.code)
    local stream = webs.keep(assert(upgrade.open({ url = assert(websocket_url.parse(url)), timeout = 10, protocols = { "holt" } })))
    assert(stream:write("\x89\x81\0\0\0\0a"))
    assert.equal("\x8A\1a", stream:read_between(3, 3, 10))
    assert(stream:write("\x82\1a"))
    assert.equal("\x88\2" .. string.pack(">I2", 1002), stream:read_between(4, 4, 10))
  end)

  it("survives seeded changes of its frames #slow", function()
    local url = office()
    local plan = { url = assert(websocket_url.parse(url)), timeout = 10, protocols = { "holt" } }
    local FRAMES = "\2\x83\0\0\0\0\22\3\1\x89\x80\1\2\3\4\x80\xFE\0\x80\0\0\0\0" .. ("a"):rep(128)
      .. "\x88\x82\0\0\0\0\3\xE8"
    math.randomseed(tonumber(os.getenv("HOLT_SEED")) or 1)
    for _ = 1, 200 do
      local stream, at = assert(upgrade.open(plan)), math.random(24)
      assert(stream:write(FRAMES:sub(1, at - 1) .. string.char(math.random(0, 255)) .. FRAMES:sub(at + 1)) and stream:shutdown())
      webs.read(stream)
      stream:close()
    end
    echoes(node_of("shop", { connect = url }), "still there")
  end)

  it("names why it is refused", function()
    local files, shop = certificates.get(), node_of("shop")
    local url, web, node = office({ links = "/other" })
    web:websocket("/chat", function() end)
    local closed = node:http({ listen = ":0" })
    local secure = node:http({ listen = ":0", links = true, tls = { certificate = files.certificate, key = files.key } })
    for address, expected in pairs({
      [url] = { "not_holt", "answered 404: this port takes links at /other" },
      [url:gsub("holt$", "chat")] = { "not_holt", "takes no links" },
      [url:gsub("^ws", "wss")] = { "no_tls", "write ws://" },
      [("ws://%s/holt"):format(closed.address)] = { "not_holt", "answered 404.*%-%-http%-links" },
      [("wss://%s/holt"):format(secure.address)] = { "wrong_authority", "https_authority" },
    }) do
      local err = first_failure(shop, address)
      assert.equal(expected[1], err.code, err.message)
      assert.matches(expected[2], err.message)
    end
  end)

  it("quotes no password of a URL that it refuses", function()
    for _, scheme in ipairs({ "wss", "https" }) do
      local _, err = node_of("shop"):connect(scheme .. "://me:secret@localhost/holt")
      assert.equal("bad_address", err.code)
      assert.not_matches("secret", err.message)
    end
  end)

  it("quotes no password with a slash, nor one behind another scheme or none", function()
    for _, address in ipairs({ "wss://me:secret/x@localhost/holt", "tcp://me:secret@localhost:1", "me:secret@localhost:1" }) do
      local _, err = node_of("shop"):connect(address)
      assert.equal("bad_address", err.code)
      assert.not_matches("secret", err.message)
      assert.not_matches("secret", select(2, holt.net.connect(address)).message)
    end
  end)

  it("shares its path with a page of the script or of the dashboard", function()
    local url, web, node = office()
    web:get("/holt", function() return "a page" end)
    echoes(node_of("shop", { connect = url }), "beside a page")
    assert.equal("a page", holt.http.request(web.url .. "/holt", { proxy = "" }).body)
    local dashboard = node:http({ listen = ":0", links = "/", dashboard = true })
    echoes(node_of("locker", { connect = "ws://" .. dashboard.address }), "beside the dashboard")
  end)

  it("takes a frame that comes in one piece with the answer 101", function()
    local bytes
    local server = webs.keep(assert(holt.net.listen("127.0.0.1:0", function(connection)
      local key = assert(connection:read_until("\r\n\r\n")):match("Key: (%S+)")
      connection:write("HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: upgrade\r\nSec-WebSocket-Protocol: holt\r\n"
        .. ("Sec-WebSocket-Accept: %s\r\n\r\n\x89\1a"):format(sockets.accept_of(key)))
      bytes = connection:read(2)
    end)))
    node_of("shop", { connect = "ws://" .. server.address })
    assert.equal("\x8A\x81", test.wait_until("the ping is answered", function() return bytes end))
  end)

  it("needs keys on both sides, of one authority", function()
    local url = office()
    local keyless = webs.keep(holt.node({}))
    assert.equal("insecure", select(2, keyless:connect(url)).code)
    assert.error_matches(function() keyless:http({ listen = ":0", links = true }) end, "needs keys")
    authority = keys.authority()
    assert.equal("wrong_authority", first_failure(node_of("stranger"), url).code)
  end)

  it("is never plain, also with accept_plain", function()
    local hello
    local recorder = webs.keep(assert(holt.net.listen("127.0.0.1:0", function(connection) hello = connection:read() end)))
    webs.keep(holt.node({ name = "plain", connect = recorder.address, drain_timeout = 0 }))
    test.wait_until("a node without keys says hello", function() return hello end)
    local socket <close> = assert(holt.http.websocket(office({}, { accept_plain = true }), { protocols = { "holt" } }))
    assert(socket:send(hello, true))
    assert.matches("needs_tls", (socket:receive()))
  end)

  it("counts the limits of an address for each device behind a trusted proxy", function()
    local url, _, node = office({}, { max_connections_per_host = 1 })
    local function open(address)
      return webs.keep(assert(holt.http.websocket(url, { protocols = { "holt" }, headers = { ["X-Forwarded-For"] = address } })))
    end
    local refused = {}
    node.events:on("error", function(err) table.insert(refused, err.message:match("the last time by (.*)")) end)
    open("192.0.2.1")
    open("192.0.2.2")
    open("192.0.2.9, 192.0.2.2")
    test.wait_until("the third is refused", function() return refused[1] end)
    assert.same({ "192.0.2.2:0" }, refused)
  end)

  for _, transport in ipairs({ "memory", "unix", "a table" }) do
    it("has keys over the transport " .. transport, function()
      local address = ({ memory = "office", unix = test.folder() .. "/socket" })[transport] or "127.0.0.1:" .. test.free_port()
      local own = transport == "a table" and {
        connect = holt.net.connect,
        listen = function(at, on_stream)
          local server = assert(holt.net.listen(at))
          holt.go(function()
            for connection in function() return server:accept() end do
              on_stream(connection)
            end
          end)
          return { close = function() server:close() end }
        end,
      }
      node_of("office", { transport = own or transport, listen = address }):serve("echo", function(...) return ... end)
      echoes(node_of("shop", { transport = own or transport, connect = address }), ("large"):rep(100000))
      assert.equal("needs_tls", first_failure(webs.keep(holt.node({ transport = own or transport })), address).code)
    end)
  end
end)

describe("the origin of a link", function()
  it("is not taken from an address with leading zeros, which some read as octal", function()
    assert.equal("10.0.0.1:5", links.origin("10.0.0.1:5", "192.0.2.010", { "10.0.0.0/8" }))
    assert.matches("without leading zeros", links.problem({ trusted_proxies = { "010.0.0.0/8" } }))
  end)

  it("is the last address of X-Forwarded-For that no trusted proxy has", function()
    local trusted = { "10.0.0.0/8" }
    assert.equal("192.0.2.1:0", links.origin("10.0.0.1:5", "198.51.100.1, 192.0.2.1, 10.0.0.2", trusted))
    assert.equal("[2001:db8::1]:0", links.origin("[::1]:5", "2001:db8::1", {}))
    assert.equal("192.0.2.1:0", links.origin("unix:/run/holt", "192.0.2.1:4711", {}))
    assert.equal("192.0.2.7:5", links.origin("192.0.2.7:5", "192.0.2.1", trusted))
    assert.equal("10.0.0.1:5", links.origin("10.0.0.1:5", "192.0.2.1, unknown", trusted))
  end)
end)

describe("links through HTTP in the simulation", function()
  -- The node "gate" is a proxy that takes the offices in turn, and cuts a connection on which the office is silent for 60 s.
  local SCRIPT = [[
    holt = require "holt"
    local name = os.getenv("ROLE")
    if name == "gate" then
      local turn = 0
      node, tunnels = holt.node {}, 0
      local function pipe(from, to, timeout)
        for bytes in function() return from:read { timeout = timeout } end do to:write(bytes) end
        from:close()
        to:close()
      end
      assert(holt.net.listen("0.0.0.0:443", { insecure = true }, function(near)
        turn, tunnels = turn % 3 + 1, tunnels + 1
        local far = holt.net.connect(("office%d:8080"):format(turn), { timeout = 1 })
        if not far then return near:write("HTTP/1.1 502 Bad Gateway\r\n\r\n") end
        holt.go(pipe, near, far)
        pipe(far, near, 60)
      end))
    elseif name == "shop" then
      node = holt.node { keys = "shop.pem", timeout = 1000, cluster = os.getenv("IS_CLIENT") and { name = "chain", client = true } or nil }
      assert(node:connect("wss://gate/holt"))
    else
      node = holt.node { keys = "office.pem", timeout = 1000, cluster = { name = "chain", members = 3 } }
      node:http { listen = "0.0.0.0:8080", links = true, insecure = true }
    end]]

  local function simulate(env, f)
    local nodes = require("holt.topology").mesh({ { name = "office", count = 3 } })
    table.insert(nodes, { name = "gate", env = { ROLE = "gate" }, listen = false })
    table.insert(nodes, { name = "shop", env = { ROLE = "shop", IS_CLIENT = env.IS_CLIENT }, listen = false })
    test.sim("links", { script = test.write("node.lua", SCRIPT), nodes = nodes, seeds = 1, strict = true }, f)
  end

  it("move a client among the members behind one URL, and never around the proxy", function()
    simulate({ IS_CLIENT = "1" }, function(s)
      local SET = "return node:map('sales'):set('tea', 1, { timeout = 30 })"
      assert.is_true((s:eval("shop", SET)))
      local first = s:eval("shop", "node:status().cluster.via")
      s:crash(first)
      assert.is_true((s:eval("shop", SET)))
      s:restart(first)
      s:crash("gate")
      assert.is_nil((s:eval("shop", SET)))
      s:restart("gate")
      assert.is_true((s:eval("shop", SET)))
      for number = 1, 3 do
        assert.equal(0, s:bytes("shop", "office" .. number))
      end
    end)
  end)

  it("join members that have only an HTTP port, and advertise its URL", function()
    local script = test.write("member.lua", [[
      local name = os.getenv("NAME")
      node = require("holt").node { name = name, keys = "member.pem", cluster = { name = "chain", members = 3 },
        advertise = ("ws://%s:8080/holt"):format(name), connect = name ~= "a" and "ws://a:8080/holt" or nil }
      node:http { listen = "0.0.0.0:8080", links = true, insecure = true }]])
    local nodes = {}
    for i, name in ipairs({ "a", "b", "c" }) do
      nodes[i] = { name = name, env = { NAME = name } }
    end
    test.sim("members", { script = script, nodes = nodes, listen = false, seeds = 2 }, function(s)
      s:each("assert(node:ready(30))")
      s:run(5)
      s:crash("a")
      assert.is_true((s:eval("b", "return node:map('sales'):set('tea', 1, { timeout = 30 })")))
    end)
  end)

  it("take no more than the window while the proxy is frozen, and deliver all that they took #slow", function()
    simulate({}, function(s)
      s:each("heard = 0 node:on('bulk', function() heard = heard + 1 end)")
      s:eval("shop", "assert(node:ready(30) and node:flush())")
      s:pause("gate")
      s:eval("shop", [[
        sent = 0
        holt.go(function()
          while sent < 200 do
            if node:emit("bulk", ("a"):rep(65536)) then sent = sent + 1 else holt.sleep(0.1) end
          end
        end)]])
      s:run(5)
      assert.is_true(s:eval("shop", "sent") < 100) -- The window is 4 MiB.
      s:resume("gate")
      s:wait_until("all have arrived", function() return s:eval("office1", "heard") == 200 end)
    end)
  end)

  it("keep a quiet link open at a proxy that allows 60 s of silence #slow", function()
    simulate({}, function(s)
      s:wait_until("the shop is linked", function() return s:eval("shop", "node:status().peers[1].up") end)
      local tunnels = s:eval("gate", "tunnels")
      s:run(200)
      assert.equal(tunnels, s:eval("gate", "tunnels"))
    end)
  end)
end)
