--- The text of /metrics: the node's figures, then the script's.
-- Objects and queues are read in pages, between which other tasks run. Only the text of a page is kept.
-- @module holt.monitor.prometheus
local backlog = require("holt.jobs.counts")
local catalog = require("holt.monitor.catalog")
local connectors = require("holt.connector.stats")
local copies = require("holt.monitor.copies")
local core = require("holt.core")
local duplicates = require("holt.fleet.duplicates")
local feeds = require("holt.monitor.feeds")
local handlers = require("holt.monitor.handlers")
local health = require("holt.cluster.health")
local figures = require("holt.workflow.figures")
local journals = require("holt.monitor.journals")
local limits = require("holt.monitor.limits")
local lists = require("holt.util.lists")
local metric = require("holt.metric")
local name_conflicts = require("holt.link.name_conflicts")
local object_pages = require("holt.monitor.object_pages")
local otlp = require("holt.otlp")
local outboxes = require("holt.monitor.outboxes")
local peers_of = require("holt.monitor.peers")
local privacy = require("holt.monitor.privacy")
local store = require("holt.workflow.store")
local tls = require("holt.link.tls")
local troubles = require("holt.fleet.troubles")
local workflows = require("holt.monitor.workflows")

local TIMED_MAX = 200 -- queues whose histograms have buckets
local METRICS = catalog.METRICS

---@param group holt.MetricDefinition[]
---@param name string
---@return holt.MetricDefinition[] list It has only the metric of this name.
local function only(group, name)
  return { (assert(lists.find_by(group, 1, name), name)) }
end

---@param out string[]
---@param definition holt.MetricDefinition
---@return string name
local function put_head(out, definition)
  local name = "holt_" .. definition[1]
  metric.put_head(out, name, metric.kind_of(name), definition[3])
  return name
end

-- `rows` maps labels to the table that has the fields.
local function put(out, definitions, rows)
  for _, definition in ipairs(definitions) do
    local name, field = nil, definition[2]
    for labels, row in pairs(rows) do
      local value = row[field]
      if value ~= nil then
        name = name or put_head(out, definition)
        metric.put(out, name, labels, value == true and 1 or value or 0)
      end
    end
  end
end

local function labelled(label, rows)
  local result = {}
  for key, row in pairs(rows) do
    result[metric.label(label, type(key) == "string" and key or row.name or row.address or row.id)] = row
  end
  return result
end

local function resident_bytes()
  if core.is_simulated then -- The memory of the real process would differ between two runs of a seed.
    return core.memory().bytes
  end
  local file <close> = io.open("/proc/self/status")
  local kib = file and file:read("a"):match("VmRSS:%s*(%d+)")
  return kib and kib * 1024
end

local function put_objects(out, node)
  local _, count = core.probe_objects(node, 0)
  put(out, only(METRICS.own_member, "objects"), { [""] = { count } })
  put_head(out, only(METRICS.own_member, "object_size")[1])
  for page in object_pages(node) do
    local lines = {}
    for i = 1, #page, 3 do
      lines[#lines + 1] = 'holt_object_size{kind="' .. page[i + 1] .. '",' .. metric.label("name", page[i]) .. "} " .. page[i + 2]
    end
    out[#out + 1] = table.concat(lines, "\n")
  end
end

---The text format wants the series of a metric together, so the pages of queues are collected by metric.
---@class holt.MetricFamilies
---@field heads string[] In the order of their first use.
---@field texts table<string, string[]> By head: the series of each page.
---@field timed integer Number of queues that have histograms.

---@param families holt.MetricFamilies
---@param lines string[] The head of one metric, then its series.
local function add_lines(families, lines)
  local head = lines[1]
  if not families.texts[head] then
    families.texts[head] = {}
    table.insert(families.heads, head)
  end
  table.insert(families.texts[head], table.concat(lines, "\n", 2))
end

---@param families holt.MetricFamilies
---@param definitions table[]
---@param rows table<string, table>
local function add(families, definitions, rows)
  for _, definition in ipairs(definitions) do
    local lines = {}
    put(lines, { definition }, rows)
    if lines[1] then
      add_lines(families, lines)
    end
  end
end

-- Only queues that a job was taken from have histograms; beyond TIMED_MAX of them, one bucket.
---@param families holt.MetricFamilies
---@param node holt.Node
---@param list holt.JobCounts[]
local function add_queue_times(families, node, list)
  local timed = {}
  for _, counts in ipairs(list) do
    local waits, runs = assert(counts.waits), assert(counts.runs)
    if waits.count + runs.count > 0 then
      local times, bounds
      if families.timed < TIMED_MAX then
        times, bounds = core.queue_times(node, assert(counts.name))
      else
        times, bounds = { wait = { waits.count, sum = waits.seconds }, run = { runs.count, sum = runs.seconds } }, {}
      end
      families.timed = families.timed + 1
      timed[#timed + 1] = { label = metric.label("queue", counts.name), times = times, bounds = bounds }
    end
  end
  for _, definition in ipairs(timed[1] and METRICS.queue_times or {}) do
    local lines = {}
    local name = put_head(lines, definition)
    for _, queue in ipairs(timed) do
      metric.put_histogram(lines, name, queue.label, queue.times[definition[2]], queue.bounds)
    end
    add_lines(families, lines)
  end
end

---@param families holt.MetricFamilies
---@param list holt.JobCounts[]
local function add_open_runs(families, list)
  local states, ages = {}, {}
  for _, workflow in ipairs((workflows.split(list))) do
    ages[metric.label("workflow", workflow.name)] = { workflow.jobs.oldest_ready or 0 }
    for _, state in ipairs(workflows.STATES) do
      states[('%s,state="%s"'):format(metric.label("workflow", workflow.name), state)] = { workflow[state] }
    end
  end
  add(families, only(METRICS.workflows, "workflow_runs"), states)
  add(families, only(METRICS.workflows, "workflow_oldest_ready_run_age_seconds"), ages)
end

---@param steps table<string, holt.Buckets>
---@return holt.Buckets
local function sum_of(steps)
  local sum = { sum = 0 }
  for _, counts in pairs(steps) do
    for key, count in pairs(counts) do
      sum[key] = (sum[key] or 0) + count
    end
  end
  return sum
end

-- The name of a step may quote a run's input. A visitor who may not read the runs gets one histogram for all steps.
---@param out string[]
---@param node holt.Node
---@param rules holt.Rules
local function put_workflow_figures(out, node, rules)
  local ended, times, unread = {}, {}, {}
  for workflow, done in pairs(figures.of(node)) do
    local label = metric.label("workflow", workflow)
    unread[label] = { done.unread or 0 }
    for state, count in pairs(done.ended) do
      ended[('%s,state="%s"'):format(label, state)] = { count }
    end
    if rules:allow("read", store.names(workflow).runs) then
      for step, counts in pairs(done.steps) do
        times[label .. "," .. metric.label("step", step)] = counts
      end
    else
      times[label] = sum_of(done.steps)
    end
  end
  put(out, only(METRICS.workflows, "workflow_ended_runs_total"), ended)
  put(out, only(METRICS.workflows, "workflow_unread_signals_total"), unread)
  local name
  for labels, counts in pairs(times) do
    name = name or put_head(out, only(METRICS.workflows, "workflow_step_duration_seconds")[1])
    metric.put_histogram(out, name, labels, counts, figures.BOUNDS)
  end
end

-- The queues of a workflow have no age and no dead jobs here: a run may wait for days, and a stuck run has its own series.
local function add_queues(families, node, rules, list)
  local queues, states, last_errors = {}, {}, {}
  add_open_runs(families, list)
  for _, counts in ipairs(list) do
    local label, role = metric.label("queue", counts.name), select(2, store.workflow_of(counts.name))
    queues[label] = counts
    for _, state in ipairs(backlog.STATES) do
      states[('%s,state="%s"'):format(label, state)] = (role ~= "jobs" or state ~= "dead") and { counts[state] } or nil
    end
    if role == "jobs" or role == "dead" then
      counts.oldest = nil
    end
    if counts.last_error and counts.failing + counts.dead > 0 then
      last_errors[label .. "," .. metric.label("error", privacy.error_text(rules, counts.last_error, counts.name))] = { 1 }
    end
  end
  add(families, only(METRICS.queues, "queue_jobs"), states)
  add(families, METRICS.queues, queues)
  add_queue_times(families, node, list)
  add(families, only(METRICS.queues, "queue_last_error_info"), last_errors)
end

---@param out string[]
---@param node holt.Node
---@param rules holt.Rules
local function put_queues(out, node, rules)
  local families = { heads = {}, texts = {}, timed = 0 }
  backlog.each_page(node, function(page)
    add_queues(families, node, rules, page)
  end)
  for _, head in ipairs(families.heads) do
    local texts = families.texts[head]
    out[#out + 1] = head
    table.move(texts, 1, #texts, #out + 1, out)
  end
end

-- The clients that are not named share one series with empty labels.
---@param out string[]
---@param node holt.Node
---@param rules holt.Rules
local function put_fleet(out, node, rules)
  local fleet = troubles.of(node, rules)
  local rows = {
    ['client="",problem=""'] = { count = fleet.failing.other_count },
    ['client=""'] = { expires = fleet.expiring.other_least },
  }
  for _, client in ipairs(fleet.failing.named) do
    rows[metric.label("client", client.name) .. "," .. metric.label("problem", client.value)] = { count = 1 }
  end
  for _, client in ipairs(fleet.expiring.named) do
    rows[metric.label("client", client.name)] = { expires = client.value }
  end
  put(out, METRICS.fleet, rows)
end

local function put_spans(out)
  local status, rows = otlp.status(), {}
  for reason, count in pairs(status and status.dropped_by or {}) do
    rows[metric.label("reason", reason)] = { count }
  end
  put(out, METRICS.spans, { [""] = status })
  put(out, only(METRICS.spans, "spans_dropped_total"), rows)
end

local function put_servers(out, node)
  local servers, answers = {}, {}
  for server in pairs(require("holt.http.web").servers(node)) do
    local label = metric.label("address", server.address)
    servers[label] = { open = server.used.open, expires = server.expires }
    if server.expires then
      servers[label].are_files_valid = not server.keys_problem
    end
    for status, count in pairs(server.answers) do
      answers[label .. "," .. metric.label("status", status)] = { count }
    end
  end
  put(out, METRICS.servers, servers)
  put(out, only(METRICS.servers, "http_responses_total"), answers)
end

---@param node holt.Node
---@param rules holt.Rules Of the visitor.
---@return string
return function(node, rules)
  local out, stats, links = {}, assert(node:stats()), labelled("peer", (peers_of(node)))
  stats.tasks, stats.memory, stats.resident, stats.links = core.task_count(), core.memory().bytes, resident_bytes(), 0
  stats.uptime = core.now() - node._started_at
  stats.errors = node.error_count or 0
  local is_data_deleted = node._is_data_deleted or node._lacks_member_file
  stats.data_deleted = is_data_deleted and 1 or 0
  stats.name_in_use = name_conflicts.of(node) and 1 or 0
  for _, link in pairs(links) do
    stats.links = stats.links + (link.up and 1 or 0)
  end
  local identity = metric.label("node", node.name) .. "," .. metric.label("version", core.version)
  put(out, only(METRICS.node, "info"), { [identity] = { 1 } })
  local certificate = tls.certificate(node)
  if certificate then
    local row = { expires = certificate.expires, is_valid = certificate.problem and 0 or 1 }
    row.are_files_valid = certificate.file_problem and 0 or 1
    put(out, METRICS.certificate, { [""] = row })
  end
  put(out, METRICS.node, { [""] = stats })
  put(out, METRICS.handlers, handlers.rows(node, function(record) return privacy.handler_name(rules, record) end))
  put(out, METRICS.links, links)
  put(out, METRICS.receivers, labelled("receiver", core.node_slow(node)))
  put(out, METRICS.limits, labelled("limit", limits.of(node)))
  local histograms, bounds = core.probe_histograms(node)
  for _, definition in ipairs(METRICS.times) do
    metric.put_histogram(out, put_head(out, definition), "", histograms[definition[2]], bounds)
  end
  local cluster = node.cluster_settings.has_cluster and core.cluster_status(node)
  if cluster then
    cluster.is_leader, cluster.count, cluster.is_full = cluster.role == "leader", #cluster.members, cluster.disk == "full"
    cluster.level = health.LEVELS[cluster.health]
    for _, member in ipairs(cluster.members) do
      member.level = health.LEVELS[member.health]
    end
    put(out, METRICS.cluster, { [""] = cluster })
  end
  if cluster and cluster.role == "client" then
    put(out, only(METRICS.client, "client_served"), { [""] = { cluster.via ~= nil } })
    put(out, only(METRICS.client, "client_member_info"), cluster.via and { [metric.label("member", cluster.via)] = { 1 } } or {})
  elseif cluster then
    cluster.duplicates = #duplicates.of(node)
    put(out, METRICS.own_member, { [""] = cluster })
    put(out, METRICS.members, labelled("member", cluster.members))
    put_fleet(out, node, rules)
    put_objects(out, node)
    put_queues(out, node, rules)
  end
  put_workflow_figures(out, node, rules)
  local held = {}
  for _, each in ipairs(feeds.of(node)) do
    held[metric.label("workflow", each.workflow) .. "," .. metric.label("journal", each.journal)] = { 1 }
  end
  put(out, only(METRICS.workflows, "workflow_timeouts_held"), held)
  local open = journals.of(node)
  put(out, METRICS.journals, labelled("journal", open))
  put(out, METRICS.journal_store, { [""] = open[1] })
  put(out, METRICS.copies, copies.rows(node))
  local relays = labelled("outbox", outboxes.of(node))
  for _, outbox in pairs(relays) do
    outbox.is_stopped = outbox.problem ~= nil
  end
  put(out, METRICS.outboxes, relays)
  put_spans(out)
  put_servers(out, node)
  connectors.put_all(out)
  metric.put_all(out)
  out[#out + 1] = ""
  return table.concat(out, "\n")
end
