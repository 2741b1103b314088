--- The list of schedules. It has no route, because holt's own names are closed to tokens; a client needs `read holt.schedules`.
-- @module holt.api.operations.schedules
local schema = require("holt.api.schema")
local tables = require("holt.util.tables")

---@param description string
---@return holt.api.Schema
local function time(description)
  return schema.integer(description .. " Seconds since 1970.")
end

---@param call holt.api.Call
---@param request table
---@return holt.ScheduleInfo[]
local function list_schedules(call, request)
  local schedule, list = require("holt.schedule"), {}
  call:reach("schedules", schedule.MAP)
  if not call.node.cluster_settings.has_cluster then
    return schedule.of_node(call.node)
  end
  for id, entry in call:open("map", { name = schedule.MAP, stale = request.stale }):pairs(call:reading(request)) do
    if type(id) == "string" and type(entry) == "table" and math.type(entry.due) == "integer" then
      list[#list + 1] = schedule.describe(call.node, id, entry)
    end
  end
  return list
end

---@type table<string, table>
return {
  schedule_list = {
    method = "schedules", verb = "schedules", rights = { schedules = "read" },
    audit = "never",
    summary = "List the schedules, each with `id`, `plan`, `last` (due time), `node` (which claimed it), `next` and `missed` (since "
      .. "when).",
    request = schema.object({ stale = schema.STALE }),
    answer = schema.list("In the order of their ids.", schema.object({
      id = schema.bytes(""), plan = schema.text("Its text and zone, or its interval."), last = time("The due time that was claimed last."),
      node = schema.text("The node that claimed it."), next = time("The next due time."),
      missed = time("The first due time after `last`, if no node has claimed it for a minute."),
    }, "id")),
    run = function(call, request)
      return tables.sort_by(list_schedules(call, request), "id")
    end,
  },
}
