-- Members with slow and hanging disks, in a simulation.
-- Tags: sample=8
local json = require("holt.json")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = tonumber((...)) or 3, snapshot_threshold = tonumber((select(2, ...))) },
    http = "127.0.0.1:8080", api = true }
  stock, mail = node:map "stock", node:queue("mail", { visibility = 3, attempts = 1 })
  runs = {}
  function work()
    mail:work({ workers = 3 }, function(number) runs[#runs + 1] = number end)
  end
  function write_on()
    written, longest = 0, 0
    local last = holt.now()
    while true do
      if stock:set(node.name, written) then
        written, longest, last = written + 1, math.max(longest, holt.now() - last), holt.now()
      end
      holt.sleep(0.05)
    end
  end
  function ask(path, body)
    local response = assert(holt.http.request("http://127.0.0.1:8080" .. path, { method = body and "POST" or "GET", body = body }))
    return response.status, response.body
  end
]]

local function scenario(name, given, f)
  it(name, function()
    given.script, given.seeds = test.write("node.lua", SCRIPT), 2
    test.sim("health", given, function(s)
      s:ready()
      s:run(2 + s:random())
      local roles = { leader = s:eval("n1", "node:leader()") }
      for _, node in ipairs(s.nodes) do
        if node ~= roles.leader then
          roles.other, roles.follower = roles.follower, node
        end
      end
      f(s, roles)
    end)
  end)
end

local function health(s, node)
  return s:eval(node, "node:status().cluster.health")
end

local function term(s, node)
  return s:eval(node, "node:status().term")
end

local function ask(s, node, ...)
  return s:eval(node, "return ask(...)", ...)
end

local function add_client(s, member)
  local client = s:add({ client = true, connect = { member } })
  s:ready()
  assert.equal(member, s:eval(client, "node:status().cluster.via"))
  return client
end

local function slow_all(s, seconds)
  for _, node in ipairs(s.nodes) do
    s:slow_disk(node, seconds)
  end
end

-- A job has one attempt, so one that has spent it without a run is missing.
local function assert_each_ran_once(s, count)
  local all, wanted = {}, {}
  for _, runs in pairs(s:each("runs")) do
    table.move(runs, 1, #runs, #all + 1, all)
  end
  for number = 1, count do
    wanted[number] = number
  end
  table.sort(all)
  assert.same(wanted, all)
end

local SICKNESSES = {
  hangs = function(s, node) s:hang_disk(node) end,
  ["takes 1.8 s for a sync"] = function(s, node) s:slow_disk(node, 1.8) end,
}

for _, role in ipairs({ "leader", "follower" }) do
  for sickness, strike in pairs(SICKNESSES) do
    describe(("a %s whose disk %s"):format(role, sickness), function()
      scenario("loses its clients and the lead, and gets neither back", {}, function(s, roles)
        local sick, before = roles[role], term(s, "n1")
        local client = add_client(s, sick)
        s:go(client, "write_on()")
        s:run(1)
        strike(s, sick)
        s:run(5)
        assert.are_not.equal(sick, s:eval(client, "node:status().cluster.via"))
        assert.are_not.equal(sick, s:eval(client, "node:leader()"))
        s:heal_disk(sick)
        s:run(15)
        assert.equal("healthy", health(s, sick))
        assert.is_true(s:eval(client, "longest") < 3)
        assert.equal(role == "leader" and before + 1 or before, term(s, sick))
      end)

      scenario("costs no job an attempt, at its own workers or those of its client", {}, function(s, roles)
        local sick = roles[role]
        local client = add_client(s, sick)
        s:eval(roles.other, "for number = 1, 200 do assert(mail:put(number)) end")
        s:go(sick, "work()")
        s:go(client, "work()")
        while s:eval(sick, "#runs") < 5 do
          s:run(0.002)
        end
        strike(s, sick)
        s:run(12)
        assert_each_ran_once(s, 200)
        s:heal_disk(sick)
        s:eval(client, "node:close()")
        s:eval(roles.other, "assert(mail:put(201))")
        s:run(6)
        assert_each_ran_once(s, 201)
      end)
    end)
  end

  for way, code in pairs({
    ["a reserve"] = "answer = select(2, mail:reserve()).code",
    ["a reserve that has timed out"] = "answer = select(2, select(2, mail:reserve { timeout = 0.1 }):outcome(9)).code",
    ["a reserve before large writes"] = [[
      holt.go(function() for i = 1, 3 do holt.go(stock.set, stock, i, ("x"):rep(300000)) end end)
      answer = select(2, mail:reserve()).code]],
    ["the API"] = "answer = select(2, ask('/v1/queues/mail/reserve', { count = 3 })):match 'busy'",
  }) do
    scenario(("a %s whose disk stops gives back the job of %s"):format(role, way), {}, function(s, roles)
      local sick = roles[role]
      s:eval(sick, "assert(mail:put(1))")
      s:hang_disk(sick)
      s:go(sick, code)
      s:run(6)
      assert.equal("busy", s:eval(sick, "answer"))
      assert.equal(1, s:eval(roles.other, "mail:reserve().attempts"))
    end)
  end
end

describe("a member whose disk hangs", function()
  scenario("says so wherever it is asked, and so do the others", {}, function(s, roles)
    local sick = roles.follower
    s:eval(sick, "assert(stock:set('pear', 1))")
    s:go(sick, "polled = ask('/v1/queues/mail/reserve', { wait = 20 })")
    s:go(sick, "watched = select(2, ask '/v1/maps/stock/changes')")
    s:run(1)
    s:hang_disk(sick)
    assert.matches("is stalled: its disk", s:eval(sick, "select(2, stock:set('pear', 2)).message"))
    assert.equal(200, s:eval(sick, "polled"))
    assert.matches("event: error.*busy", s:eval(sick, "watched"))
    assert.equal("stalled", health(s, sick))
    assert.matches("this member is stalled: its disk", s:output(sick))
    assert.equal(503, (ask(s, sick, "/ready")))
    assert.equal(200, (ask(s, sick, "/health")))
    assert.equal(503, (ask(s, sick, "/v1/maps/stock/entries/pear")))
    assert.equal(200, (ask(s, sick, "/v1/maps/stock/entries/pear?stale=true")))
    assert.matches("\nholt_cluster_health 2\n", (select(2, ask(s, sick, "/metrics"))))
    assert.equal("busy", s:eval(sick, "select(2, mail:reserve { timeout = 1 }).code"))
    assert.equal(200, (ask(s, roles.other, "/ready")))
    assert.matches(('holt_member_health{member="%s"} 2'):format(sick), (select(2, ask(s, roles.other, "/metrics"))))
    local alert = json.decode((select(2, ask(s, roles.other, "/dashboard/state")))).alerts[1]
    assert.same({ "error", "sick_member" }, { alert.level, alert.code })
  end)

  scenario("gives no job to a client that reaches no other member", {}, function(s, roles)
    local client = add_client(s, roles.follower)
    s:cut(client, { roles.leader, roles.other })
    s:eval(client, "assert(mail:put(1))")
    s:hang_disk(roles.follower)
    s:eval(roles.other, "assert(mail:put(2))")
    s:run(3)
    s:go(client, "work()")
    s:run(12)
    assert.equal(503, (ask(s, client, "/ready")))
    s:heal_disk(roles.follower)
    s:run(12)
    assert_each_ran_once(s, 2)
  end)

  scenario("changes its state once each way, though the disk comes and goes", {}, function(s, roles)
    s:go(roles.other, "write_on()")
    for _ = 1, 5 do
      s:hang_disk(roles.follower)
      s:run(1.5)
      s:heal_disk(roles.follower)
      s:run(2)
    end
    s:run(12)
    assert.equal(1, select(2, s:output(roles.follower):gsub("this member is slow", "")))
    assert.equal("healthy", health(s, roles.follower))
  end)

  scenario("is stalled while it stores a snapshot, and then catches up", { args = { "3", "50" } }, function(s, roles)
    s:cut(roles.follower)
    s:eval(roles.leader, [[
      local count, writers = ..., {}
      for first = 1, count do
        writers[first] = function() for i = first, 1200, count do assert(stock:set(i, i)) end end
      end
      assert(holt.all(writers))]], seeds.sample_of(1, 20))
    assert.is_true(s:eval(roles.leader, "node:status().cluster.first") > s:eval(roles.follower, "node:status().cluster.last") + 1)
    s:hang_disk(roles.follower)
    s:heal()
    s:wait_until("it is stalled", function() return health(s, roles.follower) == "stalled" end, 20)
    assert.matches("disk", s:eval(roles.follower, "node:status().cluster.health_reason"))
    s:heal_disk(roles.follower)
    s:wait_until("it is healthy", function() return health(s, roles.follower) == "healthy" end, 20)
    assert.equal(1200, s:eval(roles.follower, "stock:size()"))
  end)

  scenario("leads on if it is alone", { nodes = 1, args = { "1" } }, function(s)
    local before = term(s, "n1")
    s:hang_disk("n1")
    s:go("n1", "done = stock:set('pear', 1, { timeout = 20 })")
    s:run(5)
    assert.equal(503, (ask(s, "n1", "/ready")))
    s:heal_disk("n1")
    s:run(1)
    assert.same({ true, before }, { s:eval("n1", "done"), term(s, "n1") })
  end)
end)

describe("a slow member with the highest priority", function()
  for _, way in ipairs({ "crash", "stop", "pause" }) do
    local nodes = { { name = "n1", options = { cluster = { members = 3, priority = 10 } } }, { name = "n2", connect = { "n1" } },
      { name = "n3", connect = { "n1" } } }
    scenario("does not get the lead after a leader's " .. way, { nodes = nodes }, function(s)
      s:slow_disk("n1", 0.7)
      s:eval("n2", "assert(stock:set('pear', 1))")
      s:run(6)
      local leader = s:eval("n2", "node:leader()")
      local last = assert(({ n2 = "n3", n3 = "n2" })[leader])
      s[way](s, leader)
      s:always("n1 does not lead", function() return not s:eval("n1", "node:is_leader()") end)
      s:eval(last, "assert(stock:set('pear', 2, { timeout = 10 }))")
    end)
  end
end)

describe("a cluster whose disks all hang", function()
  for _, size in ipairs({ 1, 3 }) do
    scenario("runs the job of a reserve afterwards, with members = " .. size, { nodes = size, args = { tostring(size) } }, function(s)
      s:eval("n1", "assert(mail:put(0) and mail:reserve():ack() and mail:put(1))")
      s:run(1)
      for _, node in ipairs(s.nodes) do
        s:hang_disk(node)
      end
      s:go("n1", "work()")
      s:run(4 + 20 * s:random())
      for _, node in ipairs(s.nodes) do
        s:heal_disk(node)
      end
      s:run(20)
      assert_each_ran_once(s, 1)
    end)
  end

  scenario("names the disk to long polls for a lock and a result", { nodes = 1, args = { "1" } }, function(s)
    s:eval("n1", "node:lock('l', { ttl = 60 }):detach() node:queue('r', { keep = 60 }):put(1, { id = 'a' })")
    s:go("n1", [[lock = { ask("/v1/locks/l/acquire", '{"wait":20}') }]])
    s:go("n1", [[result = { ask("/v1/queues/r/results", '{"wait":20,"ids":["a"]}') }]])
    s:run(1)
    s:hang_disk("n1")
    s:go("n1", "stock:set('a', 1)")
    s:run(15)
    for _, poll in ipairs({ "lock", "result" }) do
      local answer = s:eval("n1", poll)
      assert.equal(503, answer[1])
      assert.matches("its disk", answer[2])
    end
  end)
end)

describe("a schedule that is faster than the disks", function()
  scenario("warns once that it skips due times", { nodes = 1, args = { "1" } }, function(s)
    s:eval("n1", "node:every({ id = 'tick', interval = 1 }, function() end)")
    s:slow_disk("n1", 1.8)
    s:run(30)
    assert.equal(1, select(2, s:output("n1"):gsub("schedule 'tick' skips due times, and this member is slow", "")))
  end)
end)

describe("members whose syncs are nearly slow", function()
  scenario("elect a leader in a few terms", {}, function(s, roles)
    slow_all(s, 0.47)
    s:go(roles.other, "write_on()")
    s:run(8)
    local before = term(s, roles.other)
    s:crash(roles.leader)
    s:eval(roles.other, "assert(stock:set('pear', 1, { timeout = 25 }))")
    assert.is_true(term(s, roles.other) <= before + 3)
  end)
end)

for _, size in ipairs({ 3, 5 }) do
  describe(size .. " members with syncs of 1 s", function()
    local given = { nodes = size, args = { tostring(size) } }

    scenario("write under one leader, keep their clients, and are ready", given, function(s, roles)
      local before, client = term(s, "n1"), add_client(s, roles.follower)
      slow_all(s, 1)
      s:go(client, "write_on()")
      s:run(30)
      assert.is_true(s:eval(client, "written") >= 10)
      assert.equal(size + 1, s:count("node:status().cluster.health == 'slow' and ask '/ready' == 200"))
      slow_all(s, 0)
      s:run(15)
      assert.equal(size + 1, s:count("node:status().cluster.health == 'healthy'"))
      assert.equal(roles.follower, s:eval(client, "node:status().cluster.via"))
      assert.equal(before, term(s, "n1"))
    end)

    for _, way in ipairs({ "crash", "stop", "pause" }) do
      scenario("elect a leader after a " .. way .. ", though they were idle", given, function(s, roles)
        slow_all(s, 1)
        s[way](s, roles.leader)
        s:eval(roles.other, "assert(stock:set('pear', 1, { timeout = 25 }))")
      end)
    end

    scenario("run jobs, hand over on request, and admit a voter", given, function(s, roles)
      slow_all(s, 1)
      s:go(roles.other, "write_on()")
      s:eval(roles.other, "assert(mail:put(1, { timeout = 10 })) work()")
      s:run(10)
      assert_each_ran_once(s, 1)
      s:eval(roles.leader, "assert(node:transfer(..., { timeout = 15 }))", roles.follower)
      local added = s:add()
      s:slow_disk(added, 1)
      s:eval(added, "assert(node:ready(30))")
      assert.equal("follower", s:eval(added, "node:role()"))
    end)
  end)
end
