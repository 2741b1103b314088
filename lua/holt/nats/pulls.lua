--- Messages of pull consumers. They arrive under the subject under which they are stored, so only their reply subject tells whose they are.
-- The rest of a batch, and a message that comes after its request has timed out, wait here for the next requests to that consumer.
-- @module holt.nats.pulls
local message = require("holt.nats.message")

local M = {}

local SUBJECTS_MAX = 1000 -- It remembers the subjects of at least so many consumers.

---@class holt.NatsPulls
---@field queues table<string, { first: integer, last: integer, [integer]: holt.NatsMessage }> By request subject; none is empty.
---@field subjects table<string, string> Of the last pull, by consumer. Consumers of two domains or accounts may have one name.
---@field older_subjects table<string, string>
---@field subject_count integer
---@field count integer
---@field bytes integer
local Pulls = {}
Pulls.__index = Pulls

---@return holt.NatsPulls
function M.new()
  return setmetatable({ queues = {}, subjects = {}, older_subjects = {}, subject_count = 0, count = 0, bytes = 0 }, Pulls)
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

---Further messages of a consumer belong to requests with this subject.
---@param subject string Of a request.
---@param consumer? string By default the one that the subject names, if any.
function Pulls:expect(subject, consumer)
  consumer = consumer or subject:find(".MSG.NEXT.", 1, true) and pulled_by(subject)
  if not consumer then
    return
  elseif not self.subjects[consumer] then
    if self.subject_count == SUBJECTS_MAX then
      self.older_subjects, self.subjects, self.subject_count = self.subjects, {}, 0
    end
    self.subject_count = self.subject_count + 1
  end
  self.subjects[consumer] = subject
end

---@param consumer string
---@return string|nil subject Of the requests that its messages belong to.
function Pulls:subject_of(consumer)
  return self.subjects[consumer] or self.older_subjects[consumer]
end

---@param subject string Of the requests that may take it.
---@param held holt.NatsMessage
function Pulls:hold(subject, held)
  local queue = self.queues[subject] or { first = 1, last = 0 }
  self.queues[subject] = queue
  queue.last = queue.last + 1
  queue[queue.last] = held
  self.count = self.count + 1
  self.bytes = self.bytes + size_of(held)
end

---@param subject string Of a request.
---@return holt.NatsMessage|nil oldest Of the messages that wait for such a request.
function Pulls:take(subject)
  local queue = self.queues[subject]
  if not queue then
    return nil
  end
  local held = queue[queue.first]
  queue[queue.first] = nil
  queue.first = queue.first + 1
  if queue.first > queue.last then
    self.queues[subject] = nil
  end
  self.count = self.count - 1
  self.bytes = self.bytes - size_of(held)
  return held
end

return M
