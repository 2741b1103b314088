-- The files of journals: read with sqlite3, converted from an older release, and on file systems that fill up.
-- Tags: sample=2
local files = require("spec.helper.files")
local holt = require("holt")
local nodes = require("holt.test")
local seeds = require("spec.helper.seeds")

local function run(...)
  return assert(holt.process.run({ ... }, { timeout = 100 }))
end

local function data()
  return nodes.folder() .. "/data"
end

local function sql(query)
  local result = run("sqlite3", "-json", data() .. "/journal/journal.db", query)
  assert(result.ok, result.stderr)
  return holt.json.decode(result.stdout)
end

-- How often the schema has changed in the write-ahead log. Each change writes page 1, which has the schema's version at offset 40.
local function count_schemas()
  local wal, versions, count = files.read(data() .. "/journal/journal.db-wal"), {}, 0
  local page_bytes, salt = string.unpack(">I4 xxxx c8", wal, 9)
  for at = 33, #wal - page_bytes - 23, 24 + page_bytes do
    local page, frame_salt = string.unpack(">I4 xxxx c8", wal, at)
    local version = string.unpack(">I4", wal, at + 24 + 40)
    if page == 1 and frame_salt == salt and not versions[version] then
      versions[version], count = true, count + 1
    end
  end
  return count
end

-- Copies the tables of a journal, in one commit. A node takes one for each journal, and each costs more than the one before.
local function copy_journal(name, times)
  local definitions = sql(("SELECT type, name, sql FROM sqlite_schema WHERE tbl_name GLOB '%s/*'"):format(name))
  local statements = { "BEGIN" }
  for i = 1, times do
    local function renamed(text)
      return (text:gsub(name:gsub("%p", "%%%0") .. "/", ("%s.%d/"):format(name, i)))
    end
    for _, definition in ipairs(definitions) do
      table.insert(statements, renamed(definition.sql))
      if definition.type == "table" then
        table.insert(statements, ('INSERT INTO "%s" SELECT * FROM "%s"'):format(renamed(definition.name), definition.name))
      end
    end
  end
  local script = nodes.write("copy.sql", table.concat(statements, ";\n") .. ";\nCOMMIT;\n")
  local result = run("sqlite3", "-bail", data() .. "/journal/journal.db", ".read " .. script)
  assert(result.ok, result.stderr)
end

describe("the view 'events'", function()
  local function start(name, given)
    given.name, given.script = name, [[
      holt = require "holt"
      node = holt.node {}
      log = assert(node:journal("orders", { codec = "json" }))
      function write(count)
        for i = 1, count do holt.go(log.emit, log, "OrderPlaced", { sku = "fig", qty = i }) end
        assert(log:emit("Größe", { text = ("x"):rep(70000) }))
      end]]
    return nodes.start(given)
  end

  it("shows what log:read gives, while the node runs, and answers the manual's queries", function()
    local a = start("a", { flags = { "--data", data() } })
    start("b", { connect = { a } }):eval("write(300)")
    a:wait_for("log:stats().received > 301")
    a:eval("write(5)")
    a:wait_for("(function() local n = 0 for _ in log:read { filter = 'OrderPlaced' } do n = n + 1 end return n == 305 end)()")
    local rows = sql("SELECT * FROM events WHERE name != 'EventPeer' ORDER BY position")
    local entries = a:eval("local l = {} for e in log:read {} do l[#l + 1] = e.name ~= 'EventPeer' and e or nil end return l")
    assert.same({ 307, 307 }, { #rows, #entries })
    for i, e in ipairs(entries) do
      local ms = math.floor(e.time * 1000 + 0.5)
      assert.equal(rows[i].payload, rows[i].json)
      rows[i].payload, rows[i].json = holt.json.decode(rows[i].payload), nil
      assert.same({ journal = "orders", position = e.position, node = e.node, author = e.author, sequence = e.sequence, name = e.name,
        event_key = holt.null, proven = 0,
        payload = e.payload, time = ("%s.%03d"):format(os.date("!%F %T", ms // 1000), ms % 1000) }, rows[i])
    end
    local _, count = files.read("docs/use/journal-storage.md"):gsub("\nSELECT.-;", function(query) assert.is_true(#sql(query) > 0) end)
    assert.equal(3, count)
  end)

  it("keeps journals of any names apart, and an open sqlite3 hinders no write and no compaction #slow", function()
    local a = start("a", { listen = false, flags = { "--data", data() } })
    local shell <close> = assert(holt.process.spawn({ "sqlite3", data() .. "/journal/journal.db" }))
    shell.stdin:write("BEGIN; SELECT count(*) FROM events;\n")
    assert.equal("0", shell.stdout:read_line())
    for _, name in ipairs({ "Orders", "^orders", "sqlite_x", [[a"b'; --%s]] }) do
      a:eval(("assert(node:journal(%q, { codec = 'raw' }):emit('A', %q))"):format(name, name))
    end
    a:eval("for _ = 1, 100 do write(0) end")
    shell.stdin:write("COMMIT;\n")
    a:eval("assert(log:compact())")
    shell.stdin:close()
    assert.is_true(shell:wait().ok)
    a:eval("write(0)")
    a:kill()
    assert.same({ { rows = 105, own = 4 } }, sql("SELECT count(*) AS rows, sum(CAST(payload AS TEXT) = journal) AS own FROM events"))
  end)

  it("gets a new journal in the commit that makes its tables", function()
    local a = start("a", { listen = false, flags = { "--data", data() } })
    for _, name in ipairs({ "zones", "bills", "orders-2", "orders2" }) do
      local before = count_schemas()
      a:eval(("assert(node:journal(%q, { codec = 'raw' }):emit('A', ''))"):format(name))
      assert.equal(before + 1, count_schemas(), name)
      assert.same({ { name = "A" } }, sql(("SELECT name FROM events WHERE journal = '%s'"):format(name)))
    end
  end)

  it("has more journals than can be open at once, also after a rebuild #slow", function()
    local a = start("a", { listen = false, flags = { "--data", data() } })
    local each = 170 -- A node opens 255 journals, and SQLite takes 500 terms in one union.
    local opened = seeds.sample_of(each, 1) -- The others are copies.
    for round = 1, 3 do
      a:eval(("for i = 1, %d do assert(node:journal('%d-' .. i, { codec = 'raw' }):emit('A', '')) end"):format(opened, round), 600)
      a:stop()
      assert.is_nil((holt.file.stat(data() .. "/journal/damaged")))
      copy_journal(round .. "-1", each - opened)
      if round == 3 then files.write(data() .. "/journal/damaged", "") end
      a:restart()
    end
    assert.equal(3 * each, #sql("SELECT journal FROM events"))
  end)

  it("ends at damage in the log of a killed node, which warns of it", function()
    local a = start("a", { listen = false, flags = { "--data", data() } })
    a:eval("for i = 1, 9 do assert(log:emit('A', 'number ' .. i)) end")
    a:kill()
    files.alter(data() .. "/journal/journal.db-wal", "number 5")
    a:restart()
    nodes.wait_until(function() return a:output():find("wal is damaged: up to %d of the newest commits") end)
    assert.equal(4, #sql("SELECT name FROM events"))
  end)
end)

describe("the journal of an older release that was killed", function()
  local function unpack()
    assert(run("sh", "-c", 'rm -rf "$0"; mkdir "$0"; tar -xJf spec/formats/killed.tar.xz -C "$0"', data()).ok)
    return data() .. "/journal/data.mdb"
  end

  local function verify(...)
    local words = { ... }
    table.move({ nodes.executable, "journal", "verify", "--data", data(), "--name", "orders" }, 1, 7, #words + 1, words)
    return run(table.unpack(words))
  end

  local function count()
    return sql("SELECT count(DISTINCT payload) AS n FROM events WHERE node = 'keeper'")[1].n
  end

  it("is converted whole, also after a kill at any sync #slow", function()
    local kills = 0
    repeat
      local old = unpack()
      kills = kills + 1
      local first = verify("strace", "-o/dev/null", "-etrace=fsync", "-einject=fsync:signal=KILL:when=" .. kills)
      local second = verify()
      assert.same({ true, 400, 256 }, { second.ok, count(), holt.file.stat(old).size }, second.stderr)
    until not first.signal
    assert.is_true(kills > 5)
  end)

  it("loses only what damage has hit, says so, and keeps the old files", function()
    local old = unpack()
    files.write(old, (files.read(old):gsub(("."):rep(4096), function(page)
      local is_leaf = page:byte(11) == 2
      return is_leaf and page:find("entry number 00[01]60") and ("\255"):rep(4096)
    end)))
    assert.matches("rebuilt.*journal.damaged%-1", verify().stderr)
    assert.equal(400 - 39, count()) -- those of two pages
    assert.is_truthy(holt.file.stat(data() .. "/journal.damaged-1/redo"))
  end)

  it("gives a store that opens, whichever bytes are changed #slow", function()
    math.randomseed(seeds.first)
    for round = 1, 20 do
      local old = unpack()
      local file = assert(io.open(round % 2 == 0 and old or data() .. "/journal/redo", "r+b"))
      for _ = 1, 100 do
        file:seek("set", math.random(2, 255) * 4096 + math.random(0, 40))
        file:write(string.char(math.random(0, 255)))
      end
      file:close()
      local result = verify()
      assert.same({ false, 256 }, { result.signal ~= nil, holt.file.stat(old).size }, result.stderr)
    end
  end)

  it("stays as it is if a machine with words of another width wrote it", function()
    local old = unpack()
    local narrow = files.read(old):sub(5) -- The page number at the start of the file shrinks to 4 bytes.
    files.write(old, narrow)
    assert.matches("a 32%-bit machine wrote it", verify().stderr)
    assert.is_true(files.read(old) == narrow)
  end)

  it("stays as it is where there is no room", function()
    local old = unpack()
    local result = verify("unshare", "-rm", "sh", "-c", [[
      cp -a "$0" "$0.copy" && mount -t tmpfs -o size=$(($(du -sk "$0" | cut -f1) + 200))k none "$0" && cp -a "$0.copy/." "$0" || exit
      echo mounted; "$@"; diff -r "$0" "$0.copy"]], old:match("^(.*)/"))
    if result.stdout == "" then
      return pending("no small file system can be mounted here")
    end
    assert.matches("needs %d+ MiB for a moment, and the disk has 0; make room", result.stderr)
    assert.is_true(result.ok, result.stdout)
  end)
end)

describe("a journal on a disk that is filled to the brim #tool", function()
  local SCRIPT = [[
    local holt = require "holt"
    local disk, kept = os.getenv("DISK"), 0
    local node = holt.node { name = "a", data = disk .. "/data" }
    local log = assert(node:journal("events", { codec = "raw" }))
    log.events:on("disk_error", function() end)
    local function emit()
      local hash, err = log:emit("A", ("x"):rep(20000))
      assert(hash or err.code == "disk_full", err)
      kept = kept + (hash and 1 or 0)
      return hash
    end
    local function check()
      local count = 0
      for _ in log:read { filter = "A" } do count = count + 1 end
      assert(count == kept and log:verify())
    end
    for _ = 1, 300 do assert(emit()) end
    holt.process.run({ "sh", "-c", "cp -a --reflink=auto data copy; for size in 32M 4M 256K 4K; do "
      .. "while fallocate -l $size filler$((i += 1)); do :; done; sync -f .; done" }, { directory = disk })
    check()
    repeat until not emit()
    holt.process.run({ "sync", "-f", disk })
    holt.sleep(1.2)
    repeat until not emit()
    check()
    holt.process.run({ "sh", "-c", "rm filler*; sync -f ." }, { directory = disk })
    while not emit() do holt.sleep(0.1) end
    for _ = 1, 300 do assert(emit()) end
    check()
    print("goes on")
    node:close()]]

  for _, system in ipairs({ "ext4", "xfs", "btrfs" }) do
    it("goes on once there is room, on " .. system, function()
      local result = run("unshare", "-m", "sh", "-c", [[
        mkdir "$0" && truncate -s 300M "$0.image" && mkfs.$1 -q "$0.image" >&2 && mount -o loop "$0.image" "$0" || exit
        echo mounted; DISK=$0 exec "$2" run "$3"]], data(), system, nodes.executable, nodes.write("fill.lua", SCRIPT))
      if result.stdout == "" then
        return pending("it cannot be mounted here: " .. result.stderr)
      end
      assert.same({ "mounted\ngoes on\n", 0 }, { result.stdout, result.signal or result.code }, result.stderr)
    end)
  end
end)
