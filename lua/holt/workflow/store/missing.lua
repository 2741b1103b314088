--- Branches that can never end, because a purge or an import has left a run without its job, that job's reply, or its child.
-- A search marks their records. The run is stuck for them once, and after a retry it begins them again. The functions raise error tables.
-- @module holt.workflow.store.missing
local core = require("holt.core")
local lookup = require("holt.jobs.lookup")
local loop = require("holt.util.loop")
local must = require("holt.util.must")
local object = require("holt.objects.object")
local store = require("holt.workflow.store")

local M = {}

---@class holt.workflow.Record
---@field is_missing? boolean A search has not found this branch.

---@param record holt.workflow.Record
---@return boolean
function M.is_marked(record)
  return record.is_missing == true and not (record.ended or record.lost)
end

---Why the run is stuck.
---@param record holt.workflow.Record
---@return string
function M.words(record)
  if record.kind == "job" then
    return ("its job '%s' in queue '%s', or the reply, is gone; a retry puts the job again"):format(record.id, record.target)
  end
  return ("its child '%s' in workflow '%s' is gone; a retry starts the child again"):format(record.id, record.target)
end

---The head of the run's child, which may have ended.
---@param self holt.workflow.Store
---@param id string Of the run.
---@param record holt.workflow.Record
---@return holt.workflow.Head|nil
function M.child_of(self, id, record)
  local head = record.kind == "child" and must(store.find(store.open(self.node, record.target), record.id)) or nil
  local parent = head and head.parent or {}
  if parent.workflow == self.name and parent.id == id then
    return head
  end
end

---@param self holt.workflow.Store
---@param id string Of the run.
---@param record holt.workflow.Record
---@return boolean
function M.is_under_way(self, id, record)
  if record.kind == "job" then
    return must(core.queue_job(self.node, record.target, lookup.address(record.id))) ~= nil
  end
  local head = M.child_of(self, id, record)
  return head ~= nil and not head.state
end

---Whether the record is open, but its branch is not under way. A branch that this node may not read counts as present.
---@param self holt.workflow.Store
---@param id string
---@param record any Any entry of the run.
---@return boolean
function M.is_suspect(self, id, record)
  if type(record) ~= "table" or not (record.target and record.id) then
    return false
  elseif record.ended or record.lost or record.is_missing then
    return false
  end
  local is_there, err = object.catch(M.is_under_way, self, id, record)
  if err and err.code ~= "denied" then
    error(err, 0)
  end
  return is_there == false
end

---The records of missing branches. An end moves from the job to its reply and then to the record, and is looked for in that order.
---So the caller must check that a record is still open.
---@param self holt.workflow.Store
---@param only? string The id of the one run to look at.
---@return table<string, table<string, holt.workflow.Record>> found By the id of the run, and by name.
function M.find(self, only)
  local found, has_jobs, pace = {}, false, loop.pacer()
  store.scan(self, only and store.head_key(only) or "open:", function(entry)
    local id, name = entry.key:match("^open:([^\0]+)\0(.+)$")
    if id and M.is_suspect(self, id, entry.value) then
      found[id] = found[id] or {}
      found[id][name] = entry.value
      has_jobs = has_jobs or entry.value.kind == "job"
    end
  end)
  if not has_jobs then
    return found
  end
  for reply in store.replies(self):jobs({ linearizable = true }) do
    local id, name = store.parent_of(type(reply.body) == "table" and tostring(reply.body.id) or "")
    if name and found[id] then
      found[id][name] = nil
    end
    pace()
  end
  return found
end

return M
