--- Brings waiting runs in line with code whose `w:wait` listens for other signals than the code that made them wait.
--
-- - A *pass* reads all open runs page by page, and replays those that wait for a signal and have changed since the last pass.
-- - The signals differ: the pass writes the new ones, and wakes the run if its inbox has one. The deadline stays.
-- - A pass only adds to `head.awaited`, so old and new code do not undo each other's work. The run's next worker drops the surplus.
-- - The entry "code:" of the map says which code has made a pass, and at which revision. So only a deploy replays all waiting runs.
-- - The signals may also depend on settings, so each start replays a few runs. If one of them differs, it replays all.
-- - Workers with the former code may go on making runs wait. So after a deploy the pass is repeated, at doubling intervals.
-- @module holt.workflow.deploy.waits
local audit = require("holt.workflow.deploy.audit")
local backoff = require("holt.util.backoff")
local concurrent = require("holt.script.concurrent")
local core = require("holt.core")
local digest = require("holt.script.digest")
local errors = require("holt.errors")
local layout = require("holt.workflow.store.layout")
local lists = require("holt.util.lists")
local lookup = require("holt.jobs.lookup")
local must = require("holt.util.must")
local recall = require("holt.workflow.engine.steps.recall")
local reload = require("holt.script.reload")
local replays = require("holt.workflow.engine.replay")
local scope = require("holt.script.scope")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local txn = require("holt.objects.txn")

local M = {}

local CHECKPOINT_KEY = "code:" -- It sorts before the heads, so an import gives them no lower revision than it.
local READ_ENTRIES = 256
local SAMPLE_MAX = 20 -- runs, one for each list of signals
local TOP_LEVEL_SECONDS = 5 -- The first pass waits this long for a top level that does not return.
local INTERVAL_MIN, INTERVAL_MAX = 1, 86400 -- seconds between two passes; they end at the maximum
local RETRY_MIN, RETRY_MAX = 0.5, 300 -- seconds after a pass that has failed
local REST_FACTOR = 10 -- An interval is at least this many times as long as the pass before it.

---@class holt.workflow.WaitReview
---@field workflow holt.workflow.Handle
---@field since? integer The heads up to this revision fit the code. Nil until the first pass has ended.
---@field is_deploy boolean The code is new, or has met a run that waited for other signals.
---@field raised table<string, true> The ids of the runs whose replay has raised an error.
---@field written table<string, integer> By id, the revisions of the heads that the last pass has written.
---@field task? holt.Task
---@field is_closed? boolean

---@class holt.workflow.WaitPass
---@field since integer
---@field sampled? string[] The lists of signals of which it has replayed an older run. Nil: it takes no sample.
---@field differences integer Number of runs that waited for other signals.
---@field written table<string, integer> By id, the revisions of the heads that it has written.
---@field revision? integer At which it began. Nil if no run waited.

--- One run ------------------------------------------------------------------------------------------------------------

---@param names string[]
---@param others string[]
---@return string[] Those of `names` that `others` lacks.
local function difference(names, others)
  local is_other = lists.set(others)
  return lists.filter(names, function(name) return not is_other[name] end)
end

---Raises the error of the write. A run that has changed meanwhile is left to the next pass.
---@param run holt.workflow.Run
---@param call holt.workflow.Call
---@return integer|nil revision Of the head that it has written.
local function listen(run, call)
  local runs, signals = run.store.runs, assert(call.signals)
  local ok, result = run.store.node:txn(function(t)
    local head, record = t:entry(runs, run.key), t:get(runs, run.key .. call.name)
    if not head or head.revision ~= run.revision then
      return
    end
    local awaited = lists.joined(head.value.awaited, difference(signals, head.value.awaited))
    layout.write_stored(t, runs, run.key, tables.merged(head.value, { awaited = awaited }))
    t:set(runs, run.key .. call.name, tables.merged(record, { signals = signals }))
    local absent = difference(signals, lists.pluck(run.head.inbox or {}, "name"))
    if #absent < #signals then
      t:promote(run.store.jobs, run.id)
    end
    return t
  end, txn.OPTIMISTIC)
  if ok then
    return result and result.revision
  elseif result.code ~= "contended" then
    error(result, 0)
  end
end

---Raises the error of a read or write.
---@param self holt.workflow.WaitReview
---@param pass holt.workflow.WaitPass
---@param id string
local function examine(self, pass, id)
  local workflow = self.workflow
  local run = must(store.load(workflow.store, id))
  self.raised[id] = nil
  if not (run and run.head.awaited) then
    return
  elseif run.head.cancel or (run.version or 0) > workflow.version then
    return
  end
  local job = must(core.queue_job(workflow.node, workflow.store.jobs.name, lookup.address(id)))
  run.tenant, run.workflow = (job or run.head).tenant, workflow -- The queue has no job for a run that is stuck, or has just ended.
  local call = replays.new(workflow.f, run):next()
  local record = call.kind == "wait" and run.records[call.name]
  if call.kind == "raised" then
    self.raised[id] = true
  elseif record then
    local is_deaf = difference(call.signals, run.head.awaited)[1] ~= nil
    local is_outdated = not self.since and not tables.equal(lists.set(call.signals), lists.set(record.signals), rawequal)
    if is_deaf or is_outdated then
      pass.differences, self.is_deploy = pass.differences + 1, true
      pass.written[id] = listen(run, call)
    end
  end
end

--- Passes -------------------------------------------------------------------------------------------------------------

---@param pass holt.workflow.WaitPass
---@param head holt.workflow.Head
---@return boolean
local function take_as_sample(pass, head)
  local sampled, names = pass.sampled, table.concat(head.awaited, "\0")
  if not sampled or #sampled == SAMPLE_MAX or lists.find(sampled, names) then
    return false
  end
  table.insert(sampled, names)
  return true
end

---Raises the error of a read or write.
---@param self holt.workflow.WaitReview
---@param since integer
---@param takes_sample? boolean
---@return holt.workflow.WaitPass
local function make_pass(self, since, takes_sample)
  local pass = { since = since, sampled = takes_sample and {} or nil, differences = 0, written = {} }
  local counts = must(self.workflow.store.jobs:counts())
  if counts.delayed + counts.waiting == 0 then
    return pass
  end
  local range = { prefix = "open:", limit = READ_ENTRIES }
  repeat
    local page, checks = must(self.workflow.store.runs:page(range)), {}
    pass.revision = pass.revision or page.revision
    for _, entry in ipairs(page.entries) do
      local id = entry.key:match("^open:([^\0]+)\0$")
      if id and entry.value.awaited then
        local has_changed = entry.revision > since and entry.revision ~= self.written[id]
        if has_changed or self.raised[id] or take_as_sample(pass, entry.value) then
          table.insert(checks, function() examine(self, pass, id) end)
        end
      end
      range.after = entry.key
    end
    must(concurrent.all_own(checks))
    core.sleep(0)
  until not page.has_more
  return pass
end

---The revision up to which the heads fit this code, or 0. Raises the error of a read.
---@param workflow holt.workflow.Handle
---@param code string
---@return integer
local function read_checkpoint(workflow, code)
  local entry = must(workflow.store.runs:page({ prefix = CHECKPOINT_KEY, linearizable = true })).entries[1]
  if not entry or entry.value.code ~= code then
    return 0
  elseif entry.value.revision >= entry.revision then -- An import has brought it from another cluster.
    return 0
  end
  return entry.value.revision
end

---Raises the error of a read or write.
---@param self holt.workflow.WaitReview
---@return holt.workflow.WaitPass
local function make_first_pass(self)
  local workflow = self.workflow
  recall.note_release(workflow)
  local code = ("%d %s"):format(workflow.version, digest.of_function(workflow.f))
  local since = read_checkpoint(workflow, code)
  local pass = make_pass(self, since, true)
  if since == 0 then
    self.is_deploy = true
  elseif self.is_deploy then
    pass = make_pass(self, 0)
  end
  if pass.revision and not next(self.raised) then
    workflow.store.runs:set(CHECKPOINT_KEY, { code = code, revision = pass.revision }) -- If this fails, the next start replays more.
  end
  return pass
end

---@param self holt.workflow.WaitReview
---@return holt.workflow.WaitPass
local function make_next_pass(self)
  local pass = self.since and make_pass(self, self.since) or make_first_pass(self)
  self.since, self.written = pass.revision or pass.since, pass.written
  return pass
end

---@param self holt.workflow.WaitReview
local function make_passes(self)
  local node, interval, has_warned = self.workflow.node, INTERVAL_MIN, false
  local retries = backoff.new(RETRY_MIN, RETRY_MAX)
  reload.await_first(TOP_LEVEL_SECONDS) -- The function may need what the rest of the script sets up.
  while interval < INTERVAL_MAX and audit.await_ready(node) do
    local began = core.now()
    local is_done, pass = pcall(make_next_pass, self) ---@type boolean, any
    if self.is_closed then
      return
    elseif is_done and not (self.is_deploy or next(self.raised)) then
      return
    elseif not is_done and not has_warned and not errors.is_transient(pass, "closed") then
      has_warned = true
      local text = "%s: workflow '%s': cannot check which signals the waiting runs listen for (will retry): %s"
      core.log("warn", text:format(node.name, self.workflow.name, errors.text(pass)))
    end
    if not is_done then
      core.sleep(retries:next_delay())
    else
      retries:reset()
      if pass.differences > 0 then
        interval = INTERVAL_MIN
      end
      core.sleep(math.max(interval, REST_FACTOR * (core.now() - began)))
      interval = 2 * interval
    end
  end
end

---@param self holt.workflow.WaitReview
function M.close(self)
  self.is_closed = true
  scope.remove(self)
  if self.task then
    self.task:cancel()
  end
end

local REVIEW = scope.kind({
  name = "worker",
  start = function(self)
    self.task = core.go_uncounted(pcall, make_passes, self)
  end,
  drain = M.close,
})

---It begins when the script becomes active.
---@param workflow holt.workflow.Handle
---@return holt.workflow.WaitReview
function M.review(workflow)
  local self = { workflow = workflow, is_deploy = false, raised = {}, written = {} }
  scope.add(REVIEW, self, workflow.node)
  return self
end

return M
