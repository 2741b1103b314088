-- holt.channel: a bounded queue between tasks.
local holt = require("holt")
local test = require("holt.test")

local function code_of(value, err)
  assert.is_nil(value)
  return err.code
end

-- Start a task, and let it run up to its wait.
local function waiting(f, ...)
  local task = holt.go(f, ...)
  test.wait_until("the task waits", function() return task:status() == "waiting" end)
  return task
end

local function result_of(task)
  return select(2, assert(task:join()))
end

describe("channels in holt.race", function()
  local a, b
  before_each(function()
    a, b = holt.channel(2), holt.channel(2)
  end)

  local function receiver(channel)
    return function() return channel:receive() end
  end

  local function sender(channel, value)
    return function() return channel:send(value) end
  end

  local function drain(channel)
    local list = {}
    while #channel > 0 do
      list[#list + 1] = assert(channel:receive({ timeout = 5 }))
    end
    return list
  end

  -- Start a race, and let its functions run up to their waits.
  local function racing(functions, options)
    local task = waiting(holt.race, functions, options)
    holt.go(function() end):join()
    return task
  end

  it("keep the loser's values in order if both hold some", function()
    assert(a:send("a1") and b:send("b1") and b:send("b2"))
    assert.same({ 1, "a1" }, { holt.race({ receiver(a), receiver(b) }) })
    assert.same({ "b1", "b2" }, drain(b))
  end)

  it("keep the loser's value if both get one in the same turn", function()
    local race = racing({ receiver(a), receiver(b) })
    assert(b:send("b1") and a:send("a1"))
    assert.same({ true, 2, "b1" }, { race:join() })
    assert.same({ "a1" }, drain(a))
  end)

  it("pass every value of waiting senders to a loop of races, in order", function()
    for _, channel in ipairs({ a, b }) do
      holt.go(function()
        for number = 1, 5 do
          assert(channel:send(number))
        end
      end)
    end
    local received = { {}, {} }
    for _ = 1, 10 do
      local index, number = assert(holt.race({ receiver(a), receiver(b) }, { timeout = 5 }))
      table.insert(received[index], number)
    end
    assert.same({ { 1, 2, 3, 4, 5 }, { 1, 2, 3, 4, 5 } }, received)
  end)

  it("keep a value that comes in the turn in which a sleep wins", function()
    local function sleeper()
      holt.sleep(0)
      assert(a:send("a1"))
    end
    assert.equal(2, holt.race({ receiver(a), sleeper }))
    assert.same({ "a1" }, drain(a))
  end)

  it("keep their values if the first function raises an error", function()
    assert(a:send("a1"))
    assert.equal("script_error", code_of(holt.race({ function() error("stumbled") end, receiver(a) })))
    assert.same({ "a1" }, drain(a))
  end)

  it("take only the winner's value in a race of sends", function()
    assert.same({ 1, true }, { holt.race({ sender(a, "a1"), sender(b, "b1") }) })
    assert.same({ { "a1" }, {} }, { drain(a), drain(b) })
  end)

  it("keep their values from a call within a loser", function()
    local function nested()
      return holt.all({ receiver(a) })
    end
    local race = racing({ nested, receiver(b) })
    assert(b:send("b1") and a:send("a1"))
    assert.same({ true, 2, "b1" }, { race:join() })
    assert.same({ "a1" }, drain(a))
  end)

  it("give the winner's value to a caller that is canceled in the same turn", function()
    local race = racing({ receiver(a) })
    assert(a:send("a1"))
    race:cancel()
    assert.same({ true, 1, "a1" }, { race:join() })
  end)

  for _, name in ipairs({ "race", "all" }) do
    it("lose no value in the turn in which holt." .. name .. " times out", function()
      assert(a:send("a1"))
      local function late()
        local due = holt.now() + 0.01
        repeat until holt.now() > due
        coroutine.yield() -- The timeout is due, and this task runs just before the caller.
        return a:receive()
      end
      local has_returned = holt[name]({ late }, { timeout = 0.005 })
      assert.same(has_returned and {} or { "a1" }, drain(a))
    end)
  end

  it("serve the cleanup of a loser, which is canceled only once", function()
    assert(a:send("a1"))
    local function loser()
      local _, err = pcall(a.receive, a)
      holt.sleep(0)
      holt.all({ sender(b, err.code) })
    end
    assert.equal(1, holt.race({ function() end, loser }))
    assert.equal("canceled", b:receive({ timeout = 5 }))
  end)

  it("take back the token of a loser that ends in the turn of the winner", function()
    local go = holt.go(holt.sleep, 0.01)
    local function limited(take, give_back)
      return function()
        take()
        local _ <close> = setmetatable({}, { __close = give_back })
        go:join()
      end
    end
    local tokens, slots = holt.channel(2), holt.channel(2)
    assert(tokens:send(1) and tokens:send(2))
    local by_token = limited(function() tokens:receive() end, function() tokens:send(true) end)
    local by_slot = limited(function() slots:send(true) end, function() slots:receive() end)
    assert.equal(1, holt.race({ by_token, by_token, by_slot, by_slot }))
    holt.sleep(0)
    assert.same({ 2, 0 }, { #tokens, #slots })
  end)

  it("let a loser give back its token after a pcall", function()
    local go, tokens, slots = holt.go(holt.sleep, 0.01), holt.channel(1), holt.channel(1)
    assert(tokens:send("token"))
    local function join() pcall(go.join, go) end
    local function by_token() tokens:receive() join() tokens:send(true) end
    local function by_slot() slots:send(true) join() slots:receive() end
    assert.equal(1, holt.race({ join, by_token, by_slot }))
    holt.sleep(0)
    assert.same({ 1, 0 }, { #tokens, #slots })
  end)

  it("keep the value of another from a loser that has sent one itself", function()
    local go, work = holt.go(holt.sleep, 0.01), holt.channel(2)
    assert(work:send("job"))
    local function worker()
      work:send("follow-up")
      go:join()
      return work:receive()
    end
    assert.equal(1, holt.race({ function() go:join() end, worker }))
    work:close()
    assert.same({ "job", "follow-up" }, { work:receive(), (work:receive()) })
  end)

  it("move any value for the __close handler of a loser that ends in the turn of the winner", function()
    local go, slots, ended = holt.go(holt.sleep, 0.01), holt.channel(3), holt.channel(3)
    local function release()
      slots:receive()
      ended:send(true)
    end
    local function limited()
      slots:send({})
      local _ <close> = setmetatable({}, { __close = release })
      go:join()
    end
    assert.equal(1, holt.race({ limited, limited, limited }))
    holt.sleep(0)
    assert.same({ 0, 3 }, { #slots, #ended })
  end)
end)

describe("a channel", function()
  local channel
  before_each(function()
    channel = holt.channel(2)
  end)

  local function fill()
    assert(channel:send("a") and channel:send("b"))
  end

  local function rest()
    local list = {}
    channel:close()
    for value in channel:values() do
      list[#list + 1] = value
    end
    return list
  end

  it("passes values in order and by reference, false too", function()
    local shared = {}
    assert(channel:send(shared) and channel:send(false))
    assert.same({ 2, "holt.channel (2 of 2)" }, { #channel, tostring(channel) })
    assert.equal(shared, channel:receive())
    assert.same({ false }, rest())
    assert.equal(0, #channel)
  end)

  it("lets senders wait in order while it is full, and no newcomer overtakes them", function()
    fill()
    local first, second = waiting(channel.send, channel, "c"), waiting(channel.send, channel, "d")
    assert.same({ "a", "b" }, { channel:receive(), (channel:receive()) })
    assert.equal("timeout", code_of(channel:send("late", { timeout = 0 })))
    assert.is_true(result_of(first) and result_of(second))
    assert.same({ "c", "d" }, rest())
  end)

  it("serves receivers in the order of their arrival", function()
    local first, second = waiting(channel.receive, channel), waiting(channel.receive, channel)
    fill()
    assert.same({ "a", "b" }, { result_of(first), (result_of(second)) })
  end)

  it("moves no value for a call that has timed out", function()
    assert.equal("timeout", code_of(channel:receive(0.001)))
    assert.equal("timeout", select(2, pcall(channel:values { timeout = 0 })).code)
    fill()
    assert.equal("timeout", code_of(channel:send("c", { timeout = 0.001 })))
    assert.equal("a", channel:receive { timeout = 0 })
    assert.same({ "b" }, rest())
  end)

  it("does not wait with a time-out of 0, so that it works where no task can wait", function()
    fill()
    assert.equal("timeout", (("x"):gsub("x", function() return code_of(channel:send("c", 0)) end)))
  end)

  for _, is_cancel_first in ipairs { true, false } do
    local when = is_cancel_first and "just before" or "just after"

    local function beside_cancel(task, f)
      if is_cancel_first then
        task:cancel()
      end
      f()
      task:cancel()
      assert.equal("canceled", code_of(task:join()))
    end

    it("gives a value to the next receiver if the first is canceled " .. when .. " it comes", function()
      local first, second = waiting(channel.receive, channel), waiting(channel.receive, channel)
      beside_cancel(first, function() channel:send("a") end)
      assert.equal("a", result_of(second))
    end)

    it("gives room to the next sender if the first is canceled " .. when .. " there is some", function()
      fill()
      local first, second = waiting(channel.send, channel, "never"), waiting(channel.send, channel, "c")
      beside_cancel(first, function() channel:receive() end)
      assert.is_true(result_of(second))
      assert.same({ "b", "c" }, rest())
    end)
  end

  it("passes its last value on if it is closed and the receiver is canceled", function()
    local first, second, third = waiting(channel.receive, channel), waiting(channel.receive, channel), waiting(channel.receive, channel)
    assert(channel:send("a") and channel:close() and first:cancel())
    assert.equal("a", result_of(second))
    assert.equal("closed", code_of(result_of(third)))
  end)

  it("keeps nothing of canceled tasks, nor of values that were received", function()
    local kept = setmetatable({}, { __mode = "k" })
    local function noted()
      local value = {}
      kept[value] = true
      return value
    end
    assert(channel:send(noted()) and channel:send(noted()))
    waiting(channel.send, channel, noted()):cancel()
    holt.go(function() return channel:receive() and channel:receive() and true end):join()
    waiting(channel.receive, channel):cancel()
    test.wait_until("the values are collected", function()
      collectgarbage()
      return next(kept) == nil
    end)
    fill()
    assert.same({ "a", "b" }, rest())
  end)

  it("ends the waits of senders at its close, and keeps its values", function()
    fill()
    local sender = waiting(channel.send, channel, "never")
    assert.same({ true, false }, { channel:close(), channel:close() })
    assert.equal("closed", code_of(result_of(sender)))
    assert.equal("closed", code_of(channel:send("late")))
    assert.same({ "a", "b" }, rest())
    assert.equal("closed", code_of(channel:receive { timeout = 0 }))
  end)

  it("ends the waits of receivers when its variable is closed", function()
    local receiver = waiting(channel.receive, channel)
    do
      local _ <close> = channel
    end
    assert.equal("closed", code_of(result_of(receiver)))
  end)

  it("refuses nil, a wrong capacity and a call without a colon", function()
    assert.error_matches(function() channel:send(nil) end, "channel:send: the value is nil")
    assert.error_matches(function() channel.send("a") end, "call it with a colon")
    for _, capacity in ipairs { 0, 1.5, "2", math.huge } do
      assert.error_matches(function() holt.channel(capacity) end, "holt.channel: the capacity must be an integer")
    end
  end)
end)

describe("a channel in a reload", function()
  local SCRIPT = [[
    local holt, core = require "holt", require "holt.core"
    node, lines, got = holt.node {}, lines or {}, got or {}
    core.log = function(_, text) table.insert(lines, text) end
    local moves = %s
    node:on("move", function(number) return moves:send(number) end, { own = true })
    holt.go(function()
      for number in moves:values() do
        table.insert(got, number)
        holt.sleep(1)
      end
    end)
  ]]

  -- Six moves come at once, and the script is reloaded while the first is being handled.
  local function play(channel, check)
    test.sim("a reload", { script = test.write("moves.lua", SCRIPT:format(channel)), nodes = 1, seeds = 1 }, function(s)
      s:run(1)
      s:eval("n1", "for number = 1, 6 do assert(node:emit('move', number)) end")
      s:run(0.5)
      s:reload("n1")
      s:run(8)
      check(s:eval("n1", "got"), table.concat(s:eval("n1", "lines"), "\n"))
    end)
  end

  it("is worked off beside the new script, with the value of a handler that waited for room", function()
    play("holt.channel(2)", function(got, log)
      table.sort(got)
      assert.same({ 1, 2, 3, 4, 5, 6 }, got)
      assert.not_matches("channel", log)
    end)
  end)

  it("has its values counted in the log when the reload fails", function()
    local script = test.write("filled.lua", [[
      local holt = require "holt" holt.node {} moves = holt.channel(2)
      holt.go(function() for _ in moves:values() do holt.sleep(600) end end)
      for number = 1, 3 do moves:send(number) end]])
    test.sim("a failed reload", { script = script, nodes = 1, seeds = 1 }, function(s)
      s:run(1)
      assert.is_nil((s:reload("n1", { fail = true })))
      s:wait_output("n1", "a reload has dropped 2 values", 5)
      assert.equal(2, s:eval("n1", "#moves"))
    end)
  end)

  it("loses nothing in holt.stash", function()
    play("holt.stash.moves or holt.channel(2) holt.stash.moves = moves", function(got, log)
      assert.same({ 1, 2, 3, 4, 5, 6 }, got)
      assert.not_matches("channel", log)
    end)
  end)
end)

describe("a channel that was filled before its first receive", function()
  it("does not keep its strings once they are received", function()
    local count, size = 1000, 10000
    local channel = holt.channel(count)
    collectgarbage()
    local before = collectgarbage("count")
    for n = 1, count do
      assert(channel:send(("x"):rep(size) .. n))
    end
    for _ = 1, count do
      assert(channel:receive())
    end
    collectgarbage()
    assert.is_true((collectgarbage("count") - before) * 1024 < count * size / 4)
    assert.equal(0, #channel)
  end)
end)
