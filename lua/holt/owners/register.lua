--- The register of a map's owners: the map "holt.owners.NAME", which has two kinds of entries.
--
-- - An *offer* maps an id to the name of a node that wants to own keys, or to false while that node hands them over. It has a TTL.
-- - A *claim* maps the number of a partition to the id of an offer. It counts while that offer exists.
--
-- Nodes of different releases share the register, so its entries, the hash and the subjects must not change.
-- @module holt.owners.register
local core = require("holt.core")
local reading = require("holt.objects.object.reading")

local M = {}

local WORD_BYTES = 150 -- The most that a map's name takes of a subject.
local MEMBER_OFFER = "^(%x+)%-%d+/%d+/(%x+)$" -- It captures the boot and the member.

M.PREFIX = "holt.owners."
M.PARTITIONS = 256
M.MAX_NAME_BYTES = 255 - #M.PREFIX -- Of a map with owners.

---No entry has this key.
M.ABSENT_KEY = ""

---A node answers `nil, NOT_TAKEN` to a call that it has not given to a handler. No handler's error has this value.
M.NOT_TAKEN = "_holt.owners: no owner at this node has taken the call"

---@alias holt.RegisterEntry { key: any, value: any, revision: integer }

---@param map holt.Map
---@return holt.Map
function M.of(map)
  return reading.own(map.node:map(M.PREFIX .. map.name, {}))
end

---@param encoded_key string
---@return integer number From 1 to PARTITIONS.
function M.partition_of(encoded_key)
  return core.digest("sha256", encoded_key):byte() + 1
end

---"BOOT-HOST/NUMBER", and at a member "BOOT-HOST/NUMBER/MEMBER".
---@param host_id string
---@param number integer
---@param member? integer
---@return string
function M.offer_id(host_id, number, member)
  if member then
    return ("%s/%d/%x"):format(host_id, number, member)
  end
  return ("%s/%d"):format(host_id, number)
end

---The offers that earlier starts of the same member have left. They are dead, since a process locks its member's data directory.
---@param entries table<any, holt.RegisterEntry>
---@param id string Of an offer.
---@return holt.RegisterEntry[]
function M.offers_of_earlier_starts(entries, id)
  local own_boot, own_member = id:match(MEMBER_OFFER)
  local offers = {}
  for key, entry in pairs(entries) do
    local boot, member = tostring(key):match(MEMBER_OFFER)
    if member and member == own_member and boot ~= own_boot then
      table.insert(offers, entry)
    end
  end
  return offers
end

---The subject at which a host takes calls.
---@param name string Of the map.
---@param id string Of the host, or of one of its offers.
---@return string
function M.subject_of(name, id)
  local word = name:gsub("[^%w_-]", function(byte) return ("%%%02x"):format(byte:byte()) end)
  return ("_holt.owners.%s.%s"):format(word:sub(1, WORD_BYTES), id:match("^[^/]*"))
end

---The ids of the offers that get a share, oldest first. A node that has crashed and restarted waits until its earlier offer is
---gone, so that the keys of other nodes do not move.
---@param entries table<any, holt.RegisterEntry>
---@return string[]
local function eligible_offers(entries)
  local offers = {}
  for key, entry in pairs(entries) do
    if type(key) == "string" and entry.value then
      table.insert(offers, entry)
    end
  end
  table.sort(offers, function(a, b)
    if a.revision ~= b.revision then
      return a.revision < b.revision
    end
    return a.key < b.key
  end)
  local ids = {}
  local has_offer = {}
  for _, offer in ipairs(offers) do
    if not has_offer[offer.value] then
      has_offer[offer.value] = true
      table.insert(ids, offer.key)
    end
  end
  return ids
end

---Which offer should have each partition now. An offer keeps its claims up to an equal share, and fills that share with free
---partitions. A claim beyond the share goes to nobody until it is released. All nodes compute the same result from the same entries.
---@param entries table<any, holt.RegisterEntry> By key.
---@return table<integer, string> ids By partition.
function M.assign(entries)
  local claimed = {}
  local free = {}
  for number = 1, M.PARTITIONS do
    local id = entries[number] and entries[number].value
    if id and entries[id] then
      claimed[id] = claimed[id] or {}
      table.insert(claimed[id], number)
    else
      table.insert(free, number)
    end
  end
  local ids = eligible_offers(entries)
  local assigned = {}
  for rank, id in ipairs(ids) do
    local own = claimed[id] or {}
    for i = 1, (M.PARTITIONS + #ids - rank) // #ids do
      local number = own[i] or table.remove(free)
      if number then
        assigned[number] = id
      end
    end
  end
  return assigned
end

return M
