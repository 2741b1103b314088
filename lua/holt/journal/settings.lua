--- The options of a journal that a reload can change, apart from its schema.
-- @module holt.journal.settings
local authors = require("holt.journal.authors")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local scope = require("holt.script.scope")
local tables = require("holt.util.tables")

local M = {}

M.NAMES = { announce = true, authors = true, fetch = true, keep = true, max_entry_bytes = true, redial = true }

---The names of `keep.confirmed_by` as a list.
---@param keep table|nil
---@return string[]|nil
function M.confirmers(keep)
  local names = keep and keep.confirmed_by
  return type(names) == "string" and { names } or names
end

---The options as the runtime takes them.
---@param name string
---@param given table
---@return table
function M.config(name, given)
  local keep = given.keep or {}
  local ids, names = authors.split(given.authors)
  return {
    name = name,
    authors = ids,
    author_names = names,
    entry_bytes_max = given.max_entry_bytes or defaults.journal.max_entry_bytes,
    keep_ms = keep.time and math.ceil(keep.time * 1000),
    keep_entries = keep.entries,
    keep_bytes = keep.bytes,
    confirmers = M.confirmers(keep),
    one_way = given.fetch == false,
  }
end

---The options after a run has asked for these. Tasks may come in any order, so what a task leaves out stays.
---@param log table
---@param asked table
---@return table
function M.wanted(log, asked)
  return log.is_of_top_level and asked or tables.merged(log.settings, asked)
end

---The options that hold for the running code. Those of a reload take effect when it succeeds.
---@param log table
---@return table
function M.current(log)
  local run = scope.current() or scope.latest
  if run.state == "preparing" and log.asked[run] then
    return M.wanted(log, log.asked[run])
  end
  return log.settings
end

---@param log table
---@param given table
function M.apply(log, given)
  log.settings = given
  log.announces = given.announce ~= false
  log.redials = given.redial ~= false and not log.node.backend.has_one_link
  core.journal_configure(log[1], M.config(log.name, given))
end

return M
