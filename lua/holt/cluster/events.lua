--- What the cluster tells a node: its events, and its lines in the log.
-- @module holt.cluster.events
local cluster_status = require("holt.cluster.status")
local core = require("holt.core")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local log_limit = require("holt.script.log_limit")
local offices = require("holt.cluster.office")
local peers = require("holt.link.peers")
local terms = require("holt.script.terms")

local M = {}

-- What node.events knows besides the events of the bus.
M.EVENTS = {
  "joined",
  "left",
  "rejoining",
  "follower",
  "candidate",
  "leader",
  "state_changed",
  "leader_changed",
  "member_joined",
  "member_left",
  "no_heartbeat_from",
  "unsynced_member",
  "commit",
  "heartbeat",
  "term",
  "quorum_lost",
  "quorum_regained",
  "lease_lost",
  "snapshot",
  "conf_changed",
  "disk_error",
  "changes_missed",
}

---@type holt.ClusterExtension[]
M.observers = {}

local function notify(what, node)
  for _, observer in ipairs(M.observers) do
    observer[what](node)
  end
end

-- A node that the cluster refuses keeps asking, and gets the same error each time.
local function complain(node, name, err)
  if not node.events:fire(name, err) and log_limit.is_due(node, err.message) then
    core.log("warn", ("%s: %s"):format(node.name, tostring(err)))
  end
end

-- A member that votes was started again with voter = false, which it cannot become by itself.
local function look_at_vote(node)
  if node.cluster_settings.voter == false and node:role() ~= "learner" then
    local text = "voter = false has no effect: '%s' is a member that votes; remove it (holt member remove %s): it joins again as a learner"
    complain(node, "error", errors.new("invalid", text:format(node.name, node.name)))
  end
end

M.tells = {}

function M.tells.state(node, _, told)
  local new, old = told.name, told.address
  if new == "leader" then
    offices.update(node, true)
  end
  if new == "follower" or new == "candidate" or new == "leader" then
    node.events:fire(new)
  end
  node.events:fire("state_changed", new, old)
  if new ~= "leader" then -- This comes last, so that the listeners of a term hear of its end.
    offices.update(node, false)
  end
end

-- Write a line to the log; `format` gets the name of the cluster, then the further arguments.
local function log(node, level, format, ...)
  local name = cluster_status.name(node)
  local text = format:format(name, ...)
  if name == "" then
    text = text:gsub("the cluster ''", "the cluster", 1)
  end
  core.log(level, ("%s: %s"):format(node.name, text))
end

-- The same with words that differ between members and clients.
local function say(node, what, ...)
  local words = node.backend.words[what]
  log(node, words[1], words[2], ...)
end

---@class holt.Node
---@field leader_changes? integer How often this node has found or lost a leader. A client loses it with its member.
---@field leaderless_since? number When this node has lost its leader, by `core.now`. Nil while it knows one.
---@field outage_ended_at? number When it has found its first leader, or one after more than OUTAGE seconds without.
---@field has_warned_of_quorum? boolean The log has a warning of a lost majority, which a line of the same level must withdraw.

local OUTAGE = 3 -- seconds; an ordinary election is shorter

---@param node holt.Node
---@param has_leader boolean
local function note_outage(node, has_leader)
  local now = core.now()
  local since = node.leaderless_since or now
  if not has_leader then
    node.leaderless_since = since
    return
  end
  node.leaderless_since = nil
  if not node.outage_ended_at or now - since > OUTAGE then
    node.outage_ended_at = now
  end
end

function M.tells.leader(node, _, told)
  node.leader_changes = (node.leader_changes or 0) + 1
  note_outage(node, told.name ~= nil)
  if told.name and node:is_open() then
    log(node, "info", "the cluster '%s' is led by %s", told.name == node.name and "this node" or told.name)
    notify("led", node)
  end
  node.events:fire("leader_changed", told.name, told.address)
end

function M.tells.joined(node)
  node.has_joined = true
  say(node, "joined")
  notify("joined", node)
  look_at_vote(node)
  node.events:fire("joined")
end

function M.tells.left(node)
  node.has_joined = false
  log(node, "info", "has left the cluster '%s'")
  if node:is_open() then -- otherwise it is closing, which has its own event
    node.events:fire("left")
  end
end

function M.tells.rejoining(node)
  node.has_joined = false
  say(node, "rejoining")
  node.events:fire("rejoining")
end

function M.tells.cluster_replaced(node)
  notify("replaced", node)
end

-- The members that this one is not linked to, by name.
local function missing(node)
  local members = (core.cluster_status(node) or {}).members or {}
  local names = lists.pluck(lists.filter(members, function(member) return not member.linked end), "name")
  return #names > 0 and table.concat(names, ", ")
end

function M.tells.quorum_lost(node)
  local status = core.cluster_status(node)
  local has_left = status and status.state == "left"
  if status and status.state == "connecting" then
    log(node, "warn", "no member of the cluster '%s' serves this client: %s", status.problem)
  elseif node:is_open() and not has_left then
    local names = missing(node)
    local _, certificate_problem = core.node_certificate(node)
    if names and certificate_problem then
      log(node, "warn", "this node reaches no majority of the cluster '%s'; not connected: %s; %s", names, certificate_problem)
    elseif names then
      log(node, "warn", "the cluster '%s' has lost its majority and takes no writes; not connected: %s; start them, or repair the network",
        names)
    else -- The others may have a majority without this node, for example after it was frozen.
      log(node, "warn", "this node has lost contact with the majority of the cluster '%s', and takes no writes; if this repeats, a "
        .. "link or machine may be too slow, so raise cluster.election_timeout on all members")
    end
    node.has_warned_of_quorum = true
  end
  node.events:fire("quorum_lost")
end

function M.tells.quorum_regained(node)
  log(node, node.has_warned_of_quorum and "warn" or "info", "the cluster '%s' has a majority again")
  node.has_warned_of_quorum = nil
  node.events:fire("quorum_regained")
end

function M.tells.conf_changed(node)
  node.events:fire("conf_changed")
end

-- Other members that join and leave after this node has joined.
local function log_other(node, format, name)
  if name ~= node.name and node.has_joined then
    log(node, "info", format, name)
  end
end

function M.tells.member_joined(node, _, told)
  node.member_names[told.number] = told.name
  log_other(node, "the cluster '%s' has admitted %s", told.name)
  node.events:fire("member_joined", told.name, ("%016x"):format(told.number))
end

function M.tells.member_left(node, _, told)
  peers.note_removal(node, told.name, told.address)
  log_other(node, "the cluster '%s' goes on without %s, which is no longer a member", told.name)
  node.events:fire("member_left", told.name, ("%016x"):format(told.number))
end

for _, name in ipairs({ "no_heartbeat_from", "unsynced_member" }) do
  M.tells[name] = function(node, _, told)
    node.events:fire(name, told.name)
  end
end
for _, name in ipairs({ "term", "commit", "snapshot" }) do
  M.tells[name] = function(node, _, told)
    node.events:fire(name, told.number)
  end
end

function M.tells.disk_error(node, _, told)
  local is_reported = node.events:fire("disk_error", told.err) or told.err.code == "rolled_back" -- That one is already in the log.
  if not is_reported and log_limit.is_due(node, told.err.message) then
    core.log("warn", ("%s: %s"):format(node.name, tostring(told.err)))
  end
end

M.tells.cluster_status = cluster_status.wake

function M.tells.cluster_error(node, _, told)
  complain(node, "error", told.err)
end

function M.tells.cluster_waiting(node, _, told)
  if node:is_open() then
    say(node, "waiting", told.err.message)
  end
end

---Somebody begins or ends to listen on node.events.
function M.listens(node, name, count)
  if name == "commit" then
    core.cluster_wants_commits(node, count > 0)
  elseif name == "heartbeat" and count > 0 and not node.ticker and node.cluster_settings.has_cluster then
    local _ <close> = terms.enter(nil) -- The timer serves all listeners.
    node.ticker = require("holt.script.tasks").every(node.cluster_settings.heartbeat, function()
      node.events:fire("heartbeat")
    end)
  elseif name == "heartbeat" and count == 0 and node.ticker then
    node.ticker:cancel()
    node.ticker = nil
  end
end

---The node is closed for good.
function M.closed(node)
  cluster_status.wake(node)
  offices.update(node, false)
  if node.ticker then
    node.ticker:cancel()
  end
  notify("closed", node)
end

return M
