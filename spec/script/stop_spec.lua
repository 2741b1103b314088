--- The steps of a stop, and what passes from one run of a script to the next.
-- Tags: asan timers sample=3
local holt = require("holt")
local nodes = require("holt.test")
local timers = require("spec.helper.timers")

local PATIENCE = require("holt.test.waiting").timeout

local HEAD = ([[
  local holt = require "holt"
  node = holt.node { cluster = { members = 1, election_timeout = %s, heartbeat = %s }, handler_warning = 0 }
  assert(node:ready())
  local function hold(name) while not holt.stash[name] do holt.sleep(0.002) end end
]]):format(timers.quick(0.1), timers.quick(0.01))

local function start(script, ...)
  local node = nodes.start({ name = "a", script = HEAD .. script .. "\nis_up = true", flags = { ... } })
  node:wait_for("is_up")
  return node
end

local function release(node, name)
  node:eval(("rawset(require('holt').stash, %q, true)"):format(name))
end

local function reload(node, script)
  nodes.write("a.lua", HEAD .. script)
  return node:eval('require("holt.script.reload").run() and true or false')
end

local function printed(node)
  return (node:output("stdout"):gsub("\n$", ""):gsub("\n", ", "))
end

describe("a stop", function()
  it("comes by a signal also to a process that has no node, timer or socket, but only a task that yields", function()
    local program = nodes.holt("run", nodes.write("spin.lua", [[
      local holt = require "holt"
      holt.on_stop(function() print "hook" end)
      holt.go(function()
        print "spinning"
        while true do coroutine.yield() end
      end)]]))
    program:wait_output("spinning")
    assert.equal(0, (program:stop()))
    assert.matches("hook", program:output("stdout"))
  end)

  it("continues past a resource that raises errors, and logs each once", function()
    nodes.expect_error("broken")
    local a = start([[
      local scope, kind = require("holt.script.scope"), { name = "route", is_kept = true }
      for _, step in ipairs({ "drain", "work", "cancel" }) do
        kind[step] = function() error("broken " .. step) end
      end
      scope.add(scope.kind(kind), {})
      holt.on_stop(function() print "hook" end)
    ]])
    a.process:kill("TERM")
    assert.equal(0, (a:wait()))
    assert.equal("hook", printed(a))
    assert.equal(3, select(2, a:output("stderr"):gsub("broken", "")))
  end)

  it("exits with 1 if it fails itself", function()
    nodes.expect_error("broken")
    local a = start([[require("holt.script.drain").before_exit = function() error("broken") end]])
    a.process:kill("TERM")
    assert.equal(1, (a:wait()))
    assert.matches("the stop raised an error: .*broken", a:output("stderr"))
  end)

  it("exits with 1 even if the report of its failure is interrupted", function()
    local a = start([[
      local invoke = require("holt.script.invoke")
      local report = invoke.report
      require("holt.script.drain").stop = function() error("broken") end -- The node stays open.
      invoke.report = function()
        invoke.report = report
        error("interrupted")
      end
    ]])
    a.process:kill("TERM")
    assert.equal(1, (a:wait()))
    assert.matches("the stop was interrupted", a:output("stderr"))
  end)

  it("is not interrupted when its own steps compute for more than a second, as with many resources #slow", function()
    local a = start([[
      local scope = require("holt.script.scope")
      local function compute()
        local till = holt.now() + 1.5
        while holt.now() < till do end
      end
      scope.add(scope.kind({ name = "route", is_kept = true, drain = compute }), {})
      holt.on_stop(function() print "hook" end)
    ]], "--drain-timeout=0.1")
    a.process:kill("TERM")
    assert.equal(0, (a:wait()), a:output("stderr"))
    assert.equal("hook", printed(a))
  end)

  it("does not search all resources at each tick of the watchdog while work computes #slow", function()
    local a = start([[
      local scope, core = require("holt.script.scope"), require("holt.core")
      local searches, busy = 0, nil
      local function work(_, visit)
        searches = searches + 1
        return busy and visit(busy, "the work")
      end
      scope.add(scope.kind({ name = "route", is_kept = true, work = work }), {})
      core.go(function()
        hold("compute")
        busy = core.current()
        print "begun"
        while searches == 0 do holt.now() end
        local till = holt.now() + 0.8
        while holt.now() < till do end
        print("searches " .. searches)
        busy = nil
      end)
    ]], "--drain-timeout=60")
    a:eval("local holt = require('holt'); holt.after(0.2, function() rawset(holt.stash, 'compute', true) end)")
    a:wait_output("begun")
    a.process:kill("TERM")
    assert.equal(0, (a:wait()), a:output("stderr"))
    assert.is_true(tonumber(printed(a):match("searches (%d+)")) <= 4, printed(a)) -- A search at each tick would give about 80.
  end)

  it("lets work end, then runs the hooks newest first, then gives locks back", function()
    nodes.expect_error("no water")
    local a = start([[
      lock = assert(node:lock("only"))
      lock:on("lost", function() print "lock lost" end)
      holt.on_stop(function(reason) print("older hook " .. reason .. " " .. tostring(lock:is_held())) end)
      holt.on_stop(function() holt.sleep(0.02) print("newer hook " .. node:counter("c"):add(7)) end)
      holt.on_stop(function() error("no water") end)
      node:queue("q"):push(1, 2)
      node:queue("q"):work(function(n) print("job " .. n) hold("job") print "job done" end)
      web = node:http { listen = ":0" }
      web:get("/", function() return "page" end)
    ]], "--drain-timeout=30")
    a:wait_output("job 1")
    local url = a:eval("web.url")
    local function status(path)
      return assert(holt.http.request(url .. path, { proxy = "" })).status
    end
    assert.same({ 200, 200 }, { status("/ready"), status("/") })
    a.process:kill("TERM")
    a:wait_for("require('holt.script.drain').is_draining(node)")
    assert.same({ 503, 503, 200, 200 }, { status("/ready"), status("/"), status("/health"), status("/live") })
    pcall(release, a, "job") -- the process may end before it answers
    assert.equal(0, (a:wait()))
    assert.equal("job 1, job done, newer hook 7, older hook stop true, lock lost", printed(a))
    assert.matches("an on_stop hook raised an error: .*no water", a:output("stderr"))
  end)

  it("cancels and names what outlasts drain_timeout, and gives its job back untried", function()
    local data = "--data=" .. nodes.folder() .. "/data"
    local a = start([[
      node:queue("q"):put("long", { id = "j1" })
      node:queue("q"):work(function(_, job) print("attempt " .. job.attempts) return pcall(holt.sleep, 60) end)
      holt.on_stop(function() holt.sleep(0.01) print "hook" end)
    ]], data, "--drain-timeout=0.1")
    a:wait_output("attempt 1")
    assert.equal(0, (a:stop()))
    assert.equal("attempt 1, hook", printed(a))
    assert.matches("drain_timeout (0.1 s) is over, and this work has not ended: job j1 of queue 'q'", a:output("stderr"), 1, true)
    a = start([[job = node:queue("q"):reserve()]], data)
    assert.same({ "long", 1 }, a:eval("{ job.body, job.attempts }"))
  end)

  it("gives up its place in the line for a lock", function()
    local data = "--data=" .. nodes.folder() .. "/data"
    local a = start([[
      holt.go(function() node:lock("door", { wait = 600, ttl = 600 }) print "asked"
        node:lock("door", { wait = 600, ttl = 600, try = true }) end)
    ]], data)
    a:wait_for("node.doors and select(3, require('holt.core').object_size(node.doors.door[1])) == 1")
    assert.equal(0, (a:stop()))
    assert.is_true(start("", data):eval("node:lock('door') ~= nil"))
  end)

  it("is followed by a start whose first calls wait for the cluster, without node:ready", function()
    local SCRIPT = [[
      node = require("holt").node { cluster = { members = 3 }, request_timeout = 600 }
      outcome = tostring(select(2, node:lock(node.name .. node.boot, { try = true })) or "locked")
    ]]
    local members = {}
    for i, name in ipairs({ "a", "b", "c" }) do
      members[i] = nodes.start({ name = name, script = SCRIPT, listen = "127.0.0.1:" .. nodes.free_port(), connect = { members[1] },
        flags = { "--data=" .. nodes.folder() .. "/" .. name } })
    end
    assert.equal("locked", members[3]:wait_for("outcome"))
    members[3]:stop()
    members[3]:restart()
    assert.equal("locked", members[3]:wait_for("outcome"))
  end)

  it("loses no event: one that it has not begun to handle comes after the restart", function()
    local file = nodes.folder() .. "/handled"
    local a = nodes.start({ name = "a", listen = "127.0.0.1:" .. nodes.free_port(), script = ([[
      local holt = require "holt"
      node = holt.node {}
      count = 0
      node:on("n", function(n)
        repeat -- however late a stop comes, events are left for the next start
          holt.sleep(0.002)
        until count < 50 or is_last or require("holt.script.drain").is_draining(node)
        local file <close> = io.open(%q, "a")
        file:write(n, "\n")
        count = count + 1
      end)
    ]]):format(file) })
    local b = nodes.start({ name = "b", connect = { a } })
    b:wait_links(1)
    b:eval("(function() assert(node:flush()) for n = 1, 400 do assert(node:emit('n', n)) end end)()")
    for _ = 1, 3 do
      a:wait_for("count >= 5")
      assert.equal(0, (a:stop()))
      a:restart()
    end
    a:eval("is_last = true")
    local expected, found = {}, {}
    for n = 1, 400 do
      expected[n] = n
    end
    nodes.wait_until(function()
      local handled <close> = assert(io.open(file))
      found = {}
      for line in handled:lines() do
        found[#found + 1] = tonumber(line)
      end
      return found[#found] == 400
    end)
    assert.same(expected, found)
  end)

  it("of two nodes at once does not make each wait for the other", function()
    local a = holt.node({ name = "a", transport = "memory", listen = "both", drain_timeout = 600 })
    local b = holt.node({ name = "b", transport = "memory", connect = "both", drain_timeout = 600 })
    local inside, both = 0, require("holt.core").gate()
    for _, node in ipairs({ a, b }) do
      node:on("stop", function()
        inside = inside + 1
        both:wait()
        node:emit("late") -- the other one is draining
      end):on("late", function() end)
    end
    assert(b:ready() and b:flush() and a:emit("stop") and b:emit("stop"))
    nodes.wait_until(function()
      return inside == 2
    end)
    local closing = { holt.go(a.close, a), holt.go(b.close, b) }
    nodes.wait_until("both drain", function() return closing[1]:status() == "waiting" and closing[2]:status() == "waiting" end)
    both:open()
    assert.is_true(closing[1]:join(PATIENCE) and closing[2]:join(PATIENCE))
  end)

  it("runs the hooks when the last node closes, and when nothing is left to do", function()
    for script, expected in pairs({
      [ [[local a, b = holt.node {}, holt.node {} holt.on_stop(function() print(b:is_open()) end) a:close() print "one" b:close()]] ] =
        "one, true",
      [ [[holt.on_stop(function(reason) holt.sleep(0.01) print(reason) end) holt.after(0.01, print, "timer")]] ] = "timer, stop",
    }) do
      local program = nodes.holt("run", nodes.write("end.lua", 'local holt = require "holt" ' .. script), "--control=none")
      assert.equal(0, (program:wait()))
      assert.equal(expected, printed(program))
    end
  end)

  it("leaves a program alone that a handler has started and dropped", function()
    local a = start([[
      node:serve("launch", function() return assert(holt.process.spawn({ "sleep", "120" }, { stdout = "inherit" })).pid end)
    ]])
    local pid = a:eval("node:call('launch')")
    a.process:kill("TERM")
    a.process:wait()
    assert.is_true(holt.process.run({ "sh", "-c", "kill " .. pid }).ok)
  end)

  it("by holt up has as long as the node's drain_timeout", function()
    local child = { drain_timeout = 60, ended = { wait = function() end }, process = { kill = function() end } }
    function child.process.wait(_, seconds)
      child.granted = seconds
      return 0
    end
    require("holt.cli.lib.launch.children").end_one(child, 10)
    assert.is_true(child.granted > 60)
    assert.equal(42, start("", "--drain-timeout=42"):eval("node:status().drain_timeout"))
  end)
end)

describe("a stop during a reload #slow", function()
  it("leaves no lock that the new script was taking or releasing", function()
    local script = nodes.write("locker.lua", [[
      holt = require "holt"
      node = holt.node { cluster = { members = 1 } }
      if arg[1] == "idle" then return end
      holt.go(function()
        node:ready()
        while true do
          local _ <close> = node:semaphore("door", 2, { ttl = 600, wait = 0.02, try = true })
          holt.sleep(0)
        end
      end)
      holt.sleep(1)
    ]])
    nodes.sim("a stop", { script = script, nodes = 1, seeds = 8 }, function(s)
      s:run(1.1)
      s:at(s:now(), function() s:reload("n1") end)
      s:run(0.002 * s.seed)
      s:restart("n1", { args = { "idle" } })
      s:ready()
      assert.same({}, s:eval("n1", "node:holders('door')"))
    end)
  end)
end)

describe("the next run of a script", function()
  it("gets the lock of the former top level with its fence, which stays if the reload fails and goes if it is not asked for", function()
    local SCRIPT = [[local own = assert(node:lock("only")) lock = own holt.on_stop(function() own:close() end) ]]
    local a = start(SCRIPT)
    local fence = a:eval("lock.fence")
    assert.is_true(reload(a, SCRIPT))
    assert.is_false(reload(a, SCRIPT .. "error 'no water'"))
    assert.same({ true, fence, { "a" } }, a:eval("{ lock:is_held(), lock.fence, node:holders('only') }"))
    assert.is_true(reload(a, [[lock = assert(node:lock("only"))]]))
    assert.is_true(reload(a, ""))
    a:wait_for("#node:holders('only') == 0")
  end)

  it("has a holt.every that waits for the run of its predecessor", function()
    local SCRIPT = [[holt.every(0.001, function() print "begins %d" hold("timer") print "ends" holt.sleep(0.01) end)]]
    local a = start(SCRIPT:format(1))
    a:wait_output("begins 1")
    assert.is_true(reload(a, SCRIPT:format(2)))
    release(a, "timer")
    a:wait_output("begins 2")
    assert.matches("^begins 1, ends, begins 2", printed(a))
  end)

  it("keeps a lock that lies in holt.stash", function()
    local a = start([[holt.stash.kept = { lock = assert(node:lock("only")) } holt.on_stop(function() is_over = true end)]])
    assert.is_true(reload(a, ""))
    a:wait_for("is_over and #require('holt.script.scope').runs() == 1")
    assert.is_true(a:eval("require('holt').stash.kept.lock:is_held()"))
  end)

  it("has a task that waits for the lock of the task that it replaces", function()
    local SCRIPT = [[holt.go(function() local lock <close> = assert(node:lock("only")) print "run %d" holt.sleep(600) end)]]
    local a = start(SCRIPT:format(1))
    a:wait_output("run 1")
    assert.is_true(reload(a, SCRIPT:format(2) .. " holt.sleep(0.05)"))
    a:wait_output("run 2")
    assert.equal("", a:output("stderr"))
  end)

  it("lets a task finish the job that it has reserved, and takes none in a task of a refused script", function()
    local SCRIPT = [[
      local queue = node:queue("q")
      holt.go(function()
        while true do
          local job = queue:reserve { wait = 600 }
          print("run %d takes " .. job.body)
          hold(job.body)
          print(job:ack() and "done " .. job.body)
        end
      end)
    ]]
    local a = start(SCRIPT:format(1))
    a:eval("node:queue('q'):push('x', 'y')")
    a:wait_output("run 1 takes x")
    assert.is_false(reload(a, SCRIPT:format(2) .. "holt.sleep(0.05) error 'no water'"))
    assert.is_true(reload(a, SCRIPT:format(3)))
    a:wait_output("run 3 takes y")
    release(a, "x")
    a:wait_for("#require('holt.script.scope').runs() == 1")
    assert.equal("run 1 takes x, run 3 takes y, done x", printed(a))
    assert.equal("", a:output("stderr"))
  end)

  for _, options in ipairs({ "{}", "{ cursor = 'c' }" }) do
    it("handles a journal from behind the entry that the former run finishes, with " .. options, function()
      local SCRIPT = [[
        log = assert(node:journal("j", { codec = "json" }))
        log:on("m", function(n) print("%d begins " .. n) hold("entry") print("ends " .. n) end, ]] .. options .. ")"
      local a = start(SCRIPT:format(1))
      a:eval("assert(log:emit('m', 1) and log:emit('m', 2))")
      a:wait_output("1 begins 1")
      assert.is_true(reload(a, SCRIPT:format(2)))
      assert.is_true(reload(a, SCRIPT:format(3)))
      release(a, "entry")
      a:wait_output("ends 2")
      assert.equal("1 begins 1, ends 1, 3 begins 2, ends 2", printed(a))
    end)
  end

  it("loads its modules from the release that its link points to", function()
    local folder = nodes.folder()
    local function point_to(release_name)
      assert(holt.process.run({ "ln", "-sfn", release_name .. "/shop.lua", folder .. "/shop.lua" }).ok)
    end
    for name, ending in pairs({ one = "", two = "", broken = "error 'no water'" }) do
      assert(holt.file.mkdir(folder .. "/" .. name))
      nodes.write(name .. "/shop.lua", "node = require('holt').node {} prices = require 'prices' " .. ending)
      nodes.write(name .. "/prices.lua", ("return %q"):format(name))
      nodes.write(name .. "/late.lua", ("return %q"):format(name))
    end
    point_to("one")
    local a = nodes.start({ name = "a", file = folder .. "/shop.lua" })
    for _, name in ipairs({ "two", "broken" }) do
      point_to(name)
      a:eval('require("holt.script.reload").run() and 1')
    end
    assert.same({ "two", "two" }, a:eval("{ prices, (require 'late') }"))
  end)
end)

describe("a worker", function()
  it("that outlasts the option timeout is canceled, and its attempt counts", function()
    nodes.expect_error("it did not end within")
    local a = start([[
      node.events:on("error", function() end)
      local queue = node:queue("q", { attempts = 2, backoff = 0.01, timeout = 600 })
      queue:put("stuck") queue:put("fine")
      queue:work({ timeout = 0.1 }, function(body) print(body) if body == "stuck" then holt.sleep(600) end end)
    ]])
    a:wait_for("node:queue('q.dead'):size() == 1")
    assert.equal("stuck, fine, stuck", printed(a))
    assert.equal("it did not end within 0.1 s (option 'timeout')", a:eval("node:queue('q.dead'):reserve().error"))
  end)

  it("that computes, and catches the error of a signal, leaves its job in the queue #slow", function()
    local data = "--data=" .. nodes.folder() .. "/data"
    local a = start([[
      node:queue("q"):put("long")
      node:queue("q"):work(function()
        holt.sleep(0.01)
        pcall(function() print "begun" while true do end end)
      end)]], data, "--drain-timeout=0.1")
    a:wait_output("begun")
    a:stop()
    assert.matches("a%.lua:6: the worker of queue 'q' caught its cancellation", a:output("stderr"))
    assert.same({ "long", 1 }, start([[job = node:queue("q"):reserve()]], data):eval("{ job.body, job.attempts }"))
  end)

  it("goes on after a reserve whose answer comes late, and has no job", function()
    local a = start([[
      local core = require "holt.core"
      queue = node:queue("q")
      queue:put("first")
      queue:work(function(body) print(body) end)
      function stall_once()
        local reserve = core.queue_reserve
        function core.queue_reserve(box, ...)
          core.queue_reserve = reserve
          local no_job = reserve(node:queue("empty")[1], ...)
          return nil, holt.errors.new("unknown", "no answer", { outcome = function() return no_job end })
        end
        return queue:put("second")
      end
    ]])
    a:wait_output("first")
    a:eval("stall_once()")
    a:wait_output("second")
    assert.equal("", a:output("stderr"))
  end)

  it("goes on when its task is canceled between two jobs", function()
    local a = start([[
      node:queue("q"):put("first")
      node:queue("q"):work(function(body) cancel = require("holt.core").canceler() print(body) end)
    ]])
    a:wait_for("cancel and not next(node:queue('q').leases)")
    a:eval("cancel(), node:queue('q'):put('second')")
    a:wait_output("second")
  end)
end)

describe("the close of a node", function()
  it("looks at no resource of the other nodes in its process", function()
    local scope, list, others = require("holt.script.scope"), {}, 0
    for i = 1, 3 do
      list[i] = holt.node { name = "n" .. i, transport = "memory" }
      assert(list[i]:on("news", os.time))
    end
    local select_entries = scope.select
    finally(function()
      scope.select = select_entries
      list[2]:close()
      list[3]:close()
    end)
    function scope.select(is_wanted, ...)
      return select_entries(function(entry)
        others = others + (entry.node == list[1] and 0 or 1)
        return is_wanted(entry)
      end, ...)
    end
    assert(list[1]:close())
    assert.equal(0, others)
  end)
end)
