--- Clients wait at their member for the items of a queue. It gives one turn for each item, none for jobs while the queue is paused
-- or their tenant is at its limit, and none faster than its rate. The other side is holt.backend.client.wait_queue.
-- @module holt.backend.server.queues
local core = require("holt.core")
local defer = require("holt.util.defer")
local desks = require("holt.backend.server.wait_queue")
local health = require("holt.cluster.health")
local tables = require("holt.util.tables")
local values = require("holt.jobs.option_values")

local M = { now = {}, later = {} }

local POP = -1 -- in place of a rate: a pause does not hold these waiters back
local IDLE_MAX = 1000000 -- workers that one question counts as
local PAUSED = core.constants.place.paused
local BURST = 0.1 -- seconds: the share of a rate that may be granted at once

---The stored options of the queue may have changed.
---@param desk holt.Desk
local function follow_rate(desk)
  local about, stored = desk.about, (core.object_jobs(desk.box) or {}).settings
  local interval = values.interval(stored and (stored.rate or 0) or about.rate)
  if interval ~= about.interval then
    about.interval, desk.needed_until = interval, 0
  end
end

---`about` of a desk has the `rate` of its clients, in jobs for a thousand seconds, and the `interval` between two turns in seconds.
---`needed_until` is the time of the next turn.
---@type holt.DeskRules
local RULES = {
  kind = "queue",
  room = function(desk)
    if health.is_unfit(desk.node) then
      return 0, true
    end
    local size, err, _, available = core.object_size(desk.box, true)
    size = desk.about.rate ~= POP and available or size
    if not size then -- for an object of another kind, the claim says what is wrong
      return err.code == "wrong_kind" and math.maxinteger // 2 or 0, true
    elseif size > 0 and desk.about.rate ~= POP then
      if core.object_number(desk.box, PAUSED) ~= 0 then
        return 0, true
      end
      follow_rate(desk)
    end
    return size, size > 0 and desk.about.interval > 0
  end,
  give = function(desk, count)
    local now, each = core.now(), desk.about.interval
    if each == 0 then
      return count
    end
    local from = math.max(desk.needed_until, now - BURST)
    count = from > now and 0 or math.min(count, 1 + math.floor((now - from) / each))
    desk.needed_until = from + count * each
    return count
  end,
}

---@type table<holt.Node, table<string, integer>>
local idle = setmetatable({}, { __mode = "k" })

---@param node holt.Node
---@param name string
---@param step integer
local function count_idle(node, name, step)
  idle[node] = idle[node] or {}
  local count = (idle[node][name] or 0) + step
  idle[node][name] = count ~= 0 and count or nil
end

---How many workers of clients wait at this member for a job, by the name of the queue. The table is new.
---@param node holt.Node
---@return table<string, integer>
function M.idle_workers(node)
  return tables.merged(idle[node] or {})
end

---Wait for up to `wanted` turns; returns how many.
---@param asker holt.Asker
---@param name string
---@param rate integer
---@param id integer
---@param wanted integer
---@param waiting? integer How many tasks of the client wait. Default `wanted`.
---@return integer
function M.later.wait(asker, name, rate, id, wanted, waiting)
  desks.check_count(rate, POP)
  desks.check_count(wanted, 1)
  desks.check_count(waiting or wanted, 1)
  local desk = desks.open(asker, RULES, name, rate, { rate = rate, interval = 0 })
  local workers = rate ~= POP and math.min(waiting or wanted, IDLE_MAX) or 0
  count_idle(asker.node, name, workers)
  local _ <close> = defer(function() count_idle(asker.node, name, -workers) end)
  return (desk:wait(asker, id, wanted))
end

---@param asker holt.Asker
---@param name string
---@param rate integer
---@param id integer
---@param held_back? number Seconds for which the cluster holds the next job back; nil: the turns have got jobs.
function M.now.finish(asker, name, rate, id, held_back)
  local desk = desks.find(asker, RULES, name, rate)
  if desk and desk:finish(asker, id) and desk.about.interval > 0 and held_back then
    desk.needed_until = core.now() + math.min(held_back, desk.about.interval)
  end
end

return M
