--- The warning about an option that was deleted from a script, and that its queue still stores.
--
-- Nothing is removed, because a worker may open the queue by its name alone, and rely on what a setup script has stored.
-- The check only reads. It runs in a task of its own, and nothing waits for it. It warns once for each queue in a run of the script.
-- @module holt.jobs.deleted_options
local core = require("holt.core")
local errors = require("holt.errors")
local options = require("holt.util.options")
local owners = require("holt.jobs.owners")
local prompt = require("holt.script.prompt")
local scope = require("holt.script.scope")
local shell = require("holt.util.shell")
local values = require("holt.jobs.option_values")

local M = {}

local GRACE = 0.5 -- seconds for the script to open the queue's other handles
local READY_TIMEOUT = 60 -- seconds
local QUEUES_MAX = 10000 -- It bounds the memory of a run that opens ever new queues with options. Further queues are not checked.
local WEAK_KEYS = { __mode = "k" }

---@class holt.OpenedQueue
---@field named table<string, true> The options that any handle of the run names, by their stored names.
---@field is_planned boolean Its check is pending, or done.

---The queues that one run of the script has opened at one node.
---@class holt.OpenedQueues
---@field by_name table<string, holt.OpenedQueue>
---@field count integer
---@field pending string[]
---@field has_task boolean

local of_nodes = setmetatable({}, WEAK_KEYS) ---@type table<holt.Node, table<holt.Scope, holt.OpenedQueues>>
local planned_runs = setmetatable({}, { __mode = "kv" }) ---@type table<holt.Queue, holt.Scope> The last run that planned a handle's check.

---@param node holt.Node
---@param name string
---@param named table<string, true>
---@param declared holt.QueueValues
local function warn(node, name, named, declared)
  local settings, flags = {}, {}
  for _, option in ipairs(values.STORED) do
    local value = declared[option.stored]
    if value and not named[option.stored] then
      local label = option.whole and option.whole.name .. "." .. option.name or option.name
      settings[#settings + 1] = ("%s = %s"):format(label, values.shown(option, value))
      flags[#flags + 1] = ("--%s none"):format(values.flag_of(option))
    end
  end
  if not settings[1] then
    return
  end
  local word = name:find("^%w[%w_./-]*$") and name or shell.quote(name)
  local text = "%s: queue '%s' still has options that an earlier script of this node has stored, and that this script does not set: %s; "
    .. "to remove them, run `holt queue options %s %s`"
  core.log("warn", text:format(node.name, name, table.concat(settings, ", "), word, table.concat(flags, " ")))
end

---@param node holt.Node
---@param run holt.Scope
---@param opened holt.OpenedQueues
local function check_pending(node, run, opened)
  local never = core.gate()
  local function is_wanted()
    return scope.latest == run and node:is_open()
  end
  if run.state == "preparing" then
    run.decided:wait()
  end
  while opened.pending[1] and is_wanted() do
    local is_ready = core.cluster_wait(node, "ready", READY_TIMEOUT)
    local names = {}
    if is_ready then
      names = opened.pending
      opened.pending = {}
    end
    core.wait_as_daemon(never, GRACE)
    for _, name in ipairs(names) do
      if not is_wanted() then
        break
      end
      local declared, err = node.backend.declared_options(node, name)
      local named = opened.by_name[name].named
      if errors.is_transient(err) then
        table.insert(opened.pending, name)
      elseif declared and next(declared) and is_wanted() then
        warn(node, name, named, declared)
      elseif not next(named) then -- Nothing is known of this queue that a later handle would need.
        opened.by_name[name] = nil
        opened.count = opened.count - 1
      end
    end
  end
  opened.has_task = false
end

---@param node holt.Node
---@param run holt.Scope
---@return holt.OpenedQueues
local function opened_by(node, run)
  of_nodes[node] = of_nodes[node] or setmetatable({}, WEAK_KEYS)
  local by_run = of_nodes[node]
  by_run[run] = by_run[run] or { by_name = {}, count = 0, pending = {}, has_task = false }
  return by_run[run]
end

---Record the options of a handle that this run has opened. Plan the queue's check, unless a prompt or holt itself has opened it.
---@param queue holt.Queue
---@param run holt.Scope
function M.note(queue, run)
  local name = queue.name
  if name:find("^holt%.") or owners.of(name) then
    return
  end
  local is_bare = next(queue.settings.own) == nil
  if is_bare and planned_runs[queue] == run then
    return
  end
  local is_by_script = options.script_level() ~= 0 and not prompt.is_calling()
  if is_bare and not is_by_script then
    return
  end
  local opened = opened_by(queue.node, run)
  if not opened.by_name[name] then
    if opened.count == QUEUES_MAX then
      return
    end
    opened.count = opened.count + 1
    opened.by_name[name] = { named = {}, is_planned = false }
  end
  local entry = opened.by_name[name]
  for option in pairs(queue.settings.own) do
    entry.named[option] = true
  end
  if not is_by_script then
    return
  end
  planned_runs[queue] = run
  if entry.is_planned then
    return
  end
  entry.is_planned = true
  table.insert(opened.pending, name)
  if not opened.has_task then
    opened.has_task = true
    core.go_uncounted(check_pending, queue.node, run, opened)
  end
end

return M
