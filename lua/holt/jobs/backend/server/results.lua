--- Clients wait at their member for the results of jobs.
-- @module holt.jobs.backend.server.results
local must = require("holt.util.must")
local results = require("holt.jobs.results")

local M = { later = {} }

---@param asker holt.Asker
---@param name string
---@param ids (string|integer)[]
---@param wait number
---@param timeout number
---@return holt.StoredResult[]
function M.later.wait(asker, name, ids, wait, timeout)
  if not asker:may_produce(name, true) then
    must(asker:may_read(name))
  end
  return results.await(asker.node, name, ids, wait, timeout)
end

return M
