--- What a host writes to the register: it claims its share of the partitions, and releases the rest.
-- Each function is a loop that raises the errors of its calls. The host then runs it again.
-- @module holt.owners.claims
local errors = require("holt.errors")
local must = require("holt.util.must")
local register = require("holt.owners.register")

local M = {}

---@param host holt.OwnerHost
function M.follow(host)
  local changes <close> = register.of(host.map):watch({ resync = true })
  for _ in changes do
    host:request_balance()
  end
end

---@param host holt.OwnerHost
---@return table<any, holt.RegisterEntry>
local function read_register(host)
  local entries = {}
  for _, entry in ipairs(must(register.of(host.map):page({ linearizable = true })).entries) do
    entries[entry.key] = entry
  end
  return entries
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
---@return string[] ids
local function take_dead_offers(host, entries)
  if host.offer.number > 1 then
    return {}
  end
  local ids = register.offers_of_earlier_starts(entries, assert(host.offer.id))
  for _, id in ipairs(ids) do
    entries[id] = nil
  end
  return ids
end

---@param host holt.OwnerHost
local function balance_once(host)
  local entries = read_register(host)
  if not host.offer:is_held() then -- The host balances again when it has an offer.
    return
  end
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
    for _, id in ipairs(dead_offers) do
      t:discard(claims, id)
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
    return host:request_balance()
  end
  must(ok, result)
  for _, move in ipairs(moves) do
    if move.is_wanted and host.offer:is_held() and offer.key == host.offer.id then
      host:open_partition(host.partitions[move.number], result.revision)
    end
  end
end

---@param host holt.OwnerHost
function M.balance(host)
  host.needs_balance = true
  while true do
    host.changed:wait_until(function() return host.needs_balance and host.offer:is_held() end)
    host.needs_balance = false
    balance_once(host)
  end
end

return M
