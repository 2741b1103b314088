--- The table of `holt top`: its order, and the columns that fit a width.
-- @module holt.cli.top.layout
local handlers = require("holt.monitor.handlers")
local jobs = require("holt.cli.lib.terminal.jobs")
local lists = require("holt.util.lists")
local show = require("holt.util.show")
local sizes = require("holt.util.sizes")
local term = require("holt.cli.lib.term")

local M = {}

---@class holt.TopRow: holt.HandlerFigures
---@field load? number The share of the last interval in which the handler computed.
---@field rate? number Calls a second in the last interval.

---@class holt.TopColumn
---@field title string
---@field field string
---@field rank integer A narrow terminal drops the highest rank first.
---@field format? fun(value: number, row: holt.TopRow): string A column without it has text.

local GAP = "  "
local TEXT_MIN = 14 -- Names and places are cut to this width before a column is dropped.

---In the live view, the first letter of each is its key.
M.ORDERS = { "time", "calls", "errors", "alloc", "running", "oldest", "backlog", "name" }
local SORT_FIELDS = { time = { "load", "seconds" }, calls = { "rate", "calls" }, alloc = { "bytes" } }

---@param number number
---@return string
local function count(number)
  return number < 1e7 and ("%.0f"):format(number) or ("%.0fM"):format(number / 1e6)
end

---@param seconds number
---@return string
local function duration(seconds)
  if seconds == 0 then
    return "-"
  elseif seconds < 0.001 then
    return ("%.0f µs"):format(seconds * 1e6)
  elseif seconds < 1 then
    return ("%.1f ms"):format(seconds * 1e3)
  end
  return seconds < 100 and ("%.1f s"):format(seconds) or jobs.span(seconds)
end

---@type holt.TopColumn[]
local COLUMNS = {
  { title = "KIND", field = "kind", rank = 7 },
  { title = "NAME", field = "name", rank = 2 },
  { title = "PLACE", field = "place", rank = 1 },
  { title = "BUSY", field = "load", rank = 3, format = function(load) return ("%.1f%%"):format(100 * load) end },
  { title = "CALLS/S", field = "rate", rank = 10, format = count },
  { title = "CALLS", field = "calls", rank = 9, format = count },
  { title = "ERRORS", field = "errors", rank = 4, format = count },
  { title = "TIME", field = "seconds", rank = 13, format = duration },
  { title = "MEAN", field = "seconds", rank = 8, format = function(seconds, row) return duration(seconds / math.max(1, row.calls)) end },
  { title = "ALLOC", field = "bytes", rank = 12, format = sizes.text },
  { title = "RUNNING", field = "running", rank = 5, format = count },
  { title = "OLDEST", field = "oldest", rank = 11, format = duration },
  { title = "BACKLOG", field = "backlog", rank = 6, format = function(number) return number and count(number) or "?" end },
}

-- A backlog may be unknown in any row. Each other field is in all rows or in none.
---@param rows holt.TopRow[]
---@param field string
---@return boolean
local function has_field(rows, field)
  return field == "backlog" or (rows[1] or {})[field] ~= nil
end

---@param rows holt.TopRow[]
---@param order string
---@return string[] fields Those of the order that the rows have.
local function fields_of(rows, order)
  return lists.filter(SORT_FIELDS[order] or { order }, function(field) return has_field(rows, field) end)
end

---Names ascend, and numbers descend.
---@param rows holt.TopRow[]
---@param order string
function M.sort(rows, order)
  local fields = fields_of(rows, order)
  table.sort(rows, function(a, b)
    for _, field in ipairs(fields) do
      if a[field] ~= b[field] then
        return ((a[field] or -1) < (b[field] or -1)) == (field == "name")
      end
    end
    return handlers.key(a) < handlers.key(b)
  end)
end

---@param screen holt.Screen
---@param text string
---@return integer
local function width_of(screen, text)
  local width = 0
  for _, code in utf8.codes(text) do
    width = width + screen:width(code)
  end
  return width
end

---The text, cut to a width.
---@param screen holt.Screen
---@param text string
---@param width integer
---@param keeps_end? boolean
---@return string
function M.cut(screen, text, width, keeps_end)
  local total, used = width_of(screen, text), 0
  if total <= width then
    return text
  end
  for at, code in utf8.codes(text) do
    if keeps_end and total - used < width then
      return "…" .. text:sub(at)
    end
    used = used + screen:width(code)
    if not keeps_end and used >= width then
      return text:sub(1, at - 1) .. "…"
    end
  end
  return "…"
end

---@class holt.TopCells
---@field [integer] string The title, then a text for each row.
---@field column holt.TopColumn
---@field rank integer
---@field full integer The width of the widest text.
---@field width integer The width that the column gets.

---@param screen holt.Screen
---@param column holt.TopColumn
---@param rows holt.TopRow[]
---@return holt.TopCells
local function cells_of(screen, column, rows)
  local cells = { column.title, column = column, rank = column.rank, full = #column.title }
  for i, row in ipairs(rows) do
    local value = row[column.field]
    cells[i + 1] = column.format and column.format(value, row) or show.line(value)
    cells.full = math.max(cells.full, width_of(screen, cells[i + 1]))
  end
  cells.width = math.min(cells.full, TEXT_MIN)
  return cells
end

---Drop columns until the rest fits, and share the spare room among those that are cut.
---@param columns holt.TopCells[]
---@param width integer
local function fit(columns, width)
  local by_rank, used = lists.joined(columns), -#GAP
  table.sort(by_rank, function(a, b) return a.rank < b.rank end)
  for _, cells in ipairs(columns) do
    used = used + cells.width + #GAP
  end
  while used > width and #columns > 2 do
    local dropped = table.remove(by_rank)
    lists.remove(columns, dropped)
    used = used - dropped.width - #GAP
  end
  repeat
    local before = used
    for _, cells in ipairs(columns) do
      if used < width and cells.width < cells.full then
        cells.width, used = cells.width + 1, used + 1
      end
    end
  until used == before
end

---@param screen holt.Screen
---@param columns holt.TopCells[]
---@param index integer
---@return string
local function line_of(screen, columns, index)
  local parts = {}
  for i, cells in ipairs(columns) do
    local text = M.cut(screen, cells[index], cells.width, cells.column.field == "place")
    local padding = (" "):rep(cells.width - width_of(screen, text))
    parts[i] = cells.column.format and padding .. text or text .. padding
  end
  return table.concat(parts, GAP)
end

---The titles, then each row with its stall and its last error below it.
---@param screen holt.Screen
---@param rows holt.TopRow[]
---@param order string Its column is never dropped.
---@param width integer
---@return string[]
function M.lines(screen, rows, order, width)
  if not rows[1] then
    return { M.cut(screen, "The script has no handlers.", width) }
  end
  local columns, lines = {}, {}
  local sorted = lists.find_by(COLUMNS, "field", fields_of(rows, order)[1])
  for _, column in ipairs(COLUMNS) do
    if has_field(rows, column.field) then
      local cells = cells_of(screen, column, rows)
      cells.rank = column == sorted and 0 or column.rank
      columns[#columns + 1] = cells
    end
  end
  fit(columns, width)
  local function add(colour, text)
    lines[#lines + 1] = term.paint(1, colour, M.cut(screen, text, width))
  end
  add("bold", line_of(screen, columns, 1))
  for i, row in ipairs(rows) do
    add(handlers.is_troubled(row) and "yellow" or "plain", line_of(screen, columns, i + 1))
    if row.stall then
      add("yellow", "  stalled: " .. show.line(row.stall))
    end
    if row.last_error then
      local what = row.has_ended and "ended by an error" or "error"
      add("dim", ("  %s %s ago: %s"):format(what, jobs.span(row.last_error.age), show.line(row.last_error.message)))
    end
  end
  return lines
end

return M
