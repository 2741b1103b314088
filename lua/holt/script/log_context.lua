--- The fields that a line of holt.log gets from the handler that writes it: its event, job or run, and its tenant.
-- They are worked out when a line is written, so a handler that writes none pays nothing.
-- @module holt.script.log_context
local core = require("holt.core")
local log_fields = require("holt.util.log_fields")
local records = require("holt.script.records")

local M = {}

local providers = {} ---@type table<lightuserdata, { fields_of: function, source: any }> By task.

local Provider = {
  __close = function(self)
    providers[self.task] = nil
  end,
}

---Until the result is closed, `fields_of(source)` gives the fields of the running task.
---@param fields_of fun(source: any): ...
---@param source any
---@return table
function M.provide(fields_of, source)
  local task = assert(core.current())
  providers[task] = setmetatable({ task = task, fields_of = fields_of, source = source }, Provider)
  return providers[task]
end

---The names and values of the running task's fields, in turn. A field without a value is not written.
---@return any ...
function M.fields()
  local provider = providers[core.current()]
  if provider then
    return provider.fields_of(provider.source)
  end
  local record = records.get()
  if not record or record.kind == "task" then
    return
  end
  local event = core.event()
  if event then
    return "subject", event.subject, "event", event.id, "origin", event.origin
  end
  return record.kind, record.name
end

---The same as a list, for a task that the handler starts.
---@return any[]|nil
function M.capture()
  local list = table.pack(M.fields())
  for i = 1, list.n do
    list[i] = list[i] or false
  end
  return list[1] and list
end

log_fields.get = M.fields

return M
