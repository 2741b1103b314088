local test = require "holt.test"

-- Everybody types a line a second.
local function typist()
  local holt, count = require "holt", 0
  function holt.stdin.lines()
    return function()
      holt.sleep(1)
      count = count + 1
      return "line " .. count
    end
  end
end

test.sim("the chat shows each line once, on a bad network", {
  script = "examples/chat/chat.lua", nodes = { "ada", "bob" }, setup = typist, faults = "network",
}, function(s)
  s:run(30)
  s:calm()
  s:wait_output("bob", "ada: line 40\n")
  for i = 1, 40 do
    assert.equal(1, select(2, s:output("bob"):gsub(("ada: line %d\n"):format(i), "")))
  end
end)
