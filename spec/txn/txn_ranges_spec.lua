-- A transaction that loops over a range conflicts with the changes within that range, and with no others.
local cluster = require("spec.helper.cluster")
local core = require("holt.core")
local nodes = require("holt.test")

local PATIENCE = require("holt.test.waiting").timeout

local STORED = { a = 1, ["b/1"] = 2, ["b/22"] = 3, ["b/3"] = 4, c = 5 }
local PREFIX, PAGE = { prefix = "b/" }, { after = "a", limit = 2 }

local function set(key)
  return function(map) assert(map:set(key, 9)) end
end

local function remove(key)
  return function(map) assert(map:remove(key)) end
end

local function replace(map)
  assert(map:remove("b/22") and map:set("b/23", 3))
end

local function expire(map)
  assert(map:touch("b/1", 0.001))
  nodes.wait_until(function() return map:get("b/1", { linearizable = true }) == nil end)
end

-- The range, the change after the first run, how often the body runs, and what its last run sees.
local ROWS = {
  { PREFIX, set("a"), 1, "b/1=2 b/22=3 b/3=4" },
  { PREFIX, set("b0"), 1, "b/1=2 b/22=3 b/3=4" },
  { PREFIX, remove("c"), 1, "b/1=2 b/22=3 b/3=4" },
  { PREFIX, set("b/"), 2, "b/=9 b/1=2 b/22=3 b/3=4" },
  { PREFIX, set("b/4444"), 2, "b/1=2 b/22=3 b/3=4 b/4444=9" },
  { PREFIX, set("b/22"), 2, "b/1=2 b/22=9 b/3=4" },
  { PREFIX, remove("b/22"), 2, "b/1=2 b/3=4" },
  { PREFIX, replace, 2, "b/1=2 b/23=3 b/3=4" },
  { PREFIX, expire, 2, "b/22=3 b/3=4" },
  { PREFIX, function(map) assert(map:clear()) end, 2, "" },
  { PREFIX, function(map) assert(map.node:destroy(map.name, { force = true })) end, 2, "" },
  { { prefix = "d" }, set("e"), 1, "" },
  { { prefix = "d" }, set("d1"), 2, "d1=9" },
  { PAGE, set("a"), 1, "b/1=2 b/22=3" },
  { PAGE, set("b/3"), 1, "b/1=2 b/22=3" },
  { PAGE, set("aa"), 2, "aa=9 b/1=2" },
  { PAGE, remove("b/1"), 2, "b/22=3 b/3=4" },
  { { after = "b/3", limit = 2 }, set("d"), 2, "c=5 d=9" },
  { { limit = 0 }, set("a"), 1, "" },
  { {}, function(map) assert(map:clear()) end, 2, "" },
}

local function listed(t, map, range)
  local list = {}
  for key, value in t:pairs(map, range) do
    list[#list + 1] = key .. "=" .. value
  end
  return table.concat(list, " ")
end

describe("a transaction that reads a range", function()
  local node
  cluster.guard(before_each, after_each)
  before_each(function()
    node = cluster.start(1)[1]
  end)

  -- Make the change between the first run and its commit. Returns the number of runs, and the result of the last one.
  local function disturbed(map, change, body)
    local backend, runs = node.backend, 0
    node.backend = setmetatable({ attempt = function(...)
      node.backend = backend
      local state, err = backend.attempt(...)
      if runs == 1 then
        change(map)
      end
      return state, err
    end }, { __index = backend })
    local _, seen = assert(node:txn(function(t)
      runs = runs + 1
      t:set(node:map("totals"), "runs", runs)
      return body(t)
    end, { timeout = PATIENCE }))
    return runs, seen
  end

  for _, codec in ipairs({ "msgpack", "raw" }) do
    it("runs again only after a change within it, with keys in " .. codec, function()
      for i, row in ipairs(ROWS) do
        local map = node:map("m" .. i, { key_codec = codec })
        assert(map:set_all(STORED))
        assert.same({ i, row[3], row[4] }, { i, disturbed(map, row[2], function(t) return listed(t, map, row[1]) end) })
      end
    end)
  end

  it("depends on the entries that take the place of those which it has removed", function()
    for i, object in ipairs({ node:map("m"), node:record("r") }) do
      local function body(t)
        t:discard(object, "b/1")
        t:set(object, "b/22", 7)
        return listed(t, object, PAGE)
      end
      assert(object:set_all(STORED))
      assert.same({ i, 1, "b/22=7 b/3=4" }, { i, disturbed(object, set("c"), body) })
      assert(object:set_all(STORED))
      assert.same({ i, 2, "b/22=7 b/3=9" }, { i, disturbed(object, set("b/3"), body) })
    end
  end)

  it("sees its own writes in a map that does not exist, and a phantom there", function()
    local map = node:map("m")
    assert.same({ 2, "b/1=9 b/2=1" }, { disturbed(map, set("b/1"), function(t)
      t:set(map, "b/2", 1)
      return listed(t, map, PREFIX)
    end) })
  end)

  if cluster.is_through_clients then
    it("goes on at a client when another range changes between two of its reads", function()
      local map, at_member = node:map("m"), cluster.members[1]:map("m")
      for key, expected in pairs({ c = 1, ["b/1"] = 2 }) do
        assert(map:set_all(STORED))
        local runs = 0
        local _, value = assert(node:txn(function(t)
          runs = runs + 1
          listed(t, map, PREFIX)
          core.forbid_waits(false)
          at_member:update_if(key, 9, STORED[key])
          core.forbid_waits(true)
          return t:get(map, key)
        end, { timeout = PATIENCE }))
        assert.same({ expected, 9 }, { runs, value })
      end
    end)
  end
end)
