--- Where the input and the signals of an open run are stored.
--
-- Each signal and each wait rewrites the head of its run. While input and inbox are small, they are fields of the head. Otherwise the
-- run is *split*, and they are entries of their own:
--
--   HEAD_KEY "\0input"
--   HEAD_KEY "\0" NUMBER   each signal
--
-- `join` and `write` hide the difference: the head of a loaded run always has its input, its inbox and its version.
--
-- A stored split head has placeholders for `input` and `version`, and its true version is in `split`. The entries of the input and of the
-- signals have the `place` 0, which no record has. Signals in the `inbox` of a stored split head are newer than those in entries.
-- @module holt.workflow.store.layout
local core = require("holt.core")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")

local M = {}

M.INBOX_MAX = 1000 -- signals
M.INBOX_BYTES = 256 << 10
M.SIGNAL_IDS_MAX = 100 -- A run remembers the ids of this many signals.

local INLINE_MAX = 1024 -- bytes of input and inbox in a head
local SIGNAL_BYTES = 30 -- beside its name and value
local INPUT = "\0input"
local SPLIT_VERSION = math.maxinteger
local SPLIT_INPUT = assert(core.msgpack_encode("(upgrade holt to see this input)"))
local NONE = {}

---@class holt.workflow.Signal
---@field name string
---@field value string Packed.
---@field at number When it was sent.
---@field written? number Of a signal from an outbox or a group: the time that counts for deadlines, if that is not `at`.
---@field restore? holt.workflow.Restore Its run may have timed out without it before a restore.
---@field trace? string The context of its sender.
---@field number? integer It is an entry of its own.
---@field place? integer 0 in such an entry.

---@class holt.workflow.Restore
---@field backup_at number The backup is not older than this time.
---@field answered_at? number Before the restore, waits had timed out up to this time. Absent if the signal is repeated.

---What the head of a split run knows about the other entries.
---@class holt.workflow.Split
---@field version? integer The version of the run.
---@field last integer The highest number that a signal has got.
---@field count integer Number of entries with signals.
---@field bytes integer Their names and values.

---@param key string Of the head.
---@param number integer
---@return string
local function signal_key(key, number)
  return ("%s\0%012d"):format(key, number)
end

---The size of a signal, as it counts toward the limit of an inbox.
---@param signal holt.workflow.Signal
---@return integer
function M.size_of(signal)
  return #signal.name + #signal.value
end

---@param head holt.workflow.Head With its input and its whole inbox.
---@return boolean
local function needs_split(head)
  local bytes = #head.input
  for _, signal in ipairs(head.inbox or NONE) do
    bytes = bytes + SIGNAL_BYTES + M.size_of(signal) + #(signal.trace or "")
  end
  return bytes > INLINE_MAX
end

---Complete the head of a split run, which is the first of its entries.
---@param entries { key: string, value: any }[] In the order of their keys.
---@return integer place Of the first record in `entries`.
function M.join(entries)
  local key, head = entries[1].key, entries[1].value
  local place, signals = 2, {}
  while entries[place] and entries[place].key:byte(#key + 1) == 0 do
    local part = entries[place].value
    if part.input then
      head.input = part.input
    else
      signals[#signals + 1] = part
    end
    place = place + 1
  end
  signals = lists.joined(signals, head.inbox or NONE)
  head.inbox = signals[1] and signals
  head.version = head.split.version
  return place
end

---The packed input of a stored head.
---@param t holt.Txn
---@param runs holt.Map
---@param key string Of the head.
---@param stored holt.workflow.Head
---@return string|nil
function M.read_input(t, runs, key, stored)
  if not stored.split then
    return stored.input
  end
  local entry = t:get(runs, key .. INPUT)
  return entry and entry.input
end

---Write a split head, and an entry for each signal of its inbox that has none.
---@param t holt.Txn
---@param runs holt.Map
---@param key string
---@param head holt.workflow.Head
---@param split holt.workflow.Split The signals of `head.inbox` are added to its figures.
---@return holt.workflow.Signal[] inbox With numbers.
local function write_split(t, runs, key, head, split)
  local inbox = {}
  for i, signal in ipairs(head.inbox or NONE) do
    inbox[i] = signal
    if not signal.number then
      split.last = split.last + 1
      inbox[i] = tables.merged(signal, { number = split.last, place = 0 })
      t:set(runs, signal_key(key, split.last), inbox[i])
    end
    split.count = split.count + 1
    split.bytes = split.bytes + M.size_of(signal)
  end
  local stored = tables.merged(head, { input = SPLIT_INPUT, version = SPLIT_VERSION, split = split })
  stored.inbox = nil
  t:set(runs, key, stored)
  return inbox
end

---Write a stored head back, after signals were appended to its `inbox`. This reads no other entry.
---@param t holt.Txn
---@param runs holt.Map
---@param key string
---@param stored holt.workflow.Head
function M.write_stored(t, runs, key, stored)
  if stored.split then
    write_split(t, runs, key, stored, tables.merged(stored.split))
  elseif needs_split(stored) then
    t:set(runs, key .. INPUT, { input = stored.input, place = 0 })
    write_split(t, runs, key, stored, { version = stored.version, last = 0, count = 0, bytes = 0 })
  else
    t:set(runs, key, stored)
  end
end

---@param t holt.Txn
---@param run holt.workflow.Run
---@param is_kept table<holt.workflow.Signal, true>
local function drop_signals(t, run, is_kept)
  for _, signal in ipairs(run.head.inbox or NONE) do
    if signal.number and not is_kept[signal] then
      t:discard(run.store.runs, signal_key(run.key, signal.number))
    end
  end
end

---Remove the entries of the input and the signals, if there are any. The transaction must expect the revision of the head.
---@param t holt.Txn
---@param run holt.workflow.Run
function M.drop(t, run)
  if run.head.split then
    t:discard(run.store.runs, run.key .. INPUT)
    drop_signals(t, run, NONE)
  end
end

---@param head holt.workflow.Head Of a loaded run that was split.
---@return holt.workflow.Head
local function inlined(head)
  local copy, inbox = tables.merged(head), {}
  for i, signal in ipairs(head.inbox or NONE) do
    inbox[i] = tables.merged(signal)
    inbox[i].number, inbox[i].place = nil, nil
  end
  copy.inbox, copy.split = inbox[1] and inbox, nil
  return copy
end

---Replace the head of a loaded run. The transaction must expect the revision of the head.
---@param t holt.Txn
---@param run holt.workflow.Run
---@param head holt.workflow.Head A changed copy of `run.head`.
---@return holt.workflow.Head head What `run.head` is after the commit.
function M.write(t, run, head)
  local runs, former = run.store.runs, run.head.split
  if not needs_split(head) then
    if former then
      M.drop(t, run)
      head = inlined(head)
    end
    t:set(runs, run.key, head)
    return head
  end
  if not former or head.input ~= run.head.input then
    t:set(runs, run.key .. INPUT, { input = head.input, place = 0 })
  end
  drop_signals(t, run, lists.set(head.inbox or NONE))
  local written = tables.merged(head)
  written.split = { version = head.version, last = former and former.last or 0, count = 0, bytes = 0 }
  local inbox = write_split(t, runs, run.key, head, written.split)
  written.inbox = inbox[1] and inbox
  return written
end

return M
