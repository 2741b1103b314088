--- Holds records of bytes until they are read back in order: in memory, and beyond a limit in a temporary file.
-- @module holt.cli.lib.transfer.spool
local transfer = require("holt.cli.lib.transfer")

local M = {}

local MEMORY_BYTES = 16 * 1024 * 1024

---@class holt.Spool
---@field private kept string[] The first records.
---@field private bytes integer Of those.
---@field private file? file* The others, each behind its length.
local Spool = {}
Spool.__index = Spool

---@generic T
---@param value T|nil
---@param why? string
---@return T
local function must(value, why)
  return value or transfer.fail("cannot keep the checked lines in a temporary file: %s; nothing was changed", why)
end

---@return holt.Spool
function M.new()
  return setmetatable({ kept = {}, bytes = 0 }, Spool)
end

---@param record string
function Spool:add(record)
  if self.bytes < MEMORY_BYTES then
    self.kept[#self.kept + 1], self.bytes = record, self.bytes + #record
    return
  end
  self.file = self.file or must(io.tmpfile())
  must(self.file:write(string.pack("<s4", record)))
end

---All records, once the last one is added.
---@return fun(): string|nil
function Spool:records()
  local at, file = 0, self.file
  if file then
    must(file:flush())
    must(file:seek("set"))
  end
  return function()
    at = at + 1
    if at <= #self.kept or not file then
      return self.kept[at]
    end
    local length, why = file:read(4)
    assert(not why, why)
    return length and assert(file:read((string.unpack("<I4", length))))
  end
end

function Spool:close()
  if self.file then
    self.file:close()
    self.file = nil
  end
end

Spool.__close = Spool.close

return M
