--- An import into the map of schedules. Their claims only move forward, or a due time would run twice.
-- @module holt.schedule.import
local claims = require("holt.schedule.claims")
local core = require("holt.core")
local errors = require("holt.errors")
local maps = require("holt.objects.map")
local must = require("holt.util.must")
local object = require("holt.objects.object")

local M = {}

-- The due time of an entry of the schedules' map; for any other value, a time before all others.
local function due_of(claim)
  return type(claim) == "table" and type(claim.due) == "number" and claim.due or -math.huge
end

-- Write a claim unless the cluster has one that is as late. A member can claim between the read and the write.
local function advance(map, id, claim, timeout)
  local deadline = core.now() + timeout
  if due_of(claim) > -math.huge then
    claim.running = nil -- Those runs have ended elsewhere.
  end
  repeat
    local found = must(map:get(id, { linearizable = true, timeout = timeout }))
    local done
    if found == nil then
      done = must(map:insert(id, claim, { timeout = timeout }))
    elseif due_of(found) >= due_of(claim) then
      done = true
    else
      local both = due_of(found) > -math.huge and claims.union(claim, found) or claim
      done = must(map:update_if(id, both, found, { timeout = timeout }))
    end
    if not done and core.now() >= deadline then
      error(errors.new("contended", ("the claim of schedule '%s' changes all the time"):format(tostring(id))), 0)
    end
  until done
end

---Write the claims among the items of an import, and leave in their place items that write nothing.
---@param node holt.Node
---@param items any[][] As in holt.api.transfer.
---@param timeout number
function M.write_claims(node, items, timeout)
  local map <close> = maps.new(node, claims.MAP, nil, 1)
  for i, item in ipairs(items) do
    if item[1] == "set" then
      advance(map, object.decoded(map[1], item[2], true), object.decoded(map[1], item[3]), timeout)
      items[i] = { "create" }
    end
  end
end

return M
