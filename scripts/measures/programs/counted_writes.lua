-- A cluster of one member, or a client of counted_member.lua, that does COUNT writes or jobs of WORKLOAD.
-- It is a part of scripts/measures/instructions.
local core = require("holt.core")
local holt = require("holt")

local AT_ONCE = 64
local BODY = ("x"):rep(64)
local SAMPLED = tonumber(os.getenv("BENCH_SAMPLED") or "") or 0

local workload = os.getenv("WORKLOAD")
local settings = { cluster = { members = 1 }, request_timeout = 600 }
if os.getenv("ROLE") == "client" then
  settings = { connect = "127.0.0.1:17011", cluster = { client = true }, request_timeout = 600 }
end
local node = holt.node(settings)
assert(node:ready(60))
while settings.connect and not node:map("m"):get("is_led") do -- The member of this client is about to take the lead.
  holt.sleep(0.1)
end
local map, queue
if not workload:find("%-unopened$") then
  map, queue = node:map("m"), node:queue("jobs")
end
local left = tonumber(os.getenv("COUNT"))
local steps = {}

function steps.set()
  left = left - 1
  assert(map:set(left % 1000, BODY))
end

function steps.txn()
  left = left - 1
  local key = left % 1000
  assert(node:txn(function(t)
    t:set(map, key, BODY)
  end))
end

function steps.job()
  left = left - 1
  assert(queue:put(BODY))
  assert(assert(queue:reserve()):ack())
end

---@param target holt.Queue|nil The transaction puts a job into this queue.
local function ack_in_txn(target)
  left = left - 1
  assert(queue:put(BODY))
  local job = assert(queue:reserve())
  assert(node:txn(function(t)
    if target then
      t:put(target, BODY)
    end
    t:ack(job)
  end))
end

steps["txn-ack"] = ack_in_txn

local follow_ups
steps["txn-ack-put"] = function()
  follow_ups = follow_ups or node:queue("follow-ups")
  ack_in_txn(follow_ups)
end

local workers
function steps.work()
  left = left - 1
  workers = workers or queue:work(function() end, { workers = AT_ONCE })
  assert(queue:put(BODY))
end

function steps.batch()
  left = left - AT_ONCE
  assert(node:txn(function(t)
    for _ = 1, AT_ONCE do
      t:put(queue, BODY)
    end
  end))
  local jobs = assert(queue:reserve_many(AT_ONCE))
  assert(#jobs == AT_ONCE)
  assert(node:txn(function(t)
    for _, job in ipairs(jobs) do
      t:ack(job)
    end
  end))
end

local function three_steps(w, input)
  for _, name in ipairs { "first", "second", "third" } do
    w:step(name, function() return input end)
  end
end

local workflow
function steps.run()
  left = left - 1
  local id = "run-" .. left
  workflow = workflow or node:workflow("counted", { workers = AT_ONCE }, three_steps)
  assert(workflow:start(id, BODY))
  assert(workflow:result(id, { wait = 600 }))
end

local function in_trace(plain)
  local trace = require("holt.trace") -- The other workloads also measure releases that lack it.
  return function()
    local _ <close> = trace.within((core.trace_root(SAMPLED)))
    plain()
  end
end

local traced = workload:match("^(.*)%-in%-trace$")
local step = traced and in_trace(steps[traced]) or steps[workload]
if not step then -- counted_requests.js drives this workload
  node:http { listen = "127.0.0.1:17013", api = true, handler_timeout = 600 }
  return
end

local tasks = {}
for i = 1, step == steps.batch and 1 or AT_ONCE do
  tasks[i] = function()
    while left > 0 do
      step()
    end
  end
end
assert(holt.all(tasks))
while workers and queue:size() > 0 do
  holt.sleep(0.01)
end
holt.exit(0)
