--- The node's part of `holt export`, `import` and `backup`: it returns objects and its whole state in pieces, and writes
-- entries in steps. Keys and values are bytes here, as in the log: the node runs no codec, and objects keep theirs.
-- @module holt.api.transfer
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local errors = require("holt.errors")
local fail = require("holt.api.call").fail
local merging = require("holt.workflow.store.merging")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local orphans = require("holt.workflow.store.orphans")
local pinned = require("holt.objects.pinned")
local queue_contents = require("holt.jobs.contents")
local registry = require("holt.objects.registry")
local schedule = require("holt.schedule")
local schedule_import = require("holt.schedule.import")
local tables = require("holt.util.tables")
local trace_fields = require("holt.jobs.trace_fields")

local M = {}

local OPEN_MAX, IDLE, LOOK = 8, 60, 1 -- views at a time; seconds without a request until a view is closed; seconds between two checks
local PIECE = 192 * 1024
local WRITTEN = core.constants.touch.written
local NEVER = require("holt.objects.permission").NEVER

local open, last_id = {}, 0

--- Out ---------------------------------------------------------------------------------------------------------------

local function close(id)
  open[id].source:close()
  open[id] = nil
end

-- The client may have died: its view is closed after a while, which frees its memory.
local function watch(node)
  while next(open) do
    core.sleep(LOOK)
    for id, view in pairs(open) do
      if core.now() > view.used + view.idle or not node:is_open() then
        close(id)
      end
    end
  end
end

local function keep(node, source, idle)
  local count = tables.count(open)
  if count >= OPEN_MAX then
    source:close()
    fail("busy", "%d exports and backups are under way at this node; try again when one has ended", count)
  end
  last_id = last_id + 1
  open[last_id] = { source = source, used = core.now(), idle = idle or IDLE }
  if count == 0 then
    core.go_quiet(watch, node)
  end
  return last_id
end

-- The objects of these names that exist.
---@param node holt.Node
---@param names64 string[] In base64.
---@return table[]
local function find_all(node, names64)
  if not core.cluster_has_state(node) then
    must(core.cluster_wait(node, "state", node.cluster_settings.request_timeout))
  end
  local list = {}
  for _, name64 in ipairs(names64) do
    local found, err = registry.find(node, must(core.from_base64(name64)), true)
    must(not err, err)
    list[#list + 1] = found
  end
  return list
end

local actions = {}

---The list of objects, confirmed by the other members unless `is_local`. It fails at a client that may not read the object `name`.
---If that object exists, the list has no other. With `names64` it has only the objects of these names, which must all be readable.
---With `pins` the node holds a view of each at one revision, and each has `pin` for the action `view`.
function actions.list(node, request)
  if not request.is_local then
    must(node:barrier(request.timeout))
  end
  local function find()
    local list = request.name and must(core.cluster_objects(node, request.name, true)) or {}
    if request.names64 then
      return find_all(node, request.names64)
    end
    return list[1] and list or must(node:objects()) -- This also waits until a member has its state.
  end
  local list, views
  if request.pins then
    views, list = pinned.open(node, find)
  end
  list = list or find()
  local pin = views and keep(node, views)
  for _, found in ipairs(list) do
    found.options, found.pin = nil, pin
    found.name64 = not utf8.len(found.name) and core.to_base64(found.name) or nil
  end
  return list
end

---`is_limited`: this node is a client whose certificate does not allow it to read all names, so `list` omits the others.
function actions.read_limits(node)
  if node.backend.reads_locally or not node.own_rules then
    return { is_limited = false }
  end
  return { is_limited = not node.own_rules:allow_all("read") }
end

-- A view of a queue as a source of pieces: lists of paused tenants, of jobs, of ids, then of results, in MessagePack.
local function in_pieces(node, view, about)
  local has_jobs, pauses = true, queue_contents.paused_tenants(about)
  about.paused_tenants = nil
  return {
    read = function()
      if pauses then
        local piece = must(core.msgpack_encode({ paused_tenants = pauses }))
        pauses = nil
        return piece, false
      end
      local jobs = has_jobs and queue_contents.next_jobs(view, clock.now(node)) or nil
      has_jobs = jobs ~= nil
      local ids = not jobs and queue_contents.next_ids(view) or nil
      local results = not (jobs or ids) and about.has_results and queue_contents.next_results(view) or nil
      return (jobs or ids or results) and must(core.msgpack_encode({ jobs = jobs, ids = ids, results = results })) or "", false
    end,
    close = function()
      view:close()
    end,
  }
end

-- What is open under this id. It stays so for another while.
local function use(id)
  if not open[id] then
    fail("not_found", "this export is over: nothing was asked for %d s, or the node has restarted", IDLE)
  end
  open[id].used = core.now()
  return open[id].source
end

local function take_pinned(request)
  local views = use(request.pin)
  local source, about = views:take(request.name)
  if not next(views.views) then
    close(request.pin)
  end
  return source, about
end

---Open a snapshot of one object: { id, kind, options, size }, with `number` and `now`, or with `next` and `is_paused` for a queue.
function actions.view(node, request)
  local source, about
  if request.pin then
    source, about = take_pinned(request)
  else
    source, about = core.object_view(node, request.name, true)
  end
  if source and about.kind == "queue" and request.pin then
    source = in_pieces(node, source, about)
  elseif source and about.kind == "queue" then
    source:close()
    source, about = core.queue_view(node, request.name)
    source = source and in_pieces(node, source, about)
  end
  if not source then
    fail(about and about.code or "not_found", "%s", about and about.message or ("there is no object '%s'"):format(request.name))
  end
  if about.settings then
    about.settings = core.to_base64(must(core.msgpack_encode(about.settings))) -- `dead` may have any bytes
  end
  about.declared = about.declared and core.to_base64(about.declared)
  about.id, about.options = keep(node, source), core.to_base64(about.options)
  return about
end

local function copy_objects(node, request)
  if not request.is_local then
    must(node:barrier(request.timeout))
  end
  return must(core.cluster_copy(node))
end

---Open a snapshot of the whole state: { id, size, has_journals }. The journals are not in it.
function actions.copy(node, request)
  local source = copy_objects(node, request)
  return { id = keep(node, source, tonumber(request.idle)), size = source:size(), has_journals = next(node.journals_open) ~= nil }
end

-- A name may have any bytes but control characters.
local function pack_names(names)
  return core.to_base64(table.concat(names, "\n"))
end

---Open snapshots of the state and of the journals that fit each other: { node, objects = { id, size }, journals = { id, size, names64,
---behind64, closed64 } }. Either may be missing.
function actions.copy_all(node, request)
  local is_member = node.cluster_settings.has_cluster and node.backend.holds_state(node) == true
  local copy = is_member and function() return copy_objects(node, request) end
  local objects, journals = require("holt.journal.backup").begin(node, copy or nil)
  local answer, idle = { node = node.name }, tonumber(request.idle)
  if objects and journals and tables.count(open) > OPEN_MAX - 2 then
    objects:close()
    journals:close()
    fail("busy", "too many exports and backups are under way at this node; try again when one has ended")
  end
  if objects then
    answer.objects = { id = keep(node, objects, idle), size = objects:size() }
  end
  if journals then
    answer.journals = { id = keep(node, journals, idle), size = journals.size, names64 = pack_names(journals.names),
      behind64 = pack_names(journals.behind), closed64 = pack_names(journals.closed) }
  end
  return answer
end

---Accept the loss of the handled entries that this member lacks: { names64 }, the journals that had some.
function actions.accept_lost(node, request)
  return { names64 = pack_names(require("holt.journal.backup").accept_lost(node, request.timeout)) }
end

---The next piece of either snapshot, { bytes, beside }; at the end bytes is "", and the snapshot is closed.
function actions.read(_, request)
  if open[request.pin] then
    use(request.pin):keep()
  end
  local bytes, is_beside = use(request.view):read(PIECE)
  if bytes == "" then
    close(request.view)
  end
  return { bytes = type(is_beside) == "boolean" and core.to_base64(bytes) or bytes, beside = is_beside }
end

--- In ----------------------------------------------------------------------------------------------------------------

-- The operations for each kind of line of an import, five values each: see core.command.
local builders = {}

function builders.set(op, list, key, value, ttl)
  local count = #list -- Most items come here, so this builder makes no table.
  list[count + 1] = 1
  list[count + 2] = op.set
  list[count + 3] = key
  list[count + 4] = value
  list[count + 5] = false
  if ttl > 0 then
    table.move({ 1, op.touch, key, false, { ttl, WRITTEN } }, 1, 5, #list + 1, list)
  end
end

function builders.push(op, list, _, value)
  table.move({ 1, op.push, false, value, false }, 1, 5, #list + 1, list)
end

function builders.put(_, list, _, value, delay, priority, key, id)
  local code, args = queue_contents.listed(core.put_operation({ priority = priority, key = key, id = id }, delay))
  table.move({ 1, code, false, value, args }, 1, 5, #list + 1, list)
end

function builders.count(op, list, _, _, number)
  table.move({ 1, op.set, false, false, { number } }, 1, 5, #list + 1, list)
end

-- An import takes many commands. The jobs that it replaces may come back, so their replies wait for its last command.
local HOLD_UNTIL_LAST_MS = 10 * 365 * 86400 * 1000

function builders.clear(op, list, _, _, next_number)
  if op.replace then
    table.move({ 1, op.replace, false, false, { HOLD_UNTIL_LAST_MS, next_number } }, 1, 5, #list + 1, list)
  else
    table.move({ 1, op.clear, false, false, false }, 1, 5, #list + 1, list)
  end
end

function builders.pause(op, list, _, _, is_paused)
  table.move({ 1, op.pause, false, false, { is_paused } }, 1, 5, #list + 1, list)
end

function builders.settings(_, list, fields)
  for _, step in ipairs(queue_contents.settings_back((select(2, core.msgpack_decode(fields))))) do
    table.move({ 1, step.op, false, false, step.args }, 1, 5, #list + 1, list)
  end
end

function builders.pause_tenant(op, list, _, _, left_ms, _, tenant)
  table.move({ 1, op.pause_tenant, false, false, { 1, left_ms, tenant } }, 1, 5, #list + 1, list)
end

function builders.create() end -- a command creates the objects that it names

function builders.job(op, list, fields, body)
  local _, job = core.msgpack_decode(fields)
  local identify, identity = queue_contents.identify(job, HOLD_UNTIL_LAST_MS)
  if identify then
    table.move({ 1, identify, false, false, identity }, 1, 5, #list + 1, list)
  end
  local code, args = queue_contents.put_back(job)
  table.move({ 1, code, false, body, args }, 1, 5, #list + 1, list)
  if job.traceparent then
    list.contexts = list.contexts or {}
    list.contexts[#list // 5] = trace_fields.context_of(job)
  end
  local reply = queue_contents.reply_back(job)
  if reply then
    table.move({ 1, reply[1], false, false, reply[2] }, 1, 5, #list + 1, list)
  end
  for _, attempt in ipairs(job.history or {}) do
    table.move({ 1, op.recall, false, false, queue_contents.recall(attempt, list.now) }, 1, 5, #list + 1, list)
  end
end

function builders.result(op, list, fields, value)
  local _, kept = core.msgpack_decode(fields)
  table.move({ 1, op.keep, false, value, queue_contents.keep(kept) }, 1, 5, #list + 1, list)
end

function builders.remember(op, list, _, _, number, remember, _, id)
  table.move({ 1, op.remember, false, false, { number, remember, id } }, 1, 5, #list + 1, list)
end

function builders.skip(op, list, _, _, number)
  table.move({ 1, op.skip_to, false, false, { number } }, 1, 5, #list + 1, list)
end

function builders.initial(op, list, key)
  table.move({ 1, op.mark_initial, key, false, false }, 1, 5, #list + 1, list)
end

local function unpack_items(bytes)
  local items, at = {}, 1
  while at <= #bytes do
    local item = { string.unpack("<s1s4s4i8i8s2s2", bytes, at) }
    at = table.remove(item)
    items[#items + 1] = item
  end
  return items
end

-- One command with the items from `first` to `last`.
local function command(step, first, last)
  local list, ops = { now = clock.now(step.node) }, object.ops(step.kind)
  if step.kind == "queue" then -- This marks the command as an import, which may exceed `max_jobs`.
    table.move({ 1, ops.skip_to, false, false, { 0 } }, 1, 5, #list + 1, list)
  end
  for i = first, last do
    builders[step.items[i][1]](ops, list, table.unpack(step.items[i], 2))
  end
  local is_last = step.steps_left == 0 and last == #step.items
  if is_last and step.kind == "queue" then -- No further job comes back.
    table.move({ 1, ops.identify, false, false, { 0, 0, core.constants.job.none, 0, "", "" } }, 1, 5, #list + 1, list)
  end
  return object.submit(step.node, core.now() + step.timeout, false, { step.box }, step.conditions, list, true)
end

-- Write all in one step; if that is too large for one entry of the log, split it in halves.
local function write(step, first, last)
  local ok, err = command(step, first, last)
  if ok ~= nil and step.is_guarded then
    if not object.applied(function(_, is_applied) return is_applied end, nil, ok, err) then
      return first - 1, errors.new("contended", "the queue has jobs of workflow runs, and keeps changing; pause it and those workflows")
    end
    step.is_guarded, step.conditions = false, {}
    return last
  elseif ok ~= nil then
    return last
  elseif err.code == "too_large" and last > first then
    local middle = (first + last) // 2
    local done, problem = write(step, first, middle)
    if problem then
      return done, problem
    end
    return write(step, middle + 1, last)
  end
  return first - 1, err
end

local function write_all(node, request, conditions)
  local options = must(core.from_base64(request.options), errors.new("invalid", "the options of the object are not base64"))
  local bytes = must(core.from_base64(request.items), errors.new("invalid", "the entries are not base64"))
  local step = {
    node = node,
    kind = request.kind,
    items = unpack_items(bytes),
    conditions = conditions,
    is_guarded = request.revision ~= nil,
    steps_left = request.steps_left,
    timeout = request.timeout or node.cluster_settings.request_timeout,
  }
  local finish
  if request.name == schedule.MAP and request.kind == "map" and conditions ~= NEVER then
    schedule_import.write_claims(node, step.items, step.timeout)
  elseif request.merges and conditions ~= NEVER then
    must(node:barrier(step.timeout))
    finish = merging.keep_known(node, request.name, step.items)
  elseif request.merges and node.own_rules then
    merging.check_permissions(node, request.name, step.items, step.timeout)
  end
  step.box = core.object_new(node, object.number(request.kind), request.name, options, 0, 0, step.timeout)
  local done, err = write(step, 1, #step.items)
  core.object_close(step.box)
  if finish and not err then
    finish()
  end
  return { done = done, code = err and err.code, message = err and err.message }
end

---Write entries in as few steps as possible: { done, code, message }, where `done` counts the entries that are certainly written.
---With `revision` it writes only if the object still has that revision.
function actions.write(node, request)
  return write_all(node, request, request.revision and { 1, object.IF.unchanged, false, false, request.revision } or {})
end

---The same without effect: the command passes every check on its way, and then fails by its condition.
---For a queue that has ever had a job, `replaces` is the number of jobs that it has now.
---A queue that would be replaced also gets its `revision`, unless this node could not read the queue.
---`holt import` of 0.9.0 needs `version` in the answer: without it, it takes the node for an old one and omits parts of its input.
function actions.try(node, request)
  local answer = write_all(node, request, NEVER)
  answer.version = core.constants.limit.version
  if request.kind == "queue" and not answer.code and not request.merges then
    local found, err = registry.find(node, request.name, true)
    local view <close>, about = core.queue_view(node, request.name)
    local is_counted = view or not found
    if is_counted and not err then
      answer.revision = found and found.revision or 0
    end
    answer.replaces = view and about.next > 0 and about.size or nil
  end
  return answer
end

---After an import into this queue of a workflow: look for the runs that have come without their jobs or children.
function actions.find_orphans(node, request)
  orphans.note_removal(node, request.name)
  return {}
end

---Answer one request of the shell.
---@param node holt.Node
---@param request table
function M.answer(node, request)
  local action = actions[request.action]
  if not action then
    fail("unsupported", "this node knows no action '%s'; it runs an older holt than yours", tostring(request.action))
  end
  return action(node, request)
end

return M
