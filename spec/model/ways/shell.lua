--- The requests that the verbs send to the control socket: docs/reference/control-socket.md.
-- An answer is { value } or { error = code }.
local values = require("spec.model.values")

local list, shown, with = values.list, values.shown, values.with

local M = { name = "shell", speaks = "json", batch = 3, forms = {} }

function M.send(session, call, request)
  local value, err = session:control(call.node, request)
  return err and { error = err.code, message = err.message } or { value }
end

M.tell = values.text

function M.failure(code)
  return with({ error = code })
end

---All but `set` and `push` refuse an object that does not exist.
local function form(op, method, fields, answer, fits)
  M.forms[op] = M.forms[op] or {}
  table.insert(M.forms[op], { method = method, needs_object = op ~= "set" and op ~= "push", answer = answer, fits = fits,
    ask = function(s)
      local request = fields(s)
      request.op, request.method, request.name, request.is_local = "object", method, s.name, s.is_local
      return request
    end })
end

local function plain() return {} end
local function keyed(s) return { key = s.key } end
local function named(s) return { job = s.id } end
local function yes() return { true } end
local function count(o) return { o.count } end
local function is_whole(s) return s.prefix == nil and s.after == nil and s.limit == 100 end

local function found(field)
  return function(o) return { values.exactly({ found = o[field] ~= nil, value = o[field] }, "value") } end
end

local function info(job)
  return with({ id = job.id, number = job.number, queue = job.queue, state = job.state, body = shown(job.body), priority = job.priority,
    attempts = job.attempts, key = job.key, error = job.error, from = job.from, tenant = job.tenant, expires_at = job.expires_at },
    "key error from tenant expires_at")
end

local function steered(o)
  return o.job and o.done ~= false and { info(o.job) } or M.failure("not_found")
end

local function stored(o)
  return with({ timeout = o.timeout, remember = o.remember, concurrency = o.concurrency, max_jobs = o.max_jobs },
    "timeout remember concurrency max_jobs")
end

form("set", "set", function(s) return { key = s.key, value = s.value } end, found("found"))
form("remove", "remove", keyed, found("found"))
form("get", "get", keyed, found("value"))
form("list", "key_range", function(s) return { prefix = s.prefix, after = s.after, limit = s.limit } end,
  function(o) return { list(o.entries, function(e) return shown(e.key) end) } end)
form("list", "keys", plain, function(o) return { values.set(o.entries, function(e) return shown(e.key) end) } end, is_whole)
form("list", "get", plain, function(o)
  return { with({ found = true, value = values.set(o.entries, function(e) return shown({ e.key, e.value }) end) }) }
end, is_whole)
form("sum", "get", plain, found("sum"))

form("push", "push", function(s) return { values = list(s.jobs, function(job) return job.body end) } end, yes)
form("pop", "pop", plain, found("body"))
form("peek", "get", plain, found("body"))
form("counts", "queues", plain, function(o) return { { with(o) } } end)
form("jobs", "queue_jobs", function(s) return { state = s.state, count = s.limit } end,
  function(o) return { with({ jobs = list(o.jobs, info), has_more = o.has_more }) } end)
form("jobs", "queue_peek", function(s) return { count = s.limit } end, function(o) return { list(o.jobs, info) } end,
  function(s) return s.state == "ready" end)
form("page", "queue_jobs", function(s) return { state = s.state, tenant = s.tenant, count = s.limit, after = s.after } end,
  function(o) return { with({ jobs = list(o.jobs, info), has_more = o.has_more, cursor = o.cursor }) } end)
form("job", "queue_get", named, steered)
form("result", "queue_result", named,
  function(o) return { with({ state = o.state, result = o.result, error = o.why, reason = o.reason }, "result error reason") } end)
form("cancel", "queue_cancel", named, steered)
form("promote", "queue_promote", named, steered)
form("retry", "queue_retry", plain, count, function(s) return s.id == nil end)
form("retry", "queue_retry_job", named, function(o) return o.count > 0 and { 1 } or M.failure("not_found") end,
  function(s) return s.id ~= nil end)
form("purge", "queue_purge", plain, count)
form("pause", "queue_pause", function(s) return { is_over = not s.is_paused } end, yes)
form("pause", "queue_pause_for", plain, function() return { with({ is_paused = true }) } end, function(s) return s.is_paused end)
form("options", "queue_options", plain, function(o) return { with({ options = stored(o) }) } end)
form("configure", "queue_configure", function(s) return { options = s.changes } end,
  function(o) return { with({ options = stored(o) }) } end)
form("tenant_counts", "tenant_counts", function(s) return { tenant = s.tenant } end, function(o) return { o } end)
form("destroy", "destroy", plain, yes)

return M
