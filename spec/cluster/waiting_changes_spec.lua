-- Transfers and removals that have to wait for an absent member.
local keys = require("spec.helper.keys")
local test = require("holt.test")

local SCRIPT = [[
  holt = require("holt")
  node = holt.node { cluster = { members = 3 } }
]]

describe("a transfer to an absent member", function()
  for fault, repair in pairs { crash = "restart", pause = "resume" } do
    it(("blocks no write after a %s, and happens when the member is back"):format(fault), function()
      test.sim("transfer", { script = test.write("node.lua", SCRIPT), seeds = 1 }, function(s)
        s:ready()
        assert(s:eval("n1", "node:transfer('n1')"))
        s[fault](s, "n3")
        s:run(2)
        local _, err = s:eval("n1", "node:transfer('n3', { timeout = 1 })")
        assert.equal("timeout", err.code)
        assert.matches("'n3' is not answering", err.message)
        s:eval("n2", "holt.go(function() is_done = node:transfer('n3', { timeout = 60 }) end)")
        s:eval("n2", "for i = 1, 20 do assert(node:map('m'):set('k', i, { timeout = 0.3 })) holt.sleep(0.1) end")
        s[repair](s, "n3")
        s:wait_until("n3 leads", function() return s:eval("n2", "is_done and node:leader() == 'n3'") end)
      end)
    end)
  end
end)

describe("a waiting holt member #slow", function()
  local nodes

  local function keys_of(name)
    keys.provide(test.folder() .. "/keys", name)
    return ("%s/keys/%s.keys"):format(test.folder(), name)
  end

  before_each(function()
    keys.provide(test.folder() .. "/keys")
    nodes = {}
    for i, name in ipairs { "n1", "n2", "n3" } do
      nodes[i] = test.start { name = name, script = SCRIPT, env = { HOLT_AUDIT = "on" }, connect = { nodes[1] },
        flags = { "--keys", keys_of(name), "--admin=ops", "--data", test.folder() .. "/" .. name } }
    end
    nodes[3]:wait_for("node:transfer('n1') and node:map('m'):set('k', 1)")
    nodes[3]:kill()
    nodes[1]:wait_for("not require('holt.util.lists').find_by(node:members(), 'name', 'n3').linked")
  end)

  -- End the command with a signal once n1 works on it, and wait until n1 has given it up.
  local function interrupt(signal, operation, ...)
    local command = test.holt("member", "--timeout=600", ...)
    nodes[1]:wait_output(operation .. " started")
    command.process:kill(signal)
    nodes[1]:wait_output(operation .. " [^\n]*closed")
  end

  local function assert_removes_only_n3()
    nodes[1]:eval("assert(node:remove_member('n3', { timeout = 20 }))")
    local names = nodes[1]:eval("require('holt.util.lists').pluck(node:members(), 'name')")
    table.sort(names)
    assert.same({ "n1", "n2" }, names)
  end

  it("withdraws its transfer or removal when it is interrupted", function()
    interrupt("SIGINT", "member_transfer", "transfer", "n3", "--control", nodes[1].control)
    nodes[1]:eval("assert(node:transfer('n1'))")
    interrupt("SIGINT", "member_remove", "remove", "n2", "--control", nodes[1].control)
    assert_removes_only_n3()
  end)

  it("does so too when it asks from another machine, also if it is killed", function()
    local ops = test.folder() .. "/keys/ops.keys"
    assert.equal(0, (test.holt("keys", "issue", "ops", "--dir", test.folder() .. "/keys", "--allow", "call _holt.admin.*"):wait()))
    interrupt("SIGINT", "member_transfer", "n1", "transfer", "n3", "--connect", nodes[1]:address(), "--keys", ops)
    interrupt("SIGKILL", "member_remove", "n1", "remove", "n2", "--connect", nodes[2]:address(), "--keys", ops)
    assert_removes_only_n3()
  end)

  it("stops waiting for a quorum when it is interrupted", function()
    nodes[2]:kill()
    nodes[1]:wait_for("not node:leader()")
    interrupt("SIGINT", "member_quota", "quota", "64MiB", "--control", nodes[1].control)
    interrupt("SIGINT", "lift_hold", "lift-hold", "--control", nodes[1].control)
    interrupt("SIGINT", "scrub", "scrub", "--control", nodes[1].control)
    nodes[2]:restart()
    nodes[1]:wait_for("node:map('m'):set('k', 2)")
    assert.not_equal(64 << 20, nodes[1]:status().cluster.max_state_bytes)
  end)
end)
