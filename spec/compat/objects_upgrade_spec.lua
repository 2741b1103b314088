-- What a client and a shell of the previous release need from a member of this one, for locks, runs and imports.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local MEMBER = [[node = require("holt").node { cluster = { members = 1 } }]]
local CLIENT = [[node = require("holt").node {}]]

local function start_member(program)
  test.executable = program
  local member = test.start { name = "m", script = MEMBER }
  member:eval("assert(node:ready(30))", 40)
  return member
end

local function start_client(program, member)
  test.executable = program
  local client = test.run(test.write("client.lua", CLIENT), { name = "c", client = true, connect = member })
  client:eval("assert(node:ready(30))", 40)
  return client
end

describe("a client of the previous release", function()
  releases.previous("is told that waiters for a lock have leases", function(old, new)
    local client = start_client(old, start_member(new))
    assert.is_true(client:eval("require('holt.backend.client.ask').call(node, 10, 'locks.has_leases')"))
  end)

  releases.previous("finishes a run that was split before its first wait", function(old, new)
    local member = start_member(new)
    member:eval([[
      flow = node:workflow("poll")
      assert(flow:start("r", ("x"):rep(5000)))
      assert(flow:signal("r", "vote", "yes"))]])
    assert.equal(3, member:eval("#flow.store.runs:page({ prefix = 'open:' }).entries")) -- The head, the input and the signal.
    start_client(old, member):eval([[
      node:workflow("poll", function(w, input)
        local size = w:step("measure", function() return #input end)
        w:sleep("rest", 0.1)
        return { size, select(2, w:wait("vote")) }
      end)]])
    assert.same({ true, { 5000, "yes" } }, { member:eval("flow:result('r', { wait = 30 })", 40) })
  end)
end)

describe("an export and an import", function()
  for _, shell_release in ipairs({ "previous", "present" }) do
    releases.previous(("by the %s shell at a node of the other release keep a queue's options and tenants"):format(shell_release),
      function(old, new)
        local is_shell_old = shell_release == "previous"
        local member = start_member(is_shell_old and new or old)
        member:eval("assert(node:queue('q', { max_jobs = 5, attempts = 3 }):put('job', { id = 'a', tenant = 'acme' }))")
        test.executable = is_shell_old and old or new
        local export = test.holt("export", "q", "--control", member.control)
        assert.equal(0, export:wait(), export:output())
        local file = test.write("copy.ndjson", (export:output("stdout"):gsub('"object":"q"', '"object":"copy"')))
        local import = test.holt("import", file, "--strict", "--control", member.control)
        assert.equal(0, import:wait(), import:output())
        assert.same({ { max_jobs = 5, attempts = 3 }, "acme" },
          { member:eval("node:queue('copy'):options(), node:queue('copy'):get('a').tenant") })
      end)
  end
end)
