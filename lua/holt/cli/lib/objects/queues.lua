--- The verbs of holt queue: their help and their output. The rest comes from the table of operations.
-- @module holt.cli.lib.objects.queues
local asking = require("holt.cli.lib.ask")
local backlog = require("holt.jobs.counts")
local core = require("holt.core")
local fields = require("holt.jobs.fields")
local jobs = require("holt.cli.lib.terminal.jobs")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local limit = require("holt.cli.lib.terminal.limit")
local listing = require("holt.jobs.listing")
local lists = require("holt.util.lists")
local objects = require("holt.cli.lib.objects")
local results = require("holt.jobs.results")
local schema = require("holt.api.schema")
local show = require("holt.util.show")
local tenants = require("holt.jobs.tenants")
local term = require("holt.cli.lib.term")
local verbs = require("holt.cli.lib.objects.verbs")

local harmless, print_json = jobs.text, verbs.print_json
local COUNT_FIELDS = { "ready", "leased", "delayed", "waiting", "dead", "failing", "oldest", "paused", "tenants", "finished", "waited",
  "ran", "max_jobs", "refusals", "workers", "error" }
local JOB_FIELDS = { "id", "number", "state", "holder", "priority", "tenant", "key", "attempts", "age", "expires", "from", "reply", "body",
  "error", "trace_id" }
local AS_OBJECT, AS_BEFORE = { "json",
  help = "print the result as a JSON object" }, { "json", help = "print the job as it was before the change" }

local TENANT = { "tenant", value = "NAME", help = "apply only to this tenant's jobs" }

---@param values table
---@return string|nil
local function tenant_problem(_, values)
  local is_wrong = values.tenant and (values.tenant == "" or #values.tenant > tenants.NAME_MAX)
  return is_wrong and ("--tenant takes a name of 1 to %d bytes"):format(tenants.NAME_MAX) or nil
end

-- With --tenant, the command sends this method in place of its own.
---@param method string
---@return fun(request: table, values: table): string|nil
local function for_tenant(method)
  return function(request, values)
    request.method, request.tenant = values.tenant and method or request.method, values.tenant
    return tenant_problem(request, values)
  end
end

---@param counts holt.JobCounts
---@return string|nil
local function paused_tenants(counts)
  local names = {}
  for i, name in ipairs(counts.paused_tenants or {}) do
    names[i] = harmless(name)
  end
  local more = (counts.paused_tenant_count or 0) - #names
  return names[1] and "paused: " .. table.concat(names, ", ") .. (more > 0 and (" and %d more"):format(more) or "")
end

---@type table<string, holt.VerbText>
local M = {}

M.list = {
  summary = "List queues with their job counts by state. A job is ready, leased by a worker, delayed, waiting behind a job with the same "
    .. "key, or dead.",
  examples = {
    { "holt queue list --node n1", "list all queues" },
    { "holt queue list mail --json --node n1 | jq .dead", "print the number of dead letters of one queue" },
  },
  flags = { { "json", help = "print one JSON object per queue" }, limit.flag("queues") },
  show = function(list, values)
    limit.cut(list, values)
    if not values.json and #list > 0 then
      term.print(("%8s %8s %8s %8s %8s  %s"):format("ready", "leased", "delayed", "waiting", "dead", "queue"))
    end
    for _, queue in ipairs(list) do
      local notes = jobs.notes(queue)
      term.print(values.json and assert(json.encode(queue)) or ("%8d %8d %8d %8d %8d  %s%s"):format(queue.ready, queue.leased,
        queue.delayed, queue.waiting, queue.dead, harmless(queue.name), notes[1] and " (" .. table.concat(notes, ", ") .. ")" or ""))
    end
  end,
}

local PUT_FIELDS, PUT_FLAGS = fields.with(fields.JOB, "flag"), {}
local VALUES = { seconds = "SECONDS", integer = "N", id = "ID", key = "KEY" } -- By the type of a field, or else by its name.
for _, field in ipairs(PUT_FIELDS) do
  PUT_FLAGS[field.flag_place] = { (field.name:gsub("_", "-")), value = VALUES[field[1]] or VALUES[field.name] or "NAME",
    help = fields.text(field, "flag"), kind = field[1] == "seconds" and "seconds" or nil }
end

M.put = {
  summary = "Enqueue a job and print its id. A BODY that is not valid JSON is stored as a string. Jobs are deduplicated by id: if the "
    .. "queue contains or remembers the id, nothing is enqueued, and the exit code is still 0.",
  examples = {
    { "holt queue put mail '{\"to\": \"ada\"}' --id m-17 --node n1", "enqueue a job with an id, which makes the command safe to retry" },
    { "holt queue put mail reminder --delay 3600 --tenant acme --node n1", "enqueue a job that becomes ready in an hour" },
  },
  flags = lists.joined(PUT_FLAGS, {
    { "text", help = "treat the body as a string, even if it is valid JSON" },
    { "json", help = "print id and is_duplicate as a JSON object" },
  }),
  prepare = function(request, values)
    local job = { body = request.body }
    for _, field in ipairs(PUT_FIELDS) do
      local value = values[field.name] or field.default
      local is_number = value and field[1] == "integer"
      job[field.name] = is_number and tonumber(value) or value
    end
    if job.at and job.delay then
      return "queue put: give either --delay or --at"
    elseif job.expires and job.expires_at then
      return "queue put: give either --expires or --expires-at"
    end
    local problem = schema.problem(job, verbs.operations["queue put"].request.properties.jobs.items, "")
    if not problem and not values.text then
      job.body, problem = objects.value_of(job.body, "the body")
    end
    request.jobs, request.body = { job }, nil
    return problem and "queue put: " .. problem
  end,
  show = function(answer, values, request)
    local id, is_duplicate = answer.ids[1], answer.duplicates[1]
    if values.json then
      return print_json({ id = id, is_duplicate = is_duplicate })
    elseif is_duplicate then
      term.say("queue '%s' has or recently had a job with the id '%s'; nothing was enqueued", request.name, harmless(id))
    end
    term.print(harmless(id))
  end,
}

M.counts = {
  summary = "Show a queue's statistics. They include the job counts by state, the failing jobs, the age of the oldest job, the workers and "
    .. "the last error. Finished jobs and their durations are counted since the member started.",
  examples = {
    { "holt queue counts mail --node n1", "show the statistics, one per line" },
    { "holt queue counts mail --json --node n1 | jq .oldest", "print the age of the oldest job, in seconds" },
  },
  like = "queue list",
  usage = "queue counts QUEUE",
  flags = { AS_OBJECT, TENANT },
  prepare = for_tenant("tenant_counts"),
  show = function(list, values)
    local counts = list[1] or list ---@type table<string, any>
    if values.json then
      return print_json(counts)
    end
    counts.oldest, counts.paused = counts.oldest and jobs.span(counts.oldest), counts.is_paused and "yes" or "no"
    counts.paused = counts.resumes_in and "for " .. jobs.span(counts.resumes_in) or counts.paused
    if counts.is_queue_paused then
      counts.paused = counts.is_paused and counts.paused .. ", and so is the whole queue" or "with the whole queue"
    end
    counts.tenants = paused_tenants(counts)
    counts.error = counts.last_error and harmless(counts.last_error)
    counts.waited, counts.ran = jobs.mean(counts.waits), jobs.mean(counts.runs)
    counts.workers = backlog.lacks_worker(counts) and "none for " .. jobs.span(counts.unattended)
      or counts.idle_workers and ("%d busy, %d idle at this member"):format(counts.leased, counts.idle_workers)
    for _, field in ipairs(COUNT_FIELDS) do
      if counts[field] then
        term.print(("%-8s %s"):format(field, counts[field]))
      end
    end
  end,
}

M.peek = {
  summary = "Show the next ready jobs without removing them. Exits with 1 if no job is ready.",
  examples = {
    { "holt queue peek mail --node n1", "show each job's id, attempts so far and body" },
    { "holt queue peek mail.dead --limit 100 --node n1", "show dead letters, each with its original queue and last error" },
    { "holt queue peek mail.dead --json --node n1 | jq -r .traceback", "print the tracebacks of the dead letters" },
  },
  flags = {
    { "limit", key = "count", value = "N", help = "maximum number of jobs to print (default: 10)", kind = "integer", min = 1 },
    { "json", help = "print one JSON object per job, including the traceback of its last error" },
  },
  show = function(list, values, request)
    for _, job in ipairs(list) do
      term.print(values.json and assert(json.encode(job)) or jobs.line(job, nil, core.is_terminal(1)))
    end
    if #list == 0 then
      term.stop(1, "queue '%s' has no ready job", request.name)
    end
  end,
}

-- Why a list of jobs is empty.
---@param name string
---@param values table
local function say_no_job(name, values)
  local what = values.state and values.state .. " job" or "job"
  if values.tenant then
    what = ("%s of tenant '%s'"):format(what, harmless(values.tenant))
  end
  if values.prefix then
    what = ("%s whose id starts with '%s'"):format(what, harmless(values.prefix))
  end
  if values.after then
    what = "further " .. what
  elseif not values.state then
    what = what .. "; any dead letters are in another queue, and --state dead prints them"
  end
  term.say("queue '%s' has no %s", name, what)
end

M.jobs = {
  summary = "List a queue's jobs in the order they were enqueued. Exits with 1 if there are no matching jobs.",
  examples = {
    { "holt queue jobs mail --state delayed --node n1", "list the jobs that are scheduled for later or waiting for a retry" },
    { "holt queue jobs mail --state failing --node n1", "list the jobs whose last attempt failed and that will be retried" },
    { "holt queue jobs mail --tenant acme --state leased --node n1", "list one tenant's running jobs, each with the worker that holds it" },
    { "holt queue jobs mail --state dead --json --node n1 | jq -r .error", "print the errors of the dead letters" },
  },
  flags = {
    { "state", value = "STATE", values = listing.FILTERS, help = "list only jobs in this state" },
    TENANT,
    { "prefix", value = "TEXT", help = "list only jobs whose ids start with TEXT" },
    { "after", value = "CURSOR", help = "print the next page; a full page prints its cursor to standard error" },
    { "limit", key = "count", value = "N", help = "maximum number of jobs to print (default: 100)", kind = "integer", min = 1 },
    { "json", help = "print one JSON object per job" },
  },
  prepare = function(request, values)
    if values.prefix then
      request.prefix, request.prefix_exact = show.utf8(values.prefix), jsonable.exact(values.prefix)
    end
    return tenant_problem(request, values)
  end,
  show = function(answer, values, request)
    local exit = verbs.complete_search(answer, "jobs", values, request)
    if exit then
      return exit
    end
    for _, job in ipairs(answer.jobs) do
      term.print(values.json and assert(json.encode(job)) or jobs.line(job, jobs.state(job, job.holder), true))
    end
    if #answer.jobs == 0 then
      say_no_job(request.name, values)
      return 1
    elseif answer.has_more then
      term.say("there are more jobs; for the next page add: --after %s", answer.cursor)
    end
  end,
}

M.get = {
  summary = "Show one job, in any state. ID is the job's id, or its number if it has no id. Exits with 1 if the job does not exist.",
  examples = {
    { "holt queue get mail m-17 --node n1", "show the job's state, lease holder, body and latest attempts" },
    { "holt queue get mail m-17 --json --node n1 | jq -r .state", "extract a field with jq" },
  },
  flags = { AS_OBJECT },
  ---@param job table<string, any>
  show = function(job, values)
    if values.json then
      return print_json(job)
    end
    job.state, job.body, job.age = jobs.state(job), assert(json.encode(job.body)), job.age and jobs.span(job.age)
    job.expires = job.expires_at and os.date("!%Y-%m-%d %H:%M:%S UTC", math.floor(job.expires_at))
    for _, field in ipairs(JOB_FIELDS) do
      local value = job[field]
      if value then
        term.print(("%-9s %s"):format(field, type(value) == "number" and value or harmless(value)))
      end
    end
    for _, attempt in ipairs(job.history or {}) do
      term.print(("%-9s %s"):format("attempt", jobs.attempt(attempt)))
    end
    for line in (type(job.traceback) == "string" and job.traceback or ""):gmatch("[^\n]+") do
      term.print(harmless(line))
    end
  end,
}

M.result = {
  summary = "Print a job's result as JSON. The queue must have the option `keep`. Exits with 1 if the job is dead, canceled or unknown, "
    .. "and with 4 if it has not finished.",
  examples = {
    { "holt queue result reports r-17 --wait 60 --node n1", "wait up to 60 seconds for the job to finish" },
    { "holt queue result reports r-17 --json --node n1 | jq -r .state", "print the job's state: done, failed, pending or unknown" },
  },
  flags = { { "wait", value = "SECONDS", help = "how long to wait for the job to finish (default: 0)", kind = "seconds" }, AS_OBJECT },
  show = function(found, values, request)
    local job = ("job '%s' of queue '%s'"):format(harmless(found.id), request.name)
    if values.json then
      print_json(found)
    elseif found.state == "pending" then
      term.say("%s has not ended%s", job,
        (values.wait or 0) > 0 and (" within %g s; check that a worker runs"):format(values.wait) or "; --wait SECONDS waits for it")
    elseif found.state == "unknown" then
      term.say("there is no %s%s", job, results.why_unknown(found.keep))
    elseif found.may_have_run then
      term.say("%s has failed: %s again; an earlier attempt may have run", job, harmless(found.error))
    elseif found.state == "failed" or found.error then
      term.say("%s %s: %s", job, found.state == "done" and "is done" or "has failed", harmless(found.error or "no reason was given"))
    elseif found.result ~= nil then
      print_json(found.result)
    end
    return found.state == "done" and 0 or found.state == "pending" and 4 or 1
  end,
}

M.cancel = {
  summary = "Cancel a job, in any state. The job is removed and its id is forgotten. A worker that is running the job can no longer "
    .. "acknowledge it. Exits with 1 if the job does not exist.",
  examples = {
    { "holt queue cancel mail m-17 --node n1", "cancel the job, which unblocks the next job with the same key" },
  },
  flags = { AS_BEFORE },
  show = function(job, values)
    return values.json and print_json(job)
  end,
}

M.promote = {
  summary = "Make a delayed job ready immediately. The job still waits for earlier jobs with the same key. Exits with 1 if the job does "
    .. "not exist or is not delayed.",
  examples = {
    { "holt queue promote mail m-17 --node n1", "retry the job now, skipping the rest of its backoff" },
  },
  flags = { AS_BEFORE },
  show = function(job, values)
    if values.json then
      print_json(job)
    end
    if job.behind then
      term.say("job '%s' still waits behind job '%s' of key '%s'", harmless(job.id), harmless(job.behind), harmless(job.key))
    end
  end,
}

---A dead letter that a retry has left because it is delayed. The queue is its origin, or holds it.
---@param values table
---@param name string
---@return table|nil
local function find_delayed_letter(values, name)
  for _, state in ipairs({ "dead", "delayed" }) do
    local page = asking.ask(values, { op = "object", method = "queue_jobs", name = name, state = state, count = 10 })
    for _, job in ipairs(page and page.jobs or {}) do
      if job.from and job.delay then
        return job
      end
    end
  end
  return nil
end

M.retry = {
  summary = "Move dead letters back to their original queue. Their attempt counts are reset, and the command prints how many jobs it "
    .. "moved. QUEUE is either the original queue or the dead-letter queue. With ID, only that job is retried, and the exit code is 1 if "
    .. "it does not exist. Dead letters that belong to open workflow runs are not moved. Expired jobs are removed without running.",
  examples = {
    { "holt queue retry mail --node n1", "retry all dead letters of the queue mail" },
    { "holt queue retry mail m-17 --node n1", "retry only one of them" },
    { "holt queue retry failed --node n1", "move every job in the dead-letter queue failed back to its original queue" },
  },
  prepare = function(request)
    request.method = request.id64 and "queue_retry_job" or request.method
  end,
  show = function(count, values, request)
    print_json(count)
    local letter = not request.id64 and find_delayed_letter(values, request.name)
    if letter then
      term.note("delayed dead letters were not moved, such as '%s'; the job of a workflow cannot be retried while its run is open",
        harmless(tostring(letter.id)))
    end
  end,
}

M.purge = {
  summary = "Delete all jobs in a queue, in any state. The queue's results and remembered ids are deleted too, and the command prints how "
    .. "many jobs there were. Workers lose their leases on these jobs. Workflow runs that are waiting for these jobs fail and run their "
    .. "compensations, unless their code handles the error.",
  examples = { { "holt queue purge mail.dead --node n1", "delete the dead letters of the queue mail" } },
  prepare = function(request)
    request.with_workflow = true
  end,
  show = function(purged, _, request)
    verbs.print_json(purged.count)
    local owner = require("holt.workflow.store").workflow_of(request.name)
    if owner and purged.count > 0 then
      term.say("this queue belongs to workflow '%s', and a purge ends no run; resume the stuck runs with: holt workflow retry %s",
        owner, owner)
    elseif purged.workflow then
      term.say("runs of workflow '%s' had jobs in this queue; they fail and compensate their steps, unless their code handles the error",
        purged.workflow)
    end
  end,
}

M.options = require("holt.cli.lib.objects.queue_options")

M.pause = {
  summary = "Pause a queue, so that no worker takes new jobs. Jobs in progress continue, and `put` and `pop` still work.",
  examples = {
    { "holt queue pause mail --node n1", "pause the queue until holt queue resume mail" },
    { "holt queue pause mail --seconds 600 --node n1", "pause it for ten minutes; holt queue counts shows the time left" },
  },
  flags = { { "seconds", value = "SECONDS", kind = "seconds",
    help = "resume automatically after this long; never shortens an existing pause" }, TENANT },
  prepare = function(request, values)
    request.method, request.seconds = values.seconds and "queue_pause_for" or request.method, values.seconds
    return for_tenant("tenant_pause")(request, values)
  end,
  show = function(answer, _, request)
    if request.tenant and answer.has_jobs == false then
      term.say("tenant '%s' is paused, but has no jobs in queue '%s'; if the name is wrong, undo this with holt queue resume",
        harmless(request.tenant), request.name)
    end
  end,
}

M.resume = {
  summary = "Resume a paused queue.",
  examples = { { "holt queue resume mail --node n1", "let workers take jobs again after holt queue pause mail" } },
  like = "queue pause",
  usage = "queue resume QUEUE",
  flags = { TENANT },
  prepare = function(request, values)
    request.is_over = not values.tenant or nil
    request.with_counts = request.is_over
    return for_tenant("tenant_resume")(request, values)
  end,
  show = function(answer, _, request)
    local paused = type(answer) == "table" and paused_tenants(answer)
    if paused then
      term.say("queue '%s' is resumed, but these tenants stay %s; resume each with --tenant NAME", request.name, paused)
    end
  end,
}

return M
