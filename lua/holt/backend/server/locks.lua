--- Clients wait at their member for a lock. Only the head of that line takes a ticket in the log, where it waits among the members
-- and the heads of their lines. The other side is holt.backend.client.lock.
-- @module holt.backend.server.locks
local core = require("holt.core")
local defer = require("holt.util.defer")
local desks = require("holt.backend.server.wait_queue")

local M = { now = {}, later = {} }

local AHEAD_MAX = 16 -- tickets of one line that wait in the log

-- Whether a ticket has left the log's line. Tickets leave it in their order, so a later holder proves that.
---@param box holt.Box
---@param ticket integer
---@return boolean
local function has_come(box, ticket)
  local next_holder, _, _, view = core.object_pairs(box, true, nil, core.number_key(ticket - 1), 1)
  local _ <close> = view
  return next_holder ~= nil and next_holder() ~= nil
end

---`about` of a desk has the newest `limit`, and the `tickets` that wait in the log, by the gate of their question.
---@type holt.DeskRules
local RULES = {
  kind = "semaphore",
  room = function(desk)
    local holders, err, in_line = core.object_size(desk.box, true)
    if not holders and err.code ~= "wrong_kind" then
      return 0, true
    end
    local limit, ahead = desk.about.limit, 0
    for gate, ticket in pairs(desk.about.tickets) do
      if not holders or in_line == 0 or has_come(desk.box, ticket) then
        gate:open()
      else
        ahead = ahead + 1
      end
    end
    return math.max(limit - (holders or 0), math.min(limit, AHEAD_MAX)) - ahead
  end,
}

---@param asker holt.Asker
---@param name string
---@param limit integer
---@return holt.Desk
local function open(asker, name, limit)
  desks.check_count(limit, 1)
  local desk = desks.open(asker, RULES, name, "", { tickets = {} })
  desk.about.limit = math.min(limit, math.maxinteger // 2)
  return desk
end

---Wait until the client may take a ticket.
---@param asker holt.Asker
---@param name string
---@param limit integer
---@param id integer
---@return integer
function M.later.wait(asker, name, limit, id)
  return open(asker, name, limit):wait(asker, id, 1)
end

---The client needs its turn no more.
---@param asker holt.Asker
---@param name string
---@param id integer
function M.now.finish(asker, name, id)
  local desk = desks.find(asker, RULES, name, "")
  if desk then
    desk:finish(asker, id)
  end
end

---The client has taken a ticket in its turn: wait until that has left the log's line.
---@param asker holt.Asker
---@param name string
---@param limit integer
---@param id integer
---@param ticket integer
---@return true
function M.later.follow(asker, name, limit, id, ticket)
  desks.check_count(ticket, 1)
  local desk, gate = open(asker, name, limit), core.gate()
  desk.about.tickets[gate], desk.users = ticket, desk.users + 1
  local _ <close> = defer(function()
    desk.about.tickets[gate], desk.users = nil, desk.users - 1
    desk:stir()
  end)
  desk:finish(asker, id)
  gate:wait()
  return true
end

---The names of the holders.
---@param asker holt.Asker
---@param name string
---@return string[]|nil
---@return holt.Error? err
function M.later.holders(asker, name)
  return asker.node.backend.holders(desks.box(asker, RULES, name))
end

return M
