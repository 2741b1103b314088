-- Tags: asan
local core = require("holt.core")
local nodes = require("holt.test")
local program = require("holt.test.program")

describe("the C functions", function()
  it("survive values of a wrong type, and objects that are closed or collected", function()
    local seed = os.getenv("HOLT_SEED") or "7"
    local child = program.start({
      core.real_path(nodes.executable), "run", core.real_path("spec/helper/wrong_values.lua"), "--", seed,
      directory = nodes.folder(),
      name = "wrong values",
    })
    local code = child:wait(900) -- Under the sanitizers, a busy machine needs several minutes.
    local output = child:output("stdout") .. "\n"
    assert(code == 0 and output:find("\nsurvived\n"), ("seed %s, in %s %s"):format(seed, output:match("(%S*)%s*$"), child:output("stderr")))
    for _, name in ipairs({ "node_emit", "holt.task.join", "map.__gc", "holt.process.__index", "step", "wire.parser" }) do
      assert.truthy(output:find("\n" .. name .. "\n", 1, true), name .. " was not called")
    end
  end)
end)
