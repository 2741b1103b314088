-- Runs that the last release has left open, and its workers and senders of signals beside those of this one.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local MEMBER = 'node = require("holt").node { request_timeout = 60, cluster = { members = 1 } } '
local CLIENT = 'node = require("holt").node { request_timeout = 60, cluster = { client = true } } '
local POLL = [[
  poll = node:workflow("poll")
  function work()
    return node:workflow("poll", function(w, input)
      w:wait("close")
      local votes = {}
      repeat
        local name, value = w:wait("vote " .. #votes, "vote", { timeout = 0 })
        votes[#votes + 1] = value
      until not name
      return #input .. ": " .. table.concat(votes, " ")
    end)
  end
]]

local function result_of(node, workflow, id)
  return node:eval(("return { %s:result(%q, { wait = 50 }) }"):format(workflow, id), { timeout = 60 })
end

-- The run waits at `worker`, and both nodes send each vote, in turns. Returns the member and the old client.
local function vote_in_turns(old, new, worker)
  test.executable = new
  local member = test.start { name = "m", script = MEMBER .. POLL }
  test.executable = old
  local nodes = { member, test.start { name = "c", script = CLIENT .. POLL, connect = { member }, listen = false } }
  nodes[2]:wait_for("node:barrier(1)")
  nodes[worker == "new" and 1 or 2]:eval("worker = work()")
  member:eval("assert(poll:start('r', ('x'):rep(5000)))")
  member:wait_for("poll:get('r').state == 'waiting'")
  for i = 1, 5 do
    local vote = ("assert(poll:signal('r', 'vote', %d, { id = 'v%d' }))"):format(i, i)
    nodes[i % 2 + 1]:eval(vote)
    nodes[(i + 1) % 2 + 1]:eval(vote)
  end
  return member, nodes[2]
end

describe("a run with a large input", function()
  releases.one("HOLT_OLD", "ends at an old worker, with a start and signals from a new node", function(old, new)
    local member = vote_in_turns(old, new, "old")
    member:eval("assert(poll:signal('r', 'close'))")
    assert.same({ true, "5000: 1 2 3 4 5" }, result_of(member, "poll", "r"))
  end)

  releases.one("HOLT_OLD", "that a new worker has split takes old signals in order, and old workers leave it alone", function(old, new)
    local member, client = vote_in_turns(old, new, "new")
    member:eval("worker:close()")
    assert.equal("waiting", client:eval("poll:get('r').state"))
    client:eval("worker = work() assert(poll:signal('r', 'close'))")
    client:wait_for("worker.newer_since ~= nil")
    member:eval("worker = work()")
    assert.same({ true, "5000: 1 2 3 4 5" }, result_of(client, "poll", "r"))
  end)

  releases.one("HOLT_OLD", "leaves no entry when an old node cancels it by force", function(old, new)
    local member, client = vote_in_turns(old, new, "new")
    client:eval("assert(poll:cancel('r', { force = true }))")
    assert.same({ "canceled", 1 }, member:eval("return { poll:get('r').state, poll.store.runs:size() }"))
  end)
end)

describe("the option key_seed", function()
  releases.one("HOLT_0_4", "gives an old worker the same keys, and an old node refuses it from the shell", function(old, new)
    test.executable = old
    local member = test.start { name = "m", script = MEMBER .. [[
      node:workflow("bill", function(w) return w:step("pay", function(step) return step.key end) end)]] }
    test.executable = new
    local client = test.start { name = "c", script = CLIENT .. "bill = node:workflow('bill')", connect = { member }, listen = false }
    client:wait_for("node:barrier(1)")
    client:eval("assert(bill:start('a', nil, { key_seed = '17' })) assert(bill:start('b', nil, { key_seed = '17' }))")
    local first = result_of(client, "bill", "a")
    assert.same({ true, first[2] }, result_of(client, "bill", "b"))
    local shell = test.holt("workflow", "start", "bill", "c", "--key-seed", "17", "--control=" .. member.control)
    assert.equal(1, shell:wait())
    assert.matches("older holt", shell:output())
    assert.is_nil(client:eval("bill:get('c')"))
  end)

  releases.one("HOLT_0_4", "is refused by an old member, if the client only produces", function(old, new)
    local function keys(...)
      local program = test.holt("keys", ..., "--dir", test.folder() .. "/keys", select(2, ...))
      assert.equal(0, program:wait(), program:output())
      return "--keys=" .. program:output("stdout")
    end
    keys("init")
    local member_keys = keys("issue", "m")
    local client_keys = keys("issue", "c", "--allow", "use shop", "--allow", "produce workflow.bill.>")
    local node = 'node = require("holt").node { request_timeout = 60, cluster = { name = "shop", %s } } assert(node:ready(60)) '
    test.executable = old
    local member = test.start { name = "m", flags = { member_keys },
      script = node:format("members = 1") .. 'bill = node:workflow("bill", function() end) assert(bill:start("first")) is_up = true' }
    member:wait_for("is_up")
    test.executable = new
    local client = test.start { name = "c", flags = { "--connect", member:address(), client_keys }, listen = false,
      script = node:format("client = true") .. 'bill = node:workflow("bill")' }
    client:wait_for("bill ~= nil")
    assert.equal("wrong_version", client:eval("select(2, bill:start('r', nil, { key_seed = '17' })).code"))
    assert.is_nil(member:eval("bill:get('r')"))
    assert.is_true(client:eval("bill:start('r')"))
  end)
end)

local BILL = [[
  bill = node:workflow("bill")
  function work(is_mended)
    worker = node:workflow("bill", { attempts = 1 }, function(w)
      w:step("charge", function() return is_mended, "away" end)
      local sum = w:job("add", node:queue("sums"), 20)
      w:wait("paid")
      return sum
    end)
  end
]]

describe("runs with failed attempts, a job and a wait", function()
  releases.one("HOLT_0_4", "are read and ended by an old member, after a new client has worked on them", function(old, new)
    test.executable = old
    local member = test.start { name = "m", script = MEMBER .. BILL .. "node:queue('sums'):work(function(n) return n + 1 end)" }
    test.executable = new
    local client = test.start { name = "c", script = CLIENT .. BILL, connect = { member }, listen = false }
    client:wait_for("node:barrier(1)")
    client:eval("work() for _, id in ipairs { 'a', 'b', 'c' } do assert(bill:start(id)) end")
    client:wait_for("bill:counts().stuck == 3")
    client:eval("worker:close() work(true) assert(bill:retry('a')) assert(bill:retry('b'))")
    client:wait_for("bill:get('a').steps[3] and bill:get('b').steps[3]")
    client:eval("worker:close() work(true)")
    client:wait_for("node:map('workflow.bill.runs', { key_codec = 'raw' }):get('code:')")
    client:eval("assert(bill:signal('a', 'paid'))")
    assert.same({ true, 21 }, result_of(member, "bill", "a"))
    assert.equal(3, member:eval("#bill:get('a').steps"))
    client:eval("worker:close()")
    member:eval("work(true) assert(bill:retry('c')) assert(bill:signal('b', 'paid')) assert(bill:signal('c', 'paid'))")
    assert.same({ true, 21 }, result_of(client, "bill", "b"))
    assert.same({ true, 21 }, result_of(client, "bill", "c"))
    assert.equal(3, member:eval("#bill:page({ state = 'done' }).runs"))
    assert.equal(2, client:eval("bill:get('a').attempted[1].attempts"))
  end)
end)

-- Each step notes itself in the map `done`. Until `is_mended`, one step and one undo fail.
local LEFT = [[
  node = require("holt").node { data = %q, request_timeout = 60, cluster = { members = 1 } }
  done, renders = node:map("done"), node:queue("renders")
  local function noting(w, name, needs_mend)
    return function()
      if needs_mend and not is_mended then return nil, "the bank is away" end
      assert(done:set(w.id, (done:get(w.id) or "") .. name .. ";"))
    end
  end
  child = node:workflow("child", function(w) return (select(2, w:wait("go"))) end)
  local ways = {
    sleep = function(w) w:sleep("nap", 3) return "awake" end,
    signal = function(w) w:wait("go") return select(2, w:wait("a", "note")) .. select(2, w:wait("b", "note")) end,
    child = function(w) return w:join(w:start("c", child)) end,
    job = function(w) return w:job("render", renders, "page") end,
    stuck = function(w) w:step("charge", noting(w, "charge", true)) return "paid" end,
    undone = function(w)
      w:undo("release", noting(w, "release"))
      w:undo("refund", noting(w, "refund", true))
      w:undo("recall", noting(w, "recall"))
      return nil, "sold out"
    end,
  }
  flow = node:workflow("flow", { attempts = 1 }, function(w, input)
    assert(#input == 5000)
    w:step("first", noting(w, "first"))
    return ways[w.id](w)
  end)
]]

describe("runs that the last release has left", function()
  releases.one("HOLT_OLD", "waiting, stuck and half undone end rightly, and repeat no step", function(old, new)
    test.executable = old
    local node = test.start { name = "m", script = LEFT:format(test.folder() .. "/m") }
    for id, state in pairs({ signal = "waiting", child = "waiting", job = "waiting", stuck = "stuck", undone = "stuck" }) do
      node:eval(("assert(flow:start(%q, ('x'):rep(5000)))"):format(id))
      node:wait_for(("flow:get(%q).state == %q"):format(id, state))
    end
    node:eval("assert(flow:signal('signal', 'note', 'old', { id = 'once' })) assert(flow:start('sleep', ('x'):rep(5000)))")
    node:wait_for("flow:get('sleep').steps[2] ~= nil")
    node:stop()
    test.executable = new
    node:restart()
    node:wait_for("node:barrier(1)")
    node:eval([[
      is_mended = true
      assert(flow:signal("signal", "note", "twice", { id = "once" }))
      assert(flow:signal("signal", "note", "new"))
      assert(flow:signal("signal", "go"))
      assert(child:signal(flow:get("child").steps[2].id, "go", "grown"))
      renders:work(function(name) return name .. ".pdf" end)
      assert(flow:retry() == 2)
    ]])
    for id, expected in pairs({
      sleep = { true, "awake", "first;" },
      signal = { true, "oldnew", "first;" },
      child = { true, "grown", "first;" },
      job = { true, "page.pdf", "first;" },
      stuck = { true, "paid", "first;charge;" },
      undone = { false, "sold out", "first;recall;refund;release;" },
    }) do
      local result = result_of(node, "flow", id)
      assert.same(expected, { result[1], result[2], (node:eval(("done:get(%q)"):format(id))) })
    end
  end)
end)
