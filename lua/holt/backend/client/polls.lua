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

---The cluster has gone back, so the revision of a watch means nothing any more: it lists the entries again, or raises `compacted`.
---@param box holt.Box
---@param watch table
---@param era integer
local function begin_era(box, watch, era)
  local ok, err = pcall(function()
    local _, present = must(core.object_past(box))
    watch.known = nil
    watches.take(watch, false, present)
  end)
  if ok then
    watch.era, watch.has_looked = era, true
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
  local since, era = watch.next, core.client_era(watch.map.node)
  if watch.era ~= era then
    return begin_era(self.box, watch, era)
  end
  local list, upto = self:poll(watch, watch.is_ahead and math.min(seconds, watches.CATCH_UP) or seconds)
  if upto == nil or watch.is_over or watch.map.closed or watch.next ~= since then -- or another task has read on
    return
  elseif core.client_era(watch.map.node) ~= era then -- The answer may be about another history.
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
