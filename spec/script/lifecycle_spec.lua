-- Each kind of resource, idle and in the middle of its work, against each event of its life. spec/helper/lifecycle.lua is the table.
-- Tags: sample=60
local matrix = require("spec.helper.lifecycle")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local EVENTS = { "sigterm", "close", "reload", "refused", "leader", "stall" }

it("every kind of resource has a row", function()
  local kinds, rows = {}, { child = true, nats = true, postgres = true }
  rows["offline map"] = true -- It runs no work. spec/clients/offline_copy_spec.lua reloads it.
  rows.handle, rows.channel = true, true -- Nor do these. spec/script/reload_modules_spec.lua and channel_spec.lua reload them.
  for _, kind in ipairs(require("holt.script.scope").KINDS) do
    kinds[kind] = true
  end
  for kind in pairs(matrix.ROWS) do
    rows[kind] = true
  end
  assert.same(kinds, rows)
end)

-- --- In virtual time ------------------------------------------------------------------------------------------------

-- The first piece takes longer than a lease and less than the drain time. A hook, and the top level of a reload, take a while: the second
-- piece comes meanwhile.
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 }, drain_timeout = 10, request_timeout = 30 }
  LEASE, holt.stash.inbox, holt.stash.pollers = 3, holt.stash.inbox or {}, {}
  local RUN, is_ready = holt.stash.next_run or ..., false
  local function note(what, n) print(("@ %.6f %s %s %s"):format(holt.now(), RUN, what, n)) end
  local function work(n)
    note("begins", n)
    for _ = 1, n == 1 and 50 or 1 do holt.sleep(0.1) end
    note("ends", n)
  end
  local function poll()
    holt.stash.pollers[RUN] = true
    local n = table.remove(holt.stash.inbox, 1)
    if n then work(n) end
  end
  local function keep_polling()
    while true do poll() holt.sleep(0.1) end
  end
  holt.on_stop(function(reason) note("last_hook", reason) end)
  holt.on_stop(function(reason) note("first_hook", reason) holt.sleep(1.5) end)
  do OPEN end
  if holt.stash.next_run then holt.sleep(1.5) end
  is_ready = true
  note("ready", "-")
]]

local function script(name, code)
  return test.write(name, (SCRIPT:gsub("OPEN", function() return code .. "\n" end)))
end

local function reload(s, run, given)
  s:eval("a", "holt.stash.next_run = ...", run)
  return s:reload("a", given)
end

local function start_anew(s)
  s:restart("a", { args = { "new" } })
end

-- `strike` does not wait. `hook` is the reason that the hooks of the old run get; `next` the run that is active in the end.
local events = {
  sigterm = { strike = function(s) s:stop("a") end, mend = start_anew, hook = "stop", next = "new" },
  close = { strike = function(s) assert(s:eval("a", "node:close()")) end, mend = start_anew, hook = "stop", next = "new" },
  reload = { strike = function(s) assert.same({}, assert(reload(s, "new"))) end, hook = "reload", next = "new" },
  refused = { strike = function(s) assert.matches("planted", select(2, reload(s, "new", { fail = true })).message) end, next = "old" },
  leader = { strike = function(s, row) s[row.leads and "cut" or "crash"](s, row.leads and "a" or "c") end,
    mend = function(s) s:heal() end, next = "old" },
  stall = { strike = function(s) s:pause("a", 8) end, next = "old" },
  kept = { strike = function(s) assert.same({}, assert(reload(s, "new"))) end, next = "old" },
}

local function elect(s, name)
  s:ready()
  if s:eval("b", "node:leader()") ~= name then
    assert(s:eval("b", "node:transfer(...)", name))
  end
end

-- What the scripts have noted, by time.
local function notes_of(s)
  local notes = {}
  for _, name in ipairs(s.nodes) do
    for at, run, what, about in s:output(name):gmatch("@ (%S+) (%S+) (%S+) (%S+)") do
      notes[#notes + 1] = { at = tonumber(at), order = #notes, run = run, what = what, about = tonumber(about) or about }
    end
  end
  table.sort(notes, function(a, b) return a.at < b.at or a.at == b.at and a.order < b.order end)
  return notes
end

-- The notes, the answers that the giver got, what the probe saw, and the runs that still poll.
local function play(s, row, event, is_busy)
  local seen = { answers = {}, held = {} }
  local function give(n)
    s:at(s:now(), function()
      local code = "local n = ... return " .. (row.give or "table.insert(holt.stash.inbox, n)")
      seen.answers[n] = s:eval(row.giver or row.give and "b" or "a", code, n) and true or false
    end)
  end
  local function probe(i)
    seen.held[i] = row.held and s:eval("b", row.held.probe)
  end
  elect(s, row.leads and "a" or "c")
  s:run(2)
  if is_busy and row.is_of_earlier_run then
    assert(reload(s, "old"))
  elseif is_busy then
    give(1)
  end
  s:run(1.2)
  s:at(s:now(), function() event.strike(s, row) end)
  s:run(0.3)
  give(2)
  s:run(event == events.stall and 7 or is_busy and 4 or 1) -- shortly before the end of the hooks, or of the stall
  probe(1)
  s:run(1.5)
  probe(2) -- before a lease could end
  s:run(10)
  if event.mend then
    event.mend(s)
  end
  s:run(3)
  elect(s, row.leads and "a" or s:eval("b", "node:leader()"))
  s:run(1)
  s:eval("a", "holt.stash.pollers = {}")
  give(3)
  s:run(3)
  seen.pollers, seen.notes = s:eval("a", "holt.stash.pollers"), notes_of(s)
  return seen
end

-- For each piece the runs that have worked on it, in the words of the table.
local function pieces_of(notes)
  local pieces = { {}, {}, {} }
  for _, note in ipairs(notes) do
    local runs = pieces[note.about]
    if note.what == "begins" then
      runs[#runs + 1] = "cut:" .. note.run
    end
    for i = note.what == "ends" and #runs or 0, 1, -1 do
      if runs[i] == "cut:" .. note.run then
        runs[i] = note.run
        break
      end
    end
  end
  for n, runs in ipairs(pieces) do
    pieces[n] = runs[1] and table.concat(runs, " ") or "-"
  end
  return pieces
end

local function check_pieces(seen, row, cell, is_busy)
  local expected = is_busy and cell or { "-", table.unpack(cell.idle or { cell[2], cell[3] }) }
  for n, piece in ipairs(pieces_of(seen.notes)) do
    assert((" or %s or "):format(expected[n]):find((" or %s or "):format(piece), 1, true),
      ("piece %d: expected '%s', got '%s'"):format(n, expected[n], piece))
    if row.is_answered and seen.answers[n] ~= nil then
      assert.equal(piece ~= "-" and not piece:find("^cut:%a+$"), seen.answers[n], "the answer to piece " .. n)
    end
  end
end

local function check_order(notes, row, event)
  local hooks, is_new_ready, last = {}, false, {}
  for _, note in ipairs(notes) do
    if note.what:find("hook") and note.run ~= "earlier" and note.run ~= "other" then
      hooks[#hooks + 1] = ("%s %s %s"):format(note.run, note.what, note.about)
    elseif note.what == "ready" then
      is_new_ready = is_new_ready or note.run == "new"
    elseif note.what == "begins" then
      assert(note.run ~= "new" or is_new_ready or event.hook == "stop", "the new run works before its top level has returned")
      last = note
    elseif note.what == "ends" then
      assert(not row.is_serial or (last.run == note.run and last.about == note.about), "two pieces run at once")
      assert(note.run ~= "old" or note.about ~= 1 or not hooks[1] or (event == events.close and row.outlives_node),
        "a hook runs before the work has ended")
    end
  end
  assert.same(event.hook and { "old first_hook " .. event.hook, "old last_hook " .. event.hook } or {}, hooks)
end

-- A reload does not run such a module again.
local IN_MODULE = "function package.preload.kept() %s\nend require 'kept'"

local function check_cell(row, name, is_busy)
  local event, others = events[name], script("other.lua", row.others or "")
  local open = name == "kept" and IN_MODULE:format(row.open) or row.open
  local nodes = {
    { name = "a", script = script("a.lua", open), args = { is_busy and row.is_of_earlier_run and "earlier" or "old" } },
    { name = "b", script = others, args = { "other" }, connect = { "a" } },
    { name = "c", script = others, args = { "other" }, connect = { "a", "b" } },
  }
  test.sim(name, { nodes = nodes, seeds = seeds.count(1), options = { backoff_max = 0.5 } }, function(s)
    local seen = play(s, row, event, is_busy)
    local ok, problem = pcall(function()
      check_pieces(seen, row, row.cells[name == "kept" and "refused" or name], is_busy)
      if event ~= events.kept then
        check_order(seen.notes, row, event)
      end
      assert.same(row.give and {} or { [event.next] = true }, seen.pollers, "the runs that go on")
      assert.same(row.held and (row.held[name] or { true, true }) or {}, seen.held, "what is held at the end of the event, and after it")
      assert.not_matches("drain_timeout", s:output("a"))
    end)
    assert(ok, ("%s\n%s"):format(problem, s:output("a")))
  end)
end

local ROWS = require("holt.util.tables").merged(matrix.ROWS, matrix.USES)
local KINDS = require("holt.util.lists").keys(ROWS)
table.sort(KINDS)

for _, kind in ipairs(KINDS) do
  for _, name in ipairs(EVENTS) do
    for _, state in ipairs { "idle", "busy" } do
      it(("%s, %s: %s"):format(kind, state, name), function()
        check_cell(ROWS[kind], name, state == "busy")
      end)
    end
  end
  if not ROWS[kind].is_of_earlier_run then
    it(("%s, busy: a reload that keeps its module"):format(kind), function()
      check_cell(ROWS[kind], "kept", true)
    end)
  end
end

-- --- On real processes ----------------------------------------------------------------------------------------------


-- A handler starts a program, and works until the spec makes a file.
local PARENT = [[
  local holt = require "holt"
  local folder = ...
  node = holt.node { cluster = { members = 3 }, drain_timeout = 30 }
  local function start() return assert(holt.process.spawn { "sleep", "60" }) end
  if node.name == "a" then
    idle = start()
    node:on("piece", function(file)
      busy = start()
      repeat holt.sleep(0.01) until holt.file.stat(folder .. "/" .. file)
      print("ends " .. file)
    end)
    node.events:on("closed", function() print("closed") end)
    if holt.stash.is_bad then
      print("refused " .. idle.pid)
      error("planted")
    end
  end
]]

local function is_running(pid)
  local file <close> = io.open(("/proc/%d/stat"):format(pid))
  return file ~= nil and (file:read("a") or ""):find("%) [^Z]") ~= nil
end

local function wait_for_end(pid)
  test.wait_until(("the program %d has ended"):format(pid), function() return not is_running(pid) end)
end

-- Each returns when the event has reached `a`.
local real_events = {
  refused = function(nodes)
    nodes.a:eval("holt.stash.is_bad = true")
    assert.equal(1, (nodes.a:holt("reload"):wait()))
    nodes.a:eval("holt.stash.is_bad = false")
    wait_for_end(tonumber(nodes.a:wait_output("refused (%d+)")))
  end,
  stall = function(nodes)
    nodes.a:wait_for("node:is_leader() or node:transfer('a')")
    nodes.a:pause()
    nodes.b:wait_for("(node:leader() or 'a') ~= 'a'")
    nodes.a:resume()
  end,
  leader = function(nodes)
    nodes.c:wait_for("node:is_leader() or node:transfer('c')")
    nodes.a:wait_for("node:leader() == 'c'")
    nodes.c:kill()
    nodes.a:wait_for("(node:leader() or 'c') ~= 'c'")
  end,
  reload = function(nodes)
    assert.equal(0, (nodes.a:holt("reload"):wait()))
  end,
  close = function(nodes)
    nodes.a:eval("holt.go(node.close, node)")
    nodes.a:wait_for("require('holt.script.drain').is_draining(node)")
  end,
  sigterm = function(nodes)
    nodes.a.process:kill("TERM")
    nodes.a:wait_for("require('holt.script.drain').is_draining(node)")
  end,
}

for _, cell in ipairs(matrix.CHILD) do
  it("child, idle and busy: " .. cell.event .. " #slow", function()
    local plans = require("holt.topology").mesh { "a", "b", "c" }
    local nodes = test.up { script = test.write("parent.lua", PARENT), nodes = plans, args = { test.folder() } }
    nodes.b:eval("node:flush()")
    nodes.b:emit("piece", "go")
    local pids = { idle = nodes.a:wait_for("idle and idle.pid"), busy = nodes.a:wait_for("busy and busy.pid") }
    real_events[cell.event](nodes)
    assert.same({ true, true }, { is_running(pids.idle), is_running(pids.busy) })
    test.write("go", "")
    nodes.a:wait_output(cell.event == "close" and "closed" or "ends go")
    for state, pid in pairs(pids) do
      if not cell[state] then
        wait_for_end(pid)
      end
    end
    assert.same({ cell.idle, cell.busy }, { is_running(pids.idle), is_running(pids.busy) })
    assert.equal(0, (cell.event == "sigterm" and nodes.a:wait() or nodes.a:stop()))
    wait_for_end(pids.idle)
    wait_for_end(pids.busy)
  end)
end

-- The job computes until the spec makes the file `go`. It says when it has gone on for two seconds since the file `struck`.
local COMPUTER = [[
  local holt = require "holt"
  local folder, drain_timeout, visibility = %q, %s, %s
  node = holt.node { cluster = { client = true }, drain_timeout = drain_timeout, handler_warning = 0 }
  workers = node:queue("pieces"):work({ visibility = visibility }, function()
    workers:close()
    print("begins")
    local since = math.huge
    repeat
      since = os.remove(folder .. "/struck") and holt.now() or since
      if holt.now() > since + 2 then
        since = math.huge
        print("goes on")
      end
    until os.remove(folder .. "/go")
  end)
]]

for _, cell in ipairs(matrix.COMPUTING) do
  it(("worker, computing: %s, drain_timeout %g #slow"):format(cell.event, cell.drain_timeout), function()
    local hub = test.start { name = "hub", script = 'node = require("holt").node { cluster = { members = 1 } }' }
    hub:eval("assert(node:ready(600)) queue = node:queue('pieces', { backoff = 0 })")
    local source = COMPUTER:format(test.folder(), cell.drain_timeout, cell.visibility or 600)
    local a = test.start { name = "a", script = source, connect = { hub }, listen = false }
    hub:eval("assert(queue:put(1))")
    a:wait_output("begins")
    if cell.event == "stall" then
      a:pause()
      hub:wait_for("queue:size() == 1")
      a:resume()
    else
      a.process:kill(cell.event == "reload" and "HUP" or "TERM")
    end
    if cell.drain_timeout == 600 and cell.code then
      test.write("struck", "")
      a:wait_output("goes on")
    end
    if cell.ends then
      test.write("go", "")
    elseif cell.event == "two signals" then
      a.process:kill("TERM")
    end
    assert.equal(cell.code, cell.code and (a:wait()), a:output())
    hub:wait_for("queue:counts().leased == 0")
    assert.equal(cell.next, (hub:eval("(queue:reserve() or {}).attempts")))
  end)
end

-- A background task of the first run leaves a transaction open; a handler ends its own when the spec sets a key.
local REDIS_USER = [[
  local holt = require "holt"
  node = holt.node { cluster = { members = 3 }, drain_timeout = 30 }
  local redis, other = holt.redis((...)), holt.redis((...))
  local function begin(key)
    assert(redis:call("MULTI"))
    assert(redis:call("INCR", key))
  end
  if node.name == "a" then
    if holt.stash.is_bad then
      begin("refused")
      print("refused 0")
      error("planted")
    elseif not holt.stash.has_run then
      holt.stash.has_run = holt.go(function() begin("idle") holt.sleep(600) end)
    end
    node:on("piece", function()
      begin("busy")
      repeat holt.sleep(0.01) until other:call("GET", "go")
      print("ends " .. assert(redis:call("EXEC"))[1])
    end)
  end
]]

for _, cell in ipairs(matrix.REDIS) do
  it("Redis client, idle and busy: " .. cell.event .. " #server", function()
    local redis = require("spec.helper.redis")
    finally(redis.stop_all)
    local server = redis.start()
    local function wait_for_transactions(count)
      test.wait_until(("%d transactions are open"):format(count), function()
        return select(2, server.client:call("CLIENT", "LIST"):gsub(" multi=1 ", "")) == count
      end)
    end
    local plans = require("holt.topology").mesh { "a", "b", "c" }
    local nodes = test.up { script = test.write("user.lua", REDIS_USER), nodes = plans, args = { "redis://127.0.0.1:" .. server.port } }
    nodes.b:eval("node:flush()")
    nodes.b:emit("piece")
    wait_for_transactions(2)
    real_events[cell.event](nodes)
    assert(server.client:call("SET", "go", 1))
    nodes.a:wait_output("ends 1")
    wait_for_transactions(cell.idle and 1 or 0)
    assert.equal(0, (cell.event == "sigterm" and nodes.a:wait() or nodes.a:stop()))
    assert.same({ 1, 0 }, { server.client:call("EXISTS", "busy"), server.client:call("EXISTS", "idle", "refused") })
  end)
end

local NATS_USER = [[
  local holt = require "holt"
  node = holt.node { cluster = { members = 3 }, drain_timeout = 30 }
  local url, folder = ...
  if node.name == "a" then
    local run, is_bad = holt.stash.has_run and "new" or "old", holt.stash.is_bad
    nats = holt.nats(url)
    nats:subscribe("piece", function(n)
      repeat holt.sleep(0.01) until holt.file.stat(folder .. "/go")
      nats:publish("done", n .. " " .. run)
    end)
    assert(nats:flush())
    holt.stash.has_run = true
    if is_bad then
      print("refused 0")
      error("planted")
    end
  end
]]

for _, cell in ipairs(matrix.NATS) do
  it("NATS subscription, idle and busy: " .. cell.event .. " #server", function()
    local nats = require("spec.helper.nats")
    finally(nats.stop_all)
    local server = nats.start()
    local plans, witness = require("holt.topology").mesh { "a", "b", "c" }, server:witness():subscribe("done")
    local nodes = test.up { script = test.write("user.lua", NATS_USER), nodes = plans, args = { server.url, test.folder() } }
    nodes.a:wait_for("holt.stash.has_run")
    witness:publish("piece", "1")
    witness:publish("piece", "2")
    witness:sync()
    nodes.a:eval("assert(nats:flush())")
    real_events[cell.event](nodes)
    test.write("go", "")
    witness:await(2)
    if cell[3] then
      witness:publish("piece", "3")
      witness:await(3)
    end
    assert.equal(0, (cell.event == "sigterm" and nodes.a:wait() or nodes.a:stop()))
    assert.same({ "1 " .. cell[1], "2 " .. cell[2], cell[3] and "3 " .. cell[3] }, witness:payloads())
  end)
end
