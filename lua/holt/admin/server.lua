--- The target of remote verbs: it checks the operator's certificate against the option `admin`, and runs the operations that have
-- `is_remote`. See holt.admin.protocol.
-- @module holt.admin.server
local audit = require("holt.audit")
local core = require("holt.core")
local crypto = require("holt.crypto")
local defer = require("holt.util.defer")
local errors = require("holt.errors")
local json = require("holt.json")
local json_reader = require("holt.util.json_reader")
local jsonable = require("holt.util.jsonable")
local lists = require("holt.util.lists")
local peers_of = require("holt.monitor.peers")
local protocol = require("holt.admin.protocol")

local M = {}

local SESSIONS_MAX = 32 -- for operators, and as many again for all others
local FORWARDS_MAX = 256
local LINE_MAX = 64 * 1024
local IDLE = 60 -- seconds without an answer after which a session is void
local WAIT_MAX = 86400
local RECONNECT = 1 -- seconds that an operator's node may be unreachable before its command counts as gone
local LOGS_MAX = 60 -- The most refusals that are logged in a minute.

---@class holt.admin.Session
---@field id string
---@field tunnel holt.Tunnel
---@field input string The beginning of a line.
---@field output string Records that the operator has not fetched yet.
---@field used number
---@field is_admin boolean
---@field is_busy? boolean
---@field last_op? string

---@class holt.admin.Server
---@field package node holt.Node
---@field package admins string[]
---@field package piece integer
---@field package sessions holt.admin.Session[]
---@field package forwards integer
---@field package may_log fun(): boolean
local Server = {}
Server.__index = Server

---@param value any From another node.
---@return string
local function printable(value)
  return (tostring(value):sub(1, 300):gsub("[^ -~]", "?"))
end

---Log a refusal, and return it.
---@param self holt.admin.Server
---@param what string
---@param why string
---@return { code: string, message: string }
local function refuse(self, what, why)
  local message = ("%s refuses %s: %s"):format(self.node.name, printable(what), printable(why))
  if self.may_log() then
    core.log("warn", message)
  end
  return { code = "denied", message = message }
end

--- Inside the session ------------------------------------------------------------------------------------------------

---@param node holt.Node
---@param boot string The boot id of the command's temporary node.
---@return fun(): boolean is_gone Never true for a node that the graph has not shown, since rules may hide it.
local function watch_operator(node, boot)
  local seen_at ---@type number?
  local function is_gone()
    local vertex = core.probe_graph(node)[tonumber(boot, 16)]
    if vertex and vertex.is_reachable then
      seen_at = core.now()
    end
    return seen_at ~= nil and core.now() > seen_at + RECONNECT
  end
  is_gone()
  return is_gone
end

---@param self holt.admin.Server
---@param session holt.admin.Session
---@param request table
---@return any answer It raises error tables.
local function perform(self, session, request)
  local operator = session.tunnel:peer()
  local what = ("%s from '%s'"):format(tostring(request.op):sub(1, 64), operator)
  local api = require("holt.api")
  local operation = api.by_name[request.op]
  local origin = { actor = audit.certificate(operator), via = "remote" }
  local function deny(why)
    local entry = operation and api.audit_entry(operation, request, true)
    if entry then
      audit.refuse_stranger(self.node, origin, entry, "denied")
    end
    error(errors.new("denied", refuse(self, what, why).message), 0)
  end
  if not self.admins[1] then
    deny("it has no operators; start it with --admin " .. operator)
  elseif not session.is_admin then
    deny("its option --admin does not name that certificate")
  elseif request.target ~= self.node.name then -- The instances of one certificate differ only in their names.
    deny("the request is meant for another node")
  elseif not (operation and operation.is_remote) then
    deny("its version of holt has no such remote operation")
  end
  local is_routine = request.action == "read" or operation.is_polled and session.last_op == operation.name
  session.last_op = operation.name
  core.log(is_routine and "debug" or "info", ("%s runs %s"):format(self.node.name, what))
  request.op, request.target = nil, nil
  if type(request.caller_boot) == "string" then
    origin.is_gone = watch_operator(self.node, request.caller_boot)
  end
  return api.perform(self.node, operation.name, request, origin)
end

---@param self holt.admin.Server
---@param session holt.admin.Session
---@param line string
---@return string line
local function answer_line(self, session, line)
  local request = json_reader.decode(line)
  local ok, result = pcall(perform, self, session, type(request) == "table" and request or {})
  local answer = ok and { ok = true, value = jsonable.value(result) } or { ok = false, error = jsonable.error(result) }
  return (json.encode(answer) or assert(json.encode(jsonable.shallow(answer)))) .. "\n"
end

--- Sessions ----------------------------------------------------------------------------------------------------------

---Drop the least recently used session of a kind that has too many. So strangers cannot push an operator out.
---@param self holt.admin.Server
---@param is_admin boolean
local function trim(self, is_admin)
  local alike = lists.filter(self.sessions, function(session) return session.is_admin == is_admin end)
  if #alike > SESSIONS_MAX then
    lists.remove(self.sessions, alike[1])
  end
end

---@param self holt.admin.Server
---@param session holt.admin.Session
---@param bytes string
---@return string|nil problem
local function receive(self, session, bytes)
  local tunnel = session.tunnel
  local sealed, plain, err = tunnel:step(bytes, "")
  if not plain then
    return assert(err).message
  end
  session.is_admin = #lists.filter(self.admins, function(name) return tunnel:peer_is(name) end) > 0
  trim(self, session.is_admin)
  session.input = session.input .. plain
  if #session.input > LINE_MAX or plain ~= "" and session.output ~= "" then
    return "the request is too long, or came before the last answer was read"
  end
  session.output = session.output .. sealed
  if session.input:sub(-1) == "\n" then
    session.is_busy = true
    session.output = session.output .. tunnel:step("", answer_line(self, session, session.input))
    session.input, session.is_busy = "", false
  end
end

---@param self holt.admin.Server
---@param request holt.admin.Request
---@return holt.admin.Reply
local function exchange(self, request)
  self.sessions = lists.filter(self.sessions, function(session) return session.is_busy or core.now() < session.used + IDLE end)
  local session = lists.find_by(self.sessions, "id", request.session)
  if not request.session then
    local tunnel = core.node_tunnel(self.node, true)
    if not tunnel then
      return refuse(self, "a remote command", "it has no keys; start it with --keys FILE and --admin NAME")
    end
    session = { id = crypto.random(16), tunnel = tunnel, input = "", output = "", used = core.now(), is_admin = false }
  elseif not session or session.is_busy then
    return refuse(self, "a remote command", "its session has ended or is in use; try again")
  end
  if type(request.bytes) ~= "string" then
    return refuse(self, "a remote command", "it came without a certificate; give --keys FILE")
  end
  lists.remove(self.sessions, session)
  table.insert(self.sessions, session)
  local problem = receive(self, session, request.bytes)
  if problem then
    lists.remove(self.sessions, session)
    return refuse(self, "a remote command", problem)
  end
  local bytes = session.output:sub(1, request.piece)
  if bytes ~= "" then -- A node that holds a request back cannot keep its session alive with empty ones.
    session.output, session.used = session.output:sub(#bytes + 1), core.now()
  end
  return { session = session.id, bytes = bytes, has_more = session.output ~= "", piece = request.piece }
end

--- For clients -------------------------------------------------------------------------------------------------------

---@param node holt.Node
---@param field "name"|"boot"
---@param value any
---@return string|nil boot Of the linked client with that name or boot.
local function find_client(node, field, value)
  for _, client in ipairs(select(2, peers_of(node))) do
    if client.up and client[field] == value then
      return client.boot
    end
  end
end

---@param self holt.admin.Server
---@param request holt.admin.Request
---@return holt.admin.Reply
local function forward(self, request)
  local boot, timeout = find_client(self.node, "boot", request.client), request.timeout
  if not boot then
    return { code = "unreachable", message = ("the client has left its member %s"):format(self.node.name) }
  elseif type(timeout) ~= "number" or timeout ~= math.abs(timeout) then
    return { code = "invalid", message = "a request for a client needs a timeout" }
  elseif self.forwards >= FORWARDS_MAX then
    return { code = "busy", message = ("%s passes on too many remote commands; try again"):format(self.node.name) }
  end
  self.forwards = self.forwards + 1
  local _ <close> = defer(function() self.forwards = self.forwards - 1 end)
  request.client = nil
  local reply, err = core.node_call(self.node, protocol.PREFIX .. boot, math.min(timeout, WAIT_MAX), request)
  if errors.is(err) then
    return { code = err.code, message = err.message }
  end
  return reply
end

---Answer a call of the node's direct subject.
---@param request any
---@return holt.admin.Reply
function Server:answer(request)
  if type(request) ~= "table" then
    return refuse(self, "a remote command", "the request is malformed")
  elseif request.find then
    return { boot = find_client(self.node, "name", request.find) }
  end
  local wanted = math.type(request.piece) == "integer" and request.piece or 0
  request.piece = math.max(protocol.PIECE_MIN, math.min(wanted, self.piece))
  if request.client then
    return forward(self, request)
  end
  return exchange(self, request)
end

---@param node holt.Node
---@param admins string[] The names of the operators' certificates.
---@return holt.admin.Server
function M.new(node, admins)
  local piece = protocol.piece_of(node)
  local may_log = audit.limit(LOGS_MAX, "warnings about refused remote commands")
  return setmetatable({ node = node, admins = admins, piece = piece, sessions = {}, forwards = 0, may_log = may_log }, Server)
end

return M
