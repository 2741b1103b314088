-- The option `defaults`: where it comes from, and the rows that stand for an option of a call.
-- Tags: sample=3
local flows = require("spec.helper.flows")
local holt = require("holt")
local json = require("holt.json")
local misuse = require("spec.helper.misuse")
local safe_defaults = require("holt.util.safe_defaults")
local test = require("holt.test")

local SHOW = [[
  local function is_on(node) return require("holt.util.safe_defaults").is_on("all_fails", node) end
  local before = is_on()
  local first, second = require("holt").node { transport = "memory" }, require("holt").node { transport = "memory" }
  print(before, is_on(first), is_on(second), (second:settings().defaults or {}).origin)
  os.exit(0)
]]

local function output_of(exit, command)
  table.insert(command, 1, test.executable)
  local program = test.program(command)
  assert.equal(exit, program:wait(), program:output())
  return program:output()
end

local function new_node(defaults)
  return holt.node { transport = "memory", defaults = defaults }
end

local function topology(value)
  test.write("show.lua", SHOW)
  local text = "return { script = 'show.lua', base_port = %d, nodes = { 'a' }, options = { defaults = %s } }"
  return test.write("topology.lua", text:format(test.free_port(), value))
end

describe("the option defaults", function()
  it("comes from the flag, the variable or a topology, also before the first node and for later ones", function()
    local script = test.write("show.lua", SHOW)
    assert.equal("false\tfalse\tfalse\tnil", output_of(0, { "run", script, env = { HOLT_DEFAULTS = "" } }))
    assert.equal("true\ttrue\ttrue\tflags", output_of(0, { "run", script, "--defaults", "0.6" }))
    assert.equal("true\ttrue\ttrue\tenvironment", output_of(0, { "run", script, env = { HOLT_DEFAULTS = "0.6" } }))
    assert.equal("true\ttrue\ttrue\tfile", output_of(0, { "run", script, "--topology", topology("'0.6'"), "--name", "a" }))
  end)

  it("is shown by holt config, which takes the flag of holt up", function()
    local function shown(...)
      return json.decode(output_of(0, { "config", "--json", ... }))[1].settings.defaults
    end
    assert.same({ value = "0.6", origin = "file" }, shown(topology("'0.6'")))
    assert.same({ value = "0.6", origin = "flags" }, shown(topology("nil"), "--defaults", "0.6"))
  end)

  it("belongs to each node, and calls without a node follow the oldest open one", function()
    local plain = new_node()
    local safe = new_node("0.6")
    assert.is_false(safe_defaults.is_on("all_fails", plain))
    assert.is_true(safe_defaults.is_on("all_fails", safe))
    assert.is_false(safe_defaults.is_on("all_fails", new_node()))
    assert.is_false(safe_defaults.is_on("all_fails"))
    plain:close()
    assert.is_true(safe_defaults.is_on("all_fails"))
  end)

  it("passes from the first node to later ones, also after that has closed", function()
    new_node("0.6"):close()
    assert.is_true(safe_defaults.is_on("all_fails", new_node()))
  end)

  it("includes the rows of earlier releases, and none of later ones", function()
    assert.is_true(safe_defaults.is_on("all_fails", new_node("0.7")))
    assert.is_false(safe_defaults.is_on("absent_stays_absent", new_node("0.6")))
    assert.is_true(safe_defaults.is_on("skip_absent", new_node("0.9")))
    assert.is_false(safe_defaults.is_on("removal_fences_owner", new_node("0.8")))
  end)

  it("does not pass from one spec to the next", function()
    assert.is_false(safe_defaults.is_on("all_fails", new_node()))
  end)

  it("says what to write for a wrong value", function()
    assert.matches('write for example defaults = "0.9"', misuse(holt.node, { defaults = 0.6 }), 1, true)
    for _, wrong in ipairs({ "0.6.0", "9.9" }) do
      assert.matches("cannot be .*it may be: 0%.6, 0%.7, 0%.8, 0%.9$", misuse(holt.node, { defaults = wrong }))
    end
    local script = test.write("plain.lua", "print('started')")
    assert.matches("0%.6", output_of(2, { "run", script, "--defaults", "9.9" }))
    assert.matches('HOLT_DEFAULTS cannot be "9.9"; it may be: 0.6', output_of(2, { "run", script, env = { HOLT_DEFAULTS = "9.9" } }))
    assert.matches('defaults = "0.9"', output_of(2, { "config", topology("0.6") }), 1, true)
  end)

  it("reaches the nodes of the kit and of a simulation", function()
    local code = "require('holt.util.safe_defaults').is_on('all_fails', node)"
    assert.is_true(test.start { name = "a", options = { defaults = "0.6" } }:eval(code))
    local script = test.write("node.lua", "node = require('holt').node {}")
    for _, given in ipairs({ { options = { defaults = "0.6" } }, { env = { HOLT_DEFAULTS = "0.6" } } }) do
      given.script, given.nodes, given.seeds = script, 1, 1
      test.sim("a node", given, function(s) assert.is_true(s:eval("n1", code)) end)
    end
  end)

  it("needs a restart, which a reload says", function()
    test.sim("a reload", { script = test.write("node.lua", "node = require('holt').node {}"), nodes = 1, seeds = 1 }, function(s)
      local notes = s:reload("n1", { script = test.write("next.lua", "node = require('holt').node { defaults = '0.6' }") })
      assert.same({ "n1: changed options need a restart: defaults" }, notes)
      assert.is_false(s:eval("n1", "require('holt.util.safe_defaults').is_on('all_fails', node)"))
    end)
  end)
end)

describe("with the defaults of 0.6", function()
  local SAFE = { defaults = "0.6" }

  it("a journal's handler with a cursor or group gets an entry again after a returned error, unless it opts out", function()
    local script = test.write("node.lua", [[
      node, got = require("holt").node { cluster = { members = 1 } }, {}
      log = assert(node:journal("orders", { codec = "json" }))
      local handlers = { cursor = { cursor = "a" }, group = { group = "b" }, plain = {}, own = { cursor = "c", retry_returned = false } }
      for name, options in pairs(handlers) do
        got[name] = {}
        log:on("Placed", function(order)
          table.insert(got[name], order.number)
          if #got[name] == 1 then return nil, "the bank is away" end
        end, options)
      end
    ]])
    test.sim("handlers", { script = script, nodes = 1, seeds = 1, options = SAFE, errors = "ignore" }, function(s)
      s:ready()
      s:eval("n1", "for number = 1, 2 do assert(log:emit('Placed', { number = number })) end")
      s:run(30)
      assert.same({ cursor = { 1, 1, 2 }, group = { 1, 1, 2 }, plain = { 1, 2 }, own = { 1, 2 } }, s:eval("n1", "got"))
    end)
  end)

  local FLOW = [[flow = node:workflow("flow", { attempts = 1, %s }, function(w)
    %s
    w:step("charge", function() return nil, "the answer is lost" end)
  end)]]

  for _, place in ipairs({ "at_member", "at_client" }) do
    it("a workflow is strict, and the mismatch names the way to insert a step: " .. place, function()
      flows[place](FLOW:format("", ""), function(s, at)
        local function insert(options)
          return s:reload(at, { script = flows.script("next.lua", FLOW:format(options, "w:step('tax', os.time)")) })
        end
        s:eval(at, "flow:start('r')")
        flows.await(s, at, "r", "stuck")
        local _, err = insert("")
        assert.matches("passes over step 'charge'.*strict = false", err.message)
        assert(insert("strict = false"))
      end, { options = SAFE, errors = "ignore" })
    end)
  end

  it("holt workflow check is strict too", function()
    local code = "node = require('holt').node { defaults = '0.6', cluster = { members = 1 } } " .. FLOW
    local node = test.run(test.write("flow.lua", code:format("", "")), { name = "a" })
    node:wait_for("flow and node:ready(1)")
    node:eval("flow:start('r')")
    node:wait_for("flow:get('r').state == 'stuck'")
    local check = test.holt("workflow", "check", test.write("next.lua", code:format("", "w:step('tax', print)")), "--control", node.control)
    assert.equal(1, check:wait())
    assert.matches("strict = false", check:output())
  end)

  describe("an offline map at a new, empty cluster", function()
    -- The price that the client has after its member has lost everything.
    local function price_after_loss(given, option)
      local price
      given.script = test.write("node.lua", ([[
        node = require("holt").node { cluster = { members = 1, protect_offline_maps = %s } }
        prices = node:map("prices", { offline = node.name == "c1" or nil })
      ]]):format(option))
      given.nodes, given.clients, given.seeds = 1, 1, 1
      test.sim("a loss", given, function(s)
        s:ready()
        assert(s:eval("c1", "prices:set('tea', 2) return prices:get('tea')"))
        s:crash("c1")
        s:replace("n1")
        s:restart("c1")
        s:run(120)
        price = s:eval("c1", "prices:get('tea')")
      end)
      return price
    end

    it("keeps its entries, also after a restart", function()
      assert.equal(2, price_after_loss({ options = SAFE }))
      assert.is_nil(price_after_loss({}))
    end)

    it("is erased if the client opts out", function()
      assert.is_nil(price_after_loss({ options = SAFE }, false))
    end)

    it("follows a cluster without data directories", function()
      local script = test.write("node.lua", [[
        node = require("holt").node { cluster = { members = 1 } }
        prices = node:map("prices", { offline = node.name == "c1" or nil })
      ]])
      test.sim("a restart", { script = script, nodes = 1, clients = 1, seeds = 1, data = false, options = SAFE }, function(s)
        s:ready()
        assert(s:eval("c1", "prices:set('tea', 2) return prices:get('tea')"))
        s:replace("n1")
        s:ready()
        assert(s:eval("n1", "prices:set('tea', 3)"))
        s:run(120)
        assert.equal(3, s:eval("c1", "prices:get('tea')"))
      end)
    end)
  end)
end)
