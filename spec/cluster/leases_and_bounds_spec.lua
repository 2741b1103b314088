-- Leased entries and bounded queues in generated set-ups. Each seed draws the work in flight, the distance, the size and the permissions.
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local LEASE_TTL = 10 -- seconds
local TIMEOUT = 5 -- The default of `request_timeout`, in seconds.
local WEEK = 7 * 86400

-- `upload_bytes` is the largest burst that the manual lets a lease survive. Without `rate`, a burst of puts takes only a few round trips.
local LINKS = {
  { name = "a local link", upload_bytes = 3000000 },
  { name = "a link of 10 ms", delay = 0.01, upload_bytes = 3000000 },
  { name = "a link of 50 ms", delay = 0.05, upload_bytes = 3000000 },
  { name = "a link of 1 Mbit/s", rate = 125000, upload_bytes = 3000000 },
  { name = "a link of 64 kbit/s", rate = 8000, upload_bytes = 30000 },
}

local LEAST_PERMISSIONS = '{ "use shop", "write seats", "write files", "write lock:printer", "produce orders" }'

local TOPOLOGY = [[
local nodes = require("holt.topology").mesh { %s }
table.insert(nodes, { name = "c1", client = true, allow = %s })
return { script = "node.lua", base_port = 7000, authority = %s, nodes = nodes }
]]

local SCRIPT = [[
holt = require "holt"
node = holt.node { cluster = { name = "shop", members = MEMBERS } }
losses = 0
node.events:on("lease_lost", function() losses = losses + 1 end)

function sit(kind)
  lease = node
  if kind == "lock" then
    lease = assert(node:lock("printer", { ttl = 15 })) -- Its holder gives it up if two renewals in a row take so long.
  end
  assert(node:map("seats"):set("ada", 7, { lease = lease }))
end

function upload(bytes)
  local files, uploads = node:map("files"), {}
  for i = 1, 30 do
    uploads[i] = function() assert(files:set(i, ("x"):rep(bytes // 30), { timeout = 120 })) end
  end
  assert(holt.all(uploads))
end

function work(seconds)
  done = {}
  node:queue("orders"):work(function(order)
    holt.sleep(seconds)
    done[#done + 1] = order.place
  end)
end

-- All callers share one table, which each changes before its call. Every seventh put repeats the id of the one before.
function burst(count, wait, canceled)
  local orders, order, tasks, results = node:queue("orders"), { note = ("x"):rep(200) }, {}, {}
  local began = holt.now()
  for place = 1, count do
    tasks[place] = holt.go(function()
      order.place = place
      local id = tostring(place % 7 == 0 and place - 1 or place)
      local is_new, number = orders:put(order, { wait = wait, id = id, remember = 3600 })
      results[place] = { is_new = is_new, seconds = holt.now() - began }
      if is_new == nil then
        results[place].code = number.code
      else
        results[place].number = number
      end
    end)
  end
  holt.sleep(0.001)
  tasks[canceled]:cancel()
  for _, task in ipairs(tasks) do
    task:join()
  end
  results[canceled] = nil
  return results
end

function feed()
  local orders = node:queue("orders")
  refused = 0
  while true do
    if not orders:put({ place = 0 }, { wait = 20 }) then
      refused = refused + 1
    end
  end
end

function run_workflows(count)
  local orders = node:queue("orders")
  local flow = node:workflow("flow", function(w, place) w:job("order", orders, { place = place }) end)
  for place = 1, count do
    assert(flow:start(tostring(place), place))
  end
  for place = 1, count do
    assert(flow:result(tostring(place), { wait = 100 }))
  end
end
]]

local function draw(seed)
  math.randomseed(seed)
  local function one_of(list)
    return list[math.random(#list)]
  end
  local setup = {
    members = one_of({ 1, 3, 5 }),
    link = one_of(LINKS),
    lease = one_of({ "node", "lock" }),
    callers = one_of({ 30, 300, 1000 }),
    role = one_of({ "client", "client with least permissions", "follower" }),
  }
  if setup.members == 1 and setup.role == "follower" then
    setup.role = "client"
  end
  return setup
end

local function write_topology(setup)
  local script = SCRIPT:gsub("MEMBERS", setup.members)
  local authority, rules = "nil", "nil"
  if setup.role == "client with least permissions" then
    authority = ("%q"):format(test.folder() .. "/keys")
    rules = LEAST_PERMISSIONS
  end
  test.write("node.lua", script)
  local rows = {}
  for i = 1, setup.members do
    rows[i] = ('"n%d"'):format(i)
  end
  return test.write("topology.lua", TOPOLOGY:format(table.concat(rows, ", "), rules, authority))
end

-- The node that holds the lease and produces gets the slow links.
local function place_nodes(s, setup)
  local nodes = { leader = s:eval("n1", "(node:leader())"), holder = "c1", members = {} }
  for i = 1, setup.members do
    nodes.members[i] = "n" .. i
    if setup.role == "follower" and nodes.members[i] ~= nodes.leader then
      nodes.holder = nodes.members[i]
    end
  end
  if setup.link.delay then
    s:delay(setup.link.delay, nodes.holder)
  elseif setup.link.rate then
    local crossings = setup.role == "follower" and 2 or 1 -- A follower's writes return to it as entries of the log.
    s:throttle(crossings * setup.link.rate, nodes.holder)
  end
  return nodes
end

local function seat(s, nodes)
  return s:eval(nodes.leader, "return (node:map('seats'):get('ada', { linearizable = true }))")
end

local function bound(s, nodes, max_jobs)
  s:eval(nodes.leader, ("assert(node:queue('orders'):configure { max_jobs = %d })"):format(max_jobs))
end

-- Run a burst of puts, and check that the jobs have entered once, in the order of the calls, and with the values of the calls.
local function check_burst(s, nodes, count, wait)
  local canceled = 7 * s:random(0, count // 7 - 1) + 3
  local results = s:eval(nodes.holder, ("return burst(%d, %d, %d)"):format(count, wait, canceled))
  local expected, last_number, slowest = {}, -1, 0
  for place = 1, count do
    local result = results[place]
    if result then
      assert.is_nil(result.code, "put " .. place)
      assert.equal(place % 7 ~= 0, result.is_new, "put " .. place)
      slowest = math.max(slowest, result.seconds)
      if result.is_new then
        assert.is_true(result.number > last_number, ("put %d has overtaken another"):format(place))
        expected[#expected + 1] = place
      else
        assert.equal(last_number, result.number)
      end
      last_number = result.number
    end
  end
  return expected, canceled, slowest
end

local function check_done(s, nodes, expected, canceled)
  s:eval(nodes.leader, "while #node:queue('orders') > 0 do holt.sleep(1) end holt.sleep(1)")
  local done = {}
  for _, place in ipairs(s:eval(nodes.leader, "done")) do
    if place ~= canceled then
      done[#done + 1] = place
    end
  end
  assert.same(expected, done, "the jobs differ from the values at the calls")
end

local STORIES = {}

STORIES["an upload"] = function(s, setup, nodes)
  s:eval(nodes.holder, ("upload(%d)"):format(setup.link.upload_bytes))
end

-- The holder of a lock gives it up by its own clock, and a member's lease is not safe from its own freeze.
STORIES["frozen members"] = function(s, setup, nodes)
  local seconds = setup.lease == "node" and LEASE_TTL + 2 or 2
  local is_leader_alone = setup.role == "follower" or s:random(2) == 1
  for _, name in ipairs(is_leader_alone and { nodes.leader } or nodes.members) do
    s:pause(name, seconds)
  end
  s:run(seconds + 1)
end

STORIES["a quiet week"] = function(s, setup)
  s:run(setup.link.rate and 60 or WEEK) -- A simulation skips no time on a throttled link.
end

STORIES["a burst into a queue with room"] = function(s, setup, nodes)
  bound(s, nodes, 100000)
  local wait = setup.link.rate and 600 or 1
  local expected, canceled, slowest = check_burst(s, nodes, setup.callers, wait)
  assert.is_true(slowest <= wait + TIMEOUT, ("the last put has returned after %.1f s"):format(slowest))
  s:eval(nodes.leader, "work(0)")
  check_done(s, nodes, expected, canceled)
end

STORIES["a burst into a full queue"] = function(s, setup, nodes)
  local max_jobs = s:random(1, 40)
  bound(s, nodes, max_jobs)
  s:eval(nodes.leader, "work(0.02)")
  s:eval(nodes.leader, "most = 0 node:queue('orders'):on('add', function() most = math.max(most, #node:queue('orders')) end)")
  check_done(s, nodes, check_burst(s, nodes, math.min(setup.callers, 200), 600))
  assert.is_true(s:eval(nodes.leader, "most") <= max_jobs)
end

-- The manual lets a distant producer starve, so only the near members compete.
STORIES["competing producers"] = function(s, _, nodes)
  bound(s, nodes, 10)
  s:eval(nodes.leader, "work(0.2)")
  local producers = {}
  for _, name in ipairs(nodes.members) do
    if name ~= nodes.holder then
      producers[name] = s:go(name, "feed()")
    end
  end
  s:run(45)
  for name in pairs(producers) do
    assert.equal(0, s:eval(name, "refused"), name .. " has starved")
  end
end

STORIES["workflows that wait for room"] = function(s, _, nodes)
  bound(s, nodes, 1)
  s:eval(nodes.leader, "work(0.3) run_workflows(3)")
  assert.not_matches("failed", s:output(nodes.leader))
end

describe("a leased entry lasts as long as its holder", function()
  local names = {}
  for name in pairs(STORIES) do
    names[#names + 1] = name
  end
  table.sort(names)

  for seed = seeds.first, seeds.first + seeds.count(15) - 1 do
    for position, name in ipairs(names) do
      local setup = draw(seed * #names + position)
      local title = ("through %s (seed %d): %d members, a %s on %s, a %s lease, %d callers"):format(
        name, seed, setup.members, setup.role, setup.link.name, setup.lease, setup.callers)
      it(title, function()
        test.sim(name, { topology = write_topology(setup), seed = seed, seeds = 1 }, function(s)
          s:ready()
          local nodes = place_nodes(s, setup)
          s:eval(nodes.holder, ("sit(%q)"):format(setup.lease))
          STORIES[name](s, setup, nodes)
          s:run(LEASE_TTL + 5)
          assert.equal(7, seat(s, nodes), "the entry has expired")
          assert.equal(0, s:eval(nodes.holder, "losses"))
          s:crash(nodes.holder)
          s:run(2 * LEASE_TTL + 5)
          assert.is_nil(seat(s, nodes), "the entry has outlived its holder")
        end)
      end)
    end
  end
end)
