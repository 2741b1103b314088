--- Events that were kept for a node wait for the handlers of its starting script.
-- Tags: sample=4
local holt = require("holt")
local test = require("holt.test")

-- The node "ear" runs its argument as the rest of its top level; the other nodes only emit and relay.
local SCRIPT = [[
  holt = require "holt"
  node, heard = holt.node(OPTIONS), {}
  function note(text) heard[#heard + 1] = text end
  function hear(pattern, options)
    node:on(pattern, function(n) note(pattern .. n) end, options)
  end
  function hear_gaps()
    node.events:on("gap", function(origin, count) note(("gap %s %d"):format(origin, count)) end)
  end
  function emit(subject, from, to, padding)
    for n = from, to do assert(node:emit(subject, n, padding)) end
  end
  assert(load(arg[1] or ""))()
]]

local SHAPES = {
  ["a pair"] = { "source", { name = "ear", connect = { "source" } } },
  ["a chain"] = { "source", { name = "hub", connect = { "source" } }, { name = "ear", connect = { "hub" } } },
  ["a mesh"] = { "source", { name = "hub", connect = { "source" } }, { name = "ear", connect = { "hub", "source" } } },
}
local PAIR, MESH = SHAPES["a pair"], SHAPES["a mesh"]
local MEMBERS = "{ cluster = { members = 3 } }"

local function start(s, top_level)
  s:restart("ear", { args = { top_level } })
end

-- Calls `f` when the ear has run `top_level`, and has stopped.
local function after_stop(nodes, options, top_level, f)
  local script = test.write("node.lua", (SCRIPT:gsub("OPTIONS", options)))
  test.sim("a start", { seeds = 1, script = script, nodes = nodes }, function(s)
    s:ready()
    s:eval("ear", top_level)
    s:run(10)
    s:stop("ear")
    s:run(2)
    f(s)
  end)
end

local function heard(s, seconds)
  s:run(seconds or 20)
  return s:eval("ear", "table.concat(heard, ', ')")
end

describe("a node that starts slowly", function()
  for name, nodes in pairs(SHAPES) do
    for _, options in ipairs({ "nil", "{ group = 'g' }" }) do
      it(("gets its kept events and the later ones in order, in %s, with the options %s"):format(name, options), function()
        local on = ("hear('a', %s)"):format(options)
        after_stop(nodes, "{}", on, function(s)
          s:eval("source", "emit('a', 1, 2)")
          start(s, "hear_gaps() holt.sleep(4) " .. on)
          s:run(2)
          s:eval("source", "emit('a', 3, 3)")
          s:run(4)
          s:eval("source", "emit('a', 4, 4)")
          assert.equal("a1, a2, a3, a4", heard(s))
        end)
      end)
    end
  end

  it("gets them whatever the top level waits for, which they do not hold up", function()
    after_stop(MESH, MEMBERS, "hear('a')", function(s)
      s:eval("source", "node:serve('ping', function() return 'pong' end) emit('a', 1, 2)")
      start(s, [[
        hear_gaps()
        assert(node:ready { timeout = 8 })
        assert(node:flush())
        note(assert(node:call("ping")))
        note(assert(node:counter("c"):add(7)))
        hear("a")
      ]])
      assert.equal("pong, 7, a1, a2", heard(s))
    end)
  end)

  it("gives them to each handler at once, while the top level goes on", function()
    after_stop(PAIR, "{}", "hear('>') hear('a')", function(s)
      s:eval("source", "emit('a', 1, 2)")
      start(s, "holt.sleep(1) hear('>') holt.sleep(1) note('then') hear('a') holt.sleep(1) note('end')")
      assert.equal(">1, >2, then, a1, a2, end", heard(s))
    end)
  end)

  it("does not give them again to a handler that replaces another, or to a second one of a group", function()
    after_stop(PAIR, "{}", "hear('a') hear('b', { group = 'g' })", function(s)
      s:eval("source", "emit('a', 1, 1) emit('b', 2, 2)")
      start(s, "for _ = 1, 2 do holt.sleep(1) node:once('a', note) hear('b', { group = 'g' }) end holt.sleep(1)")
      assert.equal("1, b2", heard(s))
    end)
  end)

  for ending, top_level in pairs({
    ["returns"] = "holt.sleep(2)",
    ["calls holt.started"] = "holt.sleep(2) holt.started() holt.sleep(1) hear('b')",
    ["has run for start_timeout"] = "holt.sleep(4) hear('b')",
  }) do
    it("reports as a gap those that no handler took, when its top level " .. ending, function()
      after_stop(PAIR, "{ start_timeout = 3 }", "hear('a') hear('b')", function(s)
        s:eval("source", "emit('b', 1, 2) emit('a', 3, 3) emit('never.wanted', 4, 4)")
        start(s, "hear_gaps() hear('a') " .. top_level)
        assert.equal("a3", heard(s, 1.5))
        assert.equal("a3, gap source 2", heard(s, ending == "has run for start_timeout" and 2 or 1))
      end)
    end)
  end

  it("tells a gap to a listener that comes after it", function()
    after_stop(PAIR, "{ buffer_max = 2 }", "hear('a')", function(s)
      s:eval("source", "emit('a', 1, 5)")
      start(s, "holt.sleep(2) hear_gaps() hear('a')")
      assert.equal("gap source 3, a4, a5", heard(s))
    end)
  end)

  for _, how in ipairs({ "stop", "crash" }) do
    it(("leaves them to its next start if it stops again by a %s"):format(how), function()
      after_stop(PAIR, "{}", "hear('a')", function(s)
        s:eval("source", "emit('a', 1, 2)")
        start(s, "holt.sleep(8) hear('a')")
        s:run(3)
        s[how](s, "ear")
        s:eval("source", "emit('a', 3, 3)")
        start(s, "hear_gaps() holt.sleep(1) hear('a')")
        assert.equal("a1, a2, a3", heard(s, 90))
      end)
    end)
  end

  for case, subject in pairs({ ["was removed"] = "a", ["was replaced by a new one"] = "new" }) do
    it("handles no event twice after a stop during its start, if a handler " .. case, function()
      after_stop(PAIR, "{}", "hear('a') hear('b')", function(s)
        local on = ("hear('%s')"):format(subject)
        s:eval("source", "emit('b', 1, 1)")
        start(s, on .. " holt.sleep(99)")
        s:run(1)
        s:eval("source", ("emit('%s', 2, 2) emit('b', 3, 3)"):format(subject))
        assert.equal(subject .. "2", heard(s, 1))
        s:stop("ear")
        start(s, on .. " hear('b')")
        assert.equal("b3", heard(s))
      end)
    end)
  end

  for case, second in pairs({ ["handler"] = "hear('a')", ["handler with a group"] = "hear('a', { group = 'g' })" }) do
    it("reports at each stop during its start the events that were yet to reach a second " .. case, function()
      after_stop(PAIR, "{}", "", function(s)
        start(s, "hear('a') " .. second)
        s:run(2)
        for n = 1, 2 do
          s:stop("ear")
          s:eval("source", "emit('a', 1, 3)")
          start(s, "node.events:on('gap', function(_, count) print('gap of ' .. count) end) hear('a') holt.sleep(8) " .. second)
          assert.equal("a1, a2, a3", heard(s, 2))
          s:stop("ear")
          assert.equal(n, select(2, s:output("ear"):gsub("gap of 3", "")))
        end
      end)
    end)
  end

  it("warns at a stop during its start of a gap that has no listener yet, and only if a handler is missing", function()
    after_stop(PAIR, "{}", "", function(s)
      start(s, "hear('a') hear('a')")
      s:run(10)
      for _, top_level in ipairs({ "hear('a') hear('a') holt.sleep(8)", "hear('a') holt.sleep(8)" }) do
        assert.is_nil(s:output("ear"):find("with a gap"))
        s:stop("ear")
        s:eval("source", "emit('a', 1, 3)")
        start(s, top_level)
        s:run(2)
        s:stop("ear")
      end
      assert.matches("with a gap of 3 in the events of 'source'", s:output("ear"))
    end)
  end)

  for pattern, expected in pairs({ a = "a2", [">"] = "a2, gap source 1" }) do
    it(("misses only the events of %s after a crash in a start in which a peer had it keep all"):format(pattern), function()
      after_stop(PAIR, "{ start_timeout = 60 }", "", function(s)
        start(s, ("hear('%s') holt.sleep(50)"):format(pattern))
        s:run(15) -- The peer forgets the first start.
        s:eval("source", "assert(node:ready { peers = 1 })")
        s:crash("ear")
        s:eval("source", "emit('b', 1, 1) emit('a', 2, 2)")
        start(s, "hear_gaps() hear('a') holt.sleep(6)")
        assert.equal(expected, heard(s))
      end)
    end)
  end

  it("handles no event twice if a handler was removed, and its top level always exits", function()
    after_stop(PAIR, "{}", "hear('a') hear('b')", function(s)
      for n = 1, 3 do
        s:eval("source", ("emit('b', %d, %d) emit('a', %d, %d)"):format(n, n, n, n))
        start(s, "hear('a') holt.sleep(2) holt.exit(0)")
        assert.equal("a" .. n, heard(s, 1))
        s:run(3)
      end
    end)
  end)

  it("goes on attracting the events of its former start for as long as start_timeout allows", function()
    after_stop(SHAPES["a chain"], "{ start_timeout = 200 }", "hear('a')", function(s)
      start(s, "hear_gaps() holt.sleep(120) hear('a')")
      s:run(100)
      s:eval("source", "emit('a', 1, 2)")
      assert.equal("a1, a2", heard(s, 30))
    end)
  end)

  it("does not stall the sender of events that have a handler", function()
    after_stop(PAIR, "{}", "hear('a') hear('busy')", function(s)
      s:eval("source", "emit('a', 1, 1)")
      start(s, "hear_gaps() node:on('busy', function() end) holt.sleep(9) hear('a')")
      s:run(1)
      s:eval("source", "emit('busy', 1, 40, ('x'):rep(1 << 20))")
      assert.equal("a1", heard(s))
    end)
  end)

  it("keeps the newest within four times its buffer_bytes, and reports the others", function()
    after_stop(PAIR, "{ buffer_bytes = 62500 }", "hear('a')", function(s)
      start(s, "holt.sleep(3) hear_gaps() hear('a')")
      s:run(1)
      s:eval("source", "emit('a', 1, 5, ('x'):rep(100000))")
      assert.equal("gap source 3, a4, a5", heard(s))
    end)
  end)

  it("gets as the only member what its client has emitted meanwhile", function()
    local nodes = { "ear", { name = "source", connect = { "ear" }, client = true } }
    after_stop(nodes, "{ cluster = { members = 1 }, backoff_max = 0.5 }", "hear('a')", function(s)
      s:eval("source", "emit('a', 1, 2)")
      start(s, "hear_gaps() holt.sleep(8) hear('a')")
      s:run(6)
      assert.is_true(s:eval("source", "node:flush { timeout = 1 }"))
      s:eval("source", "emit('a', 3, 3)")
      assert.equal("a1, a2, a3", heard(s))
    end)
  end)

  it("leaves them to its next start if its top level exits", function()
    after_stop(PAIR, "{}", "hear('a')", function(s)
      s:eval("source", "emit('a', 1, 2)")
      start(s, "holt.sleep(3) holt.exit(0)")
      s:run(10)
      start(s, "hear_gaps() hear('a')")
      assert.equal("a1, a2", heard(s))
    end)
  end)

  it("reports no gap as a member for the events of clients", function()
    local nodes = { table.unpack(MESH) }
    nodes[4] = { name = "client", connect = { "hub" }, client = true }
    after_stop(nodes, MEMBERS, "hear('own')", function(s)
      s:eval("client", "hear('a')")
      start(s, "hear('own')")
      s:run(10)
      s:stop("ear")
      s:eval("source", "emit('a', 1, 2)")
      start(s, "hear_gaps() hear('own') holt.sleep(2)")
      assert.equal("", heard(s))
      assert.equal("a1, a2", s:eval("client", "table.concat(heard, ', ')"))
    end)
  end)
end)

describe("a node without a top level of its own", function()
  it("gets the events that waited for its address", function()
    local address = "127.0.0.1:" .. test.free_port()
    local source <close> = holt.node({ name = "source", connect = address, backoff_min = 0.01 })
    assert(source:emit("a", 1))
    local ear <close> = holt.node({ name = "ear", listen = address })
    test.wait_until("the event", function() return ear:stats().received == 1 end)
    local got
    ear:on("a", function(n) got = n end)
    assert.equal(1, test.wait_until("the handler", function() return got end))
  end)
end)

describe("a script for plain Lua", function()
  it("has started at holt.run, and not before", function()
    local program = test.lua([[
      local holt, startup = require "holt", require "holt.script.startup"
      local node = holt.node {}
      holt.sleep(0)
      print(startup.has_started())
      holt.go(function() print(startup.has_started()) node:close() end)
      holt.run()
    ]])
    assert.equal(0, (program:wait()))
    assert.equal("false\ntrue", program:output("stdout"))
  end)
end)

describe("the state of a script's start", function()
  for ending, top_level in pairs({ returns = "holt.sleep(2)", ["says so"] = "holt.sleep(2) holt.started() holt.sleep(99)",
    ["runs out of time"] = "holt.sleep(99)" }) do
    it("can be awaited until its top level " .. ending, function()
      after_stop(PAIR, "{ start_timeout = 4 }", "hear('a')", function(s)
        start(s, "holt.go(function() require('holt.script.startup').wait() note('started') end) " .. top_level)
        assert.equal("", heard(s, 1))
        assert.equal("started", heard(s, ending == "runs out of time" and 4 or 2))
      end)
    end)
  end
end)

describe("a member that restarts slowly", function()
  local SUBSCRIBE = "for _, name in ipairs { %s } do node:emitter('e'):subscribe(name, function(n) note(name .. n) end) end "
  local NOTIFY = "for n = %d, %d do for _, name in ipairs { 'a', 'b' } do assert(node:emitter('e'):notify(name, n)) end end"

  -- Events are sent while the ear is away, while its top level waits, and afterwards.
  local function heard_after(top_level)
    local result
    after_stop(MESH, MEMBERS, SUBSCRIBE:format("'a', 'b'"), function(s)
      s:eval("source", NOTIFY:format(1, 1))
      start(s, "hear_gaps() node:emitter('e') assert(node:ready()) " .. top_level)
      s:run(2)
      s:eval("source", NOTIFY:format(2, 3))
      s:run(5)
      s:eval("source", "node:emitter('e'):notify('a', 4)")
      result = heard(s)
    end)
    return result
  end

  it("gets the events of notify that were sent to its former subscriptions, in order", function()
    assert.equal("a1, a2, a3, b1, b2, b3, a4", heard_after("holt.sleep(4) " .. SUBSCRIBE:format("'a', 'b'")))
  end)

  it("reports the events of notify that still wait for their subscriber when it stops", function()
    after_stop(MESH, MEMBERS, SUBSCRIBE:format("'a', 'b'"), function(s)
      start(s, "node.events:on('gap', function(_, count) print('gap of ' .. count) end) node:emitter('e') holt.sleep(8)")
      s:run(2)
      s:eval("source", NOTIFY:format(1, 3))
      s:run(1)
      s:stop("ear")
      assert.matches("gap of 6", s:output("ear"))
    end)
  end)

  it("keeps the events of notify until its former subscriptions are withdrawn, also if its top level has returned", function()
    after_stop(MESH, MEMBERS, SUBSCRIBE:format("'a'"), function(s)
      s:delay(0.05)
      s:eval("source", [[
        require("holt").go(function()
          for n = 1, 200 do
            if node:emitter("e"):notify("a", n) then print("sent " .. n .. ".") end
            require("holt").sleep(0.02)
          end
        end)]])
      start(s, [[
        node.events:on("gap", function(_, count) print(("missed."):rep(count)) end)
        local emitter = node:emitter("e")
        holt.go(function()
          holt.sleep(2)
          emitter:subscribe("a", function() print("heard.") end)
        end)]])
      s:run(20)
      local function count(name, word) return select(2, s:output(name):gsub(word, "")) end
      assert.is_true(count("ear", "missed%.") > 0)
      assert.equal(count("source", "sent %d+%."), count("ear", "heard%.") + count("ear", "missed%."))
    end)
  end)

  it("does not count a former subscription of its own as a receiver of its notify", function()
    after_stop(MESH, MEMBERS, SUBSCRIBE:format("'a'"), function(s)
      start(s, "assert(node:ready()) note(tostring(node:emitter('e'):notify('a', 1))) holt.sleep(1)")
      assert.equal("false", heard(s))
    end)
  end)

  it("gets those that it has subscribed to at once, and a gap for the others", function()
    assert.equal("a1, a2, a3, gap source 3, a4", heard_after(SUBSCRIBE:format("'a'") .. "holt.sleep(4)"))
  end)
end)

describe("a member that restarts together with the others", function()
  local NODES = { "source", { name = "hub", connect = { "source" } }, { name = "ear", connect = { "hub", "source" } } }
  NODES[4] = { name = "client", connect = { "hub" }, client = true }
  local PRINT_GAPS = "node.events:on('gap', function(origin, count) print(('gap %s %d'):format(origin, count)) end) "

  -- Calls `f` three seconds after the ear has started with `top_level`. The client emits through the hub.
  local function after_restart(others, options, top_level, f)
    local settings = ("{ cluster = { members = 3 }, backoff_max = 0.2, %s }"):format(options)
    after_stop(NODES, settings, "hear('a')", function(s)
      for _, name in ipairs(others) do
        s:stop(name)
      end
      for _, name in ipairs(others) do
        s:restart(name)
      end
      start(s, top_level)
      s:run(3)
      f(s)
    end)
  end

  for case, others in pairs({ ["all"] = { "source", "hub" }, ["the client's member"] = { "hub" } }) do
    it(("gets what a client and a member emit before it has a handler, if %s restarted too"):format(case), function()
      after_restart(others, "", "hear_gaps() holt.sleep(6) hear('a')", function(s)
        s:eval("client", "emit('a', 1, 2) emit('never.wanted', 0, 0)")
        s:run(1)
        s:eval("hub", "emit('a', 3, 3)")
        s:run(4)
        s:eval("client", "emit('a', 4, 4)")
        assert.equal("a1, a2, a3, a4", heard(s))
      end)
    end)
  end

  it("reports those that exceed its bound", function()
    after_restart({ "source", "hub" }, "buffer_bytes = 62500", "hear_gaps() holt.sleep(6) hear('a')", function(s)
      s:eval("client", "emit('a', 1, 3, ('x'):rep(100000))")
      assert.equal("gap client 1, a2, a3", heard(s))
    end)
  end)

  it("reports them if it stops during that start, and keeps all events in the next start too", function()
    after_restart({ "source", "hub" }, "", PRINT_GAPS .. "holt.sleep(6) hear('a')", function(s)
      s:eval("client", "emit('a', 1, 2)")
      s:run(1)
      s:stop("ear")
      assert.matches("gap client 2", s:output("ear"))
      start(s, "hear_gaps() holt.sleep(6) hear('a')")
      s:run(3)
      s:eval("client", "emit('a', 3, 3)")
      assert.equal("a3", heard(s))
      s:stop("ear")
      start(s, "holt.sleep(6) hear('new')")
      s:run(3)
      s:eval("client", "emit('new', 4, 4)")
      assert.equal("", heard(s))
    end)
  end)

  it("keeps all events in the next start too if it dies during that start", function()
    after_restart({ "source", "hub" }, "", "holt.sleep(6) hear('a')", function(s)
      s:crash("ear")
      start(s, "hear_gaps() holt.sleep(6) hear('a')")
      s:run(3)
      s:eval("client", "emit('a', 1, 2)")
      assert.equal("a1, a2", heard(s))
    end)
  end)

  it("keeps only the events of its former handlers if it dies after that start", function()
    after_restart({ "source", "hub" }, "", "holt.sleep(2) hear('a')", function(s)
      s:run(10)
      s:crash("ear")
      start(s, "hear_gaps() holt.sleep(6) hear('a') hear('new')")
      s:run(3)
      s:eval("client", "emit('new', 1, 1) emit('a', 2, 2)")
      assert.equal("a2", heard(s))
    end)
  end)

  it("keeps only the events of its former handlers if a neighbour remembers them", function()
    after_restart({}, "", "hear_gaps() holt.sleep(6) hear('a') hear('new')", function(s)
      s:eval("client", "emit('new', 1, 1) emit('a', 2, 2)")
      assert.equal("a2", heard(s))
    end)
  end)

  for members, nodes in pairs({ [1] = { "ear", { name = "client", connect = { "ear" }, client = true } }, [3] = NODES }) do
    it(("keeps no such events at the first start of a cluster of %d"):format(members), function()
      local top_level = "if node.name == 'ear' then holt.sleep(8) hear('a') end"
      local text = SCRIPT:gsub("OPTIONS", ("{ cluster = { members = %d } }"):format(members)) .. top_level
      test.sim("a first start", { seeds = 1, script = test.write("node.lua", text), nodes = nodes }, function(s)
        s:run(5)
        s:eval("client", "assert(node:flush()) emit('a', 1, 1)")
        s:run(5)
        s:eval("client", "emit('a', 2, 2)")
        assert.equal("a2", heard(s))
      end)
    end)
  end
end)

describe("a node that a spec makes again", function()
  it("does not give a later handler the events that an earlier one has had", function()
    local source <close> = holt.node { name = "source", transport = "memory", listen = "again" }
    local function new_ear(heard_numbers)
      local ear = holt.node { name = "ear", transport = "memory", connect = "again" }
      ear:on("tick", function(number) table.insert(heard_numbers, number) end)
      assert(ear:ready())
      assert(ear:flush())
      return ear
    end
    assert(new_ear({}):close())
    assert(source:emit("tick", 1))
    local numbers, once = {}, nil
    local ear <close> = new_ear(numbers)
    assert(source:emit("tick", 2))
    test.wait_until("both are heard", function() return #numbers == 2 end)
    ear:once("tick", function(number) once = number end)
    assert(source:emit("tick", 3))
    assert.equal(3, test.wait_until("the next is heard", function() return once end))
  end)
end)
