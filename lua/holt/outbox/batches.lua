--- Committing rows: their effects, the rows that are set aside, and the new position are one entry of the log.
--
-- - A row has to wait, or is behind such a row in its lane: it is set aside, and the position passes it.
-- - The cluster refuses the entry, or a row is wrong: each half of the rows is committed alone. A single wrong row is set aside as failed.
-- - Any other error is raised. The relay then reads the state again, so a write with an unknown outcome is not repeated.
-- @module holt.outbox.batches
local asks = require("holt.workflow.store.outbox_asks")
local effects = require("holt.outbox.effects")
local errors = require("holt.errors")
local hold = require("holt.workflow.store.outbox_hold")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local quota = require("holt.cluster.quota")
local show = require("holt.util.show")
local signal_times = require("holt.outbox.signal_times")
local states = require("holt.outbox.state")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local txn = require("holt.objects.txn")

local M = {}

---Raised when another writer has changed the state.
M.OVERTAKEN = errors.new("fenced", "another relay or an operator has changed the state of the outbox")

local ERROR_MAX = 500 -- bytes
local BLOCKED = "blocked: an earlier row of its run or key is not relayed"
local EXPIRED = "row %d: signal '%s' has expired before run '%s' of workflow '%s' could take it"
local TOO_LATE = "row %d: signal '%s' has no effect, because run '%s' of workflow '%s' has ended. If a restore has undone a rerun, "
  .. "send the signal again after you repeat that rerun"
local ENDED = "row %d: signal '%s' has no effect, because run '%s' of workflow '%s' has ended"
local TAKEN = "row %d: holt.start has no effect, because run '%s' of workflow '%s' exists with another input. Give a new run its own id"
local REPEATED = "row %d: run '%s' of workflow '%s' may get signal '%s' a second time. The row is older than the last resume, "
  .. "and the run remembers only its latest signals"
local OF_ROW = lists.set({ "codec", "denied", "invalid", "limit", "option_conflict", "too_large", "wrong_kind" })
local ROOM_WAIT = 1 -- Seconds that a row waits at a full queue. Then the relay reports that, and delivers later workflow signals first.
local OF_SIZE = lists.set({ "contended", "full" }) -- Fewer rows may pass, but these errors say nothing about a row.

---What one run of the transaction's body has done.
---@class holt.outbox.Draft
---@field state holt.outbox.State
---@field relayed integer
---@field set holt.outbox.Aside[]
---@field removed integer[] The numbers of rows that had been set aside.
---@field started holt.outbox.Row[]
---@field warnings string[] For the log, about signals that have reached no run, or may have reached it twice.
---@field ineffective string[] For the log, about rows that came too late for their run or its id.
---@field overtaken string[] The ids of the rows whose receipts are removed.
---@field passed table<string, integer> By lane: how many of its rows have left it.
---@field is_blocked table<string, true> By lane.
---@field is_undefined table<string, true> By workflow.

---Whether an earlier row of this lane stays set aside.
---@param relay holt.outbox.Relay
---@param draft holt.outbox.Draft
---@param name string
---@param number integer
---@return boolean
local function is_behind(relay, draft, name, number)
  local lane = relay.lanes.by_name[name]
  local first = lane and lane[lane.first + (draft.passed[name] or 0)]
  return draft.is_blocked[name] or (first ~= nil and first.number < number)
end

---@param state holt.outbox.State
---@param row holt.outbox.Row
local function note_last(state, row)
  if row.number > (state.last_number or 0) then
    state.last_number, state.last_id = row.number, row.id
  end
end

---@param relay holt.outbox.Relay
---@param t holt.Txn
---@param draft holt.outbox.Draft
---@param row holt.outbox.Row
local function feed(relay, t, draft, row)
  local state = draft.state
  if effects.IS_OF_RUN[row.kind] and not lists.find(state.feeds, row.target) then
    state.feeds = lists.joined(state.feeds, { row.target })
    local runs = relay.targets.workflows[row.target].store.runs
    t:set(runs, hold.PREFIX .. relay.name, relay.has_caught_up and relay.era or hold.BEHIND)
    asks.announce(t, runs, relay.name, state.fence)
  end
end

---@param relay holt.outbox.Relay
---@param t holt.Txn
---@param draft holt.outbox.Draft
---@param row holt.outbox.Row
local function note_relayed(relay, t, draft, row)
  draft.relayed = draft.relayed + 1
  feed(relay, t, draft, row)
end

---The run that a signal waits for must ask the relay before it times out. But feeding a misspelled workflow would create its map.
---@param relay holt.outbox.Relay
---@param t holt.Txn
---@param draft holt.outbox.Draft
---@param row holt.outbox.Row
local function feed_if_defined(relay, t, draft, row)
  if draft.is_undefined[row.target] or lists.find(draft.state.feeds, row.target) then
    return
  end
  local queues = relay.node:queues({ prefix = store.names(row.target).jobs }) -- If this fails, the row's next attempt asks again.
  if queues and queues[1] then
    feed(relay, t, draft, row)
  else
    draft.is_undefined[row.target] = true
  end
end

---@param relay holt.outbox.Relay
---@param t holt.Txn
---@param draft holt.outbox.Draft
---@param row holt.outbox.Row
---@return holt.outbox.Effect
---@return string? reason Why the row has to wait.
local function apply(relay, t, draft, row)
  signal_times.note_restore(relay, row)
  local effect, reason = effects.apply(t, row, relay.targets)
  if effect == "waiting" and effects.has_expired(row, relay.complete_until) then
    effect = "expired"
  end
  if effect == "started" then
    table.insert(draft.started, row)
  elseif effect == "expired" then
    table.insert(draft.warnings, EXPIRED:format(row.number, row.signal, row.run, row.target))
  elseif effect == "too_late" and not relay.has_caught_up then
    table.insert(draft.warnings, TOO_LATE:format(row.number, row.signal, row.run, row.target))
  elseif effect == "too_late" then
    table.insert(draft.ineffective, ENDED:format(row.number, row.signal, row.run, row.target))
  elseif effect == "taken" then
    table.insert(draft.ineffective, TAKEN:format(row.number, row.run, row.target))
  elseif row.may_repeat and row.written < (relay.state.resumed_at or 0) then
    table.insert(draft.warnings, REPEATED:format(row.number, row.run, row.target, row.signal))
  end
  return effect, reason
end

---Relay a row, unless something keeps it from that.
---@param relay holt.outbox.Relay
---@param t holt.Txn
---@param draft holt.outbox.Draft
---@param row holt.outbox.Row
---@param lane? string
---@return "relayed"|"gone"|"waiting"|"failed"|"blocked" outcome
---@return string? error
local function attempt(relay, t, draft, row, lane)
  if lane and is_behind(relay, draft, lane, row.number) then
    return "blocked", BLOCKED
  elseif row.is_gone then
    return "gone"
  elseif row.failure then
    return "failed", "failed: " .. row.failure
  end
  local effect, reason = apply(relay, t, draft, row)
  if effect == "waiting" then
    feed_if_defined(relay, t, draft, row)
    return "waiting", "waiting: " .. reason
  end
  note_last(draft.state, row)
  note_relayed(relay, t, draft, row)
  return "relayed"
end

---@param relay holt.outbox.Relay
---@param t holt.Txn
---@param draft holt.outbox.Draft
---@param row holt.outbox.Row
local function add(relay, t, draft, row)
  if relay.receipts[row.id] then
    t:discard(relay.map, states.receipt_key(relay.name, row.id))
    table.insert(draft.overtaken, row.id)
    return note_last(draft.state, row)
  end
  local known = relay.lanes.by_number[row.number]
  local lane = known and known.lane or effects.lane(row)
  local outcome, text = attempt(relay, t, draft, row, lane)
  if outcome == "waiting" and not known then -- Later signals are meant for the run of a start that waits.
    lane = effects.run_lane(row)
  end
  if text then
    lane, text = lane or tostring(row.number), show.utf8(show.cut(text, ERROR_MAX)):gsub("\0", " ")
    draft.is_blocked[lane] = true
    if not known or known.error ~= text then
      local aside = { number = row.number, id = row.id, lane = lane, state = outcome, error = text, dated = row.dated }
      t:set(relay.map, states.aside_key(relay.name, row.number), aside)
      table.insert(draft.set, aside)
    end
  elseif known then
    draft.passed[known.lane] = (draft.passed[known.lane] or 0) + 1
    t:discard(relay.map, states.aside_key(relay.name, row.number))
    table.insert(draft.removed, row.number)
  end
end

---Raises what the transaction returns or raises.
---@param relay holt.outbox.Relay
---@param fill fun(t: holt.Txn, draft: holt.outbox.Draft): boolean Returns whether it has changed anything.
---@return holt.outbox.Draft
local function transact(relay, fill)
  local draft ---@type holt.outbox.Draft
  local ok, err = relay.node:txn(function(t)
    local stored = t:get(relay.map, states.key(relay.name))
    if not stored or stored.stamp ~= relay.state.stamp then
      return t:abort(M.OVERTAKEN)
    end
    draft = { state = tables.merged(relay.state), relayed = 0, set = {}, removed = {}, started = {}, overtaken = {}, passed = {},
      is_blocked = {}, is_undefined = {}, warnings = {}, ineffective = {} }
    if fill(t, draft) then
      draft.state.started = lists.joined(relay.started, lists.pluck(draft.started, "number"))
      draft.state.read, draft.state.db_clock = relay.outbox._read, relay.outbox._db_clock
      states.write(t, relay.map, relay.name, draft.state)
    end
  end, txn.OPTIMISTIC)
  if not ok then
    error(err, 0)
  end
  return draft
end

---@param relay holt.outbox.Relay
---@param rows holt.outbox.Row[]
---@param position integer
---@return holt.outbox.Draft
local function send(relay, rows, position)
  local may_use_reserve = true -- Signals let runs end, so a full state takes them.
  for _, row in ipairs(rows) do
    if not (row.failure or row.is_gone) then
      relay.targets:open(row)
      may_use_reserve = may_use_reserve and (row.kind == "signal" or row.kind == "erased")
    end
  end
  local _ <close> = may_use_reserve and quota.use_reserve() or nil
  return transact(relay, function(t, draft)
    draft.state.position = position
    for _, row in ipairs(rows) do
      add(relay, t, draft, row)
    end
    local has_moved_rows = position > relay.state.position or #draft.set + #draft.removed > 0
    return has_moved_rows or draft.state.feeds ~= relay.state.feeds
  end)
end

---@param relay holt.outbox.Relay
---@param row holt.outbox.Row
---@return holt.outbox.Draft|nil draft Nil for a start that needs room.
local function send_early(relay, row)
  relay.targets:open(row)
  local runs, head_key = relay.targets.workflows[row.target].store.runs, store.head_key(row.run)
  local is_start = row.kind == "start"
  if is_start and not must(runs:get(head_key)) then
    return nil
  end
  local _ <close> = quota.use_reserve()
  return transact(relay, function(t, draft)
    if is_start and not t:get(runs, head_key) then
      return false
    elseif apply(relay, t, draft, row) == "waiting" then
      return false
    end
    note_relayed(relay, t, draft, row)
    t:set(relay.map, states.receipt_key(relay.name, row.id), true)
    return true
  end)
end

---Bring the relay's memory up to a committed draft.
---@param relay holt.outbox.Relay
---@param draft holt.outbox.Draft
local function note(relay, draft)
  local lanes = relay.lanes
  if draft.state.feeds ~= relay.state.feeds then
    relay.outbox.marks_changed:wake_all()
  end
  relay.state = draft.state
  relay.outbox.relayed = relay.outbox.relayed + draft.relayed
  for _, text in ipairs(draft.warnings) do
    relay:warn("dropped signals", "%s", text)
  end
  for _, text in ipairs(draft.ineffective) do
    relay:warn("rows without effect", "%s", text)
  end
  for _, id in ipairs(draft.overtaken) do
    relay.receipts[id] = nil
  end
  for _, number in ipairs(draft.removed) do
    lanes:remove(number)
    relay.marks[number] = ""
  end
  for _, aside in ipairs(draft.set) do
    lanes:set(aside)
    relay.marks[aside.number] = aside.error
    if aside.state == "failed" then
      relay:warn("failed rows", "row %d has %s; see the column `error` of holt.outbox", aside.number, aside.error)
    end
  end
  for _, row in ipairs(draft.started) do
    lanes:hurry(effects.run_lane(row))
    if not row.has_started then
      table.insert(relay.started, row.number)
    end
  end
end

---@param raised any
---@return boolean
local function is_fault_of_row(raised)
  return not errors.is(raised) or OF_ROW[raised.code] ~= nil -- A wrong argument raises a string.
end

---@param relay holt.outbox.Relay
---@param err any
---@return boolean|nil may_retry
local function await_room(relay, err)
  return quota.is_queue_full(err) and relay.node.backend.await_room(relay.targets.queues[err.full_queue], ROOM_WAIT)
end

---Commit rows, and move the position. Raises error tables.
---@param relay holt.outbox.Relay
---@param rows holt.outbox.Row[] In the order of their numbers.
---@param position integer
function M.commit(relay, rows, position)
  local ok, result = pcall(send, relay, rows, position) ---@type boolean, any
  if ok then
    return note(relay, result)
  end
  local is_of_row = is_fault_of_row(result)
  if #rows > 1 and (is_of_row or OF_SIZE[result.code]) then
    local half = #rows // 2
    M.commit(relay, table.move(rows, 1, half, 1, {}), math.max(relay.state.position, rows[half].number))
    return M.commit(relay, table.move(rows, half + 1, #rows, 1, {}), position)
  elseif is_of_row and rows[1] and not rows[1].failure then
    rows[1].failure = errors.text(result)
    relay.targets:close()
    return M.commit(relay, rows, position)
  elseif await_room(relay, result) then
    return M.commit(relay, rows, position)
  end
  error(result, 0)
end

---Commit a row after the position, with its receipt: a signal, or a start whose run is open. Raises error tables.
---@param relay holt.outbox.Relay
---@param row holt.outbox.Row
---@return boolean is_relayed False if it has to wait, or is wrong.
function M.commit_early(relay, row)
  local ok, result = pcall(send_early, relay, row) ---@type boolean, any
  if not ok and not is_fault_of_row(result) then
    error(result, 0)
  elseif not (ok and result) or result.relayed == 0 then
    return false
  end
  note(relay, result)
  relay.receipts[row.id] = true
  return true
end

return M
