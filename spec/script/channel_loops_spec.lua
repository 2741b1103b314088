-- Loops over `channel:values()` in a reload and in a stop, in virtual time.
-- Tags: sample=8
local test = require("holt.test")

-- A round takes a second. `inbox` and `middle` outlive a reload.
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { %s }
  local stash = holt.stash
  stash.inbox, stash.middle, stash.run = stash.inbox or holt.channel(10), stash.middle or holt.channel(1), (stash.run or 0) + 1
  local inbox, middle, run = stash.inbox, stash.middle, stash.run
  local function work(value)
    holt.sleep(1)
    print(("@ %%s:%%s"):format(run, value))
  end
  local function consume(channel)
    for value in (channel or inbox):values() do work(value) end
  end
  %s
]]

local PLACES = {
  member = { { name = "a" }, options = "cluster = { members = 1 }," },
  client = { { name = "a", client = true }, { name = "hub" }, options = "" },
}

-- Four values come at once. `strike` runs half a second later. Returns "RUN:VALUE" for each finished round, and the warnings.
local function play(code, strike, options, place)
  place = PLACES[place or "member"]
  local nodes, rounds, warnings = { table.unpack(place) }, {}, {}
  nodes[1].script = test.write("a.lua", SCRIPT:format(place.options .. (options or ""), code))
  local hub = test.write("hub.lua", "node = require('holt').node { cluster = { members = 1 } }")
  test.sim("loops", { script = hub, nodes = nodes, seeds = 1 }, function(s)
    s:run(2)
    s:eval("a", "for value = 1, 4 do assert(holt.stash.inbox:send(value)) end")
    s:run(0.5)
    strike(s)
    s:run(20)
    rounds, warnings = {}, {}
    for line in s:output("a"):gmatch("[^\n]+") do
      local round = line:match("^@ (%S+)")
      table.insert(round and rounds or warnings, round or line)
    end
  end)
  return table.concat(rounds, " "), warnings
end

local function reload(s)
  assert(s:reload("a"))
end

local function stop(s)
  s:stop("a")
end

local function assert_quiet(expected, rounds, warnings)
  assert.same({ expected, {} }, { rounds, warnings })
end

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

  it("does so at a client, and with the defaults of 0.6", function()
    assert_quiet(IN_TURN, play(SHAPES["in a task"], reload, "defaults = '0.6'", "client"))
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
    local rounds, warnings = play("holt.go(function() while true do work(inbox:receive()) end end)", reload)
    assert.same({ "2:2 2:3 2:4", 1 }, { rounds, #warnings })
  end)
end)

describe("a loop over a channel in a stop", function()
  local ALL, SAFE = "1:1 1:2 1:3 1:4", "defaults = '0.6',"

  local SHAPES = {
    ["in a task"] = "holt.go(consume)",
    ["at the top level"] = "consume()",
    ["in holt.race"] = "holt.go(holt.race, { consume, function() holt.sleep(600) end })",
    ["in on_leader"] = "node:on_leader(function() consume() end)",
  }

  for shape, code in pairs(SHAPES) do
    it("is counted in one warning, with the values that are left: " .. shape, function()
      local rounds, warnings = play(code, stop)
      assert.same({ "", 1 }, { rounds, #warnings })
      assert.matches("a.lua:4: .* cut off: 1; values that were left: 3; with defaults", warnings[1])
    end)

    it("empties its channel with the defaults of 0.6: " .. shape, function()
      assert_quiet(ALL, play(code, stop, SAFE))
    end)
  end

  it("empties a pipeline at a client, which can still write", function()
    local code = [[
      holt.go(function() for value in middle:values() do work(assert(node:counter("sum"):add(1)) and value) end end)
      holt.go(function() for value in inbox:values() do assert(middle:send(value)) end end)]]
    assert_quiet(ALL, play(code, stop, SAFE, "client"))
  end)

  it("takes what a hook sends", function()
    local code = "holt.go(consume) holt.on_stop(function() inbox:send('last') end)"
    assert_quiet(ALL .. " 1:last", play(code, stop, SAFE))
  end)

  it("needs no warning if a hook waits for it", function()
    assert_quiet(ALL, play("local task = holt.go(consume) holt.on_stop(function() inbox:close() task:join() end)", stop))
  end)

  it("ends a reload's round, and then the new loop's", function()
    assert_quiet("1:1 2:2 2:3 2:4", play("holt.go(consume)", function(s) reload(s) stop(s) end, SAFE))
  end)

  it("is counted after drain_timeout", function()
    local rounds, warnings = play("holt.go(consume)", stop, SAFE .. "drain_timeout = 1")
    assert.equal("1:1", rounds)
    assert.matches("cut off: 1; values that were left: 2; raise", warnings[#warnings])
  end)

  for who, code in pairs({ ["the starting script"] = "holt.sleep(8) consume()", ["its task"] = "holt.after(8, consume)" }) do
    it(("is counted if %s has not begun it"):format(who), function()
      local rounds, warnings = play(code, stop, SAFE)
      assert.same({ "", 1 }, { rounds, #warnings })
      assert.matches("a.lua:4: .* values that were left: 4", warnings[1])
    end)
  end

  it("is counted with what its starting script has sent itself", function()
    local _, warnings = play("middle:send('work') holt.sleep(8) consume(middle)", stop, SAFE)
    assert.matches("values that were left: 1", table.concat(warnings), 1, true)
  end)

  for where, code in pairs({
    ["in a task"] = "holt.go(function() while true do work(inbox:receive()) end end)",
    ["in holt.timeout"] = "holt.go(function() while true do work(holt.timeout(60, inbox.receive, inbox)) end end)",
    ["at the top level"] = "while true do work(inbox:receive()) end",
    ["in a task that has failed"] = "holt.go(function() holt.go(function() error(inbox:receive()) end):join() end)",
    ["in a timer"] = "holt.after(1, function() inbox:receive() end)",
  }) do
    it("has its waiting values counted if it is written with receive " .. where, function()
      local _, warnings = play(code, stop, SAFE)
      assert.matches("a.lua:4: shutdown drops 3 values", table.concat(warnings), 1, true)
    end)
  end

  it("is counted if it has not begun, and its channel has outlived a reload", function()
    local _, warnings = play("holt.after(60, consume)", function(s) reload(s) s:run(10) stop(s) end, SAFE)
    assert.equal(1, #warnings)
    assert.matches("values that were left: 4", warnings[1], 1, true)
  end)

  -- `own` is filled in advance with three tables, and `code` reads it by hand.
  local function warnings_with(code)
    local prelude = "local own = holt.channel(5) for n = 1, 3 do own:send { n } end holt.go(consume) "
    return table.concat(select(2, play(prelude .. code, stop, SAFE)))
  end

  it("counts what is left of a batch that the top level has sent", function()
    local warnings = warnings_with("holt.go(function() while own:receive()[1] < 2 or holt.sleep(600) do end end)")
    assert.matches("shutdown drops 1 value ", warnings, 1, true)
  end)

  it("counts what a timer has left of such a batch", function()
    assert.matches("shutdown drops 1 value ", warnings_with("for n = 1, 2 do holt.after(n, own.receive, own) end"), 1, true)
    assert.equal("", warnings_with("holt.after(1, own.receive, own)")) -- It may keep one connection of a pool.
  end)

  it("counts the work that follows such a batch", function()
    local warnings = warnings_with("holt.go(function() while own:receive()[1] < 4 or holt.sleep(600) do end end) "
      .. "holt.after(1, function() for n = 4, 6 do own:send { n } end end)")
    assert.matches("shutdown drops 2 values", warnings, 1, true)
  end)

  it("needs no warning for a pool from which a loop lends to other tasks", function()
    assert.equal("", warnings_with("holt.go(function() while true do "
      .. "local each = own:receive() holt.after(0.3, function() own:send(each) end) holt.sleep(0.2) end end)"))
  end)

  it("needs no warning for the answers that follow the one that a task has wanted", function()
    assert_quiet("", play("holt.go(function() inbox:receive() end)", stop, SAFE))
  end)

  it("needs no warning for a pool that timers fill as they need it", function()
    local code = "holt.every(1, function() middle:send(middle:receive { timeout = 0 } or 'connection') end) holt.go(consume)"
    assert_quiet(ALL, play(code, stop, SAFE))
  end)

  it("needs no warning for a pool of which a task keeps one value", function()
    assert.equal("", warnings_with("holt.go(function() own:receive() holt.sleep(600) end)"))
  end)

  it("needs no warning for a pool of which several tasks keep one value each", function()
    assert.equal("", warnings_with("for _ = 1, 2 do holt.go(function() own:receive() holt.sleep(600) end) end"))
  end)

  it("needs no warning for a token that a task has returned to its pool", function()
    assert_quiet(ALL, play("middle:send('token') holt.go(function() middle:send(middle:receive()) end) holt.go(consume)", stop, SAFE))
  end)

  it("needs no warning for a pool that one task fills and uses", function()
    assert_quiet(ALL, play("holt.go(function() middle:send('token') middle:send(middle:receive()) end) holt.go(consume)", stop, SAFE))
  end)

  it("needs no warning for a slot that a task holds in another channel", function()
    assert_quiet(ALL, play("holt.go(function() middle:send(true) holt.sleep(600) end) holt.go(consume)", stop, SAFE))
  end)

  it("needs no warning for the tokens that the top level has put into another channel", function()
    assert_quiet(ALL, play("middle:send('token') holt.go(consume)", stop, SAFE))
  end)

  it("is neither awaited nor counted once it is left", function()
    assert_quiet("", play("holt.go(function() for _ in inbox:values() do break end holt.sleep(600) end)", stop, SAFE))
  end)

  it("goes on when only its node closes", function()
    assert_quiet(ALL, play("holt.go(consume)", function(s) assert(s:eval("a", "node:close()")) end, SAFE))
  end)
end)

describe("the tasks that a loop starts for its values", function()
  local SHAPES = {
    ["values"] = "holt.go(function() for value in inbox:values() do holt.go(work, value) end end)",
    ["receive"] = "holt.go(function() while true do holt.go(work, inbox:receive()) end end)",
    ["a task in between"] = "holt.go(function() for value in inbox:values() do holt.go(holt.go, work, value) end end)",
    ["holt.timeout"] = "holt.go(function() for value in inbox:values() do holt.timeout(9, holt.go, work, value) end end)",
  }

  for cause, strike in pairs({ ["shutdown"] = stop, ["a reload"] = reload }) do
    for shape, code in pairs(SHAPES) do
      it(("are counted once if %s cancels them: %s"):format(cause, shape), function()
        local rounds, warnings = play(code, function(s) s:eval("a", "collectgarbage()") strike(s) end, "defaults = '0.6'")
        assert.same({ "", 1 }, { rounds, #warnings })
        assert.matches(("a.lua:4: %s cancels tasks .* unfinished tasks: 4;"):format(cause), warnings[1])
      end)
    end

    it(("need no warning at %s once they have ended"):format(cause), function()
      assert_quiet("1:1 1:2 1:3 1:4", play(SHAPES.values, function(s) s:run(2) strike(s) end))
    end)
  end

  it("are counted at a stop if on_leader has started them, and outlive a reload", function()
    local code = "node:on_leader(function() for value in inbox:values() do holt.go(work, value) end end)"
    assert.matches("unfinished tasks: 4;", select(2, play(code, stop))[1], 1, true)
    assert_quiet("1:1 1:2 1:3 1:4", play(code, reload))
  end)

  it("do not include those that the script has canceled before they began", function()
    local code = "collectgarbage('stop') holt.go(function() for value in inbox:values() do holt.go(work, value):cancel() end end)"
    assert_quiet("", play(code, stop))
  end)

  it("are counted at the top level only if that receives in a loop", function()
    assert.matches("unfinished tasks: 4;", select(2, play("while true do holt.go(work, inbox:receive()) end", stop))[1], 1, true)
    assert.matches("unfinished tasks: 4;", select(2, play("for _ = 1, 4 do holt.go(work, inbox:receive()) end", stop))[1], 1, true)
    assert_quiet("", play("for _ = 1, 4 do inbox:receive() end holt.go(holt.sleep, 600)", stop))
  end)

  it("do not include one that is started after the loop", function()
    assert_quiet("", play("holt.go(function() for _ in inbox:values() do break end holt.go(holt.sleep, 600) end)", stop))
  end)
end)

describe("a hand-written loop of receive", function()
  local LOOP = "local function loop() while true do work(inbox:receive()) end end "

  for cause, strike in pairs({ ["shutdown"] = stop, ["a reload"] = reload }) do
    for name, case in pairs({
      ["in a task"] = { "holt.go(loop)", 1 },
      ["that awaits a reply"] = { "holt.go(function() while inbox:receive() do middle:receive() end end)", 1 },
      ["that awaits a reply with holt.timeout"] = {
        "holt.go(function() while inbox:receive() do holt.timeout(60, middle.receive, middle) end end)", 1 },
      ["in on_leader"] = { "node:on_leader(loop)", 1 },
      ["in two tasks"] = { "holt.go(loop) holt.go(loop)", 2 },
      ["twice in holt.all"] = { "holt.go(holt.all, { loop, loop })", 2 },
      ["with holt.timeout"] = { "holt.go(function() while true do work(holt.timeout(60, inbox.receive, inbox)) end end)", 1 },
      ["that selects"] = { [[holt.go(function() while true do
        work(holt.race { function() return inbox:receive() end, function() return middle:receive() end }) end end)]], 1 },
    }) do
      it(("%s has its value counted once, if %s cancels it"):format(name, cause), function()
        local _, warnings = play(LOOP .. case[1], strike)
        local pattern = ("a.lua:4: %s cancels a loop of receive[^:]*: %d;"):format(cause, case[2])
        assert.equal(1, select(2, table.concat(warnings):gsub(pattern, "")), table.concat(warnings))
      end)
    end

    for name, code in pairs({
      ["is idle"] = "holt.go(loop)",
      ["has got a start signal"] = [[local start = holt.channel(1) holt.after(1, start.send, start, "go")
        holt.go(function() start:receive() holt.sleep(600) end) holt.go(loop)]],
      ["has ended"] = "holt.go(function() for _ = 1, 4 do work(inbox:receive()) end end)",
      ["has gathered answers"] = [[holt.go(loop) holt.go(function()
        local answers = holt.channel(2)
        for n = 1, 2 do holt.go(answers.send, answers, n) end
        answers:receive() answers:receive() holt.sleep(600) end)]],
    }) do
      it(("that %s needs no warning at %s"):format(name, cause), function()
        assert_quiet("1:1 1:2 1:3 1:4", play(LOOP .. code, function(s) s:run(5) strike(s) end))
      end)
    end
  end
end)
