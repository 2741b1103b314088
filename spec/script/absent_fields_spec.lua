-- The optional fields that a proto2 message lacks.
-- Tags: schemas
local holt = require("holt")
local show = require("holt.util.show")
local test = require("holt.test")

local PLAIN = 'syntax = "proto3"; message Plain { int32 count = 1; optional int32 limit = 2; }'
local ITEM = [[
  syntax = "proto2";
  import "plain.proto";
  enum Size { SMALL = 3; LARGE = 4; }
  message Item {
    optional string name = 1;
    optional int32 price = 2 [default = 5];
    optional bool on_sale = 3;
    optional Size size = 4;
    optional Item spare = 5;
    repeated Item parts = 6;
    map<int32, Item> by_id = 7;
    oneof payment { int32 cash = 8; }
    optional Plain plain = 9;
    optional group Box = 10 { optional uint64 weight = 1; }
    optional string kind = 11;
    extensions 100 to 110;
  }
  extend Item { optional Item gift = 100; }
  message Basket { repeated Item items = 1; }]]
local FIG = "\10\3fig"

local function open()
  local node = holt.node { transport = "memory", cluster = { members = 1 } }
  return assert(holt.schema(ITEM, { files = { ["plain.proto"] = PLAIN } })).messages, node
end

describe("an absent field of proto2", function()
  it("reads as its default, and stays absent until it is assigned", function()
    local Item = open().Item
    local item = Item.decode(FIG)
    assert.same({ 5, false, "SMALL", "[]", {} }, { item.price, item.on_sale, item.size, holt.json.encode(item.parts), item.by_id })
    assert.is_nil(item.cash)
    assert.is_nil(item.spare)
    assert.equal(FIG, Item.encode(item))
    item.price = 5
    assert.equal(FIG .. "\16\5", Item.encode(item))
  end)

  it("stays absent in every kind of inner message, and beside unknown fields", function()
    local Basket = open().Basket
    local given = { spare = {}, parts = { {} }, by_id = { [7] = {} }, ["[gift]"] = {}, box = {}, plain = {} }
    local bytes = assert(Basket.encode({ items = { given } })) .. "\120\1"
    local basket = Basket.decode(bytes)
    local item = basket.items[1]
    assert.same({ 5, 5, 5, 5, 0 }, { item.spare.price, item.parts[1].price, item.by_id[7].price, item["[gift]"].price, item.box.weight })
    assert.same({ count = 0 }, item.plain)
    assert.equal(bytes, Basket.encode(basket))
  end)

  it("follows the option of decode", function()
    local Item = open().Item
    assert.equal(5, rawget(Item.decode(FIG, { defaults = true }), "price"))
    assert.is_nil(Item.decode(FIG, { defaults = false }).price)
  end)

  it("does not match another value in a condition", function()
    local messages, node = open()
    local items = node:map("items", { value_codec = messages.Item })
    assert(items:set("a", { name = "fig" }))
    local expected = items:get("a")
    expected.price = 6
    assert.is_false((items:update_if("a", { name = "plum" }, expected)))
    assert.is_true((items:update_if("a", { name = "plum" }, (items:get("a")))))
  end)

  it("leaves its message data, for printing and for a simulated node", function()
    local Item = open().Item
    local item = Item.decode(Item.encode({ name = "fig", kind = "fruit", price = 77 }))
    assert.matches("price = 77", show.text(item))
    test.sim("a node", { script = test.write("node.lua", "node = require('holt').node {}"), nodes = 1, seeds = 1 }, function(s)
      assert.equal(77, s:eval("n1", "return (...).price", item))
    end)
  end)
end)
