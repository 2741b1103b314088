--- The operations that start, read and steer the runs of workflows. An id may have slashes, so no path has one; its field is `run`,
-- because `id` numbers the requests of the control socket.
-- @module holt.api.operations.workflows
local archive = require("holt.workflow.store.archive")
local batches = require("holt.workflow.store.batches")
local calls = require("holt.api.call")
local controls = require("holt.workflow.admin.controls")
local deletion = require("holt.workflow.admin.deletion")
local listing = require("holt.workflow.admin.listing")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local once = require("holt.api.once")
local options = require("holt.util.options")
local producer = require("holt.workflow.store.producer")
local queue_options = require("holt.api.operations.queue_options")
local rerun = require("holt.workflow.admin.rerun")
local schema = require("holt.api.schema")
local selections = require("holt.workflow.admin.selection")
local signalling = require("holt.workflow.signalling")
local spans = require("holt.workflow.spans")
local steering = require("holt.workflow.admin.steering")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local trace_context = require("holt.trace.context")
local view = require("holt.workflow.admin.view")

local fail = calls.fail
local ANSWER_BYTES = 1 << 20 -- of the ids and errors in one list; the run that passes it is the last
local AT_MAX = 100000000000 -- seconds; a later time is one in milliseconds
local READS, WRITES = { workflow = "read" }, { workflow = "write" }
local WRITES_QUEUES = { workflow = "write", queue = "write" }
local QUEUE = { kinds = { "queue" }, any_codec = true }
local STATES = { "running", "waiting", "stuck", "done", "failed", "canceled" }

---@param description string
---@return holt.api.Schema
local function time(description)
  return { type = "number", description = description .. " Seconds since 1970." }
end

local NAME = schema.text("The name of the workflow: letters, digits, _ and -.", 100)
local RUN = tables.merged(schema.bytes("The id of the run.", 1024), { minLength = 1 })
local TENANT = schema.text("Only the runs of this tenant.", 255)
local SKIP = schema.text("The name of a record that the code lacks, to pass over; or of a stuck wait, to time out.", 200)
local REASON = schema.text("It becomes the run's error.", 1000)
local FORCE = schema.boolean("End it at once: nothing is undone, and its children and jobs continue.")
local AFTER = schema.text("The `cursor` of the previous page.", 4096)
local CURSOR = schema.text("Give it as `after` for the next page.")
local TRACEPARENT = schema.text("The W3C trace context of the caller, instead of that of the request. A malformed one is ignored.")
local TRACESTATE = schema.text("The W3C trace state that goes with `traceparent`.")
local PROGRESS = schema.object({ count = schema.integer("How many runs of this page were changed."), has_more = schema.boolean(""),
  cursor = CURSOR }, "count", "has_more")
local STORED = queue_options.queue_options.answer
local CHANGES = schema.object(controls.own(queue_options.queue_configure.request.properties.options.properties))
local RETRIED = schema.object({ count = schema.integer("How many runs were resumed.") }, "count")

local OUTCOME = {
  id = schema.bytes(""), state = { type = "string", enum = STATES },
  error = schema.bytes("Why it has failed, was canceled or is stuck; or the error of its last attempt."),
}
local SUMMARY = tables.merged(OUTCOME, { started = time("When it was started."), ended = time("When it ended."),
  version = schema.integer("The code version at its start."), tenant = schema.bytes(""),
  canceled_by = schema.bytes("Who has canceled it, such as `token ops`. A list of open runs does not have it.") })
local RESULT = { description = "What the function of a run that is done has returned." }

local STEP = schema.object({
  name = schema.bytes(""),
  kind = { type = "string", enum = { "step", "txn", "sleep", "wait", "child", "job", "each", "deadline", "undo" } },
  began = time("When it began."), ended = time("When it ended."), due = time("When the sleep ends, or the wait times out."),
  value = { description = "Its first result, while the run is open." },
  error = schema.bytes("The child or job has failed, or the transaction was aborted."),
  signals = schema.list("What the wait is for.", schema.text("")), signal = schema.bytes("What the wait has got."),
  target = schema.bytes("The workflow of the child, or the queue of the job."), id = schema.bytes("Of the child or job."),
  is_stuck = schema.boolean("The child is stuck."), attempts = schema.integer("Of a job that has ended, with the one that succeeded."),
  last_error = schema.bytes("The start of the error of that job's last failed attempt, or a note that the expired job may have run."),
  counts = { type = "object", description = "The items of `w:each`: `begun`, `done`, `failed`, and for a list `total`." },
}, "name", "kind", "began")

local ATTEMPTED = schema.object({
  name = schema.bytes(""), kind = schema.text("step, txn, undo, each, or function for errors outside steps."),
  began = time("When its first attempt began."), attempts = schema.integer("With the one that succeeded."),
  error = schema.bytes("The start of its last error, also after a success."),
  version = schema.integer("The code version of its last attempt."), worker = schema.bytes("The node of its last attempt."),
}, "name", "kind", "began", "attempts")

local PHASE = schema.object({
  state = schema.text("queued for a worker, working, backoff, stuck, or retrying for all but the last five failed attempts."),
  step = schema.bytes(""), began = time("When it began."), ended = time("When it ended."),
  has_failed = schema.boolean("This attempt has failed."),
}, "state", "began")

local HOLD = schema.object({
  kind = schema.text("pause, limit, key, worker, code, quota, child, job, signal, time, backoff, stuck, outbox or journal."),
  text = schema.bytes(""),
  tenant = schema.bytes("The tenant that is paused."), step = schema.bytes("The step that waits."),
  target = schema.bytes("The workflow or queue of `id`, the outbox, or the journal."),
  id = schema.bytes("The child, the job, or the run that has the key."),
}, "kind", "text")

local INFO = schema.object(tables.merged(SUMMARY, {
  held_by = HOLD, key = schema.bytes(""), priority = schema.integer(""),
  reruns = schema.integer("How often it was run again."),
  trace_id = schema.text("The id of its trace, if it is in one: 32 hex digits."),
  is_trimmed = schema.boolean("Its input and steps were dropped to make room."),
  workflow = schema.text(""), input = { description = "As it was given." },
  result = RESULT, attempts = schema.integer("Of the current step."), is_canceled = schema.boolean("The run is undoing its steps."),
  parent = schema.object({ workflow = schema.text(""), id = schema.bytes("") }, "workflow", "id"),
  inbox = schema.list("Signals that no wait has taken.",
    schema.object({ name = schema.bytes(""), value = { description = "As it was given." }, at = time("When it arrived.") }, "name", "at")),
  steps = schema.list("In the order in which they began.", STEP),
  attempted = schema.list("The steps, transactions and compensations that have started, even without a record.", ATTEMPTED),
  timeline = schema.list("Where its time has gone, beside the waits in `steps`.", PHASE),
}), "id", "state", "started", "workflow", "inbox", "steps")

local COUNTS = schema.object({
  name = schema.text(""), running = schema.integer("Runs that are with a worker, or ready for one."),
  waiting = schema.integer("Runs that wait for a time, a signal, a child, a job, their key or their next attempt."),
  stuck = schema.integer("Runs that wait for `retry` or `cancel`."),
  failing = schema.integer("Running and waiting runs whose last attempt has failed."),
}, "name", "running", "waiting", "stuck", "failing")

---The workflows that the caller may see.
---@param call holt.api.Call
---@param request table
---@return holt.RunCounts[]
local function list_workflows(call, request)
  if not request.stale then
    must(call:cluster():barrier(call.timeout))
  end
  return lists.filter(must(call:cluster():workflows({ timeout = call.timeout })), function(counts)
    return not call:lacks_of_workflow(counts.name)
  end)
end

---The node keeps the objects of a handle open, so a name that no workflow has gets no handle.
---@param call holt.api.Call
---@param request table
---@param may_be_new? boolean
---@return holt.Workflow
local function open(call, request, may_be_new)
  if request.run and request.run:find("\0", 1, true) then
    fail("invalid", "the id of a run has no zero byte")
  elseif request.skip and (request.skip == "" or request.skip:find("\0", 1, true)) then
    fail("invalid", "'skip' is the name of a step, which is not empty and has no zero byte")
  elseif request.tenant and schema.problem(request.tenant, TENANT, "tenant") then -- The shell's fields have no limits.
    fail("invalid", "the name of a tenant has 1 to %d bytes", TENANT.maxLength)
  elseif not may_be_new then
    local is_there, err = pcall(call.find, call, { name = store.names(request.name).jobs, stale = request.stale }, QUEUE)
    if not is_there and err.code == "not_found" then
      local near = options.nearest(request.name, lists.pluck(list_workflows(call, { stale = true }), "name"))
      fail("not_found", "there is no workflow '%s'; %s", request.name, near and ("did you mean '%s'?"):format(near)
        or "check the name, or start its first run")
    elseif not is_there then
      error(err, 0)
    end
  end
  return call:cluster():workflow(request.name)
end

---@param call holt.api.Call
---@param request table
---@return holt.RunInfo
local function find_run(call, request)
  local workflow = open(call, request) --[[@as any]]
  return must(workflow:get(request.run, call:reading(request))) or error(store.not_found(workflow, request.run), 0)
end

---@param call holt.api.Call
---@param request table
---@return holt.RunPage
local function list_runs(call, request)
  local workflow = open(call, request) --[[@as any]]
  local selection = { state = request.state, tenant = request.tenant, after = request.after, limit = request.count,
    prefix = request.prefix, since = request.since, before = request.before }
  local problem = listing.problem(selection)
  if problem then
    fail("invalid", "%s", problem)
  end
  return listing.read_page(workflow.store, tables.merged(call:reading(request), selection), ANSWER_BYTES)
end

---Whether this node is a producer's client. It cannot record an Idempotency-Key, so a request with one is left to be denied.
---@param call holt.api.Call
---@param workflow any
---@return boolean
local function asks_member(call, workflow)
  return not call.caller.key and producer.needs_member(workflow, "write")
end

---@param request table
---@return string|nil context
local function parent_of(request)
  return trace_context.parse(request.traceparent, request.tracestate) or spans.current()
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function start(call, request)
  if request.at and request.delay then
    fail("invalid", "the run has both 'at' and 'delay'; give one of them")
  elseif request.key_seed == "" then -- The shell's fields have no limits.
    fail("invalid", "'key_seed' is empty")
  end
  local is_known = pcall(call.find, call, { name = store.names(request.name).jobs, stale = true }, QUEUE)
  local workflow, answer = open(call, request, true) --[[@as any]], { is_first = not is_known or nil }
  local parent = parent_of(request)
  local how = { delay = request.delay, at = request.at, priority = request.priority, key = request.key, tenant = request.tenant,
    key_seed = request.key_seed }
  if asks_member(call, workflow) then
    how.timeout = call.timeout
    answer.is_new = must(workflow.internal.start_alone(workflow, request.run, request.input, how, parent))
    return answer
  end
  must(once.commit(call, workflow, answer, function(t)
    answer.is_new = workflow.internal.start(workflow, t, request.run, request.input, how, parent)
  end))
  return answer
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function signal(call, request)
  local workflow, parent = open(call, request) --[[@as any]], parent_of(request)
  local message = must(signalling.message("workflow:signal", request.run, request.signal, request.value, { id = request.signal_id }))
  if not call.caller.key then
    return { is_open = must(signalling.send_message(workflow, request.run, message, call.timeout, parent)) }
  end
  local function commit(part)
    return batches.commit(workflow, request.run, call.timeout, part)
  end
  return once.commit_part(call, commit, function(_, inbox)
    local is_open, err = signalling.add(inbox, message, parent)
    if err then
      return nil, err
    end
    return { is_open = is_open }
  end)
end

---A forced cancel puts the run into the archive of its workflow.
---@param call holt.api.Call
---@param request table
local function reach_archive(call, request)
  if request.force and call.caller.may then
    local workflow = open(call, request) --[[@as any]]
    call:reach("queue", (must(workflow.store.runs:get(archive.KEY))))
  end
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function cancel(call, request)
  reach_archive(call, request)
  local parent = request.force and call.caller.may and find_run(call, request).parent
  if parent then -- a forced end is written into the parent's record
    call:reach_workflow(parent.workflow)
  end
  local how = { reason = request.reason, force = request.force, timeout = call.timeout }
  local is_open, err, is_unchanged = steering.cancel(open(call, request) --[[@as any]], call:actor(), request.run, how)
  call.has_changed_nothing = is_unchanged
  return { is_open = (must(is_open, err)) }
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function retry(call, request)
  local count = must(open(call, request):retry(request.run, { skip = request.skip, timeout = call.timeout }))
  if count == 0 and request.run then
    fail("not_found", "run '%s' of workflow '%s' is not stuck; its state is %s", request.run, request.name,
      find_run(call, request).state)
  end
  return { count = count }
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function run_again(call, request)
  local workflow = open(call, request) --[[@as any]]
  local answer = {}
  must(once.commit(call, workflow, answer, function(t)
    answer.is_new = rerun.write(t, workflow, request.run)
  end))
  return answer
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function delete(call, request)
  local workflow = open(call, request) --[[@as any]]
  local how = { timeout = call.timeout, has_rules = call.caller.may ~= nil }
  function how.check_workflow(name)
    call:reach_workflow(name)
  end
  function how.check_queue(name)
    call:reach("queue", name)
  end
  local was_kept = must(deletion.run(workflow.store, request.run, how))
  call.has_changed_nothing = not was_kept
  return { was_kept = was_kept }
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function result(call, request)
  return call:wait(request.wait, function(seconds)
    local waiting = { linearizable = not request.stale, timeout = call.timeout, wait = seconds }
    local is_done, value = open(call, request):result(request.run, waiting)
    if is_done == nil and value.code ~= "timeout" and value.code ~= "stuck" then
      error(value, 0)
    end
    return is_done and { id = request.run, state = "done", result = value } or nil
  end) or must(view.outcome(open(call, request) --[[@as any]], request.run, call.timeout))
end

---@param call holt.api.Call
---@param request table
---@return holt.workflow.Progress
local function cancel_page(call, request)
  if not (request.tenant or request.state) then
    fail("invalid", "give a tenant or a state; the state 'open' cancels all runs")
  end
  local workflow = open(call, request) --[[@as any]]
  local how = { after = request.after }
  reach_archive(call, request)
  if request.force and call.caller.may then
    function how.check_workflow(name)
      call:reach_workflow(name)
    end
  end
  return (must(steering.cancel_selected(workflow, call:actor(), tables.merged(request, { timeout = call.timeout }), how)))
end

---@param call holt.api.Call
---@param request table
---@return holt.workflow.Progress
local function retry_page(call, request)
  if request.skip and request.state == "failing" then
    fail("invalid", "'skip' is only for stuck runs")
  end
  local workflow = open(call, request) --[[@as any]]
  return (must(steering.retry_selected(workflow, tables.merged(request, { timeout = call.timeout }), { after = request.after })))
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function read_options(call, request)
  open(call, request)
  local answer = queue_options.queue_options.run(call, { name = store.names(request.name).jobs, stale = request.stale })
  answer.options = controls.own(answer.options)
  return answer
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function configure(call, request)
  local problem = controls.problem(request.name, request.options)
  if problem then
    fail("invalid", "%s", problem)
  end
  must(open(call, request):configure(request.options, { timeout = call.timeout }))
  call.has_written = true
  return read_options(call, { name = request.name, stale = true })
end

---@param method "pause"|"resume"
---@return fun(call: holt.api.Call, request: table): table
local function pausing(method)
  return function(call, request)
    local workflow = open(call, request)
    must(workflow[method](workflow, { tenant = request.tenant, seconds = request.seconds, timeout = call.timeout }))
    call.has_written = true
    return read_options(call, { name = request.name, stale = true })
  end
end

---@type table<string, table>
return {
  workflows = {
    route = "GET /v1/workflows", method = "workflows", verb = "workflow list [WORKFLOW]", rights = READS, errors = { "not_found" },
    audit = "never",
    summary = "Count the open runs of each workflow that the caller may read, or of one. Gives `workflows`.",
    request = schema.object({ name = NAME, stale = schema.STALE }),
    answer = schema.object({ workflows = schema.list("In the order of their names.", COUNTS) }, "workflows"),
    run = function(call, request)
      return { workflows = request.name and { (must(open(call, request):counts(call:reading(request)))) } or list_workflows(call, request) }
    end,
  },
  workflow_runs = {
    route = "GET /v1/workflows/{name}/runs", method = "workflow_runs", verb = "workflow runs WORKFLOW", rights = READS,
    aliases = { "workflow_runs_ended" },
    errors = { "not_found" },
    audit = "never",
    summary = "List a page of 100 or `count` open runs, or runs by state, tenant, id and time. Gives `runs`, `has_more` and `cursor`.",
    request = schema.object({ name = NAME, count = schema.integer("At most this many.", 1, 1000), stale = schema.STALE,
      tenant = TENANT, after = AFTER,
      prefix = schema.bytes("Only the runs whose ids begin with this. A page of open runs may then be short, and have `has_more`.", 1024),
      since = schema.seconds("Only the runs that ended at this time or later, in seconds since 1970.", 0, AT_MAX),
      before = schema.seconds("Only those that ended before this time. With either, runs are sorted by their end.", 0, AT_MAX),
      state = { type = "string", enum = listing.FILTERS, description = "Only runs in this state." } }, "name"),
    answer = schema.object({ runs = schema.list("", schema.object(SUMMARY, "id", "state", "started")), has_more = schema.boolean(""),
      cursor = CURSOR }, "runs", "has_more"),
    run = list_runs,
  },
  workflow_run = {
    route = "GET /v1/workflows/{name}/run", method = "workflow_run", verb = "workflow get WORKFLOW RUN", rights = READS,
    errors = { "not_found" },
    audit = "never",
    summary = "Read one run, with its steps, its inbox, and what it waits for.",
    request = schema.object({ name = NAME, run = RUN, stale = schema.STALE }, "name", "run"), answer = INFO, run = find_run,
  },
  workflow_result = {
    route = "GET /v1/workflows/{name}/result", method = "workflow_result", verb = "workflow result WORKFLOW RUN", rights = READS,
    errors = { "not_found" },
    is_for_producers = true,
    audit = "never",
    summary = "Tell the `state`, `result` and `error` of a run. With `wait` it is a long poll, until the run has ended or is stuck.",
    request = schema.object({ name = NAME, run = RUN, wait = schema.seconds("Seconds to wait. Default 0.", 0, 20), stale = schema.STALE },
      "name", "run"),
    answer = schema.object(tables.merged(OUTCOME, { result = RESULT }), "id", "state"),
    run = result,
  },
  workflow_start = {
    route = "POST /v1/workflows/{name}/runs", method = "workflow_start", verb = "workflow start WORKFLOW RUN [INPUT]", rights = WRITES,
    aliases = { "workflow_start_seeded" },
    errors = { "contended" }, is_atomic = true,
    is_for_producers = true,
    audit = "manual",
    summary = "Start a run, also before any node works on the workflow. Gives `is_new`.",
    request = schema.object({ name = NAME, run = tables.merged(RUN, { maxLength = 255 }), input = { description = "Any JSON value." },
      key = schema.text("Runs of one key run one after the other. A stuck run lets the next begin, unless it waits for compatible code.",
        1024),
      tenant = schema.text("Within a priority, tenants take turns.", 255),
      key_seed = schema.text("The run's idempotency keys derive from this text and the workflow's name. Give an invoice number, say.",
        1024),
      delay = schema.seconds("Seconds until it begins.", 0),
      at = schema.seconds("Instead of `delay`: when it begins, in seconds since 1970.", 0, AT_MAX),
      priority = schema.integer("The highest go first. Default 0.", -100, 100),
      traceparent = TRACEPARENT, tracestate = TRACESTATE,
    }, "name", "run"),
    answer = schema.object({ is_new = schema.boolean("False: a run with this id is open or kept, and nothing has changed."),
      is_first = schema.boolean("No node has declared or used this workflow before: check its name.") }, "is_new"),
    run = start,
  },
  workflow_signal = {
    route = "POST /v1/workflows/{name}/signal", method = "workflow_signal", verb = "workflow signal WORKFLOW RUN SIGNAL [VALUE]",
    rights = WRITES, errors = { "not_found", "contended" }, is_atomic = true,
    is_for_producers = true,
    audit = "manual",
    summary = "Put a signal into the inbox of a run. Gives `is_open`.",
    request = schema.object({ name = NAME, run = RUN, signal = schema.text("Its name.", 200), value = { description = "Any JSON value." },
      signal_id = schema.text("The signal is dropped if one of the run's last 100 signals had this id.", 200),
      traceparent = TRACEPARENT, tracestate = TRACESTATE,
    }, "name", "run", "signal"),
    answer = schema.object({ is_open = schema.boolean("False: the run had ended, and has not got the signal.") }, "is_open"),
    run = signal,
  },
  workflow_cancel = {
    route = "POST /v1/workflows/{name}/cancel", method = "workflow_cancel", verb = "workflow cancel WORKFLOW [RUN]",
    rights = WRITES_QUEUES,
    errors = { "not_found", "contended" },
    audit = "always",
    summary = "Have a run undo its steps and end. Gives `is_open`.",
    request = schema.object({ name = NAME, run = RUN, reason = REASON, force = FORCE }, "name", "run"),
    answer = schema.object({ is_open = schema.boolean("False: the run had ended before.") }, "is_open"),
    run = cancel,
  },
  workflow_retry = {
    route = "POST /v1/workflows/{name}/retry", method = "workflow_retry", rights = WRITES, errors = { "not_found", "contended" },
    audit = "always",
    summary = "Resume one stuck run. Gives `count`, which is 1.",
    request = schema.object({ name = NAME, run = RUN, skip = SKIP }, "name", "run"), answer = RETRIED, run = retry,
  },
  workflow_rerun = {
    route = "POST /v1/workflows/{name}/rerun", method = "workflow_rerun", verb = "workflow rerun WORKFLOW RUN", rights = WRITES,
    errors = { "not_found", "contended" }, is_atomic = true,
    audit = "always",
    summary = "Run an ended run again, with its input and with new idempotency keys. Gives `is_new`.",
    request = schema.object({ name = NAME, run = RUN }, "name", "run"),
    answer = schema.object({ is_new = schema.boolean("False: the run is open, and nothing has changed.") }, "is_new"),
    run = run_again,
  },
  workflow_delete = {
    route = "POST /v1/workflows/{name}/delete", method = "workflow_delete", verb = "workflow delete WORKFLOW RUN", rights = WRITES_QUEUES,
    errors = { "not_found", "contended", "locked" },
    audit = "always",
    summary = "Delete an ended run, with its children and what its jobs have left. Gives `was_kept`.",
    request = schema.object({ name = NAME, run = RUN }, "name", "run"),
    answer = schema.object({ was_kept = schema.boolean("False: the workflow had no such run. Its remains are deleted too.") }, "was_kept"),
    run = delete,
  },
  workflow_cancel_page = {
    route = "POST /v1/workflows/{name}/cancel_page", method = "workflow_cancel_page", rights = WRITES_QUEUES,
    errors = { "not_found", "contended" },
    audit = "always",
    summary = "Cancel a page of the open runs of a tenant or state. Gives `count`, `has_more` and `cursor`.",
    request = schema.object({ name = NAME, tenant = TENANT, after = AFTER, reason = REASON, force = FORCE,
      state = { type = "string", enum = selections.STATES, description = "Only runs in this state." } }, "name"),
    answer = PROGRESS, run = cancel_page,
  },
  workflow_retry_page = {
    route = "POST /v1/workflows/{name}/retry_page", method = "workflow_retry_page", rights = WRITES, errors = { "not_found", "contended" },
    audit = "always",
    summary = "Resume a page of the stuck or failing runs, of all tenants or of one. Gives `count`, `has_more` and `cursor`.",
    request = schema.object({ name = NAME, tenant = TENANT, after = AFTER, skip = SKIP,
      state = { type = "string", enum = steering.RETRY_STATES, description = "Default: stuck." } }, "name"),
    answer = PROGRESS, run = retry_page,
  },
  workflow_pause = {
    route = "POST /v1/workflows/{name}/pause", method = "workflow_pause", verb = "workflow pause WORKFLOW", rights = WRITES,
    errors = { "not_found" },
    audit = "always",
    summary = "Stop workers from taking runs, or those of one tenant, for `seconds` or until a resume.",
    request = schema.object({ name = NAME, tenant = TENANT, seconds = schema.seconds("Default: until a resume.", 0) }, "name"),
    answer = STORED, run = pausing("pause"),
  },
  workflow_resume = {
    route = "POST /v1/workflows/{name}/resume", method = "workflow_resume", verb = "workflow resume WORKFLOW", rights = WRITES,
    errors = { "not_found" },
    audit = "always",
    summary = "End the pause of a workflow, or of one tenant.",
    request = schema.object({ name = NAME, tenant = TENANT }, "name"), answer = STORED, run = pausing("resume"),
  },
  workflow_options = {
    route = "GET /v1/workflows/{name}/options", method = "workflow_options", verb = "workflow options WORKFLOW", rights = READS,
    errors = { "not_found" },
    audit = "never",
    summary = "Read the options that are stored with a workflow, and whether it is paused.",
    request = schema.object({ name = NAME, stale = schema.STALE }, "name"), answer = STORED, run = read_options,
  },
  workflow_configure = {
    route = "PATCH /v1/workflows/{name}/options", method = "workflow_configure", rights = WRITES, errors = { "not_found" },
    audit = "always",
    summary = "Change stored options of a workflow, all in one step. `false` removes an option.",
    request = schema.object({ name = NAME, options = CHANGES }, "name", "options"), answer = STORED, run = configure,
    doubt = queue_options.queue_configure.doubt,
  },
  workflow_retry_all = {
    route = "POST /v1/workflows/{name}/retry_all", method = "workflow_retry_all", verb = "workflow retry WORKFLOW [RUN]", rights = WRITES,
    errors = { "not_found", "contended" },
    audit = "always",
    summary = "Resume all stuck runs. Gives their `count`.",
    request = schema.object({ name = NAME }, "name"), answer = RETRIED, run = retry,
  },
}
