--- Clients wait at their member for the results of jobs.
-- @module holt.jobs.backend.server.results
local core = require("holt.core")
local must = require("holt.util.must")
local results = require("holt.jobs.results")
local targets = require("holt.backend.server.targets")

local M = { later = {} }

---@class holt.StoredResult
---@field entry? string The bytes of an entry that the client has asked for, read after the job's end.

---Raises if the client may not read the map.
---@param asker holt.Asker
---@param target string Of a map.
---@param ... string Keys, as bytes.
---@return string|nil bytes Of the first entry that exists.
local function first_entry(asker, target, ...)
  local box = targets.of(asker, target).box
  for i = 1, select("#", ...) do
    local revision, bytes = core.object_item(box, (select(i, ...)))
    if revision then
      return bytes
    end
  end
end

---@param asker holt.Asker
---@param name string
---@param ids (string|integer)[]
---@param wait number
---@param timeout number
---@param target? string With the keys that follow, it saves the client a read after the end of the first job.
---@return holt.StoredResult[]
function M.later.wait(asker, name, ids, wait, timeout, target, ...)
  if not asker:may_produce(name, true) then
    must(asker:may_read(name))
  end
  core.hold_bus_input(asker.node) -- This member may have passed news of a job on to the client before applying it.
  local list = results.await(asker.node, name, ids, wait, timeout)
  if target and list[1].state == "unknown" then
    local is_read, bytes = pcall(first_entry, asker, target, ...) -- After an error the client reads for itself, and hears the reason.
    local found = { state = "unknown", entry = is_read and bytes or nil } ---@type table
    list[1] = found
  end
  return list
end

return M
