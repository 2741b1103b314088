local test = require("holt.test")

local SCRIPT = [[
holt = require("holt")
node = holt.node { cluster = { members = 3 } }
log = assert(node:journal("j", { codec = "json" }))
counts = node:map("counts")
function count(id, entry)
  return node:txn(function(t)
    t:set(counts, id, (t:get(counts, id) or 0) + 1)
    t:ack(entry)
  end)
end
]]

local function simulate(handler, given, scenario)
  given.script, given.seeds = test.write("node.lua", SCRIPT .. handler), given.seeds or 1
  test.sim("ack", given, scenario)
end

describe("t:ack of an entry", function()
  it("makes the writes of a group happen once under all faults, at members and clients #slow", function()
    local given = { clients = 1, faults = { "all", every = 0.5 }, seeds = 3 }
    simulate([[log:on("E", function(...) assert(count(...)) end, { group = "g" })]], given, function(s)
      local is_written = {}
      for id = 1, 100 do
        is_written[id] = s:eval(s:random(4), "log and log:emit('Other', 0) and log:emit('E', ...)", id)
        s:run(0.1)
      end
      s:calm()
      s:run(40)
      for id in pairs(is_written) do
        assert.equal(1, s:eval("n1", "counts:get(...)", id))
      end
    end)
  end)

  it("refuses the second attempt of a handler that has raised after its commit, and goes on", function()
    simulate([[log:on("E", function(id, entry)
      local ok, err = count(id, entry)
      node:map("codes"):set(id, ok or err.code)
      error(err or "after the commit")
    end, { group = "g" })]], { errors = "ignore" }, function(s)
      s:ready()
      s:eval("n1", "log:emit('E', 1) log:emit('E', 2)")
      s:run(5)
      assert.same({ 1, 1, "exists" }, s:eval("n1", "{ counts:get(1), counts:get(2), (node:map('codes'):get(2)) }"))
    end)
  end)

  it("raises for an entry that no handler of a group is working on", function()
    simulate([[log:on("E", function(_, entry) late = entry end, { group = "g" })]], {}, function(s)
      s:ready()
      s:eval("n1", "log:emit('E', 1)")
      s:run(5)
      for _, message in pairs(s:each("select(2, pcall(count, 1, late or log:read({ from = 'start' })()))")) do
        assert.matches("only while its handler runs", message)
      end
      assert.matches("or the entry that a journal's handler gets", s:eval("n1", "select(2, pcall(count, 1, { sku = 'fig' }))"), 1, true)
    end)
  end)
end)
