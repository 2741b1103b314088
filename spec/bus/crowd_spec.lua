--- One bad peer must not hurt the others: events go on over a good link, and memory stays within its limit.
-- Tags: alone
local core = require("holt.core")
local crowd = require("spec.helper.crowd")
local nodes = require("holt.test")

local MIB = 1024 * 1024
local LIMIT = 24 * MIB

local HUB = [[
  seen = 0
  node = require("holt").node {}
  node:on("good.*", function() seen = seen + 1 end)
]]
-- 2,000 events a second: a share of what a link can do, so that a busy machine can keep up. `wanted` counts on when emit waits.
local GOOD = [[
  local holt = require("holt")
  local payload, sent = ("x"):rep(SIZE), 0
  node, wanted = holt.node {}, 0
  holt.every(0.005, function() wanted = wanted + 10 end)
  holt.go(function()
    while true do
      while sent < wanted do
        node:emit("good.x", payload)
        sent = sent + 1
      end
      holt.sleep(0.005)
    end
  end)
]]

-- Which part of the events that the good node wanted to send arrived.
local function share(hub, good, seconds)
  local seen, wanted = hub:eval("seen"), good:eval("wanted")
  core.sleep(seconds)
  return (hub:eval("seen") - seen) / (good:eval("wanted") - wanted)
end

---@param field "VmRSS"|"VmHWM"
local function memory_of(node, field)
  local file <close> = assert(io.open(("/proc/%d/status"):format(node.process:pid())))
  return tonumber(file:read("a"):match(field .. ":%s+(%d+) kB")) * 1024
end

-- Seconds of processor time it has had.
local function cpu_of(node)
  local file <close> = assert(io.open(("/proc/%d/stat"):format(node.process:pid())))
  local user, system = file:read("a"):match("%) %S+ " .. ("%S+ "):rep(10) .. "(%d+) (%d+)")
  return (user + system) / 100
end

local function start(size, ...)
  local hub = nodes.start({
    name = "hub",
    script = HUB,
    flags = { "--max-link-memory=" .. LIMIT, "--log-level=error", ... },
    env = { MIMALLOC_PAGE_RESET = "1", MIMALLOC_RESET_DELAY = "0" }, -- freed memory goes back to the system: it is measured
  })
  local good = nodes.start({ name = "good", script = GOOD:gsub("SIZE", size or 10), connect = { hub }, listen = false })
  hub:wait_for("seen > 100")
  return hub, good
end

-- Wait for a stretch of time in which most events arrive. A busy machine spoils some stretches, a starved link all.
local function wait_for_pace(hub, good)
  local part
  return nodes.wait_until(function()
    part = share(hub, good, 0.4)
    return part > 0.5 and part
  end, nil, function()
    return ("%.0f %% of the events arrived"):format(part * 100)
  end)
end

local function limit_of(hub, name)
  return hub:eval(("node:status().limits.%s.reached"):format(name))
end

-- Let the bad peers do what they do, until the hub has reached `limit` and the good link keeps its pace.
local function withstand(hub, good, count, behave, limit)
  local began, cpu = core.now(), cpu_of(hub)
  local bad = crowd.new(hub:address(), count, behave)
  finally(function() bad:stop() end)
  if limit then
    hub:wait_for(function() return limit_of(hub, limit) > 0 end)
  else
    hub:wait_links(1 + count)
  end
  local part = wait_for_pace(hub, good)
  if os.getenv("HOLT_SPEC_FIGURES") then
    print(("%.0f %% of the events arrived; %d connections, memory %.1f MiB, %.0f %% of a processor"):format(part * 100, bad.connections,
      memory_of(hub, "VmHWM") / MIB, (cpu_of(hub) - cpu) / (core.now() - began) * 100))
  end
end

describe("events of a good link go on beside a peer that", function()
  it("floods", function()
    local hub, good = start()
    withstand(hub, good, 1, crowd.flood)
  end)

  for name, behave in pairs({ ["ignores flow control"] = crowd.heavy, ["sends nothing but pings"] = crowd.tiny }) do
    it(name .. ", which is read slowly and named", function()
      local hub = start()
      hub:eval("node.events:on('error', function(err) told = told or err.message:match('.*flood_rate.*') end)")
      local bad = crowd.new(hub:address(), 1, behave)
      hub:wait_for("told and node:status().limits.flood_rate.reached > 0")
      bad:stop()
      assert.matches("2000 frames a second that carry nothing or ignore flow control.* by bad%d+", hub:eval("told"))
    end)
  end

  it("sends many windows at full speed under flow control, which is no flood", function()
    local hub = nodes.start({ name = "hub", script = HUB })
    local fast = nodes.start({ name = "fast", connect = { hub }, listen = false })
    fast:wait_links(1)
    fast:eval("small, large = ('x'):rep(1000), ('x'):rep(6000000)")
    for _ = 1, 10 do
      fast:eval([[for i = 1, 10000 do
        while not node:emit('good.x', i == 10000 and large or small) do require("holt").sleep(0.01) end -- the hub may stall
      end]])
    end
    hub:wait_for("seen == 100000")
    assert.same({ 0, 0 }, { limit_of(hub, "flood_rate"), limit_of(fast, "flood_rate") })
  end)

  it("stalls in its handshake", function()
    local hub, good = start(10, "--max-handshakes-per-host=50")
    withstand(hub, good, 100, crowd.stall, "handshakes_per_host")
    local status = nodes.holt("status", "--control", hub.control)
    status:wait()
    assert.matches("limit    handshakes_per_host: reached %d+ times %(option max_handshakes_per_host%)", status:output())
  end)

  it("sends huge frames, which stay within the memory for links", function()
    local hub, good = start()
    local before = memory_of(hub, "VmRSS")
    withstand(hub, good, 15, crowd.huge(4 * MIB), "link_memory") -- 60 MiB if nothing were done
    if os.getenv("HOLT_BUILD") then -- a sanitizer's memory is its own
      return
    end
    local grown = memory_of(hub, "VmHWM") - before
    assert(grown < 1.5 * LIMIT, ("memory grew by %.1f MiB"):format(grown / MIB))
  end)

  it("sends tiny frames", function()
    local hub, good = start()
    withstand(hub, good, 1, crowd.tiny)
  end)

  it("opens connection after connection", function()
    local hub, good = start(10, "--handshake-rate-per-host=100")
    withstand(hub, good, 200, crowd.knock, "handshake_rate_per_host")
  end)

  it("never reads, once it has been waited for", function()
    local hub, good = start(4000)
    local deaf = nodes.start({ name = "deaf", script = HUB, connect = { hub }, listen = false })
    hub:wait_links(2)
    deaf:pause()
    hub:wait_for([[(function()
      for _, peer in ipairs(node:status().peers) do if peer.dropped > 0 then return true end end
    end)()]])
    wait_for_pace(hub, good)
    deaf:resume()
  end)
end)

describe("a thousand clients of one machine", function()
  it("are all linked, at the limits as they are", function()
    local hub = nodes.start({ name = "hub", script = HUB, flags = { "--log-level=error" } })
    local began = core.now()
    local clients = crowd.new(hub:address(), 1000, crowd.client)
    hub:wait_links(1000)
    if os.getenv("HOLT_SPEC_FIGURES") then
      print(("1000 clients after %.1f s, turned away %d times"):format(core.now() - began, clients.turned_away or 0))
    end
    clients:stop()
  end)
end)
