-- What is told of opening a journal on a slow disk.
local nodes = require("holt.test")
local trace = require("spec.helper.syscalls")

-- Each sync takes longer than `handler_warning`. Line 3 shall do little else, so line 2 loads the module and lets the loop turn.
local SCRIPT = [[
holt = require "holt"
node = holt.node { handler_warning = 0.4 } require "holt.journal" holt.sleep(0) began = holt.now()
log = assert(node:journal("events", { codec = "json" }))
took = holt.now() - began
function spin() local till = holt.now() + 1 while holt.now() < till do os.execute("sleep 0.05") end end
]]

describe("opening a journal", function()
  it("holds the loop, which nobody could change: it is no warning; what the script does is", function()
    local problem = trace.problem()
    if problem then
      return pending(problem)
    end
    local a = nodes.start({
      name = "a",
      script = SCRIPT,
      listen = false,
      flags = { "--data", nodes.folder() .. "/a" },
      env = { ASAN_OPTIONS = "detect_leaks=0" },
      prefix = { "strace", "-D", "-f", "-qq", "-e", "signal=none", "-o", "/dev/null", "-e", "trace=fdatasync,fsync",
        "-e", "inject=fdatasync,fsync:delay_exit=500000" },
    })
    assert.is_true(a:eval("return took") > 0.5)
    a:eval("holt.after(0, spin)")
    a:wait_output("a%.lua:5 has held the loop")
    assert.is_nil(a:output():find("a.lua:3 has held", 1, true))
  end)
end)
