--- Scopes: the one owner of what a script opens.
--
-- Each run of a script is a scope. It owns the resources that its top level, its tasks and its timers open. What handlers, jobs and
-- prompts open belongs to the scope of the process, which outlives a reload. A module that a reload does not run again has a scope too: a
-- *part* of a run, which has the state of that run, and can pass to the next one (modules.lua).
--
--   preparing ──its top level returns──> active ──stop, or the next run──> draining ──its work has ended──> closed
--       └──────────────────────────── its top level raises ─────────────────────────────────────────────────┘
--
-- A resource registers with `add`, under a kind that says what each move means for it. drain.lua and reload.lua make the moves.
-- What the function of `on_leader` or of an owner opens may end earlier, with its term (terms.lua).
-- @module holt.script.scope
local core = require("holt.core")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local reach = require("holt.script.reach")
local wait_queue = require("holt.util.wait_queue")

local M = {}

---The kinds of resources.
M.KINDS = { "server", "connection",
  "node", "handler", "service", "listener", "subscriber", "worker", "job", "schedule", "on_leader", "lock", "watch", "offline map",
  "journal handler", "codec", "remote map", "route", "udp", "timer", "task", "child", "hook", "bridge", "mqtt", "nats", "postgres",
  "handle", "channel", "owner" }

local MOVES = { preparing = { active = true, closed = true }, active = { draining = true }, draining = { closed = true }, closed = {} }
local REFUSAL_PAUSE = 0.1 -- seconds; a loop around a call that is refused must not spin

---@alias holt.ScopeState "preparing"|"active"|"draining"|"closed"

---Why a resource ends: the process stops; its node closes; the next run takes over; its own run was refused; the process exits now.
---@alias holt.EndReason "stop"|"close"|"reload"|"refused"|"exit"

---Gets each piece of work with the `core.current()` of its task and words for it; returns true when it has seen enough.
---@alias holt.WorkVisitor fun(task: lightuserdata|nil, format: string, ...: any): boolean?

---What the moves of a scope mean for one kind of resource. Only `close` may wait.
---@class holt.ResourceKind
---@field name string One of KINDS.
---@field is_kept? boolean Its scope keeps it alive.
---@field is_weak? boolean Its groups do not keep their members alive.
---@field is_passive? boolean It does nothing by itself, and its owner loses nothing when it ends.
---@field is_fed_by_hooks? boolean A hook may give it work, so a stop or reload waits for it once more after the hooks.
---@field start? fun(resource: any) Begin to take events, jobs or due times.
---@field is_needed? fun(resource: any): boolean At a stop or close, `drain` must wait until the node's other work has ended.
---@field drain? fun(resource: any, reason: holt.EndReason) Take nothing new. Also called without a `start` before.
---@field work? fun(resource: any, visit: holt.WorkVisitor, is_serving?: boolean): boolean? Show its work and its canceled tasks, until
---`visit` returns true. `is_serving` is that of holt.Drain.
---@field cancel? fun(resource: any, spared: table<lightuserdata, true>, reason: holt.EndReason) Cancel its tasks, except the spared ones.
---@field overdue? fun(resource: any) A reload's `drain_timeout` is over: cancel the work that holds up its successor.
---@field close? fun(resource: any, reason: holt.EndReason) Give back what it holds.
---@field dismiss? fun(resource: any) Its term is over: take nothing new, and end. It gets what `terms.adopt` was given.

---@class holt.ScopeEntry
---@field resource any
---@field kind holt.ResourceKind
---@field scope holt.Scope
---@field node? holt.Node It also ends when this node closes.
---@field key? string The resource with the same key in the next run is its successor.
---@field base_key? string The key without its ordinal.
---@field serial integer
---@field state holt.ScopeState

---@class holt.Scope
---@field number integer It rises with each new scope; that of the process is 0.
---@field run holt.Scope The run of a part; else the scope itself.
---@field parts holt.Scope[] Those of a run.
---@field next_run? holt.Scope The preparing run that a part will pass to.
---@field state holt.ScopeState
---@field decided holt.Gate Opens when it is not preparing any more.
---@field pending holt.ScopeEntry[] Those that start when it becomes active.
---@field groups table<holt.ResourceKind, table<any, table>> By kind and node.
---@field keyed table<string, holt.ScopeEntry>
---@field kept table<any, true>
---@field ordinals table<string, integer> How many resources the run and its parts have added under each key.
---@field counts? table<string, integer> The same for a part alone.
---@field open table<string, integer> How many of its own resources under each key have not ended.
---@field checks function[] See `before_active`.
---@field is_forced? boolean Its checks add notes, and refuse nothing.
---@field subjects table<string, "heard"|"unheard"> "unheard": the former run listened until the reload, and this one has not begun to.
---@field notes string[] What the reload that began it could not change.

---What a task of the script is. `top`: the top level; `task`: a background task, which a reload cancels; `work`: it handles one event,
---job, request or due time, and may finish.
---@class holt.TaskContext
---@field role "top"|"task"|"work"
---@field scope? holt.Scope The run that owns what it opens.
---@field group? holt.ResourceGroup The end of its scope waits for this work.
---@field is_late? boolean It began during a stop, which does not wait for it.
---@field is_of_module? boolean It runs the top level of the module whose part is `scope`.

local WEAK_KEYS = { __mode = "k" }
local entries = setmetatable({}, WEAK_KEYS) ---@type table<any, holt.ScopeEntry> By resource.
local resources_of = setmetatable({}, WEAK_KEYS) ---@type table<holt.Node, table<any, true>> The keys of `entries`, by node.
local node_states = setmetatable({}, WEAK_KEYS) ---@type table<holt.Node, holt.ScopeState> Of nodes that have begun to close.
local contexts = {} ---@type table<lightuserdata, holt.TaskContext>
local runs = {} ---@type holt.Scope[] Those that are not closed, the oldest first.
local scope_count, serial = 0, 0

--- Scopes --------------------------------------------------------------------------------------------------------------

---@param number integer
---@param state holt.ScopeState
---@return holt.Scope
local function new(number, state)
  local scope = { number = number, state = state, decided = core.gate(), pending = {}, groups = {}, keyed = {}, kept = {}, ordinals = {},
    open = {}, checks = {}, notes = {}, parts = {}, subjects = {} }
  scope.run = scope
  return scope
end

---Woken when a scope changes its state, and when work ends that a successor may wait for: see `await_formers`.
M.changed = wait_queue.new()

---The scope of the process.
M.process = new(0, "active")

---The run that has become active last; before the first one, the scope of the process.
M.latest = M.process

---The scope for a new run of the script; it is preparing.
---@return holt.Scope
function M.new()
  scope_count = scope_count + 1
  runs[#runs + 1] = new(scope_count, "preparing")
  return runs[#runs]
end

-- A part has its own resources, and shares all else with its run.
local Part = {
  __index = function(part, key)
    return part.run[key]
  end,
}

---@param run holt.Scope
---@return holt.Scope
function M.new_part(run)
  scope_count = scope_count + 1
  local part = setmetatable({ number = scope_count, run = run, groups = {}, keyed = {}, kept = {}, counts = {}, open = {} }, Part)
  table.insert(run.parts, part)
  return part
end

---The run that a scope belongs to, or will belong to if the reload under way succeeds.
---@param scope holt.Scope
---@return holt.Scope
function M.run_of(scope)
  return scope.next_run or scope.run
end

---Have a part pass to this preparing run when that becomes active. Its resources count as if the run had opened them now, so those that
---the run opens later get the same keys as their predecessors.
---@param part holt.Scope
---@param run holt.Scope
function M.promise(part, run)
  if M.run_of(part) == run then
    return
  end
  part.next_run = run
  for key, count in pairs(part.counts) do
    run.ordinals[key] = (run.ordinals[key] or 0) + count
  end
end

---Whether `scope` takes the place of `former` by a reload.
---@param former holt.Scope
---@param scope holt.Scope
---@return boolean
function M.precedes(former, scope)
  return former ~= M.process and M.run_of(former).number < M.run_of(scope).number
end

---The scopes that this one takes the place of, and that are not closed; the oldest run first.
---@param scope holt.Scope
---@return holt.Scope[]
function M.preceding(scope)
  local list = {}
  for _, run in ipairs(runs) do
    if M.precedes(run, scope) then
      list[#list + 1] = run
      for _, part in ipairs(run.parts) do
        if M.precedes(part, scope) then
          list[#list + 1] = part
        end
      end
    end
  end
  return list
end

-- A run has stopped preparing. If it is active, the parts that were promised to it pass on.
---@param run holt.Scope
local function settle_parts(run)
  for _, former in ipairs(runs) do
    for _, part in ipairs(former.parts) do
      if part.next_run == run then
        part.next_run = nil
        if run.state == "active" then
          part.run = run
          table.insert(run.parts, part)
        end
      end
    end
    former.parts = lists.filter(former.parts, function(part) return part.run == former end)
  end
end

---The runs that are not closed, the oldest first.
---@return holt.Scope[]
function M.runs()
  return { table.unpack(runs) }
end

---Change the state of a scope. The caller moves its resources.
---@param scope holt.Scope
---@param state holt.ScopeState
function M.move(scope, state)
  assert(MOVES[scope.state][state], "internal error: a scope cannot go from " .. scope.state .. " to " .. state)
  local was_preparing = scope.state == "preparing"
  scope.state = state
  scope.decided:open()
  M.changed:wake_all()
  if was_preparing then
    scope.checks = {}
    settle_parts(scope)
  end
  if state == "closed" then
    scope.pending = {}
    lists.remove(runs, scope)
  end
end

---The same for the resources of one node, in every scope.
---@param node holt.Node
---@param state "draining"|"closed"
function M.move_node(node, state)
  node_states[node] = state
end

---The state of a resource that this scope would add for this node.
---@param scope holt.Scope
---@param node? holt.Node
---@return holt.ScopeState
function M.state(scope, node)
  return scope.state ~= "closed" and node and node_states[node] or scope.state
end

--- The running code ----------------------------------------------------------------------------------------------------

---@type holt.TaskContext
local WORK = { role = "work" }

---@return holt.TaskContext|nil context nil: a prompt, plain Lua, or holt's own task.
function M.context()
  return contexts[core.current()] or core.is_handler() and WORK or nil
end

---The background tasks without a context, such as the function of `on_leader`, with the run whose end cancels each.
---@type table<lightuserdata, holt.Scope>
M.background_runs = {}

---By the task of each branch, the outermost caller that waits for it. A canceled branch has none: that task may have begun its next job.
---holt.script.branches writes it.
---@type table<lightuserdata, lightuserdata>
M.callers = {}

---The run, or the part of one, that owns what the running code opens; nil: the process does.
---@return holt.Scope|nil
function M.current()
  local context = contexts[core.current()]
  return context and context.scope
end

---The run of the script that the running code belongs to; nil if the process owns what it opens.
---@return holt.Scope|nil
function M.current_run()
  local scope = M.current()
  return scope and scope.run
end

local Leaving = {
  __close = function(self)
    contexts[self[1]] = self[2]
  end,
}

---Call `f` in this context.
---@param context holt.TaskContext|nil
---@param f function
---@param ... any
---@return any ...
function M.within(context, f, ...)
  local task = core.current()
  if not task then
    return f(...)
  end
  local _ <close> = setmetatable({ task, contexts[task] }, Leaving)
  contexts[task] = context
  return f(...)
end

---Call `f` as work, whose resources belong to the process.
---@param f function
---@param ... any
---@return any ...
function M.as_work(f, ...)
  return M.within(WORK, f, ...)
end

---In a background task of a run that is preparing: wait until the run is active. If it is refused, the task is canceled here.
function M.await_active()
  local context = contexts[core.current()]
  if context and context.role == "task" and context.scope.state == "preparing" then
    context.scope.decided:wait()
    core.sleep(0)
  end
end

---@param node holt.Node
---@param format string With the further arguments, it names the subject.
---@param ... string
---@return string
local function listening(node, format, ...)
  return ("%s: a task listens to %s"):format(node.name, format:format(...))
end

---A reload ends a listener of the former run. The arguments are those of `note_listener`.
---@param node holt.Node
---@param format string
---@param ... string
function M.note_ended_listener(node, format, ...)
  local subjects, words = M.latest.subjects, listening(node, format, ...)
  subjects[words] = subjects[words] or "unheard"
end

---Another node has taken over from a listener that a reload has ended, so a later listener of this run gets no warning.
---@param run holt.Scope
---@param node holt.Node
---@param format string
---@param ... string
function M.note_takeover(run, node, format, ...)
  run.subjects[listening(node, format, ...)] = "heard"
end

---The running code sets up a listener. If it comes too late to take over from the former run, the gap is logged.
---@param node holt.Node
---@param format string With the further arguments, it names the subject.
---@param ... string
function M.note_listener(node, format, ...)
  local run = M.current_run()
  if run and run.state == "preparing" then
    run.subjects[listening(node, format, ...)] = "heard"
  elseif run and next(run.subjects) then
    local words = listening(node, format, ...)
    if run.subjects[words] == "unheard" then
      run.subjects[words] = "heard"
      core.log("warn", words .. " only now, and has missed whatever came since the reload; set listeners up at the top level")
    end
  end
end

---In a run that is preparing: have `check` called when the top level has returned. It may wait. If it raises an error, the run is
---refused.
---@param check function
function M.before_active(check)
  local run = M.current()
  if run and run.state == "preparing" then
    run.checks[#run.checks + 1] = check
  end
end

---Whether no reload, stop or close is under way: `admit` then returns true at once.
---@param node holt.Node
---@return boolean
function M.is_settled(node)
  return #runs <= 1 and M.process.state == "active" and not node_states[node]
end

---Whether the running code may take something from a queue: work under way always may; other code only while its scope and its node are
---active. A listener that has begun during the stop is such other code, since nothing waits for it.
---@param node holt.Node
---@return boolean
function M.may_take(node)
  if M.is_settled(node) then
    return true
  end
  local context = M.context()
  local task = core.current()
  local run = context and context.scope or M.background_runs[M.callers[task] or task]
  local state = M.state(run or M.process, node)
  if state == "active" or state == "preparing" then
    return true
  end
  local is_worker = context and context.role == "work" and not context.is_late
  return is_worker or not node:is_open()
end

---`may_take`, once the run of the running code is active. A refusal comes after a short pause.
---@param node holt.Node
---@return true|nil
---@return holt.Error? err closed
function M.admit(node)
  if M.is_settled(node) then
    return true
  end
  M.await_active()
  if M.may_take(node) then
    return true
  end
  core.sleep(REFUSAL_PAUSE)
  return errors.fail("closed", "this script is ending, and takes nothing new")
end

--- Resources -----------------------------------------------------------------------------------------------------------

---Declare a kind of resource.
---@param kind holt.ResourceKind
---@return holt.ResourceKind
function M.kind(kind)
  return lists.find(M.KINDS, kind.name) and kind or error(("internal error: '%s' is not in scope.KINDS"):format(kind.name), 2)
end

---Register a resource with this scope. It starts at once if the scope is active.
---@param scope holt.Scope
---@param kind holt.ResourceKind
---@param resource any
---@param node? holt.Node
---@param key? string Names it among those of its kind and node, to find its predecessors: see `formers`.
---@return holt.ScopeEntry
function M.add_to(scope, kind, resource, node, key)
  serial = serial + 1
  local entry = { resource = resource, kind = kind, scope = scope, node = node, serial = serial, state = M.state(scope, node) }
  entries[resource], scope.kept[resource] = entry, kind.is_kept
  if node then
    resources_of[node] = resources_of[node] or setmetatable({}, WEAK_KEYS)
    resources_of[node][resource] = true
  end
  if key and scope ~= M.process then
    key = ("%s\0%s\0%s"):format(kind.name, node and node.boot, key)
    scope.ordinals[key] = (scope.ordinals[key] or 0) + 1
    if scope.counts then
      scope.counts[key] = (scope.counts[key] or 0) + 1
    end
    scope.open[key] = (scope.open[key] or 0) + 1
    entry.base_key, entry.key = key, key .. "\0" .. scope.ordinals[key]
    scope.keyed[entry.key] = entry
  end
  local reason = M.process.state ~= "active" and "stop" or node and node_states[node] and "close" or "reload"
  if entry.state == "preparing" then
    scope.pending[#scope.pending + 1] = entry
  elseif entry.state == "active" and kind.start then
    kind.start(resource)
  elseif entry.state ~= "active" and kind.drain then
    kind.drain(resource, reason)
  end
  if entry.state == "closed" then
    M.remove(resource)
    if kind.close then
      core.go(kind.close, resource, reason)
    end
  end
  return entry
end

---Register a resource with the scope of the running code.
---@param kind holt.ResourceKind
---@param resource any
---@param node? holt.Node
---@param key? string
---@return holt.ScopeEntry
function M.add(kind, resource, node, key)
  return M.add_to(M.current() or M.process, kind, resource, node, key)
end

-- When the last resource of a key in a run has ended, the run forgets the key.
---@param run holt.Scope
---@param key string
local function forget_unused(run, key)
  local parts = {}
  for _, each in ipairs(runs) do
    for _, part in ipairs(each.parts) do
      if part.run == run or part.next_run == run then
        parts[#parts + 1] = part
      end
    end
  end
  if run.open[key] or lists.filter(parts, function(part) return part.open[key] end)[1] then
    return
  end
  run.ordinals[key] = nil
  for _, part in ipairs(parts) do
    part.counts[key] = nil
  end
end

---@param entry holt.ScopeEntry
local function release_key(entry)
  local scope, key = entry.scope, assert(entry.base_key)
  scope.keyed[entry.key] = nil
  scope.open[key] = scope.open[key] - 1
  if scope.open[key] == 0 then
    scope.open[key] = nil
    forget_unused(scope.run, key)
  end
end

---The resource has ended.
---@param resource any
function M.remove(resource)
  local entry = entries[resource]
  if not entry then
    return
  end
  entries[resource], entry.scope.kept[resource], entry.state = nil, nil, "closed"
  if entry.node then
    resources_of[entry.node][resource] = nil
  end
  if entry.key then
    release_key(entry)
  end
  local groups, place = entry.scope.groups[entry.kind], entry.node or entry.scope
  if groups and groups[place] == resource then
    groups[place] = nil
  end
end

---Many small resources of one kind, such as timers, register as one.
---@class holt.ResourceGroup
---@field scope holt.Scope
---@field node? holt.Node
---@field members table<any, any>

---The group of this kind that a scope has for a node; it is registered on first use.
---@param scope holt.Scope
---@param kind holt.ResourceKind
---@param node? holt.Node
---@return holt.ResourceGroup
function M.group(scope, kind, node)
  local groups = scope.groups[kind] or setmetatable({}, WEAK_KEYS)
  local group = groups[node or scope]
  if not group then
    group = { scope = scope, node = node, members = kind.is_weak and setmetatable({}, WEAK_KEYS) or {} }
    scope.groups[kind], groups[node or scope] = groups, group
    M.add_to(scope, kind, group, node)
  end
  return group
end

---The entries that `is_wanted` accepts, the oldest first.
---@param is_wanted fun(entry: holt.ScopeEntry): boolean
---@param node? holt.Node It accepts only entries of this node, so no others need to be asked about.
---@return holt.ScopeEntry[]
function M.select(is_wanted, node)
  local serials, by_serial = {}, {}
  for resource in pairs(resources_of[node] or entries) do
    local entry = entries[resource]
    if entry and is_wanted(entry) then
      serials[#serials + 1] = entry.serial
      by_serial[entry.serial] = entry
    end
  end
  table.sort(serials) -- A reload selects many times, and numbers sort much faster than tables with a function.
  return lists.map(serials, function(each) return by_serial[each] end)
end

---The top level has succeeded: its resources start, in the order in which it opened them.
---@param scope holt.Scope
function M.activate(scope)
  M.move(scope, "active")
  M.latest = scope
  local pending = scope.pending
  scope.pending = {}
  for _, entry in ipairs(pending) do
    if entry.state == "preparing" then
      entry.state = "active"
      if entry.kind.start then
        M.within({ role = "task", scope = entry.scope }, entry.kind.start, entry.resource)
      end
    end
  end
end

--- From one run to the next --------------------------------------------------------------------------------------------

---A set with the handles that outlive a reload, because `holt.stash` or a kept module holds them.
M.stashed = reach.kept

local users = setmetatable({}, WEAK_KEYS) ---@type table<any, holt.Scope> By handle: the part that has set up something on it.

---The running code sets up something that ends with this handle. If the code is a kept module, the handle outlives a reload.
---@param handle any
function M.depend_on(handle)
  local scope = M.current()
  if scope and scope ~= scope.run then
    users[handle] = scope
  end
end

---Whether a handle outlives a reload.
---@param handle any
---@return boolean
function M.is_stashed(handle)
  if users[handle] and users[handle].state == "active" then
    return true
  end
  return reach.kept()[handle] == true
end

---The predecessors of a resource: those with its key in earlier runs that have not closed.
---@param resource any
---@return holt.ScopeEntry[]
function M.formers(resource)
  local own, list = entries[resource], {}
  for _, former in ipairs(own and own.key and M.preceding(own.scope) or {}) do
    list[#list + 1] = former.keyed[own.key]
  end
  return list
end

---Wait until these predecessors have at most so much work under way, so that a limit counts over all runs. Their kind must wake
---`changed` when a piece of that work ends, and when `is_over` becomes true.
---@param formers holt.ScopeEntry[]
---@param most integer
---@param is_over? fun(): boolean Ends the wait.
function M.await_formers(formers, most, is_over)
  local count = 0
  local function visit()
    count = count + 1
    return count > most
  end
  local function has_room()
    count = 0
    for _, former in ipairs(formers) do
      former.kind.work(former.resource, visit)
    end
    return count <= most or (is_over and is_over())
  end
  if formers[1] then
    M.changed:wait_until(has_room)
  end
end

return M
