--- What operators do to runs: cancel and retry.
-- @module holt.workflow.steering
local checks = require("holt.workflow.checks")
local core = require("holt.core")
local figures = require("holt.workflow.figures")
local options = require("holt.util.options")
local quota = require("holt.cluster.quota")
local requests = require("holt.workflow.requests")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local unread = require("holt.workflow.unread")

---@class holt.workflow.Handle
local Workflow = {}

local ID_MAX = core.constants.limit.job_text
local WAIT_RULES = { timeout = { "seconds" } }
local CANCEL_RULES = tables.merged(WAIT_RULES, { reason = { "string" }, force = { "boolean" } })

-- End a run without its function.
---@param self holt.workflow.Handle
---@param id string
---@param reason string
---@param timeout? number
---@return boolean|nil
---@return holt.Error? err
local function terminate(self, id, reason, timeout)
  local head, err = store.find(self.store, id, { linearizable = true, timeout = timeout })
  local run
  if head and not head.state then
    run, err = store.load(self.store, id)
  end
  if not run then
    return not err and head and false, err or not head and store.not_found(self.store, id) or nil
  end
  local ok, canceled = self.node:txn(function(t)
    t:expect(self.store.runs, run.key, run.revision)
    store.finish(t, run, { state = "canceled", error = reason }, run.keep or self.keep)
    return t:cancel(self.store.jobs, id)
  end, { timeout = timeout })
  if not ok and canceled.code == "contended" then
    return terminate(self, id, reason, timeout)
  elseif not ok then
    return nil, canceled
  end
  figures.ended(self.node, self.name, "canceled")
  unread.report(run)
  store.sweep(run, canceled.is_done)
  return true
end

---@param id string
---@param opts? { reason?: string, force?: boolean, timeout?: number }
---@return boolean|nil
---@return holt.Error? err
function Workflow:cancel(id, opts)
  checks.name("workflow:cancel", "an id", id, ID_MAX)
  opts = options.check("workflow:cancel", opts, CANCEL_RULES)
  local reason = store.text_of(opts.reason or "it was canceled")
  local _ <close> = quota.use_reserve()
  if opts.force then
    return terminate(self, id, reason, opts.timeout)
  end
  local is_open, err = requests.change(self, opts.timeout, function(t)
    return store.cancel(t, self.store, id, reason)
  end)
  if is_open then
    err = select(2, store.revive(self.store, id, opts.timeout))
  end
  if err then
    return nil, err
  end
  return is_open
end

---@param id? string
---@param opts? { timeout?: number }
---@return integer|nil
---@return holt.Error? err
function Workflow:retry(id, opts)
  opts = options.check("workflow:retry", opts, WAIT_RULES)
  local _ <close> = quota.use_reserve()
  if id ~= nil then
    return store.revive(self.store, checks.name("workflow:retry", "an id", id, ID_MAX), opts.timeout)
  end
  local counts, err = self.store.jobs:counts({ linearizable = true, timeout = opts.timeout })
  if not counts or counts.dead == 0 then
    return counts and 0, err
  end
  local letters = self.store.jobs:dead_letter_queue() or store.names(self.name).dead
  return self.node:queue(letters):retry({ from = self.store.jobs.name, timeout = opts.timeout })
end

return Workflow
