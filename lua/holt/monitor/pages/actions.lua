--- What the dashboard offers to do with a run, a job, a workflow or a queue. Each action is a request to the API, with the words of its
-- confirmation. The browser sends it with a bearer token, so the dashboard itself has no route that changes anything.
-- @module holt.monitor.pages.actions
local api = require("holt.api")
local json = require("holt.json")
local jsonable = require("holt.util.jsonable")
local places = require("holt.api.places")
local show = require("holt.util.show")
local store = require("holt.workflow.store")
local stuck = require("holt.monitor.pages.stuck")
local syntax = require("holt.http.syntax")
local tables = require("holt.util.tables")
local texts = require("holt.monitor.pages.texts")

local M = {}

---@class holt.ActionWords
---@field label string Of its button.
---@field verb string The question is the verb and the object.
---@field effect string
---@field done string The object and these words report the success.
---@field form? "cancel"|"signal"|"pause"|"skip" The further fields that the confirmation asks for.
---@field is_risky? boolean

---@class holt.Action: holt.ActionWords
---@field object string
---@field path string Below the root of the server.
---@field body table
---@field signal? string The one that the run waits for.
---@field steps? string[] Those that can be skipped. The body has the one that the error blames.
---@field next? string The link of the job after the action. Absent if the action removes the job, or if its new number is unknown.
---@field letters? { queue: string, count: integer } The dead letters that it retries together.

---@type table<string, holt.ActionWords>
local WORDS = {
  retry_run = { label = "Retry", verb = "Retry", done = "continues",
    effect = "The run continues at the step that failed. Steps that are recorded do not run again." },
  retry_mismatch = { label = "Retry", verb = "Retry", done = "was retried",
    effect = "A worker replays the run. It gets stuck again unless that worker's code matches its history. "
      .. "Once you deploy such code, the run resumes without a retry." },
  retry_newer = { label = "Retry", verb = "Retry", done = "was retried",
    effect = "The run gets stuck again unless a worker has its version. Once you start such a worker, the run resumes without a retry." },
  take_signal = { label = "Retry with the signal", verb = "Retry", done = "takes the signal",
    effect = "The wait takes the signal as if it had come in time. This is right only if the wait had not timed out before the restore." },
  skip_wait = { label = "Skip the wait", verb = "Skip the wait of", done = "lets its wait time out",
    effect = "The wait times out, and does not take the signal. This is right only if the wait had timed out before the restore." },
  skip_step = { label = "Skip a step", verb = "Skip a step of", done = "was retried with the skip", form = "skip",
    effect = "The run is retried, and code that lacks the step may go on. The step's effects are not undone, "
      .. "and its child or job keeps running. Check those effects first." },
  rerun = { label = "Run again", verb = "Rerun", done = "was started again", is_risky = true,
    effect = "A new run with the same id and input replaces this one. Every step runs again, with new idempotency keys, "
      .. "so payments and other effects happen again." },
  signal = { label = "Signal", verb = "Signal", done = "has got the signal", form = "signal",
    effect = "The signal goes into the run's inbox, and cannot be taken back." },
  cancel_run = { label = "Cancel run", verb = "Cancel", done = "is being canceled", form = "cancel", is_risky = true,
    effect = "The run compensates its steps, cancels its children and jobs, and ends." },
  cancel_mismatch = { label = "Cancel run", verb = "Cancel", done = "is being canceled", form = "cancel", is_risky = true,
    effect = "The run can compensate its steps and end only at a worker whose code matches it. Until then, only a forced cancel ends it." },
  promote = { label = "Retry now", verb = "Retry", done = "is due now",
    effect = "The next attempt starts without the rest of its backoff." },
  begin = { label = "Run now", verb = "Run", done = "is due now", effect = "The job is ready at once, without the rest of its delay." },
  retry_job = { label = "Retry", verb = "Retry", done = "is back in its queue",
    effect = "The dead letter goes back into its original queue, and gets new attempts." },
  retry_all = { label = "Retry all", verb = "Retry", done = "are back in their queue",
    effect = "Every dead letter goes back into its original queue, and gets new attempts. Closing this dialog does not stop the retry." },
  cancel_job = { label = "Cancel job", verb = "Cancel", done = "is canceled", is_risky = true,
    effect = "The job is removed with its body, and cannot be restored." },
  pause = { label = "Pause", verb = "Pause", done = "is paused", form = "pause", is_risky = true,
    effect = "Workers finish what they have, and take nothing more of it. New work is still accepted." },
  resume = { label = "Resume", verb = "Resume", done = "is resumed", effect = "Workers take its work again." },
}

-- The words of a retry, by the cause for which the run is stuck.
local RETRIES = { operator = "retry_run", code = "retry_mismatch", version = "retry_newer", late_signal = "take_signal" }

-- The operations that pause and resume, by the kind of the object.
local PAUSES = {
  workflow = { pause = "workflow_pause", resume = "workflow_resume" },
  queue = { pause = "queue_pause", resume = "queue_resume" },
}
local TENANT_PAUSES = {
  workflow = { pause = "workflow_pause", resume = "workflow_resume" },
  queue = { pause = "tenant_pause", resume = "tenant_resume" },
}

---@class holt.ActionTarget
---@field object string How the confirmation names it.
---@field name string Of its workflow or queue.
---@field fields table<string, string|integer> The other fields of the request.

---@param words string A key of `WORDS`.
---@param operation string
---@param target holt.ActionTarget
---@return holt.Action
local function action(words, operation, target)
  local _, path = places.of(api.by_name[operation])
  local new = { object = show.utf8(target.object), body = {} } ---@type table<string, any>
  new.path = path:gsub("{name}", { ["{name}"] = syntax.escape(target.name) })
  tables.assign(new, WORDS[words])
  for field, value in pairs(target.fields) do
    new.body[field] = type(value) == "string" and show.utf8(value) or value
    new.body[field .. "_exact"] = jsonable.exact(value)
  end
  return new
end

---@param verb "pause"|"resume"
---@param kind "workflow"|"queue"
---@param name string
---@param tenant? string
---@return holt.Action
local function pausing(verb, kind, name, tenant)
  local target = { object = ("%s '%s'"):format(kind, name), name = name, fields = { tenant = tenant } }
  if not tenant then
    local whole = action(verb, PAUSES[kind][verb], target)
    whole.label = ("%s %s"):format(whole.label, kind)
    return whole
  end
  target.object = ("tenant '%s' of %s"):format(tenant, target.object)
  local one = action(verb, TENANT_PAUSES[kind][verb], target)
  one.label = ("%s tenant %s"):format(one.label, texts.cut(tenant, texts.BRIEF))
  return one
end

---The actions above a list of runs or jobs.
---@param visit holt.Visit Its query names the workflow or queue, and perhaps a tenant.
---@param kind "workflow"|"queue"
---@param stored { is_paused: boolean, paused_tenants?: any[] } The answer of the API about its options.
---@return holt.Action[]
function M.of_list(visit, kind, stored)
  local name, tenant = visit.query.name, visit.query.tenant
  local list = json.array({ pausing(stored.is_paused and "resume" or "pause", kind, name) })
  if tenant then
    local queue = kind == "workflow" and store.names(name).jobs or name
    local counts = visit.ask(api.by_name.tenant_counts, { name = queue, tenant = tenant, stale = true })
    table.insert(list, pausing(counts.is_paused and "resume" or "pause", kind, name, tenant))
    return list
  end
  for _, paused in ipairs(stored.paused_tenants or {}) do
    if type(paused) == "string" then -- The API takes only a tenant whose name is UTF-8.
      table.insert(list, pausing("resume", kind, name, paused))
    end
  end
  return list
end

---The action that retries all dead letters of a queue.
---@param name string
---@param count integer How many it has now.
---@return holt.Action
function M.retry_all(name, count)
  local object = ("%d dead letter%s of queue '%s'"):format(count, count == 1 and "" or "s", name)
  local all = action("retry_all", "job_retry_all", { object = object, name = name, fields = {} })
  all.letters = { queue = show.utf8(name), count = count }
  return all
end

---@param run table From an answer of the API.
---@return string|nil
local function awaited_signal(run)
  for _, step in ipairs(run.steps) do
    if step.signals and not step.ended then
      return texts.text(step.signals[1])
    end
  end
  return nil
end

---@param run table From an answer of the API. It is stuck.
---@param target holt.ActionTarget
---@return holt.Action|nil skip Nil where a skip would change nothing.
local function skipping(run, target)
  local cause = stuck.cause(run)
  if cause == "late_signal" then
    local skip = action("skip_wait", "workflow_retry", target)
    skip.body.skip = stuck.wait(run)
    return skip.body.skip and skip
  elseif cause == "code" then
    local skip = action("skip_step", "workflow_retry", target)
    local steps, blamed = stuck.steps(run)
    skip.steps = steps
    skip.body.skip = blamed
    return skip.steps[1] and skip
  end
  return nil
end

---@param run table From an answer of the API.
---@return holt.Action[]
function M.of_run(run)
  local name, id, hold = run.workflow, texts.id_of(run), run.held_by or {}
  local target = { object = ("run '%s' of workflow '%s'"):format(id, name), name = name, fields = { run = id } }
  local list = json.array()
  if run.ended then
    list[1] = not run.is_trimmed and action("rerun", "workflow_rerun", target) or nil
    return list
  elseif run.state == "stuck" then
    list[1] = action(RETRIES[stuck.cause(run)], "workflow_retry", target)
  elseif hold.kind == "backoff" then
    list[1] = action("promote", "job_promote", { object = target.object, name = store.names(name).jobs, fields = { job = id } })
  elseif hold.kind == "pause" and type(hold.tenant) ~= "table" then
    list[1] = pausing("resume", "workflow", name, hold.tenant)
  end
  local signal = action("signal", "workflow_signal", target)
  signal.signal = awaited_signal(run)
  table.insert(list, signal)
  table.insert(list, action(hold.kind == "code" and "cancel_mismatch" or "cancel_run", "workflow_cancel", target))
  if run.state == "stuck" then
    list[#list + 1] = skipping(run, target) -- It comes last, because programs may rely on the positions of the others.
  end
  return list
end

---Whether a lookup of this id or number in the queue `name` returns the given job, and not another one.
---@param visit holt.Visit
---@param name string
---@param address string|integer
---@param job table
---@return boolean
local function leads_to(visit, name, address, job)
  local is_found, found = pcall(visit.ask, api.by_name.job_get, { name = name, job = address, stale = true })
  if not is_found then
    return false
  end
  return found.queue == job.queue and found.number == job.number
end

-- A retried dead letter gets its original number back, unless an import has given that number to another job.
-- The link prefers the number, because a newer job may have the same id.
---@param visit holt.Visit
---@param letter table
---@return string|nil
local function link_after_retry(visit, letter)
  local id = texts.id_of(letter)
  local number = letter.origin_number
  if number and leads_to(visit, letter.from, number, letter) then
    return texts.job_link(letter.from, id, number)
  end
  local has_own_id = id ~= tostring(number or letter.number)
  return has_own_id and texts.job_link(letter.from, id) or nil
end

---@param visit holt.Visit
---@param job table From an answer of the API.
---@return holt.Action[]
function M.of_job(visit, job)
  local list, id = json.array(), texts.id_of(job)
  if type(job.queue) ~= "string" then -- The job has ended, or the API cannot name its queue.
    return list
  end
  local origin = type(job.from) == "string" and job.from or nil
  local object = ("%s '%s' of queue '%s'"):format(origin and "dead letter" or "job", id, origin or job.queue)
  -- An id is more useful in the audit log than a number, but it may lead to another job of the queue.
  local address = leads_to(visit, job.queue, id, job) and id or job.number
  local target = { object = object, name = job.queue, fields = { job = address } }
  if origin then
    list[1] = action("retry_job", "job_retry", target)
    list[1].next = link_after_retry(visit, job)
  elseif job.state == "delayed" then
    list[1] = action(job.error and "promote" or "begin", "job_promote", target)
    list[1].next = texts.job_link(job.queue, id, job.number)
  end
  table.insert(list, action("cancel_job", "job_cancel", target))
  return list
end

return M
