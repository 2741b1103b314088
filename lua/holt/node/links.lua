--- A node's links: listening, dialling, the address that it advertises, and waiting for peers.
-- @module holt.node.links
local arguments = require("holt.util.arguments")
local cluster = require("holt.cluster")
local core = require("holt.core")
local errors = require("holt.errors")
local fields = require("holt.node.fields")
local lists = require("holt.util.lists")
local options = require("holt.util.options")
local peers = require("holt.link.peers")
local scope = require("holt.script.scope")
local tls = require("holt.link.tls")
local under_test = require("holt.node.under_test")
local urls = require("holt.link.urls")

local M = {}

local CONNECT_RULES = { attempts = { "integer", min = 1 } }
local READY_RULES = { peers = { "integer", min = 0 }, timeout = { "seconds" } }
local READY_TIMEOUT = require("holt.util.defaults").ready.timeout
-- Seconds between two checks of the probes of a name. They are no peers and report nothing, and count for a second at most.
local PROBE_POLL = 0.01

local Node = {}
M.methods = Node

-- Keys are looked after while the node listens or has peers, so that this keeps no program alive.
function M.watch_keys(node)
  local is_listening = #node[fields.ADDRESSES] > 0 or next(node[fields.LINK_PORTS])
  local has_keys = node[fields.KEYS] and node:is_open()
  local is_wanted = has_keys and (is_listening or #core.node_peers(node) > 0)
  if is_wanted and not node[fields.KEYS_WATCH] then
    local settings = node[fields.SETTINGS]
    node[fields.KEYS_WATCH] = tls.watch(node, settings.keys, node[fields.KEYS], node.cluster_settings.data)
  elseif not is_wanted and node[fields.KEYS_WATCH] then
    node[fields.KEYS_WATCH]:cancel()
    node[fields.KEYS_WATCH] = nil
  end
end

---@param server holt.HttpServer
---@param takes_links boolean
function M.set_link_port(server, takes_links)
  server.node[fields.LINK_PORTS][server] = takes_links or nil
  M.watch_keys(server.node)
end

-- The address for other nodes: the configured one, else the listening address. If that means all interfaces (0.0.0.0), it is the
-- local address of a link; nil before the first link.
function M.advertised(node)
  local told = node[fields.SETTINGS].advertise
  if told then
    return type(told) == "string" and { told } or { table.unpack(told) }
  end
  local list = {}
  for _, address in ipairs(node[fields.ADDRESSES]) do
    list[#list + 1] = core.node_reachable(node, address)
  end
  return list
end

-- Journals announce this node's address, which may be known only after the first link.
function M.announce(node)
  local list = M.advertised(node)
  local text = table.concat(list, " ")
  if text ~= node[fields.ANNOUNCED] then
    node[fields.ANNOUNCED] = text
    if next(node.journals_open) then
      require("holt.journal").listening(node, list)
    end
  end
end

local function check_address(method, address)
  if type(address) ~= "string" then
    error(('node:%s: the address must be a string such as "127.0.0.1:7001", got %s'):format(method, type(address)), 3)
  end
end

-- Whether an address is being dialled for the first time.
function M.is_dialling(node)
  for _, status in ipairs(core.node_peers(node, true)) do
    local is_untried = status.connects == 0 and status.attempts == 0
    if status.probing then
      return true
    elseif is_untried and peers.of(node, status.number, status).wanted then
      return true
    end
  end
  return false
end

-- What a former run of the script has opened for this address. Each run finds a listener once, for it may ask for port 0 several
-- times.
local function find_listener(node, address, run)
  return lists.first(run and node[fields.LISTENERS] or {}, function(listener)
    return listener.wanted == address and listener.run and scope.precedes(listener.run, run)
  end)
end

---Accept links at this address. Port 0 picks a free one. After a reload the same address gives the same listener.
function Node:listen(address)
  check_address("listen", address)
  local run = scope.current()
  local listener = find_listener(self, address, run)
  if listener then
    listener.run = run
    return true, listener.actual
  end
  local ok, actual = core.node_listen(self, address)
  if not ok then
    return nil, actual
  end
  table.insert(self[fields.LISTENERS], { wanted = address, actual = actual, run = run })
  table.insert(self[fields.ADDRESSES], actual)
  M.watch_keys(self)
  self.events:fire("listening", actual)
  M.announce(self)
  return true, actual
end

-- Why this node cannot dial a URL, or nil.
local function url_error(node, address)
  local problem = urls.problem(address)
  if problem then
    return errors.new("bad_address", problem)
  elseif not urls.has_keys(node[fields.SETTINGS]) then
    return errors.new("insecure", urls.NO_KEYS)
  end
  return select(2, require("holt.http.links").wire())
end

---Link to the node at this address, now and after every loss; with `{ attempts = n }` until n attempts in a row have failed. The
---same address gives the same peer. A client has one peer, which gets one more address to try.
function Node:connect(address, opts)
  check_address("connect", address)
  opts = options.check("node:connect", opts, CONNECT_RULES)
  local is_url = urls.is_tcp(self[fields.SETTINGS]) and urls.has_scheme(address)
  local refusal = is_url and url_error(self, address)
  if refusal then
    return nil, refusal
  end
  local number, err = core.node_connect(self, under_test.address(address))
  if not number then
    return nil, err
  end
  local peer = peers.of(self, number, core.node_peer_status(self, number) or { address = address })
  peer.wanted = address
  self[peers.GIVEN_UP][address] = nil
  M.watch_keys(self)
  peer.attempts_max = opts.attempts or peer.attempts_max
  return peer
end

---Drop today's peers without dialling them anew; go on listening.
function Node:disconnect()
  return core.node_disconnect(self)
end

-- The addresses that were given up before they were linked, each with the reason; nil if there are none.
local function given_up(node)
  local list = {}
  for address, problem in pairs(node[peers.GIVEN_UP]) do
    list[#list + 1] = ("%s (%s)"):format(address, problem)
  end
  table.sort(list)
  return #list > 0 and table.concat(list, ", ") or nil
end

-- The addresses that have not been linked yet, each with the reason; nil if there are none.
local function unlinked(node)
  local list = {}
  for _, status in ipairs(core.node_peers(node)) do
    local peer = peers.of(node, status.number, status)
    local is_reached = status.connects > 0 or status.self
    if status.probing then
      list[#list + 1] = ("%s (some of its addresses have not answered yet)"):format(status.address)
    elseif peer.wanted and not is_reached then
      list[#list + 1] = ("%s (%s)"):format(peer.wanted, peers.problem(node, status.number) or "no answer yet")
    end
  end
  return #list > 0 and table.concat(list, ", ") or nil
end

local function seconds_until(deadline)
  return math.max(0, deadline - core.now())
end

local function is_probing(node)
  return lists.any(core.node_peers(node, true), function(status) return status.probing end)
end

-- Wait until a peer may have changed, the node closes, or the deadline has come.
local function await_change(node, deadline)
  if is_probing(node) then
    deadline = math.min(deadline, core.now() + PROBE_POLL)
  end
  node[peers.CHANGED]:wait(deadline)
end

---@class holt.Node
---@field _flushed_emits? integer So many of its events had been emitted before a flush that has succeeded.

---@param node holt.Node
---@param deadline number
---@return true|nil ok
---@return holt.Error? err
local function flush_emitted(node, deadline)
  local stats = core.node_stats(node)
  local ok, err = core.node_flush(node, seconds_until(deadline))
  if not ok then
    return nil, err
  end
  node._flushed_emits = math.max(node._flushed_emits or 0, assert(stats).emitted)
  return true
end

---Wait until this node and all that it is connected with know each other's subscriptions.
function Node:flush(timeout)
  timeout = arguments.timeout("node:flush", timeout)
  local deadline = core.now() + (timeout or self.cluster_settings.request_timeout)
  while self:is_open() and M.is_dialling(self) do
    if core.now() >= deadline then
      return errors.fail("timeout", "flush: no link yet to " .. (unlinked(self) or "an address of a name"))
    end
    await_change(self, deadline)
  end
  if not self.backend.await_notifications(self, seconds_until(deadline)) then
    return errors.fail("timeout", "flush: events of emitter:notify have not been sent yet")
  end
  if self._send_pool then
    self._send_pool:flush()
  end
  return flush_emitted(self, deadline)
end

-- The names of the nodes to which a link is up, sorted. Several peers may lead to one node.
local function linked_names(node)
  local names = {}
  for _, status in ipairs(core.node_peers(node)) do
    if status.up then
      names[status.boot] = status.name
    end
  end
  local list = {}
  for _, name in pairs(names) do
    table.insert(list, name)
  end
  table.sort(list)
  return list
end

local function describe_shortage(node, names, count)
  local text = ("%d of %d peers are linked"):format(#names, count)
  if names[1] then
    text = ("%s (%s)"):format(text, table.concat(names, ", "))
  end
  local missing, lost = unlinked(node), given_up(node)
  if missing then
    text = text .. "; no link yet to " .. missing
  end
  if lost then
    text = text .. "; gave up " .. lost
  end
  return text
end

local function await_links(node, count, deadline)
  while node:is_open() do
    local names = linked_names(node)
    if #names >= count then
      return true
    elseif core.now() >= deadline then
      return errors.fail("timeout", describe_shortage(node, names, count))
    end
    await_change(node, deadline)
  end
  return errors.fail("closed", "the node was closed before it was ready")
end

-- The flush brings the subscriptions of the peers, and makes those that are starting keep events for their later handlers.
local function await_peers(node, count, timeout)
  if node.backend.has_one_link and count > 1 then
    local text = "node:ready: a client has one link, so it cannot wait for %d peers; give peers = 1, which covers all nodes behind it"
    return errors.fail("unsupported", text:format(count))
  end
  local deadline = core.now() + timeout
  local ok, err = await_links(node, count, deadline)
  if ok and node.cluster_settings.has_cluster then
    ok, err = cluster.methods.ready(node, seconds_until(deadline))
  end
  if not ok then
    return nil, err
  end
  return core.node_flush(node, seconds_until(deadline), true)
end

---Wait until every address this node dials has been linked; in a cluster, until it is a member and a leader is known. An address
---that was given up (`attempts` of `connect`) is `unreachable` until it is dialled again, or its peer is closed.
---With `{ peers = n }`, wait for links to n nodes instead of the addresses, and until the next event reaches these nodes.
function Node:ready(timeout)
  if type(timeout) == "table" then
    local opts = options.check("node:ready", timeout, READY_RULES)
    if opts.peers then
      return await_peers(self, opts.peers, opts.timeout or READY_TIMEOUT)
    end
  end
  if self.cluster_settings.has_cluster then
    return cluster.methods.ready(self, timeout)
  end
  timeout = arguments.timeout("node:ready", timeout)
  local deadline = core.now() + (timeout or READY_TIMEOUT)
  while self:is_open() do
    local missing, lost = unlinked(self), given_up(self)
    if lost then
      return errors.fail("unreachable", ("gave up %s; connect to it again, or close its peer to go on without it"):format(lost))
    elseif not missing then
      return true
    elseif core.now() >= deadline then
      return errors.fail("timeout", "no link yet to " .. missing)
    end
    await_change(self, deadline)
  end
  return errors.fail("closed", "the node was closed before it was ready")
end

---Whether this start continues where the last one of its name has stopped: `true`, or `false` and the reason.
function Node:resumed(timeout)
  timeout = arguments.timeout("node:resumed", timeout)
  local answer, err = core.node_await_resumed(self, timeout or READY_TIMEOUT)
  if not answer then
    return nil, err
  elseif answer == "yes" then
    return true
  end
  return false, answer
end

---The peers there are, those still dialling included.
function Node:peers()
  local list = {}
  for i, status in ipairs(core.node_peers(self)) do
    list[i] = peers.of(self, status.number, status)
  end
  return list
end

return M
