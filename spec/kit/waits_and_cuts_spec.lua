-- Tags: timers
local shape = require("holt.topology")
local test = require("holt.test")

local function up(text, names)
  return test.up { script = test.write("node.lua", 'local holt = require "holt" node = holt.node {} ' .. text), nodes = shape.mesh(names) }
end

describe("the start of a script", function()
  it("is awaited by test.up and restart in pedantic mode", function()
    test.pedantic()
    local nodes = up("holt.sleep(0.4) is_set_up = true", { "a" })
    assert.is_true(nodes.a:eval "is_set_up")
    nodes.a:restart()
    assert.is_true(nodes.a:eval "is_set_up")
  end)

  it("is not awaited otherwise", function()
    test.pedantic(false)
    assert.is_nil(up("holt.sleep(5) is_set_up = true", { "a" }).a:eval "is_set_up")
  end)

  it("may end in a crash that the spec expects", function()
    test.pedantic()
    test.expect_error("wrong settings")
    assert.is_false(up("holt.sleep(0.4) error('wrong settings')", { "a" }).a:is_running())
  end)
end)

describe("wait_output with since_restart", function()
  it("skips what earlier processes have printed", function()
    local a = up("print('pid ' .. require('holt.core').pid())", { "a" }).a
    local first = a:wait_output("pid (%d+)", { since_restart = true })
    a:restart()
    assert.equal(tostring(a.process:pid()), a:wait_output("pid (%d+)", { since_restart = true }))
    assert.equal(first, a:wait_output("pid (%d+)"))
  end)
end)

describe("cut", function()
  it("refuses an unknown name in pedantic mode only", function()
    local nodes = up("", { "ada", "bob" })
    test.pedantic()
    assert.error_matches(function() nodes.ada:cut("Bob") end, "did you mean 'bob'")
    test.pedantic(false)
    assert.has_no_error(function() nodes.ada:cut("Bob") end)
  end)

  it("leaves the links inside a group as they are", function()
    local nodes = up("", { "a", "b", "c", "d" })
    nodes.a:cut(nodes.b)
    test.group { nodes.a, nodes.b, nodes.c }:cut()
    for name, count in pairs({ d = 0, a = 1, b = 1, c = 2 }) do
      nodes[name]:wait_links(count)
    end
    nodes:heal()
    nodes.d:wait_links(3)
  end)

  it("isolates each node of the group of all", function()
    local nodes = up("", { "a", "b" })
    nodes:cut()
    nodes.a:wait_links(0)
  end)
end)
