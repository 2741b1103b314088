-- Who clears the store of a remote map, and who is told when it changes hands.
local holt = require("holt")
local postgres = require("spec.helper.postgres")
local redis = require("spec.helper.redis")
local test = require("holt.test")

describe("the store of a remote map", function()
  after_each(function()
    test.stop_all()
    redis.stop_all()
    postgres.stop_all()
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

  it("makes both clusters log a takeover, which the next life of a destroyed map is not #server", function()
    local script = ([[
      node = require("holt").node { cluster = { members = 1 } }
      users = node:remote_map("users", { store = %s })]]):format(redis.start():store("timeout = 30"))
    local first, second = test.start({ name = "first", script = script }), test.start({ name = "second", script = script })
    first:eval("assert(users:set('ada', 1)) assert(users:destroy()) assert(users:set('ada', 1))")
    second:eval("assert(users:set('bob', 2))")
    second:wait_output("takes over the entries of another cluster")
    assert.equal("store_lost", first:eval("select(2, users:get('ada', { try = true })).code"))
    first:wait_output("another cluster has taken its store over")
    assert.is_nil(first:output():find("takes over"))
  end)

  local IN_A_FILE = [[(function()
    local codec = require "holt.codec".msgpack
    local bytes = holt.file.read(%q)
    local state = bytes and select(2, codec.decode(bytes)) or { entries = {} }
    return { remove = error, size = error, keys = error, clear = error,
      get = function(key) return state.entries[key] end,
      set = function(key, value) state.entries[key] = value end,
      atomic = function(change)
        state.kept = change(state.kept)
        assert(holt.file.write(%q, codec.encode(state)))
      end }
  end)()]]

  for name, make in pairs({
    Redis = function() return redis.start():store("timeout = 30") end,
    PostgreSQL = function() return ("holt.postgres(%q)"):format(postgres.start().url) end,
    ["a table of functions"] = function() return IN_A_FILE:format(test.folder() .. "/store", test.folder() .. "/store") end,
  }) do
    it("in " .. name .. " is left alone by a cluster of another name, until that calls resume #server", function()
      local store = make()
      local function start(cluster)
        return test.start({ name = "n1", control = "holt/" .. cluster, script = ([[
          holt = require "holt"
          node = holt.node { cluster = { name = %q, members = 1 }, request_timeout = 30 }
          function open() users = node:remote_map("users", { store = %s }) end
          function code(_, err) return err.code end]]):format(cluster, store) })
      end
      local shop, staging = start("shop-in-town"), start("shop-in-test")
      shop:eval("open() assert(users:set('ada', 1))")
      assert.equal(1, staging:eval("open() return users:get('ada')"))
      assert.matches("'shop%-in%-town'.*prefix.*map:resume%(%)", staging:eval("select(2, users:set('ada', 2)).message"))
      assert.same({ "foreign", "foreign", "foreign", "foreign" },
        staging:eval("{ code(users:remove('ada')), code(users:clear()), code(users:destroy()), code(node:destroy('users')) }"))
      staging:wait_output("belongs to the cluster")
      assert.same({ true, 1 }, shop:eval("{ users:set('ada', 3) }"))
      staging:eval("users:close() open() users:on('resync', function() is_told = true end) assert(users:resume())")
      staging:wait_for("is_told")
      assert.same({ true, 3 }, staging:eval("{ users:set('ada', 4) }"))
      assert.same({ "foreign", "foreign" }, shop:eval("users:close() open() return { code(users:set('ada', 5)), code(users:clear()) }"))
      assert.equal(4, staging:eval("users:get('ada')"))
      assert.not_matches("has lost writes", staging:output() .. shop:output())
    end)

    it("in " .. name .. " takes each write of a restored cluster once, although it is ahead of that cluster #server", function()
      local data, copy = test.folder() .. "/data", test.folder() .. "/copy"
      local node = test.start({ name = "n1", flags = { "--data", data }, script = ([[
        holt = require "holt"
        node = holt.node { cluster = { members = 1 }, request_timeout = 10 }
        users = node:remote_map("users", { store = %s })]]):format(make()) })
      node:eval("assert(users:set('ada', 1))")
      for _, lost in ipairs({ 1, 3 }) do -- The store still has the answer of the first lost write, or has dropped it.
        node:pause()
        assert(holt.process.run({ "cp", "-a", data, copy }))
        node:resume()
        node:eval(("for age = 1, %d do assert(users:set('bob', age)) end"):format(lost))
        node:stop()
        assert(holt.process.run({ "rm", "-r", data }))
        assert(holt.process.run({ "mv", copy, data }))
        node:restart()
        node:wait_for("users ~= nil")
        assert.same({ 1, 2, 3, 4, 5, 6, lost }, node:eval(([[
          local tasks, values = {}, {}
          for i = 1, 6 do
            local key = "user %d " .. i
            tasks[i] = holt.go(function() values[i] = users:insert(key, i) and users:get(key) end)
          end
          for i = 1, 6 do tasks[i]:join() end
          values[7] = users:get("bob")
          return values]]):format(lost)))
      end
      node:wait_output("has writes that the cluster has lost")
    end)
  end
end)
