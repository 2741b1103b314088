-- Workers in processes of their own, while their members and they themselves come and go.
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local PATIENCE = 120
local BATCH = seeds.sample_of(300, 100) -- So many jobs are put before each fault, and before each stop of the workers.
local MEMBER = 'node = require("holt").node { cluster = { name = "shop", members = 3 }, request_timeout = 60 }'

-- A job has one attempt and a lease that outlasts the spec: a job that a stop does not give back untried is missed.
-- The first job of each start goes on until the stop cuts it.
local WORKER = [[
  holt = require "holt"
  node = holt.node { cluster = { name = "shop", client = true }, request_timeout = 60, drain_timeout = 1 }
  local queue, count = node:queue("jobs", { attempts = 1, visibility = 600 }), 0
  queue:work({ workers = 4 }, function(n, job)
    count = count + 1
    if count == 1 and not io.open(FOLDER .. "/last") then
      holt.sleep(600)
    end
    holt.sleep(0.005)
    local file <close> = assert(io.open(FOLDER .. "/witness", "a"))
    file:write(("%d %d\n"):format(n, job.attempts))
  end)
]]

it("workers lose no job and spend no attempt on a killed, a frozen and a restarted member, or on SIGTERM", function()
  local witness, plans = test.write("witness", ""), require("holt.topology").mesh { "a", "b", "c" }
  for _, plan in ipairs(plans) do
    plan.options = { data = test.folder() .. "/" .. plan.name }
  end
  local members, workers, total = test.up { script = test.write("member.lua", MEMBER), nodes = plans }, {}, 0
  for i = 1, 2 do
    workers[i] = test.start { name = "w" .. i, script = ("FOLDER = %q\n"):format(test.folder()) .. WORKER, listen = false,
      connect = { members.a, members.b, members.c } }
  end
  local function put_more(member)
    member:wait_for("node:ready(1)", PATIENCE)
    member:eval(("assert(node:txn(function(t) for n = %d, %d do t:put(node:queue('jobs'), n) end end))"):format(total + 1, total + BATCH))
    total = total + BATCH
  end
  local function await_rest(member, leased)
    member:wait_for(("local c = node:queue('jobs'):counts() return c and c.ready == 0 and c.leased <= %d"):format(leased), PATIENCE)
  end
  local faults = {
    { function(member) member:kill() end, function(member) member:restart() end },
    { function(member) member:pause() end, function(member) member:resume() end },
    { function(member) assert.equal(0, (member:stop())) end, function(member) member:restart() end },
  }

  for round, fault in ipairs(faults) do
    local struck = members[workers[1]:wait_for("node:status().cluster.via", PATIENCE)]
    local other = struck == members.a and members.b or members.a
    put_more(other)
    fault[1](struck)
    await_rest(other, 2)
    fault[2](struck)
    struck:wait_for("node:ready(1)", PATIENCE)
    put_more(other)
    if round == #faults then
      test.write("last", "")
    end
    for _, worker in ipairs(workers) do
      assert.equal(0, (worker:stop()), worker:output())
      worker:restart()
    end
  end
  await_rest(members.a, 0)

  local attempts, expected = {}, {}
  for n = 1, total do
    expected[n] = 1
  end
  for n, attempt in assert(require("holt.file").read(witness)):gmatch("(%d+) (%d+)") do
    attempts[tonumber(n)] = math.max(attempts[tonumber(n)] or 0, tonumber(attempt))
  end
  assert.same(expected, attempts)
  assert.equal(0, members.a:eval("node:queue('jobs.dead'):size()"))
end)
