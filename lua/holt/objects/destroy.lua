--- Destroy an object by its name alone, whatever its kind and codecs: for `holt destroy`.
-- @module holt.objects.destroy
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local object = require("holt.objects.object")
local registry = require("holt.objects.registry")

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
  local found, problem = registry.find(node, name, true)
  local kind = found and found.kind
  if problem then
    return nil, problem
  elseif not kind then
    return errors.fail("not_found", ("there is no object '%s'"):format(tostring(name)))
  elseif kind == "semaphore" and not request.is_forced then
    return errors.fail("locked", ("'%s' is held, and ends when it is released; --force takes it from its holders"):format(name))
  end
  local served = kind == "remote_map" and not request.is_forced and registry.open_objects(node, kind, name)[1]
  if served then
    ok, err = served:destroy({ timeout = math.max(0, deadline - core.now()) })
  else
    local box = core.object_new(node, object.number(kind), name, "", codecs.raw.core, codecs.raw.core, timeout)
    ok, err = object.submit(node, deadline, false, { box }, {}, { 1, object.ops(kind).destroy, false, false, false })
    core.object_close(box)
  end
  local may_be_gone = ok ~= nil or assert(err).code == "unknown"
  if may_be_gone and kind == "queue" then
    require("holt.workflow.orphans").note_removal(node, name)
  end
  if ok == nil then
    return nil, err
  end
  return true
end
