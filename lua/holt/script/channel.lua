--- holt.channel: a bounded queue of values between the tasks of one process.
--
-- A sender needs a permit of `room`, and a receiver one of `stock`. A value moves only while its own task runs, and after that task
-- was checked for a cancel. So a call that times out or is canceled has moved nothing, and its permit passes to the next task.
-- @module holt.script.channel
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local errors = require("holt.errors")
local habits = require("holt.util.habits")
local options = require("holt.util.options")
local semaphore = require("holt.util.semaphore")

local M = {}

---@class holt.ChannelState
---@field buffer table<integer, any>
---@field first integer The index of the oldest value.
---@field last integer The index of the newest value.
---@field room holt.LocalSemaphore
---@field stock holt.LocalSemaphore
---@field capacity integer
---@field is_closed boolean
local Channel = { __name = "holt.channel" }
Channel.__index = Channel

---@param permits holt.LocalSemaphore
---@param timeout? number
---@return boolean has_permit
local function acquire(permits, timeout)
  if timeout == 0 and not permits:is_free() then
    return false
  elseif not permits:acquire(timeout and core.now() + timeout) then
    return false
  end
  local is_wanted, err = pcall(core.raise_if_canceled)
  if not is_wanted then
    permits:release()
    error(err, 0)
  end
  return true
end

---@param self holt.ChannelState
---@return boolean
local function is_finished(self)
  return self.is_closed and self.last < self.first
end

---@param value any
---@param opts? holt.Timeout
---@return true|nil ok
---@return holt.Error? err
function Channel:send(value, opts)
  local timeout = arguments.timeout("channel:send", opts)
  if value == nil then
    arguments.refuse("channel:send", "the value is nil; to send an empty value, pass holt.null")
  end
  local has_room = not self.is_closed and acquire(self.room, timeout)
  if self.is_closed then
    return errors.fail("closed", "channel:send: the channel is closed")
  elseif not has_room then
    return errors.fail("timeout", ("channel:send: the channel is still full after %g s"):format(timeout))
  end
  self.last = self.last + 1
  self.buffer[self.last] = value
  self.stock:release()
  return true
end

---@param self holt.ChannelState
---@param what string
---@param timeout? number
---@return any value
---@return holt.Error? err
local function receive(self, what, timeout)
  local has_value = not is_finished(self) and acquire(self.stock, timeout)
  if is_finished(self) then
    return errors.fail("closed", what .. ": the channel is closed")
  elseif not has_value then
    return errors.fail("timeout", ("%s: the channel is still empty after %g s"):format(what, timeout))
  end
  local value = self.buffer[self.first]
  self.buffer[self.first] = nil
  self.first = self.first + 1
  self.room:release()
  if is_finished(self) then
    self.stock:dismiss()
  end
  return value
end

---@param opts? holt.Timeout
---@return any value
---@return holt.Error? err
function Channel:receive(opts)
  return receive(self, "channel:receive", arguments.timeout("channel:receive", opts))
end

---@param opts? holt.Timeout
---@return fun(): any
function Channel:values(opts)
  local timeout = arguments.timeout("channel:values", opts)
  return function()
    local value, err = receive(self, "channel:values", timeout)
    if err and err.code ~= "closed" then
      error(err, 0)
    end
    return value
  end
end

---@return boolean was_open
function Channel:close()
  if self.is_closed then
    return false
  end
  self.is_closed = true
  self.room:dismiss()
  if is_finished(self) then
    self.stock:dismiss()
  end
  return true
end

Channel.__close = Channel.close

---@return integer
function Channel:__len()
  return self.last - self.first + 1
end

---@return function
function Channel:__holt_ipairs()
  return habits.no_items(self, "write channel:values()")
end

---@return string
function Channel:__tostring()
  return ("holt.channel (%d of %d)"):format(#self, self.capacity)
end

options.check_self(Channel, "channel", "send receive values close")

---@param capacity integer
---@return holt.ChannelState
function M.new(capacity)
  local count = type(capacity) == "number" and math.tointeger(capacity)
  if not count or count < 1 then
    arguments.refuse("holt.channel", "the capacity must be an integer of at least 1, got %s", tostring(capacity))
  end
  local self = { buffer = {}, first = 1, last = 0, capacity = count, is_closed = false }
  self.room, self.stock = semaphore.new(count --[[@as integer]]), semaphore.new(0)
  return setmetatable(self, Channel)
end

return M
