--- The inbox of a run, as a transaction adds signals to it.
--
-- Each such transaction reads and writes the run's head. That orders the signals and keeps the limits exact. No wake-up is lost
-- either, because a worker makes a run wait only if the head is as it has read it.
--
-- Only a wait makes room in an inbox. So a full one takes one more signal if that ends the present wait.
-- @module holt.workflow.store.inbox
local clock = require("holt.cluster.clock")
local early = require("holt.workflow.store.early")
local errors = require("holt.errors")
local layout = require("holt.workflow.store.layout")
local lists = require("holt.util.lists")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")

local M = {}

local INBOX_MAX = layout.INBOX_MAX
local INBOX_BYTES = layout.INBOX_BYTES
local SIGNAL_IDS_MAX = layout.SIGNAL_IDS_MAX
-- Such a signal stays if it was too late for its wait, so there is a second limit.
local OVERDRAFT_MAX, OVERDRAFT_BYTES = INBOX_MAX + 100, INBOX_BYTES + 2 * store.VALUE_MAX
local FULL = "run '%s' of workflow '%s' has a full inbox (%d signals or %d KiB); send the signal again when the run has taken some"
local NONE = {}

---A signal that is to be sent.
---@class holt.workflow.Message
---@field name string
---@field value string Packed.
---@field id? string
---@field row_id? string The UUID of its row in an outbox, if it has no id. It drops a repeated signal as an id does.
---@field at? number When it was sent, if that was before now.
---@field written? number This field and the next one: see holt.workflow.Signal.
---@field restore? holt.workflow.Restore
---@field restored_at? number A group sends it for an entry from before the restore at this time.
---@field waits? boolean If its run does not exist, it waits for it.
---@field trace? string The context of its sender.
---@field run_trace? string That of the run, once `add` has found it.

---@class holt.workflow.Head
---@field row_ids? string[] Those of the last signals, in 16 bytes each. They take no place in `signal_ids`.

---@class holt.workflow.Inbox
---@field t holt.Txn
---@field store holt.workflow.Store
---@field id string
---@field head? holt.workflow.Head A copy of the stored head, if the run is open.
---@field package count integer
---@field package bytes integer
---@field package wakes? boolean The run waits for one of the added signals.
---@field is_changed? boolean
---@field may_repeat? boolean It has added a signal although it may have forgotten the id, because it remembers only the last ones.
local Inbox = {}
Inbox.__index = Inbox

---@param t holt.Txn
---@param of holt.workflow.Store
---@param id string
---@return holt.workflow.Inbox
function M.open(t, of, id)
  local self = setmetatable({ t = t, store = of, id = id, count = 0, bytes = 0 }, Inbox)
  local head = t:get(of.runs, store.head_key(id))
  if not head then
    return self
  elseif head.split then
    self.count, self.bytes = head.split.count, head.split.bytes
  end
  self.head = tables.merged(head, { inbox = lists.joined(head.inbox or NONE) })
  for _, signal in ipairs(self.head.inbox) do
    self.count, self.bytes = self.count + 1, self.bytes + layout.size_of(signal)
  end
  return self
end

---What tells a repeat of this signal, and the field of the head that remembers it.
---@param message holt.workflow.Message
---@return string|nil id
---@return "signal_ids"|"row_ids" field
local function identity_of(message)
  if not message.row_id then
    return message.id, "signal_ids"
  end
  return message.row_id:gsub("%-?(%x%x)", function(hex) return string.char(tonumber(hex, 16)) end), "row_ids"
end

---Add a signal. After an error the inbox is unchanged, and the transaction can go on.
---@param message holt.workflow.Message
---@return boolean|nil is_open
---@return holt.Error? err not_found, limit
function Inbox:add(message)
  local head, id, ids = self.head, identity_of(message)
  if not head and store.exists(self.t, self.store, self.id) then
    return false
  elseif not head and message.waits then
    return early.add(self.t, self.store, self.id, message)
  elseif not head then
    return nil, store.not_found(self.store, self.id)
  elseif id and lists.find(head[ids] or NONE, id) then
    return true
  end
  local signal = { name = message.name, value = message.value, at = message.at or clock.now(self.store.node), trace = message.trace }
  signal.written, signal.restore = message.written, message.restore
  if message.restored_at and head.started < message.restored_at then -- The backup has this run, so it was made after the run's start.
    signal.restore = { backup_at = head.started }
  end
  message.run_trace = head.trace
  local bytes = self.bytes + layout.size_of(signal)
  local is_awaited = lists.find(head.awaited or NONE, signal.name) ~= nil
  local is_full = self.count >= INBOX_MAX or bytes > INBOX_BYTES
  local fits_overdraft = self.count < OVERDRAFT_MAX and bytes <= OVERDRAFT_BYTES
  if is_full and not (is_awaited and fits_overdraft) then
    return errors.fail("limit", FULL:format(self.id, self.store.name, INBOX_MAX, INBOX_BYTES >> 10))
  end
  table.insert(head.inbox, signal)
  self.count, self.bytes, self.is_changed = self.count + 1, bytes, true
  if id then
    self.may_repeat = #(head[ids] or NONE) >= SIGNAL_IDS_MAX
    head[ids] = table.move(head[ids] or NONE, 1, SIGNAL_IDS_MAX - 1, 2, { id })
  end
  if is_awaited then
    self.wakes = true
  end
  if is_full then
    head.awaited = nil -- The wait has its signal.
  end
  return true
end

---Write the added signals, and wake the run if it waits for one of them.
function Inbox:save()
  if self.is_changed then
    layout.write_stored(self.t, self.store.runs, store.head_key(self.id), self.head)
  end
  if self.wakes then
    self.t:promote(self.store.jobs, self.id)
  end
end

return M
