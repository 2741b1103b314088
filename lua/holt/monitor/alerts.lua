--- What needs a person's attention at a node, each with its advice. Every kind of alert has an entry in holt.monitor.catalog.
-- @module holt.monitor.alerts
local WAY_OUT = require("holt.util.advice")
local alert_link = require("holt.monitor.pages.alert_links")
local backlog = require("holt.jobs.counts")
local catalog = require("holt.monitor.catalog")
local clock = require("holt.cluster.clock")
local copies = require("holt.monitor.copies")
local core = require("holt.core")
local duplicates = require("holt.fleet.duplicates")
local feeds = require("holt.monitor.feeds")
local handlers = require("holt.monitor.handlers")
local health = require("holt.cluster.health")
local journals = require("holt.monitor.journals")
local limits = require("holt.monitor.limits")
local lists = require("holt.util.lists")
local name_conflicts = require("holt.link.name_conflicts")
local outboxes = require("holt.monitor.outboxes")
local owners = require("holt.monitor.owners")
local privacy = require("holt.monitor.privacy")
local quota = require("holt.cluster.quota")
local show = require("holt.util.show")
local sizes = require("holt.util.sizes")
local tls = require("holt.link.tls")
local troubles = require("holt.fleet.troubles")
local workflows = require("holt.monitor.workflows")

local RECENT = 300 -- seconds for which something that has happened stays an alert
local ALERTS_MAX = 50 -- of one code; a further alert counts the rest

local function of_cluster(add, cluster)
  if cluster.role == "client" and not cluster.via then
    add("error", "unserved", "No member serves this client: %s", cluster.problem or "none has answered yet")
  elseif cluster.role ~= "client" and cluster.state ~= "member" then
    add("error", "no_quorum", "This node is not a working member (%s): %s", cluster.state, cluster.problem or "it has not joined yet")
  elseif not cluster.quorum then
    add("error", "no_quorum", "The cluster has no leader with a majority")
  end
  if cluster.disk == "full" then
    add("error", "disk_full", "The disk of this member is full")
  end
end

---@param add function
---@param status table
local function of_clocks(add, status)
  if status.cluster.clock_wrong then
    add("warning", "wrong_clock", "The clock of this node is %s", clock.problem(status.cluster))
  end
  for _, member in ipairs(status.members or {}) do
    if member.clock_wrong and not member.self then
      add("warning", "wrong_clock", "The clock of %s is %s", member.name, clock.problem(member))
    end
  end
end

---@param add function
---@param members table[]
local function of_health(add, members)
  for _, member in ipairs(members) do
    if member.health_reason then
      local level = member.health == "slow" and "warning" or "error"
      add(level, "sick_member", "%s", health.sentence("Member " .. (member.name or member.id), member))
    end
  end
end

-- A quorum remains if this node knows a leader, even one whose voters it cannot reach. It also remains during an election, if most
-- voters are in reach.
---@param status table
---@return string
local function quorum_text(status)
  local voters = lists.filter(status.members, function(member) return member.role == "voter" end)
  local up_count = #lists.filter(voters, function(voter) return voter.linked end)
  local remains = status.cluster.quorum or up_count > #voters / 2
  return ("%s, with %d of %d voters in reach"):format(remains and "A quorum remains" or "No quorum remains", up_count, #voters)
end

-- A client has no links to other members. It reports those of the member that serves it, and none while no member does.
---@param add function
---@param status table
local function of_links(add, status)
  local members = status.members or {}
  local peers = status.peers
  local observer = "this node"
  if status.role == "client" then
    peers = {}
    observer = status.cluster.via
  end
  if not observer then
    return
  end
  for _, member in ipairs(members) do
    if not member.linked then
      local peer = lists.find_by(peers, "name", member.name) or {}
      local why = peer.problem and ": " .. peer.problem or ""
      add("warning", "member_down", "Member %s is down, or cut off from %s%s. %s", member.name or member.id, observer, why,
        quorum_text(status))
    end
  end
  for _, peer in ipairs(peers) do
    local is_down = not peer.up and not peer.removed
    if is_down and not lists.find_by(members, "name", peer.name) then
      add("warning", "unreachable", "No link with %s: %s", peer.name, peer.problem or "it is away")
    end
  end
end

-- The handlers that can cause an alert. While a key fails at this node, the alert for that key replaces the one for the map's handler.
---@param status table
---@return holt.HandlerFigures[]
local function alerting_handlers(status)
  local fails_here = {} -- by map
  for _, owned in ipairs(status.failing_owners or {}) do
    if owned.node == status.name then
      fails_here[owned.map] = true
    end
  end
  return lists.filter(status.handlers, function(record) return not (record.kind == "owner" and fails_here[record.name]) end)
end

---@param add function
---@param node holt.Node
local function of_keys(add, node)
  local certificate = tls.certificate(node) or {}
  local ends, _, is_of_authority = core.node_certificate(node)
  if certificate.problem then
    add("error", "expired", "No new link is possible: %s", certificate.problem)
  elseif tls.expiry_warning(node) and is_of_authority then
    local level = ends < os.time() and "error" or "warning"
    add(level, "authority_expiry", "An authority of this node's certificate is valid until %s", os.date("!%Y-%m-%d", ends))
  elseif tls.expiry_warning(node) then
    add("warning", "expired", "The certificate of this node ends on %s", os.date("!%Y-%m-%d", ends))
  end
  if certificate.file_problem then
    add("error", "key_files", "The files of keys need repair: %s", certificate.file_problem)
  end
  for server in pairs(require("holt.http.web").servers(node)) do
    local warning = server:expiry_warning()
    if warning then
      add("warning", "site_expiry", "The %s", warning)
    end
    if server.keys_problem and server.settings.tls ~= true then
      add("error", "key_files", "HTTPS at %s keeps its former keys: %s", server.address, server.keys_problem)
    end
  end
end

---@param add function
---@param node holt.Node
local function of_names(add, node)
  local refusal = name_conflicts.of(node)
  if refusal then
    add("error", "name_in_use", "Links are refused: %s", refusal)
  end
end

local function of_quota(add, cluster, has_refused)
  if cluster.state_bytes >= cluster.max_state_bytes or has_refused and quota.is_near(cluster) then
    add("error", "full", "The state is full, and writes that grow it are refused: it has %s", quota.usage(cluster))
  elseif quota.is_near(cluster) then
    add("warning", "near_quota", "The state has %s of its quota", quota.usage(cluster))
  end
  if cluster.state_bytes > cluster.own_max_state_bytes and cluster.max_state_bytes > cluster.own_max_state_bytes then
    add("warning", "small_member", "The state is larger than the %s that this member allows", sizes.text(cluster.own_max_state_bytes))
  end
end

---@param add function
---@param node holt.Node
---@param rules holt.Rules
local function of_fleet(add, node, rules)
  local fleet = troubles.of(node, rules)
  for _, client in ipairs(fleet.failing.named) do
    add("error", "failing_client", "Client '%s' reports: %s", client.name, client.value)
  end
  if fleet.failing.other_count > 0 then
    add("error", "failing_client", "Further clients with a problem: %d; `holt fleet` lists them", fleet.failing.other_count)
  end
  for _, client in ipairs(fleet.expiring.named) do
    add("warning", "client_expiry", "The certificate of client '%s' is valid until %s", client.name, os.date("!%Y-%m-%d", client.value))
  end
  if fleet.expiring.other_count > 0 then
    add("warning", "client_expiry", "Further clients whose certificates end soon: %d; `holt fleet --json` has the dates",
      fleet.expiring.other_count)
  end
end

local function of_queue(add, queue, has_quorum)
  local name, why = queue.name, (queue.last_error or "") ~= "" and "; the last error: " .. queue.last_error or ""
  if has_quorum and backlog.lacks_worker(queue) then
    add("warning", "no_worker", "Queue '%s' has %d ready job%s and no worker", name, queue.ready, queue.ready > 1 and "s" or "")
  end
  if queue.failing > 0 then
    add("warning", "failing_jobs", "Queue '%s' has %d failing job%s%s", name, queue.failing, queue.failing > 1 and "s" or "", why)
  end
  if queue.dead > 0 then
    add("warning", "dead_letters", "Queue '%s' has %d dead letter%s%s", name, queue.dead, queue.dead > 1 and "s" or "",
      queue.failing > 0 and "" or why)
  end
end

---@param add function
---@param workflow holt.ShownWorkflow
---@param has_quorum boolean
local function of_workflow(add, workflow, has_quorum)
  local name, jobs = workflow.name, workflow.jobs
  if has_quorum and jobs and backlog.lacks_worker(jobs) then
    add("warning", "no_worker", "Workflow '%s' has %d ready run%s and no worker", name, jobs.ready, jobs.ready > 1 and "s" or "")
  end
  local late = workflows.lateness(workflow)
  if late then
    add("warning", "late_runs", "Workflow '%s' has a run that has been ready for %d minutes", name, late // 60)
  end
  local function runs_text(state)
    local count = workflow[state]
    return ("%d %s run%s; `%s` tells why"):format(count, state, count > 1 and "s" or "", workflows.command(name, state))
  end
  if workflow.stuck > 0 then
    add("warning", "stuck_runs", "Workflow '%s' has %s", name, runs_text("stuck"))
  end
  if workflow.failing > 0 then
    add("warning", "failing_runs", "Workflow '%s' has %s", name, runs_text("failing"))
  end
end

---@param node holt.Node
---@param status table As the visitor may see it, with `workflows` apart from `queues`, and with `failing_owners`.
---@param seen table The caller keeps it between calls: when each counter last rose.
---@param rules holt.Rules Of the visitor.
---@return { level: "error"|"warning", code: string, message: string, explain?: string, count?: integer, link?: string }[]
return function(node, status, seen, rules)
  local list, told, now = {}, {}, core.now()
  local counts, last_places = {}, {} -- by code
  local function add_as(level, kind, code, format, ...)
    local advice = assert(catalog.ALERTS[kind], kind).advice
    local message = show.utf8(format:format(...))
    if told[message] then
      return
    end
    told[message], counts[code] = true, (counts[code] or 0) + 1
    local omitted = counts[code] - ALERTS_MAX
    if omitted <= 1 then
      list[#list + 1] = { level = level, code = code, message = message, explain = advice or WAY_OUT[code] }
      list[#list].link = alert_link(kind, message, ...)
      last_places[code] = #list
    else
      local rest = list[last_places[code]]
      rest.message = ("%d more alerts of this kind; `holt status` and /metrics have them all"):format(omitted)
      rest.count = omitted
      rest.link = rest.link and rest.link:match("^%a+") -- A summary of several alerts links to their view.
      if level == "error" then
        rest.level = level
      end
    end
  end
  local function add(level, kind, ...)
    add_as(level, kind, kind, ...)
  end
  local function has_risen(name, count)
    if count > (seen[name] and seen[name].count or 0) then
      seen[name] = { count = count, at = now }
    end
    return seen[name] and now < seen[name].at + RECENT
  end
  if status.cluster then
    of_cluster(add, status.cluster)
    of_clocks(add, status)
    of_health(add, status.members or {})
  end
  if status.cluster and status.role ~= "client" then
    of_quota(add, status.cluster, has_risen("refused_writes", status.cluster.refused_writes))
  end
  if status.data_deleted then
    add("error", "data_deleted", "Files in the data directory were deleted, so this node loses their data when it stops")
  end
  if node.last_error and now < node.last_error.at + RECENT then
    add_as("error", "script_error", node.last_error.code, "%s", privacy.error_text(rules, node.last_error.message))
  end
  of_links(add, status)
  for _, slow in ipairs(status.slow) do
    add("warning", "stalled", "%s is slow: it is %.0f s behind, and holds up events", slow.name, slow.lag)
  end
  if has_risen("lost", status.stats.lost) then
    add("warning", "buffer_full", "This node may have missed up to %d events", status.stats.lost)
  end
  if has_risen("dropped", status.stats.dropped) then
    add("warning", "buffer_full", "%d events were dropped for peers", status.stats.dropped)
  end
  local reached = {}
  for name, limit in pairs(status.limits) do
    reached[name] = has_risen(name, limit.reached) and limit or nil
  end
  for _, line in ipairs(limits.lines(reached)) do
    add("warning", "limit", "Limit %s", line)
  end
  of_keys(add, node)
  of_names(add, node)
  for _, workflow in ipairs(status.workflows or {}) do
    of_workflow(add, workflow, status.cluster.quorum)
  end
  for _, queue in ipairs(status.queues or {}) do
    of_queue(add, queue, status.cluster.quorum)
  end
  for _, duplicate in ipairs(status.duplicate_clients or {}) do
    add("error", "duplicate_client", "%s", duplicates.sentence(duplicate))
  end
  of_fleet(add, node, rules)
  owners.alert(add, status.failing_owners or {}, rules)
  handlers.alert(add, alerting_handlers(status), seen, now)
  copies.alert(add_as, status.copies)
  outboxes.alert(add, status.outboxes)
  feeds.alert(add, status.held_timeouts, rules)
  journals.alert(add_as, has_risen, status.journals)
  return list
end
