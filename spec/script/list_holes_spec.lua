-- A nil in a list does not hide the later items in silence.
local core = require("holt.core")
local holt = require("holt")
local plan = require("holt.topology.plan")
local shape = require("holt.topology")

describe("a nil in a list", function()
  local log = core.log
  local holes

  before_each(function()
    holes = {}
    function core.log(_, text)
      local name, place = text:match("the list for '(.-)' has a hole: item (%d+)")
      if name then
        table.insert(holes, name .. " " .. place)
      end
    end
  end)

  after_each(function() core.log = log end)

  local function planned(nodes)
    return assert(plan.of({ script = "n.lua", base_port = 7001, authority = "keys", nodes = nodes }, "file")).nodes
  end

  it("of an option gets one warning, and ends the list", function()
    local node <close> = holt.node({ transport = "memory", listen = { "first", nil, "third" } })
    assert.same({ "first" }, node:status().listen)
    assert.same({ "listen 2" }, holes)
  end)

  it("gets no warning at the end of the list", function()
    assert.equal(2, #planned(shape.star({ "a", { name = "b", args = table.pack("x", nil) }, nil })))
    assert.same({}, holes)
  end)

  it("of a shape gets a warning", function()
    assert.equal(1, #shape.star({ { name = "hub", connect = { nil, "office:7001" } }, nil, "billing" }))
    assert.same({ "star 2", "connect 1" }, holes)
  end)

  it("of a topology gets a warning, and does not shift arguments", function()
    local nodes = planned({ { name = "a", args = { "x", "y", nil, "z" } }, nil, "c" })
    assert.equal(1, #nodes)
    assert.is_nil(nodes[1].args[3])
    assert.same({ "nodes 2", "args 3" }, holes)
  end)

  it("of rules never widens permissions", function()
    local nodes = planned({ { name = "a", allow = { "read >", nil, "write >" }, deny = { nil, "read wages", nil, "read keys" } } })
    assert.equal("allow read >;deny read wages;deny read keys", nodes[1].grant.rules)
    assert.same({ "allow 2" }, holes)
  end)

  it("of header values gets a warning", function()
    require("holt.http.syntax").encode_headers({ Vary = { "Origin", nil, "Accept" } })
    require("holt.nats.message").fields("nats:publish", { Tag = { nil, "new" } })
    assert.same({ "headers 2", "headers 1" }, holes)
  end)
end)
