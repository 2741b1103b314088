--- An import adds runs to a workflow. A run that the cluster knows already stays as it is, so no run is lost or repeats a step.
-- holt.cli.lib.transfer.import_passes writes the head of a run last. So a run that an interrupted import has left counts as unknown.
-- @module holt.workflow.store.merging
local core = require("holt.core")
local import_pause = require("holt.workflow.store.import_pause")
local lookup = require("holt.jobs.lookup")
local must = require("holt.util.must")
local outbox_asks = require("holt.workflow.store.outbox_asks")
local outbox_hold = require("holt.workflow.store.outbox_hold")
local permission = require("holt.objects.permission")
local store = require("holt.workflow.store")
local tables = require("holt.util.tables")
local values = require("holt.jobs.option_values")

local M = {}

---@param self holt.workflow.Store
---@param key string
---@return boolean
local function knows_entry(self, key)
  local id = key:match("^open:([^\0]+)") or key:match("^done:(.+)") or key:match("^failed:(.+)")
  return id ~= nil and must(store.find(self, id)) ~= nil
end

-- The job is read before the head, because a run may end between the reads.
---@param self holt.workflow.Store
---@param fields string Of an exported job.
---@return boolean
local function knows_job(self, fields)
  local _, job = core.msgpack_decode(fields)
  if not job.id then
    return false
  elseif lookup.locate(self.node, self.jobs.name, job.id) then
    return true
  end
  local head = must(store.find(self, job.id))
  return head ~= nil and head.state ~= nil
end

-- The options that this cluster has stored go before those of the input, because its own runs depend on them.
---@param self holt.workflow.Store
---@param fields string
---@return string fields
local function with_own_options(self, fields)
  local _, given = core.msgpack_decode(fields)
  local stored = values.options(must(lookup.prepare(self.jobs, {})).settings or {})
  if next(stored) then
    given.settings, given.declared = tables.merged(given.settings or {}, stored), nil
  end
  return (assert(core.msgpack_encode(given)))
end

---Whether an entry of the map of runs means nothing in another cluster.
---@param key string
---@return boolean
local function is_of_one_cluster(key)
  local is_of_outbox = key:find("^" .. outbox_hold.PREFIX) ~= nil or outbox_asks.has_key(key)
  return is_of_outbox or key:find("^" .. import_pause.PREFIX) ~= nil
end

---Raises `denied` unless this node may use the workflow's other objects as `keep_known` does for such items.
---@param node holt.Node
---@param object_name string Of an object of a workflow.
---@param items any[][] As in holt.api.transfer.
---@param timeout number
function M.check_permissions(node, object_name, items, timeout)
  local name, role = store.workflow_of(object_name)
  local self = store.open(node, assert(name))
  if role == "jobs" or role == "replies" then -- The map of runs gets a note about the queue's pause.
    permission.check_write(node, "map", self.runs.name, timeout)
  end
  for _, item in ipairs(items) do
    if item[1] == "job" and role ~= "replies" then
      knows_job(self, item[2])
    end
  end
end

---Replace those items of an import that would remove or overwrite a run. Raises error tables.
---@param node holt.Node
---@param object_name string Of an object of a workflow.
---@param items any[][] As in holt.api.transfer.
---@return function|nil finish To be called once the items are written.
function M.keep_known(node, object_name, items)
  local name, role = store.workflow_of(object_name)
  local self = store.open(node, assert(name))
  for i, item in ipairs(items) do
    local sort = item[1]
    if sort == "clear" then
      item[1] = "skip" -- The numbers of the imported jobs are still set aside.
    elseif sort == "settings" and role == "jobs" then
      item[2] = with_own_options(self, item[2])
    elseif sort == "set" and is_of_one_cluster(item[2]) then
      items[i] = { "create" }
    elseif sort == "set" and knows_entry(self, item[2]) then
      items[i] = { "create" }
    elseif sort == "job" and role ~= "replies" and knows_job(self, item[2]) then
      items[i] = { "create" }
    end
  end
  if role == "jobs" or role == "replies" then
    return import_pause.merge(self, role, items)
  end
end

return M
