-- Tags: sample=3
local scenarios = require("spec.helper.scenarios")
local seeds = require("spec.helper.seeds")

local passes, fails = scenarios.passes, scenarios.fails

-- Money moves between two maps; a job is acknowledged together with its effect.
local BANK = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  left, right = node:map("left", { initial = { a = 50, b = 50 } }), node:map("right")
  jobs = node:queue("jobs", { visibility = 1, backoff = 0.1, attempts = 3 })
  holt.every(0.4, function()
    local key, amount = ({ "a", "b" })[math.random(2)], math.random(9)
    node:txn(function(t)
      t:set(left, key, (t:get(left, key) or 0) - amount)
      t:set(right, "sum", (t:get(right, "sum") or 0) + amount)
      t:put(jobs, { amount = amount })
    end)
    jobs:put({ amount = 0 }, { id = tostring(math.random(30)) })
    left:get(key, { linearizable = true })
  end)
  jobs:work({ workers = 2 }, function(body, job)
    holt.sleep(math.random() / 2)
    if body.amount == 7 then return nil, "unlucky" end
    return body.amount % 2 == 0 or node:txn(function(t) t:set(right, "done", (t:get(right, "done") or 0) + 1) t:ack(job) end)
  end)
]]

local function judge(...)
  local names = { ... }
  return function(s)
    for _, name in ipairs(names) do
      s:history(name)
    end
    s:run(10)
  end
end

describe("a history", function()
  it("finds nothing wrong with transactions and jobs under all faults", function()
    passes(BANK, { faults = "all", seeds = seeds.count(4) }, judge("left", "right", "jobs"))
  end)

  it("judges entries, expectations and aborts, and leaves counters alone #slow", function()
    passes([[
      holt = require "holt"
      node = holt.node { cluster = { members = 3 } }
      local stock = node:map("stock")
      holt.every(0.2, function()
        local _, entry = node:txn(function(t) return t:entry(stock, "a") or false end)
        local done, t = node:txn(function(t)
          t:get_all(stock, { "a", "b" })
          t:expect(stock, "a", entry and entry.revision or false)
          t:set(stock, "a", math.random(1 << 30))
          t:add(node:counter("sold"))
          if math.random(3) == 1 then pcall(t.abort, t, "sold out") end
          return t
        end)
        assert(not done or math.type(t.revision) == "integer")
      end)]], { faults = "network" }, judge("stock"))
  end)

  it("knows that a transaction can end or shorten a lease", function()
    passes([[
      node = require("holt").node { cluster = { members = 3 } }
      if node.name ~= "n1" or not node:ready() then return end
      local jobs = node:queue("jobs")
      assert(jobs:put("bread"))
      local job = jobs:reserve()
      assert(node:txn(function(t) t:nack(job, { delay = 0 }) end))
      job = jobs:reserve { wait = 2 }
      assert(node:txn(function(t) t:extend(job, 0.1) end))
      assert(jobs:reserve { wait = 2 }:ack())]], { seeds = 1 }, judge("jobs"))
  end)

  for what, call in pairs { ttl = "t:set(node:map('m'), 1, 1, { ttl = 1 })", cancel = "t:cancel(node:queue('q'), 1)" } do
    it("says that it cannot judge a transaction with " .. what, function()
      fails("uses " .. what, "node = require('holt').node { cluster = { members = 3 } } node:txn(function(t) " .. call .. " end)",
        { seeds = 1 }, judge(what == "ttl" and "m" or "q"))
    end)
  end

  it("finds a transaction that commits in two halves, although each key alone is linearizable", function()
    local script = [[
      holt = require "holt"
      node = holt.node { cluster = { members = 3 } }
      local pair, txns = node:map("pair"), require "holt.objects.txn"
      local run = txns.run
      getmetatable(node).txn = function(self, body)
        local later
        local ok, err = run(self, function(t)
          local set = t.set
          function t.set(_, map, key, value)
            if key == "b" then later = value else set(t, map, key, value) end
          end
          body(t)
        end)
        if ok and later and IS_SPLIT then holt.sleep(0.3) getmetatable(pair).set(pair, "b", later) end
        return ok, err
      end
      IS_SPLIT = node:ready()
      if node.name == "n1" then node:txn(function(t) t:set(pair, "a", 1) t:set(pair, "b", 1) end) end
      for _ = 1, 9 do holt.sleep(0.1) node:txn(function(t) return t:get(pair, "a"), t:get(pair, "b") end) end]]
    fails('\'pair\' is not linearizable.*txn found pair%["a"%] = 1, found pair%["b"%] = nil', script, {}, judge("pair"))
  end)

  -- Each fault lies below the recorder, as one of the runtime would.
  local QUEUE = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 3 } }
    jobs = node:queue("jobs", { visibility = 5 })
    local Queue, object = getmetatable(jobs), require "holt.objects.object"
    local function behind(op, ...) return object.change(jobs, op, object.ops("queue")[op], nil, ..., function() end) end
    if node.name ~= "n1" then return end
    node:ready()
    assert(jobs:put("bread"))
  ]]
  for pattern, fault in pairs {
    ['the job "bread" is lost'] = "Queue.pop(jobs)",
    ['"bread" comes out more often than it was put'] = "Queue.put(jobs, 'bread') jobs:reserve():ack() jobs:reserve():ack()",
    ['"bread", is held twice'] = [[local job = jobs:reserve()
      behind("nack", { numbers = { job.number, job.fence, 0, 0 }, texts = { "", "" } }) jobs:reserve { wait = 1 }]],
    ['"bread", is leased by n1 at %d+, after n1 has acknowledged it'] = [[local job = jobs:reserve()
      require("holt.core").object_apply = function() return true end job:ack() jobs:reserve { wait = 7 }]],
  } do
    it("finds that " .. pattern, function()
      fails(pattern, QUEUE .. fault, { seeds = 1 }, judge("jobs"))
    end)
  end
end)

describe("the seed", function()
  local PLAIN = "node = require('holt').node {} "

  it("shuffles keys of every kind and equal items, but no sequence #slow", function()
    local seen = { {}, {}, {}, {} }
    passes(PLAIN, { nodes = 1, seeds = 60, strict = true }, function(s)
      local orders = s:eval(1, function()
        local function order(t)
          local by_pairs, by_next = "", ""
          for _, value in pairs(t) do by_pairs = by_pairs .. value end
          for key, value in next, t do by_next, t[key] = by_next .. value, next(t) and nil end
          return by_pairs == by_next and by_pairs
        end
        local ties = { { 1, "a" }, { 0, "x" }, { 1, "b" }, { 1, "c" } }
        table.sort(ties, function(a, b) return a[1] < b[1] end)
        return { order { "x", "y", [10] = "a", [20] = "b", [30] = "c" }, order { "x", "y", a = "a", b = "b", c = "c" },
          order { "x", "y", [{}] = "a", [{}] = "b", [{}] = "c" }, ties[1][2] .. "y" .. ties[2][2] .. ties[3][2] .. ties[4][2] }
      end)
      for i, order in ipairs(orders) do
        seen[i][order] = true
      end
    end)
    local all = { xyabc = true, xyacb = true, xybac = true, xybca = true, xycab = true, xycba = true }
    assert.same({ all, all, all, all }, seen)
  end)

  it("leaves imported jobs without numbers in their order", function()
    passes("node = require('holt').node { cluster = { members = 1 } }", { nodes = 1, seeds = 5 }, function(s)
      assert.equal("abc", s:eval(1, [[
        local queue, jobs = node:queue "mails", {}
        for id in ("abc"):gmatch "." do table.insert(jobs, { body = id == "c" and "bye" or "hello", id = id, state = "ready" }) end
        assert(queue:import { kind = "queue", items = { "hello", "hello", "bye" }, jobs = jobs })
        return queue:reserve().id .. queue:reserve().id .. queue:reserve().id]]))
    end)
  end)

  it("finds a script that relies on one of these orders", function()
    fails("the oldest order is 1001", PLAIN .. [[
      assert(next { [1001] = "bread", [1002] = "milk" } == 1001, "the oldest order is 1001")]], { nodes = 1, seeds = 10 })
    fails("ann has bid first", PLAIN .. [[
      local bids = { { by = "ann", price = 5 }, { by = "bob", price = 5 } }
      table.sort(bids, function(a, b) return a.price > b.price end)
      assert(bids[1].by == "ann", "ann has bid first")]], { nodes = 1, seeds = 10 })
  end)
end)

describe("the history of objects that a workflow writes #slow", function()
  local SCRIPT = [[
    node = require("holt").node { cluster = { members = 1 } }
    local counts = node:map("counts")
    node:queue("archive"):work(function() archived = (archived or 0) + 1 end)
    node:queue("mail"):work(function() return "sent" end)
    orders = node:workflow("orders", { archive = "archive" }, function(w)
      w:txn("count", function(t) t:set(counts, "orders", (t:get(counts, "orders") or 0) + 1) end)
      w:job("mail", node:queue("mail"), w.id)
    end)
  ]]

  it("has the writes of w:txn, w:job and the archive", function()
    passes(SCRIPT, { nodes = 1, seeds = 1 }, function(s)
      for _, name in ipairs({ "counts", "mail", "archive" }) do
        s:history(name)
      end
      s:eval(1, "assert(orders:start('a')) assert(orders:start('b'))")
      s:run(5)
      assert.same({ 2, 2 }, { s:eval(1, "archived, node:map('counts'):get('orders', { linearizable = true })") })
    end)
  end)
end)
