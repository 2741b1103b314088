--- Namesakes: subscriptions to one event whose nodes have the same name, such as those of a crashed client and of its next process.
--
-- The newest is the one that was written last. The replicated state has that order, so all nodes agree on it.
-- @module holt.emitter.namesakes
local core = require("holt.core")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")

local M = {}

local FIELDS = 4 -- A list of `core.emitter_list` has the event, id, name and metadata of each subscription.

---@class holt.Namesake
---@field id integer
---@field meta any
---@field lacks_meta? boolean A client fetches the metadata only when a listener needs it.

---The subscriptions of an emitter by event and name, the newest last. No list is empty.
---@alias holt.Namesakes table<string, holt.Namesake[]>

---@param event string
---@param name string
---@return string
local function key_of(event, name)
  return event .. "\0" .. name
end

---Record the write of a subscription, which becomes the newest of its event and name.
---@param all holt.Namesakes
---@param event string
---@param name string
---@param written holt.Namesake
function M.add(all, event, name, written)
  local key = key_of(event, name)
  all[key] = all[key] or {}
  table.insert(all[key], written)
end

---@param all holt.Namesakes
---@param event string
---@param name string
---@param id integer It need not be recorded.
function M.remove(all, event, name, id)
  local key = key_of(event, name)
  local others = lists.filter(all[key] or {}, function(namesake) return namesake.id ~= id end)
  all[key] = others[1] and others
end

---@param all holt.Namesakes
---@param event string
---@param name string
---@return holt.Namesake|nil
function M.newest(all, event, name)
  local group = all[key_of(event, name)]
  return group and group[#group]
end

---@param all holt.Namesakes
---@param event string
---@param name string
---@param id integer
---@return holt.Namesake|nil
function M.find(all, event, name, id)
  return (lists.find_by(all[key_of(event, name)] or {}, "id", id))
end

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
      local key = key_of(list[at], name)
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
