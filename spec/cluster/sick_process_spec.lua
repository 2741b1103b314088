-- What a simulation cannot show of health: Lua that never returns, an idle disk, and a thread that hangs in a sync.
local holt = require("holt")
local test = require("holt.test")

-- Each sync waits for as long as the file that HANG names exists.
local HANGING_DISK = [[
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
int fdatasync(int fd) {
  while (access(getenv("HANG"), F_OK) == 0) usleep(10000);
  return (int)syscall(SYS_fdatasync, fd);
}
int fsync(int fd) { return fdatasync(fd); }
]]
local MEMBER = "holt = require 'holt' node = holt.node { cluster = { members = %d } }"

describe("a real member", function()
  it("hands the lead over when its Lua never returns, and the others say why #slow", function()
    local nodes, by_name = {}, {}
    for i = 1, 3 do
      nodes[i] = test.start({ name = "n" .. i, script = MEMBER:format(3), connect = { table.unpack(nodes) } })
      by_name["n" .. i] = nodes[i]
    end
    local name = nodes[1]:wait_for("node:ready(0) and node:leader()")
    local other = name == "n1" and nodes[2] or nodes[1]
    by_name[name]:eval("holt.go(function() holt.sleep(0.1) while true do os.execute 'sleep 0.01' end end) return true")
    other:wait_for(("(node:leader() or %q) ~= %q"):format(name, name), 60)
    local reason = other:wait_for("for _, m in ipairs(node:members()) do if m.health == 'stalled' then return m.health_reason end end")
    assert.matches("its script", reason)
    by_name[name]:kill()
  end)

  it("finds a hanging disk while it is idle, ends on a signal all the same, and keeps its data #slow", function()
    local library, flag = test.folder() .. "/disk.so", test.folder() .. "/hang"
    assert(os.execute(("LD_PRELOAD= cc -shared -fPIC -o %s %s"):format(library, test.write("disk.c", HANGING_DISK))))
    local node = test.start({ name = "n1", script = MEMBER:format(1), flags = { "--data", test.folder() .. "/data" },
      env = { LD_PRELOAD = library, HANG = flag, ASAN_OPTIONS = "verify_asan_link_order=0" } })
    node:eval("assert(node:map('stock'):set('pear', 1)) holt.sleep(0.5)")
    test.write("hang", "")
    node:wait_for("node:status().cluster.health == 'stalled'", 60)
    assert.matches("health   this member is stalled: its disk", node:holt("status"):wait_output("health[^\n]*"))
    assert.equal(1, node:stop())
    assert.matches("does not finish a write", node:output())
    os.remove(flag)
    node:restart()
    node:wait_for("node:map('stock'):get('pear') == 1")
  end)
end)

describe("a real node whose journal hangs in a sync", function()
  it("fails its probes, keeps its loop free, and ends on a signal #slow", function()
    local library, flag = test.folder() .. "/disk.so", test.folder() .. "/hang"
    local address = "127.0.0.1:" .. test.free_port()
    assert(os.execute(("LD_PRELOAD= cc -shared -fPIC -o %s %s"):format(library, test.write("disk.c", HANGING_DISK))))
    local node = test.start({ name = "edge", flags = { "--data", test.folder() .. "/data", "--http", address },
      script = "holt = require 'holt' node = holt.node { drain_timeout = 1 } log = assert(node:journal('sales'))",
      env = { LD_PRELOAD = library, HANG = flag, ASAN_OPTIONS = "verify_asan_link_order=0" } })
    local hash = node:eval("log:emit('Sale', 'fig')")
    test.write("hang", "")
    node:eval("holt.go(function() log:emit('Sale', 'pear') end) return true")
    node:wait_for("log:stats().problem_code == 'stalled'", 60)
    node:eval("holt.go(function() node:journal('other') end) holt.sleep(0.1)")
    for _, path in ipairs({ "/health", "/ready" }) do
      assert.equal(503, assert(holt.http.request("http://" .. address .. path, { proxy = "" })).status)
    end
    assert.equal(1, node:stop())
    assert.matches("journal does not finish a write", node:output())
    os.remove(flag)
    node:restart()
    assert.equal("fig", node:eval(("log:get(%q).payload"):format(hash)))
  end)
end)

describe("a real node that opens a journal on a hanging disk", function()
  local function start()
    local library, flag = test.folder() .. "/disk.so", test.folder() .. "/hang"
    assert(os.execute(("LD_PRELOAD= cc -shared -fPIC -o %s %s"):format(library, test.write("disk.c", HANGING_DISK))))
    return test.start({ name = "edge", flags = { "--data", test.folder() .. "/data" }, script = "holt = require 'holt' node = holt.node {}",
      env = { LD_PRELOAD = library, HANG = flag, ASAN_OPTIONS = "verify_asan_link_order=0" } })
  end

  it("keeps the time-out, for the first journal and for a further one", function()
    local node = start()
    for _, name in ipairs({ "first", "second" }) do
      local flag = test.write("hang", "")
      assert.equal("timeout", node:eval(("select(2, node:journal(%q, { timeout = 0.1 })).code"):format(name)))
      os.remove(flag)
      node:eval(("assert(node:journal(%q, { timeout = 60 }):emit('Sale', 'fig'))"):format(name))
    end
  end)

  it("warns while an opening without a time-out holds it up #slow", function()
    local node = start()
    local flag = test.folder() .. "/hang"
    node:eval(("holt.go(function() repeat holt.sleep(0.01) until io.open(%q) log = node:journal('sales') end) return true"):format(flag))
    test.write("hang", "")
    node:wait_output("opening the journal 'sales' has held up the process", 60)
    os.remove(flag)
    node:wait_for("log ~= nil")
  end)
end)

describe("a real node whose journal hangs in a read", function()
  local HANGING_READ = [[
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t pread(int fd, void *into, size_t len, off_t offset) {
  while (access(getenv("HANG"), F_OK) == 0) usleep(10000);
  return syscall(SYS_pread64, fd, into, len, offset);
}
ssize_t pread64(int fd, void *into, size_t len, off_t offset) { return pread(fd, into, len, offset); }
]]
  local SCRIPT = [[
holt = require "holt"
log = assert(holt.node {}:journal("sales"))
function read_when(path)
  repeat holt.sleep(0.01) until io.open(path)
  io.open(os.getenv("HANG"), "w"):close()
  payload = log:read { filter = "Sale" }:next().payload
end
]]

  -- A member whose journal has the sales 1 to 300 on its disk only.
  local function start_member(keep)
    local library, flag = test.folder() .. "/disk.so", test.folder() .. "/hang"
    assert(os.execute(("LD_PRELOAD= cc -shared -fPIC -o %s %s"):format(library, test.write("disk.c", HANGING_READ))))
    local node = test.start({ name = "n1", flags = { "--data", test.folder() .. "/data" },
      script = MEMBER:format(1) .. (" log = assert(node:journal('sales', { codec = 'json', keep = %s }))"):format(keep),
      env = { LD_PRELOAD = library, HANG = flag, ASAN_OPTIONS = "verify_asan_link_order=0" } })
    node:eval("local emits = {} for i = 1, 300 do emits[i] = function() assert(log:emit('Sale', i)) end end assert(holt.all(emits))")
    node:stop()
    node:restart()
    node:wait_for("log ~= nil and node:ready(0)")
    return node, flag
  end

  it("stays responsive while a cursor, a group and a replica wait for it, and serves them afterwards #slow", function()
    local node, flag = start_member()
    test.write("hang", "")
    node:eval([[
      by_cursor, by_group = {}, {}
      log:on("Sale", function(n) table.insert(by_cursor, n) end, { cursor = "new" })
      log:on("Sale", function(n) table.insert(by_group, n) end, { group = "new" })
      return true
    ]])
    local replica = test.start({ name = "copy", connect = { node },
      script = "node = require('holt').node {} log = assert(node:journal('sales', { codec = 'json' }))" })
    replica:eval("assert(log:emit('Refund', 1))")
    assert.equal("timeout", node:eval("select(2, log:read { from = 'start', follow = true }:next { timeout = 0 }).code"))
    node:wait_for("log:stats().problem_code == 'stalled'", 60)
    assert.matches("a read does not end", node:holt("status"):wait_output("[^\n]*is stalled[^\n]*"))
    assert.equal(1, node:eval("assert(node:map('stock'):set('pear', 1)) return node:map('stock'):get('pear')"))
    os.remove(flag)
    node:wait_for("#by_cursor >= 300 and #by_group >= 300 and log:stats().writable", 60)
    local sales = {}
    for i = 1, 300 do
      sales[i] = i
    end
    assert.same({ sales, sales }, node:eval("{ by_cursor, by_group }"))
    replica:wait_for("local n = 0 for _ in log:read { filter = 'Sale' } do n = n + 1 end return n == 300")
    node:wait_for("log:read { filter = 'Refund' }:next() ~= nil")
  end)

  it("stays responsive when a replica that is behind comes back #slow", function()
    local node, flag = start_member()
    local replica = test.start({ name = "copy", connect = { node }, flags = { "--data", test.folder() .. "/copy" },
      script = "node = require('holt').node {} log = assert(node:journal('sales', { codec = 'json' }))" })
    node:eval("assert(log:emit('Sale', 301, { holders = 1 }))")
    replica:stop()
    node:eval("assert(log:emit('Refund', 1))")
    node:stop()
    node:restart()
    node:wait_for("log ~= nil and node:ready(0)")
    test.write("hang", "")
    replica:restart()
    node:wait_for("log:stats().problem_code == 'stalled'", 60)
    os.remove(flag)
    replica:wait_for("log:read { filter = 'Refund' }:next() ~= nil")
  end)

  it("takes an entry that follows an old one of its own, when it has just written another #slow", function()
    local node, flag = start_member()
    local replica = test.start({ name = "copy", connect = { node }, flags = { "--data", test.folder() .. "/copy" },
      script = "node = require('holt').node {} log = assert(node:journal('sales', { codec = 'json' }))" })
    node:eval("assert(log:emit('Sale', 301, { holders = 1 }))")
    node:eval("holt.sleep(4.5)") -- The entry leaves the memory.
    replica:eval(([[
      require("holt").go(function()
        require("holt").sleep(0.05)
        repeat os.execute("sleep 0.01") until io.open(%q) -- It does not hear of the next sale meanwhile.
        assert(log:emit("Refund", 1))
      end)
      return true
    ]]):format(flag))
    node:eval(([[
      log:on("Refund", function() has_refund = true end)
      holt.sleep(0.2)
      assert(log:emit("Sale", 302))
      io.open(%q, "w"):close()
      return true
    ]]):format(flag))
    node:wait_for("has_refund or log:stats().problem_code == 'stalled'") -- The commit may have to read.
    os.remove(flag)
    node:wait_for("has_refund")
  end)

  it("stays responsive when a replica with keys comes back, and no author is in memory #slow", function()
    local folder = test.folder()
    local library, flag = folder .. "/disk.so", folder .. "/hang"
    assert(os.execute(("LD_PRELOAD= cc -shared -fPIC -o %s %s"):format(library, test.write("disk.c", HANGING_READ))))
    assert.equal(0, test.holt("keys", "init", "--dir=" .. folder):wait())
    local function start(name, connect, env)
      assert.equal(0, test.holt("keys", "issue", "--dir=" .. folder, name):wait())
      local path = folder .. "/" .. name
      return test.start({ name = name, connect = connect, env = env, flags = { "--data", path, "--keys", path .. ".keys" },
        script = "node = require('holt').node {} log = assert(node:journal('sales', { codec = 'json' }))" })
    end
    local office = start("office", nil, { LD_PRELOAD = library, HANG = flag, ASAN_OPTIONS = "verify_asan_link_order=0" })
    local shop = start("shop", { office })
    shop:eval("assert(log:emit('Sale', 1, { holders = 1 }))")
    shop:stop()
    office:stop()
    office:restart()
    office:wait_for("log ~= nil")
    test.write("hang", "")
    shop:restart()
    office:wait_for("log:stats().problem_code == 'stalled'")
    os.remove(flag)
    shop:eval("assert(log:emit('Sale', 2, { holders = 1 }))")
  end)

  it("stays responsive while retention waits for it #slow", function()
    local node, flag = start_member("{ time = 3600 }")
    test.write("hang", "")
    node:wait_for("log:stats().problem_code == 'stalled'", 60)
    os.remove(flag)
    node:wait_for("log:stats().writable", 60)
  end)

  it("names the file while it hangs, and does not blame the script #slow", function()
    local library, flag = test.folder() .. "/disk.so", test.folder() .. "/hang"
    assert(os.execute(("LD_PRELOAD= cc -shared -fPIC -o %s %s"):format(library, test.write("disk.c", HANGING_READ))))
    local node = test.start({ name = "edge", flags = { "--data", test.folder() .. "/data" }, script = SCRIPT,
      env = { LD_PRELOAD = library, HANG = flag, ASAN_OPTIONS = "verify_asan_link_order=0" } })
    node:eval(("assert(log:emit('Sale', 'fig')) holt.go(read_when, %q) return true"):format(test.folder() .. "/go"))
    test.write("go", "")
    node:wait_output("a read of '[^']*/data/[^']*journal%.db[^']*' has held up the process", 30)
    os.remove(flag)
    node:wait_for("payload == 'fig'")
    node:wait_output("the disk took [%d.]+ s to answer a read")
    assert.not_matches("edge%.lua:6 has held the loop for [1-9]", node:output())
  end)
end)
