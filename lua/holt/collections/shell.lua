--- The operations of holt.api that HTTP does not offer: on objects of any kind, on the backlog of queues, and on the membership.
-- For an entry of a map and for new jobs they find the object, and pass the request on to the operation that HTTP offers too.
-- @module holt.collections.shell
local backlog = require("holt.collections.backlog")
local classes = require("holt.collections.classes")
local core = require("holt.core")
local errors = require("holt.errors")
local json = require("holt.json")
local object = require("holt.collections.object")
local registry = require("holt.collections.registry")

local M = {}

local CODECS = { [0] = "raw", "msgpack", "json" }
local ANSWER_BYTES = 1024 * 1024 -- of the jobs in one answer: their bodies and texts
local JOB_BYTES = 100 -- what a job counts beside them

local function fail(code, format, ...)
  error(errors.new(code, format:format(...)), 0)
end

local function must(value, err)
  if value == nil and err then
    error(err, 0)
  end
  return value
end

-- The options that an object was made with, so that this handle agrees.
local function options_of(found)
  local options, place = found.options, 3
  if #options == 0 or found.kind == "counter" or found.kind == "semaphore" then
    return nil
  end
  local function codec(id)
    if not CODECS[id] then
      fail("unsupported", "%s '%s' has a codec of its script's own; open it in the script", found.kind, found.name)
    end
    return CODECS[id]
  end
  local given = {}
  if found.kind == "map" or found.kind == "remote_map" then
    given.key_codec, given.value_codec = codec(options:byte(1)), codec(options:byte(2))
  elseif found.kind ~= "emitter" then
    given.codec = codec(options:byte(2))
  end
  while place <= #options do
    local id, name
    id, name, place = string.unpack("<Bs1", options, place)
    given.codecs = given.codecs or {}
    given.codecs[name] = codec(id)
  end
  return given
end

M.options_of = options_of

-- A handle of the script's own, else one for this request alone: it is closed behind it, and the script never gets it.
local function handle_of(node, request, kind, options)
  local handle = registry.of_script(node, kind, request.name)[1]
  if not handle then
    handle = classes.of(kind).new(node, request.name, options, 1)
    request.opened[#request.opened + 1] = handle
  end
  return handle
end

local function check_kind(found, kinds)
  local names = {}
  for i, kind in ipairs(kinds) do
    if found.kind == kind then
      return
    end
    names[i] = object.a(kind)
  end
  fail("wrong_kind", "'%s' is %s, not %s", found.name, object.a(found.kind), table.concat(names, " or "))
end

-- A client that may not read an object does not find it; with `is_needed` it is told so.
local function find(node, request, kinds, is_needed)
  for _, found in ipairs(must(core.cluster_objects(node, request.name, is_needed))) do
    if found.name == request.name then
      check_kind(found, kinds or { found.kind })
      return handle_of(node, request, found.kind, options_of(found))
    end
  end
end

-- A read is confirmed by the other members. For a local read, this node must have the state.
local function confirm(node, request)
  if not request.is_local then
    must(node:barrier(request.timeout))
  elseif not core.cluster_has_state(node) then
    must(core.cluster_wait(node, "state", request.timeout or node.cluster_settings.request_timeout))
  end
end

-- A handle of the object, which must be of one of the `kinds` if they are given; of `default` when there is none yet.
local function open(node, request, kinds, default)
  local name = request.name
  if type(name) ~= "string" or name == "" then
    fail("invalid", "which object? give its name")
  elseif #name > 255 or name:find("\0", 1, true) then
    fail("invalid", "the name of an object has 1 to 255 bytes and no zero byte")
  end
  local handle = find(node, request, kinds)
  if handle then
    return handle
  end
  confirm(node, request)
  handle = find(node, request, kinds, not default)
  if handle then
    return handle
  elseif not default then
    fail("not_found", "there is no object '%s'%s", name, request.is_local and " here" or "")
  end
  return handle_of(node, request, default)
end

local function read_options(request)
  return { linearizable = not request.is_local, timeout = request.timeout }
end

-- Run another operation of the table on the open object.
local function pass_on(node, request, handle, name, fields)
  fields.name, fields.timeout = handle.name, request.timeout
  return request.perform(node, name, fields, handle)
end

local function check_is_member(node, what)
  if node.cluster_settings.is_client then
    fail("unsupported", "%s needs a member, and '%s' is a client; run it where a member runs", what, node.name)
  end
end

local KEYED, QUEUE, READABLE = object.kinds_of("entries"), { "queue" }, object.kinds_of("entries", "items")
table.insert(READABLE, "counter")

local methods = {}
M.methods = methods

---The value of a key or field, the first item of a queue, or the number of a counter; without a key all entries. Gives `found` and `value`.
---@param request { name: string, key?: any }
function methods.get(node, request)
  local handle = open(node, request, READABLE)
  local options = read_options(request)
  local value
  if handle.kind == "queue" then
    value = must(handle:peek(options))
  elseif handle.kind == "counter" then
    if request.key ~= nil then
      fail("invalid", "counter '%s' has no keys; leave the key out", handle.name)
    end
    value = must(handle:get(options))
  elseif request.key == nil then
    must(handle:size(options))
    value = must(handle:export()).entries
  elseif handle.kind == "map" then
    local ok, answer = pcall(pass_on, node, request, handle, "map_get", { key = request.key, stale = request.is_local })
    if not ok and not (errors.is(answer) and answer.code == "not_found") then
      error(answer, 0)
    end
    return { found = ok, value = answer.value }
  else
    value = must(handle:get(request.key, options))
  end
  return { found = value ~= nil, value = value }
end

---Set the value of a key or field. Gives `found` and the `value` before.
---@param request { name: string, key: any, value: any }
function methods.set(node, request)
  local handle = open(node, request, KEYED, "map")
  if request.key == nil or request.value == nil then
    fail("invalid", "set needs a key and a value")
  elseif handle.kind == "map" then
    return pass_on(node, request, handle, "map_set", { key = request.key, value = request.value })
  end
  local done, old = handle:set(request.key, request.value, { timeout = request.timeout })
  must(done, old)
  return { found = old ~= nil, value = old }
end

---Remove a key or field. Gives `found` and the `value` before.
---@param request { name: string, key: any }
function methods.remove(node, request)
  local handle = open(node, request, KEYED)
  if request.key == nil then
    fail("invalid", "remove needs a key")
  elseif handle.kind == "map" then
    return pass_on(node, request, handle, "map_remove", { key = request.key })
  end
  local done, old = handle:remove(request.key, { timeout = request.timeout })
  must(done, old)
  return { found = done, value = done and old or nil }
end

---Append items to a queue.
---@param request { name: string, values: any[] }
function methods.push(node, request)
  local values = request.values or {}
  if type(values) ~= "table" or (next(values) ~= nil and #values == 0) then
    fail("invalid", "push needs \"values\", a list")
  end
  local handle = open(node, request, QUEUE, "queue")
  local jobs = {}
  for i, value in ipairs(values) do
    jobs[i] = { body = value }
  end
  return not jobs[1] or pass_on(node, request, handle, "job_put", { jobs = jobs }) ~= nil
end

---Take the first item of a queue. Gives `found` and `value`. With `wait` it waits so many seconds for an item.
---@param request { name: string, wait?: number }
function methods.pop(node, request)
  if request.wait ~= nil and type(request.wait) ~= "number" then
    fail("invalid", "pop may have \"wait\", a number of seconds")
  end
  local handle = open(node, request, QUEUE, (request.wait or 0) > 0 and "queue" or nil)
  local value = must(handle:pop({ wait = request.wait, timeout = request.timeout }))
  return { found = value ~= nil, value = value }
end

---The jobs of each queue, or of one: `name`, and what `queue:counts` gives.
---@param request { name?: string }
function methods.queues(node, request)
  confirm(node, request)
  local list = json.array({})
  for _, counts in ipairs(backlog.overview(node)) do
    if request.name == nil or request.name == counts.name then
      list[#list + 1] = counts
    end
  end
  if request.name and #list == 0 then
    must(core.cluster_objects(node, request.name, true))
    fail("not_found", "there is no queue '%s'", request.name)
  end
  return list
end

-- Confirm the read, and make sure that the queue exists. Returns a function that gives a job its body: decoded if this node has
-- the codec and the bytes fit it, else the bytes.
local function open_jobs(node, request)
  confirm(node, request)
  local ok, handle = pcall(open, node, request, QUEUE)
  if not ok and (not errors.is(handle) or handle.code ~= "unsupported") then
    error(handle, 0)
  end
  return function(job, bytes)
    job.body = ok and object.decode(handle[1], bytes)
    if not ok or job.body == nil then
      job.body = bytes
    end
    return job
  end
end

local IS_STATE = {}
for _, state in ipairs(backlog.FILTERS) do
  IS_STATE[state] = true
end

-- The first jobs in a state, and whether there are more.
local function first_jobs(node, request, state, count, most_bytes)
  if math.type(count) ~= "integer" then
    fail("invalid", "\"count\" is a whole number")
  elseif state ~= nil and not IS_STATE[state] then
    fail("invalid", "\"state\" is one of: %s", table.concat(backlog.FILTERS, ", "))
  end
  local with_body, list, size = open_jobs(node, request), json.array({}), 0
  local next_job, views = backlog.walk(node, request.name, state)
  local _ <close> = views
  for job, bytes in next_job do
    if #list >= count or size > most_bytes then
      return list, true
    end
    list[#list + 1], size = with_body(job, bytes), size + JOB_BYTES + #bytes + #(job.error or "") + #(job.traceback or "")
  end
  return list, false
end

---The first ready jobs of a queue, which stay: each as `queue:get` gives it.
---@param request { name: string, count?: integer }
function methods.queue_peek(node, request)
  return (first_jobs(node, request, "ready", request.count or 10, math.huge))
end

---The first jobs of a queue, or of those in one state. Gives `jobs` and `has_more`.
---@param request { name: string, state?: string, count?: integer }
function methods.queue_jobs(node, request)
  local list, has_more = first_jobs(node, request, request.state, request.count or 100, ANSWER_BYTES)
  return { jobs = list, has_more = has_more }
end

local function job_id(request)
  local id = type(request.id64) == "string" and core.from_base64(request.id64) or request.job
  if type(id) ~= "string" and math.type(id) ~= "integer" then
    fail("invalid", "which job? give its id or number as \"job\", or its id in base64 as \"id64\"")
  end
  return id
end

---One job, as `queue:get` gives it. `job` is its id or its number; `id64` is its id in base64.
---@param request { name: string, job?: string|integer, id64?: string }
function methods.queue_get(node, request)
  local id, with_body = job_id(request), open_jobs(node, request)
  local job, bytes = backlog.find(node, request.name, id)
  local left_ms = not job and type(id) == "string" and must(core.queue_remembers(node, request.name, id)) or 0
  if left_ms > 0 then
    fail("not_found", "job '%s' has finished and left queue '%s'; its id is remembered for %d s more", id, request.name,
      math.ceil(left_ms / 1000))
  elseif not job then
    fail("not_found", "queue '%s' has no job '%s'", request.name, id)
  end
  return with_body(job, bytes)
end

---Remove one job. Gives it as it was before.
---@param request { name: string, job?: string|integer, id64?: string }
function methods.queue_cancel(node, request)
  local job = methods.queue_get(node, request)
  if not must(backlog.cancel(node, request.name, job_id(request), request.timeout or node.cluster_settings.request_timeout)) then
    fail("not_found", "job '%s' has just left queue '%s'", job.id, request.name)
  end
  return job
end

---End the delay of one job. Gives it as it was before; `behind` is the id of the earlier job of its key that still blocks it.
---@param request { name: string, job?: string|integer, id64?: string }
function methods.queue_promote(node, request)
  local job = methods.queue_get(node, request)
  local blocker = backlog.blocker(node, job)
  if must(backlog.promote(node, request.name, job_id(request), request.timeout or node.cluster_settings.request_timeout)) then
    job.behind = blocker and blocker.id
    return job
  elseif blocker then
    fail("not_found", "job '%s' of queue '%s' has no delay; it waits behind job '%s' of key '%s', which is %s: %s", job.id, request.name,
      blocker.id, job.key, blocker.state, blocker.state == "delayed" and "promote or cancel that job" or "let that job end, or cancel it")
  end
  fail("not_found", "job '%s' of queue '%s' has no delay; it was %s", job.id, request.name, job.state)
end

---Put one dead letter back: one from this queue, or one that is in it. Gives 1.
---@param request { name: string, job?: string|integer, id64?: string }
function methods.queue_retry_job(node, request)
  local job = methods.queue_get(node, request)
  if not job.from then
    fail("not_found", "job '%s' of queue '%s' is no dead letter; it is %s", job.id, request.name, job.state)
  elseif must(backlog.retry(node, job.queue, job.number, job.from, request.timeout or node.cluster_settings.request_timeout)) == 0 then
    fail("not_found", "dead letter '%s' is not ready in '%s', or its queue '%s' does not exist", job.id, job.queue, job.from)
  end
  return 1
end

---Put dead letters back: those from this queue, in any queue, and those that are in it. Gives how many.
---@param request { name: string }
function methods.queue_retry(node, request)
  open(node, request, QUEUE)
  local count, figures = 0, {}
  for _, queue in ipairs(core.queue_figures(node, math.maxinteger)) do
    figures[queue.name] = queue
  end
  for _, found in ipairs(must(core.cluster_objects(node))) do
    local counts = figures[found.name]
    local from = found.name ~= request.name and request.name or nil
    if counts and (from and counts.letters[from] or not from and next(counts.letters)) then
      local handle = handle_of(node, { name = found.name, opened = request.opened }, "queue", options_of(found))
      count = count + must(handle:retry({ from = from, timeout = request.timeout }))
    end
  end
  return count
end

---Remove everything from a queue. Gives how many items it held, with leased ones.
---@param request { name: string }
function methods.queue_purge(node, request)
  local handle = open(node, request, QUEUE)
  confirm(node, request)
  local counts = must(core.object_jobs(handle[1]))
  must(handle:clear({ timeout = request.timeout }))
  return counts.ready + counts.leased + counts.delayed + counts.waiting
end

---Pause a queue: no job can be reserved. With `is_over` resume it.
---@param request { name: string, is_over?: boolean }
function methods.queue_pause(node, request)
  local handle = open(node, request, QUEUE)
  return must(handle[request.is_over and "resume" or "pause"](handle, { timeout = request.timeout }))
end

---The keys of a map or record, or the events of an emitter; without a name all objects.
---@param request { name?: string }
function methods.keys(node, request)
  if request.name == nil then
    confirm(node, request)
    return must(node:objects())
  end
  local handle = open(node, request, { "map", "record", "emitter" })
  if handle.kind == "emitter" then
    return handle.subscriptions:events()
  end
  must(handle:size(read_options(request)))
  local list = {}
  for key in handle:pairs() do
    list[#list + 1] = key
  end
  return list
end

---The keys of a map that begin with `prefix` and follow the key `after`, in ascending order; at most `limit`.
---@param request { name: string, prefix?: string, after?: any, limit?: integer }
function methods.key_range(node, request)
  local handle = open(node, request, { "map" })
  must(handle:size(read_options(request)))
  local range = { prefix = request.prefix, after = request.after, limit = request.limit or math.maxinteger }
  local is_valid, keys, state, first = pcall(handle.keys, handle, range)
  if not is_valid then
    error(errors.is(keys) and keys or errors.new("invalid", (keys:gsub("^.-map:keys: ", ""))), 0)
  end
  local list = {}
  for key in keys, state, first do
    list[#list + 1] = key
  end
  return list
end

---Remove an object of any kind. A lock exists only while it is held, and needs `is_forced`. A remote map that the script has open clears
---its store first, unless `is_forced`.
---@param request { name: string, is_forced?: boolean }
function methods.destroy(node, request)
  return must(require("holt.collections.destroy")(node, request))
end

---The members; or take one out, or hand leadership to it.
---@param request { action?: "remove"|"transfer", name?: string }
function methods.member(node, request)
  local options = { timeout = request.timeout }
  if request.action then
    check_is_member(node, "holt member " .. tostring(request.action))
  end
  if request.action == "remove" then
    return must(node:remove_member(request.name, options))
  elseif request.action == "transfer" then
    return must(node:transfer(request.name, options))
  end
  return must(node:members())
end

---The size of the state and its quota. With `bytes` it sets the quota first; 0 returns to that of the voters.
---@param request { bytes?: integer }
function methods.quota(node, request)
  check_is_member(node, "holt member quota")
  if request.bytes then
    must(node:set_quota(request.bytes ~= 0 and request.bytes or nil, { timeout = request.timeout }))
  end
  local cluster = must(core.cluster_status(node))
  return { state_bytes = cluster.state_bytes, max_state_bytes = cluster.max_state_bytes, quota_source = cluster.quota_source,
    own_max_state_bytes = cluster.own_max_state_bytes, refused_writes = cluster.refused_writes }
end

---Parts of objects and of the whole state, for `holt export`, `import` and `backup`. Another version of holt can change it.
function methods.transfer(node, request)
  if request.action == "copy" then
    check_is_member(node, "a backup")
  end
  return require("holt.collections.transfer").answer(node, request)
end

---A handle of the object `request.name`, whatever its kind. The caller closes the handles in `request.opened` when it is done.
---@param node holt.Node
---@param request { name: string, opened: table[], is_local?: boolean, timeout?: number }
---@return holt.Object
function M.open(node, request)
  return open(node, request)
end

---Run the operation `request.method`; raises what goes wrong.
---@param node holt.Node
---@param request table
---@param perform function `perform` of holt.api.
---@return any answer
function M.answer(node, request, perform)
  local method = methods[request.method]
  if not node.cluster_settings.has_cluster then
    fail("invalid", "node '%s' is in no cluster", node.name)
  end
  request.opened, request.perform = {}, perform
  local ok, result = pcall(method, node, request)
  for _, handle in ipairs(request.opened) do
    handle:close()
  end
  if not ok then
    error(result, 0)
  end
  return result
end

return M
