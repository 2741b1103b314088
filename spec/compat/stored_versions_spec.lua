--- Clusters that were stored below version 8: spec/formats/held and members.
local carry = require("spec.helper.carry")
local formats = require("spec.helper.formats")
local test = require("holt.test")

-- A bound needs version 8.
local function check_version_8(member)
  member:wait_for("node:ready(1)")
  local cluster = member:eval("node:status().cluster")
  assert.same({ 8, false }, { cluster.version, cluster.version_held })
  assert.equal("full", member:eval([[
    local queue = node:queue("bounded " .. node.name)
    assert(queue:configure { max_jobs = 1 })
    assert(queue:put("first"))
    return select(2, queue:put("second")).code]]))
end

local function count_hold_warnings(member)
  return select(2, member:output():gsub("warning:[^\n]* hold", ""))
end

formats.each("held", "a directory with a hold of release %s", function(stored)
  it("drops the hold with one warning, and reaches version 8 with its contents", function()
    local script = "node = require('holt').node { cluster = { name = 'shop', members = 1 } }"
    local member = test.start({ name = "keeper", script = script, listen = false, flags = { "--data", stored:path("keeper") } })
    check_version_8(member)
    assert.same({ 3, "letter" }, member:eval("{ node:map('stock'):get('apple'), (node:queue('mail'):peek()) }"))
    assert.equal(0, member:stop())
    member:restart()
    member:wait_for("node:ready(1)")
    assert.equal(1, count_hold_warnings(member), member:output())
  end)
end)

formats.each("members", "three members that release %s has left at version 7", function(stored)
  -- The stored addresses are sockets in the working directory.
  local function start(name)
    local script = ([[
      node = require("holt").node { transport = "unix", listen = "%s.sock", data = %q, request_timeout = 30,
        cluster = { name = "shop", members = 3 } }]]):format(name, name)
    return test.start({ name = name, script = script, listen = false, prefix = { "env", "-C", stored:path(".") } })
  end

  it("reach version 8 with their contents, although their last leader never returns", function()
    for _, member in ipairs({ start("m1"), start("m2") }) do
      check_version_8(member)
      assert.same({ m1 = 1, m2 = 2, m3 = 3 }, member:eval("node:map('stock'):get_all { 'm1', 'm2', 'm3' }"))
      assert.equal("letter", member:eval("node:queue('mail'):peek()"))
      assert.equal(3, member:eval("#node:members()"))
    end
  end)

  it("leave a lone survivor that refuses a local backup in words, and reaches version 8 by a recovery", function()
    local survivor = start("m1")
    survivor:wait_for("node:status().cluster.version == 7")
    local code, _, said = carry.on(survivor, "backup", stored:path("shop.backup"), "--local")
    assert.equal(1, code)
    assert.matches("the cluster has version 7, and this member serves nobody before version 8", said, 1, true)
    assert.equal(0, survivor:stop())
    carry.must(carry.holt("recover", "--data", stored:path("m1"), "--yes"))
    survivor:restart()
    check_version_8(survivor)
    assert.equal(1, survivor:eval("node:map('stock'):get('m1')"))
  end)
end)
