-- Which handlers of a journal get an entry again, on a simulated node.
local test = require("holt.test")

describe("a journal's handler that returns an error", function()
  it("gets the entry again with a cursor or a group, unless it opts out", function()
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
    test.sim("handlers", { script = script, nodes = 1, seeds = 1, errors = "ignore" }, function(s)
      s:ready()
      s:eval("n1", "for number = 1, 2 do assert(log:emit('Placed', { number = number })) end")
      s:run(30)
      assert.same({ cursor = { 1, 1, 2 }, group = { 1, 1, 2 }, plain = { 1, 2 }, own = { 1, 2 } }, s:eval("n1", "got"))
    end)
  end)
end)
