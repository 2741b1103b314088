--- The time from which a signal counts for deadlines. It is that of the call, unless a wait may have timed out without the signal since.
-- The row stores the time before it is relayed, so a restored cluster decides the same. All functions raise error tables.
-- @module holt.outbox.signal_times
local asks = require("holt.workflow.store.outbox_asks")
local clock = require("holt.cluster.clock")
local db_clock = require("holt.outbox.db_clock")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local sql = require("holt.outbox.sql")
local store = require("holt.workflow.store")

local M = {}

local PRECISION = 0.01 -- seconds

---What the relay has seen of its database.
---@class holt.outbox.Read
---@field at number The rows that were committed before this time have a number,
---@field number integer and none has a higher one than this.

---What the relay has found out about a restore of the cluster.
---@class holt.outbox.Restore
---@field backup_at number The backup is not older than this time.
---@field last integer The rows up to this number are relayed again.
---@field answered_at number Before the restore, no wait with a later deadline had timed out. 0 if that is unknown.

---@param relay holt.outbox.Relay
---@param row holt.outbox.Row
---@return boolean
local function is_repeated(relay, row)
  return relay.state.restore ~= nil and row.number <= relay.state.restore.last
end

---Tell a signal of the last restore, if its run may have acted on a timeout that the cluster has forgotten.
---@param relay holt.outbox.Relay
---@param row holt.outbox.Row
function M.note_restore(relay, row)
  local restore = relay.state.restore
  if not restore then
    return
  elseif is_repeated(relay, row) then
    row.restore = { backup_at = restore.backup_at }
  elseif restore.answered_at > restore.backup_at then
    row.restore = { backup_at = restore.backup_at, answered_at = restore.answered_at }
  end
end

---The time up to which the waits of a workflow have done without the relay.
---@param relay holt.outbox.Relay
---@param workflow string
---@return number
local function passed_at(relay, workflow)
  if not lists.find(relay.state.feeds, workflow) then
    return 0
  end
  local notes = must(store.open(relay.node, workflow).runs:get(asks.NOTES)) or {}
  return (notes[relay.name] or {}).passed_at or 0
end

---The database computes `written` from the time at which the relay has sent its statement. If that was long on its way, the result is too
---early. So ask for the ages of such rows again. A repeated row keeps its time, unless its relay may have died before it could do this.
---@param relay holt.outbox.Relay
---@param signals holt.outbox.Row[]
---@return table<integer, number> times By number: the row was not written before it.
local function measure(relay, signals)
  local now, times = clock.now(relay.node), {}
  local doubted = {} ---@type table<integer, holt.outbox.Row> By number.
  for _, row in ipairs(signals) do
    local is_settled = is_repeated(relay, row) and row.dated < assert(relay.state.restore).answered_at
    if now - row.dated > PRECISION and not is_settled then
      doubted[row.number] = row
    end
  end
  for _, found in ipairs(next(doubted) and must(relay.db:query(sql.AGES, lists.keys(doubted))) or {}) do
    local row, time = doubted[found.number], now - found.age
    if time > row.written + PRECISION or not is_repeated(relay, row) then
      times[row.number] = time
    end
  end
  return times
end

---A signal that release 0.5 has numbered outside a hold counts from its date instead.
---@param row holt.outbox.Row
---@return boolean
function M.counts_from_call(row)
  local is_signal = row.kind == "signal" and row.written ~= nil
  return is_signal and row.was_held ~= false
end

---Give such signals their `counts_from`.
---@param relay holt.outbox.Relay
---@param rows holt.outbox.Row[]
---@param read? holt.outbox.Read The last one before these rows were read.
function M.settle(relay, rows, read)
  local signals = lists.filter(rows, M.counts_from_call)
  local new = lists.filter(signals, function(row) return not (is_repeated(relay, row) or relay.receipts[row.id]) end)
  db_clock.warn_of_future(relay, signals)
  local earliest, passed = measure(relay, signals), {}
  for _, row in ipairs(new) do
    passed[row.target] = passed[row.target] or passed_at(relay, row.target)
    earliest[row.number] = math.max(earliest[row.number] or 0, passed[row.target])
  end
  local now, numbers, times = clock.now(relay.node), {}, {}
  for _, row in ipairs(signals) do
    local time = earliest[row.number] or 0
    if read and row.number > read.number then
      time = math.max(time, read.at)
    end
    row.counts_from = math.max(row.written, math.min(time, now))
    if row.counts_from > row.written then
      table.insert(numbers, row.number)
      table.insert(times, row.counts_from)
    end
  end
  if numbers[1] then
    must(relay.db:execute(sql.POSTDATE, numbers, times))
  end
end

return M
