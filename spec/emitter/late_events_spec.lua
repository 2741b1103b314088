-- An event that was held up on its way does not reach a subscriber after later events of its publisher. All times are simulated.
local lists = require("holt.util.lists")
local missed = require("holt.emitter.missed")
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = 3 } }
  lots, heard = node:emitter("lots"), {}
  function subscribe() assert(lots:subscribe("price", function(price) table.insert(heard, price) end)) end
  function send(method, ...)
    for _, price in ipairs { ... } do
      holt.go(lots[method], lots, "price", price)
    end
  end
  lots:on("dropped", function() end)
  lots:on("resync", function() table.insert(heard, "resync") end)
]]

-- The seller's member n1 has taken the price 2, and freezes. It thaws after `f`, in which the seller moves to another member.
local function scenario(name, method, f, expected)
  local script = test.write("node.lua", SCRIPT)
  test.sim(name, { script = script, nodes = 3, seeds = 1 }, function(s)
    s:ready()
    s:add({ name = "seller", client = true, script = script, connect = { "n1" } })
    s:eval("n3", "subscribe()")
    s:eval("seller", "assert(node:ready() and node:barrier() and lots:notify('price', 1))")
    s:cut("n1", { "n2", "n3" })
    s:eval("seller", "send(..., 2, 2)", method)
    s:run(0.05)
    s:pause("n1")
    f(s)
    s:heal()
    s:resume("n1")
    s:run(8)
    local heard = s:eval("n3", "heard")
    assert.same(expected, lists.filter(heard, function(price) return price ~= "resync" end))
    assert.equal("resync", heard[#heard])
  end)
end

describe("an event that a frozen member holds", function()
  for _, method in ipairs { "notify", "publish" } do
    scenario("is not handled after a later " .. method, method, function(s)
      s:drop("seller", "n1")
      s:run(2.5)
      s:eval("seller", "assert(lots[...](lots, 'price', 3))", method)
    end, { 1, 3 })
  end

  scenario("is not handled after the resync that stands for a later, lost one", "notify", function(s)
    s:eval("seller", "send('notify', 3)")
    s:drop("seller", "n1")
    s:run(2.5)
  end, { 1 })
end)

-- The event goes from n1 through n2 to n3, and waits in the network behind n2. The request for `resync` takes the direct link.
describe("a member's own event that has timed out on its way", function()
  for _, method in ipairs { "notify", "publish" } do
    local script = test.write("hasty.lua", (SCRIPT:gsub('node:emitter%("lots"', "%0, { request_timeout = 0.3 }")))
    test.sim("is not handled after its resync, with " .. method, { script = script, nodes = 3, seeds = 1 }, function(s)
      s:ready()
      s:eval("n2", "assert(node:transfer('n2'))")
      s:eval("n3", "subscribe()")
      s:eval("n1", "assert(node:barrier() and lots:notify('price', 1))")
      s:run(3)
      s:cut("n1", "n3")
      s:run(4)
      s:cut("n2", "n3")
      s:eval("n1", "send(..., 2)", method)
      s:run(0.05)
      s:heal()
      s:cut("n2", "n3")
      s:run(0.6)
      assert.same({ 1, "resync" }, s:eval("n3", "heard"))
      s:heal()
      s:run(8)
      assert.same({ 1 }, lists.filter(s:eval("n3", "heard"), function(price) return price ~= "resync" end))
    end)
  end
end)

describe("the timed-out events of more clients than one frame has stamps for", function()
  local hasty = SCRIPT:gsub('node:emitter%("lots"', "%0, { request_timeout = 0.3 }")
  local script = test.write("narrow.lua", (hasty:gsub("holt.node {", "%0 frame_max = arg[1] == 'narrow' and 1024 or nil,")))
  for _, name in ipairs { "n1", "n3" } do
    test.sim("are all overtaken by requests for resync, with small frames at " .. name .. " #slow",
      { script = script, nodes = 3, seeds = 1 }, function(s)
      s:ready()
      s:restart(name, { args = { "narrow" } })
      s:ready()
      s:eval("n2", "assert(node:transfer('n2'))")
      s:eval("n3", "subscribe()")
      local sellers = {}
      for i = 1, 32 do
        sellers[i] = ("s"):rep(58) .. i
        s:add({ name = sellers[i], client = true, script = script, connect = { "n1" } })
        s:eval(sellers[i], "assert(node:ready() and node:barrier() and lots:publish('price', 1))")
      end
      s:run(3)
      s:cut("n1", "n3")
      s:run(4)
      local before = s:eval("n3", "node.inboxes.lots.recent_stamps")
      assert.equal(#sellers, #lists.keys(before))
      s:pause("n2")
      for _, seller in ipairs(sellers) do
        s:eval(seller, "send('publish', 2)")
      end
      s:run(0.05)
      s:heal()
      s:run(30)
      local after = s:eval("n3", "node.inboxes.lots.recent_stamps")
      assert.same({}, lists.filter(lists.keys(before), function(publisher) return after[publisher] == before[publisher] end))
    end)
  end
end)

describe("a client's publish that times out behind its earlier events", function()
  test.sim("gets none of those refused", { script = test.write("node.lua", SCRIPT), nodes = 3, clients = 1, seeds = 1 }, function(s)
    s:ready()
    s:eval("n3", "subscribe()")
    s:eval("c1", "assert(node:barrier() and lots:publish('price', 0))")
    s:throttle(200000, "c1")
    s:eval("c1", [[
      local patient, hasty = node:emitter("lots", { request_timeout = 60 }), node:emitter("lots", { request_timeout = 0.5 })
      for price = 1, 5 do
        assert(patient:notify("price", price, ("x"):rep(200000)))
      end
      holt.go(function() hasty:publish("price", 6) end)
    ]])
    s:run(15)
    local heard = lists.filter(s:eval("n3", "heard"), function(price) return price ~= "resync" and price ~= 6 end)
    assert.same({ 0, 1, 2, 3, 4, 5 }, heard)
  end)
end)

describe("a client's failed publish", function()
  local script = test.write("node.lua", SCRIPT)
  test.sim("is not handled after resync while another emitter's waits", { script = script, nodes = 3, clients = 1, seeds = 1 }, function(s)
    s:ready()
    s:eval("n3", "subscribe() assert(node:emitter('slow'):subscribe('nap', function() holt.sleep(100) end))")
    s:eval("c1", "assert(node:barrier()) holt.go(function() node:emitter('slow', { request_timeout = 200 }):publish('nap') end)")
    s:run(1)
    s:throttle(100000, "c1")
    s:eval("c1", "holt.go(function() node:emitter('lots', { request_timeout = 0.2 }):publish('price', 1, ('x'):rep(300000)) end)")
    s:run(8)
    local heard = s:eval("n3", "heard")
    assert.equal("resync", heard[#heard])
  end)
end)

describe("a client that names another publisher", function()
  test.sim("gets no event of that one refused", { script = test.write("node.lua", SCRIPT), nodes = 3, clients = 1, seeds = 1 }, function(s)
    s:ready()
    s:eval("n3", "subscribe()")
    local subject = ("_holt.emitter.%016x"):format(s:eval("n3", "node.emitter_id"))
    local boot = s:eval("n1", "node.boot")
    local call = "local subject, request = ... return select(2, require('holt.core').node_call_patiently(node, subject, 5, request)).code"
    assert.equal("denied", s:eval("c1", call, subject, { "lots", "other", "", true, true, false, boot, 1 << 40 }))
    assert.equal("denied", s:eval("c1", call, subject, { "lots", "", "", true, true, true, false, { [boot] = 1 << 40 } }))
    assert.same({ "n3" }, s:eval("n1", "assert(node:barrier()) return (lots:publish('price', 1))"))
  end)
end)

describe("the stamps that a subscriber keeps", function()
  it("are those of a bounded number of recent publishers", function()
    local inbox = { is_resync_due = true, recent_stamps = {}, older_stamps = {}, publisher_count = 0 }
    for boot = 1, 20000 do
      assert(missed.admit(inbox, boot, 2))
    end
    assert.is_true(#lists.keys(inbox.recent_stamps) + #lists.keys(inbox.older_stamps) <= 8192)
    assert.is_false(missed.admit(inbox, 20000 - 4095, 1))
  end)
end)
