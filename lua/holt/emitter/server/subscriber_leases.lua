--- While a client holds a lease on an event of an emitter, it counts on the event having subscribers.
--
-- - The last subscription goes: the member recalls the leases, and the clients release them.
-- - An `unsubscribe` at this member, or at one of its clients, waits for that. A client that does not answer holds it up only once.
-- @module holt.emitter.server.subscriber_leases
local core = require("holt.core")
local must = require("holt.util.must")
local wait_queue = require("holt.util.wait_queue")
local wait_queues = require("holt.backend.server.wait_queue")

local M = {}

local RECALL = 0.25 -- seconds that a client has to release a lease

---An emitter that has leases.
---@class holt.LeasedEmitter
---@field box holt.Box
---@field leases table<string, table<holt.SubscriberLease, true>> By event.
---@field changed holt.WaitQueue Woken when a lease ends, and when the subscriptions change.

---@type table<holt.Node, table<string, holt.LeasedEmitter>>
local by_node = setmetatable({}, { __mode = "k" })

---@class holt.SubscriberLease
---@field asker holt.Asker
---@field key string
---@field name string
---@field event string
---@field recalled holt.Gate
local Lease = {}
Lease.__index = Lease

function Lease:close()
  local emitters = by_node[self.asker.node]
  local emitter = emitters[self.name]
  self.asker.kept[self.key], emitter.leases[self.event][self] = nil, nil
  if not next(emitter.leases[self.event]) then
    emitter.leases[self.event] = nil
  end
  if not next(emitter.leases) then
    emitters[self.name] = nil
    core.object_close(emitter.box)
  end
  emitter.changed:wake_all()
end

---Whether an event has leases, but no subscription.
---@param emitter holt.LeasedEmitter
---@param event string
---@return boolean
local function is_recalled(emitter, event)
  if not emitter.leases[event] then
    return false
  end
  local list = core.object_size(emitter.box, true) and core.emitter_list(emitter.box, event, nil, "event")
  return not list or not list[1]
end

---@param emitter holt.LeasedEmitter
---@param event string
local function check(emitter, event)
  if is_recalled(emitter, event) then
    for lease in pairs(emitter.leases[event]) do
      lease.recalled:open()
    end
  end
end

---@param emitter holt.LeasedEmitter
---@param type string
---@param event? string
local function on_change(emitter, type, event)
  emitter.changed:wake_all()
  if type == "remove" then
    check(emitter, assert(event))
  elseif type ~= "insert" and type ~= "update" then
    for each in pairs(emitter.leases) do
      check(emitter, each)
    end
  end
end

---@param asker holt.Asker
---@param id any The client's name for the lease.
function M.release(asker, id)
  local lease = asker.kept["subscriber lease " .. id]
  if lease then
    lease:close()
  end
end

---Grant a lease, and wait until it is recalled.
---@param asker holt.Asker
---@param name string
---@param event string
---@param id any
---@return true
function M.hold(asker, name, event, id)
  must(asker:may_read(name))
  assert(type(event) == "string", "an event is named by a string")
  M.release(asker, id)
  local emitters = by_node[asker.node] or {}
  local emitter = emitters[name] or { box = wait_queues.box(asker, { kind = "emitter" }, name), leases = {}, changed = wait_queue.new() }
  local lease = setmetatable({ asker = asker, key = "subscriber lease " .. id, name = name, event = event, recalled = core.gate() }, Lease)
  by_node[asker.node], emitters[name], asker.kept[lease.key] = emitters, emitter, lease
  emitter.leases[event] = emitter.leases[event] or {}
  emitter.leases[event][lease] = true
  core.object_watch(emitter.box, emitter, on_change)
  if not is_recalled(emitter, event) then
    lease.recalled:wait()
  end
  return true
end

---Wait until no client holds a lease on those of these events that have no subscription.
---@param node holt.Node
---@param name string
---@param events string[]
function M.await_recall(node, name, events)
  local emitter, deadline = (by_node[node] or {})[name], core.now() + RECALL
  for _, event in ipairs(emitter and events or {}) do
    check(emitter, event) -- The notice of the removal may be behind.
    emitter.changed:wait_until(function() return not is_recalled(emitter, event) end, deadline)
    while is_recalled(emitter, event) do
      next(emitter.leases[event]):close()
    end
  end
end

return M
