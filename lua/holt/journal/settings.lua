--- The options of a journal that a reload can change, apart from its schema.
-- @module holt.journal.settings
local authors = require("holt.journal.authors")
local core = require("holt.core")
local defaults = require("holt.util.defaults")
local scope = require("holt.script.scope")
local tables = require("holt.util.tables")
local versioned = require("holt.script.versioned")

local M = {}

M.NAMES = { announce = true, authors = true, fetch = true, keep = true, max_entry_bytes = true, redial = true }

---@type table<holt.Node, table<string, table>> The options that the runtime has, by journal. It keeps them after a close.
local configured = setmetatable({}, { __mode = "k" })
---@type table<table, holt.Scope> The run that has made a log or a value of `configured`, until that run becomes active.
local proposers = setmetatable({}, { __mode = "k" })

---@param made table
local function note_proposer(made)
  proposers[made] = scope.current()
  versioned.when_active(function() proposers[made] = nil end)
end

---@param made table
---@return boolean
local function is_refused(made)
  return proposers[made] ~= nil and proposers[made].state == "closed"
end

---Whether only a refused reload has given this journal options.
---@param log table
---@return boolean
function M.is_abandoned(log)
  return log.is_of_top_level == nil and is_refused(log)
end

---The names of `keep.confirmed_by` as a list.
---@param keep table|nil
---@return string[]|nil
function M.confirmers(keep)
  local names = keep and keep.confirmed_by
  return type(names) == "string" and { names } or names
end

---Whether `keep.confirmed_by` asks for a majority of the voters.
---@param keep table
---@return boolean
function M.needs_majority(keep)
  return type(keep.confirmed_by) == "table" and keep.confirmed_by.majority == true
end

---The options as the runtime takes them.
---@param name string
---@param given table
---@param is_tentative boolean|nil The opening or its reload may still fail, so no entry is dropped yet.
---@return table
function M.config(name, given, is_tentative)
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
    needs_majority = M.needs_majority(keep),
    one_way = given.fetch == false,
    has_timeout = given.timeout ~= nil,
    is_keep_suspended = is_tentative,
  }
end

-- What `given` leaves out stays. `authors` and `fetch = false` replace each other.
---@param former table
---@param given table
---@return table
local function changed(former, given)
  local all = tables.merged(former, given)
  if given.fetch == false then
    all.authors = nil
  elseif given.authors then
    all.fetch = given.fetch
  end
  return all
end

---The options after a run has asked for these. Tasks may come in any order, so what a task leaves out stays.
---@param log table
---@param asked table
---@return table
function M.wanted(log, asked)
  return log.is_of_top_level == false and changed(log.settings, asked) or asked
end

---Note whether a top level or a task has opened the journal. A refused reload does not count: `is_of_top_level` stays nil.
---@param log table
function M.note_opener(log)
  if log.is_of_top_level == nil then
    local is_top = (scope.context() or {}).role == "top"
    versioned.when_active(function() log.is_of_top_level = is_top end)
  end
end

---The options that hold for the running code. Those of a reload take effect when it succeeds.
---@param log table
---@return table
function M.current(log)
  local run = scope.current_run() or scope.latest
  if run.state == "preparing" and log.asked[run] then
    return M.wanted(log, log.asked[run])
  end
  return log.settings
end

---@param log table
---@param given table
local function set_peer_options(log, given)
  log.announces = given.announce ~= false
  log.redials = given.redial ~= false and not log.node.backend.has_one_link
end

---@param log table
---@param given table
local function record(log, given)
  log.settings = given
  set_peer_options(log, given)
  configured[log.node][log.name] = {
    authors = given.authors,
    fetch = given.fetch,
    keep = given.keep and tables.merged(given.keep),
    max_entry_bytes = given.max_entry_bytes,
  }
  note_proposer(configured[log.node][log.name])
end

---@param log table
---@param given table
function M.apply(log, given)
  record(log, given)
  core.journal_configure(log[1], M.config(log.name, given))
end

---Give a journal the options of its opening. One that was open before keeps the others, and changes only if a reload succeeds.
---At the first opening only `keep` waits for that.
---@param log table
function M.open(log)
  M.note_opener(log)
  note_proposer(log)
  configured[log.node] = configured[log.node] or {}
  local former = configured[log.node][log.name]
  local wanted = log.given
  if former and not is_refused(former) then
    wanted = changed(former, log.given)
    log.settings = former
    log.asked[scope.current_run() or scope.latest] = wanted
    set_peer_options(log, wanted)
  elseif not wanted.keep or (scope.current() or {}).state ~= "preparing" then
    M.apply(log, wanted)
    return
  else
    local without_keep = tables.merged(wanted)
    without_keep.keep = nil
    record(log, without_keep)
    core.journal_configure(log[1], M.config(log.name, wanted, true))
  end
  versioned.when_active(function()
    if not log.closed then
      M.apply(log, wanted)
    end
  end)
end

---Whether these options exclude the entries of some author.
---@param given table
---@return boolean
function M.is_selective(given)
  return given.fetch == false or #(given.authors or {}) > 0
end

return M
