--- After a start, the table may have the first signal for a workflow that the outbox does not feed yet. The waits of that workflow ask no
-- relay. So the workers of a node with an outbox defer their timeouts until the relay has caught up or failed, or for twice the `ttl`.
-- In that time the lock of a crashed relay expires, and its successor catches up. `holt outbox release` also ends the deferral.
-- @module holt.outbox.startup
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local hold = require("holt.workflow.store.outbox_hold")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local states = require("holt.outbox.state")
local store = require("holt.workflow.store")

local M = {}

local PAUSE_MIN = 0.05 -- seconds; a deferred run polls, because the relay watches only the workflows that it feeds

---@class holt.outbox.Startup
---@field private node holt.Node
---@field private name string Of the outbox.
---@field private duration number Seconds that it lasts at most.
---@field private began? number The `core.now()` at which the node first had its cluster.
---@field private is_over? boolean
local Startup = {}
Startup.__index = Startup

---Whether another node relays, and has caught up or failed. Raises error tables.
---@param node holt.Node
---@param name string
---@param state holt.outbox.State
---@return boolean
local function is_settled_elsewhere(node, name, state)
  local relay = must(node:holders(states.lock_name(name), object.OWN_READ))[1]
  if not relay or relay == node.name then
    return false
  elseif state.problem then
    return true
  elseif not state.feeds[1] then
    return state.idle_era == hold.era(node)
  end
  return not lists.any(state.feeds, function(workflow) return hold.holder(store.open(node, workflow)) ~= nil end)
end

---Whether an operator or another node has ended the deferral. Raises error tables.
---@param node holt.Node
---@param name string
---@param began number The `core.now()` at which the deferral began.
---@return boolean
local function is_ended(node, name, began)
  local state = states.read(node, name)
  if state.released_at then
    local age = clock.now(node) - state.released_at -- It is negative if the clocks were set back since.
    if age >= 0 and age <= core.now() - began then
      return true
    end
  end
  return is_settled_elsewhere(node, name, state)
end

---The node has its cluster. The time before that does not count.
function Startup:begin()
  self.began = self.began or core.now()
end

---The relay of this node has caught up or failed.
function Startup:finish()
  self.is_over = true
end

---@return number|nil seconds After which a wait that is due checks again. Nil if it may time out.
function Startup:deferral()
  self:begin()
  local elapsed = core.now() - self.began
  if self.is_over or elapsed >= self.duration then
    return nil
  elseif object.caught(pcall(is_ended, self.node, self.name, self.began)) then
    self:finish()
    return nil
  end
  return PAUSE_MIN + math.min(elapsed / 2, self.duration - elapsed)
end

---@param node holt.Node
---@param name string
---@param ttl number Of the relay's lock.
---@return holt.outbox.Startup
function M.new(node, name, ttl)
  return setmetatable({ node = node, name = name, duration = 2 * ttl }, Startup)
end

return M
