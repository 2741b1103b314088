-- What status, metrics, dashboard and /health show of journals, also while one cannot write.
local holt = require("holt")
local nodes = require("holt.test")

describe("a node with a journal", function()
  local a, url

  before_each(function()
    local address = "127.0.0.1:" .. nodes.free_port()
    url = "http://" .. address
    a = nodes.start({ name = "a", flags = { "--data", nodes.folder() .. "/data", "--http", address }, script = [[
      node = require("holt").node {}
      log = assert(node:journal("shop", { codec = "raw", announce = false }))
      errors = {}
      log.events:on("disk_error", function(err) errors[#errors + 1] = err.code end)
      function sell(size)
        local hash, err = log:emit("Sold", ("x"):rep(size))
        return hash and "written" or err.code
      end]] })
    assert.equal("written", a:eval("return sell(1)"))
  end)

  local function get(path)
    return assert(holt.http.request(url .. path, { proxy = "" }))
  end

  local function assert_stopped(code, words)
    assert.same({ 503, 503, 200 }, { get("/health").status, get("/ready").status, get("/live").status })
    assert.matches("Journal 'shop' takes no entries: .*" .. words, holt.json.decode(get("/health").body).reason)
    assert.matches('\nholt_journal_writable{journal="shop"} 0\n', get("/metrics").body, 1, true)
    assert.equal(code, holt.json.decode(get("/dashboard/state").body).alerts[1].code)
    assert.same({ code }, a:eval("return errors"))
  end

  local function assert_recovers()
    nodes.wait_until(function() return get("/health").status == 200 end)
    assert.equal("written", a:eval("return sell(300000)"))
    assert.is_true(a:eval("return log:verify()"))
  end

  it("shows its figures", function()
    local metrics = get("/metrics").body
    for _, line in ipairs({ 'writable{journal="shop"} 1', 'entries{journal="shop"} 2', 'emitted_total{journal="shop"} 1' }) do
      assert.matches("\nholt_journal_" .. line .. "\n", metrics, 1, true)
    end
    assert.matches("\nholt_journal_store_bytes [1-9]", metrics)
    local journal = holt.json.decode(get("/status").body).journals[1]
    assert.same({ "shop", 2, true }, { journal.name, journal.entries, journal.writable })
    local status = assert(holt.process.run({ nodes.executable, "status", "--control", a.control }))
    assert.matches("journal  shop: 2 entries, 0 of 0 linked holders in step, 1 unshared\n", status.stdout, 1, true)
  end)

  it("is unhealthy while another program holds the write lock, and catches up afterwards", function()
    local tool <close> = assert(holt.process.spawn({ "sqlite3", "-cmd", ".timeout 20000", nodes.folder() .. "/data/journal/journal.db" }))
    tool.stdin:write("BEGIN IMMEDIATE; SELECT 1;\n")
    assert.equal("1", tool.stdout:read_line())
    nodes.start({ name = "b", connect = { a }, script = "assert(require('holt').node {}:journal('shop'):emit('Bought', 'fig'))" })
    assert.equal("locked", a:eval("return sell(1)"))
    assert_stopped("locked", "another program holds its write lock")
    assert.equal("Sold", a:eval("for entry in log:read { filter = 'Sold' } do return entry.name end"))
    tool.stdin:close()
    assert_recovers()
    a:wait_for("log:read { filter = 'Bought' }() ~= nil")
    assert.equal(2, a:eval("local count = 0 for _ in log:read { filter = 'Sold' } do count = count + 1 end return count"))
  end)

  it("asks for a restart after a failure of its disk", function()
    a:eval([[
      local stats = log:stats()
      stats.writable, stats.problem, stats.problem_code = false, "the disk has failed", "io"
      node.journals_open.failed = { stats = function() return stats end }]])
    local answer = get("/live")
    a:eval("node.journals_open.failed = nil")
    assert.equal(503, answer.status)
    assert.matches("the disk has failed", answer:json().reason)
  end)

  it("is unhealthy until a full disk has room, although it tries emits again", function()
    local function limit(bytes)
      assert.is_true(assert(holt.process.run({ "prlimit", "--pid", tostring(a.process:pid()), ("--fsize=%s:"):format(bytes) })).ok)
    end
    limit(200000)
    assert.equal("disk_full", a:eval("return sell(300000)"))
    a:wait_for("not log:stats().disk_full")
    assert_stopped("disk_full", "")
    limit("unlimited")
    assert_recovers()
  end)
end)

describe("a member whose journal cannot write", function()
  it("leaves its group to another #slow", function()
    local script = [[
      node = require("holt").node { cluster = { members = 2 } }
      log, billed = assert(node:journal("shop", { codec = "raw" })), {}
      function bill() log:on("Sold", function(item) billed[#billed + 1] = item end, { group = "billing" }) end
    ]]
    local folder = nodes.folder() .. "/stuck"
    local a = nodes.start({ name = "a", script = script, flags = { "--data", folder } })
    local b = nodes.start({ name = "b", script = script, connect = { a } })
    a:eval("bill() assert(log:emit('Sold', 'fig'))")
    a:wait_for("#billed == 1")
    local tool <close> = assert(holt.process.spawn({ "sqlite3", "-cmd", ".timeout 20000", folder .. "/journal/journal.db" }))
    tool.stdin:write("BEGIN IMMEDIATE; SELECT 1;\n")
    assert.equal("1", tool.stdout:read_line())
    b:eval("bill() assert(log:emit('Sold', 'pear'))")
    b:wait_for("#billed == 1")
    assert.same({ { "fig" }, { "pear" } }, { a:eval("return billed"), b:eval("return billed") })
  end)
end)
