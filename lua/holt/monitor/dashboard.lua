--- The routes of the dashboard: the page, the state that it polls, and a look into objects, jobs and runs.
-- @module holt.monitor.dashboard
local alerts = require("holt.monitor.alerts")
local api = require("holt.api")
local background = require("holt.monitor.background")
local backlog = require("holt.jobs.counts")
local contents = require("holt.monitor.pages.contents")
local core = require("holt.core")
local inspect = require("holt.monitor.inspect")
local job_pages = require("holt.monitor.pages.jobs")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local lists = require("holt.util.lists")
local object_pages = require("holt.monitor.object_pages")
local outbox_states = require("holt.outbox.state")
local owner_page = require("holt.monitor.pages.owners")
local owners = require("holt.monitor.owners")
local privacy = require("holt.monitor.privacy")
local run_pages = require("holt.monitor.pages.runs")
local search = require("holt.monitor.pages.search")
local show = require("holt.util.show")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local texts = require("holt.monitor.pages.texts")
local workflows = require("holt.monitor.workflows")

local LISTED_MAX = 100
local ROWS_MAX = texts.ROWS
local QUEUES_MAX, OLD = 20, 60 -- rows of the tables of jobs and of workflows; seconds from which a job counts as old
local OBJECT_KINDS = { step = true, listener = true } -- The names of these handlers may quote any object.
local NAMED_AFTER_OBJECT = { job = true, watch = true, owner = true } -- These handlers have the name of their queue or map.
local LAG_EVERY = 0.5 -- seconds between two questions to the leader
local COUNTS_EVERY = 1 -- seconds between two questions of a client about workflows
local OUTBOXES_EVERY = 2 -- seconds between two reads of the outboxes
local NO_STORE = { ["Cache-Control"] = "no-store" }

--- The state ----------------------------------------------------------------------------------------------------------

-- This node knows its own links at once; those of others from what both ends have announced.
local function topology(status, graph)
  local nodes, links, seen = { [status.name] = true }, json.array(), {}
  local function link(a, b, fields)
    local key = a < b and a .. " " .. b or b .. " " .. a
    if not seen[key] then
      fields.from, fields.to, seen[key], links[#links + 1] = a, b, true, fields
    end
  end
  for name, vertex in pairs(graph) do
    nodes[name] = vertex.is_reachable
    for other in pairs(vertex.neighbours) do
      if graph[other] then
        link(name, other, { up = vertex.is_reachable and graph[other].is_reachable and graph[other].neighbours[name] == true })
      end
    end
  end
  for _, peer in ipairs(status.peers) do
    local name = peer.name
    nodes[name] = nodes[name] or peer.up
    link(status.name, name, { up = peer.up, buffered = peer.buffered, dropped = peer.dropped })
  end
  local via = status.role == "client" and status.cluster.via
  for _, member in ipairs(via and status.members or {}) do -- a client knows them from its member
    if member.name and member.name ~= via then
      nodes[member.name] = member.linked
      link(via, member.name, { up = member.linked })
    end
  end
  return nodes, links
end

-- Only the leader knows the lag of members. It is asked in the background, so that a dead one delays no answer.
local function add_lags(node, status, graph, kept)
  local leader = graph[status.leader]
  if leader and core.now() >= kept.next then
    kept.next = core.now() + LAG_EVERY
    core.go_quiet(function()
      kept.members = (inspect.ask(node, leader.boot, {}, LAG_EVERY) or {}).members
    end)
  end
  for _, known in ipairs(leader and kept.members or {}) do
    for _, member in ipairs(status.members) do
      member.lag = member.id == known.id and known.lag or member.lag
    end
  end
end

-- One entry a node. A member that is away is also dialled, by its address alone.
local function distinct_peers(status)
  local names, list, seen = {}, {}, {}
  for _, member in ipairs(status.members or {}) do
    names[member.address or member] = member.name
  end
  for _, peer in ipairs(lists.filter(status.peers, function(one) return not one.removed end)) do
    peer.name = peer.name or names[peer.address] or peer.address
    local place = seen[peer.name] or #list + 1
    seen[peer.name], list[place] = place, not peer.up and list[place] or peer
  end
  return list
end

---@param queue holt.JobCounts
---@return boolean
local function has_jobs(queue)
  return queue.ready + queue.leased + queue.delayed + queue.waiting > 0
end

-- The queues with failures come first, then those without a worker, those with old jobs, and those with any.
local function queues_of(status)
  local all, list = status.queues, json.array()
  for _, queue in ipairs(all) do
    queue.lacks_worker = backlog.lacks_worker(queue)
  end
  table.sort(all, function(a, b)
    local a_fails, b_fails = a.failing + a.dead > 0, b.failing + b.dead > 0
    if a_fails ~= b_fails then
      return a_fails
    elseif a.lacks_worker ~= b.lacks_worker then
      return a.lacks_worker
    elseif (a.oldest >= OLD) ~= (b.oldest >= OLD) then
      return a.oldest >= OLD
    elseif has_jobs(a) ~= has_jobs(b) then
      return has_jobs(a)
    end
    return a.name < b.name
  end)
  for i = 1, math.min(#all, QUEUES_MAX) do
    list[i] = all[i]
    list[i].name = show.utf8(all[i].name)
  end
  return { list = list, count = #all }
end

-- A client holds no queues, so it asks its member for the counts of workflows.
---@param node holt.Node
---@return holt.RunCounts[]
local function ask_workflows(node)
  return api.run(node, api.by_name.workflows, { stale = true }, { is_shell = true, timeout = COUNTS_EVERY }).workflows
end

-- The workflows that need attention come first, then those with open runs.
---@param all holt.ShownWorkflow[]
---@return { list: table[], count: integer }
local function workflows_of(all)
  local failing, late, busy, idle = {}, {}, {}, {}
  for _, workflow in ipairs(all) do
    local group = workflow.running + workflow.waiting > 0 and busy or idle
    local lacks_worker = workflow.jobs and backlog.lacks_worker(workflow.jobs)
    if workflow.stuck + workflow.failing > 0 then
      group = failing
    elseif lacks_worker or workflows.lateness(workflow) then
      group = late
    end
    table.insert(group, { name = workflow.name, running = workflow.running,
      waiting = workflow.waiting, failing = workflow.failing, stuck = workflow.stuck,
      is_paused = workflow.jobs and workflow.jobs.is_paused, late = workflows.lateness(workflow) })
  end
  return { list = table.move(lists.joined(failing, late, busy, idle), 1, QUEUES_MAX, 1, json.array()), count = #all }
end

-- The list needs a quorum, so it is read in the background. What this node knows by itself is newer, and is shown without a quorum too.
---@param node holt.Node
---@param kept table
---@param own holt.OutboxStatus[] As the visitor may see them.
---@param rules holt.Rules
---@return table[]
local function outboxes_of(node, kept, own, rules)
  local by_name = {}
  local list = json.array()
  local stored_outboxes = node.cluster_settings.has_cluster and kept.outboxes:latest() or {}
  for _, stored in ipairs(stored_outboxes) do
    local held = lists.filter(stored.held, function(workflow) return rules:allow("read", store.names(workflow).jobs) end)
    by_name[stored.name] = tables.merged(stored, { problem = privacy.error_text(rules, stored.problem), held = json.array(held) })
    by_name[stored.name].feeds = nil
  end
  for _, status in ipairs(own) do
    by_name[status.name] = tables.merged(by_name[status.name], status)
  end
  for i, name in ipairs(lists.keys(by_name)) do
    list[i] = by_name[name]
  end
  return list
end

-- Like the tables of queues and workflows, that of handlers leaves out the objects that the visitor may not read.
---@param handler table
---@param rules holt.Rules
---@return boolean
local function is_visible(handler, rules)
  if NAMED_AFTER_OBJECT[handler.kind] then
    return rules:allow("read", handler.name)
  elseif handler.kind == "workflow" then
    return rules:allow("read", store.names(handler.name).jobs)
  end
  return not OBJECT_KINDS[handler.kind] or rules:allow_all("read")
end

local function state(node, kept, rules, has_actions)
  local status, graph = privacy.status(node, rules), inspect.graph(node)
  local flows, queues = workflows.split(status.queues or {})
  status.workflows = lists.filter(node.backend.holds_state(node) and flows or kept.workflows:latest(), function(workflow)
    return rules:allow("read", store.names(workflow.name).jobs)
  end)
  status.peers, status.queues = distinct_peers(status), lists.filter(queues, function(queue) return rules:allow("read", queue.name) end)
  local visible = lists.filter(status.handlers, function(handler) return is_visible(handler, rules) end)
  local hidden_count = #status.handlers - #visible
  local handlers = { list = table.move(visible, 1, ROWS_MAX, 1, json.array()), count = status.handler_count - hidden_count }
  status.handlers = visible
  status.failing_owners = owners.failing(node, kept.owners, status.owners or {}, rules)
  local nodes, links = topology(status, graph)
  add_lags(node, status, graph, kept)
  return jsonable.value({ name = status.name, boot = status.boot, version = core.version, now = core.now(), stats = status.stats,
    memory = status.memory, cluster = status.cluster, members = status.members, nodes = nodes, links = links,
    alerts = json.array(alerts(node, status, kept.seen, rules)), queues = queues_of(status), journals = status.journals,
    groups = status.groups, workflows = workflows_of(status.workflows), handlers = handlers, has_actions = has_actions,
    outboxes = outboxes_of(node, kept, status.outboxes or {}, rules),
    is_checking = kept.owners.is_outdated or kept.workflows.is_outdated })
end

--- Objects ------------------------------------------------------------------------------------------------------------

---@param name string Of an object.
---@return "holt"|"user"
local function owner_of(name)
  local is_own = name:find("^holt%.") or store.workflow_of(name)
  return is_own and "holt" or "user"
end

-- The first objects that have `word` in their names, and the number of all objects that the visitor may read.
-- With `owner`, it lists only holt's own objects, or only the others.
local function objects(node, word, owner, rules)
  local list, count = json.array(), 0
  local reads_all = rules == privacy.ALL
  for page in object_pages(node, true) do
    for i = 1, #page, 3 do
      local name = page[i]
      if reads_all or rules:allow("read", name) then
        count = count + 1
        local is_found = #list < LISTED_MAX and name:find(word, 1, true)
        if is_found and (not owner or owner == owner_of(name)) then
          list[#list + 1] = { name = show.utf8(name), kind = page[i + 1], size = page[i + 2] }
        end
      end
    end
    if reads_all and #list == LISTED_MAX then
      count = select(2, core.probe_objects(node, 0))
      break
    end
  end
  return { list = list, count = count, is_cut = #list == LISTED_MAX or nil }
end

--- The fleet ----------------------------------------------------------------------------------------------------------

---@param visit holt.Visit
---@return table
local function fleet_page(visit)
  local node, query = visit.node, visit.query
  if not node.backend.holds_state(node) or not node.cluster_settings.has_cluster then -- A client would fetch all records each time.
    return {}
  end
  return { fleet = visit.ask(api.by_name.fleet_list, { prefix = query.prefix, state = query.state, limit = ROWS_MAX, stale = true }) }
end

--- Routes -------------------------------------------------------------------------------------------------------------

---@param node holt.Node
---@param request table
---@param rules holt.Rules
---@param has_actions? boolean
---@return holt.Visit
local function new_visit(node, request, rules, has_actions)
  local query = {}
  for name, text in pairs(request.query) do
    query[name] = text ~= "" and text or nil
  end
  local function may(right, name)
    return rules:allow(right, name)
  end
  local function ask(operation, fields)
    return api.run(node, operation, fields, { timeout = 1, is_shell = true, may = rules ~= privacy.ALL and may or nil })
  end
  return { node = node, query = query, rules = rules, ask = ask, has_actions = has_actions }
end

---The handlers, by path. Each gets the request, and the rules of its visitor.
---@param node holt.Node
---@param has_actions? boolean
---@return table<string, function>
return function(node, has_actions)
  local kept = {
    next = 0,
    seen = {},
    workflows = background.new(COUNTS_EVERY, function() return ask_workflows(node) end),
    outboxes = background.new(OUTBOXES_EVERY, function() return outbox_states.list(node) end),
    owners = owners.poller(node),
  }
  -- The handler of a page that runs operations with the rights of its visitor. An error becomes a note.
  local function looking(page)
    return function(request, rules)
      local ok, result = pcall(page, new_visit(node, request, rules, has_actions))
      if ok then
        return 200, result, NO_STORE
      end
      local err = jsonable.error(result)
      return err.code == "denied" and 403 or 200, { rows = json.array(), note = show.utf8(err.message) }, NO_STORE
    end
  end
  inspect.start(node)
  return {
    ["/"] = function()
      return 302, nil, { Location = "dashboard" }
    end,
    ["/dashboard"] = function()
      return require("holt.monitor.page")()
    end,
    ["/dashboard/state"] = function(_, rules)
      return 200, state(node, kept, rules, has_actions), NO_STORE
    end,
    ["/dashboard/objects"] = function(request, rules)
      return 200, objects(node, request.query.find or "", request.query.owner, rules), NO_STORE
    end,
    ["/dashboard/object"] = looking(contents),
    ["/dashboard/owners"] = looking(owner_page),
    ["/dashboard/fleet"] = looking(fleet_page),
    ["/dashboard/search"] = looking(search),
    ["/dashboard/jobs"] = looking(job_pages.list),
    ["/dashboard/dead"] = looking(job_pages.dead),
    ["/dashboard/job"] = looking(job_pages.one),
    ["/dashboard/runs"] = looking(run_pages.list),
    ["/dashboard/run"] = looking(run_pages.one),
  }
end
