-- Nodes of the last release beside nodes that trace. They reject a message with a context, so each one that arrives had none.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  holt, heard = require("holt"), {}
  node = holt.node { subjects = { ["raw.>"] = "raw" }, backoff_max = 0.2 }
  local has_tracing, trace = pcall(require, "holt.trace")
  if has_tracing then trace.add_sink(function() end) end
  if node.name:find("^ear") then
    node:on("raw.tick", function(text) heard[#heard + 1] = text end, { group = node.name })
    node:serve("raw.ask." .. node.name, function(text) return text .. "!" end)
  end
  function send(first, last)
    for number = first, last do assert(node:emit("raw.tick", "tick " .. number)) end
  end
]]

local MEMBER = [[
  holt, heard = require("holt"), {}
  node = holt.node { cluster = { members = 2, election_timeout = 0.5 }, request_timeout = 30 }
  local has_tracing, trace = pcall(require, "holt.trace")
  if has_tracing then trace.add_sink(function() end) end
  news = node:emitter("news")
  local function hear(text) heard[#heard + 1] = text end
  if node.name ~= "new" then
    node:on("tick", hear, { group = node.name })
    assert(news:subscribe("tick", hear))
  end
  is_up = true
]]

local function ticks(count)
  local list = {}
  for number = 1, count do
    list[number] = "tick " .. number
  end
  return list
end

local function run(program, script, options)
  test.executable = program
  return test.run(script, options)
end

local function assert_heard(node, count)
  node:wait_for("#heard >= " .. count)
  assert.same(ticks(count), node:eval("heard"))
end

describe("a node that traces", function()
  releases.one("HOLT_0_4", "reaches older nodes, and nodes behind them, in a graph with a loop", function(OLD, NEW)
    local script = test.write("node.lua", SCRIPT)
    local source = run(NEW, script, { name = "source" })
    local hub = run(NEW, script, { name = "hub", connect = source })
    local old = run(OLD, script, { name = "ear1", connect = { source, hub } })
    local ears = { old, run(NEW, script, { name = "ear2", connect = old }), run(OLD, script, { name = "ear3", connect = hub }) }
    for i = 1, #ears do
      source:wait_for(("node:call('raw.ask.ear%d', 'price') == 'price!'"):format(i))
    end
    source:eval("assert(node:flush()) send(1, 20)")
    for _, ear in ipairs(ears) do
      assert_heard(ear, 20)
    end
  end)

  releases.one("HOLT_0_4", "sends what it has kept for a peer that comes back as an older one", function(OLD, NEW)
    local script = test.write("node.lua", SCRIPT)
    local source = run(NEW, script, { name = "source" })
    local ear = run(NEW, script, { name = "ear", connect = source })
    source:wait_for("node:call('raw.ask.ear', 'price') == 'price!'")
    ear:pause()
    source:eval("send(1, 5)") -- These are written, and never acknowledged.
    ear:kill()
    source:eval("send(6, 10)")
    assert_heard(run(OLD, script, { name = "ear", connect = source }), 10)
  end)

  releases.one("HOLT_0_4", "sends events and those of emitters to an older member and an older client", function(OLD, NEW)
    local script = test.write("node.lua", MEMBER)
    local new = run(NEW, script, { name = "new" })
    local listeners = { run(OLD, script, { name = "old", connect = new }), run(OLD, script, { name = "c", client = true, connect = new }) }
    new:wait_for("is_up and news.subscriptions:size() == 2")
    assert.same({ "c", "old" }, (new:eval("assert(news:notify('tick', 'tick 1')) return news:publish('tick', 'tick 2')")))
    new:eval("assert(node:flush()) assert(node:emit('tick', 'tick 3'))")
    for _, node in ipairs(listeners) do
      assert_heard(node, 3)
    end
  end)

  releases.one("HOLT_0_4", "hands the events of a client's group over to an older member", function(OLD, NEW)
    local script = test.write("node.lua", MEMBER)
    local new = run(NEW, script, { name = "new" })
    run(OLD, script, { name = "old", connect = new })
    local client = run(NEW, script, { name = "c", client = true, connect = new })
    client:wait_for("is_up")
    client:cut("old")
    client:wait_for("node:status().cluster.via == 'new' and node:flush()")
    client:cut(new, { silent = true })
    new:eval("for number = 1, 5 do assert(node:emit('tick', 'tick ' .. number)) end")
    client:cut(new)
    client:heal("old")
    assert_heard(client, 5)
  end)
end)
