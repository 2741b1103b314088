-- Listeners and subscribers with `concurrency = 1`, at a member and at a client.
-- Tags: sample=5
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  map, news, ONE = node:map("map"), node:emitter("news"), { concurrency = 1 }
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

local KINDS = {
  { "listeners", [[map:on("insert", work, ONE) function send(...) assert(map:set(...)) end]] },
  { "subscribers", [[assert(news:subscribe("x", work, ONE)) function send(...) assert(news:notify("x", ...)) end]] },
}
local LISTEN, SUBSCRIBE = KINDS[1][2], KINDS[2][2]

local function up_to(count)
  local numbers = {}
  for i = 1, count do
    numbers[i] = i
  end
  return table.concat(numbers, " ")
end

for _, names in ipairs({ { "n1", "c1" }, { "c1", "n1" } }) do
  local here, there = table.unpack(names)

  -- Returns the notes of the node, and the rest of its output.
  local function play(setup, code, strike)
    local script, output = test.write("node.lua", SCRIPT:format(here, setup)), ""
    test.sim("one at a time", { script = script, nodes = 1, clients = 1, seeds = 1, errors = "ignore" }, function(s)
      s:ready()
      s:run(2)
      s:eval(here, code)
      s:run(0.2)
      if strike then
        strike(s)
      end
      s:run(20)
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

  for _, kind in ipairs(KINDS) do
    describe(("%s with concurrency = 1 at %s"):format(kind[1], here), function()
      it("keep their order, also after an error", function()
        local notes, log = play(kind[2], "send('a', 2) send('bad', 1) send('c', 0)")
        assert.equal("a c", notes)
        assert.matches("a bad name", log)
      end)

      it("finish the calls of the old script before those of the new one", function()
        assert.same({ "a b new:c", "" }, { play(kind[2], "send('a', 2) send('b', 1)", function(s)
          assert(s:reload(here))
          s:eval(here, "send('c', 0)")
        end) })
      end)

      it("are worked off at a stop", function()
        assert.same({ "a b c", "" }, { play(kind[2], "send('a', 2) send('b', 1) send('c', 0)", stop) })
      end)

      it("begin no call after drain_timeout, and warn", function()
        local setup = "function work(name) note(name) holt.sleep(60) end " .. kind[2]
        local notes, log = play(setup, "for i = 1, 9 do send(i, 0) end", stop)
        assert.equal("1", notes)
        assert.matches("node.lua:%d+ %(9 times%)", log)
      end)
    end)
  end

  describe("the queue of listeners at " .. here, function()
    local SMALL = "map = node:map('map', { events_max = 2 }) " .. LISTEN

    it("is shared across event names, and holds up no listener with a higher concurrency", function()
      local setup = LISTEN .. " map:on('remove', function() note('removed') end, ONE)"
        .. ":on('remove', function() note('free') end, { concurrency = 2 })"
      assert.equal("free a removed", (play(setup, "send('a', 1) map:remove('a')")))
    end)

    it("loses the calls that off withdraws, and ends with close", function()
      local setup = LISTEN .. " map:once('insert', note, ONE):on('close', function() note('closed') end, ONE)"
      local code = "send('a', 1) send('b', 0) holt.sleep(0.1) assert(map:off('insert', note) and map:off('insert', work)) map:close()"
      assert.equal("a closed", (play(setup, code)))
    end)

    it("has resync after the changes that fit", function()
      local setup = SMALL .. " map:on('resync', function(missed) note('missed:' .. missed) end, ONE)"
      assert.equal("1 2 3 4 missed:3", (play(setup, "for i = 1, 7 do send(i, 1) holt.sleep(0.01) end")))
    end)

    it("includes at a stop the changes that the limit has held back", function()
      assert.same({ "1 2 3 4", "" }, { play(SMALL, "for i = 1, 4 do send(i, 1) holt.sleep(0.01) end", stop) })
    end)

    it("exists for the subscriptions of an emitter", function()
      local setup = "news.subscriptions:on('added', function(event, _, seconds) work(event, seconds) end, ONE)"
      assert.equal("a b", (play(setup, "news:subscribe('a', print, { meta = 1 }) news:subscribe('b', print, { meta = 0 })")))
    end)
  end)

  describe("the queue of subscribers at " .. here, function()
    it("refuses a publish from its own call, through any handle, but takes a notify", function()
      assert.equal("invalid invalid free end c", (play(SUBSCRIBE .. [[
        news:subscribe("free", note)
        news:subscribe("y", function()
          local other = node:emitter("news", { request_timeout = 9 })
          note(select(2, news:publish("x", "a")).code)
          note(select(2, holt.timeout(9, other.publish, other, "x", "b")).code)
          news:publish("free", "free")
          send("c")
          work("end", 1)
        end, ONE)]], "news:publish('y')")))
    end)

    it("ends a cycle through another subscriber by a timeout", function()
      assert.equal("timeout a", (play(SUBSCRIBE .. [[
        news:subscribe("free", function() note(select(3, news:publish("x", "a"))[node.name].code) end)
        news:subscribe("y", function() news:publish("free") end, ONE)]], "news:notify('y')")))
    end)

    it("is worked off after unsubscribe and close", function()
      assert.equal("a b", (play(SUBSCRIBE, "send('a', 1) send('b', 0) assert(news:unsubscribe('x')) news:close()")))
    end)

    for _, sender in ipairs(names) do
      it("returns an error to a publisher at " .. sender, function()
        play("news:subscribe('x', function() return nil, 'no' end, ONE)", "return", function(s)
          assert.same({ [here] = "no" }, s:eval(sender, "return (select(4, news:publish('x')))"))
        end)
      end)

      it("is busy for a publisher at " .. sender .. " while it is full", function()
        assert.equal(up_to(1000), (play(SUBSCRIBE, "send(1, 10) for i = 2, 1000 do send(i) end", function(s)
          assert.equal("busy", s:eval(sender, "return select(3, news:publish('x', 'late'))[...].code", here))
        end)))
      end)
    end

    it("lets no publish overtake the events that wait for room", function()
      assert.same({ up_to(1101), "" }, { play(SUBSCRIBE, "send(1, 2)", function(s)
        s:eval(there, "for i = 2, 1100 do assert(news:notify('x', i)) end news:publish('x', 1101)")
      end) })
    end)
  end)
end
