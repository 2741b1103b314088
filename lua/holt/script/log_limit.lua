--- The rate limits of warnings, so that a repeated failure or a backlog does not fill the log.
--
-- - `is_due` is for a state that lasts, such as a full buffer. It gets one line a minute.
-- - `new` is for failures that each matter. Within a minute each subject gets one line, and at most ten subjects do.
--   One more line counts the others: after that minute, when the node closes, or when the process ends.
-- @module holt.script.log_limit
local at_exit = require("holt.util.at_exit")
local core = require("holt.core")
local scope = require("holt.script.scope")

local M = {}

local PERIOD = 60 -- seconds
local SUBJECTS_MAX = 10

--- States that last ------------------------------------------------------------------------------------------------------

---@class holt.LastWarnings
---@field by_kind table<string, { next_at: number, left_out: integer }>
---@field prune_at number

local by_owner = setmetatable({}, { __mode = "k" }) ---@type table<table, holt.LastWarnings>

---@param owner table
---@param kind string
local function find_last(owner, kind)
  local warnings = by_owner[owner]
  return warnings and warnings.by_kind[kind]
end

---Forget the kinds that no longer occur, since a kind may be any text.
---@param warnings holt.LastWarnings
---@param now number
local function prune(warnings, now)
  warnings.prune_at = now + PERIOD
  for kind, last in pairs(warnings.by_kind) do
    if now >= last.next_at + PERIOD then
      warnings.by_kind[kind] = nil
    end
  end
end

---Note that the caller warns now, whether or not that is due.
---@param owner table
---@param kind string
---@param seconds? number
function M.note(owner, kind, seconds)
  local now = core.now()
  local warnings = by_owner[owner] or { by_kind = {}, prune_at = now }
  by_owner[owner] = warnings
  if now >= warnings.prune_at then
    prune(warnings, now)
  end
  warnings.by_kind[kind] = { next_at = now + (seconds or PERIOD), left_out = 0 }
end

---Whether the log gets a warning of this kind now. If so, the next one is due after `seconds`.
---@param owner table What the warning is about. Its limits are collected with it.
---@param kind string
---@param seconds? number The default is a minute.
---@return boolean is_due
---@return integer left_out The number of warnings that were not due since the last one.
function M.is_due(owner, kind, seconds)
  local last = find_last(owner, kind)
  if last and core.now() < last.next_at then
    last.left_out = last.left_out + 1
    return false, last.left_out
  end
  M.note(owner, kind, seconds)
  return true, last and last.left_out or 0
end

---Whether a warning of this kind would be left out now. This changes nothing.
---@param owner table
---@param kind string
---@return boolean
function M.is_quiet(owner, kind)
  local last = find_last(owner, kind)
  return last ~= nil and core.now() < last.next_at
end

---The state has changed, so the next warning of this kind is due at once.
---@param owner table
---@param kind string
function M.reset(owner, kind)
  if by_owner[owner] then
    by_owner[owner].by_kind[kind] = nil
  end
end

--- Failures that each matter ---------------------------------------------------------------------------------------------

---@class holt.LogPeriod
---@field label string
---@field what string
---@field ends number
---@field subjects table<string, true>
---@field count integer Of subjects.
---@field left_out integer
---@field over holt.Gate

---@param period holt.LogPeriod
local function finish(period)
  if period.left_out > 0 then
    core.log("warn", ("%s: %d more %s were left out of this log"):format(period.label, period.left_out, period.what))
  end
  period.left_out, period.ends = 0, 0
  period.over:open()
  at_exit.set(period, nil)
end

local PERIOD_KIND = scope.kind({ name = "worker", close = finish })

---@param period holt.LogPeriod
local function finish_later(period)
  period.over:wait(math.max(0, period.ends - core.now()))
  scope.remove(period)
  finish(period)
end

---@class holt.LogLimit
---@field package node holt.Node
---@field package label string
---@field package what string
---@field package period? holt.LogPeriod
local Limit = {}
Limit.__index = Limit

---@param node holt.Node
---@param label string It begins the line with the count.
---@param what string What that line counts, in the plural.
---@return holt.LogLimit
function M.new(node, label, what)
  return setmetatable({ node = node, label = label, what = what }, Limit)
end

---Whether the log gets a line about this subject. If not, the line is counted.
---@param subject string
---@return boolean
function Limit:admits(subject)
  local now, period = core.now(), self.period
  if not period or now >= period.ends then
    period = { label = self.label, what = self.what, ends = now + PERIOD, subjects = {}, count = 0, left_out = 0, over = core.gate() }
    self.period = period
  end
  if not period.subjects[subject] and period.count < SUBJECTS_MAX then
    period.subjects[subject], period.count = true, period.count + 1
    return true
  end
  period.left_out = period.left_out + 1
  if period.left_out == 1 then
    scope.add_to(scope.process, PERIOD_KIND, period, self.node)
    at_exit.set(period, finish)
    core.go_quiet(finish_later, period)
  end
  return false
end

return M
