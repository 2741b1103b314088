--- What a client needs to know of an emitter: its subscriptions with the names of their nodes, which only members have.
-- @module holt.emitter.server
local core = require("holt.core")
local lists = require("holt.util.lists")
local missed = require("holt.emitter.missed")
local must = require("holt.util.must")
local namesakes = require("holt.emitter.namesakes")
local requests = require("holt.emitter.send_queue.requests")
local send_queue = require("holt.emitter.send_queue")
local subscriptions = require("holt.emitter.subscriptions")
local wait_queues = require("holt.backend.server.wait_queue")

local M = { later = {} }

local ROUTE_TIMEOUT = 1 -- seconds until a route to a new subscriber is known
local ANSWER_TIMEOUT = 5 -- seconds until a subscriber that moves has answered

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

---The subscriptions, as `core.emitter_list` gives them.
---@type fun(asker: holt.Asker, name: string, agreement: string, only: holt.SubscriptionFilter): any[]|nil, holt.Error?
function M.later.list(asker, name, agreement, only)
  core.hold_bus_input(asker.node) -- This member may have passed news of a subscription on to the client before applying it.
  return namesakes.list(wait_queues.box(asker, RULES, name, agreement), only)
end

---The client does not know what has become of its events. Their subscribers are asked to fire `resync`, if it may send events at all.
---@param asker holt.Asker
---@param name string
---@param agreement string
---@param events string[]
---@param stamp? integer The stamp of their batch, once no earlier batch of the client is on its way.
---@param own_id? integer
---@param only? integer[] Only the nodes with these ids are in doubt.
---@return table<string, string[]> names The other subscribed nodes, by event.
function M.later.doubt(asker, name, agreement, events, stamp, own_id, only)
  local node = asker.node
  local is_meant = only and lists.set(only)
  local client_name, client_boot = core.client_identity(node, asker.connection)
  local publisher = requests.client_publisher(client_name or "", client_boot or "") -- The connection may have ended.
  local view = { wait_queues.box(asker, RULES, name, agreement), node = node, name = name, agreement = agreement, is_for_clients = true,
    index = { receivers = {} }, _publisher = publisher }
  local may_send = core.client_may_call(node, asker.connection, requests.SEND_SUBJECT, true)
  local names = {}
  for _, event in ipairs(events) do
    names[event] = {}
    for _, receiver in ipairs(must(subscriptions.receivers(view, event))) do
      if receiver.id ~= own_id and (not is_meant or is_meant[receiver.id]) then
        table.insert(names[event], receiver.name)
        if may_send then
          missed.note(view, receiver.send_queue, stamp and math.tointeger(stamp))
        end
      end
    end
  end
  return names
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
  if core.node_call_patiently(node, subject, ROUTE_TIMEOUT, { name, "", "", false }) ~= nil then
    return false
  end
  local _, problem = core.node_call(node, subject, ANSWER_TIMEOUT)
  if not problem or problem.code ~= "no_responder" then
    return false
  end
  return core.cluster_wait(node, "barrier", ANSWER_TIMEOUT) -- a member that is cut off has no routes
end

---Wait until the emitter may have been destroyed, so that a subscriber need not follow the subscriptions of all others.
---@param asker holt.Asker
---@param name string
---@param key? string That of one subscription of the client, if it has any.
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

return M
