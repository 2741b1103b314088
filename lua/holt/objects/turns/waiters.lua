--- The updates that wait for their turns at a member: its own, and those of its clients.
--
-- While a map has waiters, one box watches it. Each change wakes only the waiters whose turn has come. A lapse is no change, so each
-- waiter also wakes when the turn that it has last seen is due to lapse.
-- @module holt.objects.turns.waiters
local core = require("holt.core")
local defer = require("holt.util.defer")
local object = require("holt.objects.object")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local RAW = core.constants.codec.raw

---The waiters of one map.
---@class holt.TurnWaiters
---@field node holt.Node
---@field name string
---@field box holt.Box Its keys are bytes.
---@field asleep holt.WaitQueue Each waiter has a key and a ticket.
---@field count integer Number of the waiters, also of those that are woken.

---@type table<holt.Node, table<string, holt.TurnWaiters>> By the name of the map.
local by_node = setmetatable({}, { __mode = "k" })

---@param waiters holt.TurnWaiters
local function wake_holders(waiters)
  local holders = {} ---@type table<string, integer|false> By key.
  waiters.asleep:wake_all(nil, nil, function(waiter)
    holders[waiter.key] = holders[waiter.key] or core.map_turn(waiters.box, waiter.key)
    return holders[waiter.key] == waiter.ticket
  end)
end

---@param node holt.Node
---@param name string
---@return holt.TurnWaiters
local function join(node, name)
  by_node[node] = by_node[node] or {}
  local waiters = by_node[node][name]
  if not waiters then
    local box = core.object_new(node, object.number("map"), name, "", RAW, RAW)
    waiters = { node = node, name = name, box = box, asleep = wait_queue.new(), count = 0 }
    core.object_watch(box, waiters, wake_holders, 1)
    by_node[node][name] = waiters
  end
  waiters.count = waiters.count + 1
  return waiters
end

---@param waiters holt.TurnWaiters
local function leave(waiters)
  waiters.count = waiters.count - 1
  if waiters.count == 0 then
    by_node[waiters.node][waiters.name] = nil
    core.object_close(waiters.box)
  end
end

---Wait until a ticket has the turn. This member must have applied the request for it.
---@param node holt.Node
---@param name string Of the map.
---@param key string As bytes.
---@param ticket integer
---@param deadline number
---@return boolean has_turn False at the deadline, and if the ticket is not in the wait queue, as after a lapse.
function M.await(node, name, key, ticket, deadline)
  local waiters = join(node, name)
  local _ <close> = defer(leave, waiters)
  while true do
    local holder, until_lapse, is_queued = core.map_turn(waiters.box, key, ticket)
    local now = core.now()
    if holder == ticket then
      return true
    elseif not is_queued or now >= deadline then
      return false
    end
    waiters.asleep:wait(math.min(now + until_lapse, deadline), { key = key, ticket = ticket })
  end
end

return M
