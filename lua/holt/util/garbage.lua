--- A full garbage collection that does not silence the node.
-- @module holt.util.garbage
local core = require("holt.core")

local M = {}

---Free all that is unreachable now. No other task runs meanwhile. A large heap is collected in steps, between which the watchdog
---turns the loop, so heartbeats go on.
function M.collect()
  for _ = 1, 2 do -- The cycle under way may have marked an object before it was dropped.
    repeat
      if not core.is_collector_incremental() then
        collectgarbage()
        return
      end
      local is_finished = collectgarbage("step")
    until is_finished ~= false -- Within a finaliser the result is nil.
  end
end

return M
