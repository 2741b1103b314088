-- An item from `queue:pop` in a reload and in a stop, in virtual time.
-- Tags: sample=4
local scripts = require("spec.helper.channel_scripts")

local assert_quiet, play, reload, stop = scripts.assert_quiet, scripts.play, scripts.reload, scripts.stop

local MAIL = [[
  mail = node:queue("mail")
  local function pop() return mail:pop { wait = 60 } end
  local function handle(take)
    while true do
      local item = take()
      if item then work(item) end
    end
  end
]]

-- `strike` comes half a second after two items.
local function with_items(strike)
  return function(s)
    s:eval("a", "assert(mail:push(1) and mail:push(2))")
    s:run(0.5)
    strike(s)
  end
end

local function seconds_of_stop(code, seconds_before)
  local seconds
  local _, warnings = play(MAIL .. code, function(s)
    s:eval("a", "assert(mail:push(1))")
    s:run(seconds_before)
    local began = s:now()
    stop(s)
    seconds = s:now() - began
  end)
  assert.same({}, warnings)
  return seconds
end

describe("a background task that has popped an item", function()
  for shape, code in pairs({
    ["in a task"] = "holt.go(handle, pop)",
    ["in on_leader"] = "node:on_leader(function() handle(pop) end)",
    ["through holt.race"] = "holt.go(handle, function() return select(2, holt.race { pop, function() holt.sleep(99) end }) end)",
    ["through holt.timeout"] = "holt.go(handle, function() return holt.timeout(99, pop) end)",
    ["in holt.all beside a loop that polls another queue"] = [[
      local function poll() while true do node:queue("other"):pop() holt.sleep(0.1) end end
      holt.go(holt.all, { poll, function() handle(pop) end })]],
  }) do
    it("finishes it in a stop, and takes no other: " .. shape, function()
      assert_quiet("1:1", play(MAIL .. code, with_items(stop)))
    end)

    it("finishes it in a reload, and leaves the next to the new script: " .. shape, function()
      assert_quiet("1:1 2:2", play(MAIL .. code, with_items(reload)))
    end)
  end

  it("finishes it in a stop, if it is the top level", function()
    assert_quiet("1:1", play(MAIL .. "holt.started() handle(pop)", with_items(stop)))
  end)

  it("finishes it if the stop comes before the answer", function()
    assert_quiet("1:1", play(MAIL .. "holt.go(function() middle:receive() work(mail:pop()) end)", function(s)
      s:eval("a", "assert(mail:push(1))")
      s:delay(0.1, "a")
      s:eval("a", "holt.stash.middle:send(true)")
      s:run(0.05)
      stop(s)
    end, "", "client"))
  end)

  it("holds up no stop once it waits in its next pop, or has ended", function()
    assert.is_true(seconds_of_stop("holt.go(handle, pop)", 1.5) < 0.5)
    assert.is_true(seconds_of_stop("holt.go(handle, function() return holt.timeout(99, pop) end)", 1.5) < 0.5)
    assert.is_true(seconds_of_stop("holt.go(pop)", 0.5) < 0.5)
    assert.is_true(seconds_of_stop("holt.started() pop()", 0.5) < 0.5)
  end)

  it("holds up a stop only until drain_timeout after that pop", function()
    local code = "holt.go(function() pop() holt.sleep(999) end)"
    assert.near(2, seconds_of_stop(code, 3), 0.3)
    assert.is_true(seconds_of_stop(code, 6) < 0.5)
  end)
end)

describe("a listener that begins during a stop", function()
  it("pops no item, since nothing would wait for it", function()
    local code = [[
      local bell = node:map("bell")
      bell:on("insert", function() print("@ " .. select(2, mail:pop()).code) end)
      holt.on_stop(function() assert(bell:set(1, true)) holt.sleep(0.5) end)]]
    assert_quiet("closed", play(MAIL .. code, with_items(stop)))
  end)
end)
