local test = require("holt.test")

local SCRIPT = [[
node = require("holt").node { cluster = { members = 3 } }
present = node:presence("present", { prefix = "c" })
]]

local function simulate(given, scenario)
  given.script, given.clients = test.write("node.lua", SCRIPT), 3
  test.sim("presence", given, scenario)
end

local function record(s, name, at)
  return s:eval(at or "n1", "present:get(..., { linearizable = true })", name)
end

local function member_of(s, name)
  return s:eval(name, "node:status().cluster.via")
end

describe("node:presence", function()
  it("follows a client that is cut off and returns, and leaves out other names", function()
    simulate({ seeds = 1 }, function(s)
      s:add { name = "visitor", client = true }
      s:run(10)
      assert.is_true(record(s, "c1", "c2").online)
      assert.is_nil(record(s, "visitor"))
      local cut_at = s:eval("n1", "os.time()")
      s:cut("c1")
      s:run(90)
      assert.is_false(record(s, "c1").online)
      assert.is_true(record(s, "c1").since >= cut_at)
      s:heal()
      s:run(40)
      assert.is_true(record(s, "c1").online)
    end)
  end)

  it("shows a quick restart by boot and since", function()
    simulate({ seeds = 1 }, function(s)
      s:run(5)
      local before = record(s, "c1")
      s:crash("c1")
      s:restart("c1")
      s:run(4)
      local after = record(s, "c1")
      assert.equal(s:eval("c1", "node.boot"), after.boot)
      assert.is_true(after.since > before.since)
      s:stop(after.member)
      s:run(5)
      assert.equal(after.boot, record(s, "c1", "c1").boot)
    end)
  end)

  it("records a client soon after a long loss of the quorum", function()
    simulate({ seeds = 1 }, function(s)
      s:run(3)
      s:crash("n2")
      s:crash("n3")
      s:run(70)
      s:restart("n2")
      s:add { name = "c4", client = true, connect = { "n1" } }
      s:ready()
      s:run(3)
      assert.is_true(record(s, "c4").online)
      assert.equal(s:eval("c4", "node.boot"), record(s, "c4").boot)
    end)
  end)

  it("shows a client as offline that has died with its member, and forgets it after 30 days #slow", function()
    simulate({ seeds = 3 }, function(s)
      s:run(10)
      s:crash(member_of(s, "c1"))
      s:crash("c1")
      s:run(90)
      assert.is_false(record(s, "c1", "c2").online)
      s:run(31 * 86400)
      assert.is_nil(record(s, "c1", "c2"))
      assert.is_true(record(s, "c3", "c2").online)
    end)
  end)

  it("is right after any faults, and then writes no more #slow", function()
    simulate({ seeds = 3, faults = { "all", every = 1 } }, function(s)
      s:run(20)
      s:calm()
      s:crash("c3")
      s:run(90)
      assert.is_falsy((record(s, "c3") or {}).online)
      for _, name in ipairs({ "c1", "c2" }) do
        assert.equal(member_of(s, name), record(s, name).member)
      end
      local revision = s:eval("n1", "present:entry('c1').revision")
      s:run(10)
      assert.equal(revision, s:eval("n1", "present:entry('c1').revision"))
    end)
  end)
end)
