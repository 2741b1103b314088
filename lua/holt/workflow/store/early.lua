--- Signals from a journal's group that wait for their run, as a list under "early:" ID in the map of runs.
--
-- The list grows only while there is no such run. Each write of a wait expects that there is no list, so neither a start nor a wait
-- has to read it. When that write fails, the worker moves the signals to the front of the inbox.
-- @module holt.workflow.store.early
local clock = require("holt.cluster.clock")
local errors = require("holt.errors")
local layout = require("holt.workflow.store.layout")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")

local M = {}

local KEEP = 7 * 86400 -- seconds
local START_WITHIN = 3600 -- Seconds. A run that starts later is taken for another run with the same id.
local FULL = "run '%s' of workflow '%s' does not exist, and %d signals or %d KiB wait for it already; start the run, or skip the entry"
local NONE = {}

---@class holt.workflow.Head
---@field entry_time? number The time of the entry for which a group has started the run. That handler may lag behind the one that signals.

---@class holt.workflow.EarlySignal: holt.workflow.Signal
---@field id? string

---@param id string Of a run.
---@return string
function M.key(id)
  return "early:" .. id
end

---Store a signal for a run that does not exist. After an error nothing is written.
---@param t holt.Txn
---@param of holt.workflow.Store
---@param id string
---@param message holt.workflow.Message
---@return true|nil ok
---@return holt.Error? err limit
function M.add(t, of, id, message)
  local now = clock.now(of.node)
  local list = lists.filter(t:get(of.runs, M.key(id)) or NONE, function(signal) return signal.at > now - KEEP end)
  local added = { name = message.name, value = message.value, id = message.id, at = now, written = message.written, trace = message.trace }
  local bytes = layout.size_of(added)
  for _, signal in ipairs(list) do
    if message.id and signal.id == message.id and signal.at >= now - START_WITHIN then
      return true
    end
    bytes = bytes + layout.size_of(signal)
  end
  if #list >= layout.INBOX_MAX or bytes > layout.INBOX_BYTES then
    return errors.fail("limit", FULL:format(id, of.name, layout.INBOX_MAX, layout.INBOX_BYTES >> 10))
  end
  table.insert(list, added)
  t:set(of.runs, M.key(id), list, { ttl = KEEP })
  return true
end

---The changes of a head that takes these signals.
---@param head holt.workflow.Head Of a loaded run.
---@param list holt.workflow.EarlySignal[]
---@return table changes As for `writes.change_head`.
---@return integer dropped The number of signals that came too long before the run.
function M.merge(head, list)
  local started = math.min(head.started, head.entry_time or math.huge)
  local timely = lists.filter(list, function(signal) return started <= signal.at + START_WITHIN end)
  local known = lists.set(head.signal_ids or NONE)
  local inbox = {}
  local early_ids = {}
  for _, signal in ipairs(timely) do
    if not known[signal.id] then
      table.insert(inbox, { name = signal.name, value = signal.value, at = signal.at, written = signal.written, trace = signal.trace })
      if signal.id then
        known[signal.id] = true
        table.insert(early_ids, 1, signal.id)
      end
    end
  end
  if not inbox[1] then
    return NONE, #list - #timely
  end
  for _, signal in ipairs(head.inbox or NONE) do
    local moved = tables.merged(signal) -- The entries of a split inbox are in the order of their numbers, so it needs a new one.
    moved.number = nil
    moved.place = nil
    table.insert(inbox, moved)
  end
  local ids = table.move(lists.joined(head.signal_ids or NONE, early_ids), 1, layout.SIGNAL_IDS_MAX, 1, {})
  return { inbox = inbox, signal_ids = ids[1] and ids }, #list - #timely
end

return M
