-- Tags: asan
local core = require("holt.core")
local nodes = require("holt.test")
local program = require("holt.test.program")

-- The script finds each of these in another way.
local SAMPLE = { "node_emit", "holt.task.join", "map.__gc", "holt.process.__index", "step", "wire.parser" }

-- Without names it calls all functions.
local function assert_survive(names)
  local seed = os.getenv("HOLT_SEED") or "7"
  local child = program.start({
    directory = nodes.folder(),
    name = "wrong values",
    core.real_path(nodes.executable), "run", core.real_path("spec/helper/wrong_values.lua"), "--", seed, table.unpack(names),
  })
  local code = child:wait(900) -- Under the sanitizers, a busy machine needs several minutes.
  local output = "\n" .. child:output("stdout") .. "\n"
  if code ~= 0 or not output:find("\nsurvived\n") then
    error(("seed %s, in %s %s"):format(seed, output:match("([^\n]*)\n*$"), child:output("stderr")))
  end
  for _, name in ipairs(SAMPLE) do
    assert.truthy(output:find("\n" .. name .. "\n", 1, true), name .. " was not called")
  end
end

describe("the C functions", function()
  it("survive values of a wrong type, and objects that are closed or collected #slow", function()
    assert_survive({})
  end)

  it("survive them in a sample", function()
    assert_survive(SAMPLE)
  end)
end)
