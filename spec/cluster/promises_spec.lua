-- The guarantees that rest on holt's Lua side, under all faults and with limited bandwidth: calls, emitters, listeners, reads, transactions
-- and schedules. HOLT_SEED is the first seed, and HOLT_SEEDS says how many run.
local test = require("holt.test")

local SEED, SEEDS = tonumber(os.getenv("HOLT_SEED")) or 1, tonumber(os.getenv("HOLT_SEEDS")) or 10
local SECONDS = os.getenv("HOLT_BRIEF") == "1" and 3 or 6

-- A script that breaks a promise raises an error, which fails the run. What only all nodes together can tell is printed.
local MEMBER = [[
  local holt = require "holt"
  local node = holt.node { cluster = { members = 3 }, request_timeout = 2 }
  local stock, bank, alerts = node:map("stock"), node:map("bank"), node:emitter("alerts")
  local PAD, me = ("x"):rep(2000), ("%s-%d"):format(node.name, math.random(1 << 40))

  local count = 0
  local function new_id()
    count = count + 1
    return ("%s-%d"):format(me, count)
  end

  node:serve("work", function(request)
    print("ran " .. request.id)
    return request.id
  end)
  stock:on("update", function(_, old, new) print(("follows %s %s"):format(old, new)) end)
  node:every({ interval = 1, id = "tick" }, function(due) print("ran tick-" .. due) end)

  local function call()
    local id = new_id()
    local answer, err = node:call("work", { id = id, pad = PAD })
    assert(answer == nil or answer == id, "a call has the answer of another")
    if answer then holt.mark("called") elseif err.may_have_run == false then print("never " .. id) end
  end

  local is_subscribed = false
  local function on_alert(id) print(("ran %s@%s"):format(id, node.name)) end
  local function publish()
    is_subscribed = is_subscribed or alerts:subscribe("alert", on_alert)
    local id = new_id()
    alerts:notify("alert", new_id(), PAD)
    local handled, _, why = alerts:publish("alert", id, PAD)
    for _, name in ipairs(handled or {}) do
      holt.mark("published")
      print(("surely %s@%s"):format(id, name))
    end
    for name, err in pairs(why or {}) do
      if err.may_have_run == false then print(("never %s@%s"):format(id, name)) end
    end
  end

  local function write()
    local id = new_id()
    stock:set("shared", new_id())
    if stock:set(me, id) then
      local seen, err = stock:get(me, { try = true })
      assert(seen == id or err, "a node does not read its own write")
      holt.mark("written")
    end
    stock:get("shared", { linearizable = true })
  end

  local function transfer()
    local amount = math.random(10)
    if node:txn(function(t)
      t:set(bank, "a", (t:get(bank, "a") or 0) - amount)
      t:set(bank, "b", (t:get(bank, "b") or 0) + amount)
    end) then holt.mark("transferred") end
    local sum = 0
    for _, money in bank:pairs() do
      sum = sum + money
      holt.sleep(0.05)
    end
    assert(sum == 0, "a loop shows two moments, or half a transaction")
  end

  for _, f in ipairs { call, publish, write, transfer } do
    holt.every(0.5, f)
  end
]]

local function judge(s)
  local runs, before, told = {}, {}, {}
  for _, name in ipairs(s.nodes) do
    for line in s:output(name):gmatch("[^\n]+") do
      local word, id, next_id = line:match("^(%l+) (%S+) ?(%S*)$")
      if word == "ran" then
        assert(not runs[id], id .. " has run twice")
        runs[id] = true
      elseif word == "follows" then
        assert((before[next_id] or id) == id, "listeners hear of writes in different orders")
        before[next_id] = id
      elseif word == "never" or word == "surely" then
        told[id] = word
      end
    end
  end
  for id, word in pairs(told) do
    assert(runs[id] == (word == "surely" or nil), ("%s was told to have %s run"):format(id, word))
  end
end

-- Faults strike while the cluster begins, too. A node that has withdrawn from that beginning joins later.
local function assert_all_write(s)
  for _, name in ipairs(s.nodes) do
    assert(s:eval(name, "node:map('after'):set(node.name, true, { timeout = 30 })"))
  end
end

it("calls, emitters, listeners, reads, transactions and schedules keep their promises on narrow links", function()
  test.sim("promises", { script = test.write("member.lua", MEMBER), seed = SEED, seeds = SEEDS,
    faults = { "cut", "delay", "drop", "crash", "pause", "stop", "throttle", every = 1.5 },
    marks = SEEDS >= 10 and { "called", "published", "written", "transferred" } or nil }, function(s)
    s:history("stock")
    s:throttle_uplink(25000 << s:random(0, 3))
    s:run(SECONDS)
    s:calm()
    assert_all_write(s)
    judge(s)
  end)
end)
