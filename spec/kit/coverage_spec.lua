local code_lines = require("holt.cli.lib.project.code_lines")
local paths = require("holt.util.paths")
local seeds = require("spec.helper.seeds")
local test = require("holt.test")

local NODE = [[
local holt = require "holt"
local prices = require "prices"
node = holt.node {}
node:serve("price", function(count)
  return coroutine.wrap(prices.of)(count)
end)
]]

local PRICES = [[
local M = {}
function M.of(count)
  if count > 9 then
    return count * 2
  end
  return count * 3
end
-- Nothing calls this.
function M.unused()
  return function()
    return 0
  end
end
return M
]]

local function run(spec, ...)
  test.write("node.lua", NODE)
  test.write("prices.lua", PRICES)
  test.write("spec/helper.lua", "return require 'holt.test'")
  test.write("spec/a_spec.lua", "local test = dofile 'spec/helper.lua'\n" .. spec)
  local program = test.holt { directory = test.folder(), env = { HOLT_SIM_REPEAT = false }, "test", ... }
  return program:wait(120), program:output()
end

-- Returns the hits by file and line, and the output.
local function cover(spec)
  local code, output = run(spec, "--coverage")
  assert.equal(0, code, output)
  local files = {}
  for name, record in paths.read(test.folder() .. "/lcov.info"):gmatch("SF:[^\n]*/(.-)\n(.-)end_of_record") do
    files[name] = {}
    for line, hits in record:gmatch("DA:(%d+),(%d+)") do
      files[name][tonumber(line)] = tonumber(hits)
    end
  end
  return files, output
end

describe("holt test --coverage #slow", function()
  if os.getenv("LD_PRELOAD") then
    return pending("holt test cannot load a module that has a sanitizer")
  end

  it("counts the lines of a node that is reloaded and killed, in a report that genhtml reads #tool", function()
    local files, output = cover([[it("a", function()
      local a = test.run "node.lua"
      a:eval "node:call('price', 1)"
      assert.equal(0, a:holt("reload"):wait())
      a:eval "node:call('price', 1)"
      a:eval "node:call('price', 10)"
      a:kill()
    end)]])
    local node, prices = files["node.lua"], files["prices.lua"]
    assert.same({ ["node.lua"] = node, ["prices.lua"] = prices }, files)
    assert.same({ 2, 3 }, { node[1], node[5] })
    assert.same({ 3, 1, 2, 0 }, { prices[3], prices[4], prices[6], prices[11] })
    assert.is_nil(prices[8])
    assert.matches("node.lua +6 +6 +100.0 %%\nprices.lua +11 +9 +81.8 %%  11%-12\n", output)
    local genhtml = test.program { "genhtml", "lcov.info", "-o", "pages", directory = test.folder() }
    assert.equal(0, genhtml:wait(), genhtml:output())
    assert.matches("15 of 17 lines", genhtml:output())
  end)

  it("does not give a rewritten file the counts of its old text", function()
    local files = cover([[it("a", function()
      local a = test.run "node.lua"
      io.open("node.lua", "w"):write("node = require('holt').node {}\nif not node then\nprint()\nend\n"):close()
      assert.equal(0, a:holt("reload"):wait())
    end)]])
    assert.same({ 1, 1, 0, 1 }, files["node.lua"])
  end)

  it("counts in the spec's process, beside a hook of the spec", function()
    local files = cover([[it("a", function()
      local prices, lines, debug = dofile "prices.lua", 0, debug
      debug.sethook(function() lines = lines + 1 end, "l") prices.of(1) debug.sethook()
      prices.of(1)
      assert.equal(2, lines)
      assert.is_nil(debug.gethook())
    end)]])
    assert.equal(2, files["prices.lua"][6])
  end)

  it("counts in simulated nodes, and leaves their course as it is", function()
    test.write("busy.lua", [[
      local holt = require "holt"
      node, course, made, has_collected = holt.node {}, 0, 0, false
      local weak = setmetatable({}, { __mode = "k" })
      holt.every(0.05, function()
        for i = 1, 300 do weak[{ ("x"):rep(2000) }] = i end -- The texts bring the collector before the table is large.
        local left = 0
        for _, i in pairs(weak) do course, left = course * 31 + i + math.random(9), left + 1 end
        made = made + 300
        has_collected = left < made
      end)
    ]])
    local spec = ([[test.sim("a", { script = "busy.lua", nodes = 2, seeds = 1 }, function(s)
      s:run(0.5)
      s:crash("n1")
      s:wait_until("the collector has run", function() return s:eval("n2", "has_collected") end)
      s:run(%g)
      print("course " .. s:eval("n2", "course"))
    end)]]):format(seeds.sample_of(3, 0.2))
    local files, output = cover(spec)
    assert.is_true(files["busy.lua"][1] >= 2)
    assert.is_true(files["busy.lua"][5] >= 300)
    assert.equal(assert(select(2, run(spec)):match("course %S+")), output:match("course %S+"))
  end)

  it("reports after a failed spec, and keeps the exit code", function()
    assert.equal(1, (run([[it("a", function() dofile("prices.lua").of() end)]], "--coverage-file", "other.info")))
    assert.matches("DA:3,1\nDA:4,0", paths.read(test.folder() .. "/other.info"))
  end)

  it("fails if it cannot write the report", function()
    local code, output = run([[it("a", function() end)]], "--coverage-file", "node.lua/report")
    assert.equal(1, code)
    assert.matches("cannot write the coverage report", output)
  end)
end)

describe("the lines that can run", function()
  local PIECES = {
    "if a then\nx = 1.5\nelse\nx = 'text'\nend", "for _ = 1, 2 do\nif a then\nbreak\nend\nend", "x = a\nand 1\nor 1 << 40",
    "for _ in pairs { 1 } do\nx = not a\nend", "repeat\nx = a ==\ntrue\nuntil true", "-- a comment", ("\n"):rep(200),
    "x = (function(...)\nif a then\nreturn 1\nelse\nreturn type(...)\nend\nend)(1)", ("x = '%s'"):format(("long"):rep(50)),
    "while a do\nx = {\n1,\n}\nbreak\nend",
  }

  it("are those that a hook sees when random programs take every branch", function()
    for seed = 1, 100 do
      math.randomseed(seed)
      local parts, seen = { "local a, x = ..." }, {}
      for i = 2, 20 do
        parts[i] = PIECES[math.random(#PIECES)]
      end
      local chunk = assert(load(table.concat(parts, "\n")))
      for _, a in ipairs({ true, false }) do
        local co = coroutine.create(chunk)
        debug.sethook(co, function(_, line) seen[line] = true end, "l")
        assert(coroutine.resume(co, a))
      end
      assert.same(seen, code_lines(chunk), "seed " .. seed)
    end
  end)
end)
