--- `node:presence(name)`: the members keep a shared map of the clients that are linked to them. Clients send nothing for it.
--
-- Shortly after a change of its links, of the leader or of the map, a member compares the map with its links:
--
-- - A client has linked here, or is linked and recorded as offline: it is recorded as online at this member.
-- - A client is recorded at this member and is not linked, as after a restart: it is recorded as offline.
-- - The leader does the same for the clients of a member that is not linked to it.
-- - A client is linked with another boot than the recorded one: it is recorded as online since now.
-- - A write fails: the member compares again, after growing pauses. A change of the links or of the quorum cuts the pause short.
-- @module holt.node.presence
local arguments = require("holt.util.arguments")
local backoff = require("holt.util.backoff")
local core = require("holt.core")
local emitter = require("holt.script.emitter")
local errors = require("holt.errors")
local log_limit = require("holt.script.log_limit")
local must = require("holt.util.must")
local options = require("holt.util.options")
local peers_of = require("holt.monitor.peers")
local tasks = require("holt.script.tasks")
local terms = require("holt.script.terms")

local M = {}

local RULES = { prefix = { "string" } }
local DELAY, DELAY_MAX = 1, 30 -- Seconds before a comparison, and after many failures.
local OFFLINE = { ttl = 30 * 24 * 60 * 60 } -- Clients with random names must not fill the map.
local WRITES_MAX = 100 -- In one transaction.
local EVENTS = { "peer_disconnected", "leader_changed", "member_left", "quorum_regained" }
local MAP_EVENTS = { "insert", "update", "remove", "clear", "resync" }

---@class holt.Presence
---@field node holt.Node
---@field map holt.Map
---@field prefix string
---@field arrived table<string, true> The clients whose latest link to this member is not recorded yet.
---@field pauses holt.Backoff
---@field planned? { timer: holt.Timer, due_at: number } The next comparison.

---@param self holt.Presence
---@return table<string, { boot?: string }> peers By name.
local function linked_clients(self)
  local names = {}
  for _, peer in ipairs(select(2, peers_of(self.node))) do
    if peer.up and peer.name:sub(1, #self.prefix) == self.prefix then
      names[peer.name] = peer
    end
  end
  return names
end

---Returns a function that gives the record that a client should get, or nil if its record is right.
---@param self holt.Presence
---@param linked table<string, { boot?: string }>
---@return fun(name: string, record: any): table|nil
local function corrector(self, linked)
  local node, is_in_touch, is_leader = self.node, {}, false
  for _, member in ipairs(must(node:members())) do
    if member.name then -- A member that has just joined may be known only by its id.
      is_in_touch[member.name] = member.linked
    end
    if member.self then
      is_leader = member.leader
    end
  end
  return function(name, record)
    local boot = linked[name] and linked[name].boot
    local is_online = type(record) == "table" and record.online
    if not is_online then
      return linked[name] and { online = true, member = node.name, since = os.time(), boot = boot }
    end
    local is_here = record.member == node.name
    local is_orphan = is_leader and not is_in_touch[record.member]
    if not linked[name] then
      if is_here or is_orphan then
        return { online = false, since = os.time(), boot = record.boot }
      end
      return nil
    end
    local has_other_boot = boot ~= nil and boot ~= record.boot
    local is_outdated = has_other_boot
    if not is_here then
      is_outdated = self.arrived[name] or is_orphan
    end
    if not is_outdated then
      return nil
    elseif has_other_boot and record.boot then
      return { online = true, member = node.name, since = os.time(), boot = boot }
    end
    return { online = true, member = node.name, since = record.since, boot = boot }
  end
end

---@param self holt.Presence
local function compare(self)
  local records, wrong = {}, {}
  for name, record in self.map:pairs({ linearizable = true }) do
    records[name] = record
  end
  local linked = linked_clients(self)
  local correct = corrector(self, linked)
  for name in pairs(linked) do
    records[name] = records[name] or false
  end
  for name, record in pairs(records) do
    if correct(name, record) then
      wrong[#wrong + 1] = name
    else
      self.arrived[name] = nil
    end
  end
  for first = 1, #wrong, WRITES_MAX do
    must(self.node:txn(function(t)
      for i = first, math.min(first + WRITES_MAX - 1, #wrong) do
        local record = correct(wrong[i], t:get(self.map, wrong[i]))
        if record then
          t:set(self.map, wrong[i], record, not record.online and OFFLINE or nil)
        end
      end
    end))
  end
end

---@param self holt.Presence
---@param delay number
local function compare_after(self, delay)
  if self.planned or not self.node:is_open() then
    return
  end
  local _ <close> = terms.enter(nil) -- The timer serves the node, whatever code has caused it.
  local timer = tasks.after(delay, function()
    self.planned = nil
    local ok, err = pcall(compare, self)
    if ok then
      return self.pauses:reset()
    elseif not errors.is(err) then
      error(err, 0)
    elseif not errors.is_transient(err, "canceled", "closed", "contended") and log_limit.is_due(self, "failure") then
      core.log("warn", ("%s: this node's presence could not be recorded: %s"):format(self.node.name, tostring(err)))
    end
    compare_after(self, self.pauses:next_delay())
  end)
  self.planned = { timer = timer, due_at = core.now() + delay }
end

---The links or the quorum have changed, so a comparison that has failed may succeed now.
---@param self holt.Presence
local function compare_soon(self)
  self.pauses:reset()
  if self.planned and self.planned.due_at > core.now() + DELAY then
    self.planned.timer:cancel()
    self.planned = nil
  end
  compare_after(self, DELAY)
end

---@param node holt.Node
---@param name string
---@param opts? { prefix?: string }
---@return holt.Map
function M.open(node, name, opts)
  arguments.expect("node:presence", name, "string")
  local prefix = options.check("node:presence", opts, RULES).prefix or ""
  local map = node:map(name)
  if node.backend.has_one_link then
    return map
  end
  local self = { node = node, map = map, prefix = prefix, arrived = {}, pauses = backoff.new(DELAY, DELAY_MAX, false) }
  local function on_change()
    compare_after(self, DELAY)
  end
  node.events:on("peer_connected", function(peer)
    self.arrived[peer.name] = true
    compare_soon(self)
  end)
  node.events:on("peer_disconnected", function(peer)
    self.arrived[peer.name or ""] = nil
  end)
  for _, event in ipairs(EVENTS) do
    node.events:on(event, function() compare_soon(self) end)
  end
  local handle = map ---@type any Its emitter is private.
  for _, event in ipairs(MAP_EVENTS) do
    emitter.add_own(handle.events, event, on_change)
  end
  on_change()
  return map
end

return M
