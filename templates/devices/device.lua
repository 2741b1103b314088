-- device.lua
local holt = require "holt"

local node = holt.node { cluster = { name = "fridges", client = true } }
local settings = node:map("settings", { offline = true })
local readings = assert(node:journal("readings", {
  codec = "json",
  fetch = false,
  keep = { confirmed_by = { majority = true }, time = 2 * 86400, bytes = 100 * 1024 * 1024 },
}))

local function read_sensor() -- Replace this mock with your hardware.
  return { celsius = 5 }
end

holt.every(1, function()
  local reading = read_sensor()
  local _, err = readings:emit("Reading", reading)
  if err then -- The alarm must also work with a full disk.
    print("a reading is lost: " .. err.message)
  end
  local limit = settings:get("max_celsius", { timeout = 0.5, try = true }) or 8
  if reading.celsius > limit then
    print(("alarm: %s degrees, the limit is %s"):format(reading.celsius, limit))
  end
end)

node:queue("commands." .. node.name):work(function(command)
  print("running " .. command)
  return command .. " done"
end)
