local test = require "holt.test"

test.sim("the scheduler misses no backup while nodes crash", {
  script = "examples/scheduler/scheduler.lua", faults = { "crash", every = 5 }, seeds = 5,
}, function(s)
  s:ready()
  local from = s:eval(s:state("n1") == "running" and "n1" or "n2", "os.time()") + 2
  s:run(40)
  s:calm()
  s:run(30)
  for at = from, from + 40 do
    assert.is_string(s:eval("n1", "node:map('history'):get(...)", "backup@" .. at))
  end
end)
