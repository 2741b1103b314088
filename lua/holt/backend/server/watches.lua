--- The watches of clients: long polls, which wait in one index for each map. A change costs only for the watches that want it.
-- @module holt.backend.server.watches
local core = require("holt.core")
local defer = require("holt.util.defer")
local must = require("holt.util.must")
local targets = require("holt.backend.server.targets")
local watch_index = require("holt.objects.watch_index")

local M = { later = {} }

local FIELDS = 5 -- of a change in a list of core.object_past: type, key, old, new, revision
local REPLY_BYTES = 256 << 10 -- a reply ends with the revision that passes this size
local WAIT_MAX = 3600 -- seconds
-- All waiters learn their place after so many bytes of changes, well before the members drop those: a client may have to move.
local PROGRESS_BYTES, CHANGE_BYTES = 2 << 20, 256

---core.object_past, with a list of bounded size, which is empty only if no wanted change is left.
---@param target holt.ServedTarget
---@param since? integer
---@param prefix? string
---@param wants_destroys? boolean
---@return any[]|false list
---@return integer upto
function M.past(target, since, prefix, wants_destroys)
  local list, upto = must(core.object_past(target.ordered, since, prefix, wants_destroys))
  local bytes, present = 0, core.cluster_revision(target.node)
  while list and #list == 0 and upto < present do
    list, upto = must(core.object_past(target.ordered, upto, prefix, wants_destroys))
  end
  for at = 1, list and #list or 0, FIELDS do
    if bytes >= REPLY_BYTES and list[at + 4] > list[at - 1] then
      return table.move(list, 1, at - 1, 1, {}), list[at - 1]
    end
    bytes = bytes + #(list[at + 1] or "") + #(list[at + 2] or "") + #(list[at + 3] or "")
  end
  return list, upto
end

---The polls of all clients for one target.
---@class holt.WatchedTarget
---@field target holt.ServedTarget
---@field index holt.WatchIndex
---@field polls integer
---@field bytes integer Of changes since all waiters were woken.
local Watched = {}

---@type table<holt.ServedTarget, holt.WatchedTarget>
local watched = {}

---@param self holt.WatchedTarget
---@param type string
---@param bytes integer
local function changed(self, type, _, _, _, _, bytes)
  self.bytes = self.bytes + CHANGE_BYTES + bytes
  if type ~= "replaced" then
    self.index:dispatch()
  end
  if type == "replaced" or self.bytes >= PROGRESS_BYTES then
    self.bytes = 0
    self.index:wake_all()
  end
end

---@param self holt.WatchedTarget
function Watched.__close(self)
  self.polls = self.polls - 1
  if self.polls == 0 then
    watched[self.target] = nil
    core.object_watch(self.target.box)
  end
end

---@param target holt.ServedTarget
---@return holt.WatchedTarget
local function enter(target)
  local self = watched[target]
  if not self then
    self = setmetatable({ target = target, index = watch_index.new(target.ordered), polls = 0, bytes = 0 }, Watched)
    watched[target] = self
    core.object_watch(target.box, self, changed)
  end
  self.polls = self.polls + 1
  return self
end

---@param target holt.ServedTarget
---@param present integer
---@param prefix? string
---@param seconds number
---@return integer upto No change up to this revision is wanted.
local function await(target, present, prefix, seconds)
  local entered <close> = enter(target)
  local index = entered.index
  local waiter = { prefix = prefix or "", gate = core.gate() }
  index:add(waiter, present)
  local _ <close> = defer(function() index:remove(waiter) end)
  core.doze(seconds, math.huge, waiter.gate) -- the client keeps the deadline of its watch
  return index:quiet_upto(waiter)
end

---M.past for a client that has read up to `since`. A member that has just started retains nothing, but knows an unchanged map.
---@param target holt.ServedTarget
---@param since integer
---@param prefix? string
---@param wants_destroys? boolean
---@return any[]|false list
---@return integer upto
local function read_on(target, since, prefix, wants_destroys)
  local list, upto = M.past(target, since, prefix, wants_destroys)
  if not list and targets.revision(target) > 0 and targets.revision(target) <= since then
    return M.past(target, nil, prefix)
  end
  return list, upto
end

---The changes after a revision, as from core.object_past; waits at most `seconds` for one. The list may be empty before that time.
---@param asker holt.Asker
---@param text string
---@param since integer
---@param prefix? string
---@param seconds number
---@param wants_destroys? boolean An offline copy asks for them.
---@return any[]|false list
---@return integer upto
---@return boolean? has_destroys Without it, a copy at a client of 0.9.0 asks after each clear whether the map is destroyed.
function M.later.poll(asker, text, since, prefix, seconds, wants_destroys)
  assert(math.type(since) == "integer" and (prefix == nil or type(prefix) == "string"), "not a revision and a prefix")
  local target, present = targets.of(asker, text), must(core.cluster_revision(asker.node))
  assert(target.kind == "map", "not a map")
  local list, upto = read_on(target, since, prefix, wants_destroys)
  if list and #list == 0 and seconds > 0 then
    local quiet = await(target, present, prefix, math.min(seconds, WAIT_MAX))
    asker:await_room()
    must(asker:may_read(target.name))
    list, upto = read_on(target, math.max(since, present, quiet), prefix, wants_destroys)
  end
  if wants_destroys then
    return list, upto, true
  end
  return list, upto
end

return M
