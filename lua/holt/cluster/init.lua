--- A node's place in its cluster: settings, events and membership. What builds on the cluster registers here.
-- holt.node takes the methods of this module into its own class.
-- @module holt.cluster
local clock = require("holt.cluster.clock")
local events = require("holt.cluster.events")
local membership = require("holt.cluster.membership")
local quota = require("holt.cluster.quota")
local scrub = require("holt.cluster.scrub")
local settings = require("holt.cluster.settings")
local tables = require("holt.util.tables")
local version = require("holt.cluster.version")

local M = {
  methods = membership.methods,
  check_member = membership.check_member,
}
M.methods.lift_hold = version.lift_hold
M.methods.scrub = scrub.scrub
M.methods.set_quota = quota.set
M.methods.time = clock.time

---@class holt.ClusterExtension
---@field methods table<string, function> Further methods of a node.
---@field attach fun(node: holt.Node) The node is being made.
---@field joined fun(node: holt.Node) It has joined; its listeners hear that afterwards.
---@field led fun(node: holt.Node) It has found a leader.
---@field replaced fun(node: holt.Node) The cluster of this client has gone back, or an unrelated one has replaced it.
---@field leaving fun(node: holt.Node, deadline: number): holt.Guard It is about to leave. The result is closed when that has ended.
---@field closed fun(node: holt.Node) It is closed for good.

---Extend the members of every cluster. Call it before holt.node takes the methods.
---@param extension holt.ClusterExtension
function M.register(extension)
  table.insert(events.observers, extension)
  membership.before_leave = extension.leaving
  tables.assign(M.methods, extension.methods)
end

---Give a node that is being made the fields of the cluster and of its extensions.
---@param node holt.Node
---@param given table The settings of the node.
function M.attach(node, given)
  settings.attach(node, given)
  for _, extension in ipairs(events.observers) do
    extension.attach(node)
  end
end

return M
