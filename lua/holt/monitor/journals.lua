--- The open journals of a node for its status, metrics, alerts and probes.
-- @module holt.monitor.journals
local show = require("holt.util.show")
local tables = require("holt.util.tables")

local M = {}

---@class holt.JournalStatus: holt.JournalStats
---@field name string
---@field stall_count integer
---@field stall_backlog integer

---The figures of the open journals, sorted by name.
---@param node holt.Node
---@return holt.JournalStatus[]
function M.of(node)
  local list = {}
  for name, log in pairs((node --[[@as table]]).journals_open) do
    local stats = log:stats() --[[@as holt.JournalStatus|nil]]
    if stats then
      stats.name, stats.problem = show.utf8(name), stats.problem and show.utf8(stats.problem)
      stats.stall_count, stats.stall_backlog = 0, 0
      for count, stall in ipairs(stats.stalls or {}) do
        stats.stall_count, stats.stall_backlog = count, math.max(stats.stall_backlog, stall.backlog)
      end
      stats.majority_problem = stats.majority_problem and show.utf8(stats.majority_problem)
      list[#list + 1] = stats
    end
  end
  return tables.sort_by(list, "name")
end

---@param journal holt.JournalStatus
---@return string
local function problem_text(journal)
  return ("Journal '%s' takes no entries: %s"):format(journal.name, journal.problem)
end

---Why one of the journals cannot write; nil if all can.
---@param node holt.Node
---@return string|nil
function M.problem(node)
  for _, journal in ipairs(M.of(node)) do
    if not journal.writable then
      return problem_text(journal)
    end
  end
  return nil
end

---Why one of the journals cannot write until the node is restarted; nil if none has failed in that way.
---@param node holt.Node
---@return string|nil
function M.failure(node)
  for _, journal in ipairs(M.of(node)) do
    if journal.problem_code == "io" or journal.problem_code == "corrupt" then
      return problem_text(journal)
    end
  end
  return nil
end

---@param add_as fun(level: string, kind: string, code: string, format: string, ...: any)
---@param has_risen fun(name: string, count: integer): boolean|nil Whether this counter rose lately.
---@param journals holt.JournalStatus[]
function M.alert(add_as, has_risen, journals)
  for _, journal in ipairs(journals) do
    if journal.problem_code then
      add_as("error", "journal_stopped", journal.problem_code, "%s", problem_text(journal))
    end
    for _, stall in ipairs(journal.stalls or {}) do
      local kind = stall.code == "stuck_handler" and "stuck_handler" or "journal_stalled"
      add_as("warning", kind, stall.code, "Journal '%s': %s", journal.name, stall.message)
    end
    if has_risen("journal/" .. journal.name, journal.damaged) then
      add_as("warning", "corrupt", "corrupt", "Journal '%s' has found %d damaged entries", journal.name, journal.damaged)
    end
  end
end

---A journal as a line of `holt status`.
---@param journal holt.JournalStatus
---@return string
function M.line(journal)
  local line = ("%s: %d entries, %d of %d linked holders in step"):format(journal.name, journal.entries, journal.holders_in_step,
    journal.holders)
  if journal.problem and journal.holders > 0 then -- It stores nothing that they send, so "in step" would mislead.
    line = ("%s: %d entries, may be behind its %d linked holders"):format(journal.name, journal.entries, journal.holders)
  end
  if (journal.unshared or 0) > 0 then
    line = ("%s, %d unshared"):format(line, journal.unshared)
  end
  if journal.majority_problem then
    line = ("%s; waits for a majority: %s"):format(line, journal.majority_problem)
  end
  for _, stall in ipairs(journal.stalls or {}) do
    line = ("%s; STALLED (backlog %d): %s"):format(line, stall.backlog, stall.message)
  end
  return line .. (journal.problem and "; NOT WRITABLE: " .. journal.problem or "")
end

return M
