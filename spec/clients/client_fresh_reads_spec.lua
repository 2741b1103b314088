-- A client's read sees every acknowledged write, also through a member that lags behind the leader.
local test = require("holt.test")

local SCRIPT = [[
  holt = require "holt"
  node = holt.node { cluster = { members = MEMBERS, election_timeout = 2 } }
  map = node:map "map"
  record = node:record "record"
  counter = node:counter "counter"
  queue = node:queue "queue"
  emitter = node:emitter "emitter"
]]

-- A write with the number of its round, and a read that is true only after that write.
local ROUNDS = {
  { "map:set('k', %d)", "map:get('k') == %d" },
  { "map:set('k', %d)", "map:get_all({ 'k' }).k == %d" },
  { "map:set('k', %d)", "select(2, node:txn(function(t) return t:get_all(map, { 'k' }) end)).k == %d" },
  { "map:set('k', %d)", "select(2, node:txn(function(t) return t:get(map, 'k') end)) == %d" },
  { "map:set('k', %d)", "not map:update('k', function(value) rawset(_G, 'seen', value) end) and seen == %d" },
  { "counter:set(%d)", "select(2, node:txn(function(t) return t:get(counter) end)) == %d and counter:set(0)" },
  { "map:set('k', %d)", "map:entry('k').value == %d" },
  { "map:set('k', %d)", "map:page({}).entries[1].value == %d" },
  { "map:set('k', %d)", "select(2, (map:pairs())()) == %d" },
  { "map:set('k', %d)", "holt.json.encode(map:export()):find('%d') ~= nil" },
  { "map:set('k', %d, { ttl = 60 })", "map:ttl_of('k') ~= nil" },
  { "map:set('other', %d)", "map:size() == 2" },
  { "record:set('field', %d)", "record:get('field') == %d" },
  { "record:set('field', %d)", "record:get_all().field == %d" },
  { "counter:add(%d)", "counter:get() == %d" },
  { "queue:put(%d)", "queue:peek() == %d" },
  { "queue:put(0, { id = '%d' })", "queue:get('%d') ~= nil" },
  { "queue:put(%d)", "queue:counts().ready == 3" },
  { "queue:put(%d)", "#queue:page({}).jobs == 4" },
  { "emitter:subscribe('%d', print)", "emitter:has_subscribers('%d')" },
  { "rawset(_G, 'lock', node:lock('%d'))", "#node:holders('%d') == 1" },
}

local function options(members)
  return { script = test.write("node.lua", (SCRIPT:gsub("MEMBERS", members))), nodes = members, clients = 1, seeds = 1 }
end

-- Returns the leader, and the follower that serves the client.
local function serve_by_follower(s)
  s:ready()
  local member = s:eval("c1", "node:status().cluster.via")
  local leader = member == "n1" and "n2" or "n1"
  if s:eval(leader, "node:leader()") ~= leader then
    s:eval(leader, "assert(node:transfer(...))", leader)
  end
  s:run(1)
  return leader, member
end

describe("a client's read", function()
  it("sees a write that its member has not applied yet", function()
    assert.is_nil(test.sim.run(options(3), function(s)
      local leader, member = serve_by_follower(s)
      s:delay(0.3, leader, member)
      for i, round in ipairs(ROUNDS) do
        local number = 7000 + i
        s:eval(leader, ("assert(%s)"):format(round[1]:format(number)))
        assert(s:eval("c1", "return " .. round[2]:format(number)), round[2])
      end
    end).failure)
  end)

  it("sees that write with linearizable, also through a stale handle", function()
    assert.is_nil(test.sim.run(options(3), function(s)
      local leader, member = serve_by_follower(s)
      s:delay(0.3, leader, member)
      s:eval(leader, "assert(map:set('k', 1))")
      assert.equal(1, s:eval("c1", "node:map('map', { stale = true }):get('k', { linearizable = true })"))
      s:eval(leader, "assert(queue:put(1))")
      assert.equal(1, s:eval("c1", "queue:counts({ linearizable = true }).ready"))
    end).failure)
  end)

  it("does not wait for that write if the call or the handle is stale", function()
    assert.is_nil(test.sim.run(options(3), function(s)
      local leader, member = serve_by_follower(s)
      s:delay(0.3, leader, member)
      s:eval(leader, "assert(map:set('k', 1))")
      assert.same({}, { s:eval("c1", "map:get('k', { stale = true }) or node:map('map', { stale = true }):get('k')") })
      assert.equal(1, s:eval("c1", "node:map('map', { stale = true }):get('k', { stale = false })"))
    end).failure)
  end)

  for _, members in ipairs { 1, 3 } do
    it(("takes one round trip to a member of %d"):format(members), function()
      assert.is_nil(test.sim.run(options(members), function(s)
        s:ready()
        s:eval("c1", "assert(map:set('k', 1))")
        s:delay(0.1, "c1")
        for _, read in ipairs { "map:get('k')", "map:get('k', { linearizable = true })", "map:size({ linearizable = true })" } do
          local took = s:eval("c1", ("local began = holt.now() assert(%s == 1) return holt.now() - began"):format(read))
          assert.near(0.2, took, 0.05, read)
        end
      end).failure)
    end)
  end

  it("of 100 keys in a transaction takes one round trip, and the commit one more", function()
    assert.is_nil(test.sim.run(options(3), function(s)
      s:ready()
      s:eval("c1", "keys = {} for i = 1, 100 do keys[i] = i assert(map:set(i, i)) end")
      s:delay(0.1, "c1")
      for body, trips in pairs {
        ["assert(#t:get_all(map, keys) == 100)"] = 1,
        ["t:set(map, 'count', #t:get_all(map, keys))"] = 2,
        ["for key, value in pairs(t:get_all(map, keys)) do t:set(map, key, value + 1) end"] = 2,
      } do
        local took = s:eval("c1", ("local began = holt.now() assert(node:txn(function(t) %s end)) return holt.now() - began"):format(body))
        assert.near(0.2 * trips, took, 0.05, body)
      end
    end).failure)
  end)

  it("in a transaction fails without a quorum, also if the body reads nothing", function()
    assert.is_nil(test.sim.run(options(3), function(s)
      local _, member = serve_by_follower(s)
      s:eval("c1", "assert(node:txn(function(t) t:set(map, 'k', 1) end))")
      s:cut(member)
      s:heal(member, "c1")
      for _, body in ipairs { "t:get_all(map, { 'k' })", "pcall(t.get, t, map, 'k')", "t:abort('no')", "error('no')", "" } do
        local call = ("local _, err = node:txn(function(t) %s end, { timeout = 0.2 }) return { err.code, err.outcome ~= nil }"):format(body)
        assert.same({ "timeout", false }, s:eval("c1", call), body)
      end
      s:heal()
      assert.equal(1, s:eval("c1", "map:get('k', { timeout = 30 })"))
    end).failure)
  end)

  it("in a transaction does not begin while the client knows no leader", function()
    assert.is_nil(test.sim.run(options(3), function(s)
      s:ready()
      s:cut("n1")
      s:cut("n2")
      s:run(30)
      local call = "local _, err = node:txn(function(t) rawset(_G, 'has_run', true) t:set(map, 'k', 1) end) return err.code"
      assert.equal("no_quorum", s:eval("c1", call))
      assert.is_nil(s:eval("c1", "rawget(_G, 'has_run')"))
    end).failure)
  end)

  it("is not needed by a transaction that only writes, which no later write of its client overtakes", function()
    assert.is_nil(test.sim.run(options(3), function(s)
      s:ready()
      s:eval("c1", "assert(node:txn(function(t) t:set(map, 'k', 0) end))")
      s:delay(0.1, "c1")
      assert.equal(2, s:eval("c1", [[
        local latest = 1
        local saving = holt.go(node.txn, node, function(t) t:set(map, "k", latest) end)
        holt.sleep(0.01)
        latest = 2
        assert(map:set("k", latest))
        assert(saving:join())
        return map:get("k")]]))
    end).failure)
  end)

  it("fails without a quorum, and works again with one", function()
    assert.is_nil(test.sim.run(options(3), function(s)
      local _, member = serve_by_follower(s)
      s:eval("c1", "assert(map:set('k', 1))")
      s:cut(member)
      s:heal(member, "c1")
      assert.equal("timeout", s:eval("c1", "select(2, map:get('k', { try = true, timeout = 0.5 })).code"))
      assert.equal(1, s:eval("c1", "map:get('k', { stale = true })"))
      s:heal()
      assert.equal(1, s:eval("c1", "map:get('k', { timeout = 30 })"))
    end).failure)
  end)

  it("goes to the next member if its member dies during the barrier", function()
    assert.is_nil(test.sim.run(options(3), function(s)
      local leader, member = serve_by_follower(s)
      s:delay(0.5, leader, member)
      s:eval(leader, "assert(map:set('k', 1))")
      s:at(s:now() + 0.2, function() s:crash(member) end)
      assert.equal(1, s:eval("c1", "map:get('k')"))
    end).failure)
  end)
end)

-- The third member writes, and then tells the client. That news reaches the client's member before the leader's entry does.
describe("a client that has heard of a write", function()
  local function after_news(write, reaction)
    local seen
    assert.is_nil(test.sim.run(options(3), function(s)
      local leader, member = serve_by_follower(s)
      local writer = member == "n3" and "n2" or "n3"
      s:eval(writer, "jobs = node:queue('jobs', { keep = 60 }) assert(jobs:put(1, { id = 'j' }))")
      s:eval("c1", ("node:on('news', function() seen = { %s } end)"):format(reaction))
      s:run(1)
      s:delay(0.4, leader, member)
      s:eval(writer, write .. " node:emit('news')")
      s:run(3)
      seen = s:eval("c1", "seen")
    end).failure)
    return seen
  end

  it("gets the result of the job that has ended", function()
    assert.same({ true, 42 }, after_news("assert(jobs:reserve():ack({ result = 42 }))", "node:queue('jobs'):result('j')"))
  end)

  it("reaches the new subscriber", function()
    assert.same({ true, 1 }, after_news("assert(emitter:subscribe('e', function() end))", "emitter:notify('e'), #emitter:publish('e')"))
  end)
end)
