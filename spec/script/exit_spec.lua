-- `holt.exit` and `os.exit` wait for accepted events, and run no code of the script meanwhile.
-- Tags: sample=3
local holt = require("holt")
local test = require("holt.test")

local function numbers(count)
  local list = {}
  for n = 1, count do
    list[n] = n
  end
  return list
end

describe("holt.exit", function()
  local SCRIPT = [[
    holt = require "holt"
    node = holt.node { cluster = { members = 2 } }
    news, heard = node:emitter("news"), {}
    function hear(value) heard[#heard + 1] = value end
    function notify(n) assert(news:notify("sport", n)) end
    function emit(n) assert(node:emit("sport", n)) end
    function send_and_exit(send, code)
      for n = 1, 100 do send(n) end
      holt.exit(code)
    end
  ]]

  local function simulate(f)
    local options = { script = test.write("node.lua", SCRIPT), nodes = 2, clients = 1, seeds = 1, errors = "ignore" }
    test.sim("two members and a client", options, function(s)
      s:ready()
      s:eval("n1", "assert(news:subscribe('sport', hear)) node:on('sport', hear) assert(node:flush())")
      s:eval("n2", "assert(node:barrier())")
      f(s)
    end)
  end

  local function await_exit(s, name)
    s:wait_until("the exit", function() return select(2, s:state(name)) ~= nil end, { timeout = 3 })
    return (select(2, s:state(name)))
  end

  for _, name in ipairs({ "n2", "c1" }) do
    for _, send in ipairs({ "notify", "emit" }) do
      it(("delivers the events of %s at %s"):format(send, name), function()
        simulate(function(s)
          s:delay(0.05)
          s:eval(name, ("holt.after(0.1, send_and_exit, %s, 3) return"):format(send))
          assert.equal(3, await_exit(s, name))
          assert.same(numbers(100), s:eval("n1", "heard"))
          assert.is_nil(s:output(name):find("not been acknowledged"))
        end)
      end)
    end

    it("runs no code of the script while it waits at " .. name, function()
      simulate(function(s)
        s:eval(name, [[
          local function tell() if exit_time and holt.now() > exit_time then print("it runs") end end
          node:on("weather", tell)
          assert(news:subscribe("weather", tell))
          node:map("users"):on("update", tell)
          holt.go(function() while true do holt.sleep(0.03) tell() end end)
          assert(node:flush())
        ]])
        s:eval("n1", [[holt.go(function()
          while true do
            node:emit("weather")
            news:notify("weather")
            holt.go(function() node:map("users"):set("ada", holt.now()) end)
            holt.sleep(0.07)
          end
        end) return]])
        s:delay(0.1)
        s:eval(name, [[holt.after(1, function()
          notify(1)
          notify(2)
          holt.go(function() print("it runs") end)
          holt.after(0, function() print("it runs") end)
          exit_time = holt.now()
          holt.exit(0)
        end) return]])
        assert.equal(0, await_exit(s, name))
        assert.same({ 1, 2 }, s:eval("n1", "heard"))
        assert.is_nil(s:output(name):find("it runs"))
      end)
    end)
  end

  for send, words in pairs({ notify = "100 events of emitter:notify", emit = "100 events to 'n1'" }) do
    it(("gives up the events of %s that a frozen node does not acknowledge, and counts them"):format(send), function()
      simulate(function(s)
        s:pause("n1")
        s:eval("n2", ("holt.after(0.01, send_and_exit, %s, 3) return"):format(send))
        assert.equal(3, await_exit(s, "n2"))
        assert.matches(words, s:output("n2"), 1, true)
      end)
    end)
  end

  for send, words in pairs({ notify = "1 events of emitter:notify", emit = "1 events to 'sibling'" }) do
    it(("soon gives up an event of %s for another node of the process, and counts it"):format(send), function()
      simulate(function(s)
        s:eval("n2", [[
          local address = node:status().listen[1]
          local client = holt.node { connect = address, cluster = { client = true } }
          local sibling = holt.node { name = "sibling", connect = address }
          assert(client:ready(10) and sibling:ready(10))
          assert(client:emitter("news"):subscribe("sport", hear))
          sibling:on("sport", hear)
          assert(sibling:flush())
          assert(node:barrier())
        ]])
        s:eval("n2", ("holt.after(0.01, function() %s(1) holt.exit(3) end) return"):format(send))
        s:run(1)
        assert.equal(3, (select(2, s:state("n2"))))
        assert.matches(words, s:output("n2"), 1, true)
      end)
    end)
  end

  for _, exit in ipairs({ "holt.exit", "os.exit" }) do
    for _, absence in ipairs({ "pause", "stop" }) do
      it(("%s turns the code 0 into 1 if events remain after a %s of their listener"):format(exit, absence), function()
        simulate(function(s)
          s[absence](s, "n1")
          s:eval("n2", ("holt.after(0.01, function() emit(1) %s(0) end) return"):format(exit))
          assert.equal(1, await_exit(s, "n2"))
          assert.matches("1 events to 'n1'", s:output("n2"), 1, true)
          assert.not_matches("may be lost", s:output("n2"))
        end)
      end)
    end
  end

  it("os.exit delivers emitted events, and lets no other task run, even in a canceled task", function()
    simulate(function(s)
      s:delay(0.05)
      s:eval("n2", [[holt.after(0.1, function()
        for n = 1, 100 do emit(n) end
        holt.go(print, "it runs")
        require("holt.core").canceler()()
        pcall(os.exit, 0)
        print("it runs")
      end) return]])
      assert.equal(0, await_exit(s, "n2"))
      assert.same(numbers(100), s:eval("n1", "heard"))
      assert.is_nil(s:output("n2"):find("it runs"))
    end)
  end)

  it("lets the script go on after a wrong code", function()
    simulate(function(s)
      assert.is_false(s:eval("c1", "notify(1) notify(2) local ok = pcall(holt.exit, 256) holt.sleep(3) return ok"))
    end)
  end)
end)

describe("the events of a client's notify", function()
  local function expect_all(start, ending, code)
    local address, heard = "127.0.0.1:" .. test.free_port(), {}
    local member <close> = holt.node({ name = "member", listen = address, cluster = { members = 1 } })
    assert(member:emitter("news"):subscribe("sport", function(number) table.insert(heard, number) end))
    local program = start(([[
      local holt = require "holt"
      local node = holt.node { connect = %q, cluster = { client = true } }
      local function send() for n = 1, 100 do assert(node:emitter("news"):notify("sport", n)) end end
      assert(node:ready(10))
      %s
      print("goes on")
    ]]):format(address, ending))
    assert.same({ code, "" }, { (program:wait()), program:output("stdout") })
    assert.same(numbers(100), heard)
  end

  it("arrive if the main thread of plain Lua exits", function()
    expect_all(test.lua, "send() holt.exit(3)", 3)
  end)

  it("arrive if a task of plain Lua exits, and the main thread does not go on", function()
    expect_all(test.lua, "local sent = holt.channel(1) holt.go(function() send() sent:send(1) holt.exit(3) end) sent:receive()", 3)
  end)

  local function run(source)
    return test.holt("run", test.write("cron.lua", source), "--control", "none")
  end

  it("arrive if the script calls os.exit", function()
    expect_all(run, "send() os.exit(false)", 1)
    expect_all(test.lua, "holt.go(send):join() os.exit(3)", 3)
  end)

  it("arrive while no other task or handler runs after os.exit", function()
    expect_all(run, "send() holt.go(os.exit, 3) holt.go(print, 'task') holt.go(os.exit, 0):join()", 3)
    expect_all(run, [[send()
      node:on("fail", function() os.exit(3) end, { own = true })
      node:on("next", print, { own = true })
      node:emit("fail")
      node:emit("next", "handler")
      holt.sleep(600)]], 3)
  end)

  it("are counted in a warning if os.exit cannot wait", function()
    local program = run([[
      local holt = require "holt"
      local member = holt.node { transport = "memory", listen = "news", cluster = { members = 1 } }
      local client = holt.node { transport = "memory", connect = "news", cluster = { client = true } }
      assert(member:emitter("news"):subscribe("sport", print))
      for n = 0, 5 do assert(client:emitter("news"):notify("sport", n)) end -- The first waits for its reply.
      xpcall(error, function() os.exit(3) end)]])
    assert.equal(3, (program:wait()))
    assert.matches("5 events of emitter:notify have not been acknowledged", program:output("stderr"))
  end)

  local function run_plain(ending)
    local address, heard = "127.0.0.1:" .. test.free_port(), {}
    local member <close> = holt.node({ name = "member", listen = address, cluster = { members = 1 } })
    assert(member:emitter("news"):subscribe("sport", function(number) table.insert(heard, number) end))
    local program = test.lua(([[
      local holt = require "holt"
      local node = holt.node { connect = %q, cluster = { client = true } }
      local function send() for n = 1, 3 do assert(node:emitter("news"):notify("sport", n)) end end
      assert(node:ready(10))
      %s
    ]]):format(address, ending))
    assert.equal(0, (program:wait()))
    return program:output("stderr"), heard
  end

  it("are sent if the main thread of plain Lua ends after them", function()
    local _, heard = run_plain("send()")
    test.wait_until("all events are heard", function() return #heard == 3 end)
  end)

  it("are counted in a warning if plain Lua ends without a wait for them", function()
    assert.matches("the program ends, and %d events of emitter:notify have not been acknowledged", (run_plain("holt.go(send):join()")))
    assert.not_matches("warning", (run_plain("send() node:close()")))
  end)

  it("do not pile up on the main thread of plain Lua, which may end without turning the loop", function()
    local member <close> = holt.node({ name = "member", transport = "memory", listen = "news", cluster = { members = 1 } })
    local client <close> = holt.node({ name = "cron", transport = "memory", connect = "news", cluster = { client = true } })
    local heard = 0
    assert(member:emitter("news"):subscribe("sport", function() heard = heard + 1 end))
    for number = 1, 100 do
      assert(client:emitter("news"):notify("sport", number))
    end
    assert.near(100, heard, 2)
  end)

  it("arrive if the top level raises an error", function()
    expect_all(run, "send() error('it fails')", 1)
  end)
end)

describe("os.exit on the main thread of plain Lua", function()
  local function exit_after(statement)
    local address, heard = "127.0.0.1:" .. test.free_port(), {}
    local peer <close> = holt.node({ name = "peer", listen = address })
    peer:on("sport", function(number) table.insert(heard, number) end)
    local program = test.lua(([[
      local holt = require "holt"
      local node = holt.node { connect = %q, listen = "127.0.0.1:0" }
      assert(node:ready(30) and node:flush())
      function stop_a_listener()
        local other = holt.node { name = "other", connect = node:status().listen[1] }
        other:on("sport", print)
        assert(other:ready(30) and other:flush() and other:close())
      end
      %s
      for n = 1, 100 do assert(node:emit("sport", n)) end
      holt.go(print, "it runs")
      os.exit(0)
    ]]):format(address, statement))
    return program:wait(), program:output(), heard
  end

  it("delivers emitted events, and lets no task run", function()
    local code, output, heard = exit_after("")
    assert.same({ 0, "", numbers(100) }, { code, output, heard })
  end)

  it("turns the code 0 into 1 if events remain", function()
    local code, output = exit_after("stop_a_listener()")
    assert.equal(1, code)
    assert.matches("100 events to 'other'", output)
  end)

  it("keeps the status of a run of busted", function()
    local code, output = exit_after("stop_a_listener() package.loaded['busted.core'] = {}")
    assert.equal(0, code)
    assert.matches("may be lost", output)
  end)
end)

describe("the events of a transport in Lua", function()
  for _, exit in ipairs({ "holt.exit", "os.exit" }) do
    it("arrive at " .. exit .. ", also through a task that the transport has started", function()
      local address, heard = "127.0.0.1:" .. test.free_port(), {}
      local peer <close> = holt.node({ name = "peer", listen = address })
      peer:on("sport", function(number) table.insert(heard, number) end)
      local program = test.holt("run", test.write("cron.lua", ([[
        local holt = require "holt"
        local function connect(address)
          local connection, outbox = assert(holt.net.connect(address)), holt.channel(10)
          holt.go(function() while true do connection:write(outbox:receive()) end end)
          return {
            read = function() return connection:read() end,
            write = function(_, bytes) return outbox:send(bytes) end,
            close = function() connection:close() end,
          }
        end
        local node = holt.node { connect = %q, transport = { listen = error, connect = connect } }
        assert(node:ready(30) and node:flush())
        for n = 1, 100 do assert(node:emit("sport", n)) end
        %s(0)
      ]]):format(address, exit)), "--control", "none")
      assert.equal(0, (program:wait()), program:output())
      assert.same(numbers(100), heard)
    end)
  end
end)

describe("an exit that does not wait", function()
  local function run(source)
    return test.holt("run", test.write("cron.lua", source), "--control", "none")
  end

  local function log_of(start, ending)
    local address = "127.0.0.1:" .. test.free_port()
    local peer <close> = holt.node({ name = "peer", listen = address })
    peer:on("sport", function() end)
    peer:serve("ping", function() return true end)
    local program = start(([[
      local holt = require "holt"
      local node = holt.node { connect = %q }
      assert(node:call("ping", { timeout = 30 }))
      %s
    ]]):format(address, ending))
    program:wait()
    return program:output("stderr")
  end

  for name, case in pairs({
    ["os.exit where Lua cannot wait"] = { run, "xpcall(error, function() os.exit(0) end)" },
    ["os.exit that closes the state"] = { run, "xpcall(error, function() os.exit(0, true) end)" },
    ["an error at the top level"] = { run, "error('planted')" },
    ["the end of plain Lua"] = { test.lua, "" },
  }) do
    it("warns once of emitted events at " .. name, function()
      local log = log_of(case[1], "assert(node:emit('sport')) " .. case[2])
      assert.equal(1, select(2, log:gsub("events of node:emit may be lost", "")), log)
    end)
  end

  it("warns of events for a peer that has stopped cleanly, and fails", function()
    local source = [[
      local holt = require "holt"
      local node = holt.node { transport = "memory", listen = "shop" }
      local peer = holt.node { name = "peer", transport = "memory", connect = "shop" }
      peer:on("sport", print)
      assert(peer:ready(30) and peer:flush() and peer:close())
      repeat holt.sleep(0.01) until not node:peers()[1]:status().up
      assert(node:emit("sport"))
      xpcall(error, function() os.exit(0) end)]]
    local program = run(source)
    assert.equal(1, (program:wait()))
    assert.matches("events of node:emit may be lost", program:output("stderr"))
  end)

  it("is quiet if no event is in flight", function()
    assert.equal("", log_of(run, "os.exit(0)"))
    assert.equal("", log_of(run, "assert(node:emit('sport') and node:flush()) os.exit(0)"))
    assert.equal("", log_of(test.lua, "assert(node:emit('sport') and node:close())"))
    assert.equal("", log_of(run, "assert(node:emit('sport')) holt.exit(0)"))
  end)

  it("keeps its warnings for later if os.exit refuses the code", function()
    assert.matches("may be lost", log_of(test.lua, "assert(not pcall(os.exit, {})) assert(node:emit('sport'))"))
  end)

  it("names os.exit and the script's line if it refuses the code", function()
    local program = run('require("holt").node {}\nos.exit("one")')
    assert.equal(1, (program:wait()))
    assert.matches("cron.lua:2: bad argument #1 to '[os.]*exit'", program:output("stderr"))
  end)

  it("counts the lines that were left out of the log", function()
    local program = run([[
      local limit = require("holt.script.log_limit").new(require("holt").node {}, "shop", "failures")
      for _ = 1, 3 do limit:admits("same") end
      os.exit(0)]])
    assert.equal(0, (program:wait()))
    assert.matches("2 more failures were left out", program:output("stderr"))
  end)
end)

describe("the values that an exit leaves in a channel", function()
  local FILL = "holt.go(function() for n = 1, 4 do inbox:send(n) end end) holt.sleep(0) "

  local function log_of(code, start)
    local source = "local holt = require 'holt' local inbox = holt.channel(10) " .. code .. " holt.exit(0)"
    local program = start and start(source) or test.holt("run", test.write("cron.lua", source))
    assert.equal(0, (program:wait()), program:output())
    return program:output("stderr")
  end

  for consumer, form in pairs({
    ["a loop"] = "holt.go(function() for n in inbox:values() do %s end end) ",
    ["channel:work"] = "inbox:work(function(n) %s end) ",
  }) do
    local BUSY = FILL .. form:format("holt.sleep(600)") .. "holt.sleep(0) "
    local ONE_LINE = "^[^\n]*:1: the exit [^\n]*cut off: %d; values that were left: %d;[^\n]*$"

    for _, ending in ipairs({ "holt.exit(0)", "os.exit(0)", "os.exit(0, true)" }) do
      it(("are counted once at %s, with the value that %s has"):format(ending, consumer), function()
        assert.matches(ONE_LINE:format(1, 3), log_of(BUSY .. ending))
        assert.matches(ONE_LINE:format(1, 3), log_of(BUSY .. ending, test.lua))
      end)

      it(("do not include the one for which %s calls %s"):format(consumer, ending), function()
        assert.matches(ONE_LINE:format(0, 2), log_of(FILL .. form:format("if n == 2 then " .. ending .. " end") .. "holt.sleep(600)"))
      end)
    end

    it(("are counted if plain Lua ends while %s is busy"):format(consumer), function()
      assert.matches(ONE_LINE:format(1, 3), log_of(BUSY .. "do return end", test.lua))
    end)
  end

  for name, code in pairs({
    ["a loop has taken them"] = FILL .. "holt.go(function() for _ in inbox:values() do end end) holt.sleep(0)",
    ["their loop was left"] = FILL .. "for _ in inbox:values() do break end",
    ["the exiting task has received all that it wants"] = FILL .. "holt.timeout(600, inbox.receive, inbox)",
    ["their receiver has ended"] = FILL .. "holt.go(inbox.receive, inbox):join()",
    ["they are the tokens of a pool"] = "inbox:send('a') inbox:send('b') holt.go(function() inbox:send(inbox:receive()) end) holt.sleep(0)",
    ["they are slots"] = "holt.go(function() inbox:send(true) end) holt.sleep(0)",
  }) do
    it("need no warning if " .. name, function()
      assert.equal("", log_of(code))
    end)
  end
end)
