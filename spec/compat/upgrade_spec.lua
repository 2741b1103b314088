-- Members of the previous release and of this one in one cluster.
-- Tags: release
local nodes = require("holt.test")
local releases = require("spec.helper.releases")

local SCRIPT = [[
  node = require("holt").node { request_timeout = 5, cluster = { members = 3, election_timeout = 0.3, heartbeat = 0.03 } }
]]

describe("members of the previous release", function()
  releases.previous("elect a leader together with new members when theirs is killed", function(OLD, NEW)
    local list = {}
    for i, program in ipairs { NEW, OLD, NEW } do
      nodes.executable = program
      list[i] = nodes.start { name = "n" .. i, connect = { list[1], list[2] }, flags = { "--data=" .. nodes.folder() .. "/n" .. i },
        script = SCRIPT }
    end
    for _, victim in ipairs { 1, 2 } do -- an old and a new one are left; then two new ones
      local term = list[victim]:eval("assert(node:ready(20)) assert(node:transfer(node.name)) return node:status().term", 30)
      list[3]:wait_for(("node:leader() == 'n%d'"):format(victim))
      list[victim]:kill()
      assert.is_true(list[3]:eval(("return node:map('stock'):set(%d, true, { timeout = 20 })"):format(victim), 30))
      assert.is_true(list[3]:eval("return node:status().term") > term)
      nodes.executable = victim == 2 and OLD or NEW
      list[victim]:restart()
    end
    assert.is_true(list[2]:eval("assert(node:ready(20)) return node:map('stock'):get(2, { linearizable = true })", 30))
  end)

  releases.previous("share a slow network with new members: large values cause no election, and a snapshot reaches them", function(OLD, NEW)
    local list, script = {}, nodes.write("member.lua", [[
      node = require("holt").node { cluster = { members = 3, election_timeout = 2, snapshot_threshold = 1500 } }
      files = node:map("files")
    ]])
    for i, program in ipairs { NEW, NEW, OLD } do
      nodes.executable = program
      list[i] = nodes.run(script, { name = "n" .. i, connect = { list[1], list[2] } })
    end
    local write = "return files:set(node.name, ('x'):rep(3000000), { timeout = 60 })"
    for _, leader in ipairs { 3, 1 } do -- an old leader, then a new one
      local term = list[leader]:eval("assert(node:ready(20)) assert(node:transfer(node.name)) return node:status().term", 30)
      list[leader]:throttle(5e5) -- the value takes three election time-outs
      assert.is_true(list[leader]:eval(write, 70))
      list[leader]:throttle(0)
      assert.equal(term, list[2]:eval("assert(node:barrier(20)) return node:status().term", 30))
    end
    list[3]:cut()
    list[1]:eval([[
      local writers = {}
      for i = 1, 100 do
        writers[i] = function() for _ = 1, 31 do assert(files:set("small", 0)) end end
      end
      assert(require("holt").all(writers) and files:set("small", 3100))]], 60)
    list[1]:wait_for("node:status().cluster.first > 100")
    list[3]:heal()
    list[3]:wait_for("files:get('small') == 3100 and #files:get('n1') == 3000000", 30)
  end)
end)
