--- The option `batch` of a handler: one call gets the entries that are there, and never waits for more.
-- A batch that fails is halved, and each half is handled by itself. So only a single entry is retried or skipped.
-- @module holt.journal.batches
local acks = require("holt.journal.acks")
local core = require("holt.core")

local M = {}

M.MAX = 1000

---The arguments of one call. They are new lists, since the handler may change them.
---@param entries holt.Entry[]
---@return any[] payloads
---@return holt.Entry[] entries
function M.arguments(entries)
  local payloads, copy = {}, {}
  for i, entry in ipairs(entries) do
    payloads[i], copy[i] = entry.payload, entry
  end
  acks.bundle(copy)
  return payloads, copy
end

---@generic T
---@param list T[]
---@return T[] first
---@return T[] second
function M.halves(list)
  local middle = #list // 2
  return table.move(list, 1, middle, 1, {}), table.move(list, middle + 1, #list, 1, {})
end

---A batch has exceeded the size of a transaction. That is no fault of the handler, so it causes one warning and no error.
---@param handler table
---@param err holt.Error
function M.warn_of_size(handler, err)
  if not handler.has_warned_of_size then
    handler.has_warned_of_size = true
    core.log("warn", ("%s: journal '%s': the handler of '%s' gets a batch of %d entries again in two halves, as it was too large (%s); "
      .. "lower option 'batch'"):format(handler.log.node.name, handler.log.name, handler.name, #handler.entries, err.message))
  end
end

return M
