local test = require "holt.test"

test.pedantic()

describe("the workers example", function()
  local WORKER, ASK = "examples/workers/worker.lua", "examples/workers/ask.lua"
  local w1, w2

  before_each(function()
    w1 = test.run(WORKER, { name = "w1" })
    w2 = test.run(WORKER, { name = "w2", connect = w1 })
  end)

  local function ask(...)
    local program = test.holt("run", ASK, "--connect", w1:address(), "--connect", w2:address(), "--", ...)
    assert.equal(0, (program:wait()))
    return program:output("stdout")
  end

  it("spreads questions over two workers, and tells what a worker refused", function()
    local text = ask("97", "91", "7919", "10007", "12", "1")
    assert.matches("97: prime, says w[12]\n91: 7 divides it, says w[12]\n7919: prime, says w[12]\n", text)
    assert.matches("10007: prime, says w[12]\n12: 2 divides it, says w[12]\n", text)
    assert.matches("1: .*1 is not a number to ask about; 2 is the smallest", text)
    test.wait_until("both workers are asked", function() -- the first questions may leave before the second link is up
      return w1:output():find("asks about") and w2:output():find("asks about") or not ask("97", "91")
    end)
  end)

  it("goes on with the worker that is left when one is killed", function()
    w2:kill()
    assert.equal("13: prime, says w1\n14: 2 divides it, says w1", ask("13", "14"))
  end)
end)
