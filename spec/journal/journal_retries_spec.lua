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

describe("a journal's handler with a cursor", function()
  local function options(body)
    local script = test.write("node.lua", ([[
      holt = require "holt"
      node, calls = holt.node { cluster = { members = 1 } }, 0
      log = assert(node:journal("orders", { codec = "json" }))
      log:on("Placed", function()
        calls = calls + 1
        %s
      end, { cursor = "a" })
    ]]):format(body))
    return { script = script, nodes = 1, seeds = 1 }
  end

  local function place(s)
    s:ready()
    s:eval("n1", "assert(node:map('m'):set('k', 'taken') and log:emit('Placed', {}))")
    s:run(5)
  end

  it("gets the entry again after false and a reason, but not after the answer of insert", function()
    local body = "if calls == 1 then return pcall(error, 'away', 0) end return node:map('m'):insert('k', 1)"
    test.sim("handler", options(body), function(s)
      place(s)
      assert.equal(2, s:eval("n1", "calls"))
      assert.matches("away; .*if it is none, return true", s:output("n1"))
    end)
  end)

  it("gets the entry again if it has caught the cancellation of a stop", function()
    test.sim("handler", options("pcall(holt.sleep, 600)"), function(s)
      place(s)
      s:restart("n1")
      s:run(5)
      assert.equal(1, s:eval("n1", "calls"))
    end)
  end)
end)
