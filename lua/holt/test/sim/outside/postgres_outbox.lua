--- The outbox of a stand-in for PostgreSQL: the table holt.outbox in memory, and the statements of holt.outbox.sql on it.
-- A row gets its serial at the call and enters the table at the commit, as on a server.
-- @module holt.test.sim.outside.postgres_outbox
local calls = require("holt.test.sim.outside.postgres_calls")
local lists = require("holt.util.lists")
local sql = require("holt.outbox.sql")
local tables = require("holt.util.tables")

local M = { CHANNEL = sql.CHANNEL }

---@class holt.test.sim.OutboxRow: holt.StandInRow
---@field serial integer
---@field created number
---@field kept_since? number
---@field written? number
---@field was_held? boolean

---@class holt.test.sim.Outbox
---@field service holt.test.sim.Service
---@field serial integer Of the last call.
---@field fresh holt.test.sim.OutboxRow[] The committed rows without a number, by serial.
---@field numbered table<integer, holt.test.sim.OutboxRow> By number.
---@field last integer The highest number that was given.
---@field trimmed integer The highest number that was deleted.
---@field answered holt.outbox.Read
---@field lowest integer No row has a lower number.
local Outbox = {}
Outbox.__index = Outbox

---@return number seconds
function Outbox:now()
  return self.service.run.machines.now / 1e6
end

---Make the row of a call. It is not in the table yet.
---@param columns table
---@return holt.test.sim.OutboxRow
function Outbox:draft(columns)
  self.serial = self.serial + 1
  local id = ("%08x-401f-8000-8000-%012x"):format(self.service.random(0, 0xFFFFFFFF), self.serial)
  return tables.merged(columns, { id = id, serial = self.serial, created = self:now() })
end

---@param row holt.test.sim.OutboxRow
function Outbox:commit(row)
  local place = #self.fresh + 1
  while place > 1 and self.fresh[place - 1].serial > row.serial do
    place = place - 1
  end
  table.insert(self.fresh, place, row)
end

---The rows with a number above `after` and up to `last`, in their order.
---@param after integer
---@param last integer
---@param most? integer
---@return holt.test.sim.OutboxRow[]
function Outbox:range(after, last, most)
  local rows = {}
  for number = math.max(after + 1, self.lowest), math.min(last, self.last) do
    if #rows == most then
      break
    end
    rows[#rows + 1] = self.numbered[number]
  end
  return rows
end

---@param rows holt.test.sim.OutboxRow[]
---@return holt.StandInRow[]
local function copies_of(rows)
  local copies = {}
  for i, row in ipairs(rows) do
    local copy = tables.merged(row)
    copy.serial, copy.created, copy.kept_since = nil, nil, nil
    copies[i] = copy
  end
  return copies
end

---@return holt.StandInRow[] rows Those without a number come last.
function Outbox:rows()
  local rows = copies_of(lists.joined(self:range(0, self.last), self.fresh))
  for _, row in ipairs(rows --[[@as holt.test.sim.OutboxRow[] ]]) do
    row.written, row.was_held = nil, nil
  end
  return rows
end

-- --- The statements of the relay ----------------------------------------------------------------------------------

---Each gets the outbox and the parameters, and returns rows or a count.
---@type table<string, fun(self: holt.test.sim.Outbox, ...: any): table[]|integer>
local STATEMENTS = {}

STATEMENTS[sql.SCHEMA] = function()
  return 0
end

STATEMENTS[sql.NUMBER] = function(self, last_read, most, cluster_time, last_relayed, is_held)
  local relayed, fresh = self.numbered[last_relayed], self.fresh
  if self.last == last_read then
    local count = math.min(most, #fresh)
    for place = 1, count do
      local row = fresh[place]
      row.number, row.dated, row.kept_since = last_read + place, cluster_time, self:now()
      row.written, row.was_held = cluster_time - math.max(self:now() - row.created, 0), is_held
      self.numbered[row.number] = row
    end
    self.last, self.fresh = last_read + count, table.move(fresh, count + 1, #fresh, 1, {})
  end
  return { { last = self.last, trimmed = self.trimmed, last_id = relayed and relayed.id, db_time = self:now() } }
end

STATEMENTS[sql.READ] = function(self, after, last, most)
  return copies_of(self:range(after, last, most))
end

STATEMENTS[sql.READ_AGAIN] = function(self, numbers)
  local rows = {}
  for _, number in ipairs(numbers) do
    rows[#rows + 1] = self.numbered[number]
  end
  return copies_of(rows)
end

STATEMENTS[sql.AGE] = function(self, after)
  local first = self:range(after, self.last, 1)[1]
  return { first and { age = self:now() - first.created } }
end

STATEMENTS[sql.AGES] = function(self, numbers)
  local ages = {}
  for _, number in ipairs(numbers) do
    local row = self.numbered[number]
    ages[#ages + 1] = row and { number = number, age = self:now() - row.created }
  end
  return ages
end

STATEMENTS[sql.ANSWERED] = function(self)
  return { self.answered }
end

STATEMENTS[sql.ANSWER] = function(self, time, number)
  self.answered = { at = time, number = number }
  return 1
end

STATEMENTS[sql.COUNT] = function(self)
  local rows = self:range(0, self.last)
  return { { count = #rows, asides = #lists.filter(rows, function(row) return row.error ~= nil end) } }
end

---@param self holt.test.sim.Outbox
---@param row? holt.test.sim.OutboxRow
---@param text? string
---@return integer changed
local function mark(self, row, text)
  if not row or row.error == text then
    return 0
  end
  row.error, row.kept_since = text, self:now()
  return 1
end

STATEMENTS[sql.MARK] = function(self, numbers, texts)
  local count = 0
  for i, number in ipairs(numbers) do
    count = count + mark(self, self.numbered[number], texts[i]:match(".+"))
  end
  return count
end

STATEMENTS[sql.POSTDATE] = function(self, numbers, times)
  for i, number in ipairs(numbers) do
    local row = self.numbered[number] or {}
    row.written = times[i]
  end
  return #numbers
end

STATEMENTS[sql.MARK_STARTED] = function(self, numbers)
  local rows = lists.filter(numbers, function(number) return self.numbered[number] ~= nil end)
  for _, number in ipairs(rows) do
    self.numbered[number].has_started = true
  end
  return #rows
end

STATEMENTS[sql.UNMARK_OTHERS] = function(self, numbers)
  local count, is_spared = 0, lists.set(numbers)
  for number, row in pairs(self.numbered) do
    if not is_spared[number] then
      count = count + mark(self, row, nil)
    end
  end
  return count
end

STATEMENTS[sql.TRIM] = function(self, below, keep, most)
  local count = 0
  for _, row in ipairs(self:range(0, below - 1)) do
    if count < most and not row.error and row.kept_since < self:now() - keep then
      self.numbered[row.number] = nil
      self.trimmed, count = math.max(self.trimmed, row.number), count + 1
    end
  end
  while self.lowest <= self.last and not self.numbered[self.lowest] do
    self.lowest = self.lowest + 1
  end
  return { { count = count } }
end

---Whether a statement is one of the relay, or a plain call of holt.put, holt.start or holt.signal.
---@param text string
---@return boolean
function M.knows(text)
  return STATEMENTS[text] ~= nil or calls.parse(text) ~= nil
end

---Carry out a statement that `knows` accepts.
---@param text string
---@param values any[]
---@param insert fun(row: holt.test.sim.OutboxRow) Commits the row with the transaction.
---@return table[]|integer|nil result
---@return table? refusal
function Outbox:execute(text, values, insert)
  if STATEMENTS[text] then
    return STATEMENTS[text](self, table.unpack(values))
  end
  local columns, refusal = calls.of_statement(text, values)
  if not columns then
    return nil, refusal
  end
  local row = self:draft(columns)
  insert(row)
  return { { [row.kind] = row.id } }
end

---@param service holt.test.sim.Service
---@return holt.test.sim.Outbox
function M.new(service)
  return setmetatable({ service = service, serial = 0, fresh = {}, numbered = {}, last = 0, trimmed = 0, lowest = 1,
    answered = { at = 0, number = 0 } }, Outbox)
end

return M
