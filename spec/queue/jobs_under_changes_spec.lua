-- Jobs with keys, tenants, a rate and dead letters, while the cluster changes and an operator steers the queue.
-- orders/shop.lua is the script of the nodes, and orders/verdict.lua has the promises.
-- HOLT_SEED is the first seed, and HOLT_SEEDS says how many run; 1000 is the long run.
local test = require("holt.test")
local verdict = require("spec.cluster.orders.verdict")

local FIRST, SEEDS = tonumber(os.getenv("HOLT_SEED")) or 1, tonumber(os.getenv("HOLT_SEEDS")) or 20
local CHANGING = 20 -- seconds
local MARKS = { "batch", "retry", "purge", "pause", "cancel leased", "cancel dead", "cancel ready", "cancel waiting" }

-- Members are numbered without gaps, and a removed member keeps its output.
local function all_output(s)
  local texts = { s:output("c1"), s:output("c2") }
  for number = 1, 50 do
    local is_known, text = pcall(s.output, s, "n" .. number)
    if is_known then
      table.insert(texts, text)
    end
  end
  return table.concat(texts)
end

local function await(s, what, is_true)
  local deadline = s:now() + 60
  while not is_true() do
    assert(s:now() < deadline, what)
    s:run(0.5)
  end
end

local IS_DRAINED = [[
  node:queue("orders.dead"):retry()
  local counts = node:queue("orders"):counts { linearizable = true }
  return counts and counts.ready + counts.leased + counts.delayed + counts.waiting + counts.dead == 0
]]

local STATE = [[
  local state, ids = { replies = assert(node:queue("replies"):export()).items, ledger = {}, results = {} }, {}
  for key, line in node:map("ledger"):pairs { linearizable = true } do
    table.insert(state.ledger, { key = key, line = line })
  end
  for i, reply in ipairs(state.replies) do
    ids[i] = reply.id
  end
  for _, result in ipairs(assert(node:queue("orders"):results(ids, { linearizable = true }))) do
    state.results[result.id] = result
  end
  return state
]]

local function drain(s)
  await(s, "jobs are left over", function()
    return s:count("under_way > 0") == 0 and s:eval("c1", IS_DRAINED)
  end)
end

local function scenario(s)
  s:run(CHANGING)
  s:calm()
  await(s, "a node is not ready", function()
    return s:count("is_closing = true return not require('holt.monitor').unready(node)") == #s.nodes
  end)
  drain(s)
  s:eval("c2", "probe()")
  drain(s)
  local state = assert(s:eval("c1", STATE))
  verdict.judge(all_output(s), state)
end

local function version(name, workers)
  local file <close> = assert(io.open("spec/cluster/orders/shop.lua"))
  return test.write(name, ("WORKERS = %d %s"):format(workers, file:read("a")))
end

describe("jobs under changes, faults and an operator", function()
  it("keep their ids, run one at a time for each key, end once with a reply, and never stall", function()
    test.sim("orders", {
      script = version("v1.lua", 1), next_script = version("v2.lua", 2),
      nodes = 3, clients = 2,
      faults = { "all", every = 5 }, changes = { "all", "deploy", every = 1.5 },
      seed = FIRST, seeds = SEEDS, marks = SEEDS >= 20 and MARKS or nil,
    }, scenario)
  end)
end)
