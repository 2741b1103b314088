-- One of several nodes writes a ledger, under a lock. A node that was suspended for a while (a debugger, an overloaded machine)
-- may believe that it still has the lock; its fence is too old by then, and the ledger refuses its writes.
--
--   holt run examples/fence/fence.lua --name a --listen :7701 --connect :7702 --data data/fence/a     (and b, c)
local holt = require("holt")

local TTL = 1 -- seconds until another node can take the lock of a dead node

local node = holt.node { cluster = { name = "ledger", members = 3, election_timeout = 0.3 } }
local ledger = node:map("ledger")

---Write one more line; refused if a newer holder has written.
function write(fence) -- luacheck: ignore 111
  return ledger:set("line", { by = node.name, at = holt.now() }, { fence = fence })
end

assert(node:ready { timeout = 60 })
print(node.name .. " asks for the lock; stop the node that has it, and another takes over")
while node:is_open() do
  local lock = node:lock("ledger", { wait = 10, ttl = TTL, cancel = false, try = true }) -- The loop below handles a loss itself.
  if lock then
    print(("%s writes now, fence %d"):format(node.name, lock.fence))
    fence = lock.fence -- luacheck: ignore 111
    while lock:is_held() do
      write(lock.fence) -- luacheck: ignore 113
      holt.sleep(0.05)
    end
    print(node.name .. " has lost the lock")
  else
    holt.sleep(0.1) -- some errors come at once
  end
end
