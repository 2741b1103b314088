--- The keys that the body of a transaction reads without `t`. Such a read detects no conflict, so a write of that key gets a warning.
-- @module holt.objects.txn.direct_reads
local core = require("holt.core")
local options = require("holt.util.options")

local M = {}

---The transaction whose body is running, and does not wait for a reply.
M.txn = false ---@type holt.TxnRun|false

---A method of a handle calls this while `M.txn` is set.
---@param box holt.Box
---@param key any
function M.note(box, key)
  local t = assert(M.txn) --[[@as holt.TxnRun]]
  local caller = debug.getinfo(3, "f")
  local is_of_script = caller and not options.is_own(caller.func)
  local bytes = is_of_script and core.object_encode(box, key, true)
  if bytes then
    t._direct_reads = t._direct_reads or {}
    t._direct_reads[box] = t._direct_reads[box] or {}
    t._direct_reads[box][bytes] = options.script_line()
  end
end

---@param t holt.TxnRun
---@param draft holt.Draft
function M.check(t, draft)
  for box, places in pairs(t._direct_reads) do
    local place = draft:find_blind_write(box, places)
    if place then
      options.warn("node:txn: the body writes a key that it has read directly, so a concurrent write can be lost; use t:get", place)
    end
  end
end

return M
