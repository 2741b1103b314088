--- Beginning a child or a job: `prepare` checks it and chooses its id, and `begin` is a part of a transaction.
-- @module holt.workflow.engine.branches.launch
local canceling = require("holt.workflow.engine.branches.canceling")
local clock = require("holt.cluster.clock")
local concurrent = require("holt.script.concurrent")
local core = require("holt.core")
local jobs = require("holt.jobs.job")
local keys = require("holt.workflow.store.keys")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local queue_values = require("holt.jobs.option_values")
local slips = require("holt.jobs.slips")
local spans = require("holt.workflow.spans")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local timers = require("holt.workflow.store.timers")
local txn_jobs = require("holt.jobs.txn")
local writes = require("holt.workflow.engine.writes")

local M = {}

local ID_MAX = core.constants.limit.job_text - 10 -- This leaves room for the suffix of `free_id`.

---@class holt.workflow.Launch
---@field name string Of its record.
---@field record holt.workflow.Record
---@field target any A workflow or a queue.
---@field input any That of a child is packed by `check`.
---@field options table
---@field terms? holt.QueueValues Of a job.
---@field is_id_assumed? boolean The transaction must check that the job's id is free.

-- An earlier run with the id of this run may have left a child or job with the same id.
---@param id string
---@param is_taken fun(id: string): any
---@return string
local function free_id(id, is_taken)
  local free, count = id, 1
  while is_taken(free) do
    count = count + 1
    free = id .. "~" .. count
  end
  return free
end

---@param launch holt.workflow.Launch
---@return string|nil problem
local function prepare_child(launch)
  local input, err = store.pack(launch.input)
  launch.input, launch.record.key = input, launch.options.key
  return err and "its input: " .. err.message
end

---@param launch holt.workflow.Launch
local function prepare_job(launch)
  local queue, opts = launch.target, launch.options
  launch.terms = queue_values.of({ attempts = opts.attempts, backoff = opts.backoff })
  launch.terms.dead = opts.attempts and jobs.letters_of(queue)
end

---@param run holt.workflow.LeasedRun
---@param launch holt.workflow.Launch
---@param id string For a branch without the option `id`.
---@return string|nil problem Why the run is stuck.
function M.check(run, launch, id)
  local record = launch.record
  launch.options = tables.merged({ tenant = run.job.tenant }, launch.options)
  record.target, record.id = launch.target.name, launch.options.id or id
  if launch.options.timeout ~= math.huge then
    record.timeout = launch.options.timeout
  end
  if #(record.timeout and timers.id_of(record) or record.id) > ID_MAX then
    return "its id would be too long; nest fewer runs, or use shorter names"
  elseif record.kind == "child" then
    return prepare_child(launch)
  end
  prepare_job(launch)
  return nil
end

---The reads run side by side, so a client waits for one round trip. Raises the error of a read.
---@param run holt.workflow.LeasedRun
---@param launches holt.workflow.Launch[] They have passed `check`.
function M.choose_job_ids(run, launches)
  local reads = {}
  for _, launch in ipairs(launches) do
    local queue, record = launch.target, launch.record
    if record.kind == "job" then
      reads[#reads + 1] = function()
        record.id = free_id(record.id, function(id)
          local job = must(writes.retrying(run.job, queue.get, queue, id, object.OWN_READ))
          return job or canceling.is_stopping(run, { kind = "job", id = id })
        end)
      end
    end
  end
  if #reads == 1 then
    reads[1]()
  elseif #reads > 1 then
    must(concurrent.all_own(reads))
  end
end

---A client saves the reads of `choose_job_ids`: it assumes that the id is free, and has the transaction check that.
---@param run holt.workflow.LeasedRun
---@param launch holt.workflow.Launch It has passed `check`.
function M.assume_or_choose_id(run, launch)
  local node = run.store.node
  if launch.record.kind ~= "job" then
    return
  end
  local is_client = not node.backend.reads_locally
  local may_check = is_client and not node.backend.only_produces(node, launch.target.name, "write")
  if may_check then
    launch.is_id_assumed = true
  else
    M.choose_job_ids(run, { launch })
  end
end

---`check` and `choose_job_ids` for one branch.
---@param run holt.workflow.LeasedRun
---@param launch holt.workflow.Launch
---@param id string
---@return string|nil problem
function M.prepare(run, launch, id)
  local problem = M.check(run, launch, id)
  if not problem then
    M.choose_job_ids(run, { launch })
  end
  return problem
end

-- The conditions for what `choose_job_ids` and `timers.start` would read.
---@param t any
---@param run holt.workflow.LeasedRun
---@param queue holt.Queue
---@param record holt.workflow.Record
local function expect_free_id(t, run, queue, record)
  txn_jobs.expect_no_job(t, queue, record.id)
  txn_jobs.expect_no_job(t, store.replies(run.store), record.id)
  if record.timeout then
    txn_jobs.expect_no_job(t, store.replies(run.store), timers.id_of(record))
  end
end

---@param t any
---@param run holt.workflow.LeasedRun
---@param launch holt.workflow.Launch
---@param record holt.workflow.Record
local function put_job(t, run, launch, record)
  if launch.is_id_assumed then
    expect_free_id(t, run, launch.target, record)
  end
  local opts = store.put_options(record.id, launch.options)
  opts.reply = store.replies(run.store)
  opts.expires = launch.options.expires
  txn_jobs.put_owned(t, launch.target, launch.input, slips.relayed(opts), launch.terms, keys.of_branch(run, launch))
  spans.put_in(t, spans.parent(run), launch.target, opts)
  if record.timeout then
    timers.start(t, run.store, record, launch.options, launch.is_id_assumed)
  end
end

---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param launch holt.workflow.Launch
---@param record holt.workflow.Record
---@param is_again? boolean
local function start_child(t, run, launch, record, is_again)
  local child = launch.target.store
  if launch.options.id then
    record.is_taken = store.exists(t, child, record.id) or nil
  elseif is_again then
    record.id = free_id(record.id, function(id) return store.exists(t, child, id) end)
  else
    store.expect_none(t, child, record.id)
  end
  if record.is_taken then
    record.ended, record.error = record.began, ("the id '%s' is taken in workflow '%s'"):format(record.id, child.name)
    return
  end
  if record.timeout then
    local now = clock.now(run.store.node)
    record.due = math.max(launch.options.at or 0, now + (launch.options.delay or 0)) + record.timeout
  end
  local parent = { workflow = run.store.name, id = run.id, name = launch.name }
  local head = { input = launch.input, started = record.began, version = launch.target.version, parent = parent }
  head.seed = keys.of_branch(run, launch)
  head.trace = spans.start_in(t, spans.parent(run), child.name, record.id, launch.options.tenant)
  store.start(t, child, record.id, head, launch.options)
end

---Begin the branch, and write its record.
---@param t holt.Txn
---@param run holt.workflow.LeasedRun
---@param launch holt.workflow.Launch
---@param is_again? boolean A first try, which expected the id to be free without reading it, was refused.
---@return holt.workflow.Record
function M.begin(t, run, launch, is_again)
  local record = tables.merged(launch.record)
  if record.kind == "job" then
    put_job(t, run, launch, record)
  else
    start_child(t, run, launch, record, is_again)
  end
  t:set(run.store.runs, run.key .. launch.name, record)
  return record
end

return M
