-- The option `id` of an emit, on simulated nodes. Several specs repeat what users of JetStream's Nats-Msg-Id have reported.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node {}
  log = assert(node:journal("scans", load("return " .. arg[1])()))
  function stored()
    local list = {}
    for entry in log:read { filter = "Scan" } do list[#list + 1] = entry.payload end
    return list
  end
  function emit(n, options)
    local hash, second = log:emit("Scan", n, options)
    if hash then return { hash = hash, is_repeat = second } end
    return { code = second.code, hash = second.hash, may_have_run = second.may_have_run }
  end
]]

local function scenario(name, given, f)
  it(name, function()
    local options = { script = test.write("node.lua", SCRIPT), args = { given.journal or "{ codec = 'json' }" }, seeds = 1, data = true,
      nodes = given.nodes or 1, clients = given.clients, options = { cluster = { members = given.nodes or 1 } } }
    test.sim(name, options, function(s)
      s:ready()
      s:run(5)
      f(s, function(node, n, emit_options) return s:eval(node, "return emit(...)", n, emit_options) end)
    end)
  end)
end

describe("an emit with an id", function()
  scenario("is stored once, also by several tasks at once and after a crash", {}, function(s, emit)
    local results = s:eval("n1", [[
      local tasks, results = {}, {}
      for n = 1, 3 do tasks[n] = holt.go(function() results[n] = emit(n, { id = "a" }) end) end
      for _, task in ipairs(tasks) do task:join() end
      return results]])
    local again = { hash = results[1].hash, is_repeat = true }
    assert.same({ { hash = again.hash }, again, again }, results)
    s:crash("n1")
    s:restart("n1")
    s:ready()
    assert.same(again, emit("n1", 4, { id = "a", key = "a" }))
    assert.same({ 1 }, s:eval("n1", "stored()"))
    assert.equal("a", s:eval("n1", "return log:get(...).key", again.hash))
  end)

  scenario("counts for one message name, and refuses another key", {}, function(s, emit)
    s:eval("n1", "assert(log:emit('Other', 0, { id = 'a' }))")
    assert.is_nil(emit("n1", 1, { id = "a" }).is_repeat)
    assert.matches("only one of them", s:eval("n1", "select(2, pcall(emit, 2, { id = 'b', key = 'c' }))"))
    assert.matches("1 to 255 bytes", s:eval("n1", "select(2, pcall(emit, 3, { id = '' }))"))
    assert.same({ 1 }, s:eval("n1", "stored()"))
  end)

  scenario("keeps the order of its calls", {}, function(s)
    s:eval("n1", "for n = 1, 4 do holt.go(emit, n, { id = 'id' .. n }) end")
    s:run(1)
    assert.same({ 1, 2, 3, 4 }, s:eval("n1", "stored()"))
  end)

  scenario("does not use up the id if nothing was written", {}, function(s, emit)
    assert.equal("too_large", s:eval("n1", "emit(('x'):rep(2 << 20), { id = 'a' }).code"))
    assert.is_false(s:eval("n1", "(pcall(table.sort, { 1, 2 }, function() emit(0, { id = 'a' }) end))"))
    s:limit_disk("n1", 1)
    assert.equal("disk_full", s:eval("n1", "emit(('x'):rep(500000), { id = 'a' }).code"))
    s:limit_disk("n1", nil)
    s:run(5)
    assert.is_nil(emit("n1", 1, { id = "a" }).is_repeat)
    assert.same({ 1 }, s:eval("n1", "stored()"))
  end)

  scenario("is stored again after retention", { journal = "{ codec = 'json', keep = { time = 10 } }" }, function(s, emit)
    emit("n1", 1, { id = "a" })
    s:run(60)
    assert.is_nil(emit("n1", 2, { id = "a" }).is_repeat)
    assert.same({ 2 }, s:eval("n1", "stored()"))
  end)

  for ending, code in pairs({
    ["has timed out"] = "assert(emit(1, { id = 'a', timeout = 1 }).may_have_run)",
    ["was canceled"] = "holt.timeout(1, emit, 1, { id = 'a' })",
  }) do
    scenario("waits for an earlier emit that " .. ending .. " and is still being written", { clients = 1 }, function(s, emit)
      s:hang_disk("c1")
      s:eval("c1", code)
      assert.same({ code = "timeout", may_have_run = true }, emit("c1", 2, { id = "a", timeout = 1 }))
      s:reload("c1")
      s:eval("c1", "holt.go(function() result = emit(3, { id = 'a' }) end)")
      s:heal_disk("c1")
      s:run(5)
      assert.is_true(s:eval("c1", "result.is_repeat"))
      assert.same({ 1 }, s:eval("c1", "stored()"))
    end)
  end

  for kind, given in pairs({
    ["a member"] = { nodes = 3, writer = "n1" },
    ["a client that only sends"] = { clients = 1, writer = "c1", journal = "{ codec = 'json', fetch = node.name == 'n1' }" },
  }) do
    scenario("waits for the holders of an entry of an earlier start, at " .. kind, given, function(s, emit)
      local writer = given.writer
      local wanted = { id = "a", holders = 1, majority = true, timeout = 20 }
      s:cut(writer)
      local hash = emit(writer, 1, { id = "a" }).hash
      s:restart(writer)
      s:run(5)
      for _, alone in ipairs({ { id = "a", holders = 1 }, { id = "a", majority = true } }) do
        assert.same({ code = "timeout", hash = hash, may_have_run = true }, emit(writer, 2, alone))
      end
      s:eval(writer, "local wanted = ... holt.go(function() result = emit(3, wanted) end)", wanted)
      s:heal()
      s:run(25)
      assert.same({ hash = hash, is_repeat = true }, s:eval(writer, "result"))
      assert.same({ 1 }, s:eval(writer == "n1" and "n2" or "n1", "stored()"))
    end)
  end

  scenario("finds the entry of another node, and waits for its holders", { nodes = 3, clients = 1 }, function(s, emit)
    local hash = emit("n1", 1, { id = "a", holders = 2, majority = true }).hash
    s:run(1)
    assert.same({ hash = hash, is_repeat = true }, emit("n2", 2, { id = "a", holders = 2, majority = true }))
    assert.same({ hash = hash, is_repeat = true }, emit("c1", 3, { id = "a", majority = true }))
    assert.same({ code = "timeout", hash = hash, may_have_run = true }, emit("n2", 4, { id = "a", holders = 9 }))
    assert.same({ 1 }, s:eval("n3", "stored()"))
  end)
end)
