-- holt.all, holt.race and holt.timeout: their tables of functions, and what becomes of losers and of the values that they take.
local core = require("holt.core")
local defer = require("holt.util.defer")
local holt = require("holt")
local test = require("holt.test")

local function gives(value)
  return function() return value end
end

local function receiver(channel)
  return function() return channel:receive() end
end

local function forever()
  holt.sleep(600)
end

-- Run `f` in a task, as a script does. The main thread goes on only between two turns of the loop.
local function in_task(f)
  return select(2, assert(holt.go(f):join(30)))
end

local function logged(f)
  local lines, log = {}, core.log
  local _ <close> = defer(function() core.log = log end)
  core.log = function(_, text) table.insert(lines, text) end
  f()
  return table.concat(lines, "\n")
end

describe("the table of holt.all and holt.race", function()
  it("may have functions by name, by id, and after a hole", function()
    assert.same({ fare = 12, route = "A1", n = 0 }, holt.all { fare = gives(12), route = gives("A1") })
    assert.same({ [17] = "a", [42] = "b", n = 42 }, holt.all { [17] = gives("a"), [42] = gives("b") })
    assert.same({ "a", nil, "c", n = 3 }, holt.all { gives("a"), nil, gives("c") })
    assert.same({ "fast", 1 }, { holt.race { slow = forever, fast = gives(1) } })
    assert.same({ false, 1 }, { holt.race { forever, [false] = gives(1) } })
  end)

  it("starts the list first, and then the other keys in sorted order", function()
    local functions, started = {}, {}
    for _, key in ipairs { "b", 10, 1, "a", -1, 3 } do
      functions[key] = function() table.insert(started, key) end
    end
    assert(holt.all(functions))
    assert.same({ 1, 3, 10, -1, "a", "b" }, started)
  end)

  it("ignores a named value that is no function, with a warning unless it is `n`", function()
    assert.matches("concurrent_spec.lua:%d+: holt.all: 'label' is ignored", logged(function()
      assert.same({ "a", n = 1 }, holt.all { gives("a"), label = "prices" })
    end))
    assert.equal("", logged(function() assert.same({ "a", n = 1 }, holt.all(table.pack(gives("a")))) end))
  end)

  it("refuses a timeout among the functions before it starts any, but runs a function of that name", function()
    for _, name in ipairs({ "all", "race" }) do
      local has_started = false
      local functions = { function() has_started = true end, timeout = 5 }
      assert.error_matches(function() holt[name](functions) end, "holt." .. name .. ": 'timeout' .* second argument")
      assert.is_false(has_started)
    end
    assert.equal("late", holt.all({ timeout = gives("late") }).timeout)
  end)

  it("refuses a function named `n`", function()
    assert.error_matches(function() holt.all { n = forever } end, "holt.all: a function cannot have the name 'n'")
    assert.error_matches(function() holt.race { n = forever } end, "holt.race: a function cannot have the name 'n'")
  end)
end)

describe("a function of holt.all that returns `nil, err`", function()
  local function play()
    local outcome
    test.sim("all", { script = test.write("all.lua", "holt = require 'holt' node = holt.node {}"), nodes = 1, seeds = 1 }, function(s)
      s:run(1)
      outcome = s:eval("n1", [[
        local has_finished = false
        local results, err = holt.all { function() return nil, "sold out" end, function() holt.sleep(1) has_finished = true end }
        holt.sleep(2)
        local answers = holt.all { function() return nil end, function() return false, "taken" end }
        return { count = results and results.n, err = err, has_finished = has_finished, answer = answers[2] }]])
    end)
    return outcome
  end

  it("fails the call, and cancels the others", function()
    assert.same({ err = "sold out", has_finished = false, answer = false }, play())
  end)
end)

describe("a loser", function()
  it("gets `canceled` in a wait that was answered, and only there", function()
    local steps = in_task(function()
      local steps, signal = {}, holt.go(holt.sleep, 0.001)
      local function loser()
        table.insert(steps, select(2, pcall(signal.join, signal)).code)
        holt.sleep(0)
        table.insert(steps, "cleaned up")
      end
      holt.race { function() signal:join() end, loser }
      return steps
    end)
    test.wait_until("the cleanup", function() return #steps == 2 end)
    assert.same({ "canceled", "cleaned up" }, steps)
  end)

  it("frees its slot after a pcall, whatever values the channel holds", function()
    local slots, signal = holt.channel(8), holt.go(holt.sleep, 0.001)
    assert(slots:send("of another task"))
    local function limited()
      slots:send({})
      pcall(signal.join, signal)
      slots:receive()
    end
    assert.equal(1, holt.race { limited, limited, limited })
    holt.sleep(0)
    assert.equal(1, #slots)
  end)

  it("leaves its value to the caller at once", function()
    local a, b = holt.channel(1), holt.channel(1)
    holt.after(0.001, function() return a:send("a") and b:send("b") end)
    assert.same({ "a", "b" }, in_task(function()
      local _, first = holt.race { receiver(a), receiver(b) }
      return { first, (b:receive { timeout = 0 }) }
    end))
  end)

  it("that has not begun takes no bytes that a socket has ready", function()
    local server <close> = assert(holt.net.listen("127.0.0.1:0"))
    local sender <close> = assert(holt.net.connect(server.address))
    local connection <close> = assert(server:accept())
    assert(sender:write("one\ntwo\n"))
    assert.equal("one", connection:read_line())
    assert.equal(1, holt.race { gives(true), function() return connection:read_line() end })
    assert.equal("two", connection:read_line(5))
  end)

  it("that has not begun takes no line that a file has ready", function()
    local file <close> = assert(holt.file.open(test.write("lines.txt", "one\ntwo\n")))
    assert.equal("one", file:read_line())
    assert.equal(1, holt.race { gives(true), function() return file:read_line() end })
    assert.equal("two", file:read_line())
  end)

  it("leaves the first bytes of a LuaSocket read in the socket", function()
    local server <close> = assert(holt.net.listen("127.0.0.1:0"))
    local host, port = server.address:match("(.*):(%d+)$")
    local client = assert(holt.net.socket.connect(host, tonumber(port)))
    local connection <close> = assert(server:accept())
    assert(connection:write("abc"))
    assert.equal("a", client:receive(1))
    assert.equal("timeout", select(2, holt.timeout(0.001, client.receive, client, 4)).code)
    assert(connection:write("de"))
    client:settimeout(5)
    assert.equal("bcde", client:receive(4))
    client:close()
  end)

  it("differs from a canceled task, whose traceback shows where it waited", function()
    local task = holt.go(forever)
    holt.sleep(0)
    task:cancel()
    assert.matches("concurrent_spec", select(2, task:join()).traceback)
    assert.matches("concurrent_spec", select(2, holt.race { function() error("stumbled") end }).traceback)
  end)
end)

describe("a value that a nested call has taken", function()
  local WRAPPERS = {
    race = function(f) return select(2, holt.race { f, forever }) end,
    all = function(f) return assert(holt.all { f })[1] end,
    timeout = function(f) return holt.timeout(600, f) end,
  }

  for name, wrap in pairs(WRAPPERS) do
    for _, order in ipairs { { "ride", "tick" }, { "tick", "ride" } } do
      it(("through holt.%s reaches the caller or stays, if the %s comes first"):format(name, order[1]), function()
        local channels = { ride = holt.channel(1), tick = holt.channel(1) }
        local function await_ride() -- The values come only when the innermost call waits.
          holt.after(0.001, function() return channels[order[1]]:send(order[1]) and channels[order[2]]:send(order[2]) end)
          return receiver(channels.ride)()
        end
        local function nested()
          return wrap(function() return wrap(await_ride) end)
        end
        assert.same(order, in_task(function()
          local _, first = holt.race { nested, receiver(channels.tick) }
          return { first, (channels[order[2]]:receive { timeout = 0 }) }
        end))
      end)
    end
  end

  it("is not lost if its own timeout is due in the same turn", function()
    local rides, tick = holt.channel(1), holt.channel(1)
    holt.go(function()
      holt.sleep(0)
      holt.sleep(0)
      assert(rides:send("ride") and tick:send("tick"))
      local due = holt.now() + 0.06
      repeat until holt.now() > due
    end)
    local _, value = holt.race { function() return holt.timeout(0.05, receiver(rides)) end, receiver(tick) }
    assert.equal("ride", value or rides:receive { timeout = 0 })
  end)
end)

describe("holt.timeout", function()
  it("passes arguments, and returns all results", function()
    assert.same({ 1, nil, 3, n = 4 }, table.pack(holt.timeout(30, function(...) return ... end, 1, nil, 3, nil)))
    assert.same({ nil, "sold out" }, { holt.timeout(30, function() return nil, "sold out" end) })
  end)

  it("cancels the function when its time is over", function()
    local code
    local result, err = holt.timeout(0, function() code = select(2, pcall(forever)).code end)
    assert.same({ nil, "timeout" }, { result, err.code })
    test.wait_until("the cancel", function() return code end)
    assert.equal("canceled", code)
  end)

  it("raises the very value that the function has raised", function()
    local raised = { reason = "sold out" }
    assert.equal(raised, select(2, pcall(holt.timeout, 30, error, raised)))
    assert.equal("stumbled", select(2, pcall(holt.timeout, 30, error, "stumbled", 0)))
  end)

  it("says what is wrong with its arguments", function()
    assert.error_matches(function() holt.timeout(-1, print) end, "holt.timeout: seconds must not be negative")
    assert.error_matches(function() holt.timeout(print) end, "holt.timeout: .*a number of seconds")
    assert.error_matches(function() holt.timeout(1) end, "holt.timeout: .*function")
  end)
end)

describe("a successful holt.all", function()
  it("lets a collector take what its functions have sent", function()
    local amounts <close> = holt.channel(8)
    local total = 0
    holt.go(function() for amount in amounts:values() do total = total + amount end end)
    local function send() amounts:send(10) end
    assert.equal(20, in_task(function() return holt.all { send, send } and total end))
  end)

  it("returns its results if it is canceled meanwhile, and the next wait raises", function()
    local task, results
    task = holt.go(function()
      results = holt.all { function() return holt.go(task.cancel, task) and "taken" end }
      forever()
    end)
    assert.equal("canceled", select(2, task:join(30)).code)
    assert.same({ "taken", n = 1 }, results)
  end)
end)

describe("the error of a canceled function", function()
  it("is logged once for many, unless it is the cancel", function()
    local function has_bug()
      local _ <close> = defer(function() error("no rollback") end)
      forever()
    end
    local log = logged(function()
      assert.equal(4, (holt.race { forever, has_bug, has_bug, gives(1) }))
      holt.go(gives(1)):join()
    end)
    assert.matches("no rollback\nstack traceback:", log)
    assert.equal(1, select(2, log:gsub("was canceled, and raised an error", "")))
  end)
end)
