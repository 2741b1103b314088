--- Removes subscriptions of this member that have no listener: they are from its previous process, or their
-- subscribers have ended without a call that could wait.
-- Every process of a member with a data folder has the same id, so the log alone cannot tell them apart.
-- @module holt.emitter.stale
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local defer = require("holt.util.defer")
local early = require("holt.emitter.early")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local object = require("holt.objects.object")
local startup = require("holt.script.startup")

local M = {}

local ASK_AGAIN = 0.5 -- seconds
local BATCH = 256 -- removals in one commit
local GONE = { wrong_kind = true, option_conflict = true } -- Another object has the emitter's name.

local function has_listener(node, name, event)
  local inbox = (node.inboxes or {})[name]
  return inbox and inbox.subscribers[event]
end

-- Each removal is conditional on the entry's revision, which a new subscription changes. A read may wait, so the listener is
-- looked for after it. False: a condition has failed.
local function remove_unheard(node, name, box, events)
  local unchanged, removals = {}, {}
  for i, event in ipairs(events) do
    local key = core.subscription_key(core.cluster_self(node) or 0, event)
    local revision, err = core.object_item(box, key)
    if not revision and err then
      return nil, err
    elseif revision and not has_listener(node, name, event) then
      table.move({ 1, object.IF.revision, key, false, revision }, 1, 5, #unchanged + 1, unchanged)
      table.move({ 1, object.ops("emitter").remove, key, false, false }, 1, 5, #removals + 1, removals)
    end
    if removals[1] and (i % BATCH == 0 or i == #events) then
      local is_done, problem = core.command(node, node.cluster_settings.request_timeout, false, { box }, unchanged, removals)
      if not is_done then
        return is_done, problem
      end
      unchanged, removals = {}, {}
    end
  end
  return true
end

local function withdraw_from(node, emitter, events)
  local box = core.object_new(node, object.number("emitter"), emitter.name, emitter.options, codecs.raw.core, codecs.raw.core)
  local _ <close> = defer(core.object_close, box)
  if not events then
    local list = core.emitter_list(box, nil, core.cluster_self(node) or 0)
    if not list then
      return false
    end
    events = {}
    for i = 1, #list, 4 do
      events[list[i]] = true
    end
  end
  local is_done, err = remove_unheard(node, emitter.name, box, lists.keys(events))
  return is_done or is_done == nil and GONE[assert(err).code]
end

local function try(node, emitter, events)
  local ok = core.cluster_wait(node, "ready", 60) and core.cluster_wait(node, "barrier", node.cluster_settings.request_timeout)
  if emitter then
    return ok and withdraw_from(node, { name = emitter.name, options = emitter.agreement }, events)
  end
  for _, found in ipairs(ok and core.cluster_objects(node, nil, false, object.number("emitter")) or {}) do
    ok = ok and withdraw_from(node, found)
  end
  return ok
end

---Wait until the writes that this node has sent are applied. A barrier can overtake them, so this sends a write whose condition fails.
---@param emitter holt.SharedEmitter It may be closed.
---@param event string
function M.await_earlier_writes(emitter, event)
  local node = emitter.node
  while node:is_open() do
    local box = core.object_new(node, object.number("emitter"), emitter.name, emitter.agreement, codecs.raw.core, codecs.raw.core)
    local _ <close> = defer(core.object_close, box)
    local key = core.subscription_key(core.cluster_self(node) or 0, event)
    local never = { 1, object.IF.revision, key, false, math.maxinteger }
    local _, err = core.command(node, math.huge, false, { box }, never, { 1, object.ops("emitter").remove, key, false, false })
    if not errors.is_transient(err) then
      return
    end
    core.sleep(ASK_AGAIN)
  end
end

---Remove them in a separate task, which tries until it is done or the node is closed.
---@param node holt.Node
---@param emitter? holt.SharedEmitter Only those of this emitter …
---@param events? table<string, true> … and these events.
function M.withdraw(node, emitter, events)
  core.go_quiet(function()
    if not emitter and startup.awaits_top_level(node) then -- The script may subscribe again, and its events are kept until then.
      startup.wait_for(node)
    end
    while node:is_open() and not try(node, emitter, events) do
      core.sleep(ASK_AGAIN)
    end
    if not emitter then
      early.finish(node)
    end
  end)
end

return M
