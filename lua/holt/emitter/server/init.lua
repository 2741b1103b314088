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
local DIGESTS_MAX = 1000 -- A member that has cached this many digests drops them all.

---The digests of lists of subscribers, by emitter and event. Each is valid for one revision of its emitter.
---@class holt.DigestCache
---@field member_id? integer A member that starts anew gets another id, and may then join a cluster whose revisions mean other states.
---@field count integer
---@field entries table<string, { revision: integer, digest: string }>

---@type table<holt.Node, holt.DigestCache>
local digest_caches = setmetatable({}, { __mode = "k" })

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

---@param node holt.Node
---@return holt.DigestCache cache It has room for one more entry.
local function digest_cache(node)
  local cache = digest_caches[node]
  local member_id = core.cluster_self(node)
  if not cache or cache.member_id ~= member_id or cache.count >= DIGESTS_MAX then
    cache = { member_id = member_id, count = 0, entries = {} }
    digest_caches[node] = cache
  end
  return cache
end

---The subscriptions, as `core.emitter_list` gives them; "unchanged" if `only.unless` is their digest.
---@param asker holt.Asker
---@param name string
---@param agreement string
---@param only holt.SubscriptionFilter With `unless`, it has an `event` and no other filter.
---@return any[]|"unchanged"|nil
---@return holt.Error? err
function M.later.list(asker, name, agreement, only)
  core.hold_bus_input(asker.node) -- This member may have passed news of a subscription on to the client before applying it.
  local box = wait_queues.box(asker, RULES, name, agreement)
  if not only.unless then
    return namesakes.list(box, only)
  end
  local cache = digest_cache(asker.node)
  local key = string.pack("ss", name, only.event)
  local cached = cache.entries[key]
  local size, revision = core.object_size(box, true)
  if cached and cached.revision == revision and cached.digest == only.unless then
    return "unchanged"
  end
  local list, err = core.emitter_list(box, only.event)
  if not list or only.unless ~= core.sha256_hex(assert(core.msgpack_encode(list))) then
    return list, err
  end
  if size and list[1] then ---@cast revision integer
    cache.count = cache.count + (cached and 0 or 1)
    cache.entries[key] = { revision = revision, digest = only.unless }
  end
  return "unchanged"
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
