-- What the other members do about their links to a member that was removed.
local holt = require("holt")
local lists = require("holt.util.lists")
local test = require("holt.test")
local topology = require("holt.topology")

local SCRIPT = "node = require('holt').node { cluster = { members = 3 } }"

describe("a removed member", function()
  local function scenario(title, f)
    it(title, function()
      test.sim("three members", { script = test.write("node.lua", SCRIPT), nodes = 3, seeds = 2 }, f)
    end)
  end

  local function remove(s, name)
    s:ready()
    s:stop(name)
    s:run(5)
    s:eval("n1", "assert(node:remove_member(...))", name)
    s:run(1)
  end

  local function log_of_next_minutes(s)
    local before = #s:output("n1")
    s:run(200)
    return s:output("n1"):sub(before + 1)
  end

  local function peer_at(s, address)
    return lists.find_by(s:eval("n1", "node:status().peers"), "address", address)
  end

  scenario("causes no warnings, can join again, and is then missed again", function(s)
    remove(s, "n3")
    assert.not_matches("start that node", log_of_next_minutes(s))
    assert.is_true(peer_at(s, s:address("n3")).removed)
    s:restart("n3")
    s:run(30)
    assert.equal(3, s:eval("n1", "#node:status().members"))
    s:crash("n3")
    assert.matches("start that node", log_of_next_minutes(s))
  end)

  scenario("is not dialled unless its address was given", function(s)
    s:ready()
    s:add { name = "n4" }
    local address = s:address("n4")
    remove(s, "n4")
    s:run(3)
    assert.is_nil(peer_at(s, address))
    assert.not_matches("start that node", log_of_next_minutes(s))
  end)

  -- The member n4 listens and stops. Then a client and n1 emit events.
  local function miss_events(title, is_removed, f)
    local script = [[
      node = require("holt").node { cluster = { members = 3 } }
      dropped, heard = 0, 0
      node.events:on("dropped", function(_, count) dropped = dropped + count end)
      node:on("news", function() heard = heard + 1 end)
    ]]
    it(title, function()
      local nodes = topology.mesh { { name = "n", count = 3 }, { name = "w", client = true, count = 1 } }
      local options = { data = "data/{name}" }
      test.sim(title, { script = test.write("node.lua", script), nodes = nodes, options = options, seeds = 1 }, function(s)
        s:ready()
        s:add { name = "n4" }
        s:run(5)
        s:stop("n4")
        if is_removed then
          s:eval("n1", "assert(node:remove_member('n4'))")
        end
        s:run(1)
        s:eval("w1", "for _ = 1, 10 do node:emit('news') end")
        s:eval("n1", "for _ = 1, 10 do node:emit('news') end")
        s:run(1)
        f(s)
      end)
    end)
  end

  for what, is_removed in pairs({ ["no report of lost events"] = true, ["such a report if it was only stopped"] = false }) do
    miss_events(("causes %s when the others restart"):format(what), is_removed, function(s)
      local said = ""
      for _, name in ipairs({ "n1", "n2", "n3" }) do
        s:restart(name)
        s:run(5)
        said = said .. s:output(name)
      end
      assert.equal(is_removed and 0 or 10, s:eval("w1", "dropped"))
      assert.equal(is_removed, not said:find("closed with"))
    end)
  end

  miss_events("causes no `dropped` when the events for it expire", true, function(s)
    s:run(1000)
    assert.equal(0, s:eval("n1", "dropped"))
  end)

  miss_events("still gets the kept events if it returns", true, function(s)
    s:restart("n4")
    s:run(30)
    assert.equal(20, s:eval("n4", "heard"))
  end)

  it("is not down in the status, nor in the metrics #slow", function()
    local n3 = test.start { name = "n3", script = SCRIPT }
    local n2 = test.start { name = "n2", script = SCRIPT }
    local n1 = test.start { name = "n1", script = SCRIPT, connect = { n2, n3 }, options = { http = "127.0.0.1:0" } }
    n1:eval("assert(node:ready(20))", 30)
    n3:kill()
    n1:eval("assert(node:remove_member('n3', { timeout = 20 }))", 30)
    local status = test.holt("status", "--control", n1.control)
    assert.equal(0, (status:wait()))
    assert.matches("link +n3 %S+ removed", status:output())
    assert.not_matches("down", status:output())
    local metrics = assert(holt.http.request(("http://%s/metrics"):format(n1:http_address()), { proxy = "" })).body
    assert.matches('link_up{[^}]*peer="n2"[^}]*} 1', metrics)
    assert.not_matches("link_up{[^}]*} 0", metrics)
  end)
end)
