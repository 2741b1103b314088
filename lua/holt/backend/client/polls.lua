--- The waiting watches of one map at a client: each has a long poll at the member. It stands in the place of the map's watch index.
-- @module holt.backend.client.polls
local ask = require("holt.backend.client.ask")
local core = require("holt.core")
local errors = require("holt.errors")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local targets = require("holt.backend.client.target")
local watches = require("holt.objects.watch")

local M = {}

local POLL_MAX = 60 -- seconds
local PAUSE = 0.05 -- seconds after a question that was refused at once

---@class holt.Polls
---@field private box holt.Box
---@field private waiting table<holt.Poll, true>
local Polls = {}
Polls.__index = Polls

---@class holt.Poll
---@field watch table
---@field all table<holt.Poll, true>
---@field task holt.Task
---@field loop? table
---@field list? any[]|false
---@field upto? integer|holt.Error
local Poll = {}

---@param poll holt.Poll
function Poll.__close(poll)
  poll.all[poll] = nil
  poll.task:cancel()
  loop.resume(poll.watch, poll.loop)
end

---@param box holt.Box
---@param poll holt.Poll
---@param limit number
local function run(box, poll, limit)
  local target, watch, seconds = targets.of(box), poll.watch, math.min(limit, POLL_MAX)
  local list, upto
  if watch.has_looked then
    local prefix = target.has_prefixes and watch.prefix or nil
    list, upto = ask.poll(target.node, seconds + target.timeout, limit, "watches.poll", target.text, watch.next, prefix, seconds)
  else
    list, upto = core.object_past(box, watch.next, watch.prefix)
  end
  if list == nil and (upto.code == "closed" or upto.code == "busy") then -- a closing node is about to close the map
    core.sleep(PAUSE)
  else
    poll.list, poll.upto = list, list == nil and targets.blame(target, upto) or upto
  end
  watch.gate:open()
end

---What core.object_past gives for the changes that a watch has not read. Nothing if the watch was woken before the answer.
---@param watch table
---@param seconds number The member waits so long for a change.
---@return any[]|false|nil list
---@return integer|holt.Error|nil upto
function Polls:poll(watch, seconds)
  watch.gate:shut()
  local poll = { watch = watch, all = self.waiting }
  poll.task, poll.loop = core.go_quiet(run, self.box, poll, seconds), loop.suspend(watch)
  local _ <close> = setmetatable(poll, Poll)
  self.waiting[poll] = true
  watch.gate:wait(seconds < POLL_MAX and seconds + targets.of(self.box).timeout or nil)
  return poll.list, poll.upto
end

---Whether the cluster was restored or replaced since the watch has last read from it.
---@param watch table
---@return boolean
local function has_other_history(watch)
  local node = watch.map.node
  local cluster_id = core.cluster_id(node) or watch.cluster_id
  watch.cluster_id = watch.cluster_id or cluster_id
  return watch.cluster_id ~= cluster_id or watch.era ~= core.client_era(node)
end

---The revision of the watch belongs to another history: it lists the entries again, or raises `compacted`.
---@param box holt.Box
---@param watch table
local function begin_history(box, watch)
  local era = core.client_era(watch.map.node)
  local cluster_id = core.cluster_id(watch.map.node)
  local ok, err = pcall(function()
    local _, present = must(core.object_past(box))
    if watch.era ~= era then -- Revisions repeat, so they do not show which entries differ.
      watch.known = nil
    end
    watches.take(watch, false, present)
  end)
  if ok then
    watch.era = era
    watch.cluster_id = cluster_id
    watch.has_looked = true
  elseif errors.is_transient(err, "closed") then
    core.sleep(PAUSE)
  else
    error(err, 0)
  end
end

---Give a watch the member's next answer, for which it waits at most `seconds`.
---@param watch table
---@param seconds number
function Polls:advance(watch, seconds)
  if has_other_history(watch) then
    return begin_history(self.box, watch)
  end
  local since = watch.next
  local list, upto = self:poll(watch, watch.is_ahead and math.min(seconds, watches.CATCH_UP) or seconds)
  if upto == nil or watch.is_over or watch.map.closed or watch.next ~= since then -- or another task has read on
    return
  elseif has_other_history(watch) then -- The answer may be about either history.
    return
  end
  local ok, err = pcall(watches.take, watch, list, upto)
  if ok then
    watch.has_looked = true
  elseif not errors.is_transient(err) then
    error(err, 0)
  end
end

function Polls:wake_all()
  for poll in pairs(self.waiting) do
    poll.watch.gate:open()
  end
end

---The listeners of the map got a change. The member wakes the watches that want it.
function Polls.dispatch() end

---@param box holt.Box
---@return holt.Polls
function M.new(box)
  return setmetatable({ box = box, waiting = {} }, Polls)
end

return M
