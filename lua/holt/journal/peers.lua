--- Who is told of a journal's holder, and whom it dials: the entry `EventPeer` at listening, and the peers known from before.
-- @module holt.journal.peers
local core = require("holt.core")
local link_peers = require("holt.link.peers")
local lists = require("holt.util.lists")
local log_limit = require("holt.script.log_limit")

local M = {}

local KNOWN_MAX = 64
local ALL_INTERFACES = { ["0.0.0.0"] = true, ["::"] = true, ["*"] = true, [""] = true }

--- Announcing ----------------------------------------------------------------------------------------------------------

local function split(addresses)
  local list = {}
  for _, address in ipairs(addresses) do
    local ip, port = address:match("^%[?(.-)%]?:(%d+)$")
    if ip and not ALL_INTERFACES[ip] then -- which is no place that others could dial
      list[#list + 1] = { ip = ip, port = math.tointeger(port) }
    end
  end
  table.sort(list, function(a, b)
    if a.ip ~= b.ip then
      return a.ip < b.ip
    end
    return a.port < b.port
  end)
  return list
end

local function announce(log)
  while log.announcement and not log.closed do
    local bytes = log.announcement
    if core.journal_note(log[1], "announced") ~= bytes then
      local hash, err = core.journal_emit(log[1], "EventPeer", bytes)
      if hash then
        core.journal_set_note(log[1], "announced", bytes)
      elseif err and err.code ~= "denied" then -- A node that may only fetch announces nothing.
        return err
      end
    end
    if log.announcement == bytes then
      log.announcement = nil
    end
  end
end

---This node is reached at these addresses: an entry says so, if the one written last says otherwise.
---@param log holt.Log
---@param addresses string[]
function M.announce(log, addresses)
  local list = split(addresses)
  if #list == 0 or not log.announces then
    return
  end
  local bytes = log.codecs:encode("EventPeer", { id = log.id, addresses = list })
  if not bytes or core.journal_note(log[1], "announced") == bytes then
    return
  end
  local is_running = log.announcement ~= nil
  log.announcement = bytes
  if not is_running then
    core.go(function()
      local err = announce(log)
      log.announcement = nil
      if err and err.code ~= "closed" then
        require("holt.journal.handlers").report(log, err)
      end
    end)
  end
end

---Whether a message has the form of an `EventPeer`. A script may copy such an entry from another journal.
---@param message any
---@return boolean
function M.is_announcement(message)
  if type(message) ~= "table" or type(message.id) ~= "string" or type(message.addresses) ~= "table" then
    return false
  end
  for _, address in pairs(message.addresses) do
    if type(address) ~= "table" or type(address.ip) ~= "string" or math.type(address.port) ~= "integer" then
      return false
    end
  end
  return true
end

--- Known peers ---------------------------------------------------------------------------------------------------------

---The addresses that were connected once, oldest first.
---@param log holt.Log
---@return string[]
function M.known(log)
  return lists.matches(core.journal_note(log[1], "peers") or "", "[^\n]+")
end

---@param box userdata Of a journal.
---@return string[] addresses Those that it knew.
function M.forget_all(box)
  local addresses = M.known({ box } --[[@as any]])
  core.journal_set_note(box, "peers", "")
  return addresses
end

local function store(log, list)
  core.journal_set_note(log[1], "peers", table.concat(list, "\n"))
end

---@class holt.Log
---@field left_to_cluster? table<string, true> The addresses of members that `forget_if_member` has forgotten.

---A connection to this address stands: it is dialled at the next start, too. At most the 64 newest are kept.
---@param log holt.Log
---@param address string
function M.remember(log, address)
  local list = address ~= "" and log.redials and M.known(log)
  if not list or lists.find(list, address) then
    return
  elseif log.left_to_cluster and log.left_to_cluster[address] then -- Its peer also comes up if the member returns at another address.
    return
  elseif #list >= KNOWN_MAX then
    table.remove(list, 1)
  end
  list[#list + 1] = address
  store(log, list)
end

---The script closed this peer: it is not dialled again.
---@param log holt.Log
---@param address string
function M.forget(log, address)
  local list = M.known(log)
  if lists.remove(list, address) then
    store(log, list)
  end
end

local function is_address_of_member(node, address)
  local cluster = core.cluster_status(node)
  return lists.find_by(cluster and cluster.members or {}, "address", address) ~= nil
end

---The link to this address is down. A member may come back elsewhere, and then its former address can no longer be recognized.
---@param log holt.Log
---@param address string
function M.forget_if_member(log, address)
  if is_address_of_member(log.node, address) then
    log.left_to_cluster = log.left_to_cluster or {}
    log.left_to_cluster[address] = true
    M.forget(log, address)
  end
end

---@param node holt.Node
---@param address string
---@return boolean
local function is_dialled(node, address)
  return lists.any(node:peers(), function(peer) return peer.wanted == address or peer.address == address end)
end

-- This runs as a task, because the script may still call `node:connect` for the address.
---@param log holt.Log
---@param address string
local function warn_of_forgetting(log, address)
  local node = log.node
  if not is_dialled(node, address) and log_limit.is_due(node, "forgotten peer " .. address) then
    local text = "%s: journal '%s' forgets its earlier peer %s, because the option 'connect' does not have that address; add it there "
      .. "if this node needs it"
    core.log("warn", text:format(node.name, log.name, address))
  end
end

---Dial the remembered peers, unless the node has the option `connect`. In that case forget those that it is not dialling, or a later
---start without that option would dial them. Members are left to the cluster, which follows them when they move or are removed.
---@param log holt.Log
function M.redial(log)
  if not log.redials then
    return
  end
  local node = log.node
  for _, address in ipairs(M.known(log)) do
    if is_address_of_member(node, address) then
      M.forget(log, address)
    elseif not node[link_peers.HAS_CONNECT] then
      node:connect(address) -- This adds no second peer for one address. An address that has become invalid is ignored.
    elseif not is_dialled(node, address) then
      M.forget(log, address)
      core.go(warn_of_forgetting, log, address)
    end
  end
end

return M
