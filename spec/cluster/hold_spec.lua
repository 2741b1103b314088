-- The setting of a hold, and the gate before version 8. No version can be held in this release: the rules of a hold are tested in
-- spec/unit/consensus/cluster/test_cluster_hold.c.
local json = require("holt.json")
local releases = require("spec.helper.releases")
local test = require("holt.test")

local NEWEST = 8
local SINGLE = 'node = require("holt").node { cluster = { members = 1 } }'
local LIFT = "local ok, err = node:lift_hold() return ok or err.code .. ': ' .. err.message"
local VERSION = "local cluster = node:status().cluster return { cluster.version, cluster.version_held }"
local NO_EFFECT = "HOLT_HOLD_VERSION%) has no effect"
local DROPPED = "the hold at version 5 is dropped"

local function count(text, pattern)
  return select(2, text:gsub(pattern, ""))
end

describe("a hold that bars version 8", function()
  it("does not keep the first write of a new cluster from that version", function()
    local script = SINGLE .. ' first = assert(node:queue("mail", { max_jobs = 10 }):put("letter"))'
    local node = test.start({ name = "n", script = script, env = { HOLT_HOLD_VERSION = "1" } })
    node:wait_for("first ~= nil")
    node:wait_output(NO_EFFECT)
    assert.same({ NEWEST, false }, node:eval(VERSION))
    assert.not_matches("is dropped", node:output())
  end)

  it("is dropped with one warning at a directory of 0.4.0", function()
    local data = test.folder() .. "/data"
    local script = SINGLE:gsub("members = 1", "name = 'shop', %0")
    assert(os.execute(("mkdir %s && tar -xJf spec/formats/6.tar.xz -C %s"):format(data, data)))
    local function run()
      local member = test.start({ name = "keeper", script = script, flags = { "--data", data, "--hold-version" } })
      member:wait_for("node:ready(1)")
      assert.same({ NEWEST, false }, member:eval(VERSION))
      assert.same({ "keeper" }, member:eval("node:scrub()"))
      member:stop()
      return member:output()
    end
    local first = run()
    assert.same({ 1, 0 }, { count(first, DROPPED), count(first, NO_EFFECT) })
    assert.equal(0, count(run(), DROPPED))
  end)

  it("leaves nothing to lift in the shell", function()
    local node = test.start({ name = "n", script = SINGLE, flags = { "--hold-version" } })
    local function shell(code, ...)
      local command = node:holt(...)
      assert.equal(code, (command:wait()), command:output())
      return command:output()
    end
    node:wait_for("node:ready(1)")
    assert.matches("\nversion  8\n", shell(0, "status"), 1, true)
    assert.not_matches("holds", shell(0, "member"))
    assert.matches("one argument too many", shell(2, "member", "lift-hold", "n"))
    assert.same({ version = NEWEST }, json.decode(shell(0, "member", "lift-hold", "--json")))
  end)
end)

describe("a member beside held members of the previous release", function()
  releases.previous("serves nobody, says why, and does the calls that have waited once the hold is lifted", function(old, new)
    local script = 'node = require("holt").node { cluster = { members = 2 } }'
    local early = ' require("holt").go(function() job = node:queue("mail", { max_jobs = 10 }):put("letter", { timeout = 60 }) end)'
    local WHY = "has version 7.*`holt member lift%-hold` at another member"
    test.executable = old
    local first = test.start({ name = "n1", script = script, flags = { "--hold-version" } })
    local second = test.start({ name = "n2", script = script, connect = { first } })
    second:wait_for("node:ready(1)")
    test.executable = new
    local member = test.start({ name = "n3", script = script:gsub("members = 2", "%0, can_lead = false") .. early, connect = { first } })
    local client = test.start({ name = "c", script = script, connect = { member }, listen = false, flags = { "--client" } })
    member:wait_for("node:status().cluster.version == 7")
    assert.matches(WHY, member:eval("select(2, node:ready(0.2)).message"))
    assert.matches(WHY, member:eval("select(2, node:map('stock'):set('apple', 1, { timeout = 0.2 })).message"))
    assert.matches(WHY, member:eval("select(2, node:map('stock'):get('apple', { timeout = 0.2, try = true })).message"))
    assert.matches(WHY, member:eval("require('holt.monitor').unready(node)"))
    local status = member:holt("status")
    status:wait()
    assert.matches("\nversion  7 of 8\n", status:output())
    assert.matches(WHY, status:output())
    client:wait_for("(node:status().cluster.problem or ''):find('version')")
    assert.matches(WHY, client:eval("select(2, node:ready(0.2)).message"))
    assert.is_nil(member:eval("job"))

    assert.is_true(first:eval(LIFT))
    member:wait_for("job ~= nil")
    assert.same({ NEWEST, false }, member:eval(VERSION))
    assert.equal("letter", client:eval("node:queue('mail', { max_jobs = 10 }):pop()"))
  end)
end)

describe("a client of a held member of the previous release", function()
  releases.previous("says that the bound of a queue is not stored, and stores it once the hold is lifted", function(old)
    local member = test.start({ name = "n", script = SINGLE, program = old, flags = { "--hold-version" } })
    local script = SINGLE .. ' mail = node:queue("mail", { max_jobs = 3 })'
    local client = test.start({ name = "c", script = script, connect = { member }, listen = false, flags = { "--client" } })
    client:wait_output("queue 'mail': its options are not stored: [^\n]*lift%-hold")
    assert.is_true(member:eval(LIFT))
    member:wait_for("node:queue('mail'):options().max_jobs == 3")
  end)
end)

describe("a hold", function()
  it("cannot be lifted by a client", function()
    local member = test.start({ name = "n", script = SINGLE })
    local client = test.start({ name = "c", script = SINGLE, connect = { member }, listen = false, flags = { "--client" } })
    client:wait_for("node:ready(1)")
    assert.matches("^unsupported", client:eval(LIFT))
  end)

  for way, given in pairs({ ["the flag of holt up"] = { flag = "--hold-version" }, ["a topology"] = { option = true } }) do
    it("comes from " .. way, function()
      test.write("held.lua", SINGLE)
      local topology = 'return { script = "held.lua", base_port = %d, options = { hold_version = %s }, nodes = { { name = "n" } } }'
      local file = test.write("topology.lua", topology:format(test.free_port(), given.option))
      test.holt("up", file, given.flag):wait_output(NO_EFFECT)
    end)
  end
end)
