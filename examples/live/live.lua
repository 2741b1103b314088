-- A live page of the ring of sensors: their events go to the browser as server-sent events.
--
--   holt up examples/sensors/topology.lua
--   holt run examples/live/live.lua --name page --connect :7201
local holt = require("holt")

local node = holt.node { channel = "sensors" }
local web = node:http { listen = arg[1] or "127.0.0.1:8080" }

web:files("/", (arg[0]:match("^.*/") or "") .. "public")
web:events("/readings", "sensor.>")

print("open " .. web.url)
