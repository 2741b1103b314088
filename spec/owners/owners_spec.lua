-- `map:own` and `map:call` in simulations: the life of a key, shares and hand-overs.
-- Tags: sample=4
-- luacheck: globals holt node rooms counts owners owned starts running seen ticker
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local TTL = 4
local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = MEMBERS }, drain_timeout = 2, codec = "json" }
  rooms, counts, owned, starts = node:map("rooms"), node:map("counts"), {}, 0
  running = holt.stash
  if node.name:find(OWNERS) then
    owners = assert(rooms:own(function(key, owner)
      assert(not running[key], "two activations")
      running[key], owned[key], starts = true, owner, starts + 1
      local _ <close> = setmetatable({}, { __close = function() running[key] = nil end })
      local count = counts:get(key) or 0
      owner:serve(function(seconds)
        if seconds then
          holt.sleep(seconds)
          assert(owner:txn(function(t) t:set(counts, key, count + 1) end))
          count = count + 1
        end
        return node.name
      end)
      holt.sleep(1e6)
    end, { ttl = 4 }))
  end
]]

-- The nodes whose names match `shape.owners` own the keys 1 to `shape.keys`. Without `shape.warns`, no log may mention owners.
local function scenario(name, shape, body)
  it(name, function()
    local members = shape.members or 1
    local script = SCRIPT:gsub("MEMBERS", members):gsub("OWNERS", ("%q"):format(shape.owners or "^$"))
    local given = { script = test.write("rooms.lua", script), nodes = members, clients = shape.clients, errors = shape.errors }
    given.seeds = seeds.count(3)
    given.options = shape.options
    local report = test.sim.run(given, function(s)
      local traces = shape.is_traced and s:trace()
      s:ready()
      s:eval("n1", function(count)
        local keys = {}
        for key = 1, count do keys[key] = true end
        assert(rooms:set_all(keys))
      end, shape.keys or 1)
      s:run(2)
      body(s, traces)
      for _, each in ipairs(shape.warns and {} or s.nodes) do
        assert.not_matches("warning[^\n]* own", s:output(each))
      end
    end)
    assert(not report.failure, report.failure and report.failure.text)
  end)
end

local function places(s, caller)
  return s:eval(caller or "n1", function()
    local names, calls = {}, {}
    for first = 1, 100 do
      calls[first] = function()
        for key = first, #rooms, 100 do names[key] = assert(rooms:call(key)) end
      end
    end
    assert(holt.all(calls))
    return names
  end)
end

describe("the owner of a key", function()
  scenario("is named by a call that times out", { clients = 1, owners = "n1" }, function(s)
    for _, caller in ipairs({ "n1", "c1" }) do
      assert.matches("'1' in map 'rooms'.*timeout", s:eval(caller, "tostring(select(2, rooms:call(1, 2, { timeout = 1 })))"))
      s:run(2)
    end
  end)

  scenario("that never serves is not blamed on the cluster", { clients = 1, warns = true }, function(s)
    s:eval("n1", "rooms:own(function() end)")
    for _ = 1, 10 do
      assert.is_nil((s:eval("c1", "assert(select(2, rooms:call(1, nil, { timeout = 1 }))).cause")))
    end
  end)

  scenario("moves and answers while the quota is exceeded, and leases last", { clients = 2, owners = "c", keys = 20 }, function(s)
    s:eval("c1", "assert(counts:set('seat', 1, { lease = node }))")
    s:eval("n1", [[
      assert(node:set_quota(1 << 18))
      local filler = node:queue("filler")
      repeat until not filler:push(("x"):rep(500))]])
    s:crash("c2")
    s:run(10 * TTL)
    assert.equal(("c1"):rep(20), table.concat(places(s)))
    s:restart("c2")
    s:run(10 * TTL)
    assert.matches("c2", table.concat(places(s)))
    assert.equal("full", s:eval("c2", "select(2, counts:set('late', ('x'):rep(2000), { lease = node })).code"))
    assert.equal(1, s:eval("n1", "counts:get('seat')"))
  end)

  scenario("forgets at a client what a restore has discarded", { clients = 1, owners = "c1" }, function(s)
    local copy = s:copy_disk("n1")
    s:eval("n1", "for _ = 1, 5 do assert(rooms:call(1, 0)) end")
    s:restore_disk("n1", copy)
    s:restart("n1")
    s:ready()
    s:eval("n1", "assert(rooms:call(1, 0, { timeout = 30 }))")
    assert.equal(1, s:eval("n1", "counts:get(1, { linearizable = true })"))
  end)

  scenario("reports a call that holds up the next", { owners = "n1", warns = true }, function(s)
    s:eval("n1", "rooms:call(1, 600)")
    s:eval("n1", "rooms:call(1)")
    s:wait_output("n1", "the owner of '1' was busy")
  end)

  for _, at in ipairs { "n1", "c1" } do
    scenario("follows its key, and takes one call at a time, at " .. at, { clients = 1, owners = at }, function(s)
      s:eval("n1", function()
        local function add() return assert(rooms:call(1.0, 0.1)) end
        assert(rooms:set(1, "updated") and holt.all { add, add, add })
      end)
      assert.same({ 3, 1 }, { s:eval(at, "counts:get(1), starts") })
      assert.equal("not_found", s:eval("n1", "rooms:remove(1) return select(2, rooms:call(1)).code"))
      s:wait_until("it is canceled", function() return s:eval(at, "not running[1] and not owned[1]:is_held()") end)
      assert.equal("fenced", s:eval(at, "select(2, owned[1]:txn(print)).code"))
      assert.equal(at, s:eval("c1", "rooms:set(1, true) return rooms:call(1)"))
      s:eval("n1", "rooms:destroy()")
      s:wait_until("it is canceled again", function() return s:eval(at, "not running[1]") end)
      assert.equal(at, s:eval("c1", "rooms:set(1, true) return rooms:call(1)"))
    end)
  end

  scenario("starts again after an error, and serves after its function has returned", { errors = "ignore", warns = true }, function(s)
    assert.same({ 3, { "start", "call" }, "remote_error", true }, s:eval("n1", function()
      local codes = {}
      node.events:on("error", function(err) table.insert(codes, err.code) end)
      rooms:own(function(_, owner)
        starts = starts + 1
        assert(starts > 1, { code = "start", message = "" })
        if starts == 2 then return nil, "not yet" end
        owner:serve(function(request)
          assert(request ~= "raise", { code = "call", message = "" })
          if request then return node:call("absent") end
          return starts
        end)
      end)
      local raised, returned = select(2, rooms:call(1, "raise")), select(2, rooms:call(1, "fail"))
      return { rooms:call(1), codes, raised.code, returned.may_have_run }
    end))
  end)

  scenario("starts after the call and the cleanup of its predecessor", { owners = "n1" }, function(s)
    s:go("n1", "rooms:call(1, 1)")
    s:run(0.1)
    s:eval("n1", "for _ = 1, 3 do rooms:remove(1) rooms:set(1, true) end")
    assert.same({ "n1", 1, 2 }, { s:eval("n1", "rooms:call(1, 0), counts:get(1), starts") }) -- The removal fences the first write.
  end)

  scenario("does not run a call that has timed out in its queue", { owners = "n1" }, function(s)
    s:go("n1", "rooms:call(1, 3)")
    s:run(0.1)
    local err = s:eval("n1", "select(2, rooms:call(1, 0, { timeout = 1 }))")
    s:run(5)
    assert.is_table(err)
    assert.equal(1, s:eval("n1", "counts:get(1)"))
  end)

  scenario("has its call canceled after drain_timeout", { clients = 1, owners = "c1", warns = true }, function(s)
    s:go("n1", "seen = select(2, rooms:call(1, 100, { timeout = 200 }))")
    s:run(0.1)
    s:eval("c1", "owners:close() rooms:own(function(_, owner) owner:serve(function() return node.name end) end)")
    assert.same({ "c1", "unreachable", true }, { s:eval("n1", "rooms:call(1), seen.code, seen.may_have_run") })
  end)

  scenario("is fenced by the next claim before it has heard of it", { clients = 1, owners = "c1" }, function(s)
    s:delay(0.2)
    s:go("c1", "seen = { owned[1]:txn(function(t) t:set(counts, 1, 1) end, { optimistic = true }) }")
    s:eval("n1", "node:map('holt.owners.rooms'):clear()")
    s:run(10)
    assert.same({ "fenced", 0, "c1" }, { s:eval("c1", "seen[2].code, #counts, rooms:call(1)") })
  end)

  scenario("continues the trace of its caller", { clients = 1, owners = "c1", is_traced = true }, function(s, traces)
    s:eval("n1", "assert(rooms:call(1))")
    s:run(1)
    local spans = {}
    for _, span in ipairs(traces:spans()) do
      spans[span.kind .. " " .. span.name] = span
    end
    assert.equal(assert(spans["client rooms"].trace_id), spans["server rooms"].trace_id)
  end)
end)

describe("the owners of a map", function()
  scenario("have equal shares, and move few keys when two join #slow", { clients = 5, owners = "c", keys = 10000 }, function(s)
    local function settled_places(owner_count)
      s:run(3)
      local shares = {}
      for i = 1, owner_count do
        shares[i] = s:eval("c" .. i, "node:status().owners[1].keys")
        local partitions = s:eval("c" .. i, function()
          local claims, count = node:map("holt.owners.rooms"), 0
          for number = 1, 256 do
            count = count + (claims:get(claims:get(number)) == node.name and 1 or 0)
          end
          return count
        end)
        assert.near(256 / owner_count, partitions, 1)
      end
      table.sort(shares)
      assert(shares[owner_count] <= 1.2 * shares[1], table.concat(shares, " ")) -- The hash spreads a share by 2 %.
      return s:each("running")
    end
    s:stop("c4")
    s:stop("c5")
    local before = settled_places(3)
    s:restart("c4")
    s:restart("c5")
    local moved = 0
    for name, keys in pairs(settled_places(5)) do
      local had = before[name] or {}
      for key in pairs(keys) do
        moved = moved + (had[key] and 0 or 1)
      end
    end
    assert(moved >= 3500 and moved <= 4500, moved)
  end)

  scenario("fail no call in growth, reloads and restarts #slow", { members = 3, clients = 3, owners = "[12]", keys = 12 }, function(s)
    s:stop("c1")
    s:stop("c2")
    s:eval("c3", function()
      seen = 0
      ticker = holt.every(0.03, function()
        seen = seen + 1
        holt.go(function() assert(rooms:call(math.random(12), 0.05)) end)
      end)
    end)
    for _, name in ipairs { "c1", "c2", "n1", "n2", "n3", "c1" } do
      s:restart(name)
      s:ready()
      s:run(1)
      assert(s:reload(name))
      s:run(0.5)
    end
    s:eval("c3", "ticker:cancel()")
    s:run(6)
    assert.equal(s:eval("c3", "local sum = 0 for count in counts:values() do sum = sum + count end return seen, sum"))
  end)

  scenario("keep their keys in a reload, also in a refused one", { clients = 1, owners = ".", keys = 20 }, function(s)
    local before, start_count = places(s), s:eval("n1", "starts")
    assert(not s:reload("c1", { fail = true }))
    assert(s:reload("c1"))
    s:run(TTL + 1)
    assert.same({ before, start_count }, { places(s), s:eval("n1", "starts") })
  end)

  for _, role in ipairs { "leader", "client" } do
    scenario("answer within ttl and two seconds after the crash of a " .. role, { members = 3, clients = 1, owners = ".", keys = 30 },
      function(s)
        local victim = role == "client" and "c1" or s:eval("n1", "node:status().leader")
        local caller = victim == "n1" and "n2" or "n1"
        s:run(s:random() * TTL)
        places(s, caller)
        s:crash(victim)
        s:run(TTL + 1.8)
        local began = s:now()
        places(s, caller)
        assert(s:now() - began < 0.2, s:now() - began)
      end)
  end

  scenario("let other tasks run while thousands start, and start a called key first", { keys = 2000 }, function(s)
    local starts_at_answers = s:eval("n1", function()
      local function call_some()
        local counts = {}
        for key = 1, 5 do counts[key] = assert(rooms:call(key)) end
        return counts
      end
      rooms:own(function(_, owner)
        starts = starts + 1
        seen = seen or holt.go(call_some)
        owner:serve(function() return starts end)
      end)
      holt.sleep(2)
      return select(2, assert(seen:join()))
    end)
    assert.is_true(starts_at_answers[5] < 500, starts_at_answers[5])
    assert.equal(2000, s:eval("n1", "starts"))
  end)

  scenario("never run a key twice when a node is cut off and returns", { clients = 2, owners = "c", keys = 20, warns = true }, function(s)
    s:always("one activation", function()
      local both = s:each("running or {}")
      for key in pairs(both.c1) do
        if both.c2[key] then return false end
      end
      return true
    end)
    s:cut("c1")
    s:wait_until("c2 has all", function() return s:eval("c2", "node:status().owners[1].keys == 20") end)
    s:heal()
    s:wait_until("c1 has some", function() return s:eval("c1", "next(running)") end)
    assert.matches("has not renewed its share within the ttl of 4 s", s:output("c1"), 1, true)
    assert.not_matches("warning[^\n]* own", s:output("c2"))
  end)

  scenario("hand over when they or their map are closed", { clients = 1, owners = ".", keys = 20 }, function(s)
    assert.same({ "exists", true, false }, { s:eval("n1", "select(2, rooms:own(print)).code, owners:close(), owners:close()") })
    assert.equal(("c1"):rep(20), table.concat(places(s)))
    s:eval("c1", "rooms:close()")
    s:run(1)
    local err = s:eval("n1", "select(2, rooms:call(1))")
    assert.same({ "no_responder", false }, { err.code, err.may_have_run })
  end)

  scenario("list keys of any type over several pages", {}, function(s)
    assert.equal(2403, s:eval("n1", function()
      local keys = { [false] = 1, [true] = 1 }
      for i = 1, 1200 do keys[i + 0.5], keys["k" .. i] = 1, 1 end
      assert(rooms:set_all(keys))
      rooms:own(function() starts = starts + 1 end)
      holt.sleep(2)
      return starts
    end))
  end)
end)
