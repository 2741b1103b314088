--- What a host writes to the register: it renews its offer, claims its share of the partitions, and releases the rest.
-- Each function is a loop that raises the errors of its calls. The host then runs it again.
-- @module holt.owners.claims
local core = require("holt.core")
local errors = require("holt.errors")
local must = require("holt.util.must")
local register = require("holt.owners.register")

local M = {}

local RENEWALS = 3 -- within one TTL
local TICK = 0.001 -- The resolution of timers, in seconds.

---The TTL for a write of the offer. A reload may have lowered it, and the write may succeed without an answer.
---@param host holt.OwnerHost
---@return number
local function prepare_ttl(host)
  host.held_until = math.min(host.held_until, core.now() + host.ttl)
  host.changed:wake_all()
  return host.ttl
end

---@param host holt.OwnerHost
---@param ttl number
---@return boolean exists
local function write_offer(host, ttl)
  if host.has_offer then
    return (must(register.of(host.map):touch(host:offer_id(), ttl, { timeout = ttl })))
  end
  must(register.of(host.map):set(host:offer_id(), host.node.name, { ttl = ttl }))
  return true
end

---The host counts the TTL from before its request, so it gives up its keys before the cluster lets the offer expire.
---@param host holt.OwnerHost
function M.renew(host)
  host.changed:wait_until(function() return host.has_keys end) -- A node that cannot read the map must not take a share.
  while true do
    host:follow_rules()
    local sent_at = core.now()
    local cluster_id = core.cluster_id(host.node)
    local ttl = prepare_ttl(host)
    host.has_offer = write_offer(host, ttl)
    if not host.has_offer or not host:is_held() then
      host:lose_all()
    end
    if host.has_offer then
      host.held_until = sent_at + math.min(ttl, host.ttl)
      host.cluster_id = cluster_id
      host.changed:wake_all()
      host.changed:wait_until(function() return host.ttl ~= ttl or not host:is_held() end, sent_at + ttl / RENEWALS)
    else
      host.offer_number = host.offer_number + 1 -- The claims of an expired offer must never count again.
    end
  end
end

---End all owners when the offer has not been renewed in time.
---@param host holt.OwnerHost
function M.expire(host)
  while true do
    host.changed:wait_until(function() return host:is_held() end)
    while host:is_held() do
      host.changed:wait(math.max(host.held_until, core.now() + TICK))
    end
    host:lose_all()
  end
end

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
  local id = host:offer_id()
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
    local is_idle = not partition.is_open and next(partition.owners) == nil
    if is_idle and (is_wanted or claim.value == id) then
      table.insert(moves, { number = number, expected = claim.revision or false, is_wanted = is_wanted })
    end
  end
  return moves
end

---@param host holt.OwnerHost
local function balance_once(host)
  local entries = read_register(host)
  local moves = plan_moves(host, entries)
  local offer = entries[host:offer_id()]
  local offered_name = host:wants_keys() and host.node.name
  if not offer or (not moves[1] and offer.value == offered_name) then
    return
  end
  local claims = register.of(host.map)
  local ok, result = host.node:txn(function(t)
    t:expect(claims, offer.key, offer.revision)
    if offer.value ~= offered_name then
      t:set(claims, offer.key, offered_name, { ttl = prepare_ttl(host) })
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
    if move.is_wanted and host:is_held() and offer.key == host:offer_id() then
      host:open_partition(host.partitions[move.number], result.revision)
    end
  end
end

---@param host holt.OwnerHost
function M.balance(host)
  host.needs_balance = true
  while true do
    host.changed:wait_until(function() return host.needs_balance and host:is_held() end)
    host.needs_balance = false
    balance_once(host)
  end
end

return M
