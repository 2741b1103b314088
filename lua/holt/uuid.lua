--- `holt.uuid`: UUIDs of versions 4 and 7 (RFC 9562). Chance and time come from the env.
-- @module holt.uuid
local core = require("holt.core")
local options = require("holt.util.options")

local M = {}

local COUNTER_BITS = 42 -- of version 7, behind the milliseconds; 32 random bits follow (section 6.2, method 1)

local last_ms, counter = 0, 0

---@param version integer
---@param head integer 48 bits.
---@param middle integer Its low 12 bits count.
---@param tail integer Its low 62 bits count.
---@return string
local function text_of(version, head, middle, tail)
  return core.uuid_text(head << 16 | version << 12 | middle & 0xfff, 1 << 63 | tail & 0x3fffffffffffffff)
end

---@return string
function M.v4()
  local bits = core.random()
  return text_of(4, bits >> 16, bits, core.random())
end

---While the clock stands or is behind the last UUID, the counter rises. It begins in its lower half, which leaves room for 2^41.
---@return string
function M.v7()
  local now_ms = math.floor(core.wall() * 1000)
  if now_ms > last_ms then
    last_ms, counter = now_ms, core.random() >> 64 - COUNTER_BITS + 1
  else
    counter = counter + 1
  end
  return text_of(7, last_ms, counter >> COUNTER_BITS - 12, counter << 32 | core.random() >> 32)
end

options.take_none(M, "holt.uuid.", "v4 v7")

return M
