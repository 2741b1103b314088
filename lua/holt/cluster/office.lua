--- Offices: a function that runs in a task while its node leads, as with `node:on_leader`.
--
-- - The node loses leadership, or the office closes: the task is canceled.
-- - The function catches `canceled` and goes on: it is canceled again each second, and named in a warning.
-- - Runs never overlap, neither those of one office, nor those of an office and its successor after a reload.
-- @module holt.cluster.office
local core = require("holt.core")
local defer = require("holt.util.defer")
local invoke = require("holt.script.invoke")
local options = require("holt.util.options")
local records = require("holt.script.records")
local scope = require("holt.script.scope")

local M = {}

local CANCEL_AGAIN = 1 -- seconds

---@class holt.Node
---@field package offices table<holt.Office, true> Those that are open.

---@class holt.Office
---@field node holt.Node
---@field f function
---@field record? holt.HandlerRecord
---@field _scope? holt.Scope The run of the script that has opened it.
---@field is_closed? boolean
---@field task? holt.Task While the node leads.
---@field current? lightuserdata While `f` runs.
---@field ending? holt.Gate While a canceled task has not ended.
---@field term_ends? function[] They run when the present term ends.
---@field formers? holt.ScopeEntry[] Its predecessors, until they have ended.
local Office = {}
Office.__index = Office
Office.__name = "holt.on_leader"

---@param self holt.Office
---@param before? holt.Gate
local function run(self, before)
  if before then
    before:wait()
  end
  for _, former in ipairs(self.formers or {}) do
    scope.changed:wait_until(function() return not former.resource.current end)
  end
  local task = assert(core.current())
  self.formers, self.current, scope.background_runs[task] = nil, task, self._scope
  local _ <close> = defer(function()
    self.current, scope.background_runs[task] = nil, nil
    scope.changed:wake_all()
  end)
  invoke.call(self.record or records.NONE, self.f)
end

---@param self holt.Office
local function begin(self)
  self.task = self.task or core.name_task(core.go(run, self, self.ending), "on_leader", self.f)
end

---@param self holt.Office
---@param task holt.Task
local function insist(self, task)
  local before, gate = self.ending, core.gate()
  self.ending = gate
  core.go_quiet(function()
    while true do
      task:join(CANCEL_AGAIN)
      if not task:cancel() then
        break
      end
      core.log("warn", ("%s: an on_leader function still runs although this node does not lead any "
        .. "more; if it catches the error 'canceled', it must raise it again"):format(self.node.name))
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
  end)
end

---@param self holt.Office
local function finish(self)
  local task, term_ends = self.task, self.term_ends
  self.task, self.term_ends = nil, nil
  for _, f in ipairs(term_ends or {}) do
    f()
  end
  if task and task:cancel() then
    insist(self, task)
  end
end

---From now on the function runs while the node leads.
---@param self holt.Office
function M.open(self)
  self.node.offices[self] = true
  if core.cluster_is_leader(self.node) then
    begin(self)
  end
end

---Run no more; a run under way is canceled. False when it was closed before.
---@return boolean
function Office:close() ---@diagnostic disable-line: duplicate-set-field (holt.types describes it for users)
  if self.is_closed then
    return false
  end
  self.is_closed, self.node.offices[self] = true, nil
  finish(self)
  if not self.ending then
    scope.remove(self)
  end
  return true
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
    return self.is_closed and self.current and visit(self.current, "the on_leader function at %s", core.place_of(self.f))
  end,
  cancel = function(self, spared)
    if not (self.current and spared[self.current]) then
      self:close()
    end
  end,
})

---node:on_leader.
---@param node holt.Node
---@param f function
---@return holt.Office
function M.on_leader(node, f)
  if not node.backend.may_lead then
    core.log("warn", ("%s: a client never leads, so its function of on_leader never runs; "
      .. "to run something at one client at a time, hold a lock: node:lock(name, { wait = math.huge, cancel = true })"):format(node.name))
  end
  local self = M.new(node, f)
  self.record, self._scope = records.of_script(node, "leader", "on_leader", f), scope.current()
  records.tie(self.record, scope.add(ON_LEADER, self, node, ""))
  return self
end

---If the running task is the function of an office of this node: call `f` when the node stops leading, or the office closes.
---@param node holt.Node
---@param f function It must not wait.
function M.at_term_end(node, f)
  for self in pairs(node.offices) do
    if self.current and self.current == core.current() then
      if not self.task then
        return f()
      end
      self.term_ends = self.term_ends or {}
      table.insert(self.term_ends, f)
    end
  end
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
