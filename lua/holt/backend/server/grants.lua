--- The turns that a member has granted to its clients, and that they have yet to use.
--
-- - A client says that it has used its turns, or they lapse. After each lapse in a row more turns may be granted at once.
-- - No turn lapses while the cluster has no quorum.
-- @module holt.backend.server.grants
local core = require("holt.core")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local LAPSE = 0.25 -- seconds
local EXTRA_MAX = 31

---@class holt.Grants
---@field turns integer Of all grants.
---@field lapses integer How many grants have lapsed in a row. The owner resets it.
---@field package extra_max integer
---@field package list holt.WaitQueue In the order in which they lapse.
---@field package by_key table<string, table>
local Grants = {}
Grants.__index = Grants

---@param asker holt.Asker
---@param id any The client's name for some turns.
---@return string
function M.key(asker, id)
  return asker.connection .. " " .. tostring(id)
end

---@param key string
---@return boolean was_granted
function Grants:remove(key)
  local grant = self.by_key[key]
  if grant then
    self.list:remove(grant)
    self.by_key[key], self.turns = nil, self.turns - grant.count
  end
  return grant ~= nil
end

---@param key string It replaces an earlier grant with this key.
---@param count integer
---@param since? number When it was given, by default now. No grant that is there may be younger.
function Grants:add(key, count, since)
  self:remove(key)
  self.by_key[key] = self.list:push({ key = key, count = count, due = (since or core.now()) + LAPSE })
  self.turns = self.turns + count
end

function Grants:clear()
  while self.list.first do
    self:remove(self.list.first.key)
  end
end

---When the next grant lapses.
---@return number
function Grants:next_due()
  return self.list.first and self.list.first.due or math.huge
end

---How many turns may be granted beyond what there is to get, so that many frozen clients are passed soon.
---@return integer
function Grants:extra()
  return self.lapses < 2 and 0 or math.floor(math.min(2 ^ (self.lapses - 1) - 1, self.extra_max))
end

---Remove the grants whose time is over. It may wait.
---@param node holt.Node
---@return boolean has_lapsed
function Grants:lapse(node)
  local now, has_lapsed = core.now(), false
  if self:next_due() > now then
    return false
  elseif not core.cluster_wait(node, "barrier", LAPSE) then
    core.sleep(LAPSE / 10)
    return false
  end
  while self:next_due() <= now do
    has_lapsed = self:remove(self.list.first.key)
    self.lapses = self.lapses + 1
  end
  return has_lapsed
end

---@param extra_max? integer The limit of `extra`.
---@return holt.Grants
function M.new(extra_max)
  return setmetatable({ list = wait_queue.new(), by_key = {}, turns = 0, lapses = 0, extra_max = extra_max or EXTRA_MAX }, Grants)
end

return M
