--- What an export of a queue holds, and the operations that put it back: its jobs, remembered ids, results, options and pauses.
-- `queue:export()` and `holt export` share these forms.
-- @module holt.jobs.contents
local clock = require("holt.cluster.clock")
local codecs = require("holt.objects.codecs")
local contents = require("holt.objects.contents")
local core = require("holt.core")
local fields = require("holt.jobs.fields")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local queue_values = require("holt.jobs.option_values")
local trace_fields = require("holt.jobs.trace_fields")

local M = {}

---A time of day from here on (the year 5138) is most likely given in milliseconds.
M.AT_DOUBTFUL = 1e11

---The time of day of a job that waits until it is promoted.
M.NEVER = 1e12

local PIECE = contents.PIECE
local AGES_MAX = 10000 -- jobs; beyond that plain items lose their age, so that many still fit into one entry of the log
local NONE = {}

local ms, seconds, seconds_of = contents.ms, contents.seconds_rule, contents.seconds_of

M.REMEMBER = queue_values.RULES.remember.default -- seconds for which an id stays known, as queue:put has it

---@class holt.ExportedResult
---@field number integer Of its job.
---@field keep number Seconds that are left.
---@field failed? boolean
---@field id? string
---@field value? any
---@field error? string

---@class holt.ExportedId
---@field id string
---@field number? integer Of its job.
---@field remember number Seconds that are left.

---@class holt.ExportedPause
---@field tenant string
---@field seconds? number That are left; without them the pause has no end.

--- Fields ------------------------------------------------------------------------------------------------------------

---@param field holt.JobField|table
---@return holt.FieldRule
local function rule_of(field)
  if field[1] == "seconds" then
    return seconds(field.is_time and "seconds since 1970" or "seconds")
  elseif field[1] == "integer" then
    return function(value)
      if math.type(value) ~= "integer" or value < field.min or value > field.max then
        return ("is a whole number from %d to %d"):format(field.min, field.max)
      end
    end
  end
  return function(value)
    local is_text = type(value) == "string" and #value <= field.bytes
    if not is_text or (field.is_name and value:find("\0", 1, true)) then
      return ("is a text of at most %d bytes%s"):format(field.bytes, field.is_name and " and no zero byte" or "")
    end
  end
end

---For the fields of a job, and for the other fields of an export.
---@type table<string, holt.FieldRule>
M.RULES = fields.by_name(fields.JOB, rule_of)
for _, name in ipairs({ "ttl", "resumes_in", "seconds", "keep", "duration" }) do
  M.RULES[name] = seconds("seconds")
end
M.RULES.next, M.RULES.started = M.RULES.number, M.RULES.at
M.RULES.node = rule_of({ "string", name = "node", bytes = 255 })
M.RULES.worker = M.RULES.node

---@param given any
---@param needed string
---@param names string[]
---@return string|nil
local function fields_problem(given, needed, names)
  if type(given) ~= "table" or given[needed] == nil then
    return ("must be a table with '%s'"):format(needed)
  end
  for _, name in ipairs(names) do
    local wrong = given[name] ~= nil and M.RULES[name](given[name])
    if wrong then
      return ("is wrong: '%s' %s"):format(name, wrong)
    end
  end
  return nil
end

---@type holt.FieldRule
function M.RULES.nonce(value)
  if type(value) ~= "string" or #value ~= 16 or not value:find("^[0-7]%x+$") then
    return "is not as an export has written it; leave it out"
  end
end

---@type holt.FieldRule
function M.RULES.history(list)
  for _, attempt in pairs(type(list) == "table" and list or { list }) do
    if fields_problem(attempt, "started", { "started", "duration", "node", "worker", "error" }) then
      return "is a list of attempts, each with `started`, and maybe `duration`, `node`, `worker` and `error`"
    end
  end
end

local EXPORTED = lists.filter(fields.JOB, function(field) return not field.is_transient and field[1] ~= "table" end)

---The fields of a job besides its body and history, in the order of an export.
M.JOB_FIELDS = lists.pluck(EXPORTED, "name")

local NOT_PUSHED = fields.with(fields.JOB, "needs")

---The least operation that makes this job, apart from its identity and age.
---@param job holt.ExportedJob
---@return "push"|"put"|"put_back"
function M.needs(job)
  local least = "push"
  for _, field in ipairs(NOT_PUSHED) do
    if job[field.name] and least ~= "put_back" then
      least = field.needs --[[@as "put"|"put_back"]]
    end
  end
  return least
end

--- Reading -----------------------------------------------------------------------------------------------------------

---@param value integer|nil
---@return integer|nil
local function unless_zero(value)
  return value ~= 0 and value or nil
end

---How a stored value is exported, by the name of its field, or else by its type.
---@type table<string, fun(value: any): any>
local EXPORTS = { priority = unless_zero, attempts = unless_zero, seconds = seconds_of }
EXPORTS.own_backoff_min = function(count) return count / 1000 end
EXPORTS.own_backoff_max = EXPORTS.own_backoff_min
EXPORTS.nonce = function(nonce) return ("%016x"):format(nonce) end

---The attempts of a job.
---@param job holt.StoredJob
---@param now number The cluster's time of day.
---@param with_running? boolean Also the attempt under way.
---@return holt.Attempt[]|nil
function M.history_of(job, now, with_running)
  local list = job.history and {}
  for _, attempt in ipairs(job.history or NONE) do
    list[#list + 1] = (with_running or not attempt.is_running) and { node = attempt.node, worker = attempt.worker, error = attempt.error,
      started = math.max(0, ms(now) - attempt.ago_ms) / 1000, duration = attempt.duration_ms / 1000 } or nil
  end
  return list and list[1] and list
end

---The next results of a queue's view, with their values in MessagePack; nil at the end.
---@param view holt.QueueView
---@return holt.ExportedResult[]|nil
function M.next_results(view)
  local list = view:results(PIECE) --[=[@as table[]?]=]
  for i, kept in ipairs(list or NONE) do
    list[i] = { number = kept.number, keep = seconds_of(kept.keep_ms), failed = kept.state == "failed" or nil, id = kept.id,
      value = kept.bytes, error = kept.error }
  end
  return list
end

---The next jobs of a queue's view, with their bodies as bytes; nil at the end.
---@param view holt.QueueView
---@param now number The cluster's time of day.
---@return holt.ExportedJob[]|nil
function M.next_jobs(view, now)
  local stored = view:jobs(PIECE)
  if not stored then
    return nil
  end
  local list = {}
  for i, job in ipairs(stored) do
    local entry = { body = job.bytes, history = M.history_of(job, now) }
    for _, field in ipairs(EXPORTED) do
      local value, convert = job[field.stored or field.name], EXPORTS[field.name] or EXPORTS[field[1]]
      if value and convert then
        value = convert(value)
      end
      entry[field.name] = value
    end
    list[i] = entry
    trace_fields.add_headers(entry, job.trace_context)
    local limit = seconds_of(job.limit_ms)
    if limit and now + limit < list[i].at then -- An export has one end for each wait, so it takes the earlier one.
      list[i].delay, list[i].at = limit, nil
    end
  end
  return list
end

---The next remembered ids of a queue's view; nil at the end.
---@param view holt.QueueView
---@return holt.ExportedId[]|nil
function M.next_ids(view)
  local list = view:ids(PIECE)
  for i, known in ipairs(list or {}) do
    list[i] = { id = known.id, number = known.number, remember = seconds_of(known.remember_ms) }
  end
  return list
end

---The paused tenants of a queue's view; nil if there is none.
---@param about { paused_tenants?: { tenant: string, left_ms: integer }[] }
---@return holt.ExportedPause[]|nil
function M.paused_tenants(about)
  local list = {}
  for i, pause in ipairs(about.paused_tenants or {}) do
    list[i] = { tenant = pause.tenant, seconds = seconds_of(pause.left_ms) }
  end
  return list[1] and list
end

--- Writing -----------------------------------------------------------------------------------------------------------

---The operation by which the next job keeps its number, id, nonce and expiry; nil if the job needs none.
---@param job holt.ExportedJob
---@param hold_ms integer For how long the replies of the replaced jobs are held back from now on.
---@return integer|nil op
---@return table? arguments The second counts the jobs, which get consecutive numbers and nonces.
function M.identify(job, hold_ms)
  local op, none = object.ops("queue"), core.constants.job.none
  local number, origin = job.number or none, job.origin_number or none
  local worker_id, key = job.worker_id or "", job.idempotency_key or ""
  if job.expires_at or job.nonce then
    local expires_ms = job.expires_at and math.max(1, ms(job.expires_at))
    return op.describe, { number, 1, origin, hold_ms, tonumber(job.nonce or "0", 16), expires_ms or 0, worker_id, key }
  elseif job.number then
    return op.identify, { number, 1, origin, hold_ms, worker_id, key }
  end
end

---An operation of `core` with its arguments as a list.
---@param op integer
---@return integer op
---@return table arguments
function M.listed(op, ...)
  return op, { ... }
end

---The operation that puts a job back, and its arguments.
---@param job holt.ExportedJob
---@return integer op
---@return table arguments
function M.put_back(job)
  return M.listed(core.put_back_operation(job, ms(job.delay), not job.delay and ms(job.at) or nil, ms(job.age)))
end

---The operation that follows that one if the job has a reply, as { op, arguments }.
---@param job holt.ExportedJob
---@return table|nil
function M.reply_back(job)
  local op = object.ops("queue")
  if not job.reply or job.reply == "" then
    return nil
  elseif not job.own_attempts then
    return { op.reply_to, { job.reply } }
  end
  local has_backoff = job.own_backoff_min and 1 or 0
  local min, max = ms(job.own_backoff_min), ms(job.own_backoff_max or job.own_backoff_min)
  return { op.own, { job.own_attempts, has_backoff, min, max, job.reply, job.own_dead or "", job.idempotency_key or "" } }
end

---The stored options of a queue, and the time that is left of its pause, as an export has them.
---@param about { settings?: holt.QueueValues, pause_ms?: integer } Of the queue's view.
---@return holt.StoredQueueOptions|nil settings
---@return number|nil resumes_in
function M.settings_of(about)
  return about.settings and next(about.settings) and queue_values.options(about.settings), seconds_of(about.pause_ms)
end

---@param declared any That field of an export.
---@return holt.QueueStep[] Empty if it is invalid.
local function declarations_back(declared)
  local digests = type(declared) == "string" and core.from_base64(declared)
  return queue_values.declarations(core.declare_back_operation, digests or "")
end

---What is wrong with these fields of an export, or nil.
---@param name string Of the queue.
---@param given { settings: any, resumes_in: any, declared: any }
---@return string|nil
function M.settings_problem(name, given)
  local wrong = given.resumes_in ~= nil and M.RULES.resumes_in(given.resumes_in)
  if wrong then
    return "'resumes_in' " .. wrong
  elseif given.declared ~= nil and not declarations_back(given.declared)[1] then
    return "'declared' is not as an export has written it; leave it out"
  elseif given.settings ~= nil then
    wrong = type(given.settings) ~= "table" and "it must have options by name" or queue_values.problem(name, given.settings, true)
  end
  return wrong and "'settings': " .. wrong or nil
end

---The operations that put them back, each as { op, args }. The options replace all that the queue has.
---@param given { settings?: table, resumes_in?: number, declared?: string }
---@return table[]
function M.settings_back(given)
  local op = object.ops("queue")
  local list = given.settings and queue_values.configuration(queue_values.of(given.settings), true) or {}
  for _, step in ipairs(declarations_back(given.declared)) do
    list[#list + 1] = step
  end
  if given.resumes_in then
    list[#list + 1] = { op = op.pause, args = { 0 } }
    list[#list + 1] = { op = op.pause_for, args = { ms(given.resumes_in) } }
  end
  return list
end

---The arguments of the operation `recall`, which follows the one that puts the job back.
---@param attempt holt.Attempt
---@param now number The cluster's time of day.
---@return table
function M.recall(attempt, now)
  return { ms(now - attempt.started), ms(attempt.duration), attempt.node or "", attempt.worker or "", attempt.error or "" }
end

---The arguments of the operation `keep`.
---@param kept holt.ExportedResult
---@return table
function M.keep(kept)
  return { kept.number, kept.failed and 1 or 0, ms(kept.keep or M.REMEMBER), kept.id or "", kept.error or "" }
end

--- queue:export() and queue:import() ---------------------------------------------------------------------------------

---Add all that a queue holds to its export: see KNOWN.
---@param queue holt.Queue
---@param result table
function M.export_jobs(queue, result)
  result.items = {}
  for i, item in must(queue:pairs(object.OWN_READ)) do
    result.items[i] = item
  end
  result.head, result.tail = core.object_ends(queue[1])
  local view <close>, about = core.queue_view(queue.node, queue.name)
  if not view or not about then
    return
  end
  local jobs, ids = {}, {}
  for list in function() return M.next_jobs(view, clock.now(queue.node)) end do
    table.move(list, 1, #list, #jobs + 1, jobs)
  end
  for list in M.next_ids, view do
    table.move(list, 1, #list, #ids + 1, ids)
  end
  if about.has_results then
    for list in M.next_results, view do
      for _, kept in ipairs(list) do
        kept.value = kept.value and select(2, must(core.msgpack_decode(kept.value)))
      end
      result.results = table.move(list, 1, #list, #(result.results or NONE) + 1, result.results or {})
    end
  end
  for _, job in ipairs(jobs) do
    job.body = object.decoded(queue[1], job.body)
  end
  result.jobs, result.ids, result.next, result.paused = jobs[1] and jobs, ids[1] and ids, about.next, about.is_paused or nil
  result.settings, result.resumes_in = M.settings_of(about)
  result.declared = about.declared and core.to_base64(about.declared)
  result.paused_tenants = M.paused_tenants(about)
end

---What can be wrong with an item of each optional list of an export.
---@type table<string, fun(item: any): string|nil>
local LISTS = {
  jobs = function(job)
    return fields_problem(job, "body", M.JOB_FIELDS) or fields_problem(job, "body", { "history" })
  end,
  results = function(kept)
    return fields_problem(kept, "number", { "number", "keep", "id", "error" })
      or kept.value ~= nil and not core.msgpack_encode(kept.value) and "has a value that cannot be encoded" or nil
  end,
  ids = function(known)
    return fields_problem(known, "id", { "id", "number", "remember" })
  end,
  paused_tenants = function(pause)
    return fields_problem(pause, "tenant", { "tenant", "seconds" }) or pause.tenant == "" and "has an empty 'tenant'" or nil
  end,
}

local KNOWN = { "kind", "name", "revision", "items", "head", "tail", "jobs", "ids", "results", "next", "paused", "resumes_in", "settings",
  "paused_tenants", "declared" }

---Raise at the script's line if a part of an export is wrong or unknown.
---@param queue holt.Queue
---@param given table
function M.check(queue, given)
  object.check_export(queue, given, "items", function() end, 4)
  for _, name in ipairs(KNOWN) do
    if LISTS[name] and given[name] ~= nil then
      object.check_export(queue, given, name, LISTS[name], 4)
    end
  end
  local wrong = given.next ~= nil and M.RULES.next(given.next)
  if wrong then
    error(("queue:import: the export's field 'next' (the number of the next job) is invalid; a valid one %s"):format(wrong), 3)
  end
  wrong = M.settings_problem(queue.name, given)
  if wrong then
    error("queue:import: " .. wrong, 3)
  end
  contents.check_fields(queue, given, KNOWN)
  if given.settings and queue.settings.is_storing then
    local text = "%s: queue '%s': the options of this new handle may replace the imported ones; call queue:ready() before the import"
    core.log("warn", text:format(queue.node.name, queue.name))
  end
end

-- The jobs to put back. A script may have edited `items`: then that list says which ready jobs there are, and in which order.
---@param queue holt.Queue
---@param given table
---@return holt.ExportedJob[]
local function chosen_jobs(queue, given)
  local ready, leased, later, places = {}, {}, {}, {}
  for place, job in ipairs(given.jobs or {}) do
    places[job] = place
    table.insert(job.state == "ready" and ready or job.state == "leased" and leased or later, job)
  end
  table.sort(ready, function(a, b)
    if (a.priority or 0) ~= (b.priority or 0) then
      return (a.priority or 0) > (b.priority or 0)
    end
    return places[a] < places[b]
  end)
  local by_body, is_edited = {}, #ready ~= #given.items
  for i = #ready, 1, -1 do
    local bytes = core.object_encode(queue[1], ready[i].body) or i
    by_body[bytes] = by_body[bytes] or {}
    table.insert(by_body[bytes], ready[i])
  end
  local list = leased
  for i, item in ipairs(given.items) do
    local job = table.remove(by_body[core.object_encode(queue[1], item) or 0] or {})
    list[#list + 1], is_edited = job or { body = item }, is_edited or job ~= ready[i]
  end
  return is_edited and table.move(later, 1, #later, #list + 1, list) or given.jobs or {}
end

-- Whether the operation that identifies `previous` can cover `job` too.
---@param job holt.ExportedJob
---@param previous holt.ExportedJob
---@return boolean
local function is_consecutive(job, previous)
  local has_names = job.origin_number or job.worker_id or job.idempotency_key
  if has_names or job.expires_at then
    return false
  elseif not previous.number or job.number ~= previous.number + 1 then
    return false
  elseif job.nonce and previous.nonce then
    return tonumber(job.nonce, 16) == tonumber(previous.nonce, 16) + 1
  end
  return job.nonce == previous.nonce
end

-- Have the next job of `list` keep its number. Consecutive jobs share one operation, so that many fit into a command.
---@param list table[]
---@param job holt.ExportedJob
---@param last? { job: holt.ExportedJob, args: table } What this function has returned for the previous job.
---@return table|nil
local function add_identity(list, job, last)
  if last and is_consecutive(job, last.job) then
    last.job, last.args[2] = job, last.args[2] + 1
    return last
  end
  local op, args = M.identify(job, 0)
  if not op then
    return nil
  end
  list[#list + 1] = { op = op, args = args }
  return { job = job, args = args }
end

---The operations that replace a queue's content by an export.
---@param queue holt.Queue
---@param given table
---@return table[]
function M.import_jobs(queue, given)
  local op = object.ops("queue")
  local list = { { op = op.replace, args = { 0, given.next or 0 } } }
  if given.paused ~= nil then
    list[2] = { op = op.pause, args = { given.paused and 1 or 0 } }
  end
  for _, step in ipairs(M.settings_back(given)) do
    list[#list + 1] = step
  end
  for _, pause in ipairs(given.paused_tenants or {}) do
    list[#list + 1] = { op = op.pause_tenant, args = { 1, ms(pause.seconds), pause.tenant } }
  end
  local jobs = chosen_jobs(queue, given)
  local identity
  for _, job in ipairs(jobs) do
    identity = add_identity(list, job, identity)
    local code, args = op.push, false ---@type integer, table|false
    if M.needs(job) ~= "push" or (job.age and #jobs <= AGES_MAX) then
      code, args = M.put_back(job)
    end
    local context = trace_fields.context_of(job)
    list[#list + 1] = { op = code, value = job.body, args = args, also = M.reply_back(job), context = context }
    for _, attempt in ipairs(job.history or NONE) do
      list[#list + 1] = { op = op.recall, args = M.recall(attempt, clock.now(queue.node)) }
    end
  end
  for _, known in ipairs(given.ids or {}) do
    list[#list + 1] = { op = op.remember, args = { known.number or 0, ms(known.remember or M.REMEMBER), known.id } }
  end
  local raw = object.view(queue, codecs.raw, codecs.raw)
  for _, kept in ipairs(given.results or NONE) do
    local bytes = kept.value ~= nil and core.msgpack_encode(kept.value) or ""
    list[#list + 1] = { op = op.keep, value = bytes, box = raw, args = M.keep(kept) }
  end
  if given.next then
    list[#list + 1] = { op = op.skip_to, args = { given.next } }
  end
  return list
end

return M
