-- The puts of one turn share an entry of the log only if no older release can meet it.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local PUTS = 20

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { request_timeout = 60, cluster = { members = tonumber(os.getenv("MEMBERS")) } }

  -- How far the queue's revision moves on by so many puts of one turn.
  function entries_of(count)
    local queue, calls = node:queue("mail"), {}
    assert(queue:put("first"))
    local before = queue:export({ linearizable = true }).revision
    for i = 1, count do
      calls[i] = function() assert(queue:put(i)) end
    end
    assert(holt.all(calls))
    return queue:export({ linearizable = true }).revision - before
  end
]]

local function start(program, name, given)
  test.executable = program
  given.name = name
  return test.run(test.write("entries.lua", (given.env or {}).HOLT_HOLD_VERSION and releases.HOLD_AT_6 .. SCRIPT or SCRIPT), given)
end

local function shares(node)
  node:wait_for("node:ready(1)")
  return node:eval(("entries_of(%d)"):format(PUTS), 60) < PUTS
end

describe("the puts of one turn", function()
  releases.one("HOLT_0_5", "share no entry beside an old member", function(OLD, NEW)
    local old = start(OLD, "old", { env = { MEMBERS = "2" } })
    local new = start(NEW, "new", { env = { MEMBERS = "2" }, connect = old })
    assert.is_false(shares(new))
    assert.is_false(shares(start(NEW, "client", { client = true, connect = new })))
    assert.equal(2 * (PUTS + 1), old:eval("node:barrier(20) and node:queue('mail'):size()"))
  end)

  releases.one("HOLT_0_5", "share no entry until a hold is lifted, and never at an old client", function(OLD, NEW)
    local member = start(NEW, "member", { env = { MEMBERS = "1", HOLT_HOLD_VERSION = "1" } })
    local new = start(NEW, "new", { client = true, connect = member })
    local old = start(OLD, "old", { client = true, connect = member })
    assert.same({ false, false, false }, { shares(member), shares(new), shares(old) })
    member:wait_for("node:lift_hold()")
    assert.same({ true, true, false }, { shares(member), shares(new), shares(old) })
  end)

  releases.each("are heard one by one, also by an old client", function(OLD, NEW)
    local member = start(NEW, "member", { env = { MEMBERS = "1" } })
    local old = start(OLD, "old", { client = true, connect = member })
    old:wait_for("node:ready(1)")
    old:eval([[
      heard = {}
      for _, event in ipairs { "add", "not_empty" } do
        node:queue("news"):on(event, function() heard[#heard + 1] = event end)
      end
      assert(node:barrier(20))
    ]])
    member:eval([[
      local queue = node:queue("news")
      assert(holt.all { function() assert(queue:put(1)) end, function() assert(queue:put(2)) end })
    ]])
    old:wait_for("#heard == 3")
    assert.same({ "add", "not_empty", "add" }, old:eval("heard"))
  end)
end)
