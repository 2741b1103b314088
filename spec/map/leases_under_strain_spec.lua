-- Leases behind a node's own writes, and the cluster's clock while its leader does not run.
local test = require("holt.test")

local LEASE_TTL = 10
local SCRIPT = [[
holt = require "holt"
node = holt.node { cluster = { members = MEMBERS } }
seats, files, losses = node:map("seats"), node:map("files"), 0
node.events:on("lease_lost", function() losses = losses + 1 end)
function upload(count, bytes)
  local uploads = {}
  for i = 1, count do
    uploads[i] = function() assert(files:set(i, ("x"):rep(bytes), { timeout = 100 })) end
  end
  assert(holt.all(uploads))
end
]]

local function story(name, members, f)
  it(name, function()
    local script = test.write("node.lua", (SCRIPT:gsub("MEMBERS", members)))
    test.sim(name, { script = script, nodes = members, clients = 1, seeds = 1 }, function(s)
      s:ready()
      local leader = s:eval("n1", "(node:leader())")
      f(s, leader, leader == "n1" and "n2" or "n1")
    end)
  end)
end

local function seat(s, name)
  return s:eval(name, "(seats:get('ada', { linearizable = true }))")
end

local function assert_lease_held(s, holder, leader)
  s:run(LEASE_TTL + 5)
  assert.equal(7, seat(s, leader))
  assert.equal(0, s:eval(holder, "losses"))
end

describe("a renewal", function()
  -- A follower's writes cross its link twice, since they return as entries of the log.
  local function check_upload(s, holder, leader)
    s:throttle(holder == "c1" and 125000 or 250000, holder)
    s:eval(holder, "assert(seats:set('ada', 7, { lease = node })) upload(300, 20000)")
    assert_lease_held(s, holder, leader)
    s:eval(leader, "for i = 2, 300 do assert(files:entry(i - 1).revision <= files:entry(i).revision, i) end")
  end

  story("overtakes the unsent writes of a client, which keep their order", 1, function(s, leader)
    check_upload(s, "c1", leader)
  end)

  story("overtakes the unsent writes of a follower", 3, function(s, leader, follower)
    check_upload(s, follower, leader)
  end)

  story("overtakes them also after a reconnect", 1, function(s, leader)
    s:at(s:now() + 4, function() s:drop("c1") end)
    check_upload(s, "c1", leader)
  end)

  story("blocks no earlier write if it is too far ahead of them to be sent #slow", 1, function(s, leader)
    s:eval("c1", "assert(seats:set('ada', 7, { lease = node }))")
    s:cut("c1")
    s:go("c1", "upload(40000, 1) is_done = true")
    s:run(LEASE_TTL / 2)
    s:heal()
    s:run(LEASE_TTL / 3) -- The renewal would hold them up until it times out with the lease.
    assert.is_true(s:eval("c1", "is_done"))
    assert.equal(40000, s:eval(leader, "#files"))
  end)

  story("takes no release along", 1, function(s, leader)
    s:throttle(125000, "c1")
    s:eval("c1", "lock = assert(node:lock('printer', { ttl = 15 }))")
    s:go("c1", "holt.go(upload, 50, 20000) holt.sleep(0.01) assert(lock:close { timeout = 100 })")
    assert.equal(50, s:eval(leader, "assert(node:lock('printer', { wait = 100 })) return #files"))
  end)
end)

describe("the cluster's clock", function()
  local FROZEN = LEASE_TTL + 2

  story("omits the time in which the only member is frozen", 1, function(s, leader)
    s:eval("c1", "assert(seats:set('ada', 7, { lease = node }))")
    s:pause(leader, FROZEN)
    s:run(FROZEN)
    assert_lease_held(s, "c1", leader)
  end)

  -- The write of the follower may be the first event that the leader sees when it runs again.
  story("omits the time in which all three members are frozen", 3, function(s, leader, follower)
    s:eval("c1", "assert(seats:set('ada', 7, { lease = node }))")
    s:pause(leader, FROZEN)
    s:go(follower, "files:set(1, 1)")
    s:run(0.05)
    for _, name in ipairs({ "n1", "n2", "n3" }) do
      if name ~= leader then
        s:pause(name, FROZEN - 0.05)
      end
    end
    s:run(FROZEN)
    assert_lease_held(s, "c1", leader)
  end)

  story("ends no lease when a frozen leader returns beside its successor", 3, function(s, leader, follower)
    s:eval(follower, "assert(seats:set('ada', 7, { lease = node }))")
    s:pause(leader, FROZEN)
    s:run(FROZEN)
    assert_lease_held(s, follower, leader)
  end)

  story("counts the first 1.5 s of a freeze", 1, function(s, leader)
    s:eval(leader, "assert(seats:set('ada', 7, { ttl = 5 }))")
    s:pause(leader, 60)
    s:run(60 + 5 - 1.5 - 0.2)
    assert.equal(7, seat(s, leader))
    s:run(0.4)
    assert.is_nil(seat(s, leader))
  end)

  for _, members in ipairs({ 1, 3 }) do
    story(("counts the time that a simulation of %d members skips"):format(members), members, function(s, leader)
      s:eval("c1", "assert(seats:set('bob', 1, { lease = node })) assert(seats:set('ada', 7, { ttl = 86400 }))")
      s:run(86400 - 0.5)
      assert.equal(7, seat(s, leader))
      s:run(1)
      assert.is_nil(seat(s, leader))
    end)
  end

  it("counts the time in which the leader's Lua computes #slow", function()
    local member = test.start({ name = "m", script = SCRIPT:gsub("MEMBERS", 1), flags = { "--handler-warning", "0" } })
    member:wait_for("seats and node:ready(1)")
    local counted = member:eval([[
      assert(seats:set("ada", 7, { ttl = 1000 }))
      local ends = holt.now() + 4
      while holt.now() < ends do end
      return 1000 - seats:ttl_of("ada")]])
    assert.is_true(counted > 2, counted) -- An omitted gap would count as 1.5 s.
  end)
end)
