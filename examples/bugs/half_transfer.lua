-- Two writes that belong together: a fault between them loses the money.
local holt = require "holt"

local is_fixed = ... == "fixed"
local node = holt.node { cluster = { members = 3 } }
local bank = node:record(node.name, { initial = { checking = 1000, savings = 0 } })

assert(bank:ready { timeout = 60 })
holt.every(0.3, function()
  local was = assert(bank:get_all { linearizable = true })
  assert(was.checking + was.savings == 1000, "money has vanished")
  if is_fixed then
    bank:set_all { checking = was.checking - 1, savings = was.savings + 1 }
  else
    assert(bank:set("checking", was.checking - 1))
    holt.sleep(0.1) -- the transfer is reviewed
    assert(bank:set("savings", was.savings + 1))
  end
end)
