-- A run whose worker was killed in a step. The name of its lease has a digest of the code, so the script is stored too.
local holt = require "holt"
local writer = require "writer"

if not writer.since("0.3") then
  return
end

writer.run("cp", "worker.lua", "out")
local result = assert(holt.process.run({ writer.program, "run", "worker.lua", "--data", "out/keeper", "--control", "none", "--", "die" }))
assert(not result.ok and result.stderr == "", result.stderr)
