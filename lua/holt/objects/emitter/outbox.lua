--- What is on its way to one member: bounded in bytes; whoever comes beyond that waits, first come, first served.
-- @module holt.objects.emitter.outbox
local core = require("holt.core")
local errors = require("holt.errors")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local BYTES_MAX = 16 * 1024 * 1024
local STALLED = 1 -- seconds without an answer, with a full box

---@class holt.Outbox
local Outbox = {}
Outbox.__index = Outbox

local function fits(self, size)
  return self.bytes == 0 or self.bytes + size <= BYTES_MAX
end

-- Those that waited longest get what room there is.
local function admit(self)
  while self.waiters.first and fits(self, self.waiters.first.size) do
    self.bytes = self.bytes + self.waiters.first.size
    self.waiters:wake(self.waiters.first, true)
  end
end

---An empty one.
---@return holt.Outbox
function M.new()
  local self = setmetatable({ bytes = 0, heard = 0 }, Outbox)
  self.waiters = wait_queue.new(function() admit(self) end)
  return self
end

---Take room for `size` bytes, which are to be given back. An empty box has room for anything.
---@param size integer
---@param timeout number
---@param is_hasty? boolean Do not wait for one that has answered nothing for a second.
---@return true|nil ok
---@return holt.Error? err buffer_full, stalled
function Outbox:take(size, timeout, is_hasty)
  if not self.waiters.first and fits(self, size) then
    self.bytes = self.bytes + size
    return true
  end
  local deadline = core.now() + timeout
  local place <close> = self.waiters:push({ size = size })
  while core.now() < deadline and not (is_hasty and self.is_stalled) do
    local since = core.now()
    if place:wait(math.min(since + STALLED, deadline)) then
      self.is_stalled = false
      return true
    end
    self.is_stalled = self.heard < since and core.now() >= since + STALLED
  end
  return errors.fail(
    self.is_stalled and "stalled" or "buffer_full",
    ("%d bytes are on their way already%s; this was not sent"):format(
      self.bytes,
      self.is_stalled and ", and none of them was answered for a second" or ""
    )
  )
end

---Give room back.
---@param size integer
---@param was_answered? boolean
function Outbox:give(size, was_answered)
  self.bytes = self.bytes - size
  if was_answered then
    self.heard, self.is_stalled = core.now(), false
  end
  admit(self)
end

---Nothing is in it and nobody waits.
---@return boolean
function Outbox:is_empty()
  return self.bytes == 0 and not self.waiters.first
end

return M
