local test = require "holt.test"

-- The file of the model is never there, so each start builds it from the journal.
local NO_FILES = [[
  function io.open(_, mode) return mode == "w" and { write = type, close = type } or nil end
  function os.rename() return true end]]

test.sim("the read model is built anew after each crash", {
  script = "examples/readmodel/orders.lua", nodes = 1, args = { "order", "apple", "3" }, setup = NO_FILES,
}, function(s)
  s:wait_output("n1", "1 entries taken in\napple 3")
  s:crash("n1")
  s:restart("n1", { args = { "cancel", "apple", "1" } })
  s:wait_output("n1", "2 entries taken in\napple 2")
end)
