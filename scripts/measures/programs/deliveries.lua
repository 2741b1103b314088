-- The clients of scripts/measures/deliveries:
--
--   deliveries.lua subscribers emit|notify|nats CLIENTS
--   deliveries.lua sender emit|notify|nats CLIENTS SERVER_PID WORKLOAD...
local holt = require("holt")
local report = require("holt.cli.bench.report")

local SUBSCRIBERS_ADDRESS = "127.0.0.1:14736"
local SECONDS = tonumber(os.getenv("BENCH_SECONDS"))
local WORKLOADS = {
  lone = { events = 1, payload = ("x"):rep(64) },
  burst = { events = 256, payload = ("x"):rep(64) },
  upload = { events = 1, payload = ("x"):rep(50000) },
}

local system = arg[2]
local client_count = tonumber(arg[3])

local function new_client(name)
  local node = holt.node { name = name, connect = "127.0.0.1:14735", cluster = { client = true }, request_timeout = report.PATIENCE }
  require("holt.node").on_new = nil -- The flags are for the first node only.
  assert(node:ready(report.PATIENCE))
  return node
end

-- Each function connects one client, and subscribes it if there is a handler. `settle` waits until no answer is outstanding.
local connect = {}

function connect.emit(name, on_event)
  local node = new_client(name)
  local function settle()
    assert(node:barrier())
  end
  if on_event then
    node:on("event", on_event)
  end
  settle()
  return {
    send = function(workload)
      for _ = 1, workload.events do
        assert(node:emit("event", workload.payload))
      end
    end,
    settle = settle,
  }
end

function connect.notify(name, on_event)
  local emitter = new_client(name):emitter("bench")
  if on_event then
    assert(emitter:subscribe("event", on_event))
  end
  return {
    send = function(workload)
      for _ = 1, workload.events do
        assert(emitter:notify("event", workload.payload))
      end
    end,
    settle = function(delivery_count)
      local deadline = holt.now() + report.PATIENCE
      while emitter:stats().sent < delivery_count do
        assert(holt.now() < deadline, "a subscriber has not confirmed an event")
        holt.sleep(0.005)
      end
    end,
  }
end

function connect.nats(_, on_event)
  local connection = assert(holt.net.connect("127.0.0.1:14222"))
  local pongs = holt.channel(1)
  holt.go(function()
    for line in connection:lines() do
      if line == "PING" then
        assert(connection:write("PONG\r\n"))
      elseif line == "PONG" then
        pongs:send(true)
      elseif line:find("^MSG ") then
        assert(connection:read_line())
        on_event()
      end
    end
  end)
  local function settle()
    assert(connection:write("PING\r\n"))
    assert(pongs:receive { timeout = report.PATIENCE })
  end
  assert(connection:write('CONNECT {"verbose":false}\r\n'))
  if on_event then
    assert(connection:write("SUB event 1\r\n"))
  end
  settle()
  return {
    send = function(workload)
      local message = ("PUB event %d\r\n%s\r\n"):format(#workload.payload, workload.payload)
      assert(connection:write(message:rep(workload.events)))
    end,
    settle = settle,
  }
end

local roles = {}

-- The sender writes the total of deliveries that it expects. The answer is the actual total, once that is no smaller.
function roles.subscribers()
  local delivery_count = 0
  local awaited_count
  local arrived = holt.channel(1)
  local function on_event()
    delivery_count = delivery_count + 1
    if delivery_count == awaited_count then
      arrived:send(true)
    end
  end
  for i = 1, client_count do
    connect[system]("c" .. i, on_event)
  end
  assert(holt.net.listen(SUBSCRIBERS_ADDRESS, function(connection)
    for line in connection:lines() do
      awaited_count = tonumber(line)
      if delivery_count < awaited_count then
        arrived:receive { timeout = report.PATIENCE }
      end
      assert(connection:write(delivery_count .. "\n"))
    end
  end))
end

function roles.sender()
  local usage = dofile("scripts/measures/lib/usage.lua")
  local server_pid = arg[4]
  local client = connect[system]("sender")
  local subscribers = assert(holt.net.connect(SUBSCRIBERS_ADDRESS))
  local delivery_count = 0

  local function send_for(seconds, workload)
    local event_count = 0
    local deadline = holt.now() + seconds
    repeat
      client.send(workload)
      event_count = event_count + workload.events
      delivery_count = delivery_count + workload.events * client_count
      assert(subscribers:write(delivery_count .. "\n"))
      assert(subscribers:read_line() == tostring(delivery_count), "not every subscriber has received each event once")
    until holt.now() >= deadline
    client.settle(delivery_count)
    return event_count
  end

  for _, workload in ipairs { table.unpack(arg, 5) } do
    send_for(math.min(SECONDS, report.WARM_UP), WORKLOADS[workload])
    local server_before = usage.cpu_seconds(server_pid)
    local bytes_before = usage.written_bytes()
    local sender_before = os.clock()
    local event_count = send_for(SECONDS, WORKLOADS[workload])
    local sender_seconds = os.clock() - sender_before
    local bytes = usage.written_bytes() - bytes_before
    local server_seconds = usage.cpu_seconds(server_pid) - server_before
    local name = ("%s_%s_%d"):format(system, workload, client_count)
    report.result(name, "server_cpu", server_seconds / (event_count * client_count) * 1e6, "us")
    report.result(name, "sender_cpu", sender_seconds / event_count * 1e6, "us")
    report.result(name, "uploaded", bytes / event_count, "bytes")
  end
  os.exit(0)
end

roles[arg[1]]()
