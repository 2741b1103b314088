-- What the kit carries between a spec and its nodes, and what it takes for a function.
local holt = require "holt"
local literal = require "holt.util.literal"
local test = require "holt.test"

local SCRIPT = [[
  require "pl.strict"
  local node = require("holt").node {}
  heard = nil
  node:on("note", function(...) heard = table.pack(...) end)
  node:serve("echo", function(...) return ... end)
]]

-- Each value, with its code.
local VALUES = {
  ["{ [1001] = 5 }"] = { [1001] = 5 },
  ["{ 'a', nil, 'c', [2.5] = 1, [true] = 2, ['1'] = 3 }"] = { "a", nil, "c", [2.5] = 1, [true] = 2, ["1"] = 3 },
  ["{ deep = { { [0] = '\\0\\255' } }, ['$type'] = 'x' }"] = { deep = { { [0] = "\0\255" } }, ["$type"] = "x" },
  ["{ 3, 3.0, 0.1, -0.0, 2 ^ 63 }"] = { 3, 3.0, 0.1, -0.0, 2 ^ 63 },
  ["{ math.maxinteger, math.mininteger, 1 / 0 }"] = { math.maxinteger, math.mininteger, 1 / 0 },
  ["'\\255\\254'"] = "\255\254",
  ["false"] = false,
  ["{}"] = {},
}

-- A text that differs for any two values, such as 3 and 3.0.
local function spelled(value)
  if type(value) ~= "table" then
    return literal.of(value)
  end
  local parts = {}
  for key, item in next, value do
    parts[#parts + 1] = spelled(key) .. "=" .. spelled(item)
  end
  table.sort(parts)
  return "{" .. table.concat(parts, ",") .. "}"
end

describe("a node with strict globals", function()
  local ada, bob

  local function heard(...)
    bob:eval("heard = nil")
    ada:emit("note", ...)
    bob:wait_for("heard ~= nil")
    return bob:eval("table.unpack(heard, 1, heard.n)")
  end

  setup(function()
    local script = test.write("strict.lua", SCRIPT)
    ada = test.start { name = "ada", file = script }
    bob = test.start { name = "bob", file = script, connect = { ada } }
    bob:wait_links(1)
    bob:eval("node:flush()")
  end)

  it("gives the results of eval exactly", function()
    for code, value in pairs(VALUES) do
      assert.equal(spelled(value), spelled(ada:eval(code)))
    end
    local nan = ada:eval("0 / 0")
    assert.is_true(nan ~= nan)
  end)

  it("emits values exactly", function()
    for _, value in pairs(VALUES) do
      assert.equal(spelled(value), spelled(heard(value)))
    end
  end)

  it("keeps null inside a table, and gives nil for one outside, as nodes do", function()
    assert.same({ nil, { holt.null }, nil, n = 3 }, table.pack(heard(nil, { holt.null }, nil)))
    assert.same({ nil, { holt.null }, nil, n = 3 }, table.pack(ada:eval("holt.null, { holt.null }, nil")))
    assert.same({ nil, math.huge, n = 2 }, table.pack(ada:eval("holt.null, 1 / 0")))
  end)

  it("gives a number key by its text too, and describes a function beside it", function()
    local got = ada:eval("{ [7] = 'seven', [8] = print }")
    assert.same({ "seven", "seven", "function" }, { got[7], got["7"], got[8]["$type"] })
  end)

  it("refuses to emit what cannot be sent", function()
    assert.error_matches(function() ada:emit("note", print) end, "emit note from node ada: .*function")
  end)

  it("takes new globals from eval, and reads an undeclared one as nil", function()
    assert.is_nil(ada:eval("later"))
    ada:eval("later = 1")
    assert.equal(1, ada:wait_for("later"))
  end)

  it("takes new globals from the prompt", function()
    assert.equal(0, (ada:holt("eval", "typed = 2"):wait()))
    assert.equal(2, ada:eval("typed"))
  end)

  it("is waited for with a spy", function()
    local check = spy.new(function() return "done" end)
    assert.same({ "done", "done", "done" }, { ada:wait_for(check), test.wait_until(check), test.wait_until("it", check) })
  end)
end)

describe("a simulation", function()
  it("takes spies, runs a script with strict globals, and carries values exactly", function()
    local errand, holds = spy.new(function() end), spy.new(function() return true end)
    test.sim("strict", { script = test.write("strict.lua", SCRIPT), nodes = { "ada" }, seeds = 1 }, spy.new(function(s)
      s:at(1, errand)
      s:wait_until("it holds", holds)
      for _, value in pairs(VALUES) do
        assert.equal(spelled(value), spelled(s:eval("ada", "node:call('echo', ...)", value)))
      end
    end))
    assert.spy(errand).was.called()
  end)
end)

describe("a spec with strict globals #slow", function()
  it("starts nodes and simulations", function()
    test.write("strict.lua", SCRIPT)
    test.write("spec/a_spec.lua", [[
      require "pl.strict"
      local holt, test = require "holt", require "holt.test"
      local topology = { script = "strict.lua", nodes = { "ada" } }
      it("runs", function()
        local nodes = test.up(topology)
        holt.node { connect = nodes.ada:address() }
        nodes:settle()
        nodes.ada:eval "assert(require('holt.reload').run())"
      end)
      test.sim("simulates", { script = "strict.lua", nodes = { "ada" }, seeds = 1 }, function(s) assert(s:reload "ada") end)]])
    local program = test.holt { "test", "--pedantic", directory = test.folder() }
    assert.equal(0, (program:wait { timeout = 60 }), program:output())
  end)
end)
