-- Ids that two jobs can share, replies during a slow import, and leases that pass between nodes.
local carry = require("spec.helper.carry")
local test = require("holt.test")

describe("a queue with ids of digits", function()
  it("gets one warning if a job without an id can show the same digits", function()
    local a = carry.start("a")
    a:eval([[
      local function put(name, id) assert(node:queue(name):put("x", { id = id, remember = 0 })) end
      local function reserve(name) return assert(node:queue(name):reserve()) end
      put("named", "1") put("named", "0")
      put("far") put("far", "1000") put("far", "order-0")
      put("running") reserve("running") put("running", "0") put("running")
      put("finished") reserve("finished"):ack() put("finished", "0")
      put("later", "1") reserve("later"):ack() put("later")
    ]])
    test.wait_until("the last warning", function() return a:output():find("queue 'later'") end)
    local warned = {}
    for name in a:output():gmatch("queue '(%w+)' has jobs without an id") do
      warned[#warned + 1] = name
    end
    assert.same({ "running", "finished", "later" }, warned)
  end)
end)

describe("an import that stalls", function()
  local script = test.write("stall.lua", [[
    local core = require "holt.core"
    node = require("holt").node { cluster = { members = 1 } }
    queue, replies = node:queue("q"), node:queue("r")
    local reader = require("holt.cli.lib.transfer.entries.read").new(error)
    function step(line, steps_left)
      local items = core.to_base64(table.concat((assert(reader:take(line)))))
      local request = { action = "write", name = "q", kind = "queue", options = "", items = items, steps_left = steps_left }
      assert(not require("holt.api.transfer").answer(node, request).code)
    end
    function replied()
      local list = {}
      for reply in function() return (replies:pop()) end do list[#list + 1] = reply.id .. " " .. reply.state end
      return list
    end
  ]])
  for _, case in ipairs({
    { "it goes on", [[step('{"item":"a","number":0,"reply":"r"}', 0) assert(queue:pop())]], { "1 failed", "0 done" } },
    { "another import follows", "assert(queue:import { kind = 'queue', items = {} })", { "0 failed", "1 failed" } },
    { "the queue is destroyed", "assert(queue:destroy())", { "0 failed", "1 failed" } },
  }) do
    test.sim("lets each job reply once, when " .. case[1], { script = script, nodes = 1, seeds = 1 }, function(s)
      s:ready()
      s:eval("n1", "assert(queue:put('a', { reply = 'r' }) and queue:put('b', { reply = 'r' }))")
      s:eval("n1", [[step('{"object":"q","kind":"queue"}', 1)]])
      s:run(600)
      assert.same({}, s:eval("n1", "return replied()"))
      s:eval("n1", case[2])
      assert.same(case[3], s:eval("n1", "return replied()"))
    end)
  end
end)

describe("a client that names no cluster", function()
  it("uses the cluster that it connects to, also if its script has the option `cluster`", function()
    local member = test.start { name = "m", script = "node = require('holt').node { cluster = { name = 'shop', members = 1 } }" }
    local script = "node = require('holt').node { cluster = { client = true } }"
    local client = test.run(test.write("client.lua", script), { name = "c", client = true, connect = member })
    client:wait_for("node:ready(0.1)")
    assert.equal("shop", client:eval("node:status().cluster.name"))
  end)

  it("refuses a cluster of another name that replaces its first one", function()
    local SCRIPT = "node = require('holt').node { cluster = { name = %q, members = 1, client_timeout = 1 } }"
    local member = test.start { name = "m", script = SCRIPT:format("shop") }
    local script = "node = require('holt').node { cluster = { client = true } }"
    local client = test.run(test.write("client.lua", script), { name = "c", client = true, connect = member })
    client:wait_for("node:ready(0.1)")
    local address = member:address()
    member:stop()
    test.start { name = "m", listen = address, script = SCRIPT:format("staging") }
    client:wait_for("tostring(node:status().cluster.problem):find('does not serve this client')")
    assert.equal("shop", client:eval("node:status().cluster.name"))
  end)

  it("takes the leases of a member from its start, and writes the same ones", function()
    local member = carry.start("m")
    local WRITE = "return require('holt.objects.lease').write(node, 'queue', 'q', 1, 2)"
    local held = member:eval("return assert(node:lock('first', { ttl = 600 })):detach()")
    local script = ("node = require('holt').node {} is_released = assert(node:release_lock('first', %q))"):format(held)
    local client = test.run(test.write("client.lua", script), { name = "c", client = true, connect = member })
    client:wait_for("is_released")
    assert.equal(member:eval(WRITE), (client:eval(WRITE)))
    held = client:eval("return assert(node:lock('second', { ttl = 600 })):detach()")
    assert.is_true(member:eval(("return node:release_lock('second', %q)"):format(held)))
  end)
end)
