-- Signals that the handler of a group sends: their time, their wait for a run, and the timeouts that wait for the group.
-- Tags: sample=2
local test = require("holt.test")

-- A run takes scans until a wait times out, and returns their values.
local HUB = [[
holt = require "holt"
node = holt.node { cluster = { members = MEMBERS }, backoff_max = tonumber(arg[1]) }
log, calls = assert(node:journal("scans", { codec = "json" })), 0
flow = node:workflow("flow", function(w, input)
  local seen = {}
  if input.sleep then w:sleep("sleep", input.sleep) end
  for i = 1, input.count or 1 do
    local name, value = w:wait("scan " .. i, "scan", { timeout = input.timeout })
    if not name then break end
    seen[i] = value
  end
  return table.concat(seen, " ")
end)
function send(scan, entry)
  calls = calls + 1
  assert(not is_broken, "the handler is broken")
  assert(node:txn(function(t)
    t:signal(flow, scan.run, "scan", scan.value, { id = scan.id })
    t:ack(entry)
  end))
end
function scan(run, value, id) assert(log:emit("Scan", { run = run, value = value or "seen", id = id })) end
function early(run) return node:map("workflow.flow.runs", { key_codec = "raw" }):get("early:" .. run) end
function alert(rules)
  local status, privacy = node:status(), require("holt.monitor.privacy")
  status.failing_owners = {}
  for _, each in ipairs(require("holt.monitor.alerts")(node, status, {}, privacy[rules or "ALL"])) do
    if each.code == "held_timeouts" then return each.message end
  end
end
]]
local GROUP = [[log:on("Scan", send, { group = "parcels" })]]

local function simulate(code, given, scenario)
  given.nodes, given.seeds, given.args = given.nodes or 1, given.seeds or 1, given.args or { "5" }
  given.script = test.write("hub.lua", HUB:gsub("MEMBERS", given.nodes) .. code)
  test.sim("signals from a group", given, function(s)
    s:ready()
    scenario(s)
  end)
end

local function start(s, id, input)
  s:eval("n1", "assert(flow:start(...))", id, input)
end

local function result(s, id)
  return s:eval("n1", "select(2, assert(flow:result(..., { wait = 100 })))", id)
end

local function hold(s, id)
  return s:eval("n1", "flow:get(...).held_by", id)
end

-- The group sends its first signal, and the grace period after the start passes.
local function feed(s)
  start(s, "first", {})
  s:eval("n1", "scan('first')")
  assert.equal("seen", result(s, "first"))
  s:run(7)
end

describe("a group's signal for a run that does not exist", function()
  for _, way in ipairs({
    { "t:signal", GROUP },
    { "a returned error", [[log:on("Scan", function(scan) calls = calls + 1 return flow:signal(scan.run, "scan", scan.value) end,
      { group = "parcels", retries = 0 })]] },
    { "a branch", [[log:on("Scan", function(...) holt.timeout(5, send, ...) end, { group = "parcels" })]] },
  }) do
    it("waits for the run, before later signals, and causes no error: " .. way[1], function()
      simulate(way[2], {}, function(s)
        s:eval("n1", "scan('a', 1) scan('a', 2)")
        s:run(1)
        assert.equal(4, s:eval("n1", "calls"))
        start(s, "a", { sleep = 1, count = 3 })
        s:eval("n1", "assert(flow:signal('a', 'scan', 3))")
        assert.equal("1 2 3", result(s, "a"))
        assert.is_nil(s:eval("n1", "early('a')"))
        assert.not_matches("has no run", s:output("n1"))
        for _, record in ipairs(s:eval("n1", "node:status().handlers")) do
          assert.equal(0, record.errors, record.name)
        end
      end)
    end)
  end

  it("gives not_found to a handler that deals with it, and to a handler without a group", function()
    simulate([[
      codes = {}
      log:on("Scan", function(scan) table.insert(codes, select(2, flow:signal(scan.run, "scan")).code) end, { group = "parcels" })
      log:on("Scan", function(scan) return flow:signal(scan.run, "scan") end, { cursor = "c", retries = 0 })]], {}, function(s)
      s:eval("n1", "scan('a')")
      s:run(1)
      assert.same({ "not_found" }, s:eval("n1", "codes"))
      assert.is_nil(s:eval("n1", "early('a')"))
    end)
  end)

  it("counts once for its id, also beside a direct signal", function()
    simulate(GROUP, {}, function(s)
      s:eval("n1", "scan('a', 1, 'x') scan('a', 1, 'x') scan('a', 2, 'y')")
      s:run(1)
      start(s, "a", { sleep = 1, count = 5, timeout = 5 })
      s:eval("n1", "assert(flow:signal('a', 'scan', 2, { id = 'y' }))")
      s:run(2)
      s:eval("n1", "assert(flow:signal('a', 'scan', 1, { id = 'x' }))")
      assert.equal("1 2", result(s, "a"))
    end)
  end)

  it("keeps its place in front of a full inbox #slow", function()
    simulate(GROUP .. [[ flow = node:workflow("other", function(w) w:wait("go", "go") end)]], {}, function(s)
      s:eval("n1", "for i = 1, 1000 do scan('a', ('e'):rep(250) .. i) end")
      s:run(20)
      s:eval("n1", "assert(flow:pause()) assert(flow:start('a')) for i = 1, 1000 do assert(flow:signal('a', 'scan', ('d'):rep(250))) end")
      s:eval("n1", "assert(flow:resume())")
      s:run(1)
      local inbox = s:eval("n1", "flow:get('a').inbox")
      assert.same({ 2000, ("e"):rep(250) .. 1, ("e"):rep(250) .. 1000 }, { #inbox, inbox[1].value, inbox[1000].value })
      s:eval("n1", "assert(flow:cancel('a'))")
      s:run(1)
      assert.equal("canceled", s:eval("n1", "flow:get('a').state"))
    end)
  end)

  it("fails with limit beyond the size of an inbox", function()
    simulate([[log:on("Scan", send, { group = "parcels", retries = 0 })
      log.events:on("error", function(err) code = err.code end)]], {}, function(s)
      s:eval("n1", "for i = 1, 5 do scan('a', ('x'):rep(60000)) end")
      s:run(1)
      assert.same({ 4, "limit" }, s:eval("n1", "{ #early('a'), code }"))
    end)
  end)

  for _, starting in ipairs({
    "node:txn(function(t) t:start(flow, order.run, { timeout = 1 }) t:ack(entry) end)",
    "flow:start(order.run, { timeout = 1 })",
  }) do
    it("reaches a run that a lagging group starts, unless the entry of that start is over an hour newer: " .. starting, function()
      local STARTER = 'log:on("Order", function(order, entry) while is_slow do holt.sleep(600) end assert(%s) end, { group = "parcels" })'
      simulate(GROUP .. STARTER:format(starting), {}, function(s)
        s:eval("n1", "is_slow = true assert(log:emit('Order', { run = 'timely' })) scan('timely') scan('reused')")
        s:run(3700)
        s:eval("n1", "assert(log:emit('Order', { run = 'reused' })) is_slow = false")
        s:run(600)
        assert.same({ "seen", "" }, { result(s, "timely"), result(s, "reused") })
      end)
    end)
  end

  it("is dropped by a run that starts over an hour later or never waits, and expires after a week", function()
    simulate(GROUP, {}, function(s)
      s:eval("n1", "scan('late') scan('brief') scan('never')")
      s:run(1)
      start(s, "brief", { count = 0 })
      result(s, "brief")
      assert.is_nil(s:eval("n1", "early('brief')"))
      s:run(3700)
      start(s, "late", { timeout = 1 })
      assert.equal("", result(s, "late"))
      assert.matches("run 'late' drops 1 signal that", s:output("n1"))
      local ttl = s:eval("n1", "node:map('workflow.flow.runs', { key_codec = 'raw' }):ttl_of('early:never')")
      assert.near(7 * 86400 - 3700, ttl, 10)
    end)
  end)
end)

describe("a timeout in a workflow that a group feeds", function()
  it("waits for a failing handler, whose signal counts from its entry", function()
    simulate(GROUP, { errors = "ignore" }, function(s)
      feed(s)
      for _, id in ipairs({ "timely", "late", "lost" }) do
        start(s, id, { timeout = 5 })
      end
      s:eval("n1", "is_broken = true scan('timely')")
      s:run(6)
      s:eval("n1", "scan('late')")
      assert.is_nil(s:eval("n1", "alert()"))
      s:run(70)
      local held_by = hold(s, "lost")
      assert.same({ "journal", "scans", "scan 1" }, { held_by.kind, held_by.target, held_by.step })
      assert.matches("group 'parcels' of journal 'scans' has not", s:eval("n1", "alert()"))
      assert.is_nil(s:eval("n1", "alert('NOTHING')"))
      s:eval("n1", "is_broken = false")
      assert.same({ "seen", "", "" }, { result(s, "timely"), result(s, "late"), result(s, "lost") })
      assert.is_nil(s:eval("n1", "alert()"))
    end)
  end)

  it("counts a batch's signal from the entry that it names, or else from the oldest", function()
    simulate([[function begin() log:on("Scan", function(scans, entries)
      assert(node:txn(function(t)
        for i, scan in ipairs(scans) do
          t:signal(flow, scan.run, "scan", "seen", { entry = scan.run == "named" and entries[i] or nil })
        end
        t:ack(entries)
      end))
    end, { group = "parcels", batch = 10 }) end begin()]], {}, function(s)
      feed(s)
      s:eval("n1", "log:off('Scan') scan('first')")
      start(s, "named", { timeout = 5 })
      start(s, "unnamed", { timeout = 5 })
      s:run(6)
      s:eval("n1", "scan('named') scan('unnamed') begin()")
      assert.same({ "", "seen" }, { result(s, "named"), result(s, "unnamed") })
    end)
  end)

  it("is on time while the group is idle or busy, which writes nothing without an ask", function()
    simulate(GROUP, { nodes = 3, clients = 1 }, function(s)
      feed(s)
      local applied = s:eval("n1", "node:status().cluster.applied")
      s:run(5)
      assert.equal(applied, s:eval("n1", "node:status().cluster.applied"))
      for _, id in ipairs({ "idle", "busy" }) do
        local began = s:now()
        start(s, id, { timeout = 2 })
        assert.equal("", result(s, id))
        assert.near(2, s:now() - began, 0.5)
        s:go("n2", "for _ = 1, 100 do scan('first') holt.sleep(0.05) end")
      end
    end)
  end)

  it("is answered by another member than the one that has signaled", function()
    simulate(GROUP, { nodes = 3 }, function(s)
      feed(s)
      start(s, "a", { timeout = 3 })
      local other = s:eval("n2", "calls > 0") and "n3" or "n2"
      for _, name in ipairs(s.nodes) do
        s:eval(name, name == other and "true" or "log:off('Scan')")
      end
      assert.equal("", result(s, "a"))
    end)
  end)

  it("is answered by an idle member after the only one with the first entry has died", function()
    simulate([[if node.name ~= "n1" then log:close() end]], { nodes = 3 }, function(s)
      s:eval("n1", GROUP)
      s:run(7)
      -- n2 writes what a first signal writes, without an entry that could reach n1.
      s:eval("n2", [[
        local member = { name = require("holt.journal.feeds").name_of("scans/parcels/Scan"), handler = { log = log, group = "parcels" } }
        assert(node:txn(function(t) require("holt.workflow.feeds.records").add(t, member, flow.store, node:time()) end))]])
      assert.same({ "flow" }, s:eval("n1", "log:release()"))
      s:crash("n2")
      s:run(10)
      start(s, "a", { timeout = 1 })
      assert.equal("", result(s, "a"))
    end)
  end)

  it("advises no --forget while the group waits for its writers after a long outage", function()
    simulate(GROUP, {}, function(s)
      feed(s)
      s:eval("n1", "log:off('Scan')")
      start(s, "a", { timeout = 1 })
      s:run(2)
      s:crash("n1")
      s:run(600)
      s:restart("n1")
      s:run(3)
      assert.matches("group 'parcels' has just started", hold(s, "a").text)
      assert.is_nil(s:eval("n1", "alert()"))
      assert.equal("", result(s, "a"))
    end)
  end)

  it("waits while the journal cannot write, and then for a whole grace period", function()
    simulate([[require("holt.core").journal_is_writable = function() return not is_full end ]] .. GROUP, {}, function(s)
      feed(s)
      s:eval("n1", "is_full = true")
      start(s, "a", { timeout = 1 })
      s:run(30)
      assert.equal("journal", hold(s, "a").kind)
      s:eval("n1", "is_full = false")
      local began = s:now()
      assert.equal("", result(s, "a"))
      assert.near(6.5, s:now() - began, 0.6)
    end)
  end)

  it("waits 36 s after a start with the default settings", function()
    simulate(GROUP, { args = { "default" } }, function(s)
      feed(s)
      start(s, "a", { timeout = 1 })
      assert.equal("", result(s, "a"))
      assert.near(36.5, s:now(), 1)
    end)
  end)

  it("waits 1.2 times backoff_max after a start, and then for what the writers have brought", function()
    simulate([[if node.name == "c1" then flow:close() else ]] .. GROUP .. " end", { clients = 1 }, function(s)
      feed(s)
      start(s, "away", { timeout = 3 })
      start(s, "lost", { timeout = 3 })
      s:run(1)
      s:crash("n1")
      s:eval("c1", "scan('away')")
      s:run(60)
      local began = s:now()
      s:restart("n1")
      s:wait_until("the hub is up", function() return s:eval("n1", "flow ~= nil") end)
      assert.same({ "seen", "" }, { result(s, "away"), result(s, "lost") })
      assert.near(6.5, s:now() - began, 0.6)
    end)
  end)

  it("does not wait for a writer that is offline", function()
    simulate([[if node.name == "c1" then flow:close() else ]] .. GROUP .. " end", { clients = 1 }, function(s)
      feed(s)
      start(s, "a", { timeout = 3 })
      s:cut("c1", "n1")
      s:eval("c1", "scan('a')")
      assert.equal("", result(s, "a"))
    end)
  end)

  it("goes on after a reload", function()
    simulate(GROUP, {}, function(s)
      feed(s)
      s:reload("n1")
      local began = s:now()
      start(s, "a", { timeout = 2 })
      assert.equal("", result(s, "a"))
      assert.near(2, s:now() - began, 0.5)
      assert.not_matches("warning", s:output("n1"))
    end)
  end)

  for _, way in ipairs({
    { "release with forget", "assert(log:release({ forget = true })[1] == 'flow')" },
    { "drop_place", "assert(log:drop_place('Scan', { group = 'parcels' }))" },
  }) do
    it("waits for a removed group until " .. way[1], function()
      simulate(GROUP, {}, function(s)
        feed(s)
        s:eval("n1", "log:off('Scan')")
        start(s, "a", { timeout = 1 })
        s:run(100)
        s:eval("n1", "assert(log:release())")
        s:run(1)
        assert.matches("holt journal release scans --forget", hold(s, "a").text, 1, true)
        assert.matches("holt journal release scans --forget", s:eval("n1", "alert()"), 1, true)
        s:eval("n1", way[2])
        s:run(1)
        assert.equal("done", s:eval("n1", "flow:get('a').state"))
        assert.same({}, s:eval("n1", "log:release()"))
      end)
    end)
  end

  it("waits again for a forgotten group from its next signal on", function()
    simulate(GROUP, {}, function(s)
      feed(s)
      s:eval("n1", "assert(log:release({ forget = true }))")
      s:run(1)
      s:eval("n1", "scan('first')")
      s:run(1)
      s:eval("n1", "log:off('Scan')")
      start(s, "a", { timeout = 1 })
      s:run(10)
      assert.equal("journal", hold(s, "a").kind)
    end)
  end)

  it("does not wait for a handler of log:once, nor for a group whose record is destroyed", function()
    simulate([[log:once("Scan", send, { group = "once" })]], {}, function(s)
      feed(s)
      start(s, "a", { timeout = 1 })
      assert.equal("", result(s, "a"))
      s:eval("n1", GROUP)
      s:run(5)
      s:eval("n1", "log:off('Scan') assert(node:map('holt.places'):clear())")
      start(s, "b", { timeout = 1 })
      assert.equal("", result(s, "b"))
    end)
  end)

  it("loses to no scan that was stored in time, under all faults #slow", function()
    simulate(GROUP, { nodes = 3, clients = 1, faults = { "all", every = 2 }, seeds = 3, errors = "ignore" }, function(s)
      repeat
        s:run(1)
      until s:eval(s:random(3), "log and log:emit('Scan', { run = 'first' }) and (log:release() or {})[1]")
      local is_scanned = {}
      for i = 1, 40 do
        local id, node = "r" .. i, s:random(3)
        local is_stored = i % 2 == 0 and s:eval(node, "log and log:emit('Scan', { run = ..., value = 'seen' }, { holders = 2 })", id)
        if s:eval(node, "flow and flow:start(..., { timeout = 1 })", id) and (is_stored or i % 2 == 1) then
          is_scanned[id] = is_stored and true or false
        end
        s:run(0.5)
      end
      s:calm()
      s:run(30)
      for id, was_scanned in pairs(is_scanned) do
        assert.equal(was_scanned and "seen" or "", result(s, id), id)
      end
    end)
  end)
end)
