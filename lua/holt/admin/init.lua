--- The option `admin`. Every node serves its direct subject, so that one without the option can refuse and log a remote verb.
-- @module holt.admin
local core = require("holt.core")
local protocol = require("holt.admin.protocol")

local M = {}

---@param admins string[]
---@param has_keys boolean
---@return string|nil problem
function M.problem(admins, has_keys)
  for _, name in ipairs(admins) do
    if not name:find("^[^%s%c#*,]+$") then
      return ("option 'admin': '%s' is not the name of a certificate; name each operator, as in --admin ada --admin bob"):format(name)
    end
  end
  if admins[1] and not has_keys then
    return "option 'admin' names certificates, so the node needs keys; add --keys FILE, or leave it out"
  end
end

---@param node holt.Node
---@param admins string[]
function M.start(node, admins)
  local server ---@type holt.admin.Server|nil
  core.node_use_codec(node, core.constants.codec.msgpack, protocol.PREFIX .. "*")
  assert(core.node_serve(node, protocol.PREFIX .. node.boot, function(request)
    server = server or require("holt.admin.server").new(node, admins)
    return server:answer(request)
  end, nil, true))
end

return M
