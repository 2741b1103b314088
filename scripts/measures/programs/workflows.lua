-- The client of scripts/measures/workflows, which says what each side does.
--
--   holt run workflows.lua -- workflow|bare MEMBER...
local holt = require("holt")

local AT_ONCE, WARM_UP, STEPS = 64, 1, { "one", "two", "three" }
local BODY = ("x"):rep(64)

local side = arg[1]
local node = holt.node { connect = { table.unpack(arg, 2) }, cluster = { name = "bench", client = true } }
assert(node:ready(30))

-- Each side starts its workers, and returns the function of a caller.
---@type table<string, fun(): fun(id: string): boolean?, any>
local SIDES = {}

function SIDES.workflow()
  local workflow = node:workflow("bench", { workers = AT_ONCE }, function(w, input)
    local value
    for _, name in ipairs(STEPS) do
      value = w:step(name, function() return input end)
    end
    return value
  end)
  return function(id)
    assert(workflow:start(id, BODY))
    return workflow:result(id, { wait = 30 })
  end
end

function SIDES.bare()
  local jobs, records = node:queue("jobs", { keep = 86400 }), node:map("records")
  jobs:work({ workers = AT_ONCE }, function(input, job)
    for _, name in ipairs(STEPS) do
      assert(node:txn(function(t)
        t:extend(job)
        t:set(records, job.id .. "/" .. name, input)
      end, { optimistic = true }))
    end
    return input
  end)
  return function(id)
    assert(jobs:put(BODY, { id = id }))
    return jobs:result(id, { wait = 30 })
  end
end

local run, started, done, is_over = SIDES[side](), 0, 0, false

local function call()
  while not is_over do
    started = started + 1
    assert(select(2, assert(run("run-" .. started))) == BODY)
    done = done + 1
  end
end

---@return table<string, number>
local function sample()
  local ticks = 0
  for pid in assert(os.getenv("SERVERS")):gmatch("%d+") do
    local user, system = assert(holt.file.read("/proc/" .. pid .. "/stat")):match("%)" .. (" %S+"):rep(11) .. " (%d+) (%d+)")
    ticks = ticks + user + system
  end
  return { time = holt.now(), done = done, cpu = os.clock() * 1e6, server_cpu = ticks * 1e4, entries = node:status().cluster.applied }
end

---@param metric string
---@param value number
---@param unit string
local function tell(metric, value, unit)
  io.stdout:write(('{"workload":%q,"metric":%q,"value":%.2f,"unit":%q}\n'):format(side, metric, value, unit)):flush()
end

local callers = {}
for i = 1, AT_ONCE do
  callers[i] = holt.go(call)
end
while done == 0 and callers[1]:status() ~= "failed" do
  holt.sleep(0.005)
end
holt.sleep(WARM_UP)
local before = sample()
holt.sleep(assert(tonumber(os.getenv("BENCH_SECONDS") or "")))
while done == before.done and callers[1]:status() ~= "failed" do -- On a busy machine, the time can pass without a single run.
  holt.sleep(0.005)
end
local after = sample()
is_over = true
for _, caller in ipairs(callers) do
  assert(caller:join())
end

local runs = after.done - before.done
assert(runs > 0, "no run has ended; measure for more seconds")
tell("runs", runs / (after.time - before.time), "runs/s")
tell("cpu", (after.cpu - before.cpu) / runs, "us")
tell("server_cpu", (after.server_cpu - before.server_cpu) / runs, "us")
tell("total_cpu", (after.cpu + after.server_cpu - before.cpu - before.server_cpu) / runs, "us")
tell("log", (after.entries - before.entries) / runs, "entries")
node:close()
