-- Many clients on three real members. `scripts/bench fleet` does the same at full size, and tells the times.
local fleet = require("spec.helper.fleet")
local test = require("holt.test")

local CLIENTS = 100

local WORKER = [[
  node = require("holt").node { cluster = { members = 3 } }
  node:on("news", function() end)
  node:queue("jobs"):work(function() end)
  assert(node:ready(60) and node:counter("opened"):add(1) and node:emit("hello"))
]]

-- Members report their clients' sessions once a second. No event marks a report, so this runs on a simulated clock.
local function assert_no_log_entries()
  test.sim("idle clients", { script = test.write("worker.lua", WORKER), nodes = 3, clients = 9, seeds = 1 }, function(s)
    s:ready()
    s:run(15) -- A new cluster writes a few entries in its first seconds.
    local before = s:eval("n1", "node:status()")
    assert.equal(9, before.cluster.client_sessions)
    s:run(5)
    assert.equal(before.commit, s:eval("n1", "node:status().commit"))
  end)
end

describe("a fleet of clients", function()
  it("costs its members little memory, no log entries and no log lines, and outlives a leader that hangs #slow", function()
    assert_no_log_entries()
    local shop = fleet.start({ tls = true })
    local before = shop:memory()
    shop:open(CLIENTS)
    test.wait_until("each client at one member", function() return shop:sum("node:status().limits.clients.used") == CLIENTS end)
    if not os.getenv("HOLT_BUILD") then -- a sanitizer's memory is its own
      local each = (shop:memory() - before) / CLIENTS
      assert(each <= 100, each .. " kB a client")
    end
    local leader, follower = shop:member("leader"), shop:member("follower")
    assert.not_matches("client#", leader:output())
    leader:pause()
    shop:write()
    assert.equal(CLIENTS, follower:eval("node:barrier() and node:counter('writes'):get()"))
  end)

  it("moves with one dial, although the loop of the client stands still meanwhile", function()
    local shop = fleet.start()
    local follower = shop:member("follower")
    local client = test.start({ name = "c", listen = false, connect = { follower }, script = [[
      node = require("holt").node { cluster = { name = "fleet", client = true, election_timeout = 10 } }
      assert(node:ready(60))
      dials = 0
      node:peers()[1]:on("reconnect", function() dials = dials + 1 end)
      function kill_and_stall(pid)
        os.execute("kill -KILL " .. pid)
        for _ = 1, 6 do os.execute("sleep 0.2") end -- The watchdog turns the loop once after each.
      end
    ]] })
    client:wait_for("dials and #node:members() == 3")
    client:eval(("kill_and_stall(%d)"):format(follower.process:pid()))
    follower:wait()
    client:wait_for("node:counter('writes'):add(1)")
    assert.equal(1, client:eval("dials"))
  end)

  it("leaves no link, peer or session behind, whether its clients close or are killed #slow", function()
    local shop = fleet.start({ client_timeout = 3 })
    shop:open(30)
    shop:kill_clients()
    shop:host():eval("visit(300)", 60)
    shop:wait_empty()
    for _, member in ipairs(shop.members) do
      member:wait_for("visits == 300 and node:counter('visits'):get() == 300")
    end
  end)
end)
