-- The services of a client whose member stops, or is out of reach.
-- Tags: sample=4
local departures = require("spec.helper.departures")

local at, sim = departures.at, departures.sim

describe("a call that crosses the stop of the client's member", function()
  sim("goes to the next member", { members = 3, clients = { c1 = "n1 n2" } }, function(s)
    s:eval("n3", "work()")
    s:run(1)
    s:delay(0.05, "c1")
    local member = s:eval("c1", "node:status().cluster.via")
    s:go("c1", "holt.sleep(0.02) answer = { node:call('name') }")
    s:stop(member)
    s:run(3)
    assert.same({ "n3" }, s:eval("c1", "answer"))
  end)
end)

describe("node:leave at a client's member", function()
  local SHAPE = { members = 3, clients = { c1 = "n1" } }
  local SLOW = "node:serve('slow', function() holt.sleep(0.2) return true end)"
  local CALLING = [[
    outcomes = {}
    for _ = 1, 60 do
      holt.go(function()
        local _, err = node:call("slow")
        local outcome = err and err.code or "answered"
        outcomes[outcome] = (outcomes[outcome] or 0) + 1
      end)
      holt.sleep(0.05)
    end]]

  for what, ends in pairs({ ["of that client"] = { "c1", "n2" }, ["to that client"] = { "n2", "c1" } }) do
    sim("lets the calls " .. what .. " finish", SHAPE, function(s)
      local caller, responder = table.unpack(ends)
      at(s, { responder }, SLOW)
      s:go(caller, CALLING)
      s:run(1)
      s:eval("n1", "assert(node:leave())")
      s:run(8)
      assert.same({ answered = 60 }, s:eval(caller, "outcomes"))
    end)
  end

  sim("loses and repeats no event of the client's group", SHAPE, function(s)
    at(s, { "c1" }, "work() gaps = 0 node.events:on('gap', function() gaps = gaps + 1 end)")
    s:go("n2", "send(30)")
    s:run(1)
    s:eval("n1", "assert(node:leave())")
    s:run(15)
    assert.same({ 30, 0 }, { s:eval("c1", "handled, gaps") })
  end)

  sim("leaves the client able to call if it fails", { members = 2, clients = { c1 = "n1" }, data = true }, function(s)
    at(s, { "n1" }, SLOW)
    s:crash("n2")
    assert.is_false(s:eval("n1", "node:leave { timeout = 0.3 } == true"))
    assert.is_true(s:eval("c1", "(node:call('slow', nil, { timeout = 1.5 }))"))
  end)
end)

describe("a client that has failed over", function()
  local SHAPE = { members = 3, clients = { c1 = "n1" } }

  local function assert_reached(s)
    for _, member in ipairs { "n1", "n2", "n3" } do
      assert.same({ c1 = 4 }, s:eval(member, "send(4)"))
      assert.same({ "c1" }, s:eval(member, "publish()").handled)
    end
  end

  sim("is not called through its dead link", SHAPE, function(s)
    at(s, { "c1" }, "subscribe() node:serve('name', function() return node.name end)")
    s:cut("c1", "n1")
    s:run(4)
    assert_reached(s)
  end)

  sim("is reached by a former member that was cut off during the move", SHAPE, function(s)
    at(s, { "c1" }, "subscribe() node:serve('name', function() return node.name end)")
    s:cut("n1")
    s:run(4)
    s:heal("n1", { "n2", "n3" })
    s:run(4)
    assert_reached(s)
  end)

  sim("is reached when it has returned to its former member", SHAPE, function(s)
    at(s, { "c1" }, "subscribe() node:serve('name', function() return node.name end)")
    s:cut("c1", "n1")
    s:run(4)
    s:heal()
    s:cut("c1", { "n2", "n3" })
    s:run(8)
    assert_reached(s)
  end)
end)

describe("while its member stops, a client", function()
  local CLIENTS = { c1 = "n1", c2 = "n1" }

  for what, case in pairs({
    ["reads a key"] = { "node:map('prices'):get('tea')", 3 },
    ["reads a key linearizably"] = { "node:map('prices'):get('tea', { linearizable = true })", 3 },
    ["reads a size"] = { "node:map('prices'):size()", 1 },
    ["updates a key"] = { "node:map('prices'):update('tea', function() return 4 end) and 'updated'", "updated" },
    ["calls another member"] = { "node:call('n2')", "n2" },
    ["calls another client of that member"] = { "node:call('c2')", "c2" },
    ["calls in a branch"] = { "holt.timeout(3, node.call, node, 'n2')", "n2" },
    ["publishes"] = { "table.concat(publish().handled, ' ')", "c2 n2" },
  }) do
    for _, data in ipairs { true, false } do
      local name = ("answers a request that %s, %s data directories"):format(what, data and "with" or "without")
      sim(name, { members = 3, clients = CLIENTS, data = data }, function(s)
        at(s, { "n2", "c2" }, "subscribe() node:serve(node.name, function() return node.name end) node:map('prices'):set('tea', 3)")
        at(s, { "c1" }, ("node:serve('ask', function() holt.sleep(0.3) return %s end)"):format(case[1]))
        s:go("n3", "answer, problem = node:call('ask')")
        s:run(0.1)
        s:stop("n1")
        s:run(5)
        assert.equal(case[2], s:eval("n3", "answer or tostring(problem)"))
      end)
    end
  end

  sim("has its reads answered by the only member", { members = 1, clients = CLIENTS, data = false }, function(s)
    at(s, { "c1" }, [[
      local prices = node:map "prices"
      prices:set("tea", 3)
      node:serve("ask", function() holt.sleep(0.3) return { prices:get "tea", (prices:size()) } end)]])
    s:go("c2", "answer = node:call('ask')")
    s:run(0.1)
    s:stop("n1")
    assert.same({ 3, 1 }, s:eval("c2", "answer"))
  end)

  -- A slow request keeps c1 at its member, while n2 writes and the code runs at c1.
  local function while_lingering(s, code)
    at(s, { "c1" }, "node:serve('ask', function() holt.sleep(0.9) end)")
    s:go("n2", "for i = 1, 30 do holt.sleep(0.1) node:map('prices'):set('tea', i) end")
    s:go("n3", "node:call('ask')")
    s:go("c1", "holt.sleep(0.8) " .. code)
    s:run(0.1)
    s:stop("n1")
    s:run(5)
    return s:eval("c1", "answer")
  end

  sim("reads nothing from a member that has left the cluster", { members = 3, clients = CLIENTS, data = false }, function(s)
    assert.is_true(while_lingering(s, "answer = node:map('prices'):get('tea')") >= 5)
  end)

  sim("begins a long loop at its next member", { members = 3, clients = CLIENTS }, function(s)
    s:eval("n2", "for i = 1, 20 do node:map('prices'):set('k' .. i, ('x'):rep(4000)) end")
    assert.equal(21, while_lingering(s, "answer = 0 for _ in node:map('prices'):pairs() do answer = answer + 1 holt.sleep(0.1) end"))
  end)

  sim("keeps a new call for its next member, so the move does not cut it off", { members = 3, clients = CLIENTS }, function(s)
    at(s, { "n2" }, "node:serve('slow', function() holt.sleep(2) return 'done' end)")
    at(s, { "c1" }, "node:serve('ask', function() holt.sleep(0.8) end)")
    s:go("n3", "node:call('ask')")
    s:go("c1", "holt.sleep(0.4) answer = node:call('slow')")
    s:run(0.1)
    s:stop("n1")
    s:run(5)
    assert.equal("done", s:eval("c1", "answer"))
  end)
end)
