-- How a node names the keys of its owners: in errors, the log, its status, its tasks and spans.
-- Tags: sample=3
-- luacheck: globals holt node rooms states is_down
local scenario = require("spec.owners.scenario")
local test = require("holt.test")

local function count(text, pattern)
  return select(2, text:gsub(pattern, ""))
end

local FAULTY = [[
  is_down = true
  rooms:own(function(key, owner)
    if is_down and key == "attic" then error("no roof") end
    if is_down and key == "shed" then return nil, "no door" end
    owner:serve(function() return assert(key ~= "cellar", "no light") end)
  end)
]]

describe("the error of an owner", function()
  scenario("names its key in the log, and for the caller", { script = FAULTY, errors = "ignore" }, function(s)
    local err = s:eval("n1", "rooms:set_all { attic = 1, cellar = 1, shed = 1 } return select(2, rooms:call('cellar'))")
    assert.equal("remote_error", err.code)
    assert.matches("'cellar' in map 'rooms'.*no light", err.message)
    assert.matches("for key 'attic' of map 'rooms' raised an error: [^\n]*no roof", s:output("n1"))
    assert.matches("for key 'cellar' of map 'rooms' from n1 raised an error: [^\n]*no light", s:output("n1"))
    assert.matches("for key 'shed' returned an error: no door", s:output("n1"))
  end)

  scenario("names its key for listeners, and another task's error does not", { script = FAULTY, errors = "ignore" }, function(s)
    local handlers = s:eval("n1", function()
      local handlers = {}
      node.events:on("error", function(err)
        is_down = false
        table.insert(handlers, err.handler)
      end)
      rooms:set("attic", 1)
      holt.sleep(1)
      holt.go(function() error("no roof") end)
      holt.sleep(1)
      return handlers
    end)
    assert.equal(2, #handlers)
    assert.matches("^owner at .* for key 'attic' of map 'rooms'$", handlers[1])
    assert.not_matches("attic", handlers[2])
  end)

  scenario("is logged for ten keys a minute, and counted for the others", { errors = "ignore" }, function(s)
    s:eval("n1", function()
      local keys = {}
      for key = 1001, 1200 do keys[key] = true end
      assert(rooms:set_all(keys))
      rooms:own(function() error("the database is down") end)
    end)
    s:run(2)
    assert.equal(10, count(s:output("n1"), "the database is down"))
    local status = s:eval("n1", "node:status().owners[1]")
    local listed = status.failing_keys
    assert.same({ 200, 10, "1001", "1010" }, { status.failing, #listed, listed[1].key, listed[10].key })
    s:stop("n1")
    assert.matches("map 'rooms': %d+ more errors of owners were left out", s:output("n1"))
  end)
end)

describe("a failing key", function()
  local function failing(s)
    return s:eval("n1", "node:status().owners[1].failing")
  end

  scenario("stands in the status until it serves or is removed", { script = FAULTY, errors = "ignore" }, function(s)
    s:eval("n1", "rooms:set_all { attic = 1, lobby = 1, shed = 1 }")
    s:run(1)
    assert.same({ key = "shed", is_string = true, error = "no door" }, s:eval("n1", "node:status().owners[1].failing_keys[2]"))
    s:eval("n1", "rooms:remove('shed')")
    s:run(0.1)
    assert.equal(1, failing(s))
    s:eval("n1", "is_down = false assert(rooms:call('attic'))")
    assert.same({ { map = "rooms", keys = 2 } }, s:eval("n1", "node:status().owners"))
  end)

  scenario("whose function neither serves nor returns recovers after 30 s", {}, function(s)
    s:eval("n1", function()
      is_down = true
      rooms:set(1, true)
      rooms:own(function()
        if is_down then
          is_down = false
          return nil, "down"
        end
        holt.sleep(math.huge)
      end)
    end)
    s:run(20)
    assert.equal(1, failing(s))
    s:run(11)
    assert.is_nil(failing(s))
  end)
end)

describe("the key of a call", function()
  scenario("is an attribute of both its spans", { script = FAULTY, prepare = function(s) return s:trace() end }, function(s, traces)
    s:eval("n1", "assert(rooms:set('lobby', 1) and rooms:call('lobby'))")
    s:run(1)
    local keys = {}
    for _, span in ipairs(traces:spans()) do
      if span.name == "rooms" then
        keys[span.kind] = span.attributes["holt.key"]
      end
    end
    assert.same({ client = "lobby", server = "lobby" }, keys)
  end)

  it("stands in holt tasks, and in the warning of a stop that cuts it off", function()
    local a = test.start { name = "a", script = [[
      holt = require "holt"
      node = holt.node { cluster = { members = 1 }, drain_timeout = 0.1 }
      rooms = node:map("rooms")
      assert(rooms:set_all { attic = 1, lobby = 1 })
      rooms:own(function(_, owner)
        owner:serve(function()
          is_called = true
          holt.sleep(600)
        end)
        holt.sleep(600)
      end)
      holt.go(rooms.call, rooms, "attic", nil, { timeout = 600 })
    ]] }
    a:wait_for("is_called and node:status().owners[1].keys == 2")
    local tasks = a:holt("tasks")
    assert.equal(0, tasks:wait())
    local output = tasks:output()
    assert.matches("service 'rooms' at [^\n]*\n  for key 'attic'\n", output)
    assert.matches("owner 'rooms' at [^\n]*\n  for keys '%l+', '%l+'\n", output)
    a:stop()
    assert.matches("the owner of 'attic'", a:output())
  end)
end)

describe("map:owner", function()
  local NAMES = [[
    if node.name ~= "n1" then
      owners = rooms:own(function(_, owner) owner:serve(function(seconds) holt.sleep(seconds) return node.name end) end)
    end
  ]]

  scenario("names the node that answers, at a member and at a client", { script = NAMES, clients = 2 }, function(s)
    for _, name in ipairs { "n1", "c1" } do
      s:eval(name, function()
        for key = 1, 20 do
          local before = rooms:owner(key)
          assert(rooms:set(key, true))
          assert(before == rooms:call(key, 0))
        end
      end)
    end
  end)

  scenario("is nil while the node hands its keys over, and without owners", { script = NAMES, clients = 1 }, function(s)
    s:go("n1", "rooms:set(1, true) rooms:call(1, 3)")
    s:run(0.5)
    assert.equal("c1", s:eval("n1", "rooms:owner(1)"))
    s:go("c1", "owners:close()")
    s:run(0.5)
    assert.same({}, s:eval("n1", "{ rooms:owner(1) }"))
    assert.same({}, s:eval("n1", "{ states:owner(1, { linearizable = true }) }"))
    assert.equal("closed", s:eval("n1", "rooms:close() return select(2, rooms:owner(1, { try = true })).code"))
  end)
end)
