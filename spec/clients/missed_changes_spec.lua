-- Listeners that cannot get each change of an outage, in a script without a listener for `resync`.
-- Tags: sample=2
local scenarios = require("spec.helper.scenarios")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = %d, snapshot_threshold = 50 } }
  node:counter("deaf"):on("update", os.clock)
  node:counter("prepared"):on("update", os.clock):on("resync", os.clock)
  node:counter("unheard"):on("close", os.clock)
  function change(count)
    for _, name in ipairs { "deaf", "prepared", "unheard" } do assert(node:counter(name):add()) end
    for i = 1, count do assert(node:map("other"):set("n", i)) end
  end
]]
local BEYOND_LOG = 1200 -- More entries than the log keeps behind a snapshot.

local function warned_of(s, name)
  local objects = {}
  for object in s:output(name):gmatch("'(%w+)': its listeners may have missed changes") do
    table.insert(objects, object)
  end
  return objects
end

local function while_away(s, name, code)
  s:run(1)
  s:cut(name)
  s:drop(name, "n1")
  s:run(3)
  s:eval("n1", code)
  s:heal()
  s:run(10)
end

describe("listeners that miss changes without a listener for resync", function()
  it("are a warning at a client", function()
    scenarios.passes(SCRIPT:format(1), { nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      while_away(s, "c1", "change(0)")
      assert.same({ "deaf" }, warned_of(s, "c1"))
    end)
  end)

  it("are a warning at a member that catches up by a snapshot, but not at one that joins or restarts", function()
    scenarios.passes(SCRIPT:format(3), { nodes = 3, seeds = 1 }, function(s)
      s:ready()
      while_away(s, "n3", ("change(%d)"):format(BEYOND_LOG))
      assert.same({ "deaf" }, warned_of(s, "n3"))
      s:add({ name = "n4" })
      s:restart("n2")
      s:ready()
      s:run(1)
      assert.same({ {}, {} }, { warned_of(s, "n4"), warned_of(s, "n2") })
    end)
  end)

  it("are a warning for an offline map, but not at its first download", function()
    scenarios.passes(SCRIPT:format(1), { nodes = 1, clients = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("c1", "assert(node:map('prices', { offline = true }):on('insert', os.clock):ready())")
      assert.same({}, warned_of(s, "c1"))
      while_away(s, "c1", "for i = 1, 20 do assert(node:map('prices'):set(i, ('x'):rep(900000))) end")
      assert.same({ "prices" }, warned_of(s, "c1"))
    end)
  end)
end)
