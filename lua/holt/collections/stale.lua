--- Removes subscriptions of this member that have no listener: they are from its previous process, or from a closed handle.
-- Every process of a member with a data folder has the same id, so the log alone cannot tell them apart.
-- @module holt.collections.stale
local codecs = require("holt.collections.codecs")
local core = require("holt.core")
local object = require("holt.collections.object")
local registry = require("holt.collections.registry")

local M = {}

local ASK_AGAIN = 0.5 -- seconds

local function has_listener(node, name, event)
  for _, handle in ipairs(registry.open_objects(node, "emitter", name)) do
    if handle.listeners[event] then
      return true
    end
  end
  return false
end

-- This member's entries in one emitter that have no listener here, each as a condition on its revision: a new subscription
-- meanwhile changes the revision, and the entry stays.
local function find(node, box, name)
  local found, own = {}, string.pack(">i8", core.cluster_self(node) or 0)
  local next_entry, err, _, view = core.object_pairs(box, true)
  if not next_entry then
    return nil, err
  end
  local closing <close> = view -- luacheck: ignore 211
  for key in next_entry do
    if key:sub(-8) == own and not has_listener(node, name, key:sub(1, -10)) then
      found[#found + 1] = { 1, object.IF.revision, key, false, (core.object_item(box, key)) }
    end
  end
  return found
end

-- The same at a client, for the events of a closed handle. Each read waits, so the listener is looked for after it.
local function find_events(node, box, name, events)
  local found = {}
  for event in pairs(events) do
    local key = event .. "\0" .. string.pack(">i8", core.cluster_self(node) or 0)
    local revision, err = core.object_item(box, key)
    if not revision and err then
      return nil, err
    elseif revision and not has_listener(node, name, event) then
      found[#found + 1] = { 1, object.IF.revision, key, false, revision }
    end
  end
  return found
end

local function withdraw_from(node, emitter, events)
  local box = core.object_new(node, object.number("emitter"), emitter.name, emitter.options, codecs.raw.core, codecs.msgpack.core)
  local closing <close> = setmetatable({}, { -- luacheck: ignore 211
    __close = function()
      core.object_close(box)
    end,
  })
  local conditions, problem = (events and find_events or find)(node, box, emitter.name, events)
  if not conditions then
    return nil, problem
  end
  for _, condition in ipairs(conditions) do
    local remove = { 1, object.ops("emitter").remove, condition[3], false, false }
    local done, err = core.command(node, node.cluster_settings.request_timeout, false, { box }, condition, remove)
    if done == nil then
      return nil, err
    end
  end
  return true
end

local function withdraw_all(node)
  local ok, err = core.cluster_wait(node, "ready", 60)
  if ok then
    ok, err = core.cluster_wait(node, "barrier", node.cluster_settings.request_timeout)
  end
  for _, found in ipairs(ok and core.cluster_objects(node) or {}) do
    if ok and found.kind == "emitter" then
      ok, err = withdraw_from(node, found)
    end
  end
  return ok, err
end

---Remove them in a separate task, which tries until it is done or the node is closed.
---@param node holt.Node
---@param closed? holt.SharedEmitter Only those of this handle. A client has a new id in each process, and so needs no more.
function M.withdraw(node, closed)
  local function try()
    if closed then
      return withdraw_from(node, { name = closed.name, options = closed.agreement }, closed.listeners)
    end
    return withdraw_all(node)
  end
  core.go_quiet(function()
    while node:is_open() and not try() do
      core.sleep(ASK_AGAIN)
    end
  end)
end

return M
