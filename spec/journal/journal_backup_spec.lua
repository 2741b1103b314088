-- holt backup of a node with journals, and holt restore of such a file.
-- Tags: timers sample=4
local carry = require("spec.helper.carry")
local files = require("holt.file")
local process = require("holt.process")
local test = require("holt.test")
local timers = require("spec.helper.timers")

local holt, must, on = carry.holt, carry.must, carry.on

-- CLUSTER stands for the option `cluster`.
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = CLUSTER }
  log = assert(node:journal("sales", { codec = "json" }))
  function sell(from, to, padding)
    for n = from, to do assert(log:emit("Sale", { n = n, padding = padding }, { key = "sale-" .. n })) end
  end
  function numbers(key)
    local list = {}
    for entry in log:read { from = "start", filter = "Sale", key = key } do list[#list + 1] = entry.payload.n end
    return list
  end
  -- Count how often each sale is handled: by a group, and by a handler with a cursor.
  function count()
    by_group, by_cursor = node:map("by_group"), node:map("by_cursor")
    log:on("Sale", function(sale, entry)
      assert(node:txn(function(t)
        t:set(by_group, sale.n, (t:get(by_group, sale.n) or 0) + 1)
        t:ack(entry)
      end))
    end, { group = "totals", from = "start" })
    log:on("Sale", function(sale) assert(by_cursor:set(sale.n, true)) end, { cursor = "audit", from = "start" })
  end
]]
local FAST = timers.ELECTION
local ALONE, NONE = ("{ members = 1, %s }"):format(FAST), "nil"
local IMPATIENT = "require('holt.journal.backup').catch_up_timeout = 0.05"

local function path(name)
  return test.folder() .. "/" .. name
end

local function start(name, folder, cluster, more)
  more = more or {}
  local node = test.start({ name = name, script = SCRIPT:gsub("CLUSTER", cluster), connect = more.connect,
    flags = folder and { "--data=" .. path(folder) } })
  if cluster ~= NONE and not more.is_early then
    node:eval("assert(node:ready(20))")
  end
  return node
end

local function range(to)
  local list = {}
  for n = 1, to do
    list[n] = n
  end
  return list
end

local function read(name)
  local file <close> = assert(io.open(path(name), "rb"))
  return file:read("a")
end

describe("a backup with journals", function()
  it("lets a group count each entry once and a cursor skip none, although it is taken in the middle of work #slow", function()
    local node = start("n1", "n1", ALONE)
    node:eval("count() holt.go(sell, 1, 1000000)")
    node:wait_for("by_group:size() > 50")
    must(on(node, "backup", path("all"), "--journals"))
    local id = node:eval("return log.id")
    node:stop()
    assert.matches("the shared objects and the journals of n1 %(sales%)", (must(holt("restore", path("all")))))
    assert.matches("Start only n1 with it.*disk has been replaced", (select(2, must(holt("restore", path("all"), path("again"))))))
    node = start("n1", "again", ALONE)
    local sold = node:eval("return numbers()")
    assert.same(range(#sold), sold)
    assert.is_true(#sold >= node:eval("return node:map('by_group'):size()"))
    node:eval("count()")
    node:wait_for(("by_group:size() == %d and by_cursor:size() == %d"):format(#sold, #sold), 60)
    assert.equal(#sold, node:eval("local sum = 0 for _, times in by_group:pairs() do sum = sum + times end return sum"))
    assert.same({ id, { 17 }, true }, node:eval("return { log.id, numbers('sale-17'), (log:verify()) }"))
  end)

  it("drops no entry and saves no cursor between its two snapshots", function()
    local node = start("n1", "n1", NONE)
    node:eval([[
      sell(1, 100)
      log:close()
      log = assert(node:journal("sales", { codec = "json", keep = { entries = 200 } }))
      backup = assert(require("holt.core").journals_backup(node))
      assert(log:cursor("audit", "now"))
      sell(101, 300)
      commits = log:stats().commits]])
    node:wait_for("log:stats().commits >= commits + 2")
    local function saved_cursors()
      local query = "SELECT count(*) FROM \"sales/state\" WHERE CAST(key AS TEXT) = 'caudit'"
      return tonumber(assert(process.run({ "sqlite3", path("n1/journal/journal.db"), query })).stdout)
    end
    assert.same({ 300, 0 }, { node:eval("return #numbers()"), saved_cursors() })
    node:eval("assert(backup:read())")
    node:wait_for("#numbers() == 200")
    test.wait_until(function() return saved_cursors() == 1 end)
  end)

  it("fails but keeps the file if the member lacks entries that a group has handled, and warns of a closed journal", function()
    local pair = ("{ members = 2, %s }"):format(FAST)
    local n1 = start("n1", "n1", pair, { is_early = true })
    local n2 = start("n2", "n2", pair, { connect = { n1 } })
    n2:eval("log:close() log = assert(node:journal('sales', { codec = 'json', fetch = false }))")
    n2:eval(IMPATIENT)
    n1:eval("count() sell(1, 5)")
    n1:wait_for("by_group:size() == 5")
    local code, _, said = on(n2, "backup", path("behind"), "--journals")
    assert.equal(1, code)
    assert.matches("the journal 'sales' of n2 lacks entries.*try another member. If every member lacks them", said)
    assert.matches("the journal 'sales' of n2 lacks entries", (select(2, must(holt("restore", path("behind"))))))
    code, _, said = on(n2, "backup", path("unasked"))
    assert.equal(1, code)
    assert.matches("--no-journals backs up only", said, 1, true)
    n2:eval("log:close()")
    assert.matches("the journal 'sales' was not open at n2", (select(2, must(on(n2, "backup", path("closed"), "--journals")))))
    assert.not_matches("warning", (select(2, must(on(n1, "backup", path("all"), "--journals")))))
  end)

  it("accepts a loss only once every other member has told that it lacks the entries too", function()
    local ONE_WAY = "log = assert(node:journal('sales', { codec = 'json', fetch = false }))"
    local trio = ("{ members = 3, %s }"):format(FAST)
    local n1 = start("n1", "n1", trio, { is_early = true })
    local n2 = start("n2", "n2", trio, { connect = { n1 }, is_early = true })
    local n3 = start("n3", "n3", trio, { connect = { n1, n2 } })
    local function accept()
      local code, _, said = on(n2, "backup", path("all"), "--accept-lost")
      return code .. " " .. said
    end
    local function wait_linked(members, holders)
      n2:wait_for(([[local count = 0
        for _, member in ipairs(node:members()) do count = count + (not member.self and member.linked and 1 or 0) end
        return count == %d and log:stats().holders == %d and node:barrier(1)]]):format(members, holders))
    end
    n2:eval("assert(node:ready(20)) log:close() " .. ONE_WAY .. IMPATIENT)
    n3:eval("log:close() " .. ONE_WAY)
    n1:eval("assert(node:ready(20)) count() sell(1, 5)")
    n1:wait_for("by_group:size() == 5")
    wait_linked(2, 2)
    assert.matches("^1 .*the journal 'sales' has fetch = false at 'n2'", accept())
    n2:eval("log:close() log = assert(node:journal('sales', { codec = 'json', authors = { log.id } }))")
    wait_linked(2, 2)
    assert.matches("^1 .*'n1' has entries of the journal 'sales' that 'n2' lacks", accept())
    n1:eval("log:close()")
    n2:eval("log:close() log = assert(node:journal('sales', { codec = 'json', authors = {} }))")
    wait_linked(2, 1)
    assert.matches("^1 .*'n1' may have the missing entries; open the journal 'sales' there", accept())
    n1:stop()
    wait_linked(1, 1)
    assert.matches("^1 .*the member 'n1' is not connected", accept())
    assert.equal(1, (on(n2, "backup", path("all"), "--journals")))
    n2:wait_for("node:remove_member('n1') or #node:members() == 2")
    assert.matches("^0 .*'sales' are recorded as lost", accept())
  end)

  it("succeeds again after a restore without journals once the loss is accepted, and fails at the next loss #slow", function()
    local node = start("n1", "n0", ALONE)
    for round = 1, 2 do
      node:eval(("count() sell(%d, %d)"):format(round, round))
      node:wait_for(("by_group:size() == %d"):format(round))
      node:eval("log:off('Sale')")
      node:wait_for("#node:holders('holt.group.sales/totals/Sale') == 0") -- A restored lock would delay the next round.
      must(on(node, "backup", path("objects"), "--no-journals"))
      node:stop()
      must(holt("restore", path("objects"), path("n" .. round)))
      node = start("n1", "n" .. round, ALONE)
      node:eval(IMPATIENT)
      local code, _, said = on(node, "backup", path("all"), "--journals")
      assert.equal(1, code)
      assert.matches("run holt backup once with --accept-lost", said, 1, true)
      assert.matches("'sales' are recorded as lost", (select(2, must(on(node, "backup", path("all"), "--journals", "--accept-lost")))))
      assert.not_matches("warning", (select(2, must(on(node, "backup", path("all"), "--journals")))))
    end
  end)

  it("accepts no loss at a node without a cluster, and says why", function()
    local code, _, said = on(start("n1", "n1", NONE), "backup", path("all"), "--accept-lost")
    assert.equal(1, code)
    assert.matches("--accept-lost needs a member, and 'n1' is in no cluster", said, 1, true)
  end)

  it("is what a backup without a flag makes, and --no-journals leaves them out", function()
    local node = start("n1", "n1", ALONE)
    node:eval("sell(1, 5)")
    must(on(node, "backup", path("all")))
    assert.matches("not the node's journals", (select(2, must(on(node, "backup", path("objects"), "--no-journals")))), 1, true)
    assert.equal(2, (on(node, "backup", path("neither"), "--no-journals", "--journals")))
    node:stop()
    must(holt("restore", path("objects"), path("without")))
    assert.is_nil((files.stat(path("without/journal"))))
    must(holt("restore", path("all"), path("again")))
    assert.same(range(5), start("n1", "again", ALONE):eval("return numbers()"))
  end)

  it("is not made without a flag if the member has no journals, or has them in memory", function()
    must(on(carry.start("a", path("a")), "backup", path("none")))
    local _, said = must(on(start("n1", nil, ALONE), "backup", path("memory")))
    assert.matches("not the node's journals, which are in memory", said)
    for _, name in ipairs({ "none", "memory" }) do
      assert.not_equal("holtfull", read(name):sub(1, 8))
      must(holt("restore", path(name)))
    end
  end)

  it("replaces the newer journals of a directory only with --journals-only, if no flag asked for them", function()
    local node = start("n1", "n1", ALONE)
    node:eval("sell(1, 5) assert(node:map('m'):set('a', 1))")
    must(on(node, "backup", path("all")))
    node:eval("sell(6, 9) assert(node:map('m'):set('a', 2))")
    node:stop()
    assert.matches("keeps its own journals", (select(2, must(holt("restore", path("all"), path("n1"), "--replace")))))
    node = start("n1", "n1", ALONE)
    assert.same({ 1, range(9) }, node:eval("return { node:map('m'):get('a'), numbers() }"))
    node:stop()
    must(holt("restore", path("all"), path("n1"), "--journals-only", "--replace"))
    assert.same(range(5), start("n1", "n1", ALONE):eval("return numbers()"))
  end)

  it("restores journals without their peers, unless a flag asked for them", function()
    local hub = start("hub", "hub", NONE)
    local node = start("gateway", "gateway", NONE, { connect = { hub } })
    node:wait_for("#log:known_peers() == 1")
    must(on(node, "backup", path("plain")))
    must(on(node, "backup", path("asked"), "--journals"))
    node:stop()
    assert.matches("forgets its peer " .. hub:address(), (select(2, must(holt("restore", path("plain"), path("a"))))), 1, true)
    assert.matches("dials the peers that gateway has dialled", (select(2, must(holt("restore", path("asked"), path("b"))))))
    assert.same({}, start("a", "a", NONE):eval("log:known_peers()"))
    assert.same({ hub:address() }, start("b", "b", NONE):eval("log:known_peers()"))
  end)

  it("says that a node that is no member gives no objects, and that its restore needs --journals-only to replace any", function()
    local node = start("gateway", "gateway", NONE)
    node:eval("sell(1, 5)")
    assert.matches("gateway is no member", (select(2, must(on(node, "backup", path("all"))))))
    node:stop()
    local code, _, said = holt("restore", path("all"), path("gateway"), "--replace")
    assert.equal(1, code)
    assert.matches("or --journals-only --replace", said, 1, true)
  end)

  it("seeds further members, each with a key of its own #slow", function()
    local node = start("n1", "n1", ALONE)
    node:eval("assert(node:map('m'):set('a', 1)) sell(1, 20)")
    must(on(node, "backup", path("all"), "--journals"))
    node:stop()
    must(holt("restore", path("all"), path("r1")))
    must(holt("restore", path("all"), path("r2"), "--journals-only", "--new-key"))
    local n1 = start("n1", "r1", ALONE)
    local n2 = start("n2", "r2", ("{ join = { %q }, %s }"):format(n1:address(), FAST), { connect = { n1 } })
    assert.not_equal(n1:eval("return log.id"), n2:eval("return log.id"))
    n2:eval("sell(21, 21)")
    n1:wait_for("#numbers() == 21")
    assert.same({ 1, range(21) }, n2:eval("return { node:map('m'):get('a'), numbers() }"))
  end)

  it("has only the journals of a node that is no member, also closed ones and large entries #slow", function()
    local node = start("gateway", "gateway", NONE)
    node:eval("sell(1, 4, ('x'):rep(900000)) log:close()")
    must(on(node, "backup", path("all"), "--journals"))
    must(holt("restore", path("all"), path("again")))
    assert.same({ "journal" }, files.list(path("again")))
    assert.same(range(4), start("again", "again", NONE):eval("return numbers()"))
  end)

  it("has only the objects of a member without journals", function()
    local node = carry.start("a")
    node:eval("assert(node:map('m'):set('a', 1))")
    assert.matches("no journals", (select(2, must(on(node, "backup", path("all"), "--journals")))))
    must(holt("restore", path("all"), path("again")))
    assert.equal(1, carry.start("b", path("again")):eval("return node:map('m'):get('a')"))
  end)

  it("is refused for journals in memory, and leaves no file", function()
    local code, _, said = on(start("n1", nil, NONE), "backup", path("all"), "--journals")
    assert.not_equal(0, code)
    assert.matches("keeps its journals in memory", said)
    assert.is_nil((files.stat(path("all"))))
  end)

  it("fails on a full target, and the node goes on dropping entries", function()
    local node = start("n1", "n1", NONE)
    node:eval("sell(1, 100, ('x'):rep(5000))")
    assert.equal(1, (on(node, "backup", "/dev/full", "--journals")))
    node:eval("log:close() log = assert(node:journal('sales', { codec = 'json', keep = { entries = 10 } }))")
    node:wait_for("#numbers() == 10")
  end)

  it("gives way when it keeps a full disk from being written", function()
    local script = test.write("full.lua", [[
      local holt = require "holt"
      node = holt.node {}
      log = assert(node:journal("sales", { codec = "raw" }))
      log.events:on("disk_error", function() end)
      function sell() return log:emit("Sale", ("x"):rep(1000)) ~= nil end]])
    local report = test.sim.run({ script = script, nodes = { { name = "a" } }, seeds = 1 }, function(s)
      s:run(1)
      s:limit_disk("a", 1 << 20)
      s:eval("a", "for _ = 1, 300 do assert(sell()) end")
      s:eval("a", "backup = assert(require('holt.core').journals_backup(node)) assert(backup:read()) repeat until not sell()")
      s:run(3)
      assert.same({ "disk_full", true }, s:eval("a", "return { select(2, backup:read()).code, sell() }"))
    end)
    assert(not report.failure, report.failure and report.failure.text)
  end)
end)

describe("the restore of a backup with journals", function()
  local node

  before_each(function()
    node = start("n1", "n1", ALONE)
    node:eval("sell(1, 50, ('x'):rep(10000))")
    must(on(node, "backup", path("all"), "--journals"))
  end)

  it("refuses a file that is cut short, altered or too long, and leaves nothing", function()
    local whole = read("all")
    local middle = #whole * 3 // 4
    local END_BYTES = 37
    local flipped = whole:sub(1, middle - 1) .. string.char(whole:byte(middle) ~ 1) .. whole:sub(middle + 1)
    for _, bytes in ipairs({ whole:sub(1, 8), whole:sub(1, middle), whole:sub(1, -END_BYTES - 1), flipped, whole .. "x" }) do
      local code, _, said = holt("restore", test.write("bad", bytes), path("again"))
      assert.equal(1, code)
      assert.matches("nothing was changed", said)
      assert.is_nil((files.stat(path("again"))))
    end
  end)

  it("reads a file that only its owner may read", function()
    assert.equal("600\n", assert(process.run({ "stat", "-c", "%a", path("all") })).stdout)
  end)

  it("lets no member start after it has ended between objects and journals, until it is repeated", function()
    node:stop()
    local obstacle = path("again/journal/journal.db-shm")
    assert(process.run({ "mkdir", "-p", obstacle }))
    assert.equal(1, (holt("restore", path("all"), path("again"))))
    assert.is_not_nil((files.stat(path("again/identity"))))
    assert(os.remove(obstacle))
    local script = test.write("member.lua", "require('holt').node { cluster = { members = 1 } }:close()")
    local code, _, said = holt("run", script, "--name=n1", "--data=" .. path("again"))
    assert.equal(1, code)
    assert.matches("holt restore was interrupted", said)
    must(holt("restore", path("all"), path("again"), "--replace"))
    assert.same(range(50), start("n1", "again", ALONE):eval("return numbers()"))
  end)

  it("leaves a member's folder usable when it refuses it", function()
    local member = carry.start("a", path("a"))
    member:eval("assert(node:map('m'):set('a', 1))")
    member:stop()
    assert.matches("holds the data of a member", (select(3, holt("restore", path("all"), path("a")))))
    assert.equal(1, carry.start("a", path("a")):eval("return node:map('m'):get('a')"))
  end)

  it("replaces journals only on request, not under a running node, and keeps them", function()
    node:eval("sell(51, 60)")
    assert.equal(1, (holt("restore", path("all"), path("n1"), "--replace")))
    node:stop()
    assert.matches("--replace", (select(3, holt("restore", path("all"), path("n1")))), 1, true)
    must(holt("restore", path("all"), path("n1"), "--replace"))
    assert.same(range(50), start("n1", "n1", ALONE):eval("return numbers()"))
    local query = "SELECT count(*) FROM events WHERE name = 'Sale'"
    assert.equal("60\n", assert(process.run({ "sqlite3", path("n1/journal.before-1/journal.db"), query })).stdout)
    assert.equal("50\n", assert(process.run({ "sqlite3", path("n1/journal/journal.db"), query })).stdout)
  end)
end)
