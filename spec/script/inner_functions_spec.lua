-- The functions of holt.all, holt.race, holt.timeout and node:txn as parts of their caller: its event, job, locks and traceback.
local lists = require("holt.util.lists")
local test = require("holt.test")

local SCRIPT = [[
  function credit(amount) return 100 + amount end
  function refund() credit(nil) end
  function timed() holt.timeout(5, refund) end
  function booked() node:txn(refund) end
  function gathered() assert(holt.all { timed }) end
  function raced() assert(holt.race { gathered }) end
  function caught() pcall(timed) credit(nil) end
  holt = require "holt"
  node = holt.node { cluster = { members = 1 }, handler_warning = 0 }
  wallets, payments = node:map("wallets"), node:queue("payments")
]]

local function simulate(f)
  test.sim("a bank", { script = test.write("bank.lua", SCRIPT), nodes = 1, clients = 1, seeds = 1, errors = "ignore" }, function(s)
    s:ready()
    f(s)
  end)
end

local function log_of(s, name, code)
  local before = #s:output(name)
  s:eval(name, code .. " holt.sleep(1)")
  return s:output(name):sub(before + 1)
end

local function lines_of(traceback)
  return table.concat(lists.matches(traceback, "\n%s+%S*bank%.lua:(%d+): in "), " ")
end

describe("the traceback of a canceled task", function()
  it("names functions by their call sites, without a search of the loaded modules", function()
    local holt = require("holt")
    local task = holt.go(function()
      local rest = holt.sleep
      rest(60)
    end)
    holt.sleep(0)
    task:cancel()
    assert.matches("in local 'rest'\n\t%S*inner_functions_spec.lua:%d+: in ", select(2, task:join()).traceback)
  end)
end)

describe("a logged traceback", function()
  it("of a job has no frame of its worker", function()
    simulate(function(s)
      local log = log_of(s, "n1", "payments:work(timed) payments:put(1)")
      assert.equal("1 2 3", lines_of(log), log)
      assert.not_matches("lua/holt", log)
    end)
  end)

  it("has no frames of an earlier error that has ended a coroutine", function()
    simulate(function(s)
      assert.equal("1 2", lines_of(log_of(s, "n1", "coroutine.resume(coroutine.create(timed)) holt.go(refund)")))
    end)
  end)

  it("has each of the script's frames once, and none of holt", function()
    simulate(function(s)
      for _, name in ipairs({ "n1", "c1" }) do
        for f, lines in pairs({ timed = "1 2 3", booked = "1 2 4", gathered = "1 2 3 5", raced = "1 2 3 5 6", caught = "1 7" }) do
          local log = log_of(s, name, ("holt.go(%s)"):format(f))
          assert.equal(lines, lines_of(log), log)
          assert.not_matches("lua/holt", log)
        end
      end
    end)
  end)

  it("continues at the top level too", function()
    local program = test.holt("run", test.write("bank.lua", SCRIPT .. "holt.timeout(30, raced)"), "--control", "none")
    assert.equal(1, (program:wait()))
    assert.equal("1 2 3 5 6 11", lines_of(program:output("stderr")))
  end)
end)

describe("a function of holt.all, holt.race or holt.timeout", function()
  it("has its caller's event, whose time runs on, even as a loser", function()
    simulate(function(s)
      s:eval("n1", [[node:serve("greet", function()
        local event = holt.all { function() holt.sleep(2) return holt.timeout(1, holt.event) end }[1]
        holt.race { function() end, function() loser = holt.event().origin end }
        return event.origin, event.left
      end) assert(node:flush())]])
      local origin, left = s:eval("n1", "node:call('greet')")
      assert.same({ "n1", "n1" }, { origin, s:eval("n1", "loser") })
      assert.near(3, left, 0.5) -- A call has 5 s.
    end)
  end)

  it("has its caller's job, which a failed transaction does not acknowledge", function()
    simulate(function(s)
      s:eval("c1", [[payments:work(function(amount, job)
        print("working")
        holt.sleep(1)
        holt.timeout(20, node.txn, node, function(t) t:set(wallets, "ada", amount) t:ack(job) end, { timeout = 1 })
      end) assert(payments:put(10))]])
      s:wait_output("c1", "working")
      s:cut("c1")
      s:run(3)
      s:heal()
      s:run(60)
      assert.equal(10, s:eval("n1", "wallets:get('ada')"))
    end)
  end)

  it("leaves a lock to the garbage collector if holt.all drops it", function()
    simulate(function(s)
      assert.same({ true, true, false }, { s:eval("n1", [[
        local function lock(name) return function() return node:lock(name, { ttl = 3, cancel = true }) end end
        local function keep() kept = lock("kept")() return kept end
        holt.all({ lock("plain"), function() return holt.all { lock("nested") } end, keep, function() holt.sleep(9) end }, { timeout = 1 })
        holt.sleep(0.1)
        collectgarbage()
        collectgarbage()
        holt.sleep(4)
        return node:lock("plain", { try = true }) ~= nil, node:lock("nested", { try = true }) ~= nil,
          node:lock("kept", { try = true }) ~= nil]]) })
    end)
  end)
end)
