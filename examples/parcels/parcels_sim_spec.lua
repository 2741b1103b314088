-- Tags: http
local backups = require "spec.workflow.generated.ledger.backups"
local test = require "holt.test"

local HUBS = { "hub1", "hub2", "hub3" }
local DEPOTS = { "north", "south" }
local PARCELS = 12
local DELIVERY_SECONDS = 60
local LAST_FAULT_AT = 220

local function options(seeds, marks)
  local env = { DELIVERY_SECONDS = tostring(DELIVERY_SECONDS) }
  return { topology = "examples/parcels/topology.lua", env = env, allow = { "files" }, seeds = seeds, marks = marks }
end

local function name_of(parcel, status)
  return parcel .. "/" .. status
end

-- The idempotency key of each refund and notice. A second key would be a second payment or mail.
local function stand_in(s)
  local keys = {}
  s:stand_in("http://127.0.0.1:8090", function(request)
    local body, key = request:json(), request.headers["idempotency-key"]
    local name = name_of(body.parcel, body.status or "refund")
    keys[name] = keys[name] or key
    assert(keys[name] == key, name .. " has two keys")
    return 204
  end)
  return keys
end

-- A scanner repeats its request until the depot confirms it.
local function scan(s, depot, parcel, status)
  while true do
    local response = s:request(depot, "/scans/" .. name_of(parcel, status), { method = "POST", timeout = 3 })
    if response and response.ok then
      return
    end
    s:run(1)
  end
end

-- Kill or cut off one node after the other, or all hubs at once.
local function disturb(s, until_time)
  while s:now() < until_time do
    local targets = ({ { HUBS[s:random(3)] }, { HUBS[s:random(3)] }, { DEPOTS[s:random(2)] }, HUBS })[s:random(4)]
    local is_kill = s:random(2) == 1
    for _, name in ipairs(targets) do
      s[is_kill and "crash" or "cut"](s, name)
    end
    s:run(12 * s:random())
    s:heal()
    for _, name in ipairs(is_kill and targets or {}) do
      s:restart(name)
    end
    s:run(10 * s:random())
  end
end

-- Returns a function that destroys all hubs, and restores the cluster from what hub1 has now. The depots are away for a while.
local function back_up(s)
  s:ready()
  local objects, journals = s:eval("hub1", backups.TAKE), s:copy_disk("hub1")
  return function()
    s:cut(DEPOTS)
    s:crash("hub2")
    s:crash("hub3")
    s:restore_disk("hub1", journals)
    s:run(40 * s:random())
    s:restart("hub1")
    s:run(1)
    assert(s:eval("hub1", backups.RESTORE, objects))
    s:restart("hub1")
    s:replace("hub2")
    s:replace("hub3")
    s:run(60 * s:random())
    s:heal()
  end
end

-- The number of running hubs that have a scan.
local function replicas_of(s, parcel, status)
  return s:count([[
    for _ in node:journal("scans"):read { key = ... } do return true end]], name_of(parcel, status))
end

-- Accept a parcel, and deliver it early, near its deadline, late or never. Half of the scans are repeated.
local function ship(s, parcel)
  local function scan_at(time, depot, status)
    parcel.scans[status] = depot
    for _, delay in ipairs { 0, s:random(2) == 1 and 30 * s:random() or nil } do
      s:at(time + delay, function() scan(s, depot, parcel.id, status) end)
    end
  end
  scan_at(parcel.accepted_at, DEPOTS[s:random(2)], "accepted")
  scan_at(parcel.accepted_at + 20 * s:random(), DEPOTS[s:random(2)], "sorted")
  local share = ({ 0.8 * s:random(), 0.8 * s:random(), 0.9 + 0.2 * s:random(), false })[s:random(4)]
  if share then
    scan_at(parcel.accepted_at + share * DELIVERY_SECONDS, DEPOTS[s:random(2)], "delivered")
    s:at(parcel.accepted_at + DELIVERY_SECONDS - 1, function()
      parcel.has_reached_hubs = replicas_of(s, parcel.id, "delivered") >= 2
    end)
  end
end

-- The time of each scan, by the journals of the depots.
local function scan_times(s)
  local times = {}
  for _, depot in ipairs(DEPOTS) do
    for _, entry in ipairs(s:eval(depot, [[
      local entries = {}
      for entry in node:journal("scans"):read { filter = "Scan" } do table.insert(entries, { key = entry.key, time = entry.time }) end
      return entries]])) do
      assert(not times[entry.key], entry.key .. " is stored twice")
      times[entry.key] = entry.time
    end
  end
  return times
end

local function check(s, parcel, keys, times, outage)
  local shown = s:eval("hub1", "node:map('parcels'):get(...)", parcel.id)
  local counted = {}
  for _, each in ipairs(shown.scans) do
    assert(not counted[each.status], name_of(parcel.id, each.status) .. " counts twice")
    assert(keys[name_of(parcel.id, each.status)], name_of(parcel.id, each.status) .. " has no notice")
    counted[each.status] = each.depot
  end
  assert.same(parcel.scans, counted)

  local due = times[name_of(parcel.id, "accepted")] + DELIVERY_SECONDS
  local is_timely = (times[name_of(parcel.id, "delivered")] or math.huge) <= due
  local is_held = due >= outage.began and due <= outage.released
  local is_refunded = keys[name_of(parcel.id, "refund")] ~= nil
  local run = s:eval("hub1", "node:workflow('delivery'):get(...)", parcel.id)
  if is_timely and (parcel.has_reached_hubs or is_held) then
    s:eval("hub1", "holt.mark(...)", is_held and "due during the restore" or "in time")
    assert(not is_refunded, parcel.id .. " came in time, and is refunded")
    assert.equal("delivered", run.result, parcel.id)
  elseif not is_timely then
    s:eval("hub1", "holt.mark('late')")
    assert(is_refunded, parcel.id .. " is late, and is not refunded")
    assert.equal("refunded", run.result, parcel.id)
  end
end

local function is_at_rest(s)
  return s:eval("hub1", [[
    local counts = node:workflow("delivery"):counts()
    return counts.running + counts.waiting + node:queue("notices"):size() == 0]])
end

local THROUGH_FAULTS = options(3, { "in time", "late" })

test.sim("no timely parcel is refunded, each scan counts once, and each notice has one key #slow", THROUGH_FAULTS, function(s)
  local keys = stand_in(s)
  s:ready()
  local epoch = s:eval("hub1", "node:time()") - s:now()
  scan(s, "north", "first", "accepted") -- A group holds the timeouts from its first signal on.
  scan(s, "north", "first", "delivered")
  s:wait_until("the first parcel is delivered", function() return keys["first/delivered"] end)

  local parcels = {}
  for i = 1, PARCELS do
    parcels[i] = { id = "P" .. i, accepted_at = s:now() + 120 * s:random(), scans = {} }
    ship(s, parcels[i])
  end
  s:at(s:now() + 120 * s:random(), function() scan(s, "south", "P1", "eaten") end)

  disturb(s, s:random(10, 60))
  local restore = back_up(s)
  disturb(s, s:now() + s:random(10, 80))
  local outage = { began = epoch + s:now() }
  restore()
  s:ready()
  s:run(5) -- The depots send their journals.
  outage.released = epoch + s:now()
  assert(s:eval("hub1", "node:journal('scans'):release()"))
  disturb(s, LAST_FAULT_AT)

  s:run(2 * DELIVERY_SECONDS)
  s:wait_until("all runs and notices have ended", function() return is_at_rest(s) end)
  local times = scan_times(s)
  for _, parcel in ipairs(parcels) do
    check(s, parcel, keys, times, outage)
  end
  assert.same({ 1, "P1/eaten" }, { s:eval("hub1", "node:queue('rejected'):size(), node:queue('rejected'):peek().key") })
end)

test.sim("a parcel that is delivered before its acceptance is known is not refunded, and a lost one is", options(1), function(s)
  local keys = stand_in(s)
  s:ready()
  s:cut("north", HUBS)
  scan(s, "north", "P1", "accepted")
  scan(s, "north", "P2", "accepted")
  scan(s, "south", "P1", "delivered")
  s:wait_until("the delivery is announced", function() return keys["P1/delivered"] end)
  s:heal()
  s:wait_until("the lost parcel is refunded", function() return keys["P2/refunded"] end)
  assert.is_nil(keys["P1/refund"])
  assert.equal("delivered", s:eval("hub1", "node:workflow('delivery'):get('P1').result"))
end)
