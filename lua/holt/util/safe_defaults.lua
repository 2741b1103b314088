--- The option `defaults`: the safe defaults that each release has added, and which of them apply.
--
-- Other code asks for a row by its name, and never compares release numbers. `scripts/reference` writes the rows into the manual.
-- @module holt.util.safe_defaults
local M = {}

---The values of the option, the oldest first. A release includes the rows of those before it.
M.RELEASES = { "0.6" }

---@class holt.SafeDefault
---@field name string
---@field since string The release that has added it.
---@field when string The situation.
---@field without string What happens without that release's defaults.
---@field with string What happens with them.

---@type holt.SafeDefault[]
M.ROWS = {
  { name = "txn_aborts", since = "0.6", when = "the body of a transaction returns `nil, err`",
    without = "it commits, with a warning", with = "it aborts" },
  { name = "update_fails", since = "0.6", when = "the function of `map:update` returns `false` and a text",
    without = "`false` is stored, with a warning", with = "the update fails" },
  { name = "all_fails", since = "0.6", when = "a function of `holt.all` returns `nil, err`",
    without = "the error is logged", with = "`holt.all` returns the error, and cancels the other functions" },
  { name = "retry_returned", since = "0.6", when = "a journal's handler with a cursor or group returns `nil, err`",
    without = "the error is logged", with = "the entry is retried, as with `retry_returned = true`" },
  { name = "stop_drains_channels", since = "0.6", when = "a node stops while a task loops over `channel:values()`",
    without = "a warning counts the lost values", with = "the stop waits until the channel is empty and the loop is idle" },
  { name = "children_end", since = "0.6", when = "a node dies, or ends by `holt.exit`",
    without = "its child processes live on", with = "its direct children end; a daemon that has forked lives on" },
  { name = "protect_offline_maps", since = "0.6", when = "a client of a cluster with data directories meets a new, empty cluster",
    without = "its offline maps are erased", with = "it keeps them, as with `protect_offline_maps = true`" },
  { name = "strict_workflows", since = "0.6", when = "new code of a workflow passes over a step that may have begun",
    without = "a warning", with = "a replay mismatch, as with `strict = true`" },
  { name = "options_raise", since = "0.6", when = "a call gets an option that it would ignore",
    without = "a warning", with = "an error" },
}

---@type table<string, table<string, true>> The names of the rows that each release includes.
local included = {}
---@type table<string, true>
local is_row = {}

local so_far = {}
for _, release in ipairs(M.RELEASES) do
  so_far = setmetatable({}, { __index = so_far })
  for _, row in ipairs(M.ROWS) do
    is_row[row.name] = true
    if row.since == release then
      so_far[row.name] = true
    end
  end
  included[release] = so_far
end

---@class holt.NodeDefaults
---@field release? string
---@field serial integer The nodes of a process are numbered as they are made.

local WEAK_KEYS = { __mode = "k" }

local of_node = setmetatable({}, WEAK_KEYS) ---@type table<holt.Node, holt.NodeDefaults>
local open = setmetatable({}, WEAK_KEYS) ---@type table<holt.Node, holt.NodeDefaults>
local first ---@type holt.NodeDefaults|nil
local serial = 0

---The release for a new node: its own setting, or else that of the first node of the process.
---@param setting? string
---@return string|nil
function M.inherit(setting)
  return setting or (first and first.release)
end

---@param node holt.Node
---@param release? string
function M.node_opened(node, release)
  serial = serial + 1
  local own = { release = release, serial = serial }
  of_node[node], open[node] = own, own
  first = first or own
end

---@param node holt.Node
function M.node_closed(node)
  open[node] = nil
end

---The release of the oldest open node, or else that of the variable.
---@return string|nil
local function of_process()
  local oldest ---@type holt.NodeDefaults|nil
  for _, own in pairs(open) do
    if not oldest or own.serial < oldest.serial then
      oldest = own
    end
  end
  if oldest then
    return oldest.release
  end
  return os.getenv("HOLT_DEFAULTS")
end

---Whether the safe default of this name applies.
---@param name string
---@param node? holt.Node Without one, the answer is that for the process.
---@return boolean
function M.is_on(name, node)
  assert(is_row[name], "there is no such safe default")
  local release
  if node and of_node[node] then
    release = of_node[node].release
  else
    release = of_process()
  end
  local rows = included[release]
  return rows ~= nil and rows[name] == true
end

return M
