-- A depot. Its scanners post to it, also while it is offline, and its journal takes their scans to the hubs.
local holt = require "holt"

local node = holt.node { cluster = { name = "parcels", client = true } }
local scans = assert(node:journal("scans", {
  codec = "json",
  fetch = false,
  keep = { confirmed_by = { majority = true }, time = 30 * 86400 }, -- A restored cluster fetches the scans again.
}))

-- A scanner repeats a request until it gets 204. The id makes that safe.
node:http { listen = arg[1] }:post("/scans/:parcel/:status", function(request)
  local scan = request.params
  assert(scans:emit("Scan", scan, { id = scan.parcel .. "/" .. scan.status }))
end)
