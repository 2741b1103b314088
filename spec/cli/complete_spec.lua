-- What Tab offers at the prompt of a node, within quotes.
local complete = require("holt.control.complete")
local holt = require("holt")

local PATIENCE = require("holt.test.waiting").timeout

describe("completion of names within quotes", function()
  local node

  setup(function()
    node = holt.node({ name = "n1", transport = "memory", cluster = { name = "complete", members = 1 } })
    assert(node:ready(PATIENCE))
  end)
  teardown(function()
    node:close()
  end)

  local function words(line)
    return complete.words({ node = node }, {}, node, line).words
  end

  it("offers the events of an object, and subjects for the node itself", function()
    node:on("peer_greeting", print)
    assert.same({ 'peer_connected"', 'peer_disconnected"' }, words('node.events:on("peer_'))
    assert.same({ "peer_connected'" }, words("node.events:once('peer_conn"))
    assert.same({ 'peer_greeting"' }, words('node:on("peer_'))
  end)

  it("offers journals", function()
    assert.same({}, words('node:journal("'))
    local log <close> = assert(node:journal("audit")) -- luacheck: ignore 211
    assert.same({ 'audit"' }, words('node:journal("au'))
  end)

  it("offers locks", function()
    local lock <close> = assert(node:lock("nightly")) -- luacheck: ignore 211
    assert(node:map("night"):set("a", 1))
    for _, method in ipairs({ "lock", "semaphore", "holders" }) do
      assert.same({ 'nightly"' }, words(("node:%s(\"ni"):format(method)))
    end
  end)
end)
