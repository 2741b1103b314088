-- A blind retry: a write that ends as `unknown` may have been done.
local holt = require "holt"

local is_fixed = ... == "fixed"
local node = holt.node { cluster = { members = 3 } }
local charges = node:map("charges", { request_timeout = 1 })

holt.every(0.5, function()
  local customer = math.random(1 << 40)
  for _ = 1, 10 do
    local ok, before = charges:set(customer, 10)
    assert(not (ok and before), "a customer was charged twice")
    if ok or is_fixed and before.code == "unknown" then
      return
    end
  end
end)
