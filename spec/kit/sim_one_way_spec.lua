-- `s:cut` with `one_way`.
local scenarios = require("spec.helper.scenarios")
local test = require("holt.test")

local ONE_WAY = { one_way = true }
local SCRIPT = [[
  node = require("holt").node { backoff_max = 0.5 }
  node:on("say", function(word) heard = word end)
]]

local function wait_heard(s, name, word)
  s:wait_until(name .. " hears " .. word, function() return s:eval(name, "heard") == word end)
end

local function holds_only_what_n1_sends(kind, cut)
  test[kind]("one way", { script = test.write("node.lua", SCRIPT), nodes = 2, seeds = 2, strict = kind == "sim" }, function(s)
    s:each("assert(node:ready { peers = 1 }) node:flush()")
    cut(s)
    s:eval("n1", "assert(node:emit('say', 'held'))")
    s:run(0.2)
    s:eval("n2", "assert(node:emit('say', 'passed'))")
    wait_heard(s, "n1", "passed")
    assert.is_nil((s:eval("n2", "heard")))
    s:heal("n2", "n1")
    wait_heard(s, "n2", "held")
  end)
end

describe("a one-way cut", function()
  for _, kind in ipairs { "sim", "real" } do
    it("holds one direction until it heals, whatever the delay, under test." .. kind, function()
      holds_only_what_n1_sends(kind, function(s)
        s:cut("n1", "n2", ONE_WAY)
        s:delay(0.01)
      end)
    end)
  end

  it("takes all others for the side that is left out", function()
    holds_only_what_n1_sends("sim", function(s) s:cut("n1", ONE_WAY) end)
    holds_only_what_n1_sends("sim", function(s) s:cut("n1", nil, ONE_WAY) end)
    holds_only_what_n1_sends("sim", function(s) s:cut(nil, "n2", ONE_WAY) end)
  end)

  it("lets neither side connect again", function()
    scenarios.passes(SCRIPT, { nodes = 2 }, function(s)
      s:run(1)
      s:cut("n1", "n2", ONE_WAY)
      s:drop()
      s:eval("n2", "assert(node:emit('say', 'held'))")
      s:run(10)
      assert.is_nil((s:eval("n1", "heard")))
      s:heal()
      wait_heard(s, "n1", "held")
    end)
  end)

  it("holds the answers of a fake, which still gets the requests", function()
    scenarios.passes(SCRIPT, { nodes = 1 }, function(s)
      local request_count = 0
      local server = s:stand_in("redis", function()
        request_count = request_count + 1
        return request_count
      end)
      s:eval("n1", "redis = assert(holt.redis('redis://cache')) assert(redis:call('INCR', 'a'))")
      s:cut(server, "n1", ONE_WAY)
      s:go("n1", "answer = redis:call('INCR', 'a')")
      s:run(1)
      assert.equal(2, request_count)
      assert.is_nil((s:eval("n1", "answer")))
      s:heal()
      s:run(1)
      assert.equal(2, s:eval("n1", "answer"))
    end)
  end)

  it("has its direction in the story of a failure", function()
    scenarios.fails("the network from n2 to n1, n3 is cut one way", SCRIPT, {}, function(s)
      s:cut("n2", ONE_WAY)
      error("planted")
    end)
  end)

  it("is refused without a direction", function()
    scenarios.fails("one_way needs a direction", SCRIPT, {}, function(s) s:cut(ONE_WAY) end)
    scenarios.fails("one_way needs a direction", SCRIPT, {}, function(s) s:cut(nil, nil, ONE_WAY) end)
  end)
end)
