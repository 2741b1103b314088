--- The operations of operators on queues: looking at jobs, and steering them. They work whatever the queue's codec.
-- A search among a queue's dead letters needs the right to read each queue that holds some, with a token as with a certificate.
-- @module holt.api.operations.backlog
local admin = require("holt.jobs.admin")
local backlog = require("holt.jobs.counts")
local calls = require("holt.api.call")
local fields = require("holt.jobs.fields")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local listing = require("holt.jobs.listing")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local permission = require("holt.objects.permission")
local schema = require("holt.api.schema")
local steering = require("holt.jobs.steering")
local tables = require("holt.util.tables")
local tenants = require("holt.jobs.tenants")
local workflow_store = require("holt.workflow.store")

local fail = calls.fail
local ANSWER_BYTES = 1 << 20 -- of the jobs in one list; the job that passes it is the last
local QUEUE = { kinds = { "queue" }, any_codec = true }

local NAME, COUNT = schema.text("The name of the queue.", 255), schema.integer("At most this many.", 1, 1000)
local ID = tables.merged(schema.bytes("Its id; for a job without one, its number.", 1024), { type = { "string", "integer" } })
local ONE_JOB = schema.object({ name = NAME, job = ID }, "name", "job")
local FENCED_JOB = schema.object({ name = NAME, job = ID, fence = schema.FENCE }, "name", "job")
local RETRIED = schema.object({ count = schema.integer("How many were put back.") }, "count")
local SHOWN = fields.by_name(fields.with(fields.JOB, "shown"), function(field)
  if field.bytes then
    return schema.bytes(field.shown)
  end
  return { type = field[1] == "seconds" and "number" or field[1], description = field.shown }
end)
local JOB = schema.object(tables.merged(SHOWN, {
  queue = schema.bytes("The queue that holds it."), state = { type = "string", enum = backlog.STATES },
  body = { description = "Its bytes, if the node cannot decode it." },
  lease = { type = "number", description = "Seconds until its lease ends." },
  holder = schema.bytes("The node that has its lease; after a slash the worker, if that gave a name."),
  history = schema.list("Its last five attempts, the oldest first, with the attempt in progress.", schema.object({
    node = schema.bytes(""), worker = schema.bytes(""), started = { type = "number", description = "Seconds since 1970." },
    duration = { type = "number", description = "Seconds." }, error = schema.bytes("Its first 200 bytes."),
  }, "started", "duration")),
  trace_id = schema.text("Of its trace, if it has one."), traceparent = schema.text("The W3C context of its put."),
  tracestate = schema.text(""),
  behind = schema.bytes("After a promote: the earlier job of its key that still blocks it."),
}), "id", "number", "queue", "state", "body", "priority", "attempts")
local TIMED = schema.object({ count = schema.integer(""), seconds = { type = "number", description = "Their sum." } }, "count", "seconds")
local COUNTS = schema.object({
  name = schema.bytes(""), ready = schema.integer(""), leased = schema.integer(""), delayed = schema.integer(""),
  waiting = schema.integer("Behind an earlier job of their key."), dead = schema.integer("Its dead letters, in any queue."),
  failing = schema.integer("Jobs whose last attempt failed. Each also counts in its state."),
  failures = schema.integer("Failed attempts, since this member loaded the queue."),
  finished = schema.integer("Jobs, since this member started or got a snapshot. So are `waits` and `runs`."), waits = TIMED, runs = TIMED,
  max_jobs = schema.integer("The stored option."), refusals = schema.integer("The writes that `max_jobs` has refused."),
  unattended = { type = "number", description = "Seconds for which jobs have been ready, while no worker took or held one." },
  idle_workers = schema.integer("Workers that wait for a job at this member or its clients."),
  oldest = { type = "number", description = "The highest `age` of a job; 0 if there is none." },
  oldest_ready = { type = "number", description = "In the queue of a workflow: the longest time for which a run has been ready." },
  last_error = schema.bytes("Why the last failed attempt failed."), is_paused = schema.boolean(""),
  resumes_in = { type = "number", description = "Seconds until a pause ends by itself." },
  paused_tenants = schema.list("Up to 20 of them.", schema.bytes("")), paused_tenant_count = schema.integer(""),
}, "name", "ready", "leased", "delayed", "waiting", "dead", "failing", "failures", "oldest", "is_paused")

---@param call holt.api.Call
---@param name string The queue whose dead letters are searched.
local function reach_letters(call, name)
  for _, holder in ipairs(call.caller.may and backlog.holders(call.node, name) or {}) do
    call:reach("searched_letters", holder.name)
  end
end

---@param call holt.api.Call
---@param request table
---@param room_bytes number The job that exceeds it is the last of the page.
---@return holt.JobPage
local function list_jobs(call, request, room_bytes)
  local queue = call:find(request, QUEUE)
  local selection = { state = request.state, tenant = request.tenant, prefix = request.prefix, after = request.after,
    limit = request.count, or_bytes = true }
  local page = listing.read_page(queue, tables.merged(call:reading(request), selection), function(job)
    if job.state == "dead" then -- At a client its queue may be no holder any more when the page has been read.
      call:reach("searched_letters", job.queue)
    end
    room_bytes = room_bytes - jsonable.size(job)
    return room_bytes < 0
  end)
  if request.state == "dead" then
    reach_letters(call, queue.name)
  end
  return page
end

---@param call holt.api.Call
---@param request table
---@return holt.JobInfo job
---@return any queue
local function find_job(call, request)
  local queue, id = call:find(request, QUEUE), request.job
  id = type(id) == "number" and math.tointeger(id) or id
  local job = must(queue:get(id, tables.merged(call:reading(request), { or_bytes = true })))
  local is_unknown_id = not job and type(id) == "string"
  if is_unknown_id or job and job.state == "dead" then
    reach_letters(call, queue.name)
  end
  if job then
    return job, queue
  end
  local seconds = type(id) == "string" and math.ceil(must(queue:remembers(id, call:rereading()))) or 0
  local ended = queue:results({ id }, { timeout = call.timeout })
  local advice = ended and (ended[1].state == "done" or ended[1].state == "failed") and "; holt queue result tells how it ended" or ""
  if seconds == 0 then
    fail("not_found", "queue '%s' has no job '%s'%s", queue.name, id, advice)
  end
  return fail("not_found", "job '%s' has finished and left queue '%s'; its id is remembered for %d s more%s", id, queue.name, seconds,
    advice)
end

---@param call holt.api.Call
---@param request table
---@return holt.JobInfo job
local function cancel(call, request)
  local job, queue = find_job(call, request)
  call:reach("dead_letters", job.queue)
  local options = { timeout = call.timeout, keep_origin = not (job.from and call:may("origin", job.from)) }
  local holder = call:find({ name = job.queue }, QUEUE)
  if not must(admin.cancel_fenced(holder, job.number, options, admin.fence_of(queue, request))) then
    fail("not_found", "job '%s' has just left queue '%s'", job.id, request.name)
  end
  return job
end

---@param call holt.api.Call
---@param request table
---@return holt.JobInfo job
local function promote(call, request)
  local job, queue = find_job(call, request)
  local first = job.state == "waiting" and must(queue:first_of(job.key, call:rereading()))
  local blocker = first and first ~= job.number and must(queue:get(first, { or_bytes = true, stale = true }))
  if job.state ~= "dead" and must(queue:promote(job.number, { timeout = call.timeout })) then
    return tables.merged(job, { behind = blocker and blocker.id or nil })
  elseif blocker then
    fail("not_found", "job '%s' of queue '%s' has no delay; it waits behind job '%s' of key '%s', which is %s: %s", job.id, request.name,
      blocker.id, job.key, blocker.state, blocker.state == "delayed" and "promote or cancel that job" or "let that job end, or cancel it")
  elseif first then
    fail("not_found", "job '%s' of queue '%s' has no delay; a job of key '%s' was removed while it ran: wait until its worker has stopped, "
      .. "or its lease is over", job.id, request.name, job.key)
  end
  return fail("not_found", "job '%s' of queue '%s' has no delay; it was %s", job.id, request.name, job.state)
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function retry_job(call, request)
  local job, queue = find_job(call, request)
  if not job.from then
    fail("not_found", "job '%s' of queue '%s' is not a dead letter; it is %s", job.id, request.name, job.state)
  end
  call:reach("dead_letters", job.queue)
  call:reach("origin", job.from)
  local holder = call:find({ name = job.queue }, QUEUE)
  local options = { id = job.number, from = job.from, timeout = call.timeout }
  if must(steering.retry_fenced(holder, options, admin.fence_of(queue, request))) == 0 then
    if job.delay then
      fail("not_found", "dead letter '%s' is delayed in '%s'; the job of a workflow cannot be retried while its run is open", job.id,
        job.queue)
    end
    fail("not_found", "dead letter '%s' is not ready in '%s', or its queue '%s' does not exist", job.id, job.queue, job.from)
  end
  return { count = 1 }
end

---@param call holt.api.Call
---@param request table
---@return holt.JobCounts[]
local function list_queues(call, request)
  if not request.stale then
    must(call:cluster():barrier(call.timeout))
  end
  local list = json.array({})
  for _, counts in ipairs(must(call:cluster():queues({ timeout = call.timeout }))) do
    counts.letters = nil
    if call:may("listed", counts.name) then
      list[#list + 1] = counts
    end
  end
  return list
end

---The entry of one queue in that list.
---@param call holt.api.Call
---@param request table
---@return holt.JobCounts
local function count_queue(call, request)
  local queue = call:find(request, QUEUE)
  local counts = must(queue:counts(call:reading(request)))
  counts.name = queue.name
  counts.idle_workers = call.node.backend.idle_workers(call.node, queue.name)
  return counts
end

---The list with only the queue that the request names.
---@param call holt.api.Call
---@param request table
---@return holt.JobCounts[]
local function list_one_queue(call, request)
  local is_found, found = pcall(count_queue, call, request)
  if is_found then
    return { found }
  end
  local err = found --[[@as holt.Error]]
  if err.code == "not_found" or err.code == "wrong_kind" then
    fail("not_found", "there is no queue '%s'", request.name)
  end
  error(err, 0)
end

---All rights are checked before the first letter moves. A letter of another origin that arrives meanwhile stays.
---@param call holt.api.Call
---@param request table
---@return table answer
local function retry_all(call, request)
  local queue, count = call:find(request, QUEUE), 0
  list_jobs(call, { name = request.name, state = "dead", count = 1 }, 0) -- This checks the rights to read, and waits for a barrier.
  local moves = {} ---@type table<string, string[]> The origins, by the queue that holds their letters.
  for _, holder in ipairs(backlog.holders(call.node, queue.name)) do
    moves[holder.name] = { queue.name }
  end
  local origins = lists.keys(backlog.letters(queue))
  moves[queue.name] = origins[1] and origins
  for name, from in pairs(moves) do
    call:reach("dead_letters", name)
    permission.check_write(call.node, "queue", name, call.timeout)
    for _, origin in ipairs(from) do
      call:reach("origin", origin)
      permission.check_write(call.node, "queue", origin, call.timeout)
    end
  end
  for name, from in pairs(moves) do
    local holder = call:find({ name = name }, QUEUE)
    count = count + must(steering.retry_fenced(holder, { from = from, timeout = call.timeout }, admin.fence_of(queue, request)))
  end
  return { count = count }
end

local SAMPLE_JOBS = 1000

-- A workflow whose runs have put some of the first jobs of the queue.
---@param queue holt.Queue
---@return string|nil
local function workflow_with_jobs(queue)
  local left = SAMPLE_JOBS
  for job in queue:jobs({ or_bytes = true, stale = true }) do
    local name = not job.from and workflow_store.workflow_of(job.reply or "")
    left = left - 1
    if name or left == 0 then
      return name or nil
    end
  end
end

---@param request table
---@return holt.audit.Entry
local function pause_entry(request)
  return { operation = request.is_over and "queue_resume" or "queue_pause", object = request.name }
end

local READS = { name = "read", searched_letters = "read" }
local MOVES = { name = "write", searched_letters = "read", dead_letters = "write", origin = "write" }

---@type table<string, table>
return {
  job_get = {
    route = "GET /v1/queues/{name}/job", method = "queue_get", verb = "queue get QUEUE ID", rights = READS, errors = { "not_found" },
    audit = "never",
    summary = "Read one job, in any state, or its dead letter.",
    request = schema.object({ name = NAME, job = ID, stale = schema.STALE }, "name", "job"),
    answer = JOB,
    run = find_job,
  },
  job_list = {
    route = "GET /v1/queues/{name}/jobs", method = "queue_jobs", verb = "queue jobs QUEUE", rights = READS, errors = { "not_found" },
    audit = "never",
    aliases = { "queue_jobs_by_prefix" },
    summary = "List a page of 100 or `count` jobs of a queue, by state, tenant and id. Gives `jobs`, `has_more` and `cursor`.",
    request = schema.object({ name = NAME, count = COUNT, stale = schema.STALE,
      tenant = schema.text("Only the jobs of this tenant.", tenants.NAME_MAX),
      prefix = schema.bytes("Only the jobs whose ids begin with this. A page may then be short or empty, and have `has_more`.", 1024),
      after = schema.text("The `cursor` of the previous page.", 1024),
      state = { type = "string", enum = listing.FILTERS, description = "Only jobs in this state." } }, "name"),
    answer = schema.object({ jobs = schema.list("", JOB), has_more = schema.boolean(""),
      cursor = schema.text("The position after the last job; give it as `after` for the next page.") }, "jobs", "has_more"),
    run = function(call, request)
      return list_jobs(call, request, ANSWER_BYTES)
    end,
  },
  job_cancel = {
    route = "POST /v1/queues/{name}/cancel", method = "queue_cancel", verb = "queue cancel QUEUE ID", errors = { "not_found", "fenced" },
    rights = MOVES,
    audit = "always",
    summary = "Remove one job, in any state, or its dead letter. Gives the job as it was before.",
    request = FENCED_JOB, answer = JOB, run = cancel,
  },
  job_promote = {
    route = "POST /v1/queues/{name}/promote", method = "queue_promote", verb = "queue promote QUEUE ID", errors = { "not_found" },
    rights = { name = "write", searched_letters = "read" },
    audit = "always",
    summary = "End the delay of one job. Gives the job as it was; `behind` is the id of an earlier, blocking job with the same key.",
    request = ONE_JOB, answer = JOB, run = promote,
  },
  job_retry = {
    route = "POST /v1/queues/{name}/retry", method = "queue_retry_job", result = "count", rights = MOVES,
    errors = { "not_found", "contended", "fenced" },
    audit = "always",
    summary = "Put back one dead letter that came from this queue, or that this queue holds. Gives 1.",
    request = FENCED_JOB, answer = RETRIED, run = retry_job,
  },
  job_retry_all = {
    route = "POST /v1/queues/{name}/retry_all", method = "queue_retry", result = "count", verb = "queue retry QUEUE [ID]", rights = MOVES,
    errors = { "not_found", "fenced" },
    audit = "always",
    summary = "Put back the dead letters that came from this queue, and the dead letters that it holds. Gives how many.",
    request = schema.object({ name = NAME, fence = schema.FENCE }, "name"), answer = RETRIED, run = retry_all,
  },
  object_queues = {
    method = "queues", verb = "queue list [QUEUE]", rights = { name = "read", listed = "read" }, errors = { "not_found" },
    audit = "never",
    summary = "The jobs of each queue, or of one: `name`, and what `queue:counts` gives.",
    request = schema.object({ name = NAME, stale = schema.STALE }), answer = {},
    run = function(call, request)
      return request.name and list_one_queue(call, request) or list_queues(call, request)
    end,
  },
  queue_list = {
    route = "GET /v1/queues", rights = { name = "read", listed = "read" },
    audit = "never",
    summary = "Count the jobs of each queue that the caller may read, in the order of their names.",
    request = schema.object({ stale = schema.STALE }), answer = schema.object({ queues = schema.list("", COUNTS) }, "queues"),
    run = function(call, request)
      return { queues = list_queues(call, request) }
    end,
  },
  queue_counts = {
    route = "GET /v1/queues/{name}/counts", rights = { name = "read" }, errors = { "not_found" },
    audit = "never",
    summary = "Count the jobs of one queue, by their state.",
    request = schema.object({ name = NAME, stale = schema.STALE }, "name"), answer = COUNTS, run = count_queue,
  },
  object_queue_peek = {
    method = "queue_peek", verb = "queue peek QUEUE", rights = { name = "read" }, errors = { "not_found" },
    audit = "never",
    summary = "The first 10 or `count` ready jobs of a queue, without taking them: each as `queue:get` gives it.",
    request = schema.object({ name = NAME, count = COUNT, stale = schema.STALE }, "name"), answer = schema.list("", JOB),
    run = function(call, request)
      return list_jobs(call, tables.merged({ count = 10 }, request, { state = "ready" }), math.huge).jobs
    end,
  },
  object_queue_purge = {
    method = "queue_purge", verb = "queue purge QUEUE", rights = { name = "write" }, errors = { "not_found" },
    audit = "always",
    summary = "Empty a queue. Gives the number of items, including leased ones. `with_workflow` gives `count`, and a `workflow` that "
      .. "had jobs there.",
    request = schema.object({ name = NAME,
      with_workflow = schema.boolean("Answer with `count`, and a `workflow` that has put one of the first 1,000 jobs.") }, "name"),
    answer = {},
    run = function(call, request)
      local queue = call:find(request, QUEUE)
      local counts = must(queue:counts(call:reading(request)))
      local workflow = request.with_workflow and workflow_with_jobs(queue) or nil
      must(queue:clear({ timeout = call.timeout }))
      local count = counts.ready + counts.leased + counts.delayed + counts.waiting
      return request.with_workflow and { count = count, workflow = workflow } or count
    end,
  },
  object_queue_pause = {
    method = "queue_pause", verb = "queue pause QUEUE", rights = { name = "write", counted = "read" }, errors = { "not_found" },
    audit = pause_entry, audit_names = { "queue_pause", "queue_resume" },
    summary = "Pause a queue: no job can be reserved. `is_over` resumes it. `with_counts` gives its counts.",
    request = schema.object({ name = NAME, is_over = schema.boolean(""),
      with_counts = schema.boolean("Answer with the counts, if the caller may read them.") }, "name"), answer = {},
    run = function(call, request)
      local queue = call:find_queue(request)
      local is_done = must(queue[request.is_over and "resume" or "pause"](queue, { timeout = call.timeout }))
      if request.with_counts and call:may("counted", queue.name) then
        return queue:counts(tables.merged(call:rereading(), { try = true })) or is_done
      end
      return is_done
    end,
  },
}
