local releases = require("spec.helper.releases")
local test = require("holt.test")

-- The names of modules that programs outside this tree require.

local CHECK = [[
local functions = {
  -- The manuals and examples of releases require these.
  ["holt"] = "node",
  ["holt.control"] = "connect",
  ["holt.core"] = "now connect listen stdio pid",
  ["holt.net"] = "connect listen",
  ["holt.net.udp"] = "connect listen",
  ["holt.test"] = "up",
  ["holt.topology"] = "mesh",
  -- `holt reload` evaluates these in the node.
  ["holt.monitor"] = "unready",
  ["holt.node"] = "all",
  ["holt.reload"] = "run is_on",
  -- `holt workflow check` evaluates these.
  ["holt.base64"] = "decode",
  ["holt.workflow.audit"] = "export_ids export_runs",
  ["holt.workflow.store"] = "unpack",
}
for name, fields in pairs(functions) do
  for field in fields:gmatch("%S+") do
    assert(type(require(name)[field]) == "function", name .. " has no function " .. field)
  end
end
assert(require("holt.test.waiting").timeout > 0) -- The spec of an example reads it.
assert(require("holt.cli.run").name == "run") -- `holt down FILE` asks a node for a field of it
print("all found")
]]

local WORKFLOW = [[
node = require("holt").node { cluster = { members = 1 } }
flow = node:workflow("flow", function(w)
  w:step("%s", function() end)
  w:wait("go")
end)
]]

local function finds_all(program)
  assert.same(0, (program:wait()), program:output())
  assert.matches("all found", program:output(), 1, true)
end

describe("the public names of modules", function()
  it("work in holt run", function()
    finds_all(test.holt("run", test.write("names.lua", CHECK)))
  end)

  it("work in plain Lua, which has only holt/core.so", function()
    local start = ("package.path, package.cpath = '', %q; require('holt.core')"):format(package.cpath)
    finds_all(test.program({ "lua5.4", "-e", start, test.write("names.lua", CHECK) }))
  end)

  it("work in plain Lua from the source files", function()
    local start = ("package.path, package.cpath = %q, %q"):format(package.path, package.cpath)
    finds_all(test.program({ "lua5.4", "-e", start, test.write("names.lua", CHECK) }))
  end)

  it("let the `holt reload` of a release reload a node", function()
    local node = test.run(test.write("runs.lua", 'require("holt").node {}; runs = (runs or 0) + 1'))
    node:eval('assert(require("holt.reload").run())')
    assert.same(2, node:eval("runs"))
  end)

  releases.previous("let `holt workflow check` read the runs of a node of the other release", function(old, new)
    local fitting = test.write("fitting.lua", WORKFLOW:format("charge"))
    local changed = test.write("changed.lua", WORKFLOW:format("bill"))
    for i, programs in ipairs { { old, new }, { new, old } } do
      test.executable = programs[1]
      local node = test.start { name = "n" .. i, script = WORKFLOW:format("charge") }
      node:wait_for("flow and node:ready(0)")
      node:eval('assert(flow:start("order-7"))')
      node:wait_for('flow:get("order-7").state == "waiting"')
      test.executable = programs[2]
      local check = test.holt("workflow", "check", fitting, "--control=" .. node.control)
      assert.same(0, (check:wait()), check:output())
      check = test.holt("workflow", "check", changed, "--control=" .. node.control)
      assert.same(1, (check:wait()), check:output())
      assert.matches("run 'order-7'", check:output(), 1, true)
    end
  end)
end)
