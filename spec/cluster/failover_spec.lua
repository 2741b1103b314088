-- Quick failover: the members notice that the leader's process is gone, and do not wait out the election time-out.
-- Tags: sample=2
local keys = require("spec.helper.keys")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local TIMEOUT = 0.5 -- the default election_timeout
local RUNS = seeds.sample_of(9, 3) -- The median is taken over so many seeds.
local MEMBER = [[
  holt = require "holt"
  node = holt.node { cluster = { members = tonumber((...)) } }
  stock = node:map("stock")
]]

local function scenario(count, given, f)
  given.script, given.args, given.nodes = test.write("member.lua", MEMBER), { tostring(count) }, given.nodes or count
  return given, function(s)
    s:ready()
    s:run(2)
    f(s)
  end
end

local function simulate(count, given, f)
  test.sim("members", scenario(count, given, f))
end

-- This runs exactly the given seeds, whatever HOLT_SEEDS says.
local function simulate_exactly(count, given, f)
  local report = test.sim.run(scenario(count, given, f))
  assert(not report.failure, report.failure and report.failure.text)
end

local function lead(s, name)
  assert(s:eval(name, "node:is_leader() or node:transfer(node.name)"))
  s:run(1)
end

local function dialled_by_n1(options)
  return { { name = "n1", connect = { "n2", "n3" }, options = options }, { name = "n2", connect = { "n3" } }, { name = "n3" } }
end

describe("after the death of the leader", function()
  for _, case in ipairs {
    { "three members that dial each other", 3, "n1" },
    { "five members", 5, "n3" },
    { "members that the leader has dialled", 3, "n1", dialled_by_n1() },
  } do
    local title, count, leader, nodes = table.unpack(case)
    it(("the writes that wait at %s go on within a fifth of the time-out, in the median"):format(title), function()
      local pauses, terms = {}, {}
      simulate_exactly(count, { seeds = RUNS, nodes = nodes }, function(s)
        lead(s, leader)
        local term = s:eval("n2", "node:status().term")
        s:go("n2", function()
          _G.longest = 0
          repeat
            _G.began = _G.holt.now()
            assert(_G.stock:set("apple", 1))
            _G.longest = math.max(_G.longest, _G.holt.now() - _G.began)
          until false
        end)
        s:run(0.1 * s:random())
        s:crash(leader)
        s:run(TIMEOUT - 0.05) -- no ordinary election can have begun
        terms[s.seed] = s:eval("n2", "node:status().term") - term
        pauses[s.seed] = s:eval("n2", "math.max(longest, holt.now() - began)")
        assert.is_not_nil(s:eval("n2", "node:leader()"))
      end)
      table.sort(pauses)
      for seed = 1, RUNS do
        assert.equal(1, terms[seed], "terms with seed " .. seed)
      end
      local median = pauses[(RUNS + 1) // 2]
      assert.is_true(median > 0 and median <= 0.2 * TIMEOUT, table.concat(pauses, " "))
    end)
  end

  -- The others would wait half a minute, so only quick failover can elect one of them.
  for _, transport in ipairs { "tcp", "tls", "unix" } do
    it(("real members on %s write again before their time-out"):format(transport), function()
      local authority, members = transport == "tls" and keys.authority(), {}
      for i = 1, 3 do
        local name = "n" .. i
        members[i] = test.start { name = name, connect = { members[1] },
          listen = transport == "unix" and ("%s/%s.link"):format(test.folder(), name) or nil,
          flags = { authority and "--keys=" .. authority:issue(name) or "--transport=" .. transport },
          script = ("node = require('holt').node { cluster = { members = 3, election_timeout = %g } }"):format(i == 1 and TIMEOUT or 30) }
      end
      for _, member in ipairs(members) do
        assert.is_true(member:eval("return node:map('stock'):set(node.name, 1, { timeout = 20 })", 25))
      end
      assert.equal("n1", members[2]:eval("return node:leader()"))
      members[1]:kill()
      assert.is_true(members[2]:eval("return node:map('stock'):set('apple', 1, { timeout = 15 })", 20))
    end)
  end
end)

describe("a leader that lives", function()
  it("keeps its office when one member alone loses its link and is refused", function()
    simulate(3, { seeds = 5, nodes = dialled_by_n1 { advertise = "n1:1" } }, function(s)
      lead(s, "n1")
      local term = s:eval("n1", "node:status().term")
      s:eval("n2", "node.events:on('candidate', function() has_asked = true end)")
      for _ = 1, 5 do
        s:drop("n1", "n2")
        s:run(1)
      end
      assert.is_true(s:eval("n2", "has_asked"))
      assert.same({ n1 = term, n2 = term, n3 = term }, s:each("node:status().term"))
      assert.equal(3, s:count("node:leader() == 'n1'"))
    end)
  end)

  it("keeps its office when all its connections are reset", function()
    simulate(3, { seeds = 5 }, function(s)
      lead(s, "n1")
      local term = s:eval("n1", "node:status().term")
      for _ = 1, 5 do
        s:drop("n1")
        s:run(1)
      end
      assert.same({ n1 = term, n2 = term, n3 = term }, s:each("node:status().term"))
    end)
  end)
end)
