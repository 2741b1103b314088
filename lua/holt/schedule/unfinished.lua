--- The marks of the unfinished runs of a schedule without `retry`. They keep runs from overlapping, and tell of a run whose node has died.
-- Such a run is not repeated, but a node of the schedule warns of it. A lock would need a permission that a node with rules may lack.
--
-- - The claim of a due time also adds a mark to the list `running` of the schedule's entry. The end of the run removes the mark,
--   or else that node's next claim does.
-- - No due time is claimed while the mark of another run is *alive*: until ALIVE seconds after that run's next due time, or after its
--   last heartbeat, by the cluster's time. A run sends heartbeats only once its next due time has passed, so others cost no write.
--   The clocks may have been set back, so a mark that stays unchanged delays a node for ALIVE seconds at most.
-- - No heartbeat arrives while the cluster has no quorum. So all marks are alive for ALIVE seconds after a node has found its first
--   leader, or one after an outage. A node that claims a due time beside a mark that is not alive logs a warning.
-- - A long run also renews its mark, at doubling intervals. Heartbeats do not count as renewals, or they would delay the warning.
-- - A mark is *lost* if its renewal is overdue, or if it is of an earlier boot of this node. The node that removes it logs the warning.
--   For that no time of day is compared: each node measures for how long it has seen no renewal, while it could read the map.
-- @module holt.schedule.unfinished
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local quota = require("holt.cluster.quota")
local tables = require("holt.util.tables")

local M = {}

local ALIVE = 10 -- seconds
local BEAT = 3 -- seconds between two heartbeats
local RENEWAL_MIN, RENEWAL_MAX = 30, 3600 -- seconds
local GRACE = 60 -- seconds by which a renewal may be late
local AGAIN = 0.5 -- seconds after a failure
local MARKS_MAX = 1000 -- Beyond that the oldest mark counts as lost.
local UTC = "!%Y-%m-%d %H:%M:%S UTC"
local WARNING = "%s: schedule '%s': the run that was due at %s may not have finished, because its node '%s' has stopped or lost contact; "
  .. "it is not repeated, so check its work. The option retry = true would repeat such a run"
local OVERLAP = "%s: schedule '%s': a run starts although the run that was due at %s may still be in progress, because its node '%s' "
  .. "has sent no heartbeat in time"

---@class holt.RunMark
---@field due integer
---@field node string
---@field boot string
---@field renewals integer
---@field beat? integer The cluster's time of the claim, or of the last heartbeat. A node of 0.9.0 writes none.

---What one schedule of a node knows of the marks.
---@class holt.RunMarks
---@field map holt.Map
---@field id string
---@field next_due fun(due: integer): number The due time that follows this one.
---@field last_run? integer The due time of this schedule's latest run.
---@field overlapped table<integer, true> The due times of the marks beside which the last run of this schedule has started.
---@field unchanged_since table<string, number> When each mark has first delayed a claim, by its due time and heartbeat.
---@field waits table<string, { ends_at: number, is_grace?: true }> For the renewal of each mark, by its due time and renewals.
---@field kept table<integer, true> The due times of the marks that this schedule has yet to remove.
local Marks = {}
Marks.__index = Marks

-- An operator may have changed the entry.
---@param entry holt.Claims
---@return holt.RunMark[]
local function marks_of(entry)
  return lists.filter(type(entry.running) == "table" and entry.running or {}, function(mark)
    return type(mark) == "table" and math.type(mark.due) == "integer" and math.type(mark.renewals) == "integer"
  end)
end

---@param entry any
---@param due integer
---@return holt.RunMark|nil
function M.find(entry, due)
  return type(entry) == "table" and lists.find_by(marks_of(entry), "due", due) or nil
end

---@param mark holt.RunMark
---@return number seconds Until its next renewal.
local function interval_of(mark)
  return math.min(RENEWAL_MIN * 2 ^ mark.renewals, RENEWAL_MAX)
end

---@param mark holt.RunMark
---@param node holt.Node
---@return boolean
local function is_of_former_boot(mark, node)
  return mark.node == node.name and mark.boot ~= node.boot
end

---@param entry holt.Claims
---@param marks holt.RunMark[]
---@return holt.Claims
local function with_marks(entry, marks)
  local copy = tables.merged(entry)
  copy.running = marks[1] and marks
  return copy
end

---Whether only their marks distinguish two entries.
---@param entry holt.Claims
---@param other any
---@return boolean
function M.differ_in_marks(entry, other)
  if type(other) ~= "table" or tables.is_same(entry, other) then
    return false
  end
  return tables.is_same(with_marks(entry, {}), with_marks(other, {}))
end

---@param due integer
---@return holt.RunMark
function Marks:new_mark(due)
  local node = self.map.node
  return { due = due, node = node.name, boot = node.boot, renewals = 0, beat = math.floor(clock.now(node)) }
end

---The marks of the runs that may be in progress elsewhere.
---Another schedule of this node counts like another node: it may have been closed during its run.
---@param found holt.Claims
---@return holt.RunMark[]
function Marks:of_others(found)
  local node = self.map.node
  return lists.filter(marks_of(found), function(mark)
    local is_own = mark.node == node.name and mark.due == self.last_run
    return not is_own and not is_of_former_boot(mark, node)
  end)
end

---For how long the marks of other runs stay alive without a further heartbeat. Call it only when a due time waits for its claim.
---@param found holt.Claims
---@return number seconds 0: the due time may be claimed.
function Marks:alive_for(found)
  local node = self.map.node
  local unchanged_since = {}
  local longest = 0
  local since_outage = core.now() - (node.outage_ended_at or -math.huge)
  if node.leaderless_since then -- The event of a new leader may come after the first read that it has answered.
    since_outage = 0
  end
  for _, mark in ipairs(self:of_others(found)) do
    local beat = math.type(mark.beat) == "integer" and mark.beat or mark.due
    local key = mark.due .. ":" .. beat
    unchanged_since[key] = self.unchanged_since[key] or core.now()
    local silence = clock.now(node) - math.max(self.next_due(mark.due), beat)
    local unchanged_for = core.now() - unchanged_since[key]
    longest = math.max(longest, ALIVE - math.max(silence, unchanged_for), ALIVE - since_outage)
  end
  self.unchanged_since = unchanged_since
  return longest
end

---This node has claimed a due time. Warn once of each run that may still be in progress.
---@param found holt.Claims The entry before the claim.
function Marks:warn_of_overlap(found)
  local overlapped = {}
  for _, mark in ipairs(self:of_others(found)) do
    overlapped[mark.due] = true
    if not self.overlapped[mark.due] then
      core.log("warn", OVERLAP:format(self.map.node.name, self.id, os.date(UTC, mark.due), tostring(mark.node)))
    end
  end
  self.overlapped = overlapped
end

---The marks of the entry that follows `found`, with which this node claims a run. Its earlier runs have ended by then.
---@param found holt.Claims
---@param due integer
---@return holt.RunMark[]
function Marks:added(found, due)
  local others = lists.filter(marks_of(found), function(mark) return not self.kept[mark.due] end)
  return lists.joined(others, { self:new_mark(due) })
end

---Replace or remove the mark of a run of this node.
---@param found any The entry, as far as the caller knows it.
---@param due integer
---@param renewed? holt.RunMark
---@return holt.Claims|false|nil written The new entry. False: there is no such mark.
---@return holt.Error? err
function Marks:replace(found, due, renewed)
  local old = M.find(found, due)
  if not old then
    return false
  end
  local others = lists.filter(marks_of(found), function(mark) return mark ~= old end)
  local entry = with_marks(found, lists.joined(others, { renewed }))
  local done, current = self.map:update_if(self.id, entry, found)
  if done == false then
    return self:replace(current, due, renewed)
  elseif not done then
    return nil, current
  end
  return entry
end

---Renew the mark of a run and send its heartbeats until `ended` opens, and then remove it.
---@param known fun(): holt.Claims Gives the entry as the schedule has last seen it.
---@param due integer
---@param ended holt.Gate
function Marks:keep(known, due, ended)
  self.kept[due] = true
  self.last_run = due
  local _ <close> = defer(function() self.kept[due] = nil end)
  local _ <close> = quota.use_reserve()
  local node = self.map.node
  local mark = self:new_mark(due)
  local renew_at = core.now() + interval_of(mark)
  local overrun_at = math.huge
  local sent_at = core.now()
  local latest = nil -- The entry of the last heartbeat or renewal. The schedule reads no newer one during its run.
  while node:is_open() do
    overrun_at = math.min(overrun_at, core.now() + self.next_due(due) - clock.now(node)) -- The clocks may have been set either way.
    local beat_at = math.max(overrun_at, sent_at) + BEAT
    local is_renewal = renew_at <= beat_at
    local renewed = nil
    if not ended:wait(math.max(0, math.min(renew_at, beat_at) - core.now())) then
      renewed = self:new_mark(due)
      renewed.renewals = mark.renewals + (is_renewal and 1 or 0)
    end
    local began = core.now()
    local written, err = self:replace(latest or known(), due, renewed)
    if written and renewed then
      mark = renewed
      latest = written
      sent_at = began
      if is_renewal then
        renew_at = core.now() + interval_of(mark)
      end
    elseif errors.is_transient(err, "full") then
      core.sleep(AGAIN)
    else
      return
    end
  end
end

---Warn of the lost marks, and remove them.
---@param found? holt.Claims The entry, just read. Nil: the read has failed, so other nodes may have been unable to renew their marks.
---@return number again_at When to read the entry again at the latest, by `core.now`.
function Marks:review(found)
  local node, now, marks = self.map.node, core.now(), marks_of(found or {})
  local waits, again_at, alive, lost = {}, math.huge, {}, {}
  for i, mark in ipairs(marks) do
    local key = ("%d:%d"):format(mark.due, mark.renewals)
    local wait = self.waits[key] or { ends_at = now + interval_of(mark) }
    if wait.ends_at <= now and not wait.is_grace then -- The grace begins only now, since both nodes may have been suspended.
      wait = { ends_at = now + GRACE, is_grace = true }
    end
    if is_of_former_boot(mark, node) or #marks - i >= MARKS_MAX then
      wait = { ends_at = now, is_grace = true }
    end
    waits[key], again_at = wait, math.min(again_at, wait.ends_at)
    table.insert(wait.ends_at > now and alive or lost, mark)
  end
  self.waits = waits
  if found and lost[1] then
    local done, err = self.map:update_if(self.id, with_marks(found, alive), found)
    local may_be_done = done or done == nil and err.code == "unknown"
    for _, mark in ipairs(may_be_done and lost or {}) do
      core.log("warn", WARNING:format(node.name, self.id, os.date(UTC, mark.due), tostring(mark.node)))
    end
  end
  return math.max(again_at, now + AGAIN)
end

---@param map holt.Map
---@param id string
---@param next_due fun(due: integer): number
---@return holt.RunMarks
function M.new(map, id, next_due)
  return setmetatable({ map = map, id = id, next_due = next_due, overlapped = {}, unchanged_since = {}, waits = {}, kept = {} }, Marks)
end

return M
