--- What a member remembers of one client, from its link until the end of that link is recorded.
--
-- It also collects the evidence that another live client has the same name. A reboot or a deploy makes two processes overlap for a short
-- time, so the evidence must span OVERLAP seconds:
--
-- - At another member: the record has a link to another boot, and this client is heard OVERLAP seconds later. That member finds the same.
--   The evidence starts anew with each further boot, or a client that has outlived a dead link would still count after its own crash.
-- - At this member: it refuses a namesake again and again, or two boots take the link from each other in turn.
-- @module holt.fleet.visit
local core = require("holt.core")
local records = require("holt.fleet.records")

local M = {}

local OVERLAP = 60
local ONE_OFF = 60 -- A client without a data directory gets a record once it has run for so many seconds.
local NAMESAKE_GONE = 300 -- Seconds without a sign of a refused namesake. A client dials at least once in `backoff_max`.

---@class holt.FleetPeer: holt.Peer A peer with the private fields that the fleet reads.
---@field number integer
---@field place? string The address that it came from.

---@class holt.FleetVisit
---@field peer integer The number of its link.
---@field boot string
---@field address? string
---@field since integer
---@field seen? integer The last contact, once the link has ended.
---@field report? holt.StoredReport
---@field is_served? boolean A client that the member refuses is not recorded.
---@field package began number When the client had its first link, by `core.now`.
---@field package former_boot? string
---@field package rival? string The boot that `rival_since` and `has_outlived` are about.
---@field package rival_since? number By `core.now`.
---@field package has_outlived? boolean
---@field package namesake? { first: number, last: number, address: string }
local Visit = {}
Visit.__index = Visit

---A client's port changes with each connection.
---@param address? string
---@return string
local function host_of(address)
  return ((address or ""):gsub(":%d+$", ""))
end

---@param address? string
function Visit:note_namesake(address)
  local now, namesake = core.now(), self.namesake
  local first = now
  if namesake and now < namesake.last + NAMESAKE_GONE then
    first = namesake.first
  end
  self.namesake = { first = first, last = now, address = host_of(address) }
end

---The client has a new link.
---@param peer holt.FleetPeer
---@param boot string
---@param time integer
function Visit:link(peer, boot, time)
  if boot == self.former_boot then
    self:note_namesake(self.address)
  elseif boot ~= self.boot then
    self.namesake = nil
  end
  if boot ~= self.boot then
    self.former_boot, self.boot, self.since = self.boot, boot, time
    self.began, self.report = core.now(), nil
    self.rival, self.rival_since, self.has_outlived = nil, nil, nil
  end
  self.peer, self.address, self.seen = peer.number, host_of(peer.place), nil
end

---@param report any As the client has sent it.
---@param time integer
function Visit:take_report(report, time)
  self.report, self.is_served = records.read_report(report, time), true
  local uptime = self.report and report.uptime
  if type(uptime) == "number" and uptime > 0 then
    self.began = math.min(self.began, core.now() - uptime)
  end
end

---When a client without a record deserves one, by `core.now`.
---@return number
function Visit:record_due()
  if records.has_data(self) then
    return 0
  end
  return self.seen and math.huge or self.began + ONE_OFF
end

---@param rival? string The newest other boot in the record.
---@param silence number Seconds since the client was last heard.
function Visit:weigh(rival, silence)
  local now = core.now()
  if rival ~= self.rival then
    self.rival, self.rival_since, self.has_outlived = rival, rival and now, nil
  elseif self.rival_since and now - silence >= self.rival_since + OVERLAP then
    self.has_outlived = true
  end
  if self.namesake and now >= self.namesake.last + NAMESAKE_GONE then
    self.namesake = nil
  end
end

---When the mere passing of time may change the verdict, by `core.now`.
---@return number|nil
function Visit:next_verdict()
  if self.rival_since and not self.has_outlived then
    return self.rival_since + OVERLAP
  end
  return self.namesake and self.namesake.last + NAMESAKE_GONE
end

---@param member string
---@return holt.FleetLink
function Visit:to_link(member)
  local link = { member = member, boot = self.boot, address = self.address, since = self.since, seen = self.seen, report = self.report,
    has_outlived = self.has_outlived }
  if self.namesake and self.namesake.last >= self.namesake.first + OVERLAP then
    link.refuses = self.namesake.address
  end
  return link
end

---@return holt.FleetVisit visit Call `link` next.
function M.new()
  return setmetatable({}, Visit)
end

return M
