--- The graceful shutdown of a node.
-- @module holt.node.shutdown
local arguments = require("holt.util.arguments")
local cluster_status = require("holt.cluster.status")
local core = require("holt.core")
local drain = require("holt.script.drain")
local errors = require("holt.errors")
local exit = require("holt.node.exit")
local fields = require("holt.node.fields")
local fleet = require("holt.fleet")
local lanes = require("holt.script.lane")
local lists = require("holt.util.lists")
local nodes = require("holt.script.nodes")
local otlp = require("holt.otlp")
local peers = require("holt.link.peers")
local scope = require("holt.script.scope")

local M = {}

local HOLD_MAX = 0.5 -- seconds that a closing node leaves events unhandled while it waits for a connected peer
local LET_GO = 10 -- seconds until a folder that is not let go of is not waited for any longer
local LET_GO_UNFIT = 1 -- the same at a stalled member or journal, whose disk may hang
-- Seconds between two checks whether the folder is released. The disk threads outlive the node, which sends no notice once it is closed.
local RELEASE_POLL = 0.002
local LAST_STEPS = 0.2 -- Seconds of the timeout of a close that are left for the steps after the wait for its checkpoint.

local Node = {}
M.methods = Node

-- Two nodes that close at once would each wait for the other to acknowledge the events that it holds back.
local function end_hold(node)
  local function awaits_peer()
    return lists.any(core.node_peers(node), function(peer) return peer.up and peer.buffered > 0 end)
  end
  while node[fields.SETTINGS].name or node[fields.KEYS] do -- no peer keeps events for a node with a random name
    core.sleep(HOLD_MAX)
    if awaits_peer() then
      break
    end
  end
  core.node_hold(node, false)
end

---@param node table
---@return boolean
local function is_stalled(node)
  for _, log in pairs(node.journals_open) do
    local status = core.journal_status(log[1])
    if status and status.problem_code == "stalled" then
      return true
    end
  end
  return core.cluster_is_unfit(node)
end

---Keep voting and serving while other nodes drain, and would lose their quorum without this member.
---@param node holt.Node
local function keep_quorum(node)
  local function may_close()
    return core.now() >= drain.deadline_of(node) or not core.cluster_is_needed(node)
  end
  if not may_close() then
    cluster_status.wait_until(node, may_close, drain.deadline_of(node))
  end
end

local function close(node, folders)
  local is_last = true
  for other in pairs(nodes.open) do
    is_last = is_last and (other == node or drain.is_draining(other))
  end
  drain.node(node, is_last)
  keep_quorum(node)
  local seconds = drain.time_left(node)
  fleet.closing(node)
  if exit.report_denied(node) > 0 then
    core.count_failure()
  end
  local let_go = is_stalled(node) and LET_GO_UNFIT or LET_GO
  local holding = core.go_quiet(end_hold, node)
  node[peers.CHANGED]:wake_all() -- The waiting tasks run when the next call has begun to close the node.
  local is_closed, err = core.node_close(node, true, seconds)
  holding:cancel()
  holding:join()
  local data, deadline = node[fields.SETTINGS].data, core.now() + let_go
  while data and core.has_folder(data, folders) and core.now() < deadline do -- so that the next may have it
    core.sleep(RELEASE_POLL)
  end
  if is_last and scope.process.state == "active" then -- The script may exit next. A stop flushes at its own end.
    otlp.flush()
  end
  return is_closed, err
end

---Take nothing new, let work under way end, give back jobs and locks, and wait until peers have acknowledged all events, including peers
---that are still being dialled or briefly away. When `drain_timeout` is over, each remaining step still gets a second. Then say goodbye,
---close, and release the data folder for the next node.
function Node:close(opts)
  local timeout = arguments.trailing_timeout("node:close", opts)
  local closing = self[fields.CLOSING]
  if timeout then
    core.node_confirm_within(self, timeout - math.min(timeout / 2, LAST_STEPS))
  end
  if closing and closing:status() == "done" then
    return true
  elseif not closing then
    closing = core.go(close, self, core.folders_opened()) -- those that come later are of others
    self[fields.CLOSING] = closing
  elseif not self:is_open() then
    core.node_close(self, false)
  elseif (scope.context() or {}).role ~= "work" then
    drain.hurry(self)
    cluster_status.wake(self)
  end
  lanes.end_turn(self)
  local ok, is_closed, err = drain.join(closing, timeout)
  local is_late = errors.has_code(is_closed, "timeout")
  if timeout and is_late then
    return errors.fail("timeout", ("node '%s' has not closed within %g s; it continues to close"):format(self.name, timeout))
  elseif not ok then
    error(is_closed, 0)
  elseif not is_closed then
    return nil, err
  end
  return true
end

---Whether it is open.
function Node:is_open()
  return core.node_is_open(self)
end

return M
