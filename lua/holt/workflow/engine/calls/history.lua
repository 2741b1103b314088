--- What all calls of `w` share: each claims its name, and is answered from the run's records, or yields until it can be.
-- @module holt.workflow.engine.calls.history
local arguments = require("holt.util.arguments")
local checks = require("holt.workflow.checks")
local errors = require("holt.errors")
local lists = require("holt.util.lists")

local M = {}

---The class of `w`. The files beside this one have its methods.
M.Run = {}
M.Run.__index = M.Run

M.WORDS = { step = "step", txn = "transaction", sleep = "sleep", wait = "wait", child = "child", job = "job", undo = "undo",
  each = "fan-out", deadline = "deadline" }

---@param w table
---@param method string
---@return holt.workflow.Replay
function M.enter(w, method)
  if getmetatable(w) ~= M.Run then
    error(("%s is a method: call it with a colon, w:%s(…)"):format(method, method), 3)
  elseif coroutine.running() ~= w.replay.thread then
    arguments.refuse("w:" .. method, "only the workflow's function itself can call this; a step, a task or another coroutine cannot")
  end
  return w.replay
end

local HAS_PLAIN_RESULT = { step = true, txn = true }

-- After a skip, the record of a step also answers a transaction of its name, and the reverse.
---@param record holt.workflow.Record
---@param call holt.workflow.Call
---@return boolean|nil
local function may_stand_for(record, call)
  return record.is_skipped and HAS_PLAIN_RESULT[record.kind] and HAS_PLAIN_RESULT[call.kind]
end

-- Most runs use the same few names, and each replay uses them again.
local VALID_NAMES_MAX = 256
local valid_names, valid_count = {}, 0

---@param method string
---@param name any
local function check_name(method, name)
  checks.name("w:" .. method, "the name of a step", name)
  if valid_count < VALID_NAMES_MAX then
    valid_names[name], valid_count = true, valid_count + 1
  end
end

-- Claim the name of a call, and give its record.
---@param self holt.workflow.Replay
---@param method string
---@param call holt.workflow.Call
---@return holt.workflow.Record|nil
function M.visit(self, method, call)
  local name = call.name --[[@as string]]
  if not valid_names[name] then
    check_name(method, name)
  end
  if self.used[name] then
    arguments.refuse("w:" .. method, "this run has used the name '%s' already; in a loop, add the number of the round to the name", name)
  end
  local record = self.run.records[name]
  self.used[name], call.label = true, name
  if record and record.kind ~= call.kind and not may_stand_for(record, call) then
    coroutine.yield({ kind = "stuck", is_misfit = true,
      error = ("'%s' is recorded as a %s, but the code has it as a %s"):format(name, M.WORDS[record.kind], M.WORDS[call.kind]) })
  end
  return record
end

---@param self holt.workflow.Replay
---@param label string
function M.heed_cancel(self, label)
  if self.is_canceled then -- the function has caught the error
    coroutine.yield(false)
  elseif self.run.head.canceled_at == label then
    self.is_canceled = true
    error(errors.new("canceled", self.run.head.cancel), 0)
  end
end

-- The record of a call, once the call has finished. The call of a child or job has finished when that has begun.
---@param self holt.workflow.Replay
---@param method string
---@param call holt.workflow.Call
---@return holt.workflow.Record
function M.await_record(self, method, call)
  local record = M.visit(self, method, call)
  self.unvisited = self.unvisited - (record and 1 or 0)
  if self.unvisited == 0 and self.run.stops_at_last_record then
    coroutine.yield({ kind = "stuck" })
  end
  while true do
    if record and not self.is_canceled then
      if record.ended or record.id then
        return record
      end
    end
    M.heed_cancel(self, call.label)
    coroutine.yield(call)
    record = self.run.records[call.name]
  end
end

-- The same for a call that has not entered its replay yet.
---@param w table
---@param method string
---@param call holt.workflow.Call
---@return holt.workflow.Record
function M.recorded(w, method, call)
  return M.await_record(M.enter(w, method), method, call)
end

-- Those of these children and jobs that have not ended.
---@param self holt.workflow.Replay
---@param calls holt.workflow.Call[]
---@return holt.workflow.Call[]
function M.still_open(self, calls)
  return lists.filter(calls, function(call) return not self.run.records[call.name].ended end)
end

return M
