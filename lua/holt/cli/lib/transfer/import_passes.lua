--- The order in which an import writes workflows, so that no worker meets half of a run. Pure.
--
-- Their queues are paused first. The pass "letters" writes the dead letters, so that misfits take their keys before later runs do.
-- Then "contents" writes nearly everything, "heads" makes the runs exist, and "release" gives
-- the queues the options and pauses of the input.
-- @module holt.cli.lib.transfer.import_passes
local reading = require("holt.cli.lib.transfer.entries.read")
local store = require("holt.workflow.store")

local M = {}

M.ALL = { "letters", "contents", "heads", "release" }
M.PAUSE = string.pack(reading.ITEM, "pause", "hold", "", 1, 0, "", "") -- See holt.workflow.store.import_pause.
M.RESUME = string.pack(reading.ITEM, "pause", "", "", 0, 0, "", "")
M.NOTHING = string.pack(reading.ITEM, "create", "", "", 0, 0, "", "")

---@param of holt.ImportedObject
---@return string|nil role Of the object in its workflow.
function M.role_of(of)
  local _, role = store.workflow_of(of.name)
  local kind = role == "runs" and "map" or "queue"
  return of.kind == kind and role or nil
end

---Whether the workers of a workflow take jobs from this object.
---@param of holt.ImportedObject
---@return boolean
function M.has_workers(of)
  local role = M.role_of(of)
  return role == "jobs" or role == "replies"
end

---@param sort string
---@param key string
---@return string pass
local function pass_of(sort, key)
  if sort == "pause" or sort == "settings" then
    return "release"
  elseif sort == "set" and key:find("^open:[^\0]+\0$") then
    return "heads"
  end
  return "contents"
end

---The items of a step that a pass writes, or nil. Each keeps its place, which names its line.
---@param pass string
---@param of holt.ImportedObject
---@param items string
---@return string|nil
function M.select(pass, of, items)
  if not M.role_of(of) then
    return pass == "contents" and items or nil
  elseif of.name:find("%.jobs%.dead$") then
    return pass == "letters" and items or nil
  end
  local list, at, has_any = {}, 1, false
  while at <= #items do
    local sort, key, _, _, _, _, _, after = string.unpack(reading.ITEM, items, at)
    local is_due = pass_of(sort, key) == pass
    list[#list + 1] = is_due and items:sub(at, after - 1) or M.NOTHING
    at, has_any = after, has_any or is_due
  end
  return has_any and table.concat(list) or nil
end

return M
