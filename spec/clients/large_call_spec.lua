-- A request may be larger than a link's window, up to `frame_max`.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { ack_interval = 5, cluster = { members = 2 } }
  node:serve("size." .. node.name, function(text) return #text end)
  function size_at(name, bytes)
    local size, err = node:call("size." .. name, ("x"):rep(bytes), { timeout = 0.9 })
    return size or err.code
  end
]]

local NODES = {
  { name = "m1" },
  { name = "m2", connect = { "m1" } },
  { name = "w1", connect = { "m1" }, client = true },
  { name = "w2", connect = { "m2" }, client = true },
}

local function scenario(name, f)
  it(name, function()
    test.sim(name, { script = test.write("node.lua", SCRIPT), nodes = NODES, seeds = 1 }, function(s)
      s:ready()
      s:run(10)
      f(s)
    end)
  end)
end

for _, way in ipairs({ { "m1", "m2" }, { "w1", "m1" }, { "m1", "w1" }, { "w1", "w2" } }) do
  local from, to = table.unpack(way)

  describe(("a large call from %s to %s%s"):format(from, to, to == "w2" and "" or " #slow"), function()
    scenario("follows a call that is answered but not yet acknowledged", function(s)
      for _, bytes in ipairs({ 1, 5 << 20, 900 << 10, 3500 << 10, 1 }) do
        assert.equal(bytes, s:eval(from, "size_at(...)", to, bytes))
      end
    end)

    scenario("follows calls that are not yet sent", function(s)
      s:eval(from, [[
        local to = ...
        sizes = {}
        for i, bytes in ipairs({ 1, 200 << 10, 5 << 20 }) do
          holt.go(function() sizes[i] = size_at(to, bytes) end)
        end]], to)
      s:run(2)
      assert.same({ 1, 200 << 10, 5 << 20 }, s:eval(from, "sizes"))
    end)
  end)
end
