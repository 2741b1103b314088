--- The cursor of a list of jobs: a text that names a position, and stays valid when the job at that position has left.
-- It is the state of the list, the position in hex, and for dead letters the name of their queue in hex, joined by dots.
-- @module holt.jobs.cursor
local hex = require("holt.hex")

local M = {}

local NUMBER_BYTES = 8
local READY_BYTES = { [8] = true, [16] = true, [40] = true } -- the lengths of the keys of ready jobs

---@class holt.JobPosition
---@field bytes string As the view gave it.
---@field holder? string The queue that holds the dead letter.

---@param state string|nil
---@param position holt.JobPosition
---@return string
function M.encode(state, position)
  return table.concat({ state or "all", hex.encode(position.bytes), position.holder and hex.encode(position.holder) }, ".")
end

---Returns nil if the text is no cursor of a list with this state. White space around it is ignored.
---@param state string|nil
---@param text string
---@return holt.JobPosition|nil
function M.decode(state, text)
  local pattern = state == "dead" and "^%s*(%l+)%.(%x+)%.(%x+)%s*$" or "^%s*(%l+)%.(%x+)%s*$"
  local word, digits, holder_digits = text:match(pattern)
  if word ~= (state or "all") then
    return nil
  end
  local bytes = hex.decode(digits) or ""
  local holder = holder_digits and hex.decode(holder_digits)
  local is_ready_key = state == "ready" and READY_BYTES[#bytes]
  if #bytes ~= NUMBER_BYTES and not is_ready_key then
    return nil
  elseif holder_digits and not holder then
    return nil
  end
  return { bytes = bytes, holder = holder }
end

return M
