local cluster = require("spec.helper.cluster")
local test = require("holt.test")
local misuse = require("spec.helper.misuse")
local nodes = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

describe("the option initial", function()
  cluster.guard(before_each, after_each)

  local function content(handle)
    assert(handle:ready(PATIENCE))
    local found = {}
    for key, value in handle:pairs() do
      found[key] = value
    end
    return found
  end

  for _, kind in ipairs({ "map", "record" }) do
    it("sets each key of a " .. kind .. " once, over restarts, snapshots and clear, and again after destroy", function()
      local folder, node = nodes.folder(), nil
      local function start(initial)
        if node then
          node:close()
        end
        node = cluster.start(1, { snapshot_threshold = 10 }, folder)[1]
        return node[kind](node, "vouchers", { initial = initial })
      end
      local vouchers = start({ welcome = 50, spring = 10 })
      assert.same({ welcome = 50, spring = 10 }, content(vouchers))
      assert(vouchers:remove("welcome") and vouchers:set("own", 1))
      local later = { welcome = 50, spring = 20, summer = 5, own = 2 }
      vouchers = start(later)
      assert.same({ spring = 10, summer = 5, own = 1 }, content(vouchers))
      assert(vouchers:clear())
      local cleared_at = vouchers:export().revision
      test.wait_until("a snapshot", function()
        return node:counter("filler"):add() and node:status().cluster.snapshot > cleared_at
      end)
      vouchers = start(later)
      assert.same({}, content(vouchers))
      assert(vouchers:destroy())
      assert.same(later, content(node[kind](node, "vouchers", { initial = later })))
    end)
  end

  it("does not bring back an entry that has expired, at a member that opens the map later", function()
    local list, given = cluster.start(3), { initial = { code = 1 }, ttl = 0.05 }
    local codes = list[1]:map("codes", given)
    assert(codes:ready(PATIENCE))
    test.wait_until("it expires", function()
      return codes:size() == 0
    end)
    local told = cluster.record(codes, { "insert" })
    assert(list[2]:map("codes", given):ready(PATIENCE))
    assert(codes:set("last", 2))
    cluster.expect({ "insert last 2" }, told)
  end)

  it("gives a new counter its number, before the first write", function()
    local list = cluster.start(3)
    assert.equal(101, list[1]:counter("tickets", { initial = 100 }):add())
    assert(list[1]:counter("tickets"):set(0))
    assert.equal(1, list[2]:counter("tickets", { initial = 100 }):add())
    assert(list[2]:counter("tickets"):destroy())
    assert.equal(101, list[2]:counter("tickets", { initial = 100 }):add())
  end)
end)

describe("odd use of initial", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  it("values that cannot be encoded are misuse", function()
    assert.matches("option 'initial': .*a function cannot be sent", misuse(node.map, node, "m", { initial = { x = print } }))
    assert.matches("option 'initial': ", misuse(node.record, node, "r", { initial = { x = print } }))
    assert.is_true(node:map("m", { initial = { x = 1 } }):ready(PATIENCE))
  end)

  it("what can never go in is told by ready, at once", function()
    assert(node:queue("taken"):push(1))
    local ok, err = node:map("taken", { initial = { x = 1 } }):ready(60)
    assert.is_nil(ok)
    assert.equal("wrong_kind", err.code)
    ok, err = node:record("big", { initial = { x = ("x"):rep(5 << 20) } }):ready(60)
    assert.is_nil(ok)
    assert.equal("too_large", err.code)
  end)
end)
