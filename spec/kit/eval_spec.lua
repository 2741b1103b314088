-- Functions that a spec runs in real nodes.
-- luacheck: globals node stock
local holt = require "holt"
local test = require "holt.test"

-- The message with which a function of one line fails. It must begin with that line.
local function failure_of(f)
  local ok, raised = pcall(f)
  assert.is_false(ok)
  assert.matches(("^[^:]*eval_spec.lua:%d: "):format(debug.getinfo(f, "S").linedefined), tostring(raised))
  return tostring(raised)
end

describe("eval of a function", function()
  local ada, both

  setup(function()
    ada = test.start { name = "ada", script = "stock = 3 require 'pl.strict' local node = require('holt').node {}" }
    both = test.group { ada, test.start { name = "bob" } }
  end)

  it("is repeated by wait_eval until it returns a true value", function()
    assert.same({ ada = "ada 3", bob = "bob 3" }, both:wait_eval(function(_, goal)
      local count = (rawget(_G, "calls") or 0) + 1
      rawset(_G, "calls", count)
      return count == goal and node.name .. " " .. count
    end, nil, 3))
  end)

  it("fails wait_eval if it raises, or is no function", function()
    assert.matches("sold out", failure_of(function() ada:wait_eval(function() error("sold out") end) end))
    assert.matches("expected a function", failure_of(function() ada:wait_eval("true") end))
  end)

  it("sees the node and the script's globals, and may wait", function()
    assert.equal("ada", ada:eval(function()
      holt.sleep(0)
      stock = stock + 1
      return node.name
    end))
    assert.equal(4, ada:eval("stock", { timeout = 60 }))
  end)

  it("carries arguments and results exactly, and takes none for a timeout", function()
    local function echo(...) return ... end
    local values = table.pack(0, nil, false, "\0\255", { [1001] = math.maxinteger }, ("x"):rep(200000), nil)
    assert.same(values, table.pack(ada:eval(echo, table.unpack(values, 1, values.n))))
    assert.same({ timeout = 0 }, ada:eval(echo, { timeout = 0 }))
    assert.equal("float", math.type(ada:eval(echo, 3.0)))
    assert.equal(0, select("#", ada:eval(echo)))
  end)

  it("gets copies of the spec's locals, also of functions", function()
    local count = 3
    local function factorial(n) return n == 0 and 1 or n * factorial(n - 1) end
    assert.equal(24, ada:eval(function()
      count = count + 1
      return factorial(count)
    end))
    assert.equal(3, count)
  end)

  it("returns the error of a call", function()
    local text, err = ada:eval(function(path) return holt.file.read(path) end, test.folder() .. "/absent")
    assert.is_nil(text)
    assert.equal("not_found", err.code)
  end)

  it("runs in each node of a group", function()
    assert.same({ ada = "ada!", bob = "bob!" }, both:eval(function(sign) return node.name .. sign end, "!"))
  end)

  it("names the line of the call, and the line that raised", function()
    local function jam() error("100% jammed") end
    local expected = ("eval in node ada: [^:]*eval_spec.lua:%d: 100%%%% jammed"):format(debug.getinfo(jam, "S").linedefined)
    assert.matches(expected, failure_of(function() ada:eval(jam) end))
    assert.matches(expected, failure_of(function() both:eval(jam) end))
    assert.matches("eval in node ada", failure_of(function() ada:eval(function() error() end) end))
  end)

  it("explains a matcher in the node, and a local that hides the node", function()
    local node = ada
    assert.matches("assert in the spec", failure_of(function() ada:eval(function() assert.equal(1, 1) end) end))
    assert.matches("rename this local", failure_of(function() node:eval(function() return node.name end) end))
  end)

  it("refuses what cannot be sent, as other requests do", function()
    assert.matches("cannot go to a node", failure_of(function() ada:eval(function() end, io.stdout) end))
    assert.matches("a function or a string of Lua, got table", failure_of(function() ada:eval { print } end))
    assert.matches("cannot be sent", failure_of(function() ada:emit(print) end))
  end)

  it("says that a node is down", function()
    local eve = test.start { name = "eve" }
    eve:kill()
    assert.matches("start it again", failure_of(function() eve:eval(function() end) end))
  end)
end)

describe("a script with a global named load", function()
  local SCRIPT = "load = 0.5 node = require('holt').node {}"

  it("can be asked and reloaded", function()
    local ada = test.start { name = "ada", script = SCRIPT }
    assert.equal(0.5, ada:eval("load"))
    assert.equal(0.5, ada:eval(function() return load end))
    local reload = ada:holt("reload")
    assert.equal(0, reload:wait(), reload:output())
  end)

  test.sim("can be asked in a simulation", { script = test.write("load.lua", SCRIPT), nodes = 1, seeds = 1 }, function(s)
    s:run(1)
    assert.equal(0.5, s:eval("n1", "load"))
    assert.equal(0.5, s:eval("n1", function() return load end))
  end)
end)
