--- What a node says about itself: counters, status and settings.
-- @module holt.node.status
local codec = require("holt.codec")
local core = require("holt.core")
local drain = require("holt.script.drain")
local fields = require("holt.node.fields")
local journals = require("holt.monitor.journals")
local limits = require("holt.monitor.limits")
local links = require("holt.node.links")
local peers = require("holt.link.peers")

local M = {}

local ADDRESSES = fields.ADDRESSES
local ORIGINS = fields.ORIGINS
local SETTINGS = fields.SETTINGS
local advertised = links.advertised

local Node = {}
M.methods = Node

local function node_stats(node)
  local stats, err = core.node_stats(node)
  if stats then
    stats.missed_changes = node.missed_changes or 0
    stats.slow_handlers, stats.slowest_handler = core.watch_counts()
  end
  return stats, err
end

---Counters: emitted received delivered forwarded duplicates lost denied expired no_peer queued unacknowledged slow_handlers
---slowest_handler; in a cluster also members pending in_progress partial log_bytes.
function Node:stats()
  local stats, err = node_stats(self)
  local status = stats and self.cluster_settings.has_cluster and core.cluster_status(self)
  if status then
    stats.members, stats.pending, stats.log_bytes = #status.members, status.pending, status.log_bytes
    stats.in_progress, stats.partial = status.last - status.commit, 0
  end
  return stats, err
end

-- A cluster's part of `status`.
local function add_cluster(node, status)
  local found = node.cluster_settings.has_cluster and core.cluster_status(node)
  if not found then
    return status
  end
  status.members = codec.array(found.members)
  found.members = nil
  for _, name in ipairs({ "role", "term", "leader", "commit", "applied", "state_hash" }) do
    status[name] = found[name]
  end
  found.objects = select(2, core.probe_objects(node, 0))
  status.cluster = found
  status.queues = codec.array(require("holt.collections.backlog").brief(node))
  return status
end

---What `holt status --json` shows.
function Node:status()
  local list = core.node_peers(self)
  for _, peer in ipairs(list) do
    peer.problem = peers.problem(self, peer.number)
    peer.number = nil
  end
  return add_cluster(self, {
    name = self.name,
    id = self.id,
    boot = self.boot,
    open = self:is_open(),
    listen = codec.array({ table.unpack(self[ADDRESSES]) }),
    advertise = codec.array(advertised(self)),
    peers = codec.array(list),
    slow = codec.array(core.node_slow(self)),
    stats = node_stats(self),
    memory = core.memory().bytes,
    tasks = core.task_count(),
    drain_timeout = drain.timeout_of(self),
    limits = limits.of(self),
    journals = codec.array(journals.of(self)),
  })
end

---Every setting in force and where it came from.
function Node:settings()
  local list = {}
  for name, origin in pairs(self[ORIGINS]) do
    list[name] = { value = self[SETTINGS][name], origin = origin }
  end
  return list
end

return M
