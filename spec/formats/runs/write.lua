-- Runs of the workflows in flows.lua: waiting, stuck, half undone and ended.
local flows = require "flows"
local writer = require "writer"

if not writer.since("0.3") then
  return
end

local INPUT = ("x"):rep(5000) -- From 0.4 on, such an input is stored apart from the head of its run.

local node = writer.member("keeper", {})

local function await_state(flow, id, state)
  writer.await(("the run %s is %s"):format(id, state), function() return (flow:get(id) or {}).state == state end)
end

local function await_call(flow, id, name)
  writer.await(("the run %s is at %s"):format(id, name), function()
    local steps = flow:get(id).steps
    return steps[1] and steps[#steps].name == name
  end)
end

local payroll = flows.payroll(node)
for _, id in ipairs({ "named", "numbers", "finished", "counted" }) do
  assert(payroll:start(id))
  await_call(payroll, id, "funds")
end

-- Later releases refuse a child with the key of its parent, wait for named children, and hold the dead letter of a run.
local child = flows.child(node)
if not writer.since("0.4") then
  local branches = flows.branches(node)
  assert(branches:start("key", nil, { key = "k" }))
  assert(branches:start("named"))
  assert(branches:start("letter"))
  assert(node:queue("parcels"):reserve({ wait = 60 }):fail("away"))
  await_call(branches, "named", "go")
  await_call(branches, "letter", "go")
  await_state(branches, "key", "waiting")
  await_state(child, "branches/named/a", "waiting")
end

local misfits = flows.misfits(node, "charge")
assert(misfits:start("r"))
await_state(misfits, "r", "waiting")
misfits:close()
misfits = flows.misfits(node, "pay")
assert(misfits:signal("r", "go"))
await_state(misfits, "r", "stuck")

local keys = flows.keys(node)
assert(keys:start("r", nil, { tenant = "acme" }))
await_state(keys, "r", "stuck")

local bills = flows.bills(node)
for _, id in ipairs({ "b1", "a2", "a1", "a3" }) do
  assert(bills:start(id, id == "a2", { tenant = id == "a3" and "other" or "acme" }))
  await_state(bills, id, id == "a2" and "failed" or "done")
end

local purged = flows.purged(node)
assert(purged:start("r"))
await_state(purged, "r", "waiting")
purged:close()
assert(node:queue("workflow.purged.jobs"):clear())

local orders = flows.orders(node, false)
for id, state in pairs({ signal = "waiting", child = "waiting", job = "waiting", stuck = "stuck", undone = "stuck" }) do
  assert(orders:start(id, INPUT))
  await_state(orders, id, state)
end
assert(orders:signal("signal", "note", "old", { id = "once" }))
assert(orders:start("sleep", INPUT))
await_state(orders, "sleep", "waiting")
node:close()
