--- How a wait asks the relays of outboxes before it times out. All of it is in the map of runs, so a worker needs no other permission:
--
--   "relays:"                 by the name of an outbox, a note from its relay. Only a relay with a note is asked.
--   "ask:" NAME ":" TIME ID   that run waits until the relay has read all that was committed before that time
--
-- The relay watches the asks, writes how far it has read into its note, and wakes the runs. A worker's write depends on the notes and on
-- the head of its run, so it misses neither an answer nor a signal.
--
-- A journal's group that signals the workflow takes part as a relay does: see holt.workflow.feeds.
-- @module holt.workflow.store.outbox_asks
local clock = require("holt.cluster.clock")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local quota = require("holt.cluster.quota")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")

local M = {}

M.NOTES = "relays:"

---Seconds after which a waiting run asks again, at the latest.
M.PAUSE_MAX = 3600

local ASK = "ask:"
local TIMER = "timer:" -- Data and backups of releases up to 0.9 may have such entries. They expire by themselves.
local WAKE_RUNS = 200 -- in one transaction

---@class holt.workflow.RelayNote
---@field fence integer Of the relay's lock.
---@field fed_at? number When the note was created. Earlier timeouts have not asked the relay. Notes stored by 0.6 lack it.
---@field read_at? number The relay has read all that was committed before this time.
---@field passed_at? number The waits that were due before this time do not wait for the relay. No later row counts from before it.

---Whether an entry of the map of runs is one of these.
---@param key string
---@return boolean
function M.has_key(key)
  return lists.find({ M.NOTES, ASK, TIMER }, key:match("^%a+:")) ~= nil
end

---What the keys of the asks of an outbox begin with.
---@param name string
---@return string
function M.prefix(name)
  return ASK .. name .. ":"
end

---Change the note of a relay. Only the field `fence` creates a note.
---@param t holt.Txn
---@param runs holt.Map
---@param name string
---@param fields table
function M.note(t, runs, name, fields)
  local notes = t:get(runs, M.NOTES) or {}
  if not (notes[name] or fields.fence) then
    return
  end
  local note = tables.merged(notes[name] or { fed_at = clock.now(runs.node) }, fields)
  t:set(runs, M.NOTES, tables.merged(notes, { [name] = note }))
end

---Say that the relay is at work, and answers asks.
---@param t holt.Txn
---@param runs holt.Map
---@param name string
---@param fence? integer
---@param read_at? number
function M.announce(t, runs, name, fence, read_at)
  M.note(t, runs, name, { fence = fence, read_at = read_at })
end

---@param t holt.Txn
---@param runs holt.Map
---@param name string
function M.withdraw(t, runs, name)
  local notes = tables.merged(t:get(runs, M.NOTES) or {})
  notes[name] = nil
  if next(notes) then
    t:set(runs, M.NOTES, notes)
  else
    t:discard(runs, M.NOTES)
  end
end

---@param t holt.Txn
---@param run holt.workflow.Run
---@param name string
---@param time number
function M.put(t, run, name, time)
  local key = ("%s%018.6f%s"):format(M.prefix(name), time, run.id)
  t:set(run.store.runs, key, { id = run.id, time = time }, { ttl = 2 * M.PAUSE_MAX })
end

---A run may have gone on since its ask, and must not be woken from a backoff. The transaction does not depend on the busy heads.
---@param t holt.Txn
---@param self holt.workflow.Store
---@param asks { key: string, value: { id: string } }[]
local function wake_runs(t, self, asks)
  local keys = {}
  for i, ask in ipairs(asks) do
    keys[i] = store.head_key(ask.value.id)
  end
  local heads = must(self.runs:get_all(keys))
  for i, ask in ipairs(asks) do
    t:discard(self.runs, ask.key)
    if heads[keys[i]] and heads[keys[i]].awaited then
      t:promote(self.jobs, ask.value.id)
    end
  end
end

---Remove the asks for times before `time`, and wake their runs. Raises error tables.
---@param self holt.workflow.Store
---@param name string
---@param time number
---@return boolean has_more Whether later asks are left.
function M.wake(self, name, time)
  local _ <close> = quota.use_reserve()
  local range = { prefix = M.prefix(name), limit = WAKE_RUNS }
  while true do
    local page = must(self.runs:page(range))
    local due = lists.filter(page.entries, function(entry) return entry.value.time < time end)
    if due[1] then
      must(self.node:txn(function(t) wake_runs(t, self, due) end))
    end
    if #due < #page.entries or not page.has_more then
      return #due < #page.entries
    end
    range.after = due[#due].key
  end
end

return M
