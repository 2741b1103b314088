--- Peers, the other ends of a node's links: their methods for scripts, and their events from the runtime.
-- @module holt.link.peers
local core = require("holt.core")
local emitter = require("holt.script.emitter")
local log_limit = require("holt.script.log_limit")
local name_conflicts = require("holt.link.name_conflicts")
local options = require("holt.util.options")
local removed = require("holt.link.removed")

local M = { tells = {} }

local observers = {}

---Tell `observer` when an address that a node dials is linked, when that link goes down, and when the script closes the peer of an address.
---@param observer table<"connected"|"disconnected"|"parted", fun(node: holt.Node, address: string)>
function M.observe(observer)
  observers[#observers + 1] = observer
end

local function notify(what, node, address)
  for _, observer in ipairs(observers) do
    observer[what](node, address)
  end
end

local PEER_EVENTS = {
  "connect",
  "peerid",
  "initialized",
  "acknowledge",
  "disconnect",
  "backoff",
  "reconnect",
  "gap",
  "dropped",
  "close",
}

-- An address without a link is logged after PATIENCE, so that nodes which start one after the other log nothing, and then
-- again once a minute at most.
local PATIENCE = 3

-- The field of a node with its peers, by number.
local KEY = {}
M.KEY = KEY
---The field of a node with the time at which its newest link came up.
M.LINKED = {}
---The same for the links of a member's clients.
M.CLIENT_LINKED = {}
---The field of a node with the addresses that it gave up before they were ever linked, each with the reason.
M.GIVEN_UP = {}
---The field of a node that is true if its option `connect` has an address.
M.HAS_CONNECT = {}
---The field of a node with a wait queue. It is woken after each event of a peer, and when the node closes.
M.CHANGED = {}

---@class holt.Peer
---@field wanted? string The address as the script gave it to `node:connect`.
---@field attempts_max? integer
local Peer = {}
Peer.__index = Peer

emitter.delegate(Peer, "events")

---Stop dialling, close the link, drop the buffered events. False if it is closed already.
function Peer:close()
  if self.node.cluster_settings.is_client then
    self.node[M.GIVEN_UP] = {}
  elseif self.address ~= "" then
    notify("parted", self.node, self.address)
    self.node[M.GIVEN_UP][self.address] = nil
  end
  return core.node_peer_close(self.node, self.number)
end

---The state of the link and its counters: up, buffered, buffered_bytes, acknowledged, received, dropped, attempts, connects.
function Peer:status()
  return core.node_peer_status(self.node, self.number)
end

Peer.__close = Peer.close

function Peer:__tostring()
  local where = self.address ~= "" and self.address or "incoming"
  return ("holt.peer (%s, %s)"):format(self.name or "name not known yet", where)
end

---The peer with this number, made at the first call.
---@param node holt.Node
---@param number integer
---@param details? { name?: string, id?: string, address?: string, place?: string, client?: boolean } What is known about it by now.
---@return holt.Peer
function M.of(node, number, details)
  local peers = node[KEY]
  local peer = peers[number]
  if not peer then
    peer = setmetatable({ node = node, number = number, address = "", is_up = false, is_client = false, down_since = core.now() }, Peer)
    peer.events = emitter.new("peer", PEER_EVENTS, function(name, count)
      if name == "acknowledge" and count > 0 then
        core.node_wants_acks(node, true)
      end
    end)
    peers[number] = peer
  end
  if details then
    peer.name, peer.id = details.name or peer.name, details.id or peer.id
    peer.address = details.address or peer.address
    peer.place = details.place or peer.place
    peer.is_client = details.client or peer.is_client
  end
  return peer
end

---Why the link to this peer is not up, nil while it is.
---@param node holt.Node
---@param number integer
---@return string|nil
function M.problem(node, number)
  local peer = node[KEY][number]
  local problem = peer and not peer.is_up and peer.problem or nil
  local status = problem and core.node_peer_status(node, number)
  return not (status and status.up) and problem or nil -- the link may be up over a connection from the other side
end

---A member has left the cluster. The one peer of a client leads to any member, so its problems always count.
---@param node holt.Node
---@param name? string
---@param address? string
function M.note_removal(node, name, address)
  if name and not node.cluster_settings.is_client then
    removed.add(node, name, address)
  end
end

--- The log ----------------------------------------------------------------------------------------------------------

-- Several peers may lead to one node: its link is logged once.
local function is_only(node, peer)
  for _, other in pairs(node[KEY]) do
    if other ~= peer and other.is_up and other.name == peer.name then
      return false
    end
  end
  return true
end

local function log_link(node, peer, format, err)
  local level = peer.is_client and "debug" or "info" -- thousands of clients come and go
  if core.log_enabled(level) and (peer.is_client or is_only(node, peer)) then
    local address = peer.address ~= "" and peer.address or peer.place or "an unknown address"
    core.log(level, format:format(node.name, peer.name or "a node", address, err and err.message or "closed"))
  end
end

-- A client logs the loss of a member with its next link, as one line. If none follows, `complain` tells of that.
local function log_move(node, peer)
  local left = peer.left
  local where = left.name == peer.name and ("linked again to %s"):format(peer.name) or ("moved from %s to %s"):format(left.name, peer.name)
  core.log("info", ("%s: %s at %s: %s"):format(node.name, where, peer.address, left.why))
  peer.left = nil
end

local function warn(node, peer, err)
  local has_address = err.message:find(peer.address, 1, true)
  local hint = err.code == "connection_refused" and "; start that node, or correct the address" or ""
  core.log("warn", ("%s: %s%s%s"):format(node.name, has_address and "" or "no link to " .. peer.address .. ": ", tostring(err), hint))
end

-- There is no link to this address, because of `err`, and the next attempt begins in `delay` seconds.
local function complain(node, peer, err, delay)
  local is_lasting = core.now() + delay - peer.down_since >= PATIENCE
  if is_lasting and not removed.has(node, peer) and log_limit.is_due(peer, "no link") then
    warn(node, peer, err)
  end
end

--- Events from the runtime -------------------------------------------------------------------------------------------

function M.tells.connect(_, peer)
  peer.events:fire("connect")
end

---The peer has joined a link that was up already. That only wakes the tasks that wait for links.
function M.tells.adopted() end

function M.tells.peerid(_, peer, told)
  peer.events:fire("peerid", told.name, told.id)
end

function M.tells.initialized(node, peer)
  if peer.left then
    log_move(node, peer)
  else
    local status = core.node_peer_status(node, peer.number)
    log_link(node, peer, status and status.encrypted and "%s: linked to %s at %s with TLS" or "%s: linked to %s at %s")
  end
  peer.is_up = true
  removed.forget(node, peer.name)
  peer.node[peer.is_client and M.CLIENT_LINKED or M.LINKED] = core.now()
  if peer.wanted and not node.cluster_settings.is_client then
    notify("connected", node, peer.wanted)
  end
  peer.events:fire("initialized")
  node.events:fire("peer_connected", peer)
end

function M.tells.acknowledge(_, peer, told)
  peer.events:fire("acknowledge", told.number)
end

function M.tells.disconnect(node, peer, told)
  local was_up = peer.is_up
  peer.is_up, peer.down_since = false, core.now()
  peer.problem = told.err and told.err.message or peer.problem
  if was_up and node.cluster_settings.is_client then
    peer.left = { name = peer.name, why = peer.problem or "the link was closed" }
  elseif was_up then
    log_link(node, peer, "%s: the link to %s at %s is down: %s", told.err)
    if peer.wanted then
      notify("disconnected", node, peer.wanted)
    end
  end
  peer.events:fire("disconnect", told.err)
  if was_up then
    node.events:fire("peer_disconnected", peer, told.err)
  end
end

---The other side accepted the connection and does not answer.
function M.tells.silent(node, peer, told)
  peer.problem = told.err.message
  complain(node, peer, told.err, 0)
end

-- The other side refused this node, or its host is unknown. Only a change of settings can fix that, so it is logged once.
local REFUSALS = {
  not_holt = true,
  unknown_host = true,
  wrong_channel = true,
  wrong_version = true,
  name_in_use = true,
  max_peers = true,
  no_certificate = true,
  wrong_name = true,
  expired = true,
  revoked = true,
  wrong_authority = true,
  needs_tls = true,
  no_tls = true,
  unsupported = true,
}

function M.tells.backoff(node, peer, told)
  local err = told.err
  peer.problem = err and err.message or peer.problem
  if err and err.code == "self_connect" then -- nodes may share one list of addresses, so this is no failure
    peer.events:fire("backoff", told.attempt, told.delay, err)
    return
  end
  peer.refused = peer.refused or {} -- by address: a client has several
  local is_refusal = err and REFUSALS[err.code]
  if is_refusal and err.code == "unknown_host" then -- The name of a host may go with its member.
    is_refusal = not removed.has(node, peer)
  end
  if is_refusal and peer.refused[peer.address] ~= err.code then
    peer.refused[peer.address] = err.code
    log_limit.note(peer, "no link")
    if not node.events:fire("error", err) then
      warn(node, peer, err)
    end
  end
  if err then
    name_conflicts.note(node, err)
    complain(node, peer, err, told.delay)
  end
  peer.events:fire("backoff", told.attempt, told.delay, err)
  if peer.attempts_max and told.attempt >= peer.attempts_max then
    local status = core.node_peer_status(node, peer.number)
    if status and status.connects == 0 then
      node[M.GIVEN_UP][peer.address] = peer.problem or "no answer"
    end
    core.node_peer_close(node, peer.number) -- raises `close`; a journal still keeps the address
  end
end

function M.tells.reconnect(_, peer, told)
  peer.events:fire("reconnect", told.attempt, told.delay)
end

function M.tells.dropped(node, peer, told)
  peer.events:fire("dropped", told.number, told.err)
  node.events:fire("dropped", peer, told.number, told.err)
end

function M.tells.close(node, peer, told)
  if peer.is_up then
    peer.is_up = false
    log_link(node, peer, "%s: the link to %s at %s is down: %s", told.err)
    node.events:fire("peer_disconnected", peer, told.err)
  end
  peer.events:fire("close")
  node[KEY][peer.number] = nil
end

options.take_none(Peer, "peer:", "off")
options.check_self(Peer, "peer", "on once off status close")

return M
