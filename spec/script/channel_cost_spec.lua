-- The work of a reload grows in proportion to the number of channels.
local test = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { handler_warning = 0 }
  local stash = holt.stash
  if stash.gate then holt.after(0.01, stash.gate.close, stash.gate) end
  stash.gate = stash.gate or holt.channel(1)
  stash.steps = stash.steps or 0
  debug.sethook(function() stash.steps = stash.steps + 1 end, "l")
  local function work()
    stash.gate:receive()
    for _ = 1, 10 do holt.stopping() end
    holt.sleep(0.01)
  end
  local function consume(channel)
    for _ in channel:values() do work() end
  end
  for i = 1, %d do
    stash[i] = stash[i] or holt.channel(1)
    local kept, own = stash[i], holt.channel(1)
    %s
  end
]]

local function lines_run(code, count)
  local script = test.write("many.lua", SCRIPT:format(count, code))
  local steps
  test.sim("many channels", { script = script, nodes = { { name = "a" } }, seeds = 1 }, function(s)
    s:run(1)
    s:eval("a", "require('holt').stash.steps = 0")
    assert(s:reload("a"))
    s:run(1)
    steps = s:eval("a", "return require('holt').stash.steps")
  end)
  return steps
end

describe("a reload runs at most five times the lines for four times as many", function()
  for name, code in pairs({
    ["workers that call holt.stopping"] = "own:work(work) own:send(1)",
    ["idle loops"] = "holt.go(consume, own)",
    ["busy loops"] = "holt.go(consume, own) own:send(1)",
    ["busy loops over stashed channels"] = "holt.go(consume, kept) kept:send(1)",
  }) do
    it(name, function()
      local growth = lines_run(code, 120) / lines_run(code, 30)
      assert.is_true(growth <= 5, growth)
    end)
  end
end)
