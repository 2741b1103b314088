--- Offices: a function that runs in a task while its node leads, as with `node:on_leader`.
--
-- - The node loses leadership, or the office closes: the task is canceled, and what a script's function has started ends.
-- - A script's function fails: what it has started ends, and it starts again after a pause.
-- - The function catches `canceled` and goes on: it is canceled again each second, and named in a warning.
-- - Runs never overlap, neither those of one office, nor those of an office and its successor after a reload.
-- @module holt.cluster.office
local core = require("holt.core")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local invoke = require("holt.script.invoke")
local options = require("holt.util.options")
local records = require("holt.script.records")
local scope = require("holt.script.scope")
local terms = require("holt.script.terms")

local M = {}

local CANCEL_AGAIN = 1 -- seconds

---@class holt.Node
---@field package offices table<holt.Office, true> Those that are open.

---@class holt.Office
---@field node holt.Node
---@field f function
---@field record? holt.HandlerRecord Only an office of a script has one.
---@field entry? holt.ScopeEntry The same.
---@field term? holt.Term From the start of a script's function until the end of what it has started.
---@field _scope? holt.Scope The run of the script that has opened it.
---@field is_closed? boolean
---@field task? holt.Task While the node leads.
---@field current? lightuserdata While `f` runs.
---@field ending? holt.Gate While a canceled task has not ended.
---@field formers? holt.ScopeEntry[] Its predecessors, until they have ended.
local Office = {}
Office.__index = Office
Office.__name = "holt.on_leader"

---Cancel these tasks again until they have ended. The next run waits for that.
---@param self holt.Office
---@param tasks holt.Task[]
local function insist(self, tasks)
  local before, gate = self.ending, core.gate()
  self.ending = gate
  core.go_quiet(function()
    for _, task in ipairs(tasks) do
      task:join(CANCEL_AGAIN)
      while task:cancel() do
        core.log("warn", ("%s: an on_leader function still runs although its term has ended, in %s; "
          .. "if it catches the error 'canceled', it must raise it again"):format(self.node.name, tostring(task)))
        task:join(CANCEL_AGAIN)
      end
    end
    if before then
      before:wait() -- this one may only have waited for it
    end
    if self.ending == gate then
      self.ending = nil
    end
    if self.is_closed and not self.ending then
      scope.remove(self)
    end
    gate:open()
    scope.changed:wake_all()
  end)
end

---@param self holt.Office
---@param spared? table<lightuserdata, true>
local function finish(self, spared)
  local task, term = self.task, self.term
  self.task = nil
  self.term = nil
  local is_running = task and task:cancel()
  local canceled = term and terms.finish(term, spared) or {}
  if is_running then
    table.insert(canceled, 1, task)
  end
  if canceled[1] then
    insist(self, canceled)
  end
end

local begin

---The script's function has failed while its term lasts.
---@param self holt.Office
---@param err any
---@param pauses holt.Backoff
local function restart(self, err, pauses)
  self.task = nil -- This is the running task. A canceled one would not report its error.
  finish(self)
  local delay = pauses:next_delay()
  local text = "%s: the on_leader function at %s has failed, and starts again in %.1f s: %s"
  core.log("warn", text:format(self.node.name, core.place_of(self.f), delay, errors.text(err)))
  begin(self, pauses, delay)
end

---@param self holt.Office
---@param pauses? holt.Backoff
local function call_script(self, pauses)
  local record = assert(self.record)
  local term = {} ---@type holt.Term
  local began = core.now()
  self.term = term
  local outcome, problem = terms.try(term, record, invoke.catch, self.f)
  if outcome == "returned" then
    return
  elseif not term.is_over and self.entry.state == "active" then
    restart(self, outcome == "raised" and problem.value or problem, terms.restart_pauses(pauses, began))
    if outcome == "raised" then
      invoke.raise_as(problem)
    end
  elseif outcome == "failed" then
    invoke.log_failure(record, problem)
  elseif outcome == "raised" then
    invoke.raise_again(problem)
  end
end

---@param self holt.Office
---@param before? holt.Gate
---@param pauses? holt.Backoff
---@param delay? number
local function run(self, before, pauses, delay)
  if delay then
    core.sleep(delay)
  end
  if before then
    before:wait()
  end
  if delay and self.entry.state ~= "active" then -- A stop has begun during the pause.
    return
  end
  for _, former in ipairs(self.formers or {}) do
    scope.changed:wait_until(function() return not (former.resource.current or former.resource.ending) end)
  end
  core.raise_if_canceled() -- The term may have ended after the last of these waits was answered.
  local task = assert(core.current())
  self.formers, self.current, scope.background_runs[task] = nil, task, self._scope
  local _ <close> = defer(function()
    self.current, scope.background_runs[task] = nil, nil
    scope.changed:wake_all()
  end)
  if self.record then
    call_script(self, pauses)
  else
    invoke.call(records.NONE, self.f)
  end
end

---@param self holt.Office
---@param pauses? holt.Backoff
---@param delay? number The pause after a failure.
function begin(self, pauses, delay)
  self.task = self.task or core.name_task(core.go(run, self, self.ending, pauses, delay), "on_leader", self.f)
end

---From now on the function runs while the node leads.
---@param self holt.Office
function M.open(self)
  self.node.offices[self] = true
  if core.cluster_is_leader(self.node) then
    begin(self)
  end
end

---@param self holt.Office
---@param spared? table<lightuserdata, true>
---@return boolean was_open
local function close(self, spared)
  if self.is_closed then
    return false
  end
  self.is_closed, self.node.offices[self] = true, nil
  finish(self, spared)
  if not self.ending then
    scope.remove(self)
  end
  return true
end

---Run no more; a run under way is canceled. False when it was closed before.
---@return boolean
function Office:close() ---@diagnostic disable-line: duplicate-set-field (holt.types describes it for users)
  return close(self)
end

Office.__close = Office.close

---An office that is not open yet, and belongs to no scope.
---@param node holt.Node
---@param f function
---@return holt.Office
function M.new(node, f)
  return setmetatable({ node = node, f = f }, Office)
end

-- Like a background task it has no end to wait for: it runs while other work drains.
local ON_LEADER = scope.kind({
  name = "on_leader",
  start = function(self)
    self.formers = scope.formers(self)
    M.open(self)
  end,
  work = function(self, visit)
    local is_unwinding = self.is_closed and (self.current or self.ending)
    return is_unwinding and visit(self.current, "the on_leader function at %s", core.place_of(self.f))
  end,
  cancel = function(self, spared)
    if not (self.current and spared[self.current]) then
      close(self, spared)
    end
  end,
  dismiss = close,
})

---node:on_leader.
---@param node holt.Node
---@param f function
---@return holt.Office
function M.on_leader(node, f)
  if not node.backend.may_lead then
    core.log("warn", ("%s: a client never leads, so its function of on_leader never runs; "
      .. "to run something at one client at a time, hold a lock: node:lock(name, { wait = math.huge })"):format(node.name))
  end
  local self = M.new(node, f)
  self.record, self._scope = records.of_script(node, "leader", "on_leader", f), scope.current()
  self.entry = records.tie(self.record, scope.add(ON_LEADER, self, node, ""))
  terms.adopt(ON_LEADER, self, f)
  return self
end

---The node leads now, or does not.
---@param node holt.Node
---@param is_leader boolean
function M.update(node, is_leader)
  for self in pairs(node.offices) do
    if is_leader then
      begin(self)
    else
      finish(self)
    end
  end
end

options.check_self(Office, "office", "close")

return M
