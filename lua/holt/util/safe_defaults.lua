--- The option `defaults`: the safe defaults that each release has added, and which of them apply.
--
-- Other code asks for a row by its name, and never compares release numbers. `scripts/reference` writes the rows into the manual.
-- @module holt.util.safe_defaults
local M = {}

---The values of the option, the oldest first. A release includes the rows of those before it.
M.RELEASES = { "0.6", "0.7", "0.8", "0.9" }

---The setting that messages recommend: the newest defaults.
M.RECOMMENDED = ('defaults = "%s"'):format(M.RELEASES[#M.RELEASES])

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
  { name = "notify_keeps_pace", since = "0.6", when = "`emitter:notify` sends megabytes to three or more nodes, faster than most take them",
    without = "events that time out in the sender's links are reported by `dropped`", with = "`notify` waits for those nodes" },
  { name = "children_end", since = "0.6", when = "a node dies, or ends by `holt.exit`",
    without = "its child processes live on", with = "its direct children end; a daemon that has forked lives on" },
  { name = "protect_offline_maps", since = "0.6", when = "a client of a cluster with data directories meets a new, empty cluster",
    without = "its offline maps are erased", with = "it keeps them, as with `protect_offline_maps = true`" },
  { name = "strict_workflows", since = "0.6", when = "new code of a workflow skips a step that may have started",
    without = "a warning", with = "a replay mismatch, as with `strict = true`" },
  { name = "timeouts_await_relay", since = "0.6", when = "a wait's timeout cannot ask its outbox",
    without = "it waits until the relay has been away for a minute; it times out at once if the relay reports a problem with its database",
    with = "it waits for the relay" },
  { name = "late_signals_stick", since = "0.6", when = "after a restore, a signal may have been late",
    without = "it is taken, and a warning names the run", with = "the run is stuck" },
  { name = "audit_starts", since = "0.6", when = "an operator makes a change",
    without = "one audit line follows it, unless the node is killed first", with = "a line with the outcome `started` also precedes it" },
  { name = "options_raise", since = "0.6", when = "a call gets an option that it would ignore",
    without = "a warning", with = "an error" },
  { name = "absent_stays_absent", since = "0.7", when = "a decoded proto2 message lacks an optional scalar field",
    without = "the table holds the default, so encoding it again sets the field",
    with = "the field stays absent, and a metatable supplies its default" },
  { name = "skip_absent", since = "0.8", when = "a node that subscribes to an emitter is absent",
    without = "each `publish` waits for its whole timeout", with = "`publish` skips that node, as with `skip_absent = true`" },
  { name = "watch_awaits_state", since = "0.8", when = "a member that lacks the state opens a watch with `resync` and no `timeout`",
    without = "`watch` raises an error after `request_timeout`", with = "the first read waits, as at a client" },
  { name = "presence_shows_boot", since = "0.8", when = "a client restarts before `node:presence` has shown it as offline",
    without = "its entry stays as it is", with = "entries have `boot`, and the restart changes `boot` and `since`" },
  { name = "skips_replaced", since = "0.8", when = "another node answers at a peer's address, and `overflow` is `wait` or `error`",
    without = "the former peer's full buffer blocks `emit`, unless that peer was unnamed and has stopped cleanly",
    with = "that buffer drops its oldest events" },
  { name = "removal_fences_owner", since = "0.9", when = "a key is removed while its owner handles a call",
    without = "that call may still write with `owner:txn`", with = "`owner:txn` fails with `fenced`" },
  { name = "owner_calls_obey_deadline", since = "0.9", when = "an owner's handler makes a `map:call` without `timeout`",
    without = "it has the handle's timeout", with = "it ends before the deadline of the handler's caller, as in a service" },
  { name = "unsent_puts_time_out", since = "0.9",
    when = "a put with `wait` is still behind earlier puts after `wait` and half its `timeout`",
    without = "it waits for its turn", with = "it fails with `timeout`" },
  { name = "prefers_heard", since = "0.9", when = "the nearest server of a subject is silent, and a more distant one is heard",
    without = "calls go to the silent server", with = "calls go to the server that is heard; for a client, its member's defaults decide" },
  { name = "limits_keeping_leaves", since = "0.9", when = "a hub has more than two leaves",
    without = "all of them keep the checkpoints of stopped listeners",
    with = "only two do, which saves traffic; the hub's defaults decide" },
  { name = "branches_obey_deadline", since = "0.9",
    when = "a request's handler uses a shared object without `timeout` within `holt.all`, `holt.race` or `holt.timeout`",
    without = "that call has the handle's timeout", with = "it ends before the deadline of the handler's caller, as in the handler" },
  { name = "restart_awaits_top_level", since = "0.9",
    when = "`holt restart` starts a node whose top level outlasts `start_timeout`",
    without = "the next node stops after `start_timeout`",
    with = "the next node waits until the top level has finished, and a later failure of the new process ends the command" },
}

---The rule of the option.
---@type holt.OptionRule
M.RULE = { "string", values = M.RELEASES, example = M.RECOMMENDED }

local POSITION = {} ---@type table<string, integer> The position of each release in M.RELEASES.
for position, release in ipairs(M.RELEASES) do
  POSITION[release] = position
end

local SINCE = {} ---@type table<string, integer> For each row, the position of its release.
for _, row in ipairs(M.ROWS) do
  SINCE[row.name] = POSITION[row.since]
end

---@class holt.NodeDefaults
---@field release? string
---@field origin? string Where the setting comes from, as `node:settings` says it.
---@field serial integer The nodes of a process are numbered as they are made.

local WEAK_KEYS = { __mode = "k" }

local of_node = setmetatable({}, WEAK_KEYS) ---@type table<holt.Node, holt.NodeDefaults>
local open = setmetatable({}, WEAK_KEYS) ---@type table<holt.Node, holt.NodeDefaults>
local first ---@type holt.NodeDefaults|nil
local serial = 0

---What the command line and the topology file say. holt.node.config sets it.
---@type { flags?: string, file?: string }
M.layers = {}

---@return string|nil release
---@return string? problem
local function read_variable()
  local text = os.getenv("HOLT_DEFAULTS")
  if text == nil or text == "" then
    return nil
  elseif not POSITION[text] then
    return nil, ("HOLT_DEFAULTS cannot be %q; it may be: %s"):format(text, table.concat(M.RELEASES, ", "))
  end
  return text
end

---What is wrong with the variable HOLT_DEFAULTS, or nil.
---@return string|nil
function M.variable_problem()
  local _, problem = read_variable()
  return problem
end

---The release that the flag, the variable or the topology file gives to the process. A wrong variable raises.
---@return string|nil release
---@return string? origin
function M.from_outside()
  local variable, problem = read_variable()
  if problem then
    error(problem, 0)
  elseif M.layers.flags then
    return M.layers.flags, "flags"
  elseif variable then
    return variable, "environment"
  elseif M.layers.file then
    return M.layers.file, "file"
  end
  return nil
end

---The release for a new node that sets none: that of the first node of the process.
---@return string|nil release
---@return string? origin
function M.inherited()
  if first then
    return first.release, first.origin
  end
  return M.from_outside()
end

---@param node holt.Node
---@param release? string
---@param origin? string
function M.node_opened(node, release, origin)
  serial = serial + 1
  local own = { release = release, origin = origin, serial = serial }
  of_node[node], open[node] = own, own
  first = first or own
end

---@param node holt.Node
function M.node_closed(node)
  open[node] = nil
end

---@return holt.NodeDefaults|nil
local function of_oldest_open_node()
  local oldest ---@type holt.NodeDefaults|nil
  for _, own in pairs(open) do
    if not oldest or own.serial < oldest.serial then
      oldest = own
    end
  end
  return oldest
end

---A spec has ended. The nodes that it has closed pass nothing on to those of the next spec.
function M.forget_closed_nodes()
  first = of_oldest_open_node()
end

---Every safe default applies, whatever the release.
---@param _release? string
---@param name string
---@return boolean
function M.includes(_release, name)
  return SINCE[name] ~= nil
end

---Every safe default applies, whatever the node.
---@param name string
---@param _node? holt.Node
---@return boolean
function M.is_on(name, _node)
  return SINCE[name] ~= nil
end

return M
