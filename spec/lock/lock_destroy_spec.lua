-- What other nodes learn when a lock is taken away.
-- Tags: sample=2
local test = require("holt.test")

local SCRIPT = [[
  local holt = require "holt"
  node = holt.node { cluster = { members = 3 }, drain_timeout = 20, request_timeout = 30 }
]]

local function simulate(f)
  test.sim("three members and a client", { script = test.write("node.lua", SCRIPT), nodes = 3, clients = 1, seeds = 1 }, function(s)
    s:ready()
    s:run(1)
    f(s)
  end)
end

describe("a lock that is destroyed by force", function()
  for _, holder in ipairs { "n1", "c1" } do
    it("is lost at once at " .. holder .. ", and the next holder there keeps it", function()
      simulate(function(s)
        s:eval(holder, [[
          first, other = node:lock("door", { ttl = 600 }), node:lock("gate", { ttl = 600 })
          first:on("lost", function(err) is_lost = err.is_lost end)
          holt.go(function() second = node:lock("door", { ttl = 600, wait = 600, try = true }) end)
        ]])
        s:run(1)
        s:eval("n2", "assert(node:destroy('lock:door', { force = true }))")
        s:run(2)
        assert.same({ true, false, true, true }, { s:eval(holder, "return is_lost, first:is_held(), second:is_held(), other:is_held()") })
      end)
    end)
  end

  it("is lost for all holders of a semaphore at a client that has moved #slow", function()
    simulate(function(s)
      s:eval("c1", "held = {} for i = 1, 3 do held[i] = assert(node:semaphore('pool', 3, { ttl = 600 })) end")
      s:run(1)
      s:crash(s:eval("c1", "node:status().cluster.via"))
      s:run(10)
      s:eval("c1", "held[3]:close()")
      s:run(1)
      local ARE_HELD = "return held[1]:is_held(), held[2]:is_held()"
      assert.same({ true, true }, { s:eval("c1", ARE_HELD) })
      s:eval(s:eval("c1", "node:status().cluster.via"), "assert(node:destroy('lock:pool', { force = true }))")
      s:run(1)
      assert.same({ false, false }, { s:eval("c1", ARE_HELD) })
    end)
  end)
end)

describe("locks that a node takes together", function()
  for _, holder in ipairs { "n1", "c1" } do
    it("are released, kept and lost one by one at " .. holder, function()
      simulate(function(s)
        s:eval(holder, [[
          locks, lost = {}, {}
          for i = 1, 300 do
            holt.go(function()
              locks[i] = node:lock("seat " .. i, { ttl = 3, cancel = false })
              locks[i]:on("lost", function() table.insert(lost, i) end)
              if i % 2 == 1 then assert(locks[i]:close()) end
            end)
          end
          function count_held() return #require("holt.util.lists").filter(locks, function(lock) return lock:is_held() end) end
        ]])
        s:run(10)
        s:eval("n2", "assert(node:destroy('lock:seat 130', { force = true }))")
        s:run(0.5)
        assert.same({ { 130 }, 149 }, { s:eval(holder, "return lost, count_held()") })
        s:cut(holder)
        s:run(3.1)
        assert.same({ 150, 0, true }, { s:eval(holder, "return #lost, count_held(), next(node.doors) == nil") })
      end)
    end)
  end
end)
