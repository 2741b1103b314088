--- A member keeps the records of its clients up to date.
--
-- - A client links, reports or leaves, or another node changes its record: the record is revised DELAY seconds later, and written if that
--   changes it. So a flapping link costs one write in DELAY seconds, and a short visit of a client without a data directory costs none.
-- - The members or the leader change, or the map is replaced: a *survey* revises all records. The leader ends the links of lost members.
--   A follower without clients may lack the permission to write, so its survey only ends the links of its own earlier starts.
-- - The map is at its limit: a survey evicts absent clients. If it is still full, or the state is near its quota, new clients wait.
-- - There is no quorum, or a write fails: the member tries again, with exponential backoff.
-- - A script uses the name of the map: the member warns once, and writes nothing until that object has gone.
-- @module holt.fleet.recorder
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local duplicates = require("holt.fleet.duplicates")
local errors = require("holt.errors")
local layout = require("holt.fleet.layout")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local records = require("holt.fleet.records")
local room = require("holt.fleet.room")
local tables = require("holt.util.tables")
local visits = require("holt.fleet.visit")

local M = {}

local DELAY = 5 -- seconds
local TICK = 1 -- The least time between two rounds of writes, in seconds.
local RETRY_MAX = 60 -- seconds
local SURVEY_PERIOD = 3600 -- A member that writes records removes the expired ones after so many seconds.
local UNWRITTEN_MAX = 600 -- Seconds for which the end of a visit waits to be written.
local BATCH = 100 -- Records in a transaction, and between two turns of the loop.
local CHANGES_MAX = 10000 -- If more changes of the map wait, a survey takes their place.

---@class holt.FleetRecorder
---@field package node holt.Node
---@field package map holt.Map
---@field package task holt.Task
---@field package gate holt.Gate It opens when something becomes due earlier than `wakes`.
---@field package wakes number
---@field package visits table<string, holt.FleetVisit> By the name of the client.
---@field package due table<string, number> When each record is to be revised, by `core.now`.
---@field package survey_due? number
---@field package surveyed number
---@field package waiting table<string, true> The clients that have found no room since the last survey.
---@field package evicted table<string, true>
---@field package started integer The links of an earlier start of this member had ended by this time.
---@field package problem? string The error code of the latest warning, until a round succeeds.
local Recorder = {}
Recorder.__index = Recorder

---The facts by which one round revises records.
---@class holt.FleetRound
---@field now integer
---@field room integer How many records may be added.
---@field lost fun(member: string): integer|nil At the leader: when it lost that member.

---@param node holt.Node
---@return integer
local function time_of(node)
  return math.floor((core.cluster_time(node)))
end

---@param self holt.FleetRecorder
---@param time number
local function wake_by(self, time)
  if time < self.wakes then
    self.wakes = time
    self.gate:open()
  end
end

---@param self holt.FleetRecorder
---@param name string
---@param time? number Default: after DELAY.
local function revise_soon(self, name, time)
  time = math.max(time or 0, core.now() + DELAY)
  self.due[name] = math.min(self.due[name] or time, time)
  wake_by(self, time)
end

--- One record ---------------------------------------------------------------------------------------------------------

---@param self holt.FleetRecorder
---@param name string
---@param value any What the map has.
---@param round holt.FleetRound
---@return holt.FleetRecord|nil record What it should have.
local function revised(self, name, value, round)
  local member, record = self.node.name, records.read(value)
  local visit = self.visits[name] ---@type holt.FleetVisit|nil
  if visit and not visit.is_served then
    visit = nil
  end
  if not record then
    if not visit or core.now() < visit:record_due() then
      return nil
    end
    record = { first = visit.since, links = {} }
  end
  for _, link in ipairs(lists.joined(record.links)) do
    if link.member ~= member then
      link.seen = round.lost(link.member)
    elseif not visit then
      link.seen = self.started
    end
    if link.seen then
      link.seen, link.is_estimated = math.max(link.seen, link.since), true
      records.end_link(record, link)
    end
  end
  if visit and visit.seen then
    records.end_link(record, visit:to_link(member))
  elseif visit then
    records.add_link(record, visit:to_link(member))
  end
  local is_evicted = self.evicted[name] and not record.links[1]
  if is_evicted or records.has_expired(name, record, round.now) then
    return nil
  end
  return record
end

---@param self holt.FleetRecorder
---@param name string
---@param value any
local function look_at_link(self, name, value)
  local visit = self.visits[name]
  if not visit or visit.seen then
    return
  end
  local silence, is_served = core.node_peer_contact(self.node, visit.peer)
  local record = records.read(value)
  visit.is_served = visit.is_served or is_served
  visit:weigh(record and records.rival(record, self.node.name, visit.boot), silence or math.huge)
  if not visit.is_served then
    revise_soon(self, name)
  elseif not record and core.now() < visit:record_due() then
    revise_soon(self, name, visit:record_due())
  elseif visit:next_verdict() then
    revise_soon(self, name, visit:next_verdict())
  end
end

---@param self holt.FleetRecorder
---@param name string
---@param round holt.FleetRound
---@return boolean
local function needs_write(self, name, round)
  local value = self.map:get(layout.CLIENT .. name)
  look_at_link(self, name, value)
  local record = revised(self, name, value, round)
  if record and value == nil then
    if round.room <= 0 then
      self.waiting[name] = true
      return false
    end
    round.room = round.room - 1
  end
  return not tables.is_same(record, value)
end

---@param t holt.Txn
---@param map holt.Map
---@param key string
---@param value? table
local function store(t, map, key, value)
  local stored = t:get(map, key)
  local is_of_script = stored ~= nil and not layout.is_entry(key, stored)
  if is_of_script or tables.is_same(stored, value) then
    return
  elseif value then
    t:set(map, key, value)
  else
    t:remove(map, key)
  end
end

---@param self holt.FleetRecorder
---@param names string[]
---@param round holt.FleetRound
local function write(self, names, round)
  must(self.node:txn(function(t)
    for _, name in ipairs(names) do
      local record = revised(self, name, t:get(self.map, layout.CLIENT .. name), round)
      store(t, self.map, layout.CLIENT .. name, record)
      store(t, self.map, layout.DUPLICATE .. name, record and records.duplicates(record))
    end
  end))
end

--- Rounds -------------------------------------------------------------------------------------------------------------

---@param self holt.FleetRecorder
---@param cluster table Its status.
---@return holt.FleetRound
local function new_round(self, cluster)
  local now, members = time_of(self.node), {}
  for _, member in ipairs(cluster.members) do
    members[member.name or member] = member
  end
  local function lost(name)
    local member = members[name]
    if cluster.role ~= "leader" then
      return nil
    elseif not member then
      return now
    elseif not member.linked then
      return now - math.floor(member.last_heard or 0)
    end
  end
  return { now = now, room = room.left(cluster, must(self.map:size())), lost = lost }
end

---@param self holt.FleetRecorder
---@return boolean
local function has_clients(self)
  for _, visit in pairs(self.visits) do
    if visit.is_served then
      return true
    end
  end
  return false
end

---@param self holt.FleetRecorder
---@param value any
---@return boolean
local function has_own_link(self, value)
  local record = records.read(value)
  return record ~= nil and lists.find_by(record.links, "member", self.node.name) ~= nil
end

---@param self holt.FleetRecorder
---@param cluster table
---@param round holt.FleetRound
local function survey(self, cluster, round)
  local now, absent, count, waiting_count = core.now(), {}, 0, 0
  for name in pairs(self.waiting) do
    if self.visits[name] then
      waiting_count = waiting_count + 1
    end
  end
  self.survey_due, self.surveyed, self.waiting = nil, now, {}
  local excess = room.excess(cluster, must(self.map:size()) + waiting_count)
  local revises_all = cluster.role == "leader" or has_clients(self)
  for key, value in self.map:pairs({ prefix = layout.CLIENT, linearizable = true }) do
    local name = key:sub(#layout.CLIENT + 1)
    local is_concerned = revises_all or has_own_link(self, value)
    if is_concerned and not self.visits[name] then
      local record = revised(self, name, value, round)
      if not tables.is_same(record, value) then
        self.due[name] = now
      elseif record and not record.links[1] then
        absent[#absent + 1] = { name = name, last = record.last }
      end
    end
    count = count + 1
    if count % BATCH == 0 then
      if #absent > 2 * excess then -- Short sorts do not hold the loop.
        room.keep_evictions(absent, excess)
      end
      core.sleep(0)
    end
  end
  room.keep_evictions(absent, excess)
  self.evicted = lists.set(lists.pluck(absent, "name"))
  round.room = room.left(cluster, must(self.map:size()) - #absent)
  for name in pairs(tables.merged(self.evicted, self.visits)) do
    if self.evicted[name] or not self.due[name] then
      self.due[name] = now
    end
  end
end

---@param self holt.FleetRecorder
---@param names string[]
---@param round holt.FleetRound
local function revise(self, names, round)
  for _, name in ipairs(names) do
    self.due[name] = nil
  end
  local is_done, err = pcall(function()
    local changed = lists.filter(names, function(name) return needs_write(self, name, round) end)
    if changed[1] then
      write(self, changed, round)
    end
  end)
  for _, name in ipairs(names) do
    local visit = self.visits[name]
    if not is_done then
      self.due[name] = core.now()
    elseif visit and visit.seen and not self.due[name] then
      self.visits[name] = nil
    end
  end
  if not is_done then
    error(err, 0)
  end
end

---@param self holt.FleetRecorder
---@param cluster table
local function do_round(self, cluster)
  local now, round = core.now(), new_round(self, cluster)
  if now >= (self.survey_due or self.surveyed + SURVEY_PERIOD) then
    survey(self, cluster, round)
  end
  local names, latest = {}, core.now()
  for name, due in pairs(self.due) do
    if due <= latest then
      names[#names + 1] = name
    end
  end
  table.sort(names)
  for first = 1, #names, BATCH do
    revise(self, table.move(names, first, math.min(first + BATCH - 1, #names), 1, {}), round)
    core.sleep(0)
  end
  self.evicted = {}
end

---@param self holt.FleetRecorder
---@param problem string
---@param text string
local function warn_once(self, problem, text)
  if problem ~= self.problem then
    self.problem = problem
    core.log("warn", ("%s: %s"):format(self.node.name, text))
  end
end

---@param self holt.FleetRecorder
---@return boolean is_done
local function try_round(self)
  local cluster = core.cluster_status(self.node)
  if not cluster or not cluster.quorum or room.is_full(cluster) then
    return false
  elseif layout.is_taken(self.node) then
    if next(self.visits) then
      warn_once(self, "name_in_use", layout.TAKEN)
    end
    return false
  end
  local is_done, raised = pcall(do_round, self, cluster)
  local err = raised --[[@as holt.Error]]
  if is_done then
    self.problem = nil
    return true
  elseif not errors.is(err) or err.code == "canceled" then
    error(err, 0)
  elseif not errors.is_transient(err, "closed", "contended", "full", "disk_full") then
    warn_once(self, err.code, "the fleet is not recorded: the list of clients could not be written, so `holt fleet` may be out of date: "
      .. tostring(err))
  end
  return false
end

---While nothing can be written, the clients that come and go must not fill the memory. The next survey ends their links.
---@param self holt.FleetRecorder
local function drop_old_visits(self)
  local oldest = time_of(self.node) - UNWRITTEN_MAX
  for name, visit in pairs(self.visits) do
    local is_old = visit.seen and visit.seen < oldest
    if is_old and not records.has_data(visit) then
      self.visits[name], self.due[name] = nil, nil
    end
  end
end

---@param self holt.FleetRecorder
local function await_work(self)
  self.wakes = self.survey_due or math.huge
  for _, due in pairs(self.due) do
    self.wakes = math.min(self.wakes, due)
  end
  self.wakes = math.max(self.wakes, core.now() + TICK)
  while core.now() < self.wakes do
    self.gate:shut()
    if self.wakes < math.huge then
      self.gate:wait(math.max(0, self.wakes - core.now()))
    elseif not next(self.waiting) then
      self.gate:wait()
    elseif not core.doze(RETRY_MAX, math.huge, self.gate) then
      break
    end
  end
  if next(self.waiting) and core.now() >= self.surveyed + RETRY_MAX then
    self.survey_due = core.now()
  end
end

---@param self holt.FleetRecorder
local function run(self)
  local pauses = backoff.new(TICK, RETRY_MAX, false)
  while true do
    await_work(self)
    while not try_round(self) do
      self.survey_due = core.now()
      drop_old_visits(self)
      core.doze(pauses:next_delay(), math.huge)
    end
    pauses:reset()
  end
end

--- What happens -------------------------------------------------------------------------------------------------------

function Recorder:survey_soon()
  self.survey_due = self.survey_due or core.now() + DELAY
  wake_by(self, self.survey_due)
end

---@param peer holt.FleetPeer
function Recorder:linked(peer)
  local status = core.node_peer_status(self.node, peer.number)
  if status then
    local visit = self.visits[peer.name] or visits.new()
    visit:link(peer, status.boot, time_of(self.node))
    self.visits[peer.name] = visit
    revise_soon(self, peer.name)
  end
end

---@param peer holt.FleetPeer
---@param told { number: integer } The milliseconds for which the client had been silent.
function Recorder:unlinked(peer, told)
  local visit = self.visits[peer.name]
  if not visit or visit.peer ~= peer.number or visit.seen then
    return
  end
  visit.seen = math.max(visit.since, time_of(self.node) - told.number // 1000)
  revise_soon(self, peer.name)
end

---@param peer holt.FleetPeer
---@param told { err: holt.Error } Its message is the address of the refused connection.
function Recorder:refused_namesake(peer, told)
  local visit = self.visits[peer.name]
  if visit then
    visit:note_namesake(told.err.message)
    revise_soon(self, peer.name)
  end
end

---@param name string
---@param boot string
---@param report any
function Recorder:reported(name, boot, report)
  local visit = self.visits[name]
  if visit and visit.boot == boot then
    visit:take_report(report, time_of(self.node))
    revise_soon(self, name)
  end
end

---@param self holt.FleetRecorder
---@param change string
---@param key_bytes string
local function on_change(self, change, key_bytes, _, value_bytes)
  if not layout.KEYED_CHANGES[change] then
    return self:survey_soon()
  end
  local key = object.decoded(self.map[1], key_bytes, true)
  local prefix, name = tostring(key):match("^(%l+/)(.+)$")
  if prefix == layout.CLIENT and self.visits[name] then
    revise_soon(self, name)
  elseif prefix == layout.DUPLICATE and change == "insert" then
    local places = object.decoded(self.map[1], value_bytes)
    if layout.is_entry(key, places) then
      core.log("warn", ("%s: %s. %s"):format(self.node.name, duplicates.sentence(duplicates.read(name, places)), duplicates.ADVICE))
    end
  end
end

function Recorder:stop()
  self.task:cancel()
  self.map:close()
end

---@param node holt.Node
---@return holt.FleetRecorder
function M.start(node)
  local self = setmetatable({ node = node, map = layout.open(node), gate = core.gate(), wakes = math.huge, visits = {}, due = {},
    waiting = {}, evicted = {}, surveyed = core.now(), started = time_of(node) }, Recorder)
  core.object_watch(self.map[1], self, on_change, CHANGES_MAX) -- A listener would count as a handler of the script.
  self:survey_soon()
  self.task = core.go_uncounted(run, self)
  return self
end

return M
