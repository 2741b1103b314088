-- Signals from a group on real processes: after a restore, with few permissions, and beside the previous release.
-- Tags: timers http release
local carry = require("spec.helper.carry")
local holt = require("holt")
local releases = require("spec.helper.releases")
local test = require("holt.test")
local timers = require("spec.helper.timers")
local webs = require("spec.helper.web")

local must, on = carry.must, carry.on

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { backoff_max = 0.1, cluster = { name = "shop", CLUSTER } }
  log = assert(node:journal("scans", { codec = "json" }))
  assert(node:ready(60))
  function work()
    flow = node:workflow("flow", function(w, timeout)
      w:wait("begin", "begin")
      return w:wait("arrival", "scan", { timeout = timeout }) or "lost"
    end)
  end
  function group()
    flow = flow or node:workflow("flow")
    log:on("Scan", function(id) return flow:signal(id, "scan") end, { group = "parcels" })
  end
  function order(id, timeout) assert(flow:start(id, timeout)) assert(flow:signal(id, "begin")) end
  function result(id) return select(2, assert(flow:result(id, { wait = 25 }))) end
  function held_by(id) return flow:get(id).held_by or {} end
  function feed() order("first") assert(log:emit("Scan", "first")) assert(result("first") == "scan") end
  is_up = true]]
local MEMBER, CLIENT = "members = 1, " .. timers.ELECTION, "client = true"

local function path(name)
  return test.folder() .. "/" .. name
end

local function start(name, folder, cluster, given)
  given = given or {}
  local flags = { "--data", path(folder), given.keys }
  local options = { name = name, script = SCRIPT:gsub("CLUSTER", cluster), flags = flags, program = given.program,
    env = { HOLT_AUDIT = "on" }, options = given.options }
  if given.connect then
    options.listen = false
    table.insert(flags, "--connect=" .. given.connect[1]:address())
  end
  local node = test.start(options)
  node:wait_for("is_up")
  return node
end

-- The exit code of a command, and all that it has printed.
local function shell(node, command, subcommand, ...)
  return ("%d %s%s"):format(carry.holt(command, subcommand, "--control=" .. node.control, ...))
end

-- The hub returns from `backup`. It has kept its journal, as if a writer had brought the entries back.
local function restore(hub)
  hub:stop()
  local _, said = must(carry.holt("restore", path("backup"), "--data", path("hub"), "--replace"))
  assert.matches("run: holt journal release JOURNAL", said)
  return start("hub", "hub", MEMBER, { options = { http = "127.0.0.1:0" } })
end

describe("a group that signals, after a restore", function()
  it("holds the timeouts until the release, and leaves a signal that may have been late to an operator #slow", function()
    local hub = start("hub", "hub", MEMBER)
    hub:eval("work() group() feed() assert(flow:start('late', 0.1)) log:off('Scan') order('scanned', 3) order('lost', 3)")
    hub:eval("assert(log:emit('Scan', 'scanned'))")
    hub:wait_for("held_by('scanned').step == 'arrival' and held_by('lost').step == 'arrival' and held_by('late').step == 'begin'")
    hub:wait_for("#node:holders('holt.group.scans/parcels/Scan') == 0")
    must(on(hub, "backup", path("backup")))
    hub:eval("group() assert(flow:signal('late', 'begin')) assert(result('late') == 'lost') assert(log:emit('Scan', 'late'))")
    hub = restore(hub)
    hub:eval("work()")
    hub:wait_for("held_by('lost').kind == 'journal' and held_by('scanned').kind == 'journal'")
    hub:eval("group() assert(flow:signal('late', 'begin'))")
    assert.equal("scan", hub:eval("result('scanned')"))
    hub:wait_for("flow:get('late').state == 'stuck'")
    assert.matches("may have been too late", hub:eval("flow:get('late').error"))
    hub:wait_output("holds the timeouts of workflow 'flow'.* holt journal release scans")
    assert.matches("after a restore.* holt journal release scans", shell(hub, "workflow", "get", "flow", "lost"))
    assert.is_true(hub:eval("node:status().held_timeouts[1].is_restored"))
    local metrics = assert(webs.request("http://" .. hub:http_address() .. "/metrics")).body
    assert.matches('holt_workflow_timeouts_held{workflow="flow",journal="scans"} 1', metrics, 1, true)
    assert.matches("^1 .*nothing to release", shell(hub, "journal", "release", "other"))
    assert.equal("journal", hub:eval("held_by('lost').kind"))
    assert.matches("^0 .*have caught up: flow", shell(hub, "journal", "release", "scans"))
    assert.equal("lost", hub:eval("result('lost')"))
    assert.is_nil(hub:eval("node:status().held_timeouts"))
    hub:wait_output("audit: journal_release done.* object=scans")
  end)

  it("holds them from its first replayed signal on, at a client, if the backup is older than its first signal #slow", function()
    local hub = start("hub", "hub", MEMBER)
    hub:eval("work() order('first')")
    must(on(hub, "backup", path("backup")))
    hub:eval("assert(log:emit('Scan', 'first'))")
    hub = restore(hub)
    start("c", "c", CLIENT, { connect = { hub } }):eval("group()")
    hub:eval("work() assert(result('first') == 'scan') order('lost', 0)")
    hub:wait_for("held_by('lost').kind == 'journal' and node:status().held_timeouts")
    assert.same({ "flow" }, hub:eval("log:release()"))
    assert.equal("lost", hub:eval("result('lost')"))
  end)
end)

describe("a group that signals, with few permissions", function()
  local GROUP = { "use shop", "fetch scans", "append scans", "write holt.places", "write lock:holt.group.scans/parcels/Scan" }

  local function keys(name, rules, ...)
    local words = { "keys", "issue", "--dir", path("keys"), name }
    for _, rule in ipairs(require("holt.util.lists").joined(rules, { ... })) do
      table.move({ "--allow", rule }, 1, 2, #words + 1, words)
    end
    return "--keys=" .. must(carry.holt(words)):gsub("\n$", "")
  end

  local function start_hub()
    must(carry.holt("keys", "init", "--dir", path("keys")))
    return start("hub", "hub", MEMBER, { keys = keys("hub", {}) })
  end

  it("dates its signals and lets them wait with only `produce` #slow", function()
    local hub = start_hub()
    local client = start("c", "c", CLIENT, { connect = { hub }, keys = keys("c", GROUP, "produce workflow.flow.>") })
    hub:eval("assert(log:emit('Scan', 'early'))")
    client:eval("group()")
    hub:wait_for("node:map('workflow.flow.runs', { key_codec = 'raw' }):get('early:early')")
    client:eval("log:off('Scan')")
    hub:eval("work() order('early')")
    assert.equal("scan", hub:eval("result('early')"))
    hub:eval([[assert(log:emit('Scan', 'timely')) order('timely', 1)
      while held_by('timely').step ~= 'arrival' do holt.sleep(0.01) end
      assert(flow:pause())]])
    holt.sleep(1.1) -- The deadline passes.
    client:eval("group()")
    hub:wait_for("flow:get('timely').inbox[1]")
    hub:eval("assert(flow:resume())")
    assert.equal("scan", hub:eval("result('timely')"))
    assert.same({}, hub:eval("log:release()"))
  end)

  it("feeds a workflow whose worker may use nothing else, and is released by an operator with two rules #slow", function()
    local hub = start_hub()
    local client = start("c", "c", CLIENT, { connect = { hub }, keys = keys("c", GROUP, "write workflow.flow.>") })
    local worker = start("w", "w", CLIENT, { connect = { hub }, keys = keys("w", { "use shop", "write workflow.flow.>" }) })
    worker:eval("work()")
    client:eval("group() feed() order('a', 0) assert(result('a') == 'lost') log:off('Scan')")
    hub:wait_for("#node:holders('holt.group.scans/parcels/Scan') == 0")
    client:eval("order('b', 0)")
    client:wait_for("held_by('b').kind == 'journal'")
    holt.sleep(1.5) -- The worker asks again, and checks that the group exists.
    local function release(name, ...)
      return carry.holt("journal", "release", "scans", "--forget", "--connect", hub:address(), keys(name, { "use shop" }, ...))
    end
    assert.matches("holt.places", select(3, release("reader", "read holt.places", "write workflow.flow.>")))
    assert.equal("journal", client:eval("held_by('b').kind"))
    must(release("ops", "write holt.places", "write workflow.flow.>"))
    assert.equal("lost", client:eval("result('b')"))
    hub:wait_output("audit: journal_release done.* object=scans")
  end)
end)

describe("a group that signals, and the previous release", function()
  releases.previous("lets an older worker time out, puts its note back, and holds nothing after the way back", function(OLD)
    local NOTES = "node:map('workflow.flow.runs', { key_codec = 'raw' }):entry('relays:')"
    local hub = start("hub", "hub", MEMBER, { program = OLD })
    hub:eval("work() group() feed() order('open', 600)")
    hub:stop()
    hub = start("hub", "hub", MEMBER)
    hub:eval("work() group() assert(log:emit('Scan', 'open')) assert(log:emit('Scan', 'early'))")
    assert.equal("scan", hub:eval("result('open')"))
    hub:eval("flow:close() flow = node:workflow('flow')")
    local worker = start("w", "w", CLIENT, { connect = { hub }, program = OLD })
    worker:eval("work() order('a', 0)")
    assert.equal("lost", worker:eval("result('a')"))
    worker:stop()
    hub:eval("assert(node:map('workflow.flow.runs', { key_codec = 'raw' }):remove('relays:'))")
    hub:wait_for(NOTES)
    hub:stop()
    hub = start("hub", "hub", MEMBER, { program = OLD })
    assert.same({ "lost", "scan" }, hub:eval([[work() group() order('b', 0) order('c') assert(log:emit('Scan', 'c'))
      return { result('b'), (result('c')) }]]))
    assert.is_nil(hub:eval(NOTES))
    hub:stop()
    hub = start("hub", "hub", MEMBER)
    hub:eval("work() group() order('early')")
    assert.equal("scan", hub:eval("result('early')"))
    hub:wait_for(NOTES)
  end)
end)
