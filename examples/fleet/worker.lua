-- A worker of a fleet. It is a client: it holds no state, so you can start and kill as many as you like. When its member dies,
-- it moves to another one. The job of a worker that dies goes to another worker.
--
--   holt up examples/fleet/topology.lua
--   holt run examples/fleet/worker.lua --connect :7901     (one more)
local holt = require("holt")

local node = holt.node { cluster = { name = "fleet", client = true } }
local photos, thumbnails = node:queue("photos", { visibility = 3 }), node:map("thumbnails")

photos:work(function(photo)
  holt.sleep(0.2) -- the work
  print("has resized " .. photo)
  return thumbnails:set(photo, { file = "small/" .. photo, by = node.name })
end)
