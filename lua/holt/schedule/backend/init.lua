--- The field of `node.backend` for schedules, at a member and at a client. The member's answer to a client is in server.lua.
-- @module holt.schedule.backend
local ask = require("holt.backend.client.ask")
local core = require("holt.core")

---@class holt.ScheduleBackend
local member = {}

---Wait until this node should try to replace the entry of a schedule; false: the entry has changed.
---@type fun(map: holt.Map, id: string, found: table): boolean|nil, holt.Error?
function member.await_schedule()
  return true
end

---@type holt.ScheduleBackend
local client = {
  await_schedule = function(map, id, found) -- Of the clients of one member, one tries.
    return ask.call(map.node, core.cap_timeout(map.timeout), "schedules.wait", id, found.due, found.plan, found.last or false)
  end,
}

return { member = member, client = client }
