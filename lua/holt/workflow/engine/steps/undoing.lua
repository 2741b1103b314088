--- The calls of `w` inside an undo: `w:step`, `w:txn` and `w:job`.
--
-- An undo runs in a coroutine of the worker's task. It may wait for anything, as a step may, and its `pairs` is sorted. Each call of `w`
-- in it is replayed by itself, and has a record that names the undo. If the call fails its attempt or must wait for a job, the coroutine
-- is closed, which no `pcall` can prevent. The undo is later called again from its top.
-- @module holt.workflow.engine.steps.undoing
local attempts = require("holt.workflow.engine.steps.attempts")
local core = require("holt.core")
local defer = require("holt.util.defer")
local history = require("holt.workflow.engine.calls.history")
local lists = require("holt.util.lists")
local tables = require("holt.util.tables")
local workers = require("holt.jobs.worker")
local writes = require("holt.workflow.engine.writes")

local M = {}

local METHODS = { "step", "txn", "job" }

---One call of an undo's function.
---@class holt.workflow.Undoing
---@field run holt.workflow.LeasedRun
---@field undo holt.workflow.Call
---@field thread thread
---@field state "running"|"calling"|"left" With "calling" a call of `w` is under way. With "left" the function does not go on.
---@field error? any With "left": why the attempt has failed. Without an error the run waits.
---@field is_raised? boolean That error was raised, not returned.

---@param self holt.workflow.Undoing
---@param asked holt.workflow.Call
local function perform(self, asked)
  local run, undo = self.run, self.undo
  local call = tables.merged(asked, { undo = undo.name })
  call.label = nil -- No cancel ends an undo.
  if call.f and undo.step_options then
    call.step_options = tables.merged(undo.step_options, call.step_options)
  end
  self.state = "calling"
  local has_returned, raised, err = pcall(run.perform, run, call)
  if not has_returned then
    self.is_raised, err = true, raised
  end
  if err or run.job.is_over then
    self.state, self.error = "left", err
    coroutine.yield()
  end
  self.state = "running"
  run.job.call = undo
  workers.restart_timeout(run.worker, undo.step_options and undo.step_options.timeout)
end

---@param self holt.workflow.Undoing
---@param method function
---@param ... any
---@return any ...
local function replay_call(self, method, ...)
  local thread = coroutine.create(method)
  local replay = setmetatable({ thread = thread, is_canceled = false, branches = {} }, { __index = self.run.replay })
  local w = setmetatable({ replay = replay }, history.Run)
  local results = table.pack(core.unblockable(coroutine.resume, thread, w, ...))
  while coroutine.status(thread) ~= "dead" do
    perform(self, results[2])
    results = table.pack(core.unblockable(coroutine.resume, thread))
  end
  if not results[1] then
    error(results[2], 0)
  end
  return table.unpack(results, 2, results.n)
end

-- Fields of `w` hide the methods of its class while the undo runs.
---@param self holt.workflow.Undoing
local function open(self)
  for _, name in ipairs(METHODS) do
    local method = history.Run[name]
    self.undo.w[name] = function(w, ...)
      local is_from_undo = coroutine.running() == self.thread and self.state == "running"
      if w == self.undo.w and is_from_undo then
        return replay_call(self, method, ...)
      end
      return method(w, ...) -- The method refuses the call.
    end
  end
  core.sort_keys_in(self.thread, true)
end

---@param self holt.workflow.Undoing
local function close(self)
  for _, name in ipairs(METHODS) do
    self.undo.w[name] = nil
  end
  core.sort_keys_in(self.thread, false)
  coroutine.close(self.thread)
end

---Call `f`, which calls the function of the undo.
---@param run holt.workflow.LeasedRun
---@param undo holt.workflow.Call
---@param f fun(): string, any
---@return string outcome That of `f`; or "left", if a call of `w` has ended the attempt or the lease.
---@return any why
function M.call(run, undo, f)
  local self = { run = run, undo = undo, state = "running", thread = coroutine.create(f) }
  open(self)
  local _ <close> = defer(close, self)
  while true do
    local ok, outcome, why = coroutine.resume(self.thread)
    if not ok then
      error(outcome, 0)
    elseif self.is_raised then
      error(self.error, 0)
    elseif self.state == "left" then
      return "left", self.error
    elseif coroutine.status(self.thread) == "dead" then
      return outcome, why
    end
    core.sleep(0) -- The script has yielded, to let other tasks run.
  end
end

---@param record holt.workflow.Record
---@param undo holt.workflow.Call
---@return boolean
local function is_failed_call(record, undo)
  return record.undo == undo.name and record.error ~= nil
end

---Whether a job of this undo has failed, or a transaction of it was aborted.
---@param run holt.workflow.LeasedRun
---@param undo holt.workflow.Call
---@return boolean
function M.has_failed_call(run, undo)
  for _, record in pairs(run.records) do
    if is_failed_call(record, undo) then
      return true
    end
  end
  return false
end

---Leave the run stuck, since a further attempt would only replay the failed calls. Their records and dead letters are removed, so a
---retry of the run makes these calls again.
---@param run holt.workflow.LeasedRun
---@param undo holt.workflow.Call
---@param why any
---@return any ...
function M.stick(run, undo, why)
  local names = lists.keys(run.records)
  table.sort(names, function(a, b) return run.records[a].place < run.records[b].place end)
  return writes.insist(run, function(t)
    local removed = 0
    for _, name in ipairs(names) do
      local record = run.records[name]
      if is_failed_call(record, undo) then
        removed = removed + 1
        t:discard(run.store.runs, run.key .. name)
        if record.kind == "job" then
          t:cancel(run.store.node:queue(record.target), record.id)
        end
      elseif removed > 0 then
        local moved = tables.merged(record, { place = record.place - removed })
        if moved.place == 1 then -- The first record has these facts for the whole run.
          moved.version, moved.keep, moved.is_sorted = run.version, run.keep, run.is_sorted
          moved.is_pure = run.is_pure
        end
        t:set(run.store.runs, run.key .. name, moved)
      end
    end
    attempts.note_failure(t, run, why)
    t:fail(run.job, why)
  end)
end

return M
