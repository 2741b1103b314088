--- Destroy an object by its name alone, whatever its kind and codecs: for `holt destroy`.
-- @module holt.objects.destroy
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local object = require("holt.objects.object")
local registry = require("holt.objects.registry")

-- Have the leader clear the store of a remote map that this node has not open. A map that no script serves any more must still go,
-- and a lost store may be another cluster's by now: so only a store that answers a read is cleared.
---@param node holt.Node
---@param name string
---@param deadline number
---@return holt.Error|nil
local function clear_store(node, name, deadline)
  local map <close> = require("holt.remote_map").by_name(node, name)
  local problem ---@type holt.Error?
  if node:is_leader() then
    problem = errors.new("not_found", "the leader's script does not have the map open")
  else
    local left = math.max(0, deadline - core.now())
    problem = select(2, map:sync(math.min(left, map.timeout) / 2))
  end
  if problem then
    core.log("warn", ("%s: destroy leaves the entries of remote_map '%s' in its store: %s"):format(node.name, name, problem.message))
    return nil
  end
  local _, err = map:clear({ timeout = math.max(0, deadline - core.now()) })
  if err then
    err.outcome = nil -- It would be that of the first step alone.
  end
  return err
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
  local found, problem = registry.find(node, name, true)
  local kind = found and found.kind
  if problem then
    return nil, problem
  elseif not kind then
    return errors.fail("not_found", ("there is no object '%s'"):format(tostring(name)))
  elseif kind == "semaphore" and not request.is_forced then
    return errors.fail("locked", ("'%s' is held, and ends when it is released; --force takes it from its holders"):format(name))
  end
  local clears_store = kind == "remote_map" and not request.is_forced
  local served = clears_store and registry.open_objects(node, kind, name)[1]
  if clears_store and not served then
    err = clear_store(node, name, deadline)
    if err then
      return nil, err
    end
  end
  if served then
    ok, err = served:destroy({ timeout = math.max(0, deadline - core.now()) })
  else
    local box = core.object_new(node, object.number(kind), name, "", codecs.raw.core, codecs.raw.core, timeout)
    ok, err = object.submit(node, deadline, false, { box }, {}, { 1, object.ops(kind).destroy, false, false, false })
    core.object_close(box)
  end
  if kind == "queue" then
    require("holt.workflow.store.orphans").after_removal(node, name, ok ~= nil, ok == nil and err or nil)
  end
  if ok == nil then
    return nil, err
  end
  return true
end
