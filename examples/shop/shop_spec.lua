-- Tags: timers
local test = require "holt.test"

test.pedantic()

describe("the shop example", function()
  it("sells what it has, refills, ships everywhere, and goes on without its leader", function()
    local shops = test.up "examples/shop/topology.lua"
    shops:wait_for("node:emitter('shipping'):has_subscribers('shipped', { own = true })")
    shops.s1:wait_for("select(2, order('ada', 'pear'))") -- the last one
    shops:wait_output("s[123] shipped pear to ada")
    shops.s2:wait_for("select(2, order('bob', 'pear'))") -- refilled by the leader
    local leader = shops[shops.s1:wait_for("node:leader()")]
    leader:wait_output("refilled pear")
    leader:kill()
    local rest = test.group { leader == shops.s1 and shops.s2 or shops.s1, leader == shops.s3 and shops.s2 or shops.s3 }
    rest[1]:wait_for("select(2, order('cyd', 'apple'))")
    rest:wait_output("shipped apple to cyd")
    test.wait_until("another node refills the shelves", function()
      return (rest[1]:output() .. rest[2]:output()):find("refills the shelves", 1, true)
    end)
  end)
end)
