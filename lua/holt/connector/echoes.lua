--- Echoes: how a bridge recognises a message that its own side has exported.
-- @module holt.connector.echoes
local core = require("holt.core")
local lists = require("holt.util.lists")

local M = {}

local GRAPH_AGE = 0.01 -- seconds for which a look at the graph stands
local CLIENT_GRAPH_AGE = 1 -- The same for a client, which must ask its member.
local TIMEOUT, RETRY_AFTER = 1, 10 -- Seconds that an import waits for other nodes, and for which it does not wait after a time-out.
local WAIT_SHARE = 0.1 -- The share of time that imports spend on waiting for new origins.
local BOOT = "^" .. ("%x"):rep(16) .. "$"
local KEPT_MAX, KEPT_SECONDS = 100000, 60 -- of each of two generations

---What the bridges of a node know about origins.
---@class holt.Origins
---@field kinds table<string, "linked"|"foreign">
---@field count integer Of `kinds`.
---@field own string The origin of this node's exports.
---@field own_at number When `own` was checked.
---@field looked_at number
---@field retry_at number No import waits for other nodes before this time.
---@field charged_at number Waits up to this time have moved `retry_at`.

local by_node = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, holt.Origins>

---@param node holt.Node
---@return holt.Origins
local function origins_of(node)
  local origins = by_node[node]
  if not origins or origins.count > KEPT_MAX then
    local never = -math.huge
    origins = { kinds = { [node.boot] = "linked" }, count = 1, own = node.boot, own_at = never, looked_at = never, retry_at = never,
      charged_at = never }
    by_node[node] = origins
  end
  return origins
end

---@param origins holt.Origins
---@param boot string
---@param kind "linked"|"foreign"
local function note(origins, boot, kind)
  if not origins.kinds[boot] then
    origins.count = origins.count + 1
  end
  origins.kinds[boot] = kind
end

---The boots of the nodes that this node knows, including its own.
---@param node holt.Node
---@param without_clients? boolean
---@return string[]
function M.boots(node, without_clients)
  local boots = { [node.boot] = true }
  for boot, neighbours in pairs(core.probe_graph(node)) do
    boots[("%016x"):format(boot)] = true
    for _, neighbour in ipairs(neighbours) do
      boots[("%016x"):format(neighbour)] = true
    end
  end
  for _, peer in ipairs(core.node_peers(node, without_clients)) do -- events cross a new link before the graph has it
    boots[peer.boot or node.boot] = true
  end
  return lists.keys(boots)
end

---The origin of this node's exports: its boot. A client is no part of the graph, and uses the boot of its latest member.
---@param node holt.Node
---@return string
function M.origin(node)
  if not node.backend.has_one_link then
    return node.boot
  end
  local origins = origins_of(node)
  if core.now() >= origins.own_at + GRAPH_AGE then
    for _, peer in ipairs(core.node_peers(node)) do
      origins.own = peer.boot or origins.own
    end
    origins.own_at = core.now()
    note(origins, origins.own, "linked")
  end
  return origins.own
end

---@param node holt.Node
---@param origins holt.Origins
local function look(node, origins)
  local boots
  if core.now() >= origins.retry_at then
    boots = node.backend.further_boots(node, TIMEOUT)
    if not boots then
      origins.retry_at = core.now() + RETRY_AFTER
    end
  end
  for _, boot in ipairs(lists.joined(M.boots(node), boots or {})) do
    note(origins, boot, "linked")
  end
  origins.looked_at = core.now()
end

-- Each wait postpones later ones, so that ever new origins cannot hold the imports up. Waits that overlap count once.
---@param origins holt.Origins
---@param began number
local function charge(origins, began)
  local now = core.now()
  local waited = now - math.max(began, origins.charged_at)
  local retry_at = math.max(origins.retry_at, now - RETRY_AFTER) + waited / WAIT_SHARE
  origins.retry_at, origins.charged_at = math.min(retry_at, now + RETRY_AFTER), now
end

-- The message of a new node can be faster through the broker than its advert through the graph. A flush fetches the advert.
---@param node holt.Node
---@param origins holt.Origins
---@param origin string
local function classify(node, origins, origin)
  local began = core.now()
  look(node, origins)
  if not origins.kinds[origin] and core.now() >= origins.retry_at then
    if not core.node_flush(node, TIMEOUT) then
      origins.retry_at = core.now() + RETRY_AFTER
    end
    look(node, origins)
  end
  charge(origins, began)
  note(origins, origin, origins.kinds[origin] or "foreign")
end

---Whether an origin is this node or one of its graph. The function may wait.
---@param node holt.Node
---@return fun(origin: string): boolean
function M.by_origin(node)
  local age_max = node.backend.has_one_link and CLIENT_GRAPH_AGE or GRAPH_AGE
  return function(origin)
    local origins = origins_of(node)
    local kind = origins.kinds[origin]
    if not kind and origin:find(BOOT) then
      classify(node, origins, origin)
    elseif kind == "foreign" and core.now() >= origins.looked_at + age_max then
      look(node, origins)
    end
    return origins.kinds[origin] == "linked"
  end
end

---For a protocol whose messages carry no origin: the messages that were exported and have not come back.
---@class holt.EchoMemory
---@field private young table<string, integer>
---@field private old table<string, integer>
---@field private count integer Of `young`.
---@field private since number
local Memory = {}
Memory.__index = Memory

---@return holt.EchoMemory
function M.memory()
  return setmetatable({ young = {}, old = {}, count = 0, since = core.now() }, Memory)
end

---@private
---@param topic string
---@param payload string
---@return string key
function Memory:age_and_key(topic, payload)
  local age = core.now() - self.since
  if self.count >= KEPT_MAX or age >= KEPT_SECONDS then
    self.old, self.young, self.count, self.since = age < 2 * KEPT_SECONDS and self.young or {}, {}, 0, core.now()
  end
  return string.pack("I4I4", core.checksum(0, payload), #payload) .. topic
end

---@param topic string
---@param payload string
function Memory:add(topic, payload)
  local key = self:age_and_key(topic, payload)
  self.young[key], self.count = (self.young[key] or 0) + 1, self.count + 1
end

---Forget one such message.
---@param topic string
---@param payload string
---@return boolean was_known
function Memory:take(topic, payload)
  if self.count == 0 and next(self.old) == nil then
    return false
  end
  local key = self:age_and_key(topic, payload)
  local counts = self.old[key] and self.old or self.young
  local count = counts[key]
  counts[key] = count and count > 1 and count - 1 or nil
  return count ~= nil
end

return M
