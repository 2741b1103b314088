-- Lists and counts of jobs between a member and a client of different releases.
-- Tags: release timers
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  node = require("holt").node { cluster = { members = 1 }, request_timeout = 30 }
  function bodies(opts)
    local list = {}
    for job in node:queue("mail"):jobs(opts) do list[#list + 1] = job.body end
    return table.concat(list, " ")
  end
]]
local FILL = [[
  for _, name in ipairs { "mail", "other" } do
    local queue = node:queue(name, { attempts = 1, dead = "failed" })
    assert(queue:put(name, { id = "x" }) and queue:reserve():nack { error = "declined" })
    assert(queue:put("one") and queue:put("two"))
  end
]]

local function start(member_program, client_program)
  local script = test.write("lists.lua", SCRIPT)
  test.executable = member_program
  local member = test.run(script, { name = "m" })
  member:wait_for("node:ready(1)")
  member:eval(FILL)
  test.executable = client_program
  local client = test.run(script, { name = "c", client = true, connect = member })
  client:wait_for("node:ready(1)")
  assert.equal("mail", client:eval("return bodies { state = 'dead' }"))
  assert.equal(1, client:eval("return node:queue('mail'):counts().dead"))
  return client
end

describe("the jobs of a queue", function()
  releases.each("are listed by an old client", function(OLD, NEW)
    start(NEW, OLD)
  end)

  releases.each("are filtered by a new client of an old member, which has no pages before 0.4", function(OLD, NEW, version)
    local client = start(OLD, NEW)
    assert.equal("", client:eval("return bodies { tenant = 'a' } .. bodies { state = 'failing' }"))
    assert.equal(1, client:eval("return #node:queues { prefix = 'ma' }"))
    if version < 5 then
      assert.equal("wrong_version", client:eval("return select(2, node:queue('mail'):page { limit = 1 }).code"))
    end
  end)
end)
