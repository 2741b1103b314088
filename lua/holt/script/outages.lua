--- Records whether an HTTP server has told a task to try again later. The HTTP client returns such a response without an error, so the
-- failure that a handler makes of it has no code.
-- @module holt.script.outages
local branches = require("holt.script.branches")
local core = require("holt.core")

local M = {}

-- The status 500 is not listed, because one bad request can cause it for ever.
local STATUSES = { [408] = true, [429] = true, [502] = true, [503] = true, [504] = true }

---@class holt.OutageWatch
---@field status? integer That of the last response, if it asks for a later attempt.
---@field package task lightuserdata
---@field package newest integer The number of the newest request when that response came.
local Watch = {}

local watches = {} ---@type table<lightuserdata, holt.OutageWatch>

function Watch:__close()
  watches[self.task] = nil
end

---Watch the responses of the running task and of its branches, until the result is closed.
---@return holt.OutageWatch
function M.watch()
  local watch = setmetatable({ task = assert(core.current()), newest = 0 }, Watch)
  watches[watch.task] = watch
  return watch
end

---Record a response of the running task. Only a request that began after an outage clears that outage, because the
---branches of `holt.all` finish in any order.
---@param status integer
---@param number integer Of its request. Requests are numbered as they begin.
---@param newest integer Of the newest request.
function M.note_response(status, number, newest)
  local watch = watches[branches.root_task()]
  if watch and STATUSES[status] then
    watch.status = status
    watch.newest = newest
  elseif watch and number > watch.newest then
    watch.status = nil
  end
end

return M
