--- Checks a node's events against its own certificate, since its peers drop a forbidden event, and `node:emit` does not wait for them.
-- @module holt.api.emit_rules
local core = require("holt.core")
local errors = require("holt.errors")
local lists = require("holt.util.lists")

local M = {}

-- Whether an event can arrive although the certificate denies it: at the node's own handlers, by a bridge, or without TLS.
---@param node holt.Node
---@return boolean
local function can_bypass_rules(node)
  local has_bridge = rawget(node, "emit") ~= nil
  if node.hears_own or has_bridge then
    return true
  end
  local accept_plain = node:settings().accept_plain
  if accept_plain and accept_plain.value then -- The event is buffered for a peer without TLS that is down.
    return true
  end
  return lists.any(core.node_peers(node), function(link) return link.up and not link.encrypted end)
end

---Raises `denied` if the node's certificate forbids the subject, and the event cannot arrive in another way.
---@param node holt.Node
---@param subject string
---@param is_imported? boolean All of the node's handlers receive the event, not only those with `own`.
---@return boolean is_allowed If false, only the peers with TLS drop the event.
function M.check(node, subject, is_imported)
  if not node.own_rules or node.own_rules:allow("emit", subject) then
    return true
  end
  local is_handled_here = is_imported and core.node_has_handler(node, subject)
  if is_handled_here or can_bypass_rules(node) then
    return false
  end
  local text = "the certificate of node %s does not allow 'emit %s'; holt keys renew gives it other rules"
  error(errors.new("denied", text:format(node.name, subject)), 0)
end

---The number of events that the node has emitted in vain, because its certificate forbids their subjects.
---@param node holt.Node
---@return integer
function M.count_denied(node)
  local count = core.node_forbidden_emits(node)
  if count == 0 or can_bypass_rules(node) then
    return 0
  end
  return count
end

return M
