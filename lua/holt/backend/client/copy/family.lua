--- The stored copies of one map, by their prefixes. It finds those that share keys with a copy, whatever the number of the others.
-- Only the head of a copy tells its prefix, so each copy is a candidate until its head was read. An id never gets another prefix.
-- @module holt.backend.client.copy.family
local tables = require("holt.util.tables")

local M = {}

---@class holt.CopyFamily
---@field package has_head table<string, true> By id.
---@field package unread table<string, true> The ids whose prefix is not known.
---@field package ids table<string, table<string, true>> By prefix. They may have lost their heads.
---@field package prefixes string[] The keys of `ids`, in order.
local Family = {}
Family.__index = Family

---@param prefixes string[]
---@param prefix string
---@return integer place Of the first one that is not less.
local function place_of(prefixes, prefix)
  local low, high = 1, #prefixes + 1
  while low < high do
    local middle = (low + high) // 2
    if prefixes[middle] < prefix then
      low = middle + 1
    else
      high = middle
    end
  end
  return low
end

---@param id string
function Family:add_unread(id)
  self.has_head[id], self.unread[id] = true, true
end

---@param id string
---@param prefix? string
function Family:add(id, prefix)
  prefix = prefix or ""
  if not self.ids[prefix] then
    self.ids[prefix] = {}
    table.insert(self.prefixes, place_of(self.prefixes, prefix), prefix)
  end
  self.has_head[id], self.unread[id], self.ids[prefix][id] = true, nil, true
end

---@param id string
function Family:remove(id)
  self.has_head[id], self.unread[id] = nil, nil
end

---@param id string
---@return boolean
function Family:has(id)
  return self.has_head[id] == true
end

---The ids of the copies that may have keys with this prefix, in order.
---@param prefix? string
---@return string[]
function Family:candidates(prefix)
  prefix = prefix or ""
  local found = tables.merged(self.unread, {})
  local function take(other)
    for id in pairs(self.ids[other] or {}) do
      found[id] = self.has_head[id]
    end
  end
  for length = 0, #prefix - 1 do
    take(prefix:sub(1, length))
  end
  for place = place_of(self.prefixes, prefix), #self.prefixes do
    if self.prefixes[place]:sub(1, #prefix) ~= prefix then
      break
    end
    take(self.prefixes[place])
  end
  return tables.keys(found)
end

---@return holt.CopyFamily
function M.new()
  return setmetatable({ has_head = {}, unread = {}, ids = {}, prefixes = {} }, Family)
end

return M
