--- Terms: one run of the function of `on_leader` or of an owner. What that function starts, itself or through these, ends with the term.
--
-- A resource of a term also has its scope, which decides what a stop or a reload does to it. At the end of the term
--
-- - its tasks and the runs of its timers are canceled;
-- - its other resources take nothing new: see `dismiss` of holt.ResourceKind. A handler finishes the event, request or job that it has
--   begun, and what it starts meanwhile ends with that call.
--
-- A term does not get what holt starts for its own use, what the top level of a module starts, or what the cleanup of its tasks starts.
-- @module holt.script.terms
local backoff = require("holt.util.backoff")
local branches = require("holt.script.branches")
local core = require("holt.core")
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local scope = require("holt.script.scope")

local M = {}

local RESTART_MIN = 0.1 -- Seconds until a function that has failed starts again.

---The longest such pause. The backoff is reset once the function has run this long.
M.RECOVERY = 30

---A new term is an empty table. It refers to its resources weakly, so one that has ended need not take itself out.
---@class holt.Term
---@field is_over? boolean
---@field resources? table<any, { serial: integer, kind?: holt.ResourceKind }> A task has no kind. Nil until it has a resource.

---@class holt.TermTask
---@field task? holt.Task
---@field current? lightuserdata Once it runs.

---What runs in a task for a term. Closing it leaves the term.
---@class holt.TermFrame
---@field term? holt.Term Without one, the code runs outside the term of its task.
---@field task lightuserdata
---@field outer? holt.TermFrame
---@field is_cancelable? boolean The end of the term cancels this code.
---@field is_unwinding? boolean An error is ending the term's function.
---@field remainder? holt.Term It collects what this code starts after the end of its term, and ends with the frame.
local Frame = {}

local WEAK_KEYS = { __mode = "k" }

local frames = {} ---@type table<lightuserdata, holt.TermFrame> By task.
local serial = 0

function Frame:__close()
  frames[self.task] = self.outer
  if self.remainder then
    M.finish(self.remainder)
  end
end

---The running code belongs to this term, or to none, until the result is closed.
---@param term holt.Term|nil
---@param is_cancelable? boolean
---@return holt.TermFrame|nil frame Nil on the main thread.
function M.enter(term, is_cancelable)
  local task = core.current()
  if not task then
    return nil
  end
  local frame = setmetatable({ term = term, task = task, outer = frames[task], is_cancelable = is_cancelable }, Frame)
  frames[task] = frame
  return frame
end

---A branch runs in the frame of its caller, unless it is canceled.
---@return holt.TermFrame|nil
local function running_frame()
  local task = core.current()
  if not scope.callers[task] then
    return frames[task]
  end
  for _, each in ipairs(branches.lineage()) do
    if frames[each] then
      return frames[each]
    end
  end
end

---The term that gets what the running code starts.
---@param f? function The function that is to run. One of holt's own belongs to no term.
---@return holt.Term|nil
function M.current(f)
  local frame = running_frame()
  if not (frame and frame.term) then
    return nil
  elseif frame.is_unwinding then
    return nil
  elseif f and options.is_own(f) then
    return nil
  elseif not frame.term.is_over then
    return frame.term
  end
  local is_cleanup = frame.is_cancelable and not core.is_cancel_pending()
  if is_cleanup then
    return nil
  end
  frame.remainder = frame.remainder or {}
  return frame.remainder
end

---@param term holt.Term
---@param resource any
---@param kind? holt.ResourceKind Without it the resource is a holt.TermTask, which the end of the term cancels.
function M.add(term, resource, kind)
  serial = serial + 1
  term.resources = term.resources or setmetatable({}, WEAK_KEYS)
  term.resources[resource] = { serial = serial, kind = kind }
end

---Give a resource to the term of the running code, if that has one.
---@param kind holt.ResourceKind
---@param resource any
---@param f? function As for `current`.
---@return holt.Term|nil
function M.adopt(kind, resource, f)
  local term = M.current(f)
  if term then
    M.add(term, resource, kind)
  end
  return term
end

---A function that calls `f` in the term of this resource, and keeps the resource alive.
---@param resource { term?: holt.Term }
---@param f function
---@return function
function M.bind(resource, f)
  if not resource.term then
    return f
  end
  return function(...)
    local _ <close> = M.enter(resource.term)
    return f(...)
  end
end

---Call the function of a term. The results are those of `invoke.try`.
---@param term holt.Term
---@param record holt.HandlerRecord
---@param catch fun(value: any): holt.Raised
---@param f function
---@param ... any
---@return holt.Outcome
---@return any ...
function M.try(term, record, catch, f, ...)
  local frame <close> = assert(M.enter(term, true))
  local function note_and_catch(value) -- A message handler runs before variables are closed.
    frame.is_unwinding = true
    return catch(value)
  end
  return core.record_try(record.counters, note_and_catch, f, ...)
end

---The backoff for a function that has failed.
---@param pauses holt.Backoff|nil That of its previous failure.
---@param began number When the failed run began.
---@return holt.Backoff
function M.restart_pauses(pauses, began)
  if pauses and core.now() - began < M.RECOVERY then
    return pauses
  end
  return backoff.new(RESTART_MIN, M.RECOVERY)
end

---End a term. This does not wait. Cancel the term's function first, so that it does not run on at the end of something that it waits for.
---@param term holt.Term
---@param spared? table<lightuserdata, true> Tasks that are not canceled.
---@return holt.Task[] canceled The tasks that have yet to unwind.
function M.finish(term, spared)
  spared = spared or {}
  local entries = term.resources or {}
  term.is_over = true
  term.resources = nil
  local resources = lists.keys(entries, function(a, b) return entries[a].serial < entries[b].serial end)
  local canceled = {}
  for _, resource in ipairs(resources) do
    local is_task = not entries[resource].kind
    if is_task and not spared[resource.current] then
      if resource.task:cancel() then
        canceled[#canceled + 1] = resource.task
      end
    end
  end
  for _, resource in ipairs(resources) do
    local kind = entries[resource].kind
    if kind then
      kind.dismiss(resource)
    end
  end
  return canceled
end

return M
