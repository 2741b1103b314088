-- The hub of a star restarts again and again, with real processes, default options and steady events.
-- Tags: release
local releases = require("spec.helper.releases")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local RESTARTS = seeds.sample_of(100, 5)

local LEAF = [[
  local holt = require "holt"
  node = holt.node { %s }
  sent, heard, faults = 0, 0, {}
  node.events:on("gap", function(_, count) table.insert(faults, "a gap of " .. count) end)
  node.events:on("dropped", function(_, count) table.insert(faults, "dropped " .. count) end)
  if node.name ~= "meter" then
    node:on("reading", function(n)
      if n ~= heard + 1 then table.insert(faults, n .. " after " .. heard) end
      heard = n
    end)
  end
  function begin()
    holt.go(function()
      while not is_over do
        sent = sent + 1
        assert(node:emit("reading", sent))
        holt.sleep(0.01)
      end
    end)
  end
]]

local function restart_hub(hub_options, leaf_options, leaf_program)
  local program = test.executable
  local hub = test.start { name = "hub", script = ("node = require('holt').node { %s }"):format(hub_options) }
  local function start_leaf(name)
    local node = test.start { name = name, script = LEAF:format(leaf_options), connect = { hub }, listen = false }
    node:eval("assert(node:ready { peers = 1 }) assert(node:flush())")
    return node
  end
  test.executable = leaf_program or program
  local left, right, meter = start_leaf("left"), start_leaf("right"), start_leaf("meter")
  test.executable = program

  local function await_listeners(ahead)
    local condition = "heard >= " .. meter:eval("sent") + ahead
    left:wait_for(condition)
    right:wait_for(condition)
  end
  meter:eval("begin()")
  await_listeners(1)
  for _ = 1, RESTARTS do
    assert.equal(0, (hub:stop()))
    hub:restart()
    await_listeners(1)
  end
  meter:eval("is_over = true")
  await_listeners(0)
  assert.same({ {}, {}, {} }, { left:eval("faults"), right:eval("faults"), meter:eval("faults") })
end

describe("clean restarts of a hub lose and repeat no event", function()
  it("between plain nodes", function()
    restart_hub("", "")
  end)

  it("between the clients of the only member", function()
    restart_hub(("cluster = { members = 1 }, data = %q"):format(test.folder() .. "/hub"), "cluster = { client = true }")
  end)

  releases.previous("between leaves of the previous release", function(old)
    restart_hub("", "", old)
  end)
end)
