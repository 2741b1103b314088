--- A group that has signaled a workflow *feeds* it. This is the journal's part: what is stored about that, and which handler is running.
-- holt.workflow.feeds does the rest.
--
-- A group has the name "journal:" DIGEST among the outboxes of a workflow. `holt.places` has its record under "%feeds:" NAME.
-- @module holt.journal.feeds
local core = require("holt.core")
local reading = require("holt.objects.object.reading")
local scope = require("holt.script.scope")

local M = {}

M.MAP, M.PREFIX = "holt.places", "%feeds:"

local NAME_PREFIX, DIGEST_BYTES = "journal:", 8

---@class holt.FeedRecord
---@field journal string
---@field group string
---@field cluster string The id of the cluster in which the group may answer. Any other cluster is restored, and not yet released.
---@field workflows table<string, true>

---By their tasks, the members of groups.
---@type table<lightuserdata, holt.GroupMember>
M.members = {}

---The member of a group whose handler the running task works for.
---@return holt.GroupMember|nil
function M.current()
  local task = core.current()
  local member = M.members[scope.callers[task] or task]
  return member and member.items and member
end

---@param id string Of a group.
---@return string
function M.name_of(id)
  return NAME_PREFIX .. core.to_hex(core.digest("sha256", id):sub(1, DIGEST_BYTES))
end

---Whether a name among the outboxes of a workflow is that of a group.
---@param name string
---@return boolean
function M.is_name(name)
  return name:sub(1, #NAME_PREFIX) == NAME_PREFIX
end

---@param node holt.Node
---@return holt.Map
function M.map(node)
  return reading.own(node:map(M.MAP))
end

return M
