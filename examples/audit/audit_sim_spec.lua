local test = require "holt.test"

test.sim("the audit trail has each entry whose hash was printed, whenever the power fails", {
  script = "examples/audit/audit.lua", nodes = 1, args = { "record", "ada", "opened the safe" },
}, function(s)
  local hash = s:wait_output("n1", ("%x"):rep(64))
  for _ = 1, 3 do
    s:crash("n1")
    s:restart("n1")
    s:run(s:random() / 100)
  end
  s:crash("n1")
  s:restart("n1", { args = { "check", hash } })
  s:wait_output("n1", "all as they were written")
end)
