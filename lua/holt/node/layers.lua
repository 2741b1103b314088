--- Assembles the layers from shared objects up to the outbox. A lower layer knows no higher one: this module registers the higher ones
-- by the names of their modules, and each is loaded on first use. docs/internals/folders.md lists the points of registration.
-- @module holt.node.layers
local classes = require("holt.objects.classes")
local cluster = require("holt.cluster")
local core = require("holt.core")
local defer = require("holt.util.defer")
local jobs_backend = require("holt.jobs.backend")
local map_owners = require("holt.objects.map_owners")
local objects = require("holt.objects")
local options = require("holt.util.options")
local owners = require("holt.jobs.owners")
local questions = require("holt.backend.server.parts")
local registry = require("holt.objects.registry")
local schedule_backend = require("holt.schedule.backend")
local tables = require("holt.util.tables")
local txn = require("holt.objects.txn.extensions")

local check_member = cluster.check_member

local Node = {}

--- Owners -------------------------------------------------------------------------------------------------------------

map_owners.register("holt.owners")

--- Emitters -----------------------------------------------------------------------------------------------------------

classes.register("emitter", "holt.emitter")
questions.register("emitters", "holt.emitter.server")

Node.emitter = objects.opener("emitter")

--- Jobs ---------------------------------------------------------------------------------------------------------------

local QUEUES_RULES = { prefix = { "string" }, timeout = { "seconds" } }

classes.register("queue", "holt.jobs.queue")
txn.register("holt.jobs.txn", { "put", "promote", "cancel", "ack", "nack", "snooze", "fail", "extend", "progress" })
txn.register_puts("holt.jobs.follow_ups")
txn.register_tracer("holt.jobs.spans")
questions.register("audit", "holt.audit.reports")
questions.register("queues", "holt.jobs.backend.server.queues")
questions.register("results", "holt.jobs.backend.server.results")
questions.register("workers", "holt.jobs.backend.server.workers")

Node.queue = objects.opener("queue")

---The counts of all queues, in the order of their names.
function Node:queues(opts)
  local ok, err = objects.await_state(self, "queues", opts, QUEUES_RULES)
  if not ok then
    return nil, err
  end
  return require("holt.jobs.counts").queues(self, opts and opts.prefix)
end

--- Journals -----------------------------------------------------------------------------------------------------------

txn.register_ack("author", "holt.journal.acks")
txn.register_ack(1, "holt.journal.acks") -- A batch is a list of entries.

--- Schedules and remote maps ------------------------------------------------------------------------------------------

classes.register("remote_map", "holt.remote_map")
questions.register("schedules", "holt.schedule.backend.server")

Node.remote_map = objects.opener("remote_map")

---Run `f(due)` once for each due time in the whole cluster: `node:every("0 3 * * *", { id = "nightly" }, f)`.
function Node:every(text, opts, f, last_opts)
  if type(self) ~= "table" or not self.cluster_settings then
    error("every is a method: call it with a colon, node:every(…)", 2)
  end
  local schedule, err = require("holt.schedule").new(self, 3, text, opts, f, last_opts)
  return schedule, err
end

--- Workflows ----------------------------------------------------------------------------------------------------------

txn.register("holt.workflow.txn", { "start", "signal" })
questions.register("runs", "holt.workflow.admin.server")
questions.register("outboxes", "holt.outbox.server")
owners.register("workflow.", "holt.workflow.store.orphans")
for _, question in ipairs({ "producers.start", "producers.signal", "producers.outcome" }) do
  questions.register(question, "holt.workflow.server")
end

---@class holt.Node
---@field _feeds fun(): table The module through which a journal reaches the workflows that its groups feed.

local function load_feeds()
  return require("holt.workflow.feeds")
end

---A function that outlasts crashes, deploys and days of waiting.
function Node:workflow(name, opts, f)
  check_member(self, "workflow", 2)
  return (require("holt.workflow").new(self, name, opts, f))
end

---The counts of all workflows, in the order of their names.
function Node:workflows(opts)
  check_member(self, "workflows", 2)
  return require("holt.workflow").all(self, opts)
end

---Relay the jobs, starts and signals that applications commit into a table of PostgreSQL.
function Node:outbox(db, opts)
  check_member(self, "outbox", 2)
  return (require("holt.outbox").new(self, db, opts))
end

--- The life of a node -------------------------------------------------------------------------------------------------

options.count_arguments(Node, "node")

local M = { methods = tables.merged(objects.methods, Node) }

---@class holt.NodeBackend: holt.Backend, holt.EmitterBackend, holt.JobsBackend, holt.ScheduleBackend

---@param node holt.Node
function M.attach(node)
  node.objects_open = {}
  node._feeds = load_feeds
  if node.cluster_settings.is_client then
    local emitter_backend = require("holt.emitter.client")
    node.backend = tables.merged(require("holt.backend.client"), emitter_backend, jobs_backend.client, schedule_backend.client)
  else
    local emitter_backend = require("holt.emitter.member")
    node.backend = tables.merged(require("holt.backend.member"), emitter_backend, jobs_backend.member, schedule_backend.member)
  end
end

local NO_RUN = -1 -- The service belongs to no run of the script, so a stop neither waits for it nor cancels it before the node closes.

---The runtime has made the node. A member sends the emitters' events of its clients, even if its script opens no emitter.
---@param node holt.Node
function M.created(node)
  if node.cluster_settings.has_cluster and not node.cluster_settings.is_client then
    assert(core.node_serve(node, "_holt.emitter.send", function(request)
      return require("holt.emitter.server.fanout")(node, request)
    end, nil, true, NO_RUN))
  end
end

---The node has joined its cluster.
---@param node holt.Node
function M.joined(node)
  if node.emitter_id then
    require("holt.emitter.subscribing").serve(node)
  end
  if node.cluster_settings.is_durable and not node.is_tidy then
    node.is_tidy = true
    require("holt.emitter.stale").withdraw(node)
  end
end

---@class holt.Node
---@field _first_terms? table<string, integer> Of a member, by the id of its cluster: the first term in which it has seen a leader.

---@param node holt.Node
function M.led(node)
  local status = not node.cluster_settings.is_client and core.cluster_status(node)
  if not (status and status.id) then
    return
  end
  node._first_terms = node._first_terms or {}
  if not node._first_terms[status.id] then
    node._first_terms[status.id] = status.term
  elseif require("holt.monitor.outboxes").has_map(node) then
    require("holt.outbox.witness").start(node)
  end
end

---Outside the cluster, owners could neither save their state nor release their keys.
---@param node holt.Node
---@param deadline number
---@return holt.Guard
function M.leaving(node, deadline)
  local hosts = tables.merged(node.owner_hosts)
  local function withdraw_all(is_withdrawn)
    for _, host in pairs(hosts) do
      host:withdraw(is_withdrawn)
    end
  end
  withdraw_all(true)
  local if_canceled <close> = defer(withdraw_all, false)
  for _, host in pairs(hosts) do
    host:await_release(deadline)
  end
  if_canceled:dismiss()
  return defer(withdraw_all, false)
end

---The cluster of this client has another history, in which its leases may belong to other holders.
---@param node holt.Node
function M.replaced(node)
  for _, host in pairs(node.owner_hosts or {}) do
    host:lose_all() -- Its owners may remember writes that the cluster has lost.
  end
  if node.locks then
    require("holt.objects.lock").void_leases(node)
  end
  if package.loaded["holt.jobs.lease_watch"] then
    require("holt.jobs.lease_watch").void_leases(node)
  end
end

---@param node holt.Node
function M.closed(node)
  if package.loaded["holt.backend.server"] then
    require("holt.backend.server").closed(node)
  end
  registry.close_all(node)
  if package.loaded["holt.backend.client.copy"] then
    require("holt.backend.client.copy").closed(node)
  end
  if package.loaded["holt.jobs.lease_watch"] then
    require("holt.jobs.lease_watch").on_node_close(node)
  end
end

cluster.register(M)

return M
