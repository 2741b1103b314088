--- Keeps the replays of runs that wait in a `w:each` over a long list. The end of each item wakes the run, and a new replay would build
-- the whole list again. A replay is used again only if nothing but the fan-out has changed.
-- @module holt.workflow.engine.replay.cache
local tables = require("holt.util.tables")

local M = {}

local ITEMS_MIN = 200 -- A shorter list costs less than the rest of a wake-up.
local REPLAYS_MAX = 16 -- for each workflow

---@class holt.workflow.Handle
---@field cached_replays? { run: holt.workflow.LeasedRun, name: string }[] The oldest is first. `name` is that of the fan-out.

---@param run holt.workflow.LeasedRun Its lease has ended with a wait for items.
---@param call holt.workflow.Call
function M.keep(run, call)
  if type(call.input) ~= "table" or #call.input < ITEMS_MIN then
    return
  end
  local cache = run.workflow.cached_replays or {}
  run.workflow.cached_replays, run.items = cache, nil
  table.insert(cache, { run = run, name = call.name })
  if #cache > REPLAYS_MAX then
    table.remove(cache, 1)
  end
end

---@param former holt.workflow.Run
---@param run holt.workflow.Run
---@param name string Of the fan-out.
---@return boolean
local function has_same_history(former, run, name)
  if former.revision ~= run.revision or former.tenant ~= run.tenant then
    return false
  end
  return tables.is_same(tables.merged(former.records, { [name] = run.records[name] }), run.records)
end

---Remove the replay of a run from the cache, and return it if it is still valid.
---@param run holt.workflow.LeasedRun
---@return holt.workflow.Replay|nil
function M.take(run)
  local cache = run.workflow.cached_replays
  for i = cache and #cache or 0, 1, -1 do
    ---@cast cache -nil
    if cache[i].run.id == run.id then
      local entry = table.remove(cache, i)
      if has_same_history(entry.run, run, entry.name) then
        entry.run.replay.run = run
        return entry.run.replay
      end
    end
  end
end

return M
