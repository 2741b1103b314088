--- What the workers of a client ask: which of their leases have ended, and whether the queue knows their script's options.
-- Its producers wait for room here.
-- @module holt.jobs.backend.server.workers
local core = require("holt.core")
local lease_watch = require("holt.jobs.lease_watch")
local must = require("holt.util.must")
local room = require("holt.jobs.room")

local M = { now = {}, later = {} }

---@param asker holt.Asker
---@param name string
---@param leases holt.LeaseKey[]
---@param wait number
---@return integer[]
function M.later.ended_leases(asker, name, leases, wait)
  must(asker:may_read(name))
  return lease_watch.await(asker.node, name, leases, wait)
end

---@param asker holt.Asker
---@param name string
---@param ... string
---@return boolean|nil
---@return holt.Error? err
function M.now.has_declaration(asker, name, ...)
  must(asker:may_read(name, true))
  return core.queue_has_declaration(asker.node, name, ...)
end

---Every client asks this for each queue that it opens, so a missing permission is no error.
---@param asker holt.Asker
---@param name string
---@param declarer string
---@return holt.QueueValues|nil
---@return holt.Error? err
function M.now.declared_options(asker, name, declarer)
  if not (asker:may_read(name, true) or asker:may_produce(name, true)) then
    return {}
  end
  return core.queue_declared_options(asker.node, name, declarer)
end

---@param asker holt.Asker
---@param name string
local function check_producer(asker, name)
  if not asker:may_produce(name, true) then
    must(asker:may_read(name))
  end
end

---@param asker holt.Asker
---@param name string
---@param id string
---@return integer|nil
function M.now.find_duplicate(asker, name, id)
  check_producer(asker, name)
  return core.queue_duplicate(asker.node, name, id)
end

---@param asker holt.Asker
---@param name string
---@return boolean
function M.later.await_room(asker, name)
  check_producer(asker, name)
  return room.await(asker.node, name, math.huge)
end

return M
