-- Concurrent transactions of two members and a client against a serial model, with and without the wait queues of their reruns.
local steps = require("spec.model.steps")
local test = require("holt.test")

local NODES = { "n1", "n2", "c1" }
local KEYS = { "a1", "a2", "b1", "b2" }
local KINDS = { "transfer", "transfer", "scan", "scan_prefix", "buy" }
local CALLS = 24 -- At each node. It is more than a client reruns at once.
local SEATS = 5

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 }, request_timeout = 60 }

  local function perform(t, map, call)
    local reads = {}
    local function add(key, amount)
      local value = t:get(map, key)
      reads[key] = reads[key] or value
      t:set(map, key, value + amount)
    end
    if call.kind == "buy" then
      add("seats", -1)
      if reads.seats == 0 then t:abort("sold out") end
      return reads
    elseif call.kind ~= "transfer" then
      for key, value in t:pairs(map, { prefix = call.kind == "scan_prefix" and "a" or nil }) do
        reads[key] = value
      end
    end
    add(call.from, -call.amount)
    add(call.to, call.amount)
    return reads
  end

  function begin(name, calls)
    ended = {}
    runs = 0
    for _, call in ipairs(calls) do
      holt.go(function()
        local map = node:map(name)
        local ok, t = node:txn(function(t)
          runs = runs + 1
          call.reads = perform(t, map, call)
          return t
        end, { optimistic = call.is_optimistic })
        assert(ok or t == "sold out", t)
        call.revision = ok and t.revision
        table.insert(ended, call)
      end)
    end
  end
]]

local function draw_calls(dice)
  local calls = {}
  for i = 1, CALLS do
    calls[i] = { kind = dice:pick(KINDS), from = dice:pick(KEYS), to = dice:pick(KEYS), amount = dice:roll(1000),
      is_optimistic = dice:roll(2) == 1 }
  end
  return calls
end

-- Apply the commits one after the other. Each must have read what the earlier ones have left.
local function replay(model, commits)
  table.sort(commits, function(a, b) return a.revision < b.revision end)
  for _, call in ipairs(commits) do
    for key, value in pairs(call.reads) do
      assert.equal(model[key], value)
    end
    if call.kind == "buy" then
      model.seats = model.seats - 1
    else
      model[call.from] = model[call.from] - call.amount
      model[call.to] = model[call.to] + call.amount
    end
  end
end

-- Returns the results, and the number of runs that they took.
local function play(s, name)
  local dice = steps.dice(s.seed)
  local model = { a1 = 0, a2 = 0, b1 = 0, b2 = 0, seats = SEATS }
  s:eval("n1", "local name, entries = ... assert(node:map(name):set_all(entries))", name, model)
  s:each("assert(node:barrier())")
  for _, node in ipairs(NODES) do
    s:eval(node, "begin(...)", name, draw_calls(dice))
  end
  s:wait_until("all have ended", function() return s:count("ended and #ended == " .. CALLS) == #NODES end)
  local commits = {}
  local runs = 0
  for _, node in ipairs(NODES) do
    runs = runs + s:eval(node, "runs")
    for _, call in ipairs(s:eval(node, "ended")) do
      if call.revision then
        table.insert(commits, call)
      end
    end
  end
  replay(model, commits)
  for key, value in pairs(model) do
    assert.equal(value, (s:eval("n3", "local name, key = ... return node:map(name):get(key, { linearizable = true })", name, key)))
  end
  return { state = model, commit_count = #commits }, runs
end

describe("concurrent transactions", function()
  local options = { script = test.write("transactions.lua", SCRIPT), nodes = 3, clients = 1, seeds = 3 }

  test.sim("have the results of a serial order, and the same ones with and without wait queues", options, function(s)
    s:ready()
    local queued, queued_runs = play(s, "queued")
    s:each("node.backend.concurrent_reruns = math.maxinteger")
    local unqueued, unqueued_runs = play(s, "unqueued")
    assert.same(unqueued, queued)
    assert.is_true(queued_runs < unqueued_runs)
  end)
end)
