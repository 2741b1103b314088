-- Tags: twice sample=5
local json = require("holt.json")
local lists = require("holt.util.lists")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local MEMBER = [[
  holt = require "holt"
  node = holt.node { cluster = { members = tonumber((...)) or 3 } }
  stock = node:map "stock"
]]
local JOURNAL = [[
  node = require("holt").node {}
  log = node:journal "log"
]]

local function run(script, given, f)
  given.script, given.seeds = test.write("node.lua", script), given.seeds or 2
  return test.sim.run(given, f)
end

local function passes(...)
  local report = run(...)
  assert(not report.failure, report.failure and report.failure.text)
  return report
end

describe("a simulated disk", function()
  for what, case in pairs {
    ["a map"] = { script = MEMBER, write = "assert(stock:set('pear', 1, { timeout = 60 }))" },
    ["a journal"] = { script = JOURNAL, write = "assert(log:emit('fruit', 'pear'))" },
  } do
    it("delays the writes of " .. what .. " while it is slow, also after a restart", function()
      passes(case.script, { nodes = 1, args = { "1" } }, function(s)
        local function write_time()
          s:run(10)
          local began = s:now()
          s:eval("n1", case.write)
          return s:now() - began
        end
        s:slow_disk("n1", 0.2)
        assert.is_true(write_time() >= 0.2)
        s:restart("n1")
        assert.is_true(write_time() >= 0.2)
        s:heal_disk("n1")
        assert.is_true(write_time() < 0.1)
      end)
    end)

    it("holds a write of " .. what .. " while it hangs", function()
      passes(case.script, { nodes = 1, args = { "1" } }, function(s)
        s:run(2)
        s:hang_disk("n1")
        s:go("n1", "is_written = false " .. case.write .. " is_written = true")
        s:run(3)
        assert.is_false(s:eval("n1", "is_written"))
        s:heal_disk("n1")
        s:wait_until("the write ends", function() return s:eval("n1", "is_written") end, 5)
      end)
    end)
  end
end)

for _, kind in ipairs { "sim", "real" } do
  it(("test.%s sets a clock to 1970, and replaces a disk"):format(kind), function()
    test[kind]("alone", { script = test.write("node.lua", MEMBER), nodes = 1, args = { "1" }, seeds = 1 }, function(s)
      s:ready()
      s:eval("n1", "assert(stock:set('pear', 1))")
      s:set_clock("n1", 0)
      assert.equal("1970-01-01", s:eval("n1", "os.date('!%F')"))
      s:replace("n1")
      s:ready()
      assert.equal(0, s:eval("n1", "stock:size()"))
    end)
  end)
end

local VERSIONED = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  version, runs = require "version", (runs or 0) + 1
]]

-- Versions differ only in the module beside the script.
local function release(number, more)
  test.write(("v%d/version.lua"):format(number), "return " .. number)
  return test.write(("v%d/node.lua"):format(number), VERSIONED .. (more or ""))
end

describe("a deploy in a scenario", function()
  for _, case in ipairs { { "sim", "reload", runs = 3 }, { "sim", "restart", runs = 1 }, { "real", "reload", runs = 3 } } do
    local kind, by = table.unpack(case)
    it(("by %s under test.%s changes script and modules node by node, and is rolled back"):format(by, kind), function()
      test[kind]("deploy", { script = release(1), seeds = 1 }, function(s)
        s:ready()
        assert(s:deploy(release(2), { by = by, nodes = { "n3", "n1" }, pause = 0.1 }))
        assert.same({ n1 = 2, n2 = 1, n3 = 2 }, s:each("version"))
        s:restart("n3")
        assert.equal(2, s:eval("n3", "version"))
        assert(s:rollback { by = by, pause = 0 })
        assert.equal(case.runs, s:eval("n1", "runs"))
        s:restart("n1")
        assert.same({ n1 = 1, n2 = 1, n3 = 1 }, s:each("version"))
      end)
    end)
  end

  it("passes a node that is down, and stops at one that refuses", function()
    test.sim("deploy", { script = release(1), seeds = 1 }, function(s)
      s:ready()
      s:crash("n1")
      local _, err = s:deploy(release(2, "assert(node.name ~= 'n2')"))
      assert.same({ "script_error", "n2" }, { err.code, err.node })
      s:restart("n1")
      s:restart("n2")
      assert.same({ n1 = 2, n2 = 1, n3 = 1 }, s:each("version"))
    end)
  end)

  it("stops at a node that does not become ready", function()
    test.sim("deploy", { script = release(1), seeds = 1 }, function(s)
      s:ready()
      s:cut("n1")
      local _, err = s:deploy(release(2), { by = "restart" })
      assert.same({ "timeout", "n1" }, { err.code, err.node })
    end)
  end)
end)

it("workers that were away for a day find their backlog", function()
  local script = MEMBER .. "done = 0 if node:role() == 'client' then node:queue('mail'):work(function() done = done + 1 end) end"
  passes(script, { clients = 1, seeds = 1 }, function(s)
    s:ready()
    s:at(3600, function() s:eval("n1", "assert(node:queue('mail'):push(1, 2, 3))") end)
    s:away(86400)
    assert.is_near(86400, s:now(), 10)
    s:wait_until("all is done", function() return s:eval("c1", "done") == 3 end, 5)
  end)
end)

describe("drawn changes", function()
  local function for_seconds(seconds)
    return function(s) s:run(seconds) end
  end

  it("come in all kinds, repeat exactly, and leave all nodes healthy #slow", function()
    local report = passes(MEMBER, { changes = { "all", every = 1 }, clients = 1, seeds = 4, strict = true }, function(s)
      s:run(30)
      s:calm()
      s:ready()
      assert.equal(#s.nodes, s:count("stock:set('pear', 1) and os.date('%F %H') == '2020-09-13 12'"))
    end)
    assert.same({ "add", "away", "clock", "deploy", "hung_disk", "remove", "replace", "rollback", "slow_disk" }, lists.keys(report.changes))
    assert.same({}, report.faults)
  end)

  it("grow a cluster to five members, and shrink it to three", function()
    for kind, sizes in pairs { add = { 3, 5 }, remove = { 5, 3 } } do
      passes(MEMBER, { changes = kind, nodes = sizes[1], seeds = 1 }, function(s)
        s:run(25)
        assert.equal(sizes[2], #s.nodes)
        assert.equal(sizes[2], s:count("#node:members() == ...", sizes[2]))
      end)
    end
  end)

  it("never take a disk that the majority needs", function()
    assert.same({}, passes(MEMBER, { changes = "replace", nodes = 2, args = { "2" } }, for_seconds(20)).changes)
    assert.same({}, passes(MEMBER, { changes = "replace" }, function(s)
      s:crash("n3")
      s:run(20)
    end).changes)
  end)

  it("work on nodes without a cluster, of which they remove only the added ones #slow", function()
    local report = passes(JOURNAL, { changes = "members" }, function(s)
      s:run(30)
      assert.same({ "n1", "n2", "n3" }, { table.unpack(s.nodes, 1, 3) })
    end)
    assert.same({ "add", "remove", "replace" }, lists.keys(report.changes))
  end)

  it("do not wait for the vote of a learner", function()
    local script = "node = require('holt').node { cluster = { members = 3, voter = require('holt').now() < 1.01 } }"
    assert.same({ add = 2 }, passes(script, { changes = "add", seeds = 1 }, for_seconds(20)).changes)
  end)

  it("fail the run if a new member never joins #slow", function()
    local script = "node = require('holt').node { cluster = { members = 3, name = require('holt').now() < 1.01 and 'a' or 'b' } }"
    assert.matches("a change is stuck after the last fault: 'n4 is ready'", run(script, { changes = "add" }, for_seconds(3)).failure.text)
  end)

  it("find data that a rollback cannot read, and shrink the story to that #slow", function()
    local script = MEMBER .. "holt.go(function() holt.sleep(0.5) assert(stock:get(node.name) == nil, 'a newer format') end)"
    local newer = test.write("newer.lua", MEMBER .. "holt.go(function() stock:set(node.name, {}) end)")
    local given = { nodes = 1, args = { "1" }, changes = { "deploy", "rollback", "clock" }, next_script = newer }
    local scenario = for_seconds(seeds.sample_of(30, 15))
    local failure = run(script, given, scenario).failure
    assert.equal(2, failure.faults)
    assert.matches("deploy by %a+: n1 gets %S*newer.lua.*rollback by %a+: n1 gets %S*node.lua.*a newer format", failure.text)
    given.seed = failure.seed
    assert.equal(failure.text, run(script, given, scenario).failure.text)
  end)

  it("are refused if they could never happen", function()
    local other = release(2)
    for pattern, given in pairs {
      ["no changes called 'grow'"] = { changes = "grow" },
      ["'evry' is wrong"] = { changes = { "all", evry = 1 } },
      ["a rollback needs the change 'deploy'"] = { changes = "rollback" },
      ["next script needs the change 'deploy'"] = { next_script = other },
      ["cannot read the script"] = { changes = "all", next_script = "absent.lua" },
      ["no node runs 'absent.lua'"] = { changes = "all", next_script = { ["absent.lua"] = other } },
      ["several scripts"] = { changes = "all", next_script = other, nodes = { { name = "a" }, { name = "b", script = other } } },
      ["there are none; add 'clients'"] = { changes = "away" },
      ["have no disk"] = { changes = "disk", data = false },
      ["cannot link new members"] = { changes = "all", listen = false },
    } do
      assert.error_matches(function() run(MEMBER, given, for_seconds(1)) end, pattern)
    end
  end)
end)

describe("holt sim", function()
  it("deploys the next script", function()
    local old, new = release(1), release(2, "holt.mark('version ' .. version)")
    for _, word in ipairs { new, old .. "=" .. new } do
      local program = test.holt { "sim", old, "--seed=1", "-s", "10", "--faults=none", "--changes=deploy", "--next-script", word, "--json" }
      assert.equal(0, (program:wait()))
      assert.same({ "version 2" }, lists.keys(json.decode(program:output("stdout")).marks))
    end
  end)

  it("finds that the two versions of docs/use/simulation.md cannot run side by side #slow", function()
    local old, new, story = table.unpack(require("spec.helper.pages").blocks("docs/use/simulation.md"), 5)
    local program = test.holt("sim", test.write(old.file, old.text), "--changes=all", "--next-script", test.write(new.file, new.text))
    assert.equal(1, (program:wait(120)))
    assert.matches(story.text:match("raises: ([^\n]*)"), program:output(), 1, true)
  end)

  -- These lines are from holt 0.3.0.
  local RELEASED = {
    "0.514 s  n3 crashes",
    "3.312 s  n3 starts again",
    "5.244 s  each link between c1 and n1, n2, n3 carries 8000 bytes a second",
    "5.444 s  c1 is told to stop",
    "5.628 s  each link between c1 and n1, n2, n3 has its full bandwidth again",
    "5.863 s  n2 crashes",
    "6.794 s  c1 starts again",
    "8.063 s  the connections between c1 and n1, n2, n3 drop",
    "9.602 s  each link between n1 and n2, n3, c1 carries 1250000 bytes a second",
    "9.751 s  each link between n1 and n2, n3, c1 has its full bandwidth again",
    "10.886 s  n3 is paused",
    "13.719 s  the network between n2, c1 and n1, n3 takes 2 s",
    "13.980 s  n3 goes on",
    "14.186 s  n2 starts again",
    "14.419 s  the network between n2, c1 and n1, n3 is fast again",
    "15.711 s  each link between n1 and n3 carries 32000 bytes a second",
    "15.730 s  each link between n1 and n3 has its full bandwidth again",
    "16.801 s  the network between c1, n1 and n2 takes 0.5 s",
    "17.000 s  the connections between n3, c1 and n1 drop",
    "18.458 s  c1 reloads",
    "20.423 s  the network between n2 and n1, n3, c1 is cut",
    "20.786 s  the network between n2 and n1, n3, c1 heals",
  }

  it("draws the released faults of a seed without --changes", function()
    local script = test.write("node.lua", "require('holt').node {}")
    local program = test.holt { "sim", script, "--seed=7", "--clients=1", "-s", "21", "--faults=all,throttle", "-v" }
    assert.equal(0, (program:wait()))
    assert.same(RELEASED, lists.filter(lists.matches(program:output("stderr"), " *([^\n]+)"), function(line)
      return not (line:find(" logs: ") or line:find(" exits "))
    end))
  end)
end)
