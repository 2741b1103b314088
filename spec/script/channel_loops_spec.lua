-- Loops over `channel:values()` in a reload and in a stop, in virtual time.
-- Tags: sample=8
local scripts = require("spec.helper.channel_scripts")

local assert_quiet, play, reload, stop = scripts.assert_quiet, scripts.play, scripts.reload, scripts.stop

describe("a loop over a channel in a reload", function()
  local IN_TURN = "1:1 2:2 2:3 2:4"

  local SHAPES = {
    ["in a task"] = "holt.go(consume)",
    ["in holt.all"] = "holt.go(holt.all, { consume, function() consume(middle) end })",
    ["in holt.race beside a channel that the reload closes"] = [[
      local quit = holt.channel(1)
      holt.go(holt.race, { function() return quit:receive() end, consume })]],
    ["in holt.all beside a sender whose channel the reload closes"] = [[
      local beats = holt.channel(1)
      holt.go(holt.all, { consume, function() while assert(beats:send(true)) do beats:receive() holt.sleep(0.1) end end })]],
    ["in on_leader"] = "node:on_leader(function() consume() end)",
    ["in holt.timeout in on_leader"] = "node:on_leader(function() holt.timeout(600, consume) end)",
    ["whose rounds call holt.all"] = [[
      holt.go(function()
        for value in inbox:values() do holt.all { function() work(value) end } end
      end)]],
    ["with an inner loop"] = [[
      holt.go(function()
        for value in inbox:values() do
          local parts <close> = holt.channel(2)
          assert(parts:send(0.6) and parts:send(0.1) and parts:close())
          holt.all { function() for part in parts:values() do holt.sleep(part) end end }
          work(value)
        end
      end)]],
    ["that is left by break, and begun again"] = [[
      holt.go(function()
        while true do
          for value in inbox:values() do work(value) break end
        end
      end)]],
  }

  for shape, code in pairs(SHAPES) do
    it("ends its round before the new loop receives: " .. shape, function()
      assert_quiet(IN_TURN, play(code, reload))
    end)
  end

  for shape, loop in pairs({ ["a task"] = "holt.go(consume, own)", on_leader = "node:on_leader(function() consume(own) end)" }) do
    local code = [[
      local own = holt.channel(5)
      function fill() for value = 1, 3 do assert(own:send(value)) end return true end
      node:serve("fill", fill)
      ]] .. loop

    local function reload_after(filling)
      return function(s)
        s:eval("a", filling)
        reload(s)
      end
    end

    it("works off a channel that a handler has sent to: in " .. shape, function()
      assert_quiet("1:1 1:2 1:3", play(code, reload_after("assert(node:call('fill'))")))
    end)

    it("works it off only within drain_timeout, and warnings count the rest: in " .. shape, function()
      local rounds, warnings = play(code, reload_after("assert(node:call('fill'))"), "drain_timeout = 1.5")
      assert.equal("1:1", rounds)
      assert.matches("cut off: 1", table.concat(warnings, "\n"))
      assert.matches("dropped 1 values", table.concat(warnings, "\n"))
    end)

    it("does not work off a channel that only a timer has sent to: in " .. shape, function()
      assert.equal("1:1", (play(code, reload_after("holt.after(0, fill) holt.sleep(0.1)"))))
    end)
  end

  it("does so at a client", function()
    assert_quiet(IN_TURN, play(SHAPES["in a task"], reload, "", "client"))
  end)

  it("wakes one of many new loops at the end of a round, and the next if that one is canceled", function()
    local code = [[
      local first = holt.go(consume)
      for _ = 1, 20 do holt.go(consume) end
      if run == 2 then holt.after(0.1, function() first:cancel() end) end]]
    local rounds = play(code, function(s)
      reload(s)
      s:eval("a", "assert(holt.stash.inbox:send(5))")
      assert.is_true(s:eval("a", "return require('holt.script.scope').changed.count") < 5)
    end)
    assert.equal("1:1 1:2 1:3 1:4 2:5", rounds)
  end)

  it("cancels the code after the loop, also if a stop follows during the last round", function()
    local code = [[
      local own = holt.channel(1)
      holt.go(function() consume(own) work("tail") end)
      if run == 1 then inbox:work(function() own:send(1) end, { batch = 4 }) end
      holt.on_stop(function() holt.sleep(2) end)]]
    local rounds, warnings = play(code, function(s) reload(s) stop(s) end)
    assert.equal("1:1", rounds)
    assert.matches("cancels the code after its loop", warnings[1])
  end)

  it("holds up the new loop for the whole round, also after a second reload", function()
    local code = "holt.go(function() for value in inbox:values() do holt.sleep(value == 1 and 3 or 0) work(value) end end)"
    assert_quiet("1:1 3:2 3:3 3:4", play(code, function(s) reload(s) reload(s) end))
  end)

  it("keeps the values from the new loop while the new top level runs, and if that fails", function()
    local code = "holt.go(consume) if run == 2 then holt.sleep(1.2) error('planted') end"
    assert_quiet("1:1 1:2 1:3 1:4", play(code, function(s) assert.is_nil((s:reload("a"))) end))
  end)

  it("lets the new top level use a channel of its own", function()
    local code = [[
      local own = holt.channel(1)
      local task = holt.go(function() for _ in own:values() do end end)
      assert(own:send(1) and own:send(2) and own:close() and task:join())
      holt.go(consume)]]
    assert_quiet(IN_TURN, play(code, reload))
  end)

  it("passes each value of a pipeline on once, in order", function()
    local code = [[
      holt.go(function() for value in inbox:values() do assert(middle:send(value)) end end)
      holt.go(consume, middle)]]
    assert_quiet(IN_TURN, play(code, reload))
  end)

  for way, statement in pairs({ ["break"] = "break", ["return"] = "return", ["an error"] = "error('planted')" }) do
    it("is not busy once it is left by " .. way, function()
      local code = ([[
        holt.go(function()
          pcall(function() for value in inbox:values() do work(value) if run == 1 then %s end end end)
          holt.sleep(2)
          print("@ " .. run .. ":late")
        end)]]):format(statement)
      assert_quiet(IN_TURN, play(code, reload))
    end)
  end

  it("goes on for a job that its task holds", function()
    local code = [[
      local jobs = node:queue("jobs")
      holt.go(function()
        assert(run == 2 or jobs:put(true))
        local job = jobs:reserve { wait = 60 }
        for value in inbox:values() do work(value) if value == 4 then break end end
        print("@ " .. tostring(job:ack()))
      end)]]
    assert_quiet("1:1 1:2 1:3 1:4 true", play(code, reload))
  end)

  it("is canceled after drain_timeout, and a warning counts its round", function()
    local rounds, warnings = play("holt.go(consume)", reload, "drain_timeout = 0.2")
    assert.same({ "2:2 2:3 2:4", 1 }, { rounds, #warnings })
    assert.matches("a.lua:4: .* iterations that were cut off: 1$", warnings[1])
  end)

  it("is counted if a failed reload cuts off its round", function()
    local code = "if run == 2 then holt.go(consume) holt.sleep(0.1) error('planted') end"
    local rounds, warnings = play(code, function(s) assert.is_nil((s:reload("a"))) end)
    assert.same({ "", 1 }, { rounds, #warnings })
    assert.matches("the reload has failed, .* iterations that were cut off: 1$", warnings[1])
  end)

  it("goes on in a kept module, beside the script's new loop", function()
    local code = "function package.preload.kept() holt.go(consume) end require 'kept' if run == 2 then holt.go(consume) end"
    assert_quiet("1:1 2:2 1:3 2:4", play(code, reload))
  end)

  it("is an ordinary background task if it is written with receive", function()
    assert_quiet("2:2 2:3 2:4", play("holt.go(function() while true do work(inbox:receive()) end end)", reload))
  end)
end)

describe("a loop over a channel in a stop", function()
  local ALL = "1:1 1:2 1:3 1:4"

  local SHAPES = {
    ["in a task"] = "holt.go(consume)",
    ["at the top level"] = "consume()",
    ["in holt.race"] = "holt.go(holt.race, { consume, function() holt.sleep(600) end })",
    ["in on_leader"] = "node:on_leader(function() consume() end)",
  }

  for shape, code in pairs(SHAPES) do
    it("empties its channel: " .. shape, function()
      assert_quiet(ALL, play(code, stop))
    end)
  end

  it("empties a pipeline at a client, which can still write", function()
    local code = [[
      holt.go(function() for value in middle:values() do work(assert(node:counter("sum"):add(1)) and value) end end)
      holt.go(function() for value in inbox:values() do assert(middle:send(value)) end end)]]
    assert_quiet(ALL, play(code, stop, "", "client"))
  end)

  it("takes what a hook sends", function()
    local code = "holt.go(consume) holt.on_stop(function() inbox:send('last') end)"
    assert_quiet(ALL .. " 1:last", play(code, stop))
  end)

  it("needs no warning if a hook waits for it", function()
    assert_quiet(ALL, play("local task = holt.go(consume) holt.on_stop(function() inbox:close() task:join() end)", stop))
  end)

  it("ends a reload's round, and then the new loop's", function()
    assert_quiet("1:1 2:2 2:3 2:4", play("holt.go(consume)", function(s) reload(s) stop(s) end))
  end)

  it("is counted after drain_timeout", function()
    local rounds, warnings = play("holt.go(consume)", stop, "drain_timeout = 1")
    assert.equal("1:1", rounds)
    assert.matches("cut off: 1; values that were left: 2; .*drain%-timeout", warnings[#warnings])
  end)

  it("is neither awaited nor counted once it is left", function()
    assert_quiet("", play("holt.go(function() for _ in inbox:values() do break end holt.sleep(600) end)", stop))
  end)

  it("goes on when only its node closes", function()
    assert_quiet(ALL, play("holt.go(consume)", function(s) assert(s:eval("a", "node:close()")) end))
  end)
end)

describe("the code after a loop whose channel a reload closes", function()
  -- The reload comes 2.5 s after the start.
  local LOOP = [[
    local own = holt.channel(1)
    local function loop()
      for seconds in own:values() do holt.sleep(seconds) end
      print("@ after")
      %s
    end
    if run == 1 then holt.go(own.send, own, %d) %s end]]

  for place, start in pairs({
    ["a task"] = "holt.go(loop)",
    ["holt.all"] = "holt.go(function() holt.all { loop } work('outside') end)",
    ["on_leader"] = "node:on_leader(loop)",
    ["holt.timeout in on_leader"] = "node:on_leader(function() holt.timeout(600, loop) end)",
  }) do
    for state, seconds in pairs({ idle = 0, busy = 4 }) do
      it(("writes nothing, and a warning names its wait: %s in %s"):format(state, place), function()
        local rounds, warnings = play(LOOP:format("node:map('m'):set('k', 1)", seconds, start), function(s)
          reload(s)
          s:run(10)
          assert.equal(0, s:eval("a", "node:map('m'):size()"))
        end)
        assert.same({ "after", 1 }, { rounds, #warnings })
        assert.matches("a.lua:17: .* cancels the code after its loop", warnings[1])
      end)

      it(("needs no warning if it does not wait: %s in %s"):format(state, place), function()
        assert_quiet("after", play(LOOP:format("", seconds, start), reload))
      end)
    end
  end

  it("needs no warning if only a variable of holt closes", function()
    local code = LOOP:format("", 0, "holt.go(function() local _ <close> = assert(node:lock('l')) loop() end)")
    assert_quiet("after", play(code, reload))
  end)
end)

describe("the values that are left in a channel without a consumer", function()
  local CODE = [[
    local own = holt.channel(5)
    local function fill() own:send("same") own:send("same") own:send(true) end
    local function in_handler(f) node:serve("f", function() f() return true end) node:call("f") end
    if run == 1 then %s end]]

  for cause, strike in pairs({ shutdown = stop, reload = reload }) do
    for sender, code in pairs({
      ["a handler has sent them"] = "in_handler(fill)",
      ["a handler has sent them within holt.timeout"] = "in_handler(function() holt.timeout(9, fill) end)",
      ["a handler sends, and a timer receives"] = "own:send(1) in_handler(fill) holt.after(0, own.receive, own)",
    }) do
      it(("get a warning at a %s if %s"):format(cause, sender), function()
        local _, warnings = play(CODE:format(code), strike)
        assert.equal(1, #warnings)
        assert.matches("a.lua:13: .* 3[ ;]", warnings[1])
      end)
    end

    for sender, code in pairs({
      ["the top level has sent them"] = "fill()",
      ["a task has sent them"] = "holt.go(fill)",
      ["a timer has sent them"] = "holt.after(0, fill)",
      ["handlers send and receive"] = "in_handler(function() fill() own:receive() end)",
      ["a handler has made the channel"] = "in_handler(function() own = holt.channel(5) fill() end)",
    }) do
      it(("get no warning at a %s if %s"):format(cause, sender), function()
        assert_quiet("", play(CODE:format(code), strike))
      end)
    end
  end

  it("are logged at info", function()
    local _, lines = play(CODE:format("fill() holt.log.level('info')"), reload)
    assert.matches("a reload has dropped 3 values", table.concat(lines, "\n"))
  end)
end)

describe("a send to a channel that a reload has closed", function()
  it("gets one warning if a loop has read that channel", function()
    local code = [[
      local own = holt.channel(5)
      holt.go(consume, own)
      if run == 1 then holt.after(2, function() holt.sleep(2) own:send(1) own:send(2) end) end]]
    local _, warnings = play(code, reload)
    assert.equal(1, #warnings)
    assert.matches("a.lua:13: .* a send to it has failed", warnings[1])
  end)
end)
