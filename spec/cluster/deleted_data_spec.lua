-- Files of a running node are deleted.
local holt = require("holt")
local test = require("holt.test")

local SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = %s }
  count = 0
  function set()
    assert(node:map("m"):set(count + 1, true))
    count = count + 1
    return true
  end
  function emit()
    count = count + 1
    return assert(node:journal("sales"):emit("Sold", tostring(count)))
  end
  function has_alert()
    local alerts = require("holt.monitor.alerts")(node, node:status(), {}, require("holt.monitor.privacy").ALL)
    return require("holt.util.lists").find_by(alerts, "code", "data_deleted") ~= nil
  end
]]
local MEMBER = "{ members = 1 }"
local OUTLAST_CHECK = "for _ = 1, 3 do set() emit() holt.sleep(0.6) end" -- A node checks its files once a second.

local function start(name, cluster, options)
  local data = test.folder() .. "/data-" .. name
  options = options or {}
  options.name = name
  options.script = SCRIPT:format(cluster)
  options.flags = { "--data", data }
  return test.start(options), data
end

-- A deletion fails when the node creates a file meanwhile, so it is repeated.
local function run(...)
  local command = { ... }
  test.wait_until(function() return holt.process.run(command).code == 0 end)
end

local function shell(...)
  local command = test.holt(...)
  assert.equal(0, (command:wait()), command:output())
end

-- Do what the warning advises, and what the manual adds.
local function save_and_restore(node, data)
  local file = test.folder() .. "/saved.backup"
  node:wait_output("holt backup FILE %-%-local %-%-journals")
  assert.matches(("'%s' were deleted"):format(data), node:output(), 1, true)
  shell("backup", file, "--local", "--journals", "--control", node.control)
  node:stop()
  shell("restore", file, "--data", data, "--replace")
  node:restart()
end

describe("a node whose files are deleted", function()
  for what, types in pairs({ ["directory"] = "d,f", ["files #slow"] = "f" }) do
    it("keeps its confirmed writes, and saves them in a backup, without its " .. what, function()
      local node, data = start("m", MEMBER)
      node:eval("set()")
      run("find", data, "-type", types, "-delete")
      node:wait_for("pcall(set) return has_alert()")
      local count = node:eval("pcall(set) return count")
      save_and_restore(node, data)
      assert.equal(count, node:eval("assert(node:barrier(20)) return node:map('m'):size()"))
      assert.is_false(node:eval("has_alert()"))
    end)
  end

  it("notices the loss of its snapshot and of its identity while idle, and a scrub repairs each #slow", function()
    local node, data = start("m", MEMBER)
    node:eval("set() assert(node:scrub())")
    for _, name in ipairs({ "snapshot", "identity" }) do
      run("find", data, "-name", name .. "*", "-delete")
      node:wait_output(name .. "[^\n]*was deleted[^\n]*holt member scrub")
      assert.is_true(node:eval("has_alert()"))
      shell("member", "scrub", "--control", node.control)
      node:wait_for("not has_alert()")
    end
    node:kill()
    node:restart()
    assert.equal(1, node:eval("assert(node:barrier(20)) return node:map('m'):size()"))
  end)

  it("advises no scrub while idle, if the files of its log are gone too #slow", function()
    local node, data = start("m", MEMBER)
    node:eval("set() holt.sleep(0.3)") -- The commit index is written a moment later.
    run("find", data, "-name", "*.wal", "-delete")
    run("rm", data .. "/identity")
    node:wait_output("deleted")
    assert.not_matches("scrub", node:output())
    save_and_restore(node, data)
    assert.equal(1, node:eval("assert(node:barrier(20)) return node:map('m'):size()"))
  end)

  it("is silent about the snapshots that it replaces itself #slow", function()
    local node = start("m", "{ members = 1, snapshot_threshold = 10 }")
    node:eval("local deadline = holt.now() + 2 while holt.now() < deadline do set() end")
    assert.not_matches("deleted", node:output())
  end)

  it("saves each confirmed write after it has failed to begin a new file #slow", function()
    local node, data = start("m", MEMBER)
    node:eval("emit() assert(node:ready(20))")
    run("rm", "-r", data)
    local confirmed = node:eval("for i = 0, 200 do if not node:map('m'):set(i, ('x'):rep(1 << 20)) then return i end end", 60)
    node:wait_output("stopped taking part; save its data")
    test.holt("status", "--control", node.control):wait_output("data +DELETED")
    save_and_restore(node, data)
    assert.equal(confirmed, node:eval("assert(node:barrier(20)) return node:map('m'):size()"))
  end)

  for _, part in ipairs({ "", "/journal/journal.db", "/journal/journal.db-wal" }) do
    it(("saves its journals in a backup, without DATA%s #slow"):format(part), function()
      local node, data = start("a", "nil")
      node:eval("emit()")
      run("rm", "-r", data .. part)
      node:wait_for("emit() and has_alert()")
      local count = node:eval("emit() return count")
      save_and_restore(node, data)
      node:eval("node:journal('sales'):on('Sold', function() count = count + 1 end, { from = 'start' })")
      node:wait_for("count == " .. count)
    end)
  end

  it("saves a journal that it has closed #slow", function()
    local node, data = start("a", "nil")
    node:eval("emit()")
    run("rm", "-r", data)
    node:wait_for("emit() node:journal('sales'):close() return has_alert()")
    local count = node:eval("count")
    save_and_restore(node, data)
    node:eval("node:journal('sales'):on('Sold', function() count = count + 1 end, { from = 'start' })")
    node:wait_for("count == " .. count)
  end)

  it("notices that a copy has replaced its log #slow", function()
    local node, data = start("m", MEMBER)
    node:eval("set() holt.sleep(0.5) set()")
    run("cp", "-a", data, data .. ".copy")
    run("cp", "-a", "--remove-destination", data .. ".copy/.", data)
    node:wait_for("set() and has_alert()")
  end)

  it("is silent about a database that is a symbolic link #slow", function()
    local node, data = start("a", "nil")
    node:eval("emit()")
    node:stop()
    run("mv", data .. "/journal/journal.db", data .. ".db")
    run("ln", "-s", data .. ".db", data .. "/journal/journal.db")
    node:restart()
    node:eval("for _ = 1, 3 do emit() holt.sleep(0.6) end")
    assert.is_false(node:eval("has_alert()"))
  end)

  it("notices the loss of an offline map, which a restart stores again #slow", function()
    local open = "copy = node:map('m', { offline = true })"
    local member = start("m", MEMBER)
    local client, data = start("c", "{ client = true }", { connect = { member }, listen = false })
    client:eval(open)
    client:wait_for("set() and copy:get(1)")
    run("rm", "-r", data)
    test.wait_until(function() return member:eval("set()") and client:eval("has_alert()") end)
    client:wait_output("restart it while it reaches a member")
    client:restart()
    client:eval(open)
    client:wait_for("copy:get(1)")
    assert.is_false(member:eval("has_alert()"))
  end)

  it("is silent about a renamed directory, and warns once when that is deleted #slow", function()
    local node, data = start("m", MEMBER)
    node:eval("set() emit()")
    run("mv", data, data .. ".moved")
    node:eval(OUTLAST_CHECK)
    assert.is_false(node:eval("has_alert()"))
    run("cp", "-al", data .. ".moved", data .. ".linked")
    run("rm", "-r", data .. ".moved")
    node:eval(OUTLAST_CHECK)
    node:stop()
    assert.equal(1, select(2, node:output():gsub("were deleted", "")))
  end)
end)
