--- Messages of pull consumers. They arrive under the subject under which they are stored, so only their reply subject tells whose they are.
-- The rest of a batch, and a message that comes after its request has timed out, wait here for the next requests to that consumer.
-- @module holt.nats.pulls
local message = require("holt.nats.message")

local M = {}

---@class holt.NatsPulls
---@field queues table<string, { first: integer, last: integer, [integer]: holt.NatsMessage }> By consumer; none is empty.
---@field count integer
---@field bytes integer
local Pulls = {}
Pulls.__index = Pulls

---@return holt.NatsPulls
function M.new()
  return setmetatable({ queues = {}, count = 0, bytes = 0 }, Pulls)
end

---@param reply string The reply subject of a message.
---@return string|nil consumer "STREAM.CONSUMER"
function M.consumer_of(reply)
  return reply:match("^%$JS%.ACK%.[^.]+%.[^.]+%.([^.]+%.[^.]+)" .. ("%.%d+"):rep(5)) -- after a domain and an account
    or reply:match("^%$JS%.ACK%.([^.]+%.[^.]+)")
end

---@param subject string Of a request.
---@return string|nil consumer
local function pulled_by(subject)
  return subject:match("%.CONSUMER%.MSG%.NEXT%.([^.]+%.[^.]+)$")
end

---@param requests table<string, holt.NatsPending>
---@param consumer string
---@return holt.NatsPending|nil oldest Of the requests that pull from that consumer.
function M.find_request(requests, consumer)
  local oldest ---@type holt.NatsPending|nil
  for _, pending in pairs(requests) do
    local pulled = pulled_by(pending.subject)
    if not pending.subject:find(".CONSUMER.", 1, true) then -- An account may import the subject under another name.
      pulled = pending.subject:match("%.([^.]+%.[^.]+)$")
    end
    if pulled == consumer and not (oldest and oldest.number < pending.number) then
      oldest = pending
    end
  end
  return oldest
end

---@param held holt.NatsMessage
---@return integer bytes
local function size_of(held)
  return message.OVERHEAD + #held.subject + #held.payload + message.header_bytes(held.headers or {})
end

---@param consumer string
---@param held holt.NatsMessage
function Pulls:hold(consumer, held)
  local queue = self.queues[consumer] or { first = 1, last = 0 }
  self.queues[consumer] = queue
  queue.last = queue.last + 1
  queue[queue.last] = held
  self.count = self.count + 1
  self.bytes = self.bytes + size_of(held)
end

---@param subject string Of a request.
---@return holt.NatsMessage|nil oldest Of the messages that wait for such a request.
function Pulls:take(subject)
  local consumer = self.count > 0 and pulled_by(subject)
  local queue = self.queues[consumer]
  if not consumer or not queue then
    return nil
  end
  local held = queue[queue.first]
  queue[queue.first] = nil
  queue.first = queue.first + 1
  if queue.first > queue.last then
    self.queues[consumer] = nil
  end
  self.count = self.count - 1
  self.bytes = self.bytes - size_of(held)
  return held
end

return M
