-- What becomes of the events and the dials that certificates bar.
local test = require("holt.test")

local function options(script, nodes)
  test.write("node.lua", 'holt = require "holt"\n' .. script)
  local text = ('return { script = "node.lua", base_port = 1, authority = "keys", nodes = { %s } }'):format(nodes)
  return { topology = test.write("topology.lua", text), seeds = 1 }
end

describe("the share of a distant member of a group", function()
  local SCRIPT = [[
    node, handled, lost = holt.node {}, 0, 0
    node.events:on("gap", function(_, count) lost = lost + count end)
    if node.name == "near" or node.name == "far" then
      node:on("order.*", function() handled = handled + 1 end, { group = "billing" })
    end
  ]]
  local CORE = '"hub", { name = "near", connect = { "hub" } }, { name = "origin", connect = { "hub", "near" } }, '
  local BEHIND = '{ name = "relay", connect = { "hub" }, deny = { %q } }, { name = "far", connect = { "relay" } }'

  for what, nodes in pairs({
    ["its relay may not hear it"] = BEHIND:format("hear order.secret"),
    ["its relay may not emit it"] = BEHIND:format("emit order.secret"),
    ["the member may not hear it"] = '{ name = "far", connect = { "hub" }, deny = { "hear order.secret" } }',
  }) do
    it("is a gap if " .. what, function()
      test.sim(what, options(SCRIPT, CORE .. nodes), function(s)
        local function send(subject)
          s:eval("origin", "for _ = 1, 100 do assert(node:emit(...)) holt.sleep(0.02) end", subject)
          s:run(20)
          return s:eval("near", "handled") + s:eval("far", "handled"), s:eval("hub", "lost")
        end
        s:run(10)
        assert.same({ 100, 0 }, { send("order.open") })
        local handled, lost = send("order.secret")
        assert.equal(200, handled + lost)
      end)
    end)
  end
end)

describe("a node whose keys are refused for hours", function()
  for kind, settings in pairs({ node = "", client = "cluster = { name = 'c', members = 2 }" }) do
    it(("dials rarely as a %s, and at once when its clock is set #slow"):format(kind), function()
      local nodes = '"a", { name = "b", connect = { "a" } }, { name = "shop", connect = { "a", "b" }, client = %s }'
      test.sim(kind, options(("node = holt.node { %s }"):format(settings), nodes:format(kind == "client")), function(s)
        s:run(3)
        s:crash("shop")
        s:set_clock("shop", 60)
        s:restart("shop")
        s:run(6 * 3600)
        s:eval("shop", "dials = 0 node:peers()[1]:on('reconnect', function() dials = dials + 1 end)")
        s:eval("shop", "holt.every(1, function() end) and nil") -- No dial is skipped.
        s:run(610)
        local dials = s:eval("shop", "dials")
        assert(dials > 0 and dials <= 6, dials .. " dials")
        s:skew("shop", 0)
        s:run(2)
        assert.equal(1, s:eval("shop", "node:status().peers[1].connects"))
      end)
    end)
  end
end)

describe("a revoked client", function()
  it("waits longer than backoff_max #slow", function()
    local folder = test.folder() .. "/revoked"
    local function keys(...)
      assert.equal(0, (test.holt("keys", ...):wait()))
    end
    keys("init", "--dir", folder)
    keys("issue", "shop", "--dir", folder)
    local copy = test.write("shop.keys", (assert(require("holt.util.paths").read(folder .. "/shop.keys"))))
    keys("revoke", "shop", "--dir", folder)
    keys("issue", "office", "--dir", folder)
    local script = "node = require('holt').node { cluster = { members = 1 }, backoff_min = 0.01, backoff_max = 0.03 }"
    local office = test.start({ name = "office", script = script, flags = { "--keys=" .. folder .. "/office.keys" } })
    local shop = test.start({ name = "shop", script = script, connect = { office }, listen = false,
      flags = { "--client", "--keys=" .. copy } })
    shop:eval("longest = 0 node:peers()[1]:on('backoff', function(_, delay) longest = math.max(longest, delay) end)")
    shop:wait_for("longest > 0.06")
  end)
end)
