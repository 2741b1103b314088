-- Jobs and runs whose keys derive from an acknowledgement, beside the previous release.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local SCRIPT = [[
  holt = require("holt")
  node = holt.node {}
  input, mails = node:queue("in"), node:queue("mails")
  function follow()
    assert(input:put("parent", { id = "00000000-401f-8000-8000-000000000000", remember = 0 }))
    local job = assert(input:reserve())
    return select(2, assert(node:txn(function(t)
      t:ack(job)
      t:start(node:workflow("flow"), "r")
      return t:put(node:queue("out"), "child")
    end))).id
  end
  function finish(id)
    local flow = node:workflow("flow", function(w) return w:step("s", function(step) return step.key end) end)
    return select(2, assert(flow:result(id, { wait = 30 })))
  end]]
local JOB_ID, STEP_KEY = "6a287da7-401f-849c-82da-6aec53936aab", "7147fc5c842024eb4f4664c026f21252"

local function start(program, name, given)
  test.executable = program
  given.name = name
  local script = given.client and SCRIPT or SCRIPT:gsub("holt.node {}", "holt.node { cluster = { members = 1 } }")
  local process = test.run(test.write(name .. ".lua", script), given)
  process:eval("assert(node:ready(30))", 40)
  return process
end

describe("follow-up jobs and runs", function()
  releases.previous("have their keys at a member of the previous release", function(old, new)
    local member = start(old, "m", {})
    assert.equal(JOB_ID, start(new, "c", { client = true, connect = member }):eval("follow()"))
    assert.equal(JOB_ID, member:eval("assert(node:queue('out'):reserve { wait = 30 }).id", 40))
    assert.equal(STEP_KEY, member:eval("finish('r')", 40))
  end)

  releases.previous("keep their keys on the way back", function(old, new)
    local data = test.folder() .. "/data"
    local member = start(new, "m", { options = { data = data } })
    member:eval("follow()")
    member:stop()
    member = start(old, "m", { options = { data = data } })
    assert.equal(JOB_ID, member:eval("assert(node:queue('out'):reserve { wait = 30 }).id", 40))
    assert.equal(STEP_KEY, member:eval("finish('r')", 40))
  end)

  releases.previous("of an entry have the keys that the previous release gave such a run", function(old, new)
    local HANDLE = [[
      log = assert(node:journal("j"))
      log:on("E", function(_, entry)
        assert(node:txn(function(t) t:start(node:workflow("flow"), "e") t:ack(entry) end))
        is_started = true
      end, { group = "g" })]]
    local data = test.folder() .. "/data"
    local member = start(old, "m", { options = { data = data } })
    member:eval(HANDLE .. " assert(log:emit('E', 'x'))")
    member:wait_for("is_started")
    local key = member:eval("finish('e')", 40)
    member:stop()

    member = start(new, "m", { options = { data = data } })
    member:eval("assert(node:workflow('flow'):delete('e')) assert(node:journal('j'):drop_place('E', { group = 'g' }))", 40)
    member:eval(HANDLE)
    member:wait_for("is_started")
    assert.equal(key, member:eval("finish('e')", 40))
  end)
end)
