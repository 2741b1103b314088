--- Finds the subscribed nodes that are absent, so that `publish` can stop waiting for them.
--
-- - A node owes a reply, and has given none between two checks: it becomes a *suspect*, and gets a request of the roll call each second.
--   A node answers that on arrival, however slow its subscribers are. Any reply ends the suspicion.
-- - On a narrow link that request waits behind the traffic of all senders. So a node whose link still carries bytes is never absent.
-- - A `publish` gives up on a node whose absence exceeds the handle's `absence_max`, and later ones skip that node.
-- - In the last second of a drain, every `publish` gives up on the nodes that have been absent for a second.
-- - This node has stood still: that time does not count.
--
-- One task for each member does all checks, so a `publish` whose replies come in time needs no timer of its own.
-- @module holt.emitter.absence
local core = require("holt.core")
local defer = require("holt.util.defer")
local drain = require("holt.script.drain")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local scope = require("holt.script.scope")
local send_queue = require("holt.emitter.send_queue")

local M = {}

local POLL = 0.1 -- seconds between two checks; a node falls silent without any notice
local OWN_DELAY = 1 -- A longer gap between two checks, in seconds, means that this process was paused.
local ROLL_TIMEOUT = 5 -- seconds, at least
local ROLL_PERIOD = 1 -- seconds between two roll calls of one node
local KEEP_FOR = 300 -- seconds for which a suspect is watched after the last event for it
local NARROW_LINK = 8000 -- bytes per second
local LAST_MOMENT = 1 -- seconds: the last part of a drain, and the absence that is enough then
local UNANSWERED = { timeout = true, unreachable = true, stalled = true, closed = true }

---"heard": bytes come from the node. "lost": it has no route, is silent, or is stopping. "unknown": the member cannot tell.
---@alias holt.RouteState "heard"|"lost"|"unknown"

---@class holt.Suspect
---@field queue holt.SendQueue
---@field answers integer The send queue's count of replies when the suspicion began.
---@field since number The start of its absence.
---@field transfer_time number Seconds that this node's earlier events to it would take on a narrow link.
---@field wanted_at number When there was last an event for the node.
---@field route? holt.RouteState

---@class holt.AbsenceDetector
---@field package task? holt.Task It runs the checks.
---@field package drain_task? holt.Task
local Detector = {}
Detector.__index = Detector

---@class holt.Node
---@field _absence_detector? holt.AbsenceDetector

---The error of an event that was not sent to an absent node.
---@param name string
---@return holt.Error
function M.not_sent(name)
  return errors.new("timeout", ("'%s' is absent; the event was not sent"):format(name), { node = name, may_have_run = false })
end

---@param node holt.Node
---@param subject string
---@param awaits_stopping boolean A stopping node counts as heard while it works on an event.
---@return holt.RouteState
local function route_to(node, subject, awaits_stopping)
  local state = core.node_route_state(node, subject)
  if state == "none" and awaits_stopping and core.node_expects_reply(node, subject) then
    return "heard"
  elseif state == "none" or state == "silent" then
    return "lost"
  end
  return state --[[@as holt.RouteState]]
end

--- Suspects ------------------------------------------------------------------------------------------------------------

---@param suspect holt.Suspect
---@return boolean
function Detector:is_suspected(suspect)
  return self.suspects[suspect.queue] == suspect and suspect.answers == suspect.queue:reply_count()
end

---@param suspect holt.Suspect
function Detector:forget(suspect)
  if self.suspects[suspect.queue] == suspect then
    self.suspects[suspect.queue] = nil
  end
end

---@param suspect holt.Suspect
---@return number seconds
local function absence_of(suspect)
  local waited = core.now() - suspect.since
  if suspect.route == "lost" then
    return waited
  elseif suspect.route == "unknown" then
    return waited - suspect.transfer_time
  end
  return 0
end

---@param queue holt.SendQueue
---@return boolean
function Detector:is_roll_due(queue)
  local called_at = self.called_at[queue]
  return not called_at or core.now() >= called_at + ROLL_PERIOD
end

-- It does not wait for the answer to the last request, which may have been lost with a link.
---@param suspect holt.Suspect
function Detector:call_roll(suspect)
  local function on_reply(_, is_heard, err)
    if is_heard ~= nil or not UNANSWERED[err.code] then
      self:forget(suspect)
    end
  end
  self.called_at[suspect.queue] = core.now()
  if suspect.route ~= "lost" then -- The return of a route shows without a request.
    local timeout = math.max(ROLL_TIMEOUT, 2 * self.absence_min)
    core.node_post(self.node, { suspect.queue.subject }, timeout, on_reply, nil, send_queue.ROLL_REQUEST)
  end
end

---@param before? holt.RouteState
---@param now holt.RouteState
---@return boolean
local function has_improved(before, now)
  if before == "lost" then
    return now ~= "lost"
  end
  return before == "unknown" and now == "heard"
end

---@param suspects holt.Suspect[]
---@param awaits_stopping? boolean As for `route_to`. It holds anyway while this node drains.
---@return holt.Suspect[] remaining
function Detector:update_routes(suspects, awaits_stopping)
  for _, suspect in ipairs(suspects) do
    local route = route_to(self.node, suspect.queue.subject, awaits_stopping or drain.is_draining(self.node))
    if not has_improved(suspect.route, route) then
      suspect.route = route
    else
      self:forget(suspect)
    end
    if suspect.route == "heard" then -- A link takes at least a second to find its node silent, so only that second may count.
      suspect.since = math.max(suspect.since, core.now() - 1)
    end
  end
  return lists.filter(suspects, function(suspect) return self:is_suspected(suspect) end)
end

--- Checks --------------------------------------------------------------------------------------------------------------

function Detector:forgive_own_delay()
  local delay = core.now() - self.checked_at
  if delay < OWN_DELAY then
    return
  end
  self.checked_at = core.now()
  for _, suspect in pairs(self.suspects) do
    suspect.since = suspect.since + delay
  end
end

function Detector:add_suspects()
  local now = core.now()
  local request_bytes ---@type table<string, integer>|nil
  for _, queue in pairs(self.node._send_queues or {}) do
    local answers = queue:awaits_reply() and queue:reply_count()
    if answers ~= self.checked_answers[queue] then
      self.checked_answers[queue] = answers
    elseif answers and not self.suspects[queue] and self:is_roll_due(queue) then
      request_bytes = request_bytes or core.node_request_bytes(self.node)
      local transfer_time = (request_bytes[queue.subject] or 0) / NARROW_LINK
      self.suspects[queue] = { queue = queue, answers = answers, since = now, transfer_time = transfer_time, wanted_at = now }
    end
  end
end

-- Drop the suspicions that have ended, and list the others. They are sorted, so that a simulation repeats itself.
---@return holt.Suspect[]
function Detector:select_suspects()
  local selected = {}
  for _, suspect in pairs(self.suspects) do
    if suspect.queue:awaits_reply() then
      suspect.wanted_at = core.now()
    end
    if core.now() > suspect.wanted_at + KEEP_FOR or not self:is_suspected(suspect) then
      self:forget(suspect)
    else
      table.insert(selected, suspect)
    end
  end
  table.sort(selected, function(a, b) return a.queue.id < b.queue.id end)
  return selected
end

-- End the calls of `publish` that have waited long enough for these nodes.
---@param suspects holt.Suspect[]
---@param hurried? string Only the calls for this client end ("" for none), but already after an absence of LAST_MOMENT.
function Detector:give_up(suspects, hurried)
  local absences = {}
  for _, suspect in ipairs(suspects) do
    local absence = absence_of(suspect)
    if hurried and absence >= LAST_MOMENT then
      absence = math.huge
    end
    absences[suspect.queue.subject] = absence
    suspect.queue:refuse_unsent(absence, M.not_sent, hurried)
  end
  if suspects[1] then
    core.node_expire_calls(self.node, absences, hurried)
  end
end

---@return boolean has_work A further check is needed.
function Detector:check()
  self:forgive_own_delay()
  self.checked_at = core.now()
  self:add_suspects()
  local suspects = self:select_suspects()
  self.is_quiet = next(self.suspects) == nil
  local overdue = {}
  for _, suspect in ipairs(suspects) do
    local is_due = self:is_roll_due(suspect.queue)
    if is_due then
      self:call_roll(suspect)
    end
    local needs_route = is_due or suspect.queue:awaits_reply()
    if needs_route and core.now() >= suspect.since + self.absence_min then
      table.insert(overdue, suspect)
    end
  end
  self:give_up(self:update_routes(overdue))
  local pool = self.node._send_pool
  local has_events = pool ~= nil and pool.bytes > 0
  return has_events or suspects[1] ~= nil
end

function Detector:run_checks()
  local _ <close> = defer(function()
    self.task = nil
    self.is_quiet = false
  end)
  repeat
    core.sleep(POLL)
  until not (self.node:is_open() and self:check())
end

function Detector:start_checks()
  if not self.task then
    self.checked_at = core.now()
    self.is_quiet = next(self.suspects) == nil
    self.task = core.go_uncounted(self.run_checks, self)
  end
end

---A handle gives up on nodes that have been absent for so long.
---@param seconds number
function Detector:add_limit(seconds)
  self.absence_min = math.min(self.absence_min, seconds)
end

---A `publish` is about to send: watch its replies.
---@param receivers holt.Receiver[] Other nodes.
---@param absence_max number
---@return table<holt.SendQueue, true>|nil absent The nodes to skip, if there are any.
function Detector:find_absent(receivers, absence_max)
  self:start_checks()
  self:forgive_own_delay()
  local overdue = {}
  for _, receiver in ipairs(receivers) do
    local suspect = self.suspects[receiver.send_queue]
    if suspect and core.now() >= suspect.since + absence_max then
      suspect.wanted_at = core.now()
      table.insert(overdue, suspect)
    end
  end
  local absent
  for _, suspect in ipairs(self:update_routes(overdue)) do
    if absence_of(suspect) >= absence_max then
      absent = absent or {}
      absent[suspect.queue] = true
    end
  end
  return absent
end

--- The end of the node -------------------------------------------------------------------------------------------------

---The drain of this node ("") or of a client is about to end.
---@param client string
function Detector:hurry(client)
  self:start_checks()
  self:give_up(self:update_routes(self:select_suspects(), true), client)
end

function Detector:check_during_drain()
  while self.node:is_open() do
    local time_left = drain.work_deadline_of(self.node) - LAST_MOMENT - core.now()
    if time_left <= 0 then
      self.node.backend.hurry_publishes(self.node)
    end
    core.sleep(math.max(POLL, time_left))
  end
end

local DETECTOR = scope.kind({
  name = "subscriber",
  drain = function(self)
    self.drain_task = core.go_uncounted(self.check_during_drain, self)
  end,
  close = function(self)
    if self.drain_task then
      self.drain_task:cancel()
    end
    if self.task then
      self.task:cancel()
    end
  end,
})

---@param node holt.Node
---@return holt.AbsenceDetector
function M.of(node)
  if not node._absence_detector then
    local detector = { ---@class holt.AbsenceDetector
      node = node,
      is_quiet = false, -- The checks run, and there is no suspect. So a `publish` need not call `find_absent`.
      suspects = {}, ---@type table<holt.SendQueue, holt.Suspect>
      called_at = setmetatable({}, { __mode = "k" }), -- It has the time of each queue's last roll call.
      checked_answers = setmetatable({}, { __mode = "k" }), -- It has the reply count of each queue that awaited a reply at the last check.
      absence_min = math.huge, -- No `publish` gives up after a shorter absence.
      checked_at = 0.0,
    }
    node._absence_detector = setmetatable(detector, Detector)
    scope.add_to(scope.process, DETECTOR, node._absence_detector, node)
  end
  return node._absence_detector
end

return M
