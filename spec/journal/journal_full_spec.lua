-- Retention on a disk that the journal itself, or another file, has filled.
-- Tags: sample=3
local holt = require("holt")
local test = require("holt.test")

local MIB = 1 << 20

-- Its argument is the option `keep`, as Lua.
local SCRIPT = [[
  local holt = require "holt"
  node = holt.node {}
  function open(name, keep)
    local journal = assert(node:journal(name, { codec = "raw", fetch = node.name == "centre", keep = keep }))
    journal.events:on("disk_error", function() end)
    return journal
  end
  log = open("readings", load("return " .. (arg[1] or "nil"))())
  -- Returns the number of entries that were written before the first refusal.
  function fill(journal, size, has_keys)
    for count = 0, math.huge do
      local hash, err = journal:emit("Reading", ("x"):rep(size), { key = has_keys and ("%x"):format(count * 2654435761 % 2^32) or nil })
      if not hash then
        assert(err.code == "disk_full", err)
        return count
      end
    end
  end
  function count(journal)
    local found = 0
    for _ in journal:read { filter = "Reading", from = "start" } do found = found + 1 end
    return found
  end
]]
local CONFIRMED = "{ confirmed_by = 'centre' }"

-- The gateway begins without a link, on a disk of that size.
local function simulate(keep, disk_bytes, scenario, options)
  local nodes = { { name = "centre" }, { name = "gateway", args = { keep }, connect = { "centre" } } }
  local report = test.sim.run({ script = test.write("holder.lua", SCRIPT), nodes = nodes, seeds = 1, options = options }, function(s)
    s:run(1)
    s:cut("gateway")
    s:limit_disk("gateway", disk_bytes)
    scenario(s)
  end)
  assert(not report.failure, report.failure and report.failure.text)
end

local function fill(s, arguments)
  return s:eval("gateway", ("return fill(%s)"):format(arguments), { timeout = 600 })
end

local function assert_writes(s, size)
  assert.is_true(s:eval("gateway", ("return log:emit('Reading', ('x'):rep(%d)) ~= nil"):format(size)))
  assert.is_true(s:eval("gateway", "return (log:verify())"))
end

describe("a gateway whose journal has filled its disk", function()
  for _, has_restart in ipairs({ false, true }) do
    it("drops what the centre confirms, and gives the space back" .. (has_restart and ", after a restart" or ""), function()
      simulate(CONFIRMED, 2 * MIB, function(s)
        local written = fill(s, "log, 3000")
        assert.is_true(written * 3000 > MIB)
        if has_restart then
          s:restart("gateway")
          s:run(5)
        end
        s:heal()
        s:run(60)
        assert.equal(written, s:eval("centre", "return count(log)"))
        assert.is_true(s:eval("gateway", "return count(log)") < 64)
        assert.is_true(s:disk_usage("gateway") < MIB)
        assert_writes(s, 3000)
      end)
    end)
  end

  it("drops a whole backlog that is older than keep.time as soon as it is confirmed", function()
    simulate("{ confirmed_by = 'centre', time = 600 }", 2 * MIB, function(s)
      fill(s, "log, 3000")
      s:run(800)
      assert.not_matches("take a new one", s:output("gateway"))
      s:heal()
      s:run(90)
      assert.equal(0, s:eval("gateway", "return count(log)"))
      assert.equal(1, select(2, s:output("gateway"):gsub("confirmed entries are deleted before keep.time", "")))
      assert_writes(s, 3000)
    end)
  end)

  it("says when its confirmed entries will be old enough to go", function()
    simulate("{ confirmed_by = 'centre', time = 7200 }", MIB, function(s)
      s:eval("gateway", "log.events:on('disk_error', function(err) told = err.hint end)")
      fill(s, "log, 3000")
      assert.matches("older than keep.time in 2 h", s:eval("gateway", "told"))
      s:heal()
      s:run(3600)
      local hint = s:eval("gateway", "fill(log, 3000) return select(2, log:emit('Reading', ('x'):rep(100000))).hint")
      local minutes = assert(hint:match("are confirmed; the next entries are older than keep.time in 1 h (%d+) min.*keep.bytes"), hint)
      s:run(3600 + (minutes - 2) * 60)
      assert.equal(0, fill(s, "log, 100000"))
      s:run(240)
      assert_writes(s, 100000)
    end)
  end)

  it("drops fewer entries than make a batch", function()
    simulate(CONFIRMED, 2 * MIB, function(s)
      assert.is_true(fill(s, "log, 100000") < 64)
      s:heal()
      s:run(60)
      assert_writes(s, 100000)
    end)
  end)

  -- A dropped opening moves to the table of cursors, and splits its page if that is nearly full. The last database stays small.
  it("drops entries although that takes new pages before it frees any #slow", function()
    for cursors, disk_bytes in pairs({ [15] = 600000, [16] = 600000, [17] = 600000, [18] = 330000 }) do
      simulate(CONFIRMED, disk_bytes, function(s)
        s:eval("gateway", "for i = 1, ... do log:on('Other', print, { cursor = ('c'):rep(150) .. i }) end", cursors)
        s:eval("gateway", "log:emit('Other', '')")
        s:run(2)
        for _ = 1, 4 do
          s:restart("gateway")
          s:run(0.5)
        end
        fill(s, "log, 10000")
        fill(s, "log, 10")
        s:heal()
        s:run(90) -- The unused cursors keep the entries for a minute.
        assert_writes(s, 10000)
      end)
    end
  end)

  for name, confirmers in pairs({ ["the centre"] = "centre", ["a majority"] = { majority = true } }) do
    it("drops entries of an author of whom " .. name .. " has more than it can fetch", function()
      simulate(CONFIRMED, nil, function(s)
        local open_both_ways = "both = assert(node:journal('both', { codec = 'raw', keep = ... })) both.events:on('disk_error', print)"
        s:eval("centre", open_both_ways)
        s:eval("gateway", open_both_ways, { confirmed_by = confirmers })
        s:heal()
        s:ready()
        s:eval("centre", "assert(both:emit('Order', 'first', { holders = 1, timeout = 60 }))")
        s:cut("gateway")
        s:limit_disk("gateway", s:disk_usage("gateway") + MIB)
        fill(s, "both, 3000")
        s:eval("centre", "assert(both:emit('Order', ('x'):rep(100000)))")
        s:heal()
        s:run(60)
        assert.equal(1, s:eval("centre", "return both:stats().holders_in_step"))
        assert.is_true(s:eval("gateway", "return both:emit('Reading', ('x'):rep(3000)) ~= nil"))
      end, { cluster = { members = 2 } })
    end)
  end

  it("drops small entries whose keys lie all over their index", function()
    simulate(CONFIRMED, MIB, function(s)
      fill(s, "log, 10, true")
      s:heal()
      s:run(120)
      assert.is_true(s:eval("gateway", "return count(log)") < 64)
      assert_writes(s, 3000)
    end)
  end)

  it("drops by age, while its script goes on emitting and a cursor has yet to be saved #slow", function()
    simulate("{ time = 600 }", MIB, function(s)
      local written = fill(s, "log, 3000")
      s:eval("gateway", [[
        log:on("Reading", function() end, { cursor = "late", from = "start" })
        require("holt").every(0.3, function() log:emit("Other", ("x"):rep(20000)) end)]])
      s:run(300)
      assert.equal(written, s:eval("gateway", "return count(log)"))
      s:run(500)
      assert.equal(0, s:eval("gateway", "return count(log)"))
      assert.is_true(s:eval("gateway", "return log:read { filter = 'Other' }() ~= nil"))
    end)
  end)

  for name, keep in pairs({ entries = "{ entries = 10 }", bytes = "{ bytes = 30000 }" }) do
    it("follows a new limit of " .. name, function()
      simulate("nil", MIB, function(s)
        fill(s, "log, 3000")
        s:eval("gateway", ("log:close() log = open('readings', %s)"):format(keep))
        s:run(30)
        assert.is_true(s:eval("gateway", "return count(log)") <= 11)
        assert_writes(s, 3000)
      end)
    end)
  end

  it("makes room for one journal in another", function()
    simulate(CONFIRMED, 2 * MIB, function(s)
      s:eval("gateway", "other = open('other') for _ = 1, 10 do assert(log:emit('Reading', ('x'):rep(100000))) end")
      fill(s, "other, 50000")
      s:heal()
      s:run(60)
      assert.is_true(fill(s, "other, 50000") >= 10)
    end)
  end)
end)

describe("a small journal on a disk that another file has filled", function()
  it("says once that it has no reserve, and takes one when there is room", function()
    simulate(CONFIRMED, nil, function(s)
      local function count_warnings()
        return select(2, s:output("gateway"):gsub("has no reserve yet", ""))
      end
      s:eval("gateway", "for _ = 1, 100 do assert(log:emit('Reading', ('x'):rep(1000))) end")
      s:stop("gateway")
      s:run(5)
      s:limit_disk("gateway", s:disk_usage("gateway") + 80000)
      s:restart("gateway")
      s:run(5)
      fill(s, "log, 1000")
      assert.equal(1, count_warnings())
      s:limit_disk("gateway")
      s:run(5)
      assert_writes(s, 10)
      s:limit_disk("gateway", s:disk_usage("gateway"))
      fill(s, "log, 10")
      s:heal()
      s:run(30)
      assert_writes(s, 10000)
      assert.equal(1, count_warnings())
    end)
  end)
end)

describe("a journal on a real disk", function()
  local function run_on_tmpfs(size, commands)
    local script = ('cd "$0"; mkdir card; mount -t tmpfs -o size=%s none card || exit; echo mounted; HOLT=$1; %s'):format(size, commands)
    local executable = assert(holt.process.run({ "realpath", test.executable })).stdout:gsub("\n", "")
    local result = assert(holt.process.run({ "unshare", "-rm", "sh", "-c", script, test.folder(), executable }, { timeout = 60 }))
    return result.stdout:match("^mounted\n(.*)"), result.stderr
  end

  it("keeps its reserve while it is closed and another file takes all space", function()
    test.write("write.lua", [[
      local node = require("holt").node { data = "card" }
      local log = assert(node:journal("readings", { codec = "raw" }))
      for _ = 1, 100 do assert(log:emit("Reading", ("x"):rep(20000))) end
      node:close()]])
    test.write("drop.lua", [[
      local holt = require "holt"
      local node = holt.node { data = "card" }
      local log = assert(node:journal("readings", { codec = "raw", keep = { entries = 1 } }))
      repeat holt.sleep(0.05) until log:stats().bytes < 1000000
      print(log:emit("Reading", ("x"):rep(20000)) ~= nil, (log:verify()))
      node:close()]])
    local output, errors = run_on_tmpfs("8m", "$HOLT run write.lua; cat /dev/zero >card/filler; timeout 20 $HOLT run drop.lua")
    if not output then
      return pending("no small file system can be mounted here")
    end
    assert.equal("true\ttrue\n", output, errors)
  end)

  it("says that a store without a reserve needs room once, and then frees it #slow", function()
    test.write("fill.lua", [[
      local node = require("holt").node { data = "card" }
      local log = assert(node:journal("readings", { codec = "raw" }))
      for _ = 1, 200 do assert(log:emit("Reading", ("x"):rep(20000))) end
      node:close()]])
    test.write("open.lua", [[
      local node = require("holt").node { data = "card" }
      assert(node:journal("readings", { codec = "raw" }))
      node:close()]])
    test.write("drop.lua", [[
      local holt = require "holt"
      local node = holt.node { data = "card" }
      local log = assert(node:journal("readings", { codec = "raw", keep = { entries = 1 } }))
      repeat holt.sleep(0.05) until log:stats().bytes - log:stats().bytes_free < 1000000
      print(log:emit("Reading", ("x"):rep(20000)) ~= nil, (log:verify()))
      node:close()]])
    local output, errors = run_on_tmpfs("12m", [[
      head -c 4M /dev/zero >card/other
      $HOLT run fill.lua
      sqlite3 "$(find card -name journal.db)" "PRAGMA wal_checkpoint(TRUNCATE)" >/dev/null # The write-ahead log holds the reserve.
      cat /dev/zero >card/filler
      truncate -s -48K card/filler # That is enough to open the store, and too little for its reserve.
      $HOLT run open.lua
      rm card/other
      timeout 20 $HOLT run drop.lua]])
    if not output then
      return pending("no small file system can be mounted here")
    end
    assert.matches("free 4 MiB once", errors)
    assert.equal("true\ttrue\n", output, errors)
  end)

  it("fills nearly half of a tiny disk with entries", function()
    test.write("fill.lua", [[
      local node = require("holt").node { data = "card" }
      local log, count = assert(node:journal("readings", { codec = "raw" })), 0
      while log:emit("Reading", ("x"):rep(1000)) do count = count + 1 end
      print(count)
      node:close()]])
    local output, errors = run_on_tmpfs("600k", "$HOLT run fill.lua")
    if not output then
      return pending("no small file system can be mounted here")
    end
    assert.is_true(tonumber(output) >= 270, output .. errors)
  end)
end)
