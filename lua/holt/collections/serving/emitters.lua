--- What a client needs to know of an emitter: its subscriptions with the names of their nodes, which only members have.
-- @module holt.collections.serving.emitters
local core = require("holt.core")
local desks = require("holt.collections.serving.desk")

local M = { later = {} }

---@type holt.DeskRules
local RULES = {
  kind = "emitter",
  room = function(desk)
    local _, revision = core.object_size(desk.box, true)
    if revision == 0 then
      desk:dismiss()
    end
    return 0
  end,
}

---Event, id, name of the node and encoded metadata of each subscription, in one flat list; false for a name that is not known.
---@param asker holt.Asker
---@param name string
---@param agreement string
---@param only { event?: string, node?: string, id?: integer, has_meta?: boolean }
---@return any[]|nil
---@return holt.Error? err
function M.later.list(asker, name, agreement, only)
  local box, err = desks.box(asker, RULES, name, agreement)
  if not box then
    return nil, err
  end
  local next_entry, problem, _, view = core.object_pairs(box)
  local closing <close> = view -- luacheck: ignore 211
  if not next_entry then
    return nil, problem
  end
  local list = {}
  for event, id, meta in next_entry do
    if event == (only.event or event) and id == (only.id or id) then
      local node, n = core.cluster_member(asker.node, id) or false, #list
      if node == (only.node or node) then
        list[n + 1], list[n + 2], list[n + 3], list[n + 4] = event, id, node, only.has_meta and meta or false
      end
    end
  end
  return list
end

---Wait until the emitter does not exist, so that a subscriber need not follow the subscriptions of all others.
---@param asker holt.Asker
---@param name string
---@return true|nil
---@return holt.Error? err
function M.later.await_end(asker, name)
  local desk, err = desks.open(asker, RULES, name, "")
  if not desk then
    return nil, err
  end
  desk:wait(asker, "", 1)
  return true
end

return M
