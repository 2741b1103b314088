-- A member of the parcel service. It handles the scans of all depots, refunds parcels that are late, and serves the tracking page.
--
--   holt up examples/parcels/topology.lua
local holt = require "holt"
local services = require "services"

local DAY = 86400
local DELIVERY_SECONDS = tonumber(os.getenv("DELIVERY_SECONDS") or (3 * DAY)) -- It includes the longest outage of a depot.
local IS_STATUS = { accepted = true, sorted = true, delivered = true }

local node = holt.node { cluster = { name = "parcels", members = 3 } }
local scans = assert(node:journal("scans", { codec = "json", keep = { time = 30 * DAY } })) -- as long as backups are kept
local parcels = node:map("parcels", { ttl = 90 * DAY }) -- what the tracking page shows
local notices = node:queue("notices")

local delivery = node:workflow("delivery", { keep = 30 * DAY }, function(w, due)
  if w:wait("arrival", "delivered", { at = due }) then
    return "delivered"
  end
  w:step("refund", function(step) return services.refund(step.key, w.id) end)
  w:txn("announce", function(t)
    local parcel = t:get(parcels, w.id)
    parcel.is_refunded = true
    t:set(parcels, w.id, parcel)
    t:put(notices, { parcel = w.id, status = "refunded" })
  end)
  return "refunded"
end)

-- With t:ack, each scan counts once. Its notice and its run get the same idempotency keys when a restore replays it.
scans:on("Scan", function(scan, entry)
  if not IS_STATUS[scan.status] then
    return nil, "unknown status " .. scan.status -- After the retries, the scan goes to the queue "rejected".
  end
  return node:txn(function(t)
    local parcel = t:get(parcels, scan.parcel) or { scans = {} }
    table.insert(parcel.scans, { status = scan.status, depot = entry.node, time = entry.time })
    if scan.status == "accepted" and not parcel.due then
      parcel.due = entry.time + DELIVERY_SECONDS
      t:start(delivery, scan.parcel, parcel.due)
    elseif scan.status == "delivered" then
      t:signal(delivery, scan.parcel, "delivered") -- It waits for its run, if the depot that has accepted the parcel is offline.
    end
    t:set(parcels, scan.parcel, parcel)
    t:put(notices, { parcel = scan.parcel, status = scan.status, depot = entry.node })
    t:ack(entry)
  end)
end, { group = "tracking", retries = 8, dead = node:queue("rejected") })

notices:work(function(notice, job) return services.notify(job.unique_key, notice) end)

-- Each visitor who knows a parcel's number can follow it, so the map has no names or addresses.
local web = node:http { listen = arg[1] }
web:events("/track/:id", { map = parcels, key = ":id" })
web:files("/", (arg[0]:match("^.*/") or "") .. "public")
