-- Tags: sample=5
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local HOUR, DAY = 3600, 86400
local EVENTS_A_SECOND = 400 -- of three members that do nothing

-- `note` prints the time of the scenario. `unsteady` counts the signs that the cluster has been unsteady.
local MEMBER = [[
  holt, HOUR, DAY = require "holt", 3600, 86400
  node = holt.node { cluster = { members = 3 } }
  mail, stock = node:queue("mail", { keep = 2 * DAY }), node:map("stock")
  function note(what) print(("%s at %.3f"):format(what, holt.now() - 1)) end
  function sessions() return node:status().cluster.client_sessions end
  mail:work(function(body) note(body) end)
  unsteady = 0
  for _, event in ipairs { "term", "no_heartbeat_from", "quorum_lost", "peer_disconnected" } do
    node.events:on(event, function() unsteady = unsteady + (holt.now() > 30 and 1 or 0) end)
  end
]]

-- The scenario must cost no more than so many seconds that are not skipped.
local function costs(seconds, given, f)
  given.script, given.seeds = test.write("node.lua", given.script or MEMBER), given.seeds or 1
  local report = test.sim.run(given, function(s)
    s:ready()
    f(s)
  end)
  assert(not report.failure, report.failure and report.failure.text)
  assert(report.events / report.seeds <= seconds * EVENTS_A_SECOND, ("%d events"):format(report.events))
  return report
end

local function times_of(s, what)
  local times = {}
  for _, name in ipairs(s.nodes) do
    for time in s:output(name):gmatch(what .. " at ([%d.]+)") do
      times[#times + 1] = tonumber(time)
    end
  end
  table.sort(times)
  return times
end

local function happens_once(s, what, time, late)
  local times = times_of(s, what)
  assert.equal(1, #times, what .. " at " .. table.concat(times, ", "))
  assert(times[1] >= time and times[1] < time + (late or 0.5), ("%s at %.3f, not at %.3f"):format(what, times[1], time))
end

local function leader_of(s)
  return s:eval("n1", "node:leader()")
end

describe("quiet time in a simulation", function()
  for _, clients in ipairs { 0, 2 } do
    it(("is skipped up to a job that is delayed by thirty days, with %d clients #slow"):format(clients), function()
      costs(150, { clients = clients > 0 and clients or nil, seeds = seeds.count(4) }, function(s)
        local began = s:now()
        s:eval(s.nodes[#s.nodes], "assert(mail:put('reminder', { delay = 30 * DAY }))")
        s:run(31 * DAY)
        happens_once(s, "reminder", began + 30 * DAY)
        assert.equal(0, s:count("unsteady > 0"))
      end)
    end)
  end

  it("is not skipped in a short run, nor between frequent timers #slow", function()
    local function bytes_of(code, seconds)
      local bytes
      costs(math.huge, {}, function(s)
        s:eval("n1", code)
        s:run(seconds)
        bytes = s:bytes()
      end)
      return bytes / seconds
    end
    local each_second = bytes_of("nil", 50)
    assert.is_near(each_second, bytes_of("nil", 175), each_second / 10)
    assert.is_near(each_second, bytes_of("holt.every(110, function() end) and nil", 400), each_second / 10)
  end)

  it("is skipped between frequent timers after the first hour", function()
    costs(400, {}, function(s)
      s:run(HOUR)
      s:eval("n1", "holt.every(100, function() note('round') end) and nil")
      s:run(2050)
      assert.equal(20, #times_of(s, "round"))
    end)
  end)

  it("passes for every clock and timer of a script", function()
    costs(250, { clients = 1 }, function(s)
      local began = s:now()
      s:go("n2", "holt.sleep(3 * DAY) note('slept')")
      s:go("n3", "holt.every(4 * DAY, function() note('round') end)")
      s:go("c1", "assert(not node:queue('empty'):pop { wait = 5 * DAY }) note('no item')")
      s:go("n1", "assert(mail:put('alarm', { at = 1.6e9 + 1 + 6 * DAY }))")
      s:at(2 * DAY, function()
        assert.equal(2 * DAY, s:now())
        assert.same({ 1600000001 + 2 * DAY, 2 * DAY + 1 }, { s:eval("n1", "os.time(), math.floor(holt.now())") })
      end)
      s:run(7 * DAY)
      happens_once(s, "slept", began + 3 * DAY)
      happens_once(s, "round", began + 4 * DAY)
      happens_once(s, "no item", began + 5 * DAY)
      happens_once(s, "alarm", 6 * DAY)
    end)
  end)

  it("passes for a ttl, for remembered ids and for kept results", function()
    costs(250, {}, function(s)
      local began = s:now()
      s:eval("n2", "stock:on('expire', function() note('expired') end) assert(stock:set('pear', 1, { ttl = 3 * DAY }))")
      s:eval("n1", "assert(mail:put('once', { id = 'a' }))")
      s:run(DAY - 5)
      assert.is_near(5, s:eval("n3", "mail:remembers('a')"), 1)
      assert.is_near(2 * DAY + 5, s:eval("n3", "stock:ttl_of('pear')"), 1)
      s:run(DAY)
      assert.is_true(s:eval("n3", "(mail:result('a'))"))
      s:run(10)
      assert.same({ 0, "not_found" }, { s:eval("n3", "mail:remembers('a'), select(2, mail:result('a')).code") })
      s:run(5 * DAY)
      happens_once(s, "expired", began + 3 * DAY)
    end)
  end)

  it("keeps the due times of a schedule, also after a clock was set", function()
    local script = MEMBER .. "node:every('0 3 * * *', { id = 'nightly' }, function() note('nightly') end)"
    local first = 3 * HOUR - 1600000001 % DAY + DAY
    costs(400, { script = script, clients = 1 }, function(s)
      s:run(3 * DAY)
      for _, name in ipairs(s.nodes) do
        s:skew(name, HOUR)
      end
      s:run(2 * DAY)
      local times = times_of(s, "nightly")
      assert.equal(5, #times)
      for day, time in ipairs(times) do
        assert.is_near(first + (day - 1) * DAY - (day > 3 and HOUR or 0) + 0.25, time, 0.25)
      end
    end)
  end)

  it("leaves the lease of a long job and a held lock to their renewals", function()
    costs(500, { clients = 1 }, function(s)
      s:eval("c1", [[
        lock = assert(node:lock("printer", { ttl = 6 * HOUR }))
        local slow = node:queue("slow", { visibility = 6 * HOUR })
        slow:work(function(_, job)
          holt.sleep(DAY)
          note("attempt " .. job.attempts)
        end)
        assert(slow:put(1))
      ]])
      local began = s:now()
      s:run(DAY + HOUR)
      happens_once(s, "attempt 1", began + DAY - 0.5, 1)
      assert.is_true(s:eval("c1", "lock:is_held()"))
      assert.equal(0, s:eval("n1", "node:queue('slow'):size()"))
    end)
  end)

  it("is skipped beside watches, waits for results, a paused queue and an HTTP server", function()
    costs(300, { clients = 1 }, function(s)
      s:eval("n1", "assert(mail:pause()) assert(mail:put('held', { id = 'a' })) assert(node:http {})")
      local began = s:now()
      for _, name in ipairs { "n2", "c1" } do
        s:go(name, "for _ in stock:watch { timeout = 10 * DAY } do note(node.name .. ' change') end note(node.name .. ' end')")
        s:go(name, "assert(not mail:result('a', { wait = 2 * DAY })) note(node.name .. ' no result')")
      end
      s:run(5 * DAY)
      s:eval("n1", "assert(stock:set('pear', 1)) assert(mail:resume())")
      s:run(11 * DAY)
      happens_once(s, "held", began + 5 * DAY, 1)
      for _, name in ipairs { "n2", "c1" } do
        happens_once(s, name .. " no result", began + 2 * DAY)
        happens_once(s, name .. " change", began + 5 * DAY)
        happens_once(s, name .. " end", began + 15 * DAY)
      end
    end)
  end)

  for fault, ending in pairs { crash = "restart", cut = "heal", pause = "resume" } do
    for _, victim in ipairs { "leader", "client" } do
      it(("is skipped for the days of a %s of a %s #slow"):format(fault, victim), function()
        costs(600, { clients = 1 }, function(s)
          local began, name = s:now(), victim == "client" and "c1" or leader_of(s)
          s:eval("n1", "assert(mail:put('first', { delay = 3 * DAY })) assert(mail:put('second', { delay = 9 * DAY }))")
          s:run(DAY)
          s[fault](s, name)
          s:run(5 * DAY)
          s[ending](s, name)
          s:run(5 * DAY)
          assert.is_true(s:count("unsteady > 0") > 0)
          happens_once(s, "first", began + 3 * DAY, 12) -- the log has the time of the last ten seconds only
          happens_once(s, "second", began + 9 * DAY, 12)
          assert.equal(4, s:count("mail:size { linearizable = true } == 0"))
        end)
      end)
    end
  end

  it("ends the session of a dead client on time", function()
    costs(500, { clients = 1, script = MEMBER:gsub("members = 3", "%0, client_timeout = 300") }, function(s)
      s:eval("c1", "assert(stock:set('pear', 1))")
      s:eval("n1", "holt.after(290, function() before = sessions() end) holt.after(450, function() after = sessions() end)")
      s:crash("c1")
      s:run(DAY)
      assert.same({ 1, 0 }, { s:eval("n1", "before, after") })
    end)
  end)

  it("ends the link to a node that is cut off, and drops what waits for it, on time", function()
    local script = [[
      holt = require "holt"
      node = holt.node { timeout = 1000, buffer_timeout = 5000 }
      node:on("say", print)
      for _, event in ipairs { "peer_disconnected", "dropped" } do
        node.events:on(event, function() print(("%s %s at %.3f"):format(node.name, event, holt.now() - 1)) end)
      end
    ]]
    costs(500, { script = script, nodes = 2 }, function(s)
      s:run(1)
      s:cut("n1")
      s:eval("n1", "node:emit('say')")
      s:run(DAY)
      happens_once(s, "n1 peer_disconnected", 1001)
      assert.is_near(5006, times_of(s, "n1 dropped")[1], 6)
    end)
  end)

  it("is not skipped while events go to and fro without a timer", function()
    local script = [[
      node, count = require("holt").node {}, 0
      node:on("to." .. node.name, function(other) count = count + 1 node:emit("to." .. other, node.name) end)
    ]]
    costs(math.huge, { script = script, nodes = 2 }, function(s)
      s:delay(0.2)
      s:eval("n1", "node:emit('to.n2', 'n1')")
      s:run(1000)
      assert.is_near(2400, s:eval("n1", "count"), 150)
    end)
  end)

  it("delivers a message on time that is under way for an hour", function()
    local script = "holt = require 'holt' node = holt.node { timeout = 86400 } node:on('say', function() at = holt.now() - 1 end)"
    costs(100, { script = script, nodes = 2, options = { buffer_timeout = DAY } }, function(s)
      s:delay(HOUR)
      s:run(100)
      local began = s:now()
      s:eval("n1", "node:emit('say')")
      s:run(3 * HOUR)
      assert.is_near(began + HOUR, s:eval("n2", "at"), 1)
    end)
  end)

  it("is crossed in steps for predicates, and the log has the time before the spec goes on", function()
    costs(300, {}, function(s)
      local began, leader = s:now(), leader_of(s)
      s:eval("n1", "assert(mail:put('reminder', { delay = 30 * DAY }))")
      s:wait_until("ten days have passed", function() return s:eval("n1", "holt.now() > 10 * DAY") end, 20 * DAY)
      assert.is_near(10 * DAY + 300, s:now(), 305)
      s:crash(leader)
      s:run(21 * DAY)
      happens_once(s, "reminder", began + 30 * DAY, 12)
    end)
  end)

  it("lets a predicate fail that is false for a while", function()
    local report = test.sim.run({ script = test.write("node.lua", MEMBER), seeds = 1 }, function(s)
      s:always("it is not that hour", function() return s:now() // HOUR ~= 100 end)
      s:run(30 * DAY)
    end)
    assert.matches("'it is not that hour' does not hold", report.failure.text)
  end)
end)
