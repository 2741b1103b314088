-- The warning of `holt emit` for an event to which no node listens.
local test = require("holt.test")

local function start(name, options, code, connect)
  local given = { name = name, script = ("node = require('holt').node { %s } %s"):format(options, code), connect = { connect } }
  if options:find("client") then
    given.listen = false
  end
  return test.start(given)
end

local function warns(subject, ...)
  local program = test.holt("emit", subject, ...)
  assert.same({ 0, "" }, { program:wait(), program:output("stdout") })
  local warning = program:output("stderr")
  assert.is_truthy(warning == "" or warning:find("listens to '" .. subject, 1, true), warning)
  return warning ~= ""
end

-- A node takes every event until its script has started.
local function await_warning(...)
  local flags = { ... }
  test.wait_until("holt emit warns", function() return warns("typo", table.unpack(flags)) end)
end

describe("holt emit", function()
  it("warns unless a listener exists: distant, with a wildcard, in a group, for own events, or absent", function()
    local a = start("a", "", "node:on('own', print, { own = true }) node:on('here', print)")
    local b = start("b", "", "", a)
    local c = start("c", "", "node:on('order.*', print) node:on('job', print, { group = 'g' })", b)
    c:wait_links(1)
    b:wait_links(2)
    c:eval("node:flush()")
    await_warning("--control", a.control)
    assert.is_true(warns("here", "--control", a.control))
    for _, subject in ipairs({ "order.new", "job", "own" }) do
      assert.is_false(warns(subject, "--control", a.control), subject)
    end
    await_warning("--connect", a:address())
    assert.is_false(warns("here", "--connect", a:address()))
    c:kill()
    b:wait_links(1)
    for _, subject in ipairs({ "order.new", "job" }) do
      assert.is_false(warns(subject, "--control", a.control), subject)
      assert.is_false(warns(subject, "--control", b.control), subject)
    end
  end)

  it("counts the listeners of clients, and at a client asks its member", function()
    local member = start("m", "cluster = { members = 1 }", "node:on('here', print)")
    local client = start("c", "client = true", "node:on('order.>', print) node:on('job', print, { group = 'g' })", member)
    client:wait_for("node:ready(600) and node:flush()")
    await_warning("--control", member.control)
    assert.is_false(warns("order.new", "--control", member.control))
    assert.is_false(warns("job", "--control", member.control))
    assert.is_false(warns("here", "--control", client.control))
    await_warning("--control", client.control)
    await_warning("--connect", member:address())
    assert.is_false(warns("here", "--connect", member:address()))
    assert.is_false(warns("order.new", "--connect", member:address()))
    client:kill()
    assert.is_false(warns("order.new", "--control", member.control))
  end)
end)
