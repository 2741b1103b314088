--- How runs lie in shared objects, and the changes of a run that need no lease.
--
-- An open run is one job of the queue `jobs`, under the run's id, and these entries of the map `runs`:
--
--   "open:" ID "\0"        its head
--   "open:" ID "\0" NAME   the record of each step
--
-- A large input or inbox has further entries: see layout.lua.
-- "receipt:" ID says for a while that the request of a producer's client with this id is done.
-- "code:" names the code that was last compared with the waiting runs: see deploy/waits.lua.
-- "releases:" names the last two codes that have started: see engine/steps/recall.lua.
-- "archive" is the name of the queue that gets ended runs: see archive.lua.
-- "deleted:" ID exists for a moment after a delete: see admin/deletion.lua.
-- "early:" ID has the signals that wait for a run: see early.lua.
-- "import:" ROLE exists during an import: see import_pause.lua.
-- "outbox:" NAME says that an outbox feeds the workflow: see outbox_hold.lua.
-- "relays:", "ask:" and "timer:" let a wait ask an outbox or a journal's group before it times out: see outbox_asks.lua.
--
-- A stuck run's job is a dead letter. A run that has ended is one entry, "done:" ID or "failed:" ID, which expires. Users' values are
-- kept as MessagePack, so each replay gets copies of its own.
-- @module holt.workflow.store
local attempted = require("holt.workflow.store.attempted")
local clock = require("holt.cluster.clock")
local core = require("holt.core")
local early = require("holt.workflow.store.early")
local errors = require("holt.errors")
local json = require("holt.json")
local layout = require("holt.workflow.store.layout")
local links = require("holt.workflow.store.links")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local show = require("holt.util.show")
local slips = require("holt.jobs.slips")
local spans = require("holt.workflow.spans")
local tables = require("holt.util.tables")
local trace = require("holt.trace")
local unescape = require("holt.connector.url").unescape

local M = {}

local SCAN_ENTRIES = 256

---What the names of the shared objects of all workflows begin with.
M.PREFIX = "workflow."

M.RECORDS_MAX, M.VALUE_MAX, M.RUN_MAX = 1000, 64 << 10, 1 << 20
M.FEW_STEPS = 4 -- The tables of a run begin with room for so many.
M.RECEIPT_TTL = 300 -- seconds

local ERROR_MAX, STEP_ERROR_MAX = 4000, 200 -- bytes; in the steps of a run that has ended
local RECORD_BYTES = 100 -- beside its texts
local ROLES = { runs = "runs", jobs = "jobs", ["jobs.dead"] = "dead", replies = "replies" }
local MAP_OPTIONS = { key_codec = "raw" }

---@class holt.workflow.Store
---@field node holt.Node
---@field name string
---@field runs holt.Map
---@field jobs holt.Queue
---@field replies? holt.Queue Once `replies` has opened it.

---@class holt.workflow.Head
---@field input string
---@field started number
---@field tenant? string This field and the next three restore a job that was removed.
---@field key? string
---@field priority? integer
---@field begins? number The time that the run was started for.
---@field version? integer Absent if the starter knew none: then the first record has it.
---@field round? integer How often `w:again` was called.
---@field reruns? integer How often the run was run again.
---@field parent? { workflow: string, id: string, name: string }
---@field trace? string The trace context of its start: see holt.workflow.spans.
---@field inbox? holt.workflow.Signal[]
---@field split? holt.workflow.Split
---@field signal_ids? string[]
---@field awaited? string[] The signals that wake the run.
---@field cancel? string Why the run is to be canceled.
---@field canceled_by? string Who has asked for that. A canceled run keeps it after its end.
---@field canceled_at? string The label of the call that has raised `canceled`.
---@field has_abandoned? boolean It has canceled its children and jobs.
---@field state? "done"|"failed"|"canceled" This field and the following ones: once it has ended.
---@field ended? number
---@field value? string
---@field error? string
---@field steps? string See `pack_steps`.
---@field trimmed? boolean It has lost its input and steps.

---@class holt.workflow.Record: holt.StepInfo
---@field place integer Records count from 1.
---@field version? integer The first record has the options `version` and `keep` of the first worker.
---@field keep? number
---@field trace? string The run's context, if its worker has given it one, or if a sampled run waits for this branch.
---@field is_sorted? boolean Its worker sorts the keys of tables. If the first record says so, the others need not.
---@field is_pure? boolean Of the first record: its worker refuses reads outside steps, so no record depends on one.
---@field is_at? boolean `due` was given as a time of day.
---@field input? string Of an item of `w:each`.
---@field is_awaited? boolean The end of this child or job wakes the run.
---@field lost? string Why the result of this job is missing.
---@field is_reported? boolean The run was stuck for that.

---@class holt.workflow.Outcome
---@field value? string
---@field error? string
---@field lost? string
---@field attempts? integer Of a job.
---@field last_error? string Of a job.
---@field may_have_run? true Of a job that has expired.

---@class holt.workflow.Ending
---@field state "done"|"failed"|"canceled"|"again"
---@field value? string
---@field error? string
---@field tenant? string
---@field canceled_by? string Who has ended the run by force.

---An open run, as it was read at one revision.
---@class holt.workflow.Run
---@field store holt.workflow.Store
---@field id string
---@field key string Of its head.
---@field tenant? string That of its job. The caller of the replay sets it.
---@field head holt.workflow.Head
---@field revision integer Of its head.
---@field records table<string, holt.workflow.Record>
---@field count integer Of its records.
---@field items? table<string, holt.workflow.Record> Of the `w:each` under way. They do not count as records.
---@field workflow? holt.workflow.Handle The code that replays it.
---@field new_trace? string The trace context that this worker has given to the run, for its next writes to keep.
---@field stops_at_last_record? boolean Its replay is a check, and the code after that record may kill the process.
---@field has_branches? boolean
---@field bytes integer
---@field is_sorted? boolean As its first record.
---@field is_pure? boolean As its first record.
---@field version? integer
---@field keep? number

--- Names --------------------------------------------------------------------------------------------------------------

---@param name string
---@return { runs: string, jobs: string, dead: string, replies: string }
function M.names(name)
  local base = M.PREFIX .. name
  return { runs = base .. ".runs", jobs = base .. ".jobs", dead = base .. ".jobs.dead", replies = base .. ".replies" }
end

---The workflow that a shared object belongs to.
---@param object_name string
---@return string|nil workflow
---@return "runs"|"jobs"|"dead"|"replies"|nil role
function M.workflow_of(object_name)
  local name, rest = object_name:match("^workflow%.([%w_-]+)%.(.+)$")
  return ROLES[rest] and name, ROLES[rest]
end

---The id of a child or job. The step's name is escaped, so `parent_of` can split it.
---@param run holt.workflow.Run
---@param name string
---@return string
function M.branch_id(run, name)
  local escaped = name:gsub("[%%/#~\0]", function(char) return ("%%%02X"):format(char:byte()) end)
  local head = run.head
  local suffix = head.round and "#" .. head.round or ""
  if head.reruns then -- A late reply to an earlier run must not count for this one.
    suffix = ("#%d#%d"):format(head.round or 0, head.reruns)
  end
  return ("%s/%s/%s%s"):format(run.store.name, run.id, escaped, suffix)
end

---@param branch_id string
---@return string|nil id Of the run.
---@return string|nil name Of its step.
function M.parent_of(branch_id)
  local id, escaped = branch_id:match("^[^/]+/(.+)/([^/#~]+)[#~%d]*$")
  return id, id and unescape(escaped)
end

---@param id string
---@return string
local function head_key(id)
  return "open:" .. id .. "\0"
end
M.head_key = head_key

---@param id string
---@return string[] keys All that a head can have.
local function keys_of(id)
  return { head_key(id), "done:" .. id, "failed:" .. id }
end

---@param request_id string
---@return string
function M.receipt_key(request_id)
  return "receipt:" .. request_id
end

---The prefix of the keys of runs that have ended in a state.
---@param state string
---@return string
function M.prefix_of(state)
  return state == "done" and "done:" or "failed:"
end

--- Values -------------------------------------------------------------------------------------------------------------

---@param ... any
---@return string|nil bytes
---@return holt.Error? err codec, too_large
function M.pack(...)
  local bytes, err = core.msgpack_encode(...)
  if bytes and bytes:find("\x90", 1, true) then -- This byte may be an empty list, which would come back as an empty table.
    json.keep_lists({ ... })
    bytes, err = core.msgpack_encode(...)
  end
  if bytes and #bytes > M.VALUE_MAX then
    return errors.fail("too_large", ("a value has %d bytes, and a workflow takes at most %d; store it elsewhere, and pass its key")
      :format(#bytes, M.VALUE_MAX))
  end
  return bytes, err
end

---@param is_decoded true|nil
---@param ... any The values, or an error.
---@return any ...
local function decoded(is_decoded, ...)
  if not is_decoded then
    error((...), 0)
  end
  return ...
end

---@param bytes? string
---@return any ...
function M.unpack(bytes)
  if bytes then
    return decoded(core.msgpack_decode(bytes))
  end
end

---@param why any
---@return string
function M.text_of(why)
  return show.cut(type(why) == "string" and why or errors.text(why), ERROR_MAX)
end

--- Reading ------------------------------------------------------------------------------------------------------------

---@param node holt.Node
---@param name string
---@param queue_options? holt.QueueOptions
---@return holt.workflow.Store
function M.open(node, name, queue_options)
  local names = M.names(name)
  local runs = object.own(node:map(names.runs, MAP_OPTIONS))
  return { node = node, name = name, runs = runs, jobs = object.own(node:queue(names.jobs, queue_options)) }
end

---Run `read(store, opts, ...)` as a read that the script makes of a workflow. `read` may raise its errors.
---@param store holt.workflow.Store
---@param method string
---@param opts holt.ReadOptions They are checked. `read` gets them without `stale` and `try`, which a member of 0.9.0 refuses.
---@param read function
---@return any ...
function M.read_for_script(store, method, opts, read, ...)
  local readable = { node = store.node, kind = "workflow", name = store.name, timeout = store.runs.timeout }
  local rest = tables.merged(opts)
  rest.stale = nil
  rest.try = nil
  return object.read_composed(readable, method, opts, object.catch, read, store, rest, ...)
end

---@param store holt.workflow.Store
---@return holt.Queue
function M.replies(store)
  store.replies = store.replies or object.own(store.node:queue(M.names(store.name).replies))
  return store.replies
end

---@param name string
---@param counts holt.JobCounts
---@return holt.RunCounts
function M.counts(name, counts)
  return { name = name, running = counts.ready + counts.leased, waiting = counts.delayed + counts.waiting, stuck = counts.dead,
    failing = counts.failing }
end

---Note a record that the map has.
---@param run holt.workflow.Run
---@param name string
---@param record holt.workflow.Record
function M.note(run, name, record)
  if record.each then
    run.items = run.items or {}
    run.items[name] = record
    return
  elseif record.target then
    run.has_branches = true
  end
  local former = run.records[name]
  if not former then
    run.count, run.bytes = run.count + 1, run.bytes + #run.key + #name + RECORD_BYTES
  elseif former.value then
    run.bytes = run.bytes - #former.value
  end
  run.bytes = run.bytes + #(record.value or "")
  run.records[name], run.version, run.keep = record, run.version or record.version, run.keep or record.keep
  if record.place == 1 then
    run.is_sorted = record.is_sorted
    run.is_pure = record.is_pure
  end
end

---An open run, or nil.
---@param store holt.workflow.Store
---@param id string
---@param fence? integer Of a lease that this worker has just got. The entries may have come with it.
---@return holt.workflow.Run|nil
---@return holt.Error? err
function M.load(store, id, fence)
  local key, runs = head_key(id), store.runs --[[@as any]]
  local entries = fence and core.run_entries(runs[1], id, fence)
  if not entries then
    local page, err = runs.internal.page(runs, { prefix = key })
    if not page then
      return nil, err
    end
    entries = page.entries
  end
  local first = entries[1]
  if not (first and first.key == key) then
    return nil
  end
  local first_record = first.value.split and layout.join(entries) or 2
  local run = { store = store, id = id, key = key, head = first.value, revision = first.revision, count = 0,
    records = core.new_table(0, M.FEW_STEPS), bytes = #first.value.input, version = first.value.version }
  for i = first_record, #entries do
    local record = entries[i].value
    M.note(run, entries[i].key:sub(#key + 1), record)
    if record.trace and not run.head.trace then
      run.head.trace = record.trace
    end
  end
  return run
end

---The head of a run that is open or has ended, or nil.
---@param store holt.workflow.Store
---@param id string
---@param reading? holt.ReadOptions
---@return holt.workflow.Head|nil
---@return holt.Error? err
function M.find(store, id, reading)
  local found, err = store.runs:get_all(keys_of(id), reading)
  return found and select(2, next(found)), err
end

---The records of a run in their order, as users see them.
---@param run holt.workflow.Run
---@param ended? number The run ends at this time: values are left out, and errors are cut.
---@return holt.StepInfo[]
function M.steps(run, ended)
  local steps = core.new_table(run.count, 0)
  for name, record in pairs(run.records) do
    local step = { name = name, kind = record.kind, began = record.began, ended = record.ended }
    if record.kind ~= "step" then
      step.due, step.signals, step.signal = record.due, record.signals, record.signal
      step.target, step.id, step.counts = record.target, record.id, record.counts
      step.attempts, step.last_error = record.attempts, record.last_error
    end
    if record.error then
      step.error = ended and show.cut(record.error, STEP_ERROR_MAX) or record.error
    end
    if ended and step.last_error then -- The two errors share their room, because an ended run must fit into one entry.
      step.last_error = show.cut(step.last_error, math.max(0, STEP_ERROR_MAX - #(step.error or "")))
    end
    if not ended then
      step.value = M.unpack(record.value)
    elseif not step.ended and not step.id then
      step.ended = ended
    end
    steps[record.place] = step
  end
  return steps
end

---The steps of a run that ends, and then the results of `attempted.facts`, so that the cluster trims them together.
---@param run holt.workflow.Run
---@param ended number
---@return string|nil
function M.pack_steps(run, ended)
  return (core.msgpack_encode(M.steps(run, ended), attempted.facts(run)))
end

--- Changes, each a part of a transaction ------------------------------------------------------------------------------

---@param store { name: string }
---@param id string
---@return holt.Error
function M.not_found(store, id)
  return errors.new("not_found", ("workflow '%s' has no run '%s': it was not started, or it has ended and expired")
    :format(store.name, id))
end

---The head of a run that is open or has ended.
---@param t holt.Txn
---@param store holt.workflow.Store
---@param id string
---@return holt.workflow.Head|nil
function M.read_head(t, store, id)
  for _, key in ipairs(keys_of(id)) do
    local head = t:get(store.runs, key)
    if head then
      return head
    end
  end
  return nil
end

---@param t holt.Txn
---@param store holt.workflow.Store
---@param id string
---@return boolean
function M.exists(t, store, id)
  return M.read_head(t, store, id) ~= nil
end

---The opposite of `exists` as a condition, without a read: if the run exists, the transaction gives `contended`.
---@param t holt.Txn
---@param store holt.workflow.Store
---@param id string
function M.expect_none(t, store, id)
  local keys = keys_of(id)
  for i = 1, #keys do
    t:expect(store.runs, keys[i], false)
  end
end

---@param t holt.Txn
---@param store holt.workflow.Store
---@param id string
---@return holt.workflow.Head|nil head Nil unless the run has ended.
function M.ended_head(t, store, id)
  return t:get(store.runs, "done:" .. id) or t:get(store.runs, "failed:" .. id)
end

---The options of a put. The queue knows the id as long as it has the job.
---@param id string
---@param opts holt.StartOptions
---@return holt.PutOptions
function M.put_options(id, opts)
  local put = { id = id, remember = 0, delay = opts.delay, at = opts.at, priority = opts.priority, key = opts.key, tenant = opts.tenant }
  return slips.relayed(put)
end

---@param t holt.Txn
---@param store holt.workflow.Store
---@param id string No run has it.
---@param head holt.workflow.Head
---@param opts holt.StartOptions
function M.start(t, store, id, head, opts)
  head.tenant, head.key, head.priority = opts.tenant, opts.key, opts.priority
  head.begins = opts.at or opts.delay and head.started + opts.delay
  t:set(store.runs, head_key(id), head)
  t:put(store.jobs, head.started, M.put_options(id, opts))
end

-- A copy of the head of an open run; nil if it has ended. Aborts if there is no such run.
---@param t holt.Txn
---@param store holt.workflow.Store
---@param id string
---@return holt.workflow.Head|nil
local function open_head(t, store, id)
  local head = t:get(store.runs, head_key(id))
  if not head and not M.exists(t, store, id) then
    t:abort(M.not_found(store, id))
  end
  return head and tables.merged(head)
end

---Ask a run to undo its steps. If it is stuck, `revive` must follow.
---@param t holt.Txn
---@param store holt.workflow.Store
---@param id string
---@param reason string
---@param actor string Who cancels it.
---@return boolean is_open
function M.cancel(t, store, id, reason, actor)
  local head = open_head(t, store, id)
  if head and not head.cancel then
    head.cancel, head.canceled_by = reason, actor
    t:set(store.runs, head_key(id), head)
    t:promote(store.jobs, id)
  end
  return head ~= nil
end

---The `canceled_by` of a run that ends. One that has ended well despite a cancel has none.
---@param run holt.workflow.Run
---@param ending holt.workflow.Ending
---@return string|nil
function M.canceled_by(run, ending)
  if ending.state == "canceled" then
    return ending.canceled_by or run.head.canceled_by
  end
  return nil
end

---Tell a run of the end of its child or job.
---@param t holt.Txn
---@param store holt.workflow.Store The parent's.
---@param parent { id: string, name: string }
---@param branch { target: string, id: string }
---@param outcome holt.workflow.Outcome
function M.deliver(t, store, parent, branch, outcome)
  local record = links.deliver(t, store, parent.id, head_key(parent.id) .. parent.name, branch, outcome)
  if trace.is_on and record then
    spans.joined_in(t, store.name, parent, record)
  end
end

---@param t holt.Txn
---@param run holt.workflow.Run
---@param how "done"|"failed"|"canceled"|"again" How the round has ended.
function M.drop_records(t, run, how)
  if run.has_branches then
    links.end_round(t, run, M.replies(run.store), how)
  end
  for name in pairs(run.records) do
    t:discard(run.store.runs, run.key .. name)
  end
end

---Replace the entries of an open run with the one that is kept, and tell its parent. The caller ends its job.
---Near the quota the cluster removes `input` and empties `steps`: see runtime/objects/runs/trimming.c.
---@param t holt.Txn
---@param run holt.workflow.Run
---@param ending holt.workflow.Ending
---@param keep number
function M.finish(t, run, ending, keep)
  local store, head, now = run.store, run.head, clock.now(run.store.node)
  M.drop_records(t, run, ending.state)
  layout.drop(t, run)
  t:discard(store.runs, run.key)
  t:discard(store.runs, early.key(run.id))
  local ended = { state = ending.state, value = ending.value, error = ending.error,
    input = head.input, started = head.started, ended = now, version = run.version, parent = head.parent, inbox = head.inbox,
    seed = head.seed, reruns = head.reruns, key = head.key, priority = head.priority, trace = head.trace or run.new_trace,
    tenant = ending.tenant or run.tenant, steps = M.pack_steps(run, now) }
  if ending.state == "canceled" then
    ended.canceled_by = M.canceled_by(run, ending)
  end
  t:set(store.runs, M.prefix_of(ending.state) .. run.id, ended, { ttl = keep })
  if head.parent then
    M.deliver(t, M.open(store.node, head.parent.workflow), head.parent, { target = store.name, id = run.id },
      { value = ending.value, error = ending.error })
  end
end

---Visit the entries of `runs` that have a prefix. Other tasks run between pages. Raises error tables.
---@param store holt.workflow.Store
---@param prefix string
---@param visit fun(entry: { key: string, value: any })
function M.scan(store, prefix, visit)
  local range = { prefix = prefix, limit = SCAN_ENTRIES }
  repeat
    local page = must(store.runs:page(range))
    for _, entry in ipairs(page.entries) do
      visit(entry)
      range.after = entry.key
    end
    core.sleep(0)
  until not page.has_more
end

return M
