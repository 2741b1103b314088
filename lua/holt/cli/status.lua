--- holt status: lists the nodes that run on this machine, or shows one in detail.
local asking = require("holt.cli.lib.ask")
local clock = require("holt.cluster.clock")
local backlog = require("holt.jobs.counts")
local copies = require("holt.monitor.copies")
local data = require("holt.node.data")
local duplicates = require("holt.fleet.duplicates")
local handlers = require("holt.monitor.handlers")
local jobs = require("holt.cli.lib.terminal.jobs")
local journals = require("holt.monitor.journals")
local json = require("holt.json")
local limits = require("holt.monitor.limits")
local health = require("holt.cluster.health")
local lists = require("holt.util.lists")
local quota = require("holt.cluster.quota")
local term = require("holt.cli.lib.term")
local version = require("holt.cluster.version")
local workflows = require("holt.monitor.workflows")

local QUEUES_MAX = 10 -- lines, beside those of queues with failing jobs
local HANDLERS_MAX = 10 -- lines
local DUPLICATES_MAX = 10 -- lines

local verb = {
  name = "status",
  usage = "holt status [NODE] [options]",
  summary = "Show the status of a node and its cluster. The output has the node's links, and its role, term, quorum, members and jobs. If "
    .. "several nodes are running and you name none, it prints one line per node.",
  examples = {
    { "holt status", "show the nodes running on this machine" },
    { "holt status --node n1", "show one node in detail" },
    { "holt status --node n1 --json", "print the full status as a JSON object; without --node, a list of objects" },
    { "holt status --node n1 --clients", "list the clients connected to this member" },
    { "holt status shop7 --connect office:7001 --keys ops.keys", "show a remote node, which must run with --admin ops" },
    { "holt status --digests --connect office:7001 --keys ops.keys", "show which nodes run which version of a script" },
  },
  flags = asking.operator_flags(asking.TOPOLOGY, asking.SOCKETS, { "clients", help = "list the clients connected to a member" },
    { "digests", help = "group all nodes by their script's digest; exit with 1 if a node does not report its digest" },
    { "json", help = "print JSON" }),
  arguments = { min = 0, max = 1, names = "NODE" },
}

---A member as a line.
---@param member table
---@return string
function verb.member_line(member)
  local words = lists.filter({ "leader", "self" }, function(word) return member[word] end)
  if not member.linked then
    words[#words + 1] = ("not connected for %.0f s"):format(member.last_heard)
  end
  if member.health_reason then
    words[#words + 1] = ("%s: %s"):format(member.health:upper(), member.health_reason)
  end
  if member.lag and member.lag > 0 then
    words[#words + 1] = ("%d behind (log entries)"):format(member.lag)
  end
  if member.older_version then
    words[#words + 1] = ("older holt, supports up to version %d"):format(member.older_version)
  end
  if member.holds_version then
    words[#words + 1] = "holds the version back (--hold-version)"
  end
  if member.clock_wrong then
    words[#words + 1] = "clock " .. clock.problem(member)
  end
  if member.linked and member.last_heard and member.last_heard > 1 then
    words[#words + 1] = ("silent for %.0f s"):format(member.last_heard)
  end
  return ("%-16s %-8s %-22s %s"):format(member.name or "?", member.role, member.address or "", table.concat(words, ", "))
end

local QUOTA_SOURCES = { voters = "of the voters", set = "set by an operator", member = "of this member alone" }

---The size of the state, and its quota.
---@param cluster table
---@return string
function verb.quota_line(cluster)
  local line = ("%s, quota %s"):format(quota.usage(cluster), QUOTA_SOURCES[cluster.quota_source])
  local refused = cluster.refused_writes > 0 and (", writes refused here: %d"):format(cluster.refused_writes) or ""
  return line .. refused .. (quota.is_near(cluster) and "; see: holt explain full" or "")
end

---@param cluster table
local function print_health(cluster)
  if cluster.health_reason then
    term.print("health   " .. health.describe(cluster))
  end
end

-- A client knows the cluster from its member alone.
local function print_client(status)
  local cluster = status.cluster
  local of = cluster.name and cluster.name .. "  " or ""
  if cluster.via then
    term.print(("cluster  %sclient of %s, term %d, leader %s"):format(of, cluster.via, status.term, status.leader or "none"))
    print_health(cluster)
    term.print("session  " .. (cluster.session or "none"))
    term.print("quorum   " .. (cluster.quorum and "yes" or ("NO for %.0f s"):format(cluster.no_quorum)))
  else
    term.print(("cluster  %sclient, NOT SERVED"):format(of))
    term.print("problem  " .. (cluster.problem or "no member has answered yet"))
  end
  for _, member in ipairs(status.members) do
    local words = { member.leader and "leader" or nil }
    words[#words + 1] = member.name == cluster.via and "serves this client" or nil
    words[#words + 1] = cluster.via and not member.linked and "not connected to " .. cluster.via or nil
    words[#words + 1] = member.health_reason and member.health:upper()
    term.print(("member   %-16s %-8s %-22s %s"):format(member.name or "?", member.role, member.address or "", table.concat(words, ", ")))
  end
end

local function print_cluster(status)
  local cluster = status.cluster
  term.print(
    ("cluster  %s  %s, role %s, term %d, leader %s"):format(
      cluster.name or "",
      cluster.state,
      status.role or "none",
      status.term,
      status.leader or "none"
    )
  )
  term.print(("log      commit %d, applied %d, %d bytes"):format(status.commit, status.applied, cluster.log_bytes))
  if cluster.state_bytes then -- Only a member knows the quota.
    term.print("state    " .. verb.quota_line(cluster))
  end
  if cluster.version then
    term.print("version  " .. version.describe(cluster, status.members))
  end
  print_health(cluster)
  if cluster.problem then
    term.print("problem  " .. cluster.problem)
  end
  if cluster.disk == "full" then
    term.print("disk     FULL: this member writes and acknowledges nothing until there is room; stale reads still work")
  elseif cluster.disk == "failed" and not status.data_deleted then
    term.print("disk     FAILED: this member has stopped taking part; check the disk, then restart the node")
  end
  if cluster.quorum then
    term.print("quorum   yes")
  else
    local missing = {}
    for _, member in ipairs(status.members) do
      if member.role == "voter" and not member.linked then
        missing[#missing + 1] = ("%s for %.0f s"):format(member.name, member.last_heard)
      end
    end
    term.print(
      ("quorum   NO for %.0f s%s"):format(
        cluster.no_quorum,
        #missing > 0 and ("; missing: " .. table.concat(missing, ", ")) or ""
      )
    )
  end
  for _, member in ipairs(status.members) do
    term.print("member   " .. verb.member_line(member))
  end
  if (cluster.clients or 0) + (cluster.client_sessions or 0) > 0 then
    term.print(("clients  %d at this member (--clients lists them); sessions in the cluster: %d"):format(cluster.clients,
      cluster.client_sessions))
  end
  for i, duplicate in ipairs(status.duplicate_clients or {}) do
    if i > DUPLICATES_MAX then
      term.print("         and more; holt fleet --state duplicate shows all")
      break
    end
    term.print("clients  DUPLICATE: " .. jobs.text(duplicates.sentence(duplicate)))
  end
end

-- A line for each of the first queues that have jobs or idle workers, or are paused; and for each that fails or has no worker.
local function print_queues(queues)
  local count = 0
  for _, queue in ipairs(queues) do
    local words = {}
    for _, state in ipairs(backlog.STATES) do
      words[#words + 1] = queue[state] > 0 and ("%d %s"):format(queue[state], state) or nil
    end
    words[#words + 1] = queue.oldest >= 1 and "oldest " .. jobs.span(queue.oldest) or nil
    local idle = queue.idle_workers or 0
    words[#words + 1] = idle > 0 and ("%d idle worker%s here"):format(idle, idle > 1 and "s" or "") or nil
    words = lists.joined(words, jobs.notes(queue))
    local is_failing = queue.failing + queue.dead > 0
    count = count + (#words > 0 and 1 or 0)
    local is_troubled = is_failing or backlog.lacks_worker(queue)
    if #words > 0 and (count <= QUEUES_MAX or is_troubled) then
      local why = is_failing and queue.last_error and "; last error: " .. jobs.text(queue.last_error) or ""
      term.print(("queue    %s: %s%s"):format(queue.name, table.concat(words, ", "), why))
    end
  end
  if count > QUEUES_MAX then
    term.print(("queues   %d are in use; holt queue list shows all"):format(count))
  end
end

-- A line for each of the first workflows, and for each that has stuck or failing runs, or no worker.
---@param list holt.ShownWorkflow[]
local function print_workflows(list)
  for i, workflow in ipairs(list) do
    local trouble = workflow.stuck > 0 and "stuck" or workflow.failing > 0 and "failing" or nil
    if i <= QUEUES_MAX or trouble or backlog.lacks_worker(workflow.jobs) then
      local counts = ("%d running, %d waiting, %d stuck"):format(workflow.running, workflow.waiting, workflow.stuck)
      local words = lists.joined({ counts }, jobs.notes(assert(workflow.jobs)))
      term.print(("workflow %s: %s%s"):format(workflow.name, table.concat(words, ", "),
        trouble and "; see: " .. workflows.command(workflow.name, trouble) or ""))
    end
  end
  if #list > QUEUES_MAX then
    term.print(("         %d workflows in total; holt workflow list shows all"):format(#list))
  end
end

---@param list holt.HandlerFigures[]
local function print_handlers(list)
  local troubled = lists.filter(list, handlers.is_troubled)
  for i = 1, math.min(#troubled, HANDLERS_MAX) do
    term.print("handler  " .. handlers.line(troubled[i]))
  end
  if #troubled > HANDLERS_MAX then
    term.print("         and more; holt top shows all")
  end
end

-- Ranks the peer records of a link: 2 for a dialled address, 1 for a changed one, and 0 for an incoming connection.
local function rank_of(peer)
  if peer.address == "" then
    return 0
  end
  return peer.place and 1 or 2
end

-- One peer a link: two nodes that dial each other have a peer for each end of it.
local function links_of(status)
  local best = {}
  for _, peer in ipairs(status.peers or {}) do
    local name = peer.name or ""
    best[name] = math.max(best[name] or 0, rank_of(peer))
  end
  return lists.filter(status.peers or {}, function(peer) return rank_of(peer) == best[peer.name or ""] end)
end

-- A client without a link tries the addresses of all members, so the name of its last member does not fit the address.
local function link_line(peer, is_client)
  if peer.removed then
    return ("link     %s %s removed: %s"):format(peer.name or "?", peer.address, peer.problem)
  end
  local address = peer.place or peer.address
  local name = peer.name or "?"
  if is_client and not peer.up then
    name = "?"
  end
  local line = ("link     %s %s %s"):format(name, address, peer.up and "up" or "down")
  if peer.silent then
    line = line .. ", SILENT"
  end
  if peer.up and peer.encrypted then
    return line .. os.date("!, TLS, certificate until %Y-%m-%d", peer.certificate_until)
  end
  return not peer.up and peer.problem and line .. ": " .. peer.problem or line
end

---@param owned holt.OwnersStatus
local function print_owned(owned)
  local line = ("owner    %s: %d key%s"):format(jobs.text(owned.map), owned.keys, owned.keys == 1 and "" or "s")
  if owned.failing then
    line = ("%s, %d FAILING"):format(line, owned.failing)
  end
  term.print(line)
  for _, failure in ipairs(owned.failing_keys or {}) do
    term.print(("           %s: %s"):format(jobs.text(failure.key), jobs.text(failure.error)))
  end
end

local function print_status(status)
  term.print(("node     %s  pid %s, %d tasks"):format(status.name or "?", status.pid, status.tasks or 0))
  if status.script then
    term.print("script   " .. status.script.digest)
  end
  if status.script and status.start_finished == false then
    term.print("start    not finished: the script's top level has neither returned nor called holt.started()")
  end
  local place = data.describe(status)
  if place then
    term.print("data     " .. place)
  end
  if status.data_deleted then
    term.print("data     DELETED: before this node stops, save its objects and journals with holt backup FILE --local --journals")
  end
  for _, address in ipairs(status.listen or {}) do
    term.print("listens  " .. address)
  end
  for _, peer in ipairs(links_of(status)) do
    if peer.address ~= "" or not peer.removed then
      term.print(link_line(peer, status.role == "client"))
    end
  end
  if status.resumed == "yes" then
    term.print("resumed  yes")
  elseif status.resumed then
    term.print(("resumed  no (%s)"):format(status.resumed))
  end
  for _, slow in ipairs(status.slow or {}) do
    term.print(("slow     %s is %.1f s behind, and delays events"):format(slow.name, slow.lag))
  end
  for _, owned in ipairs(status.owners or {}) do
    print_owned(owned)
  end
  print_handlers(status.handlers or {})
  for _, line in ipairs(limits.lines(status.limits or {})) do
    term.print("limit    " .. line)
  end
  for _, group in ipairs(status.groups or {}) do
    term.print(("group    %s: %s"):format(jobs.text(group.name), table.concat(group.patterns, ", ")))
  end
  if status.role == "client" then
    print_client(status)
  elseif status.cluster then
    print_cluster(status)
  end
  if status.certificate and status.certificate.problem then
    term.print("keys     NO NEW LINKS: " .. status.certificate.problem)
  end
  if status.certificate and status.certificate.file_problem then
    term.print("keys     " .. status.certificate.file_problem)
  end
  if status.cluster and status.cluster.clock_wrong then
    term.print("clock    WRONG: " .. clock.problem(status.cluster))
  end
  for _, queue in ipairs(status.queues or {}) do
    queue.name = jobs.text(queue.name)
  end
  local flows, queues = workflows.split(status.queues or {})
  print_workflows(flows)
  print_queues(queues)
  for _, copy in ipairs(status.copies or {}) do
    term.print("copy     " .. copies.line(copy))
  end
  for _, journal in ipairs(status.journals or {}) do
    term.print("journal  " .. journals.line(journal))
  end
  local tracing = status.tracing
  if tracing then
    term.print(("spans    %d exported, %d queued, %d dropped; to %s%s"):format(tracing.exported, tracing.queued, tracing.dropped,
      tracing.endpoint, tracing.problem and ("; " .. tracing.problem) or ""))
  end
end

-- The line for one of several nodes: its name, process, links that are up, role and leader.
local function node_line(status)
  local up, links = 0, lists.filter(links_of(status), function(peer) return not peer.removed end)
  for _, peer in ipairs(links) do
    up = up + (peer.up and 1 or 0)
  end
  local line = ("%-16s %8s %9s  %-9s %s"):format(status.name or "?", status.pid, ("%d of %d"):format(up, #links), status.role or "",
    status.leader or "")
  local silent = lists.filter(links, function(peer) return peer.silent end)
  if silent[1] then
    return line .. "  SILENT: " .. table.concat(lists.pluck(silent, "name"), ", ")
  end
  return line
end

local function run_for_all(values)
  values.timeout = values.timeout or asking.TIMEOUT
  local list, asked = asking.ask_all(values, { op = "status" })
  table.sort(list, function(a, b)
    return (a.name or "") < (b.name or "")
  end)
  if values.json then
    term.print(assert(json.encode(json.array(list))))
  elseif #list == 1 then
    print_status(list[1])
  elseif #list > 1 then
    term.print(("%-16s %8s %9s  %-9s %s"):format("NODE", "PID", "LINKS UP", "ROLE", "LEADER"))
    for _, status in ipairs(list) do
      term.print(node_line(status))
    end
  elseif asked == 0 then
    term.say("none of your nodes was found running %s; if a node's control socket is elsewhere, give --control PATH", asking.where(values))
  end
  return #list > 0 and 0 or 1
end

local function run_for_clients(values)
  local list, code = asking.ask(values, { op = "clients" })
  if not list then
    return code
  elseif values.json then
    term.print(assert(json.encode(json.array(list))))
  elseif #list == 0 then
    term.say("no client is linked to this node")
  else
    term.print(("%-32s %-22s %8s  %s"):format("CLIENT", "ADDRESS", "BUFFERED", "CERTIFICATE"))
    for _, client in ipairs(list) do
      local note = client.silent and "  SILENT" or ""
      term.print(("%-32s %-22s %8d  %s%s"):format(jobs.text(client.name), client.address, client.buffered,
        client.encrypted and os.date("!until %Y-%m-%d", client.certificate_until) or "-", note))
    end
  end
  return 0
end

function verb.run(values, arguments)
  asking.name_node(values, arguments[1])
  asking.check_operator(values)
  values.explains_wait = true
  values.finds_services = true
  local is_for_one = values.node or values.control or values.clients
  if values.digests and is_for_one then
    term.stop(2, "status: --digests lists all nodes, so it takes no --node, --control or --clients; a node's own status shows its digest")
  elseif values.digests then
    return require("holt.cli.lib.ask.digests").run(values)
  end
  local path, name = asking.wanted(values)
  if values.clients then
    return run_for_clients(values)
  elseif not (path or name or values.via) then
    return run_for_all(values)
  end
  local status, code = asking.ask(values, { op = "status" })
  if not status then
    return code
  elseif values.json then
    term.print(assert(json.encode(status)))
  else
    print_status(status)
  end
  return 0
end

return verb
