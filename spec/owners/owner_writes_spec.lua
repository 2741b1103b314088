-- When an owner may write: in its cleanup, after its key was removed, and after missed changes.
-- Tags: sample=3
-- luacheck: globals holt node rooms states owners starts on_close outcome others
local scenario = require("spec.owners.scenario")

-- The clients count in memory, and save when their owner ends.
local METERS = [[
  starts = 0
  if node.name ~= "n1" then
    owners = rooms:own(function(key, owner)
      starts = starts + 1
      local total = states:get(key, { linearizable = true }) or 0
      local _ <close> = on_close(function() assert(owner:txn(function(t) t:set(states, key, total) end)) end)
      owner:serve(function(amount)
        total = total + amount
        return total
      end)
      holt.sleep(math.huge)
    end)
  end
]]

local function add_to_all(s, count)
  return s:eval("n1", function()
    local totals = {}
    for key = 1, count do
      assert(rooms:insert(key, true) ~= nil)
      totals[key] = assert(rooms:call(key, 7))
    end
    return math.min(table.unpack(totals)), math.max(table.unpack(totals))
  end)
end

describe("an owner", function()
  local changes = {
    { "a stop", function(s) s:stop("c1") end },
    { "a join", function(s) s:restart("c3") end },
    { "a reload", function(s) assert(s:reload("c1")) end },
    { "owners:close", function(s) s:eval("c1", "owners:close()") end },
    { "the close of its map", function(s) s:eval("c1", "rooms:close()") end },
    { "node:close", function(s) s:go("c1", "node:close()") end },
  }
  for _, change in ipairs(changes) do
    scenario("saves in its cleanup at " .. change[1], { script = METERS, clients = 3 }, function(s)
      s:stop("c3")
      s:delay(0.01)
      add_to_all(s, 20)
      change[2](s)
      s:run(0.5)
      assert.same({ 14, 14 }, { add_to_all(s, 20) })
      assert.not_matches("warning", s:output("c1"))
    end)
  end

  local ALL_METERS = METERS:gsub('node.name ~= "n1"', "true")

  local CLOSING = [[
    function begin_job(seconds)
      node:queue("alarms"):work(function()
        holt.sleep(seconds)
        local total, err = rooms:call(1, 7)
        print("the job gets " .. (total or err.code))
      end)
      assert(node:queue("alarms"):put(true))
      holt.sleep(0.1)
    end
  ]]

  for _, change in ipairs({ changes[1], changes[#changes] }) do
    local shape = { script = METERS .. CLOSING, clients = 1 }
    scenario("without a successor answers its node's job at " .. change[1] .. ", and then saves", shape, function(s)
      add_to_all(s, 1)
      s:eval("c1", "begin_job(0.5)")
      change[2](s)
      s:run(1)
      assert.matches("the job gets 14", s:output("c1"))
      assert.equal(14, s:eval("n1", "(states:get(1))"))
    end)
  end

  scenario("without a successor saves also after a job that outlasts drain_timeout", {
    script = METERS .. CLOSING,
    clients = 1,
  }, function(s)
    add_to_all(s, 50)
    s:delay(0.05)
    s:eval("c1", "begin_job(60)")
    s:stop("c1")
    assert.equal(50, s:eval("n1", "#states"))
  end)

  scenario("without a successor saves before the majority has gone, although a job outlasts drain_timeout", {
    script = METERS:gsub('node.name ~= "n1"', 'node.name == "n2"') .. CLOSING,
    members = 3,
  }, function(s)
    local names = { "n1", "n2", "n3" }
    add_to_all(s, 50)
    s:eval("n2", "begin_job(60)")
    s:delay(0.02)
    for _, name in ipairs(names) do
      s:at(s:now() + 0.1, function() s:stop(name) end)
    end
    s:run(20)
    for _, name in ipairs(names) do
      s:restart(name)
    end
    s:ready()
    assert.equal(50, s:eval("n1", "#states"))
  end)

  scenario("hands its key over in the middle of a stop when a successor comes", { script = METERS .. CLOSING, clients = 2 }, function(s)
    s:stop("c2")
    add_to_all(s, 20)
    s:eval("c1", "begin_job(4)")
    s:go("c1", "node:close()")
    s:restart("c2")
    local began = s:now()
    assert.same({ 14, 14 }, { add_to_all(s, 20) })
    assert.is_true(s:now() < began + 3)
  end)

  local CALLED = METERS:gsub("total %+ amount", "%0 holt.sleep(0.01)") .. [[
    if node.name == "c1" then
      for key = 1, 5 do holt.go(function() repeat rooms:call(key, 0) holt.sleep(0.001 * key) until false end) end
    end
  ]]

  scenario("holds up no stop because background tasks keep calling it", { script = CALLED, clients = 1 }, function(s)
    add_to_all(s, 5)
    local began = s:now()
    s:stop("c1")
    assert.is_true(s:now() < began + 1)
  end)

  scenario("saves in its cleanup when its member leaves the cluster", { script = ALL_METERS, members = 3 }, function(s)
    add_to_all(s, 20)
    s:remove("n3")
    assert.same({ 14, 14 }, { add_to_all(s, 20) })
  end)

  scenario("saves at a reload with hundreds of others, on links of 64 kbit/s #slow", { script = ALL_METERS, members = 3 }, function(s)
    add_to_all(s, 900)
    s:throttle(8000)
    assert(s:reload("n2"))
    s:run(40)
    s:throttle(0)
    assert.same({ 14, 14 }, { add_to_all(s, 900) })
  end)

  scenario("that has lost its claim is fenced in its cleanup, and the log names the key", { script = METERS, clients = 1 }, function(s)
    add_to_all(s, 1)
    s:cut("c1")
    s:run(11)
    s:heal()
    assert.matches("the cleanup of key '1' of map 'rooms' raised an error: [^\n]*another node may have the key", s:output("c1"))
    assert.is_nil((s:eval("n1", "states:get(1)")))
  end)

  scenario("has the whole drain_timeout for its cleanup, although a call of its partition hangs", { clients = 1 }, function(s)
    s:eval("c1", function()
      rooms:own(function(key, owner)
        local _ <close> = on_close(function()
          holt.sleep(4)
          owner:txn(function(t) t:set(states, key, "saved") end)
        end)
        owner:serve(holt.sleep)
        holt.sleep(math.huge)
      end)
      assert(rooms:set_all { ["account-1"] = true, ["account-657"] = true }) -- They hash to one partition.
    end)
    s:go("n1", "rooms:call('account-1', 600)")
    s:run(1)
    local began = s:now()
    s:stop("c1")
    assert.is_true(s:now() < began + 10)
    assert.equal("saved", s:eval("n1", "states:get('account-657')"))
  end)

  -- Each write adds one to the stored total, and the cleanup overwrites that with what the function knows.
  local loops = {
    { "for ever", "true" },
    { "while it is held", "owner:is_held()" },
  }
  for _, loop in ipairs(loops) do
    local script = ([[
      if node.name == "c1" then
        owners = rooms:own(function(key, owner)
          local known = 0
          local _ <close> = on_close(function() assert(owner:txn(function(t) t:set(states, "saved", known) end)) end)
          while %s do
            assert(owner:txn(function(t) t:set(states, "written", known + 1) end))
            known = known + 1
          end
        end)
      end
    ]]):format(loop[2])
    scenario(("that writes %s knows all its writes in its cleanup"):format(loop[1]), { script = script, clients = 1 }, function(s)
      s:delay(0.01)
      s:eval("n1", "assert(rooms:set(1, true))")
      s:run(1 + s:random() / 10)
      local began = s:now()
      s:eval("c1", "owners:close()")
      local written, saved = s:eval("n1", "states:get('written'), (states:get('saved'))")
      assert.is_true(written > 10)
      assert.equal(written, saved)
      assert.is_true(s:now() - began < 1)
    end)
  end
end)

-- A call of c1 waits, and then stores its text.
local TOPICS = [[
  starts = 0
  function own()
    rooms:own(function(key, owner)
      starts = starts + 1
      local topic = states:get(key, { linearizable = true })
      owner:serve(function(text)
        if text then
          holt.sleep(0.5)
          local ok, err = owner:txn(function(t) t:set(states, key, text) end, { optimistic = true })
          outcome = ok and "done" or err.code
        end
        return topic or "none"
      end)
    end)
  end
  if node.name == "c1" then own() end
]]

describe("the owner of a removed key", function()
  local function remove_in_call(s, seconds)
    s:eval("n1", "assert(rooms:set(1, true) and rooms:call(1))")
    s:delay(0.1, "c1")
    s:go("n1", "rooms:call(1, 'private')")
    s:run(seconds)
    s:eval("n1", "assert(rooms:remove(1) and rooms:set(1, true))")
    s:run(3)
    return { s:eval("c1", "outcome"), (s:eval("n1", "assert(rooms:call(1))")) }
  end

  scenario("is fenced", { script = TOPICS, clients = 1 }, function(s)
    assert.same({ "fenced", "none" }, remove_in_call(s, 0.2))
  end)

  scenario("is fenced before its node has heard of the removal", { script = TOPICS, clients = 1 }, function(s)
    assert.same({ "fenced", "none" }, remove_in_call(s, 0.65))
  end)

  scenario("saves nothing in its cleanup, without a warning", { script = METERS, clients = 1 }, function(s)
    add_to_all(s, 3)
    s:eval("n1", "assert(rooms:remove(1) and rooms:clear())")
    s:run(1)
    assert.same({ 0, 0 }, { s:eval("c1", "#states, node:status().owners[1].keys") })
    assert.not_matches("warning", s:output("c1"))
  end)
end)

describe("the owner of an updated key", function()
  scenario("keeps running and writing", { script = TOPICS, clients = 1 }, function(s)
    s:eval("n1", "assert(rooms:set(1, 0) and rooms:call(1))")
    s:delay(0.02, "c1")
    s:eval("n1", "holt.every(0.01, function() rooms:set(1, math.random(99)) end) assert(rooms:call(1, 'news'))")
    assert.same({ "done", 1, "news" }, { s:eval("c1", "outcome, starts, (states:get(1))") })
  end)

  scenario("writes and removes its own key", {}, function(s)
    assert.same({ 50, "fenced" }, s:eval("n1", function()
      rooms:own(function(key, owner)
        local function add() assert(owner:txn(function(t) t:set(rooms, key, t:get(rooms, key) + 1) end)) end
        owner:serve(function()
          for _ = 1, 25 do assert(holt.all { add, add }) end
          local _, count = assert(owner:txn(function(t) return select(2, t:remove(rooms, key)) end))
          return { count, select(2, owner:txn(function(t) t:set(states, key, count) end)).code }
        end)
      end)
      assert(rooms:set(1, 0))
      return assert(rooms:call(1))
    end))
  end)

  scenario("keeps its count when the only member restarts from a snapshot", {
    script = METERS .. "if node.name == 'n1' then assert(rooms:set(1, true)) end",
    clients = 1,
    snapshot_threshold = 20,
  }, function(s)
    add_to_all(s, 1)
    s:eval("n1", "for i = 1, 100 do assert(node:map('reports'):set('daily', i)) end")
    s:run(1)
    s:restart("n1")
    s:run(3)
    assert.same({ 14, 14 }, { add_to_all(s, 1) })
  end)

  local shape = { script = TOPICS:gsub("end%)\n  end\n", "end, { ttl = 600 })\n  end\n"), clients = 1 }
  scenario("restarts if its node has missed the change", shape, function(s)
    s:eval("n1", "assert(rooms:set_all { true, true } and rooms:call(1) and rooms:call(2))")
    s:cut("c1")
    s:eval("n1", function()
      assert(states:set(1, "new") and rooms:remove(1) and rooms:set(1, true))
      for _ = 1, 20 do assert(rooms:set("large", ("x"):rep(1 << 20))) end -- The member keeps 16 MiB of changes.
      assert(rooms:remove("large"))
    end)
    s:run(30)
    s:heal()
    s:run(10)
    assert.same({ "new", "none" }, { s:eval("n1", "rooms:call(1), (rooms:call(2))") })
    assert.equal(3, s:eval("c1", "starts"))
  end)
end)

describe("a codec that refuses", function()
  local CODEC = [[
    local function decode(bytes) return assert(bytes:match "^v1.*", "unknown format") end
    local codec = { id = 20, canonical = true, encode = tostring, decode = decode }
    others = node:map("others", { %s = codec })
    others:own(function(key, owner)
      owner:serve(function() return owner:txn(function(t) t:set(states, key, true) end) end)
    end)
  ]]

  scenario("a value stops no key", { script = CODEC:format("value_codec"), clients = 1 }, function(s)
    s:eval("n1", "assert(others:set('before', 'v2'))")
    s:restart("c1")
    s:ready()
    s:eval("n1", "for key = 1, 10 do assert(others:set(key, 'v2') and others:call(key)) end")
    s:eval("c1", "for key = 1, 10 do assert(others:call(key)) end assert(others:call('before'))")
    assert.equal(11, s:eval("n1", "#states"))
  end)

  scenario("a key stops only that key", { script = CODEC:format("key_codec") }, function(s)
    s:eval("n1", "assert(others:set('v2 attic', 1) and others:set('v1 cellar', 1) and others:call('v1 cellar'))")
    local failing = s:eval("n1", "node:status().owners[1].failing_keys")
    assert.same({ 1, "v2 attic" }, { #failing, failing[1].key })
  end)
end)
