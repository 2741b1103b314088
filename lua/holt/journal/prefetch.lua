--- Lets a worker look up an entry before a group does so on the loop. Then only the group's task waits for the disk.
-- @module holt.journal.prefetch
local core = require("holt.core")

local TIMEOUT = 5 -- Seconds until a member whose disk hangs ends its turn.

---It may raise the error `timeout`. Retention may run while it waits.
---@param log holt.Log
---@param author string
---@param sequence integer
return function(log, author, sequence)
  local _, err = core.journal_prefetch(log[1], author, sequence, TIMEOUT)
  if err and err.code == "timeout" then
    error(err, 0)
  end
end
