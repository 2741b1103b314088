-- The log goes on under the smallest frame_max and max_link_memory, in virtual time.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { frame_max = 1024, max_link_memory = 1 << 20, cluster = { members = 3, max_entry_bytes = 7 << 20 } }
  scans = node:map("scans")
  disconnects = 0
  node.events:on("peer_disconnected", function() disconnects = disconnects + 1 end)

  function store(key, bytes)
    return (assert(scans:set(key, ("x"):rep(bytes), { timeout = 60 })))
  end
  function size_of(key)
    return #assert(scans:get(key, { linearizable = true, timeout = 60 }))
  end
]]
local LARGEST = (7 << 20) - 1000

local function scenario(f)
  test.sim("small frames", { script = test.write("node.lua", SCRIPT), seeds = 1, clients = 1 }, function(s)
    s:ready()
    assert(s:eval("n1", "node:transfer('n1')"))
    s:run(2)
    s:each("disconnects = 0")
    f(s)
    for _, name in ipairs { "n1", "n2", "n3" } do
      assert.not_matches("frame_max", s:output(name))
      assert.not_matches("max_link_memory", s:output(name))
    end
  end)
end

describe("a cluster with a small frame_max", function()
  for name, role in pairs { n1 = "the leader #slow", n2 = "a follower", c1 = "a client #slow" } do
    it("replicates the largest value of " .. role, function()
      scenario(function(s)
        s:eval(name, "store('deed', ...)", LARGEST)
        assert.equal(LARGEST, s:eval("n3", "size_of('deed')"))
        assert.equal(LARGEST, s:eval(name, "size_of('deed')"))
        assert.equal(0, s:count("disconnects > 0"))
      end)
    end)
  end

  it("forwards a burst of large values while it receives them #slow", function()
    scenario(function(s)
      s:eval("n2", [[
        local tasks = {}
        for i, bytes in ipairs { 3000000, 3000000, 7000000, 3000000, 7000000 } do
          tasks[i] = function() return store(i, bytes) end
        end
        assert(holt.all(tasks))]])
      assert.equal(7000000, s:eval("n3", "size_of(5)"))
      assert.equal(0, s:count("disconnects > 0"))
    end)
  end)

  it("sends a snapshot to a replaced member #slow", function()
    scenario(function(s)
      s:eval("n1", "store('deed', 2000000) for i = 1, 1100 do store('count', 1) end assert(node:scrub())")
      s:eval("n1", "node.events:on('unsynced_member', function() has_sent_snapshot = true end)")
      s:replace("n3")
      s:ready()
      assert.equal(2000000, s:eval("n3", "size_of('deed')"))
      assert.is_true(s:eval("n1", "has_sent_snapshot"))
    end)
  end)

  it("still refuses a larger event", function()
    scenario(function(s)
      assert.equal("too_large", s:eval("n1", "select(2, node:emit('scan', ('x'):rep(2000))).code"))
    end)
  end)
end)
