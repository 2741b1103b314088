--- `t:ack(entry)`: the handler of a group records its entry within its own transaction, whose writes thus happen once.
--
-- - The entry is already recorded, as after a crash or a lost answer: the transaction ends with `exists`, and the entry
--   counts as handled even if the handler raises that error.
-- - The member has lost the lock of the group: the fence refuses the transaction.
-- - The group had missed the entry: the transaction removes it from holt.journal.missed.
-- - The author has forked: of its entries with one sequence only the first is acknowledged, and the others cause a warning.
-- @module holt.journal.acks
local core = require("holt.core")
local errors = require("holt.errors")
local missed = require("holt.journal.missed")
local objects = require("holt.objects.txn.objects")

local M = {}

---@class holt.EntryOffer
---@field place holt.Place
---@field fence integer
---@field author string
---@field sequence integer
---@field late? holt.SequenceRange The missed entries that end with this one.
---@field is_repeated? boolean A transaction has found it acknowledged.

---@type table<holt.Entry, holt.EntryOffer>
local offers = setmetatable({}, { __mode = "k" })

---The handler of a group is about to get this entry.
---@param entry holt.Entry
---@param place holt.Place
---@param late? holt.SequenceRange
function M.offer(entry, place, late)
  offers[entry] = { place = place, fence = entry.fence, author = entry.author, sequence = entry.sequence, late = late }
end

---The handler has ended, so the place moves on without a transaction.
---@param entry holt.Entry
function M.withdraw(entry)
  offers[entry] = nil
end

---@param entry holt.Entry
---@return boolean
function M.is_repeated(entry)
  return offers[entry] ~= nil and offers[entry].is_repeated == true
end

---@param t any
---@param offer holt.EntryOffer
local function refuse(t, offer)
  offer.is_repeated = true
  t:abort(errors.new("exists", "t:ack: an earlier transaction has acknowledged this entry"))
end

---@param t any
---@param offer holt.EntryOffer
local function ack_late(t, offer)
  local map, key = offer.place:missed_key()
  local stored = t:entry(map, key)
  if stored and not stored.revision then -- This body has acknowledged the entry already.
    return
  elseif not stored or not missed.find(stored.value, offer.author, offer.sequence) then
    refuse(t, offer)
  end
  t:fence(map, offer.fence)
  t:set(map, key, missed.without(stored.value, offer.late))
end

---@param t any
---@param offer holt.EntryOffer
---@param entry holt.Entry
local function ack_in_order(t, offer, entry)
  local map, key = offer.place:ack_key(offer.author)
  local stored = t:entry(map, key)
  local is_committed = stored and stored.revision -- What this body has written has no revision yet.
  local done = is_committed and stored.value or offer.place:retired_at(t, offer.author)
  if done >= offer.sequence then
    offer.place:advance(offer.author, done)
    if offer.place:has_forked(offer.author) then
      core.log("warn", ("%s: t:ack refuses entry %s: its author has forked, and an entry with its sequence is acknowledged"):format(
        t.node.name, entry.hash))
    end
    refuse(t, offer)
  end
  t:fence(map, offer.fence)
  t:set(map, key, offer.sequence)
end

---@param t any The transaction.
---@param entry holt.Entry One that is offered.
function M.ack(t, entry)
  local offer = offers[entry]
  if offer.late then
    ack_late(t, offer)
  else
    ack_in_order(t, offer, entry)
  end
  t.delivery = offer.place.id .. entry.hash
  for _, listener in ipairs(t.ack_listeners or {}) do
    listener(t.delivery)
  end
end

---`t:ack(entry)`, with the checks of its arguments.
---@param t holt.TxnRun
---@param entry holt.Entry
---@param opts any
function M.acknowledge(t, entry, opts)
  objects.check_open(t, "ack")
  if not offers[entry] then
    objects.misuse("ack", "an entry can be acknowledged only while its handler runs, and that handler needs the option 'group'")
  elseif opts ~= nil then
    objects.misuse("ack", "an entry takes no options")
  end
  M.ack(t, entry)
end

---Call `listener` if the body of a transaction has acknowledged an entry, or as soon as it does.
---@param t any
---@param listener fun(delivery: string) `delivery` names the entry and the group, also after a restore.
function M.when_acknowledged(t, listener)
  if t.delivery then
    listener(t.delivery)
  else
    t.ack_listeners = t.ack_listeners or {}
    table.insert(t.ack_listeners, listener)
  end
end

return M
