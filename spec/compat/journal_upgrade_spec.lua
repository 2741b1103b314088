-- Journals with holders of an older release.
-- Tags: release
local nodes = require("holt.test")
local releases = require("spec.helper.releases")


describe("a journal's holder of the older release", function()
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

  releases.all("handles and passes on entries with keys, and finds them by key after its upgrade", function(OLD, NEW, version)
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
    local back = assert(require("holt").process.run({ OLD, "journal", "stats", "--db", nodes.folder() .. "/old", "--name", "orders" }))
    assert.equal(version < 3, back.stderr:find("written by a newer holt") ~= nil, back.stderr) -- later ones have the same layout
  end)

  releases.all("is the centre of a gateway that only sends, and confirms what the gateway drops", function(OLD)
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

  releases.one("HOLT_0_5", "confirms for a majority, and shares a directory with the stored times of confirmations", function(OLD, NEW)
    local office = nodes.start({ name = "office", program = OLD, flags = { "--data", nodes.folder() .. "/office" }, script = [[
      node = require("holt").node { cluster = { members = 1 } }
      log, refused = assert(node:journal("orders")), 0
      log.events:on("refused", function() refused = refused + 1 end)]] })
    for _, program in ipairs({ OLD, NEW, OLD, NEW }) do
      local shop = nodes.start({ name = "shop", program = program, listen = false, connect = { office },
        flags = { "--data", nodes.folder() .. "/shop" }, script = [[
        node = require("holt").node { cluster = { client = true } }
        log = assert(node:journal("orders", { fetch = false, keep = { confirmed_by = { majority = true }, time = 0.5 } }))]] })
      shop:eval("assert(log:emit('Changed', '1'))")
      shop:wait_for("log:read { filter = 'Changed' }() == nil", 60)
      shop:eval("assert(log:emit('Changed', '2'))")
      shop:stop()
    end
    assert.equal(0, office:eval("return refused"))
  end)

  releases.one("HOLT_0_4", "confirms nothing for a majority, and is asked nothing, until its upgrade", function(OLD, NEW)
    local OPEN = [[
      node = require("holt").node { cluster = %s }
      log, refused = assert(node:journal("orders", { codec = "json" })), 0
      log.events:on("refused", function() refused = refused + 1 end)]]
    local options = { name = "office", program = OLD, script = OPEN:format("{ members = 1 }"),
      flags = { "--data", nodes.folder() .. "/office" } }
    local office = nodes.start(options)
    local shop = nodes.start({ name = "shop", listen = false, connect = { office }, script = OPEN:format("{ client = true }") })
    shop:eval("assert(log:emit('Changed', 1, { holders = 1 }))")
    local message = shop:eval("return select(2, log:emit('Changed', 2, { majority = true, timeout = 0.2 })).message")
    assert.matches("'office' runs an older holt", message, 1, true)
    assert.equal(0, office:eval("return refused"))
    options.program, options.listen = NEW, office:address()
    office:stop()
    nodes.start(options)
    assert.is_string(shop:eval("return assert(log:emit('Changed', 3, { majority = true, timeout = 20 }))", 25))
  end)
end)
