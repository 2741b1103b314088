--- Finding out whether this node may write an object, before the first write of an operation that writes several times.
-- @module holt.objects.permission
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local object = require("holt.objects.object")

local M = {}

---A condition that no object meets. A command with it passes every check on its way, and then changes nothing.
M.NEVER = { 1, object.IF.unchanged, false, false, math.maxinteger }

---Whether the rules of the node's certificate forbid a write. Its peers enforce them, and none does so for a leader or over a link without
---TLS. So only a trial, which is a write with a condition that fails, shows whether the cluster would refuse it.
---@param node holt.Node
---@param name string
---@return boolean
function M.is_in_doubt(node, name)
  return node.own_rules ~= nil and not node.own_rules:allow("write", name)
end

---Raise the error of a trial, if the cluster has denied it or has not answered.
---@param err? any
function M.heed(err)
  if errors.is(err) and errors.is_transient(err, "denied") then
    error(err, 0)
  end
end

---Raises `denied` if the cluster would refuse a write.
---@param node holt.Node
---@param kind string
---@param name string
---@param timeout? number
function M.check_write(node, kind, name, timeout)
  if not M.is_in_doubt(node, name) then
    return
  end
  timeout = timeout or node.cluster_settings.request_timeout
  local box = core.object_new(node, object.number(kind), name, "", codecs.raw.core, codecs.raw.core, timeout)
  local _, err = object.submit(node, core.now() + timeout, false, { box }, M.NEVER, {})
  core.object_close(box)
  M.heed(err)
end

return M
