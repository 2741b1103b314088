--- What operators do to runs: cancel and retry, one run or a selection.
--
-- One transaction changes a run, and its outcome is the answer. So any error but `unknown` means that nothing was done.
-- @module holt.workflow.admin.steering
local archive = require("holt.workflow.store.archive")
local arguments = require("holt.util.arguments")
local checks = require("holt.workflow.checks")
local core = require("holt.core")
local errors = require("holt.errors")
local figures = require("holt.workflow.figures")
local fit = require("holt.workflow.deploy.fit")
local listing = require("holt.workflow.admin.listing")
local lookup = require("holt.jobs.lookup")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local orphans = require("holt.workflow.store.orphans")
local permission = require("holt.objects.permission")
local quota = require("holt.cluster.quota")
local requests = require("holt.workflow.store.requests")
local revival = require("holt.workflow.store.revival")
local selections = require("holt.workflow.admin.selection")
local spans = require("holt.workflow.spans")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local trace = require("holt.trace")
local unread = require("holt.workflow.store.unread")

local M = {}

M.RETRY_STATES = { "stuck", "failing" }

local ID_MAX = core.constants.limit.job_text
local GUARDED_TRIES = 3
local CANCEL_RULES = { timeout = { "seconds" }, reason = { "string" }, force = { "boolean" } }
local RETRY_RULES = { timeout = { "seconds" }, skip = { "string" } }
local CANCEL_ALL_RULES = tables.merged(CANCEL_RULES, { tenant = { "string" }, state = { "string", values = selections.STATES } })
local RETRY_ALL_RULES = tables.merged(RETRY_RULES, { tenant = { "string" }, state = { "string", values = M.RETRY_STATES } })

-- Steering lets runs end, so it may use the reserve of a full state.
---@param self holt.workflow.Handle
---@param timeout? number
---@param body fun(t: holt.Txn): any
---@return any value
---@return holt.Error? err
local function change(self, timeout, body)
  local _ <close> = quota.use_reserve()
  return requests.change(self, timeout, body)
end

---@param t holt.Txn
---@param self holt.workflow.Handle
---@param id string
local function require_run(t, self, id)
  if not store.exists(t, self.store, id) then
    t:abort(store.not_found(self, id))
  end
end

--- Cancel -------------------------------------------------------------------------------------------------------------

---@param t holt.Txn
---@param self holt.workflow.Handle
---@param id string
local function drop_entries(t, self, id)
  for key in t:pairs(self.store.runs, { prefix = store.head_key(id) }) do
    t:discard(self.store.runs, key)
  end
end

-- With this condition the cluster checks the permissions for a transaction, and then refuses it with `contended`.
---@param t holt.Txn
---@param self holt.workflow.Handle
---@param id string
local function make_trial(t, self, id)
  t:expect(self.store.runs, store.head_key(id), math.maxinteger)
end

-- End a run without its function. The transaction depends on all entries of the run. If a busy worker overtakes it several times, it
-- depends only on the head, and a second one removes what the worker has added.
---@param self holt.workflow.Handle
---@param order { id: string, reason: string, actor: string, timeout?: number, is_trial?: boolean }
---@param is_too_large? boolean For the archive.
---@return boolean|nil was_open
---@return holt.Error? err
local function terminate(self, order, is_too_large)
  local id, reason, timeout = order.id, order.reason, order.timeout
  local key, tries = store.head_key(id), 0
  local run, removal, ending ---@type any, any, any
  local was_open, err = change(self, timeout, function(t)
    require_run(t, self, id)
    if order.is_trial then
      make_trial(t, self, id)
    end
    run = t:get(self.store.runs, key) and must(store.load(self.store, id))
    if not run then
      return false
    end
    tries = tries + 1
    if tries <= GUARDED_TRIES then
      drop_entries(t, self, id)
    end
    local job = lookup.locate(self.node, self.store.jobs.name, id)
    ending = { state = "canceled", error = reason, tenant = (job or run.head).tenant, canceled_by = order.actor }
    local archive_name = self.archive or t:get(self.store.runs, archive.KEY)
    store.finish(t, run, ending, run.keep or run.head.keep or self.keep)
    if archive_name then
      archive.put(t, archive_name, run, ending, is_too_large)
    end
    removal = t:cancel(self.store.jobs, id)
    return true
  end)
  if not was_open then
    return was_open, err
  end
  figures.ended(self.node, self.name, "canceled")
  unread.report(run)
  if trace.is_on then
    spans.ended(run, ending, run.head)
  end
  if tries > GUARDED_TRIES or not removal.is_done then
    change(self, timeout, function(t)
      if not t:get(self.store.runs, key) then
        drop_entries(t, self, id)
        t:cancel(self.store.jobs, id)
      end
    end)
  end
  return true
end

-- The job may have become a dead letter just before the cancel. If this fails, the run is shown as stuck in its cancel.
---@param self holt.workflow.Handle
---@param id string
---@param timeout? number
local function revive_late(self, id, timeout)
  local job = self.store.jobs:get(id, { timeout = timeout })
  if job and job.state == "dead" then
    change(self, timeout, function(t) return revival.revive(t, self.store, id) end)
  end
end

---@param self holt.workflow.Handle
---@param actor string
---@param id string
---@param opts holt.CancelOptions
---@param is_once? boolean It gives false for a run that is undoing its steps already.
---@param is_trial? boolean It changes nothing: see `make_trial`.
---@return boolean|nil was_open
---@return holt.Error? err
---@return boolean? is_unchanged The run was being canceled already.
local function cancel(self, actor, id, opts, is_once, is_trial)
  local reason = store.text_of(opts.reason or "it was canceled")
  if opts.force then
    return archive.fitting(terminate, self, { id = id, reason = reason, actor = actor, timeout = opts.timeout, is_trial = is_trial })
  end
  local was_stuck, is_repeat
  local was_open, err = change(self, opts.timeout, function(t)
    if is_trial then
      make_trial(t, self, id)
    end
    local head = t:get(self.store.runs, store.head_key(id))
    is_repeat = head ~= nil and head.cancel ~= nil
    if not store.cancel(t, self.store, id, reason, actor) then
      return false
    end
    was_stuck = revival.revive(t, self.store, id)
    return not (is_once and is_repeat)
  end)
  if was_open and not was_stuck then
    revive_late(self, id, opts.timeout)
  end
  return was_open, err, is_repeat and not was_stuck
end

---@param self holt.workflow.Handle
---@param actor string It becomes the run's `canceled_by`.
---@param id any
---@param opts? holt.CancelOptions
---@return boolean|nil was_open
---@return holt.Error? err
---@return boolean? is_unchanged The run was being canceled already.
function M.cancel(self, actor, id, opts)
  local run_id = checks.name("workflow:cancel", "an id", id, ID_MAX)
  return cancel(self, actor, run_id, options.check("workflow:cancel", opts, CANCEL_RULES))
end

-- Whether the node's certificate may forbid a write to an object of this workflow.
---@param node holt.Node
---@param name? string
---@return boolean
local function is_in_doubt(node, name)
  for _, object_name in pairs(name and store.names(name) or {}) do
    if permission.is_in_doubt(node, object_name) then
      return true
    end
  end
  return false
end

-- A forced end is written into the record of the run's parent.
---@param self holt.workflow.Handle
---@param id string
---@param timeout? number
---@param check_workflow? fun(name: string) It may raise to refuse the parent's workflow.
---@return string|nil name Of the parent's workflow.
local function reach_parent(self, id, timeout, check_workflow)
  local head = must(self.store.runs:get(store.head_key(id), { timeout = timeout }))
  local name = head and head.parent and head.parent.workflow
  if name and check_workflow then
    check_workflow(name)
  end
  return name
end

---@param self holt.workflow.Handle
---@param actor string
---@param opts holt.CancelSelection
---@param how { after?: string, is_whole?: boolean, check_workflow?: fun(name: string) } That may raise to refuse a parent's workflow.
---@return holt.workflow.Progress|nil
---@return holt.Error? err
function M.cancel_selected(self, actor, opts, how)
  local selection = { state = opts.state or "open", tenant = opts.tenant, timeout = opts.timeout, frees_keys = true }
  function selection.act(id)
    if how.check_workflow then -- Another run may have taken the id since the page was checked.
      reach_parent(self, id, opts.timeout, how.check_workflow)
    end
    return cancel(self, actor, id, opts, true)
  end
  local has_own_doubt = is_in_doubt(self.node, self.name)
  local function check(id)
    local parent = opts.force and reach_parent(self, id, opts.timeout, how.check_workflow) or nil
    if has_own_doubt or is_in_doubt(self.node, parent) then
      local _, err = cancel(self, actor, id, opts, true, true)
      permission.heed(err)
    end
  end
  local is_limited = how.check_workflow or self.node.own_rules
  if has_own_doubt or opts.force and is_limited then
    selection.check = check
  end
  return selections.apply(self.store, selection, how)
end

--- Retry --------------------------------------------------------------------------------------------------------------

-- The wait at which a run is stuck for a signal that may have been late. Skipping another record would let it take that signal.
---@param self holt.workflow.Handle
---@param id string
---@param timeout? number
---@return string|nil name
local function doubted_wait(self, id, timeout)
  local run = store.load(self.store, id)
  for name, record in pairs(run and run.records or {}) do
    if record.is_doubted and not record.ended then
      local job = self.store.jobs:get(id, { timeout = timeout })
      local is_at_wait = job and not fit.is_misfit(job)
      return is_at_wait and name or nil
    end
  end
  return nil
end

---@param self holt.workflow.Handle
---@param id string
---@param opts holt.RetryOptions
---@return integer|nil count
---@return holt.Error? err
local function retry(self, id, opts)
  return change(self, opts.timeout, function(t)
    if not revival.revive(t, self.store, id) then
      require_run(t, self, id)
      return 0
    end
    local wait = opts.skip and doubted_wait(self, id, opts.timeout)
    if wait and wait ~= opts.skip then
      local text = "run '%s' of workflow '%s' is stuck at the wait '%s'; skip that to let it time out, or retry without a skip"
      t:abort(errors.new("not_found", text:format(id, self.name, wait)))
    elseif opts.skip and not fit.skip(t, self.store, id, opts.skip) then
      local text = "run '%s' of workflow '%s' has no record '%s' to skip; holt workflow get shows its steps"
      t:abort(errors.new("not_found", text:format(id, self.name, opts.skip)))
    end
    return 1
  end)
end

-- The search after a purge may still be outstanding. The search reads all open runs, so known stuck runs go first.
---@param self holt.workflow.Handle
---@param timeout? number
local function find_unreported(self, timeout)
  if must(self.store.jobs:counts({ linearizable = true, timeout = timeout })).dead == 0 then
    orphans.collect(self.store)
  end
end

-- The queue moves its dead letters in batches, so an error may come after the first of them.
---@param self holt.workflow.Handle
---@param timeout? number
---@return holt.workflow.Progress|nil
---@return holt.Error? err
local function retry_all(self, timeout)
  local _ <close> = quota.use_reserve()
  local count, err = self.store.jobs:retry({ from = self.store.jobs.name, timeout = timeout })
  if count then
    return { count = count, has_more = false }
  elseif assert(err).code == "denied" then -- Rights are checked before the first batch.
    return nil, err
  end
  local text = "workflow '%s': some of the runs may have been resumed: %s; call again for the rest"
  return nil, errors.new("unknown", text:format(self.name, assert(err).message), { cause = err })
end

---@param self holt.workflow.Handle
---@param opts holt.RetrySelection
---@param how { after?: string, is_whole?: boolean }
---@return holt.workflow.Progress|nil
---@return holt.Error? err
function M.retry_selected(self, opts, how)
  local state = opts.state or "stuck"
  if state == "stuck" and not how.after then
    local _, err = object.caught(pcall(find_unreported, self, opts.timeout))
    if err then
      return nil, err
    end
  end
  local is_filtered = opts.tenant or opts.skip or state ~= "stuck"
  if how.is_whole and not is_filtered then
    return retry_all(self, opts.timeout)
  end
  local function act(id)
    if state == "failing" then
      return self.store.jobs:promote(id, { timeout = opts.timeout })
    end
    local count, err = retry(self, id, opts)
    return count == 1, err
  end
  return selections.apply(self.store, { state = state, tenant = opts.tenant, timeout = opts.timeout, act = act }, how)
end

--- Methods ------------------------------------------------------------------------------------------------------------

---@class holt.workflow.Handle
local Workflow = {}
M.methods = Workflow

---@param call string
---@param selection table|nil
---@param opts any
---@param rules table
---@return table
local function check_selection(call, selection, opts, rules)
  if selection and opts ~= nil then
    arguments.refuse(call, "give the selection and the options in one table, not as two arguments")
  end
  return listing.check(call, selection or opts, rules)
end

---@param id string|holt.CancelSelection
---@param opts? holt.CancelOptions
---@return boolean|integer|nil
---@return holt.Error? err
function Workflow:cancel(id, opts)
  local actor = "node " .. self.node.name
  if type(id) ~= "table" then
    local was_open, err = M.cancel(self, actor, id, opts)
    return was_open, err
  end
  local selection = check_selection("workflow:cancel", id, opts, CANCEL_ALL_RULES)
  if not (selection.tenant or selection.state) then
    arguments.refuse("workflow:cancel", "give an id, a tenant or a state; state = 'open' cancels all runs")
  end
  local progress, err = M.cancel_selected(self, actor, selection, { is_whole = true })
  return progress and progress.count, err
end

-- The engine lies below this module, and ends a child through its handle.
Workflow._cancel_as = M.cancel

---@param id? string|holt.RetrySelection
---@param opts? holt.RetryOptions
---@return integer|nil
---@return holt.Error? err
function Workflow:retry(id, opts)
  local is_one = id ~= nil and type(id) ~= "table"
  local given = is_one and options.check("workflow:retry", opts, RETRY_RULES)
    or check_selection("workflow:retry", id --[[@as table]], opts, RETRY_ALL_RULES)
  if given.skip and given.state == "failing" then
    arguments.refuse("workflow:retry", "option 'skip' is only for stuck runs, not for failing ones")
  elseif given.skip then
    checks.name("workflow:retry", "option 'skip'", given.skip)
  end
  if is_one then
    local run_id = checks.name("workflow:retry", "an id", id, ID_MAX)
    local count, problem = retry(self, run_id, given)
    if count ~= 0 then
      return count, problem
    end
    return object.caught(pcall(function()
      orphans.collect_branches(self.store, run_id)
      return must(retry(self, run_id, given))
    end))
  end
  local progress, err = M.retry_selected(self, given, { is_whole = true })
  return progress and progress.count, err
end

return M
