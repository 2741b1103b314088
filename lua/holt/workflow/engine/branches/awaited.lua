--- The records of the jobs that this client's runs have begun to wait for. If the reply of such a job comes to the same client, that
-- need not read the record. The transaction checks the record's revision, so an entry may be out of date.
-- @module holt.workflow.engine.branches.awaited
local M = {}

local GENERATION_MAX = 1000 -- entries; replies that go to other nodes leave theirs behind

---@alias holt.workflow.KnownRecord { record: holt.workflow.Record, revision: integer }

---@class holt.workflow.Store
---@field known_records? { count: integer, new: table<string, holt.workflow.KnownRecord>, old: table<string, holt.workflow.KnownRecord> }

---@param store holt.workflow.Store
---@param key string Of the record.
---@param record holt.workflow.Record
---@param revision integer
function M.remember(store, key, record, revision)
  if store.node.backend.reads_locally then
    return
  end
  local known = store.known_records
  if not known or known.count == GENERATION_MAX then
    known = { count = 0, new = {}, old = known and known.new or {} }
    store.known_records = known
  end
  known.count = known.count + 1
  known.new[key] = { record = record, revision = revision }
end

---Remove an entry, and return it.
---@param store holt.workflow.Store
---@param key string
---@return holt.workflow.KnownRecord|nil
function M.take(store, key)
  local known = store.known_records
  if not known then
    return nil
  end
  local entry = known.new[key] or known.old[key]
  known.new[key], known.old[key] = nil, nil
  return entry
end

return M
