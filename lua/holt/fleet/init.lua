--- The fleet: what the cluster knows about each of its clients, also while they are away.
--
-- A client reports on itself (reporter.lua). Its member writes that, with the state of the link, into a shared map (recorder.lua,
-- records.lua), from which any node makes the list (list.lua). This module starts the first two when they are needed.
-- @module holt.fleet
local core = require("holt.core")
local layout = require("holt.fleet.layout")

local M = {}

require("holt.backend.server.parts").register("fleet", "holt.fleet.server")

local LINK_NOTICES = { initialized = "linked", disconnect = "unlinked", close = "unlinked", namesake = "refused_namesake" }
local MEMBER_NOTICES = { joined = true, leader = true, member_left = true, disconnect = true, initialized = true }

---@class holt.Node
---@field fleet_reporter? holt.FleetReporter At a client, while it has a link.
---@field first_linked? number At a client, by `core.now`.
---@field fleet_recorder? holt.FleetRecorder At a member of a cluster that has clients.

---@param node holt.Node
---@return holt.FleetRecorder
local function recorder_of(node)
  node.fleet_recorder = node.fleet_recorder or require("holt.fleet.recorder").start(node)
  return node.fleet_recorder
end

---@param node holt.Node
local function stop_reporter(node)
  if node.fleet_reporter then
    node.fleet_reporter.task:cancel()
    node.fleet_reporter = nil
  end
end

---@param node holt.Node
---@param kind string
local function tell_client(node, kind)
  if LINK_NOTICES[kind] then
    stop_reporter(node)
  end
  if kind == "initialized" and node:is_open() then
    node.fleet_reporter = require("holt.fleet.reporter").start(node)
  end
end

---@param node holt.Node
---@param kind string
---@param peer? holt.Peer
---@param told table
local function tell_member(node, kind, peer, told)
  if peer and peer.is_client then
    if LINK_NOTICES[kind] then
      local recorder = recorder_of(node)
      recorder[LINK_NOTICES[kind]](recorder, peer, told)
    end
  elseif MEMBER_NOTICES[kind] and (node.fleet_recorder or layout.exists(node)) then
    recorder_of(node):survey_soon()
  end
end

---Take a notice of the runtime.
---@param node holt.Node
---@param kind string
---@param peer? holt.Peer
---@param told table
function M.tell(node, kind, peer, told)
  if kind == "closed" then
    stop_reporter(node)
    if node.fleet_recorder then
      node.fleet_recorder:stop()
    end
    if node._fleet_index then
      require("holt.fleet.troubles").stop(node)
    end
  elseif node.backend.has_one_link then
    tell_client(node, kind)
  elseif node.cluster_settings.has_cluster and core.node_is_open(node) then
    tell_member(node, kind, peer, told)
  end
end

---The node is about to say goodbye.
---@param node holt.Node
function M.closing(node)
  if node.fleet_reporter then
    node.fleet_reporter:report_last()
  end
end

return M
