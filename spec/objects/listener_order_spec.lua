-- The order in which listeners and subscribers run by default, at a member and at a client.
-- Tags: sample=6
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  map, news = node:map("map"), node:emitter("news")
  holt.stash.run = (holt.stash.run or 0) + 1
  local prefix = holt.stash.run > 1 and "new:" or ""
  function note(text) print("@ " .. prefix .. tostring(text)) end
  local note = note
  function work(name, seconds)
    holt.sleep(seconds or 0)
    assert(name ~= "bad", "a bad name")
    note(name)
  end
  if node.name == %q then %s end
]]
local WORK_LINE = "node.lua:8"

local LISTEN = [[map:on("insert", work, OPTIONS) function send(...) assert(map:set(...)) end]]
local SUBSCRIBE = [[assert(news:subscribe("x", work, OPTIONS)) function send(...) assert(news:notify("x", ...)) end]]

for _, names in ipairs({ { "n1", "c1" }, { "c1", "n1" } }) do
  local here, there = table.unpack(names)

  -- Returns the notes of the node, and the rest of its output.
  local function play(setup, code, strike)
    local script = test.write("node.lua", SCRIPT:format(here, setup))
    local output = ""
    test.sim("in order", { script = script, nodes = 1, clients = 2, seeds = 1, errors = "ignore" }, function(s)
      s:ready()
      s:run(2)
      s:eval(here, code)
      s:run(0.2)
      if strike then
        strike(s)
      end
      s:run(30)
      output = s:output(here) .. "\n"
    end)
    local notes = {}
    local rest = output:gsub("@ ([^\n]*)\n", function(text)
      table.insert(notes, text)
      return ""
    end)
    return table.concat(notes, " "), rest:match("^%s*(.*)")
  end

  local function stop(s)
    s:stop(here)
  end

  for kind, setup in ipairs({ LISTEN, SUBSCRIBE }) do
    describe(("%s at %s"):format(kind == 1 and "listeners" or "subscribers", here), function()
      it("run one at a time, also after an error", function()
        local notes, log = play(setup, "send('a', 2) send('bad', 1) send('c', 0)")
        assert.equal("a c", notes)
        assert.matches("a bad name", log)
      end)

      it("run as many calls at once as concurrency allows", function()
        local code = "send('a', 3) send('b', 1) send('c', 0) send('d', 4) send('e', 0)"
        assert.same({ "b c a e d", "" }, { play("OPTIONS = { concurrency = 2 } " .. setup, code) })
      end)

      it("finish the calls of the old script before those of the new one", function()
        assert.same({ "a b new:c", "" }, { play(setup, "send('a', 2) send('b', 1)", function(s)
          assert(s:reload(here))
          s:eval(here, "send('c', 0)")
        end) })
      end)

      it("are worked off at a stop", function()
        assert.same({ "a b c", "" }, { play(setup, "send('a', 2) send('b', 1) send('c', 0)", stop) })
      end)

      it("begin no call after drain_timeout, and count the lost ones", function()
        local notes, log = play("function work(name) note(name) holt.sleep(60) end " .. setup, "for i = 1, 9 do send(i, 0) end", stop)
        assert.equal("1", notes)
        assert.matches(kind == 1 and "%(9 times%)" or "8 events that waited for the listener at", log)
      end)

      it("log one error for a call that holds up a later one for 5 s", function()
        local notes, log = play(setup, "send('a', 17) send('b', 0)")
        assert.equal("a b", notes)
        assert.matches(WORK_LINE .. " has held up later calls for 5 s; .*holt.go.*concurrency", log)
        assert.equal(1, select(2, log:gsub("held up", "")))
      end)

      it("log nothing for a long call alone, or for a long queue of short calls", function()
        assert.same({ "a b c d e", "" }, { play(setup, "send('a', 8) holt.sleep(7) for n in ('bcde'):gmatch('.') do send(n, 3) end") })
      end)

      it("may write or notify in a call, which is handled after it", function()
        local echo = "function work(n) note('+' .. n) if n < 3 then send(n + 1, 0) end holt.sleep(1) note('-' .. n) end "
        assert.same({ "+1 -1 +2 -2 +3 -3", "" }, { play(echo .. setup, "send(1, 0)") })
      end)

      it("keep no other call of the same event from running if they exit", function()
        local second = kind == 1 and " map:on('insert', note)" or " news:subscribe('x', note)"
        assert.equal("a", (play("function work() holt.exit(0) end " .. setup .. second, "holt.go(send, 'a', 0)")))
      end)

      it("may close their node while later calls wait", function()
        local closing = "function work(name) holt.sleep(1) if name == 'a' then assert(node:close()) end note(name) end "
        assert.same({ "b a", "" }, { play(closing .. setup, "send('a', 0) send('b', 0)") })
      end)
    end)
  end

  describe("the listeners of a handle at " .. here, function()
    it("take turns across events, with once, off and resync among them", function()
      local setup = "map = node:map('map', { events_max = 3 }) " .. LISTEN .. [[
        map:once("remove", function(key) note("once:" .. key) end)
        map:on("update", function() note("off") end)
        map:on("resync", function(missed) note("missed:" .. missed) end)]]
      local code = [[
        send("a", 2) map:set("a", 0) map:remove("a") holt.sleep(0.1) map:off("update")
        for i = 1, 5 do send(i, 0) holt.sleep(0.01) end]]
      assert.same({ "a once:a 1 2 3 missed:2", "" }, { play(setup, code) })
    end)

    it("of records, counters and queues take turns too", function()
      local setup = [[
        counter, queue, record = node:counter("c"), node:queue("q"), node:record("r")
        local function after(name, seconds) holt.sleep(seconds) note(name .. seconds) end
        counter:on("update", function(value) after("c", value) end)
        queue:on("add", function(value) after("q", value) end)
        record:on("insert", function(_, value) after("r", value) end)
        record:on("update", function(_, _, value) after("r", value) end)]]
      local code = "counter:set(2) counter:set(0) queue:push(3) queue:push(0) record:set('a', 4) record:set('a', 0)"
      assert.same({ "c2 c0 q3 q0 r4 r0", "" }, { play(setup, code) })
    end)
  end)

  describe("the subscribers of a handle at " .. here, function()
    it("do not wait for another publisher's events, or for another handle", function()
      local setup = SUBSCRIBE .. " node:emitter('news', { request_timeout = 9 }):subscribe('y', work)"
      assert.equal("y other a b", (play(setup, "return", function(s)
        s:eval(there, "news:notify('x', 'a', 3) news:notify('x', 'b', 0) news:notify('y', 'y', 0)")
        s:eval("c2", "news:notify('x', 'other', 1)")
      end)))
    end)

    it("keep a burst that takes longer than its timeout", function()
      local setup = "n = 0 function work(i) holt.sleep(0.01) n = i == n + 1 and i or n if i == 1500 then note(n) end end " .. SUBSCRIBE
      assert.same({ "1500", "" }, { play(setup, "return", function(s)
        s:eval(there, "for i = 1, 1500 do assert(news:notify('x', i)) end")
      end) })
    end)

    it("make notify wait, and then fail, while 16 MiB wait for their turn", function()
      local code = [[
        local big, count = ("x"):rep(1 << 19), 0
        send("a", 20)
        while news:notify("x", "b", 0, big) do count = count + 1 end
        note(count .. ":" .. news:stats().dropped)]]
      assert.equal("32:1 a" .. (" b"):rep(32), (play(SUBSCRIBE, code)))
    end)

    it("begin a publish after its notify, and it holds up nothing", function()
      for _, sender in ipairs(names) do
        assert.same({ "a c p", "" }, { play(SUBSCRIBE, "return", function(s)
          s:eval(sender, "news:notify('x', 'a', 2) holt.go(news.publish, news, 'x', 'p', 1) holt.sleep(0.1) news:notify('x', 'c', 0)")
        end) })
      end
    end)

    it("count the events that an exit leaves waiting", function()
      local _, log = play(SUBSCRIBE, "send('a', 9) send('b') send('c') holt.after(1, holt.exit)")
      assert.matches("exiting, and 2 events that waited", log)
    end)

    it("may publish in a call of their own node's notify", function()
      local setup = SUBSCRIBE .. [[
        news:subscribe("y", function()
          news:publish("x", "direct")
          holt.timeout(9, news.publish, news, "x", "branch")
          note("end")
        end)]]
      assert.same({ "direct branch end later", "" }, { play(setup, "news:notify('y') send('later')") })
    end)

    it("may publish at two nodes that have notified each other", function()
      local subscribe = [[
        assert(news:subscribe("done", function() end))
        assert(news:subscribe("go", function(seconds) holt.sleep(seconds) note(#news:publish("done")) end))]]
      assert.same({ "2 2", "" }, { play(subscribe, "return", function(s)
        s:eval(there, subscribe)
        s:run(1)
        s:eval(there, "news:notify('go', 1)")
        s:eval(here, "news:notify('go', 2)")
      end) })
    end)

    it("do not make clients wait for each other if they write", function()
      local subscribe = "assert(news:subscribe('z', function(i) map:set(node.name, i) last = i end))"
      play("", "return", function(s)
        for _, code in ipairs({ subscribe, "holt.go(function() for i = 1, 5 do news:notify('z', i) end end)" }) do
          s:eval("c1", code)
          s:eval("c2", code)
          s:run(1)
        end
        assert.same({ 5, 5 }, { s:eval("c1", "last"), s:eval("c2", "last") })
      end)
    end)

    it("have begun a client's events when its later write is heard", function()
      assert.equal("1 2 3 write", (play(SUBSCRIBE .. " map:on('insert', note)", "return", function(s)
        s:eval("c2", "for i = 1, 3 do assert(news:notify('x', i, 0.4)) end assert(map:set('write', 1))")
      end)))
    end)
  end)
end
