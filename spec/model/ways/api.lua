--- The API over HTTP: docs/use/api.md. A request is a method, a path, fields and headers; an answer is a status and a body.
local HOUR = require("spec.model.steps").HOUR
local json = require("holt.json")
local values = require("spec.model.values")

local exactly, list, with = values.exactly, values.list, values.with

local M = { name = "api", speaks = "http", has_options = true, has_tokens = true, batch = 3, forms = {} }

local STATUSES = { denied = 403, not_found = 404, locked = 409, fenced = 409, wrong_kind = 409,
  exists = 412, contended = 412, too_large = 413, full = 503 }

local function escape(text)
  return (tostring(text):gsub("[^%w._-]", function(c) return ("%%%02X"):format(c:byte()) end))
end

---The target and the body.
local function render(request)
  local method, path, fields = table.unpack(request)
  if method == "POST" or method == "PUT" or method == "PATCH" then
    return "/v1" .. path, json.encode(fields)
  end
  local query = {}
  for name, value in pairs(fields) do
    query[#query + 1] = name .. "=" .. escape(value)
  end
  table.sort(query)
  return "/v1" .. path .. (query[1] and (path:find("?", 1, true) and "&" or "?") .. table.concat(query, "&") or ""), ""
end

function M.send(session, call, request)
  local target, body = render(request)
  local headers = ("Authorization: Bearer %s\r\n%s"):format(call.token.secret, request.header and request.header .. "\r\n" or "")
  headers = headers .. (request.key and ("Idempotency-Key: %s\r\n"):format(request.key) or "")
  return session:http(call.node, request[1], target, headers, body, request.events)
end

function M.tell(request)
  return ("%s %s %s"):format(request[1], render(request)) .. (request.header and " " .. request.header or "")
    .. (request.key and " Idempotency-Key: " .. request.key or "")
end

function M.failure(code, never_fits)
  return { never_fits and 413 or STATUSES[code], with({ code = code }) }
end

local function ok(fields, absent)
  return { 200, with(fields, absent) }
end

---The fields of a request, with the field `name` in its exact form if plain JSON cannot say it.
local function sent(fields, name)
  if values.needs_exact(fields[name]) then
    fields[name], fields[name .. "_exact"] = nil, values.exact(fields[name])
  end
  return fields
end

local function form(op, row, ask, answer, more)
  more = more or {}
  more.row, more.ask, more.answer, M.forms[op] = row, ask, answer, M.forms[op] or {}
  table.insert(M.forms[op], more)
end

---A key goes into the query if a path cannot carry it, and so does each key of two bytes.
local function entry(method, s, fields, header)
  local is_in_query = s.key == "" or #s.key == 2 or s.key:find("\0") or not utf8.len(s.key)
  return { method, ("/maps/%s/%s%s"):format(s.name, is_in_query and "entry?key=" or "entries/", escape(s.key)), sent(fields, "value"),
    header = header }
end

local function if_match(s)
  return ('If-Match: "%d"'):format(s.revision.value)
end

local function written(code)
  return function(o) return o.done and ok({ revision = o.revision }) or M.failure(code) end
end

form("set", "map_set", function(s) return entry("PUT", s, { value = s.value, ttl = s.ttl, fence = s.lease and s.lease.fence.value }) end,
  written())
form("set_leased", "map_set", function(s)
  return entry("PUT", s, { value = s.value, lock = s.lease.object.name, lease = s.lease.text.value })
end, written())
form("insert", "map_set", function(s) return entry("PUT", s, { value = s.value, ttl = s.ttl }, "If-None-Match: *") end, written("exists"))
form("update_at", "map_set", function(s) return entry("PUT", s, { value = s.value, ttl = s.ttl }, if_match(s)) end, written("contended"))
form("remove", "map_remove", function(s) return entry("DELETE", s, {}) end, function(o) return ok({ was_absent = not o.done }) end)
form("remove_at", "map_remove", function(s) return entry("DELETE", s, {}, if_match(s)) end,
  function(o) return o.done and ok({}) or M.failure("contended") end)
form("get", "map_get", function(s) return entry("GET", s, { stale = s.is_local }) end,
  function(o) return o.value ~= nil and { 200, exactly({ value = o.value, revision = o.revision }, "value") } or M.failure("not_found") end)
form("list", "map_list", function(s)
  return { "GET", ("/maps/%s/entries"):format(s.name),
    { prefix = s.prefix, after = s.after, limit = s.limit, stale = s.is_local } }
end, function(o)
  return ok({ has_more = o.has_more, revision = values.SOME,
    entries = list(o.entries, function(e) return exactly({ key = e.key, value = e.value, revision = e.revision }, "key value") end) })
end)
form("watch", "map_watch", function(s, o)
  return { "GET", ("/maps/%s/changes"):format(s.name), { since = s.revision.value, prefix = s.prefix },
    events = #(o.changes or {}) }
end, function(o)
  return { 200, list(o.changes, function(c)
    return exactly({ type = c.type, key = c.key, value = c.value, revision = c.revision }, "key value")
  end) }
end, { fits = function(s) return s.prefix ~= "" end })

local function post(kind, action, s, fields)
  return { "POST", ("/%s/%s/%s"):format(kind, s.name, action), fields }
end

local function held(fields)
  return function(o) return o.done and ok(fields) or M.failure("fenced") end
end

form("lock", "lock_acquire", function(s) return post("locks", "acquire", s, { ttl = HOUR }) end,
  function(o) return ok({ lease = o.lease.text, fence = o.lease.fence }) end)
form("prolong", "lock_extend", function(s) return post("locks", "extend", s, { lease = s.lease.text.value, ttl = HOUR }) end, held({}))
form("unlock", "lock_release", function(s) return post("locks", "release", s, { lease = s.lease.text.value }) end, held({}))

for _, op in ipairs({ "put", "push" }) do
  form(op, "job_put", function(s)
    return post("queues", "jobs", s, { jobs = list(s.jobs, function(job)
      return sent({ body = job.body, id = job.id, key = job.key, priority = job.priority, delay = job.delay, at = job.at,
        tenant = job.tenant, expires_at = job.expires_at }, "body")
    end) })
  end, function(o)
    local duplicates = list(o.jobs, function(job) return job.is_duplicate end)
    return ok({ ids = list(o.jobs, function(job) return job.id end), duplicates = duplicates })
  end)
end
form("reserve", "job_reserve", function(s) return post("queues", "reserve", s, { count = s.count, visibility = HOUR }) end, function(o)
  return ok({ jobs = list(o.jobs, function(job)
    return exactly({ lease = job.lease.text, fence = job.lease.fence, id = job.worker_id, key = job.key, body = job.body,
      attempts = job.attempts, error = job.error, tenant = job.tenant, unique_key = job.unique_key }, "body", "key error tenant")
  end) })
end)
for _, op in ipairs({ "ack", "nack", "snooze", "fail", "extend" }) do
  form(op, "job_" .. op, function(s)
    return post("queues", op, s, { leases = { s.lease.text.value }, error = s.error, delay = s.delay, seconds = s.seconds,
      results = s.result ~= nil and { s.result } or nil,
      visibility = op == "extend" and HOUR or nil })
  end, held({ lost = values.EMPTY }))
end

local function info(job)
  return exactly({ id = job.id, number = job.number, queue = job.queue, state = job.state, body = job.body, priority = job.priority,
    attempts = job.attempts, key = job.key, error = job.error, from = job.from, tenant = job.tenant, expires_at = job.expires_at }, "body",
    "key error from tenant expires_at")
end

local function steered(o)
  return o.job and o.done ~= false and { 200, info(o.job) } or M.failure("not_found")
end

form("job", "job_get", function(s) return { "GET", ("/queues/%s/job"):format(s.name), { job = s.id, stale = s.is_local } } end, steered,
  { needs_object = true, fits = function(s) return type(s.id) == "string" end })
form("result", "job_results", function(s) return post("queues", "results", s, { ids = { s.id } }) end, function(o, s)
  local found = { id = s.id, state = o.state, result = o.result, error = o.why, reason = o.reason }
  return ok({ results = { with(found, "result error reason") } })
end)
form("counts", "queue_counts", function(s) return { "GET", ("/queues/%s/counts"):format(s.name), { stale = s.is_local } } end,
  function(o) return ok(o) end, { needs_object = true })
form("jobs", "job_list", function(s)
  return { "GET", ("/queues/%s/jobs"):format(s.name), { state = s.state, count = s.limit, stale = s.is_local } }
end, function(o) return ok({ jobs = list(o.jobs, info), has_more = o.has_more }) end, { needs_object = true })
form("page", "job_list", function(s)
  local fields = { state = s.state, tenant = s.tenant, count = s.limit, after = s.after, stale = s.is_local }
  return { "GET", ("/queues/%s/jobs"):format(s.name), fields }
end, function(o) return ok({ jobs = list(o.jobs, info), has_more = o.has_more, cursor = o.cursor }) end, { needs_object = true })
for _, op in ipairs({ "cancel", "promote" }) do
  form(op, "job_" .. op, function(s) return post("queues", op, s, { job = s.id }) end, steered, { needs_object = true })
end

local function stored(o)
  return ok({ options = with({ timeout = o.timeout, remember = o.remember, concurrency = o.concurrency, max_jobs = o.max_jobs },
    "timeout remember concurrency max_jobs") })
end

form("options", "queue_options", function(s) return { "GET", ("/queues/%s/options"):format(s.name), { stale = s.is_local } } end, stored,
  { needs_object = true })
form("configure", "queue_configure", function(s) return { "PATCH", ("/queues/%s/options"):format(s.name), { options = s.changes } } end,
  stored, { needs_object = true })
for _, action in ipairs({ "resume", "pause" }) do
  local is_paused = action == "pause"
  form("pause", "queue_" .. action, function(s) return post("queues", action, s, {}) end,
    function() return ok({ is_paused = is_paused }) end, { needs_object = true, fits = function(s) return s.is_paused == is_paused end })
end
form("retry", "job_retry", function(s) return post("queues", "retry", s, { job = s.id }) end,
  function(o) return o.count > 0 and ok({ count = 1 }) or M.failure("not_found") end,
  { needs_object = true, fits = function(s) return s.id ~= nil end })
form("retry", "job_retry_all", function(s) return post("queues", "retry_all", s, {}) end, function(o) return ok({ count = o.count }) end,
  { needs_object = true, fits = function(s) return s.id == nil end })

for _, verb in ipairs({ "pause", "resume" }) do
  form("pause_tenant", "tenant_" .. verb, function(s) return post("queues", "tenant/" .. verb, s, { tenant = s.tenant }) end,
    function() return ok({}) end, { needs_object = true, fits = function(s) return s.is_paused == (verb == "pause") end })
end
form("tenant_counts", "tenant_counts", function(s)
  return { "GET", ("/queues/%s/tenant"):format(s.name), { tenant = s.tenant, stale = s.is_local } }
end, function(o) return ok(o) end, { needs_object = true })

form("add", "counter_add", function(s) return post("counters", "add", s, { amount = s.amount }) end,
  function(o) return ok({ value = o.sum }) end)
form("assign", "counter_set",
  function(s) return { "PUT", "/counters/" .. s.name, { value = s.amount, fence = s.lease and s.lease.fence.value } } end,
  function(o) return ok({ old = o.old }) end)
form("sum", "counter_get", function(s) return { "GET", "/counters/" .. s.name, { stale = s.is_local } } end,
  function(o) return ok({ value = o.sum }) end)

return M
