--- Clients with the same schedule all want to write its entry at the same time. Their member lets one of them try, and sends the others
-- away when the entry has changed.
-- @module holt.schedule.backend.server
local claims = require("holt.schedule.claims")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local wait_queues = require("holt.backend.server.wait_queue")

local M = { later = {} }

---`about` of a wait queue has the `id` of a schedule, and the `due`, `plan` and `last` that its waiters have read.
---@type holt.WaitRules
local RULES = {
  kind = "map",
  codec = codecs.msgpack,
  room = function(waits)
    local seen = waits.about
    local entry, err = core.object_get(waits.box, seen.id)
    entry = type(entry) == "table" and entry or {}
    local has_changed = entry.due ~= seen.due or entry.plan ~= seen.plan
    local has_moved = seen.last ~= (entry.last or false)
    if err or has_changed or has_moved then
      waits:dismiss()
    end
    return 1
  end,
}

---True: the client may write the entry that it has read. False: the entry has changed.
---@param asker holt.Asker
---@param id string
---@param due? integer
---@param plan? string
---@param last integer|false False: the entry has none.
---@return boolean
function M.later.wait(asker, id, due, plan, last)
  local key = table.concat({ id, due or "", plan or "", last or "" }, "\0")
  local waits = wait_queues.open(asker, RULES, claims.MAP, key, { id = id, due = due, plan = plan, last = last })
  return waits:wait(asker, id, 1) > 0
end

return M
