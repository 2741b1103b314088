-- Changes and faults together, and then one sick member.
-- HOLT_SEED is the first seed, and HOLT_SEEDS says how many run; 1000 is the long run.
-- Tags: twice
local lists = require("holt.util.lists")
local test = require("holt.test")

local FIRST, SEEDS = tonumber(os.getenv("HOLT_SEED")) or 1, tonumber(os.getenv("HOLT_SEEDS")) or 12
local CHANGING, SICK, OUTAGE_MAX = 20, 7, 5 -- seconds

-- Nodes print what was acknowledged, because the output outlives their processes and disks.
local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { cluster = { members = tonumber((...)), snapshot_threshold = 100 } }
  local numbers, invoices, mail = node:counter "numbers", node:map "invoices", node:queue("mail", { visibility = 3 })

  holt.every(2, function()
    local number = numbers:add(1)
    if not number then
      return
    end
    print(("number %d of cluster %s"):format(number, node:status().cluster.id))
    if invoices:set(number, INVOICE) then
      print("stored " .. number)
      mail:put(number)
    end
  end)
  mail:work(function() holt.sleep(0.1) end)
  node:every({ id = "tick", interval = 2 }, function(due) last_due = due end)
]]

local SICKNESSES = {
  { begin = "hang_disk", heal = "heal_disk" },
  { begin = "hang_disk", heal = "heal_disk" },
  { begin = "slow_disk", heal = "heal_disk", amount = 1 },
  { begin = "slow_disk", heal = "heal_disk", amount = 6 },
  { begin = "pause", heal = "resume" },
}

local CLIENTS = { "c1", "c2" }

local function members_of(s)
  return lists.filter(s.nodes, function(name) return not lists.find(CLIENTS, name) end)
end

-- Members are numbered without gaps, and a removed member keeps its output.
local function all_output(s)
  local texts = { s:output("c1"), s:output("c2") }
  for number = 1, math.huge do
    local is_known, text = pcall(s.output, s, "n" .. number)
    if is_known then
      table.insert(texts, text)
    elseif number > 50 then
      return table.concat(texts)
    end
  end
end

-- Cheaper than s:wait_until, which asks after every event.
local function poll(s, seconds, is_true)
  local deadline = s:now() + seconds
  while not is_true() do
    if s:now() > deadline then
      return false
    end
    s:run(0.5)
  end
  return true
end

local function settle(s)
  local function is_settled()
    return s:count("not require('holt.monitor').unready(node) and node:role() ~= 'learner'") == #s.nodes
  end
  assert(poll(s, 60, is_settled), "a node is not ready a minute after the last fault")
end

local function check_schedule(s)
  local since = s:eval("c1", "os.time()")
  local function has_run()
    return s:count("last_due and last_due >= ... and last_due <= os.time() + 1", since) > 0
  end
  assert(poll(s, 10, has_run), "the schedule has stopped")
end

local function check_acknowledged(s)
  local output, is_given, first_cluster = all_output(s), {}, nil
  for number, cluster in output:gmatch("number (%d+) of cluster (%x+)\n") do
    first_cluster = first_cluster or cluster
    assert(cluster == first_cluster, "there is a second cluster")
    assert(not is_given[number], ("the number %s was given out twice"):format(number))
    is_given[number] = true
  end
  assert(first_cluster, "no number was given out")
  local lost = s:each([[
    local invoices = node:map "invoices"
    assert(invoices:set("end", true))
    local is_stored = {}
    for number in invoices:pairs() do is_stored[number] = true end
    for _, number in ipairs(...) do
      if not is_stored[tonumber(number)] then return number end
    end
  ]], lists.matches(output, "stored (%d+)\n"))
  for name, number in pairs(lost) do
    assert(not number, ("%s has lost the invoice %s"):format(name, number))
  end
end

local WORK = [[
  node:queue("probes", { visibility = 5, backoff = 0.1 }):work(function(body, job)
    print(("%s runs in attempt %d"):format(body, job.attempts))
    holt.sleep(math.random() < 0.5 and 0 or 0.05)
  end)
]]

local PUT = [[
  local probes = node:queue("probes", { visibility = 5, backoff = 0.1 })
  served, outage, is_putting = holt.now(), 0, true
  for number = 1, math.huge do
    if not is_putting then return end
    local body = node.name .. "-" .. number
    if probes:put(body) then
      print(body .. " is put")
      served, outage = holt.now(), math.max(outage, holt.now() - served)
    end
    holt.sleep(0.3)
  end
]]

-- The sickness begins while workers take these jobs.
local BURST = [[
  local bodies = {}
  for number = 1, 30 do bodies[number] = "burst-" .. number end
  assert(node:queue("probes"):push(table.unpack(bodies)))
]]

local function check_attempts(s)
  local function is_drained()
    return s:eval("c1", "local counts = node:queue('probes'):counts() return counts and counts.ready + counts.leased + counts.delayed == 0")
  end
  local bodies = lists.matches(all_output(s), "(%S+) is put\n")
  assert(poll(s, 30, is_drained), "jobs are left over")
  local output, runs = all_output(s), {}
  for body in output:gmatch("(%S+) runs in attempt") do
    runs[body] = (runs[body] or 0) + 1
  end
  for body, attempt in output:gmatch("(%S+) runs in attempt (%d+)") do
    assert(tonumber(attempt) <= runs[body], ("the job %s has spent an attempt without running"):format(body))
  end
  for _, body in ipairs(bodies) do
    assert(runs[body], ("the job %s has never run"):format(body))
  end
end

local function check_sick_member(s)
  local members, sickness = members_of(s), SICKNESSES[s:random(#SICKNESSES)]
  local victims = { members[s:random(#members)], s:eval("c1", "node:status().cluster.via"), (s:eval(members[1], "node:leader()")) }
  local victim = victims[s:random(3)] or victims[1]
  for _, name in ipairs(s.nodes) do
    -- A worker that freezes with a job in its hands spends the attempt, as a worker that crashes does.
    if name ~= victim or sickness.begin ~= "pause" then
      s:go(name, WORK)
    end
  end
  for _, name in ipairs(CLIENTS) do
    s:go(name, PUT)
  end
  s:run(0.5)
  s:eval("c1", BURST)
  s:run(s:random() / 20)
  s[sickness.begin](s, victim, sickness.amount)
  s:run(SICK)
  for _, name in ipairs(CLIENTS) do
    local outage = s:eval(name, "is_putting = false return math.max(outage, holt.now() - served)")
    assert(outage <= OUTAGE_MAX, ("%s was not served for %.1f s"):format(name, outage))
  end
  s[sickness.heal](s, victim)
  check_attempts(s)
end

local function scenario(s)
  s:history("mail")
  s:run(CHANGING)
  s:calm()
  settle(s)
  check_schedule(s)
  for _ = #members_of(s) + 1, 3 do -- unlike drawn members, these start without --join-only
    s:add()
  end
  settle(s)
  check_sick_member(s)
  settle(s)
  check_acknowledged(s)
end

describe("a cluster under changes and faults", function()
  for i, size in ipairs { 1, 3 } do
    local name = ("that begins with members = %d loses nothing, stays one, keeps its schedule, and bears a sick member"):format(size)
    it(name .. (size == 1 and " #slow" or ""), function()
      local share = (SEEDS + 1) // 2
      test.sim("members = " .. size, {
        script = test.write("v1.lua", (SCRIPT:gsub("INVOICE", "node.name"))),
        next_script = test.write("v2.lua", (SCRIPT:gsub("INVOICE", "{ by = node.name }"))),
        nodes = size, args = { tostring(size) }, clients = #CLIENTS,
        faults = { "all", every = 4 }, changes = { "all", "add", every = 1.5 },
        seed = FIRST + (i - 1) * (SEEDS - share), seeds = share,
      }, scenario)
    end)
  end
end)
