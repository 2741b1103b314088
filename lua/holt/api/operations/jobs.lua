--- The operations of producers and workers. Each takes a batch, and no member remembers a lease that it has handed out.
-- @module holt.api.operations.jobs
local calls = require("holt.api.call")
local core = require("holt.core")
local fields = require("holt.jobs.fields")
local jobs = require("holt.jobs.job")
local json = require("holt.json")
local lease_texts = require("holt.objects.lease")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local once = require("holt.api.once")
local schema = require("holt.api.schema")
local tables = require("holt.util.tables")
local trace = require("holt.trace")
local trace_fields = require("holt.jobs.trace_fields")
local txn_objects = require("holt.objects.txn.objects")
local uuid = require("holt.uuid")

local fail, is_exact = calls.fail, core.json_is_exact
local ACK = object.ops("queue").ack
local BATCH_MAX = 1000
local AT_MAX = 1e11 -- seconds; a later time is one in milliseconds
local ALL_LOST = "queue '%s': the lease has ended: it has expired, or the job was finished or canceled. Another worker may have the job"

local NAME = schema.text("The name of the queue.", 255)
local BODY, ID = { description = "Any JSON value but null." }, "The id that it was put with, else its number."
local LEASES = schema.list("The leases, as reserve gave them.", schema.text("", 64), 1, BATCH_MAX)
local VISIBILITY = schema.seconds("Seconds from now until the lease ends. Default: the stored option of the queue, else 30.", 0.05)
local COUNT = schema.integer("At most this many. Default 1.", 1, BATCH_MAX)
local WORKER = schema.text("A name for this worker, which `get` shows as the holder of its jobs.", 64)
local TRACEBACK = schema.text("The stack and the causes of the error; the first 16,000 bytes are kept.")
local LOST = schema.object({ lost = schema.list("The leases that had ended. If all had, the status is 409.", schema.text("")) }, "lost")
local RESERVED = {
  jobs = schema.list("Empty if there is none.", schema.object({
    lease = schema.text("For ack, nack and extend, at any member."), id = schema.bytes(ID), key = schema.bytes(""), body = BODY,
    attempts = schema.integer("With this attempt."), fence = schema.integer("Rises with each lease."),
    error = schema.bytes("Why the last attempt failed."), tenant = schema.bytes(""),
    unique_key = schema.text("For other systems: the same at each attempt, and unlike that of any other job."),
    idempotency_key = schema.bytes("Only the job of a workflow's run has it, and it equals `unique_key`. Use that field."),
    trace_id = schema.text("Of its trace, if it has one."), traceparent = schema.text("The W3C context of its put."),
    tracestate = schema.text(""),
  }, "lease", "id", "body", "attempts", "fence")),
  visibility = { type = "number", description = "The seconds of the leases, if there are jobs." },
  timeout = { type = "number", description = "The queue's option: the seconds after which a worker should nack its job." },
  arriving = schema.object({
    leases = schema.list("An answer above 16 KiB begins with its leases, to extend while the jobs arrive.", schema.text("")),
    visibility = { type = "number", description = "The seconds of the leases." },
  }, "leases", "visibility"),
  keeps_results = schema.boolean("True if the result of any of these jobs is wanted."),
}

---@param field holt.JobField
---@return holt.api.Schema
local function schema_of(field)
  local text = fields.text(field, "api")
  if field[1] == "seconds" then
    return schema.seconds(text, 0, field.is_time and AT_MAX or nil)
  elseif field[1] == "integer" then
    return schema.integer(text, field.min --[[@as integer]], field.max --[[@as integer]])
  end
  return schema.text(text, field.is_option and field.bytes or nil)
end

local TAKEN = fields.with(fields.JOB, "api")
local NEW_JOB = schema.object(tables.merged(fields.by_name(TAKEN, schema_of), { body = BODY }), "body")
local IS_OPTION = lists.set(lists.pluck(fields.with(TAKEN, "is_option"), "name"))

---The caller has made the producer span of a job with a context of its own.
---@param t any
---@param job table
local function set_parent(t, job)
  local context = trace_fields.context_of(job)
  if context then
    t.draft:set_context(context)
  end
end

---A record has its answer before the commit. So a job without an id gets a UUID, and the commit marks the duplicates in the record.
---@param call holt.api.Call
---@param request table
---@return table answer
local function put(call, request)
  local queue, given, is_recorded = call:open("queue", request), request.jobs, call.caller.key ~= nil
  local ids, duplicates, receipts, may_be_duplicate = {}, {}, {}, false
  for i = 1, #given do
    local job = given[i]
    if job.at and job.delay then
      fail("invalid", "'jobs[%d]' has both 'at' and 'delay'; give one of them", i - 1)
    elseif job.expires and job.expires_at then
      fail("invalid", "'jobs[%d]' has both 'expires' and 'expires_at'; give one of them", i - 1)
    elseif job.id then
      ids[i], may_be_duplicate = job.id, true
    elseif is_recorded then
      ids[i] = uuid.v7()
    end
    duplicates[i] = false
  end
  must(once.write(call, queue, { ids = ids, duplicates = duplicates }, function(t)
    local bare = { remember = 0 } -- The jobs that have only a body share these options.
    for i = 1, #given do
      local job, opts = given[i], bare
      if next(job) ~= "body" or next(job, "body") then
        opts = {}
        for name, value in pairs(job) do
          if IS_OPTION[name] then
            opts[name] = value
          end
        end
        if not job.id then -- No other put can have the UUID that this job may get.
          opts.remember = 0
        end
      end
      opts.id = ids[i]
      receipts[i] = t:put(queue, job.body, opts)
      if job.traceparent then
        set_parent(t, job)
      end
    end
    if may_be_duplicate then
      return "duplicates"
    end
  end))
  if is_recorded and not may_be_duplicate then -- Each job has the id that was made for it.
    return { ids = schema.rendered(ids), duplicates = schema.rendered(duplicates) }
  end
  local numbers, has_nameless = {}, false
  for i = 1, #receipts do
    local receipt = receipts[i]
    has_nameless = has_nameless or not ids[i]
    ids[i], duplicates[i], numbers[i] = receipt.id, receipt.is_duplicate, receipt.number
  end
  call.has_changed_nothing = may_be_duplicate and not lists.find(duplicates, false)
  return { ids = ids, duplicates = duplicates, numbers = has_nameless and numbers or nil }
end

---Detach a job, and describe it for the answer of a reserve.
---@param job any
---@return table shown
---@return boolean is_exact Whether JSON can say it as it is.
local function hand_out(job)
  local id, body = job.id, job.body
  local shown = { lease = jobs.detach(job), id = id, body = body, attempts = job.attempts, fence = job.fence, unique_key = job.unique_key }
  local has_texts = job.key or job.error or job.tenant
  if job.has_owner_key or has_texts or job.trace_context then -- Without these fields, the table is half as large.
    shown.key, shown.error, shown.tenant = job.key, job.error, job.tenant
    shown.idempotency_key = job.has_owner_key and job.unique_key or nil
    trace_fields.add(shown, job.trace_context)
    return shown, is_exact(shown)
  end
  return shown, is_exact(id) and is_exact(body)
end

---Hand out the jobs that a call has leased. They go back if its caller has left, or has lost the right to them meanwhile.
---@param call holt.api.Call
---@param queue any
---@param taken any[]
---@param has_left? boolean
---@return table answer
---@return string? denied The dead letter queue to which the caller lacks the right.
local function deliver(call, queue, taken, has_left)
  local dead = queue.internal.dead_letter_queue(queue)
  local is_denied = dead and not call:may_reach("dead_letters", dead)
  local list = {}
  local is_kept
  local are_exact = true
  for i = 1, #taken do
    local job = taken[i]
    is_kept = job.is_kept or is_kept
    if has_left or is_denied then
      job:give_back()
    else
      local shown, is_job_exact = hand_out(job)
      list[i] = shown
      are_exact = are_exact and is_job_exact
    end
  end
  if not list[1] then
    return { jobs = list }, is_denied and dead or nil
  elseif are_exact then
    schema.rendered(list)
  end
  return { jobs = list, visibility = taken[1].visibility, timeout = queue.policy.timeout, keeps_results = is_kept }
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function reserve(call, request)
  local _ <close> = trace.is_on and trace.suppress() -- The caller makes the spans of these attempts.
  local queue = call:open("queue", request)
  call:reach("dead_letters", queue.internal.dead_letter_queue(queue))
  local taken = call:wait(request.wait, function(seconds)
    local leased, err = queue:reserve_many(request.count or 1, { wait = seconds, visibility = request.visibility, worker = request.worker })
    local is_conflict = err and err.code == "option_conflict"
    if is_conflict and seconds > 0 and call:is_outdated() then -- The next poll opens the queue with its new codec.
      return nil
    end
    return (must(leased, err))
  end)
  call:keep_handle()
  local answer, denied = deliver(call, queue, taken or {}, call.has_left)
  call:reach("dead_letters", denied) -- The options may have changed during the wait.
  return answer
end

---@param answer table Of a reserve.
---@return table|nil preface
local function announce_leases(answer)
  if not (answer.jobs and answer.jobs[1]) then -- An ack can be long without jobs.
    return nil
  end
  local leases = lists.pluck(answer.jobs, "lease")
  return { arriving = { leases = leases, visibility = answer.visibility } }
end

---@param job holt.Job
---@param has_stopped boolean The worker is done with the job. If it was canceled, this frees its key.
---@return boolean
local function is_lost(job, has_stopped)
  if job:confirm() ~= false then
    return false
  elseif has_stopped then
    jobs.let_go(job)
  end
  return true
end

---A transaction names only its first lease that has ended. Ask about all, at once, and take out those that have ended.
---@param held table<integer, holt.Job>
---@param has_stopped boolean
local function sift(held, has_stopped)
  local questions = {}
  for i, job in pairs(held) do
    questions[i] = core.go_quiet(is_lost, job, has_stopped)
  end
  for i, question in pairs(questions) do
    if select(2, question:join()) == true then
      held[i] = nil
    end
  end
end

---@param list any[]|nil It has an item or null for each lease.
---@param place integer
---@return boolean
local function is_given(list, place)
  return list ~= nil and list[place] ~= json.null
end

---@param request table Of an ack.
local function check_results(request)
  for _, name in ipairs { "results", "not_kept" } do
    if request[name] and #request[name] ~= #request.leases then
      fail("invalid", "'%s' has %d items for %d leases; give null for a job that has none", name, #request[name], #request.leases)
    end
  end
  for i = 1, #request.leases do
    if is_given(request.not_kept, i) and is_given(request.results, i) then
      fail("invalid", "'leases[%d]' has both a result and a reason in 'not_kept'; give one of them", i - 1)
    end
  end
end

---Do one step with each lease that still holds, in one transaction.
---@param call holt.api.Call
---@param request table
---@param step "ack"|"nack"|"snooze"|"fail"|"extend" The method of the transaction.
---@param argument? any For all leases; or a function of the place of one.
---@return table answer
local function finish(call, request, step, argument)
  local queue, leases = call:open("queue", request), request.leases
  local held, is_taken, is_computed = {}, {}, type(argument) == "function"
  for i = 1, #leases do
    local lease = leases[i]
    if not is_taken[lease] then
      local job, err = queue:attach(lease)
      held[i] = job or error(err, 0)
      jobs.set_traceback(held[i], request.traceback)
      if is_given(request.not_kept, i) then
        jobs.set_not_kept(held[i], request.not_kept[i])
      end
      is_taken[lease] = step ~= "extend"
    end
  end
  while next(held) do
    local answer = { lost = json.array({}) }
    for i = 1, #leases do
      if not held[i] then
        table.insert(answer.lost, leases[i])
      end
    end
    local committed, err = once.write(call, queue, answer, function(t)
      for i = 1, #leases do
        if held[i] then
          t[step](t, held[i], is_computed and argument(i) or argument)
        end
      end
    end)
    if committed or not (err and err.is_lost) then
      return must(committed, err) and answer
    end
    sift(held, step ~= "extend")
  end
  return fail("fenced", ALL_LOST, queue.name)
end

---Acknowledge jobs without results and without a record. This needs no jobs and no conditions: the cluster refuses each ack whose lease
---has ended, and that frees the key of a canceled job.
---@param call holt.api.Call
---@param request table
---@return table answer
local function acknowledge(call, request)
  local queue, leases = call:open("queue", request), request.leases
  local numbers, fences = {}, {}
  for i = 1, #leases do
    local number, fence = lease_texts.read(call.node, "queue", queue.name, leases[i])
    numbers[i], fences[i] = number or error(fence, 0), fence
  end
  local lost, settled = json.array({}), 0
  local function on_result(is_done)
    settled = settled + 1
    if not is_done then
      table.insert(lost, leases[settled])
    end
  end
  must(once.write(call, queue, {}, function(t)
    local draft, place = txn_objects.enter(t --[[@as holt.TxnRun]], queue, "ack", txn_objects.QUEUE)
    for i = 1, #leases do
      draft:operate(place, ACK, on_result, nil, numbers[i], fences[i])
    end
  end))
  if #lost == #leases then
    fail("fenced", ALL_LOST, queue.name)
  end
  return { lost = lost }
end

---@param call holt.api.Call
---@param request table
---@return table answer
local function ack(call, request)
  local results = request.results
  if not (results or request.not_kept or call.caller.key) then
    return acknowledge(call, request)
  end
  check_results(request)
  -- An ack without options takes a short path in C, which does not look for a reason.
  return finish(call, request, "ack", (results or request.not_kept) and function(i)
    return is_given(results, i) and { result = results[i] } or {}
  end)
end

---Only the ack can fail this request. If the reserve would wait or fail, there are no jobs, and the caller's next reserve learns why.
---@param call holt.api.Call
---@param request table
---@return table answer
local function ack_and_reserve(call, request)
  if call.caller.key then
    fail("invalid", "an ack with 'reserve' takes no Idempotency-Key; send it without one, or reserve in a request of its own")
  end
  local queue = call:open("queue", request)
  local dead = queue.internal.dead_letter_queue(queue)
  local begun
  if not dead or call:may_reach("dead_letters", dead) then
    begun = queue.internal.begin_reserve(queue, request.reserve)
  end
  local pending <close> = begun
  if not pending then
    return { lost = ack(call, request).lost, jobs = {} }
  end
  local lost = ack(call, request).lost
  local taken = pending:take()
  local answer = deliver(call, queue, taken, call:has_caller_left())
  answer.lost = lost
  return answer
end

---@type table<string, table>
return {
  job_put = {
    route = "POST /v1/queues/{name}/jobs", method = "queue_put", verb = "queue put QUEUE BODY", aliases = { "queue_put_until" },
    rights = { name = "write" }, is_atomic = true,
    is_for_producers = true,
    audit = "manual",
    summary = "Put jobs into a queue, all in one step.",
    request = schema.object({ name = NAME, jobs = schema.list("", NEW_JOB, 1, BATCH_MAX) }, "name", "jobs"),
    answer = schema.object({ ids = schema.list("The id of each job.", schema.text(ID)),
      duplicates = schema.list("For each job, whether it was skipped as a duplicate.", schema.boolean("")),
      numbers = schema.list("If a job has no id: the number of each. A later id can take over its digits, never the number.",
        schema.integer("")),
    }, "ids", "duplicates"),
    run = put,
  },
  job_reserve = {
    route = "POST /v1/queues/{name}/reserve", rights = { name = "write", dead_letters = "write" },
    audit = "never",
    summary = "Lease the next jobs. With `wait` it is a long poll, which ends with the first job.",
    request = schema.object({ name = NAME, count = COUNT, visibility = VISIBILITY, worker = WORKER,
      wait = schema.seconds("Seconds to wait for a job. Default 0.", 0, 20) }, "name"),
    answer = schema.object(RESERVED, "jobs"),
    run = reserve, preface = announce_leases,
  },
  job_ack = {
    route = "POST /v1/queues/{name}/ack", rights = { name = "write", dead_letters = "write" }, errors = { "fenced" }, is_atomic = true,
    audit = "never",
    summary = "Finish jobs.",
    request = schema.object({ name = NAME, leases = LEASES,
      results = schema.list("For each lease a result, or null. A queue with the option `keep` keeps them, up to 256 KiB each.", {}),
      not_kept = schema.list("For each lease null, or why its result cannot be sent. That job is done, and a run that awaits it is stuck.",
        { type = { "string", "null" } }),
      reserve = tables.merged(schema.object({ count = COUNT, visibility = VISIBILITY, worker = WORKER }),
        { description = "Also lease the next jobs, if that needs no wait. The answer then has the fields of a reserve." }),
    }, "name", "leases"),
    answer = schema.object(tables.merged(LOST.properties, RESERVED), "lost"),
    run = function(call, request)
      return (request.reserve and ack_and_reserve or ack)(call, request)
    end,
    preface = announce_leases,
  },
  job_snooze = {
    route = "POST /v1/queues/{name}/snooze", rights = { name = "write" }, errors = { "fenced" }, is_atomic = true,
    audit = "never",
    summary = "Give jobs back for later. Their attempts do not count.",
    request = schema.object({ name = NAME, leases = LEASES, seconds = schema.seconds("Until they are ready; 0: at once.", 0) },
      "name", "leases", "seconds"),
    answer = LOST,
    run = function(call, request)
      return finish(call, request, "snooze", request.seconds)
    end,
  },
  job_fail = {
    route = "POST /v1/queues/{name}/fail", rights = { name = "write", dead_letters = "write" }, errors = { "fenced" }, is_atomic = true,
    audit = "never",
    summary = "Turn jobs into dead letters now, whatever attempts they have left.",
    request = schema.object({ name = NAME, leases = LEASES, error = schema.text("Why; the first 4,000 bytes are kept."),
      traceback = TRACEBACK }, "name", "leases"),
    answer = LOST,
    run = function(call, request)
      call:reach("dead_letters", jobs.letters_of(call:open("queue", request)))
      return finish(call, request, "fail", request.error)
    end,
  },
  job_nack = {
    route = "POST /v1/queues/{name}/nack", rights = { name = "write" }, errors = { "fenced" }, is_atomic = true,
    audit = "never",
    summary = "Report that jobs have failed. Each is tried again, or becomes a dead letter after its last attempt.",
    request = schema.object({ name = NAME, leases = LEASES, error = schema.text("Why; the first 4,000 bytes are kept."),
      traceback = TRACEBACK,
      delay = schema.seconds("Seconds until the next attempt. Default: the queue's backoff.", 0) }, "name", "leases"),
    answer = LOST,
    run = function(call, request)
      return finish(call, request, "nack", { delay = request.delay, error = request.error })
    end,
  },
  job_extend = {
    route = "POST /v1/queues/{name}/extend", rights = { name = "write" }, errors = { "fenced" }, is_atomic = true,
    audit = "never",
    summary = "Set a new end for leases.",
    request = schema.object({ name = NAME, leases = LEASES, visibility = VISIBILITY }, "name", "leases"),
    answer = LOST,
    run = function(call, request)
      if not request.visibility then
        must(call:open("queue", request):options(call:rereading())) -- the handle learns the present default
      end
      return finish(call, request, "extend", request.visibility)
    end,
  },
}
