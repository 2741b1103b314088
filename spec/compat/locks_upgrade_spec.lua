-- The waiters of a lock beside release 0.4.0, whose waiters have no leases.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local LINE_UP = [[
  function line_up(ttl)
    holt.go(function()
      local _ <close> = assert(node:lock("door", { wait = 600, ttl = ttl }))
      assert(node:queue("turns"):push(node.name))
    end)
  end
]]
local MEMBER = [[holt = require "holt" node = holt.node { cluster = { members = 1 } }]] .. LINE_UP
local CLIENT = [[holt = require "holt" node = holt.node {}]] .. LINE_UP
local WAITERS = "select(3, require('holt.core').object_size(node.doors.door[1]))"
local REVISION = "select(2, require('holt.core').object_size(node.doors.door[1]))"

describe("the waiters of a lock", function()
  local function start_member(program, options)
    test.executable = program
    local member = test.run(test.write("member.lua", MEMBER), { name = "m", options = options })
    member:eval("assert(node:ready(20)) lock = assert(node:lock('door', { ttl = 600 })) return true")
    return member
  end

  local function start_client(program, name, member)
    test.executable = program
    local client = test.run(test.write("client.lua", CLIENT), { name = name, client = true, connect = member })
    client:wait_for("node:ready(1)")
    return client
  end

  local function assert_turns(member, expected)
    member:eval("return lock:close()")
    member:wait_for("node:queue('turns'):size() == " .. #expected)
    for _, name in ipairs(expected) do
      assert.equal(name, member:eval("return node:queue('turns'):pop()"))
    end
  end

  releases.one("HOLT_0_4", "get a lock that one release has detached and the other has released", function(OLD, NEW)
    local member = start_member(NEW)
    local old = start_client(OLD, "old", member)
    local RELEASE = "return node:release_lock('door', %q)"
    assert.is_true(old:eval(RELEASE:format(member:eval("return lock:detach()"))))
    assert.is_true(member:eval(RELEASE:format(old:eval("return assert(node:lock('door', { wait = 20 })):detach()"))))
  end)

  releases.one("HOLT_0_4", "keep their places at an older client, long after their ttl", function(OLD, NEW)
    local member = start_member(NEW)
    start_client(OLD, "old", member):eval("line_up(1) return true")
    member:wait_for(WAITERS .. " == 1")
    member:eval("line_up(1) assert(node:map('clock'):set('k', 1, { ttl = 2 })) return true")
    member:wait_for("node:map('clock'):get('k') == nil")
    assert_turns(member, { "old", "m" })
  end)

  releases.one("HOLT_0_4", "get their turns at an older member", function(OLD, NEW)
    local member = start_member(OLD)
    start_client(NEW, "new", member):eval("line_up(2) return true")
    member:wait_for(WAITERS .. " == 1")
    member:eval("line_up(2) return true")
    assert_turns(member, { "new", "m" })
  end)

  releases.one("HOLT_0_4", "wait during a hold, and get leases when it is lifted", function(OLD, NEW)
    local data = test.folder() .. "/m"
    local first = start_member(OLD, { data = data })
    first:stop()
    local member = start_member(NEW, { data = data, hold_version = true })
    local client = start_client(NEW, "new", member)
    client:eval("line_up(2) return true")
    member:wait_for(WAITERS .. " == 1")
    local revision = member:eval("return (" .. REVISION .. ")")
    member:eval("return assert(node:lift_hold())")
    member:wait_for(REVISION .. " > " .. revision, 30) -- Only the waiter writes to the lock.
    client:kill()
    member:wait_for(WAITERS .. " == 0")
  end)
end)
