--- A client that has only the right `produce` to a queue may not read it, and asks its member for the codec and the options.
-- The other side is holt.backend.server.producers.
-- @module holt.backend.client.producer
local ask = require("holt.backend.client.ask")
local snapshots = require("holt.backend.client.snapshot")
local targets = require("holt.backend.client.target")

local M = {}

---@param node holt.Node
---@param name string
---@param right "read"|"write"
---@return boolean
function M.only_produces(node, name, right)
  local rules = node.own_rules
  return rules ~= nil and rules:allow("produce", name) and not rules:allow(right, name)
end

---@param node holt.Node
---@param name string
---@return holt.ProducerView|nil
---@return holt.Error? err
function M.describe(node, name)
  local target = targets.named(node, "object", name)
  local timeout = target and snapshots.take_timeout(target) or node.cluster_settings.request_timeout
  return ask.call(node, timeout, "producers.describe", name)
end

return M
