--- What a host writes to the register: it claims its share of the partitions, and releases the rest.
--
-- The host plans from a copy of the register, which a watch keeps: to read it at each change would take seconds on a slow link. The copy
-- may lag, so each write expects the revisions that it was planned from.
--
-- Each function is a loop that raises the errors of its calls. The host then runs it again.
-- @module holt.owners.claims
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local must = require("holt.util.must")
local register = require("holt.owners.register")
local tables = require("holt.util.tables")

local M = {}

---@class holt.RegisterCopy
---@field entries table<any, holt.RegisterEntry> By key.
---@field watch holt.Watch
---@field latest integer The revision of the last change. Further changes of the same transaction may follow.

---@param copy holt.RegisterCopy
---@param change holt.Change
local function apply(copy, change)
  copy.latest = change.revision
  if change.type == "clear" then
    copy.entries = {}
  elseif change.type == "insert" or change.type == "update" then
    copy.entries[change.key] = { key = change.key, value = change.value, revision = change.revision }
  else
    copy.entries[change.key] = nil
  end
end

---@param host holt.OwnerHost
function M.follow(host)
  local claims = register.of(host.map)
  host.written_revision = 0 -- The read shows all earlier writes, and a restored cluster has lower revisions.
  local page = must(claims:page({ linearizable = true }))
  local changes <close> = claims:watch({ since = page.revision })
  local copy = { entries = {}, watch = changes, latest = page.revision }
  for _, entry in ipairs(page.entries) do
    copy.entries[entry.key] = entry
  end
  host.register_copy = copy
  host.offer:recheck() -- A restore of the cluster may have ended the last watch.
  local _ <close> = defer(function() host.register_copy = nil end)
  host:request_balance()
  for change in changes do
    apply(copy, change)
    host:request_balance()
  end
end

---Whether the copy shows a claim of the host.
---@param host holt.OwnerHost
---@return boolean
function M.has_any(host)
  local entries = host.register_copy and host.register_copy.entries or {}
  for _, entry in pairs(entries) do
    if entry.value == host.offer.id then
      return true
    end
  end
  return false
end

---Whether the copy has only whole transactions, and among them the host's own.
---@param host holt.OwnerHost
---@return boolean
local function is_copy_usable(host)
  local copy = host.register_copy
  return copy ~= nil and copy.watch.revision >= math.max(copy.latest, host.written_revision)
end

---Close the partitions that the host should not have, and list those whose claim it can write or release now.
---@param host holt.OwnerHost
---@param entries table<any, holt.RegisterEntry>
---@return { number: integer, expected: integer|false, is_wanted: boolean }[]
local function plan_moves(host, entries)
  local id = host.offer.id
  local assigned = register.assign(entries)
  local moves = {}
  for number, partition in ipairs(host.partitions) do
    local claim = entries[number] or {}
    local is_wanted = assigned[number] == id and host:wants_keys()
    if partition.revision ~= claim.revision then
      host:lose_partition(partition)
    elseif not is_wanted then
      host:close_partition(partition)
    end
    local is_idle = partition.state == "closed" and next(partition.owners) == nil
    if is_idle and (is_wanted or claim.value == id) then
      table.insert(moves, { number = number, expected = claim.revision or false, is_wanted = is_wanted })
    end
  end
  return moves
end

---Take the offers of the member's earlier starts out of `entries`, so that their partitions count as free.
---Only the first offer does so. Otherwise two copies of one member would discard each other's offers for ever.
---@param host holt.OwnerHost
---@param entries table<any, holt.RegisterEntry>
---@return holt.RegisterEntry[]
local function take_dead_offers(host, entries)
  if host.offer.number > 1 then
    return {}
  end
  local offers = register.offers_of_earlier_starts(entries, assert(host.offer.id))
  for _, offer in ipairs(offers) do
    entries[offer.key] = nil
  end
  return offers
end

---@param host holt.OwnerHost
local function balance_once(host)
  local entries = tables.merged(host.register_copy.entries)
  local dead_offers = take_dead_offers(host, entries)
  local moves = plan_moves(host, entries)
  local offer = entries[host.offer.id]
  local offered_name = host:wants_keys() and host.node.name
  local has_changes = moves[1] or dead_offers[1]
  if not offer or (not has_changes and offer.value == offered_name) then
    return
  end
  local claims = register.of(host.map)
  local ok, result = host.node:txn(function(t)
    t:expect(claims, offer.key, offer.revision)
    if offer.value ~= offered_name then
      t:set(claims, offer.key, offered_name, { ttl = host.offer:prepare_ttl() })
    end
    for _, dead in ipairs(dead_offers) do
      t:expect(claims, dead.key, dead.revision)
      t:discard(claims, dead.key)
    end
    for _, move in ipairs(moves) do
      t:expect(claims, move.number, move.expected)
      if move.is_wanted then
        t:set(claims, move.number, offer.key)
      else
        t:discard(claims, move.number)
      end
    end
    return t
  end, { optimistic = true })
  if not ok and errors.has_code(result, "contended") then
    return -- The watch brings the change that the copy has lacked.
  end
  must(ok, result)
  if not host.offer:is_held() or offer.key ~= host.offer.id then
    return
  end
  host.written_revision = result.revision
  for _, move in ipairs(moves) do
    if move.is_wanted then
      host:open_partition(host.partitions[move.number], result.revision)
    end
  end
end

---@param host holt.OwnerHost
function M.balance(host)
  host.needs_balance = true
  while true do
    host.changed:wait_until(function()
      return host.needs_balance and host.offer:is_held() and is_copy_usable(host)
    end)
    host.needs_balance = false
    balance_once(host)
  end
end

return M
