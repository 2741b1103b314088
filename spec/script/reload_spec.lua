--- A running node takes its script anew: `holt reload`, SIGHUP, holt.stash.
-- Tags: sample=3
local nodes = require("holt.test")
local programs = require("holt.test.program")

describe("a reload", function()
  local RELOAD = 'assert(require("holt.script.reload").run())'

  local function start(script)
    return nodes.start({ name = "a", script = script })
  end

  local function reload(node, script)
    nodes.write("a.lua", script)
    return node:eval(RELOAD)
  end

  it("keeps the process, the node, its links and holt.stash", function()
    local SCRIPT = [[
      local holt = require("holt")
      holt.stash.runs = (holt.stash.runs or 0) + 1
      node = holt.node {}
    ]]
    local a = start(SCRIPT)
    local b = nodes.start({ name = "b", connect = { a } })
    b:wait_links(1)
    local boot, pid = a:eval("node.boot"), a.process:pid()
    assert.same({}, reload(a, SCRIPT .. "version = 2"))
    assert.same({ 2, 2, boot, pid }, { a:eval("version"), a:eval('require("holt").stash.runs'), a:eval("node.boot"),
      a:eval('require("holt.core").pid()') })
    assert.equal(1, b:eval("node:status().peers[1].connects"))
  end)

  for where, code in pairs({
    ["at its top level"] = "spin()",
    ["in pcall"] = "pcall(spin)",
    ["in a loop of pcall #slow"] = "while true do pcall(spin) end",
    ["in a module #slow"] = "require('endless')",
    ["in a coroutine #slow"] = "coroutine.wrap(spin)()",
    ["in loops of coroutines"] = "local function again(f) while true do pcall(coroutine.wrap(f), spin) end end again(again)",
    ["in a task #slow"] = "holt.go(spin)",
    ["in holt.all #slow"] = "holt.all { spin, spin }",
  }) do
    it("refuses a script that computes for ever " .. where, function()
      local SCRIPT = "holt = require('holt') node = holt.node {} node:serve('version', function() return %d end)\n"
      local a = start(SCRIPT:format(1))
      nodes.write("endless.lua", "\nwhile true do end")
      nodes.write("a.lua", SCRIPT:format(2) .. "local function spin() while true do end end " .. code)
      a:eval("reloader = require('holt.script.reload') reloader.TOP_LEVEL_MAX = 0.3")
      assert.matches("%.lua:2: the new script still computes .*nothing was changed", a:eval("select(2, reloader.run()).message"))
      assert.equal(1, a:eval("node:call('version')"))
      a:eval("reloader.TOP_LEVEL_MAX = 30")
      reload(a, SCRIPT:format(3))
      assert.equal(3, a:eval("node:call('version')"))
    end)
  end

  it("exchanges handlers without missing an event or a request, or handling one twice", function()
    local SCRIPT = [[
      local holt = require("holt")
      local node = holt.node {}
      local seen = holt.stash
      node:on("n", function(i) seen[#seen + 1] = i; if i %% 10 == 0 then holt.sleep(0.001) end end)
      node:serve("version", function() holt.sleep(0.001) return %d end)
    ]]
    local a = start(SCRIPT:format(0))
    local b = nodes.start({ name = "b", connect = { a }, script = [[
      local holt = require("holt")
      node = holt.node {}
      failed, newest = 0, 0
      holt.go(function()
        assert(node:ready())
        for i = 1, 2000 do
          node:emit("n", i)
          if i % 20 == 0 then
            local version, err = node:call("version")
            if version then newest = version else failed = failed + 1; print(err) end
          end
        end
        is_done = true
      end)
    ]] })
    local version = 0
    repeat
      version = version + 1
      reload(a, SCRIPT:format(version))
    until b:eval("is_done") and version > 3
    a:wait_for('#require("holt").stash >= 2000')
    assert.same({ 2000, true, 0 }, { a:eval([[#require("holt").stash]]), a:eval([[(function()
      for i, n in ipairs(require("holt").stash) do if i ~= n then return i end end
      return true
    end)()]]), b:eval("failed") })
    assert.equal(version, b:eval('node:call("version")'))
  end)

  it("ends subscriptions, services, listeners, timers and tasks that the new script does not set up", function()
    local a = start([[
      local holt = require("holt")
      node = holt.node { cluster = { name = "one", members = 1 } }
      assert(node:ready())
      heard = {}
      local function hear(what) return function() heard[what] = (heard[what] or 0) + 1 end end
      node:on("x", hear("event"))
      node:serve("x", hear("request"))
      node.events:on("listening", hear("listening"))
      node:map("m"):on("insert", hear("insert"))
      holt.every(0.001, hear("every"))
      local function tick() hear("after")() holt.after(0.001, tick) end
      tick()
      holt.go(function() while true do hear("task")() holt.sleep(0.001) end end)
    ]])
    a:wait_for("heard and heard.every and heard.after and heard.task")
    reload(a, [[
      node = require("holt").node { cluster = { name = "one", members = 1 } }
      node:map("m"):on("insert", function() new = true end)
    ]])
    a:eval("(function() heard = {} end)()") -- until the new run had succeeded, the former went on
    a:eval([[node.events:fire("listening"), node:map("m"):insert("k", 1)]])
    a:wait_for("new")
    assert.equal("no_responder", a:eval([[select(2, node:call("x")).code]]))
    assert.same(0, a:eval([[#require("holt.core").node_subscriptions(node, 1)]]))
    a:eval('require("holt").sleep(0.02)') -- twenty times what the timers waited
    assert.is_nil(a:eval("next(heard)"))
  end)

  it("exchanges workers, schedules, leader functions, journal handlers and listeners of shared emitters", function()
    local SCRIPT = [[
      local holt = require("holt")
      node = holt.node { cluster = { name = "one", members = 1 }, data = %q }
      assert(node:ready())
      local function hear(what) return function() heard[what .. " %d"] = true end end
      holt.stash.heard = holt.stash.heard or {}
      heard = holt.stash.heard
      node:queue("q"):work(hear("job"))
      node:every({ interval = 1, id = "s" }, hear("schedule"))
      node:on_leader(hear("leader"))
      log = assert(node:journal("j", { codec = "json" }))
      log:on("entry", hear("entry"))
      node:emitter("e"):subscribe("x", hear("emitter"))
      is_up = true
    ]]
    local HEARD = [[(function()
      local list = {}
      for name in pairs(heard) do list[#list + 1] = name end
      table.sort(list)
      return table.concat(list, ", ")
    end)()]]
    local data = nodes.folder() .. "/data"
    local a = start(SCRIPT:format(data, 1))
    for run = 1, 2 do
      if run == 2 then
        assert.same({}, reload(a, SCRIPT:format(data, 2)))
        a:eval("(function() for name in pairs(heard) do heard[name] = nil end end)()")
      end
      a:wait_for("is_up")
      a:eval([[node:queue("q"):put(1), assert(log:emit("entry", { 1 })), node:emitter("e"):publish("x")]])
      local wanted = ("emitter %d, entry %d, job %d, "):format(run, run, run)
      a:wait_for(function()
        return a:eval(HEARD):gsub("leader %d, ", "") == wanted .. "schedule " .. run
      end)
    end
  end)

  it("lets a handler in the middle of an event finish it, with what it began", function()
    local a = start([[
      local holt = require("holt")
      node = holt.node {}
      node:serve("slow", function()
        is_in = true
        while not go_on do holt.sleep(0.001) end
        local task = holt.go(function() holt.sleep(0.001) return "old" end)
        return select(2, task:join())
      end)
    ]])
    local b = nodes.start({ name = "b", connect = { a }, script = [[
      local holt = require("holt")
      node = holt.node {}
      holt.go(function()
        assert(node:ready())
        answer = assert(node:call("slow"))
      end)
    ]] })
    a:wait_for("is_in")
    reload(a, [[node = require("holt").node {} node:serve("slow", function() return "new" end)]])
    a:eval("rawset(_G, 'go_on', true)")
    assert.equal("old", b:wait_for("answer"))
    assert.equal("new", b:eval('node:call("slow")'))
  end)

  it("that fails leaves everything as it was, and tells why", function()
    local SCRIPT = [[
      local holt = require("holt")
      version, ticks = 1, 0
      node = holt.node {}
      node:serve("version", function() return version end)
      holt.every(0.001, function() ticks = ticks + 1 end)
    ]]
    local a = start(SCRIPT)
    for text, words in pairs({
      ["local = 1"] = "a.lua:1: .*; nothing was changed",
      [ [[version = 2
        local holt = require("holt")
        local node = holt.node {}
        node:serve("version", function() return 2 end)
        holt.every(0.001, function() stray = true end)
        holt.go(function() holt.sleep(0.05) stray = true end)
        error("no water")]] ] = "no water; nothing was changed",
    }) do
      nodes.write("a.lua", text)
      assert.matches(words, a:eval('tostring(select(2, require("holt.script.reload").run()))'))
    end
    assert.same({ 1, 1 }, { a:eval("version"), a:eval('node:call("version")') })
    local ticks = a:eval("ticks")
    a:wait_for("ticks > " .. ticks)
    assert.is_nil(a:eval('require("holt").sleep(0.05) return stray')) -- this timer is due after those of the refused run
  end)

  it("loads the modules beside the script anew, and tells which options need a restart", function()
    nodes.write("words.lua", "return 'old'")
    local a = start([[word = require("words") node = require("holt").node { buffer_max = 5 }]])
    nodes.write("words.lua", "return 'new'")
    assert.same({ "a: changed options need a restart: buffer_max" },
      reload(a, [[word = require("words") node = require("holt").node { buffer_max = 6 }]]))
    assert.equal("new", a:eval("word"))
  end)

  it("keeps what the script listens at", function()
    local SCRIPT = [[
      node = require("holt").node {}
      actual = {}
      for i, address in ipairs { "127.0.0.1:%d", "127.0.0.1:0", "127.0.0.1:0" } do
        actual[i] = select(2, assert(node:listen(address)))
      end
      require("holt").go(function()
        require("holt").sleep(0.01)
        actual[4] = select(2, assert(node:listen("127.0.0.1:0")))
      end)
    ]]
    local script = SCRIPT:format(nodes.free_port())
    local a = nodes.start({ name = "a", listen = false, script = script })
    a:wait_for("actual[4]")
    local before = a:eval("actual")
    for _ = 1, 2 do
      assert.same({}, reload(a, script))
      a:wait_for("actual[4]")
      assert.same({ before, before }, { a:eval("actual"), a:eval("node:status().listen") })
    end
  end)

  it("keeps a journal whose options are tables, and exchanges the codecs of its messages", function()
    local SCRIPT = [[
      local holt = require("holt")
      node = holt.node { data = %q }
      local function codec(prefix)
        return { encode = function(text) return prefix .. text end, decode = function(bytes) return bytes end }
      end
      log = assert(node:journal("j", { keep = { entries = 100 }, authors = { node:journal("k").id }, codec = codec("") }))
      log:register_codec("top", codec("%d"))
      holt.go(function()
        holt.sleep(0.2) -- A refused script is canceled well before this ends.
        log:register_codec({ task = codec("%d") })
        is_up = %d
      end)
    ]]
    local data = nodes.folder() .. "/data"
    local a = start(SCRIPT:format(data, 1, 1, 1))
    for run = 1, 3 do
      local script = SCRIPT:format(data, run, run, run)
      if run > 1 then
        assert.same({}, reload(a, script))
      end
      a:wait_for("is_up == " .. run)
      nodes.write("a.lua", SCRIPT:format(data, 9, 9, 9) .. "error('no water')")
      assert.matches("no water", a:eval('tostring(select(2, require("holt.script.reload").run()))'))
      assert.same({ run .. "x", run .. "x" }, { a:eval("log.messages.top.encode('x')"), a:eval("log.messages.task.encode('x')") })
    end
    assert.same({}, reload(a, (SCRIPT:format(data, 4, 4, 4):gsub("entries = 100", "entries = 200"))))
  end)

  describe("passes the cursor of a journal", function()
    -- Each entry that a reader handles is noted as "READER ENTRY".
    local SCRIPT = [[
      local holt = require("holt")
      node = holt.node { data = %q }
      log = assert(node:journal("j", { codec = "json" }))
      seen = holt.stash
      local function note(reader, message) seen[#seen + 1] = reader .. " " .. message end
      local function read(reader, options)
        for entry in log:read(options) do note(reader, entry.payload) end
      end
    ]]
    local a

    local function script(text)
      return SCRIPT:format(nodes.folder() .. "/data") .. text
    end

    local function emit_and_wait(message, count)
      a:eval(("assert(log:emit('m', %q))"):format(message))
      a:wait_for(("#seen >= %d"):format(count))
    end

    before_each(function()
      a = start(script([[holt.go(read, "old", { cursor = "c", filter = "m", follow = true })]]))
      emit_and_wait("1", 1)
    end)

    it("to a task, which waits for the former one", function()
      assert.same({}, reload(a, script([[holt.go(read, "new", { cursor = "c", filter = "m", follow = true }) holt.sleep(0.05)]])))
      emit_and_wait("2", 2)
      assert.same({ "old 1", "new 2" }, a:eval("seen"))
    end)

    it("to a handler", function()
      assert.same({}, reload(a, script([[log:on("m", function(message) note("new", message) end, { cursor = "c" })]])))
      emit_and_wait("2", 2)
      assert.same({ "old 1", "new 2" }, a:eval("seen"))
    end)

    it("to the top level, and back if the reload fails", function()
      local text = script([[
        reader = log:read { cursor = "c", filter = "m", follow = true }
        assert(log:emit("m", "2"))
        note("top", reader().payload)
        assert(log:emit("m", "3"))
        note("top", reader().payload)
        reader:ack_last()
      ]])
      nodes.write("a.lua", text)
      assert.matches("ack_last", a:eval('tostring(select(2, require("holt.script.reload").run()))'))
      emit_and_wait("4", 5)
      assert.same({ "old 1", "top 2", "top 3", "old 3", "old 4" }, a:eval("seen"))
      text = text:gsub("reader:ack_last%(%)", "reader:close() holt.go(read, 'new', { cursor = 'c', filter = 'm', follow = true })")
      assert.same({}, reload(a, text))
      emit_and_wait("5", 9)
      local later = a:eval("table.concat(seen, ', ', 6)") -- the old script runs until the new one has started, and may get the cursor first
      assert.is_true(later == "top 2, top 3, new 3, new 5" or later == "top 2, top 3, old 3, new 5", later)
    end)
  end)

  it("comes by SIGHUP and by holt reload, too", function()
    local a = start("node = require('holt').node {}")
    nodes.write("a.lua", "node = require('holt').node {} version = 2")
    a.process:kill("HUP")
    a:wait_for("version == 2")
    nodes.write("a.lua", "node = require('holt').node {} version = 3")
    local program = nodes.holt("reload", "--control", a.control)
    assert.equal(0, (program:wait()))
    assert.equal(3, a:eval("version"))
    nodes.write("a.lua", "error('no water')")
    program = nodes.holt("reload", "--control", a.control)
    assert.equal(1, (program:wait()))
    assert.matches("no water", program:output("stderr"))
  end)

  it("does not come from a shell that ends: this ends a node in its background", function()
    local told = nodes.folder() .. "/told"
    local script = nodes.write("a.lua", ([[
      local holt = require("holt")
      local function tell(word) io.open(%q, "a"):write(word, "\n"):close() end
      holt.node {}.events:on("closed", function() tell("closed") end)
      tell("run")
      holt.after(120, function() os.exit(1) end)
    ]]):format(told))
    local shell = programs.start({ "script", "-qefc", ("set -m; %s run %s --control none & until [ -s %s ]; do sleep 0.01; done; "
      .. "kill -HUP $!; sleep 0.1"):format(nodes.executable, script, told), "/dev/null" })
    shell:wait()
    local words = nodes.wait_until(function()
      local file <close> = io.open(told)
      return file and file:read("a"):match("^run\n.+")
    end)
    assert.equal("run\nclosed\n", words)
  end)

  it("gives the handles of the new script, of its handlers and of the shell the new script's options", function()
    local function script(options, rest)
      return ("node = require('holt').node { cluster = { members = 1 } } assert(node:ready(600)) m = node:map('m'%s) %s"):format(options,
        rest or "")
    end
    local a = start(script(", { ttl = 1000 }"))
    a:wait_for("m")
    local function assert_ttl(seconds)
      local shell = nodes.holt("set", "m", "shell", "1", "--control", a.control)
      assert.equal(0, (shell:wait()))
      a:eval("assert(m:set('top', 1) and node:map('m'):set('later', 1))")
      for _, key in ipairs({ "top", "later", "shell" }) do
        assert.near(seconds, a:eval(("m:ttl_of(%q) or 0"):format(key)), 400, key)
      end
    end
    assert_ttl(1000)
    for _, case in ipairs({ { "", 0 }, { ", { ttl = 2000 }", 2000 }, { ", { ttl = 1000 }", 1000 } }) do
      reload(a, script(case[1]))
      assert_ttl(case[2])
    end
    assert.is_false(pcall(reload, a, script(", { ttl = 3000 }", "error('broken')")))
    assert_ttl(1000)
  end)

  it("gives a subscription the new script's metadata", function()
    local SCRIPT = [[node = require("holt").node { cluster = { members = 1 } } assert(node:ready(600))
      alerts = node:emitter("alerts") assert(alerts:subscribe("fire", print, { meta = %d })) is_up = true]]
    local a = start(SCRIPT:format(1))
    a:wait_for("is_up")
    reload(a, SCRIPT:format(2))
    a:wait_for("select(3, alerts.subscriptions:pairs()()) == 2")
  end)

  it("is refused while the top level of the script still runs", function()
    local a = start("local holt = require('holt') node = holt.node {} while node:is_open() do holt.sleep(0.01) end")
    assert.matches("put its loop into holt.go", a:eval('tostring(select(2, require("holt.script.reload").run()))'))
  end)
end)
