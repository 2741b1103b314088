--- Events of `notify` that reach a member before its starting script has subscribed. They were sent to a subscription of the member's
-- former process, which had the same id.
--
-- - The first subscriber of such an event gets them, ahead of later ones.
-- - Once the script has started, holt.emitter.stale withdraws the former subscriptions. The events that are left then or at a
--   close, and those beyond the bound, are a `gap`.
-- @module holt.emitter.early
local core = require("holt.core")
local invoke = require("holt.script.invoke")
local lists = require("holt.util.lists")
local scope = require("holt.script.scope")

local M = {}

local BYTES_MAX = 16 * 1024 * 1024 -- For all emitters of a node.
local EVENT_COST = 64 -- Bytes of memory that an event takes beside its values.

---The events of one name, which wait for a subscriber.
---@class holt.EarlyBacklog
---@field batch string[] The name and the bytes of each.
---@field contexts table<integer, string> Their trace contexts, by number.
---@field origins string[] By number.
---@field state "waiting"|"claimed"|"over" "claimed": a task is about to hand them to their subscriber.

---@class holt.EarlyEvents
---@field node holt.Node
---@field backlogs table<string, holt.EarlyBacklog> By emitter and event.
---@field bytes integer
---@field missed table<string, integer> By origin.
---@field claimed integer The number of claimed backlogs.
---@field is_over? boolean The former subscriptions are withdrawn, or the node closes.

local of_node = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, holt.EarlyEvents>

---@param counts table<string, integer>
---@param origin string
local function add_to(counts, origin)
  counts[origin] = (counts[origin] or 0) + 1
end

---@param self holt.EarlyEvents
local function report(self)
  if self.is_over then
    return
  end
  self.is_over = true
  for _, backlog in pairs(self.backlogs) do
    if backlog.state == "waiting" then
      backlog.state = "over"
      for _, origin in ipairs(backlog.origins) do
        add_to(self.missed, origin)
      end
    end
  end
  for _, origin in ipairs(lists.keys(self.missed)) do
    if not self.node.events:fire("gap", origin, self.missed[origin]) then ---@diagnostic disable-line: invisible
      local text = "%s: %d events that %s has sent to an emitter are lost, because the starting script did not listen for them in time"
      core.log("warn", text:format(self.node.name, self.missed[origin], origin))
    end
  end
end

local EARLY = scope.kind({ name = "subscriber", close = report })

---@class holt.Node
---@field _has_withdrawn? boolean No subscription of its former process is left.

---No further event can come for a subscription of the former process. Call it in a task.
---@param node holt.Node
function M.finish(node)
  local self = of_node[node]
  node._has_withdrawn = true
  if not self then
    return
  end
  report(self)
  scope.remove(self)
  coroutine.yield() -- The tasks of claimed backlogs come first.
  of_node[node] = nil
end

---@param node holt.Node
---@param emitter string
---@param event string
---@return holt.EarlyBacklog|nil
local function backlog_of(node, emitter, event)
  local self, key = of_node[node], emitter .. "\0" .. event
  if not self.backlogs[key] and not self.is_over then
    self.backlogs[key] = { batch = {}, contexts = {}, origins = {}, state = "waiting" }
  end
  return self.backlogs[key]
end

---Whether events may have to be kept for this node.
---@param node holt.Node
---@return boolean
function M.is_active(node)
  if of_node[node] then
    return true
  elseif node._has_withdrawn or not node.cluster_settings.is_durable then
    return false
  end
  of_node[node] = { node = node, backlogs = {}, bytes = 0, missed = {}, claimed = 0 }
  scope.add_to(scope.process, EARLY, of_node[node], node)
  return true
end

---Keep the events of a request that have had no subscriber yet. Call it only while `is_active`.
---@param node holt.Node
---@param emitter string
---@param batch string[] The name and the bytes of each event.
---@param contexts table<integer, string> Their trace contexts, by number.
---@return string[] others
---@return integer[] numbers The number of each of the others in `batch`.
function M.keep(node, emitter, batch, contexts)
  local self, origin = of_node[node], assert(core.event()).origin
  local others, numbers = {}, {}
  for i = 1, #batch, 2 do
    local number = (i + 1) // 2
    local backlog, context = backlog_of(node, emitter, batch[i]), contexts[number]
    local cost = #batch[i + 1] + #(context or "") + EVENT_COST
    if not backlog or backlog.state == "over" then
      table.move(batch, i, i + 1, #others + 1, others)
      table.insert(numbers, number)
    elseif self.bytes + cost > BYTES_MAX then
      add_to(self.missed, origin)
    else
      self.bytes = self.bytes + cost
      table.move(batch, i, i + 1, #backlog.batch + 1, backlog.batch)
      backlog.contexts[#backlog.batch // 2] = context
      table.insert(backlog.origins, origin)
    end
  end
  return others, numbers
end

---Let the events that have just got their subscriber go ahead of the caller's. Call it only while `is_active`.
---@param node holt.Node
function M.await_claimed(node)
  if of_node[node].claimed > 0 then
    coroutine.yield()
  end
end

---Give a new subscriber the events that have waited for it, in a task of their own.
---@param inbox holt.Inbox
---@param event string
function M.release(inbox, event)
  local node = inbox.node
  local backlog = M.is_active(node) and backlog_of(node, inbox.name, event)
  if not backlog or backlog.state ~= "waiting" then
    return
  elseif not backlog.batch[1] then
    backlog.state = "over"
    return
  end
  local self = of_node[node]
  backlog.state, self.claimed = "claimed", self.claimed + 1
  core.go(function()
    local batch, contexts, origins = backlog.batch, backlog.contexts, backlog.origins
    backlog.state = "over"
    backlog.batch = {}
    backlog.contexts = {}
    backlog.origins = {}
    self.claimed = self.claimed - 1
    local _, failures = core.inbox_take(inbox.box, batch, math.huge, contexts, origins)
    for _, err in pairs(failures and failures.refused or {}) do
      invoke.log_failure(("%s: a subscriber of emitter '%s'"):format(node.name, inbox.name), err)
    end
  end)
end

return M
