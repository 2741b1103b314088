-- A state that lasts gets one warning a minute, while listeners get every event.
local test = require("holt.test")

local function simulate(script, nodes, scenario)
  local path = test.write("lasting.lua", 'holt = require "holt" ' .. script)
  test.sim("on the virtual clock", { script = path, nodes = nodes, seeds = 1, errors = "ignore" }, scenario)
end

local function count_lines(s, node, pattern)
  return select(2, s:output(node):gsub(pattern, ""))
end

describe("the limit of a warning", function()
  it("is separate for each owner and kind, and may be longer than a minute", function()
    simulate('node = holt.node {} limit = require "holt.script.log_limit"', 1, function(s)
      local function ask(arguments)
        return s:eval("n1", ("return { limit.is_due(%s) }"):format(arguments))
      end
      assert.same({ true, 0 }, ask("node, 'expiry', 600"))
      assert.same({ true, 0 }, ask("node, 'full'"))
      assert.same({ true, 0 }, ask("{}, 'full'"))
      s:run(59)
      assert.same({ false, 1 }, ask("node, 'full'"))
      s:run(2)
      assert.same({ true, 1 }, ask("node, 'full'"))
      s:run(300)
      assert.same({ true, 0 }, ask("node, 'full'"))
      assert.same({ false, 1 }, ask("node, 'expiry', 600"))
      s:eval("n1", "limit.reset(node, 'expiry')")
      assert.same({ true, 0 }, ask("node, 'expiry', 600"))
    end)
  end)
end)

describe("one warning a minute tells", function()
  it("of a replica's full disk", function()
    local script = 'node = holt.node {} log = node:journal("doors", { codec = "raw" })'
    simulate(script, { { name = "hub" }, { name = "door", connect = { "hub" } } }, function(s)
      s:run(1)
      s:limit_disk("hub", s:disk_usage("hub"))
      s:eval("hub", "repeat until not log:emit('Photo', ('x'):rep(20000))")
      s:eval("door", "assert(log:emit('Photo', ('x'):rep(40000)))")
      s:run(90)
      assert.equal(2, count_lines(s, "hub", "cannot write to the store"))
      s:eval("hub", "heard = 0 log.events:on('disk_error', function() heard = heard + 1 end)")
      s:run(10)
      assert.is_true(s:eval("hub", "heard") > 1)
    end)
  end)

  it("that the cluster does not admit a node", function()
    local script = "node = holt.node { cluster = { members = 1 } }"
    simulate(script, 1, function(s)
      s:eval("n1", [[
        local refusal = { err = holt.errors.new("refused", "node 'n2' did not admit this node") }
        holt.every(5, function() require("holt.cluster.events").tells.cluster_error(node, nil, refusal) end)]])
      s:run(90)
      assert.equal(2, count_lines(s, "n1", "did not admit"))
    end)
  end)

  it("of an emitter's unconfirmed events, and another line counts the rest", function()
    simulate("node = holt.node { cluster = { members = 1 } } alarms = node:emitter('alarms')", 1, function(s)
      s:ready()
      s:eval("n1", [[holt.go(function()
        for _ = 1, 20 do
          require("holt.emitter.reports").drop(alarms, "fire", "n2", holt.errors.new("timeout", "no answer"))
          holt.sleep(2)
        end
      end)]])
      s:run(70)
      assert.equal(1, count_lines(s, "n1", "was not confirmed"))
      assert.equal(1, count_lines(s, "n1", "19 more unconfirmed events"))
    end)
  end)
end)
