--- Reports of entries that retention dropped before a cursor, a group or this holder had them.
--
-- With each cut runtime/journal/keep.c notes the last user's entry that it drops: its position under "dropped", and for each author
-- its sequence under "dropped/AUTHOR". So the loss of holt's own entries is no gap.
-- @module holt.journal.gaps
local core = require("holt.core")

local M = {}

local WARN_EVERY = 60 -- seconds between two warnings about the same subject

---@type table<holt.Log, table<string, number>>
local warned_at = setmetatable({}, { __mode = "k" })
---@type table<holt.Place, table<string, integer>> The sequence of each author up to which a gap was reported.
local reported = setmetatable({}, { __mode = "k" })

local function warn(log, text)
  local times = warned_at[log] or {}
  warned_at[log] = times
  if core.now() >= (times[text] or -math.huge) + WARN_EVERY then
    times[text] = core.now()
    core.log("warn", ("%s: journal '%s': %s"):format(log.node.name, log.name, text))
  end
end

local function report(log, who, gap)
  if not log.events:fire("gap", gap) then
    warn(log, ("keep has dropped entries before %s had read them; raise its limits"):format(who))
  end
end

local function noted(log, key)
  local bytes = core.journal_note(log[1], key)
  return bytes and string.unpack("<i8", bytes) or 0
end

-- The authors whose dropped entries reach beyond the place and were not reported, as a list of { group, author, sequence }.
local function beyond(log, place)
  local heads, told = core.journal_authors(log[1]) or {}, reported[place] or {}
  reported[place] = told
  local forgotten, list = place:last_forgotten(heads), {}
  for index, head in ipairs(heads) do
    local author = head.author
    local done = math.max(place.sequences[author] or 0, told[author] or 0)
    local may_have_missed = head.horizon > done and (done > 0 or index > forgotten)
    local last = may_have_missed and noted(log, "dropped/" .. author) or 0
    if last > done then
      table.insert(list, { group = place.group, author = author, sequence = last })
    end
  end
  return list
end

---Report the authors of which a group has missed entries. A group that only begins has missed nothing.
---@param log holt.Log
---@param place table A holt.Place.
function M.check_place(log, place)
  if not place.is_marked then
    place:cover(beyond(log, place))
    return
  end
  for _, gap in ipairs(beyond(log, place)) do
    reported[place][gap.author] = gap.sequence
    report(log, ("group '%s'"):format(gap.group), gap)
  end
end

---The group has read all before `position`. Dropped entries that it has seen and did not want are no gap.
---@param log holt.Log
---@param place table A holt.Place.
---@param position integer
function M.pass(log, place, position)
  local last = noted(log, "dropped")
  if last > 0 and last < position then
    place:cover(beyond(log, place))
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

---A linked holder has dropped entries that never came here.
---@param log holt.Log
---@param author string
---@param sequence integer
function M.truncated(log, author, sequence)
  if not log.events:fire("truncated", author, sequence) then ---@diagnostic disable-line: invisible
    warn(log, "a linked holder has dropped entries before this node had them; if it needs them all, raise keep there")
  end
end

return M
