-- Schemas through deploys and rollbacks: by a new opening, by a reload, and in the shell.
-- Tags: schemas sample=3
local nodes = require("holt.test")
local schemas = require("holt.schema")
local sh = require("spec.helper.journal_shell")

local function proto(fields, rest)
  return ('syntax = "proto3"; message Sale { string sku = 1; %s } %s'):format(fields, rest or "")
end

local V1 = proto("")
local V2 = proto("string cashier = 2;", "message Refund { string sku = 1; }")

describe("fields that a schema does not know", function()
  local FIELDS = "repeated Item items = 3; map<string, Item> by = 4; Pay pay = 5;"
  local old = assert(schemas.new(proto(FIELDS, "message Item {} message Other {} enum Pay { CASH = 0; }"))).messages
  local new = assert(schemas.new(proto(FIELDS .. "repeated string tags = 2;",
    "message Item { int32 n = 1; } enum Pay { CASH = 0; CARD = 1; }"))).messages
  local SALE = { sku = "tea", tags = { "a" }, items = { { n = 1 }, { n = 2 } }, by = { x = { n = 3 } }, pay = "CARD" }

  it("are unseen, and encoded again at every depth", function()
    local sale = old.Sale.decode(new.Sale.encode(SALE))
    assert.same({ sku = "tea", items = { {}, {} }, by = { x = {} }, pay = 1 }, sale)
    collectgarbage()
    assert.same(SALE, new.Sale.decode(old.Sale.encode(sale)))
    assert.same(new.Sale.encode(SALE), new.Sale.encode(sale))
  end)

  it("yield to what the script sets, and do not enter another message", function()
    local sale = old.Sale.decode(new.Sale.encode(SALE))
    sale.tags = { "b" }
    assert.same({ "b" }, new.Sale.decode(new.Sale.encode(sale)).tags)
    assert.same("", old.Other.encode(sale.items[1]))
  end)
end)

describe("a journal whose schema goes back", function()
  local SCRIPT = [[
    holt = require "holt"
    node = holt.node {}
    function open(schema)
      if log then log:close() end
      local err
      log, err = node:journal("shop", { schema = schema })
      return log and "open" or err.code
    end
    function payloads(journal)
      local list = {}
      for entry in journal:read {} do list[#list + 1] = entry.payload end
      return list
    end]]
  local a

  local function open(schema)
    return a:eval(("return open(%q)"):format(schema))
  end

  local function check(schema, ...)
    return (select(2, sh.shell("", "check", nodes.write("new.proto", schema), "--data", "a", "--name", "shop", ...)))
  end

  before_each(function()
    a = nodes.start({ name = "a", listen = false, script = SCRIPT, flags = { "--data", nodes.folder() .. "/a" } })
    open(V1)
    a:eval("assert(log:emit('Sale', { sku = 'fig' }))")
    open(V2)
    a:eval("assert(log:emit('Refund', { sku = 'fig' })) assert(log:emit('Sale', { sku = 'tea', cashier = 'ann' }))")
  end)

  it("reads all entries, and copies them without a loss", function()
    assert.same("open", open(V1))
    assert.same({ { sku = "fig" }, { sku = "fig" }, { sku = "tea" } }, a:eval("return payloads(log)"))
    local all = { { sku = "fig", cashier = "" }, { sku = "fig" }, { sku = "tea", cashier = "ann" } }
    assert.same({ all[1], all[3], table.unpack(all) }, a:eval(([[
      local copy = node:journal("copy", { schema = %q })
      for entry in log:read { filter = "Sale" } do assert(copy:emit(entry.name, entry.payload)) end
      for entry in log:read { raw = true } do assert(copy:emit(entry.name, entry.payload, { raw = true })) end
      assert(not copy:emit("Sale", "\255", { raw = true }))
      assert(not copy:emit("Event", "", { raw = true }))
      copy:close()
      return payloads(node:journal("copy", { schema = %q }))]]):format(V1, V2)))
  end)

  it("exports the fields of the newer schema", function()
    open(V1)
    a:stop()
    local said, code = sh.shell("", "export", "--data", "a", "--name", "shop")
    assert.same(0, code)
    assert.matches('"Refund".*"cashier":"ann"', said)
  end)

  it("refuses another meaning for a number of an earlier schema, until that is accepted", function()
    local reused = proto("string note = 2;")
    open(V1)
    a:stop()
    a:restart()
    assert.same("open", open(proto("string note = 3;")))
    assert.same("schema_conflict", open(proto("int32 cashier = 2;")))
    assert.same("schema_conflict", open(proto("", "message Refund { int32 sku = 1; }")))
    assert.same("open", open(V2))
    assert.same("open", open(V1))
    assert.same("schema_conflict", open(reused))
    a:stop()
    assert.same({ 0, 5, 5 }, { check(V1), check(reused), check(proto("int32 till = 2;"), "--accept") })
    assert.same(0, check(reused, "--accept"))
    a:restart()
    assert.same("open", open(reused))
  end)

  it("takes a narrower type as long as all values fit it", function()
    local narrow, wide = proto("int32 n = 3;"), proto("int64 n = 3;")
    open(narrow)
    open(wide)
    a:eval("assert(log:emit('Sale', { n = 7 }))")
    assert.same("open", open(narrow))
    assert.same("open", open(narrow))
    assert.same("open", open(wide))
    a:eval("assert(log:emit('Sale', { n = 1 << 40 }))")
    assert.same("schema_conflict", open(narrow))
  end)

  it("does not take a narrower type while it cannot read its entries", function()
    local narrow = proto("int32 n = 3;")
    open(narrow)
    open(proto("int64 n = 3;"))
    a:eval([[assert(log:emit("Sale", { n = 1 << 40 }))
      local core = require("holt.core")
      local read = core.journal_read
      function core.journal_read(_, position)
        core.journal_read = read
        return {}, position, require("holt.errors").new("io", "the disk fails")
      end]])
    assert.same("io", open(narrow))
    assert.same("schema_conflict", open(narrow))
  end)

  it("refuses a narrower type for a value that arrived before the wider schema", function()
    local narrow, wide = proto("int32 n = 3;"), proto("int64 n = 3;")
    open(narrow)
    local b = nodes.start({ name = "b", script = SCRIPT })
    a:eval(("node:connect(%q)"):format(b:address()))
    b:eval(("open(%q) assert(log:emit('Sale', { n = 1 << 40 }))"):format(wide))
    a:wait_for("not pcall(payloads, log)")
    assert.same("open", open(wide))
    assert.same("schema_conflict", open(narrow))
  end)

  it("keeps a cursor before a message that only the newer code handles", function()
    a:eval("log:read { cursor = 'both', filter = { 'Sale', 'Refund' } }:close()")
    open(V1)
    for _, given in ipairs({ "{ cursor = 'all' }", "{ cursor = 'both', filter = 'Sale' }" }) do
      assert.same({ "fig", "timeout" }, a:eval(([[
        local reader <close> = log:read %s
        return { reader().payload.sku, select(2, reader:next { timeout = 0.01 }).code }]]):format(given)))
    end
    open(V2)
    assert.same({ "Refund", "Refund" }, a:eval("return { log:read { cursor = 'all' }().name, log:read { cursor = 'both' }().name }"))
  end)

  it("says that a cursor has passed messages which it asks for only now", function()
    a:eval("for _ in log:read { cursor = 'c', filter = 'Sale' } do end log:read { cursor = 'c', filter = { 'Sale', 'Refund' } }")
    a:wait_output("cursor 'c' has passed any entries 'Refund'")
  end)
end)

describe("a message that reaches a holder before its schema does", function()
  local SCRIPT = [[
    node = require("holt").node { cluster = arg[2] and { members = 1 } }
    log = assert(node:journal("shop", { schema = arg[1] }))
    got = {}
    for _, name in ipairs(arg[2] and { "Sale", "Refund" } or {}) do
      log:on(name, function() got["cursor " .. name] = true end, { cursor = name })
      log:on(name, function() got["group " .. name] = true end, { group = "g" })
    end
    function loop()
      for entry in log:read { cursor = "loop" } do got["loop " .. entry.name] = true end
    end]]

  it("is handled by the cursors, groups and loops of the next script #slow", function()
    local office = nodes.start({ name = "office", script = SCRIPT, args = { nodes.write("office.proto", V1), "handles" },
      flags = { "--data", nodes.folder() .. "/office" } })
    local shop = nodes.start({ name = "shop", script = SCRIPT, args = { nodes.write("shop.proto", V2) }, connect = { office } })
    shop:wait_for("loop ~= nil")
    shop:eval("assert(log:emit('Refund', {})) assert(log:emit('Sale', {}))")
    office:wait_for("loop and got['cursor Sale'] and got['group Sale']")
    assert.equal("schema", office:eval("select(2, pcall(loop)).code"))
    office:stop()
    nodes.write("office.proto", V2)
    office:restart()
    office:wait_for("loop and got['cursor Refund'] and got['group Refund']")
    assert.is_true(office:eval("loop() return got['loop Refund']"))
  end)
end)

describe("a reload #slow", function()
  local SCRIPT = [[
    holt = require "holt"
    local path = %q
    node = holt.node { schema = path, subjects = { sold = "protobuf" }, cluster = { members = 1 } }
    log = assert(node:journal("shop", { schema = path, %s }))
    map = node:map("last", { value_codec = holt.schema(path).messages.Sale })
    function takes(sale)
      local has_emitted, is_sent = pcall(node.emit, node, "sold", "Sale", sale)
      local has_set, is_stored = pcall(map.set, map, "k", sale)
      return { log:emit("Sale", sale) ~= nil, has_emitted and is_sent ~= nil, has_set and is_stored ~= nil }
    end
    %s]]
  local KEEP, ALL, NONE = "keep = { entries = 1000 }", { true, true, true }, { false, false, false }
  local a

  local function version(schema, given, rest)
    nodes.write("sale.proto", schema)
    local root = nodes.write("root.proto", 'syntax = "proto3"; import "sale.proto"; message Root { Sale sale = 1; }')
    return SCRIPT:format(root, given or KEEP, rest or "")
  end

  local function reload(...)
    nodes.write("a.lua", version(...))
    local program = nodes.holt("reload", "--control", a.control)
    return program:wait() == 0, program:output()
  end

  before_each(function()
    a = nodes.start({ name = "a", script = version(V1) })
    a:wait_for("takes ~= nil")
    assert.same(ALL, a:eval("return takes { sku = 'fig' }"))
  end)

  it("reads imports again for journals, events and objects, in both directions", function()
    assert(reload(V2, KEEP, "assert(log:on('Refund', print)) assert(log:emit('Refund', {}))"))
    assert.same(ALL, a:eval("return takes { cashier = 'ann' }"))
    assert(reload(V1))
    a:wait_for("not log:emit('Refund', {})")
    assert.same(NONE, a:eval("return takes { cashier = 'ann' }"))
    assert.matches("Sale.cashier has had number 2", select(2, reload(proto("int32 till = 2;"))))
  end)

  it("advises no restart for a codec in the place of the schema", function()
    nodes.write("a.lua", (version(V1):gsub('"shop", { schema = path', '"shop", { codec = "json"')))
    local program = nodes.holt("reload", "--control", a.control)
    assert.not_equal(0, program:wait())
    assert.matches("a restart would fail too, because this journal has a schema.*another name", program:output())
  end)

  it("that is refused leaves the schema in use, and stores nothing", function()
    assert.is_false((reload(V2, KEEP, "error('no')")))
    assert.is_false((reload("message {")))
    assert.same(NONE, a:eval("return takes { cashier = 'ann' }"))
    assert(reload(proto("int32 till = 2;")))
  end)

  it("that is refused after it wrote an entry leaves the meaning of that entry", function()
    assert.is_false((reload(V2, KEEP, "assert(log:emit('Sale', { cashier = 'ann' })) error('no')")))
    assert.matches("Sale.cashier has had number 2", select(2, reload(proto("int32 till = 2;"))))
  end)

  it("lets a handler of the former script finish with its schema", function()
    assert(reload(V2, KEEP, [[log:on("Sale", function()
      has_begun = true
      while not may_end do holt.sleep(0.01) end
      hash = log:emit("Refund", {})
    end)]]))
    a:eval("log:emit('Sale', {})")
    a:wait_for("has_begun")
    assert(reload(V1))
    a:eval("may_end = true")
    a:wait_for("hash")
  end)
end)

describe("a schema whose lines end with CR", function()
  it("has the messages after a comment", function()
    assert.same({ "A", "B" }, assert(schemas.new('syntax = "proto3";\rmessage A {} // first\rmessage B {}\r')):names())
  end)
end)

describe("the verbs of holt journal", function()
  it("find imports from the root of a tree, and with --folder", function()
    assert(os.execute("mkdir -p " .. sh.quoted({ sh.path("tree/shop/v1"), sh.path("tree/common"), sh.path("vendor") })))
    nodes.write("tree/common/money.proto", 'syntax = "proto3"; message Money { int64 cents = 1; }')
    nodes.write("vendor/tax.proto", 'syntax = "proto3"; message Tax { int32 rate = 1; }')
    local path = "tree/shop/v1/sale.proto"
    nodes.write(path, proto("Money sum = 2; Tax tax = 3;", 'import "common/money.proto"; import "tax.proto";'))
    nodes.write("in.ndjson", '{"name":"Sale","payload":{"sum":{"cents":5}}}\n')
    for _, verb in ipairs({ "", "import in.ndjson --schema", "check", "tail", "export --schema", "log --schema", "verify --schema" }) do
      local said, code = sh.shell(("%s %s --data db --folder vendor </dev/null"):format(verb, path))
      assert.same(0, code, said)
    end
  end)
end)
