-- A sensor gateway. It sums up readings that come by MQTT and by UDP, keeps the sums on its disk while the uplink is down, and
-- delivers each batch to the centre (centre.lua). Alarms of the centre go back to the broker.
--
--   mosquitto &
--   holt up examples/gateway/topology.lua
--   mosquitto_pub -q 1 -t sensors/boiler -m "{\"time\": $(date +%s), \"value\": 93.5}"
--   echo "door $(date +%s) 1" >/dev/udp/127.0.0.1/7650
--   holt get totals boiler --node c1     # after the centre has printed the batch, within ten seconds
--
-- A reading is acknowledged to the broker once it is on the disk, so a crash loses none. UDP has no such promise. A reading that is
-- not newer than the last one of its sensor counts as a copy.
local holt = require("holt")
local summary = require("summary")

local BROKER = os.getenv("GATEWAY_BROKER") or "mqtt://127.0.0.1:1883"
local UDP = os.getenv("GATEWAY_UDP") or "127.0.0.1:7650"
local INTERVAL = tonumber(os.getenv("GATEWAY_INTERVAL")) or 10 -- seconds from one batch to the next

-- The first node takes the flags, and is linked to the centre. The second is a cluster of one without links, which gives the gateway
-- transactions and a queue on its own disk.
local node = holt.node {}
local data = assert(node:settings().data, "the gateway needs --data").value:gsub("/+$", "")
local store = holt.node { name = node.name .. "-store", data = data .. "-store", cluster = { members = 1 } }
local open, newest = store:map("open"), store:map("newest") -- by sensor: the summary of this interval; the time of its last reading
local uplink = store:queue("uplink", { backoff = { min = 1, max = 10 }, visibility = 5 }) -- after a crash, a batch under way waits so long
local readings = holt.metric("gateway_readings", "counter", { help = "Readings by result: counted, copy or malformed." })

local function is_finite(value)
  return type(value) == "number" and math.abs(value) < math.huge
end

local function take(sensor, time, value)
  if not (sensor and sensor:find("^[%w_-]+$") and #sensor <= 64 and is_finite(time) and is_finite(value)) then
    return readings:add(1, { result = "malformed" })
  end
  while true do -- the time of the reading makes it safe to try again
    local ok, result = store:txn(function(t)
      if time <= (t:get(newest, sensor) or -math.huge) then
        return "copy"
      end
      t:set(newest, sensor, time)
      t:set(open, sensor, summary.merge(t:get(open, sensor), summary.of(value)))
      return "counted"
    end)
    if ok then
      holt.mark(result)
      return readings:add(1, { result = result })
    end
    holt.log.warn("a reading of %s waits: %s", sensor, result)
    holt.sleep(1)
  end
end

assert(store:ready { timeout = 60 })

local mqtt = holt.mqtt(BROKER, { client_id = node.name, persistent = true })
assert(mqtt:subscribe("sensors/+", function(payload, message)
  local reading = holt.json.decode(payload)
  reading = type(reading) == "table" and reading or {}
  take(message.topic:match("[^/]*$"), reading.time, reading.value)
end))
assert(node:bridge(mqtt, { export = { ["alarm.*"] = "alarms/+" } }))

local socket = assert(holt.net.udp.listen(UDP, function(datagram)
  local sensor, time, value = datagram:match("^(%S+) (%S+) (%S+)%s*$")
  take(sensor, tonumber(time), tonumber(value))
end))

-- One step empties the sums and queues them, so each reading is in exactly one batch.
holt.every(INTERVAL, function()
  local ok, err = store:txn(function(t)
    local sums = {}
    for sensor, sum in t:pairs(open) do
      sums[sensor] = sum
    end
    if next(sums) then
      t:put(uplink, { id = holt.uuid.v7(), sums = sums })
      t:clear(open)
    end
  end)
  if not ok then
    holt.log.warn("the sums wait for the next batch: %s", err)
  end
end)

-- A call that fails leaves the job in the queue. The centre knows a batch that comes again by its id.
uplink:work({ workers = 4 }, function(batch)
  return node:call("batch.store", batch)
end)

print("takes readings from the broker, and at UDP " .. socket.address)
print(("sends a batch to the centre every %g s"):format(INTERVAL))
print('try, in bash: echo "door $(date +%s) 1" >/dev/udp/' .. socket.address:gsub(":(%d+)$", "/%1"))
