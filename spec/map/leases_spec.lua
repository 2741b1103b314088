-- Entries that expire with the hold of a lock, or with their node.
-- Tags: asan sample=3
local test = require("holt.test")

local TTL = 10
local MEMBERS = { "n1", "n2", "n3" }
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  seats, expired, losses = node:map("seats"), 0, 0
  seats:on("expire", function() expired = expired + 1 end)
  node.events:on("lease_lost", function() losses = losses + 1 end)
  function sit(key) assert(seats:set(key, 1, { lease = node })) end
  function code(_, err) return err.code end
]]

local function simulate(scenario)
  test.sim("leases", { script = test.write("node.lua", SCRIPT), clients = 1, seeds = 1 }, function(s)
    s:ready()
    scenario(s)
  end)
end

local function keys(s, name)
  return s:eval(name or "n2", [[
    local list = {}
    for key in seats:keys { linearizable = true } do list[#list + 1] = key end
    table.sort(list)
    return table.concat(list, " ")]])
end

for role, writer in pairs({ member = "n1", client = "c1" }) do
  describe("the leased entries of a " .. role, function()
    it("expire with their hold, unless a write has replaced the lease", function()
      simulate(function(s)
        s:eval(writer, [[
          lock = assert(node:lock("door"))
          with = { lease = lock }
          assert(seats:set("set", 1, with) and seats:insert("insert", 1, with) and seats:update("update", function() return 1 end, with))
          assert(seats:set("if", 1, { ttl = 1 }) and seats:update_if("if", 2, 1, with))
          assert(seats:set("refused", 1) and not seats:insert("refused", 2, with))
          assert(node:txn(function(t)
            for _, key in ipairs { "plain", "touched", "kept", "moved" } do t:insert(seats, key, 1, with) end
          end))
          assert(seats:set("plain", 2) and seats:touch("touched", 600))
          assert(node:txn(function(t)
            t:set(seats, "kept", 2, { keep_ttl = true })
            assert(t:get(seats, "kept") == 2)
            t:set(seats, "moved", 2, { lease = node })
          end))]])
        s:run(3 * TTL)
        assert.equal(0, s:eval("n2", "expired"))
        s:eval(writer, "assert(lock:close()) again = assert(node:lock('door'))")
        for _, write in ipairs({
          "seats:set('late', 1, with)",
          "seats:insert('late', 1, { lease = lock, fence = again.fence })",
          "seats:update_if('plain', 3, 2, with)",
          "seats:update('plain', function() return 3 end, with)",
          "node:txn(function(t) t:set(seats, 'beside', 1) t:set(seats, 'late', 1, with) end)",
        }) do
          assert.equal("fenced", s:eval(writer, "code(" .. write .. ")"), write)
        end
        s:run(1)
        assert.same({ "moved plain refused touched", 5 }, { keys(s), s:eval("n2", "expired") })
      end)
    end)

    it("outlast a reload, a lost quorum and a quiet week", function()
      simulate(function(s)
        s:eval(writer, "assert(seats:update('ada', function() return 1 end, { lease = node }))")
        s:reload(writer)
        local down = role == "client" and MEMBERS or { "n2", "n3" }
        for _, name in ipairs(down) do
          s:crash(name)
        end
        s:run(30 * TTL)
        for _, name in ipairs(down) do
          s:restart(name)
        end
        s:run(7 * 86400)
        assert.same({ "ada", 0 }, { keys(s), s:eval(writer, "losses") })
      end)
    end)

    it("end with their process, and at once if it stops", function()
      simulate(function(s)
        s:eval(writer, "sit('old')")
        s:crash(writer)
        s:restart(writer)
        s:ready()
        s:eval(writer, "sit('new')")
        s:run(2 * TTL)
        assert.equal("new", keys(s))
        s:stop(writer)
        s:run(1)
        assert.equal("", keys(s))
      end)
    end)

    it("expire while it is cut off, which it learns once", function()
      simulate(function(s)
        s:eval(writer, "sit('old')")
        s:cut(writer)
        s:run(3 * TTL)
        assert.equal("", keys(s))
        assert.not_equal("unknown", s:eval(writer, "code(seats:set('never', 1, { lease = node, timeout = 1 }))"))
        s:heal()
        s:wait_until("it has learned of the loss", function() return s:eval(writer, "losses") > 0 end)
        s:eval(writer, "sit('new')")
        s:run(3 * TTL)
        assert.same({ "new", 1 }, { keys(s), s:eval(writer, "losses") })
      end)
    end)

    it("are left out of an export, and leave an offline copy when their lock is destroyed", function()
      simulate(function(s)
        local export = s:eval(writer, [[
          lock = assert(node:lock("door")):on("lost", function() end)
          assert(seats:set("leased", 1, { lease = lock }) and seats:set("plain", 2))
          return seats:export()]])
        assert.same({ { { "plain", 2 } }, 1 }, { export.entries, export.leased })
        s:eval(writer, "copy = node:map('seats', { offline = true }) assert(copy:ready() and copy:get('leased'))")
        s:eval("n2", "assert(node:destroy('lock:door', { force = true }))")
        s:run(2)
        assert.is_nil((s:eval(writer, "copy:get('leased')")))
      end)
    end)
  end)
end

describe("a lease", function()
  it("expires while one leader after the other crashes", function()
    simulate(function(s)
      s:eval("c1", "sit('ada')")
      s:crash("c1")
      for _ = 1, 8 do
        local leader = s:eval("n1", "assert(node:barrier()) return (node:leader())")
        s:crash(leader)
        s:restart(leader)
        s:eval("n1", "assert(node:ready(60))")
        s:run(TTL / 3)
      end
      assert.equal("", keys(s))
    end)
  end)

  it("shares nothing with a script's lock, whatever its name", function()
    simulate(function(s)
      s:eval("n1", "sit('ada') locks = { assert(node:lock('holt.node.n1')), assert(node:lock('holt.lease:n1')) }")
      assert.same({ 3, 3 }, { s:eval("n1", "#node:objects()"), s:eval("c1", "assert(node:barrier()) return #node:objects()") })
    end)
  end)

  it("of a wrong type raises in a transaction", function()
    simulate(function(s)
      for _, write in ipairs({ "set(seats, 'a', 1, { lease = true })", "insert(seats, 'b', 1, { lease = {} })" }) do
        assert.matches("option 'lease' must be", s:eval("n1", "select(2, pcall(node.txn, node, function(t) t:" .. write .. " end))"))
      end
      assert.equal("", keys(s))
    end)
  end)

  it("is a lock or the node, comes without a ttl, and adds no object to the list", function()
    simulate(function(s)
      assert.is_false((s:eval("n1", "pcall(seats.set, seats, 'k', 1, { lease = { fence = 1 } })")))
      assert.is_false((s:eval("n1", "pcall(seats.set, seats, 'k', 1, { lease = node, ttl = 1 })")))
      assert.equal(1, s:eval("n1", "sit('ada') return #node:objects()"))
    end)
  end)
end)
