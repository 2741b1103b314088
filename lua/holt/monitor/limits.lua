--- What a node has in use of everything that has a limit: `limits` of its status.
-- @module holt.monitor.limits
local core = require("holt.core")
local tables = require("holt.util.tables")

local M = {}

---All limits of a node, by name.
---@param node holt.Node
---@return table<string, holt.Limit>
function M.of(node)
  return tables.assign(core.node_limits(node), (core.node_link_limits(node)))
end

---The limits that were reached, as lines for people.
---@param limits table<string, holt.Limit>
---@return string[]
function M.lines(limits)
  local lines = {}
  for name, limit in pairs(limits) do
    if limit.reached > 0 then
      local times = limit.reached == 1 and "once" or limit.reached .. " times"
      local option = limit.option or "max_" .. name
      local use = limit.used and ("; %d of %d in use"):format(limit.used, limit.max) or ""
      lines[#lines + 1] = ("%s: reached %s%s (option %s)"):format(name, times, use, option)
    end
  end
  table.sort(lines)
  return lines
end

return M
