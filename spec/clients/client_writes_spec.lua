-- Clients and their members: sessions, writes that count once, changes, and moving on.
-- Tags: asan
local cluster = require("spec.helper.cluster")
local test = require("holt.test")
local holt = require("holt")
local nodes = require("holt.test")

local function by_name(members, name)
  for _, member in ipairs(members) do
    if member.name == name then
      return member
    end
  end
end

local function status(node)
  return require("holt.core").cluster_status(node)
end

describe("a client", function()
  cluster.guard(before_each, after_each)

  it("writes through a member, and is none", function()
    local members = cluster.start(3)
    local client = cluster.client("c", 2)
    assert.same({ true }, { client:map("stock"):set("apple", 10) })
    assert.same({ true, 10 }, { client:map("stock"):set("apple", 11) })
    assert.equal(11, members[3]:map("stock"):get("apple", { linearizable = true }))
    assert.same({ "client", "n2", 3, 3 }, { client:role(), status(client).via, #client:members(), #members[1]:members() })
    assert.equal(cluster.leader(members).name, client:leader())
  end)

  it("has a session from its first write until it closes", function()
    local members = cluster.start(3)
    local leader, client = cluster.leader(members), cluster.client("c")
    assert(client:barrier())
    assert.equal(0, status(leader).client_sessions)
    assert(client:counter("visits"):add(1))
    assert.equal(1, status(leader).client_sessions)
    client:close()
    test.wait_until("the end of the session", function()
      return status(leader).client_sessions == 0 and status(members[1]).clients == 0
    end)
  end)

  it("moves to members that it was not given, with each write done once and each change told once", function()
    local members = cluster.start(5)
    local client, count, told, sums = cluster.client("c"), 400, {}, {}
    client:map("log"):on("insert", function(key)
      told[#told + 1] = key
    end)
    local writer = holt.go(function()
      for i = 1, count do
        sums[i] = assert(client:counter("sum"):add(1))
        assert(client:map("log"):insert(i, true))
      end
    end)
    for _, at in ipairs({ 50, 200 }) do
      test.wait_until("some writes", function()
        return #sums >= at and status(client).via
      end)
      by_name(members, status(client).via):close()
    end
    assert(writer:join())
    test.wait_until("all changes", function()
      return #told >= count
    end)
    local expected = {}
    for i = 1, count do
      expected[i] = i
    end
    assert.same(expected, sums)
    assert.same(expected, told)
  end)

  it("says why a member refuses a write", function()
    local members = cluster.start(3, { max_state_bytes = 64 * 1024, max_entry_bytes = 200000 })
    local client = cluster.client("c")
    assert(members[1]:queue("mail"):push(1))
    for _, case in ipairs({
      { "mail", 1, "wrong_kind", "there is a queue of this name" },
      { "big", ("x"):rep(100000), "full", "of 64.0 KiB" },
      { "big", ("x"):rep(300000), "too_large", "takes 200000 bytes" },
    }) do
      local ok, err = client:map(case[1]):set("key", case[2])
      assert.same({ nil, case[3] }, { ok, err.code })
      assert.matches(case[4], err.message, 1, true)
    end
  end)
end)

describe("a client process", function()
  it("leaves a member whose script computes for long #slow", function()
    local script = "holt = require 'holt' node = holt.node { cluster = { name = 'shop', election_timeout = 0.2, heartbeat = 0.02, %s } }"
    local members = {}
    for i = 1, 3 do
      members[i] = nodes.start { name = "n" .. i, script = script:format("members = 3"), connect = { members[1] } }
    end
    local client = nodes.start { name = "c", script = script:format("client = true"), connect = { members[1]:address() }, listen = false }
    client:eval("assert(node:ready(600)) assert(node:counter('sum'):add(1))")
    nodes.group(members):wait_for("#node:members() == 3 and node:members()[3].address")
    members[1]:eval("holt.after(0, function() while true do end end)")
    assert.equal(2, client:eval("return assert(node:counter('sum'):add(1, { timeout = 600 }))"))
    members[1]:kill()
  end)
end)

describe("the number of a client's job", function()
  local SCRIPT = [[node = require("holt").node { request_timeout = 1, cluster = { members = 3 } } queue = node:queue("q")]]

  test.sim("comes from a plain put, and from the outcome of one whose answer was lost",
    { script = test.write("numbers.lua", SCRIPT), nodes = 3, clients = 1, seeds = 1 }, function(s)
      s:ready()
      local first = s:eval("c1", "return select(2, assert(queue:put('a')))")
      assert.same({ true, first + 1 }, s:eval("c1", "return { queue:put('b') }"))
      s:delay(0.8, "c1")
      s:go("c1", "err = select(2, queue:put('c'))")
      s:run(1.2) -- The answer is on its way.
      s:delay(0, "c1")
      s:run(20)
      assert.equal("unknown", s:eval("c1", "return err.code"))
      assert.same({ true, first + 2 }, s:eval("c1", "return { err:outcome(10) }"))
    end)
end)

describe("the revision of a client's write", function()
  local SCRIPT = [[node = require("holt").node { cluster = { %s } } map = node:map("m")]]

  test.sim("is that of its first try, when the session repeats the answer to err:outcome",
    { script = test.write("revision.lua", SCRIPT:format("members = 3")), nodes = 3, clients = 1, seeds = 1 }, function(s)
      s:ready()
      local via = s:eval("c1", "assert(map:set('k', 0)) return node:status().cluster.via")
      s:delay(0.2, "c1")
      s:go("c1", "err = select(2, map:set('k', 1, { with_revision = true, timeout = 0.3 }))")
      s:run(0.3) -- the answer is on its way
      local entry = s:eval(via, "return map:entry('k')")
      s:cut("c1", via)
      s:eval(via, "assert(map:set('k', 2))")
      s:run(20)
      assert.same({ 1, "unknown" }, { entry.value, s:eval("c1", "return err.code") })
      assert.not_equal(via, s:eval("c1", "return node:status().cluster.via"))
      assert.same({ true, 0, entry.revision }, s:eval("c1", "return { err:outcome(10) }"))
    end)
end)

describe("a client that has left a member without a quorum", function()
  it("names the quorum as its problem while it tries the others", function()
    local script = test.write("node.lua", "node = require('holt').node { cluster = { members = 3 } }")
    test.sim("no quorum", { script = script, nodes = 3, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:pause("n2")
      s:pause("n3")
      local problems = {}
      for i = 1, 60 do
        s:run(0.25)
        problems[i] = s:eval("c1", "require('holt.core').cluster_status(node).problem") or ""
      end
      assert.matches("the cluster may lack a quorum", table.concat(problems), 1, true)
    end)
  end)
end)
