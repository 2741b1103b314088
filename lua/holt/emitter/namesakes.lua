--- Namesakes: subscriptions to one event whose nodes have the same name, such as those of a crashed client and of its next process.
--
-- The newest is the one that was written last. The replicated state has that order, so all nodes agree on it.
-- @module holt.emitter.namesakes
local core = require("holt.core")
local tables = require("holt.util.tables")

local M = {}

local FIELDS = 4 -- A list of `core.emitter_list` has the event, id, name and metadata of each subscription.

---@param box holt.Box
---@param list any[]
---@param positions integer[] The positions in `list` of one group of namesakes.
local function sort_group(box, list, positions)
  local group = {}
  for i, at in ipairs(positions) do
    local revision = core.object_item(box, core.subscription_key(list[at + 1], list[at]))
    group[i] = { revision = revision or 0, table.unpack(list, at, at + FIELDS - 1) }
  end
  for i, fields in ipairs(tables.sort_by(group, "revision")) do
    table.move(fields, 1, FIELDS, positions[i], list)
  end
end

---At a member: `core.emitter_list`. With `has_meta` or `is_ordered`, each subscription comes after its older namesakes.
---@param box holt.Box
---@param only holt.SubscriptionFilter
---@return any[]|nil
---@return holt.Error? err
function M.list(box, only)
  local list, err = core.emitter_list(box, only.event, only.id or only.node, only.one_per, only.has_meta)
  if not list or not (only.has_meta or only.is_ordered) then
    return list, err
  end
  local groups = {} ---@type table<string, integer[]>
  for at = 1, #list, FIELDS do
    local name = list[at + 2]
    if name then
      local key = list[at] .. "\0" .. name
      groups[key] = groups[key] or {}
      table.insert(groups[key], at)
    end
  end
  for _, positions in pairs(groups) do
    if positions[2] then
      sort_group(box, list, positions)
    end
  end
  return list
end

return M
