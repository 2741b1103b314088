-- Journals on a disk that hangs. spec/cluster/sick_process_spec.lua has the same with a real thread.
-- Tags: sample=2
local test = require("holt.test")

local function scenario(name, kind, f)
  local options = { script = "spec/journal/troubled.lua", args = { kind }, nodes = 1, clients = 2, seeds = 2,
    options = { cluster = { members = 1 } } }
  test.sim(name, options, function(s)
    s:ready()
    s:run(10)
    f(s)
  end)
end

local EMIT = [[
  local _, err = sales:emit("Sale", 1, { holders = 9, timeout = 1 })
  return { code = err.code, hash = err.hash, pending_hash = err.pending_hash, may_have_run = err.may_have_run }
]]
local PROBLEM = "sales:stats().problem_code"

scenario("an emit that times out has err.hash only for a durable entry", "cursor", function(s)
  local durable = s:eval("c1", EMIT)
  s:run(10)
  s:hang_disk("c1")
  local sealed, unsealed = s:eval("c1", EMIT), s:eval("c1", EMIT)
  assert.same({ code = "timeout", may_have_run = true, pending_hash = sealed.pending_hash }, sealed)
  assert.same({ code = "timeout", may_have_run = true }, unsealed)
  s:heal_disk("c1")
  s:run(1)
  for _, hash in ipairs({ assert(durable.hash), (assert(sealed.pending_hash)) }) do
    assert.equal(1, s:eval("c1", "return sales:get(...).payload", hash))
  end
end)

for work, begin in pairs({
  ["an own entry"] = function(s)
    s:hang_disk("c1")
    s:eval("c1", EMIT)
  end,
  ["an entry of another holder"] = function(s)
    s:hang_disk("c1")
    s:eval("n1", EMIT)
  end,
  ["a cursor"] = function(s)
    s:eval("c1", "sales:emit('Sale', 1)")
    s:hang_disk("c1")
  end,
}) do
  scenario("a client reports a disk that hangs under " .. work .. ", once, and recovers", "cursor", function(s)
    begin(s)
    s:run(20)
    assert.equal("stalled", s:eval("c1", PROBLEM))
    assert.equal(1, select(2, s:output("c1"):gsub("is stalled", "")))
    s:heal_disk("c1")
    s:run(10)
    assert.is_nil(s:eval("c1", PROBLEM))
    assert.same({ 1 }, s:eval("c1", "require('holt').stash.got"))
  end)
end

scenario("the status of a holder whose disk hangs does not say that it is in step", "cursor", function(s)
  local line = "local journals = require('holt.monitor.journals') return journals.line(journals.of(node)[1])"
  s:hang_disk("c1")
  s:eval("n1", EMIT)
  s:run(20)
  assert.matches("entries, may be behind its %d linked holders; NOT WRITABLE", s:eval("c1", line))
  s:heal_disk("c1")
  s:run(10)
  assert.matches("(%d) of %1 linked holders in step", s:eval("c1", line))
end)

scenario("a slow disk that is always busy is no problem", "cursor", function(s)
  s:slow_disk("c1", 2)
  for _ = 1, 20 do
    s:eval("c1", EMIT)
    assert.is_nil(s:eval("c1", PROBLEM))
  end
end)

scenario("a group leaves a client whose disk hangs", "group", function(s)
  local join = "got = {} sales:on('Refund', function(n) got[#got + 1] = n end, { group = 'refunds' })"
  s:eval("c1", join)
  s:eval("n1", "sales:emit('Refund', 1)")
  s:wait_until("the first refund", function() return s:eval("c1", "#got == 1") end, 30)
  s:hang_disk("c1")
  s:eval("c2", join)
  s:eval("n1", "sales:emit('Refund', 2)")
  s:run(15)
  assert.same({ 2 }, s:eval("c2", "got"))
end)

scenario("a disk that hangs under a compaction is reported, and an opening gives up", "cursor", function(s)
  s:hang_disk("c1")
  assert.equal("timeout", s:eval("c1", "select(2, sales:compact { timeout = 10 }).code"))
  assert.is_nil(s:eval("c1", PROBLEM))
  s:run(12)
  assert.equal("stalled", s:eval("c1", PROBLEM))
  assert.equal("timeout", s:eval("c1", "select(2, node:journal('other', { timeout = 1 })).code"))
  s:heal_disk("c1")
  s:run(10)
  assert.is_nil(s:eval("c1", PROBLEM))
  assert.equal(1, s:eval("c1", "#node:status().journals"))
end)

scenario("a close that has timed out spares the journal's next opening", "cursor", function(s)
  s:hang_disk("c1")
  s:eval("c1", "require('holt').go(sales.emit, sales, 'Sale', 1, { timeout = 60 })")
  s:run(1)
  assert.equal("timeout", s:eval("c1", "select(2, sales:close { timeout = 1 }).code"))
  s:eval("c1", "sales = assert(node:journal('sales', { codec = 'json' }))")
  s:heal_disk("c1")
  s:run(5)
  s:eval("c1", "assert(sales:emit('Sale', 2))")
  s:run(5)
  assert.same({ 1, 2 }, s:eval("n1", "require('holt').stash.got"))
end)

local OPEN = "local _, err = node:journal(..., { timeout = 1 }) return err and err.code"

scenario("openings give up on a disk whose hang is not reported yet, and work afterwards", "cursor", function(s)
  s:hang_disk("c1")
  assert.equal("timeout", s:eval("c1", OPEN, "one"))
  assert.equal("timeout", s:eval("c1", OPEN, "two"))
  s:run(10)
  assert.equal("stalled", s:eval("c1", PROBLEM))
  s:heal_disk("c1")
  s:run(10)
  for _, name in ipairs({ "one", "two" }) do
    assert.is_nil(s:eval("c1", OPEN, name))
    s:eval("c1", "assert(node:journal(...):emit('Sale', 'fig', { key = 'k' }))", name)
    assert.equal("fig", s:eval("c1", "return node:journal(...):read { key = 'k' }:next().payload", name))
  end
end)

scenario("a late creation spares the journal that another opening has made", "cursor", function(s)
  s:hang_disk("c1")
  assert.equal("timeout", s:eval("c1", OPEN, "one"))
  s:eval("c1", "one = assert(node:journal('one'))")
  s:heal_disk("c1")
  local hash = s:eval("c1", "one:emit('Sale', 'fig')")
  s:restart("c1")
  s:run(10)
  assert.equal("fig", s:eval("c1", "return node:journal('one'):get(...).payload", hash))
end)
