--- Finding out whether this node may write an object, before the first write of an operation that writes several times.
-- @module holt.objects.permission
local codecs = require("holt.objects.codecs")
local core = require("holt.core")
local errors = require("holt.errors")
local object = require("holt.objects.object")

local M = {}

---A condition that no object meets. A command with it passes every check on its way, and then changes nothing.
M.NEVER = { 1, object.IF.unchanged, false, false, math.maxinteger }

---Raises `denied` if the cluster would refuse a write. The node's peers enforce the rules of its certificate, and none does so for a
---leader or over a link without TLS. So the cluster is asked about a write that these rules forbid.
---@param node holt.Node
---@param kind string
---@param name string
---@param timeout? number
function M.check_write(node, kind, name, timeout)
  if not node.own_rules or node.own_rules:allow("write", name) then
    return
  end
  timeout = timeout or node.cluster_settings.request_timeout
  local box = core.object_new(node, object.number(kind), name, "", codecs.raw.core, codecs.raw.core, timeout)
  local ok, err = object.submit(node, core.now() + timeout, false, { box }, M.NEVER, {})
  core.object_close(box)
  if ok == nil and errors.is_transient(err, "denied") then
    error(err, 0)
  end
end

return M
