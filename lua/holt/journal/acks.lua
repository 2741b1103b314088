--- `t:ack(entry)`: the handler of a group records its entry within its own transaction, whose writes thus happen once.
--
-- - The entry is already recorded, as after a crash or a lost answer: the transaction ends with `exists`, and the entry
--   counts as handled even if the handler raises that error.
-- - `t:ack(entries)` records a batch. If a part of it is recorded, the transaction ends in the same way, and the rest comes again.
-- - A follow-up job or run of a batch names no entry: the transaction ends with `too_large`, and the batch comes again in halves.
-- - The member has lost the lock of the group: the fence refuses the transaction.
-- - The group had missed the entry: the transaction removes it from holt.journal.missed.
-- - The author has forked: of its entries with one sequence only the first is acknowledged, and the others cause a warning.
-- @module holt.journal.acks
local arguments = require("holt.util.arguments")
local core = require("holt.core")
local errors = require("holt.errors")
local missed = require("holt.journal.missed")
local objects = require("holt.objects.txn.objects")
local options = require("holt.util.options")

local M = {}

local NEEDS_ENTRY = "in a batch, give t:put and t:start the option entry = entries[i], from which their idempotency keys derive; "
  .. "without it, the batch is halved until each such entry has a transaction of its own"

---@class holt.EntryOffer
---@field place holt.Place
---@field fence integer
---@field author string
---@field sequence integer
---@field late? holt.SequenceRange The missed entries that end with this one.
---@field hash string
---@field is_bundled? boolean It is part of a batch.
---@field is_refused? boolean A transaction has found it acknowledged, or another entry of its batch; or its batch is split.
---@field is_split? boolean Its batch comes again in halves, so no transaction may acknowledge it as a whole.
---@field is_repeated? boolean A transaction has found it acknowledged.
---@field run? holt.TxnRun The last run of a transaction that has acknowledged it.

---@type table<holt.Entry, holt.EntryOffer>
local offers = setmetatable({}, { __mode = "k" })
---@type table<holt.Entry[], holt.Entry[]> The entries of each list that a handler has got, which it may change.
local bundles = setmetatable({}, { __mode = "k" })

---The handler of a group is about to get this entry.
---@param entry holt.Entry
---@param place holt.Place
---@param late? holt.SequenceRange
function M.offer(entry, place, late)
  offers[entry] = { place = place, fence = entry.fence, author = entry.author, sequence = entry.sequence, hash = entry.hash,
    late = late }
end

---The handler is about to get this list of entries.
---@param entries holt.Entry[]
function M.bundle(entries)
  if offers[entries[1]] then
    bundles[entries] = table.move(entries, 1, #entries, 1, {})
    for _, entry in ipairs(entries) do
      offers[entry].is_bundled = true
    end
  end
end

---The handler has ended, so the place moves on without a transaction.
---@param entry holt.Entry
---@return "committed"|"repeated"|"refused"|"none" state With "refused" only other entries of its batch were repeated.
function M.withdraw(entry)
  local offer = offers[entry]
  offers[entry] = nil
  if offer.run and offer.run.revision then
    return "committed"
  elseif offer.is_repeated then
    return "repeated"
  end
  return offer.is_refused and "refused" or "none"
end

---@param entry holt.Entry
---@return boolean
function M.is_refused(entry)
  return offers[entry] ~= nil and offers[entry].is_refused == true
end

---Raise unless the option `entry` is absent, or is an entry that the running handler of a group has received.
---@param what string The function, for the message.
---@param entry holt.Entry|nil
function M.check_option(what, entry)
  if entry ~= nil and not offers[entry] then
    arguments.refuse(what, "option 'entry' must be an entry that the running handler of a group has received, such as entries[i]")
  end
end

-- Whether an earlier transaction has acknowledged an entry.
---@param t any
---@param offer holt.EntryOffer
---@param stored table<string, any> What was read for other entries of the batch: by author, and the missed ranges under "".
---@return boolean
local function is_recorded(t, offer, stored)
  local place, author = offer.place, offer.author
  if offer.late then
    stored[""] = stored[""] or t:get(place:missed_key()) or {}
    return not missed.find(stored[""], author, offer.sequence)
  end
  stored[author] = stored[author] or t:get(place:ack_key(author)) or place:retired_at(t, author)
  if stored[author] < offer.sequence then
    return false
  end
  place:advance(author, stored[author])
  if place:has_forked(author) then
    core.log("warn", ("%s: t:ack refuses entry %s: its author has forked (written two entries with the same sequence number), "
      .. "and the other entry is already acknowledged"):format(t.node.name, offer.hash))
  end
  return true
end

---@param t any
---@param list holt.EntryOffer[]
local function refuse(t, list)
  for _, offer in ipairs(list) do
    offer.is_refused = true
  end
  local subject = list[1].is_bundled and "entries of this batch" or "this entry"
  t:abort(errors.new("exists", "t:ack: an earlier transaction has acknowledged " .. subject))
end

-- A batch takes one write for each of its authors.
---@param t any
---@param list holt.EntryOffer[]
---@param ranges holt.SequenceRange[]|nil The missed entries, if the list has some.
local function record(t, list, ranges)
  local place, is_written = list[1].place, {}
  local map, missed_key = place:missed_key()
  t:fence(map, list[1].fence)
  for i = #list, 1, -1 do
    local offer = list[i]
    offer.run = t
    if ranges and offer.late then
      ranges = missed.without(ranges, offer.late)
    elseif not is_written[offer.author] then
      local _, key = place:ack_key(offer.author)
      t:set(map, key, offer.sequence)
      is_written[offer.author] = true
    end
  end
  if ranges then
    t:set(map, missed_key, ranges)
  end
end

---The bytes that name an entry and its group, also after a restore.
---@param offer holt.EntryOffer
---@return string
local function cause_of(offer)
  return offer.place.id .. offer.hash
end

---@class holt.AckedEntries
---@field offers holt.EntryOffer[]
local Acked = {}
Acked.__index = Acked

function Acked:cause_of(entry)
  local offer = offers[entry]
  if offer and offer.run == self.offers[1].run then
    return cause_of(offer)
  end
  return nil
end

-- Refused entries come again, whatever the handler does with the error.
function Acked:split(place)
  for _, offer in ipairs(self.offers) do
    offer.is_refused = true
    offer.is_split = true
  end
  options.warn(NEEDS_ENTRY, place)
  return errors.new("too_large", NEEDS_ENTRY)
end

---@param t any The transaction.
---@param entries holt.Entry[] They are offered.
function M.ack(t, entries)
  local first = offers[entries[1]]
  if first.run == t then -- This body has acknowledged them already.
    return
  elseif first.is_split then
    t:abort(errors.new("too_large", NEEDS_ENTRY))
  end
  local list, stored, has_repeat = {}, {}, false
  for i, entry in ipairs(entries) do
    list[i] = offers[entry]
    if is_recorded(t, list[i], stored) then
      list[i].is_repeated, has_repeat = true, true
    end
  end
  if has_repeat then
    refuse(t, list)
  end
  record(t, list, stored[""])
  t.acked_entries = setmetatable({ offers = list }, Acked)
  if #list == 1 then
    t.acked_entries.cause = cause_of(first)
  end
end

---`t:ack(entry)` and `t:ack(entries)`, with the checks of their arguments.
---@param t holt.TxnRun
---@param given holt.Entry|holt.Entry[]
---@param opts any
function M.acknowledge(t, given, opts)
  objects.check_open(t, "ack")
  local entries = bundles[given] or { given }
  local offer = offers[entries[1]]
  if not offer and rawget(given, 1) then
    objects.misuse("ack", "a list can be acknowledged only if a running handler with the options 'group' and 'batch' received it")
  elseif not offer then
    objects.misuse("ack", "an entry can be acknowledged only while its handler runs, and that handler needs the option 'group'")
  elseif offer.is_bundled and not bundles[given] then
    objects.misuse("ack", "a batch is acknowledged as a whole; pass the list of entries that the handler received")
  elseif opts ~= nil then
    objects.misuse("ack", "options are not allowed when you acknowledge a journal entry")
  end
  M.ack(t, entries)
end

return M
