-- The updates of one key take turns among members and clients, in simulation.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  map, tries = node:map("m"), 0
  function add(options)
    local ok, err = map:update("k", function(count)
      tries = tries + 1
      return (count or 0) + 1
    end, options)
    return ok or err.code
  end

  -- A request for the turn, by an update that has died since.
  function abandon_turn()
    assert(require("holt.objects.turns").new(map, "k"):ready(5))
  end

  function holder()
    return require("holt.core").map_turn(map[1], "k") ~= false
  end
]]

local function options(clients, seeds)
  local script = test.write("turns.lua", SCRIPT)
  return { script = script, nodes = 3, clients = clients, seeds = seeds or 1 }
end

local function stored(s)
  return s:eval("n1", "map:get('k', { linearizable = true })")
end

local function commit(s)
  return s:eval("n1", "assert(node:barrier()) return node:status().cluster.commit")
end

-- Each of the first clients adds one at the same moment.
local function add_together(s, count)
  for i = 1, count do
    s:go("c" .. i, "result = nil result = add()")
  end
  s:wait_until("all have ended", function() return s:count("result ~= nil") == count end)
  assert.equal(count, s:count("result == true"))
end

describe("the updates of one key", function()
  test.sim("let a distant client write beside members that update without a break", options(1, 2), function(s)
    s:ready()
    s:delay(0.02, "c1")
    for i = 1, 3 do
      s:go("n" .. i, "added = 0 while not is_over do assert(add() == true) added = added + 1 end has_ended = true")
    end
    s:run(0.1)
    for _ = 1, 3 do
      assert.is_true(s:eval("c1", "add()"))
    end
    s:each("is_over = true")
    s:wait_until("the members have ended", function() return s:count("has_ended") == 3 end)
    assert.equal(3 + s:eval("n1", "added") + s:eval("n2", "added") + s:eval("n3", "added"), stored(s))
  end)

  test.sim("take three entries each in a crowd, which listeners do not hear, and one entry alone #slow", options(20), function(s)
    s:ready()
    s:each("assert(map:set(node.name, true)) assert(node:barrier())")
    s:each("heard = 0 for _, event in ipairs { 'insert', 'update', 'resync' } do map:on(event, function(key) "
      .. "heard = heard + (key == 'k' and 1 or type(key) == 'string' and 0 or 100) end) end")
    s:run(0.5)
    local before = commit(s)
    add_together(s, 20)
    assert.is_true(commit(s) - before <= 3 * 20)
    assert.equal(20, stored(s))
    s:wait_until("all have heard each change once", function() return s:count("heard == 20") == 23 end)
    for _, name in ipairs { "c1", "n2" } do
      before = commit(s)
      assert.is_true(s:eval(name, "add()"))
      assert.equal(before + 1, commit(s))
    end
  end)

  for _, name in ipairs { "n2", "c1" } do
    test.sim("wait at " .. name .. " for a dead holder's turn to lapse, which other writes do not", options(2), function(s)
      s:ready()
      s:eval("c2", "abandon_turn()")
      s:eval(name, "assert(node:barrier())")
      s:go(name, "result = add()")
      s:run(0.1)
      assert(s:eval("n3", "map:set('k', 10)"))
      assert(s:eval("n3", "node:txn(function(t) t:set(map, 'k', t:get(map, 'k') + 10) end)"))
      assert(s:eval("n3", "map:update('other', function() return 1 end)"))
      assert.equal(0, s:eval(name, "tries"))
      s:run(0.9)
      assert.same({ true, 21 }, { s:eval(name, "result"), (stored(s)) })
    end)

    test.sim("succeed at " .. name .. " with a timeout that is shorter than a dead holder's turn #slow", options(2), function(s)
      s:ready()
      s:eval("c2", "abandon_turn()")
      assert.is_true(s:eval(name, "assert(node:barrier()) return add { timeout = 0.3 }"))
    end)

    test.sim("pass the turn on at " .. name .. " however they end #slow", options(2), function(s)
      s:ready()
      for _, code in ipairs {
        "assert(map:update('k', function() return 1 end))",
        "assert(map:update('k', function() return nil end))",
        "assert(map:update('k', function() return nil end))", -- The entry is absent by now.
        "assert(map:update('k', function() end) == false)",
        "assert(not map:update('k', function() return nil, 'no' end))",
        "assert(not pcall(map.update, map, 'k', error))",
        "assert(not map:update('k', function() return print end))",
        "local task = holt.go(add) holt.sleep(0.05) task:cancel()",
      } do
        s:eval("c2", "turn = require('holt.objects.turns').new(map, 'k') turn:ready(5)")
        s:eval(name, "has_ended = false assert(node:barrier())")
        s:go(name, code .. " has_ended = true")
        s:run(0.1)
        s:eval("c2", "local _ <close> = turn")
        s:run(0.1)
        assert.same({ code, true, false }, { code, s:eval(name, "has_ended"), (s:eval("n1", "holder()")) })
      end
    end)
  end

  -- Run code at n2 while c1 has the turn. Then c2 asks for a turn, and c1 ends its own.
  local function queue_between_clients(s, code)
    s:ready()
    s:eval("c1", "turn = require('holt.objects.turns').new(map, 'k') turn:ready(5)")
    s:eval("n2", "assert(node:barrier()) " .. code)
    s:run(0.1)
    s:go("c2", "assert(map:update('k', function(count) found = count return count end))")
    s:run(0.1)
    s:eval("c1", "local _ <close> = turn")
    s:run(0.5)
  end

  test.sim("share a turn with those that wait on the same handle, but not with later ones", options(2), function(s)
    queue_between_clients(s, "for _ = 1, 3 do holt.go(function() add() add() end) end")
    assert.equal(3, s:eval("c2", "found"))
    assert.same({ 6, false }, { stored(s), (s:eval("n1", "holder()")) })
  end)

  test.sim("share a turn for a bounded time #slow", options(2), function(s)
    queue_between_clients(s, "for _ = 1, 300 do holt.go(add) end")
    local found = s:eval("c2", "found")
    assert.is_true(found > 1 and found < 300)
  end)

  for what, code in pairs {
    ["is canceled"] = "holt.go(map.update, map, 'k', function() holt.go(second.cancel, second) return 1 end) second = holt.go(add)",
    ["raises"] = "holt.go(add) holt.go(pcall, map.update, map, 'k', error)",
    ["writes nothing"] = "holt.go(add) holt.go(map.update, map, 'k', function() end)",
  } do
    test.sim("end a shared turn if the next update " .. what .. " #slow", options(2), function(s)
      queue_between_clients(s, code)
      assert.same({ 1, false }, { s:eval("c2", "found"), (s:eval("n1", "holder()")) })
    end)
  end

  test.sim("lose nothing when the leader dies in a crowd #slow", options(8, 2), function(s)
    s:ready()
    local leader = s:eval("n1", "node:leader()")
    for i = 1, 8 do
      s:go("c" .. i, "for _ = 1, 5 do assert(add { timeout = 30 } == true) end has_ended = true")
    end
    s:wait_until("some have written", function() return s:eval("n1", "(map:get('k') or 0) >= 5") end)
    s:crash(leader)
    s:wait_until("all have ended", function() return s:count("has_ended") == 8 end)
    assert.equal(40, s:eval("c1", "map:get('k', { linearizable = true })"))
  end)
end)
