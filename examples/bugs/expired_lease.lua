-- A lock held past its lease: a node that stood still, and is not canceled, writes after the next holder.
local holt = require "holt"

local is_fixed = ... == "fixed"
local node = holt.node { cluster = { members = 3 } }
local ledger = node:map("ledger")

ledger:on("update", function(_, old, new)
  assert(new >= old, "an earlier holder has written over a later one")
end)

holt.every(0.2, function()
  local lock <close> = node:lock("ledger", { wait = 5, ttl = 1, cancel = false, try = true })
  if lock then
    holt.sleep(0.3)
    ledger:set("writer", lock.fence, { fence = is_fixed and lock.fence or nil })
  end
end)
