--- The handles of objects that the script has not opened. Calls share them, and a member keeps some for later calls.
-- An idle handle follows no changes and has no task, so a stop or a reload need not close it. A client keeps none: it cannot check one.
-- @module holt.api.handles
local core = require("holt.core")
local indexed_list = require("holt.util.indexed_list")
local registry = require("holt.objects.registry")

local M = {}

local KEPT_MAX = 256

---@alias holt.api.HandlePool { by_name: table<string, holt.api.SharedHandle>, kept: holt.IndexedList }
---@alias holt.api.SharedHandle { handle: any, pool: holt.api.HandlePool, users: integer, is_dropped?: boolean, checked_at?: integer }

local pools = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, holt.api.HandlePool>

---Whether this node holds the object, with the kind and the codecs of the handle.
---@param handle any
---@return boolean
local function is_current(handle)
  local size, revision = core.object_size(handle[1], true)
  return size ~= nil and revision > 0
end

---Do not keep a handle: it closes with its last user.
---@param shared holt.api.SharedHandle
local function drop(shared)
  local by_name, name = shared.pool.by_name, shared.handle.name
  shared.pool.kept:remove(shared)
  shared.is_dropped = true
  if shared.users == 0 then
    shared.handle:close()
  end
  if shared.users == 0 and by_name[name] == shared then
    by_name[name] = nil
  end
end

---Use the handle of an earlier call, if `node:object` would make an equal one now. The caller releases it.
---@type fun(node: holt.Node, kind: string, name: string): holt.api.SharedHandle|nil
function M.reuse(node, kind, name)
  local shared = pools[node] and pools[node].by_name[name]
  if not (shared and shared.handle.kind == kind and is_current(shared.handle)) then
    return nil
  elseif shared.checked_at ~= registry.count and registry.has_name(node, name) then
    return nil
  elseif shared.users == 0 and kind == "queue" then
    shared.handle.internal.refresh(shared.handle)
  end
  shared.users, shared.checked_at = shared.users + 1, registry.count
  return shared
end

---Use a new handle, or in its place an equal one that other calls are using. The caller releases it.
---@param handle any
---@param is_private? boolean The handle may lack its codec, so no other call gets it.
---@return holt.api.SharedHandle
function M.adopt(handle, is_private)
  local pool = pools[handle.node] or { by_name = {}, kept = indexed_list.new() }
  pools[handle.node] = pool
  local shared, former = { handle = handle, pool = pool, users = 1, is_dropped = is_private }, pool.by_name[handle.name]
  local is_alike = former and former.handle.kind == handle.kind and former.handle.agreement == handle.agreement
  if is_private then
    return shared
  elseif is_alike and former.users > 0 then
    handle:close()
    former.users = former.users + 1
    return former
  elseif former then
    drop(former)
  end
  pool.by_name[handle.name] = shared
  return shared
end

---@param shared holt.api.SharedHandle One that is in use, and not private.
---@return boolean
function M.is_replaced(shared)
  return shared.pool.by_name[shared.handle.name] ~= shared
end

---@param shared holt.api.SharedHandle
---@param may_idle? boolean The call has not made the handle follow the changes of its object.
function M.release(shared, may_idle)
  local kept = shared.pool.kept
  shared.users = shared.users - 1
  if not may_idle or shared.is_dropped or not is_current(shared.handle) then
    drop(shared)
  elseif not kept:has(shared) then
    kept:add(shared)
  end
  if shared.users == 0 and shared.handle.kind == "queue" and not shared.is_dropped then
    shared.handle.job_waits:leave()
  end
  if kept.count > KEPT_MAX then
    drop(kept:next())
  end
end

return M
