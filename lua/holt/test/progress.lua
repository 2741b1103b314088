--- For `settle`: whether handlers of any kind are still at work, by their records, and whether journals still exchange entries.
-- A spec may hold a job or let a handler fail on purpose, so work that makes no progress for a while counts as at rest.
-- @module holt.test.progress
local core = require("holt.core")
local records = require("holt.script.records")

local M = {}

local STALL = 2 -- Seconds without progress.

---What the earlier looks of one wait have seen, by the description of the work.
---@alias holt.test.Progress table<string, { first: integer, done: integer, at: number, is_held: boolean? }>

---@param seen holt.test.Progress
---@param what string
---@param done integer It changes with each step forward.
---@return boolean has_moved Since the last look.
local function note(seen, what, done)
  seen[what] = seen[what] or { first = done, done = done, at = core.now() }
  local work = seen[what]
  local has_moved = done ~= work.done
  if has_moved then
    work.done, work.at = done, core.now()
  end
  work.is_held = core.now() > work.at + STALL
  return has_moved
end

---@param seen holt.test.Progress
---@param what string
---@param handler holt.HandlerFigures
---@return boolean
local function is_at_work(seen, what, handler)
  local cause = records.KINDS[handler.kind]
  local has_moved = note(seen, what, handler.calls - handler.running - handler.errors)
  local work = seen[what]
  if cause == "lasting" or work.is_held then
    return false
  elseif cause == "clock" then -- Its calls never stop, so only the present one is awaited.
    return handler.running > 0 and work.done == work.first
  end
  return has_moved or handler.running + (handler.backlog or 0) > 0
end

---@param seen holt.test.Progress
---@param name string Of the node.
---@param handlers holt.HandlerFigures[]
---@param journals holt.JournalStatus[]
---@return string|nil problem
function M.problem(seen, name, handlers, journals)
  local problem
  for _, journal in ipairs(journals) do
    local what = ("journal '%s' of %s"):format(journal.name, name)
    local has_moved = note(seen, what, journal.next)
    local is_ahead = journal.holders_in_step < journal.holders
    if has_moved or (is_ahead and not seen[what].is_held) then
      problem = what .. " is exchanging entries"
    end
  end
  for _, handler in ipairs(handlers) do
    local what = ("the %s handler '%s' of %s (%s)"):format(handler.kind, handler.name, name, handler.place)
    if is_at_work(seen, what, handler) then
      problem = ("%s has %d calls in progress and a backlog of %s"):format(what, handler.running, handler.backlog or "unknown size")
    end
  end
  return problem
end

return M
