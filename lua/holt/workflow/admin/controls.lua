--- What operators do to a whole workflow: pause it, resume it, and change its options. All of that is stored with its queue.
-- @module holt.workflow.admin.controls
local arguments = require("holt.util.arguments")
local import_pause = require("holt.workflow.store.import_pause")
local listing = require("holt.workflow.admin.listing")
local lists = require("holt.util.lists")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local options = require("holt.util.options")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local values = require("holt.jobs.option_values")

local M = {}

---The options of a queue that a workflow has too.
M.OPTIONS = { "attempts", "backoff", "visibility", "timeout", "rate", "per_tenant" }

local WAIT_RULES = { timeout = { "seconds" } }
local RESUME_RULES = tables.merged(WAIT_RULES, { tenant = { "string" } })
local PAUSE_RULES = tables.merged(RESUME_RULES, { seconds = { "seconds" } })

---Those fields of a table that are options of a workflow.
---@param all table
---@return table
function M.own(all)
  local own = {}
  for _, name in ipairs(M.OPTIONS) do
    own[name] = all[name]
  end
  return own
end

---@param name string Of the workflow.
---@param changes table
---@return string|nil problem
function M.problem(name, changes)
  for option in pairs(changes) do
    if not lists.find(M.OPTIONS, option) then
      return ("a workflow stores no option '%s'; there are: %s"):format(option, table.concat(M.OPTIONS, ", "))
    end
  end
  return values.problem(name, changes, true)
end

---@class holt.workflow.Handle
local Workflow = {}
M.methods = Workflow

---@param opts? number|{ tenant?: string, seconds?: number, timeout?: number }
---@return true|nil
---@return holt.Error? err
function Workflow:pause(opts)
  if type(opts) == "number" then
    opts = { seconds = opts }
  end
  local given = listing.check("workflow:pause", opts, PAUSE_RULES)
  local ok, err = self.store.jobs:pause(given)
  if not ok then
    return nil, err
  elseif not given.tenant then
    import_pause.extend(self.store, given)
  end
  return true
end

---@param opts? { tenant?: string, timeout?: number }
---@return true|nil
---@return holt.Error? err
function Workflow:resume(opts)
  return self.store.jobs:resume(listing.check("workflow:resume", opts, RESUME_RULES))
end

---@param opts? holt.ReadOptions
---@return holt.StoredQueueOptions|nil
---@return holt.Error? err
function Workflow:options(opts)
  return store.read_for_script(self.store, "options", options.check("workflow:options", opts, object.READ_RULES), function(of, reading)
    return M.own(must(of.jobs:options(reading)))
  end)
end

---@param changes holt.QueueChanges
---@param opts? { timeout?: number }
---@return true|nil
---@return holt.Error? err
function Workflow:configure(changes, opts)
  arguments.expect("workflow:configure", changes, "table")
  arguments.refuse_if("workflow:configure", M.problem(self.name, changes))
  return self.store.jobs:configure(changes, options.check("workflow:configure", opts, WAIT_RULES))
end

return M
