--- `node:ready { peers = N }`: the event that follows it reaches these peers.
-- Tags: sample=3
local cluster = require("spec.helper.cluster")
local holt = require("holt")
local test = require("holt.test")

-- The node "c" sleeps for its argument, and emits as soon as it is ready. The others run WAIT before they set their handler.
local SCRIPT = [[
  holt = require "holt"
  node, heard = holt.node(OPTIONS), {}
  node.events:on("gap", function() table.insert(heard, "gap") end)
  if node.name == "c" then
    holt.sleep(tonumber(arg[1] or 0))
    assert(node:ready { peers = PEERS, timeout = 60 })
    assert(node:emit("unwanted"))
    assert(node:emit("hello", 1))
    assert(node:emit("hello", 2))
  else
    WAIT
    node:on("hello", function(n) table.insert(heard, n) end)
  end
]]

local MESH = { { name = "a", connect = { "b", "c" } }, { name = "b", connect = { "c" } }, "c" }
local PAIR = { { name = "a", connect = { "c" } }, "c" }
local CHAIN = { { name = "a", connect = { "b" } }, { name = "b", connect = { "c" } }, { name = "c", args = { "2" } } }
local WITH_CLIENT = { { name = "a", connect = { "b" } }, "b", { name = "c", connect = { "b" }, client = true } }

local function script(fields)
  return test.write("node.lua", (SCRIPT:gsub("%u%u%u%u+", fields)))
end

local function both_hear(s)
  s:wait_until("both have the events", function() return s:count("#heard >= 2") == 2 end, { timeout = 60 })
  for _, name in ipairs({ "a", "b" }) do
    assert.same({ 1, 2 }, s:eval(name, "heard"))
  end
end

local function both_hear_and_no_gap(s)
  both_hear(s)
  s:run(15)
  both_hear(s)
end

describe("the first events of a node that has waited for its peers", function()
  for when, wait in pairs({
    ["at once"] = "",
    ["after a slow start"] = "holt.sleep(3)",
    ["after they have waited for peers too"] = "assert(node:ready { peers = 1 })",
  }) do
    it("reach a mesh whose nodes listen " .. when, function()
      local file = script({ OPTIONS = "{}", PEERS = 2, WAIT = wait })
      test.sim("a mesh", { script = file, nodes = MESH, seeds = 10 }, both_hear_and_no_gap)
    end)
  end

  it("reach a slow node behind a peer", function()
    local file = script({ OPTIONS = "{}", PEERS = 1, WAIT = "holt.sleep(3)" })
    test.sim("a chain", { script = file, nodes = CHAIN, seeds = 3 }, both_hear_and_no_gap)
  end)

  it("reach slow members from a member", function()
    local file = script({ OPTIONS = "{ cluster = { members = 3 } }", PEERS = 2, WAIT = "holt.sleep(6)" })
    test.sim("members", { script = file, nodes = MESH, seeds = 5 }, both_hear_and_no_gap)
  end)

  it("reach slow members from a client", function()
    local file = script({ OPTIONS = "{ cluster = { members = 2 } }", PEERS = 1, WAIT = "holt.sleep(6)" })
    test.sim("a client", { script = file, nodes = WITH_CLIENT, seeds = 5 }, both_hear_and_no_gap)
  end)

  it("reach a mesh of real processes", function()
    local wait = "if node.name == 'a' then node:ready { peers = 2 } end"
    test.real("a mesh", { script = script({ OPTIONS = "{}", PEERS = 2, WAIT = wait }), nodes = MESH }, both_hear)
  end)

  it("leave no interest in other subjects at a peer that has started", function()
    local file = script({ OPTIONS = "{}", PEERS = 1, WAIT = "holt.sleep(1)" })
    test.sim("a start", { script = file, nodes = PAIR, seeds = 1 }, function(s)
      s:run(8)
      local before = s:eval("a", "node:peers()[1]:status().received")
      s:eval("c", "for _ = 1, 100 do node:emit('unwanted') end node:emit('hello', 3)")
      s:run(1)
      assert.same({ 3 }, s:eval("a", "{ heard[#heard] }"))
      assert.is_true(s:eval("a", "node:peers()[1]:status().received") < before + 100)
    end)
  end)

  it("cause no gap at the next start of a peer that has stopped while it started", function()
    local file = script({ OPTIONS = "{}", PEERS = 1, WAIT = "holt.sleep(5)" })
    test.sim("a stop", { script = file, nodes = PAIR, seeds = 1 }, function(s)
      s:run(2)
      s:stop("a")
      s:run(1)
      s:eval("c", "node:emit('unwanted')")
      s:restart("a")
      s:run(15)
      assert.same({}, s:eval("a", "heard"))
    end)
  end)
end)

describe("node:ready with peers", function()
  cluster.guard(before_each, after_each)

  it("counts a node once when both sides dial, and says how many are linked", function()
    local a = cluster.node({ name = "a", listen = "ready-a", connect = { "ready-b", "ready-absent" } })
    cluster.node({ name = "b", listen = "ready-b", connect = "ready-a" })
    assert.is_true(a:ready({ peers = 1 }))
    local _, err = a:ready({ peers = 2, timeout = 0.05 })
    assert.equal("timeout", err.code)
    assert.matches("1 of 2 peers are linked (b); no link yet to ready-absent", err.message, 1, true)
  end)

  it("is needed for a node that dials none to wait", function()
    local node = cluster.node({ name = "a", listen = "ready-a" })
    assert.is_true(node:ready({ timeout = 0 }))
    assert.is_true(node:ready({ peers = 0 }))
    assert.equal("0 of 1 peers are linked", select(2, node:ready({ peers = 1, timeout = 0 })).message)
  end)

  it("ends when the node closes", function()
    local node = cluster.node({ name = "a", listen = "ready-a" })
    holt.go(node.close, node)
    assert.equal("closed", select(2, node:ready({ peers = 1 })).code)
  end)

  it("counts the clients of a member, and refuses more than one link at a client", function()
    local member, client = cluster.start(1)[1], cluster.client("c")
    assert.is_true(member:ready({ peers = 1 }))
    assert.is_true(client:ready({ peers = 1 }))
    assert.equal("unsupported", select(2, client:ready({ peers = 2 })).code)
  end)

  it("raises for a wrong option", function()
    local node = cluster.node({ name = "a" })
    assert.error_matches(function() node:ready({ peers = 1.5 }) end, "'peers' must be a whole number")
    assert.error_matches(function() node:ready({ peer = 1 }) end, "did you mean 'peers'")
  end)
end)
