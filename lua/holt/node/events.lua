--- What the runtime tells a node, and the errors of its handlers: both become events of `node.events`.
-- @module holt.node.events
local cluster_events = require("holt.cluster.events")
local core = require("holt.core")
local errors = require("holt.errors")
local fleet = require("holt.fleet")
local invoke = require("holt.script.invoke")
local links = require("holt.node.links")
local lists = require("holt.util.lists")
local log_limit = require("holt.script.log_limit")
local name_conflicts = require("holt.link.name_conflicts")
local nodes = require("holt.script.nodes")
local peers = require("holt.link.peers")
local records = require("holt.script.records")
local startup = require("holt.script.startup")
local tables = require("holt.util.tables")
local watchdog = require("holt.node.watchdog")

local M = {}

M.NODE_EVENTS = lists.joined({ "listening", "peer_connected", "peer_disconnected", "gap", "dropped", "error", "slow_handler", "closed" },
  cluster_events.EVENTS)

local tells = tables.merged(peers.tells, cluster_events.tells)

local early_gaps = setmetatable({}, { __mode = "k" }) ---@type table<holt.Node, table<string, integer>> Counts by origin.

---@param node holt.Node
---@param origin string
---@param count integer
local function warn_of_gap(node, origin, count)
  local is_due, left_out = log_limit.is_due(node, "gap of " .. origin)
  if is_due then
    local earlier = left_out > 0 and (", after %d gaps that were not logged"):format(left_out) or ""
    local text = '%s: missed up to %d events of node \'%s\'%s; to refresh what depends on them, listen with node.events:on("gap", f)'
    core.log("warn", text:format(node.name, count, origin, earlier))
  end
end

---@param node holt.Node
local function warn_after_start(node)
  startup.wait_for(node)
  local gaps = early_gaps[node] or {}
  for _, origin in ipairs(lists.keys(gaps)) do
    warn_of_gap(node, origin, gaps[origin])
  end
end

---A gap from the start of the script waits for the first listener.
---@param node holt.Node
---@param origin string
---@param count integer
---@param is_heard? boolean Whether a listener of the peer has had it.
local function fire_gap(node, origin, count, is_heard)
  if node.events:fire("gap", origin, count) then ---@diagnostic disable-line: invisible
    return
  end
  if not startup.is_starting(node) then
    if not is_heard then
      warn_of_gap(node, origin, count)
    end
    return
  end
  if not early_gaps[node] then
    early_gaps[node] = {}
    core.go_quiet(warn_after_start, node)
  end
  local gaps = early_gaps[node]
  gaps[origin] = (gaps[origin] or 0) + count
end

---The number of listeners of one of the node's events has changed.
---@param node holt.Node
---@param name string
---@param count integer
function M.listens(node, name, count)
  cluster_events.listens(node, name, count)
  local gaps = early_gaps[node]
  if name ~= "gap" or count == 0 or not gaps then
    return
  end
  early_gaps[node] = nil
  for _, origin in ipairs(lists.keys(gaps)) do
    core.node_repeat_gap(node, origin, gaps[origin])
  end
end

function tells.repeated_gap(node, _, told)
  fire_gap(node, told.name, told.number)
end

function tells.gap(node, _, told)
  local is_heard = false
  for _, peer in pairs(node[peers.KEY]) do
    if peer.name == told.name and peer.events:fire("gap", told.number) then
      is_heard = true
    end
  end
  fire_gap(node, told.name, told.number, is_heard)
end

-- A server node may have no peers for a long time: one line a minute, with the sum of the events, is enough.
function tells.no_peer(node, _, told)
  node.events:fire("dropped", nil, told.number, told.err)
  local limits_now = core.node_limits(node)
  if limits_now and limits_now.subscriptions.used > 0 and #core.node_peers(node) == 0 then
    told.err.message = told.err.message .. "; a node's own handlers do not hear its events"
  end
  node.unheard = (node.unheard or 0) + told.number
  if not log_limit.is_due(node, "events without a peer") then
    return
  end
  local what = node.unheard == 1 and "an event" or node.unheard .. " events"
  core.log("warn", ("%s: %s went nowhere: %s"):format(node.name, what, told.err.message))
  node.unheard = 0
end

function tells.refused(node, _, told)
  local err = told.err
  if err.code == "duplicate" and node.cluster_settings.has_cluster then
    return -- members dial each other; one connection stays
  elseif err.code == "connection_reset" then -- who dialled it knows why: of two that dial each other one lets go; some look for open ports
    core.log("debug", ("%s: an incoming connection closed before its handshake"):format(node.name))
    return
  end
  if told.address and not err.message:find(told.address, 1, true) then
    err.message = told.address .. ": " .. err.message
  end
  name_conflicts.note(node, err)
  if not node.events:fire("error", err) then
    local level = err.code == "duplicate" and "debug" or "warn" -- nodes that dial each other keep one of two links
    core.log(level, ("%s: %s"):format(node.name, tostring(err)))
  end
end

function tells.data_deleted(node)
  require("holt.node.deleted_data").report(node)
end

function tells.missing_file(node, _, told)
  require("holt.node.deleted_data").report_member_file(node, told.name or "")
end

---A client was refused, because a live one has its name. Only the fleet takes note of that.
function tells.namesake() end

-- The node has closed before its script could listen to `gap`.
local function warn_of_early_gaps(node)
  local gaps = early_gaps[node] or {}
  early_gaps[node] = nil
  for _, origin in ipairs(lists.keys(gaps)) do
    core.log("warn", ("%s: closed during its start, with a gap of %d in the events of '%s' (that many events were missed)")
      :format(node.name, gaps[origin], origin))
  end
end

function tells.closed(node)
  if startup.is_starting(node) then
    warn_of_early_gaps(node)
  end
  startup.abandon(node)
  nodes.open[node] = nil
  links.watch_keys(node)
  watchdog.set_watch()
  cluster_events.closed(node)
  if next(node.journals_open) then
    require("holt.journal").closed(node)
  end
  node.events:fire("closed")
end

---@param node holt.Node
---@param kind string "journal_" and what has happened.
---@param told table
local function tell_journal(node, kind, told)
  assert(kind:find("^journal_"), kind)
  local log = node.journals_open[told.name]
  if log then
    require("holt.journal").tells[kind](log, told)
  end
end

local server ---@type table|nil It is loaded with the first question of a client.

function M.dispatch(node, kind, told, ...)
  if kind == "client" then
    server = server or require("holt.backend.server")
    return server[told](node, ...)
  end
  local peer = told.peer ~= 0 and peers.of(node, told.peer, told) or nil
  if peer or kind == "closed" then
    node[peers.CHANGED]:wake_all()
  end
  if tells[kind] then
    tells[kind](node, peer, told)
  else
    tell_journal(node, kind, told)
  end
  fleet.tell(node, kind, peer, told)
  if kind == "initialized" then
    links.announce(node)
  elseif kind == "close" then
    links.watch_keys(node)
  end
end

---@class holt.Node
---@field last_error? { at: number, code: string, message: string } Of its handlers and tasks.

---Raise the event `error` for a handler or task that raised: at its own node, or at all if it has none.
---@param value any
---@param traceback string
---@param what string
---@param owner? holt.Node
---@return boolean is_unhandled
function M.raised(value, traceback, what, owner)
  records.count_reported(value, owner)
  local has_code = type(value) == "table" and type(value.code) == "string"
  return invoke.report({ value = value, traceback = traceback, is_error = has_code }, what, function(err)
    local is_heard = false
    for _, node in ipairs(owner and { owner } or nodes.all()) do
      node.last_error = { at = core.now(), code = err.code, message = ("The %s raised: %s"):format(what, errors.text(value)) }
      is_heard = node.events:fire("error", err) or is_heard ---@diagnostic disable-line: invisible
    end
    return is_heard
  end)
end

return M
