-- The hold of --hold-version among members of this release. spec/compat/held_upgrade_spec.lua has the way back.
-- Tags: sample=2
local json = require("holt.json")
local test = require("holt.test")

local HELD, NEWEST = 7, 8
local MEMBER = 'node = require("holt").node { hold_version = arg[1] == "hold", cluster = { members = 3 } }'
local SINGLE = 'node = require("holt").node { cluster = { members = 1 } }'
local ONE_HOLDS = { { name = "n1" }, { name = "n2", connect = { "n1" } }, { name = "n3", connect = { "n1", "n2" }, args = { "hold" } } }
local LIFT = "local ok, err = node:lift_hold() return ok or err.code .. ': ' .. err.message"

local function simulate(given, f)
  given.script, given.seeds = test.write("member.lua", MEMBER), 2
  given.nodes = given.nodes or ONE_HOLDS
  test.sim("three members", given, f)
end

local function expect(s, version)
  s:ready()
  s:run(3)
  for _, name in ipairs(s.nodes) do
    local cluster = s:eval(name, "node:status().cluster")
    assert.same({ version, NEWEST, version == HELD }, { cluster.version, cluster.newest_version, cluster.version_held }, name)
  end
end

describe("a hold", function()
  it("of one founder outlasts its flag, a power cut, and that member", function()
    simulate({}, function(s)
      expect(s, HELD)
      for _, name in ipairs(s.nodes) do
        s:crash(name)
      end
      for _, name in ipairs(s.nodes) do
        s:restart(name, { args = {} })
      end
      expect(s, HELD)
      s:remove("n3")
      expect(s, HELD)
    end)
  end)

  it("passes to members that join, or restart without a data folder", function()
    simulate({ data = false }, function(s)
      expect(s, HELD)
      s:add("n4")
      for _, name in ipairs({ "n3", "n2", "n1" }) do
        expect(s, HELD)
        s:restart(name, { args = {} })
      end
      expect(s, HELD)
    end)
  end)

  it("is lifted at any member, for good, although the flag stays", function()
    simulate({ nodes = 3, args = { "hold" } }, function(s)
      expect(s, HELD)
      local follower = s:eval("n1", "node:is_leader()") and "n2" or "n1"
      assert.is_true(s:eval(follower, LIFT))
      expect(s, NEWEST)
      for _, name in ipairs(s.nodes) do
        s:restart(name)
      end
      s:add("n4")
      expect(s, NEWEST)
      assert.is_true(s:eval("n4", LIFT))
    end)
  end)

  it("is not lifted while a member is down, which may have gone back", function()
    simulate({}, function(s)
      expect(s, HELD)
      s:stop("n3")
      s:run(3)
      assert.matches("^wrong_version: lift_hold: member 'n3' is not connected.*start or remove it", s:eval("n1", LIFT))
      s:restart("n3", { args = {} })
      expect(s, HELD)
    end)
  end)

  it("does not exist without the flag, nor at a cluster that has risen", function()
    simulate({ nodes = 3 }, function(s)
      expect(s, NEWEST)
      s:restart("n1", { args = { "hold" } })
      expect(s, NEWEST)
    end)
  end)

  local function has_warned(s, name)
    return s:output(name):find("HOLT_HOLD_VERSION) has no effect", 1, true) ~= nil
  end

  it("gets a warning if it comes after the rise", function()
    simulate({ nodes = 3 }, function(s)
      expect(s, NEWEST)
      s:restart("n2", { args = { "hold" } })
      expect(s, NEWEST)
      assert.is_true(has_warned(s, "n2"))
    end)
  end)

  it("gets no warning if its flag stays after the lift, also at a member that joins later", function()
    simulate({ nodes = 3, args = { "hold" } }, function(s)
      expect(s, HELD)
      assert.is_true(s:eval("n1", LIFT))
      expect(s, NEWEST)
      for _, name in ipairs(s.nodes) do
        s:crash(name)
      end
      for _, name in ipairs(s.nodes) do
        s:restart(name)
      end
      s:add("n4")
      expect(s, NEWEST)
      assert.same({ false, false }, { has_warned(s, "n2"), has_warned(s, "n4") })
    end)
  end)

  it("keeps a directory of 0.4.0 at its version, and refuses later features in words, at a member and at a client", function()
    local renew = [[
      local object, lock <close> = require "holt.objects.object", assert(node:lock(node.name))
      local done, err = object.change(node.doors[node.name], "lock", object.ops("semaphore").keep_waiting, nil, { numbers = { 1, 1000 } })
      return done == nil and err.code .. ": " .. err.message]]
    local data, script = test.folder() .. "/data", SINGLE:gsub("members = 1", "name = 'shop', %0")
    assert(os.execute(("mkdir %s && tar -xJf spec/formats/6.tar.xz -C %s"):format(data, data)))
    local member = test.start({ name = "keeper", script = script, flags = { "--data", data, "--hold-version" } })
    local client = test.start({ name = "c", script = script, connect = { member }, listen = false, flags = { "--client" } })
    for _, node in ipairs({ member, client }) do
      node:wait_for("node:ready(1)")
      assert.matches("^wrong_version: .*%-%-hold%-version.*holt member lift%-hold", node:eval(renew))
    end
    assert.equal(5, member:eval("node:status().cluster.version"))
    assert.matches("lift%-hold", member:eval("select(2, node:scrub()).message"))
    assert.is_true(member:eval(LIFT))
    assert.equal(NEWEST, member:eval("node:status().cluster.version"))
    assert.is_false(member:eval(renew))
    assert.is_false(client:eval(renew))
  end)

  it("shows in the shell, which lifts it", function()
    local node = test.start({ name = "n", script = SINGLE, env = { HOLT_HOLD_VERSION = "1" } })
    local function shell(code, ...)
      local verb = node:holt(...)
      assert.equal(code, (verb:wait()), verb:output())
      return verb:output()
    end
    node:wait_output("held at version 7; `holt member lift%-hold`")
    assert.matches("\nversion  7 of 8; HELD until holt member lift-hold\n", shell(0, "status"), 1, true)
    assert.is_true(json.decode(shell(0, "status", "--json")).cluster.version_held)
    assert.matches("holds the version", shell(0, "member"))
    assert.matches("one argument too many", shell(2, "member", "lift-hold", "n"))
    assert.same({ version = NEWEST }, json.decode(shell(0, "member", "lift-hold", "--json")))
    assert.matches("\nversion  8\n", shell(0, "status"), 1, true)
    assert.not_matches("holds", shell(0, "member"))
  end)

  it("cannot be lifted by a client", function()
    local member = test.start({ name = "n", script = SINGLE, flags = { "--hold-version" } })
    local client = test.start({ name = "c", script = SINGLE, connect = { member }, listen = false,
      flags = { "--client", "--hold-version" } })
    client:wait_for("node:ready(1)")
    assert.matches("^unsupported", client:eval(LIFT))
    assert.equal(HELD, member:eval("node:status().cluster.version"))
  end)

  for way, given in pairs({ ["the flag of holt up"] = { flag = "--hold-version" }, ["a topology"] = { option = true } }) do
    it("comes from " .. way, function()
      test.write("held.lua", SINGLE .. ' assert(node:ready(20)) print("version " .. node:status().cluster.version)')
      local topology = 'return { script = "held.lua", base_port = %d, options = { hold_version = %s }, nodes = { { name = "n" } } }'
      local file = test.write("topology.lua", topology:format(test.free_port(), given.option))
      test.holt("up", file, given.flag):wait_output("version 7\n")
    end)
  end
end)
