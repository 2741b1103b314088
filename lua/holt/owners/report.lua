--- What an owning node tells other nodes about its keys, for `holt owners` and the dashboard.
--
-- The request goes to the subject that takes the calls of the map, so it needs no further route and no further permission. It has
-- `REQUEST` in the place of the key.
-- @module holt.owners.report
local core = require("holt.core")
local errors = require("holt.errors")
local register = require("holt.owners.register")

local M = {}

---No encoded key has this value.
M.REQUEST = true

---@class holt.OwnerReport
---@field node string
---@field keys integer
---@field failing integer
---@field failing_keys? holt.FailingKey[]
---@field state? string Of the key that the request names, if the node has it.
---@field error? string Of that key.

---@param host holt.OwnerHost
---@param encoded_key? string
---@return holt.OwnerReport
function M.answer(host, encoded_key)
  local owned = host:status()
  local report = { node = host.node.name, keys = owned.keys, failing = owned.failing or 0, failing_keys = owned.failing_keys }
  if type(encoded_key) == "string" then
    report.state, report.error = host:state_of(encoded_key)
  end
  return report
end

---@param err any What the call has returned.
---@param timeout number
---@return holt.Error
local function explain(err, timeout)
  if err.code == "timeout" then
    return errors.new("timeout", ("no answer within %g s: it is busy, frozen or cut off"):format(timeout))
  elseif err.code == "no_responder" then
    return errors.new("no_responder", "it is not running, or no link leads to it")
  end
  return err
end

---Ask the node that has made an offer.
---@param node holt.Node
---@param name string Of the map.
---@param offer_id string
---@param timeout number
---@param encoded_key? string
---@return holt.OwnerReport|nil
---@return holt.Error? err Its message is about "it", the other node.
function M.ask(node, name, offer_id, timeout, encoded_key)
  local subject = register.subject_of(name, offer_id)
  if node.own_rules and not node.own_rules:allow("call", subject) then
    return errors.fail("denied", ("asking it needs the permission 'call %s'"):format(register.subject_of(name, "*")))
  end
  local report, err = core.node_call(node, subject, timeout, M.REQUEST, encoded_key)
  if report == nil then
    return nil, explain(err, timeout)
  end
  return report
end

return M
