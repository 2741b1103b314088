--- A host's offer in the register. While the offer is held, the host's claims count.
--
-- The host writes the offer once, and the loop then renews it as it does a lock. The host counts the TTL from before each request, so it
-- gives up its keys before the cluster lets the offer expire.
-- @module holt.owners.offer
local core = require("holt.core")
local defer = require("holt.util.defer")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local register = require("holt.owners.register")

local M = {}

local RULE_CHECKS = 3 -- How often within one TTL the host looks at the rules of its certificate.

---@class holt.OwnerOffer
---@field id? string Its key in the register, from the first attempt to write it.
---@field number integer It rises when the offer has expired, so that the claims of that offer never count again.
---@field ends number The `core.now()` before which it cannot expire. The renewal moves it.
---@field package host holt.OwnerHost
---@field package exists boolean As far as the host knows.
---@field package cluster_id? integer The cluster that has it. One that was restored from a backup has another id, and older data.
---@field package changed holt.Gate It opens when the renewal has stopped, and at `recheck`.
local Offer = {}
Offer.__index = Offer

---@param host holt.OwnerHost
---@return holt.OwnerOffer
function M.new(host)
  return setmetatable({ host = host, number = 1, ends = 0, exists = false, changed = core.gate() }, Offer)
end

---@return boolean
function Offer:is_held()
  return core.now() < self.ends and core.cluster_id(self.host.node) == self.cluster_id
end

---Stop counting on the offer, until the cluster has confirmed it again.
---@return boolean has_lapsed It was not renewed in time.
function Offer:give_up()
  local has_lapsed = self.ends > 0 and core.now() >= self.ends
  self.ends = 0
  self.changed:open()
  return has_lapsed
end

---The host's TTL or its cluster may have changed.
function Offer:recheck()
  self.changed:open()
end

---The TTL for a write of the offer. A reload may have lowered it, and the write may succeed without an answer.
---@return number
function Offer:prepare_ttl()
  self.ends = math.min(self.ends, core.now() + self.host.ttl)
  return self.host.ttl
end

---Write the offer, or extend it if it may still exist.
---@param self holt.OwnerOffer
local function write(self)
  local host = self.host
  local claims = register.of(host.map)
  local sent_at = core.now()
  local cluster_id = core.cluster_id(host.node)
  local ttl = self:prepare_ttl()
  if not self.id then
    local is_member = host.node.backend.reads_locally
    self.id = register.offer_id(host.id, self.number, is_member and core.cluster_self(host.node) or nil)
  end
  if not self.exists then
    must(claims:set(self.id, host.node.name, { ttl = ttl }))
  elseif not must(claims:touch(self.id, ttl, { timeout = ttl })) then
    self.exists = false
    self.id = nil
    self.number = self.number + 1
    return
  end
  self.exists = true
  self.cluster_id = cluster_id
  self.ends = sent_at + math.min(ttl, host.ttl)
end

---Let the loop renew the offer, and wait until it is not held any more.
---@param self holt.OwnerOffer
local function hold(self)
  local host = self.host
  local box = register.of(host.map)[1]
  local encoded_id = must(core.object_encode(box, self.id, true))
  local renewal = core.renewal(box, self.changed)
  local _ <close> = defer(renewal.stop, renewal)
  local ttl
  while self:is_held() do
    if ttl ~= host.ttl then
      ttl = self:prepare_ttl()
      renewal:start_entry(self, object.ms(ttl), encoded_id)
    end
    self.changed:shut()
    core.doze(ttl / RULE_CHECKS, math.huge, self.changed)
    host:follow_rules()
  end
  local was_removed = renewal:stop()
  if was_removed then -- The host has renewed in time, so this is no lapse.
    self.ends = 0
  end
end

---The host's loop for its offer. It raises the errors of its writes.
---@param host holt.OwnerHost
function M.keep(host)
  host.changed:wait_until(function() return host.has_keys end) -- A node that cannot read the map must not take a share.
  while true do
    host:follow_rules()
    write(host.offer)
    if host.offer:is_held() then
      host:request_balance()
      hold(host.offer)
    end
    host:lose_all()
  end
end

return M
