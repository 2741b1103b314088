-- Journals with replicas of the previous release.
-- Tags: release
local nodes = require("holt.test")
local releases = require("spec.helper.releases")

describe("a journal's replica of the previous release", function()
  local SCRIPT = [[
    node = require("holt").node {}
    log, handled = assert(node:journal("orders", { codec = "json" })), 0
    log:on("Changed", function() handled = handled + 1 end)
    function numbers(key)
      local list = {}
      for entry in log:read { key = key } do list[#list + 1] = entry.payload end
      return list
    end]]

  local function start(program, name, connect)
    local flags = { "--data", nodes.folder() .. "/" .. name }
    return nodes.start({ name = name, program = program, script = SCRIPT, connect = connect, flags = flags })
  end

  releases.previous("handles and passes on entries with keys, and finds them by key after its upgrade", function(OLD, NEW)
    local a = start(NEW, "a")
    local old = start(OLD, "old", { a })
    local c = start(NEW, "c", { old })
    a:eval("for n = 1, 30 do assert(log:emit('Changed', n, { key = 'order-' .. n % 10 })) end")
    old:wait_for("handled == 30")
    assert.is_true(old:eval("return log:verify()"))
    c:wait_for("handled == 30")
    assert.same({ 7, 17, 27 }, c:eval("return numbers('order-7')"))
    old:stop()
    local upgraded = start(NEW, "old")
    assert.same({ 7, 17, 27 }, upgraded:eval("return numbers('order-7')"))
    upgraded:stop()
    local back = assert(require("holt").process.run({ OLD, "journal", "stats", "--data", nodes.folder() .. "/old", "--name", "orders" }))
    assert.is_true(back.ok, back.stderr)
  end)

  releases.previous("holds entries with ids and dead letters, and its keys are ids after its upgrade", function(OLD, NEW)
    local LETTERS = "rejected = assert(node:journal('rejected', { codec = 'json' }))"
    local old = start(OLD, "old")
    local new = start(NEW, "new", { old })
    old:eval(LETTERS)
    new:eval(LETTERS)
    nodes.expect_error("poison")
    new:eval("log:on('Changed', function(n) assert(n ~= 2, 'poison') end, { dead = rejected })")
    local first = old:eval("return assert(log:emit('Changed', 1, { key = 'a', holders = 1, timeout = 20 }))")
    assert.same({ first, true }, new:eval("return { log:emit('Changed', 0, { id = 'a', holders = 1, timeout = 20 }) }"))
    local second = new:eval("return assert(log:emit('Changed', 2, { id = 'b', holders = 1, timeout = 20 }))")
    assert.equal(second, old:eval("return rejected:read({ from = 'start', follow = true, filter = 'Letter' }):next().payload.hash"))
    old:stop()
    local upgraded = start(NEW, "old")
    assert.same({ second, true }, upgraded:eval("return { log:emit('Changed', 0, { id = 'b' }) }"))
    upgraded:eval("assert(log:emit('Changed', 3, { id = 'c' }))")
    upgraded:stop()
    assert.same({ { 1 }, { 2 }, { 3 } }, start(OLD, "old"):eval("assert(log:verify()) return { numbers('a'), numbers('b'), numbers('c') }"))
  end)

  releases.previous("counts as before if it is in memory, and takes a replica in memory as before", function(OLD, NEW)
    for name, programs in pairs({ old = { OLD, NEW }, new = { NEW, OLD } }) do
      local memory = nodes.start({ name = name .. "-memory", program = programs[1], script = SCRIPT })
      local author = start(programs[2], name .. "-author", { memory })
      author:eval("assert(log:emit('Changed', 1, { holders = 1 }))")
      assert.equal(0, author:eval("return log:stats().refused"))
    end
  end)

  releases.previous("counts as the member on disk of a client, for holders and for a majority", function(OLD, NEW)
    local member = SCRIPT:gsub("node {}", "node { cluster = { members = 1 } }")
    local hub = nodes.start({ name = "hub", program = OLD, script = member, flags = { "--data", nodes.folder() .. "/hub" } })
    nodes.executable = NEW
    local options = { data = nodes.folder() .. "/depot" }
    local depot = nodes.run(nodes.write("depot.lua", SCRIPT), { name = "depot", client = true, connect = hub, options = options })
    depot:eval("assert(log:emit('Changed', 1, { holders = 1, majority = true, timeout = 20 }))")
  end)

  releases.previous("is named as the reason why it cannot skip or release", function(OLD, NEW)
    local old = start(OLD, "old")
    for _, words in ipairs({ { "skip", "orders", "1" }, { "release", "orders" } }) do
      local result = assert(require("holt").process.run({ NEW, "journal", words[1], "--control", old.control, table.unpack(words, 2) }))
      assert.is_false(result.ok)
      assert.matches("this node runs an older release of holt", result.stderr, 1, true)
    end
  end)

  releases.previous("is backed up without a flag, and restores that file", function(OLD, NEW)
    local run = require("holt").process.run
    local old, file, folder = start(OLD, "old"), nodes.folder() .. "/backup", nodes.folder() .. "/again"
    old:eval("assert(log:emit('Changed', 7, { key = 'order-7' }))")
    for _, command in ipairs({ { NEW, "backup", file, "--control", old.control }, { OLD, "restore", file, "--data", folder } }) do
      local result = assert(run(command))
      assert.is_true(result.ok, result.stderr)
    end
    assert.same({ 7 }, start(OLD, "again"):eval("return numbers('order-7')"))
  end)

  releases.previous("is backed up without a flag if it is a member in memory", function(OLD, NEW)
    local member = SCRIPT:gsub("node {}", "node { cluster = { members = 1 } }")
    local old = nodes.start({ name = "old", program = OLD, script = member })
    old:eval("assert(node:ready(20))")
    local result = assert(require("holt").process.run({ NEW, "backup", nodes.folder() .. "/backup", "--control", old.control }))
    assert.is_true(result.ok, result.stderr)
    assert.matches("which are in memory", result.stderr)
  end)

  releases.previous("is the centre of a gateway that only sends, and confirms what the gateway drops", function(OLD)
    local WATCH = "refused = 0 log.events:on('refused', function() refused = refused + 1 end)"
    local centre = start(OLD, "centre")
    centre:eval(WATCH)
    centre:eval("assert(log:emit('Changed', 0))")
    local gateway = nodes.start({ name = "gateway", connect = { centre }, script = [[
      node = require("holt").node {}
      log = assert(node:journal("orders", { codec = "json", fetch = false, keep = { confirmed_by = "centre" } }))
    ]] .. WATCH })
    gateway:eval("for n = 1, 100 do assert(log:emit('Changed', n, { holders = 1 })) end")
    gateway:wait_for("log:stats().entries < 64")
    centre:wait_for("handled == 101")
    assert.same({ 1, 0 }, gateway:eval("return { #log:heads(), refused }"))
    assert.equal(0, centre:eval("return refused"))
  end)
end)
