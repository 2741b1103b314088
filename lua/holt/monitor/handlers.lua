--- The records of a node's handlers for `holt top`, its status, metrics and alerts.
-- @module holt.monitor.handlers
local metric = require("holt.metric")
local records = require("holt.script.records")
local show = require("holt.util.show")

local M = {}

local LISTED_MAX = 200 -- records in the status, and records with series of their own
local FAILURES_MIN, RECENT = 3, 300 -- A handler keeps failing if it has so many errors, the last within so many seconds.
local BACKLOG_MIN, BACKLOG_PERIOD = 100, 10 -- A backlog of this size grows if it rose in two periods of so many seconds.
local HUNG = 60 -- seconds
local HUNG_BY_KIND = { job = 900, step = 900, workflow = 900, schedule = 900, route = math.huge } -- A route may stream for ever.
local SUMS = { "calls", "errors", "seconds", "bytes", "running", "backlog" }

---@type table<holt.Node, table<string, boolean>> By the key of a record: whether it has series of its own.
local admitted = setmetatable({}, { __mode = "k" })

---What identifies a record from one reading to the next.
---@param record holt.HandlerFigures
---@return string
function M.key(record)
  return table.concat({ record.kind, record.name, record.place }, "\0")
end

---@param record holt.HandlerFigures
---@return boolean
function M.is_failing(record)
  if not record.last_error then
    return false
  elseif record.has_ended then
    return true
  end
  return record.errors >= FAILURES_MIN and record.last_error.age < RECENT
end

---@param record holt.HandlerFigures
---@return boolean
function M.is_hung(record)
  if record.kind == "schedule" and record.backlog > 0 then -- Its run has outlasted a due time.
    return true
  end
  return records.KINDS[record.kind] ~= "lasting" and record.oldest >= (HUNG_BY_KIND[record.kind] or HUNG)
end

---@param record holt.HandlerFigures
---@return boolean
function M.is_troubled(record)
  if M.is_failing(record) or M.is_hung(record) then
    return true
  end
  return record.stall ~= nil or (record.backlog or 0) >= BACKLOG_MIN
end

---All records. The troubled ones come first, then those that have computed most.
---@param node holt.Node
---@return holt.HandlerFigures[]
local function ranked(node)
  local list, keys, is_troubled = records.list(node), {}, {}
  for _, record in ipairs(list) do
    keys[record], is_troubled[record] = M.key(record), M.is_troubled(record)
  end
  table.sort(list, function(a, b)
    if is_troubled[a] ~= is_troubled[b] then
      return is_troubled[a]
    elseif a.seconds ~= b.seconds then
      return a.seconds > b.seconds
    end
    return keys[a] < keys[b]
  end)
  return list
end

---The first records, for the status.
---@param node holt.Node
---@return holt.HandlerFigures[]
---@return integer count Of all records.
function M.of(node)
  local list = ranked(node)
  return table.move(list, 1, math.min(#list, LISTED_MAX), 1, {}), #list
end

---Decide which records have series of their own. A decision holds for the life of a record, since a move would make a counter fall.
---@param node holt.Node
---@param list holt.HandlerFigures[]
---@return table<string, boolean>
local function admit(node, list)
  local before, decided, count = admitted[node] or {}, {}, 0
  for _, record in ipairs(list) do
    local key = M.key(record)
    decided[key] = before[key]
    count = count + (decided[key] and 1 or 0)
  end
  for _, record in ipairs(list) do
    local key = M.key(record)
    if decided[key] == nil then
      count = count + 1
      decided[key] = count <= LISTED_MAX
    end
  end
  admitted[node] = decided
  return decided
end

---The values of the metrics by their labels. Records with equal labels are added up.
---@param node holt.Node
---@param name_of fun(record: holt.HandlerFigures): string The name that the visitor may see.
---@return table<string, table<string, number>>
function M.rows(node, name_of)
  local list, rows = ranked(node), {}
  local has_series = admit(node, list)
  for _, record in ipairs(list) do
    local name, place = "(others)", ""
    if has_series[M.key(record)] then
      name, place = show.line(name_of(record)), show.line(record.place)
    end
    local labels = table.concat({ metric.label("kind", record.kind), metric.label("name", name), metric.label("place", place) }, ",")
    local row = rows[labels] or { oldest = 0 }
    for _, field in ipairs(SUMS) do
      if record[field] then
        row[field] = (row[field] or 0) + record[field]
      end
    end
    row.oldest = math.max(row.oldest, record.oldest)
    if record.has_ended then
      row.has_ended = 1
    end
    rows[labels] = row
  end
  return rows
end

---@alias holt.BacklogTrend { at: number, backlog: integer, rises: integer }

---@param trend holt.BacklogTrend|nil
---@param backlog integer
---@param now number
---@return holt.BacklogTrend
local function advanced(trend, backlog, now)
  if trend and now < trend.at + BACKLOG_PERIOD then
    return trend
  elseif trend and backlog > trend.backlog then
    return { at = now, backlog = backlog, rises = trend.rises + 1 }
  end
  return { at = now, backlog = backlog, rises = 0 }
end

---@param add fun(level: string, code: string, format: string, ...: any)
---@param list holt.HandlerFigures[] As the visitor may see them.
---@param seen { backlogs?: table<string, holt.BacklogTrend> } The caller keeps it between calls.
---@param now number
function M.alert(add, list, seen, now)
  local before, trends = seen.backlogs or {}, {}
  for _, record in ipairs(list) do
    local title = ("The %s handler '%s' at %s"):format(record.kind, record.name, record.place)
    if record.has_ended then
      add("warning", "failing_handler", "%s has ended, and handles no more changes; its error: %s", title, record.last_error.message)
    elseif M.is_failing(record) then
      add("warning", "failing_handler", "%s has failed in %d of %d calls; the last error: %s", title, record.errors, record.calls,
        record.last_error.message)
    end
    if M.is_hung(record) then
      add("warning", "hung_handler", "%s has not returned for %.0f s; calls in progress: %d", title, record.oldest, record.running)
    end
    if (record.backlog or 0) >= BACKLOG_MIN then
      local key = M.key(record)
      trends[key] = advanced(before[key], record.backlog, now)
      if trends[key].rises >= 2 then
        add("warning", "handler_backlog", "%s has a growing backlog of %d", title, record.backlog)
      end
    end
  end
  seen.backlogs = trends
end

---A record as a line of `holt status`.
---@param record holt.HandlerFigures
---@return string
function M.line(record)
  local parts = { record.has_ended and "ended by an error" or nil }
  if record.running > 0 then
    parts[#parts + 1] = ("%d running, the oldest for %.0f s"):format(record.running, record.oldest)
  end
  if record.stall then
    parts[#parts + 1] = "stalled"
  end
  if (record.backlog or 0) > 0 then
    parts[#parts + 1] = ("backlog %d"):format(record.backlog)
  end
  if record.last_error then
    parts[#parts + 1] = ("%d of %d calls failed; last error: %s"):format(record.errors, record.calls, record.last_error.message)
  end
  return show.line(("%s %s at %s: %s"):format(record.kind, record.name, record.place, table.concat(parts, "; ")))
end

return M
