--- Tells this node's retention how far its consumer groups are. With `keep.confirmed_by` and no limit, it waits for them.
-- @module holt.journal.group_retention
local core = require("holt.core")
local lists = require("holt.util.lists")
local notes = require("holt.journal.notes")

local M = {}

local FOLLOW_POLL = 3 -- Seconds between two reads of an offset. A watch would send each save of the group to every waiting member.
local NOTE = "groups"
local NOTED_MAX = 64

---The journal has been opened. A script may register its handlers late, so the groups of earlier starts count for a minute.
---@param log holt.Log
function M.open(log)
  for _, id in ipairs(notes.get(log[1], NOTE)) do
    core.journal_move_group(log[1], id, 0) -- The group joins at the oldest entry and leaves at once, which starts that minute.
    core.journal_move_group(log[1], id, nil)
  end
end

---A handler of the group begins. Retention keeps all entries until the handler has read the group's offset.
---@param member holt.GroupMember
function M.join(member)
  local box = member.handler.log[1]
  local ids = notes.get(box, NOTE)
  if not lists.find(ids, member.id) then
    table.insert(ids, 1, member.id)
    ids[NOTED_MAX + 1] = nil
    notes.set(box, NOTE, ids)
  end
  core.journal_move_group(box, member.id, 0)
end

---The group's saved offset covers all entries of this journal before `position`.
---@param member holt.GroupMember
---@param position integer
function M.move(member, position)
  core.journal_move_group(member.handler.log[1], member.id, position)
end

---The handler has ended. The group stays if a reload has registered another handler of it already.
---@param member holt.GroupMember
function M.leave(member)
  local log = member.handler.log
  local function is_successor(other)
    return other ~= member.handler and other.member ~= nil and other.member.id == member.id
  end
  if not lists.any(log.handlers, is_successor) then
    core.journal_move_group(log[1], member.id, nil)
  end
end

---@param log holt.Log
---@return boolean
local function waits_for_readers(log)
  local keep = log.settings.keep or {}
  local has_limit = keep.time or keep.entries or keep.bytes
  return keep.confirmed_by ~= nil and not has_limit
end

---Follow the offset while another member has the group's lock, which it keeps for as long as entries come. This runs until it is
---canceled or a read fails; the next wait for the lock starts it again.
---@param member holt.GroupMember
function M.follow(member)
  local log = member.handler.log
  local places = require("holt.journal.place") -- It loads the shared objects, which a node without groups does not need.
  local place ---@type holt.Place|nil
  while true do
    core.sleep(FOLLOW_POLL)
    if waits_for_readers(log) then
      place = place or places.new(log, member.id)
      place:load()
      M.move(member, place:find_first_new())
    end
  end
end

return M
