--- A member takes the reports of its clients. The other side is holt.fleet.reporter.
-- @module holt.fleet.server
local core = require("holt.core")

local M = { now = {} }

---@class holt.Asker
---@field client_name? string From its first report. The last report may be read after the link has ended.
---@field client_boot? string

---The link says whose report it is, so a client cannot report for another.
---@param asker holt.Asker
---@param report any
---@return true
function M.now.report(asker, report)
  if not asker.client_name then
    asker.client_name, asker.client_boot = core.client_identity(asker.node, asker.connection)
  end
  local recorder = asker.node.fleet_recorder
  if recorder and asker.client_name then
    recorder:reported(asker.client_name, asker.client_boot, report)
  end
  return true
end

return M
