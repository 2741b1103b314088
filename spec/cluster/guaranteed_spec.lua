-- Sentences of docs/reference/guarantees.md about leaders, time and calls that the spec of no feature shows.
local test = require("holt.test")

local T = 0.5 -- The default election_timeout.
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  stock, mail = node:map("stock"), node:queue("mail")
]]

-- Three members with the leader n1, which dials the others and advertises a closed port; the clients w2 at n2 and w3 at n3.
local function scenario(name, f)
  it(name, function()
    local nodes = {
      { name = "n1", connect = { "n2", "n3" }, options = { advertise = "n1:1" } },
      { name = "n2", connect = { "n3" } },
      { name = "n3" },
      { name = "w2", connect = { "n2" }, client = true },
      { name = "w3", connect = { "n3" }, client = true },
    }
    test.sim(name, { script = test.write("node.lua", SCRIPT), nodes = nodes, seeds = 2 }, function(s)
      s:run(3)
      assert(s:eval("n1", "node:is_leader() or node:transfer('n1')"))
      s:run(1)
      f(s)
    end)
  end)
end

local function has_successor(s)
  return s:eval("n2", "node:is_leader()") or s:eval("n3", "node:is_leader()")
end

describe("a leader", function()
  scenario("that falls silent is replaced after one to two time-outs", function(s)
    s:pause("n1", 10)
    s:run(0.8 * T) -- The time counts from its last heartbeat.
    assert.is_false(has_successor(s))
    s:run(1.3 * T)
    assert.is_true(has_successor(s))
  end)

  scenario("that refuses a majority is replaced at once, and serves nothing while it believes that it leads", function(s)
    s:drop("n1")
    s:go("n1", "written = stock:set('apple', 1, { timeout = 1 }) or false")
    s:go("n1", "read_error = select(2, stock:get('apple', { linearizable = true, timeout = 1 })).code")
    s:run(0.1 * T)
    s:cut("n1") -- The others have been refused; now it cannot dial them either.
    s:run(0.3 * T)
    assert.same({ true, true }, { has_successor(s), (s:eval("n1", "node:is_leader()")) })
    s:run(2 * T)
    assert.same({ false, false, "no_quorum" }, { s:eval("n1", "node:is_leader(), written, read_error") })
  end)
end)

describe("the cluster's clock", function()
  scenario("stops without a majority, so an entry expires late", function(s)
    assert(s:eval("n2", "stock:set('apple', 1, { ttl = 10 })"))
    s:pause("n1", 15)
    s:pause("n3", 15)
    s:run(20)
    assert.equal(1, (s:eval("n2", "stock:get('apple', { linearizable = true })")))
    s:run(10)
    assert.equal(0, (s:eval("n2", "stock:size { linearizable = true }")))
  end)
end)

describe("a ready job", function()
  scenario("does not wait for a slow member that has waited longer", function(s)
    s:go("n2", "mail:reserve { wait = 60 }")
    s:run(1)
    s:go("n3", "body = mail:reserve { wait = 60 }.body")
    s:pause("n2", 10)
    assert(s:eval("n1", "mail:put('hello')"))
    s:run(T)
    assert.equal("hello", s:eval("n3", "body"))
  end)
end)

describe("a call that clients serve", function()
  local function serve(s)
    for _, name in ipairs({ "w2", "w3" }) do
      s:eval(name, "node:serve('who', function() return node.name, holt.event().origin, holt.event().boot end) return")
    end
    s:run(1)
  end

  scenario("goes to a client of the calling member", function(s)
    serve(s)
    for _ = 1, 4 do
      assert.equal("w3", (s:eval("n3", "node:call('who')")))
    end
  end)

  scenario("has the caller as its origin, and the boot of a relaying member", function(s)
    serve(s)
    local client, origin, boot = s:eval("n1", "node:call('who')")
    local member = s:eval(client, "node:status().cluster.via")
    assert.same({ "n1", (s:eval(member, "node.boot")) }, { origin, boot })
  end)
end)
