--- Clients wait at their member for the turns of their updates: see holt.objects.turns.
-- @module holt.backend.server.turns
local targets = require("holt.backend.server.targets")
local waiters = require("holt.objects.turns.waiters")

local M = { later = {} }

---The client has asked for the turn by a write of its own, and withdraws this question when its time is over.
---@param asker holt.Asker
---@param text any A target.
---@param key any
---@param ticket any
---@return boolean has_turn
function M.later.await(asker, text, key, ticket)
  local target = targets.of(asker, text)
  assert(type(key) == "string" and math.type(ticket) == "integer", "expected a key and a ticket")
  return waiters.await(asker.node, target.name, key, ticket, math.huge)
end

return M
