--- The API over HTTP: docs/use/api.md. A request is a method, a path, fields and headers; an answer is a status and a body.
local HOUR = require("spec.model.steps").HOUR
local json = require("holt.json")
local values = require("spec.model.values")

local list, shown, with = values.list, values.shown, values.with

local M = { name = "api", speaks = "text", has_options = true, has_tokens = true, batch = 3, forms = {} }

local STATUSES = { denied = 403, not_found = 404, locked = 409, fenced = 409, wrong_kind = 409, exists = 412, contended = 412, too_large = 413 }

local function escape(text)
  return (tostring(text):gsub("[^%w._-]", function(c) return ("%%%02X"):format(c:byte()) end))
end

---The target and the body.
local function render(request)
  local method, path, fields = table.unpack(request)
  if method == "POST" or method == "PUT" then
    return "/v1" .. path, json.encode(fields)
  end
  local query = {}
  for name, value in pairs(fields) do
    query[#query + 1] = name .. "=" .. escape(value)
  end
  table.sort(query)
  return "/v1" .. path .. (query[1] and "?" .. table.concat(query, "&") or ""), ""
end

function M.send(session, call, request)
  local target, body = render(request)
  local headers = ("Authorization: Bearer %s\r\n%s"):format(call.token.secret, request.header and request.header .. "\r\n" or "")
  return session:http(call.node, request[1], target, headers, body, request.events)
end

function M.tell(request)
  return ("%s %s %s"):format(request[1], render(request)) .. (request.header and " " .. request.header or "")
end

function M.failure(code)
  return { STATUSES[code], with({ code = code }) }
end

local function ok(fields, absent)
  return { 200, with(fields, absent) }
end

local function form(op, row, ask, answer)
  M.forms[op] = M.forms[op] or {}
  table.insert(M.forms[op], { row = row, ask = ask, answer = answer })
end

local function entry(method, s, fields, header)
  return { method, ("/maps/%s/entries/%s"):format(s.name, escape(s.key)), fields, header = header }
end

local function if_match(s)
  return ('If-Match: "%d"'):format(s.revision.value)
end

local function written(code)
  return function(o) return o.done and ok({ revision = o.revision }) or M.failure(code) end
end

form("set", "map_set", function(s) return entry("PUT", s, { value = s.value, ttl = s.ttl, fence = s.lease and s.lease.fence.value }) end,
  written())
form("insert", "map_set", function(s) return entry("PUT", s, { value = s.value, ttl = s.ttl }, "If-None-Match: *") end, written("exists"))
form("update_at", "map_set", function(s) return entry("PUT", s, { value = s.value, ttl = s.ttl }, if_match(s)) end, written("contended"))
form("remove", "map_remove", function(s) return entry("DELETE", s, {}) end, function() return ok({}) end)
form("remove_at", "map_remove", function(s) return entry("DELETE", s, {}, if_match(s)) end,
  function(o) return o.done and ok({}) or M.failure("contended") end)
form("get", "map_get", function(s) return entry("GET", s, { stale = s.is_local }) end,
  function(o) return o.value ~= nil and ok({ value = shown(o.value), revision = o.revision }) or M.failure("not_found") end)
form("list", "map_list", function(s)
  return { "GET", ("/maps/%s/entries"):format(s.name),
    { prefix = s.prefix ~= "" and s.prefix or nil, after = s.after, limit = s.limit, stale = s.is_local } }
end, function(o)
  return ok({ has_more = o.has_more, revision = values.SOME,
    entries = list(o.entries, function(e) return with({ key = shown(e.key), value = shown(e.value), revision = e.revision }) end) })
end)
form("watch", "map_watch", function(s, o)
  return { "GET", ("/maps/%s/changes"):format(s.name), { since = s.revision.value, prefix = s.prefix ~= "" and s.prefix or nil },
    events = #(o.changes or {}) }
end, function(o)
  return { 200, list(o.changes, function(c)
    return with({ type = c.type, key = shown(c.key), value = shown(c.value), revision = c.revision }, "key value")
  end) }
end)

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
  form(op, "job_put", function(s) return post("queues", "jobs", s, { jobs = s.jobs }) end,
    function(o) return ok({ ids = list(o.jobs, function(job) return job.id end) }) end)
end
form("reserve", "job_reserve", function(s) return post("queues", "reserve", s, { count = s.count, visibility = HOUR }) end, function(o)
  return ok({ jobs = list(o.jobs, function(job)
    return with({ lease = job.lease.text, fence = job.lease.fence, id = job.id, key = job.key, body = shown(job.body),
      attempts = job.attempts, error = job.error }, "key error")
  end) })
end)
for _, op in ipairs({ "ack", "nack", "extend" }) do
  form(op, "job_" .. op, function(s)
    return post("queues", op, s, { leases = { s.lease.text.value }, error = s.error, delay = s.delay, visibility = op == "extend" and HOUR or nil })
  end, held({ lost = values.EMPTY }))
end

return M
