--- Scenarios that are meant to pass, or to fail with certain words.
local assert = require("luassert")
local test = require("holt.test")

local M = {}

local function run(script, given, f)
  given.script, given.seeds = test.write("node.lua", script), given.seeds or 2
  return test.sim.run(given, f or function(s) s:run(5) end)
end

function M.passes(...)
  local report = run(...)
  assert(not report.failure, report.failure and report.failure.text)
  return report
end

function M.fails(pattern, ...)
  assert.matches(pattern, assert(run(...).failure, "it has passed").text)
end

return M
