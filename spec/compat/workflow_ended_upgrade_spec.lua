-- Ended runs beside release 0.4.
-- Tags: release
local releases = require("spec.helper.releases")
local test = require("holt.test")

local OPEN = 'node = require("holt").node { request_timeout = 60, cluster = %s } flow = node:workflow("bill")'
local WORK = [[
  keys = {}
  worker = node:workflow("bill", function(w, fails)
    w:step("charge", function(step) table.insert(keys, step.key) end)
    if fails then return nil, "no credit" end
  end)
  for _, id in ipairs { "b1", "a2", "a1", "a3" } do
    assert(flow:start(id, id == "a2", { tenant = id == "a3" and "other" or "acme" }))
    flow:result(id, { wait = 60 })
  end]]
local IDS = [[
  local ids = {}
  for run in flow:runs { linearizable = true, %s } do ids[#ids + 1] = run.id end
  return table.concat(ids, " ")]]

local function start(member_program, client_program, own)
  test.executable = member_program
  local member = test.start { name = "m", script = OPEN:format("{ members = 1 }") }
  test.executable = client_program
  local client = test.start { name = "c", script = OPEN:format("{ client = true }"), connect = { member }, listen = false }
  test.executable = own
  client:wait_for("flow and node:barrier(1)")
  return member, client
end

describe("the runs that the previous release has ended", function()
  releases.one("HOLT_0_4", "are searched and deleted, and its worker reruns them with other keys", function(old, new)
    local member, released = start(new, old, new)
    released:eval(WORK)
    assert.equal("b1 a2 a1", member:eval(IDS:format("state = 'ended', tenant = 'acme', since = 0")))
    assert.is_true(member:eval("return flow:rerun('b1') and flow:result('b1', { wait = 60 }) and flow:delete('a1')"))
    local keys = released:eval("return keys")
    assert.equal(5, #keys)
    assert.not_equal(keys[1], keys[5])
    assert.equal("a3 b1", released:eval(IDS:format("state = 'done'")))
  end)

  releases.one("HOLT_0_4", "are listed by a client of its member, which is refused what needs the index", function(old, new)
    local member, client = start(old, new, new)
    member:eval(WORK)
    assert.equal("a1 a2", client:eval(IDS:format("state = 'ended', tenant = 'acme', prefix = 'a'")))
    member:eval("assert(worker:close() and flow:start('open'))")
    assert.equal("open", client:eval(IDS:format("")))
    assert.equal("open", client:eval("return flow:page().runs[1].id"))
    assert.equal("wrong_version", client:eval("return select(2, flow:page { state = 'done', since = 0 }).code"))
    assert.equal("wrong_version", client:eval("return select(2, flow:delete('a1')).code"))
  end)
end)
