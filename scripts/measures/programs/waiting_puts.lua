-- waiting_puts.lua PUTS: the workload of scripts/measures/waiting-puts.
local holt = require("holt")
local report = require("holt.cli.bench.report")

local ROUNDS = 21
local BODY = ("x"):rep(64)

local put_count = tonumber(arg[1])
local members = {}
for i = 1, 3 do
  local connect = i > 1 and { "n1" } or nil
  members[i] = holt.node { name = "n" .. i, transport = "memory", listen = "n" .. i, connect = connect, cluster = { members = 3 } }
end
for _, member in ipairs(members) do
  assert(member:ready(report.PATIENCE))
end
local client = holt.node { name = "c", transport = "memory", connect = { "n1" }, cluster = { client = true } }
assert(client:ready(report.PATIENCE))

local function burst(options)
  local queue <close> = client:queue("orders", { max_jobs = 100 * put_count })
  assert(queue:clear())
  assert(queue:put(BODY))
  collectgarbage()
  local began = holt.now()
  report.join(report.start(put_count, function() assert(queue:put(BODY, options)) end))
  return holt.now() - began
end

local function median(times)
  table.sort(times)
  return times[(#times + 1) // 2]
end

-- The two kinds take turns, so that a change in the machine's load affects both.
local plain, waiting = {}, {}
for round = 1, ROUNDS do
  plain[round] = burst(nil)
  waiting[round] = burst({ wait = 60 })
end
local name = "waiting_puts_" .. put_count
report.result(name, "plain", median(plain) * 1e6, "us")
report.result(name, "waiting", median(waiting) * 1e6, "us")
report.result(name, "ratio", median(plain) / median(waiting), "times")
os.exit(0)
