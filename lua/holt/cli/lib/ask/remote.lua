--- Verbs with --connect: the verb makes a node of its own for as long as it runs, and asks that as it would ask a control socket.
--
-- - The node is a client, so its writes count once, and it moves on when its member dies.
-- - No member serves it: for events and requests it links to one of the addresses as a plain node.
-- - Its name is drawn, also under a certificate, so that verbs with the same keys can overlap.
-- @module holt.cli.lib.ask.remote
local cluster_status = require("holt.cluster.status")
local config = require("holt.node.config")
local control = require("holt.control")
local core = require("holt.core")
local errors = require("holt.errors")
local lists = require("holt.util.lists")
local nodes = require("holt.node")
local reports = require("holt.audit.reports")
local secret = require("holt.util.secret")
local term = require("holt.cli.lib.term")
local wait_queue = require("holt.util.wait_queue")

local M = {}

local TIMEOUT = 5 -- seconds, where the user gave none
local TIMEOUT_MIN = 0.001 -- seconds that are left for the request, however long the link took
local GOODBYE = 1 -- seconds that a verb which is done waits for its member
local PROBLEM_POLL = 0.05 -- seconds between two reads of why no member serves the verb; that text is composed on demand
local HINTS = {
  connection_refused = "start that node, or correct the address",
  needs_tls = "give --keys FILE",
  no_certificate = "give --keys FILE",
  no_tls = "or leave out --keys",
  wrong_channel = "give --channel NAME",
}
local SIGNALS = { SIGINT = 130, SIGTERM = 143 }

--- Linking ---------------------------------------------------------------------------------------------------------------

-- The options of the node, from flags and their variables. The other variables are meant for `holt run`.
---@param values table
---@param addresses string[]
---@return table|nil settings
---@return string? problem
local function settings_of(values, addresses)
  ---@type table<string, any>
  local settings = { connect = addresses, handler_warning = 0, request_timeout = values.timeout }
  for _, name in ipairs({ "keys", "channel", "transport", "cluster_name", "proxy", "https_authority" }) do
    local variable = "HOLT_" .. name:upper()
    local text = values[name] or os.getenv(variable)
    settings[name] = text ~= "" and text or nil
  end
  local text, problem = secret.read("secret", { file = values.secret_file, env = not values.secret_file and "HOLT_SECRET" or nil })
  if not text and values.secret_file then
    return nil, problem
  end
  settings.secret, settings.name = text ~= "" and text or nil, settings.keys and "#" or nil
  return settings
end

---@param node holt.Node
---@return boolean
local function is_linked(node)
  local peer = core.node_peers(node)[1]
  return peer ~= nil and peer.up
end

---Make a node, and wait until it is served or linked. It gives up before the deadline if each address has refused it.
---@param settings table
---@param deadline number
---@param falls_back? boolean The verb links plainly if this fails, so a node without a cluster need not report its refusal.
---@return holt.Node|nil
---@return holt.Error[]? failures The latest of each kind, if there is no node.
local function link(settings, deadline, falls_back)
  local is_made, node = pcall(nodes.new, settings)
  if not is_made then
    return nil, { errors.new("invalid", errors.is(node) and node.message or (tostring(node):gsub("^.-holt%.node: ", ""))) }
  end
  if falls_back then
    core.node_fall_back(node)
  end
  local _, untimely = core.node_certificate(node)
  if untimely then
    core.node_close(node, true, 0)
    return nil, { errors.new("invalid", ("%s: %s"):format(settings.keys, untimely)) }
  end
  local failures, seen, refusals = {}, {}, 0
  local delay ---@type holt.Error? Why a member that has answered does not serve it yet.
  local function note(err)
    seen[err.message] = seen[err.message] or #failures + 1
    failures[seen[err.message]] = err
  end
  node:peers()[1]:on("backoff", function(_, _, err)
    if err and err.code ~= "closed" then
      note(err)
      refusals = refusals + ((delay or errors.is_transient(err, "limit", "max_peers", "connection_reset", "closed")) and 0 or 1)
      cluster_status.wake(node)
    end
  end)
  node.events:on("error", function(err)
    if err.code == "foreign" or err.code == "denied" then
      note(err)
      refusals = math.maxinteger // 2
      cluster_status.wake(node)
    end
  end)
  node.events:on("peer_connected", function() cluster_status.wake(node) end)
  local function find_outcome()
    local cluster = settings.client and core.cluster_status(node)
    if refusals >= #settings.connect then
      return "refused"
    elseif not cluster then
      return is_linked(node) and "linked"
    elseif cluster.via then
      return "linked"
    elseif is_linked(node) then
      delay = errors.new("no_quorum", cluster.problem)
    end
  end
  local outcome
  repeat
    outcome = cluster_status.wait_until(node, find_outcome, math.min(deadline, core.now() + PROBLEM_POLL))
  until outcome or core.now() >= deadline or not node:is_open()
  if outcome == "linked" then
    return node
  elseif not outcome and delay then
    failures = { delay }
  elseif not failures[1] then
    note(errors.new("timeout", ("no answer from %s; check the address and the network"):format(table.concat(settings.connect, ", "))))
  end
  core.node_close(node, true, 0)
  return nil, failures
end

---@param failures holt.Error[]
---@param ... string
---@return boolean
local function has_code(failures, ...)
  return lists.any({ ... }, function(code) return lists.find_by(failures, "code", code) end)
end

---A plain node takes one address, or it would pass events on between them.
---@param settings table
---@param deadline number
---@return holt.Node|nil
---@return holt.Error[]? failures
local function link_plainly(settings, deadline)
  local all, addresses = {}, settings.connect
  settings.client = nil
  for i, address in ipairs(addresses) do
    local share = core.now() + (deadline - core.now()) / (#addresses - i + 1)
    settings.connect = { address }
    local node, failures = link(settings, share)
    if not failures then
      return node
    end
    table.move(failures, 1, #failures, #all + 1, all)
  end
  return nil, all
end

---@param failures holt.Error[]
---@return holt.Error
local function summary(failures)
  local lines = {}
  for i, err in ipairs(failures) do
    lines[i] = err.message .. (HINTS[err.code] and "; " .. HINTS[err.code] or "")
  end
  return errors.new(failures[#failures].code, table.concat(lines, "\n      "))
end

--- Asking ----------------------------------------------------------------------------------------------------------------

---What a connection to a control socket is to `holt.ControlClient`, for the verb's own node.
---@class holt.Loopback
---@field node holt.Node
---@field private lines string[]
---@field private answered holt.WaitQueue
---@field private is_closed? boolean
local Loopback = {}
Loopback.__index = Loopback

---@param line string
---@return true
function Loopback:write(line)
  core.go_quiet(function()
    local peer = { control = self, client = 1, node = self.node, origin = reports.origin(self.node),
      answer = function(other) self:write(other) end }
    local answer = control.answer({ nodes = { self.node } }, line, peer)
    self.lines[#self.lines + 1] = answer
    self.answered:wake_all()
  end)
  return true
end

---@param timeout? number
---@return string|nil
---@return holt.Error? err
function Loopback:read_line(timeout)
  if not self.lines[1] then
    self.answered:wait(timeout and core.now() + timeout)
  end
  if not self.lines[1] then
    return errors.fail("timeout", "no answer")
  end
  return table.remove(self.lines, 1)
end

---@return boolean
function Loopback:is_there()
  return not self.is_closed
end

---Say goodbye, which ends the session. It fails if an event is not acknowledged in time.
---@param seconds? number
---@return true|nil ok
---@return holt.Error? err
function Loopback:close(seconds)
  if self.is_closed then
    return true
  end
  self.is_closed = true
  return core.node_close(self.node, true, seconds or is_linked(self.node) and GOODBYE or 0)
end

---The other end drops without a word what the node's rules deny, so a verb checks them itself.
---@param right string
---@param subject string
---@return holt.Error
local function denied(right, subject)
  local text = "the rules of this certificate do not allow '%s %s'; holt keys renew gives it other rules"
  return errors.new("denied", text:format(right, subject))
end

---Emit, and wait for the acknowledgement. The node is closed afterwards.
---@param client holt.ControlClient
---@param stream holt.Loopback
---@param request table
---@param timeout? number
---@return any answer
---@return holt.Error? err
---@return boolean? has_answered
local function emit(client, stream, request, timeout)
  local node, seconds = stream.node, request.timeout or TIMEOUT
  local deadline, rules = core.now() + seconds, node.own_rules
  if rules and not rules:allow("emit", request.subject) then
    return nil, denied("emit", request.subject), true
  end
  node:flush(math.min(GOODBYE, seconds / 4)) -- so that it knows all who listen; a silent node far away does not stop it
  local answer, err, has_answered = getmetatable(client).request(client, request, timeout)
  if not answer then
    return nil, err, has_answered
  end
  if not stream:close(math.max(0, deadline - core.now())) then
    return nil, errors.new("unknown", "the event was sent and not acknowledged in time; whether it arrived is unknown"), true
  end
  return answer
end

---@param node holt.Node
---@return holt.Loopback stream A signal closes it.
local function loopback_of(node)
  local stream = setmetatable({ node = node, lines = {}, answered = wait_queue.new() }, Loopback)
  for name, exit in pairs(SIGNALS) do
    core.on_signal(name, function()
      stream:close()
      core.exit(exit)
    end)
  end
  return stream
end

---@param node holt.Node
---@return holt.ControlClient
local function client_of(node)
  local stream = loopback_of(node)
  local client = control.over(stream)
  function client.request(_, request, timeout)
    if request.op == "emit" then
      return emit(client, stream, request, timeout)
    end
    return getmetatable(client).request(client, request, timeout)
  end
  function client.deafness(pattern)
    local rules = node.own_rules
    return rules and not rules:allow_some("hear", pattern) and denied("hear", pattern) or nil
  end
  node.events:on("gap", function(origin, count)
    term.say("%d events from node %s were missed", count, origin)
  end)
  return client
end

-- The verb's node logs only errors, and ignores the variables that are meant for `holt run`.
local function prepare_process()
  local level = os.getenv("HOLT_LOG_LEVEL")
  core.log_level(level ~= "" and level or "error")
  config.take()
end

---Link an operator's verb to one of its addresses, as a plain node: that needs neither a cluster nor a quorum.
---@param values table Flags.
---@param timeout number
---@return holt.Loopback|nil
---@return holt.Error? err With the code `invalid` for wrong flags.
function M.plain(values, timeout)
  local addresses = lists.matches(table.concat(values.via, ","), "[^,%s]+")
  local settings, problem = settings_of(values, addresses)
  if not settings then
    return errors.fail("invalid", problem --[[@as string]])
  elseif not addresses[1] then
    return errors.fail("invalid", "--connect needs an address, such as host:7001")
  elseif values.control then
    return errors.fail("invalid", "give only one of --connect and --control")
  end
  prepare_process()
  settings.cluster_name, settings.frame_max = nil, values.frame_max
  local node, failures = link_plainly(settings, core.now() + timeout)
  if not node then
    return nil, summary(failures or {})
  end
  return loopback_of(node)
end

---Link to one of the addresses. What that takes goes off the verb's `--timeout`.
---@param values table Flags.
---@param addresses string[]
---@param is_for_subjects? boolean The verb can do without shared objects.
---@return holt.ControlClient|nil
---@return holt.Error? err With the code `invalid` for wrong flags.
function M.client(values, addresses, is_for_subjects)
  local settings, problem = settings_of(values, addresses)
  if not settings then
    return errors.fail("invalid", problem --[[@as string]])
  end
  prepare_process()
  local seconds = values.timeout or TIMEOUT
  local deadline = core.now() + seconds
  settings.client, settings.drain_timeout = true, math.max(seconds, GOODBYE)
  local node, failures = link(settings, is_for_subjects and deadline - seconds / 2 or deadline, is_for_subjects)
  if failures and is_for_subjects and has_code(failures, "unsupported", "denied", "no_quorum", "timeout") then
    node, failures = link_plainly(settings, deadline)
  end
  if not node then
    return nil, summary(failures or {})
  end
  values.timeout = values.timeout and math.max(TIMEOUT_MIN, deadline - core.now())
  return client_of(node)
end

return M
