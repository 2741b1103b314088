-- `channel:work` and `holt.stopping`.
-- Tags: sample=3
local holt = require("holt")
local scripts = require("spec.helper.channel_scripts")
local test = require("holt.test")

local assert_quiet, play, reload, stop = scripts.assert_quiet, scripts.play, scripts.reload, scripts.stop

describe("channel:work", function()
  local channel, got, gate
  before_each(function()
    channel, got, gate = holt.channel(4), {}, holt.channel(1)
  end)

  local function note(value)
    table.insert(got, value)
  end

  local function note_and_wait(value)
    note(value)
    gate:receive()
  end

  local function send(count)
    for value = 1, count do
      assert(channel:send(value))
    end
  end

  local function await_calls(count)
    test.wait_until("the calls have begun", function() return #got >= count end)
  end

  it("runs one call at a time, and leaves the other values in the channel", function()
    local workers = channel:work(note_and_wait)
    send(3)
    assert(channel:send(false))
    await_calls(1)
    assert.equal(3, #channel)
    gate:close()
    assert.same({ true, false }, { workers:close(), workers:close() })
    assert.same({ 1, 2, 3, false }, got)
  end)

  it("counts the calls of the workers that it replaces", function()
    local former = channel:work(note_and_wait, { workers = 2 })
    send(4)
    await_calls(2)
    local later = channel:work({ workers = 3 }, function(value) note_and_wait(-value) end)
    await_calls(3)
    assert.equal(1, #channel)
    gate:close()
    assert(former:close() and later:close())
    assert.same({ 1, 2, -3, -4 }, got)
  end)

  it("makes progress while it is replaced in each turn of the loop", function()
    local function say(number)
      if number == 50 then
        return gate:send(#got)
      end
      holt.go(say, number + 1)
      channel:work(note)
      channel:send(number)
    end
    holt.go(say, 1)
    local count = gate:receive()
    await_calls(49)
    assert.is_true(count > 40, count)
  end)

  for batch, expected in pairs({ [3] = { { 1, 2, 3 }, { 4, 5 } }, [100] = { { 1, 2, 3, 4 }, { 5 } } }) do
    it(("passes a batch of %d once it or the channel is full, and the rest when the channel closes"):format(batch), function()
      channel:work(note, { batch = batch, linger = 3600 })
      send(5)
      channel:close()
      await_calls(2)
      assert.same(expected, got)
    end)
  end

  it("goes on after a call has raised an error, and does not repeat that call", function()
    test.expect_error("torn")
    local workers = channel:work(function(value) note(value) return value == 2 and error("torn") end)
    send(3)
    assert(workers:close())
    assert.same({ 1, 2, 3 }, got)
  end)

  it("gets the value for which a canceled receiver was woken", function()
    local receiver = holt.go(channel.receive, channel)
    holt.sleep(0)
    channel:work(note)
    send(1)
    receiver:cancel()
    await_calls(1)
    assert.same({ 1 }, got)
  end)

  it("works off waiting senders at its close, and takes nothing afterwards", function()
    holt.go(send, 20)
    holt.sleep(0)
    assert(channel:work(note):close())
    send(1)
    holt.sleep(0)
    assert.same({ 20, 1 }, { #got, #channel })
  end)

  it("goes on closing after a timeout", function()
    local workers = channel:work(note_and_wait)
    send(2)
    assert.equal("timeout", select(2, workers:close { timeout = 0.01 }).code)
    gate:close()
    assert.is_false(workers:close())
    assert.same({ 1, 2 }, got)
  end)

  it("refuses a close within its own call", function()
    local workers
    workers = channel:work(function() note(select(2, pcall(holt.timeout, 60, workers.close, workers))) end)
    send(1)
    await_calls(1)
    assert.matches("would wait for itself", got[1])
  end)

  it("lets timers run while it feeds itself", function()
    holt.after(0.01, channel.close, channel)
    local workers = channel:work(function(value) channel:send(value) end)
    send(1)
    assert.is_true(workers:close())
  end)

  it("is collected with its idle channel", function()
    local kept = setmetatable({ channel:work(note) }, { __mode = "v" })
    send(1)
    channel = nil
    test.wait_until("the workers are collected", function()
      collectgarbage()
      return kept[1] == nil
    end)
    assert.same({ 1 }, got)
  end)

  it("refuses wrong options by name", function()
    assert.error_matches(function() channel:work(note, { linger = 1 }) end, "needs the option batch")
    assert.error_matches(function() channel:work(note, { workers = 0 }) end, "workers")
    assert.error_matches(function() channel:work({}) end, "the handler must be a function")
  end)

  it("lets a batch linger from its first value on, also while the worker is busy", function()
    local code = [[
      local own, began = holt.channel(9), holt.now()
      own:work(function(batch)
        print(("@ %s/%.0f"):format(table.concat(batch), holt.now() - began))
        holt.sleep(5)
      end, { batch = 9, linger = 3 })
      for value, second in ipairs { 0, 2, 4, 14 } do holt.after(second, own.send, own, value) end]]
    assert_quiet("12/3 3/8 4/17", play(code, function() end))
  end)

  it("takes what a hook sends when a script has nothing left to do", function()
    local program = test.holt("run", test.write("idle.lua", [[
      local holt = require "holt"
      local lines = holt.channel(9)
      lines:work(function(batch) holt.sleep(0.01) print(batch[1]) end, { batch = 9, linger = 3600 })
      holt.on_stop(function() lines:send(holt.stopping()) end)]]))
    assert.same({ 0, "stop" }, { (program:wait()), program:output() })
  end)
end)

describe("the workers of a channel", function()
  local ALL, IN_TURN = "1:1 1:2 1:3 1:4", "1:1 2:2 2:3 2:4"
  local BATCHER = [[
    local own = holt.channel(9)
    own:work(function(batch) work(table.concat(batch)) end, { batch = 9, linger = 3600 })
    inbox:work(function(value) assert(own:send(value)) end)
    holt.on_stop(function() print("@ hook") assert(own:send("last")) end)]]

  for _, place in ipairs({ "member", "client" }) do
    it("empty it at a stop, and can write at a " .. place, function()
      assert_quiet(ALL, play("inbox:work(function() work(assert(node:counter('n'):add(1))) end)", stop, "", place))
    end)
  end

  for cause, strike in pairs({ stop = stop, reload = reload }) do
    it(("work it off before and after the hooks of a %s, without lingering"):format(cause), function()
      assert_quiet("1:1234 hook 1:last", play(BATCHER, strike))
    end)
  end

  for way, code in pairs({
    ["to new workers"] = "inbox:work(work)",
    ["to a loop"] = "if run == 1 then inbox:work(work) else holt.go(consume) end",
    ["from a loop"] = "if run == 1 then holt.go(consume) else inbox:work(work) end",
  }) do
    local hasty = "local slow = work function work(value) holt.sleep(run == 1 and value == 1 and 2 or 0) slow(value) end " .. code

    it("pass a stashed channel on in order: " .. way, function()
      assert_quiet(IN_TURN, play(hasty, reload))
    end)

    it("lose no value to a reload that fails: " .. way, function()
      local failing = code .. " if run == 2 then holt.sleep(1.2) error('planted') end"
      assert_quiet(ALL, play(failing, function(s) assert.is_nil((s:reload("a"))) end))
    end)
  end

  it("leave the values in a stashed channel if the new script has no consumer, and say so", function()
    local rounds, warnings = play("if run == 1 then inbox:work(work) end", reload)
    assert.same({ "1:1", 1 }, { rounds, #warnings })
    assert.matches("a.lua:4: .* 3 values wait", warnings[1])
  end)

  it("go on if a handler has started them, or if they are stashed", function()
    assert_quiet(ALL, play("node:serve('f', function() return not inbox:work(work) end) if run == 1 then node:call('f') end", reload))
    assert_quiet(ALL, play("stash.workers = stash.workers or inbox:work(work)", reload))
  end)

  it("serve old code long after a reload, and a stop waits for them", function()
    local code = "local own = holt.channel(1) own:work(work) send = send or function() assert(own:send('late')) end"
    assert_quiet("1:late", play(code, function(s) reload(s) s:run(30) s:eval("a", "send()") stop(s) end))
  end)

  it("serve the top level of a reload, and are canceled with a warning if that fails", function()
    local code = [[
      local own = holt.channel(1)
      own:work(work)
      if run == 2 then own:send(1) own:send(2) own:send(3) error("planted") end]]
    local rounds, warnings = play(code, function(s) assert.is_nil((s:reload("a"))) end)
    assert.equal("2:1", rounds)
    assert.matches("calls that were cut off: 1.*dropped 1 values.*the new script has failed", table.concat(warnings))
  end)

  it("are canceled after drain_timeout, and a warning counts what is lost", function()
    local rounds, warnings = play("inbox:work(work)", stop, "drain_timeout = 1")
    assert.equal("1:1", rounds)
    assert.matches("a.lua:4: .* cut off: 1; values that were left: 2;", warnings[#warnings])
  end)

  it("have the tasks that they start after the hooks canceled, with a warning that says so", function()
    local code = "inbox:work(function(value) holt.go(work, value) end) holt.on_stop(function() inbox:send('last') end)"
    local rounds, warnings = play(code, stop)
    assert.same({ ALL, 1 }, { rounds, #warnings })
    assert.matches("this later work is canceled: the task at ", warnings[1])
  end)

  it("do not hold up node:close", function()
    assert_quiet("closed " .. ALL, play("inbox:work(work)", function(s) s:eval("a", "assert(node:close()) print('@ closed')") end))
  end)
end)

describe("holt.stopping", function()
  local POLL = [[
    local function poll()
      repeat holt.sleep(0.1) until holt.stopping()
      print(("@ %d:%s"):format(run, holt.stopping()))
    end
    local own = holt.channel(1)
  ]]

  for place, code in pairs({
    ["an event's handler"] = "node:on('e' .. run, poll, { own = true }) holt.after(1, node.emit, node, 'e' .. run)",
    ["holt.timeout in a job"] = "node:queue('q'):work(function() holt.timeout(600, poll) end) node:queue('q'):put(1)",
    ["a timer"] = "holt.after(0, poll)",
    ["a channel's worker"] = "own:work(poll) own:send(1) holt.sleep(0.5)",
    ["an iteration"] = "holt.go(function() for _ in own:values() do poll() end end) own:send(1)",
  }) do
    it("tells only the old code of a reload, and then the new code of a stop, in " .. place, function()
      assert_quiet("1:reload 2:stop", play(POLL .. code, function(s) reload(s) s:run(3) stop(s) end))
    end)
  end
end)
