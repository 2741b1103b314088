--- The warning of a node whose files were deleted while it runs.
-- @module holt.node.deleted_data
local core = require("holt.core")

local M = {}

---@class holt.Node
---@field _is_data_deleted? true Files that it writes to were deleted from its data directory.
---@field _lacks_member_file? true Its identity or its current snapshot was deleted, and has not been written again.
---@field _has_opened_journal? true Its store has journals, even if none is open now.

---@param node holt.Node
---@return string
local function remedy(node)
  local is_member = node.cluster_settings.has_cluster and node.backend.holds_state(node)
  if not is_member and not node._has_opened_journal then
    return "restart it while it reaches a member, so that it stores its offline maps again"
  end
  return ("before you stop it, save the data with `holt backup FILE --local --journals --node %s` (docs/run/backup.md)"):format(node.name)
end

---@param node holt.Node
function M.report(node)
  node._is_data_deleted = true
  local text = "%s: files in the data directory '%s' were deleted, so this node loses their data when it stops; %s"
  core.log("warn", text:format(node.name, node:settings().data.value, remedy(node)))
end

---@param node holt.Node
---@param name string The deleted identity or snapshot of a member; "" when both exist again.
function M.report_member_file(node, name)
  node._lacks_member_file = name ~= "" or nil
  if node._is_data_deleted then
    return
  end
  local data = node:settings().data.value
  if name == "" then
    core.log("info", ("%s: the data directory '%s' has its identity and snapshot again"):format(node.name, data))
    return
  end
  local text = "%s: '%s/%s' was deleted, so this member cannot start again; `holt member scrub --node %s` repairs that. "
    .. "If the alert data_deleted stays, then %s"
  core.log("warn", text:format(node.name, data, name, node.name, remedy(node)))
end

return M
