-- Real shops with rules that dial three offices. spec/unit/net/link/test_limited.c has the faults.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node, heard = holt.node {}, {}
  if node.name == "c" or node.name == "shop1" then
    node:on(">", function(n) heard[holt.event().subject .. n] = (heard[holt.event().subject .. n] or 0) + 1 end)
  end
  function send(subject) for n = 1, 50 do assert(node:emit(subject, n)) end end
  function has(subject)
    for n = 1, 50 do
      if heard[subject .. n] ~= 1 then return false end
    end
    return true
  end
]]
local RULES = { "--allow", "emit sale", "--allow", "emit chat", "--allow", "hear chat", "--allow", "hear news" }

local function start()
  local folder, nodes, offices = test.folder() .. "/keys", {}, {}
  assert.equal(0, test.holt("keys", "init", "--dir", folder):wait())
  for i, name in ipairs({ "a", "b", "c", "shop1", "shop2" }) do
    local issue = test.holt("keys", "issue", name, "--dir", folder, table.unpack(i > 3 and RULES or {}))
    assert.equal(0, issue:wait())
    nodes[name] = test.start({ name = name, script = SCRIPT, connect = { table.unpack(offices) },
      flags = { "--keys=" .. issue:output("stdout") } })
    nodes[name]:wait_links(#offices)
    if i <= 3 then
      offices[i] = nodes[name]
    end
  end
  nodes.shop2:eval("assert(node:flush())")
  return nodes
end

local function assert_delivery(nodes)
  nodes.a:eval("assert(node:flush()) send('wages') send('news')")
  nodes.shop2:eval("assert(node:flush()) send('sale') send('chat')")
  nodes.c:wait_for("has('wages') and has('news') and has('sale') and has('chat')")
  nodes.shop1:wait_for("has('news') and has('chat')")
  assert.is_nil((nodes.shop1:eval("heard.wages1 or heard.sale1")))
end

describe("shops with rules", function()
  it("get the events that they listen to, and no others", function()
    local nodes = start()
    assert_delivery(nodes)
    assert.equal(0, nodes.shop2:eval("node:stats().received"))
  end)
end)
