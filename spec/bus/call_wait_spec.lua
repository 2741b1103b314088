--- The option `wait` of `node:call`.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  runs = 0
  function serve()
    node:serve("late", function(how)
      runs = runs + 1
      if how == "slow" then
        holt.sleep(3)
      elseif how == "nested" then
        return node:call("nobody")
      end
      return "answered", nil, 3
    end)
  end
  function ask(how, wait)
    local answer, err = node:call("late", how, { wait = wait, timeout = 1 })
    return answer or err.code
  end
]]

local function simulate(f)
  test.sim("a call", { script = test.write("wait.lua", SCRIPT), nodes = 1, clients = 2, seeds = 1 }, function(s)
    s:ready()
    f(s)
  end)
end

describe("a call with wait", function()
  for caller, server in pairs({ c1 = "c2", n1 = "c1", c2 = "c2" }) do
    it(("at %s awaits a service at %s, and repeats no request that has reached it"):format(caller, server), function()
      simulate(function(s)
        s:go(server, "holt.sleep(8) serve()")
        assert.same({ "answered", nil, 3 }, { s:eval(caller, "node:call('late', '', { wait = 20, timeout = 1 })") })
        assert.equal("timeout", s:eval(caller, "ask('slow', 20)"))
        assert.equal("no_responder", s:eval(caller, "ask('nested', 20)"))
        assert.equal(3, s:eval(server, "runs"))
      end)
    end)
  end

  it("outlasts the absence of the caller's member", function()
    simulate(function(s)
      s:eval("c2", "serve()")
      s:stop("n1")
      s:run(1)
      s:go("c1", "result = ask('', math.huge)")
      s:run(10)
      s:restart("n1")
      s:wait_until("the call has ended", function() return s:eval("c1", "result") end)
      assert.same({ "answered", 1 }, { s:eval("c1", "result"), (s:eval("c2", "runs")) })
    end)
  end)

  it("sends nothing after its wait, a cancel or the close of its node", function()
    simulate(function(s)
      assert.equal("no_responder", s:eval("c1", "ask('', 2)"))
      assert.equal("timeout", s:eval("c1", "select(2, holt.timeout(1, ask, '', 60)).code"))
      assert.equal("closed", s:eval("c2", "holt.every(60, print) holt.after(1, function() node:close() end) return ask('', 60)"))
      s:eval("n1", "serve()")
      s:run(5)
      assert.equal(0, s:eval("n1", "runs"))
    end)
  end)
end)
