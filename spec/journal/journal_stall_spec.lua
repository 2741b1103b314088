-- A cursor and a group at an entry that only a newer schema reads, for a long time.
local test = require("holt.test")

local OPTIONS = { script = "spec/journal/billing.lua", args = { "none" }, nodes = 2, seeds = 1, options = { cluster = { members = 2 } } }

local OPEN = [[
  if sales then sales:close() end
  sales = assert(node:journal("sales", { schema = ('syntax = "proto3"; message Sale { %s n = 1; }'):format(...) }))]]
local GATHER = [[
  got = {}
  sales.events:on("error", function() end)
  sales:on("Sale", function(sale) got[#got + 1] = sale.n end, ...)]]
local WIDE = 1 << 40

-- n1 has gone back to the narrow type, while n2 writes a wide value.
local function stall(s, given)
  s:ready()
  s:eval("n1", OPEN, "int32")
  s:eval("n1", "assert(sales:emit('Sale', { n = 1 }))")
  s:eval("n1", OPEN, "int64")
  s:eval("n1", OPEN, "int32")
  s:eval("n1", GATHER, given)
  s:eval("n2", OPEN, "int64")
  s:eval("n2", "assert(sales:emit('Sale', { n = ... })) assert(sales:emit('Sale', { n = 3 }))", WIDE)
  s:run(120)
  assert.same({ 1 }, s:eval("n1", "got"))
  assert.same("schema", s:eval("n1", "sales:stats().stalls[1].code"))
  assert.same(1, select(2, s:output("n1"):gsub("waits at position", "")))
end

describe("at an entry that cannot be read yet", function()
  for _, kind in ipairs({ "cursor", "group" }) do
    test.sim("a " .. kind .. " waits until the entry is given up", OPTIONS, function(s)
      stall(s, { [kind] = "totals" })
      assert(s:eval("n1", "sales:skip(sales:stats().stalls[1].position)"))
      s:run(1)
      assert.same({ 1, 3 }, s:eval("n1", "got"))
      assert.is_nil(s:eval("n1", "sales:stats().stalls"))
    end)
  end

  test.sim("a group goes on at a member that can read it", OPTIONS, function(s)
    stall(s, { group = "totals" })
    s:eval("n2", GATHER, { group = "totals" })
    s:run(15)
    assert.same({ WIDE, 3 }, s:eval("n2", "got"))
    assert.is_nil(s:eval("n1", "sales:stats().stalls"))
  end)
end)
