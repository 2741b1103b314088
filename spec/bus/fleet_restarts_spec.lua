-- Many named listeners restart at another hub: all resume, and the hubs send few bytes for that.
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local HUB = [[require("holt").node { max_peers = 2000, max_away = 2000, max_handshakes = 2000,
  max_handshakes_per_host = 2000, handshake_rate = 5000, handshake_rate_per_host = 5000 }]]

-- One machine has all nodes of a kind, which saves a Lua state for each.
local FLEET = [[
  holt = require "holt"
  nodes, heard, missed, resumed_count = {}, 0, 0, 0
  function open(prefix, count, hub)
    for index = 1, count do
      nodes[index] = holt.node { name = prefix .. index, listen = {}, connect = hub .. ":7000" }
    end
  end
  function listen()
    for _, node in ipairs(nodes) do
      node:on("price", function() heard = heard + 1 end)
      node.events:on("gap", function(_, count) missed = missed + count end)
    end
    holt.started()
    for _, node in ipairs(nodes) do
      resumed_count = resumed_count + (node:resumed() and 1 or 0)
    end
  end
  function publish(count)
    for index = 1, count do
      assert(nodes[index]:emit("price"))
    end
  end
  function close()
    local closers = {}
    for index, node in ipairs(nodes) do
      closers[index] = function() node:close() end
    end
    holt.all(closers)
  end
  holt.node { name = "machine-" .. arg[1], listen = {}, connect = {} }
  holt.every(1000, function() end)
]]

local LEAF = [[
  local holt = require "holt"
  node = holt.node {}
  node:connect(arg[1] .. ":7000")
  node:on("config", function() end)
  has_resumed = node:resumed()
  assert(node:emit("hello"))
]]

local function hubs()
  local script = test.write("hub.lua", HUB)
  return { { name = "east", script = script, connect = {} }, { name = "west", script = script, connect = { "east" } } }
end

describe("a fleet that restarts at another hub", function()
  it("resumes with all its listeners, which get the events of their absence", function()
    local listener_count = seeds.sample_of(1000, 40)
    local publisher_count = listener_count // 10
    local nodes = hubs()
    for _, name in ipairs { "listeners", "publishers" } do
      table.insert(nodes, { name = name, script = test.write("fleet.lua", FLEET), connect = {}, args = { name } })
    end
    test.sim("fleet", { nodes = nodes, seeds = 1, data = false }, function(s)
      s:run(1)
      s:eval("publishers", "open('p', ..., 'east')", publisher_count)
      s:eval("listeners", "open('l', ..., 'east') listen()", listener_count)
      s:run(3)
      s:eval("publishers", "publish(...)", publisher_count)
      s:run(3)
      s:eval("listeners", "close() heard = 0")
      s:eval("publishers", "publish(3)") -- A link between hubs carries 4,096 requests for repairs a second.
      s:eval("listeners", "open('l', ..., 'west') listen()", listener_count)
      s:run(10)
      local expected = { listener_count, listener_count * 3, 0 }
      assert.same(expected, { s:eval("listeners", "return resumed_count, heard, missed") })
    end)
  end)

  it("costs the hubs at most 20 MB for 100 leaves #slow", function()
    local nodes = hubs()
    local script = test.write("leaf.lua", LEAF)
    table.insert(nodes, { name = "leaf", count = 100, script = script, connect = {}, listen = false, args = { "east" } })
    test.sim("leaves", { nodes = nodes, seeds = 1, data = false }, function(s)
      s:run(5)
      local before = s:bytes { "east", "west" }
      for index = 1, 100 do
        s:restart("leaf" .. index, { args = { "west" } })
        s:run(1)
      end
      assert.equal(100, s:count("has_resumed"))
      assert.is_true(s:bytes { "east", "west" } - before <= 20e6)
    end)
  end)
end)
