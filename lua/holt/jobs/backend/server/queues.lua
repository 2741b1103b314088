--- Clients wait for the items of a queue at the dispatcher of their member. The other side is holt.jobs.backend.client_waits.
-- @module holt.jobs.backend.server.queues
local defer = require("holt.util.defer")
local dispatchers = require("holt.jobs.dispatcher")
local grants = require("holt.backend.server.grants")
local must = require("holt.util.must")
local wait_queues = require("holt.backend.server.wait_queue")

local M = { now = {}, later = {} }

local POP = -1 -- in place of a rate: the client's tasks call `pop`
local TASKS_MAX = 1000000 -- that one question counts as

---Wait for up to `wanted` turns.
---@param asker holt.Asker
---@param name string
---@param rate integer
---@param id integer
---@param wanted integer
---@param waiting? integer How many tasks of the client wait. Default `wanted`.
---@return integer turns
---@return nil err Always nil, because the client takes the second result for an error.
---@return number interval Seconds between two of the turns.
function M.later.wait(asker, name, rate, id, wanted, waiting)
  wait_queues.check_count(rate, POP)
  wait_queues.check_count(wanted, 1)
  wait_queues.check_count(waiting or wanted, 1)
  must(asker:may_read(name))
  local dispatcher = dispatchers.open(asker.node, name, rate == POP)
  local tasks = math.min(waiting or wanted, TASKS_MAX)
  dispatcher.idle = dispatcher.idle + tasks
  local _ <close> = defer(function()
    dispatcher.idle = dispatcher.idle - tasks
    dispatcher:release()
  end)
  local waiter <close> = dispatcher.waiters:push({
    party = asker,
    key = grants.key(asker, id),
    wanted = math.min(wanted, TASKS_MAX),
    rate = math.max(rate, 0),
  })
  dispatcher:dispatch()
  local turns = waiter:wait()
  return turns, nil, waiter.interval or 0
end

---@param asker holt.Asker
---@param name string
---@param rate integer
---@param id integer
---@param retry_after? any Seconds for which the cluster holds the next job back; nil: the turns have got jobs.
function M.now.finish(asker, name, rate, id, retry_after)
  local dispatcher = dispatchers.find(asker.node, name, rate == POP)
  if dispatcher and asker:may_read(name, true) then
    local is_duration = type(retry_after) == "number" and retry_after >= 0
    wait_queues.check_count(rate, POP)
    dispatcher:end_grant(asker, math.max(rate, 0), id, is_duration and retry_after or nil)
  end
end

return M
