--- Destroy an object by its name alone, whatever its kind and codecs: for `holt destroy`.
-- @module holt.objects.destroy
local classes = require("holt.objects.classes")
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local kinds = require("holt.objects.object.kinds")
local lists = require("holt.util.lists")
local object = require("holt.objects.object")
local registry = require("holt.objects.registry")

---@class holt.DestroyRequest
---@field name string
---@field is_forced? boolean
---@field deadline number

---@alias holt.Removal fun(): any, holt.Error? Removes the object from the cluster's state. The first result is nil if that has failed.

---Wait for the options and initial values that new handles are storing, which would create the object again.
---@param node holt.Node
---@param name string
---@param deadline number
local function await_handles(node, name, deadline)
  for _, kind in ipairs(lists.keys(kinds.KINDS)) do
    for _, handle in ipairs(registry.open_objects(node, kind, name)) do
      if handle.is_beginning then
        handle.begun:wait(math.max(0, deadline - core.now()))
      end
    end
  end
end

---@param node holt.Node
---@param request { name: string, is_forced?: boolean, timeout?: number }
---@return true|nil ok
---@return holt.Error? err
return function(node, request)
  local name, timeout = request.name, request.timeout or node.cluster_settings.request_timeout
  local deadline = core.now() + timeout
  local ok, err = node:barrier(timeout)
  if not ok then
    return nil, err
  end
  await_handles(node, name, deadline)
  local found, problem = registry.find(node, name, true)
  local kind = found and found.kind
  if problem then
    return nil, problem
  elseif not kind then
    return errors.fail("not_found", ("there is no object '%s'"):format(tostring(name)))
  elseif kind == "semaphore" and not request.is_forced then
    return errors.fail("locked", ("'%s' is held, and ends when it is released; --force takes it from its holders"):format(name))
  end
  local function remove()
    local box = core.object_new(node, object.number(kind), name, "", codecs.raw.core, codecs.raw.core, timeout)
    local done, failure = object.submit(node, deadline, false, { box }, {}, { 1, object.ops(kind).destroy, false, false, false })
    core.object_close(box)
    return done, failure
  end
  local destroy = classes.of(kind).destroy
  if destroy then
    ok, err = destroy(node, { name = name, is_forced = request.is_forced, deadline = deadline }, remove)
  else
    ok, err = remove()
  end
  if ok == nil then
    return nil, err
  end
  return true
end
