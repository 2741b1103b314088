--- What is in flight when a socket or its process ends arrives, or a warning tells of it. Each transport meets each ending.
-- Tags: http sample=4
local holt = require("holt")
local test = require("holt.test")

local TIMEOUT = require("holt.test.waiting").timeout
local BACKLOG = 100 -- So many messages of 12,000 bytes fit into the sender's system, but not into the reader's.

-- `stream` and `udp` are the outcomes. The script's `finish` runs after its last write, or with datagrams in the system's buffer.
-- The peer of a stream reads only if all is to be delivered, so a stop that waits for an idle peer would take an hour.
local ENDINGS = {
  { name = "a close", finish = "socket:close() print('ending')", stream = "delivered", udp = "quiet" },
  { name = "a close and a stop", finish = "socket:close() stop()", stream = "delivered", udp = "quiet" },
  { name = "a stop", finish = "stop()", stream = "delivered", udp = "delivered" },
  { name = "a stop with nothing in flight", finish = "stop()", count = 0, stream = "quiet", udp = "quiet" },
  { name = "a stop that runs out of time", finish = "stop()", drain_timeout = 0.1, stream = "warned" },
  { name = "a stop during which more arrives", finish = "holt.on_stop(burst) stop()", udp = "warned" },
  { name = "a close in a hook", finish = "holt.on_stop(function() burst() socket:close() end) stop()", udp = "warned" },
  { name = "a close and holt.exit", finish = "socket:close() holt.exit(0)", stream = "warned", udp = "quiet" },
  { name = "holt.exit", finish = "holt.exit(0)", stream = "warned", udp = "warned" },
  { name = "os.exit", finish = "os.exit(0)", stream = "warned", udp = "warned" },
  { name = "holt.exit with nothing in flight", finish = "holt.exit(0)", count = 0, stream = "quiet", udp = "quiet" },
}

local PRELUDE = [[
  local holt = require "holt"
  local node = holt.node { drain_timeout = %g }
  local count = %d
  local function stop() os.execute("kill $PPID") end
  local function finish(socket, burst) %s end
  local function send_all(socket)
    for _ = 1, count do assert((socket.write or socket.send)(socket, ("x"):rep(11999) .. "\n")) end
    finish(socket)
  end
  holt.on_stop(function() print("ending") end)
]]

local function start(ending, source)
  local prelude = PRELUDE:format(ending.drain_timeout or 3600, ending.count or BACKLOG, ending.finish)
  return test.holt("run", test.write("script.lua", prelude .. source))
end

local function address_of(program)
  return program:wait_output("address (%S+)")
end

local function make_keys()
  local path = test.folder() .. "/keys.pem"
  local command = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout - > "$0"'
  assert.equal(0, assert(holt.process.run({ "sh", "-c", command, path })).code)
  return path
end

local UNSENT = "leaves %d+ unsent bytes"
local UNCONFIRMED = "the close of 1 WebSockets is not confirmed"

-- `open` returns the sending program and the spec's end of the connection.
local STREAMS = {
  { name = "a TCP server", warning = UNSENT, open = function(ending)
    local program = start(ending, "print('address ' .. holt.net.listen(':0', send_all).address)")
    return program, assert(holt.net.connect(address_of(program)))
  end },
  { name = "a TCP client", warning = UNSENT, open = function(ending)
    local server <close> = assert(holt.net.listen(":0"))
    return start(ending, ("send_all(holt.net.connect(%q))"):format(server.address)), assert(server:accept(TIMEOUT))
  end },
  { name = "a TLS server", warning = UNSENT, open = function(ending)
    local program = start(ending, ("print('address ' .. holt.net.listen(':0', { tls = %q }, send_all).address)"):format(make_keys()))
    return program, assert(holt.net.connect(address_of(program), { tls = { verify = false } }))
  end },
  { name = "a WebSocket server", warning = UNCONFIRMED, open = function(ending)
    local program = start(ending, "print('address ' .. node:http { listen = ':0' }:websocket('/', send_all).address)")
    return program, assert(holt.http.websocket("ws://" .. address_of(program), { proxy = "" }))
  end },
  { name = "a WebSocket client", warning = UNCONFIRMED, open = function(ending)
    local node = holt.node {}
    finally(function() node:close() end)
    local accepted
    local web = node:http({ listen = ":0" }):websocket("/", function(socket)
      accepted = socket
      holt.sleep(3600)
    end)
    local program = start(ending, ("send_all(holt.http.websocket('ws://%s', { proxy = '' }))"):format(web.address))
    test.wait_until(function() return accepted end)
    return program, accepted
  end },
}

-- The system enlarges the buffer of a socket that is read quickly. So even the reading ahead of an idle peer can make room for everything.
local function freeze(peer)
  peer.stream:hold()
end

-- The system resets a connection whose closed end gets an answer.
local function read_slowly_and_answer(peer)
  local read = peer.read_line or peer.receive
  local write = peer.write or peer.send
  local count = 0
  while read(peer, { timeout = TIMEOUT }) do
    count = count + 1
    write(peer, "ok\n")
    holt.sleep(0.003)
  end
  return count
end

local function assert_end(program, ending, warning)
  if ending.name == "a close" then
    program:wait_output("ending")
    program:stop()
  end
  assert.equal(0, (program:wait()))
  if warning then
    assert.matches(warning, program:output())
  else
    for _, word in ipairs({ "unsent", "WebSocket", "datagrams", "drain_timeout" }) do
      assert.not_matches(word, program:output())
    end
  end
end

local UDP_SERVER = [[
  local udp = require "holt.net.udp"
  local socket = udp.listen(":0", function(data) print("got " .. data) end)
  local client = udp.connect(socket.address)
  local function burst()
    for i = 1, count do assert(client:send(tostring(i))) end
  end
  holt.after(0, function()
    burst()
    finish(socket, burst)
  end)]]

for _, ending in ipairs(ENDINGS) do
  describe("after " .. ending.name, function()
    for _, transport in ipairs(ending.stream and STREAMS or {}) do
      it(("the outcome for %s is: %s"):format(transport.name, ending.stream), function()
        local program, peer <close> = transport.open(ending)
        if ending.stream == "delivered" then
          program:wait_output("ending")
          assert.equal(BACKLOG, read_slowly_and_answer(peer))
        elseif ending.stream == "warned" and transport.warning == UNSENT then
          freeze(peer)
        end
        assert_end(program, ending, ending.stream == "warned" and transport.warning)
      end)
    end

    if ending.udp then
      it("the outcome for a UDP port is: " .. ending.udp, function()
        local program = start(ending, UDP_SERVER)
        assert_end(program, ending, ending.udp == "warned" and (" %d datagrams"):format(BACKLOG))
        if ending.udp == "delivered" then
          assert.equal(BACKLOG, select(2, program:output():gsub("got %d+", "")))
        end
      end)
    end
  end)
end

describe("a stop beside frozen readers #slow", function()
  it("gives up on a WebSocket long before drain_timeout", function()
    local source = "print('address ' .. node:http { listen = ':0', idle_timeout = 3600 }:websocket('/', send_all).address)"
    local program = start({ finish = "stop()" }, source)
    local _ <close> = assert(holt.http.websocket("ws://" .. address_of(program), { proxy = "", idle_timeout = 3600 }))
    assert.equal(0, (program:wait(TIMEOUT + 5)))
    assert.matches(UNCONFIRMED, program:output())
  end)

  it("counts the unsent bytes of every socket", function()
    local server <close> = assert(holt.net.listen(":0"))
    local source = ("for _ = 1, 12 do send_all(holt.net.connect(%q)) end holt.sleep(3600)"):format(server.address)
    local program = start({ finish = "socket:close()" }, source)
    program:wait_output(UNSENT, TIMEOUT + 5)
    program:stop()
    assert.equal(0, (program:wait()))
    local total = 0
    for bytes in program:output():gmatch("(%d+) unsent bytes") do
      total = total + tonumber(bytes)
    end
    assert.is_true(total > BACKLOG * 12000, program:output()) -- This is all that one socket has written.
  end)
end)
