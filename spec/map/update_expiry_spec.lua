-- What `update` and `update_if` do with the TTL or lease of their entry, at members and at clients.
local test = require("holt.test")

local script = test.write("update_expiry.lua", [[
  holt = require("holt")
  node = holt.node { request_timeout = 60, cluster = { members = 3 } }
  function plus_one(count) return count + 1 end
  -- Each way to change the value 1 into 2.
  WRITES = {
    update = function(key, opts) return node:map("m", {}):update(key, plus_one, opts) end,
    update_if = function(key, opts) return node:map("m", {}):update_if(key, 2, 1, opts) end,
    with_equal = function(key, opts) return node:map("m", { equal = rawequal }):update_if(key, 2, 1, opts) end,
    with_fence = function(key, opts)
      return node:map("m", {}):update_if(key, 2, 1, require("holt.util.tables").merged(opts or {}, { fence = 1 }))
    end,
  }
]])
local GIVEN = { script = script, nodes = 3, clients = 1, seeds = 1 }
local WRITES = { "update", "update_if", "with_equal", "with_fence" }

-- Write an entry that has this expiry, and return what has come of it at once, and after the expiry.
local TRY = [[
  local write, expiry, opts = ...
  local map, lock = node:map("m", {}), assert(node:lock("l", { ttl = 600 }))
  assert(map:set("k", 1, ({ ttl = { ttl = 30 }, lease = { lease = lock }, none = {} })[expiry]))
  local has_returned, result = pcall(WRITES[write], "k", opts)
  local value = map:get("k")
  lock:close()
  holt.sleep(31)
  return { raised = not has_returned and result or nil, done = has_returned and result or nil, value = value, later = map:get("k") }
]]

local function each_way(s, visit)
  s:ready()
  for _, name in ipairs({ "n2", "c1" }) do
    for _, write in ipairs(WRITES) do
      visit(function(expiry, opts)
        return s:eval(name, ("return (function(...) %s end)(%q, %q, %s)"):format(TRY, write, expiry, opts or "nil"))
      end, write)
    end
  end
end

describe("an update of an entry", function()
  test.sim("raises and writes nothing if nobody says what becomes of its TTL or lease", GIVEN, function(s)
    each_way(s, function(try, write)
      for _, expiry in ipairs({ "ttl", "lease" }) do
        local seen = try(expiry)
        local method = write == "update" and "update" or "update_if"
        assert.matches("map:" .. method .. ": this entry of map 'm' has a TTL or a lease; pass keep_ttl = true .* ttl = 0", seen.raised)
        assert.same({ 1 }, { seen.value, seen.later })
      end
      assert.same({ done = true, value = 2, later = 2 }, try("none"))
    end)
  end)

  test.sim("keeps its TTL or lease with keep_ttl, and removes it with ttl = 0", GIVEN, function(s)
    each_way(s, function(try)
      for _, expiry in ipairs({ "ttl", "lease" }) do
        assert.same({ done = true, value = 2 }, try(expiry, "{ keep_ttl = true }"))
        assert.same({ done = true, value = 2, later = 2 }, try(expiry, "{ ttl = 0 }"))
      end
      assert.same({ done = true, value = 2, later = 2 }, try("none", "{ keep_ttl = true, ttl = 1 }"))
    end)
  end)

  test.sim("does not raise if it loses no expiry, or if the handle has a ttl", GIVEN, function(s)
    s:ready()
    for _, name in ipairs({ "n2", "c1" }) do
      assert.same({ { false, 1 }, { false }, { false }, { true, 2 }, true, { true } }, s:eval(name, [[
        local map = node:map("m", {})
        assert(map:set("k", 1, { ttl = 30 }))
        return {
          { map:update_if("k", 2, 7) },
          { map:update_if("absent", 2, 1) },
          { map:update("k", function() end) },
          { node:map("m", { ttl = 600 }):update("k", plus_one) },
          map:ttl_of("k") > 30,
          { map:update("k", function() return nil end) },
        }
      ]]))
    end
  end)

  test.sim("raises also if its member has not applied the write that gave the expiry", GIVEN, function(s)
    s:ready()
    for _, name in ipairs({ "n1", "n2", "c1" }) do
      for _, write in ipairs({ "update", "update_if" }) do
        assert.same({ false, 1 }, s:eval(name, ([[
          local map = node:map("m", {})
          assert(map:set("k", 1))
          holt.go(map.set, map, "k", 1, { ttl = 600 })
          holt.sleep(0)
          return { (pcall(WRITES[%q], "k")), (map:get("k")) }
        ]]):format(write)))
      end
    end
  end)

  test.sim("does not remove a TTL that a touch adds while it is in flight", GIVEN, function(s)
    s:ready()
    for _, name in ipairs({ "n1", "n2", "c1" }) do
      for _, write in ipairs(WRITES) do
        assert.is_true(s:eval(name, ([[
          local map = node:map("m", {})
          assert(map:set("k", 1))
          holt.all { function() return map:touch("k", 600) end, function() pcall(WRITES[%q], "k") end }
          return map:ttl_of("k") ~= nil
        ]]):format(write)))
      end
    end
  end)

  test.sim("takes a client one round trip for update_if, and two for update", GIVEN, function(s)
    s:ready()
    s:eval("c1", "assert(node:map('m', {}):set('k', 1))")
    for _, member in ipairs({ "n1", "n2", "n3" }) do
      s:delay(0.25, "c1", member)
    end
    assert.same({ done = 1, refused = 1, absent = 1, kept = 1, not_kept = 1, removed = 1, update = 2 }, s:eval("c1", [[
      local map = node:map("m", {})
      local function trips(method, ...)
        local began = holt.now()
        assert(map[method](map, ...) ~= nil)
        return math.floor((holt.now() - began) / 0.5 + 0.25)
      end
      return {
        done = trips("update_if", "k", 2, 1),
        refused = trips("update_if", "k", 2, 1),
        absent = trips("update_if", "other", 2, 1),
        kept = trips("update_if", "k", 3, 2, { keep_ttl = true }),
        not_kept = trips("update_if", "k", 3, 2, { keep_ttl = true }),
        removed = trips("update_if", "k", 4, 3, { ttl = 0 }),
        update = trips("update", "k", plus_one),
      }
    ]]))
  end)
end)
