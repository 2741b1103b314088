--- What a node says about itself: counters, status and settings.
-- @module holt.node.status
local codec = require("holt.codec")
local copies = require("holt.monitor.copies")
local core = require("holt.core")
local digest = require("holt.script.digest")
local drain = require("holt.script.drain")
local duplicates = require("holt.fleet.duplicates")
local feeds = require("holt.monitor.feeds")
local fields = require("holt.node.fields")
local handlers = require("holt.monitor.handlers")
local limits = require("holt.monitor.limits")
local links = require("holt.node.links")
local lists = require("holt.util.lists")
local otlp = require("holt.otlp")
local outboxes = require("holt.monitor.outboxes")
local peers = require("holt.link.peers")
local removed = require("holt.link.removed")
local tables = require("holt.util.tables")
local tls = require("holt.link.tls")

local M = {}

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

---Counters: emitted received delivered forwarded duplicates repaired lost dropped denied expired no_peer queued unacknowledged
---slow_handlers slowest_handler; in a cluster also members pending in_progress partial log_bytes.
function Node:stats()
  local stats, err = node_stats(self)
  local status = stats and self.cluster_settings.has_cluster and core.cluster_status(self) or nil
  if stats and status then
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
  local told_name = core.client_cluster_name(node) -- A client that names no cluster learns the name from its member.
  if not found.name and told_name ~= "" then
    found.name = told_name
  end
  status.cluster = found
  if node.backend.holds_state(node) then
    found.objects = select(2, core.probe_objects(node, 0))
    status.queues = codec.array(require("holt.jobs.counts").brief(node))
  end
  return status
end

---The groups that handlers of this node are in, each with its patterns.
---@param node holt.Node
---@return { name: string, patterns: string[] }[]
local function groups_of(node)
  local by_name, groups = {}, {}
  for _, handler in ipairs(core.node_subscriptions(node)) do
    local name = handler.group --[[@as string]]
    if not by_name[name] then
      by_name[name] = { name = name, patterns = {} }
      groups[#groups + 1] = by_name[name]
    end
    if not lists.find(by_name[name].patterns, handler.pattern) then
      table.insert(by_name[name].patterns, handler.pattern)
    end
  end
  return tables.sort_by(groups, "name")
end

---@param node holt.Node
---@return holt.JournalStatus[]
local function journals_of(node)
  if next(node.journals_open) then
    return require("holt.monitor.journals").of(node)
  end
  return {}
end

---@param node holt.Node
---@return holt.OwnersStatus[]|nil
local function owners_of(node)
  local list = {}
  for _, host in pairs(node.owner_hosts or {}) do
    table.insert(list, host:status())
  end
  return list[1] and tables.sort_by(list, "map")
end

---What `holt status --json` shows.
function Node:status()
  local list = lists.filter(core.node_peers(self, true), function(peer) return not peer.self end)
  for _, peer in ipairs(list) do
    peer.problem = peers.problem(self, peer.number)
    if not peer.up and removed.has(self, peer) then
      peer.removed, peer.problem = true, "it has left the cluster"
    end
    peer.number = nil
  end
  local records, handler_count = handlers.of(self)
  local outbox_list, duplicate_list = outboxes.of(self), duplicates.of(self)
  local held_timeouts = feeds.of(self)
  return add_cluster(self, {
    name = self.name,
    id = self.id,
    boot = self.boot,
    script = digest.status(),
    open = self:is_open(),
    resumed = core.node_resumed(self),
    listen = codec.array({ table.unpack(self[fields.ADDRESSES]) }),
    advertise = codec.array(links.advertised(self)),
    peers = codec.array(list),
    slow = codec.array(core.node_slow(self)),
    groups = codec.array(groups_of(self)),
    stats = node_stats(self),
    memory = core.memory().bytes,
    tasks = core.task_count(),
    handlers = codec.array(records),
    handler_count = handler_count,
    drain_timeout = drain.timeout_of(self),
    data = self[fields.SETTINGS].data,
    data_is_new = self._is_data_new,
    data_deleted = self._is_data_deleted or self._lacks_member_file,
    certificate = tls.certificate(self),
    copies = codec.array(copies.of(self)),
    outboxes = outbox_list[1] and codec.array(outbox_list),
    held_timeouts = held_timeouts[1] and codec.array(held_timeouts),
    duplicate_clients = duplicate_list[1] and codec.array(duplicate_list),
    owners = owners_of(self),
    limits = limits.of(self),
    tracing = otlp.status(),
    journals = codec.array(journals_of(self)),
  })
end

---Every setting in force and where it came from.
function Node:settings()
  local list = {}
  for name, origin in pairs(self[fields.ORIGINS]) do
    list[name] = { value = self[fields.SETTINGS][name], origin = origin }
  end
  return list
end

return M
