--- A table whose keys are authors, split by their first two digits. Lua resizes and traverses a table in one step, which would block
-- the loop with the authors of some ten thousand starts. It supports indexing only, and neither `pairs` nor `next`.
-- @module holt.journal.by_author
local M = {}

local ByAuthor = {}

---@param author string
---@return integer
local function shard_of(author)
  local first, second = author:byte(1, 2)
  return first << 8 | (second or 0)
end

function ByAuthor:__index(author)
  local shard = rawget(self, shard_of(author))
  return shard and shard[author]
end

function ByAuthor:__newindex(author, value)
  local number = shard_of(author)
  local shard = rawget(self, number)
  if not shard then
    shard = {}
    rawset(self, number, shard)
  end
  shard[author] = value
end

---@return table<string, any>
function M.new()
  return setmetatable({}, ByAuthor)
end

return M
