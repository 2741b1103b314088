--- How the relay reads its database. A read covers the numbers up to a position: each of them has a row in the result, or has none at
-- the primary. All functions raise error tables.
--
-- - The rows have many bytes: the read ends early, and the next one goes on from there.
-- - The server cannot send a row, as for a byte that is not UTF-8: the rows are read one by one, and that row gets a `failure`.
-- - The database does not continue what the cluster has read: the error is `compacted`.
-- @module holt.outbox.reading
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local db_clock = require("holt.outbox.db_clock")
local errors = require("holt.errors")
local must = require("holt.util.must")
local signal_times = require("holt.outbox.signal_times")
local sql = require("holt.outbox.sql")

local M = {}

local ANSWER_MAX = 2 * sql.BODY_MAX -- bytes; it replaces the client's `max_bytes`
local PRECISION = 2e-6 -- seconds; of a time in the database
local DATA_CLASSES = { ["22"] = true, ["54"] = true, XX = true } -- of SQLSTATE: a wrong value, one beyond a limit, and a damaged one
local LACKS_ROW = "the database lacks row %d, which this cluster has read. Either the database has lost commits, or it is another one, or "
  .. "the row was deleted. Bring back the right database, or accept this one with: holt outbox resume %s"
local TRIMMED = "this cluster has read the rows up to %d, but the database has deleted those up to %d after `keep`. Restore a newer "
  .. "backup of the cluster, or go on without those rows with: holt outbox resume %s"

---@class holt.outbox.Batch
---@field rows holt.outbox.Row[]
---@field position integer After these rows.
---@field last integer The highest number in the database.
---@field has_more boolean
---@field until_time number No later row has an earlier date.
---@field read? holt.outbox.Read The last one, which may be this one.
---@field oldest number The `core.now()` at which its first row was written; without a backlog, that of the read.

---Whether a statement has failed for a value, and may pass with other values.
---@param err { code: string, sqlstate?: string }
---@return boolean
function M.is_about_data(err)
  return err.code == "too_large" or DATA_CLASSES[(err.sqlstate or ""):sub(1, 2)] == true
end

---@param db holt.Postgres
---@param statement string
---@param ... any
---@return holt.outbox.Row[]|nil rows Nil if one of them cannot be read.
---@return string? reason
local function try(db, statement, ...)
  local rows, err = db:query({ statement, max_bytes = ANSWER_MAX }, ...)
  if err and M.is_about_data(err) then
    return nil, err.message
  end
  return (must(rows, err))
end

---@param db holt.Postgres
---@param number integer
---@return holt.outbox.Row|nil row Nil if it was deleted.
local function read_alone(db, number)
  local rows, reason = try(db, sql.READ, number - 1, number, 1)
  if rows then
    return rows[1]
  end
  local row = (try(db, sql.READ_LANE, number) or must(db:query(sql.READ_ID, number)))[1]
  if row then
    row.failure = "it cannot be read: " .. reason
  end
  return row
end

---@param db holt.Postgres
---@param numbers integer[] In their order.
---@return holt.outbox.Row[] rows
---@return integer position
local function read_each(db, numbers)
  local rows, bytes = {}, 0
  for _, number in ipairs(numbers) do
    local row = read_alone(db, number)
    if row then
      table.insert(rows, row)
      bytes = bytes + #(row.body or "")
    end
    if bytes >= sql.READ_BYTES then
      return rows, number
    end
  end
  return rows, numbers[#numbers]
end

---A result may have ended early, so only an empty one proves that the rows up to `last` are deleted.
---@param rows holt.outbox.Row[]
---@param last integer The highest number that was asked for.
---@return integer position
local function position_after(rows, last)
  return rows[1] and rows[#rows].number or last
end

---@param db holt.Postgres
---@param after integer
---@param last integer
---@param most integer
---@return holt.outbox.Row[] rows
---@return integer position
local function read_range(db, after, last, most)
  if last <= after then
    return {}, after
  end
  local rows = try(db, sql.READ, after, last, most)
  if rows then
    return rows, position_after(rows, last)
  end
  local numbers = {}
  for number = after + 1, math.min(last, after + most) do
    table.insert(numbers, number)
  end
  return read_each(db, numbers)
end

---Have the database number its next committed rows, if `after` is its highest number.
---@param relay holt.outbox.Relay
---@param after integer
---@param most integer
---@param is_held? true The workflows are held.
---@return integer last The highest number in the database.
---@return number date That of the rows that were numbered now.
function M.number(relay, after, most, is_held)
  local state, now, began = relay.state, clock.now(relay.node), core.now()
  local found = must(relay.db:query(sql.NUMBER, after, most, now, state.last_number, is_held))[1]
  local problem = nil ---@type string|nil
  if found.trimmed > math.max(state.position, state.skipped or 0) then
    problem = TRIMMED:format(state.position, found.trimmed, relay.name)
  elseif found.last_id ~= state.last_id then
    problem = LACKS_ROW:format(state.last_number, relay.name)
  elseif found.last < state.position then
    problem = LACKS_ROW:format(state.position, relay.name)
  end
  if problem then
    error(errors.new("compacted", "it has stopped, because " .. problem), 0)
  end
  db_clock.note(relay, { at = now, offset = found.db_time - now, duration = core.now() - began })
  return found.last, now
end

---The time before which all committed rows are in this batch, or in an earlier one. Only the statement that has numbered them proves that.
---@param batch holt.outbox.Batch
---@param after integer
---@param date number Of that statement.
---@param former? holt.outbox.Read
---@return number|nil
local function complete_at(batch, after, date, former)
  local last = batch.rows[#batch.rows]
  if batch.last == after then
    return date
  elseif not last or math.abs(last.dated - date) > PRECISION then
    return nil
  elseif batch.has_more then -- Rows get their numbers in the order of the calls.
    return math.max(last.written or 0, former and former.at or 0)
  end
  return date
end

---Number and read the next rows.
---@param relay holt.outbox.Relay
---@param after integer
---@return holt.outbox.Batch
function M.batch(relay, after)
  local limit, began, former = relay.outbox.limit, core.now(), relay.outbox._read
  local last, date = M.number(relay, after, limit)
  local rows, position = read_range(relay.db, after, last, limit)
  local has_more = position < last or last - after >= limit
  local batch = { rows = rows, position = position, last = last, has_more = has_more, oldest = began, until_time = date }
  if has_more then
    batch.until_time = rows[1] and rows[#rows].dated or relay.complete_until
  end
  signal_times.settle(relay, rows, former)
  local read_at = complete_at(batch, after, date, former)
  batch.read = read_at and { at = read_at, number = position } or former
  relay.outbox._read = batch.read
  local may_be_late = has_more or relay.outbox.problem ~= nil
  local first = may_be_late and must(relay.db:query(sql.AGE, after))[1]
  if first then
    batch.oldest = math.min(began, core.now() - first.age)
  end
  return batch
end

---Read rows that are set aside, as the table has them now.
---@param relay holt.outbox.Relay
---@param numbers integer[] In their order.
---@return holt.outbox.Row[] rows One for each of the first numbers, and at least one.
function M.again(relay, numbers)
  local found = try(relay.db, sql.READ_AGAIN, numbers)
  local position ---@type integer
  if found then
    position = position_after(found, numbers[#numbers])
  else
    found, position = read_each(relay.db, numbers)
  end
  local by_number, rows = {}, {}
  for _, row in ipairs(found) do
    if row.id == relay.lanes.by_number[row.number].id then -- A restored database may have given the number to another row.
      by_number[row.number] = row
      row.counts_from = signal_times.counts_from_call(row) and row.written or nil
    end
  end
  for i, number in ipairs(numbers) do
    local aside = relay.lanes.by_number[number]
    if number <= position then
      rows[i] = by_number[number] or { number = number, id = aside.id, dated = aside.dated, is_gone = true }
    end
  end
  return rows
end

return M
