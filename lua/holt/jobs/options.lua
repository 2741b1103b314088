--- The options of a queue that concern jobs: those that a handle names, those that are stored with the queue, and the policy of the
-- handle, which is made of both.
--
-- - A handle declares the options that it names once in each run of the script, when that run is active and the node is ready. Its first
--   `put` and `reserve` wait for that. The cluster stores those that have changed in the script (runtime/objects/jobs/format/declared.h).
-- - The state is full, or the cluster's version lacks an option: a warning says so, and it tries again.
-- - It lacks the right: a warning says so.
-- - The cluster refuses a reserve whose policy was made of other options than the stored ones. The handle then reads them again.
-- @module holt.jobs.options
local core = require("holt.core")
local deleted_options = require("holt.jobs.deleted_options")
local fields = require("holt.jobs.fields")
local initial = require("holt.objects.initial")
local lists = require("holt.util.lists")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local owners = require("holt.jobs.owners")
local permission = require("holt.objects.permission")
local quota = require("holt.cluster.quota")
local scope = require("holt.script.scope")
local tables = require("holt.util.tables")
local values = require("holt.jobs.option_values")

local M = {}

local ms = require("holt.objects.contents").ms
local VISIBILITY_MS = values.RULES.visibility.default * 1000
local HAS_STAMP = math.mininteger -- HOLT_PACE_HAS_STAMP
local LASTING = { wrong_kind = true, option_conflict = true, denied = true, limit = true } -- trying again does not help
local NEEDS_OPERATOR = { full = true, wrong_version = true } -- Trying again helps only after an operator has acted.
local PAUSE, LONG_PAUSE = 0.2, 2 -- seconds after a failure; while it waits for an operator

---@class holt.QueueSettings
---@field own holt.QueueValues What the handle names.
---@field fallback holt.QueueValues What holds beside `own` while the queue has no stored options.
---@field stamp? integer Of the stored options that the policy was made of; 0: there were none; nil: they were not read yet.
---@field run? holt.Scope The last run of the script for which `own` was stored.
---@field stored? holt.QueueValues The stored options that were last read.
---@field closing holt.Gate It opens when the handle is closed.
---@field is_storing? boolean A task still tries that.
---@field are_lost? boolean The queue has lost its stored `remember`. Each workflow stores one, so its queue was destroyed.
---@field has_doubted_export? boolean A warning has said that an export may lack `own`.
---@field has_remember? boolean The options that were last read have it.

---The options that a script or another program names for a queue.
---@class holt.QueueDeclaration
---@field values holt.QueueValues
---@field by string The name under which the cluster remembers them.
---@field is_member? boolean
---@field subject string Who declares them, in the words of the log.
---@field timeout number

--- The policy ---------------------------------------------------------------------------------------------------------

---@param queue holt.Queue
---@param stored? holt.QueueValues
local function make_policy(queue, stored)
  local settings, dead_before = queue.settings, queue.policy and queue.policy.dead
  local all = tables.merged(stored or settings.fallback, settings.own)
  if stored and queue.name:find("^workflow%.[%w_-]+%.jobs$") then -- An operator's option holds for all workers of a workflow.
    tables.assign(all, stored)
  end
  local rate = (stored or all).rate or 0
  local own_rate = stored and 0 or rate
  queue.policy = {
    visibility = (all.visibility or VISIBILITY_MS) / 1000,
    visibility_ms = all.visibility or VISIBILITY_MS,
    timeout = all.timeout and all.timeout / 1000,
    attempts = all.attempts or 0,
    min = all.backoff_min or ms(values.BACKOFF_MIN),
    max = all.backoff_max or ms(values.BACKOFF_MAX),
    dead = all.dead or (all.attempts and queue.name .. ".dead") or "",
    keep = all.keep and all.keep / 1000,
    interval = values.interval(rate),
    rate = HAS_STAMP | (settings.stamp or 0) << 32 | own_rate, -- The number `pace` of a reserve.
  }
  if queue.policy.dead ~= "" and queue.policy.dead ~= dead_before then
    queue.has_dead = nil
  end
end

---For how long a put has its id remembered; nil if that is left to the stored options.
---@param queue holt.Queue
---@param seconds? number Of the put.
---@return integer|nil
function M.remember_ms(queue, seconds)
  local settings = queue.settings
  if seconds then
    return ms(seconds)
  elseif (settings.stamp or 0) ~= 0 then
    return settings.own.remember
  end
  return settings.own.remember or settings.fallback.remember
end

---The figures of the queue, of which a producer gets only `stamp` and `settings`.
---@param queue holt.Queue
---@return table|nil figures
---@return any err
function M.read(queue)
  local node = queue.node
  if not queue.closed and node.backend.only_produces(node, queue.name, "read") then
    return require("holt.backend.client.producer").describe(node, queue.name)
  end
  return core.object_jobs(queue[1], 0, true)
end

---The name of an option of the handle that has no effect unless it is stored.
---@param queue holt.Queue
---@return string|nil
local function option_needing_store(queue)
  for _, option in ipairs(fields.with(values.STORED, "needs_store")) do
    if queue.settings.own[option.stored] then
      return (option.whole or option).name
    end
  end
end

---@param queue holt.Queue
local function warn_of_destroy(queue)
  local name = option_needing_store(queue)
  if name and not owners.of(queue.name) then -- An owner restores the options.
    local text = "%s: queue '%s' was destroyed, so the option '%s' of its open handle no longer applies; "
      .. "call node:queue with the options to store them again"
    core.log("warn", text:format(queue.node.name, queue.name, name))
  end
end

---Read the stored options, and bring the handle's policy up to date. At a client that asks the member.
---@param queue holt.Queue
---@param will_restore? boolean The caller stores the handle's options again if they are gone.
---@return holt.QueueFigures|nil
---@return any err
function M.learn(queue, will_restore)
  local figures, err = M.read(queue)
  if not figures then
    return nil, err
  elseif figures.stamp ~= queue.settings.stamp then
    local settings, has_remember = queue.settings, (figures.settings or {}).remember ~= nil
    if settings.has_remember and not has_remember then
      settings.are_lost = true
    end
    local was_destroyed = figures.stamp == 0 and settings.stamp ~= nil
    if was_destroyed and not (will_restore or settings.is_storing) then
      warn_of_destroy(queue)
    end
    settings.stamp, settings.has_remember = figures.stamp, has_remember
    settings.stored = figures.settings
    make_policy(queue, figures.settings)
  end
  return figures
end

---Whether the handle is known to have the stored options. This costs far less than `learn`, which gathers all figures of the queue.
---@param queue holt.Queue
---@return boolean
function M.is_current(queue)
  local stamp = core.queue_stamp(queue[1])
  return stamp ~= nil and stamp == queue.settings.stamp
end

--- Storing ------------------------------------------------------------------------------------------------------------

---@param queue holt.Queue
---@param steps holt.QueueStep[]
---@param fence? integer
---@return table conditions
---@return table ops
local function command_of(queue, steps, fence)
  local conditions, ops = object.fenced(queue, fence)
  for _, step in ipairs(steps) do
    table.move({ 1, step.op, false, false, step.args }, 1, 5, #ops + 1, ops)
  end
  return conditions, ops
end

---@param queue holt.Queue
---@param steps holt.QueueStep[]
---@param deadline number
---@param fence? integer
---@return true|nil
---@return holt.Error? err
local function write(queue, steps, deadline, fence)
  local conditions, ops = command_of(queue, steps, fence)
  if not ops[1] then
    return true
  end
  local ok, err = object.submit(queue.node, deadline, false, { queue[1] }, conditions, ops)
  return object.applied(function(_, is_applied)
    if not is_applied then
      return object.fail(queue, "fenced", object.FENCED, fence)
    end
    M.learn(queue)
    return true
  end, nil, ok, err)
end

---Those of the wanted options that the queue lacks, or has with another value.
---@param wanted holt.QueueValues
---@param figures { settings?: holt.QueueValues }
---@return holt.QueueValues
local function differences(wanted, figures)
  local stored, changes = figures.settings or {}, {}
  for name, value in pairs(wanted) do
    if stored[name] ~= value then
      changes[name] = value
    end
  end
  return changes
end

---Send a declaration in one command. Its first operation is left out if it would change nothing.
---@param queue holt.Queue
---@param declaration holt.QueueDeclaration
---@return boolean|nil ok
---@return any err
local function declare(queue, declaration)
  local node = queue.node
  local steps = values.declaration(declaration.values, declaration.by, declaration.is_member)
  local is_declared = queue.settings.stamp ~= 0 ---@type boolean|nil
  local problem
  if next(declaration.values) then
    is_declared, problem = node.backend.has_declaration(queue, table.unpack(steps[1].args, 2))
  end
  if problem then
    return nil, problem
  elseif is_declared then
    table.remove(steps, 1)
  end
  if not steps[1] then
    return true
  end
  local ok, err = object.submit(node, core.now() + declaration.timeout, false, { queue[1] }, command_of(queue, steps))
  return ok, not ok and err or nil
end

---The cluster checks the permission for the default dead-letter queue only at a reserve, so that a producer can store `attempts`.
---@param queue holt.Queue
---@param changes holt.QueueValues What this node has stored.
local function warn_of_denied_letters(queue, changes)
  local dead = queue.policy.dead
  if changes.attempts and dead ~= "" and permission.is_in_doubt(queue.node, dead) then
    local text = "%s: queue '%s': with the option 'attempts', workers need the permission 'write %s', which this node's certificate lacks"
    core.log("warn", text:format(queue.node.name, queue.name, dead))
  end
end

---Log the stored values that a declaration has replaced, and those that it has left.
---@param queue holt.Queue
---@param declaration holt.QueueDeclaration
---@param before holt.QueueFigures
local function tell_overridden(queue, declaration, before)
  local figures = M.learn(queue)
  if not figures then
    return
  end
  local wanted = declaration.values
  local kept, stored, replaced = differences(wanted, figures), before.settings or {}, {}
  for _, name in ipairs(lists.keys(differences(wanted, before))) do
    if stored[name] ~= nil and kept[name] == nil then
      local option = assert(lists.find_by(values.STORED, "stored", name))
      local old, new = values.shown(option, stored[name]), values.shown(option, wanted[name])
      replaced[#replaced + 1] = ("%s from %s to %s"):format(name, old, new)
    end
  end
  if replaced[1] then
    local text = "%s: queue '%s': %s changes options that an operator or an earlier script has stored: %s"
    core.log("warn", text:format(queue.node.name, queue.name, declaration.subject, table.concat(replaced, ", ")))
  end
  local names = lists.keys(kept)
  if names[1] then
    local text = "%s: queue '%s' keeps these options as an operator or another script has stored them: %s; see `holt queue options`"
    core.log("info", text:format(queue.node.name, queue.name, table.concat(names, ", ")))
  end
end

---Store those options of a declaration that have changed since the last one, and log what that overrides.
---@param queue holt.Queue
---@param declaration holt.QueueDeclaration
---@return boolean|nil
---@return holt.Error? err
function M.store_declared(queue, declaration)
  local ok, problem = core.cluster_wait(queue.node, "barrier", declaration.timeout)
  if not ok then
    return nil, problem
  end
  local figures, err = M.learn(queue)
  if not figures then
    return nil, err
  end
  local changes = differences(declaration.values, figures)
  ok, err = declare(queue, declaration)
  local code = err and err.code
  if not next(changes) and (code == "denied" or code == "full") then -- The queue has these options already.
    return true
  end
  if ok and next(changes) then
    tell_overridden(queue, declaration, figures)
    warn_of_denied_letters(queue, changes)
  end
  return ok, err
end

---@param queue holt.Queue
---@return boolean|nil
---@return holt.Error? err
local function store_own(queue)
  local node = queue.node
  return M.store_declared(queue, { values = queue.settings.own, by = node.name, is_member = node.backend.holds_state(node),
    subject = "this script", timeout = queue.timeout })
end

local has_abandoned = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, true> Each node warns once.

---The handle, its node or the process ends. Warn if the options of the handle are still on their way.
---@param queue holt.Queue
function M.abandon(queue)
  local settings = queue.settings
  if not settings.is_storing then
    return
  end
  settings.is_storing = false
  local may_differ = next(differences(settings.own, { settings = settings.stored })) ~= nil
  if may_differ and not owners.of(queue.name) and not has_abandoned[queue.node] then
    has_abandoned[queue.node] = true
    local text = "%s: queue '%s': its options may not have been stored; call queue:ready() before closing or exiting"
    core.log("warn", text:format(queue.node.name, queue.name))
  end
end

---@param queue holt.Queue
---@param run holt.Scope
---@param release fun()
local function persist(queue, run, release)
  local _ <close> = quota.use_reserve()
  local has_warned = false
  while queue.settings.run == run and not queue.closed and queue.node:is_open() do
    local ok, err = core.cluster_wait(queue.node, "ready", 60)
    if ok then
      ok, err = store_own(queue)
    end
    local code = err and err.code
    if not has_warned and (code == "denied" or NEEDS_OPERATOR[code]) then
      has_warned = true
      core.log("warn", ("%s: queue '%s': its options are not stored: %s"):format(queue.node.name, queue.name, tostring(err)))
    end
    if ok or LASTING[code] then
      break
    elseif NEEDS_OPERATOR[code] then
      release()
    end
    queue.settings.closing:wait(queue.is_beginning and PAUSE or LONG_PAUSE)
  end
  if not queue.node:is_open() then
    M.abandon(queue)
  elseif queue.settings.run == run then
    queue.settings.is_storing = false
  end
  release()
end

---@param queue holt.Queue
---@param run holt.Scope
local function start(queue, run)
  queue.settings.run, queue.settings.is_storing = run, true
  core.go_quiet(persist, queue, run, initial.hold(queue))
end

---The script has asked for this handle: store its options, unless this run has done so. Queues of holt's own store none.
---@param queue holt.Queue
function M.store(queue)
  local settings, run = queue.settings, scope.current_run() or scope.latest
  deleted_options.note(queue, run)
  if not next(settings.own) or queue.name:find("^holt%.") or settings.run == run and settings.is_storing then
    return
  elseif run.state == "preparing" then
    core.go_quiet(function()
      run.decided:wait()
      if scope.latest == run and settings.run ~= run then
        start(queue, run)
      end
    end)
  elseif not settings.run or settings.run ~= run and #scope.runs() <= 1 then -- with two runs, a handler may be the old code
    start(queue, run)
  elseif not object.must_wait(queue) and (M.learn(queue, true) or {}).stamp == 0 then -- the queue was destroyed
    start(queue, run)
  end
end

---Wait while the handle's options and initial items are being stored.
---@param queue holt.Queue
---@param timeout? number Of the call that waits.
---@return number left Of that time.
function M.await(queue, timeout)
  local deadline = core.now() + (timeout or core.cap_timeout(queue.timeout))
  if queue.is_beginning and not queue.closed then
    queue.begun:wait(math.max(0, deadline - core.now()))
  end
  return math.max(0, deadline - core.now())
end

---Add the options that the handle is about to store to an export. After an operator's change only the cluster knows which will apply.
---@param queue holt.Queue
---@param export { settings?: holt.StoredQueueOptions, declared?: string }
function M.add_own(queue, export)
  local stored = values.of(export.settings or {})
  local changes = differences(queue.settings.own, { settings = stored })
  if not next(changes) then
    return
  elseif not export.declared then
    export.settings = values.options(tables.merged(stored, changes))
  elseif not queue.settings.has_doubted_export then
    queue.settings.has_doubted_export = true
    local text = "%s: queue '%s': the export may lack the options of this new handle; call queue:ready() before the export"
    core.log("warn", text:format(queue.node.name, queue.name))
  end
end

---Store the handle's options again, in a queue that was destroyed and has come back.
---@param queue holt.Queue
function M.restore(queue)
  local settings = queue.settings
  if settings.run and not settings.is_storing then
    start(queue, settings.run)
  end
  M.await(queue)
  settings.are_lost = false
end

---Initialise the fields of a new handle.
---@param queue holt.Queue
---@param given table Its options.
---@param fallback? holt.QueueValues
function M.begin(queue, given, fallback)
  queue.settings = { own = values.of(given), fallback = fallback or {}, closing = core.gate() }
  queue.begun, queue.is_beginning = false, false
  make_policy(queue)
  if not object.must_wait(queue) then
    M.learn(queue)
  end
end

---Add `options` and `configure` to a class of queues.
---@param Queue table
function M.extend(Queue)
  ---@param opts? holt.ReadOptions
  ---@return holt.StoredQueueOptions|nil
  ---@return holt.Error? err
  function Queue:options(opts)
    M.await(self, options.check("queue:options", opts, object.READ_RULES).timeout)
    local figures, err = object.read(self, "options", opts, M.learn, self)
    if not figures then
      return nil, err
    end
    return values.options(figures.settings or {})
  end

  ---@param changes holt.QueueChanges
  ---@param opts? holt.WriteOptions
  ---@return true|nil
  ---@return holt.Error? err
  function Queue:configure(changes, opts)
    object.check_table(self, "configure", changes)
    local problem = values.problem(self.name, changes, true)
    if problem then
      error("queue:configure: " .. problem, options.script_level())
    end
    opts = options.check("queue:configure", opts, object.WRITE_RULES)
    local left = M.await(self, opts.timeout)
    if self.closed then
      return object.fail(self, "closed", "this handle is closed")
    end
    local stored = values.of(changes)
    local ok, err = write(self, values.configuration(stored), core.now() + left, opts.fence)
    if not ok then
      return nil, err
    end
    warn_of_denied_letters(self, stored)
    return true
  end
end

---The time that is left for a write, which comes after the initial items and the handle's bound.
---@param queue holt.Queue
---@param timeout number
---@return number
function M.after_initial(queue, timeout)
  if queue.is_beginning and (queue.initial or queue.settings.own.max_jobs) then
    return M.await(queue, timeout)
  end
  return timeout
end

return M
