--- The routes of the dashboard: the page, the state that it polls, and a look into objects, jobs and runs.
-- @module holt.monitor.dashboard
local alerts = require("holt.monitor.alerts")
local api = require("holt.api")
local backlog = require("holt.jobs.counts")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local inspect = require("holt.monitor.inspect")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local lists = require("holt.util.lists")
local object_pages = require("holt.monitor.object_pages")
local privacy = require("holt.monitor.privacy")
local schema = require("holt.api.schema")
local show = require("holt.util.show")
local store = require("holt.workflow.store")
local syntax = require("holt.http.syntax")
local tables = require("holt.util.tables")
local workflows = require("holt.monitor.workflows")

local LISTED_MAX, ROWS_MAX, SEARCHED_MAX, TEXT_MAX = 100, 50, 10000, 500
local BODY_MAX, BRIEF_MAX = 8000, 80 -- bytes of a text of one job, and of a body in a list
local QUEUES_MAX, OLD = 20, 60 -- rows of the tables of jobs and of workflows; seconds from which a job counts as old
local JOB_NUMBERS = { "priority", "attempts", "age", "delay", "at", "lease" }
local JOB_TEXTS = { "state", "holder", "tenant", "key", "from", "error", "traceback" }
local OBJECT_KINDS = { step = true, listener = true } -- The names of these handlers may quote any object.
local LAG_EVERY = 0.5 -- seconds between two questions to the leader
local COUNTS_EVERY = 1 -- seconds between two questions of a client about workflows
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

-- A client holds no queues. Its member is asked in the background, so that a dead one delays no answer.
---@param node holt.Node
---@param kept table
---@return holt.RunCounts[]
local function asked_workflows(node, kept)
  if core.now() >= kept.next_counts then
    kept.next_counts = core.now() + COUNTS_EVERY
    core.go_quiet(function()
      local ok, found = pcall(api.run, node, api.by_name.workflows, { stale = true }, { is_shell = true, timeout = COUNTS_EVERY })
      kept.workflows = ok and found.workflows or {}
    end)
  end
  return kept.workflows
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

-- Like the tables of queues and workflows, that of handlers leaves out the objects that the visitor may not read.
---@param handler table
---@param rules holt.Rules
---@return boolean
local function is_visible(handler, rules)
  if handler.kind == "job" or handler.kind == "watch" then
    return rules:allow("read", handler.name)
  elseif handler.kind == "workflow" then
    return rules:allow("read", store.names(handler.name).jobs)
  end
  return not OBJECT_KINDS[handler.kind] or rules:allow_all("read")
end

local function state(node, kept, rules)
  local status, graph = privacy.status(node, rules), inspect.graph(node)
  local flows, queues = workflows.split(status.queues or {})
  status.workflows = lists.filter(node.backend.holds_state(node) and flows or asked_workflows(node, kept), function(workflow)
    return rules:allow("read", store.names(workflow.name).jobs)
  end)
  status.peers, status.queues = distinct_peers(status), lists.filter(queues, function(queue) return rules:allow("read", queue.name) end)
  local visible = lists.filter(status.handlers, function(handler) return is_visible(handler, rules) end)
  local hidden_count = #status.handlers - #visible
  local handlers = { list = table.move(visible, 1, ROWS_MAX, 1, json.array()), count = status.handler_count - hidden_count }
  status.handlers = visible
  local nodes, links = topology(status, graph)
  add_lags(node, status, graph, kept)
  return jsonable.value({ name = status.name, boot = status.boot, version = core.version, now = core.now(), stats = status.stats,
    memory = status.memory, cluster = status.cluster, members = status.members, nodes = nodes, links = links,
    alerts = json.array(alerts(node, status, kept.seen, rules)), queues = queues_of(status), journals = status.journals,
    groups = status.groups, workflows = workflows_of(status.workflows), handlers = handlers })
end

--- Objects ------------------------------------------------------------------------------------------------------------

-- The first objects that have `word` in their names, and the number of all objects that the visitor may read.
local function objects(node, word, rules)
  local list, count = json.array(), 0
  local reads_all = rules == privacy.ALL
  for page in object_pages(node, true) do
    for i = 1, #page, 3 do
      local name = page[i]
      if reads_all or rules:allow("read", name) then
        count = count + 1
        if #list < LISTED_MAX and name:find(word, 1, true) then
          list[#list + 1] = { name = show.utf8(name), kind = page[i + 1], size = page[i + 2] }
        end
      end
    end
    if reads_all and #list == LISTED_MAX then
      count = select(2, core.probe_objects(node, 0))
      break
    end
  end
  return { list = list, count = count }
end

---@param text string
---@param most integer Bytes.
---@return string
local function cut(text, most)
  return show.utf8(#text > most and show.cut(text, most) .. "…" or text)
end

local function text_of(value)
  return cut(show.text(value, { is_plain = true }), TEXT_MAX)
end

local function rows_of(handle, word)
  local rows, searched = json.array(), 0
  if handle.kind == "counter" then
    return { rows = { { "value", text_of(handle:get()) } } }
  end
  for key, value in handle:pairs() do
    searched = searched + 1
    if #rows == ROWS_MAX or searched > SEARCHED_MAX then
      return { rows = rows, note = ("Of the first %d entries; holt get and holt export show all."):format(searched - 1) }
    elseif word == "" or text_of(handle.kind == "queue" and value or key):find(word, 1, true) then
      rows[#rows + 1] = { text_of(key), text_of(value) }
    end
  end
  return { rows = rows }
end

-- Only the dashboard offers this operation. It reads what the member has, so it works without a quorum.
local LOOK = {
  rights = { name = "read" },
  request = schema.object({ name = schema.text(""), find = schema.text(""), stale = schema.STALE }, "name"),
  answer = {},
  run = function(call, request)
    if not call:is_at_member() then
      return { rows = json.array(), note = "A client holds no objects; the dashboard of a member shows them." }
    end
    local handle = call:find(request, { kinds = { "map", "queue", "record", "counter" } })
    local found = rows_of(handle, request.find or "")
    found.jobs = handle.kind == "queue" and jsonable.value((core.object_jobs(handle[1]))) or nil
    return found
  end,
}

---@alias holt.AskOperation fun(operation: holt.api.Operation, request: table): any

---@param ask holt.AskOperation
---@param query table<string, string>
---@return table
local function object_page(ask, query)
  return ask(LOOK, { name = query.name, find = query.find, stale = true })
end

--- Jobs ---------------------------------------------------------------------------------------------------------------

-- A field of an answer of the API as a text: a string as it is, unless `is_value`; anything else in JSON.
---@param value any
---@param most integer
---@param is_value? boolean
---@return string|nil
local function field_text(value, most, is_value)
  local text = not is_value and (type(value) == "table" and value.text or value) or value ~= nil and jsonable.encode(value)
  return text and cut(text, most) or nil
end

---@param ask holt.AskOperation
---@param query table<string, string>
---@return table
local function jobs_page(ask, query)
  local request = { name = query.name, state = query.state ~= "" and query.state or nil, count = ROWS_MAX, stale = true }
  local found, rows = ask(api.by_name.job_list, request), json.array()
  for i, job in ipairs(found.jobs) do
    rows[i] = { id = field_text(job.id, math.maxinteger), number = job.id_exact and job.number, queue = field_text(job.queue, TEXT_MAX),
      state = job.state, tenant = field_text(job.tenant, TEXT_MAX), attempts = job.attempts, body = field_text(job.body, BRIEF_MAX, true) }
  end
  local stored = ask(api.by_name.queue_options, { name = query.name, stale = true }).options
  return { rows = rows, note = found.has_more and ("The first %d jobs."):format(#rows) or nil, options = stored }
end

---@param ask holt.AskOperation
---@param query table<string, string> With `number` for a job whose id is no UTF-8.
---@return table
local function job_page(ask, query)
  local request = { name = query.name, job = tonumber(query.number or "") or query.id, stale = true }
  local is_there, job = pcall(ask, api.by_name.job_get, request)
  if not is_there then -- it may have left a result
    local ended = jsonable.error(job).code == "not_found" and ask(api.by_name.job_result, request)
    job = ended and ended.state ~= "unknown" and ended or error(job, 0)
  end
  local shown = { body = field_text(job.body, BODY_MAX, true), result = field_text(job.result, BODY_MAX, true), history = json.array() }
  for _, field in ipairs(JOB_NUMBERS) do
    shown[field] = job[field]
  end
  for _, field in ipairs(JOB_TEXTS) do
    shown[field] = field_text(job[field], BODY_MAX)
  end
  for i, attempt in ipairs(job.history or {}) do
    shown.history[i] = { node = field_text(attempt.node, TEXT_MAX), worker = field_text(attempt.worker, TEXT_MAX),
      started = attempt.started, duration = attempt.duration, error = field_text(attempt.error, TEXT_MAX) }
  end
  return { job = shown }
end

--- Runs ---------------------------------------------------------------------------------------------------------------

-- The query that opens a run. It carries an id of any bytes.
---@param workflow string
---@param run { id: any, id_exact?: table } From an answer of the API.
---@return string
local function link_to(workflow, run)
  return ("name=%s&id=%s"):format(syntax.escape(workflow), syntax.escape(run.id_exact and jsonable.from_exact(run.id_exact) or run.id))
end

---@param ask holt.AskOperation
---@param query table<string, string>
---@return table
local function runs_page(ask, query)
  local request = { name = query.name, state = query.state ~= "" and query.state or nil, count = ROWS_MAX, stale = true }
  request.tenant = query.tenant ~= "" and query.tenant or nil
  request.after = query.after ~= "" and query.after or nil
  local found, rows = ask(api.by_name.workflow_runs, request), json.array()
  for i, run in ipairs(found.runs) do
    rows[i] = { id = field_text(run.id, TEXT_MAX), link = link_to(query.name, run), state = run.state, started = run.started,
      ended = run.ended, error = field_text(run.error, TEXT_MAX), tenant = field_text(run.tenant, BRIEF_MAX) }
  end
  if not found.has_more then
    return { rows = rows }
  end
  return { rows = rows, cursor = found.cursor, note = ("The %s %d runs."):format(request.after and "next" or "first", #rows) }
end

---@param names any[]
---@param separator string
---@return string|nil
local function names_text(names, separator)
  local texts = {}
  for i, name in ipairs(names) do
    texts[i] = field_text(name, BRIEF_MAX)
  end
  return texts[1] and cut(table.concat(texts, separator), TEXT_MAX)
end

---@param step table From an answer of the API.
---@return table
local function shown_step(step)
  return { name = field_text(step.name, TEXT_MAX), kind = step.kind, began = step.began, ended = step.ended, due = step.due,
    value = field_text(step.value, BRIEF_MAX, true), error = field_text(step.error, TEXT_MAX), signal = field_text(step.signal, BRIEF_MAX),
    signals = names_text(step.signals or {}, " or "), target = field_text(step.target, TEXT_MAX),
    link = step.kind == "child" and link_to(step.target, step) or nil }
end

---@param list table[] From an answer of the API.
---@return table[] copies With texts for a page.
local function with_texts(list)
  local copies = json.array()
  for i, item in ipairs(list) do
    copies[i] = tables.merged(item)
    for _, field in ipairs({ "name", "step", "worker", "error" }) do
      copies[i][field] = field_text(item[field], TEXT_MAX)
    end
  end
  return copies
end

---@param ask holt.AskOperation
---@param query table<string, string>
---@param node holt.Node
---@return table
local function run_page(ask, query, node)
  local run = ask(api.by_name.workflow_run, { name = query.name, run = query.id, stale = true })
  local parent, steps = run.parent, json.array()
  for i, step in ipairs(run.steps) do
    steps[i] = shown_step(step)
  end
  return { now = clock.now(node), run = { state = run.state, started = run.started, ended = run.ended, version = run.version,
    attempts = run.attempts, is_canceled = run.is_canceled, error = field_text(run.error, BODY_MAX), steps = steps,
    attempted = with_texts(run.attempted), timeline = with_texts(run.timeline),
    input = field_text(run.input, BODY_MAX, true), result = field_text(run.result, BODY_MAX, true),
    tenant = field_text(run.tenant, TEXT_MAX), held_by = run.held_by and field_text(run.held_by.text, BODY_MAX),
    inbox = names_text(lists.pluck(run.inbox, "name"), ", "),
    parent = parent and { workflow = parent.workflow, id = field_text(parent.id, TEXT_MAX), link = link_to(parent.workflow, parent) } } }
end

--- The fleet ----------------------------------------------------------------------------------------------------------

---@param ask holt.AskOperation
---@param query table<string, string>
---@param node holt.Node
---@return table
local function fleet_page(ask, query, node)
  if not node.backend.holds_state(node) or not node.cluster_settings.has_cluster then -- A client would fetch all records each time.
    return {}
  end
  local state_wanted = query.state ~= "" and query.state or nil
  return { fleet = ask(api.by_name.fleet_list, { prefix = query.prefix, state = state_wanted, limit = ROWS_MAX, stale = true }) }
end

--- Routes -------------------------------------------------------------------------------------------------------------

-- The handler of a page that runs operations with the rights of its visitor. An error becomes a note.
---@param node holt.Node
---@param page fun(ask: holt.AskOperation, query: table<string, string>): table
---@return function
local function looking(node, page)
  return function(request, rules)
    local function may(right, name)
      return rules:allow(right, name)
    end
    local ok, result = pcall(page, function(operation, fields)
      return api.run(node, operation, fields, { timeout = 1, is_shell = true, may = rules ~= privacy.ALL and may or nil })
    end, request.query, node)
    if ok then
      return 200, result, NO_STORE
    end
    local err = jsonable.error(result)
    return err.code == "denied" and 403 or 200, { rows = json.array(), note = show.utf8(err.message) }, NO_STORE
  end
end

---The handlers, by path. Each gets the request, and the rules of its visitor.
---@param node holt.Node
---@return table<string, function>
return function(node)
  local kept = { next = 0, seen = {}, next_counts = 0, workflows = {} }
  inspect.start(node)
  return {
    ["/"] = function()
      return 302, nil, { Location = "dashboard" }
    end,
    ["/dashboard"] = function()
      return require("holt.monitor.page")()
    end,
    ["/dashboard/state"] = function(_, rules)
      return 200, state(node, kept, rules), NO_STORE
    end,
    ["/dashboard/objects"] = function(request, rules)
      return 200, objects(node, request.query.find or "", rules), NO_STORE
    end,
    ["/dashboard/object"] = looking(node, object_page),
    ["/dashboard/fleet"] = looking(node, fleet_page),
    ["/dashboard/jobs"] = looking(node, jobs_page),
    ["/dashboard/job"] = looking(node, job_page),
    ["/dashboard/runs"] = looking(node, runs_page),
    ["/dashboard/run"] = looking(node, run_page),
  }
end
