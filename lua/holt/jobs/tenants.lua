--- The tenants of a queue: their names and their pauses. runtime/objects/jobs/index/tenant.c has the limits.
-- @module holt.jobs.tenants
local core = require("holt.core")
local job = require("holt.jobs.job")
local object = require("holt.objects.object")
local options = require("holt.util.options")

local M = {}

local OP = object.ops("queue")

---Bytes of a name.
M.NAME_MAX = core.constants.limit.tenant

---Raise at the script's line unless the text can name a tenant.
---@param call string For the message.
---@param tenant string
function M.check(call, tenant)
  if tenant == "" or #tenant > M.NAME_MAX then
    error(("%s: option 'tenant' has 1 to %d bytes when valid; this value is empty or too long"):format(call, M.NAME_MAX),
      options.script_level())
  end
end

---@param queue holt.Queue
---@param method "pause"|"resume"
---@param opts { tenant: string, seconds?: number, timeout?: number, fence?: integer }
---@return true|nil ok
---@return holt.Error? err
function M.pause(queue, method, opts)
  M.check("queue:" .. method, opts.tenant)
  local numbers = { method == "pause" and 1 or 0, opts.seconds and math.max(1, job.ms(opts.seconds)) or 0 }
  local args = { numbers = numbers, texts = { opts.tenant } }
  return object.change(queue, method, OP.pause_tenant, object.write_options(opts), args, function()
    return true
  end)
end

return M
