-- Who clears the store of a remote map, and who is told when it changes hands.
local redis = require("spec.helper.redis")
local test = require("holt.test")

describe("the store of a remote map", function()
  after_each(function()
    test.stop_all()
    redis.stop_all()
  end)

  it("is cleared by a destroy at a member or client that has not opened the map, if the leader serves it", function()
    local script = test.write("node.lua", [[
      node = require("holt").node { cluster = { members = 3 } }
      function fill()
        entries = {}
        users = node:remote_map("users", { codec = "json", store = { remove = error, size = error, keys = error,
          get = function(key) return entries[key] end,
          set = function(key, value) entries[key] = value end,
          clear = function() entries = {} end } })
        assert(users:set("ada", 1))
      end]])
    test.sim("destroy", { script = script, clients = 1, seeds = 1 }, function(s)
      s:run(5)
      local by_role = {}
      for _, name in ipairs { "n1", "n2", "n3" } do
        by_role[s:eval(name, "node:is_leader() and 'leader' or 'follower'")] = name
      end
      local function left_by(name, preparation, options)
        s:eval(by_role.leader, preparation)
        assert.same({ true }, { s:eval(name, ("node:destroy('users', { %s })"):format(options or "")) })
        assert.same({}, s:eval(name, "node:objects()"))
        return s:eval(by_role.leader, "entries")
      end
      for _, name in ipairs { by_role.follower, "c1" } do
        assert.same({}, left_by(name, "fill()"))
        assert.same({ ada = 1 }, left_by(name, "users:set('ada', 1)", "force = true"))
        assert.same({ ada = 1 }, left_by(name, "users:set('ada', 1) users:close()"))
      end
      assert.same({ ada = 1 }, left_by(by_role.leader, "fill() users:close()"))
    end)
  end)

  it("makes both clusters log a takeover, which the next life of a destroyed map is not #slow", function()
    local script = ([[
      node = require("holt").node { cluster = { members = 1 } }
      users = node:remote_map("users", { store = %s })]]):format(redis.start():store("timeout = 30"))
    local first, second = test.start({ name = "first", script = script }), test.start({ name = "second", script = script })
    first:eval("assert(users:set('ada', 1)) assert(users:destroy()) assert(users:set('ada', 1))")
    second:eval("assert(users:set('bob', 2))")
    second:wait_output("takes over the entries of another cluster")
    assert.equal("store_lost", first:eval("select(2, users:get('ada')).code"))
    first:wait_output("another cluster has taken its store over")
    assert.is_nil(first:output():find("takes over"))
  end)
end)
