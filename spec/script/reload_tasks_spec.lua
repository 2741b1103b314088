-- A reload of a script whose background tasks set up its listeners.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 1 } }
  lots, prices = node:emitter("lots"), node:map("prices")
  version, rounds = (version or 0) + 1, {}
  local own_version = version
  local function hear() end
  node:on("early", hear)
  holt.go(function()
    node:on("prompt", hear)
    assert(node:ready())
    holt.sleep(0.1)
    assert(lots:subscribe("bid", hear))
    node:on("order", hear)
    node:serve("quote", hear)
    prices:on("update", hear)
    node:once("answer", hear)
    node:on("visitor." .. own_version, hear)
    while true do
      table.insert(rounds, own_version)
      holt.sleep(0.05)
    end
  end)
]]

local OPTIONS = { script = test.write("tasks.lua", SCRIPT), nodes = 1, seeds = 1 }

local function late_listeners(s)
  local named = {}
  for name in s:output("n1"):gmatch("a task listens to (.-) only now, and has missed") do
    table.insert(named, name)
  end
  return named
end

-- The first script calls `listen` at its top level, and the next one in a task, after a pause.
local function after_move(name, code, expected)
  local script = test.write(name:gsub("%W", "_") .. ".lua", [[
    holt = require "holt"
    node = holt.node { cluster = { members = 1 } }
    assert(node:ready())
    node:presence("devices") -- Its listeners are holt's own, and take over from none of the script's.
    local function hear() end
    local function listen() ]] .. code .. [[ end
    if has_run then holt.go(function() holt.sleep(1) listen() end) else listen() end
    has_run = true
  ]])
  test.sim(name, { script = script, nodes = 1, seeds = 1 }, function(s)
    s:ready()
    s:run(2)
    s:reload("n1")
    s:run(3)
    assert.same(expected, late_listeners(s))
  end)
end

describe("a reload that moves a listener from the top level into a task", function()
  local subjects = {}
  for i = 1, 30 do
    subjects[i] = ("the event 'n%d'"):format(i)
  end
  after_move("warns of any number of subjects", "for i = 1, 30 do node:on('n' .. i, hear) end", subjects)
  after_move("warns of a service", "node:serve('quote', hear)", { "the request 'quote'" })
  after_move("warns of the node's own events", "node.events:on('peer_connected', hear)", { "'peer_connected' of node.events" })
  after_move("warns of an object's once", "node:map('m'):once('insert', hear)", { "'insert' of map 'm'" })
  after_move("warns of the subscriptions of an emitter", "node:emitter('e').subscriptions:on('added', hear)",
    { "'added' of subscriptions of emitter 'e'" })
  after_move("warns of a watch", "holt.go(function() for _ in node:map('m'):watch { prefix = 'a' } do end end)",
    { "the changes of map 'm' under 'a'" })
  after_move("says nothing of a watch that reads the entries again",
    "holt.go(function() for _ in node:map('m'):watch { resync = true } do end end)", {})
  after_move("says nothing of a listener that had left before", "node:on('n', hear) node:off('n', hear)", {})
end)

describe("a reload of a script that listens in a task", function()
  test.sim("ends the old task before the new one goes on", OPTIONS, function(s)
    s:ready()
    s:run(2)
    local notes = s:reload("n1")
    s:run(2)
    assert.is_nil(s:eval("n1", "return table.concat(rounds):find('21')"))
    assert.same({}, notes)
  end)

  test.sim("warns of each listener that comes back after a gap", OPTIONS, function(s)
    s:ready()
    s:run(2)
    assert.not_matches("missed", s:output("n1"))
    s:reload("n1")
    s:run(2)
    assert.same({ "'bid' of emitter 'lots'", "the event 'order'", "the request 'quote'", "'update' of map 'prices'", "the event 'answer'" },
      late_listeners(s))
  end)
end)

describe("a refused reload", function()
  local script = test.write("refused.lua", [[
    local holt = require "holt"
    node = holt.node {}
    if writer then
      local gate = holt.channel(1)
      holt.go(function()
        local _ <close> = setmetatable({}, { __close = function() writer = "clean-up" end })
        holt.sleep(60)
      end)
      holt.go(function()
        holt.go(function() gate:send(true) end)
        gate:receive()
        writer = "woken task"
        holt.go(function()
          holt.sleep(0.5)
          writer = "its child"
        end)
      end)
    end
    writer = "top level"
  ]])

  test.sim("keeps its tasks from the restored globals", { script = script, nodes = 1, seeds = 1 }, function(s)
    s:ready()
    assert.is_nil((s:reload("n1", { fail = true })))
    s:run(2)
    assert.equal("top level", s:eval("n1", "writer"))
  end)

  test.write("slow_end.lua", [[
    local holt = require "holt"
    holt.go(function()
      pcall(holt.sleep, 60)
      holt.sleep(0.1)
      price = 0
    end)
  ]])
  local counter = test.write("counter.lua", [[
    local holt = require "holt"
    node = holt.node {}
    if price then
      price = 0
      require "slow_end"
    else
      price, seen = 3, {}
      holt.every(0.001, function() seen[price] = true end)
    end
  ]])

  test.sim("shows the old script no global of a module's task that ends slowly", { script = counter, nodes = 1, seeds = 1 }, function(s)
    s:ready()
    assert.is_nil((s:reload("n1", { fail = true })))
    s:run(2)
    assert.same({ [3] = true }, s:eval("n1", "seen"))
  end)
end)

describe("a service that a task offers long after a reload", function()
  local script = test.write("standby.lua", [[
    local holt = require "holt"
    node = holt.node { cluster = { members = 1 } }
    local delay = has_run and 8 or 0
    has_run = true
    holt.go(function()
      holt.sleep(delay)
      node:serve(node.name .. ".shared", os.time)
      node:serve(node.name .. ".own", os.time)
    end)
  ]])

  test.sim("is named only if no other node has offered it", { script = script, nodes = 1, clients = 1, seeds = 1 }, function(s)
    s:ready()
    for _, pair in ipairs { { "n1", "c1" }, { "c1", "n1" } } do
      local name, standby = table.unpack(pair)
      s:reload(name)
      s:eval(standby, "service = node:serve(..., os.time)", name .. ".shared")
      s:run(4)
      s:eval(standby, "service:close()")
      s:run(5)
      assert.matches("own' only now", s:output(name))
      assert.not_matches("shared' only now", s:output(name))
    end
  end)
end)
