-- A cursor and a group at an entry that only a newer schema reads, for a long time.
-- Tags: schemas
local schemas = require("holt.schema")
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
      local shown = s:eval("n1", [[
        local journal = require("holt.monitor.journals").of(node)[1]
        for _, record in ipairs(require("holt.script.records").list(node)) do
          if record.stall then return { journal.stall_count, journal.stall_backlog, record.backlog } end
        end]])
      assert.same({ 1, 2, 2 }, shown)
      assert.same({ true, 1 }, s:eval("n1", "{ sales:skip(sales:stats().stalls[1].position) }"))
      s:run(1)
      assert.same({ 1, 3 }, s:eval("n1", "got"))
      assert.is_nil(s:eval("n1", "sales:stats().stalls"))
    end)
  end

  test.sim("each member of a group shows the wait, also between its turns #slow", OPTIONS, function(s)
    stall(s, { group = "totals" })
    s:eval("n2", "lock = assert(node:lock('holt.group.sales/totals/Sale', { wait = 60 }))")
    for _ = 1, 70 do
      s:run(1)
      assert.same("schema", s:eval("n1", "sales:stats().stalls[1].code"))
    end
  end)

  test.sim("a group goes on at a member that can read it #slow", OPTIONS, function(s)
    stall(s, { group = "totals" })
    s:eval("n2", GATHER, { group = "totals" })
    s:run(15)
    assert.same({ WIDE, 3 }, s:eval("n2", "got"))
    assert.is_nil(s:eval("n1", "sales:stats().stalls"))
  end)
end)

describe("a value of a type that the reader has never had", function()
  for _, kind in ipairs({ "cursor", "group" }) do
    test.sim("holds a " .. kind .. " until the deploy", OPTIONS, function(s)
      s:ready()
      s:eval("n1", OPEN, "int32")
      s:eval("n1", GATHER, { [kind] = "totals" })
      s:eval("n2", OPEN, "int64")
      s:eval("n2", "for _, n in ipairs { 1, ..., 3 } do assert(sales:emit('Sale', { n = n })) end", WIDE)
      s:run(30)
      assert.same({ 1 }, s:eval("n1", "got"))
      assert.matches("Sale.n: the bytes hold " .. WIDE, s:eval("n1", "sales:stats().stalls[1].message"))
      assert.same("schema", s:eval("n1", "local read = sales:read { filter = 'Sale' } read() return select(2, pcall(read)).code"))
      s:eval("n1", OPEN, "int64")
      s:eval("n1", GATHER, { [kind] = "totals" })
      s:run(30)
      assert.same({ WIDE, 3 }, s:eval("n1", "got"))
    end)
  end

  it("is an error wherever it stands in a message", function()
    local shapes = {
      ["optional %s n = 1;"] = function(n) return { n = n } end,
      ["repeated %s n = 1;"] = function(n) return { n = { n, n } } end, -- It is packed in proto3.
      ["map<string, %s> n = 1;"] = function(n) return { n = { key = n } } end,
      ["message I { optional %s n = 1; } repeated I n = 1;"] = function(n) return { n = { { n = n } } } end,
    }
    local changes = { -- The reader's type, the writer's, a value that does not fit, and one that does.
      { "int32", "int64", 1 << 31, -(1 << 31) }, { "uint32", "uint64", 1 << 32, (1 << 32) - 1 }, { "uint32", "int64", -1, 1 },
      { "sint32", "sint64", -(1 << 31) - 1, -(1 << 31) }, { "string", "bytes", "\255", "é" }, { "string", "double", 0.1 },
    }
    for syntax = 2, 3 do
      for shape, wrap in pairs(shapes) do
        local text = ('syntax = "proto%d"; message M { %s }'):format(syntax, shape)
        for _, change in ipairs(changes) do
          local reader, writer = schemas.new(text:format(change[1])):message("M"), schemas.new(text:format(change[2])):message("M")
          local bytes = assert(writer.encode(wrap(change[3])))
          local value, err = reader.decode(bytes)
          if syntax == 2 and change[2] == "bytes" then
            assert.same(wrap(change[3]), value)
          else
            assert.same({ "schema", true }, { err.code, err.is_misfit })
          end
          assert.is_nil(select(2, reader.decode(bytes .. "\128")).is_misfit) -- No schema reads malformed bytes.
          if change[4] then
            assert.same(wrap(change[4]), reader.decode(writer.encode(wrap(change[4]))))
          end
        end
      end
    end
  end)
end)
