--- Runs of a schedule without `retry` whose node has died. Such a run is not repeated, but a node of the schedule warns of it.
--
-- - The claim of a due time also adds a mark to the list `running` of the schedule's entry. The end of the run removes the mark,
--   or else that node's next claim does.
-- - A long run renews its mark, at doubling intervals.
-- - A mark is lost if its renewal is overdue, or if it is of an earlier boot of this node. The node that removes it logs the warning.
-- - No time of day is compared: each node measures for how long it has seen a mark unchanged, while it could read the map.
-- @module holt.schedule.unfinished
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local quota = require("holt.cluster.quota")
local tables = require("holt.util.tables")

local M = {}

local RENEWAL_MIN, RENEWAL_MAX = 30, 3600 -- seconds
local GRACE = 60 -- seconds by which a renewal may be late
local AGAIN = 0.5 -- seconds after a failure
local MARKS_MAX = 1000 -- Beyond that the oldest mark counts as lost.
local WARNING = "%s: schedule '%s': the run that was due at %s may not have finished, because its node '%s' has stopped or lost contact; "
  .. "it is not repeated, so check its work. The option retry = true would repeat such a run"

---@class holt.RunMark
---@field due integer
---@field node string
---@field boot string
---@field renewals integer

---What one schedule of a node knows of the marks.
---@class holt.RunMarks
---@field map holt.Map
---@field id string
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
  return { due = due, node = self.map.node.name, boot = self.map.node.boot, renewals = 0 }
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
---@return boolean|nil is_changed False: there is no such mark.
---@return holt.Error? err
function Marks:replace(found, due, renewed)
  local old = M.find(found, due)
  if not old then
    return false
  end
  local others = lists.filter(marks_of(found), function(mark) return mark ~= old end)
  local done, current = self.map:update_if(self.id, with_marks(found, lists.joined(others, { renewed })), found)
  if done == false then
    return self:replace(current, due, renewed)
  end
  return done, not done and current or nil
end

---Renew the mark of a run until `ended` opens, and then remove it.
---@param known fun(): holt.Claims Gives the entry as the schedule has last seen it.
---@param due integer
---@param ended holt.Gate
function Marks:keep(known, due, ended)
  self.kept[due] = true
  local _ <close> = defer(function() self.kept[due] = nil end)
  local _ <close> = quota.use_reserve()
  local mark = self:new_mark(due)
  local pause = interval_of(mark)
  while self.map.node:is_open() do
    local renewed = nil
    if not ended:wait(pause) then
      renewed = tables.merged(mark, { renewals = mark.renewals + 1 })
    end
    local is_changed, err = self:replace(known(), due, renewed)
    if is_changed and renewed then
      mark, pause = renewed, interval_of(renewed)
    elseif errors.is_transient(err, "full") then
      core.sleep(AGAIN)
      pause = 0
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
    local is_of_former_boot = mark.node == node.name and mark.boot ~= node.boot
    if is_of_former_boot or #marks - i >= MARKS_MAX then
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
      core.log("warn", WARNING:format(node.name, self.id, os.date("!%Y-%m-%d %H:%M:%S UTC", mark.due), tostring(mark.node)))
    end
  end
  return math.max(again_at, now + AGAIN)
end

---@param map holt.Map
---@param id string
---@return holt.RunMarks
function M.new(map, id)
  return setmetatable({ map = map, id = id, waits = {}, kept = {} }, Marks)
end

return M
