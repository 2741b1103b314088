-- Whether a workflow is held after members have restarted. Its worker and the relay are clients, and the database is down.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  if node.name == "c1" then
    billing = node:workflow("billing", function(w) w:step("charge", function() end) end)
  elseif node.name == "c2" then
    node:outbox(holt.postgres "postgres://db/shop")
  end]]

local MEMBERS = { "n1", "n2", "n3" }

local function scenario(name, f)
  it(name, function()
    test.sim(name, { nodes = 3, clients = 2, seeds = 1, script = test.write("hold.lua", SCRIPT) }, function(s)
      local db = s:stand_in("postgres://db")
      db:commit(function(outbox) outbox:start("billing", "first") end)
      s:run(10)
      assert.equal("done", s:eval("c1", "billing:get('first').state"))
      db:stop()
      f(s, db)
    end)
  end)
end

local function start_second(s)
  s:run(20)
  s:eval("c1", "assert(billing:start('second'))")
  s:run(10)
  return s:eval("c1", "billing:get('second')")
end

describe("a workflow that an outbox feeds", function()
  scenario("is held after all members were down, although the clients have stayed up", function(s, db)
    for _, name in ipairs(MEMBERS) do s:crash(name) end
    for _, name in ipairs(MEMBERS) do s:restart(name) end
    local run = start_second(s)
    if run.timeline[#run.timeline].state == "working" then -- The worker has just taken the run to check the hold, and gives it back.
      s:run(0.5)
      run = s:eval("c1", "billing:get('second')")
    end
    assert.equal("outbox", run.held_by.kind)
    db:start()
    s:run(60)
    assert.equal("done", s:eval("c1", "billing:get('second').state"))
  end)

  scenario("goes on through rolling restarts, although no member runs it", function(s)
    for _ = 1, 2 do
      for _, name in ipairs(MEMBERS) do
        s:crash(name)
        s:run(10)
        s:restart(name)
        s:run(10)
      end
    end
    assert.equal("done", start_second(s).state)
  end)
end)
