--- Watching from outside what a node's handlers would get: events of a pattern, changes of a shared object. The node's own events are
-- among them.
-- @module holt.objects.observe
local core = require("holt.core")
local emitter = require("holt.script.emitter")
local errors = require("holt.errors")
local must = require("holt.util.must")
local registry = require("holt.objects.registry")

local M = {}

-- The names of what each kind of change comes with.
local FIELDS = {
  insert = { "key", "value" },
  update = { "key", "old", "value" },
  remove = { "key", "old" },
  expire = { "key", "old" },
}
local KINDS = {
  map = FIELDS,
  remote_map = FIELDS,
  record = FIELDS,
  queue = { add = { "value" }, remove = { "value" } },
  counter = { update = { "value" } },
}

-- Whether a subject is one of a pattern: * stands for one word, > for one or more at the end.
function M.covers(pattern, subject)
  local next_word = subject:gmatch("[^.]+")
  for wanted in pattern:gmatch("[^.]+") do
    local word = next_word()
    if not word then
      return false
    elseif wanted == ">" then
      return true
    elseif wanted ~= "*" and wanted ~= word then
      return false
    end
  end
  return next_word() == nil
end

local function watch_events(node, pattern, tell)
  local problem = core.subject_problem(pattern, true)
  if problem then
    error(errors.new("invalid", problem), 0)
  end
  local function on_event(...)
    local event = core.event()
    tell({ type = "event", subject = event.subject, origin = event.origin }, select("#", ...), ...)
  end
  local subscription = must(node:subscribe(pattern, on_event, { own = true }))
  return function()
    subscription:close()
  end, { what = "events", name = pattern }
end

local function watch_object(node, found, tell)
  if not KINDS[found.kind] then
    local hint = found.kind == "emitter" and "subscribe to it in a script" or "node:holders lists its holders"
    error(errors.new("unsupported", ("%s '%s' has no changes to watch; %s"):format(found.kind, found.name, hint)), 0)
  end
  local handle, is_new = must(node:object(found.name, { linearizable = false }))
  local handlers = {}
  for _, name in ipairs(handle.spec.events) do
    local fields = KINDS[found.kind][name] or {}
    handlers[name] = function(...)
      tell({ type = "change", change = name, fields = fields }, #fields, ...)
    end
    if name ~= "close" then
      emitter.add_own(handle.events, name, handlers[name])
    end
  end
  return function()
    for name, handler in pairs(handlers) do
      handle:off(name, handler)
    end
    if is_new then
      handle:close()
    end
  end, { what = found.kind, name = found.name }
end

---Begin to watch `request.name`: an object where there is one of this name, else a pattern of subjects.
---@param node holt.Node
---@param request { name: string, only?: "events"|"object", flush?: number } `flush`: seconds to wait until other nodes know the pattern.
---@param tell fun(item: table, count: integer, ...: any) Gets each with its values.
---@return fun() stop
---@return { what: string, name: string }
function M.start(node, request, tell)
  local name = request.name
  if type(name) ~= "string" then
    error(errors.new("invalid", "watch needs \"name\", a pattern or an object"), 0)
  end
  local may_be_object = request.only ~= "events" and node.cluster_settings.has_cluster
  local found = may_be_object and must(registry.find(node, name, request.only == "object"))
  if not found and request.only == "object" then
    error(errors.new("not_found", ("there is no object '%s'"):format(name)), 0)
  end
  local stop, about = (found and watch_object or watch_events)(node, found or name, tell)
  if found then
    core.cluster_objects(node, name) -- a client's member answers after it has begun to send changes
  elseif request.flush then
    node:flush(request.flush)
  end
  return stop, about
end

return M
