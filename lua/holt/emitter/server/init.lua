--- What a client needs to know of an emitter: its subscriptions with the names of their nodes, which only members have.
-- @module holt.emitter.server
local absence = require("holt.emitter.absence")
local core = require("holt.core")
local leases = require("holt.emitter.server.subscriber_leases")
local must = require("holt.util.must")
local namesakes = require("holt.emitter.namesakes")
local send_queue = require("holt.emitter.send_queue")
local wait_queues = require("holt.backend.server.wait_queue")

local M = { now = {}, later = {} }

local ROUTE, ANSWER = 1, 5 -- seconds until a route to a new subscriber is known; until a subscriber that moves has answered

---@type holt.WaitRules
local RULES = {
  kind = "emitter",
  dismisses = { destroy = true, replaced = true, resync = true }, -- The emitter may exist again when `room` looks.
  room = function(waits)
    local _, revision = core.object_size(waits.box, true)
    if revision == 0 then
      waits:dismiss()
    end
    return 0
  end,
}

---The subscriptions, as `core.emitter_list` gives them; "unchanged" if `only.unless` is their digest. A member of 0.6 ignores that.
---@param asker holt.Asker
---@param name string
---@param agreement string
---@param only holt.SubscriptionFilter
---@return any[]|"unchanged"|nil
---@return holt.Error? err
function M.later.list(asker, name, agreement, only)
  local box = wait_queues.box(asker, RULES, name, agreement)
  local list, err = namesakes.list(box, only)
  if not list then
    return nil, err
  elseif only.unless and only.unless == core.sha256_hex(assert(core.msgpack_encode(list))) then
    return "unchanged"
  end
  return list
end

---The state of the route to each subscribed node with one of these ids.
---@param asker holt.Asker
---@param ids integer[]
---@param awaits_stopping boolean
---@return holt.RouteState[]
function M.now.routes(asker, ids, awaits_stopping)
  return absence.routes_to(asker.node, ids, awaits_stopping)
end

---Whether it is certain that no node answers for the subscriptions under this id. The member calls, so the client needs no right to.
---@param asker holt.Asker
---@param name string
---@param id integer
---@return boolean|nil
---@return holt.Error? err
function M.later.is_gone(asker, name, id)
  must(asker:may_read(name))
  local node, subject = asker.node, send_queue.SUBJECT:format(id)
  if core.node_call_patiently(node, subject, ROUTE, { name, "", "", false }) ~= nil then
    return false
  end
  local _, problem = core.node_call(node, subject, ANSWER)
  if not problem or problem.code ~= "no_responder" then
    return false
  end
  return core.cluster_wait(node, "barrier", ANSWER) -- a member that is cut off has no routes
end

---Wait until the emitter may have been destroyed, so that a subscriber need not follow the subscriptions of all others.
---@param asker holt.Asker
---@param name string
---@param key? string That of one subscription of the client. A client of 0.5 sends none.
---@return true
function M.later.await_end(asker, name, key)
  local waits = wait_queues.open(asker, RULES, name, "")
  local may_look = type(key) == "string" and core.object_size(waits.box, true)
  if may_look and not core.object_item(waits.box, key) then -- It was destroyed before this request came, and may exist again.
    return true
  end
  waits:wait(asker, "", 1)
  return true
end

M.later.hold_lease = leases.hold
M.now.release_lease = leases.release

---@param asker holt.Asker
---@param name string
---@param events string[]
function M.later.await_recall(asker, name, events)
  if asker:may_read(name, true) then
    leases.await_recall(asker.node, name, events)
  end
end

return M
