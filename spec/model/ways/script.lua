--- A script at a member or a client. A request is Lua code for agent.lua, and an answer is the list of its results.
local HOUR = require("spec.model.steps").HOUR
local values = require("spec.model.values")

local ANY, list, text, with = values.ANY, values.list, values.text, values.with

local M = { name = "script", speaks = "lua", has_options = true, forms = {} }

function M.send(session, call, code)
  local request = { op = "eval", code = ("perform(%s, %s)"):format(text(call.scope), text(code)) }
  return values.parse(assert(session:control(call.node, request))[1])
end

function M.tell(code)
  return code
end

function M.failure(code)
  return with({ error = code })
end

local function call(s, method, ...)
  local words = {}
  for i = 1, select("#", ...) do
    words[i] = text((select(i, ...)))
  end
  if s.is_stray then
    return ("once(%q, %q, %q, %s)"):format(s.kind, s.name, method, table.concat(words, ", "))
  end
  return ("%s(%q):%s(%s)"):format(s.kind, s.name, method, table.concat(words, ", "))
end

local function read(s, options)
  options = options or {}
  options.linearizable = not s.is_local or nil
  return options
end

local function range(s)
  return { prefix = s.prefix, after = s.after, limit = s.limit }
end

local function put_options(job)
  return { id = job.id, key = job.key, priority = job.priority, delay = job.delay, at = job.at, tenant = job.tenant, reply = job.reply,
    expires_at = job.expires_at }
end

local function form(op, ask, answer)
  M.forms[op] = M.forms[op] or {}
  table.insert(M.forms[op], { ask = ask, answer = answer })
end

local function done_and_found(o) return { o.done, o.found } end
local function done_or_found(o) return o.done and { true, ANY } or { false, o.found } end
local function with_revision(o) return { o.done, o.found, o.revision or ANY } end
local function entry(e) return { key = e.key, value = e.value, revision = e.revision } end
local function done(o) return { o.done } end
local function yes() return { true } end

form("set", function(s) return call(s, "set", s.key, s.value, { ttl = s.ttl, fence = s.lease and s.lease.fence.value }) end, done_and_found)
form("insert", function(s) return call(s, "insert", s.key, s.value, { ttl = s.ttl }) end, done_and_found)
form("remove", function(s) return call(s, "remove", s.key) end, done_and_found)
form("set", function(s)
  return call(s, "set", s.key, s.value, { ttl = s.ttl, fence = s.lease and s.lease.fence.value, with_revision = true })
end, with_revision)
form("insert", function(s) return call(s, "insert", s.key, s.value, { ttl = s.ttl, with_revision = true }) end, with_revision)
form("remove", function(s) return call(s, "remove", s.key, { with_revision = true }) end, with_revision)
form("set_leased", function(s)
  return ("map(%q):set(%s, %s, { lease = held[%d] })"):format(s.name, text(s.key), text(s.value), s.lease.slot)
end, done_and_found)
form("update_if", function(s, o)
  return call(s, "update_if", s.key, s.value, s.expected, { ttl = s.ttl or o.drops_expiry and 0 or nil })
end, done_or_found)
form("remove_if", function(s) return call(s, "remove_if", s.key, s.expected) end, done_or_found)
form("clear", function(s) return call(s, "clear") end, yes)
form("get", function(s) return call(s, "get", s.key, read(s)) end, function(o) return { o.value } end)
form("get", function(s) return ("select(2, assert(node:barrier()), %s)"):format(call(s, "ttl_of", s.key)) end,
  function(o) return { o.expires and values.SOME or nil } end)
form("get", function(s) return call(s, "entry", s.key, read(s)) end, function(o) return { o.revision and entry(o) } end)
form("size", function(s) return call(s, "size", read(s)) end, function(o) return { o.size } end)
form("list", function(s) return ("all(nil, %s)"):format(call(s, "pairs", read(s, range(s)))) end,
  function(o) return { list(o.entries, function(e) return { e.key, e.value } end) } end)
form("list", function(s) return call(s, "page", read(s, range(s))) end,
  function(o) return { { entries = list(o.entries, entry), has_more = o.has_more, revision = values.SOME } } end)
form("watch", function(s, o)
  local count = o.changes and #o.changes or 1
  return ("assert(node:barrier()) and all(%d, %s)"):format(count,
    call(s, "watch", { since = s.revision.value, prefix = s.prefix, timeout = count > 0 and 30 or 0 }))
end, function(o)
  return { list(o.changes, function(c)
    return with({ type = c.type, key = c.key, value = c.value, revision = c.revision }, "key value")
  end) }
end)

form("add", function(s) return call(s, "add", s.amount) end, function(o) return { o.sum } end)
form("assign", function(s) return call(s, "set", s.amount, { fence = s.lease and s.lease.fence.value }) end,
  function(o) return { o.old } end)
form("sum", function(s) return call(s, "get", read(s)) end, function(o) return { o.sum } end)

form("lock", function(s, o) return ("hold(%d, node:lock(%q, { ttl = %d }))"):format(o.lease and o.lease.slot or 0, s.name, HOUR) end,
  function(o) return { { fence = o.lease.fence } } end)
form("prolong", function(s) return ("held[%d]:is_held()"):format(s.lease.slot) end, done)
form("unlock", function(s) return ("held[%d]:close()"):format(s.lease.slot) end, done)
form("holders", function(s) return ("assert(node:barrier()) and #assert(node:holders(%q))"):format(s.name) end,
  function(o) return { o.count } end)

local function info(job)
  return job and with({ id = job.id, number = job.number, queue = job.queue, state = job.state, body = job.body, priority = job.priority,
    attempts = job.attempts, key = job.key, error = job.error, from = job.from, tenant = job.tenant, reply = job.reply,
    origin_number = job.origin_number, expires_at = job.expires_at }, "key error from tenant reply origin_number expires_at")
end

local function finished(o)
  return o.done and { true } or M.failure("timeout")
end

form("put", function(s) return call(s, "put", s.jobs[1].body, put_options(s.jobs[1])) end,
  function(o) return { not o.jobs[1].is_duplicate, o.jobs[1].number } end)
form("put_expired", function(s)
  return ("await_end(queue(%q), %s)"):format(s.name, call(s, "put", s.jobs[1].body, put_options(s.jobs[1])))
end, function(o) return { not o.jobs[1].is_duplicate, o.jobs[1].number } end)
form("push", function(s) return call(s, "push", s.jobs[1].body) end, yes)
form("pop", function(s) return call(s, "pop") end, function(o) return { o.body } end)
form("peek", function(s) return call(s, "peek", read(s)) end, function(o) return { o.body } end)
form("reserve", function(s, o)
  return ("hold(%d, %s)"):format(o.jobs and o.jobs[1] and o.jobs[1].lease.slot or 0, call(s, "reserve", { visibility = HOUR }))
end, function(o)
  local job = o.jobs[1]
  return { job and { id = job.worker_id, key = job.key, body = job.body, attempts = job.attempts, error = job.error,
    fence = job.lease.fence, tenant = job.tenant, number = job.number, unique_key = job.unique_key } }
end)
form("ack", function(s) return ("held[%d]:ack(%s)"):format(s.lease.slot, text({ result = s.result })) end, finished)
form("txn_ack", function(s)
  return ("node:txn(function(t) t:ack(held[%d], %s) end)"):format(s.lease.slot, text({ result = s.result }))
end, finished)
for _, op in ipairs({ "expire", "cancel_and_expire" }) do
  form(op, function(s) return ("%s(queue(%q), held[%d])"):format(op, s.name, s.lease.slot) end, finished)
end
form("import", function(s) return ("queue(%q):import(without_jobs(%s))"):format(s.name, call(s, "export")) end, yes)
form("reimport", function(s) return ("reimport(queue(%q))"):format(s.name) end, function(o) return { o.next } end)
form("snooze", function(s) return ("held[%d]:snooze(%d)"):format(s.lease.slot, s.seconds) end, finished)
form("snooze", function(s)
  return ("held[%d]:snooze({ at = %d })"):format(s.lease.slot, s.seconds > 0 and os.time() + HOUR or 0)
end, finished)
form("progress", function(s) return ("node:txn(function(t) t:progress(held[%d]) end)"):format(s.lease.slot) end, finished)
form("fail", function(s) return ("held[%d]:fail(%q)"):format(s.lease.slot, s.error) end, finished)
form("result", function(s) return call(s, "result", s.id, read(s)) end, function(o)
  return o.state == "done" and { true, o.result } or o.state == "failed" and { false, o.why, o.reason }
    or M.failure(o.state == "pending" and "timeout" or "not_found")
end)
form("extend", function(s) return ("held[%d]:extend(%d)"):format(s.lease.slot, HOUR) end, finished)
form("nack", function(s) return ("held[%d]:nack(%s)"):format(s.lease.slot, text({ delay = s.delay, error = s.error })) end, finished)
form("cancel", function(s) return call(s, "cancel", s.id) end, done)
form("promote", function(s) return call(s, "promote", s.id) end, done)
form("retry", function(s) return call(s, "retry", { id = s.id }) end, function(o) return { o.count } end)
form("pause", function(s) return call(s, s.is_paused and "pause" or "resume") end, yes)
form("configure", function(s) return call(s, "configure", s.changes) end, yes)
form("options", function(s) return call(s, "options", read(s)) end,
  function(o) return { values.with({ timeout = o.timeout, remember = o.remember, concurrency = o.concurrency, max_jobs = o.max_jobs },
    "timeout remember concurrency max_jobs") } end)
form("pause_tenant", function(s) return call(s, s.is_paused and "pause" or "resume", { tenant = s.tenant }) end, yes)
form("tenant_counts", function(s) return call(s, "counts", read(s, { tenant = s.tenant })) end, function(o) return { o } end)
form("purge", function(s) return call(s, "clear") end, yes)
form("job", function(s) return call(s, "get", s.id, read(s)) end, function(o) return { (info(o.job)) } end)
form("jobs", function(s) return ("all(nil, %s)"):format(call(s, "jobs", read(s, { state = s.state }))) end,
  function(o) return { list(o.jobs, info) } end)
form("page", function(s) return call(s, "page", read(s, { state = s.state, tenant = s.tenant, limit = s.limit, after = s.after })) end,
  function(o) return { with({ jobs = list(o.jobs, info), has_more = o.has_more, cursor = o.cursor }) } end)
form("counts", function(s) return call(s, "counts", read(s)) end, function(o) return { with(o) } end)

local function part_call(part, method, ...)
  local words = { ("%s(%q)"):format(part.kind or "map", part.name) }
  for i = 1, select("#", ...) do
    words[i + 1] = text((select(i, ...)))
  end
  return ("t:%s(%s)"):format(method, table.concat(words, ", "))
end

local function receipt(o) return { with({ is_done = o.done }) } end
local function as_outside(op) return M.forms[op][1].answer end

---What a transaction asks and gets, by the operation of a part.
local PARTS = {
  set = { function(p) return part_call(p, "set", p.key, p.value, { ttl = p.ttl }) end, function() return ANY end },
  insert = { function(p) return part_call(p, "insert", p.key, p.value, { ttl = p.ttl }) end, done_and_found },
  remove = { function(p) return part_call(p, "remove", p.key) end, done_and_found },
  get = { function(p) return part_call(p, "get", p.key) end, as_outside("get") },
  size = { function(p) return part_call(p, "size") end, as_outside("size") },
  list = { function(p) return ("all(nil, %s)"):format(part_call(p, "pairs", range(p))) end, as_outside("list") },
  add = { function(p) return part_call(p, "add", p.amount) end, function() return ANY end },
  sum = { function(p) return part_call(p, "get") end, as_outside("sum") },
  push = { function(p) return part_call(p, "push", p.jobs[1].body) end, function() return ANY end },
  put = { function(p) return part_call(p, "put", p.jobs[1].body, put_options(p.jobs[1])) end, function(o) return { o.jobs[1] } end },
  pop = { function(p) return part_call(p, "pop") end, as_outside("pop") },
  peek = { function(p) return part_call(p, "peek") end, as_outside("peek") },
  cancel = { function(p) return part_call(p, "cancel", p.id) end, receipt },
  promote = { function(p) return part_call(p, "promote", p.id) end, receipt },
}

form("txn", function(s)
  local parts, guard = {}, s.guard
  for i, part in ipairs(s.parts) do
    parts[i] = "{ " .. PARTS[part.op][1](part) .. " }"
  end
  return ("node:txn(function(t) %s local results = { %s } %s return results end)"):format(
    guard and part_call(guard, "expect", guard.key, guard.revision and guard.revision.value or false) or "", table.concat(parts, ", "),
    s.aborts and 't:abort({ code = "canceled" })' or "")
end, function(o, s)
  local results = {}
  for i, part in ipairs(s.parts) do
    results[i] = PARTS[part.op][2](o.parts[i])
  end
  return { true, results }
end)

form("destroy", function(s) return call(s, "destroy") end, done)

return M
