--- WebSockets against the library `websockets` of Python, in Debian's package python3-websockets.
-- Tags: http tool
local holt = require("holt")
local program = require("holt.test.program")
local test = require("holt.test")

local PYTHON = "/usr/bin/python3"
local COUNT = 10000

-- Both programs take a role, and a URL if they are the client. A sender numbers its messages, and closes right after the last one.
-- A reader answers each message and pauses now and then. Near the end it pauses for longer, while the sender has closed.
local IN_PYTHON = ([[
import asyncio, contextlib, sys, websockets

async def send(socket):
    async def drop_answers():
        with contextlib.suppress(websockets.ConnectionClosed):
            async for _ in socket: pass
    dropping = asyncio.create_task(drop_answers())
    for number in range(1, COUNT + 1):
        await socket.send(str(number).ljust(1000))
        await asyncio.sleep(0)
    await socket.close(4000, "done")
    await dropping

async def read(socket):
    count = 0
    with contextlib.suppress(websockets.ConnectionClosed):
        async for message in socket:
            count += int(message) == count + 1
            if count % 100 == 0:
                await asyncio.sleep(1.5 if count == COUNT - 500 else 0.005)
            with contextlib.suppress(websockets.ConnectionClosed):
                if socket.open: await socket.send("stored")
    print("read", count, socket.close_code, socket.close_reason, flush=True)

async def main(role, url=None):
    options = dict(close_timeout=60)
    if url:
        async with websockets.connect(url, **options) as socket:
            return await role(socket)
    served = asyncio.Event()
    async def handle(socket):
        await role(socket)
        served.set()
    async with websockets.serve(handle, "127.0.0.1", 0, **options) as server:
        print("ws://127.0.0.1:%d/" % server.sockets[0].getsockname()[1], flush=True)
        await served.wait()

asyncio.run(main(globals()[sys.argv[1] ], *sys.argv[2:]))
]]):gsub("COUNT", COUNT)

local IN_LUA = ([[
local holt = require "holt"
local roles = {}

function roles.send(socket)
  holt.go(function() for _ in socket:messages() do end end)
  for number = 1, COUNT do assert(socket:send(("%-99d"):format(number) .. (" "):rep(901))) end
  socket:close(4000, "done")
end

function roles.read(socket)
  local count = 0
  for message in socket:messages() do
    if tonumber(message:match("%d+")) == count + 1 then count = count + 1 end
    if count % 100 == 0 then holt.sleep(count == COUNT - 500 and 1.5 or 0.005) end
    socket:send("stored")
  end
  print(("read %d %d %s"):format(count, socket.code, socket.reason))
end

local role, url = roles[arg[1] ], arg[2]
if url then -- The script simply ends.
  return role(assert(holt.http.websocket(url, { proxy = "" })))
end
print("ws://" .. holt.node {}:http { listen = "127.0.0.1:0" }:websocket("/", role).address .. "/")
]]):gsub("COUNT", COUNT)

local function command(language, ...)
  if language == "Python" then
    return { PYTHON, test.write("peer.py", IN_PYTHON), ... }
  end
  return { program.holt, "run", test.write("peer.lua", IN_LUA), "--", ... }
end

describe("10,000 messages of a WebSocket reach a slow reader in order, through a close,", function()
  for _, sides in ipairs({ { "holt", "Python" }, { "Python", "holt" } }) do
    for _, roles in ipairs({ { "send", "read" }, { "read", "send" } }) do
      it(("when a client in %s has to %s, and the server is in %s"):format(sides[1], roles[1], sides[2]), function()
        local probe = holt.process.run({ PYTHON, "-c", "import websockets" })
        if not (probe and probe.ok) then
          return pending("it needs python3-websockets")
        end
        local server = test.program(command(sides[2], roles[2]))
        local url = test.wait_until("the server listens", function() return server:output():match("ws://%S+/") end)
        local client = test.program(command(sides[1], roles[1], url))
        assert.equal(0, client:wait({ timeout = 60 }), client:output())
        local reader = roles[1] == "read" and client or server
        local said = test.wait_until("the reader has ended", function() return reader:output():match("read %d[^\n]*") end)
        assert.equal(("read %d 4000 done"):format(COUNT), said)
      end)
    end
  end
end)
