--- Which due times of a schedule are claimed. Pure: it reads and makes the entries of the map `holt.schedules`.
--
-- An entry has spans of time in which each due time counts as claimed. A clock that jumps ahead leaves a gap between two spans.
-- After its correction the schedule continues in that gap, and later passes over the span that it has already run.
-- `due` never decreases. An entry stored by a release up to 0.3 has no spans.
-- @module holt.schedule.claims
local EARLIEST = require("holt.cluster.clock").EARLIEST
local tables = require("holt.util.tables")

local M = {}

local NEAR = 5 -- seconds by which a claim may be ahead of a node's time without a jump of the clock
local SPANS_MAX = 8
local ASSUMED = 24 * 3600 -- seconds before `due` that count as claimed in an entry without spans
M.NEAR = NEAR
M.MAP = "holt.schedules"

---The first and the last second. An empty span, { time + 1, time }, marks a time from which due times count.
---@alias holt.ClaimedSpan integer[]

---@class holt.Claims
---@field due integer The highest claimed due time.
---@field last? integer Where the schedule stands, if that is before `due`.
---@field spans? holt.ClaimedSpan[] In order; the last one ends at `due`.
---@field is_new? boolean Where the schedule stands is a start, and no claim.
---@field node? string The node that claimed last.
---@field plan? string
---@field since? integer When the plan last changed.
---@field running? holt.RunMark[] The runs in progress: see unfinished.lua.

---@param span any
---@return boolean
local function is_span(span)
  return type(span) == "table" and math.type(span[1]) == "integer" and math.type(span[2]) == "integer"
end

-- A copy of the spans. An old entry has none, and an operator may have changed `due`.
---@param entry holt.Claims
---@param assumed integer
---@return holt.ClaimedSpan[]
local function spans_of(entry, assumed)
  local spans = {}
  for _, span in ipairs(type(entry.spans) == "table" and entry.spans or {}) do
    if is_span(span) then
      spans[#spans + 1] = { span[1], span[2] }
    end
  end
  if spans[1] and spans[#spans][2] == entry.due then
    return spans
  end
  return { { entry.is_new and entry.due + 1 or entry.due - assumed, entry.due } }
end

-- Close the smallest gap that does not border on the span with `time`.
---@param spans holt.ClaimedSpan[]
---@param time integer
local function close_a_gap(spans, time)
  local chosen, least = 1, math.huge
  for i = 1, #spans - 1 do
    local gap = spans[i + 1][1] - spans[i][2]
    local borders = time >= spans[i][1] - 1 and time <= spans[i + 1][2]
    if gap < least and not borders then
      chosen, least = i, gap
    end
  end
  spans[chosen][2] = table.remove(spans, chosen + 1)[2]
end

-- The entry of a schedule that stands at `time`.
---@param spans holt.ClaimedSpan[] In any order; they may overlap.
---@param time integer
---@return holt.Claims
local function entry_of(spans, time)
  table.sort(spans, function(a, b) return a[1] < b[1] end)
  local joined = {}
  for _, span in ipairs(spans) do
    local before = joined[#joined]
    if before and span[1] <= before[2] + 1 then
      before[2] = math.max(before[2], span[2])
    else
      joined[#joined + 1] = span
    end
  end
  while #joined > SPANS_MAX do
    close_a_gap(joined, time)
  end
  local due = joined[#joined][2]
  return { due = due, spans = joined, last = time < due and time or nil }
end

---The due time that was claimed last, or the start.
---@param entry holt.Claims
---@return integer
function M.last(entry)
  return math.type(entry.last) == "integer" and math.min(entry.last, entry.due) or entry.due
end

---The time after which due times are unclaimed, seen at `now`. Nil: all claims are in the future, so `restart` must follow.
---@param entry holt.Claims
---@param now number
---@return integer|nil
function M.position(entry, now)
  if now >= entry.due or now < EARLIEST then
    return entry.due
  end
  local last, position = M.last(entry), nil
  for _, span in ipairs(spans_of(entry, ASSUMED)) do
    local is_current = span[2] == last and last <= now + NEAR
    if span[1] <= now or is_current then
      position = span[2]
    end
  end
  return position
end

---The entry with which due times count from `now` on.
---@param entry holt.Claims
---@param now number
---@return holt.Claims
function M.restart(entry, now)
  local spans, start = spans_of(entry, 0), math.floor(now)
  spans[#spans + 1] = { start + 1, start }
  return tables.merged(entry_of(spans, start), { is_new = true, node = entry.node, plan = entry.plan, running = entry.running })
end

---The entry in which the seconds from `first` to `due` are claimed, too. It names no node and no plan.
---@param entry holt.Claims
---@param first integer
---@param due integer
---@return holt.Claims
function M.add(entry, first, due)
  -- An entry without spans does not tell which times before its `due` have run, so all of them count as claimed.
  local spans = spans_of(entry, math.max(0, entry.due))
  spans[#spans + 1] = { first, due }
  return entry_of(spans, due)
end

---The entry `later`, with the claims of `earlier` as well.
---@param later holt.Claims
---@param earlier holt.Claims
---@return holt.Claims
function M.union(later, earlier)
  local spans, more = spans_of(later, ASSUMED), spans_of(earlier, ASSUMED)
  table.move(more, 1, #more, #spans + 1, spans)
  return tables.merged(later, entry_of(spans, M.last(later)), { running = earlier.running })
end

return M
