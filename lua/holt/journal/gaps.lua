--- Reports of entries that retention dropped before a cursor, a group or this holder had them.
--
-- With each cut runtime/journal/retention/ notes the last user's entry that it drops: its position under "dropped", and for each author
-- its sequence under "dropped/AUTHOR". So the loss of holt's own entries is no gap.
-- "truncated/AUTHOR" has the last sequence that never came here because a neighbour had dropped it, and how often that has happened.
-- "absent/AUTHOR" has that sequence if no later entry of the author has come either, and "absent" counts the changes of those notes.
-- @module holt.journal.gaps
local core = require("holt.core")
local log_limit = require("holt.script.log_limit")
local pending = require("holt.journal.pending")
local quota = require("holt.cluster.quota")

local M = {}

local GATHER = 0.25 -- seconds in which the losses at linked holders add up to one warning
local UNKNOWN_NODE = "?" -- The name of an author is known only from its entries.
local KEEP_LONGER = "set or raise keep.time at their author (the node that wrote them), and raise any other limits of keep"
-- A holder tells of entries that it has refused just as of those that it has dropped. No later entry follows a refused one.
local MAY_BE_REFUSED = "either a linked holder has refused entries (then its log says why, and they come once it accepts them), or "

---@type table<holt.Place, table<string, integer>> The sequence of each author up to which a gap was reported.
local reported = setmetatable({}, { __mode = "k" })
---@type table<holt.Log, table<string, integer>> The sequence of each truncated author that the next warning covers.
local gathered = setmetatable({}, { __mode = "k" })
---@type table<holt.Place, integer> The note "absent" at the last complete check.
local checked = setmetatable({}, { __mode = "k" })

local function warn(log, text, details)
  if log_limit.is_due(log, text) then
    core.log("warn", ("%s: journal '%s': %s%s"):format(log.node.name, log.name, text, details or ""))
  end
end

-- Warn once for each node. The numbers are upper bounds, because sequences count the entries of all messages, and holt's own.
local function warn_of_nodes(log, text, counts)
  for node, count in pairs(counts) do
    local writer = node == UNKNOWN_NODE and "nodes whose names were dropped with their entries" or ("node '%s'"):format(node)
    warn(log, ("%s. Missing here, from %s"):format(text, writer),
      (": up to %d entries, and perhaps more, which cannot be counted"):format(count))
  end
end

local function overtaken(who, remedy)
  return ("the retention option keep has dropped entries before %s had read them; %s"):format(who, remedy)
end

local function report(log, who, gap)
  if not log.events:fire("gap", gap) then
    local remedy = "set or raise keep.time, and raise any other limits of keep"
    warn(log, overtaken(who, remedy), (". Missing: positions %d to %d"):format(gap.from, gap.to))
  end
end

local function noted(log, key)
  local bytes = core.journal_note(log[1], key)
  return bytes and string.unpack("<i8", bytes) or 0
end

-- The sequence up to which the group has been told of an author's gaps.
local function told(place, author)
  return reported[place][author] or 0
end

-- The dropped entries of an author that reach beyond the place and were not reported, as { group, author, sequence, count }; or nil.
local function gap_of(log, place, tip)
  local author = tip.author
  local done = math.max(place:done(author), told(place, author))
  if tip.horizon <= done or place:seems_retired(tip) then
    return nil
  end
  local last = noted(log, "dropped/" .. author)
  return last > done and { group = place.group, author = author, sequence = last, count = last - math.max(done, 1) } or nil
end

local function beyond(log, place)
  local list = {}
  for i, tip in ipairs(place:news()) do
    list[#list + 1] = gap_of(log, place, tip)
    pending.pace(i)
  end
  return list
end

---Whether an author may have a gap that was neither reported nor passed.
---@param log holt.Log
---@param place table A holt.Place.
---@param tip holt.Tip
---@return boolean
function M.is_unchecked(log, place, tip)
  local may_be_absent = tip.excused > math.max(tip.sequence, place:done(tip.author))
  if may_be_absent and noted(log, "absent") ~= (checked[place] or 0) then
    return true
  end
  return gap_of(log, place, tip) ~= nil
end

local function node_of(log, author)
  return core.journal_node_of(log[1], author) or UNKNOWN_NODE
end

local function fire_gaps(log, place, list, other_cause)
  local counts = {}
  for _, gap in ipairs(list) do
    gap.node = node_of(log, gap.author)
    if not log.events:fire("gap", gap) then
      counts[gap.node] = (counts[gap.node] or 0) + gap.count
    end
  end
  warn_of_nodes(log, (other_cause or "") .. overtaken(("group '%s'"):format(place.group), KEEP_LONGER), counts)
end

local function report_to_group(log, place, list)
  for _, gap in ipairs(list) do
    reported[place][gap.author] = gap.sequence
  end
  fire_gaps(log, place, list)
end

---The place has gone back, so the earlier checks and reports do not cover what it lacks now.
---@param place table A holt.Place.
function M.reset(place)
  reported[place], checked[place] = {}, nil
end

---Report the authors of which a group has missed entries. A group that only begins has missed nothing.
---@param log holt.Log
---@param place table A holt.Place.
function M.check_place(log, place)
  local list = beyond(log, place)
  while place:recall(list) do
    list = beyond(log, place)
  end
  if not place.is_marked then
    place:cover(list)
    return
  end
  report_to_group(log, place, list)
end

---The last sequence of an author that never came here, or 0.
---@param log holt.Log
---@param author string
---@return integer sequence
---@return boolean is_scattered Entries before it may be here although their predecessors are not.
function M.truncated_to(log, author)
  local bytes = core.journal_note(log[1], "truncated/" .. author)
  if not bytes then
    return 0, false
  end
  local sequence, times = string.unpack("<i8i8", bytes)
  local dropped = noted(log, "dropped/" .. author)
  if dropped >= sequence then
    return sequence, false
  end
  return sequence, times > 1 or dropped > 0
end

---The sequence up to which this member may lack entries of an author.
---@param log holt.Log
---@param place table A holt.Place.
---@param author string
---@param from integer The result is exact only if it reaches this sequence.
---@return integer
function M.lacks_to(log, place, author, from)
  local tip = core.journal_tip(log[1], author)
  if not tip or tip.horizon < from then -- Nearly every entry ends here, without a read of the disk.
    return told(place, author)
  end
  return math.max(told(place, author), (M.truncated_to(log, author)))
end

---The part of a range that a group is about to pass although this member could not read it. Each part is reported once.
---@param log holt.Log
---@param place table A holt.Place.
---@param range holt.SequenceRange
---@return holt.SequenceRange|nil
function M.lacking(log, place, range)
  local author, from = range.author, range.from
  local to = math.min(range.to, M.lacks_to(log, place, author, from))
  while from <= to and core.journal_find_number(log[1], author, from) do
    from = from + 1
  end
  if from > to then
    return nil
  end
  if to > told(place, author) then
    local count = to - math.max(from - 1, told(place, author))
    local gap = { group = place.group, author = author, sequence = to, count = count }
    gap.may_be_more = true -- The neighbour that has dropped these entries may have dropped whole authors, and does not name those.
    report_to_group(log, place, { gap })
  end
  return { author = author, from = from, to = to }
end

-- The authors whose last entries never came here and lie beyond the place.
local function absent_authors(log, place)
  local list = {}
  for i, tip in ipairs(place:news()) do
    local last = tip.excused > 0 and noted(log, "absent/" .. tip.author) or 0
    if last > math.max(tip.sequence, place:done(tip.author)) then
      table.insert(list, { author = tip.author, sequence = last, held = tip.sequence })
    end
    pending.pace(i)
  end
  return list
end

---Report, once for the whole group, the gaps that no later entry of their author reveals. The place does not pass them, so the
---entries are handled if they still come. It may wait, and raise an error table.
---@param log holt.Log
---@param place table A holt.Place.
function M.check_absent(log, place)
  local changes = noted(log, "absent")
  if changes == (checked[place] or 0) then
    return
  end
  local authors, list = absent_authors(log, place), {}
  place:recall(authors)
  for _, last in ipairs(authors) do
    local map, key = place:absent_key(last.author)
    local count = last.sequence - math.max(place:done(last.author), last.held, map:get(key) or 1)
    if count > 0 then
      list[#list + 1] = { group = place.group, author = last.author, sequence = last.sequence, count = count, may_be_more = true }
    end
  end
  if place.is_marked then
    fire_gaps(log, place, list, MAY_BE_REFUSED)
  end
  checked[place] = changes
  local _ <close> = quota.use_reserve()
  for _, gap in ipairs(list) do
    local map, key = place:absent_key(gap.author)
    if not map:set(key, gap.sequence) then -- Another member may then report the rest again.
      return
    end
  end
end

---The group has read all before `position`. Dropped entries that it has seen and did not want are no gap.
---@param log holt.Log
---@param place table A holt.Place.
---@param position integer
function M.pass(log, place, position)
  local last = noted(log, "dropped")
  if last == 0 or last >= position then
    return
  end
  local list = beyond(log, place)
  if noted(log, "dropped") < position then -- Retention may have gone on while other tasks ran.
    place:recall(list)
    place:cover(list)
  end
end

---Move a reader that retention has overtaken to the oldest entry, and report what it has missed.
---@param reader table A holt.Reader.
function M.check_reader(reader)
  local log, from = reader.log, reader.position
  local first = core.journal_bounds(log[1])
  local has_begun = reader.has_begun -- A reader without a cursor may ask for a position that is long gone.
  reader.has_begun = true
  if not first or from >= first then
    return
  end
  reader.position = first
  local last = math.min(noted(log, "dropped"), first - 1)
  if from > last then
    return
  elseif reader.place then
    M.check_place(log, reader.place)
  elseif reader.cursor or has_begun then
    local who = reader.cursor and ("cursor '%s'"):format(reader.cursor) or "a reader"
    report(log, who, { cursor = reader.cursor, from = from, to = last })
  end
end

-- Warn of the authors of which no later entry has come, and take them out of `sequences`.
---@param log holt.Log
---@param sequences table<string, integer>
local function warn_of_absent(log, sequences)
  local counts = {}
  for author, sequence in pairs(sequences) do
    if noted(log, "absent/" .. author) >= sequence then
      local node = node_of(log, author)
      counts[node] = (counts[node] or 0) + sequence - 1
      sequences[author] = nil
    end
  end
  warn_of_nodes(log, MAY_BE_REFUSED .. "it has dropped entries before this node had them. The latter is normal on a new node or disk, "
    .. "and needs no action unless this node must read them. To keep entries longer, " .. KEEP_LONGER, counts)
end

local function warn_of_truncated(log)
  pcall(core.sleep, GATHER)
  local sequences, counts = gathered[log], {}
  gathered[log] = nil
  warn_of_absent(log, sequences)
  for author, sequence in pairs(sequences) do
    local node = node_of(log, author)
    counts[node] = (counts[node] or 0) + sequence - 1
  end
  warn_of_nodes(log, "a linked holder (replica) has dropped entries before this node had them, as the retention option keep allows. "
    .. "They are lost unless another replica has them. A new node or disk needs no action unless it must read them; a consumer group "
    .. "that has missed any reports that separately. To keep entries longer, " .. KEEP_LONGER, counts)
end

---A linked holder has dropped or refused entries that never came here.
---@param log holt.Log
---@param author string
---@param sequence integer
function M.truncated(log, author, sequence)
  if log.events:fire("truncated", author, sequence) then ---@diagnostic disable-line: invisible
    return
  elseif gathered[log] then
    gathered[log][author] = sequence
  else
    gathered[log] = { [author] = sequence }
    core.go_quiet(warn_of_truncated, log)
  end
end

return M
