--- Asks a node of this machine for its status and its readiness.
-- @module holt.cli.lib.launch.probe
local control = require("holt.control")
local core = require("holt.core")
local defer = require("holt.util.defer")
local questions = require("holt.control.questions")

local M = {}

local TIMEOUT = 2 -- seconds

---The result of `node:status()`, with one more field.
---@class holt.ProbedStatus
---@field name string
---@field data? string|false
---@field cluster? table
---@field members? table[]
---@field peers table[]
---@field start_finished boolean
---@field unready string|false Why the check of /ready fails.

---@param path? string Of a control socket.
---@return holt.ProbedStatus|nil status Nil if no node answers there.
function M.status(path)
  local client = path and control.connect(path, TIMEOUT)
  if not client then
    return nil
  end
  local _ <close> = defer(client.close, client)
  local unready = client:request({ op = "eval", code = questions.UNREADY }, TIMEOUT)
  local status = unready and client:request({ op = "status" }, TIMEOUT)
  if not status or not status.name then
    return nil
  end
  status.unready = unready[1]
  return status
end

---@param path string Of a control socket.
---@return string|nil directory The node's data directory.
function M.data_directory(path)
  local client = control.connect(path, TIMEOUT)
  if not client then
    return nil
  end
  local _ <close> = defer(client.close, client)
  local answer = client:request({ op = "eval", code = questions.DATA }, TIMEOUT)
  return answer and answer[1] or nil
end

---The default control socket of the node with this name, if a process listens there.
---@param name string
---@return string|nil
function M.socket_of(name)
  local path = core.control_path(name)
  if path and core.control_pid(path) then
    return path
  end
  return nil
end

---Whether another process has the control socket of a node that this launcher does not run, as after `holt up --only`.
---@param node holt.PlannedNode
---@return boolean
function M.runs_elsewhere(node)
  return not node.env.HOLT_CONTROL and M.socket_of(node.name) ~= nil
end

---@param status holt.ProbedStatus
---@return integer count Of the node's links that are up.
function M.link_count(status)
  local count = 0
  for _, peer in ipairs(status.peers) do
    if peer.up then
      count = count + 1
    end
  end
  return count
end

return M
