-- What idle clients and idle journal groups cost, and how fast they are back at work.
-- Tags: sample=4
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local HOUR, MEMBERS = 3600, { "n1", "n2", "n3" }

local function options(clients)
  return { script = "spec/clients/idle_shop.lua", clients = clients, seeds = 1 }
end

local function member_of(s, name)
  return s:eval(name, "node:status().cluster.via")
end

local function traffic_of(s, name)
  return s:bytes(name) + s:bytes(MEMBERS, name)
end

local function sell(s, name)
  s:eval(name, "assert(sales:emit('Sold', {}))")
end

local function sold(s, name)
  return s:eval(name, "totals:get('sold')")
end

describe("an idle client", function()
  test.sim("exchanges a few bytes a second while another client is busy", options(2), function(s)
    s:ready()
    sell(s, "c1")
    s:eval("c1", "assert(node:lock('till')):close()")
    s:go("c2", "while true do sales:emit('Sold', {}) node:emit('other') holt.sleep(1) end")
    s:run(10)
    local before = traffic_of(s, "c1")
    s:run(120)
    local bytes = traffic_of(s, "c1") - before
    assert(bytes < 6 * 120, bytes .. " bytes")
    s:eval("n1", "assert(prices:set('fig', 3))")
    s:run(0.1)
    assert.equal(3, s:eval("c1", "price"))
  end)

  test.sim("leaves a silent member within 18 s, and misses no change", options(1), function(s)
    s:ready()
    s:run(16)
    local silent = member_of(s, "c1")
    s:pause(silent)
    s:go(silent == "n1" and "n2" or "n1", "assert(prices:set('fig', 3))")
    s:run(19)
    assert.equal(3, s:eval("c1", "price"))
  end)

  for what, code in pairs({
    ["writes"] = "holt.sleep(10.1) prices:set('fig', 1)",
    ["reads"] = "holt.sleep(10.1) prices:get('fig')",
    ["emits"] = "holt.sleep(10.1) node:emit('news')",
    ["appends to a journal"] = "holt.sleep(10.1) sales:emit('Sold', {})",
    ["holds a lock"] = "lock = assert(node:lock('till', { ttl = 600 }))",
    ["waits for jobs"] = "node:queue('mail'):work(print)",
    ["runs a job"] = "local q = node:queue('q', { visibility = 600 }) q:put(1) q:work(function() holt.sleep(13) end)",
    ["subscribes to an emitter"] = "assert(node:emitter('news'):subscribe('sale', print))",
    ["serves requests"] = "node:serve('stock', print)",
    ["listens to events"] = "node:on('news', print)",
    ["is in a group of events"] = "node:on('news', print, { group = 'g' })",
  }) do
    test.sim("leaves a silent member after two election time-outs if it " .. what, options(1), function(s)
      s:ready()
      s:go("c1", code)
      s:run(10)
      local silent = member_of(s, "c1")
      s:pause(silent)
      s:run(1.3)
      assert.not_equal(silent, member_of(s, "c1"))
    end)
  end

  test.sim("dials rarely in a long outage, and at once for a write", options(1), function(s)
    s:ready()
    s:run(1)
    s:cut("c1")
    s:run(HOUR)
    s:eval("c1", "dials = 0 node:peers()[1]:on('reconnect', function() dials = dials + 1 end)")
    s:eval("c1", "holt.every(1, function() end) and nil") -- No dial is skipped.
    s:run(100)
    local dials = s:eval("c1", "dials")
    assert(dials > 0 and dials < 50, dials .. " dials")
    s:heal()
    assert.is_true(s:eval("c1", "(prices:set('fig', 1, { timeout = 3 }))"))
  end)

  it("does not keep the test kit from settling #slow", function()
    local script = "holt = require 'holt' node = holt.node { cluster = { members = 1 } }"
    local hub = test.start({ name = "hub", script = script })
    local shop = test.start({ name = "shop", script = script, connect = { hub }, listen = false, flags = { "--client" } })
    shop:eval("assert(node:ready()) holt.sleep(4)")
    hub:eval("assert(node:map('prices'):set('fig', 1))")
    test.settle()
  end)
end)

describe("an idle journal group", function()
  test.sim("writes nothing to the log, and handles the next entry at once whichever member is dead", options(), function(s)
    s:ready()
    for count, name in ipairs(MEMBERS) do
      local other = MEMBERS[count % 3 + 1]
      s:crash(name)
      s:run(3)
      sell(s, other)
      s:run(count == 1 and 6 or 0.5) -- The first crash may meet a first turn.
      assert.equal(count, sold(s, other))
      s:restart(name)
      s:run(15)
    end
    local before = s:eval("n1", "node:status().cluster.last")
    s:run(100)
    assert.equal(before, s:eval("n1", "node:status().cluster.last"))
    assert.equal(3, sold(s, "n1"))
  end)

  it("lets a simulation skip most of a day of twelve shops, six hours of it offline #slow", function()
    local hours = seeds.sample_of(24, 4)
    local cut_at = math.ceil(hours * 3 / 8)
    local report = test.sim.run(options(12), function(s)
      s:ready()
      local shops = { table.unpack(s.nodes, 4) }
      for hour = 1, hours do
        s:eval("n1", "assert(prices:set('fig', ...))", hour)
        if hour == cut_at then
          s:cut(shops, MEMBERS)
        elseif hour == cut_at + hours // 4 then
          s:heal()
        end
        for _, name in ipairs(shops) do
          sell(s, name)
          s:run(HOUR / #shops)
        end
      end
      assert.equal(hours * 12, sold(s, "n1"))
      assert.equal(12, s:count("price == " .. hours))
    end)
    assert(not report.failure, report.failure and report.failure.text)
    assert(report.events < seeds.sample_of(6e6, 2e6), report.events .. " events") -- A day without skips has 100 million.
  end)
end)
