local shape = require "holt.topology"
local test = require "holt.test"

test.pedantic()

describe("the example of a fenced lock", function()
  it("refuses what a node writes that was paused for longer than it held the lock", function()
    local nodes = test.up { script = "examples/fence/fence.lua", nodes = shape.mesh { "w1", "w2", "w3" } }

    local function writer(other)
      return test.wait_until("a node has the lock", function()
        for _, node in ipairs(nodes) do
          if node ~= other and node:output():find("writes now", 1, true) then
            return node
          end
        end
      end)
    end

    local first = writer()
    first:pause()
    local second = writer(first)
    second:wait_for("(node:map('ledger'):get('line') or {}).by == node.name")
    first:resume()
    first:wait_output("has lost the lock")
    local done, err = first:eval("local done, err = write(fence) return done, err.code")
    assert.same({ nil, "fenced" }, { done, err })
  end)
end)
