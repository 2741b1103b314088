--- Clients wait at their member for a lock. Only the first of them takes a ticket in the log, where it waits among the members
-- and their first clients. The other side is holt.backend.client.lock.
--
-- The first request for a lock always gets a turn at once. The member only records this *lone turn*, and makes the wait queue when a
-- second request comes.
-- @module holt.backend.server.locks
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local must = require("holt.util.must")
local wait_queues = require("holt.backend.server.wait_queue")

local M = { now = {}, later = {} }

local AHEAD_MAX = 16 -- tickets of one member that wait in the log
local LONE_MAX = 1000 -- lone turns of one client; they do not lapse by themselves, as the turns of a wait queue do

---`about` of a wait queue has the newest `limit`, and the `tickets` that wait in the log, by the gate of their question.
---@type holt.WaitRules
local RULES = {
  kind = "semaphore",
  extra_max = math.maxinteger // 4, -- Further turns only put further tickets into the log's wait queue.
  room = function(waits)
    local holders, err = core.object_size(waits.box, true)
    if not holders and err.code ~= "wrong_kind" then
      return 0, true
    end
    local limit, ahead = waits.about.limit, 0
    for gate, ticket in pairs(waits.about.tickets) do
      if core.lock_has_waiter(waits.box, core.number_key(ticket)) then
        ahead = ahead + 1
      else
        gate:open()
      end
    end
    return math.max(limit - (holders or 0), math.min(limit, AHEAD_MAX)) - ahead
  end,
}

---@alias holt.LoneTurn { asker: holt.Asker, id: integer, since: number }

---@alias holt.LoneTurnCount { asker: holt.Asker, count: integer, close: function }

---@class holt.Node
---@field _lone_turns? table<string, holt.LoneTurn> By the name of the lock.

---Remove the lone turn for this lock.
---@param node holt.Node
---@param name string
local function end_lone_turn(node, name)
  local own = node._lone_turns[name].asker.kept[RULES] --[[@as holt.LoneTurnCount]]
  own.count = own.count - 1
  node._lone_turns[name] = nil
end

-- Remove the lone turns of a client that has gone.
local function end_lone_turns(own)
  if own.count == 0 then
    return
  end
  local node = own.asker.node
  for name, turn in pairs(node._lone_turns) do
    if turn.asker == own.asker then
      end_lone_turn(node, name)
    end
  end
end

---@param asker holt.Asker
---@param name string
---@param id integer
---@return boolean is_given
local function give_lone_turn(asker, name, id)
  local node = asker.node
  must(asker:may_read(name))
  node._lone_turns = node._lone_turns or {}
  asker.kept[RULES] = asker.kept[RULES] or { asker = asker, count = 0, close = end_lone_turns }
  local own = asker.kept[RULES] --[[@as holt.LoneTurnCount]]
  if node._lone_turns[name] or own.count == LONE_MAX or wait_queues.find(asker, RULES, name, "") then
    return false
  end
  own.count = own.count + 1
  node._lone_turns[name] = { asker = asker, id = id, since = core.now() }
  return true
end

---@param node holt.Node
---@param name string
---@return holt.LoneTurn|nil
local function lone_turn_of(node, name)
  return node._lone_turns and node._lone_turns[name]
end

---@param asker holt.Asker
---@param name string
---@param limit integer
---@return holt.ServerWaits
local function open(asker, name, limit)
  wait_queues.check_count(limit, 1)
  local waits = wait_queues.open(asker, RULES, name, "", { tickets = {} })
  waits.about.limit = math.min(limit, math.maxinteger // 2)
  local lone = lone_turn_of(asker.node, name)
  if lone then
    waits:adopt(lone.asker, lone.id, lone.since)
    end_lone_turn(asker.node, name)
  end
  return waits
end

---Wait until the client may take a ticket.
---@param asker holt.Asker
---@param name string
---@param limit integer
---@param id integer
---@return integer
function M.later.wait(asker, name, limit, id)
  wait_queues.check_count(limit, 1)
  wait_queues.check_count(id, 1)
  if give_lone_turn(asker, name, id) then
    return 1
  end
  return open(asker, name, limit):wait(asker, id, 1)
end

---The client needs its turn no more.
---@param asker holt.Asker
---@param name string
---@param id integer
function M.now.finish(asker, name, id)
  local lone = lone_turn_of(asker.node, name)
  if lone and lone.asker == asker and lone.id == id then
    return end_lone_turn(asker.node, name)
  end
  local waits = wait_queues.find(asker, RULES, name, "")
  if waits then
    waits:finish(asker, id)
  end
end

---The ticket stays in `about.tickets` until the result is closed.
---@param waits holt.ServerWaits
---@param gate holt.Gate
---@param ticket integer
local function add_ticket(waits, gate, ticket)
  waits.about.tickets[gate], waits.users = ticket, waits.users + 1
  return defer(function()
    waits.about.tickets[gate], waits.users = nil, waits.users - 1
    waits:recheck()
  end)
end

---The client has taken a ticket in its turn: wait until that has left the log's wait queue.
---@param asker holt.Asker
---@param name string
---@param limit integer
---@param id integer
---@param ticket integer
---@return true
function M.later.follow(asker, name, limit, id, ticket)
  wait_queues.check_count(ticket, 1)
  local waits, gate = open(asker, name, limit), core.gate()
  local _ <close> = add_ticket(waits, gate, ticket)
  waits:finish(asker, id)
  gate:wait()
  return true
end

---@param box holt.Box
---@param ticket integer
---@return boolean
local function is_holder(box, ticket)
  return core.object_item(box, core.number_key(ticket)) ~= nil
end

---`about` has the `tickets` of holders, by the gate of their question. A destroy ends all of them, so a change of the lock costs one
---look-up for as long as one of them, the `sample`, is a holder.
---@type holt.WaitRules
local HOLDER_RULES = {
  kind = "semaphore",
  room = function(waits)
    local about = waits.about
    local holders, err = core.object_size(waits.box, true)
    if not holders and err.code ~= "wrong_kind" then
      return 0, true
    elseif about.sample and is_holder(waits.box, about.sample) then
      return 0
    end
    about.sample = nil
    for gate, ticket in pairs(about.tickets) do
      if is_holder(waits.box, ticket) then
        about.sample = math.max(about.sample or 0, ticket)
      else
        gate:open()
      end
    end
    return 0
  end,
}

---Wait until a destroy has ended the lease of this ticket. Another end of the lease may end the wait too.
---@param asker holt.Asker
---@param name string
---@param ticket integer
---@return true|nil
---@return holt.Error? err
function M.later.await_end(asker, name, ticket)
  wait_queues.check_count(ticket, 1)
  if not asker:may_read(name, true) then -- The script has not asked for this, so the refusal is not logged.
    return errors.fail("denied", "this client may not read the lock")
  end
  local waits, gate = wait_queues.open(asker, HOLDER_RULES, name, "holders", { tickets = {} }), core.gate()
  local _ <close> = add_ticket(waits, gate, ticket)
  if is_holder(waits.box, ticket) then
    gate:wait()
  end
  return true
end

---A client of release 0.9.0 asks whether the cluster gives leases to waiters.
---@return true
function M.later.has_leases()
  return true
end

---The names of the holders.
---@param asker holt.Asker
---@param name string
---@return string[]|nil
---@return holt.Error? err
function M.later.holders(asker, name)
  return asker.node.backend.holders(wait_queues.box(asker, RULES, name))
end

return M
