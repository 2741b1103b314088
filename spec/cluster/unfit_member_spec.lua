-- Calls and groups avoid a member that is stalled or has failed.
-- Tags: sample=3
local departures = require("spec.helper.departures")
local test = require("holt.test")

local at, sim = departures.at, departures.sim

local function health_of(s, name)
  return s:eval(name, "node:status().cluster.health")
end

-- A write gives the disks work, so that the members notice.
local function stall(s, names)
  for _, name in ipairs(names) do
    s:hang_disk(name)
  end
  s:eval("n1", "node:map('m'):set('k', 1, { timeout = 0.5 }) and nil")
  s:run(4)
  assert.equal("stalled", health_of(s, names[1]))
end

local function assert_all_go_to(s, sender, worker)
  s:eval(worker, "handled = 0")
  assert.same({ [worker] = 20 }, s:eval(sender, "send(20)"))
  assert.equal(20, s:eval(worker, "handled"))
end

describe("a stalled member", function()
  for what, sender in pairs({ ["another member"] = "n1", ["a client"] = "c1" }) do
    sim("gets no work from " .. what .. " until it has recovered", { members = 3, clients = { c1 = "n1" } }, function(s)
      at(s, { "n2", "n3" }, "work()")
      stall(s, { "n3" })
      assert_all_go_to(s, sender, "n2")
      s:heal_disk("n3")
      s:run(4)
      assert.equal("slow", health_of(s, "n3"))
      assert.same({ n2 = 10, n3 = 10 }, s:eval(sender, "send(20)"))
      assert.is_true(s:eval("n3", "handled") > 0)
    end)
  end

  sim("gets no work while its disk is full", { members = 3 }, function(s)
    at(s, { "n2", "n3" }, "work()")
    s:limit_disk("n3", 1)
    s:eval("n1", "for _ = 1, 90 do node:map('m'):set('k', ('x'):rep(100000)) end")
    s:run(2)
    assert.equal("stalled", health_of(s, "n3"))
    assert_all_go_to(s, "n1", "n2")
  end)

  sim("leaves its work to a client of the caller", { members = 3, clients = { c1 = "n1" } }, function(s)
    at(s, { "c1", "n3" }, "work()")
    stall(s, { "n3" })
    assert_all_go_to(s, "n1", "c1")
  end)

  sim("gets no work for a client that cannot leave it", { members = 3, clients = { c1 = "n2", c2 = "n3" } }, function(s)
    at(s, { "c1", "c2" }, "work()")
    s:cut("c2", { "n1", "n2" })
    stall(s, { "n3" })
    assert_all_go_to(s, "n1", "c1")
  end)

  sim("keeps its share if all others are stalled too", { members = 3 }, function(s)
    at(s, { "n2", "n3" }, "work()")
    stall(s, { "n1", "n2", "n3" })
    s:run(15) -- An idle member tests its disk every ten seconds.
    assert.same({ n1 = "stalled", n2 = "stalled", n3 = "stalled" }, s:each("node:status().cluster.health"))
    assert.same({ n2 = 10, n3 = 10 }, s:eval("n1", "send(20)"))
    assert.equal(20, s:eval("n2", "handled") + s:eval("n3", "handled"))
  end)

  sim("ranks above a silent node", { members = 5 }, function(s)
    at(s, { "n2", "n3" }, "work()")
    stall(s, { "n3" })
    s:pause("n2")
    s:eval("n1", "send(30)")
    assert_all_go_to(s, "n1", "n3")
  end)

  sim("keeps its calls if the healthy server is more distant", { members = 3, clients = { c1 = "n2" } }, function(s)
    at(s, { "c1", "n3" }, "work()")
    stall(s, { "n3" })
    assert.same({ n3 = 20 }, s:eval("n1", "send(20)"))
  end)

  sim("is not absent for an emitter", { members = 3 }, function(s)
    at(s, { "n3" }, "subscribe()")
    stall(s, { "n3" })
    s:run(10)
    assert.same({ handled = { "n3" }, silent = {} }, (s:eval("n1", "publish()")))
  end)

  it("needs no permission to call or serve in order to say so", function()
    test.write("node.lua", departures.SCRIPT)
    local topology = test.write("topology.lua", [[return { script = "node.lua", base_port = 1, authority = "keys", nodes = {
      { name = "n1", args = { "3" } },
      { name = "n2", args = { "3" }, connect = { "n1" } },
      { name = "n3", args = { "3" }, connect = { "n1", "n2" }, deny = { "call >", "serve >" } } } }]])
    test.sim("rules", { topology = topology, seeds = 1 }, function(s)
      s:ready()
      at(s, { "n2", "n3" }, "node:on('order', function() handled = handled + 1 end, { group = 'shop' }) and nil")
      stall(s, { "n3" })
      s:eval("n1", "send(20)")
      assert.equal(20, s:eval("n2", "handled"))
      assert.not_matches("may not serve", s:output("n1"))
    end)
  end)
end)

describe("a failed member", function()
  sim("gets no work", { members = 3 }, function(s)
    local copies = { n1 = s:copy_disk("n1"), n2 = s:copy_disk("n2") }
    s:eval("n3", "for i = 1, 5 do assert(node:map('m'):set('k', i)) end")
    s:stop("n3")
    for name, copy in pairs(copies) do
      s:restore_disk(name, copy)
    end
    s:restart("n1")
    s:restart("n2")
    s:run(10)
    s:eval("n1", "assert(node:map('m'):set('k', 0))")
    s:restart("n3")
    s:run(10)
    assert.equal("failed", health_of(s, "n3"))
    at(s, { "n2", "n3" }, "work()")
    assert_all_go_to(s, "n1", "n2")
  end)
end)
