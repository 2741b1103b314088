-- The names of authors as certificates prove them, and the rights `fetch` and `append`.
-- Tags: sample=5
local files = require("spec.helper.files")
local holt = require("holt")
local outside = require("spec.helper.keys")
local releases = require("spec.helper.releases")
local test = require("holt.test")

-- Its argument is the options of the journal, as Lua.
local SCRIPT = [[
  core = require "holt.core"
  node = require("holt").node { backoff_max = 1 }
  local options = require("holt").stash.options or load("return " .. arg[1])()
  options.codec, options.redial = "json", false
  log = assert(node:journal("sales", options))
  refused = {}
  log.events:on("truncated", function() is_truncated = true end)
  log.events:on("refused", function(sender, err) refused[#refused + 1] = sender .. " " .. err.code end)
  function write(from, to)
    for n = from, to or from do assert(log:emit("Sale", n)) end
  end
  function seen()
    local list = {}
    for entry in log:read { from = "start", filter = "Sale" } do
      list[entry.payload] = entry.node .. (entry.proven and " proven" or " unproven")
    end
    return list
  end
]]

local folder
local count = 0

local function run(...)
  local program = test.holt(...)
  assert.equal(0, program:wait(), program:output("stderr"))
  return program:output("stdout")
end

local function keys(verb, ...)
  run("keys", verb, "--dir=" .. folder, ...)
end

local function issue(...)
  outside.provide(folder, ...)
end

local function start(name, given)
  given = given or {}
  local flags = { "--data", ("%s/%s.data"):format(folder, given.data or name) }
  if given.keys ~= false then
    flags[3], flags[4] = "--keys", given.keys or ("%s/%s.keys"):format(folder, name)
  end
  count = count + 1
  local node = test.start({ name = name, control = "c" .. count, script = SCRIPT, flags = flags, args = { given.options or "{}" },
    connect = { given.to } })
  node:wait_for("seen ~= nil")
  return node
end

local function write_offline(name, n, given)
  local node = start(name, given)
  node:eval(("write(%d)"):format(n))
  node:stop()
end

-- Wait for sale `n`, and say who wrote it.
local function author(node, n)
  node:wait_for(("seen()[%d] ~= nil"):format(n))
  return node:eval(("seen()[%d]"):format(n))
end

local function assert_refused(node, n, sender)
  node:wait_for("#refused > 0")
  assert.same({ sender .. " denied", true }, node:eval(("{ refused[1], seen()[%d] == nil }"):format(n)))
end

describe("a journal with keys", function()
  before_each(function()
    count = count + 1
    folder = test.folder() .. "/keys" .. count
    outside.provide(folder)
  end)
  after_each(test.stop_all)

  it("follows the names in authors through reloads", function()
    issue("centre", "till")
    local centre = start("centre", { options = "{ authors = { 'other' } }" })
    local till = start("till", { to = centre })
    local function allow(name)
      centre:eval(("require('holt').stash.options = { authors = { %q } }"):format(name))
      centre:eval("assert(require('holt.script.reload').run())")
    end
    till:eval("write(1)")
    centre:wait_for("#refused > 0")
    allow("till")
    assert.equal("till proven", author(centre, 1))
    allow("other")
    till:eval("write(2)")
    centre:wait_for("#refused > 0 or seen()[2] ~= nil")
    assert.same({ "till proven" }, centre:eval("seen()"))
  end)

  it("proves an offline entry to a third holder, which shows that without keys too", function()
    issue("shop", "office", "third")
    write_offline("shop", 1, { keys = false })
    write_offline("shop", 2)
    keys("renew", "shop")
    local office = start("office")
    start("shop", { to = office })
    local third = start("third", { to = office })
    assert.same({ "shop unproven", "shop proven" }, { author(third, 1), author(third, 2) })
    assert.is_true(third:eval("(log:verify())"))
    third:stop()
    local data = folder .. "/third.data"
    assert.matches('"proven":false}\n.*"proven":true}', run("journal", "export", "--data", data, "--name=sales", "--meta", "--only=Sale"))
    local rows = holt.process.run({ "sqlite3", data .. "/journal/journal.db",
      "SELECT node, proven FROM events WHERE name = 'Sale'" })
    assert.equal("shop|0\nshop|1\n", rows.stdout)
  end)

  it("counts and keeps a refused entry while the holder takes a later chain #slow", function()
    issue("shop", "office")
    write_offline("shop", 1, { keys = false })
    local office = start("office", { options = "{ authors = { 'shop' } }" })
    local shop = start("shop", { to = office, options = "{ keep = { entries = 5, confirmed_by = 'office' } }" })
    shop:eval("write(2, 80)")
    assert.equal("shop proven", author(office, 80))
    assert_refused(office, 1, "shop")
    shop:eval("core.sleep(1.5)") -- Confirmations are counted once a second.
    assert.is_true(shop:eval("log:stats().unshared > 0"))
    assert.is_true(shop:eval("seen()[1] ~= nil"))
    office:stop()
    start("office", { to = shop })
    shop:wait_for("log:stats().unshared == 0")
  end)

  it("proves entries whose certificate has expired or is not valid yet", function()
    local authority = outside.authority()
    write_offline("shop", 1, { keys = authority:issue("shop", 0) })
    write_offline("shop", 2, { keys = authority:issue("shop", 300, 5) })
    local carrier = start("carrier", { data = "shop", keys = authority:issue("carrier") })
    local office = start("office", { to = carrier, keys = authority:issue("office") })
    assert.same({ "shop proven", "shop proven" }, { author(office, 1), author(office, 2) })
  end)

  it("proves entries after retention has dropped the start of their chain", function()
    issue("office", "relay", "shop")
    local office = start("office", { options = "{ keep = { entries = 5 } }" })
    office:eval("write(1, 80)")
    office:wait_for("seen()[1] == nil")
    office:stop()
    local relay = start("relay", { to = start("office") })
    assert.equal("office proven", author(relay, 80))
    assert.equal("office proven", author(start("shop", { to = relay, options = "{ authors = { 'office' } }" }), 80))
  end)

  it("marks a name that was claimed without keys, or with those of another authority", function()
    issue("office", "shop")
    write_offline("office", 1, { data = "shop", keys = false })
    write_offline("office", 2, { data = "shop", keys = outside.authority():issue("office") })
    local office = start("office", { to = start("shop") })
    assert.same({ "office? unproven", "office? unproven" }, { author(office, 1), author(office, 2) })
  end)

  it("keeps a claimed name marked when the node of that name passes the entries on", function()
    issue("office", "shop", "till", "last")
    write_offline("office", 1, { data = "shop", keys = false })
    local office = start("office", { to = start("shop"), options = "{ announce = false }" })
    local till = start("till", { to = office })
    assert.equal("office? unproven", author(till, 1))
    assert.equal("office? unproven", author(start("last", { to = till }), 1))
  end)

  it("gives a node that has lost its disk the unproven entries of its former folder under its name", function()
    issue("office", "shop")
    write_offline("shop", 1, { keys = false })
    write_offline("shop", 2)
    local office = start("office")
    local shop = start("shop", { to = office })
    author(office, 2)
    shop:stop()
    shop = start("shop", { to = office, data = "new" })
    assert.same({ "shop unproven", "shop proven" }, { author(shop, 1), author(shop, 2) })
  end)

  it("proves all entries of a running node whose keys are renewed, revoked and issued again #slow", function()
    issue("office", "shop", "strict")
    local office = start("office")
    local shop = start("shop", { to = office })
    local strict = start("strict", { to = office, options = "{ authors = { 'shop', 'office' } }" })
    for _, node in ipairs({ shop, office, strict }) do
      node:eval("require('holt.link.tls').interval = 0.1")
    end
    shop:eval("write(1) first = core.node_prove(node, 'spec', ''):sub(1, 200)")
    keys("renew", "shop")
    shop:wait_for("core.node_prove(node, 'spec', ''):sub(1, 200) ~= first", { timeout = 30 })
    shop:eval("write(2)")
    author(strict, 2)
    keys("revoke", "shop")
    shop:wait_for("log:stats().holders == 0", { timeout = 30 })
    shop:eval("write(3)")
    keys("issue", "shop")
    shop:wait_for("log:stats().holders == 1", { timeout = 60 })
    shop:eval("write(4)")
    for _, node in ipairs({ shop, office, strict }) do
      for n = 4, 1, -1 do
        assert.equal("shop proven", author(node, n))
      end
    end
  end)

  it("takes only proven entries of the names in `authors`, also those that follow refused ones", function()
    issue("office", "shop", "till", "last")
    write_offline("office", 1, { data = "shop", keys = false })
    write_offline("shop", 2)
    local office = start("office", { to = start("shop") })
    author(office, 2)
    office:eval("write(3)")
    local till = start("till", { to = office, options = "{ authors = { 'office' } }" })
    assert.equal("office proven", author(till, 3))
    assert_refused(till, 1, "office")
    assert_refused(till, 2, "office")
    assert.is_true(till:eval("not is_truncated"))
    assert.equal("office proven", author(start("last", { to = till, options = "{ authors = { 'office' } }" }), 3))
  end)

  it("passes on entries that follow a refused claim of their own name", function()
    issue("office", "shop", "till", "last")
    write_offline("office", 1, { data = "shop", keys = false })
    local office = start("office", { to = start("shop", { options = "{ announce = false }" }) })
    author(office, 1)
    office:eval("write(2)")
    local till = start("till", { to = office, options = "{ authors = { 'office' } }" })
    author(till, 2)
    till:stop()
    till = start("till", { options = "{ authors = { 'office' } }" })
    assert.equal("office proven", author(start("last", { to = till, options = "{ authors = { 'office' } }" }), 2))
  end)

  it("keeps what a revoked certificate wrote, and proves it again with the next one", function()
    issue("office", "shop", "third", "strict")
    write_offline("shop", 1)
    local office = start("office")
    local shop = start("shop", { to = office })
    author(office, 1)
    office:stop()
    shop:eval("write(2)")
    shop:stop()
    keys("revoke", "shop")
    office = start("office")
    local third = start("third", { to = office })
    local strict = start("strict", { to = office, options = "{ authors = { 'shop', 'office', 'third' } }" })
    assert.same({ "shop proven", "shop unproven" }, { author(office, 1), author(third, 1) })
    assert_refused(strict, 1, "office")
    keys("issue", "shop")
    start("shop", { to = office })
    for _, node in ipairs({ office, third, strict }) do
      assert.equal("shop proven", author(node, 2))
      node:wait_for("seen()[1] == 'shop proven'") -- The new proof of a stored entry travels apart from new entries.
    end
  end)

  it("proves earlier entries to a new holder after the authority was changed", function()
    local old, new = outside.authority(), outside.authority()
    local function keys_of(name, signer, other)
      local text = files.read(signer:issue(name)) .. (other and files.read(other.folder .. "/ca.pem") or "")
      return test.write(name .. ".keys", text)
    end
    write_offline("shop", 1, { keys = keys_of("shop", old) })
    for n, signers in ipairs({ { old, new }, { new, old }, { new } }) do
      local office = start("office", { keys = keys_of("office", table.unpack(signers)) })
      local shop = start("shop", { keys = keys_of("shop", table.unpack(signers)), to = office })
      shop:eval(("write(%d)"):format(n + 1))
      author(office, n + 1)
      shop:stop()
      office:stop()
    end
    local office = start("office", { keys = keys_of("office", new) })
    local strict = start("strict", { keys = keys_of("strict", new), to = office, options = "{ authors = { 'shop', 'office' } }" })
    for n = 1, 4 do
      assert.equal("shop proven", author(strict, n))
    end
  end)

  it("stores the rest of a chain as unproven once it has the revocation list", function()
    issue("office", "relay", "shop")
    local shop = start("shop")
    local relay = start("relay", { to = shop })
    local office = start("office", { to = relay })
    shop:eval("write(1)")
    author(office, 1)
    office:stop()
    shop:eval("write(2)")
    author(relay, 2)
    keys("revoke", "shop")
    office = start("office", { to = relay })
    assert.same({ "shop unproven", "shop proven" }, { author(office, 2), author(office, 1) })
    office:wait_output("stored as unproven, because their certificate was revoked; readers and groups still get them")
  end)

  it("refuses patterns in `authors`, and names on a node without keys", function()
    local office = start("office", { keys = false })
    local OPEN = "tostring(select(2, pcall(node.journal, node, 'other', { authors = { %q } })))"
    assert.matches("no patterns", office:eval(OPEN:format("shop*")))
    assert.matches("only a node with keys", office:eval(OPEN:format("shop")))
  end)

  it("confirms the entries of a node that may only append, and sends it none", function()
    issue("office")
    keys("issue", "a", "--allow", "append sales")
    keys("issue", "b", "--deny", "fetch sales")
    local office = start("office")
    office:eval("write(1)")
    local a, b = start("a", { to = office }), start("b", { to = office })
    for n, shop in ipairs({ a, b, a }) do
      shop:eval(("assert(log:emit('Sale', %d, { holders = 1 }))"):format(n + 1))
      assert.same({ 1, 0 }, shop:eval("{ #log:heads(), log:stats().received }"))
    end
    assert.same({ "office proven", "a proven", "b proven", "a proven" }, office:eval("seen()"))
  end)

  it("takes unproven entries from a node that may only append under its own name only", function()
    issue("office")
    keys("issue", "a", "--allow", "append sales")
    issue("third")
    write_offline("b", 1, { data = "a", keys = false })
    write_offline("a", 2, { keys = false })
    local office = start("office", { to = start("a") })
    assert.equal("a unproven", author(office, 2))
    assert_refused(office, 1, "a")
    assert.equal("a unproven", author(start("third", { to = office }), 2))
  end)

  it("lets a node that may only fetch pass entries on, and write none", function()
    issue("office", "third")
    keys("issue", "shop", "--allow", "fetch sales")
    write_offline("shop", 1, { keys = false })
    write_offline("office", 2)
    local office = start("office")
    local shop = start("shop", { to = office })
    assert.equal("denied", shop:eval("select(2, log:emit('Sale', 3)).code"))
    assert.equal("office proven", author(start("third", { to = shop }), 2))
    assert_refused(office, 1, "shop")
  end)

  it("refuses an author without the right to append, whoever brings its entries", function()
    issue("office", "carrier")
    keys("issue", "shop", "--deny", "share sales")
    write_offline("shop", 1)
    assert_refused(start("office", { to = start("carrier", { data = "shop" }) }), 1, "carrier")
  end)

  it("accepts a proof for its purpose and statement only, and no damaged one", function()
    issue("office")
    assert.equal("office", start("office"):eval([[
      local proof = assert(core.node_prove(node, "spec", "text"))
      assert(not core.node_check_proof(node, "other", "text", proof))
      assert(not core.node_check_proof(node, "spec", "other", proof))
      math.randomseed(1)
      for _ = 1, 200 do
        local at = math.random(#proof)
        local head, byte = proof:sub(1, at - 1), string.char(proof:byte(at) ~ math.random(255))
        assert(not core.node_check_proof(node, "spec", "text", head))
        local signatory = core.node_check_proof(node, "spec", "text", head .. byte .. proof:sub(at + 1))
        assert(not signatory or signatory.names[1] == "office") -- OpenSSL forgives some changes of the encoding.
      end
      return core.node_check_proof(node, "spec", "text", proof).names[1]
    ]]))
  end)

  releases.previous("has each entry handled once by a group with members of both releases", function(old)
    local MEMBER = [[
      node = require("holt").node { cluster = { members = 3 } }
      log = assert(node:journal("sales", { codec = "json" }))
      counts = node:map("counts")
      function join()
        log:on("Sale", function(n) assert(counts:set(n, (counts:get(n, { linearizable = true }) or 0) + 1)) end, { group = "g" })
      end]]
    local members, sold = {}, 0
    for i, name in ipairs({ "a", "b", "c" }) do
      issue(name)
      members[i] = test.start({ name = name, script = MEMBER, program = i == 1 and old or nil, connect = { table.unpack(members) },
        flags = { "--data", ("%s/%s.data"):format(folder, name), "--keys", ("%s/%s.keys"):format(folder, name) } })
    end
    for _, member in ipairs(members) do
      member:wait_for("join and node:ready(1)", { timeout = 60 })
    end
    local former
    for _, i in ipairs({ 2, 1, 3, 1, 2 }) do
      members[i]:eval("join()")
      if former then
        former:eval("log:off('Sale')")
      end
      former = members[i]
      for _, member in ipairs(members) do
        sold = sold + 1
        member:eval(("assert(log:emit('Sale', %d))"):format(sold))
        former:wait_for(("counts:get(%d)"):format(sold), { timeout = 30 })
      end
    end
    for n = 1, sold do
      assert.equal(1, former:eval(("(counts:get(%d))"):format(n)))
    end
  end)
end)
