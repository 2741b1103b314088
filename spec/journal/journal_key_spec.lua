-- Keys of entries: written, found by the index, replicated, kept, repaired, exported, and seen from SQL.
-- Tags: sample=5
local files = require("spec.helper.files")
local holt = require("holt")
local lists = require("holt.util.lists")
local nodes = require("holt.test")
local seeds = require("spec.helper.seeds")
local shell = require("spec.helper.journal_shell")
local trace = require("spec.helper.syscalls")

-- Event n has the key order-(n % orders); with orders = 0 none.
local SCRIPT = [[
  holt = require "holt"
  node = holt.node {}
  log = assert(node:journal("orders", { codec = "json", keep = KEEP }))
  function write(first, last, orders)
    local tasks = {}
    for n = first, last do
      tasks[#tasks + 1] = function()
        assert(log:emit("Changed", { n = n, text = "event " .. n .. "." }, { key = orders > 0 and "order-" .. n % orders or nil }))
      end
    end
    holt.all(tasks)
  end
  function numbers(key)
    local list = {}
    for entry in log:read { key = key, filter = "Changed" } do list[#list + 1] = entry.payload.n end
    return list
  end]]

local function data(name)
  return nodes.folder() .. "/" .. name
end

local function start(name, given, keep)
  given = given or { listen = false }
  given.name, given.script, given.flags = name, SCRIPT:gsub("KEEP", keep or "nil"), { "--data", data(name) }
  return nodes.start(given)
end

local function run(...)
  return assert(holt.process.run({ ... }, { timeout = 60 }))
end

local function sql(name, ...)
  local result = run("sqlite3", data(name) .. "/journal/journal.db", ...)
  assert(result.ok, result.stderr)
  return (result.stdout:gsub("\n$", ""))
end

local function range(first, last, step)
  local list = {}
  for n = first, last, step or 1 do
    list[#list + 1] = n
  end
  return list
end

describe("the key of an entry", function()
  local node, log
  before_each(function()
    node = holt.node({})
    log = assert(node:journal("orders", { codec = "json", max_entry_bytes = 4 * 1024 * 1024 }))
  end)
  after_each(function()
    node:close()
  end)

  local function payloads(options)
    local list = {}
    for entry in log:read(options) do
      list[#list + 1] = entry.payload
    end
    return list
  end

  it("selects entries, also with from, filter and cursor", function()
    local hashes = {}
    for n, key in ipairs({ "a", "ab", "a", false, "a\0", "a" }) do
      hashes[n] = assert(log:emit(n == 3 and "Paid" or "Changed", n, { key = key or nil }))
    end
    assert.same({ 1, 3, 6 }, payloads({ key = "a" }))
    assert.same({ 5 }, payloads({ key = "a\0" }))
    assert.same({}, payloads({ key = "b" }))
    assert.same({ 3, 6 }, payloads({ key = "a", from = hashes[3] }))
    assert.same({ 1, 6 }, payloads({ key = "a", filter = "Changed" }))
    assert.same(range(1, 6), payloads({}))
    assert.same({ "ab", nil, "a" }, { log:get(hashes[2]).key, log:get(hashes[4]).key, log:get(hashes[3]).key })
    assert.same({ 1, 3, 6 }, payloads({ key = "a", cursor = "c" }))
    assert(log:emit("Changed", 7, { key = "a" }))
    assert.same({ 7 }, payloads({ key = "a", cursor = "c" }))
    assert.equal(1 + 7, log:stats().entries)
    assert.same({ true, 1 + 7 }, { log:verify() })
  end)

  for words, keep in pairs({ alone = { entries = 10 }, ["below 8"] = { entries = 5 }, ["with time"] = { entries = 10, time = 3600 } }) do
    it("takes nothing from what keep.entries keeps, " .. words, function()
      log = assert(node:journal("small", { codec = "json", keep = keep }))
      local tasks = {}
      for n = 1, 200 do
        tasks[n] = function() assert(log:emit("Changed", n, { key = "a" })) end
      end
      holt.all(tasks)
      nodes.wait_until(function() return log:stats().entries <= keep.entries + 1 end)
      for n = 1, 3 do -- further cuts would follow at once, and be committed with these
        assert(assert(node:journal("marker")):emit("Marker", tostring(n)))
      end
      assert.same(range(201 - keep.entries, 200), payloads({ key = "a" }))
    end)
  end

  it("selects what handlers and following readers get", function()
    local handled, reader = {}, log:read({ key = "b", follow = true })
    log:on("Changed", function(n, entry) handled[#handled + 1] = entry.key .. n end, { key = "a" })
    for n, key in ipairs({ "a", "b", "c", "a" }) do
      assert(log:emit("Changed", n, { key = key }))
    end
    assert.equal(2, reader().payload)
    nodes.wait_until(function() return #handled == 2 end)
    assert.same({ "a1", "a4" }, handled)
  end)

  it("is an option, never a field of the message", function()
    local entry = log:get(assert(log:emit("Changed", { key = "a" })))
    assert.same({ { key = "a" } }, { entry.payload, entry.key })
  end)

  it("is a string of 1 to 255 bytes, also beside the largest payload", function()
    assert.error_matches(function() log:emit("A", 1, { key = "" }) end, "log:emit: a key has 1 to 255 bytes, not 0")
    assert.error_matches(function() log:read({ key = ("k"):rep(256) }) end, "log:read: a key has 1 to 255 bytes")
    assert.error_matches(function() log:on("A", print, { key = 17 }) end, "must be a string")
    local key, size = ("k"):rep(255), 4 * 1024 * 1024 - 4700
    while not log:emit("A", ("x"):rep(size), { key = key }) do
      size = size - 50
    end
    assert.equal(size, #payloads({ key = key })[1])
  end)
end)

describe("the index of keys", function()
  local function reads_of(a, code)
    local counts = ("/proc/%d/io"):format(a.process:pid())
    local before = files.read(counts):match("syscr: (%d+)")
    return a:eval(code), files.read(counts):match("syscr: (%d+)") - before
  end

  local function steps_of(query)
    local text = sql("a", ".stats vmstep", query)
    return text:match("^(.-)\nVM%-steps"), tonumber(text:match("VM%-steps: (%d+)"))
  end

  it("finds a key, and in SQL a key and a position, without reading the rest #slow", function()
    local a = start("a")
    a:eval("write(1, 10000, 5000) assert(node:journal('other'):emit('A', 'text')) assert(log:compact())")
    local found, reads = reads_of(a, "return numbers('order-17')")
    assert.same({ 17, 5017 }, found)
    assert.is_true(reads * 10 < select(2, reads_of(a, "return #numbers()")), reads)
    local position = a:eval("return log:read { key = 'order-17' }().position")
    for query, expected in pairs({
      ["SELECT json ->> 'n' FROM events WHERE event_key = 'order-17' ORDER BY position"] = "17\n5017",
      ["SELECT count(*) FROM events WHERE event_key = 'order-17' AND journal = 'orders' GROUP BY name"] = "2",
      ["SELECT event_key FROM events WHERE position = " .. position] = "order-17",
      [("SELECT event_key FROM events WHERE position BETWEEN %d AND %d"):format(position, position + 2)] = "order-17\norder-18",
    }) do
      local rows, steps = steps_of(query)
      assert.equal(expected, rows)
      assert.is_true(steps < 3000, query .. ": " .. steps)
    end
  end)

  it("leaves a condition of SQL before the one on the payload that it guards", function()
    start("a"):eval("write(1, 3, 2) assert(node:journal('scans', { codec = 'raw' }):emit('Scan', 'no JSON'))")
    for _, guard in ipairs({ "name = 'Changed'", "json_valid(payload)", "journal = 'orders'", "json IS NOT NULL" }) do
      assert.equal("2", sql("a", ("SELECT count(*) FROM events WHERE %s AND payload ->> 'n' > 1"):format(guard)))
      assert.equal("3", sql("a", ("SELECT json ->> 'n' FROM events WHERE %s AND payload ->> 'n' > 2"):format(guard)))
    end
  end)

  it("leaves the name `key` in SQL to json_each", function()
    start("a"):eval("write(1, 1, 1)")
    assert.equal("n", sql("a", "SELECT key FROM events, json_each(payload) WHERE name = 'Changed' AND key = 'n'"))
  end)

  it("is made at every holder", function()
    local a = start("a", {})
    local b = start("b", { connect = { a } })
    a:eval("write(1, 600, 100)")
    b:wait_for("#numbers() == 600")
    assert.same(range(7, 600, 100), b:eval("return numbers('order-7')"))
    assert.equal("6", sql("b", "SELECT count(*) FROM events WHERE event_key = 'order-7'"))
    assert.equal("1", sql("b", "SELECT count(*) FROM events WHERE payload ->> 'n' = 7")) -- beside entries EventPeer
  end)

  it("follows retention, which counts events and keeps each with its key", function()
    local a = start("a", nil, "{ entries = 100 }")
    a:eval("write(1, 1001, 10)")
    a:wait_for("log:stats().entries <= 113")
    local kept = a:eval("return numbers()")
    assert.is_true(#kept >= 90, #kept) -- the others tell of the cuts
    assert.same(range(1002 - #kept, 1001), kept)
    assert.same({ kept[1] }, { a:eval(("return numbers('order-%d')[1]"):format(kept[1] % 10)) })
    assert.equal(tostring(#kept), sql("a", [[SELECT count(key) FROM "orders/log/keys"]]))
  end)

  for _, damage in ipairs({ "order-5", "event 5." }) do
    it(("is made again with a damaged store, and completed by mending '%s'"):format(damage), function()
      local a = start("a", {})
      local b = start("b", { connect = { a } })
      a:eval("write(1, 9, 100)")
      b:wait_for("#numbers() == 9")
      a:stop()
      b:stop()
      sql("b", 'PRAGMA secure_delete = ON; DROP TABLE "orders/log/keys"; VACUUM')
      files.alter(data("b") .. "/journal/journal.db", damage)
      files.write(data("b") .. "/journal/damaged", "")
      b:restart()
      assert.equal("corrupt", b:eval("return select(2, pcall(numbers, 'order-5')).code"))
      a:restart()
      b:wait_for("pcall(numbers)")
      assert.same({ { 5 }, { 6 } }, { b:eval("return numbers('order-5'), numbers('order-6')") })
      assert.equal("9|order-1", sql("b", [[SELECT count(key), min(key) FROM "orders/log/keys"]]))
    end)
  end

  it("is checked by verify, and made again at the next start if it misses an entry", function()
    local a = start("a")
    a:eval("write(1, 9, 100)")
    sql("a", [[UPDATE "orders/log/keys" SET key = 'order-%' WHERE key = 'order-5']])
    a:eval("log:verify()")
    a:wait_output("has damaged pages")
    a:stop()
    a:restart()
    assert.same({ 5 }, a:eval("return numbers('order-5')"))
  end)

  it("is completed after a kill or a full disk in the middle of making it, and reading by key works meanwhile #slow", function()
    if trace.problem() then
      return pending(trace.problem())
    end
    local a = start("a")
    a:eval("for n = 1, 67000, 1000 do write(n, n + 999, 30000) end", 120)
    a:stop()
    sql("a", 'DROP TABLE "orders/log/keys"; VACUUM')
    local function indexed()
      return tonumber(run("sqlite3", data("a") .. "/journal/journal.db", 'SELECT count(key) FROM "orders/log/keys"').stdout) or 0
    end
    for kills = 1, math.huge do
      assert.is_truthy(run("strace", "-o/dev/null", "-etrace=fdatasync", "-einject=fdatasync:signal=KILL:when=" .. kills,
        nodes.executable, "journal", "stats", "--data", data("a"), "--name", "orders").signal)
      if indexed() > 0 then
        break
      end
    end
    assert.is_true(indexed() < 67000)
    a = start("a", { listen = false, prefix = { "prlimit", "--fsize=200000:" } })
    a:wait_output("reading by key is slow")
    assert.same({ 17, 30017, 60017 }, a:eval("return numbers('order-17')"))
    assert.is_true(run("prlimit", "--pid", tostring(a.process:pid()), "--fsize=unlimited:").ok)
    a:eval("for n = 67001, 67020 do write(n, n, 67000) end")
    assert.same({ 17, 30017, 60017, 67017 }, a:eval("return numbers('order-17')"))
    assert.equal(67020, indexed())
  end)

  for format = 1, 4 do
    it(("is added to a folder of format %d, also after a kill at any sync #slow"):format(format), function()
      if trace.problem() then
        return pending(trace.problem())
      end
      local stats, kills = { nodes.executable, "journal", "stats", "--data", data("a"), "--name", "orders" }, 0
      local stride = seeds.sample_of(1, 2) -- In a short run one format is killed at the odd syncs, and the next at the even ones.
      repeat
        assert(run("sh", "-c", 'rm -rf "$0"; mkdir "$0"; tar -xJf "spec/formats/$1.tar.xz" -C "$0"', data("a"), tostring(format)).ok)
        kills = kills + 1
        local sync = kills * stride - format % stride
        local first = run("strace", "-o/dev/null", "-etrace=fdatasync", "-einject=fdatasync:signal=KILL:when=" .. sync,
          table.unpack(stats))
        assert.is_true(run(table.unpack(stats)).ok)
        assert.equal("20", sql("a", [[SELECT count(*) FROM events JOIN "orders/log/keys" USING (position) WHERE name = 'Ordered']]))
      until not first.signal
      assert.is_true(kills > 1)
      assert.equal("2", sql("a", "PRAGMA user_version"))
      assert.same({ 21 }, start("a"):eval("write(21, 22, 2) return numbers('order-1')"))
    end)
  end
end)

describe("holt journal", function()
  local LINES = {
    '{"name":"A","payload":1,"key":"order-17"}\n',
    '{"name":"A","payload":1}\n',
    '{"name":"A","payload":1,"key":{"$hex":"ff00"}}\n',
    '{"name":"B","payload":2,"key":"order-17"}\n',
  }

  it("imports, shows and selects keys", function()
    nodes.write("in.ndjson", table.concat(LINES))
    assert.matches("4 written", shell.shell("", "import", "in.ndjson", "--data", "db", "--codec", "json"), 1, true)
    assert.equal(table.concat(LINES) .. "exit 0\n", (shell.shell("", "export", "--data", "db")))
    assert.equal(LINES[1] .. LINES[4] .. "exit 0\n", (shell.shell("", "export", "--data", "db", "--key", "order-17")))
    assert.equal(LINES[4] .. "exit 0\n", (shell.shell("", "tail", "--data", "db", "--key", "order-17", "-n", "1")))
    assert.matches('^[^\n]* B key "order%-17" 2\n[^\n]* A key "order%-17" 1\nexit 0',
      (shell.shell("", "log", "--data", "db", "--key", "order-17")))
    assert.equal(2, select(2, shell.shell("", "export", "--data", "db", "--key", "")))
  end)

  it("continues an import that wrote its lines without their keys", function()
    nodes.write("old.ndjson", LINES[2] .. LINES[2])
    nodes.write("in.ndjson", LINES[1] .. LINES[3] .. LINES[4])
    shell.shell("", "import", "old.ndjson", "--data", "db", "--codec", "json")
    shell.shell("", "import", "in.ndjson", "--data", "db", "--continue")
    assert.equal(LINES[2] .. LINES[2] .. LINES[4] .. "exit 0\n", (shell.shell("", "export", "--data", "db")))
  end)

  it("takes a whole number as its text, and refuses a bad key with --strict", function()
    nodes.write("in.ndjson", '{"name":"A","payload":1,"key":17}\n{"name":"A","payload":1}\n{"name":"A","key":1.5}\n' .. LINES[1])
    for db, words in pairs({ a = { "", "import", "in.ndjson" }, b = { "<in.ndjson" } }) do
      table.move({ "--data", db, "--codec", "json", "--strict" }, 1, 5, #words + 1, words)
      assert.matches('line 3: "key" is neither a text.*exit 5', (shell.shell(table.unpack(words))))
      assert.equal('{"name":"A","payload":1,"key":"17"}\n' .. LINES[2] .. "exit 0\n", (shell.shell("", "export", "--data", db)))
    end
  end)

  for verb, start_words in pairs({ ["holt journal"] = { "<in.ndjson" }, ["holt journal import"] = { "", "import", "in.ndjson" } }) do
    it("ends " .. verb .. " with 5 after an unknown field, and writes no entry whose payload it may be", function()
      local function feed(db, input, ...)
        nodes.write("in.ndjson", input)
        local said = shell.shell(table.unpack(lists.joined(start_words, { "--data", db, "--codec", "json", ... })))
        assert.matches("exit 5\n$", said)
        return said:match("line 1: (.-);"), (shell.shell("", "export", "--data", db))
      end
      local typo = '{"name":"A","paylod":1}\n'
      local extra = '{"name":"A","payload":1,"Key":"k"}\n'
      assert.same({ 'the field "paylod" is unknown', LINES[1] .. "exit 0\n" }, { feed("a", typo .. LINES[1]) })
      assert.same({ 'warning: the field "Key" is left out, here and in later lines', LINES[2] .. "exit 0\n" }, { feed("b", extra) })
      assert.same({ 'the field "Key" is unknown', "exit 0\n" }, { feed("c", extra, "--strict") })
    end)
  end

  it("refuses a second --key, and says how to read a running node", function()
    assert.matches("%-%-key is given twice.*exit 2", (shell.shell("", "export", "--data", "db", "--key", "a", "--key", "b")))
    assert.matches("need %-%-follow.*exit 2", (shell.shell("", "tail", "--connect", ":1")))
    start("a")
    assert.matches("%-%-connect ADDRESS %-%-follow.*sqlite3", (shell.shell("", "tail", "--data", "a", "--name", "orders")))
  end)

  it("takes keys from standard input, and ends with 5 after a field that is none", function()
    nodes.write("in.ndjson", LINES[1] .. '{"name":"A","payload":1,"key":""}\n')
    assert.matches('line 2: warning: "key" is left out.*exit 5', (shell.shell("<in.ndjson", "--data", "db", "--codec", "json")))
    assert.equal(LINES[1] .. LINES[2] .. "exit 0\n", (shell.shell("", "export", "--data", "db")))
  end)

  it("counts the keys that an import leaves out, and doubles no line when it is repeated", function()
    nodes.write("in.ndjson", '{"name":"A","payload":1,"key":""}\n{"name":"A","payload":1,"key":[]}\n' .. LINES[1])
    local words = { "", "import", "in.ndjson", "--data", "db", "--codec", "json" }
    assert.matches("3 written, 0 refused, 0 skipped, 2 with a field left out\nexit 5", (shell.shell(table.unpack(words))))
    assert.matches("0 written, 0 refused, 3 skipped", (shell.shell(table.unpack(words))))
    assert.equal(LINES[2] .. LINES[2] .. LINES[1] .. "exit 0\n", (shell.shell("", "export", "--data", "db")))
  end)
end)
