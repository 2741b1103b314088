-- What scripts learn of a subscriber that restarts, loses its session or outlasts a reload.
local test = require("holt.test")

local SCRIPT = test.write("node.lua", [[
  holt = require "holt"
  node = holt.node { timeout = 3, cluster = { members = 1, client_timeout = 3 } }
  rooms = node:emitter "rooms"
  story = {}
  function listen()
    for _, what in ipairs { "added", "updated", "removed" } do
      rooms.subscriptions:on(what, function(_, name, meta) table.insert(story, ("%s %s %s"):format(what, name, meta)) end)
    end
  end
  function join(event, meta) assert(rooms:subscribe(event, function() end, { meta = meta })) end
  for _, event in ipairs(joined_at_top or {}) do join(event) end
]])

local OPTIONS = { script = SCRIPT, nodes = 1, clients = 2, seeds = 1 }

describe("the listeners of subscriptions", function()
  test.sim("see a restarted client as removed and then added, even if they began during an outage", OPTIONS, function(s)
    s:ready()
    s:eval("c1", "join('lobby', 'old')")
    s:cut("c2")
    s:restart("c2")
    s:eval("n1", "listen()")
    s:eval("c2", "listen()")
    s:run(20)
    s:heal()
    s:run(10)
    s:crash("c1")
    s:restart("c1")
    s:eval("c1", "join('lobby', 'new')")
    s:run(15)
    assert.same({ "removed c1 old", "added c1 new" }, s:eval("n1", "story"))
    assert.same({ "removed c1 old", "added c1 new" }, s:eval("c2", "story"))
  end)

  test.sim("cost a client no metadata of the subscriptions that exist", OPTIONS, function(s)
    s:ready()
    s:eval("c1", "join('lobby', ('x'):rep(50000))")
    s:eval("c2", "listen()")
    s:run(2)
    assert.is_true(s:bytes("n1", "c2") < 50000)
  end)
end)

describe("an emitter's resync", function()
  test.sim("fires once when all subscriptions are back in a new session, and not after a mere reconnect", OPTIONS, function(s)
    s:ready()
    s:eval("c1", "join 'a' join 'b' rooms:on('resync', function() table.insert(story, rooms.subscriptions:events()) end)")
    s:eval("c2", "rooms:on('resync', function() table.insert(story, true) end)")
    s:eval("c2", "node:emitter('other'):on('dropped', print) node:emitter('other'):subscribe('a', print)")
    s:drop("c1", "n1")
    s:run(3)
    assert.same({}, s:eval("c1", "story"))
    s:cut("n1")
    s:run(40)
    s:heal()
    s:run(10)
    assert.same({ { "a", "b" } }, s:eval("c1", "story"))
    assert.same({}, s:eval("c2", "story"))
    assert.not_matches("has missed", s:output("c1"))
    assert.not_matches("listen to 'resync'", s:output("c2"))
  end)
end)

describe("a handler's subscriber", function()
  test.sim("is named once when a reloaded script joins it, unless the script had that event before", OPTIONS, function(s)
    s:ready()
    s:eval("n1", "joined_at_top = { 'log' } node:serve('join', function(event) join(event) end)")
    s:reload("n1")
    s:eval("c1", "node:call('join', 'log') node:call('join', 'lobby')")
    s:eval("n1", "joined_at_top = { 'log', 'lobby' }")
    s:reload("n1")
    s:reload("n1")
    assert.same({ "lobby" }, require("holt.util.lists").matches(s:output("n1"), "'(%a+)' still has the listener"))
  end)
end)
