--- Tables that are stored beside the entries of a journal, with its next commit.
-- @module holt.journal.notes
local core = require("holt.core")

local M = {}

---The table under this key; an empty one if there is none.
---@param box userdata
---@param key string
---@return table
function M.get(box, key)
  local ok, value = core.msgpack_decode(core.journal_note(box, key) or "")
  if ok and type(value) == "table" then
    return value
  end
  return {}
end

---@param box userdata
---@param key string
---@param value table
function M.set(box, key, value)
  local bytes = next(value) and assert(core.msgpack_encode(value))
  if bytes ~= core.journal_note(box, key) then
    core.journal_set_note(box, key, bytes)
  end
end

return M
