-- Loops and expressions do what the Lua manual says, also where Lua itself would miscompile them.
local closing_loops = require("spec.helper.closing_loops")
local expressions = require("spec.helper.expressions")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local LOOP = [[
local trace = {}
local closer = setmetatable({}, { __close = function() trace[#trace + 1] = "closed" end })
for _, row in next, { "a", "b" }, nil, closer do
  trace[#trace + 1] = (function() return row end)()
  if row == "a" then break end
end
trace[#trace + 1] = suffix or "left"
return table.concat(trace, " ")
]]

local LAST_SEED = seeds.first + 300 * seeds.count(1) - 1

describe("a loop that captures its variable and is left by break", function()
  it("closes its value at once after load, loadfile and dofile", function()
    local path = test.write("loop.lua", LOOP)
    assert.equal("a closed left", assert(load(LOOP))())
    assert.equal("a closed left", assert(loadfile(path))())
    assert.equal("a closed left", dofile(path))
  end)

  it("keeps the environment and the name of its chunk, and its lines", function()
    local environment = setmetatable({ suffix = "mine" }, { __index = _G })
    assert.equal("a closed mine", assert(load(LOOP, "=loop", "t", environment))())
    environment.suffix = {}
    assert.matches("^loop:8: invalid value", select(2, pcall(assert(load(LOOP, "=loop", "t", environment)))))
  end)

  it("closes its value in bytecode that the plain compiler has made, also without debug information", function()
    for _, is_stripped in ipairs({ true, false }) do
      local path = test.folder() .. "/loop.luac"
      local code = ("io.open(%q, 'wb'):write(string.dump(load(%q), %s)):close()"):format(path, LOOP, is_stripped)
      assert.equal(0, (test.program({ "lua5.4", "-e", code }):wait()))
      assert.equal("a closed left", dofile(path))
    end
  end)

  it("closes its value in a script and in its module", function()
    test.write("loop.lua", LOOP)
    local script = test.write("app.lua", ("print((function() %s end)()) print((require 'loop'))"):format(LOOP))
    local program = test.holt("run", script)
    assert.equal(0, (program:wait()))
    assert.equal("a closed left\na closed left", program:output("stdout"))
  end)

  it("closes its value in a spec of holt test, and in a module that the spec requires", function()
    test.write("loop.lua", LOOP)
    test.write("spec/a_spec.lua", ("print((function() %s end)()) print((require 'loop'))"):format(LOOP))
    local program = test.holt({ directory = test.folder(), "test" })
    assert.equal(0, (program:wait()))
    assert.matches("^a closed left\na closed left\n", program:output("stdout"))
  end)

  it("closes its value in a simulated node, in its evaluated code, and after a reload", function()
    local source = ("require('holt').node {} result = (function() %s end)()"):format(LOOP)
    test.sim("a loop", { nodes = { { name = "a", script = test.write("a.lua", source) } }, seeds = 1 }, function(s)
      s:run(1)
      assert.equal("a closed left", s:eval("a", "result"))
      assert.equal("a closed left", s:eval("a", LOOP))
      assert(s:reload("a", { script = test.write("a.lua", "suffix = 'again' " .. source) }))
      assert.equal("a closed again", s:eval("a", "result"))
    end)
  end)

  it("closes the file of io.lines", function()
    local code = [[
      local iterator, state, control, file = io.lines(...)
      for line in iterator, state, control, file do
        local function _() return line end
        if line then break end
      end
      return io.type(file)]]
    assert.equal("closed file", assert(load(code))(test.write("stock.txt", "apples\npears\n")))
  end)
end)

describe("a goto past a declaration, to the end of a loop's body,", function()
  local CODE = [[
    local trace, getters = {}, {}
    for i = 1, 2 do
      do
        local price = i * 10
        local _ <close> = setmetatable({}, { __close = function() trace[#trace + 1] = "closed " .. i end })
        getters[i] = function() return price end
        if i then goto continue end
      end
      local skipped, also_skipped = 1, 2
      ::continue::
    end
    return table.concat(trace, ", "), getters[1](), getters[2]()]]

  it("closes the variables of the block that it leaves", function()
    assert.same({ "closed 1, closed 2", 10, 20 }, { assert(load(CODE))() })
  end)
end)

describe("a jump that Lua redirects through a goto", function()
  it("leaves the variable open whose declaration it passes", function()
    local code = [[
      local bump
      local count = ... or 0
      goto test
      ::body::
      bump = function() count = count + 1 end
      do local inner local _ = function() return inner end goto test end
      ::test::
      if not bump then goto body end
      bump()
      return count]]
    assert.same({ 1, 11 }, { assert(load(code))(), assert(load(code))(10) })
  end)
end)

describe("an upvalue that is indexed by a comparison", function()
  local CODE = [[
    local FEE = { [true] = 2, [false] = 9 }
    local function fee(country) return FEE[country == "DE"] end
    local function set_fee(country, amount) FEE[country == "DE"] = amount end
    local before = fee("DE")
    set_fee("DE", 3)
    return before, fee("DE"), fee("FR")]]

  it("is read and written at the comparison's value", function()
    assert.same({ 2, 3, 9 }, { assert(load(CODE))() })
  end)

  it("is right in bytecode of the plain compiler without debug information", function()
    local path = test.folder() .. "/fee.luac"
    local code = ("io.open(%q, 'wb'):write(string.dump(load(%q), true)):close()"):format(path, CODE)
    assert.equal(0, (test.program({ "lua5.4", "-e", code }):wait()))
    assert.same({ 2, 3, 9 }, { dofile(path) })
  end)

  it("is named with its line if it is nil", function()
    local chunk = assert(load("local FEE\nreturn (function(n)\nreturn FEE[n == 1]\nend)(1)", "=fee"))
    assert.equal("fee:3: attempt to index a nil value (upvalue 'FEE')", select(2, pcall(chunk)))
  end)
end)

describe("a bit operation of a constant and an `or`, after many constants,", function()
  it("uses the constant, also in a function without variables", function()
    local chunk = assert(load(expressions.constants(300) .. "return 1 | (... or 0), 6 & (... or 0), 70001 ~ (... or 0)", "=bits", "t", {}))
    assert.same({ 13, 4, 70013 }, { chunk(12) })
    assert.same({ 1, 0, 70001 }, { chunk() })
  end)

  it("uses a constant whose load takes two words", function()
    local chunk = assert(load(expressions.constants(1 << 17) .. "return 0x10000000000 | (... or 0x20000000000)", "=bits", "t", {}))
    assert.same({ 0x10000000004, 0x30000000000 }, { chunk(4), chunk() })
  end)
end)

describe("a jump that rightly skips the load of a bit operation's operand", function()
  local CODE = "local a, y = ... if a > 8 then a = 5 end return a | y"

  it("is left alone, with and without debug information", function()
    for _, code in ipairs({ CODE, string.dump(assert(load(CODE)), true) }) do
      local chunk = assert(load(code))
      assert.same({ 10, 13 }, { chunk(2, 8), chunk(9, 8) })
    end
  end)

  it("is left alone where it ends the declaration of both operands", function()
    local chunk = assert(load("local p, q = 1, ... or 2 return q | p"))
    assert.same({ 9, 3 }, { chunk(8), chunk() })
  end)
end)

describe("load", function()
  it("returns nil and the function that its reader has raised", function()
    for _, raised in ipairs({ print, function() end }) do
      assert.same({ nil, raised }, { load(function() error(raised) end) })
    end
  end)
end)

describe("require in a spec", function()
  it("raises Lua's own message for a module with a syntax error", function()
    test.write("bad.lua", "x =")
    test.write("spec/a_spec.lua", "print(select(2, pcall(require, 'bad')))")
    local program = test.holt({ directory = test.folder(), "test" })
    program:wait()
    assert.matches("^error loading module 'bad'", program:output("stdout"))
  end)
end)

describe("dofile", function()
  it("returns all results, lets its chunk yield, and raises for a missing file", function()
    local path = test.write("chunk.lua", "return coroutine.yield 'paused', nil, 3")
    local resume = coroutine.wrap(dofile)
    assert.equal("paused", resume(path))
    assert.same({ 1, nil, 3, n = 3 }, table.pack(resume(1)))
    assert.error_matches(function() dofile(path .. ".missing") end, "cannot open")
  end)
end)

describe("generated loops", function()
  it("close each value once, and at the moment that the Lua manual gives", function()
    for seed = seeds.first, LAST_SEED do
      local source, trace = closing_loops.generate(seed)
      assert.equal(trace, assert(load(source))(), "HOLT_SEED=" .. seed)
    end
  end)
end)

describe("generated expressions", function()
  it("have the values that their operators give one by one, also when they are loaded a second time", function()
    for seed = seeds.first, seeds.first + 1000 * seeds.count(5) - 1 do
      local source, value = expressions.generate(seed)
      local chunk = assert(load(source))
      assert.same({ true, value }, { pcall(chunk) }, "HOLT_SEED=" .. seed)
      assert.same({ true, value }, { pcall(assert(load(string.dump(chunk)))) }, "HOLT_SEED=" .. seed)
    end
  end)
end)
